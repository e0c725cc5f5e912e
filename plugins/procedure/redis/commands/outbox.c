/* SPDX-License-Identifier: MIT
 *
 * Takes keyspace notifications from a database to the leader of the channels; see changes.h.
 *
 * No client causes an expiry, so the server itself has to pass them on. While the outbox is not
 * empty, a relay makes two requests in turn:
 *
 *   FRAME_OUTBOX         to its own table. The context is the u64 id of the relay and the u64
 *                        position up to which it has published. The response, which waits for the
 *                        commit, is the next frame, or nothing.
 *   FRAME_NOTIFICATIONS  to the channels. The context is the u32 number of the database, the u64 id
 *                        of its leader, the u64 position of the effects that follow, the u64
 *                        position up to which effects were sent before, the u64 nanoseconds since
 *                        then, the u32 number of the partition, and the u64 server_home of its
 *                        leader, which is 0 if it has all slots.
 *
 * A relay never touches its database, which may be closed at any time. It ends at any
 * failure, and the database starts another. The positions keep them from publishing twice. A new
 * leader of the channels does not know how far the former one has got, so it skips what was sent
 * before, as messages.c does.
 *
 * A partition that is frozen for a split answers no requests. It starts a last relay with the
 * effects in its frame, and keeps hold of that to learn how far it has got. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include "changes.h"
#include "store/topics.h"

#define FETCHED_SIZE  (256u << 10)
#define RELAY_NS      UINT64_C(1000000000) /* a relay that is silent for so long is replaced */
#define REQUEST_MS    30000u
#define DATABASES_MAX 1024u
#define CHANNEL_SIZE  32u /* of the prefix of a channel */

struct tables {
    char own[KVS_TABLE_NAME_SIZE_MAX + 1], channels[KVS_TABLE_NAME_SIZE_MAX + 1];
    char partition[NUMBER_TEXT_SIZE],
        of[NUMBER_TEXT_SIZE]; /* of its own; "" if that has only one */
};

struct outbox {
    struct tables tables;
    uint32_t database, partition;
    struct kvs_buf effects;
    size_t at;                    /* the bytes before this are published */
    uint64_t position;            /* of `at` */
    uint64_t fetched, fetched_ns; /* how far relays have got effects, and when */
    uint64_t relay_id, heard_ns;  /* the id is 0 if there is none */
    struct relay *last;           /* held; or NULL */
};

/* ---- the relay ------------------------------------------------------------------------------- */

struct relay {
    struct kvs_call call; /* must be first */
    struct kvs_call_arg args[4];
    struct kvs_task start;
    const struct kvs_host *host;
    struct tables tables;
    _Atomic uint32_t holds; /* a database may be closed on the main thread */
    uint64_t id, position;  /* a last relay has the id 0 */
    size_t len;             /* of the effects in the frame */
    struct kvs_buf frame;
};

static struct relay *relay_new(const struct database *db, uint32_t holds)
{
    struct relay *relay = kvs_xcalloc(db->host, &redis_memory, sizeof *relay);

    relay->host = db->host;
    relay->tables = db->outbox->tables;
    atomic_init(&relay->holds, holds);
    buf_init(&relay->frame, db);
    return relay;
}

/* Accepts NULL. */
static void relay_release(struct relay *relay)
{
    if (relay != NULL && atomic_fetch_sub_explicit(&relay->holds, 1, memory_order_acq_rel) == 1) {
        kvs_buf_fini(&relay->frame);
        kvs_free(relay->host, &redis_memory, relay, sizeof *relay);
    }
}

