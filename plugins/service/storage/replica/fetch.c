/* SPDX-License-Identifier: MIT
 *
 * The leader's side of replication: answers replica.fetch, a long poll with which followers fetch
 * new records; see replica.h and wire.h.
 *
 * A follower sends one request, with its positions in the partitions that this
 * server leads. Each loop of this server checks the positions of its own partitions. If there are
 * new records, the response is sent immediately. Otherwise the request is added to a list in each
 * loop, and continues when one of them has new records. The loop that received the request
 * coordinates the others (`home` below). A position also acknowledges that everything below it is
 * durable on the follower.
 *
 *   home: request -> visit every loop -> news? ---- yes --> visit loops without news, answer
 *                                          '- no -> wait (for a loop's news or the time) -^
 *
 * If a position has a newer leader epoch than this server knows, the request waits, too: the
 * follower already has a newer map, which will arrive here soon.
 *
 * R27: a piped request takes nothing before its last visit. It looks again whenever it is woken,
 * because another request of its follower may have taken the records, and it may have to wait for
 * its turn (pipe.c).
 *
 * There are no buffers for individual followers: the partition keeps its recent batches in memory
 * for all of them, and older ones are read from the journal.
 *
 * The size of a response is divided between the loops, and then between the positions that are
 * behind. A position gets complete batches, so at least one, however large. When the response is
 * full, the remaining positions get nothing. A different position comes first each time, so all of
 * them progress. */
#include "replica/fetch.h"

#include "answer.h"

/* How long a response waits if it would contain nothing but newer high watermarks, unless the
 * follower is eager. */
#define NEWS_MS     20u
#define WAIT_MS_MAX 5000u
#define BYTES_MAX   (32u << 20)
/* Minimum number of bytes for each position, unless the whole response is smaller. */
#define EACH_MIN (64u << 10)

static const struct kvs_mem_tag fetch_memory = {"storage.fetches"};

enum fetch_phase { PHASE_LOOK = 0, PHASE_LAST = 1 };

/* A read of batches from the journal, for one position. */
struct read {
    struct kvs_journal_read r; /* must be first */
    struct fetch_share *share;
    struct fetch_entry entry;
};

static void share_done(struct fetch_share *sh);

/* ---- one position, on its loop --------------------------------------------------------------- */

static void on_read(struct kvs_journal_read *jr, int rc)
{
    struct read *r = (struct read *)jr;
    struct fetch_share *sh = r->share;
    const struct kvs_host *host = sh->fetch->svc->host;
    size_t at = entry_room(sh);

    /* A follower that needs damaged records is rebuilt, like one that needs deleted records. */
    r->entry.status = rc == 0                                     ? FETCH_OK
                      : rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT ? FETCH_TOO_OLD
                                                                  : FETCH_FAILED;
    if (rc == 0) {
        struct kvs_slice batches = jr->bytes;

        (void)fetch_batches_limit(&batches, sh->each);
        kvs_buf_append(&sh->out, batches.ptr, batches.len);
        jr->free(jr);
    }
    put_entry(sh, &r->entry, at);
    kvs_free(host, &fetch_memory, r, sizeof *r);
    if (--sh->reads == 0) {
        share_done(sh);
    }
}

static int read_begin(struct fetch_share *sh, const struct part *part, uint64_t offset,
                      const struct fetch_entry *e)
{
    const struct kvs_host *host = sh->fetch->svc->host;
    struct read *r = kvs_xcalloc(host, &fetch_memory, sizeof *r);
    int rc;

    r->share = sh;
    r->entry = *e;
    r->r.from_offset = offset;
    r->r.max_bytes = sh->each;
    r->r.cb = on_read;
    rc = part_read_log(part, &r->r);
    if (rc != 0) {
        kvs_free(host, &fetch_memory, r, sizeof *r);
        return rc;
    }
    sh->reads++;
    sh->given += sh->each;
    return 0;
}

