/* SPDX-License-Identifier: MIT
 *
 * Units that publish; see "Intents" in redis_frame.h. The first part runs on the leader of a
 * database, and the second on that of the channels. */
#include "commands.h"
#include "store/topics.h"

/* If it is not renewed for so long, its server has failed. */
#define INTENT_NS      UINT64_C(6000000000)
#define INTENTS_MAX    (1u << 20)
#define INTENT_BUCKETS 1024u
#define LOOKS_PER_STEP 16u

struct channel {
    uint32_t is_shard, receivers;
    struct kvs_slice name;
};

static int channel_next(struct kvs_reader *r, struct channel *ret)
{
    ret->is_shard = kvs_read_u8(r);
    ret->name = kvs_read_sized(r);
    ret->receivers = kvs_read_u32(r);
    return !r->failed;
}

static void channel_put(struct kvs_buf *b, struct channel channel)
{
    kvs_buf_u8(b, (uint8_t)channel.is_shard);
    kvs_buf_sized(b, channel.name);
    kvs_buf_u32(b, channel.receivers);
}

/* ---- clearances ------------------------------------------------------------------------------ */

void clearance_need(struct request *r)
{
    if (r->unit.need.kind == 0 &&
        (r->clearance.kind == CLEARANCE_NONE || r->clearance.kind == CLEARANCE_REFUSED)) {
        r->unit.need.kind = NOTE_ASK;
    }
}

/* Scripts mostly publish in the order in which they have asked, so the search goes on from the last
 * channel that it has found. */
static int channel_find(struct call *c, struct channel *wanted)
{
    struct clearance *has = &c->request->clearance;
    size_t at = has->found_at, looks = 0;
    struct channel seen;

    do {
        struct kvs_reader r = kvs_read_begin(has->rest);

        (void)kvs_read_bytes(&r, at);
        if (!channel_next(&r, &seen)) {
            return 0;
        }
        if (seen.is_shard == wanted->is_shard && kvs_slice_eq(seen.name, wanted->name)) {
            wanted->receivers = seen.receivers;
            has->found_at = at;
            return 1;
        }
        at = (has->rest.len - r.rest.len) % has->rest.len;
    } while (at != has->found_at && call_spend(c, ++looks % LOOKS_PER_STEP == 0));
    return 0;
}

uint64_t clearance_receivers(struct call *c, int is_shard, struct kvs_slice name)
{
    struct clearance *has = &c->request->clearance;
    struct channel channel = {.is_shard = (uint32_t)is_shard, .name = name};
    struct need *need = &c->request->unit.need;

    if (has->kind == 0 || has->kind == CLEARANCE_REFUSED || need->kind == NOTE_QUESTIONS) {
        return 0;
    }
    channel_put(&need->body, channel);
    if (!channel_find(c, &channel) && has->kind != CLEARANCE_FINAL) {
        need->kind = NOTE_ASK;
    }
    return channel.receivers;
}

/* ---- intents --------------------------------------------------------------------------------- */

struct intent {
    LIST_ENTRY(intent) in_bucket;
    TAILQ_ENTRY(intent) by_age;
    uint64_t id, opened_ns;
};

struct intents {
    LIST_HEAD(, intent) ids[INTENT_BUCKETS];
    TAILQ_HEAD(, intent) by_age;
    uint64_t count;
};

static uint64_t intent_id(const struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context);

    return kvs_read_u64(&context);
}

static struct intent *intent_find(const struct request *r)
{
    const struct intents *all = r->db->intents;
    uint64_t id = intent_id(r);
    struct intent *i = all == NULL ? NULL : LIST_FIRST(&all->ids[id % INTENT_BUCKETS]);

    while (i != NULL && i->id != id) {
        i = LIST_NEXT(i, in_bucket);
    }
    return i;
}

static void intent_free(struct database *db, struct intent *i)
{
    LIST_REMOVE(i, in_bucket);
    TAILQ_REMOVE(&db->intents->by_age, i, by_age);
    db->intents->count--;
    kvs_free(db->host, &redis_memory, i, sizeof *i);
}

