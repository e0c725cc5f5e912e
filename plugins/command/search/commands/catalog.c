/* SPDX-License-Identifier: MIT
 *
 * The stored schemas of a database, and the plans that carry them to its partitions; see
 * commands.h. Each index is one definition, under its name. */
#include "commands.h"

#define USUAL_COUNT 16u

/* Makes room for the usual number of indexes, or else for all. */
static int catalog_grow(struct step *s, struct catalog *catalog)
{
    size_t count = catalog->count == 0 ? USUAL_COUNT : INDEX_COUNT_MAX;
    struct kvs_command_definition *all = s->call->alloc(s->call, count * sizeof *all);

    if (all == NULL) {
        return step_fail(s);
    }
    if (catalog->count > 0) {
        memcpy(all, catalog->all, catalog->count * sizeof *all);
    }
    catalog->all = all;
    return 1;
}

int catalog_read(struct step *s, struct catalog *ret)
{
    struct kvs_slice after = {"", 0};

    /* Only a merge of two databases can store more. Those behind the limit are not seen. */
    for (ret->count = 0; ret->count < INDEX_COUNT_MAX; ret->count++) {
        if ((ret->count == 0 || ret->count == USUAL_COUNT) && !catalog_grow(s, ret)) {
            return 0;
        }
        if (!s->call->definition(s->call, after, &ret->all[ret->count])) {
            return step_fail(s);
        }
        after = ret->all[ret->count].name;
        if (after.ptr == NULL) {
            break;
        }
    }
    return 1;
}

struct kvs_command_definition *catalog_find(const struct step *s, struct catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->count; i++) {
        if (kvs_slice_eq(catalog->all[i].name, s->call->argv[1])) {
            return &catalog->all[i];
        }
    }
    return NULL;
}

/* Libraries look for the words of the version of Redis that they were written for. */
int refuse_index(struct step *s, const char *words, struct kvs_slice shown)
{
    struct kvs_slice name = s->call->argv[1];

    return refuse(s, "%s%.*s (SEARCH_INDEX_NOT_FOUND Index not found: %.*s: no such index)", words,
                  SHOWN(shown), SHOWN(name));
}

int plan_write(struct step *s, const struct catalog *catalog, struct plan plan)
{
    char *ids = step_alloc(s, catalog->count, sizeof(uint64_t));

    if (ids == NULL) {
        return 0;
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        kvs_put_u64(ids + i * sizeof(uint64_t), schema_id(catalog->all[i].value));
    }
    plan.census =
        (struct census){s->call->now_ms, kvs_slice(ids, catalog->count * sizeof(uint64_t))};
    plan_append(s->call->result, &plan);
    return 1;
}

void plan_append(struct kvs_buf *b, const struct plan *plan)
{
    kvs_buf_u8(b, (uint8_t)plan->action);
    kvs_buf_u64(b, plan->census.time_ms);
    kvs_buf_sized(b, plan->census.ids);
    kvs_buf_sized(b, plan->stored);
    kvs_buf_varint(b, plan->page.kept_count);
    kvs_buf_varint(b, plan->page.total_max);
    kvs_buf_varint(b, plan->page.offset);
    kvs_buf_varint(b, plan->page.limit);
    kvs_buf_u8(b, plan->page.has_contents);
    kvs_buf_u8(b, plan->page.has_sort_keys);
    kvs_buf_u8(b, plan->page.is_sorted_again);
    kvs_buf_u8(b, plan->page.has_scores);
    kvs_buf_u8(b, plan->page.is_normalized);
    kvs_buf_u8(b, plan->defers);
    kvs_buf_u8(b, plan->attempt);
    kvs_buf_sized(b, plan->statistics);
    kvs_buf_varint(b, plan->fetch.total);
    kvs_buf_varint(b, plan->fetch.count);
    double_put(b, plan->fetch.top_score);
    kvs_buf_sized(b, plan->fetch.bound);
    kvs_buf_sized(b, plan->schemas);
}

int plan_read(struct step *s, struct plan *ret)
{
    struct kvs_reader r = kvs_read_begin(s->call->plan);
    uint8_t action = kvs_read_u8(&r);

    ret->census.time_ms = kvs_read_u64(&r);
    ret->census.ids = kvs_read_sized(&r);
    ret->stored = kvs_read_sized(&r);
    ret->page.kept_count = kvs_read_varint(&r);
    ret->page.total_max = kvs_read_varint(&r);
    ret->page.offset = kvs_read_varint(&r);
    ret->page.limit = kvs_read_varint(&r);
    ret->page.has_contents = kvs_read_u8(&r);
    ret->page.has_sort_keys = kvs_read_u8(&r);
    ret->page.is_sorted_again = kvs_read_u8(&r);
    ret->page.has_scores = kvs_read_u8(&r);
    ret->page.is_normalized = kvs_read_u8(&r);
    ret->defers = kvs_read_u8(&r);
    ret->attempt = kvs_read_u8(&r);
    ret->statistics = kvs_read_sized(&r);
    ret->fetch.total = kvs_read_varint(&r);
    ret->fetch.count = kvs_read_varint(&r);
    ret->fetch.top_score = double_take(&r);
    ret->fetch.bound = kvs_read_sized(&r);
    ret->schemas = kvs_read_sized(&r);
    if (r.failed || action >= ACTION_END || s->call->argc < 2) {
        (void)refuse(s, "ERR this server does not understand the plan of the command. Use the same "
                        "version of kvs on all servers");
        return 0;
    }
    ret->action = (enum action)action;
    return 1;
}