static void put_not_leader(struct fetch_share *sh, const struct fetch_position *at)
{
    struct fetch_entry e = {.stream = at->stream, .status = FETCH_NOT_LEADER};

    put_entry(sh, &e, entry_room(sh));
}

/* Adds the batches that follow a position to the entry at `where`. Returns 1 if they have to be
 * read from the journal; then on_read adds the entry. */
static int give(struct fetch_share *sh, const struct part *part, const struct fetch_position *at,
                struct fetch_entry *e, size_t where)
{
    size_t begun = sh->out.len;
    int rc;

    if (sh->given > 0 && sh->given >= sh->fetch->share_bytes) {
        return 0;
    }
    rc = partition_fetch(part->partition, at->offset, sh->each, &sh->out);
    if (sh->out.len > begun) {
        struct kvs_slice batches = kvs_slice(sh->out.ptr + begun, sh->out.len - begun);

        sh->given += fetch_batches_limit(&batches, sh->each);
        sh->out.len = begun + batches.len;
    }
    if (rc != KVS_ENOTFOUND) {
        return 0;
    }
    rc = read_begin(sh, part, at->offset, e);
    if (rc == 0) {
        sh->out.len = where;
        return 1;
    }
    e->status = rc == KVS_ENOTFOUND ? FETCH_TOO_OLD : FETCH_FAILED;
    return 0;
}

/* Answers as a follower; see relay.c. Only the leader says where a log diverges. */
static void visit_relayed(struct fetch_share *sh, struct part *part,
                          const struct fetch_position *at)
{
    const struct partition *p = part->partition;
    struct fetch_entry e = {.stream = at->stream,
                            .leader_epoch = part->leader_epoch,
                            .hw = timing_at_most(partition_hw(p), partition_durable(p)),
                            .leo = partition_leo(p)};
    size_t where = entry_room(sh);

    if (diverges(p, at, &e)) {
        e.status = FETCH_FAILED;
    } else if (at->offset == 0 && partition_forgot_epoch(p, at->last_epoch)) {
        e.status = FETCH_TOO_OLD;
    } else if (at->offset < e.hw) {
        relay_hold(part, at->offset);
        if (give(sh, part, at, &e, where)) {
            return;
        }
    }
    put_entry(sh, &e, where);
}

static void visit_unled(struct fetch_share *sh, struct part *part, const struct fetch_position *at)
{
    if (relay_may_serve(part, at->leader_epoch)) {
        visit_relayed(sh, part, at);
    } else {
        put_not_leader(sh, at);
    }
}

static void visit_one(struct fetch_share *sh, const struct fetch_position *at)
{
    struct part *part = part_of(sh, at);
    struct fetch_entry e = {.stream = at->stream};
    uint64_t lent_until_ns = sh->lent_until_ns;
    size_t where;
    int is_diverging;

    sh->lent_until_ns = 0;
    if (is_ahead(part, at) && !sh->final) {
        sh->ahead = 1;
        return;
    }
    if (!leads_at(part, at)) {
        visit_unled(sh, part, at);
        return;
    }
    e.leader_epoch = part->leader_epoch;
    is_diverging = diverges(part->partition, at, &e);
    e.status = is_diverging ? FETCH_DIVERGING : FETCH_OK;
    if ((is_diverging || at->offset == 0) &&
        partition_forgot_epoch(part->partition, at->last_epoch)) {
        e.status = FETCH_TOO_OLD;
    }
    if (is_diverging && probation_compare(part, sh->fetch->id, sh->fetch->node_epoch, at, &e)) {
        put_not_leader(sh, at);
        return;
    }
    if (e.status == FETCH_OK && !sh->final) {
        waits_fetched(part, sh->fetch->id, sh->fetch->is_idle);
    }
    if (e.status == FETCH_OK) {
        /* Only a log that is the beginning of this one confirms anything. */
        KVS_DASSERT(part->svc->host, "R10",
                    at->offset == 0 ||
                        partition_epoch_at(part->partition, at->offset - 1) <= at->last_epoch);
        lead_fetched(part, sh->fetch->id, sh->fetch->node_epoch, at->offset, sh->fetch->flags);
    }
    if (e.status == FETCH_OK && lent_until_ns != 0) {
        sh->lent_until_ns = timing_at_most(lent_until_ns, lead_lend(part, sh->fetch->id));
    }
    if (e.status == FETCH_OK && sh->fetch->shrink != SHRINK_NONE) {
        /* A request that has waited tells how things were before the last evictions. */
        lead_asked_to_shrink(part, at->offset, sh->final ? 0 : sh->fetch->shrink);
    }
    e.hw = partition_hw(part->partition);
    e.leo = partition_leo(part->partition);
    if (e.status == FETCH_OK) {
        if (partition_sealed(part->partition) <= at->offset && e.hw <= at->hw) {
            return; /* nothing new */
        }
        if (partition_sealed(part->partition) <= at->offset && !sh->final && !sh->fetch->is_eager) {
            sh->hw_news = 1; /* newer high watermarks alone do not justify a response yet */
            return;
        }
        where = entry_room(sh);
        if (give(sh, part, at, &e, where)) {
            return;
        }
    } else {
        where = entry_room(sh);
    }
    put_entry(sh, &e, where);
}

