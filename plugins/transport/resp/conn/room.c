/* SPDX-License-Identifier: MIT
 *
 * The memory that connections reserve with the host; see conn.h and kvs/budget.h.
 *
 * A command is in memory twice, in the input and in its frame. Both are reserved before more than
 * READ_SIZE of it is read. A connection that finds no room stops reading, so its client waits.
 *
 * The size of a transaction, or of the replies of many partitions, is known only at the end. So
 * connections may each hold a part of what they need. To keep them from blocking each other, one of
 * those that wait has precedence, and may take all the room that is left. */
#include "conn.h"

#define LOOK_MS      10u
#define UNREAD_EXTRA (24u << 20) /* so that one slow reader of the largest item holds up nobody */

static int room_take_first(struct conn *c)
{
    uint64_t none = 0;

    if (!c->room.is_first && c->state != CONN_DEAD) {
        c->room.is_first = atomic_compare_exchange_strong(&c->hub->resp->first_id, &none, c->id);
    }
    return c->room.is_first != 0;
}

void room_leave_first(struct conn *c)
{
    if (c->room.is_first) {
        c->room.is_first = 0;
        (void)atomic_fetch_add(&c->hub->resp->first_count, 1);
        atomic_store(&c->hub->resp->first_id, 0);
    }
}

static uint64_t waited_ms(const struct resp *r, struct patience *p)
{
    uint64_t now_ns = kvs_mono_ns(r->host), first_count = atomic_load(&r->first_count);

    if (p->since_ns == 0 || p->first_count != first_count) {
        *p = (struct patience){now_ns, first_count};
    }
    return (now_ns - p->since_ns) / 1000000;
}

/* Precedence ends when a reply is complete. If it were passed on at once while those replies are
 * unread, they would take all memory one by one, and keep out writes. So the next reply waits until
 * the clients that read nothing have been disconnected. The others may take minutes. */
int room_take_first_for_reply(struct conn *c, struct patience *p)
{
    const struct resp *r = c->hub->resp;
    const struct kvs_budget *budget = c->hub->host->budget;
    uint64_t unread = atomic_load_explicit(&r->unread_bytes, memory_order_relaxed) - c->unread;
    int is_crowded = budget != NULL && unread > UNREAD_EXTRA &&
                     unread - UNREAD_EXTRA > budget->capacity(KVS_FOR_OUTPUT);

    if (!c->room.is_first && is_crowded && waited_ms(r, p) < 2 * (uint64_t)KVS_STALL_MS) {
        return 0;
    }
    return room_take_first(c);
}

int room_is_awaited(const struct resp *r, struct patience *p)
{
    return waited_ms(r, p) < r->conf->retry_timeout_ms;
}

/* What the connection with precedence lacks may belong to those that wait for it, so it gives up
 * before they do. */
static int is_patient(struct conn *c)
{
    const struct resp *r = c->hub->resp;

    return waited_ms(r, &c->room.patience) < r->conf->retry_timeout_ms / (c->room.is_first ? 2 : 1);
}

static void on_look(void *arg)
{
    struct conn *c = arg;

    c->room.look = NULL;
    conn_wake(c);
}

static void starving_end(struct conn *c)
{
    c->room.patience.since_ns = 0;
    kvs_timer_end(c->hub->host, &c->room.look);
}

/* Reserves input without which the connection may be unable to go on. Returns 0 if it waits or is
 * refused. may_shrink: it needs less once its client reads. */
static int room_insist(struct conn *c, uint64_t bytes, int may_shrink)
{
    const struct kvs_host *host = c->hub->host;
    uint32_t lack =
        kvs_reserve(host, &c->room.input, bytes, c->room.is_first ? KVS_RESERVE_FIRST : 0);

    if (lack == KVS_LACK_PASSING && !c->room.is_first && room_take_first(c)) {
        lack = kvs_reserve(host, &c->room.input, bytes, KVS_RESERVE_FIRST);
    }
    if (KVS_LIKELY(lack == KVS_LACK_NONE)) {
        if (bytes == 0) {
            room_leave_first(c);
        }
        starving_end(c);
        return 1;
    }
    if ((lack == KVS_LACK_LASTING && !may_shrink) || !is_patient(c)) {
        c->is_interrupted = 1;
        conn_refuse(c, NO_ROOM_LEFT);
    } else if (c->room.look == NULL) {
        c->room.look = host->timer_start(host->ctx, LOOK_MS, 0, on_look, c);
    }
    return 0;
}

int room_for_command(struct conn *c, size_t queued)
{
    size_t arrived = c->in.len - c->in_at;
    size_t size = queued + (c->scanner.awaited > arrived ? c->scanner.awaited : arrived);

    return room_insist(c, queued + arrived < READ_SIZE ? 0 : 2 * (uint64_t)size, 0);
}

int room_for_more(struct conn *c, size_t queued)
{
    const struct kvs_host *host = c->hub->host;
    uint64_t size = queued + c->in.len - c->in_at;

    /* Many clients read only when they have sent their whole pipeline. Until then, no frame is
     * sent, so the commands are in memory once. */
    if (size >= READ_SIZE && conn_is_congested(c)) {
        if (c->room.transmitted != c->transmitted) {
            c->room.transmitted = c->transmitted;
            starving_end(c);
        }
        return room_insist(c, size + READ_SIZE, 1);
    }
    starving_end(c);
    kvs_reserve_anyway(host, &c->room.input, size < READ_SIZE ? 0 : 2 * size);
    return size < READ_SIZE ||
           (kvs_memory_is_spare(host, KVS_FOR_INPUT, READ_SIZE) && !kvs_memory_is_short(host));
}

int room_is_wasted(struct conn *c, uint64_t now_ms)
{
    struct room *r = &c->room;
    size_t unread = c->lent.rest.len + c->output.len - c->sent;
    int is_sending =
        c->state == CONN_READY && r->input.bytes > 0 && (c->events & KVS_WATCH_READ) != 0;

    if (r->moved != c->received + c->transmitted || (unread <= KVS_STALL_SIZE && !is_sending)) {
        r->moved = c->received + c->transmitted;
        r->moved_ms = now_ms;
    }
    return now_ms >= r->moved_ms + KVS_STALL_MS && kvs_memory_is_short(c->hub->host);
}

void room_end(struct conn *c)
{
    starving_end(c);
    room_leave_first(c);
    kvs_reserve_anyway(c->hub->host, &c->room.input, 0);
}
