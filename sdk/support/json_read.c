/* SPDX-License-Identifier: MIT
 *
 * Reads JSON without building a tree; see kvs/support.h. */
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "blocks.h"
#include "kvs/method.h"
#include "kvs/support.h"

enum { PLAIN = 0, QUOTE = 1, ESCAPE = 2, CONTROL = 3, HIGH = 4 };

/* What a byte means within a string. */
static uint8_t class_of(unsigned char c)
{
    return c == '"' ? QUOTE : c == '\\' ? ESCAPE : c < 0x20 ? CONTROL : c >= 0x80 ? HIGH : PLAIN;
}

#ifdef __SSE2__
#define STEP_SIZE BLOCK_SIZE

/* The number of bytes without a special meaning with which a block begins. */
static inline int plain_count(const char *p)
{
    __m128i bytes = _mm_loadu_si128((const void *)p);
    __m128i marks = _mm_cmplt_epi8(bytes, _mm_set1_epi8(' ')); /* HIGH ones are negative */

    marks = _mm_or_si128(marks, _mm_cmpeq_epi8(bytes, _mm_set1_epi8('"')));
    marks = _mm_or_si128(marks, _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\')));
    return __builtin_ctz((unsigned)_mm_movemask_epi8(marks) | 1u << BLOCK_SIZE);
}
#else
#define STEP_SIZE    8
#define EACH_BYTE(b) (0x0101010101010101ull * (b))
#define IS_ZERO(w)   (((w)-EACH_BYTE(1)) & ~(w))

/* A borrow can only mark bytes after the first special one. */
static inline int plain_count(const char *p)
{
    uint64_t w = kvs_get_u64(p);
    uint64_t marks =
        (w - EACH_BYTE(0x20u)) | w | IS_ZERO(w ^ EACH_BYTE(0x22u)) | IS_ZERO(w ^ EACH_BYTE(0x5cu));

    marks &= EACH_BYTE(0x80u);
    return marks == 0 ? STEP_SIZE : __builtin_ctzll(marks) / 8;
}
#endif

/* Skips bytes that have no special meaning, except near the end. */
static inline const char *skip_plain(const char *p, const char *end)
{
    for (int n = STEP_SIZE; n == STEP_SIZE && end - p >= STEP_SIZE; p += n) {
        n = plain_count(p);
    }
    return p;
}

static const char NO_MEMORY[] = "out of memory";

static int wrong(struct kvs_json_reader *r, const char *what)
{
    if (r->wrong == NULL) {
        r->wrong = what;
    }
    return -1;
}

static inline void skip_space(struct kvs_json_reader *r)
{
    const char *p = r->at;

    if (KVS_LIKELY(p<r->end && * p> ' ')) {
        return;
    }
    while (p < r->end && (*p == ' ' || *p == '\n' || *p == '\t' || *p == '\r')) {
        p++;
    }
    r->at = p;
}

/* ---- strings --------------------------------------------------------------------------------- */

static int hex4(const char *p, uint32_t *ret)
{
    *ret = 0;
    for (int i = 0; i < 4; i++) {
        int digit = kvs_hex_digit(p[i]);

        if (digit < 0) {
            return -1;
        }
        *ret = *ret << 4 | (uint32_t)digit;
    }
    return 0;
}

/* Reads the code point after \u. p points to the 'u'. *ret_used is the number of bytes after the
 * backslash. Returns -1 if it is invalid. In a document, an unpaired surrogate is U+FFFD. */
static int unicode_escape(const char *p, const char *end, int is_document, uint32_t *ret_c,
                          size_t *ret_used)
{
    uint32_t low;

    if (end - p < 5 || hex4(p + 1, ret_c) != 0) {
        return -1;
    }
    *ret_used = 5;
    if (*ret_c < 0xd800 || *ret_c > 0xdfff) {
        return 0;
    }
    if (*ret_c > 0xdbff || end - p < 11 || p[5] != '\\' || p[6] != 'u' || hex4(p + 7, &low) != 0 ||
        low < 0xdc00 || low > 0xdfff) {
        *ret_c = 0xfffd;
        return is_document ? 0 : -1;
    }
    *ret_c = 0x10000 + ((*ret_c - 0xd800) << 10) + (low - 0xdc00);
    *ret_used = 11;
    return 0;
}

/* Decodes an escape into `to`. p points to its letter. Returns the number of bytes after the
 * backslash, or 0 if it is invalid. */
static size_t escape_decode(const char *p, const char *end, int is_document, char *to,
                            size_t *ret_len)
{
    static const char FROM[] = "\"\\/bfnrt", TO[] = "\"\\/\b\f\n\r\t";
    const char *found = FROM;
    uint32_t c;
    size_t used;

    if (p == end || *p != '"') {
        found = p < end && *p != '\0' ? strchr(FROM, *p) : NULL;
    }
    if (found != NULL) {
        *to = TO[found - FROM];
        *ret_len = 1;
        return 1;
    }
    if (p == end || *p != 'u' || unicode_escape(p, end, is_document, &c, &used) != 0) {
        return 0;
    }
    *ret_len = kvs_utf8_put(c, to);
    return used;
}

/* Decodes the text between the quotes into to[size]. *ret_len is the whole length, even if the text
 * does not fit. Returns NULL, or the position of an invalid escape. */
static const char *unescape(const char *p, const char *close, int is_document, char *to,
                            size_t size, size_t *ret_len)
{
    size_t n = 0;

    while (p < close) {
        const char *esc;
        size_t plain, len, used;
        char decoded[4];

        if (n < size) {
            char *at = to + n;

            p += kvs__blocks_unescape(kvs_slice(p, (size_t)(close - p)), &at, to + size);
            n = (size_t)(at - to);
        }
        if (p == close) {
            break;
        }
        esc = memchr(p, '\\', (size_t)(close - p));
        plain = (size_t)((esc == NULL ? close : esc) - p);
        if (n < size) {
            memcpy(to + n, p, plain < size - n ? plain : size - n);
        }
        n += plain;
        p += plain;
        if (p < close) {
            used = escape_decode(p + 1, close, is_document, decoded, &len);
            if (used == 0) {
                return p;
            }
            if (n < size && len <= size - n) {
                memcpy(to + n, decoded, len);
            }
            n += len;
            p += 1 + used;
        }
    }
    *ret_len = n;
    return NULL;
}

/* Reads a string that has escapes. Decodes it into the arena, or only checks it if the reader has
 * no arena. */
static int string_slow(struct kvs_json_reader *r, const char *from, const char *close,
                       struct kvs_slice *ret)
{
    /* The decoded text is never longer than the original. */
    size_t size = r->arena == NULL ? 0 : (size_t)(close - from), n;
    char *to = r->arena == NULL ? NULL : kvs_arena_alloc(r->arena, size + 1);
    const char *bad;

    if (r->arena != NULL && to == NULL) {
        return wrong(r, NO_MEMORY);
    }
    bad = unescape(from, close, r->arena == NULL, to, size, &n);
    if (bad != NULL) {
        r->at = bad;
        return wrong(r, "invalid escape");
    }
    if (to != NULL) {
        *ret = kvs_slice(to, n);
    }
    return 0;
}

static int unescape_whole(struct kvs_slice raw, int is_document, char *buf, size_t size,
                          size_t *ret_len)
{
    if (unescape(raw.ptr, raw.ptr + raw.len, is_document, buf, size, ret_len) != NULL) {
        return KVS_EINVAL;
    }
    return *ret_len > size ? KVS_ETOOBIG : 0;
}

int kvs_json_unescape(struct kvs_slice raw, char *buf, size_t size, size_t *ret_len)
{
    return unescape_whole(raw, 0, buf, size, ret_len);
}

int kvs_json_unescape_document(struct kvs_slice raw, char *buf, size_t size, size_t *ret_len)
{
    return unescape_whole(raw, 1, buf, size, ret_len);
}

/* A string that has had an escape may be a document, which has escaped quotes every few bytes. */
static inline const char *skip_text(const char *p, const char *end, int has_escapes)
{
    if (has_escapes) {
        p += kvs__blocks_skip_quotes(kvs_slice(p, (size_t)(end - p)));
    }
    return skip_plain(p, end);
}

/* Reads a string that is plain up to p. */
static __attribute__((noinline)) int string_rest(struct kvs_json_reader *r, const char *p,
                                                 struct kvs_slice *ret)
{
    const char *from = r->at;
    int escapes = 0, high = 0;

    for (; p < r->end; p = skip_text(p + 1, r->end, escapes)) {
        uint8_t c = class_of((unsigned char)*p);

        if (KVS_LIKELY(c == PLAIN)) {
            continue;
        }
        if (c == QUOTE) {
            break;
        }
        if (c == CONTROL) {
            r->at = p;
            return wrong(r, "a control character in a string must be escaped");
        }
        high |= c == HIGH;
        escapes |= c == ESCAPE;
        p += c == ESCAPE && p + 1 < r->end; /* skip the escaped character, which may be a quote */
    }
    if (p >= r->end) {
        r->at = r->end;
        return wrong(r, "the string is not terminated");
    }
    *ret = kvs_slice(from, (size_t)(p - from));
    if (high && !kvs_utf8_valid(*ret)) {
        return wrong(r, "the string is not UTF-8");
    }
    if (escapes && string_slow(r, from, p, ret) != 0) {
        return -1;
    }
    r->at = p + 1;
    return 0;
}

/* Reads a string, whose opening quote was already read. */
static inline int read_string(struct kvs_json_reader *r, struct kvs_slice *ret)
{
    const char *p = skip_plain(r->at, r->end);

    if (KVS_UNLIKELY(p == r->end || *p != '"')) {
        return string_rest(r, p, ret);
    }
    *ret = kvs_slice(r->at, (size_t)(p - r->at));
    r->at = p + 1;
    return 0;
}

/* ---- other values ---------------------------------------------------------------------------- */

static const char *digits(const char *p, const char *end)
{
    while (p < end && *p >= '0' && *p <= '9') {
        p++;
    }
    return p;
}

static int read_number(struct kvs_json_reader *r, struct kvs_slice *ret)
{
    const char *from = r->at, *p = from + (*from == '-'), *at = p;

    p = digits(p, r->end);
    if (p == at || (*at == '0' && p > at + 1)) {
        return wrong(r, "not a number");
    }
    if (p < r->end && *p == '.') {
        at = p + 1;
        p = digits(at, r->end);
        if (p == at) {
            return wrong(r, "not a number: digits are missing after the point");
        }
    }
    if (p < r->end && (*p == 'e' || *p == 'E')) {
        at = p + 1;
        at += at < r->end && (*at == '+' || *at == '-');
        p = digits(at, r->end);
        if (p == at) {
            return wrong(r, "not a number: the exponent has no digits");
        }
    }
    *ret = kvs_slice(from, (size_t)(p - from));
    r->at = p;
    return 0;
}

static int read_word(struct kvs_json_reader *r, const char *word, uint32_t type,
                     struct kvs_json_value *v)
{
    size_t n = strlen(word);

    if ((size_t)(r->end - r->at) < n || memcmp(r->at, word, n) != 0) {
        return wrong(r, "not a JSON value");
    }
    v->type = type;
    r->at += n;
    return 0;
}

void kvs_json_begin(struct kvs_json_reader *r, struct kvs_slice text, struct kvs_arena *arena)
{
    *r = (struct kvs_json_reader){
        .begin = text.ptr, .at = text.ptr, .end = text.ptr + text.len, .arena = arena};
}

int kvs_json_read(struct kvs_json_reader *r, struct kvs_json_value *v)
{
    *v = (struct kvs_json_value){.type = KVS_JSON_NULL};
    skip_space(r);
    if (r->wrong != NULL || r->at >= r->end) {
        return wrong(r, "a value is missing");
    }
    switch (*r->at) {
    case '"':
        v->type = KVS_JSON_STRING;
        r->at++;
        return read_string(r, &v->text);
    case '{':
        v->type = KVS_JSON_OBJECT;
        r->at++;
        return 0;
    case '[':
        v->type = KVS_JSON_ARRAY;
        r->at++;
        return 0;
    case 't':
        return read_word(r, "true", KVS_JSON_TRUE, v);
    case 'f':
        return read_word(r, "false", KVS_JSON_FALSE, v);
    case 'n':
        return read_word(r, "null", KVS_JSON_NULL, v);
    default:
        if (*r->at != '-' && (*r->at < '0' || *r->at > '9')) {
            return wrong(r, "not a JSON value");
        }
        v->type = KVS_JSON_NUMBER;
        return read_number(r, &v->text);
    }
}

/* Returns 1 if another element follows, 0 at the end of the array or object, or -1. */
static inline int next(struct kvs_json_reader *r, uint32_t *count, char close)
{
    skip_space(r);
    if (r->wrong != NULL || r->at >= r->end) {
        return wrong(r,
                     close == ']' ? "the array is not terminated" : "the object is not terminated");
    }
    if (*r->at == close) {
        r->at++;
        return 0;
    }
    if (*count > 0) {
        if (*r->at != ',') {
            return wrong(r, close == ']' ? "',' or ']' is missing" : "',' or '}' is missing");
        }
        r->at++;
        skip_space(r);
    }
    (*count)++;
    return 1;
}

int kvs_json_element(struct kvs_json_reader *r, uint32_t *count)
{
    return next(r, count, ']');
}

int kvs_json_member(struct kvs_json_reader *r, uint32_t *count, struct kvs_slice *ret_name)
{
    int more = next(r, count, '}');

    if (more <= 0) {
        return more;
    }
    if (r->at >= r->end || *r->at != '"') {
        return wrong(r, "a member must start with its name in quotes");
    }
    r->at++;
    if (read_string(r, ret_name) != 0) {
        return -1;
    }
    skip_space(r);
    if (r->at >= r->end || *r->at != ':') {
        return wrong(r, "':' is missing");
    }
    r->at++;
    return 1;
}

static int skip(struct kvs_json_reader *r, const struct kvs_json_value *v, uint32_t depth_max)
{
    uint8_t is_object[KVS_JSON_DOCUMENT_DEPTH_MAX];
    uint32_t depth = 0, count = 0; /* all that matters of the count is whether it is 0 */
    struct kvs_json_value inner = *v;
    struct kvs_slice name;

    for (;;) {
        int more;

        if (inner.type == KVS_JSON_OBJECT || inner.type == KVS_JSON_ARRAY) {
            if (depth == depth_max) {
                return wrong(r, "nested too deeply");
            }
            is_object[depth++] = inner.type == KVS_JSON_OBJECT;
            count = 0;
        }
        do {
            if (depth == 0) {
                return 0;
            }
            more = is_object[depth - 1] ? kvs_json_member(r, &count, &name)
                                        : kvs_json_element(r, &count);
            count = 1;
            depth -= more == 0;
        } while (more == 0);
        if (more < 0 || kvs_json_read(r, &inner) != 0) {
            return -1;
        }
    }
}

static inline int is_scalar(const struct kvs_json_reader *r, const struct kvs_json_value *v)
{
    return r->wrong == NULL && v->type != KVS_JSON_OBJECT && v->type != KVS_JSON_ARRAY;
}

int kvs_json_skip(struct kvs_json_reader *r, const struct kvs_json_value *v)
{
    return is_scalar(r, v) ? 0 : skip(r, v, KVS_JSON_DEPTH_MAX);
}

int kvs_json_skip_document(struct kvs_json_reader *r, const struct kvs_json_value *v)
{
    return is_scalar(r, v) ? 0 : skip(r, v, KVS_JSON_DOCUMENT_DEPTH_MAX);
}

int kvs_json_end(struct kvs_json_reader *r)
{
    skip_space(r);
    return r->wrong != NULL  ? -1
           : r->at == r->end ? 0
                             : wrong(r, "there is something after the value");
}

int kvs_json_no_memory(const struct kvs_json_reader *r)
{
    return r->wrong == NO_MEMORY;
}

void kvs_json_place(const struct kvs_json_reader *r, uint64_t *ret_line, uint64_t *ret_column)
{
    const char *line = r->begin;

    *ret_line = 1;
    for (const char *p = r->begin; p < r->at; p++) {
        if (*p == '\n') {
            (*ret_line)++;
            line = p + 1;
        }
    }
    *ret_column = (uint64_t)(r->at - line) + 1;
}
