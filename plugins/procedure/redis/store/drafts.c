/* SPDX-License-Identifier: MIT
 *
 * Drafts of long strings; see store.h.
 *
 * A string that is one item has to be written whole. So a unit changes a copy, and writes that only
 * when it ends, or before a command that might see the item. Meanwhile the item is still there,
 * with the right deadline; only its bytes are old. */
#include "store.h"

#define DRAFTS_MAX 64u

static size_t drafts_count(const struct request *r)
{
    return r->drafts.len / sizeof(struct draft);
}

static struct draft *draft_at(const struct request *r, size_t i)
{
    return (struct draft *)(void *)r->drafts.ptr + i;
}

struct draft *draft_new(struct call *c, const struct kvs_txn_item *item)
{
    struct request *r = c->request;
    struct draft *d;

    if (kvs_buf_reserve(&r->drafts, sizeof *d) == NULL) {
        return NULL;
    }
    d = draft_at(r, drafts_count(r));
    r->drafts.len += sizeof *d;
    /* What a script writes later must not get this past the limits of memory. */
    *d = (struct draft){.command = c->command,
                        .place = r->has_written ? c->place : CALL_IN_UNIT,
                        .expires_at_ms = item->expires_at_ms};
    buf_init(&d->key, r->db);
    buf_init(&d->bytes, r->db);
    buf_init(&d->content_type, r->db);
    kvs_buf_append(&d->key, item->key.ptr, item->key.len);
    kvs_buf_append(&d->bytes, item->value.ptr, item->value.len);
    kvs_buf_append(&d->content_type, item->content_type.ptr, item->content_type.len);
    if (d->key.failed || d->bytes.failed || d->content_type.failed) {
        draft_drop(r, d);
        return NULL;
    }
    return d;
}

struct draft *draft_named(const struct request *r, struct kvs_slice name)
{
    for (size_t i = 0; i < drafts_count(r); i++) {
        if (kvs_slice_eq(name, redis_key(kvs_buf_slice(&draft_at(r, i)->key)))) {
            return draft_at(r, i);
        }
    }
    return NULL;
}

struct kvs_txn_item draft_item(const struct draft *d)
{
    return (struct kvs_txn_item){kvs_buf_slice(&d->key), kvs_buf_slice(&d->bytes),
                                 kvs_buf_slice(&d->content_type), d->expires_at_ms};
}

void draft_drop(struct request *r, struct draft *d)
{
    if (d != NULL) {
        kvs_buf_fini(&d->key);
        kvs_buf_fini(&d->bytes);
        kvs_buf_fini(&d->content_type);
        r->drafts.len -= sizeof *d;
        memmove(d, draft_at(r, drafts_count(r)), sizeof *d);
    }
}

void drafts_drop(struct request *r)
{
    while (has_drafts(r)) {
        draft_drop(r, draft_at(r, 0));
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
        draft_write(r, draft_at(r, 0));
    }
}

int draft_suits(const struct request *r, const struct command *command)
{
    switch (command->id) {
    case CMD_append:
    case CMD_setrange:
    case CMD_setbit:
    case CMD_bitfield:
    case CMD_expire:
    case CMD_expireat:
    case CMD_pexpire:
    case CMD_pexpireat:
        return 1;
    case CMD_strlen:
    case CMD_getrange:
    case CMD_getbit:
    case CMD_bitfield_ro:
        return r->tracker == NULL; /* tracking sees only reads of the item */
    default:
        return 0;
    }
}

void drafts_yield(const struct call *c)
{
    struct request *r = c->request;
    struct keys keys;

    if (drafts_count(r) == DRAFTS_MAX || c->command->first_key == 0) {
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