static void relay_send(struct relay *relay, const char *method, const char *table,
                       void (*cb)(struct kvs_call *call, int rc))
{
    int has_partitions = table == relay->tables.own && relay->tables.of[0] != '\0';
    const struct kvs_host *host = relay->host;
    struct kvs_error err = {0};

    relay->args[0] = (struct kvs_call_arg){"table", kvs_slice_str(table)};
    relay->args[1] = (struct kvs_call_arg){"procedure", kvs_slice_str("redis")};
    relay->args[2] = (struct kvs_call_arg){"partition", kvs_slice_str(relay->tables.partition)};
    relay->args[3] = (struct kvs_call_arg){"of", kvs_slice_str(relay->tables.of)};
    relay->call = (struct kvs_call){.method = method,
                                    .args = relay->args,
                                    .arg_count = has_partitions ? 4 : 2,
                                    .body = kvs_buf_slice(&relay->frame),
                                    .content_type = "application/octet-stream",
                                    .timeout_ms = REQUEST_MS,
                                    .cb = cb};
    if (relay->frame.failed || host->call(host->ctx, &relay->call, &err) != 0) {
        relay_release(relay);
    }
}

static void relay_fetch(struct relay *relay);

static void on_published(struct kvs_call *call, int rc)
{
    struct relay *relay = (struct relay *)call;

    if (rc == 0 && call->status == 404) { /* without a table there are no subscribers */
        relay->position += relay->len;
    } else if (rc == 0 && call->status == 200 && call->reply.len >= FRAME_TRAILER_SIZE) {
        relay->position += kvs_get_u32(call->reply.ptr + call->reply.len - sizeof(uint32_t));
    } else {
        relay_release(relay);
        return;
    }
    (relay->id != 0 ? relay_fetch : relay_release)(relay);
}

/* `fetched` is what outbox_write has written. */
static void relay_publish(struct relay *relay, struct kvs_slice fetched)
{
    struct kvs_reader r = kvs_read_begin(fetched);
    struct kvs_reader context = kvs_read_begin(kvs_read_sized(&r));

    kvs_buf_clear(&relay->frame);
    frame_head(&relay->frame, FRAME_NOTIFICATIONS, 2, kvs_slice("", 0), context.rest);
    kvs_buf_append(&relay->frame, r.rest.ptr, r.rest.len);
    (void)kvs_read_bytes(&context, sizeof(uint32_t) + sizeof(uint64_t));
    relay->position = kvs_read_u64(&context);
    relay->len = r.rest.len;
    relay_send(relay, "procedures.run", relay->tables.channels, on_published);
}

static void on_fetched(struct kvs_call *call, int rc)
{
    struct relay *relay = (struct relay *)call;

    if (rc != 0 || call->status != 200 || call->reply.len <= FRAME_TRAILER_SIZE) {
        relay_release(relay);
    } else {
        relay_publish(relay, kvs_slice(call->reply.ptr, call->reply.len - FRAME_TRAILER_SIZE));
    }
}

static void relay_fetch(struct relay *relay)
{
    char context[sizeof relay->id + sizeof relay->position];

    kvs_put_u64(context, relay->id);
    kvs_put_u64(context + sizeof relay->id, relay->position);
    kvs_buf_clear(&relay->frame);
    frame_head(&relay->frame, FRAME_OUTBOX, 2, kvs_slice("", 0),
               kvs_slice(context, sizeof context));
    relay_send(relay, "procedures.read", relay->tables.own, on_fetched);
}

static void on_start(struct kvs_task *task)
{
    relay_fetch(KVS_CONTAINER_OF(task, struct relay, start));
}

/* Its ids begin like that of the database, which so knows the relays that it has replaced. */
static void relay_start(struct database *db)
{
    struct relay *relay = relay_new(db, 1);
    struct outbox *box = db->outbox;

    box->relay_id = (db->id & ~(uint64_t)UINT32_MAX) | (uint32_t)kvs_random_next(&db->random) | 1;
    box->heard_ns = kvs_mono_ns(db->host);
    relay->id = box->relay_id;
    relay->start.run = on_start;
    db->host->defer(db->host->ctx, &relay->start);
}

/* ---- the outbox ------------------------------------------------------------------------------ */

