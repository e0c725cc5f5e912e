/* SPDX-License-Identifier: MIT
 *
 * Reads commands and their arguments; see resp.h. The input is not trusted. */
#include <ctype.h>

#include "redis_frame.h"
#include "resp.h"

#define LENGTH_DIGITS_MAX 11u

static enum scan_result refuse(struct scanner *s, const char *why)
{
    s->wrong = why;
    return SCAN_WRONG;
}

/* As in Redis, a line is judged only when it has ended or is too long. */
static enum scan_result length_refuse(struct scanner *s, struct kvs_slice bytes, size_t at)
{
    size_t len = bytes.len - at;

    if (len < INLINE_SIZE_MAX && memchr(bytes.ptr + at, '\r', len) == NULL) {
        return SCAN_MORE;
    }
    return refuse(s, at == 0 ? "invalid multibulk length" : "invalid bulk length");
}

/* Reads the line with a length that follows the byte at *at. Negative lengths are read as -1. */
__attribute__((noinline)) static enum scan_result
length_judge(struct scanner *s, struct kvs_slice bytes, size_t *at, int64_t *ret)
{
    size_t i = *at + 1, first;
    int is_negative = i < bytes.len && bytes.ptr[i] == '-';
    int64_t n = 0;

    i += (size_t)is_negative;
    for (first = i; i < bytes.len && bytes.ptr[i] >= '0' && bytes.ptr[i] <= '9'; i++) {
        if (i - first == LENGTH_DIGITS_MAX) {
            return length_refuse(s, bytes, *at);
        }
        n = n * 10 + (bytes.ptr[i] - '0');
    }
    if (i < bytes.len && (i == first || bytes.ptr[i] != '\r')) {
        return length_refuse(s, bytes, *at);
    }
    if (i + 2 > bytes.len) {
        return SCAN_MORE;
    }
    *at = i + 2;
    *ret = is_negative ? -1 : n;
    return bytes.ptr[i + 1] == '\n' ? SCAN_DONE : refuse(s, "invalid CRLF in request");
}

/* The same, with a short way for up to three digits. */
static inline enum scan_result length_scan(struct scanner *s, struct kvs_slice bytes, size_t *at,
                                           int64_t *ret)
{
    size_t i = *at + 1, end = bytes.len >= i + 5 ? i + 3 : i;
    enum scan_result result;
    int64_t n = 0, judged = 0;

    for (; i < end && (unsigned char)(bytes.ptr[i] - '0') <= 9; i++) {
        n = n * 10 + (bytes.ptr[i] - '0');
    }
    if (KVS_LIKELY(i > *at + 1 && memcmp(bytes.ptr + i, "\r\n", 2) == 0)) {
        *at = i + 2;
        *ret = n;
        return SCAN_DONE;
    }
    end = *at;
    result = length_judge(s, bytes, &end, &judged);
    *at = end;
    *ret = judged;
    return result;
}

static inline enum scan_result argument_scan(struct scanner *s, struct kvs_slice bytes,
                                             struct kvs_slice *argv, uint32_t room)
{
    size_t at = s->len;
    enum scan_result result;
    int64_t len = 0;

    if (at == bytes.len) {
        return SCAN_MORE;
    }
    if (bytes.ptr[at] != '$') {
        return SCAN_NOT_BULK;
    }
    result = length_scan(s, bytes, &at, &len);
    if (result != SCAN_DONE) {
        return result;
    }
    if (len < 0) {
        return refuse(s, "invalid bulk length");
    }
    if (at + (size_t)len + 2 > LONG_UNIT_SIZE_MAX) {
        return refuse(s, "invalid bulk length: a value may have 128 MiB, and its command 160 MiB");
    }
    if (at + (size_t)len + 2 > bytes.len) {
        s->awaited = (uint32_t)(at + (size_t)len + 2);
        return SCAN_MORE;
    }
    if (memcmp(bytes.ptr + at + (size_t)len, "\r\n", 2) != 0) {
        return refuse(s, "invalid CRLF in request");
    }
    if (s->seen < room) {
        argv[s->seen] = kvs_slice(bytes.ptr + at, (size_t)len);
    }
    if (s->seen++ == 0) {
        s->name_at = (uint32_t)at;
        s->name_len = (uint32_t)len;
    }
    s->len = at + (size_t)len + 2;
    return SCAN_DONE;
}

enum scan_result command_parse(struct scanner *s, struct kvs_slice bytes, struct kvs_slice *argv,
                               uint32_t room)
{
    enum scan_result result = SCAN_DONE;

    if (s->len == 0) {
        int64_t count = 0;

        if (bytes.len > 0 && bytes.ptr[0] != '*') {
            return refuse(s, "expected '*'");
        }
        result = length_scan(s, bytes, &s->len, &count);
        if (count > ARGUMENTS_MAX) {
            return refuse(s, "invalid multibulk length: a command may have 2 million arguments");
        }
        s->count = count < 0 ? 0 : (uint32_t)count;
    }
    while (result == SCAN_DONE && s->seen < s->count) {
        result = argument_scan(s, bytes, argv, room);
    }
    return result;
}

