/* SPDX-License-Identifier: MIT
 *
 * Tells whether the bytes of a file end before its envelope or its LZ4 frame does; see
 * s3_private.h. It follows the lengths only. Whether the content is right is left to archive.c. */
#include "archive/s3_private.h"

#define FRAME_MAGIC     0x184d2204u
#define FRAME_HEAD_SIZE 7u /* with the options that archive.c uses */
#define WORD_SIZE       4u /* of the length of a block, and of the checksum of the frame */
#define BLOCK_IS_RAW    0x80000000u

static int frame_is_cut(struct kvs_slice frame)
{
    size_t at = FRAME_HEAD_SIZE;

    while (at + WORD_SIZE <= frame.len) {
        uint32_t length = kvs_get_u32(frame.ptr + at);

        at += WORD_SIZE;
        if (length == 0) { /* only the checksum follows */
            return at + WORD_SIZE > frame.len;
        }
        at += length & ~BLOCK_IS_RAW;
    }
    return 1;
}

int file_is_cut(struct kvs_slice bytes)
{
    if (bytes.len < WORD_SIZE) {
        return 1;
    }
    if (kvs_get_u32(bytes.ptr) == KVS_ENVELOPE_MAGIC) {
        return bytes.len < KVS_ENVELOPE_HEAD_SIZE || bytes.len < kvs_envelope_size(bytes);
    }
    return kvs_get_u32(bytes.ptr) == FRAME_MAGIC && frame_is_cut(bytes);
}