void outbox_open(struct database *db, const struct kvs_txn *txn, struct kvs_slice names)
{
    struct kvs_reader r = kvs_read_begin(names);
    struct outbox *box = db->outbox;
    const char *prefix;

    if (box == NULL) {
        box = db->outbox = kvs_xcalloc(db->host, &redis_memory, sizeof *box);
        buf_init(&box->effects, db);
    }
    box->database = kvs_read_u32(&r);
    prefix = r.rest.len == 0 ? "" : r.rest.ptr;
    (void)snprintf(box->tables.own, sizeof box->tables.own, "%.*s%" PRIu32, (int)r.rest.len, prefix,
                   box->database);
    (void)snprintf(box->tables.channels, sizeof box->tables.channels, "%.*schannels",
                   (int)r.rest.len, prefix);
    box->partition = partition_own(txn);
    if (partition_count(txn) > 1) {
        (void)snprintf(box->tables.partition, NUMBER_TEXT_SIZE, "%" PRIu32, box->partition);
        (void)snprintf(box->tables.of, NUMBER_TEXT_SIZE, "%" PRIu32, partition_count(txn));
    }
}

static void outbox_drop(struct outbox *box, size_t len)
{
    box->at += len;
    box->position += len;
    if (box->at == box->effects.len) {
        kvs_buf_fini(&box->effects);
        box->at = 0;
    } else if (box->at > box->effects.len / 2) {
        kvs_buf_drop(&box->effects, box->at);
        box->at = 0;
    }
}

static struct effect gap(void)
{
    return (struct effect){EFFECT_GAP, kvs_slice("", 0), kvs_slice("", 0)};
}

void outbox_lose(struct database *db)
{
    struct outbox *box = db->outbox;

    if (box != NULL) {
        outbox_drop(box, box->effects.len - box->at);
        effect_put(&box->effects, gap());
    }
}

void outbox_add(struct database *db, struct effect e)
{
    struct outbox *box = db->outbox;

    effect_put(&box->effects, e);
    if (box->effects.failed || part_must_yield(db, box->effects.len - box->at)) {
        outbox_lose(db);
    }
    if (box->relay_id == 0) {
        relay_start(db);
    }
}

void outbox_upkeep(struct database *db)
{
    const struct outbox *box = db->outbox;

    if (box != NULL && box->effects.failed) {
        outbox_lose(db);
    }
    if (box != NULL && box->effects.len > 0 &&
        (box->relay_id == 0 || kvs_mono_ns(db->host) - box->heard_ns > RELAY_NS)) {
        relay_start(db);
    }
}

static void outbox_advance(struct outbox *box, uint64_t position)
{
    if (position > box->position && position - box->position <= box->effects.len - box->at) {
        outbox_drop(box, position - box->position);
    }
}

/* Writes the sized context of the next FRAME_NOTIFICATIONS, and its effects. */
static void outbox_write(struct database *db, struct kvs_buf *to)
{
    struct outbox *box = db->outbox;
    struct kvs_slice all = kvs_slice(box->effects.ptr + box->at, box->effects.len - box->at);
    struct kvs_reader rest = kvs_read_begin(all);
    uint64_t now_ns = kvs_mono_ns(db->host);
    struct kvs_buf context;
    struct effect e;
    size_t len = 0;

    while (len < FETCHED_SIZE && effect_next(&rest, &e)) {
        len = all.len - rest.rest.len;
    }
    buf_init(&context, db);
    kvs_buf_u32(&context, box->database);
    kvs_buf_u64(&context, db->id);
    kvs_buf_u64(&context, box->position);
    kvs_buf_u64(&context, box->fetched);
    kvs_buf_u64(&context, now_ns - box->fetched_ns);
    kvs_buf_u32(&context, box->partition);
    kvs_buf_u64(&context, box->tables.of[0] == '\0' ? 0 : server_home(db->host, &db->home));
    buf_nest(to, &context);
    kvs_buf_append(to, all.ptr, len);
    if (box->position + len > box->fetched) {
        box->fetched = box->position + len;
        box->fetched_ns = now_ns;
    }
}

