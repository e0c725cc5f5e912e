/* SPDX-License-Identifier: MIT
 *
 * Drafts of long strings; see store.h.
 *
 * A string that is one item has to be written whole. So a unit changes a copy, and writes that only
 * when it ends, or before a command that might see the item. Meanwhile the item is still there,
 * with the right deadline; only its bytes are old. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store.h"

#define BUCKETS 1024u

/* Exists while the request has a draft. */
struct drafts {
    LIST_HEAD(, draft) all, buckets[BUCKETS];
    uint64_t seed;
    uint64_t size; /* of their bytes */
};

static size_t bucket_of(const struct drafts *all, struct kvs_slice name)
{
    return XXH3_64bits_withSeed(name.ptr, name.len, all->seed) % BUCKETS;
}

static struct draft *draft_add(struct request *r, struct kvs_slice name)
{
    struct draft *d = kvs_calloc(r->db->host, &redis_memory, sizeof *d);

    if (d != NULL && r->unit.drafts == NULL) {
        r->unit.drafts = kvs_calloc(r->db->host, &redis_memory, sizeof *r->unit.drafts);
        if (r->unit.drafts != NULL) {
            r->unit.drafts->seed = kvs_random_next(&r->db->random);
        }
    }
    if (d == NULL || r->unit.drafts == NULL) {
        kvs_free(r->db->host, &redis_memory, d, sizeof *d);
        return NULL;
    }
    LIST_INSERT_HEAD(&r->unit.drafts->all, d, in_all);
    LIST_INSERT_HEAD(&r->unit.drafts->buckets[bucket_of(r->unit.drafts, name)], d, in_bucket);
    return d;
}

struct draft *draft_new(struct call *c, const struct kvs_txn_item *item)
{
    struct request *r = c->request;
    struct draft *d = draft_add(r, redis_key(item->key));

    if (d == NULL) {
        return NULL;
    }
    d->command = c->command;
    /* What a script writes later must not get this past the limits of memory. */
    d->place = r->unit.has_written ? c->place : CALL_IN_UNIT;
    d->only_frees = 1;
    d->stored_len = item->value.len;
    d->expires_at_ms = item->expires_at_ms;
    buf_init(&d->key, r->db);
    buf_init(&d->bytes, r->db);
    buf_init(&d->content_type, r->db);
    kvs_buf_append(&d->key, item->key.ptr, item->key.len);
    kvs_buf_append(&d->bytes, item->value.ptr, item->value.len);
    kvs_buf_append(&d->content_type, item->content_type.ptr, item->content_type.len);
    r->unit.drafts->size += d->bytes.len;
    if (d->key.failed || d->bytes.failed || d->content_type.failed) {
        draft_drop(r, d);
        return NULL;
    }
    return d;
}

char *draft_resize(struct call *c, struct draft *d, size_t len)
{
    struct request *r = c->request;

    if (len > d->bytes.len && (!server_has_room(r->db, len - d->bytes.len) ||
                               kvs_buf_reserve(&d->bytes, len - d->bytes.len) == NULL)) {
        return NULL;
    }
    d->approver = NULL;
    d->only_frees &= !call_adds(c) || script_may_overdraw(c);
    d->overdraws |= (uint32_t)call_adds(c);
    r->unit.only_adds &= (uint32_t)call_adds(c);
    r->unit.drafts->size += len - d->bytes.len;
    d->bytes.len = len;
    return d->bytes.ptr;
}

struct draft *draft_named(const struct request *r, struct kvs_slice name)
{
    struct draft *d = has_drafts(r)
                          ? LIST_FIRST(&r->unit.drafts->buckets[bucket_of(r->unit.drafts, name)])
                          : NULL;

    while (d != NULL && !kvs_slice_eq(name, redis_key(kvs_buf_slice(&d->key)))) {
        d = LIST_NEXT(d, in_bucket);
    }
    return d;
}

struct kvs_txn_item draft_item(const struct draft *d)
{
    return (struct kvs_txn_item){kvs_buf_slice(&d->key), kvs_buf_slice(&d->bytes),
                                 kvs_buf_slice(&d->content_type), d->expires_at_ms};
}

void draft_drop(struct request *r, struct draft *d)
{
    if (d == NULL) {
        return;
    }
    r->unit.drafts->size -= d->bytes.len;
    LIST_REMOVE(d, in_all);
    LIST_REMOVE(d, in_bucket);
    kvs_buf_fini(&d->key);
    kvs_buf_fini(&d->bytes);
    kvs_buf_fini(&d->content_type);
    kvs_free(r->db->host, &redis_memory, d, sizeof *d);
    if (LIST_EMPTY(&r->unit.drafts->all)) {
        kvs_free(r->db->host, &redis_memory, r->unit.drafts, sizeof *r->unit.drafts);
        r->unit.drafts = NULL;
    }
}

void drafts_drop(struct request *r)
{
    while (has_drafts(r)) {
        draft_drop(r, LIST_FIRST(&r->unit.drafts->all));
    }
}

static void draft_put(struct request *r, struct draft *d)
{
    struct kvs_txn_item item = draft_item(d);
    struct call c = {.request = r,
                     .txn = r->txn,
                     .out = &r->out,
                     .command = d->command,
                     .place = d->place,
                     .only_frees = d->only_frees,
                     .overdraws = d->overdraws};
    size_t told = r->changes.len;

    kvs_arena_init(&c.arena, r->db->host, NULL, 0);
    d->stored_len = d->bytes.len;
    value_write(&c, &item);
    if (d->approver != NULL) {
        approval_keep(&c, item.key, d->approver);
    }
    r->changes.len = told; /* each command has noted its own change */
    kvs_arena_fini(&c.arena);
}

static void draft_write(struct request *r, struct draft *d)
{
    draft_put(r, d);
    draft_drop(r, d);
}

int drafts_make_room(struct request *r)
{
    int has_written = 0;
    struct draft *d;

    LIST_FOREACH(d, &r->unit.drafts->all, in_all)
    {
        if (d->bytes.len < d->stored_len) {
            d->only_frees = 1;
            draft_put(r, d);
            has_written = 1;
        }
    }
    return has_written;
}

void drafts_write(struct request *r)
{
    while (has_drafts(r)) {
        draft_write(r, LIST_FIRST(&r->unit.drafts->all));
    }
}

void draft_write_named(struct request *r, struct kvs_slice name)
{
    struct draft *d = draft_named(r, name);

    if (d != NULL) {
        draft_write(r, d);
    }
}

void drafts_yield(const struct call *c)
{
    struct request *r = c->request;
    struct keys keys;

    /* They need twice their size to be written. */
    if (part_must_yield(r->db, 2 * r->unit.drafts->size) || call_is(c, CMD_flushdb)) {
        drafts_write(r);
        return;
    }
    if ((c->command->flags & (USES_DRAFT | RUNS_SCRIPT)) != 0 || c->loan != NULL) {
        return; /* the commands of a script come here one by one */
    }
    key_indexes_begin(&keys, c->command, c->argv, c->argc);
    for (uint32_t i; has_drafts(r) && (i = key_index_next(&keys)) != 0;) {
        draft_write_named(r, c->argv[i]);
    }
}
