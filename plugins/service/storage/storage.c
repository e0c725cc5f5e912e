/* SPDX-License-Identifier: MIT
 *
 * service-storage: options, lifecycle, upkeep.
 *
 * When the server starts, it fetches the map and creates its partitions. A separate thread fills
 * them from snapshots and the journal. Then every loop receives the map, the server registers, and
 * requests are served. Ten times per second, upkeep on each loop deletes expired items, builds
 * indexes, shrinks caches and starts snapshots. */
#include <inttypes.h>
#include <stdio.h>

#include <sodium.h>

#include "api/api.h"
#include "kvs/transport.h"
#include "transaction.h"

/* A full disk is reported for this long, unless a write succeeds. */
#define FULL_TOLD_NS UINT64_C(60000000000)
#define WORK_MAX     200u /* maximum number of items to delete or index at a time */
#define LEISURE_MS   4u   /* several times as long as a slice, so most requests meet none */
#define CLIENTS_MIN  50u  /* requests between two upkeeps */
/* In a loop with so many partitions, one in which nothing happens skips so many upkeeps. */
#define REST_PARTS_MIN 256u
#define REST_UPKEEPS   9u

const struct kvs_mem_tag storage_service = {"storage.service"};

#define AT(field) offsetof(struct storage_conf, field)

static const struct kvs_opt options[] = {
    {"metadata", KVS_OPT_LIST, 0, NULL, 0, 0, AT(metadata), NULL,
     "Addresses of the metadata servers; empty: the metadata service of this process."},
    {"replication.transport", KVS_OPT_STR, 0, NULL, 0, 32, AT(replication_transport), NULL,
     "Transport plugin for replication and forwarded requests between storage servers: rest or "
     "grpc. Default: grpc between servers that both have it, otherwise rest."},
    {"replication.idle_min", KVS_OPT_INT, 0, "16", 1, INT32_MAX, AT(idle_min), NULL,
     "Once so many partitions of one leader and event loop are idle, a follower asks for them in a "
     "request of their own, so that they add nothing to the cost of writes."},
    {"memory_limit", KVS_OPT_BYTES, KVS_OPT_RELOAD, "0", 0, INT64_MAX, AT(memory_limit), NULL,
     "Refuse writes (507) while items, indexes, remembered responses and procedures use more "
     "memory than this, and no cache can give way. 0: three quarters of the container's limit "
     "(memory.high or memory.max), if it has one."},
    {"idempotency.window", KVS_OPT_DURATION, 0, "10m", 1000, 86400000, AT(idempotency_window_ms),
     NULL,
     "How long a response is remembered under its Idempotency-Key. The oldest ones are forgotten "
     "earlier if they use more than a quarter of memory_limit."},
    {"idempotency.keys_max", KVS_OPT_INT, 0, "100000", 100, 10000000, AT(idempotency_keys_max),
     NULL, "Maximum number of responses remembered per partition; the oldest are dropped first."},
    {"changes.waiting_max", KVS_OPT_INT, 0, "8000", 1, 1000000, AT(waiting_max), NULL,
     "Maximum number of requests that wait for a change at the same time; further ones get status "
     "429. Each waiting request occupies a connection, so keep this below connections_max of "
     "the transports."},
    {"procedures.writes_max", KVS_OPT_INT, 0, "4000000", 1, INT32_MAX, AT(unit_writes_max), NULL,
     "Maximum number of items that one Redis command, transaction or script may write. Until they "
     "are committed, the old and the new versions are in memory."},
    {"procedures.size_max", KVS_OPT_BYTES, 0, "1GiB", 1 << 20, INT64_MAX, AT(unit_size_max), NULL,
     "Maximum size of these writes."},
    {"procedures.turn", KVS_OPT_DURATION, 0, "50ms", 0, 60000, AT(turn_ms), NULL,
     "How long such a call may hold up its event loop. Then it starts again in slices, and holds "
     "up only its own partition."},
    {"rejoin", KVS_OPT_BOOL, 0, "false", 0, 0, AT(rejoin), NULL,
     "A server that was removed from the cluster joins it as a new one at its next start, even "
     "with its former data directory. If false, the cluster's removed_servers_rejoin decides."},
    KVS_OPTS_END,
};

