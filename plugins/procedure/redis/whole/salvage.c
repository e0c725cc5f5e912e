/* SPDX-License-Identifier: MIT
 *
 * Makes a sound collection of all that can be read of a torn one; see whole.h. Where a fact is
 * stored twice, either copy will do. */
#include "commands/streams/streams.h"
#include "whole.h"

#define EDITS_SIZE_MAX (256u << 10)

struct salvage {
    struct survey survey; /* must be first */
    struct collection to;
    uint32_t lacks_long_items; /* so an empty field may have had a long value */
};

/* Returns 0 if the member was there. */
static int member_add(struct collection *k, enum space space, struct kvs_slice name,
                      struct kvs_slice value)
{
    struct kvs_slice former;

    if (entry_get(k, space, name, &former)) {
        return 0;
    }
    entry_put(k, space, name, value);
    k->count++;
    return 1;
}

static uint64_t long_items_count(struct collection *k)
{
    const char first[] = {LONG_RECORD};
    uint64_t count = 0;
    struct walk w;

    for (int more = walk_from(&w, k, kvs_slice(first, sizeof first), 0); more;
         more = walk_next(&w)) {
        count++;
    }
    return count;
}

/* Gives a field its long value. Returns 0 if that is lost, or may be. */
static int long_value_salvage(struct salvage *s, struct stored_entry *e)
{
    struct collection of = *s->survey.of;
    struct pair named = {e->name, e->value};
    struct long_value v;

    if (e->value.len > 0) {
        return 1;
    }
    of.long_item_count = 1; /* the head may be older than the value */
    if (!long_value_find(&of, named, &v)) {
        return !s->lacks_long_items;
    }
    if (!long_value_is_whole(&of, v)) {
        return 0;
    }
    e->value = field_join(&of, named);
    return 1;
}

/* If all fields had a deadline, one that has lost its own gets the last. */
static void field_salvage(struct salvage *s, struct stored_entry e)
{
    struct field f;
    uint64_t at_ms;

    if (e.space == NAMED) {
        if (!long_value_salvage(s, &e)) {
            return;
        }
        (void)field_find(&s->to, e.name, &f);
        field_put(&s->to, &f, e.value, s->survey.of->deadlines.end_ms);
        return;
    }
    if (e.name.ptr[0] == LONG_RECORD || e.name.ptr[0] == LONG_PIECE) {
        return;
    }
    if (is_ordinal(e.name)) {
        at_ms = ordinal_take(&e.name);
    } else {
        at_ms = ordinal_take(&e.value);
        e.name = kvs_slice(e.name.ptr + 1, e.name.len - 1);
    }
    (void)field_find(&s->to, e.name, &f);
    if (f.is_stored) {
        field_schedule(&s->to, &f, at_ms);
    }
}

static void scored_salvage(struct collection *k, const struct stored_entry *e)
{
    struct scored m =
        e->space == NAMED ? (struct scored){e->name, score_of(e->value)} : scored_of(e->name);
    char score[sizeof(uint64_t)];

    kvs_put_u64(score, score_bits(m.score));
    if (member_add(k, NAMED, m.member, kvs_slice(score, sizeof score))) {
        entry_put(k, ORDERED, scored_name(k->call, m), kvs_slice("", 0));
    }
}

static void message_salvage(struct collection *k, const struct stored_entry *e)
{
    if (is_ordinal(e->name) && member_add(k, ORDERED, e->name, e->value) &&
        id_compare(id_named(e->name), field_id(k, LAST)) > 0) {
        field_id_set(k, LAST, id_named(e->name));
        k->fields[ADDED]++;
    }
}

/* An edit takes many times the memory of its member. Nothing else in the arena is still in use. */
static void edits_flush(struct collection *k)
{
    struct call *c = k->call;

    leaves_write(k);
    k->found = NULL;
    call_release(c, c->allocated);
    kvs_arena_fini(&c->arena);
    kvs_arena_init(&c->arena, c->request->db->host, NULL, 0);
}

static void entry_salvage(struct survey *survey, const struct stored_entry *e)
{
    struct salvage *s = (struct salvage *)survey;
    struct collection *k = &s->to;
    struct kvs_slice name = e->name;

    switch (k->type) {
    case TYPE_HASH:
        field_salvage(s, *e);
        break;
    case TYPE_ZSET:
        scored_salvage(k, e);
        break;
    case TYPE_STREAM:
        message_salvage(k, e);
        break;
    case TYPE_LIST:
        (void)member_add(k, ORDERED, name, e->value);
        list_make_place(k, ordinal_take(&name));
        break;
    default:
        if (k->type == TYPE_SET || ordinal_take(&name) <= k->fields[0] / PIECE_SIZE) {
            (void)member_add(k, e->space, e->name, e->value);
        }
    }
    if (k->call->allocated > EDITS_SIZE_MAX) {
        edits_flush(k);
    }
}

static void consumer_enter(struct group *g, struct kvs_slice name, uint64_t seen_ms)
{
    if (g->own.name.ptr == NULL || !kvs_slice_eq(g->own.name, name)) {
        struct consumer known;

        group_save(g);
        seen_ms = consumer_find(g, name, &known) ? known.seen_ms : seen_ms;
        group_enter(g, name);
        g->own.seen_ms = seen_ms;
    }
}

static void group_salvage(struct group from, struct collection *k)
{
    struct records r;
    struct pending known;
    struct group g;

    if (group_find(k, from.name, &g)) {
        return;
    }
    g = group_new(k, from.name);
    g.last = from.last;
    g.read_count = from.read_count;
    g.is_changed = 1;
    for (int more = consumers_all(&r, &from); more; more = records_next(&r)) {
        consumer_enter(&g, consumer_at(&r).name, consumer_at(&r).seen_ms);
    }
    for (int more = pendings_from(&r, &from, NULL, ID_MIN, 0); more; more = records_next(&r)) {
        struct pending p = pending_at(&r, &from);

        if (p.owner.ptr != NULL && !pending_find(&g, p.id, &known)) {
            consumer_enter(&g, p.owner, p.delivered_ms);
            p.owner = kvs_slice(NULL, 0);
            pending_give(&g, &p);
        }
    }
    group_save(&g);
}

int collection_salvage(struct collection *k)
{
    struct salvage s = {.survey = {.of = k, .with_messages = 1, .take = entry_salvage}};
    struct records r;

    collection_new(k->call, k->key, k->type, &s.to);
    s.to.expires_at_ms = k->expires_at_ms;
    memcpy(s.to.fields, k->fields, sizeof k->fields);
    collection_spread(&s.to);
    cleaner_note_id(k->call->request->db, s.to.id); /* in case that it is not saved */
    s.lacks_long_items = k->long_item_count > 0 && long_items_count(k) != k->long_item_count;
    survey_run(&s.survey);
    k->blocks = (struct blocks){0}; /* the records of groups are in none */
    for (int more = k->type == TYPE_STREAM && groups_all(&r, k); more; more = records_next(&r)) {
        group_salvage(group_at(&r, k), &s.to);
    }
    if (s.to.count == 0 && !s.to.exists) {
        return 0;
    }
    collection_save(&s.to);
    return 1;
}
