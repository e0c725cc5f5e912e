/* SPDX-License-Identifier: MIT
 *
 * Compares a head with its parts, in one pass; see whole.h.
 *
 * Scores, deadlines and pending messages are each stored twice. One copy adds its hash to a balance
 * and the other subtracts it, which needs no lookups. */
#define XXH_INLINE_ALL
#include <inttypes.h>
#include <math.h>
#include <xxhash.h>

#include "commands/streams/streams.h"
#include "whole.h"

/* ---- the survey ------------------------------------------------------------------------------ */

static int is_of_long_value(const struct stored_entry *e)
{
    if (e->name.len == 0) {
        return 0;
    }
    if (e->name.ptr[0] == LONG_PIECE) {
        return e->value.len > 0 && e->value.len <= LONG_PIECE_SIZE;
    }
    return e->name.ptr[0] == LONG_RECORD && is_ordinal(e->value) &&
           long_value_of(e->value).len - 1 < LONG_VALUE_SIZE_MAX;
}

/* Whether a collection of this type can have the entry. */
static int is_possible(enum type type, const struct stored_entry *e)
{
    switch (type) {
    case TYPE_SET:
        return e->space == NAMED;
    case TYPE_HASH:
        return e->space == NAMED || is_ordinal(e->name) || is_of_long_value(e) ||
               (e->name.len > 0 && e->name.ptr[0] == BY_FIELD && is_ordinal(e->value));
    case TYPE_ZSET:
        return e->space == NAMED ? e->value.len == sizeof(double) && !isnan(score_of(e->value))
                                 : is_ordinal(e->name) && !isnan(scored_of(e->name).score);
    case TYPE_STREAM:
        return e->space == ORDERED && e->name.len > 0 &&
               (!is_ordinal(e->name) || e->name.len <= SHORT_KEY_SIZE);
    default:
        return e->space == ORDERED && is_ordinal(e->name) && ordinal_skip(e->name).len == 0 &&
               (type == TYPE_LIST || e->value.len <= PIECE_SIZE);
    }
}

static void entry_survey(struct survey *s, enum space space, struct kvs_slice key,
                         struct kvs_slice value)
{
    struct kvs_reader name = kvs_read_begin(key), rest = kvs_read_begin(value);
    struct stored_entry e = {.space = space};
    struct call *c = s->of->call;
    char room[ENTRY_KEY_SIZE];

    (void)kvs_read_bytes(&name, space == NAMED ? HASH_SIZE : 0);
    e.name = name.rest.len > NAME_CUT ? kvs_read_sized(&rest) : name.rest;
    e.value = rest.rest;
    if (name.failed || rest.failed || !is_possible(s->of->type, &e) ||
        !kvs_slice_eq(key, entry_key(c, space, e.name, room))) {
        s->damaged_count++;
    } else if (call_spend(c, 1 + e.name.len / STEP_SIZE)) {
        s->take(s, &e);
    }
}

static void block_survey(struct survey *s, enum space space, const struct kvs_txn_item *item)
{
    char room[SHORT_KEY_SIZE];
    struct block b;

    s->block_counts[space]++;
    if (!block_of_item(s->of, item, &b) || (b.pattern.len > 0 && s->of->type != TYPE_STREAM)) {
        s->damaged_count++;
        return;
    }
    for (uint32_t i = b.first; i < b.end; i++) {
        if (!block_has_value(&b, i)) {
            s->damaged_count++;
        } else if (b.pattern.len > 0 && !s->with_messages) { /* a message would be copied */
            entry_survey(s, space, block_key(&b, i, room), kvs_slice("", 0));
        } else {
            entry_survey(s, space, block_key(&b, i, room), block_value(s->of->call, &b, i));
        }
    }
}

