/* SPDX-License-Identifier: MIT
 *
 * The table of Redis commands. A row has the name, the arity (the number of words; negative: at
 * least so many), flags and categories, and the position of the first key, of the last one
 * (negative: from the end), and the step between them. Commands whose keys depend on other
 * arguments have 0 there. The commands of procedure-redis also name their function, and a variant
 * if they share it with others; see its protocol/commands.h. */
#ifndef REDIS_COMMAND_TABLE_H
#define REDIS_COMMAND_TABLE_H

#define READS       0u
#define FREES       1u           /* it writes, and is allowed when the memory is full */
#define ADDS        (FREES | 2u) /* it writes, and is refused then */
#define BLOCKS      4u
#define NO_SCRIPT   8u
#define NO_MULTI    (NO_SCRIPT | 16u)
#define CHANNELS    32u                /* outside of a unit, it goes to the table of the channels */
#define AFTER_UNIT  (NO_SCRIPT | 512u) /* in MULTI, it is executed after the commit */
#define SUBSCRIBES  (AFTER_UNIT | 64u) /* it needs a FRAME_SUBSCRIBER */
#define LOCAL       (AFTER_UNIT | 128u) /* the transport answers it */
#define ANYONE      (LOCAL | 256u)      /* even without a token */
#define ASKS        4096u /* it may need the number of its database, or the answers of others */
#define AT_HOME     (ASKS | 8192u) /* outside of a unit, it goes to database 0 */
#define USES_DRAFT  1024u /* it sees the draft of its key, which need not be written first */
#define NO_TOUCH    2048u /* it leaves the idle time of its keys alone */
#define RUNS_SCRIPT 16384u
#define KEY_OPTIONS 32768u  /* options such as STORE name further keys */
#define COMMITS     65536u  /* outside of a unit, it is sent with acks=all */
#define JOINS       131072u /* it can go on with its repetitions in a pipeline; see struct series */
#define ANY_SLOTS   262144u /* outside of a unit, its keys may have different slots */
#define ALL_KEYS    524288u /* it concerns the whole database, so with slots no unit may have it */
#define FROM_PLUGIN (RUNS_SCRIPT | 1u << 20) /* it is part of a struct plugin_command */
/* A plugin may have a command of this name, which then hides it. Every new command needs this flag,
 * so that an upgrade breaks no plugin. */
#define YIELDS (1u << 21)

/* The categories for deny=, as in Redis. */
#define IN_DANGEROUS (1u << 22)
#define IN_ADMIN     (IN_DANGEROUS | 1u << 23)
#define IN_PUBSUB    (1u << 24)
#define IN_SCRIPTING (1u << 25)
#define UNDENIABLE   (1u << 26) /* deny= cannot name it */

