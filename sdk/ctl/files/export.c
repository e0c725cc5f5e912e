/* SPDX-License-Identifier: MIT
 *
 * kvsctl export: writes a table as JSON lines sorted by key, as in the API's lists of items. An
 * interrupted export can be continued after its last complete line. For collections of Redis, see
 * parts.h. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/cluster.h"
#include "files/parts.h"
#include "redis_items.h"

struct export
{
    struct ctl *ctl;
    const char *table, *file; /* file: the one to continue, or NULL */
    FILE *to;
    uint64_t before, count; /* before: lines in the existing file; count: lines written */
    struct kvs_slice key, partition_key; /* of the last line in the existing file */
    struct parts parts;
    struct progress progress;
};

/* ---- continuing an export -------------------------------------------------------------------- */

/* Counts complete lines and keeps the last one. Returns the position after it. */
static off_t read_lines(struct export *e, char **ret_last, size_t *ret_len)
{
    char *line = NULL, *swap;
    size_t cap = 0, last_cap = 0, swap_cap;
    ssize_t len;
    off_t end = 0;

    while ((len = getline(&line, &cap, e->to)) > 0 && line[len - 1] == '\n') {
        if (strstr(line, HEAD_PREFIX) != NULL) {
            parts_note(&e->parts, kvs_slice(line, (size_t)len));
        }
        e->before++;
        end += len;
        *ret_len = (size_t)len;
        swap = *ret_last;
        *ret_last = line;
        line = swap;
        swap_cap = last_cap;
        last_cap = cap;
        cap = swap_cap;
    }
    free(line);
    return end;
}

/* Whether a file without a complete line is empty, or has the beginning of an exported line. */
static int is_begun(FILE *file)
{
    static const char BEGIN[] = "{\"key";
    char found[sizeof BEGIN - 1];

    rewind(file);
    return memcmp(found, BEGIN, fread(found, 1, sizeof found, file)) == 0;
}

/* Opens the file to continue it after its last complete line. Removes an incomplete line at the
 * end. */
static enum outcome resume(struct export *e)
{
    struct ctl *ctl = e->ctl;
    char *last = NULL;
    size_t len = 0;
    struct kvs_op op = {.kind = KVS_OP_PUT};
    off_t end;
    int ok;

    e->to = fopen(e->file, "r+e");
    if (e->to == NULL) {
        return fail(ctl, MISUSED, "%s cannot be continued: %s", e->file, strerror(errno));
    }
    end = read_lines(e, &last, &len);
    ok = last == NULL ? is_begun(e->to)
                      : item_of_line(&ctl->arena, kvs_slice(last, len), &op) == NULL;
    free(last);
    if (!ok) {
        return fail(ctl, MISUSED, "%s cannot be continued: its last line is not an item", e->file);
    }
    e->key = op.key;
    e->partition_key = op.partition_key;
    if (fflush(e->to) != 0 || ftruncate(fileno(e->to), end) != 0 ||
        fseeko(e->to, end, SEEK_SET) != 0) {
        return fail(ctl, REFUSED, "%s cannot be continued: %s", e->file, strerror(errno));
    }
    return DONE;
}

/* Whether the file already contains this item. The export continues at the last key in the file,
 * which several items can have, with different partition keys. */
static int is_before(const struct export *e, const struct kvs_item *item)
{
    int order = e->key.ptr == NULL ? 1 : kvs_slice_cmp(item->key, e->key);

    return order < 0 || (order == 0 && kvs_slice_cmp(item->partition_key, e->partition_key) <= 0);
}

/* ---- exporting ------------------------------------------------------------------------------- */

static enum outcome stopped(const struct export *e, enum outcome how)
{
    struct ctl *ctl = e->ctl;
    const char *file = e->file != NULL ? quoted(ctl, e->file) : file_of(ctl, STDOUT_FILENO);
    struct stat st;

    live(ctl, "");
    if (e->file == NULL && (fstat(STDOUT_FILENO, &st) != 0 || !S_ISREG(st.st_mode))) {
        explain(ctl, textf(ctl, "Stopped after %s.", plural(ctl, e->count, "item", "items")));
        return how;
    }
    explain(ctl, textf(ctl, "Stopped. %s contains %s so far. To continue:", file,
                       plural(ctl, e->before + e->count, "whole line", "whole lines")));
    advise(ctl, "%s", same(ctl, textf(ctl, " --resume %s", file)));
    return how;
}

