/* SPDX-License-Identifier: MIT
 *
 * The smallest elements of an RDB file; see rdb.h. */
#include <errno.h>

#include "redis/rdb.h"

#define CHUNK_BYTES    (64u << 10)
#define CRC_POLYNOMIAL UINT64_C(0x95AC9329AC4BC9B5)

uint64_t rdb_crc(uint64_t crc, const void *bytes, size_t len)
{
    static uint64_t table[256];

    for (unsigned i = table[255] == 0 ? 0 : 256; i < 256; i++) {
        table[i] = i;
        for (int bit = 0; bit < 8; bit++) {
            table[i] = (table[i] >> 1) ^ ((table[i] & 1) != 0 ? CRC_POLYNOMIAL : 0);
        }
    }
    for (size_t i = 0; i < len; i++) {
        crc = table[(crc ^ ((const uint8_t *)bytes)[i]) & 255] ^ (crc >> 8);
    }
    return crc;
}

void rdb_fail(struct rdb *r, const char *fmt, ...)
{
    va_list args;

    if (rdb_is_ok(r)) {
        va_start(args, fmt);
        (void)vsnprintf(r->wrong, sizeof r->wrong, fmt, args);
        va_end(args);
    }
}

void rdb_damaged(struct rdb *r, const char *what)
{
    rdb_fail(r, "it is damaged: %s before byte %" PRIu64 " is malformed", what, r->offset);
}

void rdb_bytes(struct rdb *r, void *to, size_t len)
{
    size_t got = rdb_is_ok(r) ? fread(to, 1, len, r->file) : 0;

    r->offset += got;
    r->crc = rdb_crc(r->crc, to, got);
    if (got == len) {
        return;
    }
    memset(to, 0, len);
    if (ferror(r->file)) {
        rdb_fail(r, "%s", strerror(errno));
    }
    rdb_fail(r, "it is cut off or damaged: it ends early, after %" PRIu64 " bytes", r->offset);
}

static uint64_t little_endian(const uint8_t *bytes, size_t len)
{
    uint64_t n = 0;

    while (len > 0) {
        n = n << 8 | bytes[--len];
    }
    return n;
}

uint64_t rdb_fixed(struct rdb *r, size_t len)
{
    uint8_t bytes[8];

    rdb_bytes(r, bytes, len);
    return little_endian(bytes, len);
}

int64_t rdb_signed(uint64_t bits, unsigned bit_count)
{
    uint64_t sign = UINT64_C(1) << ((bit_count - 1) % 64);

    return (int64_t)((bits ^ sign) - sign);
}

struct kvs_slice signed_word(int64_t n, char text[ID_SIZE])
{
    return kvs_slice(text, (size_t)snprintf(text, ID_SIZE, "%" PRId64, n));
}

static uint64_t length_after(struct rdb *r, uint64_t first)
{
    if (first < 0x80) {
        return first < 0x40 ? first : (first & 0x3f) << 8 | rdb_fixed(r, 1);
    }
    if (first == 0x80) {
        return __builtin_bswap32((uint32_t)rdb_fixed(r, 4));
    }
    if (first != 0x81) {
        rdb_damaged(r, "a length");
    }
    return __builtin_bswap64(rdb_fixed(r, 8));
}

uint64_t rdb_length(struct rdb *r)
{
    return length_after(r, rdb_fixed(r, 1));
}

void rdb_skip_lengths(struct rdb *r, unsigned count)
{
    while (count-- > 0) {
        (void)rdb_length(r);
    }
}

/* ---- strings --------------------------------------------------------------------------------- */

static void read_into(struct rdb *r, struct kvs_buf *to, uint64_t len, int is_skipped)
{
    kvs_buf_clear(to);
    while (len > 0 && rdb_is_ok(r)) {
        size_t n = len < CHUNK_BYTES ? (size_t)len : CHUNK_BYTES;

        rdb_bytes(r, buf_room(to, n), n);
        to->len += is_skipped ? 0 : n;
        len -= n;
    }
}

/* LZF: a byte below 32 precedes literals. Any other has the size of a copy of earlier output, which
 * may overlap itself, and the upper bits of its distance. */
static int unpack(struct kvs_slice packed, struct kvs_buf *to, uint64_t size)
{
    const uint8_t *at = (const uint8_t *)packed.ptr;

    for (size_t i = 0; i < packed.len && to->len <= size;) {
        size_t head = at[i++], n = head >> 5, back;
        char *out;

        if (packed.len - i < (n == 0 ? head + 1 : n == 7 ? 2 : 1)) {
            return 0;
        }
        if (n == 0) {
            kvs_buf_append(to, at + i, head + 1);
            i += head + 1;
            continue;
        }
        n += 2u + (n == 7 ? at[i++] : 0u);
        back = ((head & 31) << 8 | at[i++]) + 1;
        if (back > to->len) {
            return 0;
        }
        out = buf_room(to, n);
        for (to->len += n; n > 0; n--, out++) {
            *out = *(out - back);
        }
    }
    return to->len == size;
}