/* clang-format off */
#define KEY_COMMANDS(X) \
    X(copy, -3, ADDS | ASKS, 1, 2, 1, cmd_copy, 0) \
    X(dbsize, 1, READS | ALL_KEYS, 0, 0, 0, cmd_dbsize, 0) \
    X(del, -2, FREES | ANY_SLOTS, 1, -1, 1, cmd_del, 0) \
    X(dump, 2, READS, 1, 1, 1, cmd_dump, 0)                               \
    X(exists, -2, READS | USES_DRAFT | NO_TOUCH | ANY_SLOTS, 1, -1, 1, cmd_exists, 0) \
    X(expire, -3, FREES | USES_DRAFT, 1, 1, 1, cmd_expire, TIME_SECONDS | TIME_RELATIVE) \
    X(expireat, -3, FREES | USES_DRAFT, 1, 1, 1, cmd_expire, TIME_SECONDS) \
    X(expiretime, 2, READS | USES_DRAFT | NO_TOUCH, 1, 1, 1, cmd_ttl, TIME_SECONDS) \
    X(flushdb, -1, FREES | ALL_KEYS | IN_DANGEROUS, 0, 0, 0, cmd_flushdb, 0) \
    X(keys, 2, READS | ALL_KEYS | IN_DANGEROUS, 0, 0, 0, cmd_keys, 0) \
    X(object, -2, READS | NO_TOUCH, 2, 2, 1, cmd_object, 0) \
    X(persist, 2, FREES | USES_DRAFT, 1, 1, 1, cmd_persist, 0) \
    X(pexpire, -3, FREES | USES_DRAFT, 1, 1, 1, cmd_expire, TIME_RELATIVE) \
    X(pexpireat, -3, FREES | USES_DRAFT, 1, 1, 1, cmd_expire, 0) \
    X(pexpiretime, 2, READS | USES_DRAFT | NO_TOUCH, 1, 1, 1, cmd_ttl, 0) \
    X(pttl, 2, READS | USES_DRAFT | NO_TOUCH, 1, 1, 1, cmd_ttl, TIME_RELATIVE) \
    X(randomkey, 1, READS | ALL_KEYS, 0, 0, 0, cmd_randomkey, 0) \
    X(rename, 3, FREES, 1, 2, 1, cmd_rename, 0) \
    X(renamenx, 3, FREES, 1, 2, 1, cmd_rename, ONLY_NEW) \
    X(restore, -4, ADDS | IN_DANGEROUS, 1, 1, 1, cmd_restore, 0)\
    X(scan, -2, READS | ALL_KEYS, 0, 0, 0, cmd_scan, 0) \
    X(sort, -2, ADDS | KEY_OPTIONS | IN_DANGEROUS, 1, 1, 1, cmd_sort, STORES) \
    X(sort_ro, -2, READS | KEY_OPTIONS | IN_DANGEROUS, 1, 1, 1, cmd_sort, 0) \
    X(touch, -2, READS | USES_DRAFT | ANY_SLOTS, 1, -1, 1, cmd_exists, 0) \
    X(ttl, 2, READS | USES_DRAFT | NO_TOUCH, 1, 1, 1, cmd_ttl, TIME_SECONDS | TIME_RELATIVE) \
    X(type, 2, READS | USES_DRAFT | NO_TOUCH, 1, 1, 1, cmd_type, 0) \
    X(unlink, -2, FREES | ANY_SLOTS, 1, -1, 1, cmd_del, 0) \
    X(memory, -2, READS | NO_TOUCH, 2, 2, 1, cmd_memory, 0)

