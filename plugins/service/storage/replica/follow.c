/* SPDX-License-Identifier: MIT
 *
 * The follower's side of replication; see replica.h and wire.h.
 *
 * Each event loop has one fetcher for each server that leads some of its partitions. The fetcher
 * requests new records of all these partitions in one call, applies them and writes them to the
 * journal. When they are durable, it sends the next request, which also acknowledges them. So a
 * write waits for one round trip and one fdatasync. The calls of all loops travel together
 * (channel.h).
 *
 * A request names all partitions of its fetcher. So if many are idle, a second fetcher asks for
 * those, and its requests seldom end early. Before a request, each of the two takes from the other
 * the partitions that should be its own; the other then ignores what it still receives for them. So
 * at any time some request is waiting for each partition, and only one response counts.
 *
 * R18: a leader that does not answer is reported to the metadata service, which gives its
 * partitions to others. Its fetcher stays in any case, and sends only empty requests until the
 * leader answers again. */
#include <inttypes.h>
#include <stdio.h>

#include "features/following.h"
#include "replica/channel.h"
#include "replica/wire.h"

/* The timeout may grow up to this, since a batch may be large and the connection slow. */
#define CALL_MS_MAX 60000u
/* The first retry comes soon, because a new leader may receive its map slightly later than this
 * server. */
#define BACKOFF_MS_MIN 5u
#define BACKOFF_MS_MAX 100u

static const struct kvs_mem_tag follow_memory = {"storage.fetchers"};

struct fetcher {
    struct fetch_call call; /* must be first */
    struct fetcher *next;
    struct storage *svc;
    struct kvs_buf parts; /* struct part * of each partition that follows this leader */
    struct kvs_timer *backoff;
    uint64_t durable_seen; /* sum of the durable offsets of its partitions at the last request */
    uint64_t asked_ns;     /* time of the last request */
    size_t got_bytes;      /* of the batches in the last response */
    uint32_t loop, busy, wanted, fruitless;
    uint32_t refused;    /* status of a refusal that was logged; 0: the last request succeeded */
    uint32_t backoff_ms; /* current delay between attempts; 0 after a success */
    uint32_t call_ms;    /* timeout of the next request; 0: the first one (timing.h) */
    /* For how long the leader has not answered. It is counted in upkeeps, so that a pause of this
     * process is not taken for one of the leader. has_failed: the last request has. */
    uint64_t unanswered_ms;
    uint32_t has_failed;
    uint32_t takes;       /* the other fetcher of this leader has partitions for this one */
    uint32_t has_news;    /* the last response had entries for its partitions */
    uint32_t is_knocking; /* the last request was for no partition */
    uint32_t unreachable; /* failed calls since the last map; selects the address */
    /* Milliseconds until replicas that were left out may fetch again (pace_wait_ms). 0: the last
     * request included all. */
    uint32_t waiting;
    uint32_t upkeeps; /* since the last response */
    uint16_t loan_ms; /* R26: in that response */
    char id[NODE_ID_SIZE];
};

static void fetch_begin(struct fetcher *f);
static struct fetcher *fetcher_of(struct loop *l, const char *id, uint32_t is_idle);

static struct timing timing_of(const struct fetcher *f)
{
    return f->svc->loops[f->loop].map->settings.timing;
}

/* R18: whether the leader has a session, but does not answer. */
static int is_cut(const struct fetcher *f)
{
    const struct map *m = f->svc->loops[f->loop].map;
    int leader = f->unanswered_ms < timing_cut_ms(timing_of(f)) ? -1 : map_node_index(m, f->id);

    return leader >= 0 && m->nodes[leader].active;
}

/* ---- partitions ------------------------------------------------------------------------------ */

int part_follows(const struct part *part)
{
    return !part->closed && part->health == HEALTH_SOUND && part->role == ROLE_FOLLOWER &&
           partition_role(part->partition) == PARTITION_FOLLOWER;
}

