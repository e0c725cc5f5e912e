/* SPDX-License-Identifier: MIT
 *
 * The queues of blocked pops; see waiters.h. */
#include "waiters.h"

#define XXH_INLINE_ALL
#include <sys/queue.h>
#include <xxhash.h>

#include "topics.h"

#define BUCKETS    4096u
#define TURNS_MAX  256u       /* in one queue at a time: each pop walks past those before it */
#define WANTED_MAX UINT32_MAX /* so that sums cannot overflow */

struct queue {
    LIST_ENTRY(queue) in_bucket;
    TAILQ_ENTRY(queue) in_changed;
    TAILQ_HEAD(places, place) places; /* the oldest first; never empty */
    uint64_t wanted;                  /* by all of them */
    uint32_t is_changed;
    uint32_t was_missed; /* the last turn in it */
    enum type type;
    size_t len, group_len;
    char key[]; /* then the group, for a stream */
};

struct place {
    TAILQ_ENTRY(place) in_queue;
    struct queue *queue;
    struct waiter *waiter;
};

struct waiter {
    LIST_ENTRY(waiter) in_bucket;
    TAILQ_ENTRY(waiter) by_age; /* in `waiting` or in `turns` */
    uint64_t id, wanted;
    uint64_t since_ns; /* when it was last heard, or when its turn began */
    uint64_t cause;    /* of its turn; 0: it has none */
    size_t size;
    uint32_t place_count;
    struct place places[];
};

TAILQ_HEAD(waiter_list, waiter);

struct waiters {
    LIST_HEAD(, queue) queues[BUCKETS];
    LIST_HEAD(, waiter) ids[BUCKETS];
    TAILQ_HEAD(, queue) changed;         /* in which somebody may have become next */
    struct waiter_list waiting, turns;   /* both by since_ns */
    uint64_t seed, memory, stream_count; /* of queues */
};

static uint64_t id_new(struct database *db)
{
    return kvs_random_next(&db->random) | UINT64_C(1) << 63;
}

/* The key for which polls wait. No item has it. */
static struct kvs_slice wait_key(const uint64_t *id)
{
    return kvs_slice(id, sizeof *id);
}

void key_await(struct request *r, struct kvs_slice key)
{
    if (r->subscriber != NULL) {
        subscribe(r->db, r->subscriber, TOPIC_WAIT, key);
    } else {
        r->txn->wait(r->txn, key, 0);
    }
}

void members_wake(struct database *db, struct kvs_slice key, int has_news)
{
    const struct topic *t = topic_find(db, TOPIC_WAIT, key);

    if (t == NULL) {
        return;
    }
    (void)topic_tell(db, t, NULL, EVENT_WAKE, kvs_slice(has_news ? "\1" : "\0", 1));
    for (struct subscription *s = TAILQ_FIRST(&t->subscriptions), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, in_topic);
        subscriber_free(db, s->subscriber);
    }
}

static void waiter_wake(struct database *db, struct kvs_txn *txn, const struct waiter *w)
{
    txn->wake(txn, wait_key(&w->id));
    members_wake(db, wait_key(&w->id), 1);
}

/* ---- queues ---------------------------------------------------------------------------------- */

static struct kvs_slice key_of(const struct queue *q)
{
    return kvs_slice(q->key, q->len);
}

static struct kvs_slice group_of(const struct queue *q)
{
    return kvs_slice(q->key + q->len, q->group_len);
}

static size_t bucket_of(const struct waiters *all, struct kvs_slice key)
{
    return XXH3_64bits_withSeed(key.ptr, key.len, all->seed) % BUCKETS;
}

static struct queue *queue_find(const struct waiters *all, struct kvs_slice key, enum type type,
                                struct kvs_slice group)
{
    struct queue *q = LIST_FIRST(&all->queues[bucket_of(all, key)]);

    while (q != NULL && (q->type != type || !kvs_slice_eq(key_of(q), key) ||
                         (type == TYPE_STREAM && !kvs_slice_eq(group_of(q), group)))) {
        q = LIST_NEXT(q, in_bucket);
    }
    return q;
}

static void queue_change(struct waiters *all, struct queue *q)
{
    if (q != NULL && !q->is_changed) {
        q->is_changed = 1;
        TAILQ_INSERT_TAIL(&all->changed, q, in_changed);
    }
}

