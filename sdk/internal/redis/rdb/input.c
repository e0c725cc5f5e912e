/* SPDX-License-Identifier: MIT
 *
 * The smallest elements of RDB; see rdb.h. */
#include <errno.h>
#include <stdarg.h>

#include "rdb/rdb.h"

#define CHUNK_BYTES    (64u << 10)
#define STEP_BYTES     16u /* the work for an element, besides its bytes */
#define LZF_RATIO_MAX  88u
#define CRC_POLYNOMIAL UINT64_C(0x95AC9329AC4BC9B5)

/* The CRC of a byte that is followed by so many zeros. Constant once the program is loaded. */
static uint64_t crc_tables[8][256];

__attribute__((constructor)) static void crc_tables_fill(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        uint64_t crc = byte;

        for (unsigned bit = 0; bit < 64; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? CRC_POLYNOMIAL : 0);
            crc_tables[bit / 8][byte] = crc;
        }
    }
}

uint64_t rdb_crc(uint64_t crc, const void *bytes, size_t len)
{
    const uint8_t *at = bytes;

    for (; len >= 8; len -= 8, at += 8) {
        uint64_t word = crc ^ kvs_get_u64(at);

        crc = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++) {
            crc ^= crc_tables[7 - i][word >> 8 * i & 255];
        }
    }
    for (; len > 0; len--, at++) {
        crc = crc_tables[0][(crc ^ *at) & 255] ^ (crc >> 8);
    }
    return crc;
}

void rdb_init(struct rdb *r)
{
    kvs_buf_init(&r->name, r->user.host, r->user.tag);
    r->first = r->second = r->packed = r->words = r->name;
}