/* Counts the positions for which a visit would find something new, but at most `max` of them. The
 * partitions of a FETCH_IDLE are marked, so that it is checked only after progress of its own. */
static uint32_t news(const struct fetch_share *sh, uint32_t max)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < sh->count && n < max; i++) {
        const struct fetch_position *at = &sh->fetch->at[sh->first + i];
        struct part *part = part_of(sh, at);

        if (part == NULL) {
            n++;
            continue;
        }
        part->is_awaited |= sh->fetch->is_idle;
        n += !is_ahead(part, at) &&
             (!leads_at(part, at) || partition_sealed(part->partition) > at->offset);
    }
    return n;
}

/* ---- one loop -------------------------------------------------------------------------------- */

static void home_visited(struct kvs_task *task);
static void home_woken(struct kvs_task *task);

/* Called when a loop has checked its positions. The last loop to finish continues the request. */
static void share_done(struct fetch_share *sh)
{
    struct fetch *f = sh->fetch;
    struct loop *l = &f->svc->loops[sh->loop];

    if (sh->entries == 0 && !sh->out.failed && !sh->final) {
        sh->listed = 1;
        sh->next = l->fetches;
        l->fetches = sh;
    }
    if (atomic_fetch_sub_explicit(&f->left, 1, memory_order_acq_rel) == 1) {
        run_last(f->svc, f->req->loop, &f->done, home_visited);
    }
}

static void unlist(struct loop *l, struct fetch_share *sh)
{
    struct fetch_share **at = &l->fetches;

    while (*at != sh) {
        at = &(*at)->next;
    }
    *at = sh->next;
    sh->listed = 0;
}

/* Adds the entries that alone would not justify a response: a newer leader epoch than this server
 * knows, or a newer high watermark. Without an entry, the follower believes that it is up to
 * date. */
static void say_skipped(struct fetch_share *sh)
{
    for (uint32_t i = 0; i < sh->count; i++) {
        const struct fetch_position *at = &sh->fetch->at[sh->first + i];
        const struct part *part = part_of(sh, at);
        struct fetch_entry e = {.stream = at->stream, .leader_epoch = at->leader_epoch};

        if (is_ahead(part, at)) {
            put_not_leader(sh, at);
        } else if (leads_at(part, at) && partition_sealed(part->partition) <= at->offset &&
                   partition_hw(part->partition) > at->hw && !diverges(part->partition, at, &e)) {
            e.status = FETCH_OK;
            e.hw = partition_hw(part->partition);
            e.leo = partition_leo(part->partition);
            put_entry(sh, &e, entry_room(sh));
        }
    }
}

