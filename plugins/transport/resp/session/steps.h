/* SPDX-License-Identifier: MIT
 *
 * The job for a plugin's command without a key. kvs/command.h describes its steps.
 *
 *   steps.c  sends the steps to the partitions
 *   merge.c  runs the two steps that belong to the client's server */
#ifndef RESP_STEPS_H
#define RESP_STEPS_H

#include "session.h"

struct steps {
    const struct command *command; /* it stays in the input until it has its reply */
    size_t len;
    uint32_t argc;
    enum command_step step;   /* of the calls that are on their way */
    uint32_t open_count;      /* of those */
    uint32_t partition_count; /* that they assume */
    uint64_t timeout_ms;
    struct kvs_buf plan, result;
    /* What `finish` wants of a further round: its plan, and a varint of a partition and a sized
     * cursor for each call of `resume`. */
    struct kvs_buf next, resumed;
    struct call *calls[REDIS_PARTITIONS_MAX]; /* by partition; or NULL */
};

/* Starts the job for the first command of the input, which has been scanned. */
void steps_begin(struct conn *c, const struct command *command);
void steps_weigh(const struct steps *s, struct weight *w);
void steps_end(struct conn *c); /* the connection closes, or has nothing to do */

/* Call these functions of the plugin. If the command ends, they append one value to `reply`, which
 * must be empty. Otherwise merge_finish has filled `next`. */
void merge_slice(struct conn *c, struct kvs_slice partial, struct kvs_buf *reply);
void merge_finish(struct conn *c, struct kvs_buf *reply);

#endif
