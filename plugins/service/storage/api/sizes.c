/* SPDX-License-Identifier: MIT
 *
 * storage.sizes: the memory of each replica on this server, for the planner of the metadata leader.
 * The response is {"sizes":[table id, partition, bytes, ..],"parents":[..],"spare_bytes":n}. For
 * each partition of the table that is to be split, `parents` has its number, and the bytes of its
 * remembered responses, its snapshot, its journal since that, and all its history. "content" has
 * the items in the partitions of that table that this server leads, the number of these, and how
 * many are settled: frozen, with nothing uncommitted (B4). "filled" has a member for the id of each
 * table with items. Notes count as items (B4). "links" is for the deletion of that table (T16); see
 * struct links. The request visits one loop after the other. */
#include <inttypes.h>

#include "api/api.h"
#include "features/transactions/times.h"

static const struct kvs_mem_tag sizes_memory = {"storage.sizes"};

struct links {
    uint64_t version; /* the oldest map of a loop */
    uint64_t count;   /* of the notes that link the table with others, where this server leads */
    uint32_t own, others; /* partitions of it and of other tables for which that count is certain */
    uint32_t is_dated;    /* a replica of any table has seen a transaction */
    uint32_t has_retries; /* N4: another table needs it to recognize retries */
};

struct tour {
    struct kvs_task task;
    struct storage *svc;
    struct kvs_request *req;
    struct kvs_buf text, parents, filled;
    struct links links;
    uint64_t items;
    uint32_t loop, led, settled;
};

static void size_put(struct kvs_buf *list, const struct table *t, uint32_t i, uint64_t bytes)
{
    kvs_buf_printf(list, "%s%" PRIu32 ",%" PRIu32 ",%" PRIu64,
                   list->len > 0 && list->ptr[list->len - 1] != '[' ? "," : "", t->id, i, bytes);
}

static void parent_put(struct kvs_buf *list, const struct table *t, const struct part *part)
{
    struct kvs_stream_size size = journal_measure(part->svc, part->stream);

    for (uint32_t i = 0; i < t->former_count; i++) {
        size.journal_bytes +=
            journal_measure(part->svc, table_former(t, i, part->number)).journal_bytes /
            (t->partition_count / t->formers[i].partition_count);
    }
    kvs_buf_printf(list, "%s%" PRIu32 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64,
                   list->len > 0 ? "," : "", part->number,
                   partition_response_bytes(part->partition), size.snapshot_bytes,
                   part->stats.journaled_bytes, size.journal_bytes);
}

static void content_add(struct tour *tour, const struct table *t, const struct part *part)
{
    struct partition_stats st;

    partition_stats(part->partition, &st);
    if (st.failed == 0 && !part->waits && !part_is_lost(part)) {
        tour->items += st.item_count + partition_note_count(part->partition);
        tour->led++;
        tour->settled +=
            t->limits.is_frozen && st.hw == st.leo && partition_readable(part->partition);
    }
}

/* Returns whether it has named the table. Another loop may do so again. */
static int filled_put(struct kvs_buf *list, const struct table *t, const struct part *part)
{
    struct partition_stats st;

    partition_stats(part->partition, &st);
    st.item_count += partition_note_count(part->partition);
    if (st.item_count > 0) {
        kvs_buf_printf(list, "%s\"%" PRIu32 "\":1", list->len > 0 ? "," : "", t->id);
    }
    return st.item_count > 0;
}

static int has_recent_heir(const struct table *t, const struct part *part)
{
    const struct storage *s = part->svc;
    uint64_t now_ms = kvs_now_ms(s->host);

    for (const struct former_name *n = t->former_names;
         n < t->former_names + FORMER_NAME_MAX && n->name[0] != '\0'; n++) {
        const struct table *heir =
            map_table_by_name(loop_here(part->svc)->map, kvs_slice_str(n->name));

        if (heir != NULL && heir->first_id != t->first_id &&
            now_ms < n->until_ms + s->conf->idempotency_window_ms) {
            return 1;
        }
    }
    return 0;
}

