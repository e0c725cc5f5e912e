/* SPDX-License-Identifier: MIT
 *
 * The commands. A row has the name, the arity (the number of words; negative: at least so many),
 * flags, and the position of the first key, of the last one (negative: from the end), and the step
 * between them. Commands whose keys depend on other arguments have 0 there. */
#ifndef REDIS_COMMANDS_H
#define REDIS_COMMANDS_H

#include "resp.h"

#define REDIS_VERSION        "7.0.0" /* the version that kvs claims to be */
#define REDIS_VERSION_NUMBER 0x070000

#define READS      0u
#define FREES      1u           /* it writes, and is allowed when the memory is full */
#define ADDS       (FREES | 2u) /* it writes, and is refused then */
#define BLOCKS     4u
#define NO_SCRIPT  8u
#define NO_MULTI   (NO_SCRIPT | 16u)
#define CHANNELS   32u                 /* outside of a unit, it goes to the table of the channels */
#define AFTER_UNIT (NO_SCRIPT | 512u)  /* in MULTI, it is executed after the commit */
#define SUBSCRIBES (AFTER_UNIT | 64u)  /* it needs a FRAME_SUBSCRIBER */
#define LOCAL      (AFTER_UNIT | 128u) /* the transport answers it */
#define ANYONE     (LOCAL | 256u)      /* even without a token */

/* clang-format off */
#define KEY_COMMANDS(X) \
    X(copy, -3, ADDS, 1, 2, 1)         X(dbsize, 1, READS, 0, 0, 0) \
    X(del, -2, FREES, 1, -1, 1)        X(exists, -2, READS, 1, -1, 1) \
    X(expire, -3, FREES, 1, 1, 1)      X(expireat, -3, FREES, 1, 1, 1) \
    X(expiretime, 2, READS, 1, 1, 1)   X(flushdb, -1, FREES, 0, 0, 0) \
    X(keys, 2, READS, 0, 0, 0)         X(object, -2, READS, 2, 2, 1) \
    X(persist, 2, FREES, 1, 1, 1)      X(pexpire, -3, FREES, 1, 1, 1) \
    X(pexpireat, -3, FREES, 1, 1, 1)   X(pexpiretime, 2, READS, 1, 1, 1) \
    X(pttl, 2, READS, 1, 1, 1)         X(randomkey, 1, READS, 0, 0, 0) \
    X(rename, 3, FREES, 1, 2, 1)       X(renamenx, 3, FREES, 1, 2, 1) \
    X(scan, -2, READS, 0, 0, 0)        X(touch, -2, READS, 1, -1, 1) \
    X(ttl, 2, READS, 1, 1, 1)          X(type, 2, READS, 1, 1, 1) \
    X(unlink, -2, FREES, 1, -1, 1)     X(memory, -2, READS, 2, 2, 1)

#define STRING_COMMANDS(X) \
    X(append, 3, ADDS, 1, 1, 1)        X(decr, 2, ADDS, 1, 1, 1) \
    X(decrby, 3, ADDS, 1, 1, 1)        X(get, 2, READS, 1, 1, 1) \
    X(getdel, 2, FREES, 1, 1, 1)       X(getex, -2, FREES, 1, 1, 1) \
    X(getrange, 4, READS, 1, 1, 1)     X(getset, 3, ADDS, 1, 1, 1) \
    X(incr, 2, ADDS, 1, 1, 1)          X(incrby, 3, ADDS, 1, 1, 1) \
    X(incrbyfloat, 3, ADDS, 1, 1, 1)   X(lcs, -3, READS, 1, 2, 1) \
    X(mget, -2, READS, 1, -1, 1)       X(mset, -3, ADDS, 1, -1, 2) \
    X(msetnx, -3, ADDS, 1, -1, 2)      X(psetex, 4, ADDS, 1, 1, 1) \
    X(set, -3, ADDS, 1, 1, 1)          X(setex, 4, ADDS, 1, 1, 1) \
    X(setnx, 3, ADDS, 1, 1, 1)         X(setrange, 4, ADDS, 1, 1, 1) \
    X(strlen, 2, READS, 1, 1, 1)       X(substr, 4, READS, 1, 1, 1) \
    X(bitcount, -2, READS, 1, 1, 1)    X(bitfield, -2, ADDS, 1, 1, 1) \
    X(bitfield_ro, -2, READS, 1, 1, 1) X(bitop, -4, ADDS, 2, -1, 1) \
    X(bitpos, -3, READS, 1, 1, 1)      X(getbit, 3, READS, 1, 1, 1) \
    X(setbit, 4, ADDS, 1, 1, 1)        X(delifeq, 3, FREES, 1, 1, 1) \
    X(msetex, -4, ADDS, 0, 0, 0)

