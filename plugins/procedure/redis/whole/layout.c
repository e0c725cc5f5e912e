/* SPDX-License-Identifier: MIT
 *
 * The functions of struct kvs_layout; see whole.h. */
#include <stdlib.h>

#include "store/topics.h"
#include "whole.h"

#define VERIFIED_ALWAYS 512u /* members; see is_due */

static int is_packed_well(const struct collection *k)
{
    struct kvs_reader r = kvs_read_begin(k->packed);
    struct packed_entry e;
    uint64_t count = 0;

    while (packed_read(&r, &e)) {
        count += k->type != TYPE_STREAM || is_ordinal(e.name);
    }
    return !r.failed && count == collection_items(k);
}

static int redis_describe(void *self, const struct kvs_txn_item *stored, struct kvs_head *ret)
{
    const struct kvs_txn_item item = item_unwrap(*stored);
    struct head_parts told;
    struct collection k;

    (void)self;
    ret->name = redis_name(item.key);
    if (!is_collection(type_of(&item))) {
        return 0;
    }
    if (!head_read(&item, &k)) {
        return KVS_ECORRUPT;
    }
    if (!k.is_spread) {
        return is_packed_well(&k) ? 0 : KVS_ECORRUPT;
    }
    if (!head_parts_read(stored->key, stored->content_type, stored->value, &told)) {
        return KVS_ECORRUPT;
    }
    if (is_digest(stored->key)) {
        char room[KVS_KEY_SIZE_MAX];

        if (!kvs_slice_eq(stored->key,
                          kvs_slice(room, redis_key_store(redis_key(item.key), room)))) {
            return KVS_ECORRUPT;
        }
    }
    ret->id = kvs_slice(stored->value.ptr + told.id_at, ID_SIZE);
    ret->part_count = told.item_count;
    ret->is_open = (uint32_t)told.omits_groups;
    return 1;
}

/* A unit without a client. Listeners hear of its writes as of those over HTTP. */
struct work {
    struct request request;
    struct call call;
    struct kvs_txn_item head;
    struct collection k;
};

static void work_begin(struct work *w, struct database *db, struct kvs_txn *txn,
                       const struct kvs_txn_item *stored)
{
    /* The time limit of commands does not apply. */
    w->request =
        (struct request){.db = db, .txn = txn, .unit.budget.script_deadline_ns = UINT64_MAX};
    w->call = (struct call){.request = &w->request,
                            .txn = txn,
                            .out = &w->request.out,
                            .command = &COMMANDS[CMD_restore]};
    kvs_arena_init(&w->call.arena, db->host, NULL, 0);
    w->head = item_unwrap(*stored);
    KVS_ASSERT(db->host, head_read(&w->head, &w->k));
    w->k.call = &w->call;
}

/* Returns rc, unless the unit has failed. */
static int work_end(struct work *w, int rc, struct kvs_error *err)
{
    call_release(&w->call, w->call.allocated);
    kvs_arena_fini(&w->call.arena);
    lines_wake(w->request.db, w->call.txn);
    switch (w->request.unit.failure) {
    case FAILURE_NONE:
        return rc;
    case FAILURE_DAMAGED:
        return kvs_err(err, KVS_ECORRUPT, "a part is damaged");
    case FAILURE_CANCELED:
        return KVS_ECANCELED;
    case FAILURE_DISK_FULL:
        return KVS_ENOSPC;
    case FAILURE_VALUE_SIZE:
        return KVS_ETOOBIG;
    case FAILURE_WRITE_LIMIT:
        return KVS_ETOOMANY;
    default:
        return KVS_ENOMEM;
    }
}

static int redis_verify(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                        struct kvs_error *err)
{
    struct head_parts told;
    struct work w;

    work_begin(&w, state, txn, head);
    (void)head_parts_read(head->key, head->content_type, head->value, &told); /* it was described */
    return work_end(&w, collection_verify(&w.k, &told, err), err);
}

static int redis_install(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                         struct kvs_error *err)
{
    struct work w;

    work_begin(&w, state, txn, head);
    value_write(&w.call, &w.head);
    if (has_removal(&w.k)) {
        cleaner_note_removal(state, w.k.id);
    }
    return work_end(&w, 0, err);
}

static int redis_salvage(void *state, struct kvs_txn *txn, const struct kvs_txn_item *head,
                         struct kvs_error *err)
{
    struct work w;

    work_begin(&w, state, txn, head);
    return work_end(
        &w, collection_salvage(&w.k) ? 0 : kvs_err(err, KVS_ECORRUPT, "it has no members"), err);
}

const struct kvs_layout redis_layout = {
    .size = sizeof redis_layout,
    .id_size = ID_SIZE,
    .head_type = HEAD_PREFIX,
    .marker_prefix = MARKER_PREFIX,
    .part_prefix = ENTRY_PREFIX,
    .derived_prefix = ALARM_PREFIX,
    .alias_prefix = ESCAPED_PREFIX,
    .describe = redis_describe,
    .verify = redis_verify,
    .install = redis_install,
    .salvage = redis_salvage,
};

/* ---- after each write, for tests ------------------------------------------------------------- */

/* A large collection is verified only now and then, or filling it would take quadratic time. */
static int is_due(const struct collection *k)
{
    uint64_t dice = k->count ^ k->call->txn->now_ms;

    return k->count <= VERIFIED_ALWAYS || kvs_random_next(&dice) % k->count < VERIFIED_ALWAYS / 16;
}

static int stored_verify(struct call *c, const struct kvs_txn_item *head, struct kvs_error *err)
{
    struct kvs_head described = {0};
    struct head_parts told;
    struct work w;
    int rc = redis_describe(NULL, head, &described);

    if (rc <= 0) {
        return rc == 0 ? 0 : kvs_err(err, rc, "its head is malformed");
    }
    work_begin(&w, c->request->db, c->txn, head);
    (void)head_parts_read(head->key, head->content_type, head->value, &told); /* it was described */
    rc = is_due(&w.k) ? collection_verify(&w.k, &told, err) : 0;
    kvs_arena_fini(&w.call.arena);
    if (w.request.unit.failure == FAILURE_CANCELED) {
        (void)call_check(c, FAILURE_CANCELED);
    }
    return call_has_failed(&w.call) && w.request.unit.failure != FAILURE_DAMAGED ? 0 : rc;
}

void written_verify(struct call *c)
{
    const struct kvs_host *host = c->request->db->host;
    struct keys keys;

    if (!command_is(c->command, FREES) || getenv("KVS_VERIFY_WRITES") == NULL) {
        return;
    }
    key_indexes_begin(&keys, c->command, c->argv, c->argc);
    for (uint32_t i; !call_has_failed(c) && (i = key_index_next(&keys)) != 0;) {
        char room[LONG_KEY_SIZE];
        struct kvs_slice key = stored_key(c, item_key(c, c->argv[i]), room);
        struct kvs_txn_item head;
        struct kvs_error err;
        int is_sound = !c->txn->peek(c->txn, key, &head) || stored_verify(c, &head, &err) == 0;

        if (!is_sound) {
            KVS_LOG(host, KVS_LOG_ERROR, "key_unsound", "command=%s error='%s'", c->command->name,
                    err.msg);
        }
        KVS_ASSERT(host, is_sound);
    }
}
