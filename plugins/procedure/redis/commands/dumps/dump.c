/* SPDX-License-Identifier: MIT
 *
 * DUMP; see dumps.h. */
#include "dumps.h"

/* The pending entries of a group take more memory than their part of the payload. */
#define HELD_PER_REPLY_BYTE 2u

static int allows(void *call, size_t held_bytes)
{
    struct call *c = call;

    c->out->is_over |= held_bytes / HELD_PER_REPLY_BYTE > c->request->unit.reply_size_max;
    return (held_bytes <= c->allocated || call_hold(c, held_bytes - c->allocated)) &&
           call_spend(c, STEPS_PER_LOOK / 4);
}

struct sink *dump_begin(struct call *c)
{
    return payload_writer_new(&(struct rdb_user){c->request->db->host, &redis_memory, allows, c});
}

void dump_end(struct call *c, struct sink *take_sink)
{
    struct kvs_buf payload = payload_writer_end(take_sink);

    if (!call_has_failed(c) && call_check(c, payload.failed ? FAILURE_MEMORY : 0)) {
        reply_bulk(c->out, kvs_buf_slice(&payload));
    }
    kvs_buf_fini(&payload);
}

/* Redis loads a sorted set fastest from its highest score on. */
static void zset_dump(struct collection *k, struct sink *to)
{
    char score[sizeof(uint64_t)];
    struct walk w;

    for (int more = walk_all(&w, k, ORDERED, KVS_WALK_BACKWARD); more; more = walk_next(&w)) {
        struct scored m = scored_of(w.name);

        kvs_put_u64(score, score_bits(m.score));
        to->part(to, PART_MEMBER, (struct kvs_slice[]){{score, sizeof score}, m.member}, 2);
    }
}

static void members_dump(struct collection *k, struct sink *to)
{
    int is_list = k->type == TYPE_LIST;
    struct walk w;

    for (int more = walk_all(&w, k, is_list ? ORDERED : NAMED, WALK_FLEETING); more;
         more = walk_next(&w)) {
        to->part(to, PART_MEMBER, is_list ? &w.value : &w.name, 1);
    }
}

static void hash_dump(struct collection *k, struct sink *to)
{
    char text[NUMBER_TEXT_SIZE];
    struct walk w;

    for (int more = walk_all(&w, k, NAMED, WALK_FLEETING); more; more = walk_next(&w)) {
        uint64_t at_ms = field_deadline(k, w.name);
        struct kvs_slice value;

        if (at_ms != 0 && at_ms <= k->call->txn->now_ms) {
            continue;
        }
        value = field_join(k, (struct pair){w.name, w.value});
        if (call_has_failed(k->call)) {
            return;
        }
        to->part(to, PART_MEMBER,
                 (struct kvs_slice[]){w.name, value, integer_text((int64_t)at_ms, text)},
                 at_ms == 0 ? 2 : 3);
    }
}

static void refuse_disputed(struct call *c, struct sink *take_sink)
{
    struct kvs_buf payload = payload_writer_end(take_sink);
    struct kvs_slice key = c->argv[1];

    kvs_buf_fini(&payload);
    reply_error(c->out,
                "ERR the stream '%.*s' has a text of 16,378 or 2,097,146 bytes, whose payload "
                "would crash some "
                "versions of Redis and Valkey. Use kvsctl redis copy, or XRANGE and XADD",
                (int)(key.len < KEY_SHOWN_MAX ? key.len : KEY_SHOWN_MAX), key.ptr);
}

void cmd_dump(struct call *c)
{
    static const struct {
        enum kind kind;
        void (*dump)(struct collection *k, struct sink *to);
    } WAYS[TYPE_COUNT] = {
        [TYPE_STRING] = {KIND_STRING, NULL},   [TYPE_HASH] = {KIND_HASH, hash_dump},
        [TYPE_SET] = {KIND_SET, members_dump}, [TYPE_LIST] = {KIND_LIST, members_dump},
        [TYPE_ZSET] = {KIND_ZSET, zset_dump},  [TYPE_STREAM] = {KIND_STREAM, NULL}};
    struct collection k;
    struct sink *to;
    struct value v;

    if (!value_find(c, c->argv[1], &v)) {
        reply_null(c->out);
        return;
    }
    value_join(c, &v);
    if (call_has_failed(c)) {
        return;
    }
    to = dump_begin(c);
    to->begin(
        to, &(struct key){.kind = WAYS[v.type].kind, .may_have_deadlines = has_deadlines(&v.item)});
    if (v.type == TYPE_STRING) {
        to->part(to, PART_MEMBER, &v.item.value, 1);
    } else if (v.type == TYPE_STREAM) {
        if (collection_of(c, &v, &k) && !stream_dump(&k, to)) {
            refuse_disputed(c, to);
            return;
        }
    } else if (collection_of(c, &v, &k) && WAYS[v.type].dump != NULL) {
        WAYS[v.type].dump(&k, to);
    }
    (void)to->end(to); /* a value is incomplete only if the unit has failed */
    dump_end(c, to);
}
