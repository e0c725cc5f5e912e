/* SPDX-License-Identifier: MIT
 *
 * Publish and subscribe.
 *
 * The leader of one empty table keeps the subscriptions of all servers, in memory only. Each
 * subscriber is a connection, with a queue of finished messages. Its transport polls the queue, and
 * tells how many bytes it has received, so a poll may be lost or repeated. A subscriber that is too
 * slow or silent is forgotten, as all are after a failover. Its next poll learns that, and the
 * transport closes the connection, because messages may have been missed. */
#define XXH_INLINE_ALL
#include <sys/queue.h>
#include <xxhash.h>

#include "commands.h"

#define BUCKETS        16384u
#define QUEUE_SIZE_MAX (32u << 20)
#define MEMORY_MAX     (512u << 20) /* for all queues and subscriptions */

enum kind { CHANNEL, PATTERN, SHARD, KIND_COUNT };

struct topic {
    LIST_ENTRY(topic) in_bucket, in_kind;
    TAILQ_HEAD(, subscription) subscriptions;
    uint64_t count;
    enum kind kind;
    uint32_t matches; /* of a pattern: the channel of the current PUBLISH */
    size_t len;
    char name[];
};

struct subscription {
    TAILQ_ENTRY(subscription) in_topic, in_subscriber;
    struct topic *topic;
    struct subscriber *subscriber;
};

struct subscriber {
    LIST_ENTRY(subscriber) in_bucket;
    TAILQ_ENTRY(subscriber) by_age;
    TAILQ_HEAD(, subscription) subscriptions;
    uint64_t id, heard_ns;
    uint64_t counts[KIND_COUNT];
    uint32_t protocol, is_lost;
    uint64_t received; /* bytes of messages before those in the queue */
    struct kvs_buf queue;
};

struct channels {
    LIST_HEAD(, topic) topics[BUCKETS], kinds[KIND_COUNT];
    LIST_HEAD(, subscriber) subscribers[BUCKETS];
    TAILQ_HEAD(, subscriber) by_age; /* the one that was heard longest ago first */
    struct subscriber *current;      /* that of the frame being executed */
    uint64_t seed, memory;
};

static struct channels *channels_of(struct database *db)
{
    if (db->channels == NULL) {
        db->channels = kvs_xcalloc(db->host, &redis_memory, sizeof *db->channels);
        db->channels->seed = kvs_random_next(&db->random);
        TAILQ_INIT(&db->channels->by_age);
    }
    return db->channels;
}

/* ---- topics and subscriptions ---------------------------------------------------------------- */

static struct kvs_slice name_of(const struct topic *t)
{
    return kvs_slice(t->name, t->len);
}

static size_t bucket_of(const struct channels *all, struct kvs_slice name)
{
    return XXH3_64bits_withSeed(name.ptr, name.len, all->seed) % BUCKETS;
}

static struct topic *topic_find(const struct channels *all, enum kind kind, struct kvs_slice name)
{
    struct topic *t = LIST_FIRST(&all->topics[bucket_of(all, name)]);

    while (t != NULL && (t->kind != kind || !kvs_slice_eq(name_of(t), name))) {
        t = LIST_NEXT(t, in_bucket);
    }
    return t;
}

static struct subscription *subscription_find(const struct topic *t, const struct subscriber *who)
{
    struct subscription *s = t == NULL ? NULL : TAILQ_FIRST(&t->subscriptions);

    while (s != NULL && s->subscriber != who) {
        s = TAILQ_NEXT(s, in_topic);
    }
    return s;
}

/* Returns 0 if there is no memory for it. */
static int subscribe(struct database *db, enum kind kind, struct kvs_slice name)
{
    struct channels *all = db->channels;
    struct topic *t = topic_find(all, kind, name);
    struct subscription *s = subscription_find(t, all->current);

    if (s != NULL || all->memory > MEMORY_MAX) {
        return s != NULL;
    }
    if (t == NULL) {
        t = kvs_calloc(db->host, &redis_memory, sizeof *t + name.len);
        if (t == NULL) {
            return 0;
        }
        t->kind = kind;
        t->len = name.len;
        memcpy(t->name, name.ptr, name.len);
        TAILQ_INIT(&t->subscriptions);
        LIST_INSERT_HEAD(&all->topics[bucket_of(all, name)], t, in_bucket);
        LIST_INSERT_HEAD(&all->kinds[kind], t, in_kind);
    }
    s = kvs_xcalloc(db->host, &redis_memory, sizeof *s);
    s->topic = t;
    s->subscriber = all->current;
    TAILQ_INSERT_TAIL(&t->subscriptions, s, in_topic);
    TAILQ_INSERT_TAIL(&s->subscriber->subscriptions, s, in_subscriber);
    s->subscriber->counts[kind]++;
    t->count++;
    all->memory += sizeof *s + sizeof *t + t->len;
    return 1;
}

