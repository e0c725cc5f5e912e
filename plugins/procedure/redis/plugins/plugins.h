/* SPDX-License-Identifier: MIT
 *
 * Runs the commands of other plugins. kvs/command.h has the contract.
 *
 *   run.c          what every command gets: calls of built-in commands, memory, and a time limit
 *   steps.c        one step of a command without a key, for a FRAME_STEP
 *   keys.c         walks through the keys of the partition
 *   definitions.c  the named values that a plugin stores
 *   states.c       what plugins keep for this partition, its upkeep, and its notices
 *   reminders.c    has all partitions open their states, without a client */
#ifndef REDIS_PLUGINS_H
#define REDIS_PLUGINS_H

#include "store/store.h"

/* ---- run.c ----------------------------------------------------------------------------------- */

/* One call of a plugin's function. */
struct run {
    struct kvs_command_call told;
    struct call *call;
    struct inner_reply *replies;
    size_t reply_at; /* in the output */
    uint32_t may_use_keys, may_use_definitions, may_write;
    uint64_t ends_ns;         /* see has_time of struct kvs_command_call */
    struct key_walk *walk;    /* the last one, or NULL; see keys.c */
    struct kvs_slice resumed; /* the first cursor of the next round; see steps.c */
};

static inline struct run *run_of(struct kvs_command_call *told)
{
    return KVS_CONTAINER_OF(told, struct run, told);
}

void run_begin(struct run *run, struct call *c);
/* Makes the unit fail because the plugin has broken its contract. Returns 0. */
int run_blame(struct run *run, const char *fault);
/* If the unit has failed, this removes what the plugin has replied. */
void run_end(struct run *run, int needs_reply);

/* ---- steps.c --------------------------------------------------------------------------------- */

int step_frame_run(struct request *r, struct kvs_slice *commands); /* like pipeline_run */
void step_execute(struct call *c);
/* Like run_begin, with the functions for commands without a key. It may use nothing at first. */
void step_begin(struct run *run, struct call *c);
/* Lets it use all keys of the partition, and starts the time of its slice. */
void slice_begin(struct run *run);

/* ---- keys.c, definitions.c: the functions of struct kvs_command_call ------------------------- */

int run_walk(struct kvs_command_call *told, struct kvs_slice prefix, struct kvs_slice after,
             struct kvs_command_key *ret);
int run_find(struct kvs_command_call *told, struct kvs_slice position, struct kvs_command_key *ret);
int run_definition(struct kvs_command_call *told, struct kvs_slice after,
                   struct kvs_command_definition *ret);
int run_define(struct kvs_command_call *told, struct kvs_slice name, struct kvs_slice value);
int definitions_exist(struct kvs_txn *txn, const char *plugin);

/* ---- reminders.c ----------------------------------------------------------------------------- */

void reminders_upkeep(struct database *db, struct kvs_txn *txn);

/* ---- states.c -------------------------------------------------------------------------------- */

/* The state of the command's plugin, which this opens if necessary; or NULL. */
void *state_for(struct call *c);
/* From now on, no open state is used again. It may be in use, so it is closed later. */
void states_outdate(struct database *db);
void states_notice(struct database *db, const struct kvs_txn_change *change);
enum kvs_upkeep states_upkeep(struct database *db, struct kvs_txn *txn);
void states_free(struct database *db);

static inline enum kvs_upkeep upkeep_sooner(enum kvs_upkeep a, enum kvs_upkeep b)
{
    return a == KVS_UPKEEP_DONE || b == KVS_UPKEEP_AT_ONCE ? b : a;
}

#endif