#define STRING_COMMANDS(X) \
    X(append, 3, ADDS | USES_DRAFT, 1, 1, 1, cmd_append, 0) \
    X(decr, 2, ADDS, 1, 1, 1, cmd_incr, SUBTRACTS) \
    X(decrby, 3, ADDS, 1, 1, 1, cmd_decrby, 0) \
    X(get, 2, READS, 1, 1, 1, cmd_get, 0) \
    X(getdel, 2, FREES, 1, 1, 1, cmd_getdel, 0) \
    X(getex, -2, FREES, 1, 1, 1, cmd_getex, 0) \
    X(getrange, 4, READS | USES_DRAFT, 1, 1, 1, cmd_getrange, 0) \
    X(getset, 3, ADDS, 1, 1, 1, cmd_getset, 0) \
    X(incr, 2, ADDS, 1, 1, 1, cmd_incr, 0) \
    X(incrby, 3, ADDS, 1, 1, 1, cmd_incrby, 0) \
    X(incrbyfloat, 3, ADDS, 1, 1, 1, cmd_incrbyfloat, 0) \
    X(lcs, -3, READS, 1, 2, 1, cmd_lcs, 0) \
    X(mget, -2, READS | ANY_SLOTS, 1, -1, 1, cmd_mget, 0) \
    X(mset, -3, ADDS | ANY_SLOTS, 1, -1, 2, cmd_mset, 0) \
    X(msetnx, -3, ADDS, 1, -1, 2, cmd_mset, ONLY_NEW) \
    X(psetex, 4, ADDS, 1, 1, 1, cmd_setex, 0) \
    X(set, -3, ADDS | USES_DRAFT, 1, 1, 1, cmd_set, 0) \
    X(setex, 4, ADDS, 1, 1, 1, cmd_setex, TIME_SECONDS) \
    X(setnx, 3, ADDS | USES_DRAFT, 1, 1, 1, cmd_mset, ONLY_NEW) \
    X(setrange, 4, ADDS | USES_DRAFT, 1, 1, 1, cmd_setrange, 0) \
    X(strlen, 2, READS | USES_DRAFT, 1, 1, 1, cmd_strlen, 0) \
    X(substr, 4, READS, 1, 1, 1, cmd_getrange, 0) \
    X(bitcount, -2, READS | USES_DRAFT, 1, 1, 1, cmd_bitcount, 0) \
    X(bitfield, -2, ADDS | USES_DRAFT, 1, 1, 1, cmd_bitfield, 0) \
    X(bitfield_ro, -2, READS | USES_DRAFT, 1, 1, 1, cmd_bitfield, 0) \
    X(bitop, -4, ADDS, 2, -1, 1, cmd_bitop, 0) \
    X(bitpos, -3, READS | USES_DRAFT, 1, 1, 1, cmd_bitpos, 0) \
    X(getbit, 3, READS | USES_DRAFT, 1, 1, 1, cmd_getbit, 0) \
    X(setbit, 4, ADDS | USES_DRAFT, 1, 1, 1, cmd_setbit, 0) \
    X(pfadd, -2, ADDS | USES_DRAFT, 1, 1, 1, cmd_pfadd, 0) \
    X(pfcount, -2, READS | USES_DRAFT, 1, -1, 1, cmd_pfcount, 0) \
    X(pfmerge, -2, ADDS, 1, -1, 1, cmd_pfmerge, 0) \
    X(delex, -2, FREES | YIELDS, 1, 1, 1, cmd_delex, 0) \
    X(digest, 2, READS | YIELDS, 1, 1, 1, cmd_digest, 0) \
    X(delifeq, 3, FREES, 1, 1, 1, cmd_delifeq, 0) \
    X(msetex, -4, ADDS, 0, 0, 0, cmd_msetex, 0)

#define HASH_COMMANDS(X) \
    X(hdel, -3, FREES, 1, 1, 1, cmd_remove_members, OF_HASH) \
    X(hexists, 3, READS, 1, 1, 1, cmd_hexists, 0) \
    X(hget, 3, READS, 1, 1, 1, cmd_hget, 0) \
    X(hgetall, 2, READS, 1, 1, 1, cmd_hgetall, 0) \
    X(hincrby, 4, ADDS, 1, 1, 1, cmd_hincrby, 0) \
    X(hincrbyfloat, 4, ADDS, 1, 1, 1, cmd_hincrbyfloat, 0) \
    X(hkeys, 2, READS, 1, 1, 1, cmd_hgetall, NO_VALUES) \
    X(hlen, 2, READS, 1, 1, 1, cmd_hlen, 0) \
    X(hmget, -3, READS, 1, 1, 1, cmd_hmget, 0) \
    X(hmset, -4, ADDS | JOINS, 1, 1, 1, cmd_hset, SAYS_OK) \
    X(hrandfield, -2, READS, 1, 1, 1, cmd_random_members, OF_HASH) \
    X(hscan, -3, READS, 1, 1, 1, cmd_scan_members, OF_HASH) \
    X(hset, -4, ADDS | JOINS, 1, 1, 1, cmd_hset, 0) \
    X(hsetnx, 4, ADDS | JOINS, 1, 1, 1, cmd_hset, ONLY_NEW) \
    X(hsetrange, 5, ADDS | YIELDS, 1, 1, 1, cmd_hsetrange, 0) \
    X(hstrlen, 3, READS, 1, 1, 1, cmd_hstrlen, 0) \
    X(hvals, 2, READS, 1, 1, 1, cmd_hgetall, NO_NAMES) \
    X(hgetdel, -5, FREES, 1, 1, 1, cmd_hgetdel, 0) \
    X(hexpire, -6, ADDS, 1, 1, 1, cmd_hexpire, TIME_SECONDS | TIME_RELATIVE) \
    X(hexpireat, -6, ADDS, 1, 1, 1, cmd_hexpire, TIME_SECONDS) \
    X(hexpiretime, -5, READS, 1, 1, 1, cmd_httl, TIME_SECONDS) \
    X(hgetex, -5, ADDS, 1, 1, 1, cmd_hgetex, 0) \
    X(hpersist, -5, FREES, 1, 1, 1, cmd_hpersist, 0) \
    X(hpexpire, -6, ADDS, 1, 1, 1, cmd_hexpire, TIME_RELATIVE) \
    X(hpexpireat, -6, ADDS, 1, 1, 1, cmd_hexpire, 0) \
    X(hpexpiretime, -5, READS, 1, 1, 1, cmd_httl, 0) \
    X(hpttl, -5, READS, 1, 1, 1, cmd_httl, TIME_RELATIVE) \
    X(hsetex, -6, ADDS, 1, 1, 1, cmd_hsetex, 0) \
    X(httl, -5, READS, 1, 1, 1, cmd_httl, TIME_SECONDS | TIME_RELATIVE)

