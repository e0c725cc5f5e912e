/* SPDX-License-Identifier: MIT
 *
 * The two forms of entries; see store.h. Spread ones may also share an item; see blocks.h.
 *
 *   packed   varint 2 * length of the name + space; name; sized value
 *   spread   key: ENTRY_PREFIX, id, 'n' and five bytes of hash or 'o', name; value
 *
 * A name may be longer than a key. Then the key has its first NAME_CUT bytes and a digest, and the
 * item's value begins with the whole name, as a sized field. */
#ifndef REDIS_ENTRIES_H
#define REDIS_ENTRIES_H

#include "store.h"

#define NAME_CUT       512u
#define DIGEST_SIZE    16u
#define HASH_SIZE      (HASH_BITS / 7)
#define SPACE_SIZE     (PREFIX_SIZE + ID_SIZE + 1) /* of the prefix that a space's keys share */
#define ENTRY_KEY_SIZE (SPACE_SIZE + HASH_SIZE + NAME_CUT + DIGEST_SIZE + 1)

struct packed_entry {
    enum space space;
    struct kvs_slice name, value;
};

/* Returns 0 at the end. */
static inline int packed_read(struct kvs_reader *r, struct packed_entry *ret)
{
    uint64_t first;

    if (r->rest.len == 0) {
        return 0;
    }
    first = kvs_read_varint(r);
    ret->space = first % 2 == 0 ? NAMED : ORDERED;
    ret->name = kvs_read_bytes(r, first / 2);
    ret->value = kvs_read_sized(r);
    return !r->failed;
}

/* Like entry_get and the others; see packed.c. packed_put returns 0 if the entry does not fit. */
int packed_get(struct collection *k, enum space space, struct kvs_slice name,
               struct kvs_slice *ret_value);
int packed_put(struct collection *k, enum space space, struct kvs_slice name,
               struct kvs_slice value);
void packed_delete(struct collection *k, enum space space, struct kvs_slice name);
/* Whether `count` new entries with names of that length can fit, if only the first has a value. */
int packed_has_room(const struct collection *k, struct pair first, uint64_t count);

/* Writes the lowest 7 * count bits of a number, the highest first, in bytes of 128 and above. */
static inline void digits_put(char *to, uint64_t v, size_t count)
{
    for (size_t i = count; i > 0; i--, v >>= 7) {
        to[i - 1] = (char)(v | 0x80);
    }
}

static inline uint64_t digits_get(struct kvs_slice digits)
{
    uint64_t v = 0;
    size_t i = 0;

    if (digits.len >= sizeof v) { /* eight at once: pairs, then fours, then all */
        v = __builtin_bswap64(kvs_get_u64(digits.ptr));
        v = (v & UINT64_C(0x7f007f007f007f00)) >> 1 | (v & UINT64_C(0x007f007f007f007f));
        v = (v & UINT64_C(0x3fff00003fff0000)) >> 2 | (v & UINT64_C(0x00003fff00003fff));
        v = v >> 32 << 28 | (uint32_t)v;
        i = sizeof v;
    }
    for (; i < digits.len; i++) {
        v = v << 7 | ((unsigned char)digits.ptr[i] & 0x7fu);
    }
    return v;
}

#endif
