/* SPDX-License-Identifier: MIT
 *
 * Commands for one set: a NAMED entry without a value for each member. Random members of the other
 * types are here, too. */
#include "commands.h"

#define REPEATS_MAX 1000000 /* members that a negative count may ask for */

static int set_open(struct call *c, uint32_t i, struct collection *ret)
{
    return collection_open(c, c->argv[i], TYPE_SET, ret);
}

static void set_add(struct collection *k, struct kvs_slice member)
{
    if (!entry_exists(k, member)) {
        entry_put(k, NAMED, member, kvs_slice("", 0));
        k->count++;
    }
}

void cmd_sadd(struct call *c)
{
    struct collection k;

    if (!set_open(c, 1, &k)) {
        return;
    }
    do {
        uint64_t before = k.count;

        entries_foresee(&k, 2);
        for (uint32_t i = 2; i < c->argc; i++) {
            set_add(&k, c->argv[i]);
        }
        reply_count(c->out, k.count - before);
    } while (series_next(c));
    collection_save(&k);
}

void cmd_smove(struct call *c)
{
    struct collection from, to;
    int is_moved;

    if (!set_open(c, 1, &from) || (from.exists && !set_open(c, 2, &to))) {
        return;
    }
    is_moved = from.exists && entry_exists(&from, c->argv[3]);
    if (is_moved && !kvs_slice_eq(from.key, to.key)) {
        entry_delete(&from, NAMED, c->argv[3]);
        from.count--;
        collection_save(&from);
        set_add(&to, c->argv[3]);
        collection_save(&to);
    }
    reply_int(c->out, is_moved);
}

void cmd_scard(struct call *c)
{
    struct collection k;

    if (set_open(c, 1, &k)) {
        reply_count(c->out, k.count);
    }
}

void cmd_sismember(struct call *c)
{
    struct collection k;

    if (!set_open(c, 1, &k)) {
        return;
    }
    if (call_has(c, SEVERAL)) {
        reply_array(c->out, c->argc - 2);
    }
    for (uint32_t i = 2; i < c->argc; i++) {
        reply_int(c->out, entry_exists(&k, c->argv[i]));
    }
}

void cmd_smembers(struct call *c)
{
    size_t at = c->out->buf->len;
    struct collection k;
    uint64_t count = 0;
    struct walk w;

    if (!set_open(c, 1, &k)) {
        return;
    }
    for (int more = walk_all(&w, &k, NAMED, WALK_FLEETING); more; more = walk_next(&w), count++) {
        reply_bulk(c->out, w.name);
    }
    reply_head_at(c->out, at, AS_SET, count);
}

/* ---- random members -------------------------------------------------------------------------- */

static int walk_around(struct walk *w, struct collection *k, uint64_t hash)
{
    return walk_hashed(w, k, hash, WALK_FLEETING) || walk_all(w, k, NAMED, WALK_FLEETING);
}

uint64_t set_remove_some(struct collection *k, uint64_t hash, uint64_t count)
{
    uint64_t n = 0, size = 0;
    struct walk w;

    for (int more = walk_around(&w, k, hash); more;
         more = ++n < count && size < REMOVED_SIZE_MAX && walk_next(&w)) {
        size += w.name.len;
        entry_delete(k, NAMED, w.name);
        k->count--;
    }
    return n;
}

/* Pops all members, or neighbours, which have nothing in common but their hashes, if the cleaner
 * will delete them. Otherwise it returns 0. */
static int pop_many(struct collection *k, uint64_t count)
{
    struct removal what = {.counts = {count, 0}};
    struct out *o = k->call->out;
    size_t at = o->buf->len;
    int takes_all = count >= k->count;
    uint64_t n = 0;
    struct walk w;

    if (takes_all ? !k->is_spread : !removal_postpone(k, what, 0)) {
        return 0;
    }
    k->removal.start = takes_all ? 0 : hash_choose(k);
    count = takes_all ? k->count : count;
    reply_expect(k, count);
    for (int more = walk_around(&w, k, k->removal.start); more;
         more = ++n < count && walk_round(&w, k)) {
        reply_bulk(o, w.name);
    }
    reply_head_at(o, at, AS_SET, n);
    k->count -= takes_all ? count : 0;
    k->is_changed = 1;
    collection_save(k);
    return 1;
}

