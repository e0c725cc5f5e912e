/* SPDX-License-Identifier: MIT
 *
 * DUMP and RESTORE. rdb/payload.h has the format.
 *
 *   dump.c     DUMP
 *   restore.c  RESTORE. It reads and checks the whole payload before its first write
 *   streams.c  both, for streams and their groups */
#ifndef REDIS_DUMPS_H
#define REDIS_DUMPS_H

#include "commands/commands.h"
#include "rdb/payload.h"

#define BAD_PAYLOAD "ERR Bad data format"

/* The sink gets the parts of a value, or libraries. dump_end replies with their payload. */
struct sink *dump_begin(struct call *c);
void dump_end(struct call *c, struct sink *take_sink);

/* What a payload holds, in the arena: for each member, its name and its value or score. For each
 * part of a stream, `name` is the first word, and `value` a u8 of enum part and the other words,
 * sized. */
struct contents {
    enum kind kind;
    struct pair *members;
    uint64_t count;
    struct timed { /* the fields of a hash that expire */
        const struct timed *next;
        struct kvs_slice name;
        uint64_t at_ms;
    } const *timed;
};

/* Returns 0 if the payload is refused. */
int contents_read(struct call *c, struct kvs_slice payload, int wants_libraries,
                  struct contents *ret);
/* Returns a pair that has the name of an earlier one, or NULL. */
const struct pair *repeat_find(struct call *c, const struct pair *all, uint64_t count);

/* Returns 0 if no payload would suit all servers; see rdb_is_disputed. */
int stream_dump(struct collection *k, struct sink *to);
void stream_restore(struct collection *k, const struct contents *from, int lacks_counts);

#endif
