/* SPDX-License-Identifier: MIT
 *
 * Reads the values of modules; see rdb.h. Each begins with an ID: nine letters of six bits that
 * name its type, and a version of ten bits. Tagged numbers and strings follow, up to TAG_END.
 *
 * Only JSON documents are understood, and become their text:
 *
 *   version 0     RedisJSON 1                  the kind and the contents of each node, in preorder
 *   version 2, 3  RedisJSON 2, valkey-json     the text; in 2, the name of an index may follow
 *   version 4     Redis 8.8                    CBOR (RFC 8949), with typed arrays (RFC 8746) */
#include <float.h>
#include <math.h>

#include "rdb/rdb.h"

#define VERSION_BITS    10u
#define VERSION_NODES   0u
#define VERSION_CBOR    4u
#define LETTER_COUNT    9u
#define ESCAPED_AT_ONCE 4096u

/* `tag` is that of the next value, and has been read. */
static void values_skip(struct rdb *r, uint64_t tag)
{
    for (; tag != TAG_END && rdb_is_ok(r); tag = rdb_length(r)) {
        if (tag == TAG_SIGNED || tag == TAG_UNSIGNED) {
            (void)rdb_length(r);
        } else if (tag == TAG_FLOAT || tag == TAG_DOUBLE) {
            (void)rdb_fixed(r, tag == TAG_FLOAT ? 4 : 8);
        } else if (tag == TAG_STRING) {
            (void)rdb_string(r, &r->first);
        } else {
            rdb_damaged(r, "the data of a module");
        }
    }
}

void rdb_skip_module(struct rdb *r)
{
    values_skip(r, rdb_length(r));
}

static void tag_expect(struct rdb *r, enum rdb_tag expected)
{
    uint64_t tag = rdb_length(r);

    if ((tag == TAG_SIGNED ? TAG_UNSIGNED : tag) != expected) {
        rdb_damaged(r, "a JSON document");
    }
}

static uint64_t tagged_number(struct rdb *r)
{
    tag_expect(r, TAG_UNSIGNED);
    return rdb_length(r);
}

/* ---- the text of a tree ---------------------------------------------------------------------- */

struct tree {
    struct rdb *rdb;       /* its `words` get the text */
    struct kvs_slice cbor; /* what is left of it */
    int is_lost;           /* the sink knows why */
    size_t depth;
    struct level {
        uint32_t done, count; /* in an object, names count too */
        char close;
    } levels[DOCUMENT_DEPTH_MAX];
};

static int tree_is_ok(const struct tree *t)
{
    return !t->is_lost && rdb_is_ok(t->rdb);
}

static void tree_lose(struct tree *t, enum loss loss)
{
    if (tree_is_ok(t)) {
        t->rdb->sink->lose(t->rdb->sink, loss);
    }
    t->is_lost = 1;
}

static struct kvs_slice tagged_string(struct tree *t, uint32_t max)
{
    struct kvs_slice s;

    tag_expect(t->rdb, TAG_STRING);
    s = rdb_string_up_to(t->rdb, &t->rdb->first, max);
    t->is_lost |= s.ptr == NULL;
    return s.ptr == NULL ? kvs_slice("", 0) : s;
}

static void put(struct tree *t, struct kvs_slice text)
{
    struct kvs_buf *to = &t->rdb->words;

    if (to->len + text.len > DOCUMENT_BYTES_MAX) {
        tree_lose(t, LOSS_LARGE);
    } else if (rdb_room(t->rdb, to, text.len) != NULL) {
        kvs_buf_append(to, text.ptr, text.len);
    }
}

static void put_word(struct tree *t, const char *word)
{
    put(t, kvs_slice_str(word));
}

static void put_string(struct tree *t, struct kvs_slice s)
{
    struct kvs_buf *quoted = &t->rdb->second;

    put_word(t, "\"");
    for (size_t at = 0; at < s.len && tree_is_ok(t); at += ESCAPED_AT_ONCE) {
        size_t len = s.len - at < ESCAPED_AT_ONCE ? s.len - at : ESCAPED_AT_ONCE;

        kvs_buf_clear(quoted);
        kvs_json_str(quoted, kvs_slice(s.ptr + at, len));
        if (rdb_room(t->rdb, quoted, 1) != NULL) {
            put(t, kvs_slice(quoted->ptr + 1, quoted->len - 2));
        }
    }
    put_word(t, "\"");
}

