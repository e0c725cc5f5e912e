/* SPDX-License-Identifier: MIT
 *
 * Load tests; see runs.h.
 *
 *   RUNS_LOOP   fills the table, starts all loops, reports every second, drops the table
 *   each loop   runs its share of the clients. A client sends a request when its previous one was
 *               answered
 *
 * Each loop has its own counters, which RUNS_LOOP reads. With a rate, each request has a planned
 * time, and latency counts from then, so a server that stalls does not look faster than it is. In
 * an existing table, keys begin with "load-test:" and expire.
 *
 * With the option `cluster`, requests go to the leader of the key's partition, like those of the
 * client library. Otherwise the dashboard has no token for other servers: its own server checks
 * each request, and forwards it. */
#include <inttypes.h>
#include <stdio.h>

#include "load/load.h"
#include "runs.h"

#define CLIENT_MAX 1024u
#define POINTS     120u /* in a series; in a long test, each covers several seconds */
#define TIMEOUT_MS 10000u
#define REST_MS    20u  /* pause after a failure */
#define WAIT_MS    100u /* how often a client that waits checks whether the test is over */
#define NOISE_SIZE 65536u
#define BYTES_MAX  (8ull << 30)
#define READS      0u
#define WRITES     1u
#define NS_PER_S   1000000000u
#define TTL        "2h" /* longer than any load test */

struct load;

struct client {
    struct ask ask; /* must be first */
    struct worker *worker;
    struct workload chooses;
    uint64_t due_ns, from_ns; /* from_ns: latency is measured from then */
    uint32_t kind;
    char method[176];
};

struct worker {
    struct kvs_task task;
    struct load *load;
    struct client *clients;
    uint32_t loop, count, busy;
    uint64_t errors;           /* atomic, like the counters in `times` */
    struct histogram times[2]; /* latencies of reads and of writes */
};

struct point {
    uint64_t at;
    double rate[2], p50[2], p99[2]; /* -1: there were no requests */
};

/* Indexed by enum spread. */
static const char *const DISTRIBUTIONS[] = {"uniform", "zipfian", "hot", NULL};

struct load {
    struct fill fill; /* must be first */
    struct kvs_timer *timer;
    uint64_t read_percent, clients, value_bytes, rate, duration_ms;
    uint32_t distribution, own; /* own: the table was created for this test */
    uint64_t began_ns, began_at, ends_ns, elapsed_ms, seconds;
    uint32_t worker_count, working, ending;
    struct worker *workers;
    struct workload chooses;
    struct histogram total[2], before[2]; /* before: totals at the last point */
    uint64_t before_ns, errors;
    uint32_t point_count;
    struct point points[POINTS + 8];
    struct ask drop;
    struct user dropper;
    char wrong[RUN_TEXT_SIZE]; /* first failure of a request; guarded by: said */
    uint32_t said;             /* atomic; 0: empty, 1: being written, 2: complete */
    struct leaders leaders;
    char drop_method[128], noise[NOISE_SIZE]; /* letters and digits */
};

static const struct kvs_host *host_of(const struct load *l)
{
    return l->fill.run->d->host;
}

static int is_over(const struct load *l)
{
    return run_stopped(l->fill.run) || kvs_mono_ns(host_of(l)) >= l->ends_ns;
}

/* ---- clients --------------------------------------------------------------------------------- */

static void client_next(struct client *c);
static void ended_on_home(struct kvs_task *task);

/* Removes a client. The last one reports the end of this worker. */
static void client_leave(struct worker *w)
{
    if (--w->busy == 0) {
        w->task.run = ended_on_home;
        kvs_post(host_of(w->load), RUNS_LOOP, &w->task);
    }
}

static void client_again(void *arg)
{
    client_next(arg);
}

static void client_rest(struct client *c, uint64_t ms)
{
    const struct kvs_host *host = host_of(c->worker->load);

    if (host->timer_start(host->ctx, ms, 0, client_again, c) == NULL) {
        client_leave(c->worker); /* out of memory */
    }
}