static void share_look(struct fetch_share *sh)
{
    struct loop *l = &sh->fetch->svc->loops[sh->loop];
    uint32_t bytes = sh->fetch->share_bytes, behind = news(sh, UINT32_MAX);
    /* Start with a different position each time, spread evenly however many followers there are. */
    uint64_t first = (uint64_t)(l->fetch_turn++ * 2654435761u) * sh->count >> 32;

    sh->each = bytes / (behind + (behind == 0));
    sh->each = sh->each < EACH_MIN && bytes > EACH_MIN ? EACH_MIN : sh->each;
    sh->each += sh->each == 0;
    sh->given = sh->ahead = 0;
    sh->lent_until_ns = sh->fetch->borrows ? UINT64_MAX : 0;
    /* Count one more while this function runs, so that a read that completes immediately does not
     * end the visit. */
    sh->reads = 1;
    sh->is_due = l->ending;
    sh->turn_ns = 0;
    for (uint32_t i = 0; i < sh->count; i++) {
        const struct fetch_position *at = &sh->fetch->at[sh->first + (first + i) % sh->count];

        if (!sh->fetch->is_piped || !pipe_visit(sh, at)) {
            visit_one(sh, at);
        }
    }
    if (!sh->final && (sh->ahead || sh->hw_news) && (sh->entries > 0 || sh->reads > 1)) {
        say_skipped(sh);
    }
    if (--sh->reads == 0) {
        share_done(sh);
    }
}

static void on_visit(struct kvs_task *task)
{
    struct fetch_share *sh = KVS_CONTAINER_OF(task, struct fetch_share, visit);
    struct loop *l = &sh->fetch->svc->loops[sh->loop];

    if (sh->listed) {
        unlist(l, sh);
    }
    share_look(sh);
}

static void wake(struct loop *l, struct fetch_share *sh)
{
    unlist(l, sh);
    if (!atomic_exchange(&sh->is_waking, 1)) {
        run_there(sh->fetch->svc, sh->fetch->req->loop, &sh->woken, home_woken);
    }
}

static int has_newer_hw(const struct fetch_share *sh)
{
    for (uint32_t i = 0; i < sh->count; i++) {
        const struct fetch_position *at = &sh->fetch->at[sh->first + i];
        const struct part *part = part_of(sh, at);

        if (part != NULL && !part->closed && part->lead != NULL &&
            partition_hw(part->partition) > at->hw) {
            return 1;
        }
    }
    return 0;
}

void fetch_progress(struct loop *l)
{
    struct fetch_share *sh = l->fetches, *next;
    uint32_t has_idle_news = l->has_idle_news;

    l->has_idle_news = 0;
    for (; sh != NULL; sh = next) {
        next = sh->next;
        if (sh->fetch->is_idle && !has_idle_news) {
            continue;
        }
        if ((sh->fetch->is_piped ? pipe_has_news(sh) : news(sh, 1) > 0) ||
            (sh->fetch->is_eager && has_newer_hw(sh))) {
            wake(l, sh);
        }
    }
}

static void tell_hw(void *arg)
{
    struct loop *l = arg;
    struct fetch_share *sh = l->fetches, *next;
    uint32_t has_idle_hw = l->has_idle_hw;

    l->has_idle_hw = 0;
    l->hw_timer = NULL; /* a timer that has fired is freed by the host */
    for (; sh != NULL; sh = next) {
        next = sh->next;
        if ((!sh->fetch->is_idle || has_idle_hw) && !sh->fetch->is_lane && has_newer_hw(sh)) {
            wake(l, sh);
        }
    }
}

void fetch_hw_moved(struct part *part)
{
    struct loop *l = &part->svc->loops[part->loop];
    const struct kvs_host *host = l->svc->host;

    l->has_idle_hw |= part->is_awaited;
    /* At the end of the round, so that the response can have the next records, too. */
    for (const struct fetch_share *sh = l->fetches; sh != NULL; sh = sh->next) {
        if (sh->fetch->is_eager) {
            part_progress(part);
        }
    }
    if (l->fetches != NULL && l->hw_timer == NULL) {
        l->hw_timer = host->timer_start(host->ctx, NEWS_MS, 0, tell_hw, l);
    }
}