static void unsubscribe(struct database *db, struct subscription *s)
{
    struct topic *t = s->topic;

    TAILQ_REMOVE(&t->subscriptions, s, in_topic);
    TAILQ_REMOVE(&s->subscriber->subscriptions, s, in_subscriber);
    s->subscriber->counts[t->kind]--;
    db->channels->memory -= sizeof *s + sizeof *t + t->len;
    kvs_free(db->host, &redis_memory, s, sizeof *s);
    if (--t->count == 0) {
        LIST_REMOVE(t, in_bucket);
        LIST_REMOVE(t, in_kind);
        kvs_free(db->host, &redis_memory, t, sizeof *t + t->len);
    }
}

/* ---- subscribers ----------------------------------------------------------------------------- */

static void queue_drop(struct channels *all, struct subscriber *s, size_t len)
{
    all->memory -= len;
    s->received += len;
    kvs_buf_drop(&s->queue, len);
    if (s->queue.len == 0) {
        kvs_buf_fini(&s->queue);
    }
}

static void subscriber_free(struct database *db, struct subscriber *s)
{
    for (struct subscription *at = TAILQ_FIRST(&s->subscriptions), *next; at != NULL; at = next) {
        next = TAILQ_NEXT(at, in_subscriber);
        unsubscribe(db, at);
    }
    queue_drop(db->channels, s, s->queue.len);
    LIST_REMOVE(s, in_bucket);
    TAILQ_REMOVE(&db->channels->by_age, s, by_age);
    kvs_free(db->host, &redis_memory, s, sizeof *s);
}

/* Forgets the subscribers that were last heard before this time. */
static void forget_silent(struct database *db, uint64_t before_ns)
{
    struct subscriber *next = db->channels == NULL ? NULL : TAILQ_FIRST(&db->channels->by_age);

    for (struct subscriber *s = next; s != NULL && s->heard_ns < before_ns; s = next) {
        next = TAILQ_NEXT(s, by_age);
        subscriber_free(db, s);
    }
}

void channels_upkeep(struct database *db)
{
    uint64_t now_ns = kvs_mono_ns(db->host);

    forget_silent(db, now_ns < SILENCE_NS ? 0 : now_ns - SILENCE_NS);
}

void channels_free(struct database *db)
{
    forget_silent(db, UINT64_MAX);
    kvs_free(db->host, &redis_memory, db->channels, sizeof *db->channels);
}

static struct subscriber *subscriber_find(const struct channels *all, uint64_t id)
{
    struct subscriber *s = LIST_FIRST(&all->subscribers[id % BUCKETS]);

    while (s != NULL && s->id != id) {
        s = LIST_NEXT(s, in_bucket);
    }
    return s;
}

static struct subscriber *subscriber_new(struct database *db, uint64_t id, uint64_t received)
{
    struct subscriber *s = kvs_xcalloc(db->host, &redis_memory, sizeof *s);

    s->id = id;
    s->received = received;
    buf_init(&s->queue, db);
    TAILQ_INIT(&s->subscriptions);
    LIST_INSERT_HEAD(&db->channels->subscribers[id % BUCKETS], s, in_bucket);
    TAILQ_INSERT_TAIL(&db->channels->by_age, s, by_age);
    return s;
}

/* The key for which its poll waits. No item has it. */
static struct kvs_slice wait_key(const struct subscriber *s)
{
    return kvs_slice(&s->id, sizeof s->id);
}

static void tell_lost(struct request *r, struct subscriber *s)
{
    struct kvs_buf nothing;

    if (s != NULL) {
        subscriber_free(r->db, s);
    }
    buf_init(&nothing, r->db);
    note_add(r, NOTE_LOST, &nothing);
}

