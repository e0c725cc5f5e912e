/* SPDX-License-Identifier: MIT
 *
 * U15: a plain write that gives an item a new value of a unique index; see writes.h.
 *
 * Its partition claims the values, the partitions of the table are asked whether they are free, and
 * the write runs again. A claim lasts only until then. So a write that has to wait for something
 * else holds nothing meanwhile, and asks anew. */
#include "api/transactions/transactions.h"

struct search {
    struct seek seek;
    struct takings takings;
    struct address own;
    struct kvs_task task, *then;
    uint64_t since_ns; /* of its first look; 0 before */
    uint32_t collision_count;
};

static void claim_end(struct storage *s, struct address own, uint64_t id)
{
    const struct table *t;
    struct partition *p = part_here(s, own.table_id, own.partition, &t);

    if (p != NULL) {
        partition_release(p, id, 0);
    }
}

static void write_again(struct kvs_task *task)
{
    const struct search *search = KVS_CONTAINER_OF(task, struct search, task);
    struct storage *s = search->seek.svc;
    const struct address own = search->own;
    uint64_t id = search->takings.id;

    search->then->run(search->then); /* this may free the request */
    claim_end(s, own, id);
}

static void on_sought(struct seek *seek);

static void search_ask(struct search *search, const struct table *t, uint64_t id)
{
    search->seek.id = id;
    search->seek.takings = &search->takings;
    search->seek.own = search->own.partition;
    search->seek.done = on_sought;
    seek_begin(&search->seek, t);
}

static const char *failure_text(const struct search *search)
{
    const struct seek *seek = &search->seek;

    if (seek->trouble == TROUBLE_COLLISION) {
        return "other writes keep competing for this value of a unique index: try again";
    }
    return kvs_arena_xprintf(
        search->takings.arena, "it is not known whether this value of a unique index is free: %s",
        seek->trouble == TROUBLE_ERROR ? seek->detail
                                       : "the table is changing its partitions or their leaders");
}

static void on_sought(struct seek *seek)
{
    struct search *search = KVS_CONTAINER_OF(seek, struct search, seek);
    struct storage *s = seek->svc;
    const struct table *t = map_table_by_id(loop_here(s)->map, search->own.table_id);
    int is_late = kvs_mono_ns(s->host) - search->since_ns > HOLD_WAIT_MS * UINT64_C(1000000);
    int may_repeat = seek->trouble == TROUBLE_COLLISION || seek->trouble == TROUBLE_NEW_LEADER;

    if (seek->trouble != TROUBLE_NONE) {
        claim_end(s, search->own, search->takings.id);
    }
    if (seek->trouble == TROUBLE_NONE && is_late && seek->id == 0) {
        seek->trouble = TROUBLE_COLLISION;
    }
    if (seek->trouble != TROUBLE_NONE && (is_late || !may_repeat)) {
        search->takings.failure = failure_text(search);
    } else if (seek->trouble == TROUBLE_COLLISION && t != NULL) {
        search->collision_count++;
        search_ask(search, t, 0); /* U16: it waits for its rivals, now that it holds nothing */
        return;
    }
    search->task.run = write_again;
    kvs_post(s->host, s->host->loop_current(s->host->ctx), &search->task);
}

int write_uniquely(struct storage *s, const struct table *t, uint32_t partition,
                   struct partition *p, struct write_batch *wb, struct search **search,
                   struct kvs_task *task)
{
    struct search *own = *search;
    uint64_t former_id, since_ns;
    int rc;

    if (KVS_LIKELY(!partition_has_unique(p))) {
        return partition_write(p, wb);
    }
    if (own == NULL) {
        own = *search = kvs_arena_xcalloc(wb->arena, sizeof *own);
        own->takings.arena = wb->arena;
        own->seek.svc = s;
    }
    own->takings.is_stuck &= own->own.partition == partition;
    own->own = address_of(t, partition);
    own->takings.is_alone = t->partition_count == 1;
    own->takings.next_id = looker_id(s->host, own->collision_count);
    wb->takings = &own->takings;
    former_id = own->takings.id;
    since_ns = own->since_ns;
    own->since_ns = 0;
    rc = partition_write(p, wb); /* unless it must look, this may free the request */
    partition_release(p, former_id, 0);
    if (rc == WRITE_MUST_LOOK) {
        own->since_ns = since_ns != 0 ? since_ns : kvs_mono_ns(s->host) | 1;
        own->then = task;
        search_ask(own, t, own->takings.id);
    }
    return rc;
}
