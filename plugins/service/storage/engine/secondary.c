/* SPDX-License-Identifier: MIT
 *
 * Secondary indexes: values given with an item or found in its JSON value.
 *
 * The composite key of an entry is the value followed by the name of the item, so entries are
 * sorted by value and then by key. Entries are reference-counted: versions of an item that have the
 * same value share an entry. So a reader has to check that the visible version has the value.
 *
 * Values that an index cannot store (too long, too many, wrong type) are left out and reported to
 * the client. The write and other indexes are not affected.
 *
 *   string   bytes with 0x00 written as 0x00 0xff, then 0x00 0x01, then the name
 *   number   eight bytes of an IEEE 754 double, with the sign encoded for memcmp; two bytes for the
 *            difference between a 64-bit integer and that double; then the name */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/method.h"
#include "partition_private.h"
#include "pointer.h"

/* ---- encoding of values ---------------------------------------------------------------------- */

#define NUMBER_SIZE 10u

/* Writes a double in a form that memcmp orders, then `rest`: by how much an encoded integer exceeds
 * that double. */
static void encode_number(double d, uint32_t rest, char out[NUMBER_SIZE])
{
    uint64_t bits;

    d = d == 0 ? 0 : d; /* -0 and 0 are the same number */
    memcpy(&bits, &d, sizeof bits);
    bits = (bits >> 63) != 0 ? ~bits : bits | 1ULL << 63;
    for (int i = 0; i < 8; i++) {
        out[i] = (char)(bits >> (56 - 8 * i));
    }
    out[8] = (char)(rest >> 8);
    out[9] = (char)rest;
}

static double decode_number(const char in[NUMBER_SIZE], uint32_t *ret_rest)
{
    uint64_t bits = 0;
    double d;

    for (int i = 0; i < 8; i++) {
        bits = bits << 8 | (uint8_t)in[i];
    }
    bits = (bits >> 63) != 0 ? bits & ~(1ULL << 63) : ~bits;
    memcpy(&d, &bits, sizeof d);
    *ret_rest = (uint32_t)(uint8_t)in[8] << 8 | (uint8_t)in[9];
    return d;
}

/* The nearest double above or below a positive one. */
static double next_to(double d, int above)
{
    uint64_t bits;

    memcpy(&bits, &d, sizeof bits);
    bits = above ? bits + 1 : bits - 1;
    memcpy(&d, &bits, sizeof d);
    return d;
}

/* Encodes an integer of up to 64 bits as the largest double that does not exceed it, and the
 * difference, which is less than 2^11. */
static void encode_integer(uint64_t magnitude, int negative, char out[NUMBER_SIZE])
{
    double d = (double)magnitude;

    if (negative) {
        if (d < 0x1p64 && (uint64_t)d < magnitude) {
            d = next_to(d, 1);
        }
        encode_number(-d, d < 0x1p64 ? (uint32_t)((uint64_t)d - magnitude) : 0, out);
        return;
    }
    if (d >= 0x1p64 || (uint64_t)d > magnitude) {
        d = next_to(d, 0);
    }
    encode_number(d, (uint32_t)(magnitude - (uint64_t)d), out);
}

static int is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Encodes the JSON number at the beginning of a text. Returns KVS_EINVAL if it is outside the range
 * of a double. */
static int encode_text(const char *text, char out[NUMBER_SIZE])
{
    int negative = *text == '-';
    const char *at = text + negative;
    uint64_t magnitude = 0;
    double d;

    while (is_digit(*at) && magnitude <= (UINT64_MAX - 9) / 10) {
        magnitude = magnitude * 10 + (uint64_t)(*at++ - '0');
    }
    if (is_digit(*at) && magnitude == UINT64_MAX / 10 && *at <= '5') {
        magnitude = magnitude * 10 + (uint64_t)(*at++ - '0');
    }
    if (!is_digit(*at) && *at != '.' && *at != 'e' && *at != 'E' &&
        (!negative || magnitude <= 1ULL << 63)) {
        encode_integer(magnitude, negative, out);
        return 0;
    }
    d = strtod(text, NULL);
    if (!isfinite(d)) {
        return KVS_EINVAL;
    }
    encode_number(d, 0, out);
    return 0;
}

