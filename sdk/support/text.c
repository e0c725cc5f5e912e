/* SPDX-License-Identifier: MIT
 *
 * Reads and writes durations, sizes and numbers as text, percent-encodes, and finds similar words;
 * see kvs/support.h. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "kvs/support.h"

struct unit {
    const char *name;
    uint64_t factor;
};

/* The largest unit comes first: the first one that divides a value is used for printing it. */
static const struct unit DURATIONS[] = {
    {"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}, {NULL, 0},
};

static const struct unit SIZES[] = {
    {"TiB", 1ULL << 40}, {"GiB", 1ULL << 30}, {"MiB", 1ULL << 20}, {"KiB", 1ULL << 10}, {"", 1},
    {NULL, 0},
};

int kvs_u64_parse(struct kvs_slice text, uint64_t *ret_v)
{
    uint64_t v = 0;

    if (text.len == 0) {
        return KVS_EINVAL;
    }
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = (unsigned)(unsigned char)text.ptr[i] - '0';

        if (digit > 9 || v > (UINT64_MAX - digit) / 10) {
            return KVS_EINVAL;
        }
        v = v * 10 + digit;
    }
    *ret_v = v;
    return 0;
}

int kvs_i64_parse(struct kvs_slice text, int64_t *ret_v)
{
    uint64_t digits, minus = text.len > 0 && text.ptr[0] == '-';

    if (kvs_u64_parse(kvs_slice(text.ptr + minus, text.len - minus), &digits) != 0 ||
        digits > (uint64_t)INT64_MAX + minus) {
        return KVS_EINVAL;
    }
    *ret_v = (int64_t)(minus ? 0 - digits : digits);
    return 0;
}

static int unit_parse(struct kvs_slice text, const struct unit *units, uint64_t *ret_v)
{
    size_t digits = 0;
    struct kvs_slice name;
    uint64_t v;

    while (digits < text.len && text.ptr[digits] >= '0' && text.ptr[digits] <= '9') {
        digits++;
    }
    if (kvs_u64_parse(kvs_slice(text.ptr, digits), &v) != 0) {
        return KVS_EINVAL;
    }
    name = kvs_slice(text.ptr + digits, text.len - digits);
    for (; units->name != NULL; units++) {
        if (kvs_slice_eq_str(name, units->name)) {
            if (v > UINT64_MAX / units->factor) {
                return KVS_EINVAL;
            }
            *ret_v = v * units->factor;
            return 0;
        }
    }
    return KVS_EINVAL;
}

static const char *unit_text(uint64_t v, const struct unit *units, const char *zero, char buf[32])
{
    if (v == 0) {
        return zero;
    }
    while (v % units->factor != 0) {
        units++;
    }
    (void)snprintf(buf, 32, "%" PRIu64 "%s", v / units->factor, units->name);
    return buf;
}

int kvs_duration_parse(struct kvs_slice text, uint64_t *ret_ms)
{
    return unit_parse(text, DURATIONS, ret_ms);
}

int kvs_bytes_parse(struct kvs_slice text, uint64_t *ret_bytes)
{
    return unit_parse(text, SIZES, ret_bytes);
}

const char *kvs_duration_text(uint64_t ms, char buf[32])
{
    return unit_text(ms, DURATIONS, "0ms", buf);
}

const char *kvs_bytes_text(uint64_t bytes, char buf[32])
{
    return unit_text(bytes, SIZES, "0", buf);
}

