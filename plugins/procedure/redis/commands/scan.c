/* SPDX-License-Identifier: MIT
 *
 * KEYS, and the commands that iterate with a cursor.
 *
 * A cursor must be a number, and may come back on another connection. Within a collection it is the
 * hash at which to go on. For SCAN it names a slot that has the next key. A scan keeps its slot
 * until it ends, or until it has rested longest when no slot is free. An unknown cursor starts
 * again at the beginning, which is allowed, because a scan may return a key twice.
 *
 * The lowest bits of such a cursor are its partition, by which the transport routes it. A scan
 * takes one partition after the other. If they are split meanwhile, its number stands for the same
 * keys or earlier ones, so it misses none. */
#include "commands.h"

#define SLOTS            4096u
#define NUMBER_BITS      46u /* of a cursor: Lua and cjson write only 14 digits */
#define COUNT_DEFAULT    10
#define COUNT_MAX        100000
#define ENTRY_FRAME_SIZE 64u /* at most so many bytes of the protocol surround an entry */

struct position {
    uint64_t cursor; /* 0: none */
    char *key;
    size_t len;
};

enum standing { SLOT_FREE, SLOT_BEGUN, SLOT_GONE_ON };

struct scans {
    /* The newest position of a scan, and the one before, for a client that repeats its command. */
    struct position slots[SLOTS][2];
    struct turn {
        TAILQ_ENTRY(turn) in_queue;
        enum standing standing;
    } turns[SLOTS];
    TAILQ_HEAD(, turn) queues[SLOT_GONE_ON + 1]; /* the first one has rested longest */
    uint32_t gone_on_count;
};

struct scan {
    uint64_t cursor;
    struct kvs_slice pattern, type; /* ptr is NULL if there is none */
    int64_t count;
    uint32_t without_values;
    struct page *page; /* of SCAN; KEYS has none */
};

static int option_parse(struct call *c, uint32_t i, struct scan *s)
{
    if (i + 1 < c->argc && arg_is(c, i, "match")) {
        s->pattern = c->argv[i + 1];
        return 1;
    }
    if (i + 1 < c->argc && arg_is(c, i, "count")) {
        return arg_integer(c, i + 1, &s->count) && (s->count > 0 || refuse(c, SYNTAX_ERROR));
    }
    if (i + 1 < c->argc && arg_is(c, i, "type") && call_is(c, CMD_scan)) {
        s->type = c->argv[i + 1];
        return 1;
    }
    return refuse(c, SYNTAX_ERROR);
}

/* Reads the options that follow the cursor at i. */
static int options_parse(struct call *c, uint32_t i, struct scan *s)
{
    for (i++; i < c->argc; i++) {
        if ((call_has(c, OF_HASH) && arg_is(c, i, "novalues")) ||
            (call_has(c, OF_ZSET) && arg_is(c, i, "noscores"))) {
            s->without_values = 1;
        } else if (!option_parse(c, i++, s)) {
            return 0;
        }
    }
    s->count = s->count < COUNT_MAX ? s->count : COUNT_MAX;
    return 1;
}

static int cursor_parse(struct call *c, uint32_t i, struct scan *ret)
{
    *ret = (struct scan){.count = COUNT_DEFAULT};
    return kvs_u64_parse(c->argv[i], &ret->cursor) == 0 || refuse(c, "ERR invalid cursor");
}

static int is_wanted(struct call *c, const struct scan *s, struct kvs_slice name)
{
    return s->pattern.ptr == NULL || glob_matches(c, s->pattern, name);
}

/* Completes a reply whose elements begin at `at`. */
static void reply_page(struct call *c, size_t at, uint64_t count, uint64_t cursor)
{
    char text[NUMBER_TEXT_SIZE];
    size_t end;

    reply_head_at(c->out, at, AS_ARRAY, count);
    end = c->out->buf->len;
    reply_array(c->out, 2);
    reply_bulk(c->out, integer_text((int64_t)cursor, text));
    reply_move_before(c->out, at, end);
}

/* ---- collections ----------------------------------------------------------------------------- */

static uint64_t reply_entry(struct collection *k, const struct scan *s, struct pair e)
{
    char text[NUMBER_TEXT_SIZE];

    reply_bulk(k->call->out, e.name);
    if (k->type == TYPE_SET || s->without_values) {
        return 1;
    }
    if (k->type == TYPE_ZSET) {
        reply_bulk(k->call->out, double_text(score_of(e.value), text));
    } else {
        reply_field_value(k, e);
    }
    return 2;
}

static size_t entry_reply_size(struct collection *k, const struct scan *s, struct pair e)
{
    return ENTRY_FRAME_SIZE + e.name.len + (s->without_values ? 0 : field_len(k, e));
}