static void put_integer(struct tree *t, uint64_t n, int is_signed)
{
    char text[ID_SIZE];

    put(t, is_signed ? signed_word((int64_t)n, text) : number_word(n, text));
}

static double rounded(double n, int digits, char text[ID_SIZE])
{
    (void)snprintf(text, ID_SIZE, "%.*g", digits, n);
    return strtod(text, NULL);
}

/* It never looks like an integer, which is another type to JSON.TYPE. */
static void put_double(struct tree *t, double n)
{
    char text[ID_SIZE];

    if (!isfinite(n)) {
        put_word(t, "null");
        return;
    }
    for (int digits = DBL_DIG; rounded(n, digits, text) != n && digits < DBL_DECIMAL_DIG;) {
        digits++;
    }
    put_word(t, text);
    if (strpbrk(text, ".e") == NULL) {
        put_word(t, ".0");
    }
}

static void level_begin(struct tree *t, int is_object, uint64_t count)
{
    if (t->depth == DOCUMENT_DEPTH_MAX || count > DOCUMENT_BYTES_MAX) {
        tree_lose(t, LOSS_LARGE);
        return;
    }
    put_word(t, is_object ? "{" : "[");
    t->levels[t->depth++] = is_object ? (struct level){0, 2 * (uint32_t)count, '}'}
                                      : (struct level){0, (uint32_t)count, ']'};
}

static struct kvs_slice tree_read(struct tree *t, void (*read_next)(struct tree *t, int is_name))
{
    kvs_buf_clear(&t->rdb->words);
    read_next(t, 0);
    while (t->depth > 0 && tree_is_ok(t)) {
        struct level *l = &t->levels[t->depth - 1];
        int is_name = l->close == '}' && l->done % 2 == 0;

        if (l->done == l->count) {
            put(t, kvs_slice(&l->close, 1));
            t->depth--;
            continue;
        }
        if (l->done++ > 0) {
            put_word(t, is_name || l->close == ']' ? "," : ":");
        }
        read_next(t, is_name);
    }
    return kvs_buf_slice(&t->rdb->words);
}

/* ---- floating point -------------------------------------------------------------------------- */

enum precision { BFLOAT16, FLOAT16, FLOAT32, FLOAT64 };

static double float_of(uint64_t bits, enum precision precision)
{
    uint32_t narrow = (uint32_t)(precision == BFLOAT16 ? bits << 16 : bits);
    unsigned exponent = bits >> 10 & 31;
    double wide;
    float single;

    if (precision == FLOAT16) {
        uint64_t units = exponent == 0 ? bits & 1023 : (1024 | (bits & 1023)) << (exponent - 1);

        return exponent == 31 ? HUGE_VAL : (double)units * (bits >> 15 != 0 ? -0x1p-24 : 0x1p-24);
    }
    memcpy(&wide, &bits, sizeof wide);
    memcpy(&single, &narrow, sizeof single);
    return precision == FLOAT64 ? wide : (double)single;
}

/* JSON.GET shows an element of a typed array with the fewest digits that tell it from its
 * neighbours. With 16 bits, it leaves whole numbers alone, and rounds halves away from zero. */
static double float_as_shown(uint64_t bits, enum precision precision)
{
    double n = float_of(bits, precision);
    char text[ID_SIZE];

    if (precision == FLOAT64 || !isfinite(n) ||
        (precision != FLOAT32 && (fabs(n) > INT16_MAX || n == (int)n))) {
        return n;
    }
    for (int digits = precision == FLOAT32 && isnormal((float)n) ? FLT_DIG : 1;
         digits <= FLT_DECIMAL_DIG; digits++) {
        double shown = rounded(precision == FLOAT32 ? n : n + n * DBL_EPSILON, digits, text);
        double neighbour = float_of(fabs(shown) > fabs(n) ? bits + 1 : bits - 1, precision);

        if (precision == FLOAT32 ? (float)shown == (float)n
                                 : fabs(shown - n) < fabs(shown - neighbour)) {
            return shown;
        }
    }
    return n;
}

/* ---- version 0 ------------------------------------------------------------------------------- */

