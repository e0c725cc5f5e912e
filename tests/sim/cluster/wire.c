/* SPDX-License-Identifier: MIT
 *
 * The network; see cluster.h. Messages may overtake each other. The sender of a lost message learns
 * of it soon (the connection is closed) or at its timeout (the connection hangs). */
#include "cluster.h"

#define STEP_METHOD "transactions.step"
#include "kvs/transport.h"

/* ---- exchanges ------------------------------------------------------------------------------- */

static int caller_lives(const struct exchange *x)
{
    const struct node *n = &x->world->nodes[x->from];

    return x->from == CLIENT || (n->up && n->life == x->from_life);
}

static void finish(struct exchange *x, int rc)
{
    struct world *w = x->world;

    if (x->over || !caller_lives(x) ||
        (w->has_forked && x->from == CLIENT && !w->nodes[x->to].is_metadata)) {
        return;
    }
    x->over = 1;
    if (w->conf->verbose > 1) {
        world_tell(w, "%s < %s %s: rc %d status %u %.*s",
                   x->from == CLIENT ? "client" : w->nodes[x->from].id, w->nodes[x->to].id,
                   x->method, rc, x->status, x->status >= 400 ? (int)x->reply.len : 0,
                   x->reply.ptr == NULL ? "" : x->reply.ptr);
    }
    world_mix(w, &w->now, sizeof w->now);
    world_mix(w, x->method, strlen(x->method));
    world_mix(w, &x->status, sizeof x->status);
    world_mix(w, x->reply.ptr, x->reply.len);
    x->cb(x, rc);
}

static void on_timeout(void *arg)
{
    finish(arg, KVS_ETIMEDOUT);
}

static void on_reset(void *arg)
{
    finish(arg, KVS_EPEER);
}

static void on_refused(void *arg)
{
    finish(arg, KVS_EUNREACHABLE);
}

static void answer_arrives(void *arg)
{
    finish(arg, 0);
}

/* 0.1 to 1 ms, sometimes much more. */
static uint64_t delay(struct world *w)
{
    return world_random(w, 50) == 0 ? world_random(w, 200 * MS) : MS / 10 + world_random(w, MS);
}

static void carry(struct exchange *x, uint32_t from, uint32_t to, void (*arrive)(void *arg))
{
    struct world *w = x->world;

    w->wire.sent++;
    if (from == to && strcmp(x->method, STEP_METHOD) == 0) { /* lost only when it is forwarded */
        world_after(w, world_random(w, MS / 10), arrive, x);
        return;
    }
    if (w->wire.cut[from][to] == 0 && world_random(w, 1000) >= w->wire.loss) {
        uint64_t ns = delay(w) + w->wire.slow_ms[from][to] * MS;

        world_after(w, ns + regions_way_ns(w, from, to), arrive, x);
        return;
    }
    w->wire.lost++;
    if (world_random(w, 2) == 0 || x->timeout_ms == 0) {
        world_after(w, delay(w), on_reset, x);
    }
}

static char *copy(struct kvs_slice text)
{
    char *to = world_alloc(text.len + 1);

    if (text.len > 0) {
        memcpy(to, text.ptr, text.len);
    }
    return to;
}

static void on_answer(void *arg, const struct kvs_mock_answer *a)
{
    struct exchange *x = arg;

    x->status = a->status;
    x->reply = kvs_slice(copy(a->body), a->body.len);
    x->reply_type = a->content_type == NULL ? NULL : copy(kvs_slice_str(a->content_type));
    for (; x->header_count < a->header_count; x->header_count++) {
        const struct kvs_header *h = &a->headers[x->header_count];

        x->headers[x->header_count] =
            (struct kvs_header){copy(kvs_slice_str(h->name)), copy(kvs_slice_str(h->value))};
    }
    carry(x, x->to, x->from, answer_arrives);
}

