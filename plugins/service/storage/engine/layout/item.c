/* SPDX-License-Identifier: MIT
 *
 * Layout of an item; see item.h. */
#include "item.h"

#include "kvs/hashing.h"
#include "layout/tags.h"
#include "pointer.h"

#define EXTRA_MASK         ((1u << EPOCH_NUMBER_BITS) - 1)
#define MEMBER_FETCHED_MAX 256 /* bytes */

KVS_STATIC_ASSERT(OUTLINE_SIZE_MAX <= UINT8_MAX, "its length is a byte");

struct shared_value {
    uint64_t refs;
    char bytes[];
};

static size_t own_value_size(size_t len)
{
    return len < SHARED_SIZE_MIN ? len : sizeof(struct shared_value *);
}

static int has_outline(size_t value_len)
{
    return value_len >= OUTLINED_SIZE_MIN && value_len < SHARED_SIZE_MIN;
}

uint32_t tag_of(struct kvs_slice partition_key)
{
    /* The seed differs from a table's, whose hash is similar for all keys of a partition. */
    return (uint32_t)kvs_hash64(partition_key, UINT64_C(0x7477696e));
}

uint64_t item_expires_at(const struct item *it)
{
    return (it->flags & ITEM_EXPIRES) == 0 ? 0 : __builtin_bswap64(kvs_get_u64(item_data(it)));
}

/* The end of the name, where the explicit keys of secondary indexes begin. */
static const char *behind_name(const struct item *it)
{
    return item_data(it) + item_name_at(it) + item_name_len(it);
}

/* The outline, or an empty slice in its place. The value or the pointer to it follows. */
static struct kvs_slice outline_of(const struct item *it)
{
    const char *p = behind_name(it);

    if ((it->flags & ITEM_INDEXES) != 0) {
        p += 2 + kvs_get_u16(p);
    }
    if ((it->flags & ITEM_TYPE_INLINE) != 0) {
        p += 1 + (uint8_t)*p;
    }
    return has_outline(item_value_len(it)) ? kvs_slice(p + 1, (uint8_t)*p) : kvs_slice(p, 0);
}

static const char *value_place(const struct item *it)
{
    struct kvs_slice outline = outline_of(it);

    return outline.ptr + outline.len;
}

static struct shared_value *shared_at(const char *place)
{
    struct shared_value *shared;

    memcpy(&shared, place, sizeof(struct shared_value *));
    return shared;
}

size_t item_size(const struct item *it)
{
    return (size_t)(value_place(it) - (const char *)it) + item_value_len(it);
}

size_t item_own_size(const struct item *it)
{
    return (size_t)(value_place(it) - (const char *)it) + own_value_size(item_value_len(it));
}

void item_prefetch_members(const struct item *it, uint64_t members, uint32_t size)
{
    struct kvs_slice rest = outline_of(it);
    const char *at = rest.ptr + rest.len, *end = at + item_value_len(it);

    if (members == ALL_MEMBERS || !outline_next(&rest, &at)) {
        item_prefetch(it, size);
        return;
    }
    for (; members != 0 && at < end; members >>= 1) {
        const char *begin = at;
        ptrdiff_t len;

        at = outline_next(&rest, &at) ? at : end;
        len = at - begin < MEMBER_FETCHED_MAX ? at - begin : MEMBER_FETCHED_MAX;
        if ((members & 1u) != 0) {
            item_prefetch(begin, (uint32_t)len + LINE_SIZE - 1);
        }
    }
}

