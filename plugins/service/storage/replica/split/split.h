/* SPDX-License-Identifier: MIT
 *
 * Copies a partition to its children while its table is split (S3 to S5); see ../../splitting.md.
 *
 * Each replica of a child asks the leader of its parent, first for pages (pages.h), then for
 * committed batches with replica.divide. So it never has to truncate its log.
 *
 *   request                                 answer
 *   u8   version, 1                         u8   version, 1
 *   u8   length of the cluster id           u8   enum divide_status
 *   u8   length of the node id              u16  DIVIDE_HAS_CLIENTS, or 0
 *   u8   0                                  u32  leader epoch of the parent
 *   u32  the freeze in its map, or 0        u32  the epoch of the cut, if the child has it; or 0
 *   u64  stream of the child                u64  the end of what the parent gives now
 *   u32  epoch of its last record                batches
 *   u64  offset: all below is durable there
 *        cluster id, node id */
#ifndef STORAGE_SPLIT_H
#define STORAGE_SPLIT_H

#include "features/divide.h"
#include "service.h"

struct log_probe;

#define DIVIDE_VERSION     1u
#define DIVIDE_HAS_CLIENTS 1u /* the loop of the parent; see turns.c */

enum divide_status {
    DIVIDE_OK,
    DIVIDE_LATER, /* this server does not lead the parent, or does not know yet what is committed */
    DIVIDE_ANEW,  /* the log of the parent does not continue that of the child */
};

/* What loop 0 reports of a child; see node/split.c. */
struct child_report {
    _Atomic uint64_t level_ns; /* when it last had all that its parent had; 0: it has not */
    _Atomic uint64_t cut;      /* freeze << 32 | epoch of the cut that it has synced; or 0 */
    _Atomic uint32_t percent;
    _Atomic uint32_t is_misplaced; /* a page has met an item that cannot be divided */
    _Atomic uint32_t lacks_space;  /* the disk has refused its pages */
};

/* A replica of a child. */
struct child {
    struct child_report report;
    struct kvs_timer *timer;
    uint64_t due_ns;       /* when to ask again */
    uint64_t given_end;    /* the end of its log after the last response */
    uint64_t first_offset; /* where its log began in this process */
    uint64_t swapped_end;  /* where it ended at the swap, until this replica first leads; or 0 */

    uint32_t freeze; /* in its map */
    uint32_t has_begun, is_asking, parent_has_clients;
    uint32_t interruptions; /* how often it could not continue its log */
    uint32_t inherits;      /* it relies on the history of its parent on this server */
};

static inline uint32_t child_parent(const struct table *successor, const struct table *t,
                                    uint32_t child)
{
    return child / (successor->partition_count / t->partition_count);
}

/* ---- child.c --------------------------------------------------------------------------------- */

/* Takes the leader and the freeze of its parent from a new map. */
void child_place(struct part *part);
/* Asks for the next batches if the part is a child, and that is due. */
void child_look(struct part *part);
/* The stream of its parent. */
uint64_t child_source(const struct part *part);
/* The peer for a call to the leader of its parent: `endpoint`, or NULL if that is this server. */
const char *child_peer(const struct part *part, const char *endpoint);
/* Whether its pages should begin at the end of its parent's log, because the older batches may be
 * damaged. */
int child_skips_history(const struct part *part);
/* Finds out how much of the history this server has, if the part is a child that could inherit it.
 * Otherwise returns 0. */
int child_probe_parent(const struct part *part, struct log_probe *probe);
/* Called for each page that it gets. `offset` is where its log will begin, and `millionths` the
 * part of its parent's items that the pages have passed. */
void child_paged(struct part *part, uint64_t offset, uint32_t millionths);

/* ---- turns.c --------------------------------------------------------------------------------- */

/* Notes whether the loop had clients since its last upkeep. */
void turn_upkeep(struct loop *l);
/* Reserves the loop's next turn for a request of this child, and returns the time until then. */
uint64_t turn_wait_ms(struct part *part);
/* Called when it has stored the response to a request that it sent at `since_ns`. */
void turn_worked(struct part *part, uint64_t since_ns, int parent_has_clients);

/* ---- parent.c -------------------------------------------------------------------------------- */

/* A partition that takes its part of the log of an ancestor. */
struct heir {
    struct sieve sieve; /* must be first */
    const struct table *table;
    uint32_t partition;
};

/* A replica of a child, as the leader of its parent sees it while it answers. */
struct asker {
    struct heir heir;
    uint32_t replica;
};

struct heir heir_of(const struct table *t, uint32_t partition);
/* Finds the replica of a child that the server `id` has. Returns 0 if the part is not the leader of
 * its parent, or cannot give it anything yet. */
int parent_admit(struct part *part, uint64_t stream, const char *id, struct asker *ret_asker);
/* S3: whether this is a cache that still makes room for its copy, and by how many percent it has to
 * shrink for that; see account_shrink. */
int parent_is_shrinking(const struct part *part);
int parent_shrink(const struct part *part);
/* S5: whether it is frozen, and a later leader has committed its own first record after the cut.
 * A page would count that as committed in the child, whose other replicas never get it. */
int parent_is_past_cut(const struct part *part);
/* Keeps the journal from this offset on for it; UINT64_MAX: from the same one as before. */
void parent_hold(struct part *part, const struct asker *a, uint64_t offset);
/* The lowest offset that a child needs, or UINT64_MAX. */
uint64_t parent_held(struct part *part, uint64_t now_ns);
void parent_end(struct part *part);
void replica_divide(void *self, struct kvs_request *req);

#endif
