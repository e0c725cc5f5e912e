/* SPDX-License-Identifier: MIT
 *
 * What the consumers of a group do: read, acknowledge, and claim entries; see streams.h.
 *
 * An entry becomes pending in the commit that delivers it. So if the reply is lost, in a failover
 * or otherwise, the entry is still there to be read again or claimed. */
#include "streams.h"

#define CLAIM_COUNT    100 /* that XAUTOCLAIM takes by default */
#define PENDING_WRITES 3u  /* a pending entry has two records, and may leave another consumer */
#define CLAIM_ATTEMPTS 10u /* pending entries that it looks at, for each that it may take */

/* Opens the stream at argument i and a group of it. `where` ends the message for a missing one. */
static int group_open(struct call *c, uint32_t i, struct kvs_slice name, const char *where,
                      struct collection *k, struct group *ret)
{
    if (!stream_open(c, i, k)) {
        return 0;
    }
    if (!group_find(k, name, ret)) {
        reply_error(c->out, "NOGROUP No such key '%.*s' or consumer group '%.*s'%s",
                    (int)c->argv[i].len, c->argv[i].ptr, (int)name.len, name.ptr, where);
        return 0;
    }
    return 1;
}

/* ---- XREADGROUP ------------------------------------------------------------------------------ */

static int reading_open(struct call *c, const struct reading *r, uint32_t i, struct collection *k,
                        struct group *ret)
{
    return group_open(c, i, r->group, " in XREADGROUP with GROUP option", k, ret);
}

/* Delivers entries that the group has not had. Returns 0, without a reply, if there are none. */
static int deliver_new(struct group *g, const struct reading *r, struct kvs_slice key,
                       struct page *page)
{
    struct call *c = g->stream->call;
    struct id first;
    uint64_t n = 0;
    struct walk w;
    size_t at;

    if (!stream_from(&w, g->stream, g->last, KVS_WALK_AFTER)) {
        return 0;
    }
    if (!page_takes_entry(page, w.value, 1)) { /* so that one backlog does not hide the others */
        return 0;
    }
    c->overdraws = !r->needs_no_ack;
    first = stream_first(g->stream);
    reply_stream_key(c->out, key);
    at = c->out->buf->len;
    do {
        struct id id = id_named(w.name);
        struct pending p;

        reply_entry(c->out, id, w.value);
        group_advance(g, first, id);
        if (!r->needs_no_ack) {
            (void)pending_find(g, id, &p); /* it is there if the group was set back */
            pending_give(g, &(struct pending){id, c->txn->now_ms, 1, p.owner});
        }
    } while (++n != (uint64_t)r->pop.count && stream_next(&w) &&
             page_takes_entry(page, w.value, 0));
    reply_head_at(c->out, at, AS_ARRAY, n);
    g->own.is_changed = 1;
    return 1;
}

/* Delivers the consumer's pending entries behind an id once more. If there are any, it delivers at
 * least one, because an empty list tells the client that it has caught up. */
static void deliver_again(struct group *g, struct id after, uint64_t count, struct page *page)
{
    struct call *c = g->stream->call;
    size_t at = c->out->buf->len;
    struct kvs_slice fields;
    struct records r;
    uint64_t n = 0;

    for (int more = pendings_from(&r, g, &g->own, after, KVS_WALK_AFTER); more;
         more = ++n != count && records_next(&r)) {
        struct pending p = pending_at(&r, g);
        int exists = stream_get(g->stream, p.id, &fields);

        if (!page_takes_entry(page, exists ? fields : kvs_slice("", 0), n == 0) && n > 0) {
            break;
        }
        if (exists) {
            reply_entry(c->out, p.id, fields);
            pending_give(g, &(struct pending){p.id, c->txn->now_ms, p.delivery_count + 1, p.owner});
        } else {
            reply_array(c->out, 2);
            reply_id(c->out, p.id);
            reply_null_array(c->out);
        }
    }
    reply_head_at(c->out, at, AS_ARRAY, n);
}

static int reading_check(struct call *c, const struct reading *r)
{
    struct collection k;
    struct group g;
    struct id id;

    for (uint32_t i = r->first_key, at = i + r->pop.key_count; at < c->argc; i++, at++) {
        if (!reading_open(c, r, i, &k, &g)) {
            return 0;
        }
        if (arg_is(c, at, "$") || arg_is(c, at, "+")) {
            reply_error(c->out,
                        "ERR The %c ID is meaningless in the context of XREADGROUP: use > for new "
                        "entries, or an ID for those that are pending",
                        c->argv[at].ptr[0]);
            return 0;
        }
        if (!arg_is(c, at, ">") && !arg_id(c, at, &id)) {
            return 0;
        }
    }
    return 1;
}