void item_parts(const struct item *it, struct item_parts *ret, char room[KVS_KEY_SIZE_MAX])
{
    const char *p = behind_name(it);

    /* A memset of the whole would be half of the cost of this function. */
    ret->partition_key = ret->indexes = ret->content_type = kvs_slice(NULL, 0);
    ret->key = name_key(item_name(it), item_partition_key_len(it), room);
    if (item_partition_key_len(it) > 0) {
        ret->partition_key = kvs_slice(p - item_partition_key_len(it), item_partition_key_len(it));
    }
    if ((it->flags & ITEM_INDEXES) != 0) {
        ret->indexes = kvs_slice(p + 2, kvs_get_u16(p));
        p += 2 + ret->indexes.len;
    }
    if ((it->flags & ITEM_TYPE_INLINE) != 0) {
        ret->content_type = kvs_slice(p + 1, (uint8_t)*p);
        p += 1 + ret->content_type.len;
    }
    ret->outline =
        has_outline(item_value_len(it)) ? kvs_slice(p + 1, (uint8_t)*p) : kvs_slice(p, 0);
    p = ret->outline.ptr + ret->outline.len;
    ret->shared = item_value_len(it) < SHARED_SIZE_MIN ? NULL : shared_at(p);
    ret->value = kvs_slice(ret->shared != NULL ? ret->shared->bytes : p, item_value_len(it));
    ret->expires_at_ms = item_expires_at(it);
    ret->offset = item_offset(it);
    ret->epoch = 0;
    ret->text_state = TEXT_UNKNOWN;
    ret->tombstone = (it->flags & ITEM_TOMBSTONE) != 0;
}

static char *put(char *p, struct kvs_slice s)
{
    if (s.len > 0) {
        memcpy(p, s.ptr, s.len);
    }
    return p + s.len;
}

/* Returns NULL if out of memory. */
static struct shared_value *shared_take(const struct kvs_host *host, const struct item_parts *parts)
{
    struct shared_value *shared = parts->shared;

    if (shared == NULL || parts->value.ptr != shared->bytes) {
        shared = kvs_alloc(host, &storage_items, sizeof *shared + parts->value.len);
        if (shared == NULL) {
            return NULL;
        }
        shared->refs = 0;
        (void)put(shared->bytes, parts->value);
    }
    shared->refs++;
    return shared;
}

static void own_free(const struct kvs_host *host, struct slabs *slabs, struct item *it)
{
    if ((it->flags & ITEM_PACKED) != 0) {
        slabs_free(slabs, it, item_own_size(it));
    } else {
        kvs_free(host, &storage_items, it, item_own_size(it));
    }
}

static int fits_narrow(const struct item_parts *parts, size_t name_len, size_t partition_key_len)
{
    return partition_key_len == 0 && name_len >> NARROW_NAME_BITS == 0 &&
           parts->value.len >> NARROW_VALUE_BITS == 0 && parts->offset >> NARROW_OFFSET_BITS == 0;
}

/* Returns the end of the header. Its flags and its type are zero. It is wide if epoch_number
 * is -1. */
static char *header_write(struct item *it, const struct item_parts *parts, size_t name_len,
                          size_t partition_key_len, int epoch_number)
{
    struct narrow_header *narrow = (struct narrow_header *)it;
    struct wide_header *wide = (struct wide_header *)it;

    if (KVS_LIKELY(epoch_number >= 0)) {
        *it = (struct item){.extra = (unsigned)epoch_number & EXTRA_MASK};
        narrow->numbers =
            (parts->offset << NARROW_VALUE_BITS | parts->value.len) << NARROW_NAME_BITS | name_len;
        return (char *)(narrow + 1);
    }
    *it = (struct item){.is_wide = 1, .extra = partition_key_len & EXTRA_MASK};
    wide->offset = parts->offset;
    wide->epoch = parts->epoch;
    wide->value_len = (uint32_t)parts->value.len;
    wide->name_len = (uint16_t)name_len;
    return (char *)(wide + 1);
}

/* The bytes that precede the value. */
static struct kvs_slice outline_make(struct kvs_slice value, char room[1 + OUTLINE_SIZE_MAX])
{
    if (!has_outline(value.len)) {
        return kvs_slice(room, 0);
    }
    room[0] = (char)pointer_outline(value, room + 1);
    return kvs_slice(room, 1u + (uint8_t)room[0]);
}