void fetch_end(struct loop *l)
{
    kvs_timer_end(l->svc->host, &l->hw_timer);
    while (l->fetches != NULL) {
        wake(l, l->fetches);
    }
}

/* ---- the loop of the request ----------------------------------------------------------------- */

static uint16_t loan_ms(const struct fetch *f)
{
    uint64_t until_ns = f->count > 0 ? UINT64_MAX : 0;

    for (uint32_t i = 0; i < f->svc->host->loop_count; i++) {
        if (f->shares[i].count > 0) {
            until_ns = timing_at_most(until_ns, f->shares[i].lent_until_ns);
        }
    }
    return until_ns < f->arrived_ns
               ? 0
               : (uint16_t)timing_at_most((until_ns - f->arrived_ns) / 1000000u, UINT16_MAX);
}

static void answer(struct fetch *f)
{
    struct kvs_request *req = f->req;
    const struct kvs_host *host = f->svc->host;
    struct kvs_buf b;
    uint32_t entries = 0;

    for (uint32_t i = 0; i < host->loop_count; i++) {
        entries += f->shares[i].entries;
    }
    kvs_buf_init(&b, host, &fetch_memory);
    kvs_buf_u32(&b, fetch_answer_head(loan_ms(f)));
    kvs_buf_u32(&b, entries);
    for (uint32_t i = 0; i < host->loop_count; i++) {
        struct kvs_buf *out = &f->shares[i].out;

        kvs_buf_append(&b, out->ptr, out->len);
        b.failed |= out->failed;
        kvs_buf_fini(out);
    }
    kvs_respond_buf(req, 200, "application/octet-stream", &b);
    kvs_complete(host, req);
}

/* Visits the shares that are marked with `waits`. The last loop to finish calls home_visited. */
static void visit(struct fetch *f)
{
    const struct kvs_host *host = f->svc->host;
    uint32_t n = 0, here = host->loop_current(host->ctx);
    struct fetch_share *own = NULL;

    for (uint32_t i = 0; i < host->loop_count; i++) {
        n += f->shares[i].waits;
    }
    if (n == 0) {
        answer(f);
        return;
    }
    atomic_store_explicit(&f->left, n, memory_order_relaxed);
    for (uint32_t i = 0; i < host->loop_count; i++) {
        struct fetch_share *sh = &f->shares[i];

        if (!sh->waits) {
            continue;
        }
        sh->waits = 0;
        sh->final = f->phase == PHASE_LAST;
        sh->visit.run = on_visit;
        if (i == here) {
            own = sh;
        } else {
            kvs_post(host, i, &sh->visit);
        }
    }
    if (own != NULL) {
        on_visit(&own->visit); /* last, because it may begin the next visit */
    }
}

static void visit_last(struct fetch *f)
{
    f->phase = PHASE_LAST;
    visit(f);
}

/* Called when a loop has news for a waiting request. The request still exists: the loop posted this
 * task before its last visit ended, and home_visited runs after all tasks posted before
 * (run_last). */
static void home_woken(struct kvs_task *task)
{
    struct fetch_share *sh = KVS_CONTAINER_OF(task, struct fetch_share, woken);
    struct fetch *f = sh->fetch;

    atomic_store(&sh->is_waking, 0);
    f->woken = 1;
    kvs_wake(f->svc->host, &f->wait);
}

static void on_resume(struct kvs_wait *w, uint32_t why)
{
    (void)why;
    visit_last(KVS_CONTAINER_OF(w, struct fetch, wait));
}

static void on_piped_resume(struct kvs_wait *w, uint32_t why)
{
    struct fetch *f = KVS_CONTAINER_OF(w, struct fetch, wait);

    if ((why == KVS_WAKE_READY || why == KVS_WAKE_TIME) &&
        kvs_mono_ns(f->svc->host) < f->until_ns) {
        f->woken = 0;
        visit(f);
    } else {
        visit_last(f);
    }
}

