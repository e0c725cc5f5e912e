/* SPDX-License-Identifier: MIT
 *
 * Sends a step to a partition; see transactions.h.
 *
 * A message is a call of transactions.step to this process, which routes it like any request. Each
 * step may arrive late, twice or never. */
#include "api/transactions/transactions.h"

/* A step waits for a commit, as a write does. Usually, another leader ends it much earlier. */
#define STEP_MS (WRITE_WAIT_MS + 1000u)

const struct kvs_mem_tag transaction_memory = {"storage.transactions"};

struct address address_of(const struct table *t, uint32_t partition)
{
    return (struct address){t->first_id, t->id, partition, 0};
}

void message_begin(struct storage *s, struct message *m, const struct step_head *head)
{
    struct kvs_buf *b = &m->body;

    *m = (struct message){.to = head->to, .timeout_ms = STEP_MS};
    kvs_buf_init(b, s->host, &transaction_memory);
    kvs_buf_u8(b, (uint8_t)(head->kind | head->flags));
    kvs_buf_u32(b, head->to.first_id);
    kvs_buf_u32(b, head->to.table_id);
    kvs_buf_u32(b, head->to.partition);
    kvs_buf_u64(b, head->to.naming);
    kvs_buf_u64(b, head->attempt);
    kvs_buf_u64(b, head->reservation);
    kvs_buf_u32(b, head->keep_ms);
}

struct step_head head_take(struct kvs_reader *in)
{
    uint32_t byte = kvs_read_u8(in), kind = byte & ~STEP_FLAGS;
    struct step_head head = {.kind = STEP_ABORT, .flags = byte & STEP_FLAGS};

    head.to.first_id = kvs_read_u32(in);
    head.to.table_id = kvs_read_u32(in);
    head.to.partition = kvs_read_u32(in);
    head.to.naming = kvs_read_u64(in);
    head.attempt = kvs_read_u64(in);
    head.reservation = kvs_read_u64(in);
    head.keep_ms = kvs_read_u32(in);
    if (kind < STEP_RESERVE || kind > STEP_SCAN || head.keep_ms > RESERVED_MS_MAX) {
        kvs_read_fail(in);
    } else {
        head.kind = (enum step_kind)kind;
    }
    return head;
}

/* 0 if the map no longer has the partition. */
static uint32_t leader_epoch_of(const struct map *m, const struct address *to)
{
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, to->table_id);

    return t == NULL ? 0 : t->placements[to->partition].leader_epoch;
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct message *m = (struct message *)call;

    LIST_REMOVE(m, link);
    kvs_buf_fini(&m->body);
    m->answered(m, rc);
}

void message_send(struct storage *s, struct message *m, void (*answered)(struct message *, int))
{
    struct loop *l = &s->loops[s->host->loop_current(s->host->ctx)];
    int rc = m->body.failed ? KVS_ENOMEM : l->upkeep == NULL ? KVS_ESTATE : 0;

    m->answered = answered;
    m->leader_epoch = leader_epoch_of(l->map, &m->to);
    m->call = (struct kvs_call){.method = "transactions.step",
                                .body = kvs_buf_slice(&m->body),
                                .content_type = "application/octet-stream",
                                .timeout_ms = m->timeout_ms,
                                .cb = on_reply};
    kvs_buf_count(&m->body);
    LIST_INSERT_HEAD(&l->messages, m, link);
    rc = rc != 0 ? rc : s->host->call(s->host->ctx, &m->call, NULL);
    if (rc != 0) {
        on_reply(&m->call, rc);
    }
}

struct told {
    struct message message; /* must be first */
    const struct kvs_host *host;
};

static void on_told(struct message *m, int rc)
{
    struct told *told = (struct told *)m;

    (void)rc;
    kvs_free(told->host, &transaction_memory, told, sizeof *told);
}

void message_tell(struct storage *s, const struct step_head *head)
{
    struct told *told = kvs_alloc(s->host, &transaction_memory, sizeof *told);

    if (told != NULL) {
        told->host = s->host;
        message_begin(s, &told->message, head);
        message_send(s, &told->message, on_told);
    }
}

int reply_open(const struct message *m, int rc, struct kvs_reader *ret_in)
{
    uint8_t kind;

    if (rc != 0 || m->call.status != 200) {
        return -1;
    }
    *ret_in = kvs_read_begin(m->call.reply);
    kind = kvs_read_u8(ret_in);
    return ret_in->failed || kind > REPLY_STALE ? -1 : kind;
}

void messages_look(struct loop *l)
{
    const struct kvs_host *host = l->svc->host;
    struct message_list outdated = LIST_HEAD_INITIALIZER(outdated);
    struct message *m, *next;

    for (m = LIST_FIRST(&l->messages); m != NULL; m = next) {
        next = LIST_NEXT(m, link);
        if (!m->is_canceled &&
            (l->upkeep == NULL || leader_epoch_of(l->map, &m->to) != m->leader_epoch)) {
            LIST_REMOVE(m, link);
            LIST_INSERT_HEAD(&outdated, m, link);
        }
    }
    /* A callback may send further messages. */
    while ((m = LIST_FIRST(&outdated)) != NULL) {
        LIST_REMOVE(m, link);
        LIST_INSERT_HEAD(&l->messages, m, link);
        m->is_canceled = 1;
        host->call_cancel(host->ctx, &m->call);
    }
}
