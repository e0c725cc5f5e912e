/* SPDX-License-Identifier: MIT
 *
 * Jobs that send frames to several partitions of a database at once.
 *
 *   shares.c   sends each partition its share, and keeps what comes back
 *   ahead.c    a pipeline whose commands go to different partitions
 *   fanout.c   one command that concerns several, such as MGET or DBSIZE
 *
 * Each share is a call of its own: it has its own number, retries and errors. So it takes effect
 * once during a failover, and a partition that fails affects only its own commands. */
#ifndef RESP_SHARES_H
#define RESP_SHARES_H

#include "session.h"

/* ---- shares.c -------------------------------------------------------------------------------- */

struct share {
    struct shares *of;
    struct call *call;
    uint32_t index, partition;
    uint32_t flags, word_count; /* for its owner, to prepare the frame */
    uint32_t is_due;            /* its frame is begun */
    size_t commands_at;         /* in that */
    struct kvs_buf rows;        /* of the commands that count in statistics */
    /* What has come back. */
    uint32_t done_count;  /* of the rows: so many have a reply, or the error */
    uint32_t has_failed;  /* `replies` is the text of that error, and ends with a zero byte */
    uint32_t is_returned; /* the other commands have had no effect, and must go another way */
    struct kvs_buf replies;
    struct kvs_slice rest; /* of them, which its owner has not taken yet */
};

struct shares {
    uint32_t count, made_count; /* of `all`: those that are in use, and those that exist */
    uint32_t partition_count;   /* by which they were divided */
    uint32_t open_count;
    /* Called when all that were sent are back. Returns 1 if it has sent some again. May be NULL. */
    int (*ended)(struct conn *c);
    struct share *all[REDIS_PARTITIONS_MAX];
    struct share *by_partition[REDIS_PARTITIONS_MAX]; /* or NULL */
};

/* A struct shares is zero at first. */
void shares_weigh(const struct shares *all, struct weight *w);
void shares_fini(struct shares *all, const struct conn *c);
/* Forgets the former shares. None may be on its way. */
void shares_begin(struct shares *all, const struct conn *c);
struct share *share_add(struct shares *all, struct conn *c, uint32_t partition);

static inline struct share *share_of(struct shares *all, struct conn *c, uint32_t partition)
{
    return all->by_partition[partition] != NULL ? all->by_partition[partition]
                                                : share_add(all, c, partition);
}

/* Starts its frame, for commands with its flags. The owner appends them, and their rows. */
void share_begin(struct share *s);
/* Sends those that are begun, and makes the connection BUSY. */
void shares_send(struct shares *all, struct conn *c);

/* ---- ahead.c --------------------------------------------------------------------------------- */

/* These three need c->ahead. */
void ahead_weigh(const struct ahead *a, struct weight *w);
void ahead_end(struct conn *c);
/* Takes the replies of the next commands if they have run ahead, or starts a job for them. Returns
 * 0 if they need an ordinary frame. */
int ahead_step(struct conn *c);
/* Returns 0, and does nothing, unless the next commands may run ahead in several partitions. */
int ahead_begin(struct conn *c);
/* Whether commands in the input have run ahead, or may have. */
int ahead_is_open(const struct conn *c);
/* If so, an ordinary frame may have only so many bytes of commands. */
size_t ahead_room(const struct conn *c);

/* ---- fanout.c -------------------------------------------------------------------------------- */

/* These two need c->fanout. */
void fanout_weigh(const struct fanout *f, struct weight *w);
void fanout_end(struct conn *c);
/* Starts the job for the first command of the input, which has been scanned. */
void fanout_begin(struct conn *c, const struct command *command);

#endif