void cmd_scan_members(struct call *c)
{
    enum type type = call_type(c);
    size_t at = c->out->buf->len;
    struct page page = page_begin(c, 0);
    uint64_t count = 0, last = 0;
    struct collection k;
    struct scan s;
    struct walk w;
    int more;

    if (!cursor_parse(c, 2, &s) || !collection_open(c, c->argv[1], type, &k) ||
        (k.exists && !options_parse(c, 2, &s))) {
        return;
    }
    more = k.is_spread ? walk_hashed(&w, &k, s.cursor, WALK_FLEETING) : walk_all(&w, &k, NAMED, 0);
    for (; more && (!k.is_spread || s.count > 0 || walk_hash(&w) == last); more = walk_next(&w)) {
        struct pair e = {w.name, w.value};

        if (is_wanted(c, &s, e.name) && !field_is_expired(&k, e.name)) {
            /* A cursor cannot point into a head, or between two names with one hash. */
            int must = !k.is_spread || walk_hash(&w) == last;

            if (!page_takes(&page, entry_reply_size(&k, &s, e), must) && !must) {
                break;
            }
            count += reply_entry(&k, &s, e);
        }
        last = walk_hash(&w);
        s.count--;
    }
    reply_page(c, at, count, more ? walk_hash(&w) : 0);
}

/* ---- the positions of SCAN ------------------------------------------------------------------- */

static void position_clear(const struct database *db, struct position *p)
{
    kvs_free(db->host, &redis_memory, p->key, p->len);
    *p = (struct position){0};
}

static void slot_clear(const struct database *db, struct position *slot)
{
    position_clear(db, &slot[0]);
    position_clear(db, &slot[1]);
}

void scans_free(struct database *db)
{
    for (uint32_t i = 0; db->scans != NULL && i < SLOTS; i++) {
        slot_clear(db, db->scans->slots[i]);
    }
    kvs_free(db->host, &redis_memory, db->scans, sizeof *db->scans);
}

static uint64_t slot_number(uint64_t cursor)
{
    return (cursor >> CURSOR_PARTITION_BITS) % SLOTS;
}

/* Returns the slot of a cursor, with its position first, or NULL. */
static struct position *slot_find(const struct database *db, uint64_t cursor)
{
    struct position *slot =
        cursor == 0 || db->scans == NULL ? NULL : db->scans->slots[slot_number(cursor)];

    if (slot != NULL && slot[1].cursor == cursor) {
        struct position newest = slot[0];

        slot[0] = slot[1];
        slot[1] = newest;
    }
    return slot != NULL && slot[0].cursor == cursor ? slot : NULL;
}

static struct scans *scans_new(const struct database *db)
{
    struct scans *all = kvs_xcalloc(db->host, &redis_memory, sizeof *all);

    for (size_t i = 0; i < KVS_ARRAY_COUNT(all->queues); i++) {
        TAILQ_INIT(&all->queues[i]);
    }
    for (uint32_t i = 0; i < SLOTS; i++) {
        TAILQ_INSERT_TAIL(&all->queues[SLOT_FREE], &all->turns[i], in_queue);
    }
    return all;
}

static void slot_queue(struct scans *all, uint64_t number, enum standing standing)
{
    struct turn *t = &all->turns[number];

    TAILQ_REMOVE(&all->queues[t->standing], t, in_queue);
    TAILQ_INSERT_TAIL(&all->queues[standing], t, in_queue);
    all->gone_on_count -= t->standing == SLOT_GONE_ON;
    all->gone_on_count += standing == SLOT_GONE_ON;
    t->standing = standing;
}

/* The number of a free slot, or else of the one that has rested longest. Many programs read only a
 * first page. Those scans have half of the slots, and displace none that has gone on. */
static uint32_t slot_choose(struct database *db)
{
    struct scans *all = db->scans != NULL ? db->scans : (db->scans = scans_new(db));
    enum standing taken = !TAILQ_EMPTY(&all->queues[SLOT_FREE]) ? SLOT_FREE
                          : all->gone_on_count > SLOTS / 2      ? SLOT_GONE_ON
                                                                : SLOT_BEGUN;

    return (uint32_t)(TAILQ_FIRST(&all->queues[taken]) - all->turns);
}

/* Returns the cursor for a key. `slot` is that of the scan, or NULL. */
static uint64_t position_keep(struct call *c, struct position *slot, struct kvs_slice key)
{
    struct database *db = c->request->db;
    uint64_t number = slot != NULL ? slot_number(slot[0].cursor) : slot_choose(db);

    slot_queue(db->scans, number, slot == NULL ? SLOT_BEGUN : SLOT_GONE_ON);
    if (slot == NULL) {
        slot = db->scans->slots[number];
        slot_clear(db, slot);
    }
    position_clear(db, &slot[1]);
    slot[1] = slot[0];
    number +=
        SLOTS *
        (1 + call_random(c, (UINT64_C(1) << (NUMBER_BITS - CURSOR_PARTITION_BITS)) / SLOTS - 1));
    number = number << CURSOR_PARTITION_BITS | partition_own(c->txn);
    slot[0] = (struct position){
        number, memcpy(kvs_xcalloc(db->host, &redis_memory, key.len), key.ptr, key.len), key.len};
    return number;
}

