/* SPDX-License-Identifier: MIT
 *
 * Runs procedures in a partition; kvs/procedure.h says what they can rely on.
 *
 * All records of a call are in one batch, so the journal and the followers take all or none. A
 * transaction notes whether it has seen anything that is not committed, tombstones included. If so,
 * its response waits like that of a write. Otherwise it is a strong read (R14). */
#ifndef STORAGE_TRANSACTION_H
#define STORAGE_TRANSACTION_H

#include "kvs/procedure.h"
#include "partition.h"

struct procedure {
    const struct kvs_procedure_ops *ops;
    void *self;
};

/* What the response of a call depends on. Each includes the former ones. */
enum call_basis { BASIS_NOTHING, BASIS_COMMITTED, BASIS_PENDING, BASIS_WRITTEN };

struct procedure_call {
    struct write_batch wb; /* without operations; the caller sets acks, over_memory, arena and cb */
    struct procedure procedure;
    struct kvs_slice partition_key; /* ptr is NULL if there is none */
    struct kvs_slice input;
    struct kvs_buf output;
    uint32_t is_read_only;
    /* Implements kvs_txn.wait. */
    void (*wait)(struct procedure_call *call, struct kvs_slice key, uint64_t limit_ms);
    /* Set by partition_run: what the procedure has returned, and why. */
    enum call_basis basis;
    struct kvs_error refusal; /* its code is 0 if the output is valid */
};

/* Runs the procedure. If this returns 0, call partition_answer in the same round of the loop,
 * unless nothing was written and the response is not needed. Otherwise nothing was written; the
 * codes are those of partition_write. */
int partition_run(struct partition *p, struct procedure_call *call);
/* Has call->wb.cb called, now or later, once the result may be told. Returns 0, or a code without
 * calling it. */
int partition_answer(struct partition *p, struct procedure_call *call);
/* Gives each procedure that has state here a turn, or frees the state if this replica no longer
 * leads. Returns 1 if there is more to do. */
int partition_upkeep(struct partition *p);

#endif