/* ---- closing --------------------------------------------------------------------------------- */

struct drain {
    struct storage *svc;
    struct kvs_task leave;
    _Atomic uint32_t left; /* loops and partitions that still have work in progress */
    void (*done)(void *arg);
    void *arg;
};

static void drain_one(struct storage *s)
{
    if (atomic_fetch_sub_explicit(&s->drain->left, 1, memory_order_acq_rel) == 1) {
        s->drain->done(s->drain->arg);
    }
}

static void on_drained(void *arg)
{
    struct part *part = arg;

    drain_one(part->svc);
}

/* ---- upkeep ---------------------------------------------------------------------------------- */

static void on_leisure(void *arg);

/* Runs one slice of the long work of a partition: removes and evicts items, lets procedures clean
 * up, packs items, builds indexes, ends abandoned backups. */
static void part_work(struct part *part, uint64_t now_ms)
{
    struct loop *l = &part->svc->loops[part->loop];
    const struct kvs_host *host = l->svc->host;
    enum kvs_upkeep chores;

    part->busy = kvs_clock_is_judged(host) &&
                 partition_expire(part->partition, now_ms, WORK_MAX) == WORK_MAX;
    part->busy |= partition_evict(part->partition, WORK_MAX) >= WORK_MAX;
    chores = partition_upkeep(part->partition);
    part->busy |= l->leisure.has_clients ? chores == KVS_UPKEEP_AT_ONCE : chores != KVS_UPKEEP_DONE;
    part->busy |= partition_forget(part->partition, l->forget_ms, WORK_MAX) == WORK_MAX;
    part->busy |= partition_pack(part->partition, WORK_MAX) != 0;
    part->busy |= indexes_work(part, WORK_MAX) != 0;
    part->busy |= backup_work(part, now_ms) != 0;
    if (part->busy) {
        part_work_soon(part);
    } else if (chores != KVS_UPKEEP_DONE) {
        part->busy = 1;
        if (l->leisure.pause == NULL) {
            l->leisure.pause = host->timer_start(host->ctx, LEISURE_MS, 0, on_leisure, l);
        }
    }
}

static void work_on(const struct table *t, struct part *part, void *arg)
{
    (void)t;
    (void)arg;
    if (part->busy) {
        part_work(part, kvs_now_ms(part->svc->host));
    }
}

/* Runs the next slice of all partitions that have more work. */
static void on_work(struct kvs_task *task)
{
    struct loop *l = KVS_CONTAINER_OF(task, struct loop, work);

    l->work_posted = 0;
    if (l->upkeep != NULL) {
        parts_each(l, work_on, NULL);
    }
}

static void on_leisure(void *arg)
{
    struct loop *l = arg;

    l->leisure.pause = NULL;
    parts_each(l, work_on, NULL);
}

/* Totals over the partitions of a loop. */
struct totals {
    int has_builds, may_rest;
    int shrink; /* see account_shrink */
    uint32_t part_count, has_waiters, diverged_count, crowded_count;
    uint64_t diverged[DIVERGED_MAX], crowded[CROWDED_MAX], rewritten;
    struct outgrown_look outgrown;
    uint64_t items, bytes, behind, full, alone;
    uint64_t remembered_since_ms;
    uint64_t recent_bytes; /* what each partition may keep; see marks.recent */
    struct waits waits;
};

/* A later put of any partition ends that. If it needed the reserve, journal_is_full says so. */
static int was_full(const struct partition_stats *st, uint64_t now_ns)
{
    return st->failed == KVS_ENOSPC ||
           (st->full_until_ns != 0 && now_ns < st->full_until_ns + FULL_TOLD_NS);
}

static void forget_full(struct storage *s)
{
    uint64_t at_ns = atomic_load_explicit(&s->full_at_ns, memory_order_relaxed);
    int is_full = journal_is_full(s);

    if (s->journal_was_full && !is_full) { /* it has found room, also if no put follows */
        atomic_store_explicit(&s->stored_at_ns, kvs_mono_ns(s->host), memory_order_relaxed);
    }
    s->journal_was_full = is_full;
    if (at_ns != 0 && kvs_mono_ns(s->host) > at_ns + FULL_TOLD_NS) {
        (void)atomic_compare_exchange_strong(&s->full_at_ns, &at_ns, 0);
    }
}

