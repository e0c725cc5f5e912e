/* SPDX-License-Identifier: MIT
 *
 * U15: asks the partitions of a table which values of its unique indexes are taken; see
 * transactions.h. */
#include "api/transactions/transactions.h"

/* The highest bits of an id are its rank. */
#define RANK_SHIFT 60u
#define RANK_MAX   15u
/* Each question has a copy of the values, so further partitions are asked only below this size. */
#define SENT_SIZE_MAX (256u << 10)
/* No client waits for a forgotten question, so nothing else limits them while a server hangs. One
 * weighs its size and that of a connection. Above this weight on a loop, a seek waits instead. */
#define FORGOTTEN_SIZE_MAX (1u << 20)
#define CONNECTION_SIZE    (8u << 10)

struct question {
    struct message message; /* must be first */
    LIST_ENTRY(question) link;
    struct seek *seek; /* NULL if that has ended without the answer */
    struct loop *loop; /* only set then */
    size_t size;
};

static uint64_t id_make(const struct kvs_host *host, uint64_t rank)
{
    uint64_t id;

    host->random(host->ctx, &id, sizeof id);
    return rank << RANK_SHIFT | id >> (64 - RANK_SHIFT) | 1;
}

uint64_t attempt_id(const struct kvs_host *host)
{
    return id_make(host, RANK_MAX);
}

uint64_t looker_id(const struct kvs_host *host, uint32_t collision_count)
{
    return id_make(host, collision_count < RANK_MAX ? RANK_MAX - 1 - collision_count : 0);
}

static void seek_trouble(struct seek *seek, enum trouble trouble)
{
    seek->trouble = trouble > seek->trouble ? trouble : seek->trouble;
}

static void seek_error(struct seek *seek, const struct kvs_call *call, int rc)
{
    struct kvs_arena *arena = seek->takings->arena;
    struct kvs_problem_seen seen = {0};

    if (rc == KVS_ECANCELED) {
        seek_trouble(seek, TROUBLE_NEW_LEADER);
        return;
    }
    if (seek->trouble == TROUBLE_ERROR) {
        return;
    }
    if (rc == 0) {
        kvs_problem_read(call->reply, &seen);
    }
    seek->problem =
        (struct kvs_problem){.status = 503, .code = "held", .retryable = 1, .retry_after_ms = 100};
    seek->detail = seen.detail[0] == '\0' ? "a partition has not answered"
                                          : kvs_arena_xstrdup(arena, kvs_slice_str(seen.detail));
    seek_trouble(seek, TROUBLE_ERROR);
}

static void taken_take(struct seek *seek, struct kvs_reader *in)
{
    while (in->rest.len > 0) {
        struct taking *taken = taking_find(seek->takings, kvs_read_sized(in));

        if (taken != NULL) {
            seek->taken_count += taken->state != TAKING_TAKEN;
            taken->state = TAKING_TAKEN;
        }
    }
    if (in->failed) {
        seek_trouble(seek, TROUBLE_STALE);
    }
}

static void seek_continue(struct seek *seek);

/* U16: the other partitions could only wait for rivals, which no longer matter. */
static int is_decided(const struct seek *seek)
{
    return seek->id != 0 && seek->taken_count == seek->takings->count;
}

static void answer_take(struct seek *seek, const struct message *m, int rc)
{
    struct kvs_reader in;
    int reply = reply_open(m, rc, &in);

    if (is_decided(seek)) {
        return;
    }
    if (reply == REPLY_DONE) {
        taken_take(seek, &in);
    } else if (reply < 0) {
        seek_error(seek, &m->call, rc);
    } else {
        seek_trouble(seek, reply == REPLY_NO ? TROUBLE_COLLISION : TROUBLE_STALE);
    }
}

