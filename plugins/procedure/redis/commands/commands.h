/* SPDX-License-Identifier: MIT
 *
 * What the families of commands share. redis.h declares the commands themselves. */
#ifndef REDIS_COMMANDS_PRIVATE_H
#define REDIS_COMMANDS_PRIVATE_H

#include "redis_restrictions.h"
#include "store/store.h"

/* A pop of more members removes them only when it knows that its reply fits. */
#define POP_FEW 1024u

/* The type that the row of a command names. */
static inline enum type call_type(const struct call *c)
{
    return call_has(c, OF_HASH) ? TYPE_HASH : call_has(c, OF_SET) ? TYPE_SET : TYPE_ZSET;
}

/* ---- glob.c ---------------------------------------------------------------------------------- */

/* Matches with *, ?, [a-z], [^a] and backslashes. Returns 0 if the unit runs out of time. */
int glob_matches(struct call *c, struct kvs_slice pattern, struct kvs_slice text);

/* ---- hashes.c -------------------------------------------------------------------------------- */

#define WRONG_FIELD_COUNT                                                                          \
    "ERR numfields should be greater than 0 and match the provided number of fields"

void reply_field(struct collection *k, const struct field *f);

/* ---- info.c, server.c ------------------------------------------------------------------------ */

/* The value of a field in a text of INFO; empty if there is none. */
struct kvs_slice info_field(struct kvs_slice text, const char *name);
int claims_cluster(const struct call *c); /* its transport does, with `cluster_commands: shards` */
void info_reset(struct database *db, struct kvs_txn *txn);
void info_upkeep(struct database *db, struct kvs_txn *txn);
/* Has the transport count the error reply that begins here. */
void error_count(struct request *r, size_t reply_at);

/* The same for any reply, if it is an error. */
static inline void error_note(struct request *r, size_t reply_at)
{
    if (KVS_UNLIKELY(r->out.buf->len > reply_at && r->out.buf->ptr[reply_at] == '-')) {
        error_count(r, reply_at);
    }
}

const char *eviction_policy(const struct call *c);
uint64_t memory_limit(const struct call *c); /* of the table; 0: none */

/* ---- keys.c ---------------------------------------------------------------------------------- */

/* Converts to Unix milliseconds, which may be negative; `how` has TIME_SECONDS and TIME_RELATIVE.
 * Refuses a result beyond 64 bits, and unless may_be_past is set, an argument below 1. */
int arg_deadline(struct call *c, uint32_t i, uint32_t how, int may_be_past, int64_t *ret_ms);
/* Reads NX, XX, GT and LT from the arguments from 3 up to `end`. */
int conditions_parse(struct call *c, uint32_t end, uint32_t *ret);
/* Whether they allow a deadline to replace another one, which may be 0. */
int conditions_hold(uint32_t wanted, uint64_t old_ms, int64_t at_ms);
/* A deadline that has not passed, in the form that the variant of the command asks for. */
void reply_deadline(struct call *c, uint64_t at_ms);

/* ---- lists.c --------------------------------------------------------------------------------- */

#define IS_IRREGULAR 2 /* the field of the head behind the bounds, LOW and HIGH */

/* Whether the head allows an element at this position. */
static inline int list_has_place(const struct collection *k, uint64_t position)
{
    return position >= k->fields[LOW] && position <= k->fields[HIGH] &&
           (k->fields[IS_IRREGULAR] || (position - k->fields[LOW]) % LIST_GAP == 0);
}

static inline void list_make_place(struct collection *k, uint64_t position)
{
    k->fields[LOW] = position < k->fields[LOW] ? position : k->fields[LOW];
    k->fields[HIGH] = position > k->fields[HIGH] ? position : k->fields[HIGH];
    k->fields[IS_IRREGULAR] = 1;
}

void list_push_all(struct collection *k, enum end end, const struct kvs_slice *elements,
                   uint64_t count);

/* ---- scan.c ---------------------------------------------------------------------------------- */

void scans_free(struct database *db);

/* ---- blocking.c ------------------------------------------------------------------------------ */

/* The arguments of a command that takes from the first of several keys that has members. */
struct pop {
    const struct kvs_slice *keys;
    uint32_t key_count;
    uint32_t is_from_end; /* RIGHT or MAX */
    int64_t count;
    uint64_t timeout_ms;    /* 0: none */
    struct kvs_slice group; /* of XREADGROUP; otherwise ptr is NULL */
};