static int is_near(uint64_t used, uint64_t limit)
{
    return limit != 0 && used >= limit - limit / 10;
}

/* Notes a table that refuses writes, or soon will. Its partitions come one after the other. */
static void note_crowded(struct totals *sum, const struct table *t,
                         const struct partition_stats *st)
{
    uint32_t n = sum->crowded_count;

    if (t->limits.evicts || n == CROWDED_MAX || (n > 0 && sum->crowded[n - 1] == t->id)) {
        return;
    }
    if (is_near(st->item_count, t->limits.max_items) ||
        is_near(st->key_bytes + st->value_bytes, t->limits.max_bytes)) {
        sum->crowded[sum->crowded_count++] = t->id;
    }
}

/* `former_work`: its reads and records at the last upkeep. A replaced partition counts from 0. */
static void outgrown_note(struct totals *sum, const struct table *t, const struct part *part,
                          uint64_t former_work)
{
    uint64_t work = part->stats.leo + part->stats.reads;

    outgrown_add(&sum->outgrown, part->stream, t->limits.evicts ? 0 : part->stats.memory_bytes,
                 work > former_work ? work - former_work : 0);
}

/* Names the table of a large partition only once it is known whether a split would divide that. */
static void large_show(struct loop *l, const struct outgrown_look *look)
{
    struct sums *sums = &l->svc->sums[l->index];
    uint32_t id = outgrown_large(look, account_limit(&l->svc->account));
    const struct part *part = id == 0 ? NULL : part_find(l, id, (uint32_t)look->largest_stream);

    if (part == NULL || part->stream != l->skew_stream) {
        atomic_store_explicit(&sums->large, 0, memory_order_relaxed);
        l->skew_stream = part == NULL ? 0 : part->stream;
        l->skew_age = OUTGROWN_LOOKS;
    }
    if (part != NULL && l->skew_age == OUTGROWN_LOOKS) {
        memset(&l->skew, 0, sizeof l->skew);
        l->skew_age = 0;
    }
    if (part != NULL && part_is_kept_up(part) &&
        partition_skew(part->partition, &l->skew, SKEW_SLICE) && l->skew_age++ == 0) {
        for (size_t i = 0; i < SKEW_LABEL_SIZE; i++) {
            atomic_store_explicit(&sums->large_label[i], l->skew.label[i], memory_order_relaxed);
        }
        atomic_store_explicit(&sums->large, id, memory_order_release);
    }
}

static void outgrown_show(struct loop *l, const struct outgrown_look *look)
{
    struct storage *s = l->svc;
    int is_saturated = KVS_HAS(s->host, loop_load) && s->host->loop_load != NULL &&
                       s->host->loop_load(s->host->ctx, l->index) == KVS_LOOP_NEEDS_HELP;

    large_show(l, look);
    atomic_store_explicit(&s->sums[l->index].busy, outgrown_busy(look, is_saturated, &l->strain),
                          memory_order_relaxed);
}

static void totals_add(struct loop *l, const struct table *t, struct part *part, uint64_t now_ms,
                       struct totals *sum)
{
    const struct partition_stats *st = &part->stats;

    if (st->remembered_since_ms < sum->remembered_since_ms) {
        sum->remembered_since_ms = st->remembered_since_ms;
    }
    note_crowded(sum, t, st);
    if (st->has_rewritten && t->limits.split_above == 0) {
        sum->rewritten = t->id;
    }
    sum->has_waiters |= st->has_waiters;
    if (t->parent_id == 0) { /* a successor would count the items twice */
        sum->items += st->item_count;
        sum->bytes += st->key_bytes + st->value_bytes;
        sum->behind +=
            part->lead == NULL && part->leader_hw > st->leo ? part->leader_hw - st->leo : 0;
    }
    snapshots_look(l, part, st, now_ms);
}

