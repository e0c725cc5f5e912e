/* SPDX-License-Identifier: MIT
 *
 * Joins the fetches of all loops; see channel.h. */
#include "replica/channel.h"
#include "replica/wire.h"

/* The size of a response for each loop. It is small, because writes wait until the follower has
 * applied all of it. */
#define LOOP_BYTES  (512u << 10)
#define FETCH_BYTES (4u << 20)

static const struct kvs_mem_tag channel_memory = {"storage.channels"};

/* Exists while a fetcher is awaited. */
struct channel {
    struct channel *next;
    uint64_t leader;
    struct fetch_call *ready;
    uint32_t awaited;
};

/* A request on its way. */
struct flight {
    struct kvs_call call; /* must be first */
    struct fetch_call *calls;
    struct kvs_buf body;
    uint64_t loops;  /* a bit for the loop of each call */
    size_t size;     /* of their positions */
    uint32_t wishes; /* of any of them */
};

struct pass {
    struct kvs_task task;
    struct storage *svc;
    uint64_t leader;
};

/* The link to the channel of a leader, or else the end of the list. */
static struct channel **channel_at(struct loop *l, uint64_t leader)
{
    struct channel **at = &l->channels;

    while (*at != NULL && (*at)->leader != leader) {
        at = &(*at)->next;
    }
    return at;
}

/* ---- responses ------------------------------------------------------------------------------- */

static void on_done(struct kvs_task *task)
{
    struct fetch_call *c = KVS_CONTAINER_OF(task, struct fetch_call, task);
    struct kvs_buf copy = c->copy; /* `done` may free the call, or send it again */

    c->done(c);
    kvs_buf_fini(&copy);
}

static void calls_fail(struct fetch_call *c, int rc)
{
    for (struct fetch_call *next; c != NULL; c = next) {
        next = c->next;
        c->rc = rc;
        c->task.run = on_done;
        kvs_post(c->svc->host, c->loop, &c->task);
    }
}

/* Gives each call in `of` a response with the entries of its loop. Returns 0 if the reply is
 * malformed. */
static int reply_divide(const struct storage *s, struct kvs_slice reply,
                        struct fetch_call *const *of)
{
    struct kvs_reader in = kvs_read_begin(reply);

    if ((uint8_t)kvs_read_u32(&in) != FETCH_VERSION) {
        return 0;
    }
    for (uint32_t n = kvs_read_u32(&in); n > 0 && !in.failed; n--) {
        const char *entry = in.rest.ptr;
        struct fetch_call *c;
        struct fetch_entry e;

        fetch_entry_get(&in, &e);
        (void)kvs_read_bytes(&in, e.size);
        c = of[loop_of(s, (uint32_t)(e.stream >> 32), (uint32_t)e.stream)];
        if (c != NULL && !in.failed && !c->copy.failed) {
            kvs_put_u32(c->copy.ptr + 4, kvs_get_u32(c->copy.ptr + 4) + 1);
            kvs_buf_append(&c->copy, entry, FETCH_ENTRY_SIZE + (size_t)e.size);
        }
    }
    return kvs_read_done(&in);
}

/* Copies the reply for the calls of other loops, since it ends with this callback. */
static int reply_copy(const struct flight *f, const struct loop *l)
{
    struct fetch_call *of[STORAGE_LOOP_MAX] = {0};
    struct kvs_reader in = kvs_read_begin(f->call.reply);
    uint32_t head = kvs_read_u32(&in);
    int divides = 0;

    for (struct fetch_call *c = f->calls; c != NULL; c = c->next) {
        if (c->loop != l->index && f->call.status != 200) {
            kvs_buf_append(&c->copy, f->call.reply.ptr, f->call.reply.len);
        } else if (c->loop != l->index) {
            kvs_buf_u32(&c->copy, head);
            kvs_buf_u32(&c->copy, 0);
            of[c->loop] = c;
            divides = 1;
        }
    }
    return !divides || reply_divide(l->svc, f->call.reply, of) ? 0 : KVS_EPEER;
}