int secondary_encode(uint32_t type, struct kvs_slice text, char *buf, size_t *ret_len)
{
    char number[64], *end;

    if (type == SECONDARY_STRING) {
        if (text.len > KVS_INDEX_KEY_SIZE_MAX) {
            return KVS_EINVAL;
        }
        if (text.len > 0) {
            memcpy(buf, text.ptr, text.len);
        }
        *ret_len = text.len;
        return 0;
    }
    if (text.len == 0 || text.len >= sizeof number) {
        return KVS_EINVAL;
    }
    memcpy(number, text.ptr, text.len);
    number[text.len] = '\0';
    if (strspn(number, "0123456789+-.eE") < text.len) {
        return KVS_EINVAL; /* strtod() would also accept hexadecimal numbers and nan */
    }
    (void)strtod(number, &end);
    *ret_len = NUMBER_SIZE;
    return *end != '\0' ? KVS_EINVAL : encode_text(number + (number[0] == '+'), buf);
}

struct kvs_slice secondary_decode(uint32_t type, struct kvs_slice encoded, char *buf)
{
    uint32_t rest = 0;
    double d;

    if (type == SECONDARY_STRING) {
        return encoded;
    }
    d = encoded.len == NUMBER_SIZE ? decode_number(encoded.ptr, &rest) : 0;
    /* A double cannot represent all integers of this size. */
    if (fabs(d) >= 0x1p53 && fabs(d) < 0x1p64) {
        (void)snprintf(buf, 40, "%s%" PRIu64, d < 0 ? "-" : "",
                       d < 0 ? (uint64_t)-d - rest : (uint64_t)d + rest);
        return kvs_slice_str(buf);
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(buf, 40, "%.*g", digits, d);
        if (strtod(buf, NULL) == d) { /* NOLINT: exact equality is intended */
            break;
        }
    }
    return kvs_slice_str(buf);
}

void partition_position(struct kvs_buf *b, uint32_t type, struct kvs_slice encoded)
{
    if (type == SECONDARY_NUMBER) {
        kvs_buf_append(b, encoded.ptr, encoded.len);
        return;
    }
    for (size_t i = 0; i < encoded.len; i++) {
        kvs_buf_append(b, &encoded.ptr[i], 1);
        if (encoded.ptr[i] == '\0') {
            kvs_buf_append(b, "\xff", 1);
        }
    }
    kvs_buf_append(b, "\0\1", 2);
}

static struct kvs_slice composite(struct partition *p, uint32_t type, struct kvs_slice encoded,
                                  struct kvs_slice key, size_t *ret_prefix_len)
{
    kvs_buf_clear(&p->scratch);
    partition_position(&p->scratch, type, encoded);
    *ret_prefix_len = p->scratch.len;
    kvs_buf_append(&p->scratch, key.ptr, key.len);
    return p->scratch.failed ? kvs_slice(NULL, 0) : kvs_buf_slice(&p->scratch);
}

/* ---- keys of an item ------------------------------------------------------------------------- */

struct visit {
    struct partition *p;
    int (*fn)(void *arg, struct secondary *s, struct kvs_slice encoded);
    void *arg;
    uint32_t at, count; /* the index whose path is being read, and the number of keys found there */
    uint32_t left_out;  /* bit i is set if index i could not store a value */
};