static void queue_join(struct database *db, struct waiter *w, struct kvs_slice key, enum type type,
                       struct kvs_slice group)
{
    struct waiters *all = db->waiters;
    struct queue *q = queue_find(all, key, type, group);
    struct place *p = &w->places[w->place_count];

    if (q != NULL && TAILQ_LAST(&q->places, places)->waiter == w) {
        return; /* the command names the key twice */
    }
    if (q == NULL) {
        q = kvs_xcalloc(db->host, &redis_memory, sizeof *q + key.len + group.len);
        q->type = type;
        q->len = key.len;
        memcpy(q->key, key.ptr, key.len);
        if (type == TYPE_STREAM) {
            q->group_len = group.len;
            memcpy(q->key + key.len, group.ptr, group.len);
            all->stream_count++;
        }
        TAILQ_INIT(&q->places);
        LIST_INSERT_HEAD(&all->queues[bucket_of(all, key)], q, in_bucket);
        all->memory += sizeof *q + q->len + q->group_len;
    }
    *p = (struct place){.queue = q, .waiter = w};
    TAILQ_INSERT_TAIL(&q->places, p, in_queue);
    q->wanted += w->wanted;
    w->place_count++;
}

static void queue_leave(struct database *db, struct place *p)
{
    struct waiters *all = db->waiters;
    struct queue *q = p->queue;

    TAILQ_REMOVE(&q->places, p, in_queue);
    q->wanted -= p->waiter->wanted;
    queue_change(all, q);
    if (TAILQ_EMPTY(&q->places)) {
        TAILQ_REMOVE(&all->changed, q, in_changed);
        LIST_REMOVE(q, in_bucket);
        all->stream_count -= q->type == TYPE_STREAM;
        all->memory -= sizeof *q + q->len + q->group_len;
        kvs_free(db->host, &redis_memory, q, sizeof *q + q->len + q->group_len);
    }
}

/* Whether a waiter may have its turn beside those further ahead, which want `before`. */
static int is_enough(uint64_t members, uint64_t before, uint64_t wanted)
{
    return before == 0 ? members > 0 : members >= before + wanted;
}

/* ---- waiters --------------------------------------------------------------------------------- */

static struct waiter *waiter_find(const struct waiters *all, uint64_t id)
{
    struct waiter *w = all == NULL ? NULL : LIST_FIRST(&all->ids[id % BUCKETS]);

    while (w != NULL && w->id != id) {
        w = LIST_NEXT(w, in_bucket);
    }
    return w;
}

static struct waiter_list *list_of(struct waiters *all, const struct waiter *w)
{
    return w->cause == 0 ? &all->waiting : &all->turns;
}

/* Begins a turn, or with the cause 0 a time of waiting. */
static void waiter_set(struct database *db, struct kvs_txn *txn, struct waiter *w, uint64_t cause)
{
    if (w->cause != 0) {
        txn->wake(txn, wait_key(&w->cause));
    }
    TAILQ_REMOVE(list_of(db->waiters, w), w, by_age);
    w->cause = cause;
    w->since_ns = kvs_mono_ns(db->host);
    TAILQ_INSERT_TAIL(list_of(db->waiters, w), w, by_age);
}

static void waiter_free(struct database *db, struct waiter *w)
{
    for (uint32_t i = 0; i < w->place_count; i++) {
        queue_leave(db, &w->places[i]);
    }
    LIST_REMOVE(w, in_bucket);
    TAILQ_REMOVE(list_of(db->waiters, w), w, by_age);
    db->waiters->memory -= w->size;
    kvs_free(db->host, &redis_memory, w, w->size);
}

static void waiter_forget(struct database *db, struct kvs_txn *txn, struct waiter *w)
{
    waiter_set(db, txn, w, 0);
    waiter_wake(db, txn, w);
    waiter_free(db, w);
}

static struct waiters *waiters_of(struct database *db)
{
    if (db->waiters == NULL) {
        db->waiters = kvs_xcalloc(db->host, &redis_memory, sizeof *db->waiters);
        db->waiters->seed = id_new(db);
        TAILQ_INIT(&db->waiters->changed);
        TAILQ_INIT(&db->waiters->waiting);
        TAILQ_INIT(&db->waiters->turns);
    }
    return db->waiters;
}