static void piped_visited(struct fetch *f)
{
    const struct kvs_host *host = f->svc->host;
    uint64_t now_ns = kvs_mono_ns(host), next_ns = f->woken ? now_ns : UINT64_MAX;
    uint32_t is_due = 0;

    f->has_looked = 1;
    for (struct fetch_share *sh = f->shares; sh < f->shares + host->loop_count; sh++) {
        sh->waits = sh->count > 0;
        is_due |= sh->is_due;
        if (sh->turn_ns != 0) {
            next_ns = timing_at_most(next_ns, sh->turn_ns);
        }
        if (sh->hw_news) {
            f->until_ns = timing_at_most(f->until_ns,
                                         now_ns + (f->is_eager ? 0 : NEWS_MS * UINT64_C(1000000)));
        }
    }
    if (is_due || now_ns >= f->until_ns) {
        visit_last(f);
        return;
    }
    next_ns = timing_at_least(timing_at_most(next_ns, f->until_ns), now_ns);
    f->wait = (struct kvs_wait){.resume = on_piped_resume, .flags = KVS_WAIT_THROUGH_DRAIN};
    kvs_suspend(host, f->req, &f->wait, (next_ns - now_ns) / 1000000u + 1);
}

static void home_visited(struct kvs_task *task)
{
    struct fetch *f = KVS_CONTAINER_OF(task, struct fetch, done);
    const struct kvs_host *host = f->svc->host;
    uint32_t news = f->woken, hw_news = 0;

    if (f->phase == PHASE_LAST) {
        answer(f);
        return;
    }
    if (f->is_piped) {
        piped_visited(f);
        return;
    }
    for (uint32_t i = 0; i < host->loop_count; i++) {
        struct fetch_share *sh = &f->shares[i];
        uint32_t found = sh->entries > 0 || sh->out.failed;

        sh->waits = sh->count > 0 && !found;
        news |= found;
        hw_news |= sh->hw_news;
    }
    if (news || f->wait_ms == 0) {
        visit_last(f);
        return;
    }
    /* R13: a server that drains goes on replicating until it has handed over. */
    f->wait = (struct kvs_wait){.resume = on_resume, .flags = KVS_WAIT_THROUGH_DRAIN};
    kvs_suspend(host, f->req, &f->wait, hw_news ? NEWS_MS : f->wait_ms);
}

/* ---- the request ----------------------------------------------------------------------------- */

void peer_refuse(struct storage *s, struct kvs_request *req, int rc, const char *method)
{
    switch (rc) {
    case KVS_EFORMAT:
        kvs_refuse(req, 400, "peer_version", "%s: the caller uses another version of this request",
                   method);
        break;
    case KVS_ECONFLICT:
        kvs_refuse(req, 409, "foreign_cluster", "%s: the caller belongs to another cluster",
                   method);
        break;
    case KVS_ESTATE:
        kvs_postpone(req, 503, "not_ready", 0, "%s: this server has no map yet", method);
        break;
    default:
        kvs_refuse(req, 400, "malformed", "%s: the body is malformed", method);
    }
    kvs_complete(s->host, req);
}

int peer_cluster(const struct storage *s, struct kvs_slice id)
{
    const struct loop *l = loop_here(s);

    if (l->map == NULL) {
        return KVS_ESTATE;
    }
    return kvs_slice_eq_str(id, s->cluster_id) ? 0 : KVS_ECONFLICT;
}

