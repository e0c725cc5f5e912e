/* SPDX-License-Identifier: MIT
 *
 * CLIENT INFO and CLIENT LIST; see resp_private.h.
 *
 * Only its own loop may look at a connection. So a list is a task that visits each loop in turn,
 * and ends on that of the client. Administrators see all connections; others see those that have
 * their token. */
#include <inttypes.h>

#include "resp_private.h"

#define IDS_MAX 1024u

struct listing {
    struct kvs_task task;
    struct resp *resp;
    struct conn *conn; /* which is held */
    uint32_t home, loop;
    uint32_t sees_all;
    struct kvs_buf authorization, lines;
    int type; /* in TYPES; -1: any */
    uint32_t id_count;
    int64_t ids[IDS_MAX];
};

enum { TYPE_NORMAL, TYPE_PUBSUB };
static const char *const TYPES[] = {"normal", "pubsub", "master", "primary", "replica", "slave"};

static void line_write(const struct conn *c, struct kvs_buf *b)
{
    uint64_t now_ms = kvs_now_ms(c->hub->host);
    int is_blocked = c->blocked.is_on != 0, is_queuing = c->multi.state != MULTI_NONE;

    kvs_buf_printf(b,
                   "id=%" PRIu64 " addr=%s fd=%d name=%.*s age=%" PRIu64 " idle=%" PRIu64
                   " flags=%s%s%s%s db=%u sub=%u psub=%u ssub=%u multi=%" PRId64,
                   c->id, c->peer, c->fd, (int)c->name.len, c->name.len == 0 ? "" : c->name.ptr,
                   (now_ms - c->opened_ms) / 1000, (c->hub->swept_ms - c->heard_ms) / 1000,
                   is_subscribed(c) ? "P" : "", is_queuing ? "x" : "", is_blocked ? "b" : "",
                   is_subscribed(c) || is_queuing || is_blocked ? "" : "N", c->database,
                   c->subscriber.counts[0], c->subscriber.counts[1], c->subscriber.counts[2],
                   is_queuing ? c->multi.count : INT64_C(-1));
    kvs_buf_printf(b,
                   " qbuf=%zu qbuf-free=%zu argv-mem=0 multi-mem=%zu obl=0 oll=0 omem=%zu "
                   "tot-mem=%zu cmd=%s resp=%u\n",
                   c->in.len - c->in_at, c->in.cap - c->in.len, c->multi.queued.len,
                   c->output.len - c->sent, sizeof *c + c->counted,
                   c->last == NULL ? "NULL" : c->last->name, c->out.protocol);
}

static void reply_lines(struct out *o, struct kvs_buf *take_lines)
{
    if (take_lines->failed) {
        reply_error(o, "OOM the server is out of memory");
    } else {
        reply_verbatim(o, kvs_buf_slice(take_lines));
    }
    kvs_buf_fini(take_lines);
}

void client_info(const struct local *l)
{
    struct kvs_buf line;

    kvs_buf_init(&line, l->conn->hub->host, &resp_memory);
    line_write(l->conn, &line);
    reply_lines(l->out, &line);
}

static int is_listed(const struct listing *all, const struct conn *c)
{
    uint32_t i = 0;

    while (i < all->id_count && (uint64_t)all->ids[i] != c->id) {
        i++;
    }
    return (all->id_count == 0 || i < all->id_count) &&
           (all->type < 0 || all->type == (is_subscribed(c) ? TYPE_PUBSUB : TYPE_NORMAL)) &&
           (all->sees_all ||
            kvs_slice_eq(kvs_buf_slice(&all->authorization), kvs_buf_slice(&c->authorization)));
}

static void listing_end(struct listing *all)
{
    struct resp *r = all->resp;
    struct conn *c = all->conn;

    if (c->state == CONN_BUSY) {
        all->lines.failed |= all->authorization.failed;
        reply_lines(&c->out, &all->lines);
        conn_state_set(c, CONN_READY);
        conn_pump(c);
    }
    conn_release(c);
    kvs_buf_fini(&all->lines);
    kvs_buf_fini(&all->authorization);
    kvs_free(r->host, &resp_memory, all, sizeof *all);
    (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
}

static void on_visit(struct kvs_task *task)
{
    struct listing *all = KVS_CONTAINER_OF(task, struct listing, task);

    for (const struct conn *c = LIST_FIRST(&all->resp->hubs[all->loop]->conns); c != NULL;
         c = LIST_NEXT(c, others)) {
        if (is_listed(all, c)) {
            line_write(c, &all->lines);
        }
    }
    if (all->loop == all->home) {
        listing_end(all);
        return;
    }
    all->loop = (all->loop + 1) % all->resp->hub_count;
    kvs_post(all->resp->host, all->loop, task);
}

/* Returns NULL, or the error reply. */
static const char *filter_parse(const struct local *l, struct listing *all)
{
    all->type = -1;
    if (l->argc == 4 && local_is(l, 2, "type")) {
        for (size_t i = 0; i < KVS_ARRAY_COUNT(TYPES); i++) {
            all->type = local_is(l, 3, TYPES[i]) ? (int)i : all->type;
        }
        return all->type < 0 ? "ERR Unknown client type" : NULL;
    }
    if (l->argc > 3 && l->argc - 3 <= IDS_MAX && local_is(l, 2, "id")) {
        for (; all->id_count < l->argc - 3; all->id_count++) {
            if (!integer_parse(l->argv[3 + all->id_count], &all->ids[all->id_count])) {
                return "ERR Invalid client ID";
            }
        }
        return NULL;
    }
    return l->argc == 2 ? NULL : "ERR syntax error";
}

void client_list(const struct local *l)
{
    struct conn *c = l->conn;
    struct resp *r = c->hub->resp;
    struct listing *all = kvs_xcalloc(r->host, &resp_memory, sizeof *all);
    struct identity who;
    const char *refusal = token_refusal(c, &who);

    refusal = refusal != NULL ? refusal : filter_parse(l, all);
    if (refusal != NULL) {
        reply_error(l->out, "%s", refusal);
        kvs_free(r->host, &resp_memory, all, sizeof *all);
        return;
    }
    all->task.run = on_visit;
    all->resp = r;
    all->conn = c;
    all->home = c->hub->loop;
    all->loop = (all->home + 1) % r->hub_count;
    all->sees_all = who.is_admin;
    kvs_buf_init(&all->lines, r->host, &resp_memory);
    kvs_buf_init(&all->authorization, r->host, &resp_memory);
    kvs_buf_append(&all->authorization, c->authorization.ptr, c->authorization.len);
    conn_hold(c);
    conn_state_set(c, CONN_BUSY);
    c->job.kind = JOB_LIST;
    (void)atomic_fetch_add_explicit(&r->listing_count, 1, memory_order_relaxed);
    kvs_post(r->host, all->loop, &all->task);
}