/* Whether nothing in it has to happen within a second, unless its log or its role changes. */
static int may_rest(const struct part *part, uint64_t former_leo)
{
    const struct partition_stats *st = &part->stats;

    return st->leo == former_leo && st->hw == st->leo && st->expiring == 0 && !st->has_waiters &&
           st->failed == 0 && st->full_until_ns == 0 && !part->busy && !part->snapshot_busy &&
           part->health == HEALTH_SOUND && part->role != ROLE_NONE && part->role != ROLE_ELECTED &&
           part->role != ROLE_CHILD && partition_readable(part->partition) &&
           (part->lead == NULL ||
            (!part->lead->altering && !part->lead->is_alone && part->lead->probation_epoch == 0));
}

static void upkeep_part(struct loop *l, const struct table *t, struct part *part, uint64_t now_ms,
                        struct totals *sum)
{
    struct storage *s = l->svc;
    uint64_t now_ns, former_leo, former_reads;

    if (part == NULL || part->closed) {
        return;
    }
    sum->part_count++;
    former_leo = part->stats.leo;
    former_reads = part->stats.reads;
    /* Only replicated partitions report their progress. */
    if (part->rests > 0 && sum->may_rest &&
        (part->role != ROLE_ALONE || partition_leo(part->partition) == former_leo)) {
        part->rests--;
        outgrown_note(sum, t, part, former_leo + former_reads);
        totals_add(l, t, part, now_ms, sum);
        return;
    }
    part->rests = 0;
    now_ns = kvs_mono_ns(s->host);
#ifdef KVS_CHECKS
    KVS_ASSERT(s->host, partition_has_posted(part->partition));
#endif
    lead_upkeep(part, now_ns);
    waits_add(&sum->waits, part, now_ns);
    sum->alone += part->lead != NULL && part->lead->is_alone;
    if (part->health == HEALTH_DIVERGED && sum->diverged_count < DIVERGED_MAX) {
        sum->diverged[sum->diverged_count++] = part->stream;
    }
    probation_upkeep(part, now_ns);
    repair_look(part);
    child_look(part);
    rebuild_look(part);
    sum->has_builds |= indexes_are_due(part);
    if (!part_is_kept_up(part)) {
        return;
    }
    if (part->role == ROLE_LEADER || part->role == ROLE_ALONE) {
        filling_end(part);
    }
    partition_give_up(part->partition);
    partition_shrink(part->partition, lead_shrink(part, sum->shrink, now_ns));
    part_work(part, now_ms);
    partition_trim_recent(part->partition, sum->recent_bytes);
    partition_slim(part->partition);
    partition_stats(part->partition, &part->stats);
    figures_evicted(s, usage_of_part(t, part, &part->stats));
    sum->full += was_full(&part->stats, now_ns) || journal_is_full(s);
    outgrown_note(sum, t, part, former_leo + former_reads);
    totals_add(l, t, part, now_ms, sum);
    if (sum->may_rest && may_rest(part, former_leo) && !indexes_are_due(part)) {
        /* The tables take turns, so that no upkeep has all of them. */
        part->rests = REST_UPKEEPS - (l->upkeep_count + t->id) % (REST_UPKEEPS + 1);
    }
}

