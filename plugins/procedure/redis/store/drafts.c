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

#define BUCKETS         1024u
#define DRAFTS_SIZE_MAX (512u << 20)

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

    if (d != NULL && r->drafts == NULL) {
        r->drafts = kvs_calloc(r->db->host, &redis_memory, sizeof *r->drafts);
        if (r->drafts != NULL) {
            r->drafts->seed = kvs_random_next(&r->db->random);
        }
    }
    if (d == NULL || r->drafts == NULL) {
        kvs_free(r->db->host, &redis_memory, d, sizeof *d);
        return NULL;
    }
    LIST_INSERT_HEAD(&r->drafts->all, d, in_all);
    LIST_INSERT_HEAD(&r->drafts->buckets[bucket_of(r->drafts, name)], d, in_bucket);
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
    d->place = r->has_written ? c->place : CALL_IN_UNIT;
    d->expires_at_ms = item->expires_at_ms;
    buf_init(&d->key, r->db);
    buf_init(&d->bytes, r->db);
    buf_init(&d->content_type, r->db);
    kvs_buf_append(&d->key, item->key.ptr, item->key.len);
    kvs_buf_append(&d->bytes, item->value.ptr, item->value.len);
    kvs_buf_append(&d->content_type, item->content_type.ptr, item->content_type.len);
    r->drafts->size += d->bytes.len;
    if (d->key.failed || d->bytes.failed || d->content_type.failed) {
        draft_drop(r, d);
        return NULL;
    }
    return d;
}

char *draft_grow(struct request *r, struct draft *d, size_t len)
{
    if (kvs_buf_reserve(&d->bytes, len - d->bytes.len) == NULL) {
        return NULL;
    }
    r->drafts->size += len - d->bytes.len;
    d->bytes.len = len;
    return d->bytes.ptr;
}

struct draft *draft_named(const struct request *r, struct kvs_slice name)
{
    struct draft *d =
        has_drafts(r) ? LIST_FIRST(&r->drafts->buckets[bucket_of(r->drafts, name)]) : NULL;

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
    r->drafts->size -= d->bytes.len;
    LIST_REMOVE(d, in_all);
    LIST_REMOVE(d, in_bucket);
    kvs_buf_fini(&d->key);
    kvs_buf_fini(&d->bytes);
    kvs_buf_fini(&d->content_type);
    kvs_free(r->db->host, &redis_memory, d, sizeof *d);
    if (LIST_EMPTY(&r->drafts->all)) {
        kvs_free(r->db->host, &redis_memory, r->drafts, sizeof *r->drafts);
        r->drafts = NULL;
    }
}

void drafts_drop(struct request *r)
{
    while (has_drafts(r)) {
        draft_drop(r, LIST_FIRST(&r->drafts->all));
    }
}

static void draft_write(struct request *r, struct draft *d)
{
    struct kvs_txn_item item = draft_item(d);
    struct call c = {
        .request = r, .txn = r->txn, .out = &r->out, .command = d->command, .place = d->place};
    size_t told = r->changes.len;

    kvs_arena_init(&c.arena, r->db->host, NULL, 0);
    value_write(&c, &item);
    r->changes.len = told; /* each command has noted its own change */
    kvs_arena_fini(&c.arena);
    draft_drop(r, d);
}

void drafts_write(struct request *r)
{
    while (has_drafts(r)) {
        draft_write(r, LIST_FIRST(&r->drafts->all));
    }
}

int draft_suits(const struct request *r, const struct command *command)
{
    switch (command->id) {
    case CMD_append:
    case CMD_setrange:
    case CMD_setbit:
    case CMD_bitfield:
    case CMD_pfadd:
    case CMD_expire:
    case CMD_expireat:
    case CMD_pexpire:
    case CMD_pexpireat:
    case CMD_ttl:
    case CMD_pttl:
    case CMD_exists:
    case CMD_type:
        return 1;
    case CMD_strlen:
    case CMD_getrange:
    case CMD_getbit:
    case CMD_bitfield_ro:
    case CMD_bitcount:
    case CMD_bitpos:
    case CMD_pfcount:
        return r->tracker == NULL; /* tracking sees only reads of the item */
    default:
        return 0;
    }
}

void drafts_yield(const struct call *c)
{
    struct request *r = c->request;
    struct keys keys;

    if (r->drafts->size > DRAFTS_SIZE_MAX || c->command->first_key == 0) {
        drafts_write(r);
    } else if (!draft_suits(r, c->command)) {
        key_indexes_begin(&keys, c->command, c->argv, c->argc);
        for (uint32_t i; has_drafts(r) && (i = key_index_next(&keys)) != 0;) {
            struct draft *d = draft_named(r, c->argv[i]);

            if (d != NULL) {
                draft_write(r, d);
            }
        }
    }
}
