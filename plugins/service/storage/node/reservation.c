/* SPDX-License-Identifier: MIT
 *
 * Lets writes wait while caches make room for them; see node.h.
 *
 * An eviction frees memory only when it is committed, so writers can be faster than a cache. On a
 * server with caches, a write therefore reserves its memory before it begins, or waits in a queue
 * of its loop. Small writes do so only while the server is full.
 *
 * The first write of one queue has the turn: caches shrink until it fits, and no other write may
 * reserve that room. Otherwise smaller writes would keep a large one waiting.
 *
 * A write that the caches could never make room for does not wait. If a turn ends in vain, as when
 * replicas are down, no write waits for a while. Those are left to memory_admit. */
#include "node/node.h"
#include "transaction.h"

#define SMALL_WRITE (16u << 10)
#define LOOK_MS     5u
#define WOKEN_MAX   256u /* at a time */
#define TURN_NS     UINT64_C(2000000000)
#define STALLED_NS  UINT64_C(10000000000)

/* A write is there as items, whose sizes the allocator rounds up, as records, and in the buffers
 * that the records outgrow. */
static uint64_t need_of(uint64_t size)
{
    return 3 * size + size / 4;
}

static int may_wait(const struct loop *l, uint64_t bytes)
{
    const struct storage *s = l->svc;

    return !l->ending && memory_can_free(s, bytes) &&
           kvs_mono_ns(s->host) >= atomic_load(&s->evictions_stalled_until_ns);
}

static int reserve(struct storage *s, struct reservation *r, uint64_t left_to_others)
{
    uint64_t reserved = atomic_load(&s->reserved_bytes);

    while (memory_has_room(s, reserved + r->needed_bytes + left_to_others)) {
        if (atomic_compare_exchange_weak(&s->reserved_bytes, &reserved,
                                         reserved + r->needed_bytes)) {
            r->bytes = r->needed_bytes;
            return 1;
        }
    }
    return 0;
}

/* ---- the turn -------------------------------------------------------------------------------- */

static void turn_take(struct loop *l)
{
    struct storage *s = l->svc;
    uint64_t none = 0;

    if (atomic_compare_exchange_strong(&s->wanted_bytes, &none, l->waiting.first->needed_bytes)) {
        l->waiting.turn_until_ns = kvs_mono_ns(s->host) + TURN_NS;
        memory_review(s, REVIEW_EVICT);
    }
}

static void turn_end(struct loop *l)
{
    if (l->waiting.turn_until_ns != 0) {
        l->waiting.turn_until_ns = 0;
        atomic_store(&l->svc->wanted_bytes, 0);
    }
}

static void on_look(void *loop)
{
    struct loop *l = loop;
    uint64_t now_ns = kvs_mono_ns(l->svc->host);

    if (l->waiting.turn_until_ns == 0) {
        turn_take(l);
        return;
    }
    if (now_ns > l->waiting.turn_until_ns) {
        atomic_store(&l->svc->evictions_stalled_until_ns, now_ns + STALLED_NS);
    }
    memory_review(l->svc, REVIEW_COUNT);
}

/* ---- the queue ------------------------------------------------------------------------------- */

static int enqueue(struct loop *l, struct reservation *r)
{
    const struct kvs_host *host = l->svc->host;
    struct reservations *q = &l->waiting;

    if (q->timer == NULL) {
        q->timer = host->timer_start(host->ctx, LOOK_MS, LOOK_MS, on_look, l);
    }
    if (q->timer == NULL) {
        return 0;
    }
    r->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = r;
    q->last = r;
    host->metric_add(host->ctx, l->svc->metrics[METRIC_EVICTION_WAITS], 1);
    return 1;
}

static int is_first_due(const struct loop *l)
{
    const struct storage *s = l->svc;
    uint64_t bytes = l->waiting.first->needed_bytes;
    uint64_t wanted = l->waiting.turn_until_ns != 0 ? 0 : atomic_load(&s->wanted_bytes);

    return !may_wait(l, bytes) ||
           memory_has_room(s, atomic_load(&s->reserved_bytes) + bytes + wanted);
}

void reservations_wake(struct loop *l)
{
    struct reservations *q = &l->waiting;

    for (uint32_t n = 0; q->first != NULL && is_first_due(l); n++) {
        struct reservation *r = q->first;

        /* What the former ones have written is counted first. */
        if (!l->ending && (n == WOKEN_MAX || (n > 0 && atomic_load(&l->measures) != 0))) {
            break;
        }
        q->first = r->next;
        r->is_woken = 1;
        r->task->run(r->task);
        turn_end(l);
    }
    if (q->first == NULL) {
        kvs_timer_end(l->svc->host, &q->timer);
    }
}

int reservation_defer(struct storage *s, struct reservation *r, uint64_t size,
                      struct write_batch *wb, struct kvs_task *task)
{
    uint32_t is_woken = r->is_woken;
    struct loop *l;

    if (is_woken) {
        wb->over_memory = memory_admit(s, size);
    } else if ((size < SMALL_WRITE && wb->over_memory == MEMORY_ROOMY) || size == 0 ||
               !memory_can_free(s, need_of(size))) {
        return 0;
    }
    l = &s->loops[s->host->loop_current(s->host->ctx)];
    *r = (struct reservation){.task = task, .needed_bytes = need_of(size)};
    if (is_woken ? reserve(s, r, 0)
                 : l->waiting.first == NULL && reserve(s, r, atomic_load(&s->wanted_bytes))) {
        wb->over_memory = MEMORY_ROOMY;
        return 0;
    }
    return may_wait(l, r->needed_bytes) && enqueue(l, r);
}

void reservation_end(struct storage *s, struct reservation *r, uint64_t unbooked)
{
    if (r->bytes != 0) {
        (void)memory_book(s, (int64_t)unbooked, 0);
        (void)atomic_fetch_sub(&s->reserved_bytes, r->bytes);
        r->bytes = 0;
    }
}