static void client_failed(struct client *c, int rc, int sent, const char *why)
{
    struct load *l = c->worker->load;
    uint32_t nobody = 0;

    __atomic_store_n(&c->worker->errors, c->worker->errors + 1, __ATOMIC_RELAXED);
    if (__atomic_compare_exchange_n(&l->said, &nobody, 1, 0, __ATOMIC_ACQUIRE, __ATOMIC_RELAXED)) {
        if (sent) {
            wrong_text(l->wrong, &c->ask.call, rc);
        } else {
            (void)snprintf(l->wrong, sizeof l->wrong, "%s", why);
        }
        __atomic_store_n(&l->said, 2, __ATOMIC_RELEASE);
    }
    client_rest(c, REST_MS);
}

static void on_reply(struct ask *a, int rc)
{
    struct client *c = (struct client *)a;
    uint64_t now = kvs_mono_ns(a->d->host);

    if (rc == 0 && a->call.status == 401) { /* its token has ended */
        run_abort(c->worker->load->fill.run);
    }
    if (rc != 0 || a->call.status >= 300) {
        client_failed(c, rc, 1, NULL);
        return;
    }
    histogram_add(&c->worker->times[c->kind], (now - c->from_ns) / 1000, 1);
    client_next(c);
}

/* Milliseconds until the client's next request; 0: now. */
static uint64_t wait_ms(struct client *c, uint64_t now)
{
    const struct load *l = c->worker->load;

    if (l->rate == 0) {
        c->from_ns = now;
        return 0;
    }
    if (c->due_ns > now + 1000000u) {
        return (c->due_ns - now) / 1000000u;
    }
    c->from_ns = c->due_ns < now ? c->due_ns : now;
    c->due_ns += l->clients * NS_PER_S / l->rate;
    return 0;
}

static void client_next(struct client *c)
{
    struct load *l = c->worker->load;
    struct kvs_call *call = &c->ask.call;
    struct kvs_error err = {0};
    const char *key;
    uint64_t ms;

    if (is_over(l)) {
        client_leave(c->worker);
        return;
    }
    ms = wait_ms(c, kvs_mono_ns(host_of(l)));
    if (ms > 0) {
        client_rest(c, ms < WAIT_MS ? ms : WAIT_MS);
        return;
    }
    c->kind = workload_step(&c->chooses) == STEP_READ ? READS : WRITES;
    (void)snprintf(c->method, sizeof c->method, "%s /v1/tables/%s/items/load-test:%012" PRIu64 "%s",
                   c->kind == READS ? "GET" : "PUT", l->fill.table,
                   workload_key(&c->chooses, STEP_READ),
                   c->kind == READS || l->own ? "" : "?ttl=" TTL);
    key = strstr(c->method, "load-test:");
    leaders_choose(&l->leaders, &c->ask, kvs_slice(key, 22));
    call->body = kvs_slice(NULL, 0);
    if (c->kind == WRITES) {
        call->body = kvs_slice(l->noise + kvs_random_next(&c->chooses.seed) % (NOISE_SIZE / 2),
                               l->value_bytes);
    }
    if (ask_send(&c->ask, &err) != 0) {
        client_failed(c, 0, 0, err.msg);
    }
}

static void worker_begin(struct kvs_task *task)
{
    struct worker *w = KVS_CONTAINER_OF(task, struct worker, task);
    struct load *l = w->load;

    w->busy = w->count + 1; /* one more, so that the worker does not end during this function */
    for (uint32_t i = 0; i < w->count; i++) {
        struct client *c = &w->clients[i];

        ask_init(&c->ask, l->fill.run->d, &l->fill.run->user);
        c->ask.done = on_reply;
        c->ask.call.method = c->method;
        c->ask.call.content_type = "text/plain";
        c->ask.call.timeout_ms = TIMEOUT_MS;
        c->worker = w;
        c->chooses = l->chooses;
        host_of(l)->random(host_of(l)->ctx, &c->chooses.seed, sizeof c->chooses.seed);
        if (l->rate > 0) {
            c->due_ns = l->began_ns +
                        kvs_random_next(&c->chooses.seed) % (l->clients * NS_PER_S / l->rate + 1);
        }
        client_next(c);
    }
    client_leave(w);
}