#define SET_COMMANDS(X) \
    X(sadd, -3, ADDS | JOINS, 1, 1, 1, cmd_sadd, 0) \
    X(scard, 2, READS, 1, 1, 1, cmd_scard, 0) \
    X(sdiff, -2, READS, 1, -1, 1, cmd_algebra, OF_SET | SUBTRACTS) \
    X(sdiffstore, -3, ADDS, 1, -1, 1, cmd_algebra, OF_SET | SUBTRACTS | STORES) \
    X(sinter, -2, READS, 1, -1, 1, cmd_algebra, OF_SET | INTERSECTS) \
    X(sintercard, -3, READS, 0, 0, 0, cmd_algebra, OF_SET | INTERSECTS | ONLY_COUNTS) \
    X(sinterstore, -3, ADDS, 1, -1, 1, cmd_algebra, OF_SET | INTERSECTS | STORES) \
    X(sismember, 3, READS, 1, 1, 1, cmd_sismember, 0) \
    X(smembers, 2, READS, 1, 1, 1, cmd_smembers, 0) \
    X(smismember, -3, READS, 1, 1, 1, cmd_sismember, SEVERAL) \
    X(smove, 4, FREES, 1, 2, 1, cmd_smove, 0) \
    X(spop, -2, FREES, 1, 1, 1, cmd_spop, 0) \
    X(srandmember, -2, READS, 1, 1, 1, cmd_random_members, OF_SET) \
    X(srem, -3, FREES, 1, 1, 1, cmd_remove_members, OF_SET) \
    X(sscan, -3, READS, 1, 1, 1, cmd_scan_members, OF_SET) \
    X(sunion, -2, READS, 1, -1, 1, cmd_algebra, OF_SET) \
    X(sunionstore, -3, ADDS, 1, -1, 1, cmd_algebra, OF_SET | STORES)

#define LIST_COMMANDS(X) \
    X(blmove, 6, FREES | BLOCKS, 1, 2, 1, cmd_lmove, 0) \
    X(blmpop, -5, FREES | BLOCKS, 0, 0, 0, cmd_pop_any, SEVERAL) \
    X(blpop, -3, FREES | BLOCKS, 1, -2, 1, cmd_pop_any, 0) \
    X(brpop, -3, FREES | BLOCKS, 1, -2, 1, cmd_pop_any, FROM_END) \
    X(brpoplpush, 4, FREES | BLOCKS, 1, 2, 1, cmd_rpoplpush, 0) \
    X(lindex, 3, READS, 1, 1, 1, cmd_lindex, 0) \
    X(linsert, 5, ADDS, 1, 1, 1, cmd_linsert, 0) \
    X(llen, 2, READS, 1, 1, 1, cmd_llen, 0) \
    X(lmove, 5, FREES, 1, 2, 1, cmd_lmove, 0) \
    X(lmpop, -4, FREES, 0, 0, 0, cmd_pop_any, SEVERAL) \
    X(lpop, -2, FREES, 1, 1, 1, cmd_pop, 0) \
    X(lpos, -3, READS, 1, 1, 1, cmd_lpos, 0) \
    X(lpush, -3, ADDS | JOINS, 1, 1, 1, cmd_push, 0) \
    X(lpushx, -3, ADDS, 1, 1, 1, cmd_push, ONLY_EXISTING) \
    X(lrange, 4, READS, 1, 1, 1, cmd_lrange, 0) \
    X(lrem, 4, FREES, 1, 1, 1, cmd_lrem, 0) \
    X(lset, 4, ADDS, 1, 1, 1, cmd_lset, 0) \
    X(ltrim, 4, FREES, 1, 1, 1, cmd_ltrim, 0) \
    X(rpop, -2, FREES, 1, 1, 1, cmd_pop, FROM_END) \
    X(rpoplpush, 3, FREES, 1, 2, 1, cmd_rpoplpush, 0) \
    X(rpush, -3, ADDS | JOINS, 1, 1, 1, cmd_push, FROM_END) \
    X(rpushx, -3, ADDS, 1, 1, 1, cmd_push, FROM_END | ONLY_EXISTING)

