/* SPDX-License-Identifier: MIT
 *
 * Runs procedures in a partition; kvs/procedure.h says what they can rely on.
 *
 * The records of a call are committed together: they are in one batch, or in one unit (log/unit.c).
 * A call notes whether it has seen anything that is not committed, tombstones included. If so,
 * its response waits like that of a write. Otherwise it is a strong read (R14). */
#ifndef STORAGE_PROCEDURES_H
#define STORAGE_PROCEDURES_H

#include "kvs/procedure.h"
#include "partition.h"

struct procedure {
    const struct kvs_procedure_ops *ops;
    void *self;
};

/* What the response of a call depends on. Each includes the former ones. */
enum call_basis { BASIS_NOTHING, BASIS_COMMITTED, BASIS_PENDING, BASIS_WRITTEN };

/* Tells the attempts of a call from other calls; see struct kvs_sequence in kvs/transport.h. */
struct call_number {
    uint64_t sender, number, floor; /* the number is 0 if it has none */
    uint64_t first_ns; /* the first attempt was not sent later; by this server's clock */
    uint32_t is_repeated;
    uint32_t first_epoch; /* of the leader to which that was sent */
};

struct invocation;
/* Work of storage itself that needs a kvs_txn. It returns what a procedure would. */
typedef int task_fn(struct invocation *t, struct kvs_error *err);

struct procedure_call {
    /* Without operations. The caller sets acks, verdict, arena and cb, and may set an idempotency
     * key and its hash instead of a number. */
    struct write_batch wb;
    struct call_number number;
    struct procedure procedure;
    task_fn *task;                  /* runs in its place, unless it is NULL */
    struct kvs_slice partition_key; /* ptr is NULL if there is none */
    struct kvs_slice input, table;
    const char *caller_tables, *caller_restrictions;
    struct kvs_buf output;
    uint64_t reserved_bytes; /* what the account has set aside for it */
    uint32_t is_upkeep;      /* no client has sent it, and the account refuses it nothing */
    uint32_t is_read_only, is_forwarded;
    uint32_t output_extra; /* bytes that the output may have beyond KVS_PROCEDURE_OUTPUT_MAX */
    /* It assumes another number of partitions. A leader, which has looked for earlier attempts,
     * returns CALL_IS_OUTDATED instead of running it. */
    uint32_t is_outdated;
    uint32_t is_confirmed; /* this replica has still led after the request arrived (R14) */
    /* Implements kvs_txn.wait. */
    void (*wait)(struct procedure_call *call, struct kvs_slice key, uint64_t limit_ms);
    /* Called when a long call has ended, with what partition_run returns for others. NULL: the call
     * is never run as a long one. */
    void (*ran)(struct procedure_call *call, struct partition *p, int rc);
    /* Set by partition_run: what the procedure has returned, and why. */
    enum call_basis basis;
    struct kvs_error refusal; /* its code is 0 if the output is valid */
    uint32_t is_table_full;   /* a task was refused for that */
};

#define CALL_IS_LONG        1
#define CALL_IS_UNCONFIRMED 2
#define CALL_IS_RECALLED    3
#define CALL_IS_FORGOTTEN   4
#define CALL_IS_OUTDATED    5
#define CALL_IS_CROWDED     6

static inline int call_may_recur(const struct procedure_call *call)
{
    return call->number.number != 0 || call->wb.idempotency_key.ptr != NULL;
}

/* Must be called before partition_run and partition_write. Returns 1 if the request has to wait
 * for its turn: then `task` is run later, on this loop, and looks for the partition again. */
int partition_defer(struct partition *p, struct kvs_task *task);
/* Looks for an earlier attempt of a call that may recur. It must precede partition_run in the same
 * round, and any refusal. Returns 0 if there was none, or it has had no effect. CALL_IS_RECALLED:
 * the call has the results of that attempt, for partition_answer. CALL_IS_FORGOTTEN: it must not
 * run, but they were not kept. CALL_IS_CROWDED: there was none, but there is no room to remember
 * its response now. Or KVS_EREUSED, or KVS_ENOMEM for the results. */
int partition_recall(struct partition *p, struct procedure_call *call);
/* Runs the procedure. If this returns 0, call partition_answer in the same round of the loop,
 * unless nothing was written and the response is not needed. Otherwise nothing was written; the
 * codes are those of partition_write. CALL_IS_LONG means that it runs again from its beginning, in
 * later rounds, and call->ran gets the result. CALL_IS_UNCONFIRMED means that it has to be run
 * again after partition_confirm. */
int partition_run(struct partition *p, struct procedure_call *call);
/* Has call->wb.cb called, now or later, once the result may be told. Returns 0, or a code without
 * calling it. */
int partition_answer(struct partition *p, struct procedure_call *call);
/* Gives each procedure that has state here a turn, or frees the state if this replica no longer
 * leads. Returns the most urgent of their wishes. With `has_clients`, what they write at leisure
 * waits for the next request or upkeep to reach the journal, so the caller must call again soon. */
enum kvs_upkeep partition_upkeep(struct partition *p, struct kvs_slice table, int has_clients);
/* The sum of what the procedures could save by packing; 0 if that is a small share. */
uint64_t partition_packable_bytes(const struct partition *p);
/* S5: call these functions of all procedures. The first returns whether all have finished. */
int partition_hand_over(struct partition *p, struct kvs_slice table);
void partition_take_over(struct partition *p);

#endif