#define HASH_COMMANDS(X) \
    X(hdel, -3, FREES, 1, 1, 1)        X(hexists, 3, READS, 1, 1, 1) \
    X(hget, 3, READS, 1, 1, 1)         X(hgetall, 2, READS, 1, 1, 1) \
    X(hincrby, 4, ADDS, 1, 1, 1)       X(hincrbyfloat, 4, ADDS, 1, 1, 1) \
    X(hkeys, 2, READS, 1, 1, 1)        X(hlen, 2, READS, 1, 1, 1) \
    X(hmget, -3, READS, 1, 1, 1)       X(hmset, -4, ADDS, 1, 1, 1) \
    X(hrandfield, -2, READS, 1, 1, 1)  X(hscan, -3, READS, 1, 1, 1) \
    X(hset, -4, ADDS, 1, 1, 1)         X(hsetnx, 4, ADDS, 1, 1, 1) \
    X(hstrlen, 3, READS, 1, 1, 1)      X(hvals, 2, READS, 1, 1, 1) \
    X(hgetdel, -5, FREES, 1, 1, 1)

#define SET_COMMANDS(X) \
    X(sadd, -3, ADDS, 1, 1, 1)         X(scard, 2, READS, 1, 1, 1) \
    X(sdiff, -2, READS, 1, -1, 1)      X(sdiffstore, -3, ADDS, 1, -1, 1) \
    X(sinter, -2, READS, 1, -1, 1)     X(sintercard, -3, READS, 0, 0, 0) \
    X(sinterstore, -3, ADDS, 1, -1, 1) X(sismember, 3, READS, 1, 1, 1) \
    X(smembers, 2, READS, 1, 1, 1)     X(smismember, -3, READS, 1, 1, 1) \
    X(smove, 4, FREES, 1, 2, 1)        X(spop, -2, FREES, 1, 1, 1) \
    X(srandmember, -2, READS, 1, 1, 1) X(srem, -3, FREES, 1, 1, 1) \
    X(sscan, -3, READS, 1, 1, 1)       X(sunion, -2, READS, 1, -1, 1) \
    X(sunionstore, -3, ADDS, 1, -1, 1)

#define LIST_COMMANDS(X) \
    X(blmove, 6, FREES | BLOCKS, 1, 2, 1)  X(blmpop, -5, FREES | BLOCKS, 0, 0, 0) \
    X(blpop, -3, FREES | BLOCKS, 1, -2, 1) X(brpop, -3, FREES | BLOCKS, 1, -2, 1) \
    X(brpoplpush, 4, FREES | BLOCKS, 1, 2, 1) \
    X(lindex, 3, READS, 1, 1, 1)       X(linsert, 5, ADDS, 1, 1, 1) \
    X(llen, 2, READS, 1, 1, 1)         X(lmove, 5, FREES, 1, 2, 1) \
    X(lmpop, -4, FREES, 0, 0, 0)       X(lpop, -2, FREES, 1, 1, 1) \
    X(lpos, -3, READS, 1, 1, 1)        X(lpush, -3, ADDS, 1, 1, 1) \
    X(lpushx, -3, ADDS, 1, 1, 1)       X(lrange, 4, READS, 1, 1, 1) \
    X(lrem, 4, FREES, 1, 1, 1)         X(lset, 4, ADDS, 1, 1, 1) \
    X(ltrim, 4, FREES, 1, 1, 1)        X(rpop, -2, FREES, 1, 1, 1) \
    X(rpoplpush, 3, FREES, 1, 2, 1)    X(rpush, -3, ADDS, 1, 1, 1) \
    X(rpushx, -3, ADDS, 1, 1, 1)

