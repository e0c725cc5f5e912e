/* SPDX-License-Identifier: MIT
 *
 * Lets costly requests wait before their handler, so that overload makes a server slower but does
 * not stop it; see requests.h.
 *
 * Without this, all requests would begin at once. Each round of a loop would take seconds, and the
 * server would work for callers that have long given up. So each loop sorts its requests into
 * *lanes* by their caller, method, table and shape, and learns what those of a lane cost. Cheap
 * ones pass. Of the others, a lane has only about SERVING_NS of work in progress; each has a
 * *slot*, and the rest wait in its queue, where they cost nothing. So a crowd delays other lanes by
 * milliseconds.
 *
 * - Requests in progress may be waiting for the disk or for a leader. So while no thread is
 *   saturated, a lane lets more begin: up to WAITING_NS of work, or as many as it has answered in
 *   the last PERIOD_NS.
 * - A queue is served in its order. But while it loses requests, because callers give up or are
 *   refused, it is served from both ends alternately. Its oldest callers may be about to give up,
 *   and its newest are not, whatever their patience is.
 * - A request is refused after WAIT_MS, which is all that is left to do when an overload ends; and
 *   the oldest one if the queue is full. The cost decides no refusal, since one pause of the
 *   process can make it far too high.
 *
 * The cost is the time of the handler, of the tasks that call kvs_charge, and of the calls that
 * these make within the process. Other work is not seen, which only makes a lane admit more. */
#include <stdatomic.h>
#include <sys/queue.h>

#include "api/requests.h"
#include "kvs/transport.h"
#include "obs/metrics.h"
#include "sched/sched.h"

#define NS_PER_MS UINT64_C(1000000)

#define COSTLY_NS   40000u
#define SERVING_NS  (10u * NS_PER_MS)
#define WAITING_NS  (100u * NS_PER_MS)
#define PERIOD_NS   (500u * NS_PER_MS)
#define STANDING_NS (200u * NS_PER_MS)  /* a younger queue is always served in its order */
#define LOSING_NS   (2000u * NS_PER_MS) /* so long after a loss, both ends are served */
#define WAIT_MS     3000u
#define WAITING_MAX 4096u /* in a lane of all loops together; each may occupy a connection */
#define TICK_MS     1u
#define RETRY_MS    200u

#define SET_COUNT    128u
#define SET_SIZE     4u  /* lanes whose keys have the same few bits */
#define SAMPLE_EVERY 32u /* one in so many cheap requests is timed */
#define SAMPLE_COUNT 64u /* the cost is the mean of at least so many */
#define SMALL_NUMBER 4096u

struct waiter {
    TAILQ_ENTRY(waiter) link;
    struct kvs_wait wait;
    const struct kvs_host *host;
    struct kvs_request *req;
    struct kvs__lane *lane;
    uint64_t since_ns;
    enum { WAITER_QUEUED, WAITER_ADMITTED, WAITER_REFUSED } state;
};

/* Only its loop uses it, except for the atomic members. A lane without requests can get another
 * key, after which a late charge falsifies its cost a little. */
struct kvs__lane {
    uint64_t key, cost_ns;
    uint32_t untimed_count;
    uint32_t timed_count; /* spent_ns is that of so many requests */
    _Atomic uint64_t spent_ns;
    _Atomic uint32_t slot_count;
    uint32_t ended_count; /* their slots are free from the next turn on */
    uint32_t waiting_count;
    uint32_t answered_counts[2]; /* in the period that has begun at period_ns, and the one before */
    uint64_t period_ns;
    uint64_t lost_ns; /* when a caller last gave up, or was refused */
    uint32_t takes_newest, is_posted;
    uint64_t credit_ns;                  /* for requests beyond its slots */
    TAILQ_HEAD(waiters, waiter) waiters; /* the oldest first */
    struct kvs_task turn;
    struct kvs_timer *tick; /* runs while requests wait */
};

/* The lane for which a thread works, at most until its callback returns. */
struct meter {
    struct kvs__lane *lane;
    uint64_t since_ns;
    struct kvs_task end;
    int will_end;
};

static struct kvs__lane lanes[KVS__LOOP_MAX][SET_COUNT][SET_SIZE];
static _Thread_local struct meter meter;
static struct kvs_metric_ref *queued, *shed;

