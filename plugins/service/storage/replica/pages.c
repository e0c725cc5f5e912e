/* SPDX-License-Identifier: MIT
 *
 * The side of a rebuild that has the data: answers replica.snapshot; see pages.h. That is the
 * leader, or a follower near a new replica (relay.c). */
#include "replica/pages.h"

#include "answer.h"
#include "replica/replica.h"

#define ANSWER_SIZE 32u
/* Journals lose their oldest files at different moments, so a server counts as having the history
 * if it lacks no more than the first eighth. */
#define LACKING_PART 8u

static const struct kvs_mem_tag rebuild_memory = {"storage.rebuild"};

struct page {
    struct kvs_task task;
    struct log_probe probe; /* its `oldest` is UINT64_MAX if the replica gets no history */
    struct storage *svc;
    struct kvs_request *req;
    char id[NODE_ID_SIZE];
    uint64_t stream, node_epoch, fit_bytes, child_stream, child_oldest;
    uint32_t leader_epoch, asked; /* asked: ASK_* */
    struct kvs_slice after;
};

/* Returns PAGE_* flags. A cache that has to fit does not grow during the copy. */
static uint16_t cache_fit(const struct page *pg, struct part *part)
{
    const struct partition *p = part->partition;
    int is_later;

    if (!partition_may_evict(p) || (pg->asked & ASK_FIT) == 0) {
        return partition_may_evict(p) ? PAGE_SHRINKS : 0;
    }
    is_later = pg->after.len == 0 && partition_holding(p).cached > pg->fit_bytes;
    lead_asked_to_shrink(part, partition_hw(p), is_later ? SHRINK_MAX : 0);
    return is_later ? PAGE_SHRINKS | PAGE_LATER : PAGE_SHRINKS;
}

/* The members of a response. */
struct content {
    struct kvs_buf meta, next, block;
    uint64_t offset;
    uint32_t done, millionths;
    uint16_t flags;
};

static int content_export(const struct page *pg, struct partition *p, struct content *c)
{
    int rc = partition_export(p, pg->after, PAGE_BYTES, &c->block, &c->meta, &c->offset, &c->next,
                              &c->done);

    /* Batches from before the first epoch that the leader knows are not part of its history. */
    if (rc == 0 && pg->after.len == 0 && pg->probe.oldest < c->offset &&
        (c->flags & PAGE_INHERITS) == 0 && partition_knows_history(p, pg->probe.oldest)) {
        c->offset = pg->probe.oldest;
        kvs_buf_clear(&c->meta);
        partition_epochs(p, c->offset, &c->meta);
        rc = c->meta.failed ? KVS_ENOMEM : 0;
    }
    return rc;
}

static int content_for_replica(const struct page *pg, struct part *part, struct content *c)
{
    int rc = 0;

    c->flags = cache_fit(pg, part);
    if ((c->flags & PAGE_LATER) != 0) {
        c->offset = partition_hw(part->partition);
    } else {
        rc = content_export(pg, part->partition, c);
    }
    if (rc == 0 && part->lead == NULL) {
        relay_hold(part, pg->after.len == 0 ? c->offset : UINT64_MAX);
    } else if (rc == 0) {
        lead_hold(part, pg->id, pg->node_epoch, pg->after.len == 0 ? c->offset : UINT64_MAX);
    }
    return rc;
}

static int may_inherit(const struct page *pg, uint64_t hw)
{
    uint64_t oldest = timing_at_most(pg->probe.oldest, hw);

    return (pg->asked & ASK_INHERIT) != 0 &&
           pg->child_oldest <= oldest + (hw - oldest) / LACKING_PART;
}

static int content_for_child(const struct page *pg, struct part *part, struct content *c)
{
    struct partition_stats st;
    struct asker asker;
    uint64_t items;
    int rc;

    if (!parent_admit(part, pg->child_stream, pg->id, &asker) || parent_is_past_cut(part) ||
        parent_is_shrinking(part)) {
        c->flags = PAGE_LATER;
        return 0;
    }
    c->flags = may_inherit(pg, partition_hw(part->partition)) ? PAGE_INHERITS : 0;
    rc = content_export(pg, part->partition, c);
    rc = rc != 0 ? rc
                 : partition_divide_page(part->partition, &asker.heir.sieve, c->done, &c->block,
                                         &items);
    if (rc == KVS_ECONFLICT) {
        c->flags = PAGE_LATER | PAGE_MISPLACED;
        kvs_buf_clear(&c->block);
        return 0;
    }
    if (rc == 0) {
        c->flags |= loop_here(pg->svc)->leisure.in_use > 0 ? PAGE_HAS_CLIENTS : 0;
        partition_stats(part->partition, &st);
        c->millionths =
            (uint32_t)(items * 1000000u / (st.item_count > items ? st.item_count : items + 1));
        parent_hold(part, &asker, pg->after.len == 0 ? c->offset : UINT64_MAX);
    }
    return rc;
}

/* A position is valid only for the partition that has given the first page. */
static int may_relay(const struct page *pg, const struct part *part)
{
    return relay_may_serve(part, pg->leader_epoch) &&
           (pg->after.len == 0 || relay_held(part, kvs_mono_ns(pg->svc->host)) != UINT64_MAX);
}

