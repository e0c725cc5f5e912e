/* SPDX-License-Identifier: MIT
 *
 * RESTORE; see dumps.h. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "dumps.h"

#define FIRST_ROOM   32u        /* members */
#define LONG_SIZE    (1u << 20) /* such a payload may take longer than a turn */
#define LOADED_COUNT 16u

/* ---- reading --------------------------------------------------------------------------------- */

struct reader {
    struct sink sink; /* must be first */
    struct call *call;
    struct kvs_slice payload;
    struct contents *to;
    uint64_t room;     /* for members */
    size_t held_bytes; /* the most that the buffers of payload_read have had */
    const char *lost;  /* the error for what kvs cannot keep, or NULL */
};

/* A payload may unpack to far more than its size, so it gets only as much memory as a unit may
 * write. */
static int has_room(struct call *c, size_t size)
{
    return call_check(c, c->allocated + size > c->txn->size_max ? FAILURE_WRITE_LIMIT : 0) &&
           call_spend(c, size / STEP_SIZE);
}

static int allows(void *reader, size_t held_bytes)
{
    struct reader *r = reader;
    size_t growth = held_bytes > r->held_bytes ? held_bytes - r->held_bytes : 0;

    if (!has_room(r->call, growth)) {
        return 0;
    }
    r->held_bytes += growth;
    return call_hold(r->call, growth) && call_spend(r->call, STEPS_PER_LOOK / 4);
}

static struct kvs_slice word_keep(struct reader *r, struct kvs_slice word)
{
    if ((uintptr_t)word.ptr - (uintptr_t)r->payload.ptr < r->payload.len) {
        return word;
    }
    return has_room(r->call, word.len) ? call_copy(r->call, word) : kvs_slice("", 0);
}

static struct kvs_slice part_keep(struct call *c, enum part part, const struct kvs_slice *words,
                                  size_t count)
{
    struct kvs_writer w;
    size_t size = 1;
    char *room;

    for (size_t i = 0; i < count; i++) {
        size += (words[i].len < 128 ? 1 : KVS_VARINT_SIZE_MAX) + words[i].len;
    }
    room = has_room(c, size) ? call_alloc(c, size) : NULL;
    if (room == NULL) {
        return kvs_slice("", 0);
    }
    w = kvs_write_begin(room, size);
    kvs_write_u8(&w, (uint8_t)part);
    for (size_t i = 0; i < count; i++) {
        kvs_write_varint(&w, words[i].len);
        kvs_write_bytes(&w, words[i].ptr, words[i].len);
    }
    return kvs_slice(room, kvs_written(&w));
}

static int members_grow(struct reader *r)
{
    uint64_t room = r->room == 0 ? FIRST_ROOM : 2 * r->room;
    struct pair *more =
        has_room(r->call, room * sizeof *more) ? call_alloc(r->call, room * sizeof *more) : NULL;

    if (more == NULL) {
        return 0;
    }
    r->to->members = r->room == 0 ? more : memcpy(more, r->to->members, r->room * sizeof *more);
    r->room = room;
    return 1;
}

