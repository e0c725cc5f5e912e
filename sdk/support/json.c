/* SPDX-License-Identifier: MIT
 *
 * Writes JSON directly into a buffer, since most responses are JSON; see kvs/support.h. Text that
 * needs no escapes is copied in one piece. */
#include "blocks.h"
#include "kvs/binary.h"
#include "kvs/support.h"

static const char HEX[] = "0123456789abcdef";

/* Whether this byte of a UTF-8 text needs an escape in a JSON string (RFC 8259, section 7). */
static int needs_escape(unsigned char c)
{
    return c < 0x20 || c == '"' || c == '\\' || c == 0x7f;
}

static inline size_t escape(unsigned char c, char out[6])
{
    static const char SHORT[][2] = {{'\\', '\\'}, {'\b', 'b'}, {'\f', 'f'},
                                    {'\n', 'n'},  {'\r', 'r'}, {'\t', 't'}};

    out[0] = '\\';
    if (KVS_LIKELY(c == '"')) {
        out[1] = '"';
        return 2;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SHORT); i++) {
        if ((unsigned char)SHORT[i][0] == c) {
            out[1] = SHORT[i][1];
            return 2;
        }
    }
    out[1] = 'u';
    out[2] = '0';
    out[3] = '0';
    out[4] = HEX[c >> 4];
    out[5] = HEX[c & 15];
    return 6;
}

#define EACH_BYTE(b) (UINT64_C(0x0101010101010101) * (b))
#define HIGH_BITS    EACH_BYTE(0x80u)

/* Whether these eight bytes are all ASCII characters that need no escape. A carry or borrow can
 * only come from a byte that is not. */
static inline int is_plain(const char *p)
{
    uint64_t w = kvs_get_u64(p);
    uint64_t marks = w | (w - EACH_BYTE(0x20u)) | (w + EACH_BYTE(1u)) |
                     ((w ^ EACH_BYTE(0x22u)) - EACH_BYTE(1u)) |
                     ((w ^ EACH_BYTE(0x5cu)) - EACH_BYTE(1u));

    return (marks & HIGH_BITS) == 0;
}

/* Counts the bytes at the start that are ASCII and need no escape. Unless that is the whole text,
 * it may miss the last seven. */
static inline size_t plain_prefix(struct kvs_slice text)
{
    size_t i = 0;

    if (text.len < 8) {
        while (i < text.len && (unsigned char)text.ptr[i] < 0x80 &&
               !needs_escape((unsigned char)text.ptr[i])) {
            i++;
        }
        return i;
    }
    for (; text.len - i > 8; i += 8) {
        if (!is_plain(text.ptr + i)) {
            return i;
        }
    }
    return is_plain(text.ptr + text.len - 8) ? text.len : i;
}

/* Escapes up to one block. Returns the end of what it has written. */
static char *rest_escape(char *to, struct kvs_slice rest)
{
    char padded[BLOCK_SIZE];

    memset(padded, ' ', BLOCK_SIZE);
    memcpy(padded, rest.ptr, rest.len);
    if (rest.len < BLOCK_SIZE && kvs__blocks_escape(kvs_slice(padded, BLOCK_SIZE), &to) > 0) {
        return to - (BLOCK_SIZE - rest.len);
    }
    for (const char *p = rest.ptr; p < rest.ptr + rest.len; p++) {
        *to = *p;
        to += needs_escape((unsigned char)*p) ? escape((unsigned char)*p, to) : 1;
    }
    return to;
}

#define PIECE 512u /* bytes that are escaped at a time; a multiple of the block size */

/* Writes the contents of a JSON string. The first `from` bytes need no escape. It does not write
 * directly into the buffer, which would then grow for the worst case. */
static void put_escaped(struct kvs_buf *b, struct kvs_slice text, size_t from)
{
    const char *p = text.ptr + from, *end = text.ptr + text.len;

    kvs_buf_append(b, text.ptr, from);
    while (p < end) {
        const char *stop = (size_t)(end - p) > PIECE ? p + PIECE : end;
        char piece[6 * PIECE + BLOCK_SIZE], *to = piece;

        while (p < stop) {
            size_t len;

            p += kvs__blocks_escape(kvs_slice(p, (size_t)(stop - p)), &to);
            len = stop - p < BLOCK_SIZE ? (size_t)(stop - p) : BLOCK_SIZE;
            to = len > 0 ? rest_escape(to, kvs_slice(p, len)) : to;
            p += len;
        }
        kvs_buf_append(b, piece, (size_t)(to - piece));
    }
}

