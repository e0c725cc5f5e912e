/* SPDX-License-Identifier: MIT
 *
 * kvsctl backup: writes the state of tables at one moment to a new folder. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/backup.h"
#include "cluster/cluster.h"
#include "kvs/files.h"

struct backup {
    struct ctl *ctl;
    const char *folder;
    const char *id; /* see file_of_table */
    int made;       /* this command has created the folder */
    /* [file_count]: the items of each table, then the traces of each. fd is -1 until a file is
     * created. */
    struct file *files;
    size_t file_count;
    struct pull pull;
};

/* ---- the tables and the folder --------------------------------------------------------------- */

static int is_empty(const char *folder)
{
    DIR *d = opendir(folder);
    const struct dirent *e;
    int n = 0;

    while (d != NULL && (e = readdir(d)) != NULL) {
        n += strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0;
    }
    if (d != NULL) {
        (void)closedir(d);
    }
    return d != NULL && n == 0;
}

static enum outcome make_folder(struct backup *b)
{
    struct ctl *ctl = b->ctl;

    b->made = mkdir(b->folder, 0700) == 0;
    if (b->made || (errno == EEXIST && is_empty(b->folder))) {
        (void)kvs_name_sync(b->folder); /* its parent may be one that cannot be opened */
        return DONE;
    }
    if (errno != EEXIST) {
        return fail(ctl, MISUSED, "cannot create the folder %s: %s", b->folder, strerror(errno));
    }
    return fail(ctl, MISUSED, "%s already exists and is not empty: choose a new folder", b->folder);
}

static enum outcome choose_tables(struct backup *b)
{
    struct ctl *ctl = b->ctl;
    const json_t *tables = tables_named(ctl, 1), *o;
    size_t i;

    if (tables == NULL) {
        return ctl->outcome;
    }
    b->pull.table_count = json_array_size(tables);
    b->pull.tables =
        kvs_arena_alloc(&ctl->arena, (b->pull.table_count + 1) * sizeof(struct pull_table));
    json_array_foreach(tables, i, o)
    {
        if (table_check(ctl, o) != DONE) {
            return REFUSED;
        }
        if (find_in(tables, "name", s_of(o, "name")) != o) {
            return fail(ctl, MISUSED, "%s is named twice", s_of(o, "name"));
        }
        b->pull.tables[i] = (struct pull_table){.name = s_of(o, "name"), .definition = o};
    }
    b->pull.subject = i == 1 ? b->pull.tables[0].name : plural(ctl, i, "table", "tables");
    return i > 0 ? DONE : fail(ctl, MISSING, "%s has no tables to back up", cluster_name(ctl));
}

static int has_keys(const json_t *server)
{
    return json_array_size(json_object_get(server, "keys")) > 0;
}

/* One server with a key is enough. A new metadata leader does not know their keys yet, so this also
 * asks the server that it talks to. */
static enum outcome check_encryption(struct ctl *ctl)
{
    const json_t *nodes, *node;
    int is_encrypted;
    size_t i;

    if (keys_given(ctl) != NULL && option_set(ctl, "unencrypted")) {
        return fail(ctl, MISUSED, "give either a key or --unencrypted, not both");
    }
    if (keys_given(ctl) != NULL || option_set(ctl, "unencrypted")) {
        return DONE;
    }
    nodes = json_object_get(ctl_get(ctl, "/v1/nodes"), "nodes");
    if (nodes == NULL) {
        return ctl->outcome;
    }
    is_encrypted = has_keys(ctl_peek(ctl, NULL, "/v1/encryption", ctl->timeout_ms));
    json_array_foreach(nodes, i, node)
    {
        is_encrypted |= has_keys(node);
    }
    if (is_encrypted) {
        return fail(ctl, MISUSED,
                    "%s encrypts its data, but this backup would be readable. Give a key with "
                    "--key-file or --key-command, or add --unencrypted",
                    cluster_name(ctl));
    }
    return DONE;
}

/* ---- files ----------------------------------------------------------------------------------- */

static enum outcome cannot_write(const struct backup *b, size_t file, int e)
{
    return fail(b->ctl, REFUSED, "%s cannot be written: %s", b->files[file].path, strerror(e));
}

static enum outcome create(const struct backup *b, size_t file)
{
    b->files[file].fd = open(b->files[file].path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return b->files[file].fd < 0 ? cannot_write(b, file, errno) : DONE;
}

static enum outcome take(void *arg, size_t file, struct kvs_slice lines)
{
    const struct backup *b = arg;
    int e = file_append(&b->files[file], lines, FILE_PIECE_BYTES);

    return e == 0 ? DONE : cannot_write(b, file, e);
}

static enum outcome take_traces(void *arg, size_t table, struct kvs_slice line)
{
    const struct backup *b = arg;
    size_t file = b->pull.table_count + table;
    enum outcome how = b->files[file].fd < 0 ? create(b, file) : DONE;

    return how == DONE ? take(arg, file, line) : how;
}

static void name_files(struct backup *b)
{
    struct ctl *ctl = b->ctl;
    uint64_t id = 0;

    need_memory(getentropy(&id, sizeof id) == 0);
    b->id = keys_given(ctl) == NULL ? "" : textf(ctl, "%016" PRIx64, id);
    b->file_count = 2 * b->pull.table_count;
    b->files = kvs_arena_alloc(&ctl->arena, b->file_count * sizeof *b->files);
    for (size_t i = 0; i < b->pull.table_count; i++) {
        struct file *traces = &b->files[b->pull.table_count + i];

        b->files[i] = file_of_table(ctl, b->folder, b->id, b->pull.tables[i].name);
        *traces = file_of_traces(ctl, b->folder, b->id, b->pull.tables[i].name);
        b->files[i].end = traces->end = 0;
    }
}

/* Creates a file for each table. Raises the limit of open files first, because there may be more
 * tables than the default allows. */
static enum outcome open_files(struct backup *b)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    for (size_t i = 0; i < b->pull.table_count; i++) {
        if (create(b, i) != DONE) {
            return REFUSED;
        }
    }
    return DONE;
}

