/* SPDX-License-Identifier: MIT
 *
 * Installs a large key as a whole; large_keys.h has the steps.
 *
 * The parts are stored under a new id, behind a marker. So if the load ends for any reason, they
 * are ordinary garbage once its lease is gone. The procedure verifies them and writes the head in
 * one unit. */
#include <inttypes.h>

#include "keys_private.h"

#define LEASE_MS 120000u
#define HOLD_MS  3600000u
/* So many parts take no longer than a batch. A call that is paced may have to run again. */
#define UNPACED_MAX 4096u

struct load {
    struct large_key key;
    struct load_step step;
    struct layouts layouts;
    struct kvs_txn *txn;
    enum load_state state;
    struct kvs_error flaw; /* why it is not whole */
};

int load_step_read(struct kvs_slice body, struct load_step *ret)
{
    struct kvs_reader r = kvs_read_begin(body);

    ret->flags = kvs_read_u8(&r);
    ret->number = kvs_read_u64(&r);
    ret->total_plus_one = kvs_read_varint(&r);
    ret->head = item_decode(&r);
    ret->head.expires_at_ms = kvs_read_varint(&r);
    ret->parts = r.rest;
    return !r.failed && is_key(ret->head.key) && ret->head.expires_at_ms <= INT64_MAX;
}

static int has_flag(const struct load *l, enum load_flag flag)
{
    return (l->step.flags & flag) != 0;
}

static int lease_renew(const struct load *l, uint64_t ms)
{
    char room[ID_KEY_MAX];
    const struct kvs_txn_item lease = {id_key(KVS_LEASE_PREFIX, l->key.told.id, room),
                                       kvs_slice("", 0), kvs_slice_str(KVS_PART_TYPE),
                                       l->txn->latest_ms + ms};

    return l->txn->put(l->txn, &lease, 0);
}

/* Ends the lease, and has the parts deleted unless the key was installed with them. */
static int load_end(struct load *l, enum load_state state)
{
    char room[ID_KEY_MAX];
    int rc = l->txn->del(l->txn, id_key(KVS_LEASE_PREFIX, l->key.told.id, room));

    l->state = state;
    return rc != 0 ? rc : key_release(&l->key);
}

static int parts_put(struct load *l)
{
    struct kvs_reader r = kvs_read_begin(l->step.parts);
    uint64_t steps = 0;
    int rc = 0;

    for (uint64_t count = 0; rc == 0 && r.rest.len > 0; count++) {
        struct kvs_slice rest = kvs_read_sized(&r), value = kvs_read_sized(&r);

        rc = r.failed ? KVS_EINVAL : key_put_part(&l->key, rest, value);
        if (rc == 0 && count >= UNPACED_MAX) {
            rc = pace_step(l->key.t, &steps);
        }
    }
    return rc;
}

static uint64_t parts_count(const struct load *l)
{
    char room[ID_KEY_MAX];
    struct kvs_slice prefix = id_key(l->key.layout->of->part_prefix, l->key.told.id, room);
    struct kvs_txn_cursor at;
    uint64_t count = 0;
    int more = l->txn->seek(l->txn, &at, prefix, kvs_slice(NULL, 0), 0);

    while (more && pace_step(l->key.t, &count) == 0) {
        more = l->txn->next(l->txn, &at);
    }
    return count;
}

static int load_verify(struct load *l)
{
    const struct large_key *k = &l->key;

    if (k->told.is_open && l->step.total_plus_one != 0) {
        uint64_t count = parts_count(l), total = l->step.total_plus_one - 1;

        if (count != total) {
            return kvs_err(&l->flaw, KVS_ECORRUPT, "it has %" PRIu64 " of %" PRIu64 " parts", count,
                           total);
        }
    }
    return k->layout->of->verify(key_state(k), l->txn, &k->head, &l->flaw);
}

/* Finds the large key of any procedure that the table has in the place of this one. */
static int stored_find(const struct load *l, struct large_key *ret)
{
    enum item_role role;

    *ret = (struct large_key){.t = l->key.t};
    if (!l->txn->peek(l->txn, l->key.head.key, &ret->head)) {
        return 0;
    }
    ret->layout = layout_of(&l->layouts, &ret->head, &role);
    return layout_describe(ret->layout, &ret->head, &ret->told) > 0;
}

static int may_salvage(const struct load *l)
{
    struct kvs_txn_item found;

    return has_flag(l, LOAD_SALVAGE) ||
           (has_flag(l, LOAD_SALVAGE_NEW) && !l->txn->peek(l->txn, l->key.head.key, &found));
}