void kvs__admission_init(void)
{
    static const struct kvs_metric QUEUED =
        KVS_METRIC("kvs_requests_queued_total", COUNTER, "",
                   "Costly requests that have waited for others of their kind.",
                   "If this is most of them, the processors limit the server.");
    static const struct kvs_metric SHED =
        KVS_METRIC("kvs_requests_shed_total", COUNTER, "",
                   "Requests that were refused, because too many of their kind were waiting.",
                   "The server is overloaded: send fewer or cheaper requests, or add servers.");

    queued = kvs__metric(&QUEUED, "");
    shed = kvs__metric(&SHED, "");
}

/* ---- costs ----------------------------------------------------------------------------------- */

static void on_callback_returned(struct kvs_task *task)
{
    (void)task;
    meter.will_end = 0;
    (void)kvs__meter_turn(NULL);
}

struct kvs__lane *kvs__meter_turn(struct kvs__lane *lane)
{
    struct kvs__lane *former = meter.lane;
    uint64_t now_ns;

    if (KVS_LIKELY(lane == former)) {
        return former;
    }
    now_ns = kvs__mono_ns();
    if (former != NULL) {
        (void)atomic_fetch_add_explicit(&former->spent_ns, now_ns - meter.since_ns,
                                        memory_order_relaxed);
    }
    meter.lane = lane;
    meter.since_ns = now_ns;
    if (lane != NULL && !meter.will_end) {
        meter.will_end = 1;
        meter.end.run = on_callback_returned;
        kvs__loop_after(&meter.end);
    }
    return former;
}

struct kvs__lane *kvs__meter_lane(void)
{
    return meter.lane;
}

static void charge(void *lane)
{
    (void)kvs__meter_turn(lane);
}

void kvs__request_meter(struct kvs_request *req, struct kvs__lane *lane)
{
    req->lane = lane;
    req->charge = lane == NULL ? NULL : charge;
}

static void cost_update(struct kvs__lane *l)
{
    uint64_t spent_ns = atomic_load_explicit(&l->spent_ns, memory_order_relaxed);

    if (l->timed_count == 0) {
        return;
    }
    l->cost_ns = spent_ns / l->timed_count;
    if (l->timed_count >= 2 * SAMPLE_COUNT) {
        l->timed_count -= l->timed_count / 2;
        (void)atomic_fetch_sub_explicit(&l->spent_ns, spent_ns / 2, memory_order_relaxed);
    }
}

/* ---- lanes ----------------------------------------------------------------------------------- */

static uint64_t key_mix(uint64_t key, uint64_t word)
{
    return (key ^ word) * UINT64_C(0x9e3779b97f4a7c15);
}

/* Requests with one key have about the same cost. They have the same caller, method, table and
 * parameters, the same small numbers in these, such as a limit, and bodies of a similar size.
 * Forwarded ones have their own lanes, or two servers could fill their slots with batches that wait
 * for their parts on the other. */
static uint64_t key_of(const struct kvs_request *req)
{
    const struct kvs__route *r = req->host_data;
    int has_table = r->method->param_count > 0 && r->method->params[0].place == KVS_IN_PATH;
    struct kvs_slice table = has_table ? req->args[0].text : kvs_slice(NULL, 0);
    uint64_t shape = (uint64_t)__builtin_clzll(req->body.len | 255) / 2, caller_hash = 0;

    for (uint32_t i = 0; i < r->method->param_count; i++) {
        const struct kvs_arg *arg = kvs_arg_at(req, i);

        shape = shape * 33 + (arg->text.ptr == NULL ? 0 : arg->u < SMALL_NUMBER ? arg->u + 1 : 1);
    }
    for (const char *at = req->caller; at != NULL && *at != '\0'; at++) {
        caller_hash = caller_hash * 33 + (unsigned char)*at;
    }
    for (size_t i = 0; table.ptr != NULL && i < table.len; i++) {
        shape = shape * 33 + (unsigned char)table.ptr[i];
    }
    return key_mix(key_mix(key_mix(req->forwarded != 0, (uintptr_t)r), shape), caller_hash);
}

static int is_unused(const struct kvs__lane *l)
{
    return atomic_load_explicit(&l->slot_count, memory_order_relaxed) == 0 &&
           l->waiting_count == 0 && !l->is_posted;
}

/* A new key takes the cheapest unused lane of its set. If there is none, it shares one. */
static struct kvs__lane *lane_of(const struct kvs_request *req)
{
    uint64_t key = key_of(req);
    struct kvs__lane *set = lanes[req->loop][(key >> 32) % SET_COUNT], *spare = NULL;

