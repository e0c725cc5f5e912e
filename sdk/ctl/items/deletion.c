/* SPDX-License-Identifier: MIT
 *
 * Deleting many items: the confirmation, and kvsctl items delete with --prefix or --where.
 *
 * The items are listed twice, to count and to delete them, so the memory needed does not depend on
 * their number. */
#include <unistd.h>

#include "items/items.h"
#include "kvs/procedure.h"
#include "json/forms.h"

#define BATCH_COUNT 1000u

enum outcome deletion_confirm(struct ctl *ctl, const char *what, const char *more)
{
    const char *name = ctl->line.words[0], *given = option_text(ctl, "confirm");
    char line[128] = "";

    if (given != NULL) {
        return strcmp(given, name) == 0
                   ? DONE
                   : fail(ctl, MISUSED, "not deleted: --confirm says '%s', the table is '%s'",
                          given, name);
    }
    if (!isatty(STDIN_FILENO) || !ctl->err_tty) {
        (void)fail(ctl, MISUSED, "this permanently deletes %s %s. To confirm:", what, more);
        return advise(ctl, "%s", again(ctl, textf(ctl, " --confirm %s", quoted(ctl, name))));
    }
    (void)fprintf(stderr,
                  "This permanently deletes %s on %s %s.\nType the name of the table to continue: ",
                  what, cluster_name(ctl), more);
    (void)fflush(stderr);
    if (fgets(line, sizeof line, stdin) == NULL) {
        (void)fputc('\n', stderr);
    }
    line[strcspn(line, "\r\n")] = '\0';
    return strcmp(line, name) == 0 ? DONE
                                   : fail(ctl, MISUSED, "not deleted: that is not '%s'", name);
}

struct deletion {
    struct ctl *ctl;
    struct kvs_query query;
    struct kvs_op like;
    struct progress progress; /* total: items counted; done: items deleted */
    struct kvs_arena keys;    /* of `ops` */
    struct kvs_op ops[BATCH_COUNT];
    size_t op_count;
};

static struct kvs_slice partition_key_of(const struct kvs_item *item)
{
    return item->partition_key.len > 0 ? item->partition_key : item->key;
}

/* The parts of a Redis key follow it: without them, it would be damaged. But the server does not
 * clean up parts with a partition key. */
static int is_part(const struct kvs_item *item)
{
    return kvs_slice_eq(partition_key_of(item), item->key) && item->content_type != NULL &&
           strcmp(item->content_type, KVS_PART_TYPE) == 0;
}

static enum outcome each_item(struct deletion *d,
                              enum outcome (*take)(struct deletion *d, const struct kvs_item *item))
{
    const struct kvs_item *item;
    struct kvs_iter *it;
    enum outcome how = DONE;
    int rc = 0;

    need_memory(kvs_iter_begin(d->ctl->client, d->ctl->line.words[0], &d->query, &it) == 0);
    while (how == DONE && (rc = kvs_iter_next(it, &item)) == 0 && item != NULL) {
        how = is_part(item) ? DONE : take(d, item);
    }
    if (rc != 0) {
        need_memory(kvs_iter_result(it) != NULL);
        how = fail_result(d->ctl, kvs_iter_result(it));
    }
    kvs_iter_end(it);
    return how;
}

static enum outcome count_item(struct deletion *d, const struct kvs_item *item)
{
    (void)item;
    d->progress.total++;
    return DONE;
}

/* Sends the collected deletes. It is no failure if an item has disappeared in the meantime, or no
 * longer matches the filter. */
static enum outcome flush(struct deletion *d)
{
    struct ctl *ctl = d->ctl;
    const struct kvs_result *bad;
    struct kvs_result *r;
    enum outcome how;

    if (d->op_count == 0) {
        return DONE;
    }
    (void)kvs_batch_run(ctl->client, ctl->line.words[0], d->ops, d->op_count, 0, &r);
    bad = r->result_count < d->op_count ? r : NULL;
    for (size_t i = 0; i < r->result_count; i++) {
        const struct kvs_result *one = r->results[i];

        d->progress.done += one->code == 0;
        if (one->code == 0 && ctl->output == OUTPUT_NAME) {
            (void)printf("%s\n", key_text(ctl, d->ops[i].key));
        } else if (one->code != 0 && bad == NULL && one->code != KVS_EPRECONDITION &&
                   strcmp(one->problem, "not_found") != 0) {
            bad = one;
        }
    }
    how = bad == NULL ? DONE : fail_result(ctl, bad);
    kvs_result_free(r);
    kvs_arena_fini(&d->keys);
    kvs_arena_init(&d->keys, &ctl_heap, NULL, 0);
    d->op_count = 0;
    return how;
}