/* Reads the line at *at, and returns the number after its first byte; 0 if there is none. */
static uint64_t head_take(struct kvs_slice bytes, size_t *at)
{
    uint64_t n = 0;
    size_t i = *at + 1;

    for (; i < bytes.len && (unsigned char)(bytes.ptr[i] - '0') <= 9; i++) {
        n = n * 10 + (uint64_t)(bytes.ptr[i] - '0');
    }
    while (i < bytes.len && bytes.ptr[i] != '\n') {
        i++;
    }
    *at = i + 1;
    return (uint32_t)n;
}

struct kvs_slice reply_take(struct kvs_slice *replies)
{
    struct kvs_slice all = *replies;
    uint64_t missing = 1;
    size_t at = 0;

    for (; missing > 0 && at + 1 < all.len; missing--) {
        char kind = all.ptr[at];
        int is_null = all.ptr[at + 1] == '-';
        uint64_t n = head_take(all, &at);

        if ((kind == '$' || kind == '=') && !is_null) {
            at += n + 2;
        } else if (kind == AS_ARRAY || kind == AS_SET || kind == AS_PUSH || kind == AS_MAP) {
            missing += kind == AS_MAP ? 2 * n : n;
        }
    }
    if (missing > 0 || at > all.len) {
        return kvs_slice("", 0);
    }
    *replies = kvs_slice(all.ptr + at, all.len - at);
    return kvs_slice(all.ptr, at);
}

void command_split(const char *command, uint32_t count, struct kvs_slice *argv)
{
    const char *at = command;

    while (*at++ != '\n') {
    }
    for (uint32_t i = 0; i < count; i++) {
        size_t len = 0;

        for (at++; *at != '\r'; at++) {
            len = len * 10 + (size_t)(*at - '0');
        }
        argv[i] = kvs_slice(at + 2, len);
        at += len + 4;
    }
}

/* ---- lines of words -------------------------------------------------------------------------- */

/* Reads what follows a backslash within double quotes. */
static char escape_take(const char **at, const char *end)
{
    static const char LETTERS[] = "nrtba", MEANINGS[] = "\n\r\t\b\a";
    const char *p = (*at)++, *letter = memchr(LETTERS, *p, sizeof LETTERS - 1);

    if (*p == 'x' && end - p > 2 && kvs_hex_digit(p[1]) >= 0 && kvs_hex_digit(p[2]) >= 0) {
        *at += 2;
        return (char)(kvs_hex_digit(p[1]) * 16 + kvs_hex_digit(p[2]));
    }
    return letter == NULL ? *p : MEANINGS[letter - LETTERS];
}

/* Appends the word at *at to `word`. Returns 0 if a quote is not closed. */
static int word_take(const char **at, const char *end, struct kvs_buf *word)
{
    char quote = '\0';

    while (*at < end && (quote != '\0' || !isspace((unsigned char)**at))) {
        char c = *(*at)++;

        if (quote == '\0' && (c == '"' || c == '\'')) {
            quote = c;
            continue;
        }
        if (quote != '\0' && c == quote) {
            quote = '\0';
            continue;
        }
        if (c == '\\' && *at < end && (quote == '"' || (quote == '\'' && **at == '\''))) {
            c = escape_take(at, end);
        }
        kvs_buf_append(word, &c, 1);
    }
    return quote == '\0';
}

int command_of_line(struct kvs_buf *b, struct kvs_slice line)
{
    const char *at = line.ptr, *end = line.ptr + line.len;
    struct out o = {.buf = b, .protocol = 2};
    size_t begin = b->len;
    struct kvs_buf word;
    uint32_t count = 0;
    int is_valid = 1;

    kvs_buf_init(&word, b->host, b->tag);
    while (is_valid && at < end) {
        if (isspace((unsigned char)*at)) {
            at++;
            continue;
        }
        word.len = 0;
        is_valid = word_take(&at, end, &word);
        reply_bulk(&o, kvs_buf_slice(&word));
        count++;
    }
    reply_head_at(&o, begin, AS_ARRAY, count);
    b->failed |= word.failed;
    kvs_buf_fini(&word);
    return is_valid ? 0 : KVS_EINVAL;
}

/* ---- arguments ------------------------------------------------------------------------------- */

int is_word(struct kvs_slice arg, const char *word)
{
    for (size_t i = 0; i < arg.len; i++) {
        char c = arg.ptr[i];

        if (word[i] == '\0' || (c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c) != word[i]) {
            return 0;
        }
    }
    return word[arg.len] == '\0';
}

int integer_parse(struct kvs_slice text, int64_t *ret)
{
    size_t first = text.len > 0 && text.ptr[0] == '-';

    if (text.len == first || (text.ptr[first] == '0' && text.len > 1)) {
        return 0;
    }
    return kvs_i64_parse(text, ret) == 0;
}
