/* SPDX-License-Identifier: MIT
 *
 * A partition for tests of procedures; see kvs/mock.h.
 *
 * It is a list of all versions, newest first, so undoing is cutting it. A sorted array finds the
 * current ones. Its memory does not come from the host, so that only the procedure's allocations
 * fail. */
#include <stdlib.h>

#include "kvs/procedure.h"
#include "mock_private.h"

struct version {
    struct version *older;
    struct version *replaced; /* the former version of its key, or NULL */
    struct kvs_txn_item item; /* value.ptr is NULL if it is deleted */
    uint64_t number;
    char bytes[];
};

struct kvs_mock_partition {
    struct kvs_txn txn; /* must be first */
    const struct kvs_host *host;
    uint64_t used_ns;              /* see txn_pace */
    struct version *newest, *unit; /* unit: the newest version when the unit began */
    struct version **current;      /* [key_count], the newest version of each key, in order */
    size_t key_count, key_cap;
    uint64_t version_count;
    int refusal;
    struct version *call;                     /* the newest version when the call began */
    uint64_t paces_left;                      /* 0: the call is stopped */
    const struct kvs_procedure_ops *observer; /* or NULL */
    void *observer_state;
};

struct walk {
    struct kvs_slice prefix;
    uint32_t how;
};

static struct kvs_mock_partition *partition_of(struct kvs_txn *txn)
{
    return (struct kvs_mock_partition *)txn;
}