#define SORTED_SET_COMMANDS(X) \
    X(bzmpop, -5, FREES | BLOCKS, 0, 0, 0, cmd_zpop_any, SEVERAL) \
    X(bzpopmax, -3, FREES | BLOCKS, 1, -2, 1, cmd_zpop_any, FROM_END) \
    X(bzpopmin, -3, FREES | BLOCKS, 1, -2, 1, cmd_zpop_any, 0) \
    X(zadd, -4, ADDS | JOINS, 1, 1, 1, cmd_zadd, 0) \
    X(zcard, 2, READS, 1, 1, 1, cmd_zcard, 0) \
    X(zcount, 4, READS, 1, 1, 1, cmd_zcount, OVER_SCORES) \
    X(zdiff, -3, READS, 0, 0, 0, cmd_algebra, OF_ZSET | SUBTRACTS) \
    X(zdiffstore, -4, ADDS, 1, 1, 1, cmd_algebra, OF_ZSET | SUBTRACTS | STORES) \
    X(zincrby, 4, ADDS | JOINS, 1, 1, 1, cmd_zadd, ONE_INCREMENT) \
    X(zinter, -3, READS, 0, 0, 0, cmd_algebra, OF_ZSET | INTERSECTS) \
    X(zintercard, -3, READS, 0, 0, 0, cmd_algebra, OF_ZSET | INTERSECTS | ONLY_COUNTS) \
    X(zinterstore, -4, ADDS, 1, 1, 1, cmd_algebra, OF_ZSET | INTERSECTS | STORES) \
    X(zlexcount, 4, READS, 1, 1, 1, cmd_zcount, OVER_NAMES) \
    X(zmpop, -4, FREES, 0, 0, 0, cmd_zpop_any, SEVERAL) \
    X(zmscore, -3, READS, 1, 1, 1, cmd_zscore, SEVERAL) \
    X(zpopmax, -2, FREES, 1, 1, 1, cmd_zpop, FROM_END) \
    X(zpopmin, -2, FREES, 1, 1, 1, cmd_zpop, 0) \
    X(zrandmember, -2, READS, 1, 1, 1, cmd_random_members, OF_ZSET) \
    X(zrange, -4, READS, 1, 1, 1, cmd_zrange, 0) \
    X(zrangebylex, -4, READS, 1, 1, 1, cmd_zrange, OVER_NAMES) \
    X(zrangebyscore, -4, READS, 1, 1, 1, cmd_zrange, OVER_SCORES) \
    X(zrangestore, -5, ADDS, 1, 2, 1, cmd_zrangestore, 0) \
    X(zrank, -3, READS, 1, 1, 1, cmd_zrank, 0) \
    X(zrem, -3, FREES, 1, 1, 1, cmd_zrem, 0) \
    X(zremrangebylex, 4, FREES, 1, 1, 1, cmd_zcount, OVER_NAMES | REMOVES) \
    X(zremrangebyrank, 4, FREES, 1, 1, 1, cmd_zcount, OVER_RANKS | REMOVES) \
    X(zremrangebyscore, 4, FREES, 1, 1, 1, cmd_zcount, OVER_SCORES | REMOVES) \
    X(zrevrange, -4, READS, 1, 1, 1, cmd_zrange, OVER_RANKS | FROM_END) \
    X(zrevrangebylex, -4, READS, 1, 1, 1, cmd_zrange, OVER_NAMES | FROM_END) \
    X(zrevrangebyscore, -4, READS, 1, 1, 1, cmd_zrange, OVER_SCORES | FROM_END) \
    X(zrevrank, -3, READS, 1, 1, 1, cmd_zrank, FROM_END) \
    X(zscan, -3, READS, 1, 1, 1, cmd_scan_members, OF_ZSET) \
    X(zscore, 3, READS, 1, 1, 1, cmd_zscore, 0) \
    X(zunion, -3, READS, 0, 0, 0, cmd_algebra, OF_ZSET) \
    X(zunionstore, -4, ADDS, 1, 1, 1, cmd_algebra, OF_ZSET | STORES)