struct kvs_slice rdb_string_up_to(struct rdb *r, struct kvs_buf *to, uint32_t max)
{
    uint64_t first = rdb_fixed(r, 1), size = 0;

    kvs_buf_clear(to);
    if (first >= 0xc0 && first <= 0xc2) {
        unsigned width = 1u << (first & 3);

        kvs_buf_printf(to, "%" PRId64, rdb_signed(rdb_fixed(r, width), 8 * width));
    } else if (first == 0xc3) {
        uint64_t packed_size = rdb_length(r);

        size = rdb_length(r);
        read_into(r, &r->packed, packed_size, size > max || packed_size > max);
        if (size <= max && !unpack(kvs_buf_slice(&r->packed), to, size)) {
            rdb_damaged(r, "a compressed string");
        }
    } else {
        size = length_after(r, first);
        read_into(r, to, size, size > max);
    }
    if (size <= max) {
        return to->len == 0 ? kvs_slice("", 0) : kvs_buf_slice(to);
    }
    if (!r->is_in_key) {
        rdb_fail(r, "it has a name of more than %u MiB, or is damaged", max >> 20);
    } else if (rdb_is_ok(r)) {
        r->sink->lose(r->sink, LOSS_LARGE);
    }
    return kvs_slice(NULL, 0);
}

/* ---- listpacks and ziplists ------------------------------------------------------------------ */

struct pack pack_read(struct rdb *r, int is_ziplist)
{
    struct kvs_slice s = rdb_string(r, &r->first);
    const uint8_t *bytes = (const uint8_t *)s.ptr;
    size_t head = is_ziplist ? 10 : 6;

    if (s.ptr != NULL && s.len > head && kvs_get_u32(bytes) == s.len && bytes[s.len - 1] == 0xff) {
        return (struct pack){r, bytes + head, bytes + s.len - 1, is_ziplist};
    }
    if (s.ptr != NULL) {
        rdb_damaged(r, "a collection");
    }
    return (struct pack){.rdb = r};
}

int pack_has_more(const struct pack *p)
{
    return p->at != p->end && rdb_is_ok(p->rdb);
}

static struct kvs_slice take(struct pack *p, uint64_t len)
{
    if (p->at == NULL || len > (uint64_t)(p->end - p->at)) {
        rdb_damaged(p->rdb, "a collection");
        return kvs_slice("", 0);
    }
    p->at += len;
    return kvs_slice((const char *)p->at - len, (size_t)len);
}

static uint64_t take_number(struct pack *p, size_t len)
{
    struct kvs_slice s = take(p, len);

    return little_endian((const uint8_t *)s.ptr, s.len);
}

static struct kvs_slice take_signed(struct pack *p, unsigned width, char text[ID_SIZE])
{
    return signed_word(rdb_signed(take_number(p, width), 8 * width), text);
}

static struct kvs_slice listpack_entry(struct pack *p, char text[ID_SIZE])
{
    uint64_t h = take_number(p, 1);

    if (h < 0xc0) {
        return h < 0x80 ? number_word(h, text) : take(p, h & 0x3f);
    }
    if (h < 0xe0) {
        return signed_word(rdb_signed((h & 0x1f) << 8 | take_number(p, 1), 13), text);
    }
    if (h <= 0xf0) {
        return take(p, h < 0xf0 ? (h & 0x0f) << 8 | take_number(p, 1) : take_number(p, 4));
    }
    return h > 0xf4 ? take(p, UINT64_MAX)
                    : take_signed(p, h == 0xf4 ? 8 : (unsigned)h - 0xef, text);
}

static struct kvs_slice ziplist_entry(struct pack *p, char text[ID_SIZE])
{
    uint64_t h;

    (void)take(p, take_number(p, 1) == 0xfe ? 4 : 0); /* the size of the entry before */
    h = take_number(p, 1);
    switch (h) {
    case 0x80:
        return take(p, __builtin_bswap32((uint32_t)take_number(p, 4)));
    case 0xc0:
    case 0xd0:
    case 0xe0:
        return take_signed(p, 2u << ((h >> 4) & 3), text);
    case 0xf0:
    case 0xfe:
        return take_signed(p, h == 0xf0 ? 3 : 1, text);
    default:
        if (h < 0x80) {
            return take(p, h < 0x40 ? h : (h & 0x3f) << 8 | take_number(p, 1));
        }
        return h > 0xf0 && h < 0xfe ? number_word(h - 0xf1, text) : take(p, UINT64_MAX);
    }
}

struct kvs_slice pack_next(struct pack *p, char text[ID_SIZE])
{
    const uint8_t *begin = p->at;
    struct kvs_slice entry = p->is_ziplist ? ziplist_entry(p, text) : listpack_entry(p, text);

    /* In a listpack its size follows, in groups of seven bits. Some versions put a zero before a
     * size whose bits are all set. */
    if (!p->is_ziplist && rdb_is_ok(p->rdb)) {
        size_t size = (size_t)(p->at - begin), groups = *p->at == 0 ? 2 : 1;

        while ((size >>= 7) > 0) {
            groups++;
        }
        (void)take(p, groups);
    }
    return entry;
}
