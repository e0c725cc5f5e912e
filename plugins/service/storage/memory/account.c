/* SPDX-License-Identifier: MIT
 *
 * Sums and decisions; see account.h. The sums are read one by one while other threads post, so a
 * part may exceed its whole for a moment. */
#include "account.h"

#include <stddef.h>

#include "table_settings.h"

#define LARGE_WRITE    (1u << 20) /* a smaller one is admitted whenever the server is not full */
#define SMALL_REMOVAL  (8u << 20) /* is never refused */
#define ALLOCATOR_PART 16u
#define SMALL_SERVER   (128u << 20)
#define PROGRAM_SIZE   (24u << 20)
#define INTENT_COPIES  4u /* the intent, the items that replace it, and the batch of each */
#define URGENT_MAX     50 /* percent by which caches shrink at a time above the limit */

#define STILL_NS_MAX   UINT64_C(2000000000) /* of a wait, without progress */
#define AWAITED_NS_MAX UINT64_C(6000000000)
#define STALL_NS       UINT64_C(10000000000)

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

static uint64_t sum_read(const _Atomic uint64_t *sum)
{
    return atomic_load_explicit(sum, memory_order_relaxed);
}

static void sum_change(_Atomic uint64_t *sum, uint64_t from, uint64_t to)
{
    if (from != to) {
        (void)atomic_fetch_add_explicit(sum, to - from, memory_order_relaxed);
    }
}

/* ---- figures --------------------------------------------------------------------------------- */

/* What is left to the program itself. A small server cannot spare that, or it would refuse large
 * writes that fit below its limit. */
static uint64_t program_of(uint64_t used)
{
    return smaller(left_of(used, SMALL_SERVER) / 16, PROGRAM_SIZE);
}

static struct balance balance_of(const struct account *a)
{
    struct balance b = {.marks = marks_of(account_limit(a), sum_read(&a->container))};
    uint64_t procedures = sum_read(&a->procedures), claimed = sum_read(&a->claimed);
    uint64_t leaving = sum_read(&a->leaving), cached = sum_read(&a->cached);
    uint64_t forgotten = left_of(sum_read(&a->remembered), b.marks.remembered), passing;

    b.used = sum_read(&a->all) + procedures;
    b.staying = left_of(b.used, leaving + forgotten);
    b.evictable = left_of(cached, b.marks.cache_floor);
    b.yielding = left_of(cached + sum_read(&a->incoming), b.marks.cache_floor);
    passing = b.yielding + leaving + sum_read(&a->intents);
    b.least = left_of(b.used, leaving + b.evictable + sum_read(&a->derived));
    b.working = b.used + claimed + sum_read(&a->flight) + sum_read(&a->requests);
    b.writing = claimed + sum_read(&a->flight) + leaving;
    /* Caches shrink before the limit, which leaves room for what the allocator adds. */
    b.occupied = b.working + sum_read(&a->listening) + (cached == 0 ? b.used / ALLOCATOR_PART : 0);
    b.lasting = left_of(b.marks.ceiling, b.occupied + (cached == 0 ? program_of(b.used) : 0));
    b.room = larger(b.lasting, left_of(b.marks.reserve, claimed + procedures));
    b.is_full = b.used > b.marks.refuse + forgotten + smaller(passing, b.marks.overdraft);
    return b;
}

static void requests_count(struct account *a)
{
    if (a->count_requests != NULL) {
        atomic_store_explicit(&a->requests, a->count_requests(a->arg), memory_order_relaxed);
    }
}

struct balance account_balance(struct account *a)
{
    requests_count(a);
    if (a->count_procedures != NULL) {
        atomic_store_explicit(&a->procedures, a->count_procedures(a->arg), memory_order_relaxed);
    }
    return balance_of(a);
}

uint64_t account_held(const struct account *a)
{
    return sum_read(&a->all) + sum_read(&a->procedures) + sum_read(&a->claimed) +
           sum_read(&a->flight) + sum_read(&a->listening);
}

