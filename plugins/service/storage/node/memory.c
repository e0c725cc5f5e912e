/* SPDX-License-Identifier: MIT
 *
 * Applies memory_limit; see node.h.
 *
 * There is one account. Partitions and what procedures keep count against the limit itself: above
 * it, puts are refused. Work in progress may take a sixth more: what running calls claim, and
 * batches on their way to the disk. Another sixth is left to the allocator and to buffers, so that
 * the process needs a third more than the limit.
 *
 * Remembered responses count against the limit, but deleting items does not free them. So they get
 * only a share of it. Beyond that, the oldest responses of the whole server are forgotten before
 * their window ends, and do not keep items from being written.
 *
 * Tables that evict give way to the others. Near the limit they stop growing, and shrink by what
 * the server is above that mark, until they have only a small part of it left. Memory that waits
 * for a commit counts as freed; otherwise a follower that stalls would empty them.
 *
 * Memory is judged at each upkeep, and whenever writes have brought a few percent of the limit. A
 * write is not refused while caches can make room for it, or deleted versions are about to: the
 * limit is overdrawn meanwhile, and beyond that it waits (reservation.c). */
#include <inttypes.h>

#include "node/node.h"
#include "transaction.h"

#define REMEMBERED_PART 4u  /* remembered responses may use a quarter of the limit */
#define SPARE_PART      10u /* tables that evict leave a tenth of it free, for bursts */
#define CACHE_PART      10u /* and keep a tenth for themselves */
#define OVERDRAFT_PART  8u  /* by this much, the limit may be exceeded while they shrink */
#define WORK_PART       6u  /* and by this much for work in progress */
#define RESERVE_PART    32u /* that gets at least so much, however full the server is */
#define RESERVE_MIN     (4u << 20)
#define LARGE_WRITE     (1u << 20) /* a smaller one is admitted whenever the server is not full */
#define UNCOUNTED_PART  8u         /* of a container's memory is needed outside the account */
#define ADMITTED_PART   32u        /* after this much, memory is judged again */
#define URGENT_MAX      50         /* percent by which they shrink at a time above the limit */
#define TELL_NS         UINT64_C(600000000000)

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t left_of(uint64_t all, uint64_t taken)
{
    return all - smaller(all, taken);
}

void memory_begin(struct storage *s)
{
    s->memory_limit = s->conf->memory_limit;
    if (s->memory_limit == 0 && s->host->memory_max_bytes != 0) {
        s->memory_limit = s->host->memory_max_bytes / 4 * 3;
        KVS_LOG(s->host, KVS_LOG_INFO, "memory_limit",
                "mib=%" PRIu64 " why='three quarters of what the container allows'",
                s->memory_limit >> 20);
    }
}

static uint64_t procedures_memory(const struct kvs_host *host)
{
    uint64_t bytes = 0;
    const char *name;
    const void *found;
    void *self;

    for (uint32_t i = 0; host->memory_used != NULL &&
                         host->each(host->ctx, KVS_KIND_PROCEDURE, i, &name, &found, &self) == 0;
         i++) {
        const struct kvs_procedure_ops *ops = found;

        if (KVS_HAS(ops, memory) && ops->memory != NULL) {
            bytes += host->memory_used(host->ctx, ops->memory);
        }
    }
    return bytes;
}

static uint64_t partitions_memory(const struct storage *s)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        bytes += atomic_load_explicit(&s->memory[i], memory_order_relaxed);
    }
    return bytes;
}

uint64_t memory_used(const struct storage *s)
{
    return partitions_memory(s) + procedures_memory(s->host);
}

static void tell_forgetting(struct storage *s, uint64_t age_ms)
{
    uint64_t now_ns = kvs_mono_ns(s->host);

    if (s->forgetting_told_ns == 0 || now_ns - s->forgetting_told_ns > TELL_NS) {
        s->forgetting_told_ns = now_ns;
        KVS_LOG(s->host, KVS_LOG_WARN, "responses_forgotten",
                "after_ms=%" PRIu64
                " reason='they use a quarter of memory_limit' effect='a request "
                "that is repeated later than this is applied again' hint='raise memory_limit'",
                age_ms);
    }
}