static void leaf_survey(struct survey *s, enum space space, struct pair item)
{
    char numbers[2][LEAF_NUMBER_SIZE];
    enum type type = s->of->type;
    struct leaf l;

    s->block_counts[space]++;
    if (!leaf_read(type, item.value, &l) || !leaf_is_sound(type, space, &l)) {
        s->damaged_count++;
        return;
    }
    s->leaf_entry_count += l.count;
    s->stray_count += !has_leaves(s->of, space) || item.name.len > LEAF_KEY_SIZE ||
                      kvs_slice_cmp(item.name, encoded_key(space, l.bytes, s->last)) > 0;
    s->last_len = encoded_key(space, leaf_at(&l, l.count - 1), s->last).len;
    for (uint32_t i = 0; i < l.count && call_spend(s->of->call, 1); i++) {
        s->take(s, &(struct stored_entry){NAMED, encoded_name(leaf_at(&l, i), numbers[0]),
                                          encoded_value(type, leaf_at(&l, i), numbers[1])});
    }
}

/* The item itself tells whether it is a leaf, since the head may be of another moment. */
static void item_survey(struct survey *s, enum space space, struct pair item)
{
    const struct collection *k = s->of;

    s->stray_count +=
        is_derived(k, space) || (has_leaves(k, space) && s->last_len > 0 &&
                                 kvs_slice_cmp(item.name, kvs_slice(s->last, s->last_len)) <= 0);
    if (space == NAMED ? has_named_entries(k->type) && is_leaf(NAMED, item.name)
                       : k->type == TYPE_ZSET && item.name.len <= NAME_CUT && item.value.len > 0) {
        leaf_survey(s, space, item);
    } else {
        s->stray_count += k->leaves == LEAVES_COMPACT;
        entry_survey(s, space, item.name, item.value);
    }
}

static void part_survey(struct survey *s, const struct kvs_txn_item *item)
{
    struct kvs_reader key = kvs_read_begin(item->key);
    uint8_t letter;

    (void)kvs_read_bytes(&key, ENTRY_SPACE_AT);
    letter = kvs_read_u8(&key);
    part_census_add(&s->census, item->key, item->value);
    for (enum space space = NAMED; space <= ORDERED; space++) {
        if (letter == (uint8_t)LOOSE_SPACES[space]) {
            item_survey(s, space, (struct pair){key.rest, item->value});
            return;
        }
        if (letter == (uint8_t)BLOCK_SPACES[space]) {
            s->stray_count += (uint64_t)has_leaves(s->of, space);
            block_survey(s, space, item);
            return;
        }
    }
    s->damaged_count++;
}

void survey_run(struct survey *s)
{
    char room[PREFIX_SIZE + ID_SIZE];
    struct kvs_slice prefix = key_join(room, ENTRY_PREFIX, kvs_slice(s->of->id, ID_SIZE));
    struct kvs_txn *txn = s->of->call->txn;
    struct kvs_txn_cursor at;

    for (int more = txn->seek(txn, &at, prefix, kvs_slice(NULL, 0), 0);
         more && call_spend(s->of->call, 1); more = txn->next(txn, &at)) {
        part_survey(s, &at.item);
    }
}

/* ---- the comparison -------------------------------------------------------------------------- */

struct audit {
    struct survey survey; /* must be first */
    uint64_t member_count, balance, misfit_count;
    uint64_t long_item_count, piece_size; /* the latter is a balance, too */
};

static uint64_t hash_of(struct kvs_slice name, uint64_t number)
{
    return XXH3_64bits_withSeed(name.ptr, name.len, number);
}

static void deadline_audit(struct audit *a, struct kvs_slice name, struct kvs_slice value)
{
    struct collection *k = a->survey.of;
    uint64_t at_ms;

    if (!is_ordinal(name)) {
        a->balance -= hash_of(kvs_slice(name.ptr + 1, name.len - 1), ordinal_take(&value));
        return;
    }
    at_ms = ordinal_take(&name);
    a->balance += hash_of(name, at_ms);
    a->misfit_count += at_ms < k->deadlines.first_ms || !entry_exists(k, name) ||
                       (k->deadlines.end_ms != 0 && at_ms > k->deadlines.end_ms);
}