/* Reads up to the positions, and checks their size. */
static int read_head(struct fetch *f, struct kvs_reader *in)
{
    uint8_t version = kvs_read_u8(in);
    uint8_t cluster_len = kvs_read_u8(in);
    uint8_t id_len = kvs_read_u8(in);
    struct kvs_slice cluster, id;

    f->shrink = kvs_read_u8(in) - 1;
    f->count = kvs_read_u32(in);
    f->node_epoch = kvs_read_u64(in);
    f->max_bytes = kvs_read_u32(in);
    f->flags = f->max_bytes & FETCH_FLAGS;
    f->is_piped = (f->max_bytes & FETCH_PIPED) != 0;
    f->is_lane = f->is_piped && (f->max_bytes & FETCH_LANE) != 0;
    f->is_idle = (f->max_bytes & FETCH_IDLE) != 0;
    f->is_eager = (f->max_bytes & FETCH_EAGER) != 0;
    f->borrows = (f->max_bytes & FETCH_BORROWS) != 0;
    f->wait_ms = kvs_read_u32(in);
    if (!in->failed && version != FETCH_VERSION) {
        return KVS_EFORMAT;
    }
    cluster = kvs_read_bytes(in, cluster_len);
    id = kvs_read_bytes(in, id_len);
    if (id.len == 0 || id.len >= sizeof f->id || f->count > FETCH_COUNT_MAX || in->failed ||
        in->rest.len != (size_t)f->count * FETCH_POSITION_SIZE) {
        return KVS_EINVAL;
    }
    memcpy(f->id, id.ptr, id.len);
    f->max_bytes = f->max_bytes > BYTES_MAX ? BYTES_MAX : f->max_bytes;
    f->wait_ms = f->wait_ms > WAIT_MS_MAX ? WAIT_MS_MAX : f->wait_ms;
    return peer_cluster(f->svc, cluster);
}

static struct fetch_share *share_of(const struct fetch *f, uint64_t stream)
{
    return &f->shares[loop_of(f->svc, (uint32_t)(stream >> 32), (uint32_t)stream)];
}

/* Groups the positions by the loop of their partitions. */
static int sort(struct fetch *f, struct kvs_slice positions)
{
    struct storage *s = f->svc;
    uint32_t n = s->host->loop_count, at = 0, used = 0;
    struct kvs_reader in = kvs_read_begin(positions);

    f->at = kvs_arena_alloc(&f->req->arena, (f->count + 1) * sizeof *f->at);
    f->shares = kvs_arena_alloc(&f->req->arena, n * sizeof *f->shares);
    if (f->at == NULL || f->shares == NULL) {
        return KVS_ENOMEM;
    }
    memset(f->shares, 0, n * sizeof *f->shares);
    for (uint32_t i = 0; i < f->count; i++) {
        share_of(f, kvs_get_u64(positions.ptr + (size_t)i * FETCH_POSITION_SIZE))->count++;
    }
    for (uint32_t loop = 0; loop < n; loop++) {
        struct fetch_share *sh = &f->shares[loop];

        sh->fetch = f;
        sh->loop = loop;
        sh->first = at;
        kvs_buf_init(&sh->out, s->host, &fetch_memory);
        sh->waits = sh->count > 0;
        used += sh->waits;
        at += sh->count;
        sh->count = 0;
    }
    for (uint32_t i = 0; i < f->count; i++) {
        struct fetch_position p;
        struct fetch_share *sh;

        fetch_position_get(&in, &p);
        sh = share_of(f, p.stream);
        f->at[sh->first + sh->count++] = p;
    }
    f->share_bytes = f->max_bytes / (used + (used == 0));
    return 0;
}

void replica_fetch(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct fetch *f = kvs_arena_xcalloc(&req->arena, sizeof *f);
    struct kvs_reader in = kvs_read_begin(req->body);
    int rc;

    if (answer_without_map(s, req)) {
        return;
    }
    f->svc = s;
    f->req = req;
    f->arrived_ns = kvs_mono_ns(s->host);
    rc = read_head(f, &in);
    if (rc != 0) {
        peer_refuse(s, req, rc, "replica.fetch");
        return;
    }
    if (sort(f, in.rest) != 0) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
        return;
    }
    if (f->is_piped) {
        f->until_ns = f->arrived_ns + f->wait_ms * UINT64_C(1000000);
        f->trip_ns = node_trip_us(s, loop_here(s)->map, f->id) * 1000u;
    }
    visit(f);
}