/* Encodes a value that was found at a path, and passes it to v->fn. Null counts as absent. */
static int visit_value(void *arg, const struct kvs_json_value *value)
{
    struct visit *v = arg;
    struct secondary *s = v->p->secondaries[v->at];
    char key[KVS_INDEX_KEY_SIZE_MAX];
    size_t len = NUMBER_SIZE;
    int rc = KVS_EINVAL;

    if (value->type == KVS_JSON_NULL) {
        return 0;
    }
    if (s->def.type == SECONDARY_STRING && value->type == KVS_JSON_STRING) {
        rc = kvs_json_unescape(value->text, key, sizeof key, &len);
    } else if (s->def.type == SECONDARY_STRING &&
               (value->type == KVS_JSON_TRUE || value->type == KVS_JSON_FALSE)) {
        rc = secondary_encode(SECONDARY_STRING,
                              kvs_slice_str(value->type == KVS_JSON_TRUE ? "true" : "false"), key,
                              &len);
    } else if (s->def.type == SECONDARY_NUMBER && value->type == KVS_JSON_NUMBER) {
        /* encode_text reads only the number; the rest of the document follows it. */
        rc = encode_text(value->text.ptr, key);
    }
    if (rc != 0 || v->count == KVS_INDEX_KEYS_PER_ITEM_MAX) {
        v->left_out |= 1u << v->at;
        return 0;
    }
    v->count++;
    v->p->work++;
    return v->fn(v->arg, s, kvs_slice(key, len));
}

/* Converts a number from journal format 1, which had only the double: adds a difference of 0. */
static struct kvs_slice with_rest(struct kvs_slice encoded, char number[NUMBER_SIZE])
{
    memset(number, 0, NUMBER_SIZE);
    memcpy(number, encoded.ptr, encoded.len);
    return kvs_slice(number, NUMBER_SIZE);
}

/* Visits every key of a version, always in the same order. Keys that cannot be stored are left
 * out. */
static int each_key(const struct item *it, struct visit *v)
{
    struct partition *p = v->p;
    char room[KVS_KEY_SIZE_MAX], number[NUMBER_SIZE];
    struct item_parts parts;
    struct kvs_slice encoded;
    uint32_t id;
    int rc = 0;

    if (p->secondary_count == 0 || (it->flags & ITEM_TOMBSTONE) != 0) {
        return 0;
    }
    item_parts(it, &parts, room);
    while (parts.indexes.len > 0 && rc == 0 && index_key_take(&parts.indexes, &id, &encoded) == 0) {
        struct secondary *s = secondary_find(p, id);

        p->work++;
        if (s != NULL && s->def.type == SECONDARY_NUMBER && encoded.len == sizeof(double)) {
            encoded = with_rest(encoded, number);
        }
        rc = s == NULL ? 0 : v->fn(v->arg, s, encoded); /* s is NULL if the index was dropped */
    }
    if (rc != 0 || p->path_count == 0 || !pointer_document(parts.value)) {
        return rc;
    }
    for (v->at = 0; v->at < p->secondary_count && rc == 0; v->at++) {
        const char *path = p->secondaries[v->at]->def.path;

        v->count = 0;
        if (path[0] != '\0') {
            rc = pointer_each(parts.value, path, visit_value, v);
        }
    }
    return rc;
}

int secondaries_each(struct partition *p, const struct item *it,
                     int (*fn)(void *arg, struct secondary *s, struct kvs_slice encoded), void *arg)
{
    struct visit v = {.p = p, .fn = fn, .arg = arg};

    return each_key(it, &v);
}

/* ---- entries --------------------------------------------------------------------------------- */

static size_t entry_size(const struct entry *e)
{
    return sizeof *e + e->len;
}

static void entry_free(struct partition *p, struct entry *e)
{
    p->entry_bytes -= entry_size(e);
    kvs_free(p->host, &storage_index, e, entry_size(e));
}

int secondary_finds(struct partition *p, const struct secondary *s, const struct item *it,
                    struct kvs_slice encoded)
{
    size_t prefix_len;
    struct kvs_slice key = composite(p, s->def.type, encoded, item_name(it), &prefix_len);

    return key.ptr == NULL || p->conf.ordered->get(s->map, key) != NULL;
}

struct change {
    struct partition *p;
    const struct item *it;
    const struct secondary *only; /* NULL: every index */
    uint32_t done, limit;
};

static int is_changed(const struct change *c, const struct secondary *s)
{
    return c->only != NULL ? c->only == s : build_has(c->p, s, c->it);
}