/* Calls fn for each partition that follows this leader. Stops if fn returns nonzero. */
static int each_part(struct fetcher *f, int (*fn)(struct fetcher *f, struct part *part))
{
    struct part *const *parts = (struct part *const *)(const void *)f->parts.ptr;

    for (size_t i = 0; i < f->parts.len / sizeof *parts; i++) {
        if (part_follows(parts[i]) && fn(f, parts[i]) != 0) {
            return 1;
        }
    }
    return 0;
}

/* Whether it has everything, and nothing has happened for two requests. */
static int has_settled(const struct fetcher *f, const struct part *part, uint64_t now_ns)
{
    return now_ns - part->news_ns > 2 * timing_fetch_wait_ms(timing_of(f)) * 1000000u &&
           now_ns >= part->wish_end_ns && part_follows(part) && !part->stale && !part->adding &&
           !partition_busy(part->partition);
}

static void parts_take(struct fetcher *f)
{
    struct fetcher *other = fetcher_of(&f->svc->loops[f->loop], f->id, !f->call.is_idle);
    struct part **parts = (struct part **)(void *)other->parts.ptr;
    uint64_t now_ns = kvs_mono_ns(f->svc->host);
    size_t kept = 0;

    f->takes = 0;
    for (size_t i = 0; i < other->parts.len / sizeof(struct part *); i++) {
        if ((uint32_t)has_settled(f, parts[i], now_ns) == f->call.is_idle &&
            kvs_buf_reserve(&f->parts, sizeof(struct part *)) != NULL) {
            parts[i]->is_idle = f->call.is_idle;
            parts[i]->asked_ns = 0;
            kvs_buf_append(&f->parts, &parts[i], sizeof(struct part *));
        } else {
            parts[kept++] = parts[i];
        }
    }
    other->parts.len = kept * sizeof(struct part *);
}

/* Lets the other fetcher of this leader take what should be its own. */
static void parts_offer(const struct fetcher *f)
{
    struct fetcher *other = fetcher_of(&f->svc->loops[f->loop], f->id, !f->call.is_idle);

    other->wanted = other->takes = 1;
    fetch_begin(other);
}