/* ---- results --------------------------------------------------------------------------------- */

static void add_up(struct load *l)
{
    memset(l->total, 0, sizeof l->total);
    l->errors = 0;
    for (uint32_t i = 0; l->workers != NULL && i < l->worker_count; i++) {
        histogram_sum(&l->total[READS], &l->workers[i].times[READS]);
        histogram_sum(&l->total[WRITES], &l->workers[i].times[WRITES]);
        l->errors += __atomic_load_n(&l->workers[i].errors, __ATOMIC_RELAXED);
    }
}

static double ms_at(const struct histogram *h, double share)
{
    return (double)histogram_at(h, share) / 1000;
}

/* Adds the results since the last point. */
static void add_point(struct load *l, uint64_t now)
{
    struct point *p = &l->points[l->point_count];
    struct histogram since;
    double seconds = (double)(now - l->before_ns) / NS_PER_S;

    if (l->point_count == KVS_ARRAY_COUNT(l->points)) {
        return;
    }
    p->at = l->began_at + (now - l->began_ns) / 1000000u;
    for (uint32_t k = 0; k < 2; k++) {
        since = l->total[k];
        histogram_since(&since, &l->before[k]);
        p->rate[k] = (double)since.count / seconds;
        p->p50[k] = since.count == 0 ? -1 : ms_at(&since, 0.5);
        p->p99[k] = since.count == 0 ? -1 : ms_at(&since, 0.99);
        l->before[k] = l->total[k];
    }
    l->before_ns = now;
    l->point_count++;
}

static json_t *times_told(const struct histogram *t, uint64_t ms)
{
    return json_pack("{s:I, s:f, s:f, s:f, s:f, s:f, s:f}", "count", (json_int_t)t->count,
                     "per_second", ms == 0 ? 0.0 : (double)t->count * 1000 / (double)ms, "p50_ms",
                     ms_at(t, 0.5), "p90_ms", ms_at(t, 0.9), "p99_ms", ms_at(t, 0.99), "p999_ms",
                     ms_at(t, 0.999), "max_ms", (double)t->max_us / 1000);
}

static json_t *or_null(double ms)
{
    return ms < 0 ? json_null() : json_real(ms);
}

static json_t *series_told(const struct load *l)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < l->point_count; i++) {
        const struct point *p = &l->points[i];

        (void)json_array_append_new(
            list, json_pack("{s:I, s:f, s:f, s:o, s:o, s:o, s:o}", "at", (json_int_t)p->at,
                            "reads_per_second", p->rate[READS], "writes_per_second",
                            p->rate[WRITES], "read_p50_ms", or_null(p->p50[READS]), "read_p99_ms",
                            or_null(p->p99[READS]), "write_p50_ms", or_null(p->p50[WRITES]),
                            "write_p99_ms", or_null(p->p99[WRITES])));
    }
    return list;
}

static json_t *settings_told(const struct load *l)
{
    char duration[32];
    json_t *o = json_pack(
        "{s:I, s:I, s:I, s:I, s:s, s:s, s:I}", "read_percent", (json_int_t)l->read_percent,
        "clients", (json_int_t)l->clients, "value_bytes", (json_int_t)l->value_bytes, "keys",
        (json_int_t)l->fill.count, "distribution", DISTRIBUTIONS[l->distribution], "duration",
        kvs_duration_text(l->duration_ms, duration), "rate", (json_int_t)l->rate);

    if (!l->own) {
        (void)json_object_set_new(o, "table", json_string(l->fill.table));
    }
    return o;
}

