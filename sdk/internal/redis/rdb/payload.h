/* SPDX-License-Identifier: MIT
 *
 * The payloads of DUMP and RESTORE: one value, or any number of libraries, as in an RDB file but
 * without names; then the u16 version of the format, and a CRC-64 of all that.
 *
 * Here, unlike in files, the word for a score is a little-endian double, and that for the ID of a
 * PART_MEMBER two little-endian u64. */
#ifndef RDB_PAYLOAD_H
#define RDB_PAYLOAD_H

#include "rdb/sink.h"

/* What a reader or a writer needs of its program. */
struct rdb_user {
    const struct kvs_host *host; /* for memory and the time */
    const struct kvs_mem_tag *tag;
    /* Called after every few KiB of work, and before a large buffer is taken, with the memory that
     * is then in use. Returns 0 to end the work. May be NULL. */
    int (*allows)(void *arg, size_t held_bytes);
    void *arg;
};

enum payload_result {
    PAYLOAD_READ,
    PAYLOAD_WRONG_CHECKSUM,
    PAYLOAD_MALFORMED,
    PAYLOAD_STOPPED, /* by `allows`, or for lack of memory */
};

#define ENTRY_ID_SIZE 16u

static inline struct kvs_slice entry_id_word(uint64_t ms, uint64_t seq, char room[ENTRY_ID_SIZE])
{
    kvs_put_u64(room, ms);
    kvs_put_u64(room + 8, seq);
    return kvs_slice(room, ENTRY_ID_SIZE);
}

/* Passes on one key without a name, or only libraries. The payload is not trusted. Words may point
 * into it; members may repeat. */
enum payload_result payload_read(const struct rdb_user *user, struct kvs_slice payload,
                                 int wants_libraries, struct sink *sink);
/* Whether it holds a stream from before Redis 7, whose groups do not count what they have read. */
int payload_lacks_counts(struct kvs_slice payload);

/* Writes the oldest version that keeps everything: 10 for streams and libraries, otherwise 9. The
 * sink takes neither PART_RESET nor losses. */
struct sink *payload_writer_new(const struct rdb_user *user);
/* Frees the sink. The buffer has failed if the payload is incomplete. */
struct kvs_buf payload_writer_end(struct sink *take_sink);

#endif
