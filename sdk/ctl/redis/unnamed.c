/* SPDX-License-Identifier: MIT
 *
 * Finds the changes that a side reports without a name; see move.h. Those of a server are SWAPDB
 * and the commands of consumer groups, which only its counters reveal. Those of kvs concern keys
 * whose names are too long for an item. */
#include "redis/move.h"

#define NAMED_SIZE_MAX (KVS_KEY_SIZE_MAX - 2u) /* even after an escape */

/* `name` is that of a line of INFO commandstats. */
static int changes_streams(struct kvs_slice name)
{
    static const char *const READING[] = {"cmdstat_xinfo",
                                          "cmdstat_xlen",
                                          "cmdstat_xpending",
                                          "cmdstat_xrange",
                                          "cmdstat_xread",
                                          "cmdstat_xrevrange",
                                          NULL};

    return has_prefix(name, "cmdstat_x") && kvs_word_index(kvs_list_next(&name, '|'), READING) < 0;
}

void unnamed_count(struct unnamed *u)
{
    struct side *s = u->marks->side;
    struct reply r = s->kind->info(s, "commandstats");
    uint64_t swaps = 0, of_streams = 0;
    struct kvs_slice value;

    while (r.text.len > 0) {
        struct kvs_slice name = info_next(&r.text, &value);

        swaps += kvs_slice_eq_str(name, "cmdstat_swapdb") ? info_number(value, "calls") : 0;
        of_streams += changes_streams(name) ? info_number(value, "calls") : 0;
    }
    u->marks->needs_sweep |= swaps != u->swaps;
    u->marks->has_unnamed |= of_streams != u->of_streams || r.type == '-';
    u->swaps = swaps;
    u->of_streams = of_streams;
}

void unnamed_note(struct unnamed *u, const struct key *key, uint64_t state_digest)
{
    if (!u->marks->side->kind->tracker->misses_groups) {
        return;
    }
    kvs_buf_clear(&u->id);
    kvs_buf_append(&u->id, &key->db, sizeof key->db);
    kvs_buf_append(&u->id, key->name.ptr, key->name.len);
    if (key->kind == KIND_STREAM) {
        need_memory(json_object_setn_new_nocheck(u->streams, u->id.ptr, u->id.len,
                                                 json_integer((json_int_t)state_digest)) == 0);
    } else {
        (void)json_object_deln(u->streams, u->id.ptr, u->id.len);
    }
}

static int mark_changed_streams(struct unnamed *u)
{
    struct move *m = u->marks->move;
    int has_changed = 0;

    for (void *at = json_object_iter(u->streams); at != NULL && is_fine(&m->trouble);
         at = json_object_iter_next(u->streams, at)) {
        const char *id = json_object_iter_key(at);
        struct key key = {.kind = KIND_STREAM};
        uint64_t digest;

        memcpy(&key.db, id, sizeof key.db);
        key.name = kvs_slice(id + sizeof key.db, json_object_iter_key_len(at) - sizeof key.db);
        digest = read_stream_digest(m, &key);
        if (digest != (uint64_t)json_integer_value(json_object_iter_value(at))) {
            marks_add(u->marks, key.name);
            has_changed |= digest != 0; /* otherwise it may have expired */
        }
        move_keep_alive(m);
    }
    return has_changed;
}

int unnamed_search(struct unnamed *u, names_fn take, void *arg)
{
    struct move *m = u->marks->move;

    u->marks->has_unnamed = 0;
    if (m->source->kind->tracker->misses_groups) {
        return mark_changed_streams(u);
    }
    side_list_databases(m->source);
    move_add_routes(m, m->source);
    writer_prepare(m->sink);
    m->listed_size_min = NAMED_SIZE_MAX + 1;
    for (size_t i = 0; i < m->route_count; i++) {
        read_names(m, m->source, m->routes[i].from, take, arg);
        read_extra_names(m, &m->routes[i], take, arg);
    }
    m->listed_size_min = 0;
    writer_flush(m->sink);
    return 0;
}

void unnamed_begin(struct unnamed *u, struct marks *k)
{
    *u = (struct unnamed){.marks = k, .streams = json_object()};
    buf_begin(&u->id);
    unnamed_count(u);
}

void unnamed_end(struct unnamed *u)
{
    json_decref(u->streams);
    kvs_buf_fini(&u->id);
}