/* Writes `prefix`, the text and the closing quote. The first `plain` bytes need no escape. */
static void put_string(struct kvs_buf *b, struct kvs_slice prefix, struct kvs_slice text,
                       size_t plain)
{
    char *at = kvs_buf_reserve(b, prefix.len + text.len + 1);

    if (at == NULL) {
        return;
    }
    memcpy(at, prefix.ptr, prefix.len);
    b->len += prefix.len;
    if (plain < text.len) {
        put_escaped(b, text, plain);
        kvs_buf_append(b, "\"", 1);
        return;
    }
    if (text.len > 0) {
        memcpy(at + prefix.len, text.ptr, text.len);
    }
    at[prefix.len + text.len] = '"';
    b->len += text.len + 1;
}

void kvs_json_str(struct kvs_buf *b, struct kvs_slice text)
{
    put_string(b, kvs_slice("\"", 1), text, plain_prefix(text));
}

void kvs_json_u64(struct kvs_buf *b, uint64_t v)
{
    char digits[20];
    size_t at = sizeof digits;

    do {
        digits[--at] = (char)('0' + v % 10);
        v /= 10;
    } while (v != 0);
    kvs_buf_append(b, digits + at, sizeof digits - at);
}

void kvs_json_comma(struct kvs_buf *b)
{
    if (b->len > 0 && strchr("[{", b->ptr[b->len - 1]) == NULL) {
        kvs_buf_append(b, ",", 1);
    }
}

void kvs_json_text(struct kvs_buf *b, const char *name, const char *text)
{
    kvs_json_comma(b);
    kvs_json_str(b, kvs_slice_str(name));
    kvs_buf_append(b, ":", 1);
    kvs_json_str(b, kvs_slice_str(text == NULL ? "" : text));
}