static struct kvs_slice keep(struct deletion *d, struct kvs_slice bytes)
{
    return kvs_slice(kvs_arena_strdup(&d->keys, bytes), bytes.len);
}

static enum outcome delete_item(struct deletion *d, const struct kvs_item *item)
{
    struct kvs_op *op = &d->ops[d->op_count++];

    *op = d->like;
    op->key = keep(d, item->key);
    if (!kvs_slice_eq(partition_key_of(item), item->key)) {
        op->partition_key = keep(d, item->partition_key);
    }
    if (d->op_count < BATCH_COUNT) {
        return DONE;
    }
    progress_show(d->ctl, &d->progress);
    return flush(d);
}

static enum outcome delete_all(struct deletion *d)
{
    struct ctl *ctl = d->ctl;
    enum outcome how;

    ctl->act = "all of these were deleted";
    d->progress.begin_us = mono_us();
    how = each_item(d, delete_item);
    if (how == DONE) {
        how = flush(d);
    }
    live(ctl, "");
    if (how != DONE && d->progress.done > 0) {
        explain(ctl, textf(ctl, "Deleted so far: %s. Repeat the command to delete the rest.",
                           plural(ctl, d->progress.done, "item", "items")));
    }
    return how;
}

static const char *which_text(struct ctl *ctl, const struct kvs_op *op)
{
    const char *where = option_text(ctl, "where");

    if (op->key.ptr == NULL) {
        return textf(ctl, "where %s", where);
    }
    return textf(ctl, "with the prefix '%s'%s%s", key_text(ctl, op->key),
                 where == NULL ? "" : " where ", where == NULL ? "" : where);
}

/* A malformed filter is left to the server, which says what is wrong. */
static int tests_existence(struct ctl *ctl)
{
    struct forms forms = {.where = kvs_slice_str(option_text(ctl, "where"))};
    struct parsed_forms *parsed;
    struct forms_result result;

    return forms.where.ptr != NULL &&
           forms_parse(&ctl->arena, &forms, &parsed, &result) == FORMS_DONE &&
           forms_test_existence(parsed);
}

enum outcome deletion_by_prefix(struct ctl *ctl, const struct kvs_op *op)
{
    const char *table = ctl->line.words[0];
    struct deletion *d = kvs_arena_alloc(&ctl->arena, sizeof *d);
    enum outcome how;

    if (tests_existence(ctl)) {
        (void)fail(ctl, MISUSED,
                   "not deleted: a filter such as @.spam passes every item that has this field, "
                   "even if it is false or null");
        return advise(
            ctl,
            "compare the field, as in @.spam == true. To delete whatever has it, write !(!@.spam)");
    }
    *d = (struct deletion){.ctl = ctl,
                           .like = *op,
                           .query = {.prefix = op->key,
                                     .partition_key = op->partition_key,
                                     .without_values = 1,
                                     .clauses = op->clauses}};
    kvs_arena_init(&d->keys, &ctl_heap, NULL, 0);
    progress_begin(&d->progress, table, "items", 0);
    how = each_item(d, count_item);
    if (how == DONE && d->progress.total > 0) {
        how = deletion_confirm(
            ctl, textf(ctl, "%s of %s", plural(ctl, d->progress.total, "item", "items"), table),
            which_text(ctl, op));
        how = how == DONE ? delete_all(d) : how;
    }
    kvs_arena_fini(&d->keys);
    if (how == DONE && ctl->output == OUTPUT_JSON) {
        (void)printf("{\"deleted\":%" PRIu64 "}\n", d->progress.done);
    } else if (how == DONE) {
        tell(ctl, "deleted %s", plural(ctl, d->progress.done, "item", "items"));
    }
    return how;
}