static int add_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct change *c = arg;
    const struct kvs_index_ops *ops = c->p->conf.ordered;
    struct kvs_slice key;
    struct entry *e;
    size_t prefix_len;
    void *old;

    if (!is_changed(c, s)) {
        return 0;
    }
    key = composite(c->p, s->def.type, encoded, item_name(c->it), &prefix_len);
    if (key.ptr == NULL) {
        return KVS_ENOMEM;
    }
    e = ops->get(s->map, key);
    if (e != NULL) {
        e->refs++;
        c->done++;
        return 0;
    }
    e = kvs_alloc(c->p->host, &storage_index, sizeof *e + key.len);
    if (e == NULL) {
        return KVS_ENOMEM;
    }
    e->refs = 1;
    e->len = (uint16_t)key.len;
    e->prefix_len = (uint16_t)prefix_len;
    memcpy(e->key, key.ptr, key.len);
    c->p->entry_bytes += entry_size(e);
    if (ops->put(s->map, e, &old) != 0) {
        entry_free(c->p, e);
        return KVS_ENOMEM;
    }
    c->done++;
    return 0;
}

static int remove_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct change *c = arg;
    struct kvs_slice key;
    size_t prefix_len;
    struct entry *e;

    if (!is_changed(c, s)) {
        return 0;
    }
    if (c->done++ == c->limit) {
        return 1; /* undo only the keys that were added */
    }
    key = composite(c->p, s->def.type, encoded, item_name(c->it), &prefix_len);
    e = key.ptr == NULL ? NULL : c->p->conf.ordered->get(s->map, key);
    /* composite() cannot fail here: the scratch buffer has been large enough for this key
     * before. */
    if (e != NULL && --e->refs == 0) {
        (void)c->p->conf.ordered->del(s->map, key);
        entry_free(c->p, e);
    }
    return 0;
}

/* Counts a version in or out, in those indexes of the change that have left a value of it out. */
static void count_left_out(const struct change *c, uint32_t left_out, int is_added)
{
    for (uint32_t i = 0; left_out != 0; i++, left_out >>= 1) {
        struct secondary *s = c->p->secondaries[i];

        if ((left_out & 1u) != 0 && is_changed(c, s)) {
            s->left_out = is_added ? s->left_out + 1 : s->left_out - 1;
        }
    }
}

static int add_all(struct change *c, uint32_t *ret_left_out)
{
    struct visit v = {.p = c->p, .fn = add_one, .arg = c};
    int rc = each_key(c->it, &v);

    if (ret_left_out != NULL) {
        *ret_left_out |= v.left_out;
    }
    if (rc == 0) {
        count_left_out(c, v.left_out, 1);
    } else {
        struct change undo = {.p = c->p, .it = c->it, .only = c->only, .limit = c->done};

        (void)secondaries_each(c->p, c->it, remove_one, &undo);
    }
    return rc;
}

int secondaries_add(struct partition *p, const struct item *it, uint32_t *ret_left_out)
{
    return add_all(&(struct change){.p = p, .it = it}, ret_left_out);
}

int secondary_add(struct partition *p, struct secondary *s, const struct item *it)
{
    return add_all(&(struct change){.p = p, .it = it, .only = s}, NULL);
}

void secondaries_remove(struct partition *p, const struct item *it)
{
    struct change c = {.p = p, .it = it, .limit = UINT32_MAX};
    struct visit v = {.p = p, .fn = remove_one, .arg = &c};

    (void)each_key(it, &v);
    count_left_out(&c, v.left_out, 0);
}

uint64_t partition_left_out(const struct partition *p, uint32_t secondary_id)
{
    const struct secondary *s = secondary_find(p, secondary_id);

    return s == NULL ? 0 : s->left_out;
}

struct has {
    struct partition *p;
    const struct secondary *s;
    struct kvs_slice prefix;
};

static int has_one(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct has *h = arg;

    if (s != h->s) {
        return 0;
    }
    kvs_buf_clear(&h->p->scratch);
    partition_position(&h->p->scratch, s->def.type, encoded);
    return kvs_slice_eq(kvs_buf_slice(&h->p->scratch), h->prefix);
}