    for (struct kvs__lane *l = set; l < set + SET_SIZE; l++) {
        if (l->key == key) {
            return l;
        }
        if (is_unused(l) && (spare == NULL || l->cost_ns < spare->cost_ns)) {
            spare = l;
        }
    }
    if (spare == NULL) {
        return &set[key % SET_SIZE];
    }
    spare->key = key;
    spare->cost_ns = spare->timed_count = spare->untimed_count = 0;
    atomic_store_explicit(&spare->spent_ns, 0, memory_order_relaxed);
    return spare;
}

static int has_slot(const struct kvs__lane *l)
{
    uint32_t count = atomic_load_explicit(&l->slot_count, memory_order_relaxed);

    return count < 2 + kvs__loop_count() / 4 || count * l->cost_ns < SERVING_NS;
}

static void timing_begin(struct kvs__lane *l, struct kvs_request *req)
{
    l->timed_count++;
    kvs__request_meter(req, l);
}

static void slot_take(struct kvs__lane *l, struct kvs_request *req)
{
    (void)atomic_fetch_add_explicit(&l->slot_count, 1, memory_order_relaxed);
    req->slot = l;
    req->step_aside = kvs__slot_leave;
    timing_begin(l, req);
}

/* ---- queues ---------------------------------------------------------------------------------- */

static void waiter_remove(struct waiter *w)
{
    struct kvs__lane *l = w->lane;

    TAILQ_REMOVE(&l->waiters, w, link);
    if (--l->waiting_count == 0) {
        kvs__timer_stop(l->tick);
        l->tick = NULL;
        l->credit_ns = 0;
    }
}

static void next_admit(struct kvs__lane *l)
{
    struct waiter *w = TAILQ_FIRST(&l->waiters);
    uint64_t now_ns = kvs__mono_ns();

    l->takes_newest =
        !l->takes_newest && now_ns - w->since_ns > STANDING_NS && now_ns - l->lost_ns < LOSING_NS;
    if (l->takes_newest) {
        w = TAILQ_LAST(&l->waiters, waiters);
    }
    waiter_remove(w);
    w->state = WAITER_ADMITTED;
    slot_take(l, w->req);
    kvs_wake(w->host, &w->wait);
}

static void slots_fill(struct kvs__lane *l)
{
    cost_update(l);
    while (l->waiting_count > 0 && has_slot(l)) {
        next_admit(l);
    }
}

static void period_update(struct kvs__lane *l)
{
    uint64_t now_ns = kvs__mono_ns(), age_ns = now_ns - l->period_ns;

    if (age_ns >= PERIOD_NS) {
        l->answered_counts[1] = age_ns < 2 * PERIOD_NS ? l->answered_counts[0] : 0;
        l->answered_counts[0] = 0;
        l->period_ns = now_ns;
    }
}

static int has_further_slot(const struct kvs__lane *l)
{
    uint32_t count = atomic_load_explicit(&l->slot_count, memory_order_relaxed);

    return count * l->cost_ns < WAITING_NS || count < l->answered_counts[0] ||
           count < l->answered_counts[1];
}

static void on_turn(struct kvs_task *task)
{
    struct kvs__lane *l = KVS_CONTAINER_OF(task, struct kvs__lane, turn);

    (void)atomic_fetch_sub_explicit(&l->slot_count, l->ended_count, memory_order_relaxed);
    period_update(l);
    l->answered_counts[0] += l->ended_count;
    l->ended_count = l->is_posted = 0;
    slots_fill(l);
}

static void on_tick(void *lane)
{
    struct kvs__lane *l = lane;

    slots_fill(l);
    period_update(l);
    if (l->waiting_count == 0 || !has_further_slot(l) || kvs__threads_are_saturated()) {
        return;
    }
    l->credit_ns += 2 * NS_PER_MS * TICK_MS * kvs__loop_count();
    while (l->waiting_count > 0 && l->credit_ns >= l->cost_ns && has_further_slot(l)) {
        l->credit_ns -= l->cost_ns;
        next_admit(l);
    }
}

