/* SPDX-License-Identifier: MIT
 *
 * See redis_pieces.h. */
#include "redis_pieces.h"

#define DIGITS_MAX 4u /* of the number of a piece */

int redis_pieces_open(struct kvs_slice content_type, struct kvs_slice value,
                      struct redis_pieces *ret)
{
    struct kvs_reader r = kvs_read_begin(value);
    uint8_t form;

    if (!kvs_slice_eq_str(content_type, PIECES_TYPE) || kvs_read_u8(&r) != HEAD_FORMAT) {
        return 0;
    }
    form = kvs_read_u8(&r);
    *ret = (struct redis_pieces){.packed = kvs_slice("", 0)};
    ret->missing = kvs_read_varint(&r);
    ret->len = kvs_read_varint(&r);
    if (form == HEAD_PACKED) {
        ret->packed = r.rest;
        return !r.failed;
    }
    if (form != HEAD_SPREAD || r.failed || r.rest.len != ENTRY_SPACE_AT - PREFIX_SIZE) {
        return 0;
    }
    memcpy(ret->prefix, ENTRY_PREFIX, PREFIX_SIZE);
    memcpy(ret->prefix + PREFIX_SIZE, r.rest.ptr, r.rest.len);
    ret->prefix[ENTRY_SPACE_AT] = LOOSE_SPACES[1];
    return 1;
}

static int piece_add(struct redis_pieces *p, struct kvs_slice ordinal, struct kvs_slice piece,
                     char *string)
{
    uint64_t number = 0;

    if (p->missing == 0 || ordinal.len == 0 || ordinal.len > 1 + DIGITS_MAX) {
        return 0;
    }
    for (size_t i = 1; i < ordinal.len; i++) {
        number = number << 7 | ((unsigned char)ordinal.ptr[i] & 0x7fu);
    }
    if (piece.len > PIECE_SIZE || number * PIECE_SIZE + piece.len > p->len) {
        return 0;
    }
    memcpy(string + number * PIECE_SIZE, piece.ptr, piece.len);
    p->missing--;
    return 1;
}

void redis_pieces_begin(struct redis_pieces *p, char *string)
{
    struct kvs_reader r = kvs_read_begin(p->packed);

    memset(string, 0, p->len);
    while (r.rest.len > 0) {
        struct kvs_slice ordinal = kvs_read_bytes(&r, kvs_read_varint(&r) / 2);
        struct kvs_slice piece = kvs_read_sized(&r);

        if (r.failed || !piece_add(p, ordinal, piece, string)) {
            return;
        }
    }
}

int redis_pieces_add(struct redis_pieces *p, struct kvs_slice key, struct kvs_slice value,
                     char *string)
{
    size_t len = sizeof p->prefix;

    return key.len > len && memcmp(key.ptr, p->prefix, len) == 0 &&
           piece_add(p, kvs_slice(key.ptr + len, key.len - len), value, string);
}
