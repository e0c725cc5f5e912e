/* SPDX-License-Identifier: MIT
 *
 * The memory of a storage server. Each partition posts what it holds when that changes, whatever
 * its role or health, and anything that wants memory asks here. The account knows no map,
 * partition, request or clock. All functions are thread-safe.
 *
 * Caches, which are the tables that evict, give way to the other tables. Memory that only waits for
 * a commit counts as freed for them; otherwise a follower that stalls would empty them. A write is
 * not refused while caches can make room for it, or deleted versions are about to: the limit is
 * overdrawn meanwhile, and beyond that the write waits. It also waits for expired data to go.
 *
 * Remembered responses count against the limit, but deleting items does not free them. So they get
 * only a share of it. What exceeds that is being forgotten, and keeps nothing from being
 * written. */
#ifndef STORAGE_ACCOUNT_H
#define STORAGE_ACCOUNT_H

#include <stdatomic.h>

#include "marks.h"

/* Smaller writes reserve nothing until the server is full, and may be posted a little later. */
#define SMALL_WRITE (16u << 10)

#define SHRINK_NONE (-1)
#define SHRINK_MAX  5 /* percent at a time, unless the limit is exceeded */

/* What a partition holds, or all of them, in bytes. */
struct holding {
    uint64_t all;
    /* Parts of `all`: */
    uint64_t remembered;
    uint64_t replies;  /* to numbered calls; they are not forgotten at will */
    uint64_t leaving;  /* it is freed once the log is committed */
    uint64_t intents;  /* it is freed once their transactions have ended */
    uint64_t cached;   /* evictions can free it */
    uint64_t incoming; /* the same, but only when its replica has caught up */
    uint64_t expired;  /* the cleaning is about to free at most so much */
};

/* Zeroed, it is empty and has no limit. */
struct account {
    _Atomic uint64_t limit, container;                           /* see marks_of */
    _Atomic uint64_t all, remembered, leaving, cached, incoming; /* the sums of struct holding */
    _Atomic uint64_t replies, expired, intents;                  /* the same */
    _Atomic uint64_t intending;                                  /* see account_intend */
    _Atomic uint64_t procedures; /* the last result of count_procedures */
    _Atomic uint64_t derived;    /* the part of that which an upkeep frees on a full server */
    _Atomic uint64_t grown;      /* towards the next marks.step */
    /* Work in progress: running calls, and batches on their way to the disk. */
    _Atomic uint64_t claimed, flight;
    _Atomic uint64_t listening; /* see account_listen */
    /* The last result of count_requests, and the part of it that is for their bodies. */
    _Atomic uint64_t requests, bodies;
    _Atomic uint64_t held_max; /* a request waits until `used` has shrunk to this; or 0 */
    /* Set aside for writes that have begun, and for the waiting one that has the turn. */
    _Atomic uint64_t reserved, wanted;
    /* See account_awaited. `progress_mark` becomes 0 when `all` and `derived` fall below it. */
    _Atomic uint64_t progress_mark, marked_ns, stalls_until_ns;
    /* Called on any thread; may be NULL. The first returns what procedures keep outside items, and
     * the second what requests have reserved with the host. The third is called when partitions
     * have grown while caches have to give way. */
    uint64_t (*count_procedures)(void *arg);
    uint64_t (*count_requests)(void *arg);
    void (*on_crowded)(void *arg);
    void *arg;
};

/* Adds the difference to the sums, and stores `now` in *posted. */
void account_post(struct account *a, struct holding *posted, struct holding now);
/* The same, if only so many bytes that were leaving have been freed. */
void account_freed(struct account *a, struct holding *posted, uint64_t bytes);
/* Adds to `claimed`; a negative number gives memory back. */
void account_claim(struct account *a, int64_t bytes);

/* ---- decisions ------------------------------------------------------------------------------- */