/* ---- keys ------------------------------------------------------------------------------------ */

/* The beginning that all keys have which match a pattern, so that only those need be read. */
static struct kvs_slice pattern_prefix(struct kvs_slice pattern)
{
    size_t len = 0;

    while (len < pattern.len && strchr("*?[\\", pattern.ptr[len]) == NULL) {
        len++;
    }
    return len == 0 || pattern.ptr[0] == '\xff' ? kvs_slice("", 0) : kvs_slice(pattern.ptr, len);
}

/* Long keys are stored under digests, so a walk with a prefix visits all of them at its end. */
static int digests_seek(struct kvs_txn *txn, struct kvs_txn_cursor *at, struct kvs_slice from)
{
    return txn->seek(txn, at, kvs_slice_str(LONG_PREFIX), from, 0);
}

static int keys_seek(struct kvs_txn *txn, struct kvs_txn_cursor *at, struct kvs_slice prefix,
                     struct kvs_slice from)
{
    if (prefix.len > 0 && is_digest(from)) {
        return digests_seek(txn, at, from);
    }
    if (from.ptr != NULL && kvs_slice_cmp(from, prefix) < 0) {
        from = kvs_slice(NULL, 0);
    }
    return txn->seek(txn, at, prefix, from, 0)
               ? is_key(at)
               : prefix.len > 0 && digests_seek(txn, at, kvs_slice(NULL, 0));
}

static int keys_next(struct kvs_txn *txn, struct kvs_txn_cursor *at, struct kvs_slice prefix)
{
    int digests_follow = prefix.len > 0 && at->item.key.ptr[0] != LONG_PREFIX[0];

    return txn->next(txn, at) ? is_key(at)
                              : digests_follow && digests_seek(txn, at, kvs_slice(NULL, 0));
}

/* Whether it is part of a script that has to stay within its slot. */
static int is_within_tag(const struct call *c)
{
    return c->place == CALL_IN_SCRIPT && c->request->bound == BOUND_SLOT;
}

/* A long key has no tag, so it is in the slot of a script only by chance. */
static int is_in_reach(const struct call *c, struct kvs_slice stored_key)
{
    return !is_within_tag(c) || (c->txn->flags & KVS_TXN_SLOTS) == 0 || !is_digest(stored_key);
}

/* Replies with the wanted ones among s->count keys, starting at `from`, and returns their number.
 * *ret_has_more is set if the cursor is at a key that follows them. */
static uint64_t reply_keys(struct call *c, const struct scan *s, struct kvs_slice from,
                           struct kvs_txn_cursor *at, int *ret_has_more)
{
    struct kvs_slice prefix = pattern_prefix(s->pattern);
    uint64_t count = 0;
    int more = (!is_within_tag(c) || prefix_admit(c, prefix)) && !is_counted_elsewhere(c) &&
               keys_seek(c->txn, at, prefix, from);

    for (int64_t n = 0; more && n < s->count && call_spend(c, 1); n++) {
        struct kvs_txn_item item = item_unwrap(at->item);
        struct kvs_slice key = redis_key(item.key);

        if (is_in_reach(c, at->item.key) && !is_spent(c->txn, &item) && is_wanted(c, s, key) &&
            (s->type.ptr == NULL || type_is_named(c, &item, s->type))) {
            if (s->page != NULL && !page_takes(s->page, ENTRY_FRAME_SIZE + key.len, 0)) {
                break;
            }
            reply_bulk(c->out, key);
            count++;
        }
        more = keys_next(c->txn, at, prefix);
    }
    *ret_has_more = more;
    return count;
}

void cmd_keys(struct call *c)
{
    struct scan s = {.pattern = c->argv[1], .count = INT64_MAX};
    size_t begin = c->out->buf->len;
    struct kvs_txn_cursor at;
    int more;

    reply_head_at(c->out, begin, AS_ARRAY, reply_keys(c, &s, kvs_slice(NULL, 0), &at, &more));
}

void cmd_scan(struct call *c)
{
    size_t begin = c->out->buf->len;
    struct kvs_txn_cursor at;
    struct page page = page_begin(c, 0);
    struct position *slot;
    struct scan s;
    uint64_t count;
    int more;

    if (!cursor_parse(c, 1, &s) || !options_parse(c, 1, &s)) {
        return;
    }
    s.page = &page;
    slot = slot_find(c->request->db, s.cursor);
    count = reply_keys(c, &s, slot == NULL ? kvs_slice(NULL, 0) : kvs_slice(slot->key, slot->len),
                       &at, &more);
    if (!more && slot != NULL) {
        slot_clear(c->request->db, slot);
        slot_queue(c->request->db->scans, slot_number(s.cursor), SLOT_FREE);
    }
    reply_page(c, begin, count,
               more               ? position_keep(c, slot, at.item.key)
               : is_within_tag(c) ? 0
                                  : (partition_own(c->txn) + 1) % partition_count(c->txn));
}
