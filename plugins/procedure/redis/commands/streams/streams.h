/* SPDX-License-Identifier: MIT
 *
 * Streams and their consumer groups.
 *
 *   streams.c    entries: XADD, XRANGE, trimming
 *   deletes.c    XDEL, XDELEX, XACKDEL
 *   xread.c      XREAD
 *   groups.c     the records of groups; XGROUP
 *   consumers.c  XREADGROUP, XACK, XPENDING, XCLAIM, XAUTOCLAIM
 *   xinfo.c      XINFO
 *
 * All is in the ORDERED space of one collection, so groups follow their stream wherever it goes.
 * The name of an entry is the two ordinals of its id, and its value has the fields and their values
 * as sized strings. Behind the entries follow the records of groups, whose names begin with a
 * letter. The manual has their format. */
#ifndef REDIS_STREAMS_H
#define REDIS_STREAMS_H

#include "commands/commands.h"

#define ID_TEXT_SIZE 42u
#define ID_NAME_SIZE (2 * ORDINAL_SIZE_MAX)
#define READ_UNKNOWN UINT64_MAX /* how many entries a group has read */

/* The fields of the head. Those of ids are followed by their sequence numbers. */
enum { LAST = 0, DELETED = 2, ADDED = 4 };

struct id {
    uint64_t ms, sequence;
};

#define ID_MIN ((struct id){0, 0})
#define ID_MAX ((struct id){UINT64_MAX, UINT64_MAX})

static inline int id_compare(struct id a, struct id b)
{
    if (a.ms != b.ms) {
        return a.ms < b.ms ? -1 : 1;
    }
    return (a.sequence > b.sequence) - (a.sequence < b.sequence);
}

static inline struct id field_id(const struct collection *k, uint32_t field)
{
    return (struct id){k->fields[field], k->fields[field + 1]};
}

static inline void field_id_set(struct collection *k, uint32_t field, struct id id)
{
    k->fields[field] = id.ms;
    k->fields[field + 1] = id.sequence;
    k->is_changed = 1;
}

/* ---- streams.c, xread.c ---------------------------------------------------------------------- */

struct kvs_slice id_name(struct id id, char room[ID_NAME_SIZE]);
struct id id_named(struct kvs_slice name);
struct kvs_slice id_text(struct id id, char text[ID_TEXT_SIZE]);
/* Without a sequence number, the id gets this one. */
int id_parse(struct kvs_slice text, uint64_t sequence, struct id *ret);
/* Moves to the next id or, if step is -1, to the previous one. Returns 0 if there is none. */
int id_step(struct id *id, int step);
int arg_id(struct call *c, uint32_t i, struct id *ret);
/* Also takes -, + and (. `inward` is 1 for the start of a range, and -1 for its end. */
int arg_id_bound(struct call *c, uint32_t i, int inward, struct id *ret);

int stream_open(struct call *c, uint32_t i, struct collection *ret);
int stream_get(struct collection *k, struct id id, struct kvs_slice *ret_fields);
/* Like walk_from and walk_next, but they visit only entries. */
int stream_from(struct walk *w, struct collection *k, struct id id, uint32_t how);
int stream_next(struct walk *w);
struct id stream_first(struct collection *k); /* ID_MIN if it is empty */

/* The arguments of XREAD and XREADGROUP. The ids follow the keys. */
struct reading {
    struct pop pop; /* its count is 0 for all */
    uint32_t first_key, may_block, needs_no_ack;
    struct kvs_slice group, consumer;
};

int reading_parse(struct call *c, struct reading *ret);

void reply_id(struct out *o, struct id id);
void reply_entry(struct out *o, struct id id, struct kvs_slice fields);
/* Whether an entry with these fields belongs to the page; see page_takes. */
int page_takes_entry(struct page *p, struct kvs_slice fields, int must);
/* Replies with up to `count` entries between two ids, in this direction; 0 means all. */
void reply_entries(struct collection *k, struct id from, struct id to, uint32_t way,
                   uint64_t count);
/* The reply of a read has an element for each stream. This begins one, and that ends all. */
void reply_stream_key(struct out *o, struct kvs_slice key);
void reply_streams_at(struct out *o, size_t at, uint64_t count);

/* ---- groups.c -------------------------------------------------------------------------------- */

/* The first bytes of the names of the two records of a pending entry. */
#define OWNED_RECORD   'o'
#define PENDING_RECORD 'p'

struct consumer {
    struct kvs_slice name; /* ptr is NULL if this is none */
    uint64_t number, seen_ms, pending_count;
    uint32_t is_changed;
};

/* Changes of the group and of its two consumers are written by group_save. */
struct group {
    struct collection *stream;
    struct kvs_slice name;
    uint64_t number;
    struct id last; /* that it has delivered */
    uint64_t read_count, pending_count, consumer_count;
    uint32_t is_changed;
    struct consumer own;   /* of the command */
    struct consumer other; /* the last one from which it has taken an entry */
};

/* An entry that was delivered, and not acknowledged. */
struct pending {
    struct id id;
    uint64_t delivered_ms, delivery_count;
    struct kvs_slice owner; /* ptr is NULL if it is not pending yet */
};

int group_find(struct collection *k, struct kvs_slice name, struct group *ret);
struct group group_new(struct collection *k, struct kvs_slice name);
void group_save(struct group *g); /* and its stream */
/* Sets g->own, which is created if necessary, and notes that it was seen. */
void group_enter(struct group *g, struct kvs_slice consumer);
int consumer_find(struct group *g, struct kvs_slice name, struct consumer *ret);
/* How many entries were ever added up to this id. That is known only at the ends of a stream. */
uint64_t added_until(const struct collection *k, struct id first, struct id id);
/* Moves the group to the next entry of its stream, whose first one is `first`. */
void group_advance(struct group *g, struct id first, struct id id);
/* How many entries it has yet to read; negative after too high an ENTRIESREAD. Returns 0 if that is
 * not known. */
int group_lag(const struct group *g, int64_t *ret);
/* About how many records the groups of a stream have. */
uint64_t groups_size(struct collection *k);
/* About how much memory those take in a spread stream. */
uint64_t groups_memory(struct collection *k);

int pending_find(struct group *g, struct id id, struct pending *ret);
void pending_give(struct group *g, const struct pending *p); /* to g->own */
void pending_remove(struct group *g, const struct pending *p);

/* Visits records of one kind, in the order of their names or ids. */
#define RECORD_PREFIX_SIZE (1 + 2 * ORDINAL_SIZE_MAX)
struct records {
    struct walk walk;
    char prefix[RECORD_PREFIX_SIZE + ID_NAME_SIZE];
    size_t prefix_len;
};

/* Like walks, these return whether they are at a record. Without a consumer, pendings_from visits
 * those of the whole group. */
int groups_all(struct records *r, struct collection *k);
int consumers_all(struct records *r, struct group *g);
int pendings_from(struct records *r, struct group *g, const struct consumer *of, struct id id,
                  uint32_t how);
int records_next(struct records *r);
struct group group_at(const struct records *r, struct collection *k);
struct consumer consumer_at(const struct records *r);
struct pending pending_at(const struct records *r, struct group *g);

/* NOGROUP, as XGROUP and XINFO say it. The key and the group are the arguments 2 and 3. */
int refuse_group(struct call *c);

static inline uint64_t ms_since(const struct call *c, uint64_t ms)
{
    return c->txn->now_ms > ms ? c->txn->now_ms - ms : 0;
}

#endif