enum purpose {
    FOR_WRITE,        /* of `size` bytes */
    FOR_URGENT_WRITE, /* the same, if it cannot wait */
    FOR_GROWTH,       /* more of a batch that was admitted, with its entries in indexes */
    FOR_REMOVAL,      /* by a call that claims `size` bytes until its commit */
    FOR_RESTORE,      /* `size` more bytes of a copy, which has to leave room for other tables */
    FOR_INDEX,        /* the next step of a build */
    FOR_CHILD,        /* the next page of a split */
    /* For replicas that are behind. REFUSED never means that data may be dropped. */
    FOR_FILLING,    /* the next page or batches; it is never refused */
    FOR_PAGES,      /* a further page of `size` bytes at the same time */
    FOR_HISTORY,    /* older changes, which a new replica can do without */
    FOR_BACKLOG,    /* what a replica has missed, in place of a copy */
    FOR_CACHE_COPY, /* more of a cache, in place of a smaller copy */
};

enum verdict {
    GRANTED = 0,
    REFUSED,
    ONLY_SMALLER, /* only puts that make an item smaller */
    WAIT,         /* room can be made for it. A write goes on with account_reserve */
};

enum verdict account_ask(struct account *a, enum purpose why, uint64_t size);

/* Whether the responses to numbered calls exceed their share. */
int account_is_full_of_replies(const struct account *a);
/* Whether a long selection may be remembered. It must not displace the results of other writes. */
int account_takes_selections(const struct account *a);

/* Whether there are caches, or expired or derived data or the work of other requests is in the way,
 * and so much can be reserved at the latest when they have given way. */
int account_can_free(const struct account *a, uint64_t bytes);
/* Whether account_reserve would succeed now. */
int account_has_room(struct account *a, uint64_t bytes, uint64_t left_to_others);
/* Returns 1 if it has set the bytes aside. account_release has to follow. */
int account_reserve(struct account *a, uint64_t bytes, uint64_t left_to_others);
void account_release(struct account *a, uint64_t bytes);

/* T18: whether intents of this size leave room to apply all intents. They count until
 * account_intended is called, which has to follow in any case. */
int account_intend(struct account *a, uint64_t bytes);
/* The intents have been posted, or were not written. */
void account_intended(struct account *a, uint64_t bytes);

/* Sets memory aside for a request that follows changes, if all of these stay within their share.
 * Returns 1 if it has. account_listened has to follow. */
int account_listen(struct account *a, uint64_t bytes);
void account_listened(struct account *a, uint64_t bytes);

/* Called while something waits for caches to make room, as it has since that time. If they free
 * nothing for long, as when replicas are down, the account *stalls*, and nothing may wait. That
 * ends as soon as memory is freed, or after a while. */
void account_awaited(struct account *a, uint64_t since_ns, uint64_t now_ns);
int account_stalls(const struct account *a, uint64_t now_ns);
/* What the waiting write that has the turn needs below the limit. */
uint64_t account_wanted(const struct account *a);

/* What requests have to leave to the data and to the writes in progress. */
uint64_t account_held(const struct account *a);
/* What is left of that when they are committed, and all that can give way has. */
uint64_t account_least(const struct account *a);

/* What buffers that can be given up may take now: the room that items do not use, and a little. */
uint64_t account_spare(const struct account *a);

/* By how many percent caches have to shrink. 0: they must not grow; SHRINK_NONE: they may. */
int account_shrink(const struct account *a);

/* ---- figures --------------------------------------------------------------------------------- */

struct balance {
    struct marks marks;
    uint64_t used;      /* what counts against the limit */
    uint64_t staying;   /* the part of it that is not being freed or forgotten */
    uint64_t least;     /* what is used when caches and derived data have given way */
    uint64_t evictable; /* what caches give up before writes are refused */
    uint64_t yielding;  /* the same, once their replicas have caught up */
    uint64_t working;   /* `used`, work in progress, and the memory of requests */
    uint64_t
        writing; /* the part of that which is freed when the writes in progress are committed */
    uint64_t occupied; /* `working`, and what the allocator adds to the data */
    uint64_t lasting;  /* what work in progress may still take, up to the ceiling */
    uint64_t room;     /* the same, with the reserve of a full server, which is not for items */
    uint32_t is_full;  /* writes that add data are refused */
};

/* Counts the procedures again, which takes longer than the other functions. */
struct balance account_balance(struct account *a);

static inline uint64_t account_limit(const struct account *a)
{
    return atomic_load_explicit(&a->limit, memory_order_relaxed);
}

#endif