static void intent_new(struct database *db, uint64_t id)
{
    struct intent *i = kvs_xcalloc(db->host, &redis_memory, sizeof *i);

    if (db->intents == NULL) {
        db->intents = kvs_xcalloc(db->host, &redis_memory, sizeof *db->intents);
        TAILQ_INIT(&db->intents->by_age);
    }
    i->id = id;
    i->opened_ns = kvs_mono_ns(db->host);
    LIST_INSERT_HEAD(&db->intents->ids[id % INTENT_BUCKETS], i, in_bucket);
    TAILQ_INSERT_TAIL(&db->intents->by_age, i, by_age);
    db->intents->count++;
}

static int may_publish(const struct request *r)
{
    return (r->txn->flags & KVS_TXN_READ_ONLY) == 0;
}

int intent_open(struct request *r, struct kvs_slice channels)
{
    struct call c = call_of_frame(r);
    struct kvs_reader asked = kvs_read_begin(channels);
    struct channel channel;

    if (!may_publish(r)) {
        return KVS_EACCES;
    }
    if (r->db->intents != NULL && r->db->intents->count == INTENTS_MAX) {
        return KVS_ENOMEM;
    }
    while (channel_next(&asked, &channel)) {
        channel.receivers = (uint32_t)receivers_count(&c, channel.is_shard != 0, channel.name);
        channel_put(r->out.buf, channel);
    }
    if (r->unit.failure != 0) {
        return KVS_ETOOBIG;
    }
    if (intent_find(r) == NULL) {
        intent_new(r->db, intent_id(r));
    }
    return 0;
}

void intent_close(struct request *r)
{
    struct intent *i = may_publish(r) ? intent_find(r) : NULL;

    if (i != NULL) {
        intent_free(r->db, i);
    }
}

void intent_renew(struct request *r)
{
    struct intent *i = may_publish(r) ? intent_find(r) : NULL;

    if (i != NULL) {
        intent_free(r->db, i);
        intent_new(r->db, intent_id(r));
    }
}

/* Nobody knows the channels of what was lost. */
static void subscribers_lose(struct database *db, const char *why)
{
    uint64_t count = db->topics == NULL ? 0 : db->topics->count;

    for (enum topic_kind kind = 0; kind < CHANNEL_KIND_COUNT; kind++) {
        for (struct topic *t; (t = topic_first(db, kind)) != NULL;) {
            topic_lose(db, t);
        }
    }
    if (count > 0) {
        KVS_LOG(db->host, KVS_LOG_WARN, "messages_in_doubt",
                "reason='%s' effect='all subscribers are disconnected'", why);
    }
}

void intent_doubt(struct request *r)
{
    if (may_publish(r)) {
        intent_close(r);
        subscribers_lose(r->db, "the outcome of a transaction or script that publishes is unknown");
    }
}

/* Frees the intents that were opened before this time, and returns whether there were any. */
static int intents_expire(struct database *db, uint64_t before_ns)
{
    struct intent *next = db->intents == NULL ? NULL : TAILQ_FIRST(&db->intents->by_age);
    int has_found = 0;

    for (struct intent *i = next; i != NULL && i->opened_ns < before_ns; i = next) {
        next = TAILQ_NEXT(i, by_age);
        intent_free(db, i);
        has_found = 1;
    }
    return has_found;
}

void intents_upkeep(struct database *db)
{
    uint64_t now_ns = kvs_mono_ns(db->host);

    if (intents_expire(db, now_ns < INTENT_NS ? 0 : now_ns - INTENT_NS)) {
        subscribers_lose(db, "a server has not passed on the messages of a transaction or script");
    }
}

void intents_free(struct database *db)
{
    (void)intents_expire(db, UINT64_MAX);
    kvs_free(db->host, &redis_memory, db->intents, sizeof *db->intents);
}