static void parts_offer_idle(const struct fetcher *f, uint64_t now_ns)
{
    struct part *const *parts = (struct part *const *)(const void *)f->parts.ptr;
    int64_t count = 0;

    for (size_t i = 0; i < f->parts.len / sizeof(struct part *); i++) {
        count += has_settled(f, parts[i], now_ns);
    }
    if (count >= f->svc->conf->idle_min) {
        parts_offer(f);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static void on_backoff(void *arg)
{
    struct fetcher *f = arg;

    f->backoff = NULL; /* a timer that has fired is freed by the host */
    fetch_begin(f);
}

static void back_off(struct fetcher *f, uint64_t ms)
{
    const struct kvs_host *host = f->svc->host;

    if (f->backoff == NULL && !f->svc->loops[f->loop].ending) {
        f->backoff = host->timer_start(host->ctx, ms, 0, on_backoff, f);
    }
}

static void back_off_more(struct fetcher *f)
{
    uint32_t ms = f->backoff_ms == 0 ? BACKOFF_MS_MIN : f->backoff_ms * 2;

    f->backoff_ms = ms > BACKOFF_MS_MAX ? BACKOFF_MS_MAX : ms;
    back_off(f, f->backoff_ms);
}

static int is_busy(struct fetcher *f, struct part *part)
{
    (void)f;
    return partition_busy(part->partition);
}

struct fetch_position part_position(const struct part *part)
{
    return (struct fetch_position){.stream = part->stream,
                                   .offset = partition_durable(part->partition),
                                   .hw = partition_hw(part->partition),
                                   .last_epoch = partition_last_epoch(part->partition),
                                   .leader_epoch = part->leader_epoch};
}

static int put_position(struct fetcher *f, struct part *part)
{
    uint64_t wait_ms = pace_wait_ms(part);
    char *at = wait_ms > 0 ? NULL : kvs_buf_reserve(&f->call.positions, FETCH_POSITION_SIZE);
    struct fetch_position p = part_position(part);

    if (at != NULL) {
        fetch_position_put(at, &p);
        f->call.positions.len += FETCH_POSITION_SIZE;
    }
    if (p.hw < p.offset && partition_is_watched(part->partition)) {
        f->call.wishes |= FETCH_EAGER;
    }
    if (f->asked_ns < part->wish_end_ns) {
        f->call.wishes |= FETCH_BORROWS;
    }
    f->durable_seen += p.offset;
    part->asked_ns = at != NULL && !part_is_relayed(part) ? f->asked_ns : 0;
    part->asked_epoch = part->leader_epoch;
    f->waiting = wait_ms > 0 ? (uint32_t)wait_ms : f->waiting;
    return f->call.positions.failed != 0;
}

/* Called for each partition after a response was applied. If asked_ns is still set, the response
 * had no new records for the partition. So this replica had everything when the request was sent,
 * provided that the leader knows what is committed: it has committed a record of its own (R11). */
static int note_fresh(struct fetcher *f, struct part *part)
{
    (void)f;
    if (part->asked_ns == 0) {
        return 0;
    }
    if (partition_now(part->partition).epoch == part->leader_epoch) {
        part->fresh_ns = part->asked_ns;
        part_stale_set(part, 0);
    }
    filling_end(part);
    part->heard_ns = part->asked_ns;
    part->asked_ns = 0;
    return 0;
}

static void call(struct fetcher *f, uint32_t wait_ms)
{
    const struct loop *l = &f->svc->loops[f->loop];

    KVS_DASSERT(f->svc->host, "R18", f->call.positions.len == 0 || !is_cut(f));
    f->call.node_epoch = l->node_epoch;
    f->call.shrink = account_shrink(&f->svc->account);
    f->call.wait_ms = wait_ms;
    f->call.timeout_ms = f->call_ms != 0 && !f->is_knocking
                             ? f->call_ms
                             : (uint32_t)timing_fetch_timeout_ms(timing_of(f));
    f->busy = 1;
    channel_send(&f->call);
}

static void endpoint_choose(struct fetcher *f)
{
    const struct map *m = f->svc->loops[f->loop].map;
    int leader = map_node_index(m, f->id);

    (void)snprintf(f->call.endpoint, sizeof f->call.endpoint, "%s",
                   leader < 0 ? "" : node_way(&m->nodes[leader], f->unreachable));
}

static void call_prepare(struct fetcher *f)
{
    endpoint_choose(f);
    kvs_buf_clear(&f->call.positions);
    f->call.wishes = 0;
    f->asked_ns = kvs_mono_ns(f->svc->host);
}

/* Sends a request for no partition. */
static void knock(struct fetcher *f)
{
    call_prepare(f);
    if (f->call.endpoint[0] != '\0') {
        f->is_knocking = 1;
        call(f, 0);
    }
}

static void ask(struct fetcher *f)
{
    uint64_t seen = f->durable_seen;
    uint32_t fruitless = f->fruitless, wait_ms;

    /* The leader may still hear this server. Positions would bring it back into the ISR. */
    if (is_cut(f)) {
        knock(f);
        return;
    }
    if (f->parts.len == 0 && f->has_failed) {
        knock(f); /* otherwise the failure would last, and count against the leader */
        return;
    }
    call_prepare(f);
    f->durable_seen = f->waiting = f->is_knocking = 0;
    (void)each_part(f, put_position);
    if (!f->call.positions.failed && f->call.positions.len == 0 && f->waiting > 0) {
        f->durable_seen = seen; /* keep the old value, as no request was sent */
        /* Meanwhile the rate may be raised, or it may get a partition that keeps to none. */
        back_off(f, f->waiting < BACKOFF_MS_MAX ? f->waiting : BACKOFF_MS_MAX);
    }
    if (f->call.positions.failed || f->call.positions.len == 0 || f->call.endpoint[0] == '\0') {
        return; /* there is nothing to request, or no address */
    }
    f->fruitless = 0;
    f->backoff_ms = f->durable_seen == seen ? f->backoff_ms : 0;
    if (fruitless && f->durable_seen == seen) {
        back_off_more(f); /* the last response could not be stored, so wait before trying again */
        return;
    }
    wait_ms =
        (uint32_t)((f->call.wishes & FETCH_BORROWS) != 0 ? timing_loan_wait_ms(timing_of(f))
                                                         : timing_fetch_wait_ms(timing_of(f)));
    if (!f->call.is_idle) {
        f->call.wishes |= lanes_wishes(&f->svc->loops[f->loop], f->id);
    }
    call(f, f->waiting > 0 && f->waiting < wait_ms ? f->waiting : wait_ms);
}

/* Sends the next request, unless one is in progress or the last response is not durable yet. */
static void fetch_begin(struct fetcher *f)
{
    struct loop *l = &f->svc->loops[f->loop];

    if (!f->busy && f->backoff == NULL && f->wanted && !l->ending) {
        if (f->takes) {
            parts_take(f);
        }
        if (each_part(f, is_busy)) {
            return;
        }
        ask(f);
    }
    if (!f->busy) {
        channel_pass(&f->call);
    }
    if (l->pipelines != NULL && f->wanted && !f->call.is_idle && !f->has_failed && !is_cut(f)) {
        lanes_send(l, f->id, f->call.endpoint, (struct part *const *)(const void *)f->parts.ptr,
                   f->parts.len / sizeof(struct part *));
    }
}

/* ---- answers --------------------------------------------------------------------------------- */

static int records_take(struct fetcher *f, struct part *part, const struct fetch_entry *e,
                        struct kvs_slice batches, struct kvs_error *err)
{
    int rc;

    f->got_bytes += batches.len;
    batches = lanes_fit(part, batches);
    part->leader_hw = e->hw;
    part->heard_ns = f->asked_ns;
    f->fruitless |= batches.len > 0; /* until fetch_begin sees that the batches are durable */
    if (part->adding) {
        pace_pay(&f->svc->loops[f->loop], batches.len);
    }
    if (part->adding && part->filling != FILLING_NONE) { /* then the request has not waited */
        pace_link(part, f->id, f->asked_ns);
    }
    rc = filling_replicate(part, batches, err);
    part->asked_ns = partition_hw(part->partition) < e->hw ? 0 : part->asked_ns;
    return rc;
}

/* Does what the table of fates says about an answer of the leader. */
static int fate_meet(struct fetcher *f, struct part *part, const struct fetch_entry *e,
                     struct kvs_slice batches, struct kvs_error *err)
{
    struct partition *p = part->partition;
    uint64_t fork = e->status == FETCH_OK ? UINT64_MAX : partition_diverged(p, e->epoch, e->end);
    enum fate_answer answer = e->status == FETCH_OK        ? ANSWER_RECORDS
                              : e->status == FETCH_TOO_OLD ? ANSWER_TOO_OLD
                              : fork < partition_hw(p)     ? ANSWER_CUTS_COMMITTED
                                                           : ANSWER_DIVERGES;
    enum fate fate = part_fate_after(part, answer, fork);
    int rc = answer == ANSWER_CUTS_COMMITTED ? KVS_ESTATE : 0;

    if (fate == FATE_FOLLOW && (rc = records_take(f, part, e, batches, err)) == KVS_ESTATE) {
        answer = ANSWER_MISFITS;
        fate = part_fate_after(part, answer, fork);
    }
    switch (fate) {
    case FATE_TRUNCATE:
        KVS_DASSERT(part->svc->host, "R10", fork >= partition_hw(p));
        KVS_DASSERT(part->svc->host, "S3", part_table(part)->parent_id == 0);
        rc = partition_truncate(p, fork);
        return rc == 0 && !partition_busy(p) ? KVS_EPEER : rc; /* it had nothing to truncate */
    case FATE_KEEP_APART:
        part_keep_apart(part, fork);
        return 0;
    case FATE_REPLACE:
        part_replace(part, answer);
        return rc;
    default:
        return rc;
    }
}

static void take_entry(struct fetcher *f, const struct fetch_entry *e, struct kvs_slice batches)
{
    struct part *part =
        part_find(&f->svc->loops[f->loop], (uint32_t)(e->stream >> 32), (uint32_t)e->stream);
    struct kvs_error err = {0};
    int rc = 0;

    if (part == NULL || !part_follows(part) || strcmp(part_source(part), f->id) != 0 ||
        part->is_idle != f->call.is_idle ||
        (e->status != FETCH_NOT_LEADER && e->leader_epoch != part->leader_epoch)) {
        return;
    }
    part->news_ns = kvs_mono_ns(f->svc->host);
    f->has_news = 1;
    part->asked_ns = e->status == FETCH_OK ? part->asked_ns : 0;
    if (part_is_relayed(part)
            ? relay_answered(part, e)
            : e->status == FETCH_OK || e->status == FETCH_DIVERGING || e->status == FETCH_TOO_OLD) {
        rc = fate_meet(f, part, e, batches, &err);
    } else {
        f->fruitless = 1;
    }
    f->fruitless |= rc != 0;
    if (rc != 0) {
        relay_end(part);
    }
    if (rc != 0 && rc != part->logged_rc) {
        KVS_LOG(f->svc->host, KVS_LOG_WARN, "not_replicated",
                "stream=%016" PRIx64 " error='%s' retrying=true", part->stream,
                err.msg[0] != '\0' ? err.msg : kvs_code_text(rc));
    }
    part->logged_rc = rc;
}

static int note_loan(struct fetcher *f, struct part *part)
{
    if (part->asked_ns == f->asked_ns) {
        loan_take(part, f->loan_ms);
    }
    return 0;
}

/* Applies a response. Returns KVS_EPEER if it is malformed. */
static int take_answer(struct fetcher *f, struct kvs_slice b)
{
    struct kvs_reader in = kvs_read_begin(b);
    uint32_t head = kvs_read_u32(&in);

    if ((uint8_t)head != FETCH_VERSION) {
        return KVS_EPEER;
    }
    f->loan_ms = fetch_answer_loan_ms(head);
    if (f->loan_ms != 0) {
        (void)each_part(f, note_loan);
    }
    for (uint32_t n = kvs_read_u32(&in); n > 0; n--) {
        struct fetch_entry e;
        struct kvs_slice batches;

        fetch_entry_get(&in, &e);
        batches = kvs_read_bytes(&in, e.size);
        if (in.failed) {
            return KVS_EPEER;
        }
        if (loop_of(f->svc, (uint32_t)(e.stream >> 32), (uint32_t)e.stream) == f->loop) {
            take_entry(f, &e, batches);
        }
    }
    if (!kvs_read_done(&in)) {
        return KVS_EPEER;
    }
    (void)each_part(f, note_fresh);
    if (f->got_bytes > 0 && f->svc->host->rack[0] != '\0') {
        lanes_heard(&f->svc->loops[f->loop], f->id, f->got_bytes);
    }
    return 0;
}

static void fetcher_free(struct fetcher *f)
{
    const struct kvs_host *host = f->svc->host;
    struct fetcher **at = &f->svc->loops[f->loop].fetchers;

    while (*at != f) {
        at = &(*at)->next;
    }
    *at = f->next;
    channel_pass(&f->call);
    kvs_timer_end(host, &f->backoff);
    kvs_buf_fini(&f->call.positions);
    kvs_buf_fini(&f->parts);
    kvs_free(host, &follow_memory, f, sizeof *f);
}

/* Logs why the leader refuses requests, but only once until the next success: such a problem
 * persists until someone solves it. A leader that stops is no problem. */
static void tell_refused(struct fetcher *f)
{
    const struct fetch_call *call = &f->call;
    struct kvs_problem_seen problem;

    kvs_problem_read(call->reply, &problem);
    if (call->status != f->refused && strcmp(problem.code, "stopping") != 0) {
        f->refused = call->status;
        KVS_LOG(f->svc->host, KVS_LOG_ERROR, "fetch_refused",
                "leader=%s endpoint=%s status=%u answer='%.*s' effect='out of sync' retrying=true",
                f->id, f->call.endpoint, call->status,
                (int)(call->reply.len > 200 ? 200 : call->reply.len),
                call->reply.ptr == NULL ? "" : call->reply.ptr);
    }
}

static int end_relay(struct fetcher *f, struct part *part)
{
    (void)f;
    relay_end(part);
    return 0;
}

static void on_fetched(struct fetch_call *call)
{
    struct fetcher *f = (struct fetcher *)call;
    struct loop *l = &f->svc->loops[f->loop];
    int rc = call->rc;

    f->busy = f->upkeeps = f->has_news = 0;
    f->got_bytes = 0;
    f->has_failed = rc != 0 || call->status != 200;
    f->unanswered_ms = f->has_failed ? f->unanswered_ms : 0;
    f->unreachable += rc == KVS_EUNREACHABLE;
    if (!f->wanted && !f->has_failed && (call->wishes & FETCH_PIPED) != 0 && !l->ending) {
        (void)lanes_take(l, call->reply); /* R27: no other request gets these records */
    }
    if (l->ending || (!f->wanted && !is_cut(f))) {
        fetcher_free(f);
        return;
    }
    if (!f->wanted) {
        channel_pass(call);
        return;
    }
    if (!f->is_knocking) {
        f->call_ms = rc != KVS_ETIMEDOUT
                         ? 0
                         : (uint32_t)timing_at_most(call->timeout_ms * UINT64_C(2), CALL_MS_MAX);
    }
    if (rc == 0 && call->status != 200) {
        tell_refused(f);
        rc = KVS_EPEER;
    } else if (rc == 0) {
        f->refused = 0;
        rc = f->is_knocking ? 0 : take_answer(f, call->reply);
    }
    if (rc != 0) {
        (void)each_part(f, end_relay);
        back_off_more(f);
    } else if (!f->fruitless) {
        f->backoff_ms = 0;
    }
    if (f->call.is_idle && f->has_news) {
        parts_offer(f);
    }
    fetch_begin(f);
}

/* ---- choosing leaders ------------------------------------------------------------------------ */

static struct fetcher *fetcher_of(struct loop *l, const char *id, uint32_t is_idle)
{
    struct fetcher *f = l->fetchers;

    while (f != NULL && (f->call.is_idle != is_idle || strcmp(f->id, id) != 0)) {
        f = f->next;
    }
    if (f == NULL) {
        f = kvs_xcalloc(l->svc->host, &follow_memory, sizeof *f);
        f->svc = l->svc;
        f->loop = l->index;
        f->call = (struct fetch_call){.svc = l->svc,
                                      .done = on_fetched,
                                      .leader = is_idle ? ~node_mark(id) : node_mark(id),
                                      .is_idle = is_idle,
                                      .loop = l->index};
        (void)snprintf(f->id, sizeof f->id, "%s", id);
        kvs_buf_init(&f->call.positions, l->svc->host, &follow_memory);
        kvs_buf_init(&f->parts, l->svc->host, &follow_memory);
        f->next = l->fetchers;
        l->fetchers = f;
    }
    return f;
}

static void want(struct loop *l, struct part *part)
{
    struct fetcher *f;

    if (part == NULL || part->closed) {
        return;
    }
    relay_review(part);
    if (part->role != ROLE_FOLLOWER) {
        return;
    }
    f = fetcher_of(l, part_source(part), part->is_idle);
    f->wanted = 1;
    /* If out of memory, the partition is added with the next map. */
    kvs_buf_append(&f->parts, &part, sizeof(struct part *));
}

static int is_unasked(struct fetcher *f, struct part *part)
{
    (void)f;
    return part->asked_epoch != part->leader_epoch;
}

/* While a request waits at the leader, other partitions may begin to follow the same leader. They
 * need not wait for the response to that request: a new fetcher asks for all partitions, and the
 * old one is freed when its call returns. */
static void ask_anew(struct loop *l, struct fetcher *f)
{
    struct fetcher *fresh;
    char id[NODE_ID_SIZE];

    if (f->wanted && f->busy && each_part(f, is_unasked)) {
        memcpy(id, f->id, sizeof id);
        f->id[0] = '\0';
        f->wanted = 0;
        fresh = fetcher_of(l, id, f->call.is_idle);
        fresh->wanted = 1;
        fresh->unanswered_ms = f->unanswered_ms;
        kvs_buf_append(&fresh->parts, f->parts.ptr, f->parts.len);
    }
}

void follow_all(struct loop *l)
{
    struct fetcher *f, *next;

    for (f = l->fetchers; f != NULL; f = f->next) {
        f->wanted = 0;
        kvs_buf_clear(&f->parts);
    }
    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        const struct table *t = l->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count; k++) {
            if (loop_of(l->svc, t->id, k) == l->index) {
                want(l, t->parts[k]);
            }
        }
    }
    for (f = l->fetchers; f != NULL; f = f->next) {
        ask_anew(l, f); /* adds the new fetcher at the front, so it is not visited here */
    }
    for (f = l->fetchers; f != NULL; f = next) {
        next = f->next;
        if (!f->wanted && !f->busy && !is_cut(f)) {
            fetcher_free(f);
            continue;
        }
        f->unreachable = 0;
        fetch_begin(f);
    }
}