int subscriber_begin(struct request *r, int may_wait)
{
    struct kvs_reader context = kvs_read_begin(r->context);
    uint64_t id = kvs_read_u64(&context), received;
    struct channels *all = channels_of(r->db);
    struct subscriber *s = subscriber_find(all, id);

    received = kvs_read_u64(&context);
    if (s == NULL && kvs_read_u8(&context) == 0) {
        s = subscriber_new(r->db, id, received);
    }
    if (s == NULL || s->is_lost || received > s->received + s->queue.len) {
        tell_lost(r, s);
        return 0;
    }
    if (received < s->received) {
        return 0; /* a poll that its transport has abandoned */
    }
    queue_drop(all, s, received - s->received);
    kvs_buf_append(r->out.buf, s->queue.ptr, s->queue.len);
    if (may_wait && s->queue.len == 0) {
        r->txn->wait(r->txn, wait_key(s), 0);
    }
    s->protocol = r->out.protocol;
    s->heard_ns = kvs_mono_ns(r->db->host);
    TAILQ_REMOVE(&all->by_age, s, by_age);
    TAILQ_INSERT_TAIL(&all->by_age, s, by_age);
    all->current = s;
    return 1;
}

void subscriber_end(struct request *r)
{
    struct subscriber *s = r->db->channels->current;
    struct kvs_buf note;

    if (s->is_lost) {
        tell_lost(r, s);
        return;
    }
    buf_init(&note, r->db);
    kvs_buf_u64(&note, s->received + s->queue.len);
    for (enum kind kind = CHANNEL; kind < KIND_COUNT; kind++) {
        kvs_buf_u32(&note, (uint32_t)s->counts[kind]);
    }
    note_add(r, NOTE_SUBSCRIBER, &note);
    if (TAILQ_EMPTY(&s->subscriptions)) {
        subscriber_free(r->db, s);
    }
}

void subscriber_leave(struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context);
    struct subscriber *s = subscriber_find(channels_of(r->db), kvs_read_u64(&context));

    if (s != NULL) {
        subscriber_free(r->db, s);
    }
}

/* ---- subscribing ----------------------------------------------------------------------------- */

static enum kind kind_of(const struct call *c)
{
    return call_has(c, OF_PATTERNS) ? PATTERN : call_has(c, OF_SHARDS) ? SHARD : CHANNEL;
}

/* `less` subscriptions are about to end. name.ptr may be NULL. */
static void reply_change(struct call *c, struct kvs_slice name, uint64_t less)
{
    const uint64_t *counts = c->request->db->channels->current->counts;

    reply_head(c->out, AS_PUSH, 3);
    reply_text(c->out, c->command->name);
    if (name.ptr == NULL) {
        reply_null(c->out);
    } else {
        reply_bulk(c->out, name);
    }
    reply_count(c->out,
                (kind_of(c) == SHARD ? counts[SHARD] : counts[CHANNEL] + counts[PATTERN]) - less);
}

void cmd_subscribe(struct call *c)
{
    struct database *db = c->request->db;

    for (uint32_t i = 1; i < c->argc; i++) {
        db->channels->current->is_lost |= !subscribe(db, kind_of(c), c->argv[i]);
        reply_change(c, c->argv[i], 0);
    }
}

static void unsubscribe_all(struct call *c)
{
    struct subscriber *who = c->request->db->channels->current;

    if (who->counts[kind_of(c)] == 0) {
        reply_change(c, kvs_slice(NULL, 0), 0);
    }
    for (struct subscription *s = TAILQ_FIRST(&who->subscriptions), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_subscriber);
        if (s->topic->kind == kind_of(c)) {
            reply_change(c, name_of(s->topic), 1);
            unsubscribe(c->request->db, s);
        }
    }
}

void cmd_unsubscribe(struct call *c)
{
    struct channels *all = c->request->db->channels;

    if (c->argc == 1) {
        unsubscribe_all(c);
    }
    for (uint32_t i = 1; i < c->argc; i++) {
        struct subscription *s =
            subscription_find(topic_find(all, kind_of(c), c->argv[i]), all->current);

        if (s != NULL) {
            unsubscribe(c->request->db, s);
        }
        reply_change(c, c->argv[i], 0);
    }
}

/* ---- publishing ------------------------------------------------------------------------------ */