static json_t *told(struct run *run, uint32_t state)
{
    const struct load *l = run->work;
    uint64_t operations = l->total[READS].count + l->total[WRITES].count, ms = l->elapsed_ms;
    json_t *o =
        json_pack("{s:I, s:s, s:o, s:I, s:I, s:I, s:I, s:I, s:f, s:o, s:o, s:o}", "id",
                  (json_int_t)run->id, "state", RUN_STATES[state], "settings", settings_told(l),
                  "started_at", (json_int_t)(l->began_at != 0 ? l->began_at : run->started_at),
                  "elapsed_ms", (json_int_t)ms, "duration_ms", (json_int_t)l->duration_ms,
                  "operations", (json_int_t)operations, "errors", (json_int_t)l->errors,
                  "per_second", ms == 0 ? 0.0 : (double)operations * 1000 / (double)ms, "reads",
                  times_told(&l->total[READS], ms), "writes", times_told(&l->total[WRITES], ms),
                  "series", series_told(l));

    if (l->fill.wrong[0] != '\0') {
        (void)json_object_set_new(o, "detail", json_string(l->fill.wrong));
    } else if (__atomic_load_n(&l->said, __ATOMIC_ACQUIRE) == 2) {
        (void)json_object_set_new(o, "detail", json_string(l->wrong));
    }
    if (l->began_ns == 0 && (state == RUN_RUNNING || !l->own)) { /* its own table is dropped */
        fill_tell(&l->fill, o);
    }
    return o;
}

json_t *load_told(struct run *run)
{
    return told(run, RUN_RUNNING);
}

static void tell(void *arg)
{
    struct run *run = arg;
    struct load *l = run->work;
    uint64_t now = kvs_mono_ns(run->d->host), every = (l->duration_ms / 1000 + POINTS - 1) / POINTS;

    leaders_look(&l->leaders, &l->fill);
    if (l->working > 0) {
        const struct room_figures *room = room_figures(run->d);

        if (room != NULL && room->is_scarce) { /* other tables have grown */
            room_refusal(room, l->fill.wrong);
            run_abort(run);
        }
        l->elapsed_ms = (now - l->began_ns) / 1000000u;
        l->elapsed_ms = l->elapsed_ms < l->duration_ms ? l->elapsed_ms : l->duration_ms;
        add_up(l);
        if ((now - l->before_ns) / 1000000u + TELL_MS / 2 >= every * 1000u) {
            add_point(l, now);
        }
    }
    run_tell(run, told(run, RUN_RUNNING));
}

/* ---- from start to end ----------------------------------------------------------------------- */

static void end(struct load *l)
{
    struct run *run = l->fill.run;
    uint64_t operations = l->total[READS].count + l->total[WRITES].count;
    uint32_t state = RUN_DONE;

    l->ending = 1;
    kvs_timer_end(run->d->host, &l->timer);
    if (l->leaders.asking) {
        return; /* leaders_rest calls this function again */
    }
    if (l->fill.wrong[0] != '\0' || (operations == 0 && l->errors > 0) ||
        __atomic_load_n(&run->is_aborted, __ATOMIC_RELAXED)) {
        state = RUN_FAILED;
    } else if (run_stopped(run)) {
        state = RUN_STOPPED;
    }
    run_end(run, told(run, state));
}

static void leaders_rest(struct leaders *s)
{
    struct load *l = KVS_CONTAINER_OF(s, struct load, leaders);

    if (l->ending) {
        end(l);
    }
}

static void on_dropped(struct ask *a, int rc)
{
    struct load *l = KVS_CONTAINER_OF(a, struct load, drop);

    if (rc != 0 || (a->call.status >= 300 && a->call.status != 404)) {
        KVS_LOG(host_of(l), KVS_LOG_WARN, "table_left", "table=%s retrying=true", l->fill.table);
        leftovers_add(a->d, l->fill.table);
    } else {
        leftovers_forget(a->d, l->fill.table);
    }
    end(l);
}

