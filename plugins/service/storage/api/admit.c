/* SPDX-License-Identifier: MIT
 *
 * The entrance for writes, and the queue of those that wait for memory; see api.h.
 *
 * An eviction frees memory only when it is committed, so writers can be faster than a cache. On a
 * server with caches, a write therefore reserves its memory before it begins, or waits in a queue
 * of its loop. So does one for which expired data has to make room.
 *
 * The first write of one queue has the turn: caches shrink until it fits, and no other write may
 * reserve that room. Otherwise smaller writes would keep a large one waiting. If a turn ends in
 * vain, as when replicas are down, no write waits until memory is freed again. */
#include "api/api.h"
#include "features/clean.h"

#define LOOK_MS   5u
#define WOKEN_MAX 256u /* at a time */

static int may_wait(const struct loop *l, uint64_t bytes)
{
    return !l->ending && account_can_free(&l->svc->account, bytes) &&
           !account_stalls(&l->svc->account, kvs_mono_ns(l->svc->host));
}

/* What the first write of this loop has to leave to another one. */
static uint64_t wanted_by_others(const struct loop *l)
{
    return l->waiting.turn_ns != 0 ? 0 : atomic_load(&l->svc->account.wanted);
}

static void turn_take(struct loop *l)
{
    struct storage *s = l->svc;
    uint64_t none = 0;

    if (atomic_compare_exchange_strong(&s->account.wanted, &none, l->waiting.first->needed_bytes)) {
        l->waiting.turn_ns = kvs_mono_ns(s->host);
        caches_review(s);
    }
}

static void turn_end(struct loop *l)
{
    if (l->waiting.turn_ns != 0) {
        l->waiting.turn_ns = 0;
        atomic_store(&l->svc->account.wanted, 0);
    }
}

static int is_first_due(const struct loop *l)
{
    uint64_t bytes = l->waiting.first->needed_bytes;

    return !may_wait(l, bytes) || account_has_room(&l->svc->account, bytes, wanted_by_others(l));
}

void admit_wake(struct loop *l)
{
    struct admissions *q = &l->waiting;

    for (uint32_t n = 0; q->first != NULL && (n < WOKEN_MAX || l->ending) && is_first_due(l); n++) {
        struct ticket *t = q->first;

        q->first = t->next;
        t->is_woken = 1;
        t->task->run(t->task);
        turn_end(l);
    }
    if (q->first == NULL) {
        kvs_timer_end(l->svc->host, &q->timer);
    }
}

static void on_look(void *loop)
{
    struct loop *l = loop;

    if (l->waiting.turn_ns != 0) {
        account_awaited(&l->svc->account, l->waiting.turn_ns, kvs_mono_ns(l->svc->host));
    }
    admit_wake(l);
    if (l->waiting.first != NULL && l->waiting.turn_ns == 0) {
        turn_take(l);
    }
}

static void enqueue(struct loop *l, struct ticket *t)
{
    const struct kvs_host *host = l->svc->host;
    struct admissions *q = &l->waiting;

    if (q->timer == NULL) {
        q->timer = host->timer_start(host->ctx, LOOK_MS, LOOK_MS, on_look, l);
    }
    *(q->first == NULL ? &q->first : &q->last->next) = t;
    q->last = t;
    host->metric_add(host->ctx, l->svc->metrics[METRIC_EVICTION_WAITS], 1);
}

static enum verdict reserve_or_wait(struct storage *s, struct ticket *t, uint64_t size,
                                    struct kvs_task *task)
{
    struct loop *l = &s->loops[s->host->loop_current(s->host->ctx)];
    uint64_t bytes = write_most_bytes(size);

    if (t->is_woken ? account_reserve(&s->account, bytes, 0)
                    : l->waiting.first == NULL &&
                          account_reserve(&s->account, bytes, atomic_load(&s->account.wanted))) {
        t->reserved_bytes = bytes;
        return GRANTED;
    }
    if (!may_wait(l, bytes)) {
        return account_ask(&s->account, FOR_URGENT_WRITE, size);
    }
    *t = (struct ticket){.task = task, .needed_bytes = bytes};
    enqueue(l, t);
    return WAIT;
}

static void expired_look(const struct table *t, struct part *part, void *arg)
{
    (void)t;
    (void)arg;
    if (partition_post_expired(part->partition)) {
        part_work_soon(part);
    }
}

/* Before a refusal, looks for what has expired on this loop since its last upkeep. */
static enum verdict ask_thoroughly(struct storage *s, uint64_t size)
{
    enum verdict verdict = account_ask(&s->account, FOR_WRITE, size);
    struct loop *l;

    if (verdict == GRANTED || verdict == WAIT) {
        return verdict;
    }
    l = &s->loops[s->host->loop_current(s->host->ctx)];
    if (l->expired_seen_ms != kvs_now_ms(s->host)) {
        l->expired_seen_ms = kvs_now_ms(s->host);
        parts_each(l, expired_look, NULL);
    }
    return account_ask(&s->account, FOR_WRITE, size);
}

enum verdict admit(struct storage *s, struct ticket *t, uint64_t size, struct kvs_task *task)
{
    enum verdict verdict =
        t->is_woken ? account_ask(&s->account, FOR_WRITE, size) : ask_thoroughly(s, size);

    verdict = verdict == WAIT ? reserve_or_wait(s, t, size, task) : verdict;
    t->is_woken = 0;
    return verdict;
}

enum verdict admit_together(struct storage *s, uint64_t size)
{
    enum verdict verdict = account_can_free(&s->account, 0) ? WAIT : ask_thoroughly(s, size);

    /* The items would fit, but not the work on all of them at once. */
    if (verdict == REFUSED && account_ask(&s->account, FOR_RESTORE, size) == GRANTED) {
        return WAIT;
    }
    return verdict;
}

void admit_end(struct storage *s, struct ticket *t)
{
    if (t->reserved_bytes != 0) {
        account_release(&s->account, t->reserved_bytes);
        t->reserved_bytes = 0;
    }
}