const char *kvs_time_text(uint64_t seconds, char buf[32])
{
    time_t t = (time_t)seconds;
    struct tm tm;

    buf[0] = '\0';
    if (gmtime_r(&t, &tm) != NULL) {
        (void)strftime(buf, 32, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
    return buf;
}

int kvs_hex_digit(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    c = (char)(c | 0x20);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

int kvs_percent_decode(struct kvs_slice text, int plus, char *dst, size_t dst_size, size_t *ret_len)
{
    size_t o = 0;

    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];

        if (c == '%') {
            int high = i + 2 < text.len ? kvs_hex_digit(text.ptr[i + 1]) : -1;
            int low = i + 2 < text.len ? kvs_hex_digit(text.ptr[i + 2]) : -1;

            if (high < 0 || low < 0) {
                return KVS_EINVAL;
            }
            c = (char)(high << 4 | low);
            i += 2;
        } else if (plus && c == '+') {
            c = ' ';
        }
        if (o == dst_size) {
            return KVS_EINVAL;
        }
        dst[o++] = c;
    }
    *ret_len = o;
    return 0;
}

static int is_unreserved(unsigned char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '.' || c == '_' || c == '~';
}

void kvs_percent_encode(struct kvs_buf *b, struct kvs_slice bytes)
{
    static const char HEX[] = "0123456789ABCDEF";

    for (size_t i = 0; i < bytes.len; i++) {
        unsigned char c = (unsigned char)bytes.ptr[i];

        if (is_unreserved(c)) {
            kvs_buf_append(b, &bytes.ptr[i], 1);
        } else {
            char out[3] = {'%', HEX[c >> 4], HEX[c & 15]};

            kvs_buf_append(b, out, 3);
        }
    }
}

struct kvs_slice kvs_list_next(struct kvs_slice *list, char separator)
{
    const char *end = memchr(list->ptr, separator, list->len);
    size_t n = end == NULL ? list->len : (size_t)(end - list->ptr);
    struct kvs_slice part = {list->ptr, n};

    while (part.len > 0 && (*part.ptr == ' ' || *part.ptr == '\t')) {
        part = kvs_slice(part.ptr + 1, part.len - 1);
    }
    while (part.len > 0 && (part.ptr[part.len - 1] == ' ' || part.ptr[part.len - 1] == '\t')) {
        part.len--;
    }
    n += end != NULL;
    *list = kvs_slice(list->ptr + n, list->len - n);
    return part;
}

int kvs_tags_name(struct kvs_slice tags, const char *tag, int weakly)
{
    while (tags.len > 0) {
        struct kvs_slice one = kvs_list_next(&tags, ',');

        if (weakly && one.len > 2 && memcmp(one.ptr, "W/", 2) == 0) {
            one = kvs_slice(one.ptr + 2, one.len - 2);
        }
        if (kvs_slice_eq_str(one, "*") || (tag != NULL && kvs_slice_eq_str(one, tag))) {
            return 1;
        }
    }
    return 0;
}

#define NEAREST_WORD_MAX 64u

/* Compares letters, ignoring case. */
static int same(char a, char b)
{
    return a == b || tolower((unsigned char)a) == tolower((unsigned char)b);
}

/* The edit distance of two words. Two neighbouring letters that are swapped count as one step
 * (optimal string alignment). */
static unsigned edit_distance(struct kvs_slice a, struct kvs_slice b)
{
    unsigned rows[3][NEAREST_WORD_MAX + 1];

    for (unsigned j = 0; j <= b.len; j++) {
        rows[0][j] = j;
    }
    for (unsigned i = 1; i <= a.len; i++) {
        unsigned *now = rows[i % 3], *last = rows[(i + 2) % 3], *before = rows[(i + 1) % 3];

        now[0] = i;
        for (unsigned j = 1; j <= b.len; j++) {
            unsigned best = last[j - 1] + !same(a.ptr[i - 1], b.ptr[j - 1]);

            best = last[j] + 1 < best ? last[j] + 1 : best;
            best = now[j - 1] + 1 < best ? now[j - 1] + 1 : best;
            if (i > 1 && j > 1 && same(a.ptr[i - 1], b.ptr[j - 2]) &&
                same(a.ptr[i - 2], b.ptr[j - 1]) && before[j - 2] + 1 < best) {
                best = before[j - 2] + 1;
            }
            now[j] = best;
        }
    }
    return rows[a.len % 3][b.len];
}

const char *kvs_nearest(struct kvs_slice given, const char *const *words)
{
    const char *best = NULL;
    unsigned best_distance = 0;

    if (given.len == 0 || given.len > NEAREST_WORD_MAX) {
        return NULL;
    }
    if (kvs_slice_eq_str(given, "everysec")) { /* as Redis calls it */
        given = kvs_slice_str("interval");
    }
    for (; *words != NULL; words++) {
        struct kvs_slice word = kvs_slice_str(*words);
        unsigned d, limit;

        if (word.len > NEAREST_WORD_MAX) {
            continue;
        }
        d = edit_distance(given, word);
        limit = (unsigned)(given.len > word.len ? given.len : word.len) / 3 + 1;
        if (d <= limit && d < word.len && (best == NULL || d < best_distance)) {
            best = *words;
            best_distance = d;
        }
    }
    return best;
}

const char *kvs_guess(struct kvs_slice given, const char *const *words, char text[KVS_GUESS_SIZE])
{
    const char *near = kvs_nearest(given, words);

    text[0] = '\0';
    if (near != NULL) {
        (void)snprintf(text, KVS_GUESS_SIZE, ". Did you mean '%s'?", near);
    }
    return text;
}

int kvs_word_index(struct kvs_slice word, const char *const *words)
{
    for (int i = 0; words[i] != NULL; i++) {
        if (kvs_slice_eq_str(word, words[i])) {
            return i;
        }
    }
    return -1;
}

static int ends_with(struct kvs_slice text, const char *end)
{
    size_t len = strlen(end);

    return text.len >= len && memcmp(text.ptr + text.len - len, end, len) == 0;
}

int kvs_path_has_items(struct kvs_slice path)
{
    static const char *const THEIRS[] = {"items",   "batch", "indexes",    "backup",
                                         "changes", "live",  "procedures", "keys"};
    static const char TABLES[] = "/v1/tables/", PARTITIONS[] = "/partitions/";
    size_t at = sizeof TABLES - 1;

    if (path.len < at || memcmp(path.ptr, TABLES, at) != 0) {
        return kvs_slice_eq_str(path, "/v1/restore") ||
               kvs_slice_eq_str(path, "/v1/transactions") ||
               kvs_slice_eq_str(path, "/v1/transactions/read");
    }
    while (at < path.len && path.ptr[at] != '/') {
        at++;
    }
    if (path.len - at > sizeof PARTITIONS &&
        memcmp(path.ptr + at, PARTITIONS, sizeof PARTITIONS - 1) == 0) {
        return ends_with(path, "/log") || ends_with(path, "/kept");
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(THEIRS) && at < path.len; i++) {
        struct kvs_slice rest = {path.ptr + at + 1, path.len - at - 1};
        size_t len = strlen(THEIRS[i]);

        if (rest.len >= len && memcmp(rest.ptr, THEIRS[i], len) == 0 &&
            (rest.len == len || rest.ptr[len] == '/')) {
            return 1;
        }
    }
    return 0;
}