static void deadline_keep(struct reader *r, struct kvs_slice name, struct kvs_slice word)
{
    struct timed *t = has_room(r->call, sizeof *t) ? call_alloc(r->call, sizeof *t) : NULL;

    if (t != NULL && kvs_u64_parse(word, &t->at_ms) == 0) {
        t->name = name;
        t->next = r->to->timed;
        r->to->timed = t;
    }
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct reader *r = (struct reader *)s;
    int is_scored = r->to->kind == KIND_ZSET;
    struct pair *m;

    if (call_has_failed(r->call) || (r->to->count == r->room && !members_grow(r))) {
        return;
    }
    m = &r->to->members[r->to->count++];
    m->name = word_keep(r, words[is_scored]);
    if (r->to->kind == KIND_STREAM) {
        m->value = part_keep(r->call, part, words + 1, count - 1);
    } else {
        m->value = count == 1 ? kvs_slice("", 0) : word_keep(r, words[!is_scored]);
    }
    if (has_field_deadline(&(struct key){.kind = r->to->kind}, count)) {
        deadline_keep(r, m->name, words[2]);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    struct reader *r = (struct reader *)s;

    (void)call_check(r->call, loss == LOSS_LARGE ? FAILURE_VALUE_SIZE : 0);
    r->lost = loss == LOSS_MODULES ? BAD_PAYLOAD ": kvs has no modules, except for valid JSON"
                                   : BAD_PAYLOAD ": this stream uses features of Redis 8";
}

static void on_begin(struct sink *s, const struct key *key)
{
    ((struct reader *)s)->to->kind = key->kind;
    if (key->kind == KIND_OTHER) {
        on_lose(s, LOSS_MODULES);
    }
}

static int on_end(struct sink *s)
{
    return !call_has_failed(((struct reader *)s)->call);
}

int contents_read(struct call *c, struct kvs_slice payload, int wants_libraries,
                  struct contents *ret)
{
    struct reader r = {
        .sink = {on_begin, on_part, on_lose, on_end}, .call = c, .payload = payload, .to = ret};
    const struct rdb_user user = {c->request->db->host, &redis_memory, allows, &r};
    enum payload_result result;

    *ret = (struct contents){0};
    result = payload_read(&user, payload, wants_libraries, &r.sink);
    call_release(c, r.held_bytes);
    switch (result) {
    case PAYLOAD_WRONG_CHECKSUM:
        return refuse(c, "ERR DUMP payload version or checksum are wrong");
    case PAYLOAD_MALFORMED:
        return refuse(c, BAD_PAYLOAD);
    case PAYLOAD_STOPPED:
        return call_check(c, FAILURE_MEMORY);
    default:
        return r.lost == NULL || refuse(c, r.lost);
    }
}

/* A slot has the index of a pair plus 1, and the bits of its hash that are not needed for that. So
 * hardly any names are compared. Slots are loaded some at a time. */
const struct pair *repeat_find(struct call *c, const struct pair *all, uint64_t count)
{
    uint64_t seed = call_random(c, UINT64_MAX), hashes[LOADED_COUNT];
    uint64_t mask = UINT64_MAX >> __builtin_clzll(count + count / 2 + 1);
    uint32_t *slots = call_check(c, mask > UINT32_MAX ? FAILURE_WRITE_LIMIT : 0)
                          ? call_alloc(c, (mask + 1) * sizeof *slots)
                          : NULL;

    if (slots == NULL) {
        return NULL;
    }
    memset(slots, 0, (mask + 1) * sizeof *slots);
    for (uint64_t first = 0, end = 0; first < count && !call_has_failed(c); first = end) {
        for (; end < count && end - first < LOADED_COUNT &&
               call_spend(c, 1 + all[end].name.len / STEP_SIZE);
             end++) {
            hashes[end - first] = XXH3_64bits_withSeed(all[end].name.ptr, all[end].name.len, seed);
            __builtin_prefetch(&slots[hashes[end - first] & mask]);
        }
        for (uint64_t i = first; i < end; i++) {
            uint64_t at = hashes[i - first] & mask, tag = (uint32_t)hashes[i - first] & ~mask;

            for (; slots[at] != 0; at = (at + 1) & mask) {
                if ((slots[at] & ~mask) == tag &&
                    kvs_slice_eq(all[(slots[at] & mask) - 1].name, all[i].name)) {
                    return &all[i];
                }
            }
            slots[at] = (uint32_t)(tag | (i + 1));
        }
    }
    return NULL;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Writes the long values of a new hash, and leaves their members empty. */
static void long_values_restore(struct collection *k, const struct contents *from)
{
    for (uint64_t i = 0; i < from->count; i++) {
        struct pair *m = &from->members[i];

        if (field_needs_pieces(k->call, m->name, m->value.len)) {
            long_value_put(k, m->name, m->value);
            m->value = kvs_slice("", 0);
        }
    }
}

static void list_restore(struct collection *k, const struct contents *from)
{
    struct kvs_slice *all = call_alloc(k->call, from->count * sizeof *all);

    if (all != NULL) {
        for (uint64_t i = 0; i < from->count; i++) {
            all[i] = from->members[i].name;
        }
        list_push_all(k, HIGH, all, from->count);
    }
}

/* A large one comes from its highest score on, and is sorted fastest the other way round. */
static void zset_restore(struct collection *k, const struct contents *from)
{
    struct scored *all = call_alloc(k->call, from->count * sizeof *all);

    if (all != NULL) {
        for (uint64_t i = 0; i < from->count; i++) {
            all[from->count - 1 - i] =
                (struct scored){from->members[i].name, score_of(from->members[i].value)};
        }
        zset_fill(k, all, from->count);
    }
}

static void deadlines_restore(struct collection *k, const struct timed *first)
{
    struct field f;

    for (const struct timed *t = first; t != NULL && field_find(k, t->name, &f); t = t->next) {
        t->at_ms <= k->call->txn->now_ms ? field_delete(k, &f) : field_schedule(k, &f, t->at_ms);
    }
}

static void collection_restore(struct call *c, struct kvs_slice key, uint64_t expires_at_ms,
                               const struct contents *from)
{
    static const enum type TYPES_OF[] = {[KIND_LIST] = TYPE_LIST,
                                         [KIND_SET] = TYPE_SET,
                                         [KIND_HASH] = TYPE_HASH,
                                         [KIND_ZSET] = TYPE_ZSET,
                                         [KIND_STREAM] = TYPE_STREAM};
    struct collection k;

    collection_new(c, key, TYPES_OF[from->kind], &k);
    k.expires_at_ms = expires_at_ms;
    if (k.type == TYPE_LIST) {
        list_restore(&k, from);
    } else if (k.type == TYPE_ZSET) {
        zset_restore(&k, from);
    } else if (k.type == TYPE_STREAM) {
        stream_restore(&k, from, payload_lacks_counts(c->argv[3]));
    } else {
        long_values_restore(&k, from);
        entries_fill(&k, NAMED, from->members, from->count);
        k.count = from->count;
        deadlines_restore(&k, from->timed);
    }
    collection_save(&k);
}

/* ---- the command ----------------------------------------------------------------------------- */

/* IDLETIME and FREQ are hints for eviction, which kvs only checks. */
static int options_parse(struct call *c, int *ret_replaces, uint64_t *ret_expires_at_ms)
{
    uint32_t how = TIME_RELATIVE, has_hint = 0;
    int64_t n;

    for (uint32_t i = 4; i < c->argc; i++) {
        int is_frequency = arg_is(c, i, "freq");

        if (arg_is(c, i, "replace")) {
            *ret_replaces = 1;
        } else if (arg_is(c, i, "absttl")) {
            how = 0;
        } else if (!(is_frequency || arg_is(c, i, "idletime")) || ++i == c->argc || has_hint++) {
            return refuse(c, SYNTAX_ERROR);
        } else if (!integer_parse(c->argv[i], &n) || n < 0 || (is_frequency && n > UINT8_MAX)) {
            return refuse(c, is_frequency ? "ERR Invalid FREQ value, must be from 0 to 255"
                                          : "ERR Invalid IDLETIME value, must be >= 0");
        }
    }
    if (!arg_least(c, 2, 0, "ERR Invalid TTL value, must be >= 0", &n) ||
        (n > 0 && !arg_deadline(c, 2, how, 0, &n))) {
        return 0;
    }
    *ret_expires_at_ms = (uint64_t)n;
    return 1;
}

static int is_value(struct call *c, const struct contents *all)
{
    return all->count > 0 &&
           ((all->kind != KIND_SET && all->kind != KIND_HASH && all->kind != KIND_ZSET) ||
            repeat_find(c, all->members, all->count) == NULL);
}

void cmd_restore(struct call *c)
{
    uint64_t expires_at_ms = 0;
    struct contents all;
    int replaces = 0;
    struct value v;

    if (!options_parse(c, &replaces, &expires_at_ms)) {
        return;
    }
    if (value_find(c, c->argv[1], &v) && !replaces) {
        (void)refuse(c, "BUSYKEY Target key name already exists.");
        return;
    }
    if (c->argv[3].len >= LONG_SIZE) {
        call_expect_long(c);
    }
    if (!contents_read(c, c->argv[3], 0, &all)) {
        return;
    }
    if (!is_value(c, &all)) {
        (void)refuse(c, BAD_PAYLOAD);
        return;
    }
    if (expires_at_ms != 0 && expires_at_ms <= c->txn->now_ms) {
        value_delete(c, v.item.key);
    } else if (all.kind == KIND_STRING || all.kind == KIND_DOCUMENT) {
        struct kvs_slice type = kvs_slice_str(all.kind == KIND_DOCUMENT ? "application/json" : "");

        string_put(c, &(struct kvs_txn_item){v.item.key, all.members[0].name, type, expires_at_ms});
    } else {
        collection_restore(c, v.item.key, expires_at_ms, &all);
    }
    reply_ok(c->out);
}