static void upkeep(void *arg)
{
    struct loop *l = arg;
    struct storage *s = l->svc;
    uint64_t now_ms = kvs_now_ms(s->host);
    struct totals sum = {.shrink = account_shrink(&s->account), .remembered_since_ms = UINT64_MAX};
    struct balance memory;

    /* If memory is short, clients do wait for garbage to go. */
    l->leisure.has_clients = l->leisure.request_count >= CLIENTS_MIN && sum.shrink == SHRINK_NONE;
    turn_upkeep(l);
    l->leisure.request_count = 0;
    sum.recent_bytes =
        marks_of(account_limit(&s->account), 0).recent / s->host->loop_count / (l->part_count + 1);
    sum.may_rest =
        l->part_count >= REST_PARTS_MIN && sum.shrink == SHRINK_NONE && !journal_is_full(s);
    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        const struct table *t = l->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count; k++) {
            if (loop_of(s, t->id, k) == l->index) {
                upkeep_part(l, t, t->parts[k], now_ms, &sum);
            }
        }
        left_out_count(l, t);
    }
    l->part_count = sum.part_count;
    l->upkeep_count++;
    sum.full += leave_upkeep(l, kvs_mono_ns(s->host));
    follow_upkeep(l);
    waits_show(&sum.waits, &s->sums[l->index]);
    outgrown_show(l, &sum.outgrown);
    if (l->map != NULL && !sum.has_waiters) {
        atomic_store_explicit(&l->settled_version, l->map->version, memory_order_relaxed);
    }
    atomic_store_explicit(&s->sums[l->index].items, sum.items, memory_order_relaxed);
    atomic_store_explicit(&s->sums[l->index].bytes, sum.bytes, memory_order_relaxed);
    atomic_store_explicit(&s->sums[l->index].behind, sum.behind, memory_order_relaxed);
    atomic_store_explicit(&s->sums[l->index].full, sum.full, memory_order_relaxed);
    atomic_store_explicit(&s->sums[l->index].alone, sum.alone, memory_order_relaxed);
    atomic_store_explicit(&s->sums[l->index].rewritten, sum.rewritten, memory_order_relaxed);
    for (uint32_t i = 0; i < DIVERGED_MAX; i++) {
        atomic_store_explicit(&s->sums[l->index].diverged[i], sum.diverged[i],
                              memory_order_relaxed);
    }
    for (uint32_t i = 0; i < CROWDED_MAX; i++) {
        atomic_store_explicit(&s->sums[l->index].crowded[i], sum.crowded[i], memory_order_relaxed);
    }
    atomic_store_explicit(&s->sums[l->index].remembered_since_ms, sum.remembered_since_ms,
                          memory_order_relaxed);
    memory = account_balance(&s->account);
    l->forget_ms = memory_forget_before(l, memory.marks.remembered, now_ms);
    indexes_look(l, sum.has_builds);
    if (l->index == 0 && s->newest != NULL) {
        disk_look(s, kvs_mono_ns(s->host));
        contact_look(s, kvs_mono_ns(s->host));
        ping_look(s, kvs_mono_ns(s->host));
    }
    if (l->index == 0) {
        figures_show(s, &memory);
        forget_full(s);
    }
    snapshots_begin(l, &memory, now_ms);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static int storage_init(const struct kvs_host *host, const void *conf, void **ret_self,
                        struct kvs_error *err)
{
    struct storage *s = kvs_calloc(host, &storage_service, sizeof *s);
    struct kvs_persistence_status status;
    const void *ops = NULL;
    int rc;

    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    s->host = host;
    s->conf = conf;
    host->random(host->ctx, &s->incarnation, sizeof s->incarnation);
    kvs_clock_set(host, KVS_CLOCK_UNJUDGED);
    rc = host->find(host->ctx, KVS_KIND_PERSISTENCE, NULL, &ops, &s->persistence_self, err);
    if (rc == 0 && sodium_init() < 0) {
        rc = kvs_err(err, KVS_EIO, "cannot initialize libsodium");
    }
    if (rc == 0) {
        rc = host->queue_new(host->ctx, "recovery", 0, &s->queue, err);
    }
    if (rc != 0) {
        kvs_free(host, &storage_service, s, sizeof *s);
        return rc;
    }
    s->persistence = ops;
    s->persistence->status(s->persistence_self, &status);
    s->snapshot_interval_ms = status.snapshot_interval_ms;
    for (uint32_t i = 0; i < STORAGE_LOOP_MAX; i++) {
        s->loops[i].svc = s;
        s->loops[i].index = i;
        sealer_init(&s->loops[i].sealer, host, i, &s->sealers);
        s->loops[i].work.run = on_work;
    }
    atomic_init(&s->gets_room, GETS_SIZE_MAX);
    s->part_ends = backup_end;
    s->alter = alter_take;
    s->split_news.run = split_tell;
    states_init(s);
    s->drain = kvs_arena_xcalloc(&s->states, sizeof *s->drain);
    memory_begin(s);
    figures_begin(s);
    host->ready_set(host->ctx, "data", 0, "waiting for the metadata service");
    /* API tokens arrive with the first map. Until then, requests with an unknown token get a 503
     * instead of a 401. */
    (void)kvs_tokens_set(host, 0, kvs_slice(NULL, 0));
    *ret_self = s;
    return 0;
}

static void start_on_loop(void *arg)
{
    struct loop *l = arg;

    l->upkeep = l->svc->host->timer_start(l->svc->host->ctx, UPKEEP_MS, UPKEEP_MS, upkeep, l);
    if (l->index == 0) {
        session_begin(l->svc);
    }
}

