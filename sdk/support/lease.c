/* SPDX-License-Identifier: MIT
 *
 * See kvs/lease.h; sdk/client/protocol.md describes locks.
 *
 *   CHECK the table -> TAKE the item -> RENEW it, until it is no longer ours -> CHECK
 *                        '- it exists -> AWAIT its end -> CHECK
 *
 * A shutdown waits for the write that is on its way, and then tries once to RELEASE the item.
 *
 * There is one call at a time. A write that fails is repeated with the same idempotency key, and
 * counts from its first attempt. A grant that comes late is announced only after a renewal. */
#include "kvs/lease.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/batch.h"
#include "kvs/method.h"
#include "kvs/support.h"

#define TTL_MS       15000u
#define TTL_MIN_MS   1000u
#define TTL_MAX_MS   86400000u
#define RETRY_MS     250u
#define RELEASE_MS   1000u
#define AWAIT        "30s"
#define AWAIT_MAX_MS 40000u
#define VERSION_SIZE 48u

static const struct kvs_mem_tag lease_memory = {"leases"};

enum step { STEP_CHECK, STEP_TAKE, STEP_AWAIT, STEP_RENEW, STEP_RELEASE };

struct kvs_contender {
    struct kvs_call call; /* must be first */
    struct kvs_call_arg args[4];
    struct kvs_buf body;
    const struct kvs_host *host;
    struct kvs_lease_conf conf;
    enum step step;
    struct kvs_timer *pause, *expiry; /* the latter runs between on_gained and on_lost */
    uint64_t sent_ms, valid_ms;
    int is_calling, is_leaving, is_stopped;
    struct kvs_timer *patience; /* runs until on_released is called */
    void (*on_released)(void *arg);
    void *released_arg;
    uint32_t logged;                                 /* checksum of the last problem */
    uint64_t idempotency_key[2];                     /* of the step */
    char version[VERSION_SIZE], fence[VERSION_SIZE]; /* without a fence, it renews no more */
};

static void step_send(void *arg);

static uint64_t now_ms(const struct kvs_contender *c)
{
    return kvs_mono_ns(c->host) / 1000000u;
}

static void pause_for(struct kvs_contender *c, uint64_t ms)
{
    c->pause = c->host->timer_start(c->host->ctx, ms, 0, step_send, c);
}

static void step_begin(struct kvs_contender *c, enum step step, uint64_t after_ms)
{
    c->step = step;
    c->sent_ms = UINT64_MAX;
    c->host->random(c->host->ctx, c->idempotency_key, sizeof c->idempotency_key);
    pause_for(c, after_ms);
}

static void step_repeat(struct kvs_contender *c, const char *problem)
{
    uint32_t sum = kvs_crc32c(0, problem, strlen(problem));

    if (sum != c->logged) {
        c->logged = sum;
        KVS_LOG(c->host, KVS_LOG_WARN, "lease_failed", "table=%s key='%s' error='%s' retrying=true",
                c->conf.table, c->conf.key, problem);
    }
    pause_for(c, RETRY_MS);
}

/* ---- holding --------------------------------------------------------------------------------- */

int kvs_lease_is_held(const struct kvs_contender *contender)
{
    return contender->expiry != NULL && now_ms(contender) < contender->valid_ms;
}

static void on_expired(void *arg)
{
    struct kvs_contender *c = arg;

    c->expiry = NULL; /* a timer that has fired is freed by the host */
    c->conf.on_lost(c->conf.arg);
    c->fence[0] = '\0';
}

static void lose(struct kvs_contender *c)
{
    if (c->expiry != NULL) {
        c->host->timer_stop(c->host->ctx, c->expiry);
        on_expired(c);
    }
}

