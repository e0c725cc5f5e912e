/* SPDX-License-Identifier: MIT
 *
 * RDB files, the snapshots of Redis and Valkey. rdb/rdb.h has the format of their values.
 *
 *   rdb_read.c   reads the records of all versions
 *   rdb_write.c  writes version 9, which every server since Redis 5 loads
 *
 * A file is REDIS and four digits or VALKEY and three, records that each begin with a code, the
 * code 255, and a CRC-64 of all that. Records have no size, so an unknown one ends the reading. */
#ifndef CTL_REDIS_RDB_FILE_H
#define CTL_REDIS_RDB_FILE_H

#include "rdb/rdb.h"
#include "redis/keys.h"

/* Passes all keys to the sink, before the checksum is known. Returns 0 with r->wrong. The caller
 * sets `file` and `sink`, and zeroes the rest. */
int rdb_read(struct rdb *r);

/* Writes to an empty regular file, which must be open for reading too. */
struct sink *rdb_file_new(int fd, int is_for_newer, enum rdb_code deadlines_code);
/* Completes the file, and frees the sink. Returns 0 or an errno. */
int rdb_file_end(struct sink *take_sink);

#endif