static int load_finish(struct load *l, struct kvs_error *err)
{
    const struct large_key *k = &l->key;
    enum load_state state = LOAD_INSTALLED;
    struct large_key former;
    int rc = load_verify(l), replaces = stored_find(l, &former);

    if (rc == 0 && has_flag(l, LOAD_HOLD)) {
        l->state = LOAD_HELD;
        return lease_renew(l, HOLD_MS);
    }
    if (rc == 0) {
        rc = k->layout->of->install(key_state(k), l->txn, &k->head, err);
    } else if (rc == KVS_ECORRUPT && may_salvage(l)) {
        state = LOAD_SALVAGED;
        rc = k->layout->of->salvage(key_state(k), l->txn, &k->head, err);
    }
    if (rc == KVS_ECORRUPT) {
        l->txn->undo(l->txn);
        return load_end(l, LOAD_INCOMPLETE);
    }
    rc = rc == 0 && replaces ? key_release(&former) : rc;
    return rc != 0 ? rc : load_end(l, state);
}

static int load_extend(struct load *l, struct kvs_error *err)
{
    struct large_key stored;
    int rc;

    if (!stored_find(l, &stored) || !key_is_installed(&l->key) || !stored.told.is_open ||
        parts_count(l) != stored.told.part_count) {
        l->state = LOAD_EXISTS;
        return 0;
    }
    l->key = stored;
    rc = parts_put(l);
    rc = rc != 0 ? rc : load_verify(l);
    if (rc == KVS_ECORRUPT) {
        l->txn->undo(l->txn);
        l->state = LOAD_INCOMPLETE;
        return 0;
    }
    l->state = LOAD_INSTALLED;
    return rc != 0 ? rc : stored.layout->of->install(key_state(&stored), l->txn, &stored.head, err);
}

static int load_advance(struct load *l, struct kvs_error *err)
{
    const struct large_key *k = &l->key;
    struct kvs_txn_item found;
    int has_marker = key_peek(k, k->layout->of->marker_prefix, &found), rc;

    if (has_marker && !kvs_slice_eq(found.value, k->head.key)) {
        l->state = LOAD_DROPPED; /* the id is another key's */
        return 0;
    }
    if (key_is_installed(k)) {
        return load_end(l, LOAD_INSTALLED);
    }
    if (has_flag(l, LOAD_DROP) ||
        !(has_flag(l, LOAD_FIRST) || (has_marker && key_peek(k, KVS_LEASE_PREFIX, &found)))) {
        return load_end(l, LOAD_DROPPED);
    }
    if (has_flag(l, LOAD_IF_ABSENT) && l->txn->peek(l->txn, k->head.key, &found)) {
        l->state = LOAD_EXISTS;
        return has_marker ? load_end(l, LOAD_EXISTS) : 0;
    }
    rc = has_marker ? 0 : key_put_marker(k);
    rc = rc != 0 ? rc : parts_put(l);
    if (rc != 0) {
        return rc;
    }
    return has_flag(l, LOAD_LAST) ? load_finish(l, err) : lease_renew(l, LEASE_MS);
}

int keys_load_task(struct invocation *t, struct kvs_error *err)
{
    static const char *const STATES[] = {LOAD_STATES};
    struct load l = {.key.t = t, .txn = &t->txn};
    struct kvs_buf *out = &t->call->output;
    enum item_role role;
    int rc;

    (void)load_step_read(t->call->input, &l.step); /* the request was routed by it */
    layouts_find(t->p->host, &l.layouts);
    l.key.head = l.step.head;
    l.key.layout = layout_of(&l.layouts, &l.key.head, &role);
    if (l.key.layout == NULL) {
        return kvs_err(err, KVS_EINVAL,
                       "server '%s' has no procedure for this content type: add the plugin to the "
                       "settings of every storage server",
                       t->p->host->node_id);
    }
    if (layout_describe(l.key.layout, &l.key.head, &l.key.told) <= 0) {
        return kvs_err(err, KVS_EINVAL, "the head is damaged, or is not that of a large key");
    }
    rc = key_rename_parts(&l.key, l.step.number);
    if (rc != 0) {
        return rc;
    }
    kvs_buf_append_str(out, "{");
    kvs_json_bytes_member(out, "id", l.key.told.id);
    if (t->call->partition_key.ptr != NULL) {
        kvs_buf_append_str(out, ",");
        kvs_json_bytes_member(out, "partition_key", t->call->partition_key);
    }
    rc = has_flag(&l, LOAD_EXTEND) ? load_extend(&l, err) : load_advance(&l, err);
    kvs_json_text(out, "state", STATES[l.state]);
    if (l.flaw.code != 0) {
        kvs_json_text(out, "detail", l.flaw.msg);
    }
    kvs_buf_append_str(out, "}");
    return refusal_explain(t, rc, err);
}