void cmd_xreadgroup(struct call *c)
{
    struct page page = page_begin(c, PENDING_WRITES);
    size_t begin = c->out->buf->len;
    uint64_t count = 0;
    struct collection k;
    struct reading r;
    struct group g;
    struct id id;

    if (!reading_parse(c, &r) || !reading_check(c, &r)) {
        return;
    }
    if (r.needs_no_ack) {
        page.write_count = 0;
    }
    for (uint32_t i = r.first_key, at = i + r.pop.key_count;
         at < c->argc && reading_open(c, &r, i, &k, &g); i++, at++) {
        group_enter(&g, r.consumer);
        if (id_parse(c->argv[at], 0, &id)) {
            reply_stream_key(c->out, c->argv[i]);
            deliver_again(&g, id, (uint64_t)r.pop.count, &page);
            count++;
        } else {
            count += (uint64_t)deliver_new(&g, &r, c->argv[i], &page);
        }
        group_save(&g);
    }
    if (count > 0) {
        reply_streams_at(c->out, begin, count);
    } else if (r.may_block) {
        r.pop.count = r.pop.count == 0 ? INT64_MAX : r.pop.count;
        r.pop.group = r.group;
        block_on(c, &r.pop, TYPE_STREAM, c->argv);
    } else {
        reply_null_array(c->out);
    }
}

/* ---- XACK and XPENDING ----------------------------------------------------------------------- */

static void acknowledge(struct call *c, struct group *g)
{
    uint64_t before = g->pending_count;
    struct pending p;
    struct id id;

    for (uint32_t i = 3; i < c->argc; i++) {
        if (!arg_id(c, i, &id)) {
            return;
        }
    }
    for (uint32_t i = 3; i < c->argc && call_spend(c, 1); i++) {
        if (id_parse(c->argv[i], 0, &id) && pending_find(g, id, &p)) {
            pending_remove(g, &p);
        }
    }
    reply_count(c->out, before - g->pending_count);
}

/* Returns whether the group exists. In a series, `g` is the last one, and stays unsaved as long as
 * the commands name it. */
static int group_switch(struct collection *k, struct group *g, int has_group)
{
    struct kvs_slice name = k->call->argv[2];

    if (has_group && kvs_slice_eq(g->name, name)) {
        return 1;
    }
    if (has_group) {
        group_save(g);
    }
    return group_find(k, name, g);
}

/* Each command of a series counts as a hit or a miss of its key. */
static int xack_next(struct call *c)
{
    struct value unused;

    if (!series_next(c)) {
        return 0;
    }
    (void)value_find(c, c->argv[1], &unused);
    return 1;
}

void cmd_xack(struct call *c)
{
    struct group g = {0};
    struct collection k;
    int has_group = 0;

    if (!stream_open(c, 1, &k)) {
        return;
    }
    do {
        has_group = group_switch(&k, &g, has_group);
        has_group ? acknowledge(c, &g) : reply_int(c->out, 0);
    } while (xack_next(c));
    if (has_group) {
        group_save(&g);
    }
}

static void reply_pending_edge(struct group *g, struct id from, uint32_t way)
{
    struct out *o = g->stream->call->out;
    struct records r;

    pendings_from(&r, g, NULL, from, way) ? reply_id(o, pending_at(&r, g).id) : reply_null(o);
}

static void reply_summary(struct group *g)
{
    struct out *o = g->stream->call->out;
    char text[NUMBER_TEXT_SIZE];
    uint64_t count = 0;
    struct records r;
    size_t at;

    reply_array(o, 4);
    reply_count(o, g->pending_count);
    reply_pending_edge(g, ID_MIN, 0);
    reply_pending_edge(g, ID_MAX, KVS_WALK_BACKWARD);
    at = o->buf->len;
    for (int more = g->pending_count > 0 && consumers_all(&r, g); more; more = records_next(&r)) {
        struct consumer n = consumer_at(&r);

        if (n.pending_count > 0) {
            reply_array(o, 2);
            reply_bulk(o, n.name);
            reply_bulk(o, integer_text((int64_t)n.pending_count, text));
            count++;
        }
    }
    count == 0 ? reply_null_array(o) : reply_head_at(o, at, AS_ARRAY, count);
}

struct listing {
    int64_t idle_ms, count;
    struct id start, end;
    struct kvs_slice consumer; /* ptr is NULL for all */
};

static int listing_parse(struct call *c, struct listing *l)
{
    uint32_t i = arg_is(c, 3, "idle") ? 5 : 3;

    *l = (struct listing){0};
    if (c->argc < i + 3 || c->argc > i + 4) {
        return refuse(c, SYNTAX_ERROR);
    }
    l->consumer = i + 3 < c->argc ? c->argv[i + 3] : l->consumer;
    return (i == 3 || arg_integer(c, 4, &l->idle_ms)) && arg_integer(c, i + 2, &l->count) &&
           arg_id_bound(c, i, 1, &l->start) && arg_id_bound(c, i + 1, -1, &l->end);
}

