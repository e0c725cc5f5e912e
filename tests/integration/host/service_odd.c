/* SPDX-License-Identifier: MIT
 *
 * A service that misbehaves on request, for tests of the host: POST /v1/odd/{what}
 *
 *   assert  fails an assertion    segv   raises SIGSEGV
 *   block   blocks the event loop for the milliseconds in the body
 *   log     logs the body         hold   answers when the server drains; with `stubborn` never
 *   ready, unready                a readiness condition, with the body as reason
 *   late, late-timer, late-away   completes the request and then uses it: in the handler, in a
 *                                 timer, on the next loop
 *   wait, wait-away               suspends it for the milliseconds in the body, here or on the
 *                                 next loop, and logs why it was resumed */
#include <signal.h>
#include <time.h>

#include "kvs/service.h"
#include "kvs/support.h"

struct odd_conf {
    const char *token;
    uint64_t lag_ms, lag_ms_max;
    int64_t fixed;
    uint32_t stubborn;
};

struct odd {
    const struct kvs_host *host;
    _Atomic(const struct odd_conf *) conf; /* replaced after SIGHUP */
    struct kvs_request *held;              /* at most one; these tests use one event loop */
};

static const struct kvs_mem_tag odd_memory = {"odd"};

static void odd_block(struct kvs_slice ms_text)
{
    uint64_t ms = 0;
    struct timespec t;

    if (kvs_u64_parse(ms_text, &ms) == 0) {
        t.tv_sec = (time_t)(ms / 1000);
        t.tv_nsec = (long)(ms % 1000) * 1000000;
        (void)nanosleep(&t, NULL);
    }
}

/* ---- the life of a request ------------------------------------------------------------------- */

static const struct kvs_host *host_of(const struct kvs_request *req)
{
    return ((const struct odd *)req->service)->host;
}

static void use_late(void *arg)
{
    struct kvs_request *req = arg;
    const struct kvs_host *host = host_of(req);
    const char *text = kvs_arena_xstrdup(&req->arena, kvs_arg(req, 0));

    req->response.status = 204;
    kvs_complete(host, req);
    odd_block(kvs_slice_str("50")); /* time for another loop to free it, if it could */
    memset(kvs_arena_xcalloc(&req->arena, 10000), 1, 10000);
    KVS_LOG(host, KVS_LOG_WARN, "odd_used", "what=%s status=%u", text, req->response.status);
}

static void on_resume(struct kvs_wait *w, uint32_t why)
{
    static const char *const WHY[] = {"ready", "time", "canceled", "stopping"};
    struct kvs_request *req = *(struct kvs_request **)(w + 1);

    KVS_LOG(host_of(req), KVS_LOG_WARN, "odd_resumed", "what=%.*s why=%s", (int)kvs_arg(req, 0).len,
            kvs_arg(req, 0).ptr, WHY[why]);
    req->response.status = 204;
    kvs_complete(host_of(req), req);
}

static void suspend(struct kvs_request *req)
{
    struct kvs_wait *w = kvs_arena_xcalloc(&req->arena, sizeof *w + sizeof(void *));
    uint64_t ms = KVS_WAIT_FOREVER;

    (void)kvs_u64_parse(req->body, &ms);
    *(struct kvs_request **)(w + 1) = req;
    w->resume = on_resume;
    kvs_suspend(host_of(req), req, w, ms);
    KVS_LOG(host_of(req), KVS_LOG_WARN, "odd_suspended", "ms=%llu", (unsigned long long)ms);
}

static void go_on(struct kvs_task *task)
{
    struct kvs_request *req = KVS_CONTAINER_OF(task, struct kvs_request, task);

    if (kvs_arg(req, 0).ptr[0] == 'w') {
        suspend(req);
    } else {
        use_late(req);
    }
}

static void odd_life(struct kvs_request *req)
{
    const struct kvs_host *host = host_of(req);
    struct kvs_slice what = kvs_arg(req, 0);

    if (kvs_slice_eq_str(what, "late-timer")) {
        (void)host->timer_start(host->ctx, 1, 0, use_late, req);
    } else if (what.len == 4) {
        go_on(&req->task);
    } else {
        req->task.run = go_on;
        kvs_post(host, (req->loop + 1) % host->loop_count, &req->task);
    }
}

/* ---- the method ------------------------------------------------------------------------------ */