int secondary_has(struct partition *p, const struct item *it, struct secondary *s,
                  struct kvs_slice prefix)
{
    struct has h = {p, s, prefix};

    return secondaries_each(p, it, has_one, &h) == 1;
}

/* ---- explicit keys --------------------------------------------------------------------------- */

static const char *no_such_index(const struct partition *p, struct kvs_slice name,
                                 struct kvs_arena *arena)
{
    const char **names = kvs_arena_alloc(arena, (p->secondary_count + 1) * sizeof *names);
    char guess[KVS_GUESS_SIZE];
    char shown[KVS_TABLE_NAME_SIZE_MAX + 1] = ""; /* name may contain any bytes */

    if (names == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < name.len && i < KVS_TABLE_NAME_SIZE_MAX; i++) {
        shown[i] = name.ptr[i] < ' ' || name.ptr[i] > '~' ? '?' : name.ptr[i];
    }
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        names[i] = p->secondaries[i]->def.name;
    }
    names[p->secondary_count] = NULL;
    return kvs_arena_printf(arena, "the table has no index '%s'%s", shown,
                            kvs_guess(name, names, guess));
}

/* Checks whether the client may set values of this index. Returns 0; KVS_EINVAL with the reason in
 * *ret_detail; or KVS_ENOMEM if there is no memory for the reason. */
static int explicit_check(const struct partition *p, struct kvs_slice name, struct kvs_arena *arena,
                          const char **ret_detail)
{
    uint32_t i = 0;

    while (i < p->secondary_count && !kvs_slice_eq_str(name, p->secondaries[i]->def.name)) {
        i++;
    }
    if (i < p->secondary_count && p->secondaries[i]->def.path[0] == '\0') {
        return 0;
    }
    *ret_detail =
        i == p->secondary_count
            ? no_such_index(p, name, arena)
            : kvs_arena_printf(
                  arena, "index '%s' reads its keys from the value: leave them out of the request",
                  p->secondaries[i]->def.name);
    return *ret_detail == NULL ? KVS_ENOMEM : KVS_EINVAL;
}

const char *secondaries_names(const struct partition *p, uint32_t set, struct kvs_arena *arena)
{
    const char *names = "";

    for (uint32_t i = 0; i < p->secondary_count && names != NULL; i++) {
        if ((set & 1u << i) != 0) {
            names = kvs_arena_printf(arena, "%s%s%s", names, names[0] == '\0' ? "" : ", ",
                                     p->secondaries[i]->def.name);
        }
    }
    return names;
}

static void explicit_put(struct kvs_buf *b, uint32_t id, struct kvs_slice encoded)
{
    kvs_buf_varint(b, id);
    kvs_buf_sized(b, encoded);
}

/* Encodes the values, grouped by index, because they are returned in that order. */
int explicit_encode(struct partition *p, const struct index_value *values, uint32_t count,
                    struct kvs_buf *b, struct kvs_arena *arena, const char **ret_detail,
                    uint32_t *ret_left_out)
{
    char encoded[KVS_INDEX_KEY_SIZE_MAX];
    uint32_t taken = 0;
    size_t len;

    for (uint32_t i = 0; i < count; i++) {
        int rc = explicit_check(p, values[i].name, arena, ret_detail);

        /* Count the search for a similar name as work: it takes as long as several writes. */
        if (rc != 0) {
            p->work += p->secondary_count * values[i].name.len / 4;
            return rc;
        }
    }
    for (uint32_t at = 0; at < p->secondary_count; at++) {
        const struct secondary_def *def = &p->secondaries[at]->def;

        for (uint32_t i = 0; i < count; i++) {
            if (!kvs_slice_eq_str(values[i].name, def->name)) {
                continue;
            }
            if (taken == KVS_INDEX_KEYS_PER_ITEM_MAX ||
                secondary_encode(def->type, values[i].value, encoded, &len) != 0) {
                *ret_left_out |= 1u << at;
                continue;
            }
            taken++;
            explicit_put(b, def->id, kvs_slice(encoded, len));
        }
    }
    *ret_detail = b->failed ? "out of memory" : NULL;
    return b->failed ? KVS_ENOMEM : 0;
}