enum {
    NODE_NULL = 1,
    NODE_STRING = 2,
    NODE_DOUBLE = 4,
    NODE_INTEGER = 8,
    NODE_BOOLEAN = 16,
    NODE_OBJECT = 32,
    NODE_ARRAY = 64,
    NODE_NAME = 128,
};

static void node_read(struct tree *t, int is_name)
{
    struct rdb *r = t->rdb;
    uint64_t kind = tagged_number(r);

    switch (is_name == (kind == NODE_NAME) ? kind : 0) {
    case NODE_NULL:
        put_word(t, "null");
        break;
    case NODE_NAME:
    case NODE_STRING:
        put_string(t, tagged_string(t, DOCUMENT_BYTES_MAX));
        break;
    case NODE_DOUBLE:
        tag_expect(r, TAG_DOUBLE);
        put_double(t, float_of(rdb_fixed(r, 8), FLOAT64));
        break;
    case NODE_INTEGER:
        put_integer(t, tagged_number(r), 1);
        break;
    case NODE_BOOLEAN:
        put_word(t, kvs_slice_eq_str(tagged_string(t, DOCUMENT_BYTES_MAX), "1") ? "true" : "false");
        break;
    case NODE_OBJECT:
    case NODE_ARRAY:
        level_begin(t, kind == NODE_OBJECT, tagged_number(r));
        break;
    default:
        rdb_damaged(r, "a JSON document");
    }
}

/* ---- version 4 ------------------------------------------------------------------------------- */

enum { CBOR_UNSIGNED, CBOR_NEGATIVE, CBOR_BYTES, CBOR_TEXT, CBOR_ARRAY, CBOR_MAP, CBOR_TAG };

#define CBOR_FALSE 20u /* true and null follow */
#define CBOR_SIZED 24u /* from here on, the argument follows in 1, 2, 4 or 8 bytes */

struct head {
    unsigned major, size_log; /* of the argument */
    uint64_t argument;
};

static struct kvs_slice cbor_take(struct tree *t, uint64_t len)
{
    struct kvs_slice taken = {t->cbor.ptr, len > t->cbor.len ? 0 : (size_t)len};

    if (taken.len < len && !t->is_lost) {
        rdb_damaged(t->rdb, "a JSON document");
    }
    t->cbor = kvs_slice(taken.ptr + taken.len, t->cbor.len - taken.len);
    return taken;
}

static uint64_t big_endian(struct kvs_slice bytes)
{
    uint64_t n = 0;

    for (size_t i = 0; i < bytes.len; i++) {
        n = n << 8 | (uint8_t)bytes.ptr[i];
    }
    return n;
}

static struct head head_read(struct tree *t)
{
    unsigned first = (unsigned)big_endian(cbor_take(t, 1));
    struct head h = {first >> 5, 0, first & 31};

    if (h.argument > CBOR_SIZED + 3) {
        tree_lose(t, LOSS_MODULES);
    } else if (h.argument >= CBOR_SIZED) {
        h.size_log = first & 3;
        h.argument = big_endian(cbor_take(t, 1u << h.size_log));
    }
    return h;
}

static const struct array_type {
    uint32_t tag, size;
    char letter; /* unsigned, signed or floating; all are little-endian */
    enum precision precision;
} ARRAY_TYPES[] = {
    {64, 1, 'u', 0},       {69, 2, 'u', 0},       {70, 4, 'u', 0},       {71, 8, 'u', 0},
    {72, 1, 's', 0},       {77, 2, 's', 0},       {78, 4, 's', 0},       {79, 8, 's', 0},
    {84, 2, 'f', FLOAT16}, {85, 4, 'f', FLOAT32}, {86, 8, 'f', FLOAT64}, {65536, 2, 'f', BFLOAT16},
};

