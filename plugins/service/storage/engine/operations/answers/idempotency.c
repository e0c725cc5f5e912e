/* SPDX-License-Identifier: MIT
 *
 * Remembers responses for a while, so that a client can safely repeat a request whose response was
 * lost. The responses are records of the log, so they are replicated and survive crashes. This file
 * keeps those that have an idempotency key, and passes those that have a number to senders.c. */
#include "operations/operations.h"

static struct kvs_slice answer_key(void *arg, const void *entry)
{
    const struct answer *a = entry;

    (void)arg;
    return kvs_slice(a->data, a->key_len);
}

int answers_init(struct partition *p)
{
    struct kvs_index_conf conf = {.key_of = answer_key, .tag = &storage_other};

    if (p->conf.index->map_new(p->conf.index_self, &conf, &p->answers.by_key) != 0) {
        return KVS_ENOMEM;
    }
    p->items.posting.answers = p->answers.by_key;
    return 0;
}

struct answer *answer_find(struct partition *p, struct kvs_slice key)
{
    return p->conf.index->get(p->answers.by_key, key);
}

int partition_knows_retries(const struct partition *p)
{
    return p->items.posting.answer_bytes > 0 || p->answers.traces != NULL;
}

static uint64_t *account_of(struct partition *p, const struct answer *a)
{
    return a->key_len > 0 ? &p->items.posting.answer_bytes : &p->items.posting.reply_bytes;
}

static uint64_t inherited_size(const struct partition *p, const struct answer *a)
{
    return a->time_ms < p->conf.limits.inherited_before_ms ? answer_size(a) : 0;
}

void answers_recount(struct partition *p)
{
    p->items.posting.inherited_bytes = 0;
    for (const struct answer *a = p->answers.oldest; a != NULL; a = a->newer) {
        p->items.posting.inherited_bytes += inherited_size(p, a);
    }
}

static void unlink_answer(struct partition *p, struct answer *a)
{
    event_answer_leaving(p, a);
    *(a->older != NULL ? &a->older->newer : &p->answers.oldest) = a->newer;
    *(a->newer != NULL ? &a->newer->older : &p->answers.newest) = a->older;
    p->answers.count--;
    p->items.posting.inherited_bytes -= inherited_size(p, a);
}

/* Inserts a response into the list, which is sorted by offset. A response that is restored after a
 * rollback may be older than others in the list. The search goes back from `older`. */
static void link_answer(struct partition *p, struct answer *a, struct answer *older)
{
    while (older != NULL && older->offset > a->offset) {
        older = older->older;
    }
    a->older = older;
    a->newer = older != NULL ? older->newer : p->answers.oldest;
    *(a->older != NULL ? &a->older->newer : &p->answers.oldest) = a;
    *(a->newer != NULL ? &a->newer->older : &p->answers.newest) = a;
    p->answers.count++;
    p->items.posting.inherited_bytes += inherited_size(p, a);
}

void answer_free(struct partition *p, struct answer *a)
{
    *account_of(p, a) -= answer_size(a);
    kvs_free(p->host, &storage_other, a, answer_size(a));
}

/* Frees a response and those that it has replaced. */
static void answers_drop(struct partition *p, struct answer *a)
{
    while (a != NULL) {
        struct answer *replaced = a->replaced;

        answer_free(p, a);
        a = replaced;
    }
}

const struct answer *answer_before(const struct answer *a, uint64_t offset)
{
    while (a != NULL && a->offset >= offset) {
        a = a->replaced;
    }
    return a;
}

void answer_committed(struct partition *p, struct answer *a)
{
    if (a->sender != NULL) {
        reply_committed(p, a);
        return;
    }
    a->is_pending = 0;
    answers_drop(p, a->replaced);
    a->replaced = NULL;
}

void answer_remove(struct partition *p, struct answer *a)
{
    struct answer *replaced = a->replaced;
    void *old;

    if (a->sender != NULL) {
        reply_remove(p, a);
        return;
    }
    if (replaced != NULL) {
        /* Cannot fail: it replaces an existing entry. */
        (void)p->conf.index->put(p->answers.by_key, replaced, &old);
    } else {
        (void)p->conf.index->del(p->answers.by_key, kvs_slice(a->data, a->key_len));
    }
    unlink_answer(p, a);
    answer_free(p, a);
    if (replaced != NULL) {
        link_answer(p, replaced, p->answers.newest);
    }
}

/* Removes old responses, but only those that the pending ring no longer refers to. */
uint32_t partition_forget(struct partition *p, uint64_t before_ms, uint32_t max)
{
    uint32_t n = 0;

    while (n < max && p->answers.oldest != NULL && p->answers.oldest->offset < p->items.purged &&
           (p->answers.count > p->conf.idempotency_count_max ||
            p->answers.oldest->time_ms < before_ms) &&
           trace_leave(p, p->answers.oldest, kvs_now_ms(p->host)) == 0) {
        answer_remove(p, p->answers.oldest);
        n++;
    }
    if (n > 0) {
        items_post(&p->items);
    }
    return n;
}