/* Drops the table if it was created for the test, also if the token of its user has ended. */
static void drop_table(struct load *l)
{
    l->dropper = l->fill.run->user;
    l->dropper.authorization[0] = '\0'; /* the name and role stay, for the audit trail */
    ask_init(&l->drop, l->fill.run->d, &l->dropper);
    (void)snprintf(l->drop_method, sizeof l->drop_method, "DELETE /v1/tables/%s", l->fill.table);
    l->drop.call.method = l->drop_method;
    l->drop.call.timeout_ms = TIMEOUT_MS;
    l->drop.done = on_dropped;
    if (!l->own) {
        end(l);
    } else if (ask_send(&l->drop, NULL) != 0) {
        on_dropped(&l->drop, KVS_EUNREACHABLE);
    }
}

static void ended_on_home(struct kvs_task *task)
{
    struct load *l = KVS_CONTAINER_OF(task, struct worker, task)->load;
    uint64_t now = kvs_mono_ns(host_of(l));

    if (--l->working > 0) {
        return;
    }
    l->elapsed_ms = (now - l->began_ns) / 1000000u;
    add_up(l);
    if (now - l->before_ns > NS_PER_S / 2) {
        add_point(l, now);
    }
    drop_table(l);
}

/* Called when the table is filled. Starts the measurement. */
static void measure(struct fill *f)
{
    struct load *l = (struct load *)f;
    struct run *run = f->run;

    if (f->wrong[0] != '\0' || run_stopped(run)) {
        drop_table(l);
        return;
    }
    l->began_ns = l->before_ns = kvs_mono_ns(run->d->host);
    l->began_at = kvs_now_ms(run->d->host);
    l->ends_ns = l->began_ns + l->duration_ms * 1000000u;
    l->working = l->worker_count;
    for (uint32_t i = 0; i < l->worker_count; i++) {
        l->workers[i].task.run = worker_begin;
        kvs_post(run->d->host, i, &l->workers[i].task);
    }
}

void load_begin(struct run *run)
{
    struct load *l = run->work;
    const struct kvs_host *host = run->d->host;

    if (l->own) {
        leftovers_remember(run->d, l->fill.table);
    }
    l->timer = host->timer_start(host->ctx, TELL_MS, TELL_MS, tell, run);
    fill_begin(&l->fill);
}

/* Appends a row of the initial contents, with the same kind of values as later writes. */
static void row(struct fill *f, uint64_t i, struct kvs_buf *b)
{
    const struct load *l = (struct load *)f;

    kvs_buf_printf(
        b, "\"key\":\"load-test:%012" PRIu64 "\",%s\"content_type\":\"text/plain\",\"value\":\"", i,
        l->own ? "" : "\"ttl\":\"" TTL "\",");
    kvs_buf_append(b, l->noise + i % (NOISE_SIZE / 2), l->value_bytes);
    kvs_buf_append_str(b, "\"");
}

/* ---- settings -------------------------------------------------------------------------------- */

static int duration_read(const json_t *o, uint64_t *ret_ms, struct kvs_error *err)
{
    const json_t *v = json_object_get(o, "duration");
    const char *text = v == NULL ? "30s" : json_string_value(v);

    if (text == NULL || kvs_duration_parse(kvs_slice_str(text), ret_ms) != 0 || *ret_ms < 1000 ||
        *ret_ms > 3600000) {
        return kvs_err(err, KVS_EINVAL, "'duration' must be a time from 1s to 1h, such as 30s");
    }
    return 0;
}

