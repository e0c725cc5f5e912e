/* SPDX-License-Identifier: MIT
 *
 * XINFO, with the fields of Redis 7.0; see streams.h. */
#include "streams.h"

#define FULL_COUNT 10 /* entries that FULL shows of each list, by default */

static void field_count(struct out *o, const char *name, uint64_t count)
{
    reply_text(o, name);
    count == READ_UNKNOWN ? reply_null(o) : reply_count(o, count);
}

static void field_with_id(struct out *o, const char *name, struct id id)
{
    reply_text(o, name);
    reply_id(o, id);
}

static void field_name(struct out *o, struct kvs_slice name)
{
    reply_text(o, "name");
    reply_bulk(o, name);
}

static void fields_of_progress(const struct group *g)
{
    struct out *o = g->stream->call->out;
    int64_t lag;

    field_with_id(o, "last-delivered-id", g->last);
    field_count(o, "entries-read", g->read_count);
    reply_text(o, "lag");
    group_lag(g, &lag) ? reply_int(o, lag) : reply_null(o);
}

/* ---- groups and consumers -------------------------------------------------------------------- */

/* In the following, `count` is negative without FULL. Otherwise it limits the lists, unless it is
 * 0. */
static void field_pending(struct group *g, const struct consumer *of, int64_t count)
{
    struct out *o = g->stream->call->out;
    struct records r;
    int64_t n = 0;
    size_t at;

    field_count(o, "pel-count", of == NULL ? g->pending_count : of->pending_count);
    reply_text(o, "pending");
    at = o->buf->len;
    for (int more = pendings_from(&r, g, of, ID_MIN, 0); more;
         more = ++n != count && records_next(&r)) {
        struct pending p = pending_at(&r, g);

        reply_array(o, of == NULL ? 4 : 3);
        reply_id(o, p.id);
        if (of == NULL) {
            reply_bulk(o, p.owner);
        }
        reply_count(o, p.delivered_ms);
        reply_count(o, p.delivery_count);
    }
    reply_head_at(o, at, AS_ARRAY, (uint64_t)n);
}

static void reply_consumers(struct group *g, int64_t count)
{
    struct call *c = g->stream->call;
    size_t at = c->out->buf->len;
    struct records r;
    uint64_t n = 0;

    for (int more = consumers_all(&r, g); more; more = records_next(&r), n++) {
        struct consumer consumer = consumer_at(&r);

        reply_head(c->out, AS_MAP, count < 0 ? 3 : 4);
        field_name(c->out, consumer.name);
        if (count < 0) {
            field_count(c->out, "pending", consumer.pending_count);
            field_count(c->out, "idle", ms_since(c, consumer.seen_ms));
        } else {
            field_count(c->out, "seen-time", consumer.seen_ms);
            field_pending(g, &consumer, count);
        }
    }
    reply_head_at(c->out, at, AS_ARRAY, n);
}

static void reply_groups(struct collection *k, int64_t count)
{
    struct out *o = k->call->out;
    size_t at = o->buf->len;
    struct records r;
    uint64_t n = 0;

    for (int more = groups_all(&r, k); more; more = records_next(&r), n++) {
        struct group g = group_at(&r, k);

        reply_head(o, AS_MAP, count < 0 ? 6 : 7);
        field_name(o, g.name);
        if (count < 0) {
            field_count(o, "consumers", g.consumer_count);
            field_count(o, "pending", g.pending_count);
            fields_of_progress(&g);
        } else {
            fields_of_progress(&g);
            field_pending(&g, NULL, count);
            reply_text(o, "consumers");
            reply_consumers(&g, count);
        }
    }
    reply_head_at(o, at, AS_ARRAY, n);
}

/* ---- streams --------------------------------------------------------------------------------- */

static void field_edge(struct collection *k, const char *name, struct id from, uint32_t way)
{
    struct out *o = k->call->out;
    struct walk w;

    reply_text(o, name);
    stream_from(&w, k, from, way) ? reply_entry(o, id_named(w.name), w.value) : reply_null(o);
}

/* Clients insist on the two fields about the radix tree. Here each entry is a key of the index. */
static void reply_stream(struct collection *k, int64_t count)
{
    struct out *o = k->call->out;
    uint64_t group_count = 0;
    struct records r;

    reply_head(o, AS_MAP, count < 0 ? 10 : 9);
    field_count(o, "length", k->count);
    field_count(o, "radix-tree-keys", k->count);
    field_count(o, "radix-tree-nodes", k->count + 1);
    field_with_id(o, "last-generated-id", field_id(k, LAST));
    field_with_id(o, "max-deleted-entry-id", field_id(k, DELETED));
    field_count(o, "entries-added", k->fields[ADDED]);
    field_with_id(o, "recorded-first-entry-id", stream_first(k));
    if (count >= 0) {
        reply_text(o, "entries");
        reply_entries(k, ID_MIN, ID_MAX, 0, (uint64_t)count);
        reply_text(o, "groups");
        reply_groups(k, count);
        return;
    }
    for (int more = groups_all(&r, k); more; more = records_next(&r)) {
        group_count++;
    }
    field_count(o, "groups", group_count);
    field_edge(k, "first-entry", ID_MIN, 0);
    field_edge(k, "last-entry", ID_MAX, KVS_WALK_BACKWARD);
}

void cmd_xinfo(struct call *c)
{
    int is_stream = arg_is(c, 1, "stream"), is_full = is_stream && arg_is(c, 3, "full");
    int has_count = is_full && c->argc == 6 && arg_is(c, 4, "count");
    int has_group = arg_is(c, 1, "consumers");
    int64_t count = FULL_COUNT;
    struct collection k;
    struct group g;

    if ((!is_stream && !has_group && !arg_is(c, 1, "groups")) ||
        (c->argc != (is_full || has_group ? 4u : 3u) && !has_count)) {
        refuse_subcommand(c);
    } else if (!stream_open(c, 2, &k) || !(k.exists || refuse(c, NO_SUCH_KEY)) ||
               (has_count && !arg_integer(c, 5, &count))) {
        return;
    } else if (is_stream) {
        reply_stream(&k, !is_full ? -1 : count < 0 ? FULL_COUNT : count);
    } else if (!has_group) {
        reply_groups(&k, -1);
    } else if (group_find(&k, c->argv[3], &g) || refuse_group(c)) {
        reply_consumers(&g, -1);
    }
}