#define GEO_COMMANDS(X) \
    X(geoadd, -5, ADDS, 1, 1, 1, cmd_geoadd, 0) \
    X(geodist, -4, READS, 1, 1, 1, cmd_geodist, 0) \
    X(geohash, -2, READS, 1, 1, 1, cmd_geohash, 0) \
    X(geopos, -2, READS, 1, 1, 1, cmd_geopos, 0) \
    X(georadius, -6, ADDS | KEY_OPTIONS, 1, 1, 1, cmd_georadius, STORES) \
    X(georadius_ro, -6, READS, 1, 1, 1, cmd_georadius, 0) \
    X(georadiusbymember, -5, ADDS | KEY_OPTIONS, 1, 1, 1, cmd_georadius, AT_MEMBER | STORES) \
    X(georadiusbymember_ro, -5, READS, 1, 1, 1, cmd_georadius, AT_MEMBER) \
    X(geosearch, -7, READS, 1, 1, 1, cmd_geosearch, 0) \
    X(geosearchstore, -8, ADDS, 1, 2, 1, cmd_geosearch, STORES)

#define STREAM_COMMANDS(X) \
    X(xack, -4, FREES | JOINS, 1, 1, 1, cmd_xack, 0) \
    X(xackdel, -6, FREES | YIELDS, 1, 1, 1, cmd_xdelex, 0) \
    X(xadd, -5, ADDS, 1, 1, 1, cmd_xadd, 0) \
    X(xautoclaim, -6, FREES, 1, 1, 1, cmd_xautoclaim, 0) \
    X(xclaim, -6, FREES, 1, 1, 1, cmd_xclaim, 0) \
    X(xdel, -3, FREES, 1, 1, 1, cmd_xdel, 0) \
    X(xdelex, -5, FREES | YIELDS, 1, 1, 1, cmd_xdelex, 0) \
    X(xgroup, -2, ADDS, 2, 2, 1, cmd_xgroup, 0) \
    X(xinfo, -2, READS, 2, 2, 1, cmd_xinfo, 0) \
    X(xlen, 2, READS, 1, 1, 1, cmd_xlen, 0) \
    X(xpending, -3, READS, 1, 1, 1, cmd_xpending, 0) \
    X(xrange, -4, READS, 1, 1, 1, cmd_xrange, 0) \
    X(xread, -4, READS | BLOCKS, 0, 0, 0, cmd_xread, 0) \
    X(xreadgroup, -7, FREES | BLOCKS, 0, 0, 0, cmd_xreadgroup, 0) \
    X(xrevrange, -4, READS, 1, 1, 1, cmd_xrange, FROM_END) \
    X(xsetid, -3, ADDS, 1, 1, 1, cmd_xsetid, 0) \
    X(xtrim, -4, FREES, 1, 1, 1, cmd_xtrim, 0)