void outbox_fetch(struct request *r)
{
    struct kvs_reader context = kvs_read_begin(r->context);
    uint64_t id = kvs_read_u64(&context), position = kvs_read_u64(&context);
    struct outbox *box = r->db->outbox;
    struct kvs_txn_counts counts;

    if (box == NULL || id >> 32 != r->db->id >> 32) {
        return;
    }
    outbox_advance(box, position);
    box->relay_id = id == box->relay_id && box->effects.len == 0 ? 0 : box->relay_id;
    if (id == box->relay_id) {
        box->heard_ns = kvs_mono_ns(r->db->host);
        r->txn->count(r->txn, &counts); /* so the response waits until all is committed */
        outbox_write(r->db, r->out.buf);
    }
}

int outbox_flush(struct database *db, struct kvs_slice table)
{
    struct outbox *box = db->outbox;
    struct kvs_buf fetched;

    if (box == NULL || !kvs_slice_eq_str(table, box->tables.own)) {
        return 1; /* see is_foreign in notifications.c */
    }
    if (box->last != NULL) {
        if (atomic_load_explicit(&box->last->holds, memory_order_acquire) > 1) {
            return 0;
        }
        outbox_advance(box, box->last->position);
        relay_release(box->last);
        box->last = NULL;
    }
    if (box->effects.failed) {
        outbox_lose(db);
    }
    if (box->effects.len == 0) {
        return !box->effects.failed;
    }
    buf_init(&fetched, db);
    outbox_write(db, &fetched);
    if (!fetched.failed) {
        box->last = relay_new(db, 2);
        relay_publish(box->last, kvs_buf_slice(&fetched));
    }
    kvs_buf_fini(&fetched);
    return 0;
}

/* ---- at the leader of the channels ----------------------------------------------------------- */

struct source {
    uint64_t id, position; /* up to which its effects are published */
};

struct sources {
    struct source *of[DATABASES_MAX]; /* [REDIS_PARTITIONS_MAX], or NULL */
};

#define SOURCES_SIZE (REDIS_PARTITIONS_MAX * sizeof(struct source))

static struct source *source_of(struct database *db, uint32_t database, uint32_t partition)
{
    if (db->sources == NULL) {
        db->sources = kvs_xcalloc(db->host, &redis_memory, sizeof *db->sources);
    }
    if (db->sources->of[database] == NULL) {
        db->sources->of[database] = kvs_xcalloc(db->host, &redis_memory, SOURCES_SIZE);
    }
    return &db->sources->of[database][partition];
}

void outbox_free(struct database *db)
{
    if (db->outbox != NULL) {
        kvs_buf_fini(&db->outbox->effects);
        relay_release(db->outbox->last);
    }
    kvs_free(db->host, &redis_memory, db->outbox, sizeof *db->outbox);
    for (uint32_t i = 0; db->sources != NULL && i < DATABASES_MAX; i++) {
        kvs_free(db->host, &redis_memory, db->sources->of[i], SOURCES_SIZE);
    }
    kvs_free(db->host, &redis_memory, db->sources, sizeof *db->sources);
}

static struct kvs_slice prefix_of(uint32_t kind, uint32_t database, char text[CHANNEL_SIZE])
{
    (void)snprintf(text, CHANNEL_SIZE,
                   "__key%s@%" PRIu32 "__:", kind == EFFECT_KEYSPACE ? "space" : "event", database);
    return kvs_slice_str(text);
}

/* Whether the topic may match a channel with this prefix. */
static int may_match(const struct topic *t, struct kvs_slice prefix)
{
    for (size_t i = 0; i < prefix.len; i++) {
        if (i < t->len && t->kind == TOPIC_PATTERN && strchr("*?[\\", t->name[i]) != NULL) {
            return 1;
        }
        if (i == t->len || t->name[i] != prefix.ptr[i]) {
            return 0;
        }
    }
    return 1;
}

