/* SPDX-License-Identifier: MIT
 *
 * XREAD, and what it shares with XREADGROUP; see streams.h. */
#include "streams.h"

static int arg_block(struct call *c, uint32_t i, uint64_t *ret_ms)
{
    int64_t ms;

    if (!integer_parse(c->argv[i], &ms)) {
        return refuse(c, "ERR timeout is not an integer or out of range");
    }
    if (ms < 0 || ms > INT64_MAX - (int64_t)c->txn->now_ms) {
        return refuse(c, ms < 0 ? "ERR timeout is negative" : "ERR timeout is out of range");
    }
    *ret_ms = (uint64_t)ms;
    return 1;
}

int reading_parse(struct call *c, struct reading *ret)
{
    int has_group = call_is(c, CMD_xreadgroup), is_valid = 1;
    uint32_t i = 1;

    *ret = (struct reading){0};
    for (; is_valid && i + 1 < c->argc && !arg_is(c, i, "streams"); i++) {
        if (arg_is(c, i, "count")) {
            is_valid = arg_integer(c, ++i, &ret->pop.count);
        } else if (arg_is(c, i, "block")) {
            is_valid = arg_block(c, ++i, &ret->pop.timeout_ms);
            ret->may_block = 1;
        } else if (has_group && arg_is(c, i, "group") && i + 2 < c->argc) {
            ret->group = c->argv[++i];
            ret->consumer = c->argv[++i];
        } else if (has_group && arg_is(c, i, "noack")) {
            ret->needs_no_ack = 1;
        } else {
            return refuse(c, SYNTAX_ERROR);
        }
    }
    if (!is_valid || i + 1 >= c->argc) {
        return is_valid && refuse(c, SYNTAX_ERROR);
    }
    ret->first_key = i + 1;
    ret->pop.keys = &c->argv[i + 1];
    ret->pop.key_count = (c->argc - i - 1) / 2;
    ret->pop.count = ret->pop.count < 0 ? 0 : ret->pop.count;
    if ((c->argc - i - 1) % 2 != 0) {
        reply_error(c->out,
                    "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%c' must "
                    "be specified.",
                    c->command->name, has_group ? '>' : '$');
        return 0;
    }
    return !has_group || ret->group.ptr != NULL ||
           refuse(c, "ERR Missing GROUP option for XREADGROUP");
}

void reply_stream_key(struct out *o, struct kvs_slice key)
{
    if (o->protocol == 2) {
        reply_array(o, 2);
    }
    reply_bulk(o, key);
}

void reply_streams_at(struct out *o, size_t at, uint64_t count)
{
    reply_head_at(o, at, o->protocol == 2 ? AS_ARRAY : AS_MAP, count);
}

/* A reader that is already blocked goes on waiting if its key has got another type. */
static int reader_open(struct call *c, uint32_t i, struct collection *ret)
{
    int is_blocked = c->request->kind == FRAME_PIPELINE && c->request->context.len > 0;
    struct value v;

    if (is_blocked && value_find(c, c->argv[i], &v) && v.type != TYPE_STREAM) {
        collection_new(c, v.item.key, TYPE_STREAM, ret);
        return 1;
    }
    return stream_open(c, i, ret);
}

/* Replaces the ids in argv by numbers, so that $ means the same when the command is tried again. */
static int ids_resolve(struct call *c, uint32_t key_count, struct kvs_slice *argv)
{
    for (uint32_t i = c->argc - key_count; i < c->argc; i++) {
        char *text = call_alloc(c, ID_TEXT_SIZE);
        struct collection k;
        struct walk w;
        struct id id;

        if (text == NULL || !reader_open(c, i - key_count, &k)) {
            return 0;
        }
        id = field_id(&k, LAST);
        if (arg_is(c, i, "+") && stream_from(&w, &k, ID_MAX, KVS_WALK_BACKWARD)) {
            id = id_named(w.name);
            (void)id_step(&id, -1);
        } else if (!arg_is(c, i, "+") && !arg_is(c, i, "$") && !arg_id(c, i, &id)) {
            return 0;
        }
        argv[i] = id_text(id, text);
    }
    return 1;
}

/* Replies with the key at i and its entries behind an id, if there are any. */
static int reply_news(struct page *page, uint32_t i, struct kvs_slice after, uint64_t count)
{
    struct call *c = page->call;
    struct collection k;
    uint64_t n = 0;
    struct walk w;
    struct id id;
    size_t at;

    if (!reader_open(c, i, &k) || !id_parse(after, 0, &id) || !id_step(&id, 1) ||
        !stream_from(&w, &k, id, 0)) {
        return 0;
    }
    if (!page_takes_entry(page, w.value, 1)) { /* so that one backlog does not hide the others */
        return 0;
    }
    reply_stream_key(c->out, c->argv[i]);
    at = c->out->buf->len;
    do {
        reply_entry(c->out, id_named(w.name), w.value);
    } while (++n != count && stream_next(&w) && page_takes_entry(page, w.value, 0));
    reply_head_at(c->out, at, AS_ARRAY, n);
    return 1;
}

void cmd_xread(struct call *c)
{
    struct kvs_slice *argv = call_alloc(c, c->argc * sizeof *argv);
    size_t at = c->out->buf->len;
    struct page page = page_begin(c, 0);
    uint64_t count = 0;
    struct reading r;

    if (argv == NULL || !reading_parse(c, &r) ||
        !ids_resolve(c, r.pop.key_count, memcpy(argv, c->argv, c->argc * sizeof *argv))) {
        return;
    }
    for (uint32_t i = r.first_key; i + r.pop.key_count < c->argc; i++) {
        count += (uint64_t)reply_news(&page, i, argv[i + r.pop.key_count], (uint64_t)r.pop.count);
    }
    if (count > 0) {
        reply_streams_at(c->out, at, count);
    } else if (r.may_block) {
        block_on(c, &r.pop, TYPE_STREAM, argv);
    } else {
        reply_null_array(c->out);
    }
}