int arg_timeout(struct call *c, uint32_t i, uint64_t *ret_ms);
/* Read the arguments of BLPOP and the like, and of LMPOP and the like. */
int pop_parse(struct call *c, uint32_t is_from_end, struct pop *ret);
int multiple_pop_parse(struct call *c, const char *first, const char *last, struct pop *ret);
/* Opens the first of the keys that has members for it and returns it, and lowers pop->count to
 * their number. Otherwise ptr is NULL, and the command has been refused, answered or blocked. */
struct kvs_slice pop_find(struct call *c, struct pop *pop, enum type type, struct collection *ret);
/* Blocks a command until one of these keys may have something for it; then `argv` is executed.
 * Where commands cannot block, replies that there is nothing. */
void block_on(struct call *c, const struct pop *pop, enum type type, const struct kvs_slice *argv);
void blocked_wait(struct request *r); /* FRAME_WAIT */
void blocked_notice(struct database *db, const struct kvs_txn_change *change);
/* Before and after the commands of a request. */
void blocked_resume(struct request *r);
void blocked_serve(struct request *r);
/* Checks the watches of the context and of this frame. If a key has changed, replies to EXEC. */
int watches_hold(struct request *r);
void watches_end(struct request *r);

/* ---- zsets.c --------------------------------------------------------------------------------- */

struct scored {
    struct kvs_slice member;
    double score;
};

int zset_score(struct collection *k, struct kvs_slice member, double *ret);
double score_of(struct kvs_slice value);                       /* of a NAMED entry */
struct scored scored_of(struct kvs_slice name);                /* of an ORDERED entry */
struct kvs_slice scored_name(struct call *c, struct scored m); /* the reverse, in the arena */
uint64_t score_bits(double score);
uint64_t score_ordinal(double score); /* it sorts as the score does */
void zset_fill(struct collection *k, const struct scored *all, uint64_t count); /* a new one */
void zset_remove(struct collection *k, struct kvs_slice name); /* of its ORDERED entry */
/* Replies with a member and its score: as a pair in RESP3, otherwise as two elements. */
void reply_scored(struct out *o, struct scored m);

static inline uint64_t elements_per_pair(const struct out *o)
{
    return o->protocol == 2 ? 2 : 1;
}

/* ---- channels.c ------------------------------------------------------------------------------ */

/* Surround the commands of a FRAME_SUBSCRIBER. The first returns 0 if they must not be executed. */
int subscriber_begin(struct request *r);
void subscriber_end(struct request *r, size_t taken);
/* A stand-in for PUBLISH, for the frames that have no commands. */
static inline struct call call_of_frame(struct request *r)
{
    return (struct call){.request = r,
                         .txn = r->txn,
                         .out = &r->out,
                         .command = &COMMANDS[CMD_publish],
                         .place = CALL_IN_UNIT};
}

/* ---- messages.c ------------------------------------------------------------------------------ */

/* With so much work for its messages, a request takes no further unit. */
#define DELIVERY_STEPS_MAX 32768u

static inline int call_is_kept_from(const struct call *c, struct kvs_slice channel)
{
    const char *restrictions = c->request->restrictions;

    return channel_is_foreign(c->txn, caller_tables(c->txn), channel) ||
           (restrictions != NULL && !restrictions_allow_channel(restrictions, channel, 0));
}

/* On the leader of the channels. Both return the number of receivers. */
uint64_t receivers_count(struct call *c, int is_shard, struct kvs_slice channel);
uint64_t message_publish(struct call *c, int is_shard, struct kvs_slice channel,
                         struct kvs_slice message);

/* ---- intents.c ------------------------------------------------------------------------------- */

/* The current unit publishes. Both may make it need a clearance. */
void clearance_need(struct request *r);
uint64_t clearance_receivers(struct call *c, int is_shard, struct kvs_slice name);
int intent_open(struct request *r, struct kvs_slice channels); /* FRAME_INTENT */
void intent_close(struct request *r);
void intent_renew(struct request *r); /* FRAME_RENEWAL */
void intent_doubt(struct request *r); /* FRAME_DOUBT */
void intents_upkeep(struct database *db);
void intents_free(struct database *db);

#endif