static void long_value_audit(struct audit *a, const struct stored_entry *e)
{
    struct collection *k = a->survey.of;
    struct long_value v = long_value_of(e->value);
    struct kvs_slice named;

    a->long_item_count++;
    if (e->name.ptr[0] == LONG_PIECE) {
        a->piece_size -= e->value.len;
        return;
    }
    a->piece_size += v.len;
    a->misfit_count += !long_value_is_whole(k, v);
    a->misfit_count +=
        !entry_get(k, NAMED, kvs_slice(e->name.ptr + 1, e->name.len - 1), &named) || named.len > 0;
}

static void record_audit(struct audit *a, struct kvs_slice name)
{
    struct kvs_slice rest = kvs_slice(name.ptr + 1, name.len - 1);
    uint64_t group = ordinal_take(&rest);

    if (name.ptr[0] == PENDING_RECORD) {
        a->balance += hash_of(rest, group);
    } else if (name.ptr[0] == OWNED_RECORD) {
        a->balance -= hash_of(ordinal_skip(rest), group);
    }
}

static void entry_audit(struct survey *s, const struct stored_entry *e)
{
    struct audit *a = (struct audit *)s;
    const struct collection *k = s->of;
    struct kvs_slice rest = e->name;
    uint64_t number = e->space == ORDERED && is_ordinal(rest) ? ordinal_take(&rest) : 0;

    if (e->space == NAMED) {
        a->member_count++;
        a->balance += k->type == TYPE_ZSET && !is_derived(k, NAMED)
                          ? hash_of(rest, score_ordinal(score_of(e->value)))
                          : 0;
    } else if (k->type == TYPE_ZSET) {
        a->balance -= hash_of(rest, number);
    } else if (k->type == TYPE_HASH && is_of_long_value(e)) {
        long_value_audit(a, e);
    } else if (k->type == TYPE_HASH) {
        deadline_audit(a, e->name, e->value);
    } else if (!is_ordinal(e->name)) {
        record_audit(a, e->name);
    } else {
        a->member_count++;
        a->misfit_count +=
            (k->type == TYPE_LIST && !list_has_place(k, number)) ||
            (k->type == TYPE_STREAM && id_compare(id_named(e->name), field_id(k, LAST)) > 0) ||
            (k->type == TYPE_PIECES && number > k->fields[0] / PIECE_SIZE);
    }
}

/* Leaves of different moments may have a member twice, with two scores. */
static int has_repeats(struct collection *k)
{
    struct kvs_slice last = {NULL, 0};
    struct walk w;

    for (int more = walk_all(&w, k, NAMED, 0); more; more = walk_next(&w)) {
        if (last.ptr != NULL && kvs_slice_eq(last, w.name)) {
            return 1;
        }
        last = w.name;
    }
    return 0;
}

static int leaves_agree(const struct survey *s)
{
    struct collection *k = s->of;

    return s->stray_count == 0 &&
           (k->leaves == LEAVES_NONE || s->leaf_entry_count == k->blocks.entries[NAMED]) &&
           (k->leaves != LEAVES_COMPACT ||
            (s->leaf_entry_count == k->blocks.entries[ORDERED] && !has_repeats(k)));
}

int collection_verify(struct collection *k, const struct head_parts *told, struct kvs_error *err)
{
    struct audit a = {.survey = {.of = k, .take = entry_audit}};
    const struct survey *s = &a.survey;

    survey_run(&a.survey);
    if (s->damaged_count > 0) {
        return kvs_err(err, KVS_ECORRUPT, "%" PRIu64 " of its parts cannot be read",
                       s->damaged_count);
    }
    if (a.member_count != k->count) {
        return kvs_err(err, KVS_ECORRUPT, "it has %" PRIu64 " members instead of %" PRIu64,
                       a.member_count, k->count);
    }
    /* The two records of a pending message are removed in different steps. */
    if (part_census_cmp(&s->census, told) != 0 || a.misfit_count > 0 || !leaves_agree(s) ||
        (a.balance != 0 && !has_removal(k)) || a.piece_size != 0 ||
        a.long_item_count != k->long_item_count ||
        memcmp(s->block_counts, k->blocks.count, sizeof s->block_counts) != 0) {
        return kvs_err(err, KVS_ECORRUPT,
                       "its parts are incomplete, or were read at different times");
    }
    return 0;
}
