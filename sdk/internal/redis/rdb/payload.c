/* SPDX-License-Identifier: MIT
 *
 * The payloads of DUMP and RESTORE; see payload.h. */
#include "rdb/rdb.h"

#define VERSION_SIZE   2u
#define CRC_SIZE       8u
#define SUMMED_BYTES   (256u << 10) /* at a time */
#define VALKEY_VERSION 80u          /* the first that Redis does not share */

/* Returns 0 if it was stopped. */
static int sum_up(const struct rdb_user *user, struct kvs_slice bytes, uint64_t *ret_crc)
{
    *ret_crc = 0;
    for (; bytes.len > SUMMED_BYTES; bytes.ptr += SUMMED_BYTES, bytes.len -= SUMMED_BYTES) {
        *ret_crc = rdb_crc(*ret_crc, bytes.ptr, SUMMED_BYTES);
        if (user->allows != NULL && !user->allows(user->arg, 0)) {
            return 0;
        }
    }
    *ret_crc = rdb_crc(*ret_crc, bytes.ptr, bytes.len);
    return 1;
}

static void read_one(struct rdb *r, int is_library)
{
    uint32_t code = (uint32_t)rdb_fixed(r, 1);

    if (is_library ? code == RDB_LIBRARY : rdb_is_type(r, code)) {
        rdb_read_key(r, code, &(struct key){0});
    } else {
        rdb_damaged(r, "a type");
    }
}

enum payload_result payload_read(const struct rdb_user *user, struct kvs_slice payload,
                                 int wants_libraries, struct sink *sink)
{
    struct rdb r = {.user = *user, .sink = sink};
    uint64_t crc;

    if (payload.len < VERSION_SIZE + CRC_SIZE) {
        return PAYLOAD_WRONG_CHECKSUM;
    }
    payload.len -= CRC_SIZE;
    if (!sum_up(user, payload, &crc)) {
        return PAYLOAD_STOPPED;
    }
    if (crc != kvs_get_u64(payload.ptr + payload.len)) {
        return PAYLOAD_WRONG_CHECKSUM;
    }
    r.rest = kvs_slice(payload.ptr, payload.len - VERSION_SIZE);
    r.is_valkey = kvs_get_u16(payload.ptr + r.rest.len) >= VALKEY_VERSION;
    rdb_init(&r);
    if (!wants_libraries) {
        read_one(&r, 0);
    }
    while (wants_libraries && r.rest.len > 0 && rdb_is_ok(&r)) {
        read_one(&r, 1);
    }
    rdb_fini(&r);
    return r.is_stopped                       ? PAYLOAD_STOPPED
           : rdb_is_ok(&r) && r.rest.len == 0 ? PAYLOAD_READ
                                              : PAYLOAD_MALFORMED;
}

int payload_lacks_counts(struct kvs_slice payload)
{
    return payload.len > 0 && payload.ptr[0] == RDB_STREAM_1;
}

static void on_begin(struct sink *s, const struct key *key)
{
    rdb_write_begin((struct rdb_writer *)s, key);
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    rdb_write_part((struct rdb_writer *)s, part, words, count);
}

static int on_end(struct sink *s)
{
    return rdb_write_end((struct rdb_writer *)s);
}

struct sink *payload_writer_new(const struct rdb_user *user)
{
    struct rdb_writer *w = kvs_xcalloc(user->host, user->tag, sizeof *w);

    w->sink = (struct sink){on_begin, on_part, NULL, on_end};
    w->user = *user;
    w->is_payload = 1;
    w->deadlines_code = RDB_HASH_DEADLINES_VALKEY;
    rdb_writer_init(w);
    return &w->sink;
}

struct kvs_buf payload_writer_end(struct sink *take_sink)
{
    struct rdb_writer *w = (struct rdb_writer *)take_sink;
    struct kvs_buf payload = w->out;
    uint64_t crc;

    kvs_buf_u16(&payload, w->key.may_have_deadlines                                ? VALKEY_VERSION
                          : w->key.kind >= KIND_STRING && w->key.kind <= KIND_ZSET ? 9
                                                                                   : 10);
    payload.failed |= !sum_up(&w->user, kvs_buf_slice(&payload), &crc);
    kvs_buf_u64(&payload, crc);
    kvs_buf_init(&w->out, w->user.host, w->user.tag);
    rdb_writer_fini(w);
    kvs_free(w->user.host, w->user.tag, w, sizeof *w);
    return payload;
}