static void request_arrives(void *arg)
{
    struct exchange *x = arg;
    struct world *w = x->world;
    struct node *n = &w->nodes[x->to];
    const struct kvs_mock_ask ask = {.method = x->method,
                                     .params = x->params,
                                     .body = x->body,
                                     .content_type = x->type,
                                     .loop = (uint32_t)world_random(w, n->host->loop_count),
                                     .forwarded = x->forwarded,
                                     .cb = on_answer,
                                     .arg = x};

    world_mix(w, &x->to, sizeof x->to);
    world_mix(w, x->body.ptr, x->body.len);
    /* A server that is stopping accepts no new clients, but serves its peers until the end. */
    if (!n->up || (n->stopping && x->from == CLIENT) ||
        kvs_mock_ask_numbered(n->mock, &ask, NULL,
                              x->forward_arg.name == NULL ? NULL : &x->forward_arg) != 0) {
        world_after(w, delay(w), on_refused, x);
    }
}

void wire_send(struct exchange *x)
{
    x->from_life = x->from == CLIENT ? 0 : x->world->nodes[x->from].life;
    if (x->timeout_ms != 0) {
        world_after(x->world, x->timeout_ms * MS, on_timeout, x);
    }
    carry(x, x->from, x->to, request_arrives);
}

void wire_ask(struct world *w, uint32_t node, const char *method, const char *const *params,
              const char *body, const char *type, void (*cb)(struct exchange *x, int rc), void *arg)
{
    struct exchange *x = world_alloc(sizeof *x);

    *x = (struct exchange){.world = w,
                           .from = CLIENT,
                           .to = node,
                           .method = method,
                           .params = params,
                           .body = kvs_slice_str(body),
                           .type = type,
                           .timeout_ms = PATIENCE_MS,
                           .cb = cb,
                           .arg = arg};
    wire_send(x);
}

const char *wire_header(const struct exchange *x, const char *name)
{
    for (uint32_t i = 0; i < x->header_count; i++) {
        if (strcmp(x->headers[i].name, name) == 0) {
            return x->headers[i].value;
        }
    }
    return "";
}

/* ---- as a plugin of kind transport ----------------------------------------------------------- */

struct peer_call {
    struct exchange x; /* must be first */
    struct kvs_call *call;
    uint32_t loop;
    int rc;
};

static void call_answer(struct kvs_task *task)
{
    struct kvs_call *call = KVS_CONTAINER_OF(task, struct kvs_call, task);
    const struct peer_call *p = call->host_data;

    call->status = p->x.status;
    call->reply = p->x.reply;
    call->reply_type = p->x.reply_type;
    call->reply_headers = p->x.headers;
    call->reply_header_count = p->x.header_count;
    call->cb(call, p->rc);
}

static void on_exchange(struct exchange *x, int rc)
{
    struct peer_call *p = (struct peer_call *)x;

    p->rc = rc;
    p->call->host_data = p;
    p->call->task.run = call_answer;
    kvs_post(x->world->nodes[x->from].host, p->loop, &p->call->task);
}

/* The number of a call is not text. */
static void args_take(struct exchange *x, const struct kvs_call *call)
{
    const char **at = world_alloc((2 * call->arg_count + 1) * sizeof *at);

    x->params = at;
    for (uint64_t i = 0; i < call->arg_count; i++) {
        const struct kvs_call_arg *a = &call->args[i];

        if (strcmp(a->name, "kvs-sequence") == 0) {
            x->forward_arg =
                (struct kvs_call_arg){"kvs-sequence", kvs_slice(copy(a->value), a->value.len)};
        } else {
            *at++ = copy(kvs_slice_str(a->name));
            *at++ = copy(a->value);
        }
    }
}

static void call_send(struct node *n, uint32_t to, struct kvs_call *call)
{
    struct world *w = n->world;
    struct peer_call *p = world_alloc(sizeof *p);

    call->host_data = &p->x;
    p->call = call;
    p->loop = n->host->loop_current(n->host->ctx);
    p->x = (struct exchange){.world = w,
                             .from = n->index,
                             .to = to,
                             .method = copy(kvs_slice_str(call->method)),
                             .body = kvs_slice(copy(call->body), call->body.len),
                             .type = copy(kvs_slice_str(call->content_type)),
                             .timeout_ms = call->timeout_ms,
                             .forwarded = (call->flags & KVS_CALL_FORWARDED) != 0,
                             .cb = on_exchange,
                             .next = w->wire.calls};
    args_take(&p->x, call);
    w->wire.calls = &p->x;
    wire_send(&p->x);
}

/* R14 must hold whatever the evidence says. So every storage server answers at its address, and yet
 * every knock is refused at once. That is a fault, too: it ends with the others. */
