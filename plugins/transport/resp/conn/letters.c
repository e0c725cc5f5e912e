/* SPDX-License-Identifier: MIT
 *
 * Bytes for the connections of another loop; see conn.h. Letters from one loop to another keep
 * their order. */
#include "conn.h"

struct letter {
    struct kvs_task task;
    struct hub *hub;
    struct conn *conn;
    struct kvs_buf bytes;
    void (*deliver)(struct hub *hub, struct conn *conn, struct kvs_slice bytes);
};

static void on_arrival(struct kvs_task *task)
{
    struct letter *l = KVS_CONTAINER_OF(task, struct letter, task);
    struct resp *r = l->hub->resp;

    l->deliver(l->hub, l->conn, l->bytes.failed ? kvs_slice(NULL, 0) : kvs_buf_slice(&l->bytes));
    kvs_buf_fini(&l->bytes);
    kvs_free(r->host, &resp_memory, l, sizeof *l);
    (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
}

void letter_post(struct hub *to, struct conn *conn, struct kvs_slice bytes,
                 void (*deliver)(struct hub *hub, struct conn *conn, struct kvs_slice bytes))
{
    struct letter *l = kvs_xcalloc(to->host, &resp_memory, sizeof *l);

    *l = (struct letter){.task.run = on_arrival, .hub = to, .conn = conn, .deliver = deliver};
    kvs_buf_init(&l->bytes, to->host, &resp_memory);
    kvs_buf_append(&l->bytes, bytes.ptr, bytes.len);
    (void)atomic_fetch_add_explicit(&to->resp->listing_count, 1, memory_order_relaxed);
    kvs_post(to->host, to->loop, &l->task);
}

static void on_release(struct hub *hub, struct conn *c, struct kvs_slice nothing)
{
    (void)hub;
    (void)nothing;
    conn_release(c);
}

void letter_release(struct conn *c)
{
    if (c != NULL) {
        letter_post(c->hub, c, kvs_slice(NULL, 0), on_release);
    }
}
