/* SPDX-License-Identifier: MIT
 *
 * See redis_slots.h. */
#include "redis_slots.h"

#include "kvs/procedure.h"

/* CRC-16/XMODEM of the key, or of its first part in braces unless that is empty. */
uint32_t redis_cluster_slot(struct kvs_slice name)
{
    const char *left = name.len == 0 ? NULL : memchr(name.ptr, '{', name.len);
    const char *right =
        left == NULL ? NULL : memchr(left, '}', name.len - (size_t)(left - name.ptr));
    uint32_t crc = 0;

    if (right != NULL && right > left + 1) {
        name = kvs_slice(left + 1, (size_t)(right - left - 1));
    }
    for (size_t i = 0; i < name.len; i++) {
        uint32_t x = (crc >> 8 ^ (unsigned char)name.ptr[i]) & 0xff;

        x ^= x >> 4;
        crc = (crc << 8 ^ x << 12 ^ x << 5 ^ x) & 0xffff;
    }
    return crc % REDIS_SLOT_COUNT;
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
        return redis_item_partition(key, partition_count) !=
               redis_item_partition(value, partition_count);
    }
    return kvs_slice_eq_str(key, NOTIFY_KEY);
}