uint64_t account_least(const struct account *a)
{
    return left_of(balance_of(a).least, sum_read(&a->expired));
}

uint64_t account_spare(const struct account *a)
{
    struct balance b = balance_of(a);

    return larger(b.marks.reserve, left_of(b.marks.build, b.used));
}

/* This is all that most writes have to ask. */
static int is_below_limit(const struct account *a)
{
    uint64_t limit = account_limit(a);

    return limit == 0 || sum_read(&a->all) + sum_read(&a->procedures) <= limit;
}

static int has_caches(const struct account *a)
{
    return account_limit(a) != 0 && sum_read(&a->cached) != 0;
}

/* Whether so much more has to wait for the commits of other writes. One write may go up to the
 * ceiling. Many together stay lower, and count twice, since they leave as much to the allocator.
 * Caches need that room to evict. */
static int is_behind_writes(const struct account *a, const struct balance *b, uint64_t bytes)
{
    return b->writing > LARGE_WRITE && b->occupied + b->writing + bytes > b->marks.build &&
           !has_caches(a);
}

/* ---- posting --------------------------------------------------------------------------------- */

static void growth_note(struct account *a, uint64_t bytes)
{
    uint64_t grown = atomic_fetch_add_explicit(&a->grown, bytes, memory_order_relaxed) + bytes;

    if (grown > marks_of(account_limit(a), 0).step) {
        atomic_store_explicit(&a->grown, 0, memory_order_relaxed);
        (void)account_balance(a);
        if (account_shrink(a) != SHRINK_NONE) {
            a->on_crowded(a->arg);
        }
    }
}

/* What falls while a write waits for room. */
static uint64_t yielding_read(const struct account *a)
{
    return sum_read(&a->all) + sum_read(&a->derived);
}

static void progress_note(struct account *a)
{
    if (yielding_read(a) < sum_read(&a->progress_mark)) {
        atomic_store(&a->progress_mark, 0);
    }
}

void account_post(struct account *a, struct holding *posted, struct holding now)
{
    uint64_t grown = left_of(now.all, posted->all);

    sum_change(&a->all, posted->all, now.all);
    sum_change(&a->remembered, posted->remembered, now.remembered);
    sum_change(&a->replies, posted->replies, now.replies);
    sum_change(&a->leaving, posted->leaving, now.leaving);
    sum_change(&a->cached, posted->cached, now.cached);
    sum_change(&a->incoming, posted->incoming, now.incoming);
    sum_change(&a->expired, posted->expired, now.expired);
    sum_change(&a->intents, posted->intents, now.intents);
    *posted = now;
    progress_note(a);
    if (grown > 0 && has_caches(a) && a->on_crowded != NULL) {
        growth_note(a, grown);
    }
}

void account_freed(struct account *a, struct holding *posted, uint64_t bytes)
{
    sum_change(&a->all, bytes, 0);
    sum_change(&a->leaving, bytes, 0);
    posted->all -= bytes;
    posted->leaving -= bytes;
    progress_note(a);
}

void account_claim(struct account *a, int64_t bytes)
{
    sum_change(&a->claimed, 0, (uint64_t)bytes);
}

/* ---- caches ---------------------------------------------------------------------------------- */

int account_shrink(const struct account *a)
{
    uint64_t wanted = atomic_load(&a->wanted), held_max = sum_read(&a->held_max), mark, percent;
    struct balance b;
    int most;

    if (!has_caches(a) && sum_read(&a->incoming) == 0) {
        return SHRINK_NONE;
    }
    b = balance_of(a);
    wanted += wanted == 0 ? 0 : sum_read(&a->bodies); /* those of the waiting writes */
    mark = smaller(b.marks.shrink, left_of(b.marks.ceiling, wanted + b.marks.step));
    mark = held_max == 0 ? mark : smaller(mark, left_of(held_max, b.marks.step));
    if (b.marks.shrink == MARK_NEVER || b.staying <= mark || b.yielding == 0) {
        return SHRINK_NONE;
    }
    if (b.evictable == 0) {
        return 0;
    }
    most = b.staying > b.marks.refuse || wanted != 0 || held_max != 0 ? URGENT_MAX : SHRINK_MAX;
    /* Rounded up. If caches only held their sizes, a new one could never grow beside a full one. */
    percent = (b.staying - mark) * 100 / (b.evictable + b.marks.cache_floor) + 1;
    return percent < (uint64_t)most ? (int)percent : most;
}