static void typed_array_read(struct tree *t, uint64_t tag)
{
    const struct array_type *type = NULL;
    struct head h = head_read(t);

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ARRAY_TYPES); i++) {
        type = ARRAY_TYPES[i].tag == tag ? &ARRAY_TYPES[i] : type;
    }
    if (type == NULL || h.major != CBOR_BYTES || h.argument % type->size != 0) {
        tree_lose(t, LOSS_MODULES);
        return;
    }
    put_word(t, "[");
    for (uint64_t at = 0; at < h.argument && tree_is_ok(t); at += type->size) {
        struct kvs_slice bytes = cbor_take(t, type->size);
        uint8_t padded[8] = {0};
        uint64_t bits = kvs_get_u64(memcpy(padded, bytes.ptr, bytes.len));

        if (at > 0) {
            put_word(t, ",");
        }
        if (type->letter == 'f') {
            put_double(t, float_as_shown(bits, type->precision));
        } else if (type->letter == 's') {
            put_integer(t, (uint64_t)rdb_signed(bits, 8 * type->size), 1);
        } else {
            put_integer(t, bits, 0);
        }
    }
    put_word(t, "]");
}

/* What Redis 8.8 does not write may be of a later version, so it costs only its own key. */
static void cbor_read(struct tree *t, int is_name)
{
    static const char *const WORDS[] = {"false", "true", "null"};
    struct head h = head_read(t);

    if ((is_name && h.major != CBOR_TEXT) || h.major == CBOR_BYTES ||
        (h.major == CBOR_NEGATIVE && h.argument > INT64_MAX) ||
        (h.major > CBOR_TAG && h.size_log == 0 &&
         (h.argument < CBOR_FALSE || h.argument >= CBOR_FALSE + KVS_ARRAY_COUNT(WORDS)))) {
        tree_lose(t, LOSS_MODULES);
    } else if (h.major == CBOR_UNSIGNED) {
        put_integer(t, h.argument, 0);
    } else if (h.major == CBOR_NEGATIVE) {
        put_integer(t, ~h.argument, 1);
    } else if (h.major == CBOR_TEXT) {
        put_string(t, cbor_take(t, h.argument));
    } else if (h.major == CBOR_ARRAY || h.major == CBOR_MAP) {
        level_begin(t, h.major == CBOR_MAP, h.argument);
    } else if (h.major == CBOR_TAG) {
        typed_array_read(t, h.argument);
    } else if (h.size_log > 0) {
        put_double(t, float_of(h.argument, (enum precision)(FLOAT16 + h.size_log - 1)));
    } else {
        put_word(t, WORDS[h.argument - CBOR_FALSE]);
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

void rdb_read_module_id(struct rdb *r, struct key *key)
{
    static const char LETTERS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t id = rdb_length(r);

    for (unsigned i = 0; i < LETTER_COUNT; i++) {
        key->type[i] = LETTERS[id >> (64 - 6 * (i + 1)) & 63];
    }
    key->type[LETTER_COUNT] = '\0';
    r->module_version = id & ((1u << VERSION_BITS) - 1);
    if (strcmp(key->type, DOCUMENT_TYPE) == 0 && r->module_version != 1 &&
        r->module_version <= VERSION_CBOR) {
        key->kind = KIND_DOCUMENT;
    }
}

/* RediSearch begins with the number of its indexes. valkey-search saves nothing without one. */
void rdb_read_module_data(struct rdb *r)
{
    struct key module = {0};
    uint64_t tag;

    rdb_read_module_id(r, &module);
    rdb_skip_lengths(r, 2); /* whether it precedes or follows the keys */
    tag = rdb_length(r);
    r->has_indexes |= strcmp(module.type, "Vk-Search") == 0 && tag != TAG_END;
    if (strcmp(module.type, "ft_index0") == 0 && tag == TAG_UNSIGNED) {
        r->has_indexes |= rdb_length(r) > 0;
        tag = rdb_length(r);
    }
    values_skip(r, tag);
}

void rdb_read_document(struct rdb *r)
{
    struct tree t = {.rdb = r};
    struct kvs_slice text;

    if (r->module_version == VERSION_NODES) {
        text = tree_read(&t, node_read);
    } else if (r->module_version == VERSION_CBOR) {
        t.cbor = tagged_string(&t, RDB_STRING_MAX);
        text = tree_read(&t, cbor_read);
    } else {
        text = tagged_string(&t, DOCUMENT_BYTES_MAX);
    }
    if (t.cbor.len > 0) {
        tree_lose(&t, LOSS_MODULES);
    }
    if (!t.is_lost) {
        rdb_part(r, PART_MEMBER, &text, 1);
    }
    rdb_skip_module(r);
}