static uint64_t items_of(struct ctl *ctl, const char *table)
{
    uint64_t items, bytes;

    (void)partitions_size(
        ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s/partitions", table), 2000), &items, &bytes);
    return items;
}

/* Reports that the items cannot be listed. If the reason is that the table has --keys hash,
 * suggests a backup instead. */
static enum outcome not_listed(struct export *e, const struct kvs_result *r)
{
    struct ctl *ctl = e->ctl;
    const json_t *table = r != NULL && r->status == 400
                              ? ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s", e->table), 1000)
                              : NULL;

    if (strcmp(s_of(table, "index"), "hash") != 0) {
        need_memory(r != NULL);
        return fail_result(ctl, r);
    }
    (void)fail(ctl, REFUSED,
               "%s has --keys hash, so its items cannot be listed. Back it up instead:", e->table);
    return advise(ctl, "kvsctl backup FOLDER %s", quoted(ctl, e->table));
}

static enum outcome write_item(void *arg, const struct kvs_item *item)
{
    struct export *e = arg;
    struct ctl *ctl = e->ctl;

    if (is_before(e, item)) {
        return DONE;
    }
    if (!put_json_line(e->to, e->to == stdout && ctl->out_tty, item->json)) {
        end_if_unread(fileno(e->to));
        return interrupted ? INTERRUPTED
                           : fail(ctl, REFUSED, "the items cannot be written: %s", strerror(errno));
    }
    if (item->content_type != NULL && strstr(item->content_type, HEAD_PREFIX) != NULL) {
        parts_note(&e->parts, item->json);
    }
    e->progress.done = ++e->count;
    progress_show(ctl, &e->progress);
    return DONE;
}

static enum outcome copy(struct export *e, struct kvs_slice prefix)
{
    struct ctl *ctl = e->ctl;
    struct kvs_query q = {.prefix = prefix, .start = e->key};
    uint64_t total = ctl->err_tty ? items_of(ctl, e->table) : 0;
    const struct kvs_item *item;
    struct kvs_iter *it;
    enum outcome how = DONE;
    int rc = 0;

    progress_begin(&e->progress, e->table, "items", total > e->before ? total - e->before : total);
    need_memory(kvs_iter_begin(ctl->client, e->table, &q, &it) == 0);
    while (how == DONE && !interrupted && (rc = kvs_iter_next(it, &item)) == 0 && item != NULL) {
        how = write_item(e, item);
    }
    if (interrupted) {
        how = INTERRUPTED;
    } else if (rc != 0) {
        how = not_listed(e, kvs_iter_result(it));
    }
    kvs_iter_end(it);
    how = how != DONE ? how : parts_select(&e->parts, prefix, e->key, write_item, e);
    return how != DONE ? how : parts_verify(&e->parts);
}

static void say_exported(const struct export *e, uint64_t begin_us)
{
    struct ctl *ctl = e->ctl;
    char *time = span_text(ctl, (mono_us() - begin_us) / 100000 * 100);

    live(ctl, "");
    if (!ctl->err_tty || ctl->quiet) {
        return;
    }
    if (e->before > 0) {
        (void)fprintf(stderr, "exported %s more %s of %s, %s in all, %s\n",
                      number_text(ctl, e->count), e->count == 1 ? "item" : "items", e->table,
                      number_text(ctl, e->before + e->count), time);
    } else {
        (void)fprintf(stderr, "exported %s of %s, %s\n", plural(ctl, e->count, "item", "items"),
                      e->table, time);
    }
}

static enum outcome export_run(struct ctl *ctl)
{
    struct export e = {
        .ctl = ctl, .table = ctl->line.words[0], .file = option_text(ctl, "resume"), .to = stdout};
    uint64_t begin = mono_us();
    enum outcome how;

    parts_init(&e.parts, ctl, e.table);
    how = e.file == NULL ? DONE : resume(&e);
    if (how == DONE) {
        catch_interrupt();
        how = copy(&e, kvs_slice_str(option_text(ctl, "prefix")));
        if (fflush(e.to) != 0 && how == DONE) {
            end_if_unread(fileno(e.to));
            how = fail(ctl, REFUSED, "the items cannot be written: %s", strerror(errno));
        }
        if (how == DONE) {
            say_exported(&e, begin);
        } else if (how != MISSING && e.before + e.count > 0) {
            how = stopped(&e, how);
        }
    }
    if (e.to != NULL && e.to != stdout) {
        (void)fclose(e.to);
    }
    parts_fini(&e.parts);
    return how;
}

static const struct option_row OPTIONS[] = {
    {"resume", "FILE", "continue after the last complete line of FILE", OPTION_TEXT},
    {"prefix", "KEY", "only keys that start with this", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

const struct command EXPORT_COMMANDS[] = {
    {"export", NULL, "TABLE", "write a table as JSON lines", OPTIONS,
     "kvsctl export notes > notes.ndjson\n"
     "kvsctl export notes --resume notes.ndjson\n"
     "kvsctl export notes | gzip > notes.ndjson.gz",
     export_run, 0, "> "},
    {.noun = NULL},
};
