/* SPDX-License-Identifier: MIT
 *
 * The hash table of the holders of a partition; see holders.h. */
#include "operations/holders.h"

#include "kvs/hashing.h"

#define BUCKETS_MIN 64u

static const struct kvs_mem_tag holds_memory = {"storage.holds"};

uint64_t hold_of_name(struct kvs_slice name)
{
    return kvs_hash64(name, 0) & ~(uint64_t)HOLD_WRITES;
}

uint64_t hold_of(const struct write_op *op)
{
    char room[NAME_SIZE_MAX];

    return hold_of_name(name_make(op->key, op->partition_key, room)) |
           (op_only_reads(op) ? 0 : HOLD_WRITES);
}

void holds_put(struct kvs_buf *b, const struct write_op *ops, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_u64(b, hold_of(&ops[i]));
    }
}

/* ---- the table ------------------------------------------------------------------------------- */

static struct hold_list *bucket_of(const struct holds *t, uint64_t word)
{
    return &t->buckets[word >> 1 & (t->bucket_count - 1)];
}

/* Without memory, the table stays as it is. */
static void buckets_resize(const struct partition *p, struct holds *t, uint64_t count)
{
    struct hold_list *former = t->buckets;
    struct hold_list *buckets = kvs_alloc(p->host, &holds_memory, count * sizeof *buckets);
    uint64_t former_count = t->bucket_count;

    if (buckets == NULL) {
        return;
    }
    t->buckets = buckets;
    t->bucket_count = count;
    for (uint64_t i = 0; i < count; i++) {
        TAILQ_INIT(&buckets[i]);
    }
    for (uint64_t i = 0; i < former_count; i++) {
        for (struct hold *h = TAILQ_FIRST(&former[i]), *next; h != NULL; h = next) {
            next = TAILQ_NEXT(h, link);
            TAILQ_INSERT_TAIL(bucket_of(t, h->word), h, link);
        }
    }
    kvs_free(p->host, &holds_memory, former, former_count * sizeof *former);
}

static struct holds *holds_get(struct partition *p)
{
    struct holds *t = p->holds != NULL ? p->holds : kvs_calloc(p->host, &holds_memory, sizeof *t);

    if (t == NULL || p->holds != NULL) {
        return t;
    }
    t->number = t->front_number = UINT64_MAX / 2;
    TAILQ_INIT(&t->notes);
    TAILQ_INIT(&t->claims);
    buckets_resize(p, t, BUCKETS_MIN);
    if (t->buckets == NULL) {
        kvs_free(p->host, &holds_memory, t, sizeof *t);
        return NULL;
    }
    p->holds = t;
    return t;
}

void holds_free(struct partition *p)
{
    struct holds *t = p->holds;

    if (t == NULL) {
        return;
    }
    while (!TAILQ_EMPTY(&t->notes)) {
        holder_free(p, TAILQ_FIRST(&t->notes));
    }
    while (!TAILQ_EMPTY(&t->claims)) {
        holder_free(p, TAILQ_FIRST(&t->claims));
    }
    kvs_free(p->host, &holds_memory, t->buckets, t->bucket_count * sizeof *t->buckets);
    kvs_free(p->host, &holds_memory, t, sizeof *t);
    p->holds = NULL;
}

int partition_has_holds(const struct partition *p)
{
    return p->holds != NULL;
}

static struct hold *hold_from(struct hold *h, uint64_t word)
{
    while (h != NULL && (h->word ^ word) > HOLD_WRITES) {
        h = TAILQ_NEXT(h, link);
    }
    return h;
}

struct hold *hold_first(const struct partition *p, uint64_t word)
{
    return p->holds == NULL ? NULL : hold_from(TAILQ_FIRST(bucket_of(p->holds, word)), word);
}

struct hold *hold_next(const struct hold *h)
{
    return hold_from(TAILQ_NEXT(h, link), h->word);
}

/* ---- holders --------------------------------------------------------------------------------- */

static size_t holder_size(size_t count)
{
    return sizeof(struct holder) + count * sizeof(struct hold);
}

static struct holder_list *list_of(struct holds *t, const struct holder *h)
{
    return h->kind <= HOLDER_DECISION ? &t->notes : &t->claims;
}

static void hold_add(struct holds *t, struct hold *hold, struct holder *h, uint64_t word)
{
    hold->holder = h;
    hold->word = word;
    TAILQ_INSERT_TAIL(bucket_of(t, word), hold, link);
    t->hold_count++;
}