static int page_answer(const struct page *pg, struct part *part, struct kvs_buf *out)
{
    static const char NOT_LEADER[ANSWER_SIZE] = {PAGE_VERSION};
    int is_child = (pg->asked & ASK_CHILD) != 0, rc;
    struct content c = {0};

    if (part == NULL || (part->lead == NULL && !is_child && !may_relay(pg, part)) ||
        part->leader_epoch != pg->leader_epoch) {
        kvs_buf_append(out, NOT_LEADER, sizeof NOT_LEADER);
        return 0;
    }
    kvs_buf_init(&c.block, pg->svc->host, &rebuild_memory);
    kvs_buf_init(&c.meta, pg->svc->host, &rebuild_memory);
    kvs_buf_init(&c.next, pg->svc->host, &rebuild_memory);
    rc = is_child ? content_for_child(pg, part, &c) : content_for_replica(pg, part, &c);
    if (rc == 0) {
        c.flags |= (pg->asked & ASK_AS_OF) != 0 ? PAGE_AS_OF : 0;
        kvs_buf_u8(out, PAGE_VERSION);
        kvs_buf_u8(out, (uint8_t)c.done);
        kvs_buf_u16(out, c.flags);
        kvs_buf_u32(out, part->leader_epoch);
        kvs_buf_u64(out, c.offset);
        kvs_buf_u32(out, (uint32_t)c.meta.len);
        kvs_buf_u32(out, (uint32_t)c.next.len);
        kvs_buf_u32(out, (uint32_t)c.block.len);
        kvs_buf_u32(out, c.millionths);
        if ((c.flags & PAGE_AS_OF) != 0) {
            kvs_buf_u64(out, partition_hw(part->partition));
        }
        kvs_buf_append(out, c.meta.ptr, c.meta.len);
        kvs_buf_append(out, c.next.ptr, c.next.len);
        kvs_buf_append(out, c.block.ptr, c.block.len);
    }
    kvs_buf_fini(&c.block);
    kvs_buf_fini(&c.meta);
    kvs_buf_fini(&c.next);
    return rc;
}

static struct part *part_of(const struct page *pg)
{
    return part_find(loop_here(pg->svc), (uint32_t)(pg->stream >> 32), (uint32_t)pg->stream);
}

static void page_make(struct page *pg)
{
    struct storage *s = pg->svc;
    struct kvs_buf out;
    int rc;

    kvs_buf_init(&out, s->host, &rebuild_memory);
    rc = page_answer(pg, part_of(pg), &out);
    if (rc != 0) {
        kvs_buf_fini(&out);
        kvs_problem_code(pg->req, rc,
                         rc == KVS_ENOMEM ? "out of memory" : "not a position in this partition");
    } else {
        kvs_respond_buf(pg->req, 200, "application/octet-stream", &out);
    }
    kvs_complete(s->host, pg->req);
}

static void on_probed(struct log_probe *probe)
{
    page_make(KVS_CONTAINER_OF(probe, struct page, probe));
}

/* Runs on the partition's loop. The first page tells the replica from which offset to follow the
 * log, so the beginning of the journal may have to be read first. */
static void page_arrives(struct kvs_task *task)
{
    struct page *pg = KVS_CONTAINER_OF(task, struct page, task);
    struct part *part = part_of(pg);

    pg->probe = (struct log_probe){.oldest = UINT64_MAX, .done = on_probed};
    if (pg->after.len > 0 || (pg->asked & (ASK_NO_HISTORY | ASK_FIT)) != 0 || part == NULL ||
        ((pg->asked & ASK_CHILD) == 0 && !may_relay(pg, part) &&
         !lead_gives_history(part, pg->id))) {
        page_make(pg);
    } else {
        log_probe(pg->svc, part_table(part), part->number, &pg->probe);
    }
}

static int page_read(struct page *pg, struct kvs_slice b)
{
    struct kvs_reader in = kvs_read_begin(b);
    uint8_t version = kvs_read_u8(&in);
    uint8_t cluster_len = kvs_read_u8(&in);
    uint8_t id_len = kvs_read_u8(&in);
    struct kvs_slice cluster, id;

    pg->asked = kvs_read_u8(&in);
    pg->leader_epoch = kvs_read_u32(&in);
    pg->stream = kvs_read_u64(&in);
    pg->node_epoch = kvs_read_u64(&in);
    if (!in.failed && version != PAGE_VERSION) {
        return KVS_EFORMAT;
    }
    cluster = kvs_read_bytes(&in, cluster_len);
    id = kvs_read_bytes(&in, id_len);
    pg->fit_bytes = (pg->asked & ASK_FIT) != 0 ? kvs_read_u64(&in) : FIT_ANY;
    pg->child_stream = (pg->asked & ASK_CHILD) != 0 ? kvs_read_u64(&in) : 0;
    pg->child_oldest = (pg->asked & ASK_INHERIT) != 0 ? kvs_read_u64(&in) : UINT64_MAX;
    if (in.failed || id.len == 0 || id.len >= sizeof pg->id || in.rest.len > EXPORT_POSITION_MAX) {
        return KVS_EINVAL;
    }
    memcpy(pg->id, id.ptr, id.len);
    pg->after = in.rest;
    return peer_cluster(pg->svc, cluster);
}

void replica_snapshot(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct page *pg = kvs_arena_xcalloc(&req->arena, sizeof *pg);
    int rc;

    if (answer_without_map(s, req)) {
        return;
    }
    pg->svc = s;
    pg->req = req;
    rc = page_read(pg, req->body);
    if (rc != 0) {
        peer_refuse(s, req, rc, "replica.snapshot");
        return;
    }
    pg->task.run = page_arrives;
    kvs_post(s->host, loop_of(s, (uint32_t)(pg->stream >> 32), (uint32_t)pg->stream), &pg->task);
}