static void await(struct loop *l, struct fetch_call *c)
{
    struct channel **at = channel_at(l, c->leader);

    if (*at == NULL) {
        *at = kvs_xcalloc(l->svc->host, &channel_memory, sizeof **at);
        (*at)->leader = c->leader;
    }
    (*at)->awaited++;
    c->is_awaited = 1;
}

static void flight_free(const struct kvs_host *host, struct flight *f)
{
    kvs_buf_fini(&f->body);
    kvs_free(host, &channel_memory, f, sizeof *f);
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct flight *f = (struct flight *)call;
    struct loop *l = &f->calls->svc->loops[0];
    const struct kvs_host *host = l->svc->host;
    struct fetch_call *own = NULL;

    rc = rc != 0 ? rc : reply_copy(f, l);
    for (struct fetch_call *c = f->calls, *next; c != NULL; c = next) {
        next = c->next;
        c->rc = rc == 0 && c->copy.failed ? KVS_ENOMEM : rc;
        c->status = call->status;
        c->reply = c->loop == l->index ? call->reply : kvs_buf_slice(&c->copy);
        c->task.run = on_done;
        if (host->loop_count > 1 && rc == 0 && !l->ending) {
            await(l, c);
        }
        if (c->loop == l->index) {
            own = c;
        } else {
            kvs_post(host, c->loop, &c->task);
        }
    }
    if (own != NULL) {
        on_done(&own->task); /* last, because it may send again */
    }
    flight_free(host, f);
}

/* ---- requests -------------------------------------------------------------------------------- */

static int may_join(const struct flight *f, const struct fetch_call *c)
{
    const struct fetch_call *other = f->calls;

    return other == NULL ||
           ((f->loops >> c->loop & 1) == 0 && f->size > 0 && c->positions.len > 0 &&
            f->size + c->positions.len <= (size_t)FETCH_COUNT_MAX * FETCH_POSITION_SIZE &&
            c->node_epoch == other->node_epoch && c->shrink == other->shrink &&
            ((c->wishes ^ other->wishes) & FETCH_PIPED) == 0 &&
            strcmp(c->endpoint, other->endpoint) == 0);
}

static void body_write(const struct storage *s, struct flight *f, uint32_t wait_ms)
{
    struct marks marks = marks_of(account_limit(&s->account), 0);
    size_t cluster_len = strlen(s->cluster_id), id_len = strlen(s->host->node_id);
    uint64_t bytes = timing_at_most((uint64_t)__builtin_popcountll(f->loops) * LOOP_BYTES,
                                    timing_at_most(FETCH_BYTES, marks.response / FETCH_EXPANSION));
    char head[FETCH_HEAD_SIZE];
    struct kvs_writer w = kvs_write_begin(head, sizeof head);

    bytes /= (f->wishes & FETCH_LANE) != 0 ? LANE_COUNT + 1 : 1;
    kvs_write_u8(&w, FETCH_VERSION);
    kvs_write_u8(&w, (uint8_t)cluster_len);
    kvs_write_u8(&w, (uint8_t)id_len);
    kvs_write_u8(&w, (uint8_t)(1 + f->calls->shrink));
    kvs_write_u32(&w, (uint32_t)(f->size / FETCH_POSITION_SIZE));
    kvs_write_u64(&w, f->calls->node_epoch);
    kvs_write_u32(&w, ((uint32_t)bytes & ~FETCH_FLAGS) | f->wishes |
                          (f->calls->is_idle ? FETCH_IDLE : 0) |
                          (journal_is_full(s) ? FETCH_DISK_FULL : 0));
    kvs_write_u32(&w, wait_ms);
    kvs_buf_init(&f->body, s->host, &channel_memory);
    kvs_buf_append(&f->body, head, sizeof head);
    kvs_buf_append(&f->body, s->cluster_id, cluster_len);
    kvs_buf_append(&f->body, s->host->node_id, id_len);
    for (const struct fetch_call *c = f->calls; c != NULL; c = c->next) {
        kvs_buf_append(&f->body, c->positions.ptr, c->positions.len);
    }
}