static int is_idle(const struct call *c, const struct pending *p, int64_t least_ms)
{
    return (int64_t)ms_since(c, p->delivered_ms) >= least_ms;
}

static void reply_listing(struct group *g, const struct listing *l)
{
    struct call *c = g->stream->call;
    const struct consumer *of = l->consumer.ptr == NULL ? NULL : &g->own;
    size_t at = c->out->buf->len;
    struct records r;
    int64_t n = 0;

    for (int more = (of == NULL || consumer_find(g, l->consumer, &g->own)) &&
                    pendings_from(&r, g, of, l->start, 0);
         more && n < l->count; more = records_next(&r)) {
        struct pending p = pending_at(&r, g);

        if (id_compare(p.id, l->end) > 0) {
            break;
        }
        if (is_idle(c, &p, l->idle_ms)) {
            reply_array(c->out, 4);
            reply_id(c->out, p.id);
            reply_bulk(c->out, p.owner);
            reply_count(c->out, ms_since(c, p.delivered_ms));
            reply_count(c->out, p.delivery_count);
            n++;
        }
    }
    reply_head_at(c->out, at, AS_ARRAY, (uint64_t)n);
}

void cmd_xpending(struct call *c)
{
    struct collection k;
    struct listing l;
    struct group g;

    if (c->argc == 3) {
        if (group_open(c, 1, c->argv[2], "", &k, &g)) {
            reply_summary(&g);
        }
    } else if (listing_parse(c, &l) && group_open(c, 1, c->argv[2], "", &k, &g)) {
        reply_listing(&g, &l);
    }
}

/* ---- XCLAIM and XAUTOCLAIM ------------------------------------------------------------------- */

struct claim {
    int64_t idle_ms;                      /* at least */
    int64_t delivered_ms, delivery_count; /* to set; negative: as for a delivery */
    uint32_t is_forced, wants_ids;
    struct id last;
    struct page *page; /* of XAUTOCLAIM; XCLAIM has none */
};

enum outcome { LEFT, CLAIMED, VANISHED, BEYOND_PAGE };

/* Replies with the entry if it is claimed. One that was deleted is no longer pending. */
static enum outcome claim_one(struct group *g, const struct claim *how, struct pending p)
{
    struct call *c = g->stream->call;
    int is_pending = p.owner.ptr != NULL;
    struct kvs_slice fields;
    int exists = stream_get(g->stream, p.id, &fields);

    if (exists && (is_pending ? !is_idle(c, &p, how->idle_ms) : !how->is_forced)) {
        return LEFT;
    }
    if (how->page != NULL &&
        !page_takes_entry(how->page, exists && !how->wants_ids ? fields : kvs_slice("", 0), 0)) {
        return BEYOND_PAGE;
    }
    if (!exists) {
        if (is_pending) {
            pending_remove(g, &p);
        }
        return VANISHED;
    }
    p.delivered_ms =
        (uint64_t)how->delivered_ms < c->txn->now_ms ? (uint64_t)how->delivered_ms : c->txn->now_ms;
    p.delivery_count = how->delivery_count >= 0 ? (uint64_t)how->delivery_count
                                                : p.delivery_count + !how->wants_ids;
    pending_give(g, &p);
    how->wants_ids ? reply_id(c->out, p.id) : reply_entry(c->out, p.id, fields);
    return CLAIMED;
}

static int claim_number(struct call *c, uint32_t i, const char *what, int64_t *ret)
{
    if (!integer_parse(c->argv[i], ret)) {
        reply_error(c->out, "ERR Invalid %s argument for %s", what,
                    call_is(c, CMD_xclaim) ? "XCLAIM" : "XAUTOCLAIM");
        return 0;
    }
    return 1;
}

static int claim_parse(struct call *c, uint32_t i, struct claim *how)
{
    int is_valid = 1;

    for (; is_valid && i < c->argc; i++) {
        int has_next = i + 1 < c->argc;
        int64_t ms = 0;

        if (arg_is(c, i, "force")) {
            how->is_forced = 1;
        } else if (arg_is(c, i, "justid")) {
            how->wants_ids = 1;
        } else if (has_next && arg_is(c, i, "idle")) {
            is_valid = claim_number(c, ++i, "IDLE option", &ms);
            how->delivered_ms = ms < 0 ? -1 : (int64_t)c->txn->now_ms - ms;
        } else if (has_next && arg_is(c, i, "time")) {
            is_valid = claim_number(c, ++i, "TIME option", &how->delivered_ms);
        } else if (has_next && arg_is(c, i, "retrycount")) {
            is_valid = claim_number(c, ++i, "RETRYCOUNT option", &how->delivery_count);
        } else if (has_next && arg_is(c, i, "lastid")) {
            is_valid = arg_id(c, ++i, &how->last);
        } else {
            reply_error(c->out, "ERR Unrecognized XCLAIM option '%.*s'", (int)c->argv[i].len,
                        c->argv[i].ptr);
            return 0;
        }
    }
    return is_valid;
}