#define CHANNEL_COMMANDS(X) \
    X(psubscribe, -2, SUBSCRIBES | IN_PUBSUB, 0, 0, 0, cmd_subscribe, OF_PATTERNS) \
    X(publish, 3, FREES | CHANNELS | IN_PUBSUB, 0, 0, 0, cmd_publish, 0) \
    X(pubsub, -2, CHANNELS | AFTER_UNIT | IN_PUBSUB, 0, 0, 0, cmd_pubsub, 0) \
    X(punsubscribe, -1, SUBSCRIBES | IN_PUBSUB, 0, 0, 0, cmd_unsubscribe, OF_PATTERNS) \
    X(spublish, 3, FREES | CHANNELS | NO_TOUCH | IN_PUBSUB, 1, 1, 1, cmd_publish, OF_SHARDS) \
    X(ssubscribe, -2, SUBSCRIBES | NO_TOUCH | IN_PUBSUB, 1, -1, 1, cmd_subscribe, OF_SHARDS) \
    X(subscribe, -2, SUBSCRIBES | IN_PUBSUB, 0, 0, 0, cmd_subscribe, 0) \
    X(sunsubscribe, -1, SUBSCRIBES | NO_TOUCH | IN_PUBSUB, 1, -1, 1, cmd_unsubscribe, OF_SHARDS) \
    X(unsubscribe, -1, SUBSCRIBES | IN_PUBSUB, 0, 0, 0, cmd_unsubscribe, 0)

#define SERVER_COMMANDS(X) \
    X(eval, -3, FREES | NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_eval, 0) \
    X(eval_ro, -3, NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_eval, 0) \
    X(evalsha, -3, FREES | NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_eval, \
      BY_SHA) \
    X(evalsha_ro, -3, NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_eval, BY_SHA) \
    X(script, -2, FREES | NO_SCRIPT | ASKS | IN_SCRIPTING, 0, 0, 0, cmd_script, 0) \
    X(fcall, -3, FREES | NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_fcall, 0) \
    X(fcall_ro, -3, NO_SCRIPT | ASKS | RUNS_SCRIPT | IN_SCRIPTING, 0, 0, 0, cmd_fcall, 0) \
    X(function, -2, FREES | NO_SCRIPT | AT_HOME | IN_SCRIPTING, 0, 0, 0, cmd_function, 0) \
    X(config, -2, FREES | NO_SCRIPT | ASKS | IN_ADMIN, 0, 0, 0, cmd_config, 0) \
    X(echo, 2, READS, 0, 0, 0, cmd_echo, 0) \
    X(info, -1, READS | ASKS | IN_DANGEROUS, 0, 0, 0, cmd_info, 0) \
    X(lastsave, 1, READS | IN_ADMIN, 0, 0, 0, cmd_lastsave, 0) \
    X(ping, -1, READS, 0, 0, 0, cmd_ping, 0) \
    X(save, 1, COMMITS | NO_MULTI | ASKS | IN_ADMIN, 0, 0, 0, cmd_save, 0) \
    X(time, 1, READS, 0, 0, 0, cmd_time, 0) \
    X(unwatch, 1, NO_SCRIPT, 0, 0, 0, cmd_unwatch, 0) \
    X(wait, 3, COMMITS, 0, 0, 0, cmd_wait, 0) \
    X(waitaof, 4, COMMITS, 0, 0, 0, cmd_waitaof, 0) \
    X(watch, -2, NO_MULTI | NO_TOUCH, 1, -1, 1, cmd_watch, 0)

/* Those that procedure-redis executes. */
#define PROCEDURE_COMMANDS(X) \
    KEY_COMMANDS(X) STRING_COMMANDS(X) HASH_COMMANDS(X) SET_COMMANDS(X) LIST_COMMANDS(X) \
    SORTED_SET_COMMANDS(X) GEO_COMMANDS(X) STREAM_COMMANDS(X) CHANNEL_COMMANDS(X) \
    SERVER_COMMANDS(X)