/* The time before which responses must go so that the others fit, if they were made at a steady
 * rate. Otherwise the next upkeep goes on. */
static uint64_t forget_before(uint64_t since_ms, uint64_t now_ms, uint64_t bytes, uint64_t share)
{
    double excess = (double)(bytes - share) / (double)bytes;

    return since_ms + 1 + (uint64_t)((double)(now_ms - since_ms) * excess);
}

/* For items and work in progress together. */
static uint64_t ceiling_of(uint64_t limit)
{
    return limit == 0 ? INT64_MAX : limit + larger(limit / WORK_PART, RESERVE_MIN);
}

static uint64_t cached_memory(const struct storage *s)
{
    uint64_t cached = 0;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        cached += atomic_load_explicit(&s->sums[i].cached, memory_order_relaxed);
    }
    return cached;
}

uint64_t memory_evictable(const struct storage *s)
{
    return left_of(cached_memory(s), s->memory_limit / CACHE_PART);
}

int memory_can_free(const struct storage *s, uint64_t bytes)
{
    uint64_t limit = s->memory_limit, least = smaller(cached_memory(s), limit / CACHE_PART);

    if (least == 0) {
        return 0;
    }
    least += procedures_memory(s->host);
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        least += atomic_load_explicit(&s->sums[i].fixed, memory_order_relaxed);
    }
    return least <= limit && least + bytes <= ceiling_of(limit);
}

/* See loop.shrink. staying: the memory in use, less what is about to be freed. */
static int shrink_for(const struct storage *s, uint64_t staying)
{
    uint64_t limit = s->memory_limit, wanted = atomic_load(&s->wanted_bytes);
    uint64_t mark = smaller(limit - limit / SPARE_PART,
                            left_of(ceiling_of(limit), wanted + limit / ADMITTED_PART));
    uint64_t evictable = memory_evictable(s), percent;
    int most = staying > limit || wanted != 0 ? URGENT_MAX : SHRINK_MAX;

    if (limit == 0 || staying <= mark || evictable == 0) {
        return SHRINK_NONE;
    }
    /* Rounded up. If caches only held their sizes, a new one could never grow beside a full one. */
    percent = (staying - mark) * 100 / (evictable + limit / CACHE_PART) + 1;
    return percent < (uint64_t)most ? (int)percent : most;
}

void memory_add(struct memory_use *use, const struct table *t, const struct partition_stats *st)
{
    use->all += st->memory_bytes;
    use->remembered += st->remembered_bytes;
    use->leaving += st->leaving_bytes;
    if (t->limits.evicts) {
        use->cached += st->memory_bytes - st->remembered_bytes - st->leaving_bytes;
    }
    if (st->remembered_since_ms < use->remembered_since_ms) {
        use->remembered_since_ms = st->remembered_since_ms;
    }
}

static void publish(const struct loop *l, const struct memory_use *use)
{
    struct sums *sums = &l->svc->sums[l->index];

    atomic_store_explicit(&l->svc->memory[l->index], use->all, memory_order_relaxed);
    atomic_store_explicit(&sums->remembered, use->remembered, memory_order_relaxed);
    atomic_store_explicit(&sums->remembered_since_ms, use->remembered_since_ms,
                          memory_order_relaxed);
    atomic_store_explicit(&sums->leaving, use->leaving, memory_order_relaxed);
    atomic_store_explicit(&sums->cached, use->cached, memory_order_relaxed);
    atomic_store_explicit(&sums->fixed, use->all - use->leaving - use->cached,
                          memory_order_relaxed);
}

uint64_t memory_judge(struct loop *l, const struct memory_use *use, uint64_t now_ms)
{
    struct storage *s = l->svc;
    uint64_t limit = s->memory_limit, share = limit / REMEMBERED_PART;
    uint64_t total, remembered = 0, leaving = 0, since_ms = now_ms, excess, overdraft;

    publish(l, use);
    total = memory_used(s);
    l->admitted = 0;
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        uint64_t since =
            atomic_load_explicit(&s->sums[i].remembered_since_ms, memory_order_relaxed);

        remembered += atomic_load_explicit(&s->sums[i].remembered, memory_order_relaxed);
        leaving += atomic_load_explicit(&s->sums[i].leaving, memory_order_relaxed);
        since_ms = since != 0 && since < since_ms ? since : since_ms;
    }
    excess = limit != 0 && remembered > share ? remembered - share : 0;
    l->forget_ms = excess == 0 ? 0 : forget_before(since_ms, now_ms, remembered, share);
    if (excess > 0 && since_ms < now_ms && l->index == 0) {
        tell_forgetting(s, now_ms - since_ms);
    }
    l->shrink = shrink_for(s, left_of(total, leaving + excess));
    overdraft = smaller(memory_evictable(s) + leaving, limit / OVERDRAFT_PART);
    atomic_store_explicit(&s->over_memory, limit != 0 && total > limit + excess + overdraft,
                          memory_order_relaxed);
    return total;
}