uint64_t waiter_enter(struct call *c, const struct kvs_slice *keys, uint32_t key_count,
                      enum type type, struct kvs_slice group, uint64_t count)
{
    struct database *db = c->request->db;
    struct waiters *all = waiters_of(db);
    struct waiter *w = c->request->waiter;
    size_t size = sizeof *w + key_count * sizeof(struct place);
    char room[LONG_KEY_SIZE];

    if (w != NULL) {
        return w->id;
    }
    w = c->request->waiter = kvs_calloc(db->host, &redis_memory, size);
    if (w == NULL) {
        return (uint64_t)call_check(c, FAILURE_MEMORY);
    }
    w->id = id_new(db);
    w->wanted = count < WANTED_MAX ? count : WANTED_MAX;
    w->size = size;
    all->memory += size;
    LIST_INSERT_HEAD(&all->ids[w->id % BUCKETS], w, in_bucket);
    TAILQ_INSERT_TAIL(&all->waiting, w, by_age);
    for (uint32_t i = 0; i < key_count && call_spend(c, 1); i++) {
        queue_join(db, w, stored_key(c, item_key(c, keys[i]), room), type, group);
        (void)call_check(c, part_must_yield(db, all->memory) ? FAILURE_MEMORY : 0);
    }
    if (call_has_failed(c)) {
        c->request->waiter = NULL;
        waiter_free(db, w);
        return 0;
    }
    return w->id;
}

uint64_t waiter_share(struct call *c, const struct collection *k)
{
    const struct waiters *all = c->request->db->waiters;
    const struct waiter *w = c->request->waiter;
    char room[LONG_KEY_SIZE];
    const struct queue *q =
        all == NULL ? NULL
                    : queue_find(all, stored_key(c, k->key, room), k->type, kvs_slice(NULL, 0));
    uint64_t before = q != NULL && w == NULL ? q->wanted : 0;

    for (const struct place *p = q == NULL || w == NULL ? NULL : TAILQ_FIRST(&q->places);
         p != NULL && p->waiter != w && before < k->count && call_spend(c, 1);
         p = TAILQ_NEXT(p, in_queue)) {
        before += p->waiter->wanted;
    }
    return k->count > before ? k->count - before : 0;
}

void waiter_resume(struct request *r, uint64_t id)
{
    struct waiter *w = r->waiter = waiter_find(r->db->waiters, id);

    for (uint32_t i = 0; w != NULL && i < w->place_count; i++) {
        w->places[i].queue->was_missed = 0;
    }
}

/* ---- turns ----------------------------------------------------------------------------------- */

void waiters_note(struct database *db, struct kvs_slice key, enum type type)
{
    struct waiters *all = db->waiters;

    if (all == NULL || (!TYPES[type].has_pops && all->stream_count == 0)) {
        return;
    }
    for (struct queue *q = LIST_FIRST(&all->queues[bucket_of(all, key)]); q != NULL;
         q = LIST_NEXT(q, in_bucket)) {
        if ((q->type == type || q->type == TYPE_STREAM) && kvs_slice_eq(key_of(q), key)) {
            queue_change(all, q);
        }
    }
}

static uint64_t members_of(struct database *db, struct kvs_txn *txn, const struct queue *q)
{
    struct kvs_txn_item head;
    struct collection k;

    if (!item_peek(txn, key_of(q), &head) || type_of(&head) != q->type) {
        return q->type == TYPE_STREAM ? BACKLOG_GONE : 0;
    }
    if (!head_read(&head, &k)) {
        return 1; /* the pop will report the damage */
    }
    return q->type == TYPE_STREAM ? group_backlog(db, txn, &k, group_of(q),
                                                  q->wanted < TURNS_MAX ? q->wanted : TURNS_MAX)
                                  : k.count;
}

/* Returns whether it has given a turn. */
static int queues_serve(struct database *db, struct kvs_txn *txn, uint64_t cause)
{
    struct waiters *all = db->waiters;
    int has_given = 0;

    for (struct queue *q; (q = TAILQ_FIRST(&all->changed)) != NULL;) {
        uint64_t members = members_of(db, txn, q), before = 0, count = 0;

        TAILQ_REMOVE(&all->changed, q, in_changed);
        q->is_changed = 0;
        for (struct place *p = TAILQ_FIRST(&q->places);
             p != NULL && count++ < TURNS_MAX && is_enough(members, before, p->waiter->wanted);
             p = TAILQ_NEXT(p, in_queue)) {
            before += p->waiter->wanted;
            if (p->waiter->cause == 0) {
                waiter_set(db, txn, p->waiter, cause);
                waiter_wake(db, txn, p->waiter);
                has_given = 1;
            }
        }
    }
    return has_given;
}