#define SORTED_SET_COMMANDS(X) \
    X(bzmpop, -5, FREES | BLOCKS, 0, 0, 0)    X(bzpopmax, -3, FREES | BLOCKS, 1, -2, 1) \
    X(bzpopmin, -3, FREES | BLOCKS, 1, -2, 1) X(zadd, -4, ADDS, 1, 1, 1) \
    X(zcard, 2, READS, 1, 1, 1)             X(zcount, 4, READS, 1, 1, 1) \
    X(zdiff, -3, READS, 0, 0, 0)            X(zdiffstore, -4, ADDS, 1, 1, 1) \
    X(zincrby, 4, ADDS, 1, 1, 1)            X(zinter, -3, READS, 0, 0, 0) \
    X(zintercard, -3, READS, 0, 0, 0)       X(zinterstore, -4, ADDS, 1, 1, 1) \
    X(zlexcount, 4, READS, 1, 1, 1)         X(zmpop, -4, FREES, 0, 0, 0) \
    X(zmscore, -3, READS, 1, 1, 1)          X(zpopmax, -2, FREES, 1, 1, 1) \
    X(zpopmin, -2, FREES, 1, 1, 1)          X(zrandmember, -2, READS, 1, 1, 1) \
    X(zrange, -4, READS, 1, 1, 1)           X(zrangebylex, -4, READS, 1, 1, 1) \
    X(zrangebyscore, -4, READS, 1, 1, 1)    X(zrangestore, -5, ADDS, 1, 2, 1) \
    X(zrank, -3, READS, 1, 1, 1)            X(zrem, -3, FREES, 1, 1, 1) \
    X(zremrangebylex, 4, FREES, 1, 1, 1)    X(zremrangebyrank, 4, FREES, 1, 1, 1) \
    X(zremrangebyscore, 4, FREES, 1, 1, 1)  X(zrevrange, -4, READS, 1, 1, 1) \
    X(zrevrangebylex, -4, READS, 1, 1, 1)   X(zrevrangebyscore, -4, READS, 1, 1, 1) \
    X(zrevrank, -3, READS, 1, 1, 1)         X(zscan, -3, READS, 1, 1, 1) \
    X(zscore, 3, READS, 1, 1, 1)            X(zunion, -3, READS, 0, 0, 0) \
    X(zunionstore, -4, ADDS, 1, 1, 1)

#define STREAM_COMMANDS(X) \
    X(xadd, -5, ADDS, 1, 1, 1)             X(xdel, -3, FREES, 1, 1, 1) \
    X(xinfo, -2, READS, 2, 2, 1)           X(xlen, 2, READS, 1, 1, 1) \
    X(xrange, -4, READS, 1, 1, 1)          X(xread, -4, READS | BLOCKS, 0, 0, 0) \
    X(xrevrange, -4, READS, 1, 1, 1)       X(xsetid, -3, ADDS, 1, 1, 1) \
    X(xtrim, -4, FREES, 1, 1, 1)

#define CHANNEL_COMMANDS(X) \
    X(psubscribe, -2, SUBSCRIBES, 0, 0, 0)     X(publish, 3, FREES | CHANNELS, 0, 0, 0) \
    X(pubsub, -2, CHANNELS | AFTER_UNIT, 0, 0, 0) X(punsubscribe, -1, SUBSCRIBES, 0, 0, 0) \
    X(spublish, 3, FREES | CHANNELS, 1, 1, 1)  X(ssubscribe, -2, SUBSCRIBES, 1, -1, 1) \
    X(subscribe, -2, SUBSCRIBES, 0, 0, 0)      X(sunsubscribe, -1, SUBSCRIBES, 1, -1, 1) \
    X(unsubscribe, -1, SUBSCRIBES, 0, 0, 0)