static void on_resume(struct kvs_wait *wait, uint32_t why)
{
    struct waiter *w = KVS_CONTAINER_OF(wait, struct waiter, wait);
    struct kvs_request *req = w->req;

    if (w->state == WAITER_QUEUED) {
        waiter_remove(w);
    }
    if (w->state != WAITER_ADMITTED) {
        w->lane->lost_ns = kvs__mono_ns();
    }
    if (why == KVS_WAKE_CANCELED) {
        kvs_no_client(req);
    } else if (why == KVS_WAKE_STOPPING) {
        kvs_postpone(req, 503, "stopping", 1000, "this server is stopping: try another server");
    } else if (w->state == WAITER_ADMITTED) {
        kvs__request_handle(req);
        return;
    } else {
        kvs__metric_add(shed, 1);
        kvs_postpone(req, 503, "busy", RETRY_MS, KVS_DETAIL_OVERLOADED);
    }
    kvs__request_complete(req);
}

static void waiter_add(struct kvs__lane *l, const struct kvs_host *host, struct kvs_request *req)
{
    struct waiter *w = kvs_arena_xcalloc(&req->arena, sizeof *w);
    /* A client of commands may close its connection right after a write, and expect its effect. */
    int is_without_client =
        (req->flags & KVS_REQUEST_COMMANDS) != 0 && (req->method->flags & KVS_METHOD_WRITE) != 0;

    *w = (struct waiter){
        .wait = {.resume = on_resume, .flags = is_without_client ? KVS_WAIT_WITHOUT_CLIENT : 0},
        .host = host,
        .req = req,
        .lane = l,
        .since_ns = kvs__mono_ns()};
    if (l->waiting_count++ == 0) {
        TAILQ_INIT(&l->waiters);
        l->tick = kvs__timer_start(TICK_MS, TICK_MS, on_tick, l);
    }
    TAILQ_INSERT_TAIL(&l->waiters, w, link);
    kvs_suspend(host, req, &w->wait, WAIT_MS);
    kvs__metric_add(queued, 1);
    if (l->waiting_count > WAITING_MAX / kvs__loop_count()) {
        struct waiter *oldest = TAILQ_FIRST(&l->waiters);

        waiter_remove(oldest);
        oldest->state = WAITER_REFUSED;
        kvs_wake(oldest->host, &oldest->wait);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Others wait for the calls between servers and within the process, and a health check must not
 * depend on the load. */
static int is_exempt(const struct kvs_request *req)
{
    const struct kvs_method *m = req->method;

    if (m->access == KVS_ACCESS_PEER || m->access == KVS_ACCESS_NONE) {
        return 1;
    }
    if ((req->flags & KVS_REQUEST_OWN) != 0 && !req->forwarded) {
        return 1;
    }
    return (m->flags & KVS_METHOD_BODY_PIECES) != 0 || !KVS_HAS(req, slot) ||
           kvs__loop_current() == KVS_LOOP_NONE;
}

int kvs__admit(const struct kvs_host *host, struct kvs_request *req)
{
    struct kvs__lane *l;
    int is_cheap;

    if (is_exempt(req)) {
        return 1;
    }
    l = lane_of(req);
    is_cheap = l->cost_ns < COSTLY_NS && l->waiting_count == 0;
    if (KVS_LIKELY(is_cheap && l->timed_count >= SAMPLE_EVERY &&
                   ++l->untimed_count % SAMPLE_EVERY != 0)) {
        return 1;
    }
    cost_update(l);
    if (is_cheap && l->cost_ns < COSTLY_NS) {
        timing_begin(l, req);
        return 1;
    }
    if (l->waiting_count == 0 && has_slot(l)) {
        slot_take(l, req);
        return 1;
    }
    waiter_add(l, host, req);
    return 0;
}

/* A request that is answered within its handler must keep its slot for the rest of the round, or
 * all that have arrived would be served in this one. */
void kvs__slot_end(struct kvs_request *req)
{
    struct kvs__lane *l = req->slot;

    req->slot = NULL;
    l->ended_count++;
    if (kvs_canceled(req)) {
        l->lost_ns = kvs__mono_ns();
    }
    if (!l->is_posted) {
        l->is_posted = 1;
        l->turn.run = on_turn;
        kvs__loop_post(req->loop, &l->turn);
    }
}

void kvs__slot_leave(struct kvs_request *req)
{
    struct kvs__lane *l = KVS_HAS(req, slot) ? req->slot : NULL;

    if (l != NULL) {
        req->slot = NULL;
        (void)atomic_fetch_sub_explicit(&l->slot_count, 1, memory_order_relaxed);
    }
}
