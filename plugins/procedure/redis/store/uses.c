/* SPDX-License-Identifier: MIT
 *
 * When keys were last used, for OBJECT IDLETIME; see store.h.
 *
 * Items have no room for that. So keys share the slots of a table, by their hashes, and a key may
 * seem to have been used when it was another one. It never seems idle for longer than it was. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store.h"

#define SLOT_COUNT (1u << 16)

struct uses {
    uint64_t began_ms;
    uint32_t slots[SLOT_COUNT]; /* seconds since then, rounded up */
};

static struct uses *uses_of(struct call *c)
{
    struct database *db = c->request->db;

    if (KVS_UNLIKELY(db->uses == NULL)) {
        db->uses = kvs_xcalloc(db->host, &redis_memory, sizeof *db->uses);
        db->uses->began_ms = c->txn->now_ms;
    }
    return db->uses;
}

static uint32_t *slot_of(struct call *c, struct kvs_slice key)
{
    return &uses_of(c)->slots[XXH3_64bits(key.ptr, key.len) % SLOT_COUNT];
}

static uint64_t age_ms(struct call *c)
{
    uint64_t began_ms = uses_of(c)->began_ms;

    return c->txn->now_ms > began_ms ? c->txn->now_ms - began_ms : 0;
}

void uses_note(struct call *c)
{
    struct keys keys;

    if ((c->command->flags & (NO_TOUCH | RUNS_SCRIPT)) != 0 || !call_touches(c)) {
        return;
    }
    key_indexes_begin(&keys, c->command, c->argv, c->argc);
    for (uint32_t i; (i = key_index_next(&keys)) > 0;) {
        *slot_of(c, c->argv[i]) = (uint32_t)((age_ms(c) + 999) / 1000);
    }
}

uint64_t idle_seconds(struct call *c, struct kvs_slice key)
{
    uint64_t now = age_ms(c) / 1000, used = *slot_of(c, key);

    return now > used ? now - used : 0;
}

void uses_free(struct database *db)
{
    kvs_free(db->host, &redis_memory, db->uses, sizeof *db->uses);
}