static void enqueue(struct call *c, const struct topic *t, struct subscriber *s)
{
    static const char *const NAMES[] = {"message", "pmessage", "smessage"};
    struct out o = {.buf = &s->queue, .protocol = s->protocol};
    struct channels *all = c->request->db->channels;
    size_t before = s->queue.len;

    reply_head(&o, AS_PUSH, t->kind == PATTERN ? 4 : 3);
    reply_text(&o, NAMES[t->kind]);
    if (t->kind == PATTERN) {
        reply_bulk(&o, name_of(t));
    }
    reply_bulk(&o, c->argv[1]);
    reply_bulk(&o, c->argv[2]);
    all->memory += s->queue.len - before;
    if (s->queue.failed || s->queue.len > QUEUE_SIZE_MAX || all->memory > MEMORY_MAX) {
        s->is_lost = 1;
        queue_drop(all, s, s->queue.len);
    }
    c->txn->wake(c->txn, wait_key(s));
}

static uint64_t deliver(struct call *c, const struct topic *t)
{
    uint64_t count = 0;

    for (const struct subscription *s = t == NULL ? NULL : TAILQ_FIRST(&t->subscriptions);
         s != NULL; s = TAILQ_NEXT(s, in_topic)) {
        if (!s->subscriber->is_lost) {
            enqueue(c, t, s->subscriber);
            count++;
        }
    }
    return count;
}

void cmd_publish(struct call *c)
{
    struct topic *patterns;
    struct channels *all;
    struct kvs_buf note;
    uint64_t count;

    if (!call_check(c, (c->txn->flags & KVS_TXN_READ_ONLY) != 0 ? KVS_EACCES : 0)) {
        return;
    }
    if (c->request->kind != FRAME_PUBLISH) {
        buf_init(&note, c->request->db);
        reply_command(&(struct out){.buf = &note, .protocol = 2}, c->argv, c->argc);
        c->request->published_size += note.len;
        (void)call_check(c, c->request->published_size > PUBLISHED_SIZE_MAX ? KVS_ENOTSUP : 0);
        note_add(c->request, NOTE_PUBLISH, &note);
        if (c->place == CALL_IN_SCRIPT) {
            reply_int(c->out, 0);
        } else {
            gap_leave(c, 0);
        }
        return;
    }
    all = channels_of(c->request->db);
    patterns = kind_of(c) == CHANNEL ? LIST_FIRST(&all->kinds[PATTERN]) : NULL;
    for (struct topic *t = patterns; t != NULL; t = LIST_NEXT(t, in_kind)) {
        t->matches = (uint32_t)glob_matches(c, name_of(t), c->argv[1]);
    }
    if (call_has_failed(c)) {
        return; /* the time is over, and a message could not be taken back */
    }
    count = deliver(c, topic_find(all, kind_of(c), c->argv[1]));
    for (const struct topic *t = patterns; t != NULL; t = LIST_NEXT(t, in_kind)) {
        count += t->matches ? deliver(c, t) : 0;
    }
    reply_count(c->out, count);
}

/* ---- PUBSUB ---------------------------------------------------------------------------------- */

/* Counts the topics that match the pattern at 2, if there is one, and replies with their names. */
static uint64_t topics_list(struct call *c, enum kind kind, int with_names)
{
    uint64_t count = 0;

    for (const struct topic *t = LIST_FIRST(&channels_of(c->request->db)->kinds[kind]); t != NULL;
         t = LIST_NEXT(t, in_kind)) {
        if (c->argc == 2 || glob_matches(c, c->argv[2], name_of(t))) {
            count++;
            if (with_names) {
                reply_bulk(c->out, name_of(t));
            }
        }
    }
    return count;
}

void cmd_pubsub(struct call *c)
{
    enum kind kind = arg_is(c, 1, "shardchannels") || arg_is(c, 1, "shardnumsub") ? SHARD : CHANNEL;
    size_t at = c->out->buf->len;

    if (c->argc <= 3 && (arg_is(c, 1, "channels") || arg_is(c, 1, "shardchannels"))) {
        reply_head_at(c->out, at, AS_ARRAY, topics_list(c, kind, 1));
    } else if (c->argc == 2 && arg_is(c, 1, "numpat")) {
        reply_count(c->out, topics_list(c, PATTERN, 0));
    } else if (arg_is(c, 1, "numsub") || arg_is(c, 1, "shardnumsub")) {
        reply_array(c->out, 2 * (uint64_t)(c->argc - 2));
        for (uint32_t i = 2; i < c->argc; i++) {
            const struct topic *t = topic_find(channels_of(c->request->db), kind, c->argv[i]);

            reply_bulk(c->out, c->argv[i]);
            reply_count(c->out, t == NULL ? 0 : t->count);
        }
    } else {
        refuse_subcommand(c);
    }
}