#define SERVER_COMMANDS(X) \
    X(eval, -3, FREES | NO_SCRIPT, 0, 0, 0)    X(eval_ro, -3, NO_SCRIPT, 0, 0, 0) \
    X(evalsha, -3, FREES | NO_SCRIPT, 0, 0, 0) X(evalsha_ro, -3, NO_SCRIPT, 0, 0, 0) \
    X(script, -2, FREES | NO_SCRIPT, 0, 0, 0)  X(config, -2, FREES | NO_SCRIPT, 0, 0, 0) \
    X(echo, 2, READS, 0, 0, 0)                 X(info, -1, READS, 0, 0, 0) \
    X(ping, -1, READS, 0, 0, 0)                X(time, 1, READS, 0, 0, 0) \
    X(unwatch, 1, NO_SCRIPT, 0, 0, 0)          X(wait, 3, READS, 0, 0, 0) \
    X(watch, -2, NO_MULTI, 1, -1, 1)

/* Those that procedure-redis executes. */
#define PROCEDURE_COMMANDS(X) \
    KEY_COMMANDS(X) STRING_COMMANDS(X) HASH_COMMANDS(X) SET_COMMANDS(X) LIST_COMMANDS(X) \
    SORTED_SET_COMMANDS(X) STREAM_COMMANDS(X) CHANNEL_COMMANDS(X) SERVER_COMMANDS(X)

#define CONNECTION_COMMANDS(X) \
    X(auth, -2, ANYONE, 0, 0, 0)               X(client, -2, LOCAL, 0, 0, 0) \
    X(cluster, -2, LOCAL, 0, 0, 0)             X(command, -1, LOCAL, 0, 0, 0) \
    X(discard, 1, LOCAL, 0, 0, 0)              X(exec, 1, LOCAL, 0, 0, 0) \
    X(flushall, -1, LOCAL | NO_MULTI, 0, 0, 0) X(function, -2, LOCAL, 0, 0, 0) \
    X(hello, -1, ANYONE | NO_MULTI, 0, 0, 0)   X(multi, 1, LOCAL | NO_MULTI, 0, 0, 0) \
    X(quit, -1, ANYONE, 0, 0, 0)               X(readonly, 1, LOCAL, 0, 0, 0) \
    X(readwrite, 1, LOCAL, 0, 0, 0)            X(reset, 1, ANYONE, 0, 0, 0) \
    X(role, 1, LOCAL, 0, 0, 0)                 X(select, 2, LOCAL | NO_MULTI, 0, 0, 0)
/* clang-format on */

#define COMMAND_ID(name, ...) CMD_##name,
enum command_id { PROCEDURE_COMMANDS(COMMAND_ID) CONNECTION_COMMANDS(COMMAND_ID) COMMAND_COUNT };
#undef COMMAND_ID

struct command {
    const char *name;
    enum command_id id;
    int32_t arity;
    uint32_t flags;
    int32_t first_key, last_key, key_step;
};

extern const struct command COMMANDS[COMMAND_COUNT];

/* Finds commands by name: a hash table of their ids + 1. */
#define COMMAND_SLOTS 1024u
struct command_index {
    uint8_t slots[COMMAND_SLOTS];
};

void command_index_init(struct command_index *index);
const struct command *command_find(const struct command_index *index, struct kvs_slice name);

static inline int command_is(const struct command *c, uint32_t flags)
{
    return (c->flags & flags) == flags;
}

static inline int command_takes(const struct command *c, uint32_t argc)
{
    return c->arity < 0 ? argc >= (uint32_t)-c->arity : argc == (uint32_t)c->arity;
}

void reply_wrong_arity(struct out *o, const char *name);
void reply_unknown_command(struct out *o, const struct kvs_slice *argv, uint32_t argc);
/* Returns a name for the log, such as "client|kill". */
#define SUBCOMMAND_SIZE 48u
struct kvs_slice reply_unknown_subcommand(struct out *o, const struct command *c,
                                          struct kvs_slice word, char name[SUBCOMMAND_SIZE]);

#endif
