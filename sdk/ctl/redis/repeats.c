/* SPDX-License-Identifier: MIT
 *
 * Recognizes the keys that SCAN lists a second time, without remembering all; see move.h.
 *
 * kvs starts again at the beginning after a failover, but it lists keys in the order of their
 * partitions and items, so the last one is enough. Redis repeats keys when its hash table shrinks:
 * those of the buckets that were merged with the next one, which it has listed only just before. */
#include <xxhash.h>

#include "kvs/binary.h"
#include "redis/move.h"

#define RECENT_COUNT 10000u /* at least so many names of a server are remembered */

static int admit_in_order(struct repeats *r, struct kvs_slice name)
{
    char room[KVS_KEY_SIZE_MAX];
    struct kvs_slice key = {room, redis_key_store(name, room)};
    uint32_t partition;

    need_memory(key.len > 0);
    partition = r->slot_ranges > 1 ? redis_item_partition(key, r->slot_ranges) : 0;
    if (partition != r->partition ? partition < r->partition
                                  : kvs_slice_cmp(key, kvs_slice(r->last, r->last_len)) <= 0) {
        return 0;
    }
    r->partition = partition;
    memcpy(r->last, key.ptr, key.len);
    r->last_len = key.len;
    return 1;
}

static int admit_unless_recent(struct repeats *r, struct kvs_slice name)
{
    XXH128_hash_t hash = XXH3_128bits(name.ptr, name.len);
    const char *digest = (const char *)&hash;

    if (json_object_getn(r->newer, digest, sizeof hash) != NULL ||
        json_object_getn(r->older, digest, sizeof hash) != NULL) {
        return 0;
    }
    if (r->newer == NULL || json_object_size(r->newer) == RECENT_COUNT) {
        json_decref(r->older);
        r->older = r->newer;
        r->newer = json_object();
    }
    need_memory(json_object_setn_new_nocheck(r->newer, digest, sizeof hash, json_null()) == 0);
    return 1;
}

int repeats_admit(struct repeats *r, const struct side *s, struct kvs_slice name)
{
    return s->lists_in_order ? admit_in_order(r, name) : admit_unless_recent(r, name);
}

void repeats_fini(struct repeats *r)
{
    json_decref(r->newer);
    json_decref(r->older);
}