/* After a write that has succeeded. A tenth of the ttl is left for clocks that differ. */
static void hold(struct kvs_contender *c)
{
    uint64_t ttl_ms = c->conf.ttl_ms, now = now_ms(c), age_ms = now - c->sent_ms;
    int was_held = c->expiry != NULL && now < c->valid_ms;

    if (!was_held) {
        lose(c);
    }
    c->valid_ms = c->sent_ms + ttl_ms - ttl_ms / 10;
    c->logged = 0;
    step_begin(c, STEP_RENEW, age_ms < ttl_ms / 3 ? ttl_ms / 3 - age_ms : 0);
    if (!was_held && (c->fence[0] == '\0' || age_ms > ttl_ms / 2)) {
        return;
    }
    kvs_timer_end(c->host, &c->expiry);
    c->expiry = c->host->timer_start(c->host->ctx, c->valid_ms - now, 0, on_expired, c);
    if (!was_held) {
        c->conf.on_gained(c->conf.arg, c->fence);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

/* A member of an object, or of the first one in an array. Empty if it is missing. */
static struct kvs_slice member_of(struct kvs_slice json, const char *wanted)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t count = 0;

    kvs_json_begin(&r, json, NULL);
    if (kvs_json_read(&r, &v) == 0 && v.type == KVS_JSON_ARRAY) {
        (void)kvs_json_read(&r, &v);
    }
    while (kvs_json_member(&r, &count, &name) > 0 && kvs_json_read(&r, &v) == 0) {
        if (kvs_slice_eq_str(name, wanted)) {
            return v.text;
        }
        (void)kvs_json_skip(&r, &v);
    }
    return kvs_slice("", 0);
}

/* Returns whether the write has succeeded. */
static int version_take(struct kvs_contender *c, struct kvs_slice results)
{
    struct kvs_slice status = member_of(results, "status"), version = member_of(results, "version");

    if (version.len == 0 || status.len == 0 || status.ptr[0] != '2') {
        return 0;
    }
    (void)snprintf(c->version, sizeof c->version, "%.*s", (int)version.len, version.ptr);
    return 1;
}

static void on_written(struct kvs_contender *c, struct kvs_slice results)
{
    struct kvs_slice status = member_of(results, "status");
    char text[256], *dash;

    if (kvs_slice_eq_str(status, "412") || kvs_slice_eq_str(status, "404")) {
        lose(c);
        step_begin(c, STEP_AWAIT, 0);
        return;
    }
    if (!version_take(c, results)) {
        (void)snprintf(text, sizeof text, "%.*s", (int)results.len, results.ptr);
        step_repeat(c, text);
        return;
    }
    if (c->step == STEP_TAKE) {
        unsigned long long epoch = strtoull(c->version, &dash, 10);

        (void)snprintf(c->fence, sizeof c->fence, "%010llu-%020llu", epoch,
                       *dash == '-' ? strtoull(dash + 1, NULL, 10) : 0);
    }
    hold(c);
}

static void on_left(void *arg)
{
    struct kvs_contender *c = arg;

    c->patience = NULL;
    c->on_released(c->released_arg);
}

static void leave(struct kvs_contender *c, int may_have_item)
{
    if (may_have_item) {
        step_begin(c, STEP_RELEASE, 0);
    } else if (c->patience != NULL) {
        c->host->timer_stop(c->host->ctx, c->patience);
        on_left(c);
    }
}

static void contender_free(struct kvs_contender *c)
{
    kvs_buf_fini(&c->body);
    kvs_free(c->host, &lease_memory, c, sizeof *c);
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct kvs_contender *c = (struct kvs_contender *)call;
    struct kvs_problem_seen problem;

    c->is_calling = 0;
    if (c->is_stopped) {
        contender_free(c);
    } else if (c->is_leaving) {
        int has_written = (c->step == STEP_TAKE || c->step == STEP_RENEW) && rc == 0 &&
                          version_take(c, call->reply);

        leave(c, has_written || c->step == STEP_RENEW);
    } else if (rc != 0) {
        step_repeat(c, rc == KVS_ENOTFOUND ? "load service-storage on this server"
                                           : kvs_code_text(rc));
    } else if (c->step == STEP_AWAIT) { /* whatever it says, the put checks again */
        step_begin(c, STEP_CHECK, call->status == 404 ? 0 : RETRY_MS);
    } else if (call->status == 503) { /* a start, or a failover */
        pause_for(c, RETRY_MS);
    } else if (call->status != 200) {
        kvs_problem_read(call->reply, &problem);
        step_repeat(c, problem.detail);
    } else if (c->step != STEP_CHECK) {
        on_written(c, call->reply);
    } else if (kvs_slice_eq_str(member_of(call->reply, "when_full"), "evict")) {
        step_repeat(c, "the table evicts items: keep locks in one with when_full=refuse");
    } else {
        step_begin(c, STEP_TAKE, 0);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static void arg_add(struct kvs_contender *c, const char *name, struct kvs_slice value)
{
    c->args[c->call.arg_count++] = (struct kvs_call_arg){name, value};
}

static void write_prepare(struct kvs_contender *c)
{
    struct kvs_buf *b = &c->body;

    kvs_buf_append_str(b, "[{");
    kvs_json_text(b, "key", c->conf.key);
    if (c->step != STEP_RELEASE) {
        kvs_buf_printf(b, ",\"ttl\":\"%" PRIu64 "ms\"", c->conf.ttl_ms);
    }
    if (c->step == STEP_TAKE) {
        kvs_buf_append_str(b, ",\"op\":\"put\",\"if_absent\":true,\"value\":");
        kvs_json_str(b, kvs_slice_str(c->host->node_id));
    } else {
        kvs_json_text(b, "op", c->step == STEP_RELEASE ? "delete" : "touch");
        kvs_json_text(b, "if_version", c->version);
    }
    kvs_buf_append_str(b, "}]");
    c->call.method = "items.batch";
    c->call.content_type = "application/json";
    c->call.body = kvs_buf_slice(b);
    arg_add(c, "acks", kvs_slice_str("all"));
    arg_add(c, "Idempotency-Key",
            kvs_slice((const char *)c->idempotency_key, sizeof c->idempotency_key));
}

static void step_send(void *arg)
{
    struct kvs_contender *c = arg;
    const struct kvs_host *host = c->host;
    int rc;

    c->pause = NULL;
    c->sent_ms = c->sent_ms == UINT64_MAX ? now_ms(c) : c->sent_ms;
    if ((c->step == STEP_RENEW && c->fence[0] == '\0') || now_ms(c) - c->sent_ms > c->conf.ttl_ms) {
        lose(c);
        step_begin(c, STEP_CHECK, 0);
        return;
    }
    kvs_buf_fini(&c->body);
    kvs_buf_init(&c->body, c->host, &lease_memory);
    c->call = (struct kvs_call){.args = c->args, .timeout_ms = c->conf.ttl_ms / 3, .cb = on_reply};
    arg_add(c, "table", kvs_slice_str(c->conf.table));
    if (c->step == STEP_CHECK) {
        c->call.method = "storage.table";
    } else if (c->step == STEP_AWAIT) {
        c->call.method = "items.get";
        c->call.timeout_ms = AWAIT_MAX_MS;
        arg_add(c, "key", kvs_slice_str(c->conf.key));
        arg_add(c, "If-None-Match", kvs_slice_str("*"));
        arg_add(c, "wait", kvs_slice_str(AWAIT));
    } else {
        write_prepare(c);
    }
    c->is_calling = 1;
    rc = c->body.failed ? KVS_ENOMEM : host->call(host->ctx, &c->call, NULL);
    if (rc != 0) {
        on_reply(&c->call, rc);
    }
}

/* ---- start and stop -------------------------------------------------------------------------- */

static void on_start(void *arg)
{
    step_begin(arg, STEP_CHECK, RETRY_MS); /* other plugins may have yet to start */
}

int kvs_lease_start(const struct kvs_host *host, const struct kvs_lease_conf *conf,
                    struct kvs_contender **ret_contender, struct kvs_error *err)
{
    uint64_t ttl_ms = conf->ttl_ms == 0 ? TTL_MS : conf->ttl_ms;
    struct kvs_contender *c;

    if (conf->table == NULL || conf->key == NULL || conf->on_gained == NULL ||
        conf->on_lost == NULL) {
        return kvs_err(err, KVS_EINVAL, "a lease needs a table, a key, on_gained and on_lost");
    }
    if (ttl_ms < TTL_MIN_MS || ttl_ms > TTL_MAX_MS) {
        return kvs_err(err, KVS_EINVAL, "the ttl of a lease must be between 1 second and 1 day");
    }
    c = *ret_contender = kvs_xcalloc(host, &lease_memory, sizeof *c);
    c->host = host;
    c->conf = *conf;
    c->conf.ttl_ms = ttl_ms;
    kvs_buf_init(&c->body, host, &lease_memory);
    host->run_on(host->ctx, 0, on_start, c);
    return 0;
}

static void on_release(void *arg)
{
    struct kvs_contender *c = arg;

    lose(c);
    kvs_timer_end(c->host, &c->pause);
    c->is_leaving = 1;
    c->patience = c->host->timer_start(c->host->ctx, RELEASE_MS, 0, on_left, c);
    if (!c->is_calling || c->step == STEP_AWAIT) {
        leave(c, c->step == STEP_RENEW);
    }
}

void kvs_lease_release(struct kvs_contender *contender, void (*done)(void *arg), void *arg)
{
    contender->on_released = done;
    contender->released_arg = arg;
    contender->host->run_on(contender->host->ctx, 0, on_release, contender);
}

static void on_stop(void *arg)
{
    struct kvs_contender *c = arg;

    lose(c);
    kvs_timer_end(c->host, &c->pause);
    leave(c, 0);
    c->is_stopped = 1;
    if (c->is_calling) {
        c->host->call_cancel(c->host->ctx, &c->call);
    } else {
        contender_free(c);
    }
}

void kvs_lease_stop(struct kvs_contender *take_contender)
{
    if (take_contender != NULL) {
        take_contender->host->run_on(take_contender->host->ctx, 0, on_stop, take_contender);
    }
}