void cmd_xclaim(struct call *c)
{
    struct claim how = {.delivered_ms = -1, .delivery_count = -1};
    size_t at = c->out->buf->len;
    uint64_t count = 0;
    struct collection k;
    uint32_t end = 5;
    struct pending p;
    struct group g;
    struct id id;

    while (end < c->argc && id_parse(c->argv[end], 0, &id)) {
        end++;
    }
    if (!group_open(c, 1, c->argv[2], "", &k, &g) ||
        !claim_number(c, 4, "min-idle-time", &how.idle_ms) || !claim_parse(c, end, &how)) {
        return;
    }
    if (id_compare(how.last, g.last) > 0) {
        g.last = how.last;
        g.is_changed = 1;
    }
    group_enter(&g, c->argv[3]);
    for (uint32_t i = 5; i < end && id_parse(c->argv[i], 0, &id) && call_spend(c, 1); i++) {
        (void)pending_find(&g, id, &p);
        count += claim_one(&g, &how, p) == CLAIMED;
    }
    group_save(&g);
    reply_head_at(c->out, at, AS_ARRAY, count);
}

static int autoclaim_parse(struct call *c, struct claim *how, struct id *start, int64_t *count)
{
    if (!claim_number(c, 4, "min-idle-time", &how->idle_ms) || !arg_id_bound(c, 5, 1, start)) {
        return 0;
    }
    for (uint32_t i = 6; i < c->argc; i++) {
        if (arg_is(c, i, "justid")) {
            how->wants_ids = 1;
        } else if (!arg_is(c, i, "count") || i + 1 == c->argc) {
            return refuse(c, SYNTAX_ERROR);
        } else if (!integer_parse(c->argv[++i], count) || *count < 1 || *count > INT64_MAX / 16) {
            return refuse(c, "ERR COUNT must be > 0");
        }
    }
    return 1;
}

/* Replaces the claimed entries, which begin at `at`, by the whole reply of XAUTOCLAIM. */
static void reply_autoclaim(struct call *c, size_t at, struct id next, struct kvs_buf *take_gone)
{
    struct out *o = c->out;
    size_t end = o->buf->len;

    reply_array(o, 3);
    reply_id(o, next);
    reply_move_before(o, at, end);
    kvs_buf_append(o->buf, take_gone->ptr, take_gone->len);
    (void)call_check(c, take_gone->failed ? FAILURE_MEMORY : 0);
    kvs_buf_fini(take_gone);
}

void cmd_xautoclaim(struct call *c)
{
    struct page page = page_begin(c, PENDING_WRITES);
    struct claim how = {.delivered_ms = -1, .delivery_count = -1, .page = &page};
    uint64_t counts[VANISHED + 1] = {0}, attempts;
    size_t at = c->out->buf->len;
    int64_t count = CLAIM_COUNT;
    struct kvs_buf ids;
    struct out gone = {.buf = &ids, .protocol = c->out->protocol};
    struct collection k;
    struct records r;
    struct group g;
    struct id id;
    int more;

    if (!autoclaim_parse(c, &how, &id, &count) || !group_open(c, 1, c->argv[2], "", &k, &g)) {
        return;
    }
    buf_init(&ids, c->request->db);
    group_enter(&g, c->argv[3]);
    attempts = (uint64_t)count * CLAIM_ATTEMPTS;
    for (more = pendings_from(&r, &g, NULL, id, 0);
         more && attempts-- > 0 && counts[CLAIMED] + counts[VANISHED] < (uint64_t)count;
         more = records_next(&r)) {
        struct pending p = pending_at(&r, &g);
        enum outcome outcome = claim_one(&g, &how, p);

        if (outcome == BEYOND_PAGE) {
            break;
        }
        counts[outcome]++;
        if (outcome == VANISHED) {
            reply_id(&gone, p.id);
            page.aside_size = ids.len;
        }
    }
    id = more ? pending_at(&r, &g).id : ID_MIN;
    group_save(&g);
    reply_head_at(c->out, at, AS_ARRAY, counts[CLAIMED]);
    reply_head_at(&gone, 0, AS_ARRAY, counts[VANISHED]);
    reply_autoclaim(c, at, id, &ids);
}