uint32_t answers_trim(struct partition *p, uint64_t now_ms, uint32_t max)
{
    uint64_t window_ms = p->conf.idempotency_window_ms;
    uint32_t n = partition_forget(p, now_ms > window_ms ? now_ms - window_ms : 0, max);

    n += traces_trim(p, now_ms, max - n);
    return n + senders_trim(p, max - n);
}

struct answer *answer_new(struct partition *p, struct kvs_slice key, struct kvs_slice head,
                          struct kvs_slice rest)
{
    size_t len = key.len + head.len + rest.len;
    struct answer *a = kvs_alloc(p->host, &storage_other, sizeof *a + len);
    struct kvs_writer w;

    if (a == NULL) {
        return NULL;
    }
    memset(a, 0, sizeof *a);
    a->key_len = (uint32_t)key.len;
    a->results_len = (uint32_t)(head.len + rest.len);
    w = kvs_write_begin(a->data, len);
    kvs_write_bytes(&w, key.ptr, key.len);
    kvs_write_bytes(&w, head.ptr, head.len);
    kvs_write_bytes(&w, rest.ptr, rest.len);
    *account_of(p, a) += answer_size(a);
    return a;
}

static int answer_index(struct partition *p, struct answer *a)
{
    void *old = NULL;

    if (p->conf.index->put(p->answers.by_key, a, &old) != 0) {
        return KVS_ENOMEM;
    }
    /* The new response replaces the claim of the same request, or, when the log is replayed over a
     * snapshot, an equal response, whose place it takes. */
    if (old != NULL) {
        unlink_answer(p, old);
        a->replaced = old;
    }
    link_answer(p, a,
                old != NULL && a->replaced->offset == a->offset ? a->replaced->older
                                                                : p->answers.newest);
    return 0;
}

static int answer_add(struct partition *p, const struct record *r, uint64_t offset,
                      struct answer *take_a)
{
    struct answer *a = take_a;

    if (a == NULL) {
        return KVS_ENOMEM;
    }
    a->hash = r->hash;
    a->time_ms = r->time_ms;
    a->offset = offset;
    a->former = r->former;
    a->is_pending = 1;
    if (ring_reserve(&p->items, 1) != 0 || (r->kind == RECORD_ANSWER && answer_index(p, a) != 0)) {
        answer_free(p, a);
        return KVS_ENOMEM;
    }
    if (r->kind == RECORD_REPLY) {
        struct sender *s = sender_hear(p, r->sender, r->floor);

        /* It has only a floor, or the log is replayed over a snapshot that has the response. */
        if (r->number == 0 || reply_find(s, r->number) != NULL) {
            s->offset = offset > s->offset ? offset : s->offset;
            answer_free(p, a);
            a = NULL;
        } else {
            reply_add(p, s, r->number, a);
        }
        s->logged_bytes = sender_needs(s);
    }
    offsets_push(&p->items, (struct pending){NULL, NULL, a});
    return 0;
}

int answer_apply(struct partition *p, const struct record *r, uint64_t offset)
{
    return answer_add(p, r, offset, answer_new(p, r->key, r->answers, kvs_slice(NULL, 0)));
}

int answer_write(struct partition *p, struct batch *b, const struct record *r,
                 struct answer *take_a, uint32_t is_alone)
{
    size_t len = b->buf.len;

    record_put(&b->buf, r);
    if (b->buf.failed && take_a != NULL) {
        answer_free(p, take_a);
        take_a = NULL;
    }
    if (answer_add(p, r, p->items.leo, take_a) != 0) {
        b->buf.failed = 0; /* the buffer still has its contents */
        b->buf.len = len;
        return KVS_ENOMEM;
    }
    b->append.count++;
    b->adds |= is_alone;
    return 0;
}

void answers_free(struct partition *p)
{
    while (p->answers.oldest != NULL) {
        struct answer *next = p->answers.oldest->newer;

        answers_drop(p, p->answers.oldest);
        p->answers.oldest = next;
    }
    if (p->answers.by_key != NULL) {
        p->conf.index->map_free(p->answers.by_key);
    }
    senders_free(p);
    traces_free(p);
}

static int answer_matches(const struct answer *a, const struct write_batch *wb)
{
    if (!a->former) {
        return a->hash == wb->idempotency_hash;
    }
    return wb->former_hash != NULL && a->hash == wb->former_hash(wb->former_arg);
}

int answer_give(const struct answer *a, struct write_batch *wb)
{
    return answer_matches(a, wb) ? results_give(answer_results(a), a->former, wb) : KVS_EREUSED;
}