/* Chooses the transport for calls to other servers: the one in the settings, otherwise gRPC if it
 * is loaded, otherwise HTTP. A single server needs none. */
static int transport_choose(struct storage *s, struct kvs_error *err)
{
    const char *name = s->conf->replication_transport;
    const struct kvs_transport_ops *transport;
    const void *ops = NULL;
    void *unused;
    int rc;

    if (name[0] == '\0') {
        rc = s->host->find(s->host->ctx, KVS_KIND_TRANSPORT, "grpc", &ops, &unused, NULL);
        name = rc == 0 ? "grpc" : "rest";
    }
    s->peer_scheme = strcmp(name, "rest") == 0 ? "http" : name;
    if (s->conf->metadata.count == 0) {
        return 0;
    }
    rc = s->host->find(s->host->ctx, KVS_KIND_TRANSPORT, name, &ops, &unused, err);
    transport = ops;
    if (rc == 0 && (!KVS_HAS(transport, call) || transport->call == NULL)) {
        rc = kvs_err(err, KVS_ENOTSUP, "this transport cannot call other servers");
    }
    return rc == 0 ? 0 : kvs_err_wrap(err, "replication.transport '%s'", name);
}

static int storage_start(void *self, struct kvs_error *err)
{
    struct storage *s = self;
    int rc = transport_choose(s, err);

    if (rc != 0) {
        return rc;
    }
    for (uint32_t i = s->host->loop_count; i > 0; i--) {
        s->host->run_on(s->host->ctx, i - 1, start_on_loop, &s->loops[i - 1]);
        if (s->loops[i - 1].upkeep == NULL) {
            return kvs_err(err, KVS_ENOMEM, "out of memory");
        }
    }
    return 0;
}

static int storage_reload(void *self, const void *conf, struct kvs_error *err)
{
    (void)err;
    memory_limit_set(self, ((const struct storage_conf *)conf)->memory_limit);
    return 0;
}

static void drain_loop(struct kvs_task *task)
{
    struct loop *l = KVS_CONTAINER_OF(task, struct loop, drain);
    struct storage *s = l->svc;

    follow_end(l);
    fetch_end(l);
    admit_wake(l);
    if (l->index == 0) {
        session_end(s);
        map_wake(s);
    }
    kvs_timer_end(s->host, &l->upkeep);
    kvs_timer_end(s->host, &l->leisure.pause);
    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        struct table *t = l->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count; k++) {
            if (t->parts[k] != NULL && loop_of(s, t->id, k) == l->index && !t->parts[k]->closed) {
                (void)atomic_fetch_add_explicit(&s->drain->left, 1, memory_order_relaxed);
                part_close(t->parts[k], on_drained);
            }
        }
    }
    drain_one(s);
}

static void drain_begin(struct storage *s)
{
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        s->loops[i].drain.run = drain_loop;
        kvs_post(s->host, i, &s->loops[i].drain);
    }
}

static void leave(struct kvs_task *task)
{
    departure_begin(KVS_CONTAINER_OF(task, struct drain, leave)->svc, drain_begin);
}

static void storage_drain(void *self, void (*done)(void *arg), void *arg)
{
    struct storage *s = self;

    atomic_store_explicit(&s->is_stopping, 1, memory_order_relaxed);
    s->drain->svc = s;
    s->drain->done = done;
    s->drain->arg = arg;
    atomic_store_explicit(&s->drain->left, s->host->loop_count, memory_order_relaxed);
    s->drain->leave.run = leave;
    kvs_post(s->host, 0, &s->drain->leave);
}

static void stop_on_loop(void *arg)
{
    struct loop *l = arg;
    struct storage *s = l->svc;

    follow_end(l);
    fetch_end(l);
    if (l->index == 0) {
        s->stopped = 1;
        session_end(s);
    }
    kvs_timer_end(s->host, &l->upkeep);
    kvs_timer_end(s->host, &l->leisure.pause);
}

static void storage_stop(void *self)
{
    struct storage *s = self;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        s->host->run_on(s->host->ctx, i, stop_on_loop, &s->loops[i]);
    }
    s->host->queue_free(s->host->ctx, s->queue); /* waits for a recovery in progress */
    s->queue = NULL;
}