/* A leader with a lease has all notes that count. Its map keeps it from adding links. */
static void links_add(struct links *links, const struct table *closed, const struct table *t,
                      const struct part *part)
{
    struct partition *p = part->partition;

    links->is_dated |= partition_latest_transaction(p) != 0 || partition_note_count(p) > 0;
    links->has_retries |= t == closed && partition_knows_retries(p) && has_recent_heir(t, part);
    if (closed == NULL || !closed->is_closed || t->parent_id != 0 || t->limits.is_copy ||
        partition_role(p) != PARTITION_LEADER) {
        return;
    }
    links->count += partition_link_count(p, t->first_id, closed->first_id);
    if (!part->waits && !part_is_lost(part) && part_may_read(part, READ_COMMITTED)) {
        links->own += t == closed;
        links->others += t != closed;
    }
}

static void links_put(struct kvs_buf *b, const struct links *links)
{
    kvs_buf_printf(b,
                   "\"version\":%" PRIu64 ",\"count\":%" PRIu64
                   ",\"own\":%u,\"others\":%u,\"dated\":%u,\"retries\":%u",
                   links->version, links->count, links->own, links->others, links->is_dated,
                   links->has_retries);
}

static void tour_run(struct kvs_task *task)
{
    struct tour *tour = KVS_CONTAINER_OF(task, struct tour, task);
    struct storage *s = tour->svc;
    const struct map *m = s->loops[tour->loop].map;
    const struct table *asked =
        m == NULL ? NULL : map_table_by_id(m, (uint32_t)tour->req->args[SIZES_PARENTS].u);

    tour->links.version = timing_at_most(tour->links.version, m == NULL ? 0 : m->version);
    for (uint32_t k = 0; m != NULL && k < m->table_count; k++) {
        const struct table *t = m->tables[k];
        int is_named = 0;

        for (uint32_t i = 0; i < t->partition_count; i++) {
            const struct part *part = loop_of(s, t->id, i) == tour->loop ? t->parts[i] : NULL;

            if (part != NULL) {
                size_put(&tour->text, t, i, partition_posted(part->partition).all);
                is_named = is_named || filled_put(&tour->filled, t, part);
                links_add(&tour->links, asked, t, part);
            }
            if (part != NULL && t == asked) {
                parent_put(&tour->parents, t, part);
                if (t->placements[i].leader == m->me) {
                    content_add(tour, t, part);
                }
            }
        }
    }
    if (++tour->loop < s->host->loop_count) {
        kvs_post(s->host, tour->loop, task);
        return;
    }
    kvs_buf_append_str(&tour->text, "],\"parents\":[");
    kvs_buf_append(&tour->text, tour->parents.ptr, tour->parents.len);
    kvs_buf_printf(&tour->text,
                   "],\"content\":{\"items\":%" PRIu64
                   ",\"led\":%u,\"settled\":%u,\"needed_bytes\":%" PRIu64
                   ",\"limit_bytes\":%" PRIu64,
                   tour->items, tour->led, tour->settled, account_balance(&s->account).least,
                   account_limit(&s->account));
    kvs_buf_append_str(&tour->text, "},\"links\":{");
    links_put(&tour->text, &tour->links);
    kvs_buf_append_str(&tour->text, "},\"filled\":{");
    kvs_buf_append(&tour->text, tour->filled.ptr, tour->filled.len);
    kvs_buf_printf(&tour->text, "},\"spare_bytes\":%" PRIu64 "}",
                   journal_measure(s, 0).spare_bytes);
    tour->text.failed |= tour->parents.failed | tour->filled.failed;
    kvs_buf_fini(&tour->filled);
    kvs_buf_fini(&tour->parents);
    kvs_respond_buf(tour->req, 200, "application/json", &tour->text);
    kvs_complete(s->host, tour->req);
}

void storage_sizes(void *self, struct kvs_request *req)
{
    struct tour *tour = kvs_arena_xcalloc(&req->arena, sizeof *tour);

    tour->task.run = tour_run;
    tour->svc = self;
    tour->req = req;
    tour->links.version = INT64_MAX;
    kvs_buf_init(&tour->text, tour->svc->host, &sizes_memory);
    kvs_buf_init(&tour->parents, tour->svc->host, &sizes_memory);
    kvs_buf_init(&tour->filled, tour->svc->host, &sizes_memory);
    kvs_buf_append_str(&tour->text, "{\"sizes\":[");
    kvs_post(tour->svc->host, 0, &tour->task);
}