int account_can_free(const struct account *a, uint64_t bytes)
{
    struct balance b = balance_of(a);
    /* A write is refused unless about two thirds of `bytes` fit beside its own body. */
    int is_short = b.used + bytes > b.marks.refuse || bytes / 3 * 2 > b.lasting;
    uint64_t freed = is_short ? sum_read(&a->expired) + sum_read(&a->derived) : 0;
    uint64_t least = left_of(b.least, freed == 0 ? 0 : sum_read(&a->expired));
    /* The request itself cannot have more than `bytes` in progress. */
    int is_crowded = bytes > 0 && b.marks.ceiling != MARK_NEVER &&
                     (b.working - b.used > bytes || is_behind_writes(a, &b, bytes));

    return (has_caches(a) || freed != 0 || is_crowded) && least <= b.marks.refuse &&
           least + bytes <= b.marks.ceiling;
}

static int fits(const struct account *a, uint64_t bytes)
{
    struct balance b = balance_of(a);

    return !b.is_full && bytes <= b.lasting && !is_behind_writes(a, &b, bytes);
}

int account_has_room(struct account *a, uint64_t bytes, uint64_t left_to_others)
{
    requests_count(a);
    return fits(a, atomic_load(&a->reserved) + bytes + left_to_others);
}

int account_reserve(struct account *a, uint64_t bytes, uint64_t left_to_others)
{
    uint64_t reserved = atomic_load(&a->reserved);

    while (fits(a, reserved + bytes + left_to_others)) {
        if (atomic_compare_exchange_weak(&a->reserved, &reserved, reserved + bytes)) {
            return 1;
        }
    }
    return 0;
}

void account_release(struct account *a, uint64_t bytes)
{
    (void)atomic_fetch_sub(&a->reserved, bytes);
}

int account_intend(struct account *a, uint64_t bytes)
{
    uint64_t intending = atomic_fetch_add(&a->intending, bytes) + bytes;
    uint64_t intents = sum_read(&a->intents);
    struct balance b = balance_of(a);
    uint64_t room = larger(left_of(b.marks.refuse, left_of(b.least, intents)), b.marks.reserve);

    return intents + intending <= room / INTENT_COPIES;
}

void account_intended(struct account *a, uint64_t bytes)
{
    (void)atomic_fetch_sub(&a->intending, bytes);
}

int account_listen(struct account *a, uint64_t bytes)
{
    uint64_t all = atomic_fetch_add(&a->listening, bytes) + bytes;
    struct balance b = balance_of(a);

    if (all > 2 * b.marks.reserve + left_of(b.marks.refuse, b.used) / 4) {
        account_listened(a, bytes);
        return 0;
    }
    return 1;
}

void account_listened(struct account *a, uint64_t bytes)
{
    (void)atomic_fetch_sub(&a->listening, bytes);
}

void account_awaited(struct account *a, uint64_t since_ns, uint64_t now_ns)
{
    progress_note(a); /* derived data shrinks without a posting */
    if (account_stalls(a, now_ns)) {
        return;
    }
    if (atomic_load(&a->progress_mark) == 0 || atomic_load(&a->marked_ns) < since_ns) {
        uint64_t mark = left_of(yielding_read(a), marks_of(account_limit(a), 0).step / 2);

        atomic_store(&a->stalls_until_ns, 0);
        atomic_store(&a->marked_ns, now_ns);
        atomic_store(&a->progress_mark, larger(mark, 1));
    }
    if (now_ns > atomic_load(&a->marked_ns) + STILL_NS_MAX || now_ns > since_ns + AWAITED_NS_MAX) {
        atomic_store(&a->stalls_until_ns, now_ns + STALL_NS);
    }
}