/* Losing a subscriber may free any topic, so they are only marked while the topics are walked. */
void listeners_disconnect(struct database *db, uint32_t database)
{
    char space[CHANNEL_SIZE], event[CHANNEL_SIZE];
    struct kvs_slice prefixes[] = {prefix_of(EFFECT_KEYSPACE, database, space),
                                   prefix_of(EFFECT_KEYEVENT, database, event)};

    for (enum topic_kind kind = TOPIC_CHANNEL; kind <= TOPIC_PATTERN; kind++) {
        for (struct topic *t = topic_first(db, kind); t != NULL; t = TAILQ_NEXT(t, in_kind)) {
            int is_affected = may_match(t, prefixes[0]) || may_match(t, prefixes[1]);

            for (struct subscription *s = TAILQ_FIRST(&t->subscriptions); is_affected && s != NULL;
                 s = TAILQ_NEXT(s, in_topic)) {
                s->subscriber->is_lost = 1;
            }
        }
    }
    subscribers_sweep(db);
}

static void half_publish(struct call *c, uint32_t kind, uint32_t database, struct effect e)
{
    struct kvs_slice name = kind == EFFECT_KEYSPACE ? e.key : e.event;
    char text[CHANNEL_SIZE];
    struct kvs_slice prefix = prefix_of(kind, database, text);
    struct kvs_buf channel;

    buf_init(&channel, c->request->db);
    kvs_buf_append(&channel, prefix.ptr, prefix.len);
    kvs_buf_append(&channel, name.ptr, name.len);
    if (call_check(c, channel.failed ? FAILURE_MEMORY : 0)) {
        (void)message_publish(c, 0, kvs_buf_slice(&channel),
                              kind == EFFECT_KEYSPACE ? e.event : e.key);
    }
    kvs_buf_fini(&channel);
}

/* Returns 0 if the request is canceled. */
static int effect_publish(struct call *c, uint32_t database, struct effect e)
{
    struct request *r = c->request;
    char number[sizeof database];

    for (uint32_t kind = EFFECT_KEYSPACE; kind <= EFFECT_KEYEVENT; kind++) {
        if ((e.kind & kind) != 0) {
            half_publish(c, kind, database, e);
        }
    }
    if (r->unit.failure != FAILURE_NONE || e.kind == EFFECT_GAP) {
        kvs_put_u32(number, database);
        effect_put(&r->effects, (struct effect){EFFECT_DISCONNECT, kvs_slice_str(""),
                                                kvs_slice(number, sizeof number)});
    }
    return r->unit.failure != FAILURE_CANCELED && !r->effects.failed;
}

int outbox_publish(struct request *r, struct kvs_slice *effects)
{
    struct kvs_reader context = kvs_read_begin(r->context), all = kvs_read_begin(*effects);
    uint32_t database = kvs_read_u32(&context);
    uint64_t id = kvs_read_u64(&context), position = kvs_read_u64(&context);
    uint64_t fetched = kvs_read_u64(&context), age_ns = kvs_read_u64(&context);
    uint32_t partition = kvs_read_u32(&context);
    struct call c = call_of_frame(r);
    struct source source;
    struct effect e;

    if (database >= DATABASES_MAX || partition >= REDIS_PARTITIONS_MAX ||
        (r->txn->flags & KVS_TXN_READ_ONLY) != 0 || r->restrictions != NULL ||
        caller_tables(r->txn) != NULL) { /* only a relay sends them */
        return KVS_EINVAL;
    }
    r->home = kvs_read_u64(&context);
    source = *source_of(r->db, database, partition);
    if (source.id != id) {
        /* A successor begins at 0. So this may be a deposed leader, whose effects are late. */
        int is_late = source.id != 0 && position > 0;

        source = (struct source){id, is_late ? position + effects->len : fetched};
        if (source.position > position && (is_late || may_have_missed(r->db, age_ns)) &&
            !effect_publish(&c, database, gap())) {
            return KVS_ECANCELED;
        }
    }
    while (effect_next(&all, &e)) {
        if (position >= source.position && !effect_publish(&c, database, e)) {
            return KVS_ECANCELED;
        }
        position += effects->len - all.rest.len;
        *effects = all.rest;
        if (call_has_failed(&c) || r->delivery_steps > DELIVERY_STEPS_MAX ||
            !r->txn->begin(r->txn)) {
            break;
        }
    }
    source.position = position > source.position ? position : source.position;
    *source_of(r->db, database, partition) = source;
    return 0;
}
