/* SPDX-License-Identifier: MIT
 *
 * Rebuilds a replica if its log cannot be continued with the records of its leader. The replica
 * gets a copy of the leader's items with the method replica.snapshot; see replica.h.
 *
 * The leader returns its items page by page, while they continue to change. Each page is added to a
 * new partition and written to disk as a block of a snapshot. When the snapshot is complete, the
 * replica follows the log from the offset at which the copy began. It may also follow from the
 * oldest batch in the leader's journal, so that it can serve older changes, too. It serves no reads
 * until its log has reached the newest version in the pages.
 *
 *   lost -> partition closed -> stream reset -> pages, each to memory and disk -> commit
 *        -> following
 *
 * Meanwhile the leader keeps its journal from the offset at which the replica will follow (lead.c).
 * If anything fails, the new partition is freed, and the rebuild starts again later. After a crash,
 * the stream is empty, so the leader reports again that the replica is too old, and the rebuild
 * starts again.
 *
 * A cache may be larger on its leader than this server has room for. If the pages say that the
 * leader can shrink it, the copy then starts again, and asks for a smaller size. Only a leader that
 * has said so is asked. It returns no page until the cache fits.
 *
 *   request                              answer
 *   u8   version, 1                      u8   version, 1
 *   u8   length of the cluster id        u8   1 done
 *   u8   length of the node id           u16  1 it can shrink; 2 ask later
 *   u8   1 without history; 2 and a size u32  leader epoch; 0: not the leader
 *   u32  leader epoch                    u64  first page: where the log continues
 *   u64  stream                          u32  length of the history of epochs (first page)
 *   u64  node epoch                      u32  length of the last key
 *        cluster id, node id,            u32  length of the block
 *        u64 that size,                  u32  0
 *        key after which to continue          history, key, block */
#include <inttypes.h>
#include <stdio.h>

#include "answer.h"
#include "engine/replay.h"
#include "replica/replica.h"

#define VERSION     1u
#define ANSWER_SIZE 32u
#define PAGE_BYTES  (1u << 20)
#define CALL_MS     30000u
#define AGAIN_MS    1000u
#define PAGE_CLAIM  (3 * PAGE_BYTES) /* as a response, as a block, and as items */
#define CROWDED_MS  5u               /* until the next look whether another page has been stored */
#define LATERS_MAX  100u             /* an upkeep each; then the cache is copied as it is */
#define FIT_ANY     UINT64_MAX

enum { ASK_NO_HISTORY = 1, ASK_FIT = 2 };
enum { PAGE_SHRINKS = 1, PAGE_LATER = 2 };

static const struct kvs_mem_tag rebuild_memory = {"storage.rebuild"};

struct rebuild {
    struct kvs_call call; /* must be first */
    struct kvs_snapshot_step step;
    struct part *part;
    struct storage *svc;
    struct kvs_snapshot *snapshot; /* being written, or NULL */
    struct kvs_buf body, after, meta, block;
    uint64_t offset, bytes, begin_ns;
    uint32_t leader_epoch, done, first;
    uint32_t flags, laters; /* of the last page; how many had PAGE_LATER */
    uint32_t has_claim;     /* it counts in loop.pages */
    char endpoint[128];
};

/* ---- the leader's side ----------------------------------------------------------------------- */