size_t kvs_utf8_put(uint32_t character, char to[4])
{
    static const uint8_t LEADS[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t n = character < 0x80 ? 1 : character < 0x800 ? 2 : character < 0x10000 ? 3 : 4;

    for (size_t i = n - 1; i > 0; i--, character >>= 6) {
        to[i] = (char)(0x80 | (character & 0x3f));
    }
    to[0] = (char)(LEADS[n] | character);
    return n;
}

/* Returns the length of the UTF-8 sequence at p, which has at most n bytes, or 0 if it is invalid
 * (RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF). */
static size_t utf8_sequence(const unsigned char *p, size_t n)
{
    unsigned char c = p[0];
    unsigned char low = 0x80, high = 0xbf;
    size_t len;

    if (c >= 0xc2 && c <= 0xdf) {
        len = 2;
    } else if (c >= 0xe0 && c <= 0xef) {
        len = 3;
        low = c == 0xe0 ? 0xa0 : 0x80;
        high = c == 0xed ? 0x9f : 0xbf;
    } else if (c >= 0xf0 && c <= 0xf4) {
        len = 4;
        low = c == 0xf0 ? 0x90 : 0x80;
        high = c == 0xf4 ? 0x8f : 0xbf;
    } else {
        return 0;
    }
    if (n < len || p[1] < low || p[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < len; i++) {
        if (p[i] < 0x80 || p[i] > 0xbf) {
            return 0;
        }
    }
    return len;
}

/* Returns how many bytes at the start are known to be ASCII. It reads 32 at a time, so that most
 * texts take few branches. */
static size_t ascii_prefix(struct kvs_slice text)
{
    const size_t step = 32;
    size_t done = 0;

    while (text.len >= step && done < text.len) {
        size_t end = text.len - done < step ? text.len : done + step;
        const char *p = text.ptr + end - step;
        uint64_t bits =
            kvs_get_u64(p) | kvs_get_u64(p + 8) | kvs_get_u64(p + 16) | kvs_get_u64(p + 24);

        if ((bits & HIGH_BITS) != 0) {
            break;
        }
        done = end;
    }
    return done;
}

int kvs_utf8_valid(struct kvs_slice text)
{
    const unsigned char *p = (const unsigned char *)text.ptr;
    size_t i = ascii_prefix(text);

    while (i < text.len) {
        uint64_t word;
        size_t len;

        if (text.len - i >= 8) {
            memcpy(&word, p + i, 8);
            if ((word & HIGH_BITS) == 0) {
                i += 8;
                continue;
            }
        }
        if (p[i] < 0x80) {
            i++;
            continue;
        }
        len = utf8_sequence(p + i, text.len - i);
        if (len == 0) {
            return 0;
        }
        i += len;
    }
    return 1;
}

static const char BASE64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void kvs_base64(struct kvs_buf *b, struct kvs_slice bytes)
{
    const unsigned char *p = (const unsigned char *)bytes.ptr;
    size_t len = bytes.len, done;
    char *at;

    if (len == 0 || len > SIZE_MAX / 2) {
        b->failed |= len != 0;
        return;
    }
    at = kvs_buf_reserve(b, (len + 2) / 3 * 4);
    if (at == NULL) {
        return;
    }
    b->len += (len + 2) / 3 * 4;
    done = kvs__blocks_to_base64(bytes, &at);
    p += done;
    for (len -= done; len >= 3; len -= 3, p += 3) {
        *at++ = BASE64[p[0] >> 2];
        *at++ = BASE64[(p[0] & 3) << 4 | p[1] >> 4];
        *at++ = BASE64[(p[1] & 15) << 2 | p[2] >> 6];
        *at++ = BASE64[p[2] & 63];
    }
    if (len > 0) {
        unsigned char second = len == 2 ? p[1] : 0;

        *at++ = BASE64[p[0] >> 2];
        *at++ = BASE64[(p[0] & 3) << 4 | second >> 4];
        *at++ = len == 2 ? BASE64[(second & 15) << 2] : '=';
        *at++ = '=';
    }
}

/* The value of each character in base64; 64 if it is invalid. */
static const uint8_t DIGITS[128] = {
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 64, 62,
    64, 64, 64, 63, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 64, 64, 64, 64, 64, 64, 64, 0,
    1,  2,  3,  4,  5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22,
    23, 24, 25, 64, 64, 64, 64, 64, 64, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38,
    39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 64, 64, 64, 64, 64,
};

/* Decodes four characters into 24 bits. If the result is larger, one of them is invalid. */
static uint32_t base64_word(const unsigned char *p)
{
    uint32_t high = (uint32_t)(p[0] | p[1] | p[2] | p[3]) & 0x80u;
    uint32_t a = DIGITS[p[0] & 127], b = DIGITS[p[1] & 127], c = DIGITS[p[2] & 127],
             d = DIGITS[p[3] & 127];

    return ((high | a | b | c | d) & 0xc0u) << 24 | a << 18 | b << 12 | c << 6 | d;
}

int kvs_base64_decode(struct kvs_slice text, void *dst, size_t dst_size, size_t *ret_len)
{
    const unsigned char *p = (const unsigned char *)text.ptr;
    unsigned char *out = (unsigned char *)dst;
    size_t pad = 0, len, done = 0;
    uint32_t word;

    if (text.len % 4 != 0) {
        return KVS_EINVAL;
    }
    while (pad < 2 && pad < text.len && text.ptr[text.len - 1 - pad] == '=') {
        pad++;
    }
    len = text.len / 4 * 3 - pad;
    if (len > dst_size) {
        return KVS_EINVAL;
    }
    if (len >= BLOCK_SIZE) {
        char *to = dst;

        done = kvs__blocks_from_base64(text, &to, to + len) / 4;
        p += 4 * done;
        out += 3 * done;
    }
    for (size_t whole = len / 3 - done; whole > 0; whole--, p += 4, out += 3) {
        word = base64_word(p);
        if (word >> 24 != 0) {
            return KVS_EINVAL;
        }
        out[0] = (unsigned char)(word >> 16);
        out[1] = (unsigned char)(word >> 8);
        out[2] = (unsigned char)word;
    }
    if (pad > 0) {
        const unsigned char last[4] = {p[0], p[1], pad == 2 ? 'A' : p[2], 'A'};

        word = base64_word(last);
        /* The unused bits must be zero, so that there is only one encoding of the same bytes. */
        if (word >> 24 != 0 || (word & (pad == 2 ? 0xffffu : 0xffu)) != 0) {
            return KVS_EINVAL;
        }
        out[0] = (unsigned char)(word >> 16);
        if (pad == 1) {
            out[1] = (unsigned char)(word >> 8);
        }
    }
    *ret_len = len;
    return 0;
}

void kvs_json_bytes(struct kvs_buf *b, struct kvs_slice bytes)
{
    if (kvs_utf8_valid(bytes)) {
        kvs_json_str(b, bytes);
    } else {
        kvs_buf_append_str(b, "{\"base64\":\"");
        kvs_base64(b, bytes);
        kvs_buf_append_str(b, "\"}");
    }
}

void kvs_json_bytes_member(struct kvs_buf *b, const char *name, struct kvs_slice bytes)
{
    size_t plain = plain_prefix(bytes);

    kvs_buf_append(b, "\"", 1);
    kvs_buf_append_str(b, name);
    if (plain == bytes.len || kvs_utf8_valid(bytes)) {
        put_string(b, kvs_slice("\":\"", 3), bytes, plain);
    } else {
        kvs_buf_append(b, "_base64\":\"", 10);
        kvs_base64(b, bytes);
        kvs_buf_append(b, "\"", 1);
    }
}