static void storage_fini(void *self)
{
    struct storage *s = self;

    if (s->newest != NULL) {
        map_parts_free(s, s->newest);
    }
#ifdef KVS_CHECKS /* everything must have been released */
    KVS_ASSERT(s->host, atomic_load(&s->gets_room) == GETS_SIZE_MAX);
    KVS_ASSERT(s->host, atomic_load(&s->backups) == 0);
#endif
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        leave_fini(&s->loops[i]);
        map_release(s, s->loops[i].map);
        map_release(s, s->loops[i].guide);
    }
    map_release(s, s->guide);
#ifdef KVS_CHECKS
    KVS_ASSERT(s->host, s->account.all == 0 && s->account.cached == 0 && s->account.claimed == 0);
    KVS_ASSERT(s->host, s->account.reserved == 0);
#endif
    map_release(s, s->newest);
    orphans_free(s);
    json_decref(s->damaged);
    json_decref(s->offer);
    usage_fini(s);
    kvs_arena_fini(&s->states);
    /* Frees the queue if the service was never started. */
    s->host->queue_free(s->host->ctx, s->queue);
    kvs_free(s->host, &storage_service, s, sizeof *s);
}

static const uint32_t needs[] = {KVS_KIND_PERSISTENCE, KVS_KIND_INDEX, 0};

/* The scheme for an address that has none: https if this server has a certificate, otherwise http.
 * Calls to such an address use the same rule. */
static const char *default_scheme(const struct storage *s)
{
    const struct kvs_transport_ops *transport;
    const void *ops;
    void *rest;
    char url[128] = "";

    if (s->host->find(s->host->ctx, KVS_KIND_TRANSPORT, "rest", &ops, &rest, NULL) == 0) {
        transport = ops;
        (void)transport->endpoint(rest, 0, url, sizeof url);
    }
    return strncmp(url, "https://", 8) == 0 ? "https://" : "http://";
}

/* Returns the address of a metadata server if the path belongs to the metadata service, which this
 * process does not have. */
static size_t storage_elsewhere(void *self, struct kvs_slice path, char *buf, size_t buf_size)
{
    static const char *const THEIRS[] = {"tables", "nodes",  "cluster",  "configuration", "jobs",
                                         "events", "quorum", "metadata", "outages",       "tokens"};
    const struct storage *s = self;
    const struct kvs_str_list *servers = &s->conf->metadata;
    struct kvs_error ignored;

    if (kvs_path_has_items(path) || servers->count == 0 ||
        s->host->find(s->host->ctx, KVS_KIND_SERVICE, "metadata", NULL, NULL, &ignored) == 0) {
        return 0;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(THEIRS); i++) {
        size_t len = strlen(THEIRS[i]);

        if (path.len >= 4 + len && memcmp(path.ptr, "/v1/", 4) == 0 &&
            memcmp(path.ptr + 4, THEIRS[i], len) == 0 &&
            (path.len == 4 + len || path.ptr[4 + len] == '/')) {
            const char *server = servers->items[s->metadata_at % servers->count];

            return (size_t)snprintf(buf, buf_size, "%s%s",
                                    strstr(server, "://") == NULL ? default_scheme(s) : "", server);
        }
    }
    return 0;
}

static int storage_streams(const struct kvs_request *req)
{
    return req->method->handler == items_changes
               ? changes_is_stream(req)
               : req->method->handler == backup_begin && !kvs_arg_given(req, BACKUP_PARTITION);
}

static const struct kvs_service_ops ops = {
    .size = sizeof ops,
    .method_count = STORAGE_METHOD_COUNT,
    .methods = STORAGE_METHODS,
    .schemas = STORAGE_SCHEMAS,
    .drain = storage_drain,
    .elsewhere = storage_elsewhere,
    .partner = "metadata",
    .streams = storage_streams,
};

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "storage",
           .version = "1.0.0", .summary = "tables in memory: items, lists, indexes, batches",
           .opts = options, .conf_size = sizeof(struct storage_conf), .needs = needs, .ops = &ops,
           .init = storage_init, .start = storage_start, .stop = storage_stop, .fini = storage_fini,
           .reload = storage_reload);
