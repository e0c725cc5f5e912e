/* SPDX-License-Identifier: MIT
 *
 * Client tracking; see changes.h. A connection that caches is a subscriber of the keys that it has
 * read, each until its first change, or of prefixes. */
#include "changes.h"
#include "store/topics.h"

#define KEYS_MAX   1000000u /* as in Redis; beyond it, the oldest are invalidated */
#define MEMORY_MAX (TOPICS_MEMORY_MAX / 2)

int tracking_is_used(const struct database *db)
{
    return topic_first(db, TOPIC_KEY) != NULL || topic_first(db, TOPIC_PREFIX) != NULL;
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

/* A client learns of its own change with the reply, so that it cannot miss it in its next read. */
static void topic_invalidate(struct database *db, const struct topic *t, struct kvs_slice key)
{
    struct request *r = db->request;
    const struct subscriber *own = r == NULL ? NULL : r->tracker;
    struct kvs_buf push;
    struct out o = {.buf = &push, .protocol = 3};

    buf_init(&push, db);
    reply_head(&o, AS_PUSH, 2);
    reply_text(&o, "invalidate");
    reply_array(&o, 1);
    reply_bulk(&o, key);
    if (push.failed) {
        topic_cut(db, t);
    } else {
        (void)topic_tell(db, t, own, EVENT_PUSH, kvs_buf_slice(&push));
    }
    if (own != NULL && (r->tracking_flags & TRACKS_NO_LOOP) == 0 &&
        subscription_find(t, own) != NULL) {
        note_add(r, NOTE_PUSH, &push);
    }
    kvs_buf_fini(&push);
}

static void key_forget(struct database *db, struct topic *t)
{
    topic_invalidate(db, t, topic_name(t));
    for (struct subscription *s = TAILQ_FIRST(&t->subscriptions), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_topic);
        subscription_free(db, s);
    }
}

void tracking_invalidate(struct database *db, struct kvs_slice key)
{
    struct topic *t = topic_find(db, TOPIC_KEY, key);

    if (t != NULL) {
        key_forget(db, t);
    }
    for (t = topic_first(db, TOPIC_PREFIX); t != NULL; t = TAILQ_NEXT(t, in_kind)) {
        if (t->len <= key.len && kvs_slice_eq(topic_name(t), kvs_slice(key.ptr, t->len))) {
            topic_invalidate(db, t, key);
        }
    }
}

void tracking_end(struct request *r)
{
    struct subscriber *tracker = r->tracker;
    struct database *db = r->db;

    r->tracker = NULL; /* what is invalidated from here on is not its own change */
    while (tracker != NULL && topic_first(db, TOPIC_KEY) != NULL &&
           (db->topics->count > KEYS_MAX || db->topics->memory > MEMORY_MAX)) {
        key_forget(db, topic_first(db, TOPIC_KEY));
    }
    if (tracker != NULL && tracker->is_lost) {
        subscriber_lose(db, tracker);
    }
}

void tracking_lose(struct database *db)
{
    for (enum topic_kind kind = TOPIC_KEY; kind <= TOPIC_PREFIX; kind++) {
        for (struct topic *t; (t = topic_first(db, kind)) != NULL;) {
            topic_lose(db, t);
        }
    }
}