struct page {
    struct kvs_task task;
    struct kvs_journal_read read; /* finds out where the leader's journal begins */
    uint64_t oldest;              /* the first offset in the journal; UINT64_MAX: not needed */
    struct storage *svc;
    struct kvs_request *req;
    char id[NODE_ID_SIZE];
    uint64_t stream, node_epoch, fit_bytes;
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

static int page_answer(struct page *pg, struct part *part, struct kvs_buf *out)
{
    static const char NOT_LEADER[ANSWER_SIZE] = {VERSION};
    struct kvs_buf block, meta, next;
    uint64_t offset = 0;
    uint32_t done = 0;
    uint16_t flags;
    int rc = 0;

    if (part == NULL || part->lead == NULL || part->leader_epoch != pg->leader_epoch) {
        kvs_buf_append(out, NOT_LEADER, sizeof NOT_LEADER);
        return 0;
    }
    kvs_buf_init(&block, pg->svc->host, &rebuild_memory);
    kvs_buf_init(&meta, pg->svc->host, &rebuild_memory);
    kvs_buf_init(&next, pg->svc->host, &rebuild_memory);
    flags = cache_fit(pg, part);
    if ((flags & PAGE_LATER) != 0) {
        offset = partition_hw(part->partition);
    } else {
        rc = partition_export(part->partition, pg->after, PAGE_BYTES, &block, &meta, &offset, &next,
                              &done);
    }
    /* Batches from before the first epoch that the leader knows are not part of its history. */
    if (rc == 0 && pg->after.len == 0 && pg->oldest < offset &&
        partition_knows_history(part->partition, pg->oldest)) {
        offset = pg->oldest;
        kvs_buf_clear(&meta);
        partition_epochs(part->partition, offset, &meta);
        rc = meta.failed ? KVS_ENOMEM : 0;
    }
    if (rc == 0) {
        lead_hold(part, pg->id, pg->node_epoch, pg->after.len == 0 ? offset : UINT64_MAX);
        kvs_buf_u8(out, VERSION);
        kvs_buf_u8(out, (uint8_t)done);
        kvs_buf_u16(out, flags);
        kvs_buf_u32(out, part->leader_epoch);
        kvs_buf_u64(out, offset);
        kvs_buf_u32(out, (uint32_t)meta.len);
        kvs_buf_u32(out, (uint32_t)next.len);
        kvs_buf_u32(out, (uint32_t)block.len);
        kvs_buf_u32(out, 0);
        kvs_buf_append(out, meta.ptr, meta.len);
        kvs_buf_append(out, next.ptr, next.len);
        kvs_buf_append(out, block.ptr, block.len);
    }
    kvs_buf_fini(&block);
    kvs_buf_fini(&meta);
    kvs_buf_fini(&next);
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

static void on_oldest(struct kvs_journal_read *read, int rc)
{
    struct page *pg = KVS_CONTAINER_OF(read, struct page, read);

    pg->oldest = rc == 0 ? 0 : rc == KVS_ENOTFOUND ? read->next_offset : UINT64_MAX;
    if (rc == 0) {
        read->free(read);
    }
    page_make(pg);
}

/* Runs on the partition's loop. The first page tells the replica from which offset to follow the
 * log, so the beginning of the journal may have to be read first. */
static void page_arrives(struct kvs_task *task)
{
    struct page *pg = KVS_CONTAINER_OF(task, struct page, task);
    const struct storage *s = pg->svc;
    struct part *part = part_of(pg);

    pg->oldest = UINT64_MAX;
    pg->read = (struct kvs_journal_read){
        .stream = pg->stream, .max_bytes = 1, .next_offset = UINT64_MAX, .cb = on_oldest};
    if (pg->after.len > 0 || pg->asked != 0 || part == NULL || !KVS_HAS(s->persistence, read) ||
        s->persistence->read == NULL || !lead_gives_history(part, pg->id) ||
        s->persistence->read(s->persistence_self, &pg->read) != 0) {
        page_make(pg);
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
    if (!in.failed && version != VERSION) {
        return KVS_EFORMAT;
    }
    cluster = kvs_read_bytes(&in, cluster_len);
    id = kvs_read_bytes(&in, id_len);
    pg->fit_bytes = (pg->asked & ASK_FIT) != 0 ? kvs_read_u64(&in) : FIT_ANY;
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

/* ---- the replica's side ---------------------------------------------------------------------- */

static void on_page(struct kvs_call *call, int rc);

/* Counts the page that is on its way, in the loop and in the account. */
static void claim_set(struct rebuild *r, uint32_t has_claim)
{
    int sign = (int)has_claim - (int)r->has_claim;

    r->has_claim = has_claim;
    r->svc->loops[r->part->loop].pages += (uint32_t)sign;
    account_claim(&r->svc->account, sign * (int64_t)PAGE_CLAIM);
}

static void rebuild_free(struct rebuild *r)
{
    claim_set(r, 0);
    kvs_buf_fini(&r->body);
    kvs_buf_fini(&r->after);
    kvs_buf_fini(&r->meta);
    kvs_buf_fini(&r->block);
    kvs_free(r->svc->host, &rebuild_memory, r, sizeof *r);
}

static void again(void *arg)
{
    struct part *part = arg;

    part->rebuild_timer = NULL;
    rebuild_look(part);
}

/* Ends an attempt that has failed, or with 0, one that has to start again. The partition is
 * incomplete, so it stays marked as `lost`; the next attempt starts with an empty one. */
static void rebuild_end(struct rebuild *r, int rc, const char *what)
{
    struct storage *s = r->svc;
    struct part *part = r->part;

    if (r->snapshot != NULL) {
        s->persistence->snapshot_abort(s->persistence_self, r->snapshot);
    }
    part->rebuild = NULL;
    part->rebuild_unreachable += rc == KVS_EUNREACHABLE;
    if (!s->loops[part->loop].ending && !part->closed) {
        if (rc != 0) {
            KVS_LOG(s->host, KVS_LOG_WARN, "rebuild_failed",
                    "stream=%016" PRIx64 " step='%s' error='%s' retrying=true", part->stream, what,
                    kvs_code_text(rc));
        }
        part->rebuild_timer =
            s->host->timer_start(s->host->ctx, rc != 0 ? AGAIN_MS : 1, 0, again, part);
    }
    rebuild_free(r);
    if (part->closed) {
        part_close_again(part);
    }
}

static int must_fit(const struct rebuild *r)
{
    return r->part->fit.bytes != 0 && r->part->fit.leader_epoch == r->leader_epoch;
}

static void ask_now(struct rebuild *r)
{
    struct storage *s = r->svc;
    struct part *part = r->part;
    const struct loop *l = &s->loops[part->loop];
    size_t cluster_len = strlen(s->cluster_id), id_len = strlen(s->host->node_id);
    int leader = l->map == NULL ? -1 : map_node_index(l->map, part->leader), rc;
    const char *endpoint =
        leader < 0 ? "" : node_way(&l->map->nodes[leader], part->rebuild_unreachable);

    if (endpoint[0] == '\0' || part->leader_epoch != r->leader_epoch || part->closed || l->ending) {
        rebuild_end(r, KVS_ENOTLEADER, "ask for a page");
        return;
    }
    kvs_buf_clear(&r->body);
    kvs_buf_u8(&r->body, VERSION);
    kvs_buf_u8(&r->body, (uint8_t)cluster_len);
    kvs_buf_u8(&r->body, (uint8_t)id_len);
    kvs_buf_u8(&r->body, (uint8_t)((part->filling == FILLING_ITEMS_ONLY ? ASK_NO_HISTORY : 0) |
                                   (must_fit(r) ? ASK_FIT : 0)));
    kvs_buf_u32(&r->body, r->leader_epoch);
    kvs_buf_u64(&r->body, part->stream);
    kvs_buf_u64(&r->body, l->node_epoch);
    kvs_buf_append(&r->body, s->cluster_id, cluster_len);
    kvs_buf_append(&r->body, s->host->node_id, id_len);
    if (must_fit(r)) {
        kvs_buf_u64(&r->body, part->fit.bytes);
    }
    kvs_buf_append(&r->body, r->after.ptr, r->after.len);
    claim_set(r, 1);
    (void)snprintf(r->endpoint, sizeof r->endpoint, "%s", endpoint);
    r->call = (struct kvs_call){.peer = r->endpoint,
                                .method = "replica.snapshot",
                                .body = kvs_buf_slice(&r->body),
                                .content_type = "application/octet-stream",
                                .timeout_ms = CALL_MS,
                                .cb = on_page};
    rc = r->body.failed ? KVS_ENOMEM : s->host->call(s->host->ctx, &r->call, NULL);
    if (rc != 0) {
        rebuild_end(r, rc, "ask for a page");
    }
}

static void ask_after(struct rebuild *r, uint64_t ms);

/* Near the limit, a loop has only one page on its way. */
static uint64_t memory_wait_ms(struct rebuild *r)
{
    uint64_t ms = filling_pause_ms(r->part);

    return ms == 0 && r->svc->loops[r->part->loop].pages > 0 &&
                   account_ask(&r->svc->account, FOR_PAGES, PAGE_CLAIM) != GRANTED
               ? CROWDED_MS
               : ms;
}

static void on_pace(void *arg)
{
    struct part *part = arg;

    part->rebuild_timer = NULL; /* a timer that has fired is freed by the host */
    ask_after(part->rebuild, memory_wait_ms(part->rebuild));
}

static void ask_after(struct rebuild *r, uint64_t ms)
{
    const struct kvs_host *host = r->svc->host;

    if (ms > 0 && !r->part->closed) {
        r->part->rebuild_timer = host->timer_start(host->ctx, ms, 0, on_pace, r->part);
    } else {
        ask_now(r);
    }
}

/* Requests the next page, after a pause for the rate limit (R12) or for memory. Its last page still
 * counts here, so that other rebuilds get their turn. */
static void ask_page(struct rebuild *r)
{
    uint64_t ms = pace_wait_ms(r->part);

    ms = ms > 0 ? ms : memory_wait_ms(r);
    claim_set(r, 0);
    kvs_buf_fini(&r->block);
    ask_after(r, ms);
}

void rebuild_cancel(struct part *part)
{
    const struct kvs_host *host = part->svc->host;

    if (part->rebuild_timer != NULL) {
        host->timer_stop(host->ctx, part->rebuild_timer);
        part->rebuild_timer = NULL;
        rebuild_end(part->rebuild, KVS_ECANCELED, "wait for the next page");
    }
}

/* Called when the snapshot is complete and durable. The replica can follow now. */
static void on_committed(struct kvs_snapshot_step *step, int rc)
{
    struct rebuild *r = KVS_CONTAINER_OF(step, struct rebuild, step);
    struct part *part = r->part;
    struct storage *s = r->svc;

    if (rc != 0) {
        rebuild_end(r, rc, "commit the snapshot");
        return;
    }
    r->snapshot = NULL;
    if (partition_recover_end(part->partition, NULL) != 0 || part->closed) {
        rebuild_end(r, KVS_ECANCELED, "load the snapshot");
        return;
    }
    partition_built(part->partition);
    KVS_LOG(s->host, KVS_LOG_INFO, "replica_rebuilt",
            "stream=%016" PRIx64 " leader=%s mib=%" PRIu64 " ms=%" PRIu64, part->stream,
            part->leader, r->bytes >> 20, (kvs_mono_ns(s->host) - r->begin_ns) / 1000000u);
    part->rebuild = NULL;
    part->lost = 0;
    part->fit = (struct fit){0};
    /* Follow the current leader, even if it has changed during the rebuild: what was committed
     * stays committed. */
    if (part->role == ROLE_FOLLOWER) {
        partition_follow(part->partition, part->leader_epoch);
    }
    rebuild_free(r);
    part_progress(part);
}

static void on_block(struct kvs_snapshot_step *step, int rc)
{
    struct rebuild *r = KVS_CONTAINER_OF(step, struct rebuild, step);
    struct storage *s = r->svc;

    if (rc != 0) {
        rebuild_end(r, rc, "write a block");
    } else if (!r->done) {
        ask_page(r);
    } else {
        r->step = (struct kvs_snapshot_step){.cb = on_committed};
        s->persistence->snapshot_commit(s->persistence_self, r->snapshot, &r->step);
    }
}

static int snapshot_begin(struct rebuild *r)
{
    struct storage *s = r->svc;
    struct kvs_snapshot_info info = {.stream = r->part->stream,
                                     .offset = r->offset,
                                     .leader_epoch = r->leader_epoch,
                                     .meta = kvs_buf_slice(&r->meta)};
    int rc = partition_recover_begin(r->part->partition, &info, NULL);

    return rc != 0 ? rc
                   : s->persistence->snapshot_begin(s->persistence_self, &info,
                                                    partition_codec(r->part->partition),
                                                    &r->snapshot, NULL);
}

static int is_later(const struct rebuild *r)
{
    return (r->flags & PAGE_LATER) != 0 && r->first && must_fit(r);
}

/* Adds a page to the partition. Returns an error if the page is invalid. */
static int take_page(struct rebuild *r, struct kvs_slice b)
{
    struct kvs_reader in = kvs_read_begin(b);
    uint8_t version = kvs_read_u8(&in);
    uint8_t done = kvs_read_u8(&in);
    uint32_t leader_epoch, meta_len, next_len, block_len;
    struct kvs_slice meta, next;
    uint64_t offset;
    int rc = 0;

    r->flags = kvs_read_u16(&in);
    leader_epoch = kvs_read_u32(&in);
    offset = kvs_read_u64(&in);
    meta_len = kvs_read_u32(&in);
    next_len = kvs_read_u32(&in);
    block_len = kvs_read_u32(&in);
    (void)kvs_read_u32(&in);
    if (in.failed || version != VERSION) {
        return KVS_EPEER;
    }
    if (leader_epoch != r->leader_epoch) {
        return KVS_ENOTLEADER;
    }
    if (is_later(r)) {
        return 0;
    }
    r->done = done;
    meta = kvs_read_bytes(&in, meta_len);
    next = kvs_read_bytes(&in, next_len);
    if (in.failed || in.rest.len != block_len || meta_len > KVS_SNAPSHOT_META_MAX ||
        next_len > EXPORT_POSITION_MAX || block_len > KVS_SNAPSHOT_BLOCK_MAX ||
        (!done && next_len == 0)) {
        return KVS_EPEER;
    }
    if (r->first) {
        r->first = 0;
        r->offset = offset;
        kvs_buf_append(&r->meta, meta.ptr, meta.len);
        rc = snapshot_begin(r);
    }
    kvs_buf_clear(&r->after);
    kvs_buf_append(&r->after, next.ptr, next.len);
    kvs_buf_clear(&r->block);
    kvs_buf_append(&r->block, in.rest.ptr, block_len);
    if (rc == 0 && (r->after.failed || r->block.failed || r->meta.failed)) {
        rc = KVS_ENOMEM;
    }
    r->bytes += block_len;
    return rc != 0 ? rc
                   : partition_recover_block(r->part->partition, kvs_buf_slice(&r->block), NULL);
}

static void ask_later(struct rebuild *r)
{
    r->part->fit.bytes = ++r->laters < LATERS_MAX ? r->part->fit.bytes : FIT_ANY;
    claim_set(r, 0);
    ask_after(r, UPKEEP_MS);
}

static int is_too_large(const struct rebuild *r)
{
    return (r->flags & PAGE_SHRINKS) != 0 && !r->done &&
           !(must_fit(r) && r->part->fit.bytes == FIT_ANY) &&
           account_ask(&r->svc->account, FOR_CACHE_COPY, 0) == REFUSED;
}

static void copy_smaller(struct rebuild *r)
{
    struct part *part = r->part;
    uint64_t bytes = partition_holding(part->partition).incoming;

    part->fit = (struct fit){bytes - bytes / 4 + 1, r->leader_epoch};
    KVS_LOG(r->svc->host, KVS_LOG_INFO, "cache_too_large",
            "partition=%s/%u fit_mib=%" PRIu64 " reason='its copy exceeds memory_limit' "
            "effect='the leader evicts items, and the copy starts again'",
            part_table(part)->name, part->number, part->fit.bytes >> 20);
    rebuild_end(r, 0, NULL);
}

static void on_page(struct kvs_call *call, int rc)
{
    struct rebuild *r = (struct rebuild *)call;
    struct storage *s = r->svc;

    if (rc == 0 && r->part->adding) {
        pace_pay(&s->loops[r->part->loop], call->reply.len);
    }
    if (rc == 0) {
        rc = call->status == 200 ? take_page(r, call->reply) : KVS_EPEER;
    }
    if (rc == 0 && r->part->closed) {
        rc = KVS_ECANCELED;
    }
    if (rc != 0) {
        rebuild_end(r, rc, "receive a page");
    } else if (is_later(r)) {
        ask_later(r);
    } else if (is_too_large(r)) {
        copy_smaller(r);
    } else if (r->block.len > 0) {
        r->step = (struct kvs_snapshot_step){.block = kvs_buf_slice(&r->block), .cb = on_block};
        s->persistence->snapshot_block(s->persistence_self, r->snapshot, &r->step);
    } else {
        on_block(&r->step, 0);
    }
}

/* Called when the stream is empty on disk, too. Requests the first page. */
static void on_reset(struct kvs_snapshot_step *step, int rc)
{
    struct rebuild *r = KVS_CONTAINER_OF(step, struct rebuild, step);

    if (rc != 0) {
        rebuild_end(r, rc, "reset the stream");
    } else {
        ask_page(r);
    }
}

/* Called when the old partition has no work in progress. Replaces it with an empty one. */
static void on_closed(void *arg)
{
    struct rebuild *r = arg;
    struct part *part = r->part;
    struct storage *s = r->svc;
    struct partition *fresh;
    int rc = part_renew(s, part, &fresh);

    if (rc != 0) {
        rebuild_end(r, rc, "create a partition");
        return;
    }
    part_end(part);
    partition_discard(&s->loops[part->loop], part->partition);
    part->partition = fresh;
    filling_copy(part);
    part->renewed++;
    part->stale = 1;
    r->step = (struct kvs_snapshot_step){.cb = on_reset};
    rc = s->persistence->reset(s->persistence_self, part->stream, &r->step);
    if (rc != 0) {
        rebuild_end(r, rc, "reset the stream");
    }
}

void rebuild_look(struct part *part)
{
    struct storage *s = part->svc;
    struct rebuild *r;

    if (!part->lost || part->rebuild != NULL || part->rebuild_timer != NULL || part->closed ||
        part->role != ROLE_FOLLOWER || s->loops[part->loop].ending ||
        !KVS_HAS(s->persistence, reset) || s->persistence->reset == NULL) {
        return;
    }
    r = kvs_xcalloc(s->host, &rebuild_memory, sizeof *r);
    r->svc = s;
    r->part = part;
    r->first = 1;
    r->leader_epoch = part->leader_epoch;
    r->begin_ns = kvs_mono_ns(s->host);
    kvs_buf_init(&r->body, s->host, &rebuild_memory);
    kvs_buf_init(&r->after, s->host, &rebuild_memory);
    kvs_buf_init(&r->meta, s->host, &rebuild_memory);
    kvs_buf_init(&r->block, s->host, &rebuild_memory);
    part->rebuild = r;
    partition_idle(part->partition);
    partition_close(part->partition, on_closed, r);
}