void follow_progress(struct loop *l)
{
    for (struct fetcher *f = l->fetchers; f != NULL; f = f->next) {
        fetch_begin(f);
    }
}

void follow_wake(const struct part *part)
{
    parts_offer(fetcher_of(&part->svc->loops[part->loop], part->leader, 1));
}

void follow_upkeep(struct loop *l)
{
    _Atomic uint64_t *shown = l->svc->sums[l->index].marks[MARK_CUT];
    uint64_t now_ns = kvs_mono_ns(l->svc->host);
    uint32_t count = 0;

    lanes_upkeep(l, now_ns);
    for (struct fetcher *f = l->fetchers; f != NULL; f = f->next) {
        int is_sent = f->busy && atomic_load_explicit(&f->call.is_sent, memory_order_relaxed);

        f->unanswered_ms += is_sent || f->has_failed ? UPKEEP_MS : 0;
        if (!f->busy && ++f->upkeeps > 1) {
            channel_pass(&f->call); /* a long unit here does not hold up the other loops */
        }
        if (f->wanted && !f->call.is_idle && !f->has_failed && !l->ending) {
            parts_offer_idle(f, now_ns);
        }
        if (!is_cut(f)) {
            continue;
        }
        if (count < MARKS_MAX) {
            atomic_store_explicit(&shown[count++], node_mark(f->id), memory_order_relaxed);
        }
        if (!f->busy && f->backoff == NULL && !l->ending &&
            now_ns - f->asked_ns > timing_fetch_wait_ms(timing_of(f)) * 1000000u) {
            knock(f);
        }
    }
    while (count < MARKS_MAX) {
        atomic_store_explicit(&shown[count++], 0, memory_order_relaxed);
    }
}

void follow_end(struct loop *l)
{
    struct fetcher *f, *next;

    l->ending = 1;
    channel_end(l);
    lanes_upkeep(l, 0);
    for (f = l->fetchers; f != NULL; f = next) {
        next = f->next;
        if (!f->busy) {
            fetcher_free(f); /* a busy one is freed when its call returns */
        }
    }
}
