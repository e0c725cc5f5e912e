/* SPDX-License-Identifier: MIT
 *
 * Shared by the tasks of keys.h. A task sees the items of one partition key at a time, its *scope*,
 * as a procedure does. */
#ifndef STORAGE_KEYS_PRIVATE_H
#define STORAGE_KEYS_PRIVATE_H

#include "features/procedures/calls.h"
#include "keys.h"

#define NO_SCOPE   kvs_slice(NULL, 0)
#define PACE_STEPS 1024u

/* A key that a task works on. */
struct large_key {
    struct invocation *t;
    const struct layout *layout;
    struct kvs_txn_item head; /* it need not be stored */
    struct kvs_head told;
};

static inline void *key_state(const struct large_key *k)
{
    return procedure_state(k->t->p, k->layout->procedure);
}

/* Counts a step of a long loop. Returns 0 or KVS_ECANCELED. */
static inline int pace_step(struct invocation *t, uint64_t *count)
{
    return ++*count % PACE_STEPS == 0 && txn_pace(&t->txn) == KVS_PACE_STOP ? KVS_ECANCELED : 0;
}

/* Functions that write return 0, or the code of the write. */

/* Gives the key a head in the arena of the call, with the id of this number. */
int key_rename_parts(struct large_key *k, uint64_t number);
/* Finds its marker or its lease. */
int key_peek(const struct large_key *k, const char *prefix, struct kvs_txn_item *ret);
int key_put_marker(const struct large_key *k);
int key_put_part(const struct large_key *k, struct kvs_slice rest, struct kvs_slice value);
int key_belongs_here(const struct large_key *k); /* its slot, in a call without a scope */
int key_is_installed(const struct large_key *k);
/* Whether its marker has this partition key. */
int key_has_scope(const struct large_key *k, struct kvs_slice scope);
/* Has its parts deleted, unless it is installed. */
int key_release(const struct large_key *k);
/* Deletes up to `most` parts, and after the last one the marker. Returns 1 if some are left. */
int parts_erase(struct invocation *t, const struct kvs_layout *l, struct kvs_slice id,
                uint64_t most);
/* Returns rc. If that is the code of a write, `err` says what to do. */
int refusal_explain(const struct invocation *t, int rc, struct kvs_error *err);

#endif
