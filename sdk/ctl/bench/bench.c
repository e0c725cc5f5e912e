/* SPDX-License-Identifier: MIT
 *
 * kvsctl bench: generates load and measures latency.
 *
 * Closed loop: each client sends its next request when it has received a response. Open loop
 * (--rate): requests are due at fixed times, whether or not earlier ones were answered, and the
 * latency is measured from the due time. So a server that stops for a second is visible in the
 * result. */
#include <stdlib.h>
#include <sys/select.h>
#include <time.h>

#include "bench/bench.h"

#define KEY_SIZE   32
#define SCAN_ITEMS 50u
#define LOAD_BATCH 1000u
#define PREFIX     "bench:"

struct bench {
    struct ctl *ctl;
    const char *table;
    int own_table;
    struct workload load;
    struct measured *m;
    uint32_t clients, batch; /* clients: maximum number of requests in progress */
    uint64_t rate, value_bytes;
    char *values; /* random data, from which values are cut; twice as long as a value */
    uint64_t begin_us, measure_us, end_us;
    uint64_t due_n; /* open loop: requests sent so far */
    size_t open;
};

struct request {
    struct bench *b;
    uint64_t due_us;
    enum step step;
    int second; /* the read of a read-modify-write is complete, so this is the write */
    char key[KEY_SIZE];
};

static void send_next(struct bench *b, uint64_t due_us);

static struct kvs_slice value_of(struct bench *b)
{
    return kvs_slice(b->values + kvs_random_next(&b->load.seed) % (b->value_bytes + 1),
                     b->value_bytes);
}

/* ---- answers --------------------------------------------------------------------------------- */

static void count(struct bench *b, const struct request *rq, const struct kvs_result *r)
{
    uint64_t now = mono_us();
    int read = rq->step == STEP_READ || rq->step == STEP_SCAN;
    /* A missing item is no error for a read, because its insert may still be in progress. */
    int bad = r->code != 0 && !(read && r->code == KVS_ENOTFOUND);
    struct histogram *h = read ? &b->m->reads : &b->m->writes;

    /* Ignores responses that arrive during the warm-up. Later ones count, even if their requests
     * were due during the warm-up. */
    if (now < b->measure_us) {
        return;
    }
    if (bad) {
        if (b->m->errors++ == 0) {
            (void)snprintf(b->m->first_error, sizeof b->m->first_error, "%s", r->detail);
        }
        return;
    }
    histogram_add(h, now > rq->due_us ? now - rq->due_us : 0, b->batch);
    h->in_time += now < b->end_us ? b->batch : 0;
}

static int start(struct request *rq);

