/* SPDX-License-Identifier: MIT
 *
 * Applies memory_limit; see node.h.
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
 * write is not refused while caches can make room for it: the limit is overdrawn meanwhile. */
#include <inttypes.h>

#include "node/node.h"

#define REMEMBERED_PART 4u  /* remembered responses may use a quarter of the limit */
#define SPARE_PART      10u /* tables that evict leave a tenth of it free, for bursts */
#define CACHE_PART      10u /* and keep a tenth for themselves */
#define OVERDRAFT_PART  8u  /* by this much, the limit may be exceeded while they shrink */
#define ADMITTED_PART   32u /* after this much, memory is judged again */
#define URGENT_MAX      50  /* percent by which they shrink at a time above the limit */
#define TELL_NS         UINT64_C(600000000000)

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

uint64_t memory_evictable(const struct storage *s)
{
    uint64_t cached = 0, kept = s->conf->memory_limit / CACHE_PART;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        cached += atomic_load_explicit(&s->sums[i].cached, memory_order_relaxed);
    }
    return cached > kept ? cached - kept : 0;
}

/* See loop.shrink. staying: the memory in use, less what is about to be freed. */
static int shrink_for(const struct storage *s, uint64_t staying)
{
    uint64_t limit = s->conf->memory_limit, mark = limit - limit / SPARE_PART;
    uint64_t evictable = memory_evictable(s), percent;
    int most = staying > limit ? URGENT_MAX : SHRINK_MAX;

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
}

uint64_t memory_judge(struct loop *l, const struct memory_use *use, uint64_t now_ms)
{
    struct storage *s = l->svc;
    uint64_t limit = s->conf->memory_limit, share = limit / REMEMBERED_PART;
    uint64_t total = 0, remembered = 0, leaving = 0, since_ms = now_ms, excess, overdraft;

    publish(l, use);
    l->admitted = 0;
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        uint64_t since =
            atomic_load_explicit(&s->sums[i].remembered_since_ms, memory_order_relaxed);

        total += atomic_load_explicit(&s->memory[i], memory_order_relaxed);
        remembered += atomic_load_explicit(&s->sums[i].remembered, memory_order_relaxed);
        leaving += atomic_load_explicit(&s->sums[i].leaving, memory_order_relaxed);
        since_ms = since != 0 && since < since_ms ? since : since_ms;
    }
    excess = limit != 0 && remembered > share ? remembered - share : 0;
    l->forget_ms = excess == 0 ? 0 : forget_before(since_ms, now_ms, remembered, share);
    if (excess > 0 && since_ms < now_ms && l->index == 0) {
        tell_forgetting(s, now_ms - since_ms);
    }
    l->shrink = shrink_for(s, total > leaving + excess ? total - leaving - excess : 0);
    overdraft = memory_evictable(s);
    overdraft = overdraft < limit / OVERDRAFT_PART ? overdraft : limit / OVERDRAFT_PART;
    atomic_store_explicit(&s->over_memory, limit != 0 && total > limit + excess + overdraft,
                          memory_order_relaxed);
    return total;
}

uint32_t memory_admit(struct storage *s, uint64_t bytes)
{
    const struct kvs_host *host = s->host;
    struct loop *l = &s->loops[host->loop_current(host->ctx)];

    l->admitted += bytes;
    if (s->conf->memory_limit != 0 &&
        l->admitted * ADMITTED_PART * host->loop_count > s->conf->memory_limit) {
        l->admitted = 0;
        for (uint32_t i = 0; i < host->loop_count; i++) {
            if (atomic_exchange(&s->loops[i].measures, 1) == 0) {
                kvs_post(host, i, &s->loops[i].measure);
            }
        }
    }
    return atomic_load_explicit(&s->over_memory, memory_order_relaxed);
}