static int settings_read(struct load *l, const json_t *o, struct kvs_error *err)
{
    static const char *const NAMES[] = {"table",       "read_percent", "clients",
                                        "value_bytes", "keys",         "distribution",
                                        "duration",    "rate",         NULL};
    int rc = setting_known(o, NAMES, err);

    rc = rc != 0 ? rc : setting_table(o, l->fill.table, err);
    rc = rc != 0 ? rc : setting_number(o, "read_percent", 0, 100, 95, &l->read_percent, err);
    rc = rc != 0 ? rc : setting_number(o, "clients", 1, CLIENT_MAX, 64, &l->clients, err);
    rc = rc != 0 ? rc
                 : setting_number(o, "value_bytes", 1, NOISE_SIZE / 2, 100, &l->value_bytes, err);
    rc = rc != 0 ? rc : setting_number(o, "keys", 1, 10000000, 100000, &l->fill.count, err);
    rc = rc != 0 ? rc : setting_number(o, "rate", 0, 10000000, 0, &l->rate, err);
    rc = rc != 0 ? rc : setting_word(o, "distribution", DISTRIBUTIONS, &l->distribution, err);
    if (rc == 0 && l->fill.count * l->value_bytes > BYTES_MAX) {
        return kvs_err(err, KVS_EINVAL, "'keys' times 'value_bytes' must be at most 8 GiB");
    }
    if (rc == 0) {
        /* A letter has six random bits. Until its commit, a write needs twice its size. */
        l->fill.least_bytes = l->fill.count * l->value_bytes / 8 * 6;
        l->fill.spare_bytes = l->read_percent == 100 ? 0 : l->clients * l->value_bytes * 2;
        (void)workload_init(&l->chooses, '\0', (uint32_t)l->read_percent, l->distribution,
                            l->fill.count);
    }
    return rc != 0 ? rc : duration_read(o, &l->duration_ms, err);
}

static int workers_new(struct load *l, struct kvs_error *err)
{
    const struct kvs_host *host = host_of(l);

    l->worker_count = host->loop_count < l->clients ? host->loop_count : (uint32_t)l->clients;
    l->workers = kvs_calloc(host, &dashboard_memory, l->worker_count * sizeof *l->workers);
    for (uint32_t i = 0; l->workers != NULL && i < l->worker_count; i++) {
        struct worker *w = &l->workers[i];

        w->load = l;
        w->loop = i;
        w->count = (uint32_t)((l->clients + l->worker_count - 1 - i) / l->worker_count);
        w->clients = kvs_calloc(host, &dashboard_memory, w->count * sizeof *w->clients);
        if (w->clients == NULL) {
            return kvs_err(err, KVS_ENOMEM, "out of memory");
        }
    }
    return l->workers == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

int load_new(struct run *run, const json_t *settings, struct kvs_error *err)
{
    static const char LETTERS[] =
        "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_";
    const struct kvs_host *host = run->d->host;
    struct load *l = kvs_calloc(host, &dashboard_memory, sizeof *l);
    int rc;

    if (l == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    run->work = l;
    l->fill.run = run;
    l->fill.row = row;
    l->fill.done = measure;
    l->fill.spec = "";
    l->leaders.done = leaders_rest;
    host->random(host->ctx, l->noise, sizeof l->noise);
    for (size_t i = 0; i < sizeof l->noise; i++) {
        l->noise[i] = LETTERS[(unsigned char)l->noise[i] % 64];
    }
    rc = settings_read(l, settings, err);
    if (rc == 0 && l->fill.table[0] == '\0') {
        uint32_t n;

        host->random(host->ctx, &n, sizeof n);
        l->own = 1;
        (void)snprintf(l->fill.table, sizeof l->fill.table, LOAD_TABLE_PREFIX "%08" PRIx32, n);
    }
    return rc != 0 ? rc : workers_new(l, err);
}

void load_free(struct run *run)
{
    struct load *l = run->work;
    const struct kvs_host *host = run->d->host;

    for (uint32_t i = 0; l->workers != NULL && i < l->worker_count; i++) {
        struct worker *w = &l->workers[i];

        kvs_free(host, &dashboard_memory, w->clients, w->count * sizeof *w->clients);
    }
    kvs_free(host, &dashboard_memory, l->workers, l->worker_count * sizeof *l->workers);
    fill_free(&l->fill);
    kvs_free(host, &dashboard_memory, l, sizeof *l);
    run->work = NULL;
}