static void odd_post(void *self, struct kvs_request *req)
{
    struct odd *odd = self;
    const struct kvs_host *host = odd->host;
    struct kvs_slice what = kvs_arg(req, 0);
    const char *text = kvs_arena_strdup(&req->arena, req->body);

    if (kvs_slice_eq(what, kvs_slice_str("assert"))) {
        KVS_ASSERT(host, req->body.len > 1000000);
    } else if (kvs_slice_eq(what, kvs_slice_str("segv"))) {
        (void)raise(SIGSEGV);
    } else if (kvs_slice_eq(what, kvs_slice_str("block"))) {
        odd_block(req->body);
    } else if (kvs_slice_eq(what, kvs_slice_str("log"))) {
        KVS_LOG(host, KVS_LOG_WARN, "odd_text", "text='%s' lag_ms=%llu", text,
                (unsigned long long)odd->conf->lag_ms);
    } else if (kvs_slice_eq(what, kvs_slice_str("hold"))) {
        odd->held = req;
        return;
    } else if (what.len >= 4 &&
               (memcmp(what.ptr, "late", 4) == 0 || memcmp(what.ptr, "wait", 4) == 0)) {
        odd_life(req);
        return;
    } else {
        host->ready_set(host->ctx, "mood", kvs_slice_eq(what, kvs_slice_str("ready")) ? 1 : 0,
                        text);
    }
    req->response.status = 204;
    host->complete(host->ctx, req);
}

static void odd_release(void *arg)
{
    struct odd *odd = arg;

    if (odd->held != NULL) {
        kvs_problem_code(odd->held, KVS_ECANCELED, "the server stops");
        odd->host->complete(odd->host->ctx, odd->held);
        odd->held = NULL;
    }
}

static void odd_drain(void *self, void (*done)(void *arg), void *arg)
{
    struct odd *odd = self;

    if (!odd->conf->stubborn) {
        odd->host->run_on(odd->host->ctx, 0, odd_release, odd);
        done(arg);
    }
}

static int odd_check(const void *conf, struct kvs_error *err)
{
    const struct odd_conf *c = conf;

    if (c->lag_ms > c->lag_ms_max) {
        return kvs_err(err, KVS_EINVAL, "lag: must not be above lag_max");
    }
    if (c->fixed == 13) {
        return kvs_err(err, KVS_EINVAL, "13 brings bad luck");
    }
    return 0;
}

static int odd_init(const struct kvs_host *host, const void *conf, void **ret_self,
                    struct kvs_error *err)
{
    struct odd *odd = kvs_calloc(host, &odd_memory, sizeof *odd);

    if (odd == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    odd->host = host;
    odd->conf = conf;
    *ret_self = odd;
    return 0;
}

static int odd_reload(void *self, const void *conf, struct kvs_error *err)
{
    struct odd *odd = self;
    const struct odd_conf *c = conf;

    if (c->lag_ms == 666) {
        return kvs_err(err, KVS_EINVAL, "not today");
    }
    odd->conf = c;
    return 0;
}

static void odd_fini(void *self)
{
    struct odd *odd = self;

    kvs_free(odd->host, &odd_memory, odd, sizeof *odd);
}

#define AT(field) offsetof(struct odd_conf, field)

static const struct kvs_opt opts[] = {
    {"token", KVS_OPT_STR, KVS_OPT_SECRET, NULL, 0, 64, AT(token), NULL, "A secret."},
    {"lag", KVS_OPT_DURATION, KVS_OPT_RELOAD, "0ms", 0, 0, AT(lag_ms), NULL, "May change."},
    {"lag_max", KVS_OPT_DURATION, 0, "1h", 0, 0, AT(lag_ms_max), NULL, "Bound of lag."},
    {"fixed", KVS_OPT_INT, 0, "7", 0, 100, AT(fixed), NULL, "Needs a restart."},
    {"stubborn", KVS_OPT_BOOL, 0, "false", 0, 0, AT(stubborn), NULL, "Does not drain."},
    KVS_OPTS_END,
};

static const struct kvs_param params[] = {
    {.name = "what",
     .place = KVS_IN_PATH,
     .type = KVS_PARAM_STR,
     .flags = KVS_PARAM_REQUIRED,
     .help = "What to do."},
};

static const struct kvs_answer answers[] = {{204, 0, NULL, NULL, NULL, "Done."}};

static const struct kvs_method methods[] = {
    {
        .name = "odd.post",
        .verb = KVS_VERB_POST,
        .flags = KVS_METHOD_BODY_OPTIONAL | KVS_METHOD_LONG_POLL,
        .path = "/v1/odd/{what}",
        .params = params,
        .param_count = KVS_ARRAY_COUNT(params),
        .answers = answers,
        .answer_count = KVS_ARRAY_COUNT(answers),
        .body_types = "*",
        .summary = "Misbehave",
        .handler = odd_post,
    },
};

static const struct kvs_service_ops ops = {
    .size = sizeof ops,
    .method_count = KVS_ARRAY_COUNT(methods),
    .methods = methods,
    .drain = odd_drain,
};

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .name = "odd", .version = "1.2.3", .summary = "misbehaves",
           .opts = opts, .conf_size = sizeof(struct odd_conf), .ops = &ops, .check = odd_check,
           .init = odd_init, .fini = odd_fini, .reload = odd_reload);