#define CONNECTION_COMMANDS(X) \
    X(auth, -2, ANYONE | UNDENIABLE, 0, 0, 0) \
    X(client, -2, LOCAL, 0, 0, 0) \
    X(cluster, -2, LOCAL, 0, 0, 0) \
    X(command, -1, LOCAL, 0, 0, 0) \
    X(discard, 1, LOCAL | UNDENIABLE, 0, 0, 0) \
    X(exec, 1, LOCAL | UNDENIABLE, 0, 0, 0) \
    X(flushall, -1, LOCAL | NO_MULTI | IN_DANGEROUS, 0, 0, 0) \
    X(hello, -1, ANYONE | NO_MULTI | UNDENIABLE, 0, 0, 0) \
    X(multi, 1, LOCAL | NO_MULTI | UNDENIABLE, 0, 0, 0) \
    X(latency, -2, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(slowlog, -2, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(quit, -1, ANYONE | UNDENIABLE, 0, 0, 0) \
    X(readonly, 1, LOCAL, 0, 0, 0) \
    X(readwrite, 1, LOCAL, 0, 0, 0) \
    X(reset, 1, ANYONE | UNDENIABLE, 0, 0, 0) \
    X(role, 1, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(select, 2, LOCAL | NO_MULTI, 0, 0, 0) \
    X(monitor, 1, LOCAL | NO_MULTI | IN_ADMIN, 0, 0, 0) \
    X(module, -2, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(bgsave, -1, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(bgrewriteaof, 1, LOCAL | IN_ADMIN, 0, 0, 0) \
    X(acl, -2, LOCAL | NO_MULTI, 0, 0, 0) \
    X(asking, 1, LOCAL, 0, 0, 0)

/* Those that HELP lists. They are also in the categories of their command. */
#define SUBCOMMANDS(X) \
    X("acl|whoami", 0) \
    X("client|caching", 0) X("client|capa", 0) X("client|getname", 0) X("client|getredir", 0) \
    X("client|id", 0) X("client|info", 0) X("client|kill", IN_ADMIN) X("client|list", IN_ADMIN) \
    X("client|no-evict", IN_ADMIN) X("client|no-touch", 0) X("client|reply", 0) \
    X("client|setinfo", 0) X("client|setname", 0) X("client|tracking", 0) \
    X("client|trackinginfo", 0) X("client|unblock", IN_ADMIN) \
    X("cluster|info", 0) X("cluster|keyslot", 0) X("cluster|myid", 0) X("cluster|myshardid", 0) \
    X("cluster|nodes", 0) X("cluster|shards", 0) X("cluster|slots", 0) \
    X("command|count", 0) X("command|docs", 0) X("command|getkeys", 0) X("command|info", 0) \
    X("command|list", 0) \
    X("config|get", 0) X("config|resetstat", 0) X("config|set", 0) \
    X("function|delete", 0) X("function|dump", 0) X("function|flush", 0) X("function|list", 0) \
    X("function|load", 0) X("function|restore", 0) X("function|stats", 0) \
    X("latency|history", 0) X("latency|latest", 0) X("latency|reset", 0) \
    X("memory|usage", 0) \
    X("module|list", 0) \
    X("object|encoding", 0) X("object|idletime", 0) X("object|refcount", 0) \
    X("pubsub|channels", 0) X("pubsub|numpat", 0) X("pubsub|numsub", 0) \
    X("pubsub|shardchannels", 0) X("pubsub|shardnumsub", 0) \
    X("script|exists", 0) X("script|flush", 0) X("script|load", 0) X("script|show", 0) \
    X("slowlog|get", 0) X("slowlog|len", 0) X("slowlog|reset", 0) \
    X("xgroup|create", 0) X("xgroup|createconsumer", 0) X("xgroup|delconsumer", 0) \
    X("xgroup|destroy", 0) X("xgroup|setid", 0) \
    X("xinfo|consumers", 0) X("xinfo|groups", 0) X("xinfo|stream", 0)
/* clang-format on */

#define COMMAND_ID(name, ...) CMD_##name,
enum command_id { PROCEDURE_COMMANDS(COMMAND_ID) CONNECTION_COMMANDS(COMMAND_ID) COMMAND_COUNT };
#undef COMMAND_ID

#endif