struct item *item_new(const struct kvs_host *host, struct slabs *slabs, struct epoch_table *epochs,
                      const struct item_parts *parts, int type)
{
    char room[NAME_SIZE_MAX], outline_room[1 + OUTLINE_SIZE_MAX];
    struct kvs_slice name = name_make(parts->key, parts->partition_key, room);
    struct kvs_slice outline = outline_make(parts->value, outline_room);
    int alone = parts->partition_key.len == 0 || kvs_slice_eq(parts->partition_key, parts->key);
    size_t partition_key_len = alone ? 0 : parts->partition_key.len;
    int epoch_number = fits_narrow(parts, name.len, partition_key_len)
                           ? epoch_table_number(host, &storage_other, epochs, parts->epoch)
                           : -1;
    size_t header_size =
        epoch_number >= 0 ? sizeof(struct narrow_header) : sizeof(struct wide_header);
    size_t size = header_size + (parts->expires_at_ms != 0 ? 8 : 0) + (alone ? 0 : TAG_SIZE) +
                  name.len + (parts->indexes.len > 0 ? 2 + parts->indexes.len : 0) +
                  (type < 0 ? 1 + parts->content_type.len : 0) + outline.len +
                  own_value_size(parts->value.len);
    struct shared_value *shared;
    struct item *it = slabs == NULL ? NULL : slabs_alloc(slabs, size);
    uint8_t packed = it == NULL ? 0 : ITEM_PACKED;
    char *p;

    it = it == NULL ? kvs_alloc(host, &storage_items, size) : it;
    if (it == NULL) {
        return NULL;
    }
    p = header_write(it, parts, name.len, partition_key_len, epoch_number);
    it->type = (type < 0 ? 0u : (unsigned)type) % TYPE_MAX;
    it->text_state = parts->text_state & 3u;
    it->flags = (uint8_t)(packed | (parts->tombstone ? ITEM_TOMBSTONE : 0));
    if (parts->expires_at_ms != 0) {
        it->flags |= ITEM_EXPIRES;
        kvs_put_u64(p, __builtin_bswap64(parts->expires_at_ms));
        p += sizeof(uint64_t);
    }
    if (!alone) {
        kvs_put_u32(p, tag_of(parts->partition_key));
        p += TAG_SIZE;
    }
    p = put(p, name);
    if (parts->indexes.len > 0) {
        it->flags |= ITEM_INDEXES;
        kvs_put_u16(p, (uint16_t)parts->indexes.len);
        p = put(p + 2, parts->indexes);
    }
    if (type < 0) {
        it->flags |= ITEM_TYPE_INLINE;
        *p = (char)parts->content_type.len;
        p = put(p + 1, parts->content_type);
    }
    if (parts->value.len < SHARED_SIZE_MIN) {
        (void)put(put(p, outline), parts->value);
    } else if ((shared = shared_take(host, parts)) != NULL) {
        memcpy(p, &shared, sizeof(struct shared_value *));
    } else {
        own_free(host, slabs, it);
        return NULL;
    }
    return it;
}

void item_free(const struct kvs_host *host, struct slabs *slabs, struct item *it)
{
    struct shared_value *shared =
        item_value_len(it) < SHARED_SIZE_MIN ? NULL : shared_at(value_place(it));

    if (shared != NULL && --shared->refs == 0) {
        kvs_free(host, &storage_items, shared, sizeof *shared + item_value_len(it));
    }
    own_free(host, slabs, it);
}

int content_type_ok(struct kvs_slice type)
{
    for (size_t i = 0; i < type.len; i++) {
        if (type.ptr[i] < ' ' || type.ptr[i] > '~') {
            return 0;
        }
    }
    return type.len <= KVS_CONTENT_TYPE_SIZE_MAX;
}