/* Each member that is taken out of a block makes all others of it loose, and so much larger. */
static int may_scatter(const struct collection *k, uint64_t count)
{
    const struct kvs_txn *txn = k->call->txn;
    uint64_t writes =
        BLOCK_COUNT * (count < k->blocks.count[NAMED] ? count : k->blocks.count[NAMED]);
    struct kvs_txn_memory server;

    if (k->leaves != LEAVES_NONE || writes <= BLOCK_COUNT) {
        return 1;
    }
    server = server_memory(k->call->request->db);
    return writes < KVS_UNIT_WRITES_MAX / 4 && txn->max_bytes == 0 &&
           (server.limit_bytes == 0 ||
            server.used_bytes + writes * 4 * ITEM_COST < server.limit_bytes / 2);
}

static uint64_t neighbours_choose(struct collection *k, uint64_t count, struct pair **ret)
{
    uint64_t n = 0;
    struct walk w;

    *ret = call_alloc(k->call, count * sizeof **ret);
    for (int more = *ret != NULL && walk_around(&w, k, hash_choose(k)); more;
         more = ++n < count && walk_round(&w, k)) {
        (*ret)[n].name = walk_keep(&w, w.name);
    }
    return n;
}

void cmd_spop(struct call *c)
{
    struct pair *chosen;
    struct collection k;
    int64_t wanted = 1;
    uint64_t count;

    if (!(c->argc <= 3 || refuse(c, SYNTAX_ERROR)) ||
        (c->argc == 3 && !arg_least(c, 2, 0, NOT_POSITIVE, &wanted)) || !set_open(c, 1, &k) ||
        pop_many(&k, (uint64_t)wanted)) {
        return;
    }
    count = may_scatter(&k, (uint64_t)wanted) ? entries_choose(&k, (uint64_t)wanted, 0, &chosen)
                                              : neighbours_choose(&k, (uint64_t)wanted, &chosen);
    if (c->argc == 3) {
        reply_head(c->out, AS_SET, count);
    } else if (count == 0) {
        reply_null(c->out);
    }
    k.count -= count;
    k.is_changed = count > 0;
    for (uint64_t i = 0; i < count; i++) {
        reply_bulk(c->out, chosen[i].name);
    }
    for (uint64_t i = 0; i < count && k.count > 0 && !reply_is_dropped(c); i++) {
        entry_delete(&k, NAMED, chosen[i].name);
    }
    collection_save(&k);
}

static void reply_chosen(struct collection *k, struct pair p, int with_value)
{
    struct out *o = k->call->out;

    if (!with_value) {
        reply_bulk(o, p.name);
    } else if (k->type == TYPE_ZSET) {
        reply_scored(o, (struct scored){p.name, score_of(p.value)});
    } else {
        if (o->protocol == 3) {
            reply_array(o, 2);
        }
        reply_bulk(o, p.name);
        reply_field_value(k, p);
    }
}

/* `with` is the option that asks for values, or NULL. */
void cmd_random_members(struct call *c)
{
    enum type type = call_type(c);
    const char *with = type == TYPE_HASH ? "withvalues" : type == TYPE_ZSET ? "withscores" : NULL;
    int with_values = c->argc == 4 && with != NULL && arg_is(c, 3, with);
    struct pair *chosen;
    struct collection k;
    int64_t wanted = 1;
    uint64_t count;

    if ((c->argc > 2 && !arg_integer(c, 2, &wanted)) ||
        !(c->argc <= 3 || with_values || refuse(c, SYNTAX_ERROR)) ||
        !(wanted >= -REPEATS_MAX || refuse(c, "ERR value is out of range")) ||
        !collection_open(c, c->argv[1], type, &k)) {
        return;
    }
    count = entries_choose(&k, (uint64_t)(wanted < 0 ? -wanted : wanted), wanted < 0, &chosen);
    if (c->argc > 2) {
        reply_array(c->out, count * (with_values ? elements_per_pair(c->out) : 1));
    } else if (count == 0) {
        reply_null(c->out);
    }
    for (uint64_t i = 0; i < count && call_spend(c, 1); i++) {
        reply_chosen(&k, chosen[i], with_values);
    }
}
