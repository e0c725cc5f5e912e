/* SPDX-License-Identifier: MIT
 *
 * A request replica.fetch on the leader, as fetch.c and pipe.c share it. */
#ifndef STORAGE_FETCH_H
#define STORAGE_FETCH_H

#include "replica/replica.h"
#include "replica/wire.h"

/* The positions of a request that belong to one loop of this server. */
struct fetch_share {
    struct kvs_task visit, woken;
    struct fetch_share *next; /* next one in loop.fetches */
    struct fetch *fetch;
    struct kvs_buf out; /* the entries of the response */
    uint32_t loop, first, count, entries;
    /* The members up to `given` are used only by the loop of this share. listed: the share is in
     * loop.fetches; final: the loop checks its positions for the last time. */
    uint32_t listed, final;
    uint32_t reads; /* reads of the journal in progress */
    uint32_t ahead; /* a position with a newer leader epoch was skipped */
    uint32_t each;  /* maximum number of bytes for each position */
    uint64_t given; /* bytes given so far, including reads in progress */
    uint32_t waits; /* used by the request's loop: visit this share next time */
    uint32_t hw_news;
    /* R27: the request should be answered now; or else it may take records at this time, or 0. */
    uint32_t is_due;
    uint64_t turn_ns;
    _Atomic uint32_t is_waking; /* `woken` is on its way */
    uint64_t lent_until_ns;     /* R26: for all its positions, at the last visit */
};

struct fetch {
    struct storage *svc;
    struct kvs_request *req;
    char id[NODE_ID_SIZE];
    uint64_t node_epoch;
    uint64_t arrived_ns, until_ns, trip_ns; /* the last two only if it is piped */
    uint32_t max_bytes, wait_ms, count, flags, is_idle, is_eager, borrows, is_piped, is_lane;
    uint32_t has_looked;        /* a piped request has visited all loops before */
    int shrink;                 /* of the follower; see account_shrink */
    uint32_t share_bytes;       /* part of max_bytes for each loop */
    uint32_t phase, woken;      /* used by the request's loop */
    struct fetch_position *at;  /* [count], grouped by loop */
    struct fetch_share *shares; /* [loop_count] */
    struct kvs_wait wait;
    struct kvs_task done;
    _Atomic uint32_t left;
};

static inline void put_entry(struct fetch_share *sh, struct fetch_entry *e, size_t at)
{
    if (!sh->out.failed) {
        e->size = (uint32_t)(sh->out.len - at - FETCH_ENTRY_SIZE);
        fetch_entry_put(sh->out.ptr + at, e);
        sh->entries++;
    }
}

/* Reserves space for the header of an entry and returns its position. */
static inline size_t entry_room(struct fetch_share *sh)
{
    size_t at = sh->out.len;

    if (kvs_buf_reserve(&sh->out, FETCH_ENTRY_SIZE) != NULL) {
        sh->out.len += FETCH_ENTRY_SIZE;
    }
    return at;
}

/* R10: whether the follower's log diverges from the log of this partition. */
static inline int diverges(const struct partition *p, const struct fetch_position *at,
                           struct fetch_entry *e)
{
    if (at->offset == 0) {
        return 0;
    }
    partition_epoch_end(p, at->last_epoch, &e->epoch, &e->end);
    return e->epoch != at->last_epoch || e->end < at->offset;
}

static inline struct part *part_of(const struct fetch_share *sh, const struct fetch_position *at)
{
    return part_find(&sh->fetch->svc->loops[sh->loop], (uint32_t)(at->stream >> 32),
                     (uint32_t)at->stream);
}

static inline int is_ahead(const struct part *part, const struct fetch_position *at)
{
    return part != NULL && !part->closed && at->leader_epoch > part->leader_epoch;
}

static inline int leads_at(const struct part *part, const struct fetch_position *at)
{
    return part != NULL && !part->closed && part->lead != NULL &&
           part->leader_epoch == at->leader_epoch;
}

/* R27: visits a position of a piped request. Returns 0 if it needs the ordinary answer. */
int pipe_visit(struct fetch_share *sh, const struct fetch_position *at);
/* Whether a visit would find records, and the request does not wait for its turn already. */
int pipe_has_news(const struct fetch_share *sh);

#endif