static void mislead(struct node *n, const struct node *to, struct kvs_call *call)
{
    struct peer_call *p = world_alloc(sizeof *p);
    const struct world *w = n->world;
    int is_there =
        to->up && w->wire.cut[n->index][to->index] + w->wire.cut[to->index][n->index] == 0;
    int rc = (call->flags & KVS_CALL_KNOCK) != 0
                 ? (w->wire.is_truthful && is_there ? 0 : KVS_ENOTFOUND)
             : w->wire.is_truthful && !is_there ? KVS_EUNREACHABLE
                                                : 0;

    p->call = call;
    p->loop = n->host->loop_current(n->host->ctx);
    p->x = (struct exchange){.world = n->world, .from = n->index, .status = 200};
    on_exchange(&p->x, rc);
}

static int wire_call(void *self, struct kvs_call *call, struct kvs_error *err)
{
    struct node *n = self;
    struct world *w = n->world;
    uint32_t to = 0;

    while (to < w->node_count && strcmp(w->nodes[to].address, call->peer) != 0) {
        to++;
    }
    if (to == w->node_count) {
        return kvs_err(err, KVS_ENOTFOUND, "no peer '%s'", call->peer);
    }
    if (!w->nodes[to].is_metadata && strcmp(call->method, "host.version") == 0) {
        mislead(n, &w->nodes[to], call);
    } else {
        call_send(n, to, call);
    }
    return 0;
}

void wire_cancel(struct node *n)
{
    for (struct exchange *x = n->world->wire.calls; x != NULL; x = x->next) {
        if (x->from == n->index && x->from_life == n->life) {
            finish(x, KVS_ECANCELED);
        }
    }
}

/* Only with conf.numbered; in other seeds, calls to a fenced server end with their timeouts. */
static void wire_hang_up(void *self, const char *peer)
{
    const struct node *n = self;
    const struct world *w = n->world;

    for (struct exchange *x = w->conf->numbered ? w->wire.calls : NULL; x != NULL; x = x->next) {
        if (!x->over && x->from == n->index && strcmp(w->nodes[x->to].address, peer) == 0 &&
            ((struct peer_call *)x)->loop == n->host->loop_current(n->host->ctx)) {
            finish(x, KVS_EPEER);
        }
    }
}

static size_t wire_endpoint(void *self, uint32_t i, char *buf, size_t buf_size)
{
    const struct node *n = self;

    return i > 0 ? 0 : (size_t)snprintf(buf, buf_size, "%s", n->address);
}

/* A metadata server calls itself to report its feature level and its clock. Without these calls,
 * the quorum would stay at the rules of level 1. */
static void call_self(void *arg, struct kvs_call *call)
{
    struct node *n = arg;

    call_send(n, n->index, call);
}

/* A child asks its parent within the process if they are on the same server, and so does a write
 * that looks for an earlier attempt. */
static void call_here(void *node, struct kvs_call *call)
{
    struct node *n = node;

    call->status = 0; /* it is answered later */
    call_send(n, n->index, call);
}

/* Other calls cannot be stopped, and end with their results. */
static void call_cancel(void *ctx, struct kvs_call *call)
{
    (void)ctx;
    if ((call->peer == NULL && strcmp(call->method, STEP_METHOD) == 0) ||
        strcmp(call->method, "replica.snapshot") == 0) {
        finish(call->host_data, KVS_ECANCELED);
    }
}

void wire_attach(struct node *n)
{
    static const struct kvs_transport_ops OPS = {
        .size = sizeof OPS, .endpoint = wire_endpoint, .call = wire_call, .hang_up = wire_hang_up};

    kvs_mock_add(n->mock, KVS_KIND_TRANSPORT, "rest", &OPS, n); /* replaces the mock's own */
    kvs_mock_on_call(n->mock, "quorum.endpoints", call_self, n);
    kvs_mock_on_call(n->mock, "quorum.clock", call_self, n);
    kvs_mock_on_call(n->mock, "replica.snapshot", call_here, n);
    kvs_mock_on_call(n->mock, "replica.divide", call_here, n);
    kvs_mock_on_call(n->mock, "answers.find", call_here, n);
    kvs_mock_on_call(n->mock, STEP_METHOD, call_here, n);
    ((struct kvs_host *)(uintptr_t)n->host)->call_cancel = call_cancel;
}
