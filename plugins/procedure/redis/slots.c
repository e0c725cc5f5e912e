/* SPDX-License-Identifier: MIT
 *
 * Keeps each unit within one slot, in a table that has `slots`; see redis.h.
 *
 * Its first key sets the slot of a unit. Any other slot makes it fail, even if both are in this
 * partition: so what works with one number of partitions works with all. With `slots: warn`, the
 * unit is only reported. Tools that name the partition themselves may use all of its keys. */
#include "store/store.h"

#define ADVICE                                                                                     \
    "Keys that are used together need the same {tag}, as in {user:1}:cart and {user:1}:name"

/* The unit is refused with this text, or only reported. Returns whether it may go on. */
KVS_PRINTF(2, 3) static int slot_leave(struct request *r, const char *fmt, ...)
{
    va_list args;

    if (r->unit.crossing == NULL) {
        r->unit.crossing = r->command != NULL ? r->command : &COMMANDS[CMD_exec];
    }
    if ((r->txn->flags & KVS_TXN_SLOTS) != 0) {
        va_start(args, fmt);
        unit_vfail(r, fmt, args);
        va_end(args);
    }
    return r->unit.failure == FAILURE_NONE;
}

static int shown_len(struct kvs_slice key)
{
    return (int)(key.len < KEY_SHOWN_MAX ? key.len : KEY_SHOWN_MAX);
}

static int partition_admit(struct request *r, uint32_t slot, struct kvs_slice key)
{
    uint32_t partition = redis_slot_partition(slot, partition_count(r->txn));

    return partition == partition_own(r->txn) ||
           slot_leave(r, "CROSSSLOT key '%.*s' belongs to partition %u, but this is partition %u",
                      shown_len(key), key.ptr, partition, partition_own(r->txn));
}

int slot_admit(struct request *r, uint32_t slot, struct kvs_slice key)
{
    struct unit_texts *texts = &r->db->unit_texts;

    if (r->bound == BOUND_PARTITION) {
        return partition_admit(r, slot, key);
    }
    if (r->unit.slot_plus_one == 0) {
        r->unit.slot_plus_one = slot + 1;
        texts->first_len = (size_t)shown_len(key);
        memcpy(texts->first_key, key.ptr, texts->first_len);
        return partition_admit(r, slot, key);
    }
    return r->unit.slot_plus_one == slot + 1 ||
           slot_leave(
               r,
               "CROSSSLOT Keys in request don't hash to the same slot: '%.*s' and '%.*s'. " ADVICE,
               (int)texts->first_len, texts->first_key, shown_len(key), key.ptr);
}

static int key_admit(struct call *c, struct kvs_slice key)
{
    struct request *r = c->request;

    if (c->place == CALL_ALONE && command_is(c->command, ANY_SLOTS)) {
        return partition_count(c->txn) == 1 || partition_admit(r, redis_key_slot(key), key);
    }
    if (c->place == CALL_IN_SCRIPT && r->bound == BOUND_SLOT && r->unit.slot_plus_one == 0) {
        return slot_leave(r,
                          "CROSSSLOT the script uses the key '%.*s', but declares none. Pass it in "
                          "KEYS. " ADVICE,
                          shown_len(key), key.ptr);
    }
    return slot_admit(r, redis_key_slot(key), key);
}

int prefix_admit(struct call *c, struct kvs_slice prefix)
{
    if (redis_key_tag(prefix).len > 0) {
        return key_admit(c, prefix);
    }
    return slot_leave(c->request,
                      "CROSSSLOT '%s' concerns all slots, unless its pattern has the {tag} of the "
                      "script before any wildcard",
                      c->command->name);
}

/* Such a unit cannot cross slots, and its transport has routed it by that key. */
static int has_only_key(const struct call *c)
{
    return c->place == CALL_ALONE && c->command->first_key > 0 &&
           c->command->first_key == c->command->last_key && !keys_move(c->command) &&
           !command_is(c->command, RUNS_SCRIPT);
}

int slots_admit(struct call *c)
{
    struct request *r = c->request;
    struct keys keys;

    if (has_only_key(c)) {
        return 1;
    }
    if (c->place == CALL_IN_SCRIPT && (call_is(c, CMD_keys) || call_is(c, CMD_scan))) {
        return 1; /* see prefix_admit */
    }
    if (c->place != CALL_ALONE && r->bound == BOUND_SLOT && command_is(c->command, ALL_KEYS)) {
        return slot_leave(r,
                          "CROSSSLOT '%s' concerns all slots, so it cannot be part of a "
                          "transaction or script",
                          c->command->name);
    }
    if (call_is(c, CMD_function)) {
        return slot_admit(r, 0, kvs_slice_str("FUNCTION")); /* where the libraries are */
    }
    if (command_has_channels(c->command) || command_is_uneven(c->command, c->argc)) {
        return 1;
    }
    key_indexes_begin(&keys, c->command, c->argv, c->argc);
    for (uint32_t i; (i = key_index_next(&keys)) > 0;) {
        if (!call_spend(c, 1) || !key_admit(c, c->argv[i])) {
            return 0;
        }
    }
    return 1;
}

void crossing_note(struct request *r)
{
    struct kvs_buf name;

    buf_init(&name, r->db);
    kvs_buf_append_str(&name, r->unit.crossing->name);
    note_add(r, NOTE_CROSS_SLOT, &name);
}