void rdb_fini(struct rdb *r)
{
    kvs_buf_fini(&r->name);
    kvs_buf_fini(&r->first);
    kvs_buf_fini(&r->second);
    kvs_buf_fini(&r->packed);
    kvs_buf_fini(&r->words);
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

static void stop(struct rdb *r)
{
    r->is_stopped |= rdb_is_ok(r);
    rdb_fail(r, "stopped");
}

__attribute__((noinline)) static void user_ask(struct rdb *r, size_t growth)
{
    size_t held = r->name.cap + r->first.cap + r->second.cap + r->packed.cap + r->words.cap;

    r->work = 0;
    if (r->user.allows != NULL && !r->user.allows(r->user.arg, held + growth)) {
        stop(r);
    }
}

/* Counts work, for which the buffers need `growth` more bytes. Returns whether it may be done. */
static inline int spend(struct rdb *r, size_t work, size_t growth)
{
    r->work += STEP_BYTES + work + growth;
    if (r->work >= RDB_WORK_BYTES) {
        user_ask(r, growth);
    }
    return rdb_is_ok(r);
}

char *rdb_room(struct rdb *r, struct kvs_buf *b, size_t n)
{
    char *room = spend(r, 0, n < b->cap - b->len ? 0 : b->cap + n) ? kvs_buf_reserve(b, n) : NULL;

    if (room == NULL) {
        stop(r);
    }
    return room;
}

/* The next bytes of a payload, or none. */
static inline struct kvs_slice rest_take(struct rdb *r, uint64_t len)
{
    struct kvs_slice taken = {r->rest.ptr, (size_t)len};

    if (len > r->rest.len || !spend(r, taken.len, 0)) {
        rdb_fail(r, "it ends early");
        return kvs_slice("", 0);
    }
    r->rest = kvs_slice(r->rest.ptr + taken.len, r->rest.len - taken.len);
    return taken;
}

static void file_take(struct rdb *r, void *to, size_t len)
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

void rdb_bytes(struct rdb *r, void *to, size_t len)
{
    struct kvs_slice taken;

    if (r->file != NULL) {
        file_take(r, to, len);
        return;
    }
    taken = rest_take(r, len);
    memcpy(memset(to, 0, len), taken.ptr, taken.len);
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

    if (r->file == NULL) {
        struct kvs_slice taken = rest_take(r, len);

        return little_endian((const uint8_t *)taken.ptr, taken.len);
    }
    file_take(r, bytes, len);
    return little_endian(bytes, len);
}

int64_t rdb_signed(uint64_t bits, unsigned bit_count)
{
    uint64_t sign = UINT64_C(1) << ((bit_count - 1) % 64);

    return (int64_t)((bits ^ sign) - sign);
}

struct kvs_slice signed_word(int64_t n, char text[ID_SIZE])
{
    text[0] = '-';
    return n < 0 ? kvs_slice(text, 1 + decimal_put(text + 1, 0 - (uint64_t)n))
                 : number_word((uint64_t)n, text);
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

static struct kvs_slice read_into(struct rdb *r, struct kvs_buf *to, uint64_t len, int is_skipped)
{
    if (r->file == NULL) {
        return rest_take(r, len);
    }
    kvs_buf_clear(to);
    while (len > 0) {
        size_t n = len < CHUNK_BYTES ? (size_t)len : CHUNK_BYTES;
        char *room = rdb_room(r, to, n);

        if (room == NULL) {
            break;
        }
        file_take(r, room, n);
        to->len += is_skipped ? 0 : n;
        len -= n;
    }
    return kvs_buf_slice(to);
}

/* LZF: a byte below 32 precedes literals. Any other has the size of a copy of earlier output, which
 * may overlap itself, and the upper bits of its distance. */
static int unpack(struct rdb *r, struct kvs_slice packed, char *to, size_t size)
{
    const uint8_t *at = (const uint8_t *)packed.ptr;
    size_t len = 0;

    for (size_t i = 0; i < packed.len && spend(r, 0, 0);) {
        size_t head = at[i++], n = head >> 5, back;

        if (packed.len - i < (n == 0   ? head + 1
                              : n == 7 ? 2
                                       : 1) ||
            (n == 0 && head >= size - len)) {
            return 0;
        }
        if (n == 0) {
            memcpy(to + len, at + i, head + 1);
            len += head + 1;
            i += head + 1;
            continue;
        }
        n += 2u + (n == 7 ? at[i++] : 0u);
        back = ((head & 31) << 8 | at[i++]) + 1;
        if (back > len || n > size - len) {
            return 0;
        }
        for (; n >= 8 && back >= 8; n -= 8, len += 8) {
            memcpy(to + len, to + len - back, 8);
        }
        for (; n > 0; n--, len++) {
            to[len] = to[len - back];
        }
    }
    return len == size;
}

static struct kvs_slice unpacked(struct rdb *r, struct kvs_slice packed, struct kvs_buf *to,
                                 size_t size)
{
    char *room = size / LZF_RATIO_MAX > packed.len ? NULL : rdb_room(r, to, size);

    if (room == NULL || !unpack(r, packed, room, size)) {
        rdb_damaged(r, "a compressed string");
        return kvs_slice("", 0);
    }
    return kvs_slice(room, size);
}

static struct kvs_slice string_read(struct rdb *r, struct kvs_buf *to, uint32_t max)
{
    uint64_t first = rdb_fixed(r, 1), size = 0;
    struct kvs_slice s = {NULL, 0};

    to->len = 0;
    if (first >= 0xc0 && first <= 0xc2) {
        unsigned width = 1u << (first & 3);
        char *text = rdb_room(r, to, ID_SIZE);

        s = text == NULL ? s : signed_word(rdb_signed(rdb_fixed(r, width), 8 * width), text);
    } else if (first == 0xc3) {
        uint64_t packed_size = rdb_length(r);

        size = rdb_length(r);
        s = read_into(r, &r->packed, packed_size, size > max || packed_size > max);
        s = size > max ? s : unpacked(r, s, to, (size_t)size);
    } else {
        size = length_after(r, first);
        s = read_into(r, to, size, size > max);
    }
    if (size <= max) {
        return s.len == 0 ? kvs_slice("", 0) : s;
    }
    if (!r->is_in_key) {
        rdb_fail(r, "it has a name of more than %u MiB, or is damaged", max >> 20);
    } else if (rdb_is_ok(r)) {
        r->sink->lose(r->sink, LOSS_LARGE);
    }
    return kvs_slice(NULL, 0);
}

struct kvs_slice rdb_string_up_to(struct rdb *r, struct kvs_buf *to, uint32_t max)
{
    size_t len = r->rest.len == 0 ? 0 : (uint8_t)r->rest.ptr[0];

    /* Most strings of a payload are plain, with a length of one byte. */
    if (len < 0x40 && len < r->rest.len && len <= max && spend(r, len, 0)) {
        r->rest = kvs_slice(r->rest.ptr + 1 + len, r->rest.len - 1 - len);
        return kvs_slice(r->rest.ptr - len, len);
    }
    return string_read(r, to, max);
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

static inline struct kvs_slice take(struct pack *p, uint64_t len)
{
    if (p->at == NULL || len > (uint64_t)(p->end - p->at)) {
        rdb_damaged(p->rdb, "a collection");
        return kvs_slice("", 0);
    }
    p->at += len;
    return kvs_slice((const char *)p->at - len, (size_t)len);
}

static inline uint64_t take_number(struct pack *p, size_t len)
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
    if (spend(p->rdb, 0, 0) && !p->is_ziplist) {
        size_t size = (size_t)(p->at - begin), groups = *p->at == 0 ? 2 : 1;

        while ((size >>= 7) > 0) {
            groups++;
        }
        (void)take(p, groups);
    }
    return entry;
}