uint64_t turns_give(struct request *r)
{
    struct waiter *w = r->waiter;
    uint64_t inherited = w == NULL ? 0 : w->cause, cause;

    if (w != NULL && r->unit.outcome == UNIT_BLOCKED) {
        waiter_set(r->db, r->txn, w, 0);
    } else if (w != NULL) { /* it has its reply, or was given up */
        waiter_forget(r->db, r->txn, w);
    }
    if (r->db->waiters == NULL || TAILQ_EMPTY(&r->db->waiters->changed)) {
        return 0;
    }
    cause = inherited != 0 ? inherited : id_new(r->db);
    /* A waiter must not be held up, for it may be needed for the next turn. */
    return queues_serve(r->db, r->txn, cause) && w == NULL ? cause : 0;
}

/* It also looks at its keys, which a restore or a request over HTTP may have written. */
int waiter_poll(struct request *r, uint64_t id)
{
    struct waiter *w = waiter_find(r->db->waiters, id);

    if (w != NULL && w->cause == 0) {
        waiter_set(r->db, r->txn, w, 0);
        for (uint32_t i = 0; i < w->place_count; i++) {
            queue_change(r->db->waiters, w->places[i].queue);
        }
        (void)queues_serve(r->db, r->txn, id_new(r->db));
    }
    if (w == NULL || w->cause != 0) {
        return 1;
    }
    key_await(r, wait_key(&id));
    return 0;
}

void turns_await(struct request *r, uint64_t cause)
{
    const struct waiter *w = r->db->waiters == NULL ? NULL : TAILQ_FIRST(&r->db->waiters->turns);

    while (w != NULL && w->cause != cause) {
        w = TAILQ_NEXT(w, by_age);
    }
    if (w != NULL) {
        r->txn->wait(r->txn, wait_key(&cause), 0);
    }
}

/* ---- those that do not come back ------------------------------------------------------------- */

static void turn_miss(struct database *db, struct kvs_txn *txn, struct waiter *w)
{
    for (uint32_t i = 0; i < w->place_count; i++) {
        struct queue *q = w->places[i].queue;

        for (struct place *p = TAILQ_FIRST(&q->places), *next; q->was_missed && p != NULL;
             p = next) {
            next = TAILQ_NEXT(p, in_queue);
            if (p->waiter != w) {
                waiter_forget(db, txn, p->waiter);
            }
        }
        q->was_missed = 1;
    }
    waiter_forget(db, txn, w);
}

void waiters_upkeep(struct database *db, struct kvs_txn *txn)
{
    uint64_t now_ns = kvs_mono_ns(db->host), turn_ns = db->redis->conf->turn_timeout_ms * 1000000;
    struct waiter *w;

    if (db->waiters == NULL) {
        return;
    }
    while ((w = TAILQ_FIRST(&db->waiters->turns)) != NULL && now_ns - w->since_ns > turn_ns) {
        turn_miss(db, txn, w);
    }
    while ((w = TAILQ_FIRST(&db->waiters->waiting)) != NULL && now_ns - w->since_ns > SILENCE_NS) {
        if (topic_find(db, TOPIC_WAIT, wait_key(&w->id)) != NULL) {
            waiter_set(db, txn, w, 0); /* its line is still polled */
            now_ns = kvs_mono_ns(db->host);
        } else {
            waiter_forget(db, txn, w);
        }
    }
    (void)queues_serve(db, txn, id_new(db));
}

void waiters_free(struct database *db)
{
    for (uint32_t i = 0; db->waiters != NULL && i < BUCKETS; i++) {
        for (struct waiter *w = LIST_FIRST(&db->waiters->ids[i]), *next; w != NULL; w = next) {
            next = LIST_NEXT(w, in_bucket);
            waiter_free(db, w);
        }
    }
    kvs_free(db->host, &redis_memory, db->waiters, sizeof *db->waiters);
}
