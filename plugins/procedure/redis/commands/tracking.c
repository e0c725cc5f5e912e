/* SPDX-License-Identifier: MIT
 *
 * Client tracking; see changes.h. A connection that caches is a subscriber of the keys that it has
 * read, each until its first change, or of prefixes. */
#include "changes.h"
#include "store/topics.h"

#define KEYS_MAX  1000000u    /* as in Redis; beyond it, the oldest are invalidated */
#define PUSH_SIZE (64u << 10) /* then further keys go into another message */

int tracking_is_used(const struct database *db)
{
    return topic_first(db, TOPIC_CACHE) != NULL;
}

void tracking_begin(struct request *r)
{
    struct kvs_reader body = kvs_read_begin(r->tracking);

    r->tracking_flags = kvs_read_u8(&body);
    r->tracker = body.failed ? NULL : member_enter(r);
    if (r->tracker == NULL) {
        return;
    }
    r->tracker->line->tells_changes = 1;
    subscribe(r->db, r->tracker, TOPIC_CACHE, kvs_slice_str(""));
    while (body.rest.len > 0) {
        struct kvs_slice prefix = kvs_read_sized(&body);

        if (!body.failed) {
            subscribe(r->db, r->tracker, TOPIC_PREFIX, prefix);
        }
    }
}

void tracking_read(struct request *r, struct kvs_slice key)
{
    if (r->tracker != NULL && (r->tracking_flags & TRACKS_READS) != 0) {
        subscribe(r->db, r->tracker, TOPIC_KEY, key);
    }
}

/* A count of 0 stands for all keys. A client learns of its own change with the reply, so that it
 * cannot miss it in its next read. */
static void topic_invalidate(struct database *db, const struct topic *t, struct kvs_buf *take_keys,
                             uint64_t count)
{
    struct request *r = db->request;
    const struct subscriber *own = r == NULL ? NULL : r->tracker;
    struct kvs_buf push;
    struct out o = {.buf = &push, .protocol = 3};

    buf_init(&push, db);
    reply_head(&o, AS_PUSH, 2);
    reply_text(&o, "invalidate");
    count == 0 ? reply_null(&o) : reply_array(&o, count);
    kvs_buf_append(&push, take_keys->ptr, take_keys->len);
    push.failed |= take_keys->failed;
    kvs_buf_fini(take_keys);
    if (push.failed) {
        topic_cut(db, t);
    } else {
        (void)topic_tell(db, t, own, EVENT_PUSH, kvs_buf_slice(&push));
    }
    if (own != NULL && (count == 0 || (r->tracking_flags & TRACKS_NO_LOOP) == 0) &&
        subscription_find(t, own) != NULL) {
        note_add(r, NOTE_PUSH, &push);
    }
    kvs_buf_fini(&push);
}

/* With NOLOOP, the client is told nothing, but may have read the key again in the same request. */
static void key_forget(struct database *db, struct topic *t)
{
    const struct request *r = db->request;
    const struct subscriber *kept =
        r != NULL && (r->tracking_flags & TRACKS_NO_LOOP) != 0 ? r->tracker : NULL;
    struct kvs_buf key;

    buf_init(&key, db);
    reply_bulk(&(struct out){.buf = &key}, topic_name(t));
    topic_invalidate(db, t, &key, 1);
    for (struct subscription *s = TAILQ_FIRST(&t->subscriptions), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_topic);
        if (s->subscriber != kept) {
            subscription_free(db, s);
        }
    }
}

/* The keys of one request share a message. */
static void prefix_invalidate(struct database *db, const struct topic *t, struct kvs_reader effects)
{
    struct kvs_slice last = {NULL, 0};
    struct kvs_buf keys;
    uint64_t count = 0;
    struct effect e;

    buf_init(&keys, db);
    while (effect_next(&effects, &e)) {
        if (e.kind == EFFECT_INVALIDATION && t->len <= e.key.len &&
            kvs_slice_eq(topic_name(t), kvs_slice(e.key.ptr, t->len)) &&
            (count == 0 || !kvs_slice_eq(e.key, last))) {
            reply_bulk(&(struct out){.buf = &keys}, e.key);
            last = e.key;
            count++;
        }
        if (count > 0 && (keys.len > PUSH_SIZE || effects.rest.len == 0)) {
            topic_invalidate(db, t, &keys, count);
            count = 0;
        }
    }
}

void tracking_invalidate(struct database *db, struct kvs_reader effects)
{
    struct topic *t;
    struct effect e;

    for (t = topic_first(db, TOPIC_PREFIX); t != NULL; t = TAILQ_NEXT(t, in_kind)) {
        prefix_invalidate(db, t, effects);
    }
    while (effect_next(&effects, &e)) {
        t = e.kind == EFFECT_INVALIDATION ? topic_find(db, TOPIC_KEY, e.key) : NULL;
        if (t != NULL) {
            key_forget(db, t);
        } else if (e.kind == EFFECT_FLUSH && tracking_is_used(db)) {
            struct kvs_buf none;

            buf_init(&none, db);
            topic_invalidate(db, topic_first(db, TOPIC_CACHE), &none, 0);
        }
    }
}

void tracking_end(struct request *r)
{
    struct subscriber *tracker = r->tracker;
    struct database *db = r->db;

    r->tracker = NULL; /* what is invalidated from here on is not its own change */
    /* Keys give way long before a subscription would be lost. */
    while (tracker != NULL && topic_first(db, TOPIC_KEY) != NULL &&
           (db->topics->count > KEYS_MAX || part_must_yield(db, 2 * db->topics->memory))) {
        key_forget(db, topic_first(db, TOPIC_KEY));
    }
    if (tracker != NULL && tracker->is_lost) {
        subscriber_lose(db, tracker);
    }
}

void tracking_lose(struct database *db)
{
    if (db->request != NULL && db->request->tracker != NULL) {
        subscriber_lose(db, db->request->tracker);
        db->request->tracker = NULL;
    }
    if (tracking_is_used(db)) {
        topic_lose(db, topic_first(db, TOPIC_CACHE));
    }
}