struct holder *holder_new(struct partition *p, enum holder_kind kind, uint64_t owner,
                          struct kvs_slice holds)
{
    size_t count = holds.len / sizeof(uint64_t);
    struct holds *t = holds_get(p);
    struct holder *h = t == NULL ? NULL : kvs_calloc(p->host, &holds_memory, holder_size(count));

    if (h == NULL) {
        return NULL;
    }
    h->kind = kind;
    h->count = (uint32_t)count;
    h->owner = owner;
    h->number = ++t->number;
    h->since_ns = kvs_mono_ns(p->host);
    kvs_reserve_anyway(p->host, &h->memory, holder_size(count));
    while (t->hold_count + count > 2 * t->bucket_count) {
        uint64_t before = t->bucket_count;

        buckets_resize(p, t, 4 * before);
        if (t->bucket_count == before) {
            break;
        }
    }
    hold_add(t, &h->name, h, owner);
    for (size_t i = 0; i < count; i++) {
        hold_add(t, &h->holds[i], h, kvs_get_u64(holds.ptr + i * sizeof(uint64_t)));
    }
    TAILQ_INSERT_TAIL(list_of(t, h), h, link);
    t->counts[kind]++;
    return h;
}

void holder_put_first(struct partition *p, struct holder *h)
{
    h->number = --p->holds->front_number;
    for (struct hold *hold = h->holds; hold < h->holds + h->count; hold++) {
        TAILQ_REMOVE(bucket_of(p->holds, hold->word), hold, link);
        TAILQ_INSERT_HEAD(bucket_of(p->holds, hold->word), hold, link);
    }
}

void holder_unlink(struct partition *p, struct holder *h)
{
    struct holds *t = p->holds;

    TAILQ_REMOVE(bucket_of(t, h->name.word), &h->name, link);
    for (uint32_t i = 0; i < h->count; i++) {
        TAILQ_REMOVE(bucket_of(t, h->holds[i].word), &h->holds[i], link);
    }
    TAILQ_REMOVE(list_of(t, h), h, link);
    t->hold_count -= h->count + 1;
    t->counts[h->kind]--;
}

void holder_discard(const struct partition *p, struct holder *h)
{
    if (h->arena != NULL) {
        kvs_arena_fini(h->arena);
        kvs_free(p->host, &storage_other, h->arena, sizeof *h->arena);
    }
    kvs_reserve_anyway(p->host, &h->memory, 0);
    kvs_free(p->host, &holds_memory, h, holder_size(h->count));
}

void holder_free(struct partition *p, struct holder *h)
{
    holder_unlink(p, h);
    holder_discard(p, h);
}

struct holder *holder_find(const struct partition *p, enum holder_kind kind, uint64_t owner)
{
    for (struct hold *h = hold_first(p, owner); h != NULL; h = hold_next(h)) {
        if (h->holder->kind == kind && h->holder->owner == owner) {
            return h->holder;
        }
    }
    return NULL;
}

/* ---- intents --------------------------------------------------------------------------------- */

/* Those of former leaders count, however late this replica has got them. */
int intent_is_before(const struct partition *p, const struct holder *intent, uint64_t horizon)
{
    return intent->since_ns < horizon || item_offset(intent->note) < p->log.epoch_start;
}

const struct holder *intent_at(const struct partition *p, uint64_t word, uint64_t horizon)
{
    for (const struct hold *h = hold_first(p, word); h != NULL; h = hold_next(h)) {
        if (h->holder->kind == HOLDER_INTENT && ((h->word | word) & HOLD_WRITES) != 0 &&
            intent_is_before(p, h->holder, horizon)) {
            return h->holder;
        }
    }
    return NULL;
}

int item_is_held(const struct partition *p, const struct item *it)
{
    return holder_count(p, HOLDER_INTENT) > 0 &&
           intent_at(p, hold_of_name(item_name(it)) | HOLD_WRITES, UINT64_MAX) != NULL;
}

int op_is_held(const struct partition *p, const struct write_op *op, uint64_t horizon)
{
    const struct item *it;

    if (holder_count(p, HOLDER_INTENT) == 0 ||
        intent_at(p, hold_of(op) | HOLD_WRITES, horizon) == NULL) {
        return 0;
    }
    it = newest_version(&p->items, op->key, op->partition_key);
    return intent_at(p, hold_of(op), horizon) != NULL ||
           (it != NULL && item_expired(it, kvs_now_ms(p->host)));
}