uint64_t account_wanted(const struct account *a)
{
    uint64_t wanted = sum_read(&a->wanted), held_max = sum_read(&a->held_max);
    struct marks marks;

    if (wanted == 0) {
        return held_max == 0 ? 0 : left_of(account_limit(a), held_max);
    }
    marks = marks_of(account_limit(a), 0);
    wanted += sum_read(&a->bodies) + marks.refuse / ALLOCATOR_PART + program_of(marks.refuse);
    return left_of(wanted, marks.ceiling - marks.refuse);
}

int account_stalls(const struct account *a, uint64_t now_ns)
{
    return atomic_load(&a->progress_mark) != 0 && now_ns < atomic_load(&a->stalls_until_ns);
}

/* ---- questions ------------------------------------------------------------------------------- */

int account_is_full_of_replies(const struct account *a)
{
    return sum_read(&a->replies) > marks_of(account_limit(a), 0).replies;
}

int account_takes_selections(const struct account *a)
{
    return sum_read(&a->remembered) < marks_of(account_limit(a), 0).selections;
}

static enum verdict judge_write(const struct balance *b, uint64_t size)
{
    uint64_t least = write_least_bytes(size);

    if (b->is_full) {
        return least < b->lasting ? ONLY_SMALLER : REFUSED;
    }
    return size > LARGE_WRITE && least > b->room + (b->lasting == 0 ? 0 : b->evictable) ? REFUSED
                                                                                        : GRANTED;
}

/* For work that goes on up to a mark, and further once caches have given way. */
static enum verdict judge_level(const struct balance *b, uint64_t bytes, uint64_t mark)
{
    return bytes <= mark ? GRANTED : bytes - mark <= b->evictable ? WAIT : REFUSED;
}

static enum verdict judge(struct account *a, enum purpose why, uint64_t size)
{
    struct balance b = account_balance(a);
    enum verdict now;

    switch (why) {
    case FOR_WRITE:
        now = judge_write(&b, size);
        return size != 0 && (size >= SMALL_WRITE || now != GRANTED) &&
                       account_can_free(a, write_most_bytes(size))
                   ? WAIT
                   : now;
    case FOR_URGENT_WRITE:
        return judge_write(&b, size);
    case FOR_GROWTH:
        now = judge_level(&b, b.used, b.marks.build);
        return now == GRANTED && (b.lasting == 0 || is_behind_writes(a, &b, 0)) ? WAIT : now;
    case FOR_REMOVAL:
        /* Only the container stops it: there the process would be killed, also at each start. */
        return size >= SMALL_REMOVAL && b.working > b.marks.fatal ? REFUSED : GRANTED;
    case FOR_RESTORE:
        return b.least + size <= b.marks.refuse / 100 * RESTORE_FULL_PERCENT ? GRANTED : REFUSED;
    case FOR_INDEX:
    case FOR_CHILD:
        return judge_level(&b, b.used, b.marks.build);
    case FOR_FILLING:
        return b.used > b.marks.refuse && b.evictable > 0 ? WAIT : GRANTED;
    case FOR_PAGES:
        return b.working + size <= b.marks.refuse ? GRANTED : REFUSED;
    case FOR_HISTORY:
        return judge_level(&b, b.used, b.marks.shrink);
    case FOR_BACKLOG:
        return judge_level(&b, b.staying, b.marks.refuse);
    case FOR_CACHE_COPY:
        return b.yielding == 0 ? GRANTED : judge_level(&b, b.used, b.marks.build);
    }
    return REFUSED;
}

enum verdict account_ask(struct account *a, enum purpose why, uint64_t size)
{
    if (why == FOR_GROWTH && account_limit(a) == 0) {
        return GRANTED;
    }
    return why == FOR_WRITE && size < SMALL_WRITE && is_below_limit(a) ? GRANTED
                                                                       : judge(a, why, size);
}