static struct call_room room_of(const struct storage *s)
{
    uint64_t limit = s->memory_limit, kept = procedures_memory(s->host);
    uint64_t used = partitions_memory(s) + kept;
    uint64_t claimed = atomic_load_explicit(&s->claimed_bytes, memory_order_relaxed);
    uint64_t flight = atomic_load_explicit(&s->flight_bytes, memory_order_relaxed);
    uint64_t fatal = s->host->memory_max_bytes - s->host->memory_max_bytes / UNCOUNTED_PART;
    uint64_t lasting = left_of(ceiling_of(limit), used + claimed + flight);
    uint64_t reserve = left_of(larger(limit / RESERVE_PART, RESERVE_MIN), claimed + kept);

    return (struct call_room){.told = {used, limit, larger(lasting, reserve)},
                              .is_fatal = fatal != 0 && used + claimed + flight > fatal,
                              .lasting_bytes = lasting,
                              .evictable_bytes = lasting == 0 ? 0 : memory_evictable(s)};
}

int memory_has_room(const struct storage *s, uint64_t bytes)
{
    return !atomic_load_explicit(&s->over_memory, memory_order_relaxed) &&
           bytes <= room_of(s).lasting_bytes;
}

/* Only this loop writes its figure, and replaces it whenever it measures. */
struct call_room memory_book(struct storage *s, int64_t grown, int64_t claimed)
{
    _Atomic uint64_t *own = &s->memory[s->host->loop_current(s->host->ctx)];
    int64_t bytes = (int64_t)atomic_load_explicit(own, memory_order_relaxed) + grown;

    atomic_store_explicit(own, bytes < 0 ? 0 : (uint64_t)bytes, memory_order_relaxed);
    (void)atomic_fetch_add_explicit(&s->claimed_bytes, (uint64_t)claimed, memory_order_relaxed);
    return room_of(s);
}

int memory_takes_history(struct storage *s, const struct table *t, int64_t grown)
{
    uint64_t mark = s->memory_limit - s->memory_limit / SPARE_PART;
    uint64_t yielding = t->limits.evicts ? 0 : memory_evictable(s);

    (void)memory_book(s, grown, 0);
    return s->memory_limit == 0 || grown <= 0 || memory_used(s) <= mark + yielding;
}

/* Until the commit, a write is there twice: as items and as records. */
static int is_too_large(const struct storage *s, uint64_t bytes)
{
    struct call_room room = room_of(s);

    return 2 * bytes > room.told.room_bytes + room.evictable_bytes;
}

void memory_review(struct storage *s, enum review review)
{
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        if (atomic_fetch_or(&s->loops[i].measures, review) == 0) {
            kvs_post(s->host, i, &s->loops[i].measure);
        }
    }
}

uint32_t memory_admit(struct storage *s, uint64_t bytes)
{
    const struct kvs_host *host = s->host;
    struct loop *l = &s->loops[host->loop_current(host->ctx)];

    l->admitted += bytes;
    if (s->memory_limit != 0 && l->admitted * ADMITTED_PART * host->loop_count > s->memory_limit) {
        l->admitted = 0;
        memory_review(s, REVIEW_EVICT);
    }
    if (atomic_load_explicit(&s->over_memory, memory_order_relaxed)) {
        return 2 * bytes < room_of(s).lasting_bytes ? MEMORY_FULL : MEMORY_EXHAUSTED;
    }
    return bytes > LARGE_WRITE && is_too_large(s, bytes) ? MEMORY_EXHAUSTED : MEMORY_ROOMY;
}