static void on_done(void *arg, struct kvs_result *r)
{
    struct request *rq = arg;
    struct bench *b = rq->b;

    if (rq->step == STEP_MODIFY && !rq->second && r->code == 0) {
        kvs_result_free(r);
        rq->second = 1;
        if (start(rq) == 0) {
            return;
        }
    } else {
        count(b, rq, r);
        kvs_result_free(r);
    }
    free(rq);
    b->open--;
    if (b->rate == 0 && !interrupted && mono_us() < b->end_us) {
        send_next(b, mono_us());
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static void key_write(char key[KEY_SIZE], uint64_t n)
{
    memcpy(key, PREFIX "000000000000", sizeof PREFIX + 12);
    for (char *at = key + sizeof PREFIX + 10; n > 0 && at >= key + sizeof PREFIX - 1; n /= 10) {
        *at-- = (char)('0' + n % 10);
    }
}

static int start_batch(struct request *rq)
{
    struct bench *b = rq->b;
    struct kvs_op *ops = kvs_alloc(&ctl_heap, &ctl_memory, b->batch * sizeof *ops);
    char(*keys)[KEY_SIZE] = kvs_alloc(&ctl_heap, &ctl_memory, b->batch * sizeof *keys);
    int rc;

    for (uint32_t i = 0; i < b->batch; i++) {
        key_write(keys[i], workload_key(&b->load, rq->step));
        ops[i] = (struct kvs_op){.kind = rq->step == STEP_READ ? KVS_OP_GET : KVS_OP_PUT,
                                 .key = kvs_slice_str(keys[i])};
        if (rq->step != STEP_READ) {
            ops[i].value = value_of(b);
        }
    }
    rc = kvs_batch_start(b->ctl->client, b->table, ops, b->batch, 0, on_done, rq);
    free(ops);
    free(keys);
    return rc;
}

static int start(struct request *rq)
{
    struct bench *b = rq->b;
    struct kvs_op op = {.kind = KVS_OP_GET, .key = kvs_slice_str(rq->key)};

    if (b->batch > 1) {
        return start_batch(rq);
    }
    if (rq->step == STEP_SCAN) {
        struct kvs_query q = {.start = op.key, .page_items = SCAN_ITEMS, .without_json = 1};

        return kvs_page_start(b->ctl->client, b->table, &q, NULL, on_done, rq);
    }
    if (rq->step == STEP_UPDATE || rq->step == STEP_INSERT || rq->second) {
        op.kind = KVS_OP_PUT;
        op.value = value_of(b);
    }
    return kvs_item_start(b->ctl->client, b->table, &op, on_done, rq);
}

static void send_next(struct bench *b, uint64_t due_us)
{
    struct request *rq = kvs_alloc(&ctl_heap, &ctl_memory, sizeof *rq);

    *rq = (struct request){.b = b, .due_us = due_us, .step = workload_step(&b->load)};
    if (b->batch == 1) {
        key_write(rq->key, workload_key(&b->load, rq->step));
    }
    if (start(rq) == 0) {
        b->open++;
    } else {
        free(rq);
    }
}

/* ---- the loops ------------------------------------------------------------------------------- */

/* Waits until the client has something to do, or a request is due. */
static void pause_until(struct bench *b, uint64_t at_us)
{
    uint64_t now = mono_us(), left = at_us > now ? at_us - now : 0;
    struct timespec t;
    fd_set fds;
    int fd = kvs_client_fd(b->ctl->client);

    left = left > 100000 ? 100000 : left;
    t = (struct timespec){0, (long)left * 1000};
    FD_ZERO(&fds);
    FD_SET(fd, &fds);
    (void)pselect(fd + 1, &fds, NULL, NULL, &t, NULL);
    (void)kvs_client_process(b->ctl->client);
}

static uint64_t due_at(const struct bench *b)
{
    return b->begin_us + (uint64_t)((double)b->due_n * 1e6 * b->batch / (double)b->rate);
}

static void drive(struct bench *b)
{
    uint64_t now, shown_us = 0;

    for (uint32_t i = 0; b->rate == 0 && i < b->clients; i++) {
        send_next(b, mono_us());
    }
    while ((now = mono_us()) < b->end_us && !interrupted) {
        while (b->rate != 0 && due_at(b) <= now && b->open < b->clients) {
            send_next(b, due_at(b));
            b->due_n++;
        }
        pause_until(b, b->rate != 0 && b->open < b->clients ? due_at(b) : b->end_us);
        if (now - shown_us > 500000 && now > b->measure_us) {
            report_live(b->ctl, b->m, (double)(now - b->measure_us) / 1e6,
                        (double)(b->end_us - b->measure_us) / 1e6);
            shown_us = now;
        }
    }
    now = now < b->end_us ? now : b->end_us;
    b->m->seconds = now > b->measure_us ? (double)(now - b->measure_us) / 1e6 : 1e-3;
    while (b->rate != 0 && due_at(b) < now) {
        b->m->late += b->batch;
        b->due_n++;
    }
    b->end_us = now; /* so that on_done sends no more requests */
    ctl_wait(b->ctl, &b->open);
}

/* ---- preparing and cleaning up --------------------------------------------------------------- */

static enum outcome each_key(struct bench *b, uint32_t kind)
{
    struct kvs_op *ops = kvs_alloc(&ctl_heap, &ctl_memory, LOAD_BATCH * sizeof *ops);
    char(*keys)[KEY_SIZE] = kvs_alloc(&ctl_heap, &ctl_memory, LOAD_BATCH * sizeof *keys);
    struct kvs_result *r = NULL;
    enum outcome how = DONE;
    struct progress p;

    progress_begin(&p, kind == KVS_OP_PUT ? "writing keys" : "deleting keys", "keys", b->load.keys);
    for (uint64_t n = 0; n < b->load.keys && how == DONE && !interrupted;) {
        size_t count = 0;

        for (; count < LOAD_BATCH && n < b->load.keys; count++, n++) {
            key_write(keys[count], n);
            ops[count] = (struct kvs_op){.kind = kind, .key = kvs_slice_str(keys[count])};
            if (kind == KVS_OP_PUT) {
                ops[count].value = value_of(b);
            }
        }
        if (kvs_batch_run(b->ctl->client, b->table, ops, count, 0, &r) != 0 &&
            r->code != KVS_ENOTFOUND) {
            how = fail_result(b->ctl, r);
        }
        kvs_result_free(r);
        p.done = n;
        progress_show(b->ctl, &p);
    }
    live(b->ctl, "");
    free(ops);
    free(keys);
    return how;
}

static enum outcome prepare(struct bench *b)
{
    struct ctl *ctl = b->ctl;
    uint64_t size = b->value_bytes * 2 + 1;

    b->values = kvs_arena_alloc(&ctl->arena, size);
    for (uint64_t i = 0; i < size; i++) {
        b->values[i] = "abcdefghijklmnopqrstuvwxyz012345"[kvs_random_next(&b->load.seed) % 32];
    }
    b->table = option_text(ctl, "table");
    b->own_table = b->table == NULL;
    if (b->own_table) {
        b->table = textf(ctl, "bench-%08" PRIx64, (now_ms() & 0xffffffffu));
        if (ctl_send(ctl, "POST", "/v1/tables", json_pack("{s:s}", "name", b->table)) == NULL) {
            b->table = NULL; /* no table needs to be deleted */
            return ctl->outcome;
        }
    } else if (ctl_get(ctl, path_of(ctl, "/v1/tables/%s", b->table)) == NULL) {
        return ctl->outcome;
    }
    return each_key(b, KVS_OP_PUT);
}

static void clean_up(struct bench *b)
{
    interrupted = 0;
    if (b->own_table) {
        (void)ctl_send(b->ctl, "DELETE", path_of(b->ctl, "/v1/tables/%s", b->table), NULL);
    } else {
        (void)each_key(b, KVS_OP_DELETE);
    }
}

static json_t *settings_of(const struct bench *b)
{
    const struct ctl *ctl = b->ctl;
    const char *workload = option_text(ctl, "workload");

    return json_pack("{s:s?, s:i, s:I, s:I, s:I, s:I, s:i}", "workload", workload, "read_percent",
                     (int)b->load.percent[STEP_READ], "clients", (json_int_t)b->clients, "rate",
                     (json_int_t)b->rate, "keys", (json_int_t)b->load.zipf_keys, "value_bytes",
                     (json_int_t)b->value_bytes, "batch", (int)b->batch);
}

static enum outcome check(struct ctl *ctl, struct bench *b)
{
    const char *letter = option_text(ctl, "workload");
    uint64_t read = option_number(ctl, "read", 50), keys = option_number(ctl, "keys", 10000);
    uint64_t clients = option_number(ctl, "clients", b->rate == 0 ? 64 : BENCH_RATE_CLIENTS);
    uint64_t batch = option_number(ctl, "batch", 1);

    if (read > 100) {
        return fail(ctl, MISUSED, "--read must be a percentage from 0 to 100, not %" PRIu64, read);
    }
    if (clients == 0 || clients > 1000 || batch == 0 || batch > 10000 || keys == 0 ||
        keys > 100000000u || b->value_bytes > KVS_VALUE_SIZE_MAX) {
        return fail(ctl, MISUSED,
                    "limits: --clients 1 to 1000, --keys 1 to 100,000,000, --batch 1 to 10,000, "
                    "--value-bytes up to 16MiB");
    }
    b->clients = (uint32_t)clients;
    b->batch = (uint32_t)batch;
    (void)workload_init(&b->load, letter == NULL ? '\0' : *letter, (uint32_t)read,
                        (uint32_t)option_number(ctl, "distribution", SPREAD_UNIFORM), keys);
    if (batch > 1 && (b->load.percent[STEP_SCAN] | b->load.percent[STEP_MODIFY]) != 0) {
        return fail(ctl, MISUSED, "workloads e and f do not support --batch");
    }
    return DONE;
}

static enum outcome bench_run(struct ctl *ctl)
{
    struct bench b = {
        .ctl = ctl,
        .rate = option_number(ctl, "rate", 0),
        .value_bytes = option_number(ctl, "value-bytes", option_set(ctl, "workload") ? 1000 : 100)};
    uint64_t seconds = option_number(ctl, "seconds", 10);
    enum outcome how = check(ctl, &b);

    if (how != DONE) {
        return how;
    }
    b.m = kvs_xcalloc(&ctl_heap, &ctl_memory, sizeof *b.m);
    b.m->rate = b.rate;
    catch_interrupt();
    how = prepare(&b);
    if (how == DONE) {
        session_unobserve(ctl);
    }
    if (how == DONE && !interrupted) {
        b.begin_us = mono_us();
        b.measure_us = b.begin_us + option_number(ctl, "warm-up", 1) * 1000000u;
        b.end_us = b.measure_us + (seconds == 0 ? 1 : seconds) * 1000000u;
        drive(&b);
        live(ctl, "");
        if (for_people(ctl)) {
            report_text(ctl, b.m);
        } else {
            report_json(b.m, settings_of(&b));
        }
        how = b.m->errors > 0 ? TROUBLE : DONE;
    }
    if (b.table != NULL && how != MISSING) {
        clean_up(&b);
    }
    free(b.m);
    return how;
}

static const struct option_row OPTIONS[] = {
    {"read", "95", "percentage of reads, the rest are writes; default: 50", OPTION_NUMBER},
    {"clients", "64", "concurrent clients; with --rate: as many as needed", OPTION_NUMBER},
    {"seconds", "10", "duration of the measurement", OPTION_NUMBER},
    {"rate", "50000", "send this many operations per second", OPTION_NUMBER},
    {"workload", "a|b|c|d|e|f", "a YCSB workload; replaces --read, --distribution", OPTION_CHOICE},
    {"keys", "10000", "number of keys", OPTION_NUMBER},
    {"distribution", "uniform|zipfian|hot", "hot: 90 % of requests use 1 % of the keys",
     OPTION_CHOICE},
    {"value-bytes", "100", "size of each value", OPTION_BYTES},
    {"batch", "100", "operations per request; default: 1", OPTION_NUMBER},
    {"warm-up", "1", "seconds before the measurement begins", OPTION_NUMBER},
    {"histogram", NULL, "has no effect: -o json always includes the histograms", OPTION_FLAG},
    {"table", "TABLE", "use this table, with keys that start with " PREFIX, OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

const struct command BENCH_COMMANDS[] = {
    {"bench", NULL, NULL, "measure throughput and latency", OPTIONS,
     "kvsctl bench --read 95 --clients 64 --seconds 10\n"
     "kvsctl bench --workload a\n"
     "kvsctl bench --rate 20000 -o json > before.json",
     bench_run, 0, "--table "},
    {.noun = NULL},
};