/* Makes the files durable, then verifies them. */
static enum outcome settle_files(struct backup *b)
{
    struct ctl *ctl = b->ctl;

    for (size_t i = 0; i < b->file_count && !interrupted; i++) {
        int has_items = i < b->pull.table_count;
        const struct pull_table *t = &b->pull.tables[has_items ? i : i - b->pull.table_count];
        struct file file = b->files[i];
        const char *wrong;

        if (file.fd < 0) {
            continue;
        }
        file.fd = -1;
        file.end = UINT64_MAX;
        if (fsync(b->files[i].fd) != 0) {
            return cannot_write(b, i, errno);
        }
        live(ctl, textf(ctl, "%s  verifying what was written", t->name));
        wrong = file_check(ctl, &file, has_items ? &t->sum : &t->traces, 0, NULL);
        if (wrong != NULL && !interrupted) {
            return fail(ctl, REFUSED, "%s", wrong);
        }
    }
    live(ctl, "");
    return interrupted ? INTERRUPTED : DONE;
}

/* Removes an incomplete backup, so that the next attempt can use the same folder. */
static enum outcome give_up(const struct backup *b, enum outcome how)
{
    struct ctl *ctl = b->ctl;

    for (size_t i = 0; i < b->file_count; i++) {
        if (b->files[i].fd >= 0) {
            (void)unlink(b->files[i].path);
        }
    }
    (void)unlink(textf(ctl, "%s/" MANIFEST_NAME ".new", b->folder));
    if (b->made) {
        (void)rmdir(b->folder);
    }
    live(ctl, "");
    explain(ctl, textf(ctl, "%sThe incomplete backup in %s was removed. To start again:",
                       how == INTERRUPTED ? "Stopped. " : "", b->folder));
    advise(ctl, "%s", again(ctl, ""));
    return how;
}

/* ---- the command ----------------------------------------------------------------------------- */

static void say_saved(const struct backup *b, uint64_t begin_us)
{
    struct ctl *ctl = b->ctl;
    uint64_t items = 0, bytes = 0;

    for (size_t i = 0; i < b->pull.table_count; i++) {
        items += b->pull.tables[i].sum.items;
        bytes += b->pull.tables[i].sum.bytes;
    }
    if (for_people(ctl)) {
        tell(ctl, "saved %s as of %s: %s, %s, %s", b->pull.subject,
             time_text(ctl, b->pull.as_of_ms), plural(ctl, items, "item", "items"),
             bytes_text(ctl, bytes), span_text(ctl, (mono_us() - begin_us) / 100000 * 100));
        tell(ctl, "verified: %s what the servers sent",
             b->pull.table_count == 1 ? "the file matches" : "all files match");
        if (keys_given(ctl) != NULL) {
            tell(ctl, "encrypted with key %016" PRIx64 ": it cannot be restored without it",
                 kvs_key_first(keys_given(ctl)));
        }
    } else {
        put_new(ctl,
                json_pack("{s:s, s:I, s:I, s:I, s:I}", "folder", b->folder, "tables",
                          (json_int_t)b->pull.table_count, "items", (json_int_t)items, "bytes",
                          (json_int_t)bytes, "as_of", (json_int_t)b->pull.as_of_ms),
                "folder");
    }
}

static enum outcome backup_run(struct ctl *ctl)
{
    struct backup b = {.ctl = ctl, .folder = ctl->line.words[0]};
    uint64_t begin = mono_us();
    enum outcome how = keys_load(ctl);

    how = how == DONE ? choose_tables(&b) : how;
    how = how == DONE ? check_encryption(ctl) : how;
    how = how == DONE ? make_folder(&b) : how;
    if (how != DONE) {
        return how;
    }
    name_files(&b);
    b.pull.ctl = ctl;
    b.pull.allowed_ms = option_number(ctl, "within", 0);
    b.pull.take = take;
    b.pull.take_traces = take_traces;
    b.pull.arg = &b;
    catch_interrupt();
    how = open_files(&b);
    how = how == DONE ? pull_run(&b.pull) : how;
    how = how == DONE ? settle_files(&b) : how;
    how = how == DONE ? manifest_write(ctl, b.folder, b.id, &b.pull) : how;
    for (size_t i = 0; i < b.file_count; i++) {
        if (b.files[i].fd >= 0) {
            (void)close(b.files[i].fd);
        }
    }
    if (how != DONE) {
        return give_up(&b, how);
    }
    say_saved(&b, begin);
    return DONE;
}

static const struct option_row OPTIONS[] = {
    {"within", "1s", "how far apart the copies of the partitions may be taken", OPTION_DURATION},
    OPTIONS_KEYS,
    {"unencrypted", NULL, "write plain text, although the cluster is encrypted", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command BACKUP_COMMANDS[] = {
    {"backup", NULL, "FOLDER [TABLE..]", "back up tables without stopping writes", OPTIONS,
     "kvsctl backup /srv/backup/monday\n"
     "kvsctl backup /srv/backup/orders orders carts\n"
     "kvsctl backup /srv/backup/monday --key-file /etc/kvs/keys",
     backup_run, COMMAND_NEEDS_FLOOR, NULL},
    {.noun = NULL},
};