/* ---- definitions ----------------------------------------------------------------------------- */

static struct kvs_slice entry_key(void *arg, const void *entry)
{
    const struct entry *e = entry;

    (void)arg;
    return kvs_slice(e->key, e->len);
}

static void secondary_drop(struct partition *p, struct secondary *s)
{
    build_forget(p, s);
    s->next = p->dropped;
    p->dropped = s;
}

int secondaries_shed(struct partition *p, uint32_t max)
{
    const struct kvs_index_ops *ops = p->conf.ordered;
    struct secondary *s = p->dropped;

    for (uint32_t i = 0; s != NULL && i < max; i++) {
        struct kvs_index_cursor c;

        ops->seek(s->map, kvs_slice(NULL, 0), KVS_INDEX_GE, &c);
        if (c.entry == NULL) {
            p->dropped = s->next;
            ops->map_free(s->map);
            kvs_free(p->host, &storage_other, s, sizeof *s);
            return 1;
        }
        (void)ops->del(s->map, entry_key(NULL, c.entry));
        entry_free(p, c.entry);
    }
    return s != NULL;
}

void secondaries_free(struct partition *p)
{
    while (p->secondary_count > 0) {
        secondary_drop(p, p->secondaries[--p->secondary_count]);
    }
    while (secondaries_shed(p, UINT32_MAX)) {
    }
}

struct secondary *secondary_find(const struct partition *p, uint32_t id)
{
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        if (p->secondaries[i]->def.id == id) {
            return p->secondaries[i];
        }
    }
    return NULL;
}

static int secondary_new(struct partition *p, const struct secondary_def *def,
                         struct kvs_error *err)
{
    struct kvs_index_conf conf = {.key_of = entry_key, .tag = &storage_index};
    struct secondary *s = kvs_calloc(p->host, &storage_other, sizeof *s);

    if (s == NULL || p->conf.ordered->map_new(p->conf.ordered_self, &conf, &s->map) != 0) {
        kvs_free(p->host, &storage_other, s, sizeof *s);
        return kvs_err(err, KVS_ENOMEM, "index '%s': out of memory", def->name);
    }
    s->def = *def;
    s->state = p->conf.index->count(p->index) == 0 ? BUILD_READY : BUILD_WAITS;
    p->secondaries[p->secondary_count++] = s;
    return 0;
}

int partition_secondaries_set(struct partition *p, const struct secondary_def *defs, uint32_t count,
                              struct kvs_error *err)
{
    uint32_t kept = 0;
    int rc = 0;

    if (count > KVS_INDEX_COUNT_MAX || (count > 0 && p->conf.ordered == NULL)) {
        return kvs_err(err, KVS_EINVAL, "too many indexes, or no ordered index plugin is loaded");
    }
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        struct secondary *s = p->secondaries[i];
        int wanted = 0;

        for (uint32_t k = 0; k < count; k++) {
            wanted |= defs[k].id == s->def.id;
        }
        if (wanted) {
            p->secondaries[kept++] = s;
        } else {
            secondary_drop(p, s);
        }
    }
    p->secondary_count = kept;
    for (uint32_t k = 0; k < count && rc == 0; k++) {
        if (secondary_find(p, defs[k].id) == NULL) {
            rc = secondary_new(p, &defs[k], err);
        }
    }
    p->path_count = 0;
    for (uint32_t i = 0; i < p->secondary_count; i++) {
        p->path_count += p->secondaries[i]->def.path[0] != '\0';
    }
    partition_post(p);
    return rc;
}

uint32_t partition_secondary_state(struct partition *p, uint32_t secondary_id)
{
    const struct secondary *s = secondary_find(p, secondary_id);

    return s == NULL ? BUILD_NONE : s->state == BUILD_READY ? BUILD_READY : BUILD_RUNNING;
}