static void questions_try_forget(struct seek *seek)
{
    struct storage *s = seek->svc;
    struct loop *l = &s->loops[s->host->loop_current(s->host->ctx)];
    uint64_t size = seek->sent_bytes + (uint64_t)seek->awaited_count * CONNECTION_SIZE;

    if (l->forgotten_bytes + size > FORGOTTEN_SIZE_MAX) {
        return;
    }
    l->forgotten_bytes += size;
    for (struct question *q = LIST_FIRST(&seek->awaited); q != NULL; q = LIST_NEXT(q, link)) {
        q->seek = NULL;
        q->loop = l;
    }
    LIST_INIT(&seek->awaited);
    seek->awaited_count = 0;
    seek->sent_bytes = 0;
}

static void on_answer(struct message *m, int rc)
{
    struct question *q = (struct question *)m;
    struct seek *seek = q->seek;
    const struct storage *s = seek != NULL ? seek->svc : q->loop->svc;

    if (seek != NULL) {
        answer_take(seek, m, rc);
        LIST_REMOVE(q, link);
        seek->awaited_count--;
        seek->sent_bytes -= q->size;
    } else {
        q->loop->forgotten_bytes -= q->size + CONNECTION_SIZE;
    }
    kvs_free(s->host, &transaction_memory, q, sizeof *q);
    if (seek != NULL) {
        seek_continue(seek);
    }
}

static int may_be_in(const struct table *t, uint32_t partition, const struct taking *one)
{
    struct kvs_slice owner = unique_value_of(one->value).owner;

    return owner.len == 0 || table_partition(t, owner) == partition;
}

static void partition_ask(struct seek *seek, const struct table *t, uint32_t partition)
{
    const struct taking *one = seek->takings->all, *end = one + seek->takings->count;
    struct question *q;

    while (one < end && !may_be_in(t, partition, one)) {
        one++;
    }
    if (one == end) {
        return;
    }
    q = kvs_xcalloc(seek->svc->host, &transaction_memory, sizeof *q);
    q->seek = seek;
    message_begin(seek->svc, &q->message,
                  &(struct step_head){
                      .kind = STEP_SEEK, .to = address_of(t, partition), .attempt = seek->id});
    kvs_buf_u8(&q->message.body, partition == seek->own);
    for (; one < end; one++) {
        if (may_be_in(t, partition, one)) {
            kvs_buf_sized(&q->message.body, one->value);
        }
    }
    q->size = q->message.body.len;
    seek->awaited_count++;
    seek->sent_bytes += q->size;
    LIST_INSERT_HEAD(&seek->awaited, q, link);
    message_send(seek->svc, &q->message, on_answer);
}

/* A question may be answered while it is sent. After a collision, another partition may still know
 * that the value is taken. */
static void seek_continue(struct seek *seek)
{
    const struct map *m = loop_here(seek->svc)->map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, seek->table_id);

    if (seek->is_asking) {
        return;
    }
    if (t == NULL) {
        seek_trouble(seek, TROUBLE_STALE);
    }
    seek->is_asking = 1;
    while (t != NULL && seek->trouble <= TROUBLE_COLLISION && !is_decided(seek) &&
           seek->asked_count < t->partition_count && seek->sent_bytes < SENT_SIZE_MAX) {
        partition_ask(seek, t, seek->asked_count++);
    }
    seek->is_asking = 0;
    if (is_decided(seek)) {
        seek->trouble = seek->trouble == TROUBLE_COLLISION ? TROUBLE_NONE : seek->trouble;
        questions_try_forget(seek);
    }
    if (LIST_EMPTY(&seek->awaited)) {
        seek->done(seek);
    }
}

void seek_begin(struct seek *seek, const struct table *t)
{
    struct takings *k = seek->takings;

    KVS_ASSERT(seek->svc->host, k->sorted_count == k->count);
    for (uint32_t i = 0; i < k->count; i++) {
        k->all[i].state = TAKING_FREE;
    }
    seek->trouble = TROUBLE_NONE;
    seek->table_id = t->id;
    seek->asked_count = 0;
    seek->taken_count = 0;
    seek_continue(seek);
}
