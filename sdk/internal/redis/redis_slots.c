/* SPDX-License-Identifier: MIT
 *
 * See redis_slots.h. */
#include "redis_slots.h"

#include "kvs/procedure.h"

/* CRC-16/XMODEM takes two bytes at a time. The tables have the CRC of each byte alone, and followed
 * by a zero. */
#define FOLDED(b)      ((b) ^ (b) >> 4)
#define OF_BYTE(b)     ((FOLDED(b) << 12 ^ FOLDED(b) << 5 ^ FOLDED(b)) & 0xffff)
#define OF_PAIR(b)     ((OF_BYTE(b) << 8 ^ OF_BYTE(OF_BYTE(b) >> 8)) & 0xffff)
#define FOUR(of, b)    of(b), of((b) + 1), of((b) + 2), of((b) + 3)
#define SIXTEEN(of, b) FOUR(of, b), FOUR(of, (b) + 4), FOUR(of, (b) + 8), FOUR(of, (b) + 12)
#define QUARTER(of, b)                                                                             \
    SIXTEEN(of, b), SIXTEEN(of, (b) + 16), SIXTEEN(of, (b) + 32), SIXTEEN(of, (b) + 48)
#define ALL_BYTES(of) QUARTER(of, 0), QUARTER(of, 64), QUARTER(of, 128), QUARTER(of, 192)

static uint32_t crc16(const unsigned char *at, size_t len)
{
    static const uint16_t LAST[256] = {ALL_BYTES(OF_BYTE)}, FIRST[256] = {ALL_BYTES(OF_PAIR)};
    uint32_t crc = len % 2 == 0 ? 0 : LAST[*at];

    for (size_t i = len % 2; i < len; i += 2) {
        crc = (uint32_t)FIRST[crc >> 8 ^ at[i]] ^ LAST[(crc & 0xff) ^ at[i + 1]];
    }
    return crc;
}

struct kvs_slice redis_key_tag(struct kvs_slice name)
{
    const char *left = name.len == 0 ? NULL : memchr(name.ptr, '{', name.len);
    const char *right =
        left == NULL ? NULL : memchr(left, '}', name.len - (size_t)(left - name.ptr));

    return right == NULL ? kvs_slice("", 0) : kvs_slice(left + 1, (size_t)(right - left - 1));
}

uint32_t redis_cluster_slot(struct kvs_slice name)
{
    struct kvs_slice tag = redis_key_tag(name);

    name = tag.len > 0 ? tag : name;
    return crc16((const unsigned char *)name.ptr, name.len) % REDIS_SLOT_COUNT;
}

static int is_letter(unsigned char byte)
{
    return (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
}

uint32_t redis_item_slot(struct kvs_slice key)
{
    const unsigned char *bytes = (const unsigned char *)key.ptr;

    if (is_digest(key)) {
        bytes += strlen(LONG_PREFIX);
        return (uint32_t)(bytes[0] << 8 | bytes[1]) % REDIS_SLOT_COUNT;
    }
    if (is_redis_key(key)) {
        return redis_cluster_slot(redis_key(key));
    }
    if (key.len < PREFIX_SIZE + REDIS_SLOT_SIZE || !is_letter(bytes[1]) ||
        (bytes[2] & bytes[3] & 0x80) == 0) {
        return 0;
    }
    return (bytes[2] & 0x7fu) << 7 | (bytes[3] & 0x7fu);
}

uint32_t redis_key_slot(struct kvs_slice name)
{
    char room[LONG_KEY_SIZE];

    if (name.len + (redis_key_is_escaped(name) ? PREFIX_SIZE : 0) <= KVS_KEY_SIZE_MAX) {
        return redis_cluster_slot(name);
    }
    return redis_item_slot(kvs_slice(room, redis_key_store(name, room)));
}

int redis_item_is_misplaced(struct kvs_slice key, struct kvs_slice content_type,
                            struct kvs_slice value, uint32_t partition_count)
{
    if (partition_count <= 1 || is_redis_key(key) ||
        !kvs_slice_eq_str(content_type, KVS_PART_TYPE)) {
        return 0;
    }
    if (key.len == ENTRY_SPACE_AT && memcmp(key.ptr, MARKER_PREFIX, PREFIX_SIZE) == 0) {
        /* One that names no head only waits for the cleaner. */
        return !kvs_slice_eq_str(value, KEYS_END) &&
               redis_item_partition(key, partition_count) !=
                   redis_item_partition(value, partition_count);
    }
    return kvs_slice_eq_str(key, NOTIFY_KEY);
}
