/* SPDX-License-Identifier: MIT
 *
 * Shared by read.c, read_hash.c and read_stream.c. */
#ifndef CTL_REDIS_READ_PRIVATE_H
#define CTL_REDIS_READ_PRIVATE_H

#include "redis/move.h"

#define PAGE_COUNT_FIRST 64u

struct reader {
    struct move *move;
    struct side *side;
    struct sink *sink;
    struct commands commands;
    struct kvs_buf first_pages, page, words;
    /* Of the current key. */
    int is_one_reply;      /* all of its members are in one, and nothing has watched it */
    int is_torn;           /* a reply does not fit the earlier ones */
    struct id last_read;   /* of a stream */
    uint64_t state_digest; /* of a stream: its last ID and its groups */
};

static inline int says_key_has_changed(struct reply reply)
{
    return reply_says(reply, "WRONGTYPE") || reply_says(reply, "no such key") ||
           reply_says(reply, "wrong Redis type"); /* RedisJSON */
}

/* Returns whether the reply is no error. An error ends the work, unless the key has just
 * changed. */
static inline int is_value(struct reader *r, struct reply reply, const struct key *key)
{
    if (says_key_has_changed(reply)) {
        r->is_torn = 1;
    } else if (reply.type == '-' && !reply_says(reply, "NOGROUP")) {
        side_refused(r->side, reply, "read", key);
    }
    return reply.type != '-' && reply.type != 0;
}

/* Converts a reply about a deadline to the clock of the target. */
uint64_t deadline_of(const struct reader *r, int64_t ms);

/* Passes on fields and their values, and returns their number. It may find the hash torn. */
uint64_t hash_take(struct reader *r, const struct key *key, struct reply pairs);
/* The same for the reply to DUMP. Returns 0 if that is not a hash in a known format. */
int hash_take_dumped(struct reader *r, struct kvs_slice payload);

/* Passes on an entry, and sets the ID that follows it. */
void stream_take_entry(struct reader *r, struct reply entry, char next[ID_SIZE]);
/* Reads what follows the entries, in small steps. */
void stream_read_state(struct reader *r, const struct key *key);
/* Passes on the reply to XINFO STREAM FULL. */
void stream_take_whole(struct reader *r, struct reply full);

#endif