/* How many keys are below this one, or also equal to it. */
static size_t rank(const struct kvs_mock_partition *p, struct kvs_slice key, int or_equal)
{
    size_t low = 0, high = p->key_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (kvs_slice_cmp(p->current[middle]->item.key, key) < or_equal) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct version *find(struct kvs_txn *txn, struct kvs_slice key)
{
    const struct kvs_mock_partition *p = partition_of(txn);
    size_t i = rank(p, key, 0);

    return i < p->key_count && kvs_slice_eq(p->current[i]->item.key, key) ? p->current[i] : NULL;
}

static void version_push(struct kvs_mock_partition *p, struct version *v)
{
    size_t i = rank(p, v->item.key, 0);

    v->replaced = find(&p->txn, v->item.key);
    if (p->key_count == p->key_cap) {
        p->key_cap = 2 * p->key_cap + 16;
        p->current = mock_need(realloc(p->current, p->key_cap * sizeof(void *)));
    }
    if (v->replaced == NULL) {
        memmove(p->current + i + 1, p->current + i, (p->key_count++ - i) * sizeof(void *));
    }
    p->current[i] = v;
    v->older = p->newest;
    p->newest = v;
}

static void version_pop(struct kvs_mock_partition *p)
{
    struct version *v = p->newest;
    size_t i = rank(p, v->item.key, 0);

    p->current[i] = v->replaced;
    if (v->replaced == NULL) {
        memmove(p->current + i, p->current + i + 1, (--p->key_count - i) * sizeof(void *));
    }
    p->newest = v->older;
    free(v);
}

static int exists(struct kvs_txn *txn, const struct version *v)
{
    return v != NULL && v->item.value.ptr != NULL &&
           (v->item.expires_at_ms == 0 || v->item.expires_at_ms > txn->now_ms);
}

static int txn_get(struct kvs_txn *txn, struct kvs_slice key, struct kvs_txn_item *ret)
{
    const struct version *v = find(txn, key);

    if (!exists(txn, v)) {
        return 0;
    }
    *ret = v->item;
    return 1;
}

static int txn_seek(struct kvs_txn *txn, struct kvs_txn_cursor *c, struct kvs_slice prefix,
                    struct kvs_slice key, uint32_t how)
{
    const struct kvs_mock_partition *p = partition_of(txn);
    int is_backward = (how & KVS_WALK_BACKWARD) != 0, is_after = (how & KVS_WALK_AFTER) != 0;
    size_t low = 0, high = p->key_count;

    memcpy(c->opaque, &(struct walk){prefix, how}, sizeof(struct walk));
    if (key.ptr != NULL && is_backward) {
        high = rank(p, key, !is_after);
    } else if (key.ptr != NULL) {
        low = rank(p, key, is_after);
    }
    while (low < high) {
        const struct version *v = p->current[is_backward ? --high : low++];
        struct kvs_slice k = v->item.key;

        if (exists(txn, v) && k.len >= prefix.len &&
            kvs_slice_eq(kvs_slice(k.ptr, prefix.len), prefix)) {
            c->item = v->item;
            return 1;
        }
    }
    c->item = (struct kvs_txn_item){0};
    return 0;
}

static int txn_next(struct kvs_txn *txn, struct kvs_txn_cursor *c)
{
    struct walk w;

    memcpy(&w, c->opaque, sizeof w);
    return c->item.key.ptr != NULL &&
           txn_seek(txn, c, w.prefix, c->item.key, w.how | KVS_WALK_AFTER);
}

static struct kvs_slice copy(char **at, struct kvs_slice bytes)
{
    if (bytes.len > 0) {
        memcpy(*at, bytes.ptr, bytes.len);
    }
    *at += bytes.len;
    return kvs_slice(*at - bytes.len, bytes.len);
}

static void change_wake(const struct kvs_txn_change *change, struct kvs_slice key)
{
    (void)change;
    (void)key;
}

static const struct kvs_txn_item *observed(const struct version *v)
{
    return v == NULL || v->item.value.ptr == NULL ||
                   kvs_slice_eq_str(v->item.content_type, KVS_PART_TYPE)
               ? NULL
               : &v->item;
}

static void change_tell(struct kvs_mock_partition *p, const struct version *v)
{
    struct kvs_txn_change change = {sizeof change, KVS_CAUSE_WRITTEN,
                                    observed(find(&p->txn, v->item.key)), observed(v), change_wake};

    if (change.before != NULL || change.after != NULL) {
        p->observer->changed(p->observer_state, &change);
    }
}

static int add(struct kvs_txn *txn, struct kvs_txn_item item, int is_delete)
{
    struct kvs_mock_partition *p = partition_of(txn);
    struct version *v;
    char *at;

    if ((txn->flags & KVS_TXN_READ_ONLY) != 0 || p->refusal != 0) {
        return p->refusal != 0 ? p->refusal : KVS_EACCES;
    }
    if (item.key.len == 0 || item.key.len > KVS_KEY_SIZE_MAX) {
        return KVS_EINVAL;
    }
    if (item.value.len > KVS_VALUE_SIZE_DEFAULT) {
        return KVS_ETOOBIG;
    }
    v = malloc(sizeof *v + item.key.len + item.value.len + item.content_type.len);
    if (v == NULL) {
        abort();
    }
    at = v->bytes;
    v->item.key = copy(&at, item.key);
    v->item.value = is_delete ? kvs_slice(NULL, 0) : copy(&at, item.value);
    v->item.content_type = copy(&at, item.content_type);
    v->item.expires_at_ms = item.expires_at_ms;
    v->number = ++p->version_count;
    if (p->observer != NULL && p->observer->observes(p->observer_state)) {
        change_tell(p, v);
    }
    version_push(p, v);
    return 0;
}

static int txn_put(struct kvs_txn *txn, const struct kvs_txn_item *item, uint32_t flags)
{
    (void)flags;
    return add(txn, *item, 0);
}

static int txn_del(struct kvs_txn *txn, struct kvs_slice key)
{
    return add(txn, (struct kvs_txn_item){.key = key}, 1);
}

static int txn_touch(struct kvs_txn *txn, struct kvs_slice key, uint64_t expires_at_ms)
{
    struct kvs_txn_item item;

    if (!txn_get(txn, key, &item)) {
        return 0;
    }
    item.expires_at_ms = expires_at_ms;
    return add(txn, item, 0);
}

static int txn_begin(struct kvs_txn *txn)
{
    partition_of(txn)->unit = partition_of(txn)->newest;
    return partition_of(txn)->paces_left > 0;
}

static void txn_undo(struct kvs_txn *txn)
{
    struct kvs_mock_partition *p = partition_of(txn);

    while (p->newest != p->unit) {
        version_pop(p);
    }
}

static uint64_t txn_stamp(struct kvs_txn *txn, struct kvs_slice key)
{
    const struct version *v = find(txn, key);

    return v == NULL ? 0 : 2 * v->number + (uint64_t)exists(txn, v);
}

static void txn_wake(struct kvs_txn *txn, struct kvs_slice key)
{
    (void)txn;
    (void)key;
}

static void txn_wait(struct kvs_txn *txn, struct kvs_slice key, uint64_t limit_ms)
{
    (void)txn;
    (void)key;
    (void)limit_ms;
}

static void txn_count(struct kvs_txn *txn, struct kvs_txn_counts *ret)
{
    *ret = (struct kvs_txn_counts){0};
    for (const struct version *v = partition_of(txn)->newest; v != NULL; v = v->older) {
        if (exists(txn, v) && find(txn, v->item.key) == v) {
            ret->items += !kvs_slice_eq_str(v->item.content_type, KVS_PART_TYPE);
            ret->expiring += v->item.expires_at_ms != 0;
            ret->memory_bytes += v->item.key.len + v->item.value.len;
        }
    }
}

static int txn_confirm(struct kvs_txn *txn)
{
    (void)txn;
    return 1;
}

static void txn_see_expiry(struct kvs_txn *txn)
{
    (void)txn;
}

/* Each look takes a microsecond, so that a procedure reaches its time limits. */
static uint64_t txn_pace(struct kvs_txn *txn)
{
    struct kvs_mock_partition *p = partition_of(txn);

    p->paces_left -= p->paces_left > 0;
    p->used_ns += 1000;
    return p->paces_left == 0 ? KVS_PACE_STOP : p->used_ns;
}

static void txn_choose_id(struct kvs_txn *txn, struct kvs_slice head, char *id, uint32_t size)
{
    const struct kvs_host *host = ((struct kvs_mock_partition *)txn)->host;

    (void)head;
    host->random(host->ctx, id, size);
}

struct kvs_mock_partition *kvs_mock_partition_new(struct kvs_mock *m)
{
    struct kvs_mock_partition *p = calloc(1, sizeof *p);

    if (p == NULL) {
        abort();
    }
    p->host = kvs_mock_host(m);
    p->txn = (struct kvs_txn){.size = sizeof p->txn,
                              .feature_level = KVS_FEATURE_LEVEL,
                              .get = txn_get,
                              .peek = txn_get,
                              .seek = txn_seek,
                              .next = txn_next,
                              .put = txn_put,
                              .del = txn_del,
                              .touch = txn_touch,
                              .begin = txn_begin,
                              .undo = txn_undo,
                              .stamp = txn_stamp,
                              .wait = txn_wait,
                              .wake = txn_wake,
                              .count = txn_count,
                              .pace = txn_pace,
                              .choose_id = txn_choose_id,
                              .confirm = txn_confirm,
                              .see_expiry = txn_see_expiry,
                              .writes_max = KVS_UNIT_WRITES_MAX,
                              .size_max = KVS_UNIT_SIZE_MAX,
                              .value_size_max = KVS_VALUE_SIZE_MAX};
    return p;
}

void kvs_mock_partition_free(struct kvs_mock_partition *p)
{
    p->unit = NULL;
    txn_undo(&p->txn);
    free(p->current);
    free(p);
}

struct kvs_txn *kvs_mock_txn_begin(struct kvs_mock_partition *p, uint32_t flags, int refusal)
{
    p->txn.flags = flags | KVS_TXN_ORDERED;
    p->txn.now_ms = kvs_now_ms(p->host);
    p->txn.latest_ms = kvs_latest_ms(p->host);
    p->refusal = refusal;
    p->unit = p->call = p->newest;
    p->paces_left = UINT64_MAX;
    return &p->txn;
}

void kvs_mock_txn_stop_at(struct kvs_mock_partition *p, uint64_t nth)
{
    p->paces_left = nth;
}

int kvs_mock_txn_end(struct kvs_mock_partition *p)
{
    if (p->paces_left == 0) {
        p->unit = p->call;
        txn_undo(&p->txn);
    }
    return p->paces_left == 0;
}

void kvs_mock_partition_observe(struct kvs_mock_partition *p, const struct kvs_procedure_ops *ops,
                                void *state)
{
    p->observer = ops;
    p->observer_state = state;
}
