/* SPDX-License-Identifier: MIT
 *
  * The cursors that contain the positions of a feed; see changes.h. A cursor consists of
*
 *   u8 format (4 or 5), u64 hash of the query, u32 first id of the table, then varints:
 *   only with format 5, for a table that was split: its number of partitions
 *   0 if nothing is being copied. Otherwise the index of the partition being copied, plus 1;
 *   whether its copy has begun; and the length and the name of the last item copied
 *   for each partition of the query: epoch and offset
 *   u32 hash of the cluster's id, u32 CRC-32C of everything before; cursors of 0.2.0 lack these two
 *
 * and a signature (cursor.c). Positions mean the same on every replica, so a client can continue at
 * any server. A position in a partition is also one in each of its children (S8), so the cursor of
 * one partition also serves a request for one of its children.
 *
 * The cursor of a live query is secret, because it may have a key that the filter hides. It has the
 * layout of format 5, with the id of its index and its held_ids before the number of partitions.
 * With a limit, the version of the result and the time of its reading follow the held_ids. */
#include "api/changes/changes.h"

#define FORMAT       4u
#define FORMAT_SPLIT 5u
#define HEAD         13u
#define TAIL         8u

static uint32_t cluster_mark(const struct storage *s)
{
    return kvs_crc32c(0, s->cluster_id, strlen(s->cluster_id));
}

/* Whether a cursor with a wrong signature is intact, but was issued by another cluster. */
static int is_foreign(const struct storage *s, struct kvs_slice b)
{
    return b.len >= HEAD + TAIL && kvs_get_u32(b.ptr + b.len - TAIL) != cluster_mark(s) &&
           kvs_get_u32(b.ptr + b.len - 4) == kvs_crc32c(0, b.ptr, b.len - 4);
}

static void held_write(struct kvs_writer *w, const struct held_ids *held)
{
    kvs_write_varint(w, held->count);
    for (uint32_t i = 0; held->count <= HELD_COUNT_MAX && i < held->count; i++) {
        kvs_write_u64(w, held->hashes[i]);
    }
}

static void held_read(struct kvs_reader *in, struct held_ids *ret)
{
    ret->count = (uint32_t)kvs_read_varint(in);
    for (uint32_t i = 0; ret->count <= HELD_COUNT_MAX && i < ret->count; i++) {
        ret->hashes[i] = kvs_read_u64(in);
    }
}

const char *feed_cursor(const struct feed *f, struct kvs_arena *arena)
{
    int copies = f->copying < f->part_count;
    size_t size = HEAD + (f->part_count + 4u) * 20u + (copies ? f->copied->len : 0) +
                  (f->is_live ? sizeof *f->held + 2 * sizeof(uint64_t) : 0) + TAIL + CURSOR_MAC;
    char *bytes = kvs_arena_alloc(arena, size);
    struct kvs_writer w;

    if (bytes == NULL) {
        return NULL;
    }
    w = kvs_write_begin(bytes, size - CURSOR_MAC);
    kvs_write_u8(&w, f->partition_count != f->root_count ? FORMAT_SPLIT : FORMAT);
    kvs_write_u64(&w, f->query);
    kvs_write_u32(&w, f->first_id);
    if (f->is_live) {
        kvs_write_varint(&w, f->scope.secondary_id);
        held_write(&w, f->held);
    }
    if (f->window != NULL) {
        kvs_write_u64(&w, f->window->version);
        kvs_write_u64(&w, f->window->read_at_ms);
    }
    if (f->is_live || f->partition_count != f->root_count) {
        kvs_write_varint(&w, f->partition_count);
    }
    kvs_write_varint(&w, copies ? f->copying + 1u : 0);
    if (copies) {
        kvs_write_varint(&w, !f->parts[f->copying].from_now);
        kvs_write_varint(&w, f->copied->len);
        kvs_write_bytes(&w, f->copied->name, f->copied->len);
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        kvs_write_varint(&w, f->parts[i].at.epoch);
        kvs_write_varint(&w, f->parts[i].at.offset);
    }
    if (f->is_live) {
        return cursor_seal_secret(f->svc, arena, kvs_slice(bytes, kvs_written(&w)));
    }
    kvs_write_u32(&w, cluster_mark(f->svc));
    kvs_write_u32(&w, kvs_crc32c(0, bytes, kvs_written(&w)));
    return cursor_seal(f->svc, arena, bytes, kvs_written(&w));
}

void feed_copies(struct feed *f, uint32_t from)
{
    if (f->copied == NULL) {
        f->copied = kvs_arena_xcalloc(&f->req->arena, sizeof *f->copied);
    }
    f->copied->len = f->copied->is_all = 0;
    f->copying = from;
}

