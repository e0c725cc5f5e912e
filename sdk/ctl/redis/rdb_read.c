/* SPDX-License-Identifier: MIT
 *
 * Reads the records of an RDB file; see rdb_file.h. */
#include "redis/rdb_file.h"

#define HEAD_SIZE        9u
#define CHECKSUM_VERSION 5u  /* the first that has one */
#define MARK_SIZE        40u /* follows a file that redis-cli --rdb has written to a pipe */

static void read_field(struct rdb *r)
{
    struct kvs_slice name = rdb_string(r, &r->first), value = rdb_string(r, &r->second);

    r->is_base |= kvs_slice_eq_str(value, "1") &&
                  (kvs_slice_eq_str(name, "aof-base") || kvs_slice_eq_str(name, "aof-preamble"));
}

/* `key` collects what precedes the next key. */
static void read_record(struct rdb *r, uint32_t code, struct key *key)
{
    uint64_t n;

    switch (code) {
    case RDB_DATABASE:
        n = rdb_length(r);
        key->db = n > INT32_MAX ? INT32_MAX : (uint32_t)n;
        break;
    case RDB_DEADLINE_MS:
    case RDB_DEADLINE_S:
        n = code == RDB_DEADLINE_MS ? rdb_fixed(r, 8) : rdb_fixed(r, 4) * 1000;
        key->expires_ms = (int64_t)n <= 0 ? 1 : n;
        break;
    case RDB_FIELD:
        read_field(r);
        break;
    case RDB_IDLE:
    case RDB_SIZES:
    case RDB_SLOT:
        rdb_skip_lengths(r, code == RDB_IDLE ? 1 : code == RDB_SIZES ? 2 : 3);
        break;
    case RDB_HASH_ZIPMAP:
        rdb_fail(r, "it has a hash of a version before Redis 2.6, which is too old. Start a newer "
                    "server on the file, and copy from redis://HOST:PORT");
        break;
    case RDB_FREQUENCY:
        (void)rdb_fixed(r, 1);
        break;
    case RDB_MODULE_DATA:
        rdb_read_module_data(r);
        break;
    default:
        if (code == RDB_LIBRARY || rdb_is_type(r, code)) {
            rdb_read_key(r, code, key);
        } else {
            rdb_fail(r,
                     "byte %" PRIu64
                     " begins a record of the unknown type %u, so the file is damaged or of "
                     "another version. Start its server, and copy from redis://HOST:PORT",
                     r->offset - 1, code);
        }
    }
}

static void refuse_log(struct rdb *r)
{
    rdb_fail(r, "this is an append-only file. Start Redis on a copy of its folder, and copy from "
                "redis://HOST:PORT");
}

static void read_head(struct rdb *r)
{
    char head[HEAD_SIZE + 1] = "";
    size_t len = fread(head, 1, HEAD_SIZE, r->file), name_len;

    r->offset = len;
    r->crc = rdb_crc(0, head, len);
    r->is_valkey = strncmp(head, "VALKEY", 6) == 0;
    name_len = r->is_valkey ? 6 : strncmp(head, "REDIS", 5) == 0 ? 5 : 0;
    r->lacks_checksum = number_of(kvs_slice_str(head + name_len)) < CHECKSUM_VERSION;
    if (head[0] == '*' || strncmp(head, "file ", 5) == 0 || strncmp(head, "#TS:", 4) == 0) {
        refuse_log(r);
    } else if (memcmp(head, "\x1f\x8b", 2) == 0) {
        rdb_fail(r, "it is compressed. Unpack it, as in: zcat FILE | kvsctl redis copy -");
    } else if (name_len == 0 || len < HEAD_SIZE || number_of(kvs_slice_str(head + name_len)) == 0) {
        rdb_fail(r, "this is not an RDB file of Redis or Valkey");
    }
}

static void read_tail(struct rdb *r)
{
    uint64_t crc = r->crc, stored = rdb_fixed(r, r->lacks_checksum ? 0 : 8);
    char rest[MARK_SIZE + 2] = "";
    size_t len = fread(rest, 1, MARK_SIZE + 1, r->file);

    r->lacks_checksum = stored == 0; /* also if rdbchecksum is off */
    if (stored != 0 && stored != crc) {
        rdb_fail(r, "it is damaged: its checksum is wrong");
    }
    if (rest[0] == '*' || rest[0] == '#') {
        refuse_log(r);
    }
    if (len > 0 && (len != MARK_SIZE || strspn(rest, "0123456789abcdef") != MARK_SIZE)) {
        rdb_fail(r, "it is damaged: more bytes follow its end");
    }
}

int rdb_read(struct rdb *r)
{
    struct key key = {0};
    uint32_t code;

    r->user = (struct rdb_user){.host = &ctl_heap, .tag = &ctl_memory};
    rdb_init(r);
    read_head(r);
    while ((code = (uint32_t)rdb_fixed(r, 1)) != RDB_END && rdb_is_ok(r)) {
        read_record(r, code, &key);
    }
    read_tail(r);
    rdb_fini(r);
    return rdb_is_ok(r);
}