/* Sends the first of these calls with all that fit to it. Returns the others. */
static struct fetch_call *flight_send(struct storage *s, struct fetch_call *c)
{
    struct flight *f = kvs_xcalloc(s->host, &channel_memory, sizeof *f);
    struct fetch_call *rest = NULL;
    struct kvs_error err = {0};
    uint32_t wait_ms = c->wait_ms;

    f->call = (struct kvs_call){.peer = c->endpoint,
                                .method = "replica.fetch",
                                .content_type = "application/octet-stream",
                                .cb = on_reply};
    for (struct fetch_call *next; c != NULL; c = next) {
        struct fetch_call **list = may_join(f, c) ? &f->calls : &rest;

        next = c->next;
        c->next = *list;
        *list = c;
        if (list == &f->calls) {
            f->loops |= UINT64_C(1) << c->loop;
            f->size += c->positions.len;
            f->wishes |= c->wishes;
            f->call.timeout_ms = timing_at_least(f->call.timeout_ms, c->timeout_ms);
            wait_ms = (uint32_t)timing_at_most(wait_ms, c->wait_ms);
            atomic_store_explicit(&c->is_sent, 1, memory_order_relaxed);
        }
    }
    body_write(s, f, wait_ms);
    f->call.body = kvs_buf_slice(&f->body);
    if (f->body.failed || s->host->call(s->host->ctx, &f->call, &err) != 0) {
        calls_fail(f->calls, KVS_EUNREACHABLE);
        flight_free(s->host, f);
    }
    return rest;
}

static void calls_send(struct loop *l, struct fetch_call *calls)
{
    while (calls != NULL && !l->ending) {
        calls = flight_send(l->svc, calls);
    }
    calls_fail(calls, KVS_ECANCELED);
}

/* Removes a channel, and sends its calls. */
static void channel_flush(struct loop *l, struct channel **at)
{
    struct channel *channel = *at;

    *at = channel->next;
    calls_send(l, channel->ready);
    kvs_free(l->svc->host, &channel_memory, channel, sizeof *channel);
}

static void on_send(struct kvs_task *task)
{
    struct fetch_call *c = KVS_CONTAINER_OF(task, struct fetch_call, task);
    struct loop *l = &c->svc->loops[0];
    struct channel **at = channel_at(l, c->leader), *channel = *at;
    uint32_t was_awaited = c->is_awaited;

    c->is_awaited = 0;
    c->next = channel == NULL ? NULL : channel->ready;
    if (channel == NULL) {
        calls_send(l, c);
        return;
    }
    channel->ready = c;
    if (was_awaited && --channel->awaited == 0) {
        channel_flush(l, at);
    }
}

void channel_send(struct fetch_call *call)
{
    kvs_buf_init(&call->copy, call->svc->host, &channel_memory);
    atomic_store_explicit(&call->is_sent, 0, memory_order_relaxed);
    run_there(call->svc, 0, &call->task, on_send);
}

static void on_pass(struct kvs_task *task)
{
    struct pass *p = KVS_CONTAINER_OF(task, struct pass, task);
    struct loop *l = &p->svc->loops[0];
    struct channel **at = channel_at(l, p->leader);

    if (*at != NULL && --(*at)->awaited == 0) {
        channel_flush(l, at);
    }
    kvs_free(p->svc->host, &channel_memory, p, sizeof *p);
}

/* If this loop ends, so does loop 0, which then awaits nobody. */
void channel_pass(struct fetch_call *call)
{
    struct storage *s = call->svc;

    if (call->is_awaited && !s->loops[call->loop].ending) {
        struct pass *p = kvs_xcalloc(s->host, &channel_memory, sizeof *p);

        *p = (struct pass){.svc = s, .leader = call->leader};
        run_there(s, 0, &p->task, on_pass);
    }
    call->is_awaited = 0;
}

void channel_end(struct loop *l)
{
    while (l->channels != NULL) {
        channel_flush(l, &l->channels);
    }
}