static void take_copy(struct feed *f, struct kvs_reader *in)
{
    uint64_t copying = kvs_read_varint(in), begun;
    struct kvs_slice name;

    if (copying == 0) {
        return;
    }
    begun = kvs_read_varint(in);
    name = kvs_read_sized(in);
    if (copying > f->part_count || name.len > sizeof f->copied->name) {
        kvs_read_fail(in);
        return;
    }
    feed_copies(f, (uint32_t)copying - 1);
    memcpy(f->copied->name, name.ptr, name.len);
    f->copied->len = (uint32_t)name.len;
    for (uint64_t i = copying - 1 + (begun != 0); i < f->part_count; i++) {
        f->parts[i].from_now = 1;
    }
}

/* S9: names a range of partitions in the coarsest layout that has it, so that a cursor stays valid
 * for the same keys. `fanout` is that of the layout in which the range is given. */
static uint64_t range_name(uint64_t first, uint64_t end, uint64_t fanout)
{
    for (uint64_t d = fanout; d > 1; d--) {
        if (first % d == 0 && end % d == 0 && fanout % d == 0) {
            return (fanout / d - 1) << 48 | first / d << 32 | (end / d - 1);
        }
    }
    return (fanout - 1) << 48 | first << 32 | (end - 1);
}

uint64_t feed_query(const struct feed *f, uint64_t first, uint64_t end, uint64_t of)
{
    KVS_ASSERT(f->svc->host, f->root_count > 0);
    return kvs_hash64(f->prefix, f->seed + range_name(first, end, of / f->root_count));
}

/* Whether the request is for a single partition, and `query` is the same for its parent among
 * `count` partitions. */
static int is_query_of_parent(const struct feed *f, uint64_t query, uint64_t count)
{
    uint64_t parent;

    if (f->part_count != 1 || count < f->root_count || count >= f->partition_count) {
        return 0;
    }
    parent = f->parts[0].partition * count / f->partition_count;
    return query == feed_query(f, parent, parent + 1, count);
}

/* Reads the positions of a cursor from the time when the table had `count` partitions. */
static int take_positions(struct feed *f, struct kvs_reader *in, uint64_t count)
{
    uint64_t children = count == 0 ? 0 : f->partition_count / count;

    if (count > f->partition_count) {
        return KVS_ENOTLEADER;
    }
    if (children == 0 || (f->part_count > 1 && f->part_count % children != 0)) {
        return KVS_EINVAL;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].from_now = 0;
    }
    take_copy(f, in);
    if (children > 1 && f->copied != NULL) {
        return KVS_ESTATE;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        KVS_DASSERT(f->svc->host, "S8", f->copied != NULL || !f->parts[i].from_now);
        if (i % children == 0) {
            f->parts[i].at.epoch = (uint32_t)kvs_read_varint(in);
            f->parts[i].at.offset = kvs_read_varint(in);
        } else {
            f->parts[i].at = f->parts[i - 1].at;
        }
    }
    return in->failed ? KVS_EINVAL : 0;
}

static int text_open(struct feed *f, struct kvs_slice text, struct kvs_slice *ret)
{
    struct kvs_arena *arena = &f->req->arena;
    int rc;

    if (f->is_live) { /* a cursor of another cluster cannot be told from a damaged one */
        rc = cursor_open_secret(f->svc, arena, text, ret);
        return rc == KVS_EACCES ? KVS_ENOTFOUND : rc;
    }
    rc = cursor_open(f->svc, arena, text, FORMAT, ret);
    if (rc == KVS_EINVAL) {
        rc = cursor_open(f->svc, arena, text, FORMAT_SPLIT, ret);
    }
    if (rc == KVS_EACCES) {
        return is_foreign(f->svc, *ret) ? KVS_ENOTFOUND : KVS_EINVAL;
    }
    return rc;
}

int feed_cursor_take(struct feed *f, struct kvs_slice text, const char **ret_why)
{
    struct kvs_reader in = {0};
    int rc = text_open(f, text, &in.rest);
    uint64_t query, count, secondary_id = 0;
    uint8_t format;

    *ret_why =
        "`after` is not a cursor of this cluster: use `next` of the previous response, unchanged";
    if (rc != 0 || in.rest.len < HEAD) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    format = kvs_read_u8(&in);
    query = kvs_read_u64(&in);
    if (kvs_read_u32(&in) != f->first_id) {
        return KVS_ENOTFOUND;
    }
    if (f->is_live) {
        secondary_id = kvs_read_varint(&in);
        held_read(&in, f->held);
    }
    if (f->window != NULL) {
        f->window->version = kvs_read_u64(&in);
        f->window->read_at_ms = kvs_read_u64(&in);
    }
    count = format == FORMAT ? f->root_count : kvs_read_varint(&in);
    if (query != f->query && !is_query_of_parent(f, query, count)) {
        *ret_why = f->seed != 0
                       ? "the cursor belongs to another query: send the same parameters with it"
                       : "the cursor belongs to another query: send the same `prefix` and "
                         "`partitions` with it";
        return KVS_EINVAL;
    }
    return secondary_id == f->scope.secondary_id ? take_positions(f, &in, count) : KVS_ENOTFOUND;
}
