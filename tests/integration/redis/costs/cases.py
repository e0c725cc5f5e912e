# SPDX-License-Identifier: MIT
"""A call of each command that takes constant or logarithmic time, and the data that they need."""
import os
import re

# $i counts the repetitions, $m is a member in the middle, and $n its number.
CASES = """
GET k$n; SET k$n v; SETNX new$i v; SETEX k$n 900 v; PSETEX k$n 900000 v; GETSET k$n v; GETEX k$n EX 900; GETDEL k$i; MGET k$n k$i
MSET k$n v k$i v; MSETEX 1 k$n v EX 900; MSETNX a$i v b$i v; INCR n; DECR n; INCRBY n 2; DECRBY n 2; INCRBYFLOAT f 1.5; DELIFEQ k$n v; DELEX k$n IFEQ v; DIGEST k$n
STRLEN text; GETRANGE text 10 20; SUBSTR text 10 20; GETBIT text 99; BITCOUNT text 10 20; BITPOS text 1; BITFIELD_RO text GET u8 64
SETBIT text $i 1; SETRANGE text $i z; APPEND text z; BITFIELD text INCRBY u8 64 1
EXISTS zset; TYPE zset; TOUCH zset; TTL zset; PTTL zset; EXPIRETIME zset; PEXPIRETIME zset; OBJECT ENCODING zset; DBSIZE; RANDOMKEY
EXPIRE zset 900$i; PEXPIRE hash 900000$i; EXPIREAT set 400000000$i; PEXPIREAT list 400000000000$i; PERSIST zset; DEL a$i; UNLINK b$i
SCAN 0 COUNT 10; RENAME r$i r$j; RENAMENX q$i q$j
HGET hash $m; HMGET hash $m; HEXISTS hash $m; HSTRLEN hash $m; HLEN hash; HSET hash $m $i; HMSET hash $m $i; HSETNX hash x$i v; HSETRANGE hash $m 0 1
HINCRBY hash $m 1; HINCRBYFLOAT hash f 1.5; HDEL hash x$i; HRANDFIELD hash; HRANDFIELD hash 3; HSCAN hash 0 COUNT 10
HGETDEL hash FIELDS 1 $m; HGET timed $m; HLEN timed; HRANDFIELD timed; HSCAN timed 0 COUNT 10; HTTL timed FIELDS 1 $m; HPTTL timed FIELDS 1 $m
HEXPIRETIME timed FIELDS 1 $m; HPEXPIRETIME timed FIELDS 1 $m; HEXPIRE timed 9000 FIELDS 1 $m; HPEXPIRE timed 8000000 FIELDS 1 $m
HEXPIREAT timed 4000000000 FIELDS 1 $m; HPEXPIREAT timed 400000000000$i FIELDS 1 $m; HPERSIST timed FIELDS 1 $m; HGETEX timed EX 7000 FIELDS 1 $m
HSETEX timed EX 6000 FIELDS 1 $m v; HSET timed $m v; HEXPIRE hash 9000 FIELDS 1 f; HSETEX timed PX 1 FIELDS 1 $m v
SADD set x$i; SISMEMBER set $m; SMISMEMBER set $m; SCARD set; SREM set x$i; SRANDMEMBER set; SRANDMEMBER set 3; SSCAN set 0 COUNT 10
SINTER few set; SINTERCARD 2 set few; SINTERSTORE out set few; SDIFF few set; SDIFFSTORE out few set; SMOVE set other $m; SPOP set
ZADD zset $n.5 x$i; ZINCRBY zset 1 $m; ZSCORE zset $m; ZMSCORE zset $m; ZCARD zset; ZRANK zset $m; ZREVRANK zset $m; ZCOUNT zset 5 $n
ZRANGE zset $n $n; ZREVRANGE zset $n $n; ZRANGEBYSCORE zset $n +inf LIMIT 0 3; ZREVRANGEBYSCORE zset $n -inf LIMIT 0 3
ZRANGESTORE out zset $n $n; ZRANDMEMBER zset; ZSCAN zset 0 COUNT 10; ZREM zset x$i; ZREMRANGEBYRANK zset $n $n
ZREMRANGEBYSCORE zset $n $n; ZPOPMIN zset; ZPOPMAX zset; BZPOPMIN zset 1; BZPOPMAX zset 1; ZMPOP 1 zset MIN; BZMPOP 1 1 zset MIN
ZINTER 2 zset few; ZINTERCARD 2 zset few; ZINTERSTORE out 2 zset few; ZDIFF 2 few zset; ZDIFFSTORE out 2 few zset
ZLEXCOUNT words - [$m; ZRANGEBYLEX words [$m + LIMIT 0 3; ZREVRANGEBYLEX words [$m - LIMIT 0 3; ZREMRANGEBYLEX words [$m [$m
SORT zset BY nosort LIMIT 0 10; SORT_RO list BY nosort LIMIT 0 10
LLEN list; LPUSH list v; RPUSH list v; LPUSHX list v; RPUSHX list v; LINDEX list 3; LINDEX list -3; LSET list 3 v; LRANGE list 0 9
LRANGE list -10 -1; LPOS list v; LINSERT list BEFORE v w; LREM list 1 w; LREM list -1 v; LTRIM list 1 -1; LPOP list; RPOP list
BLPOP list 1; BRPOP list 1; LMPOP 1 list LEFT; BLMPOP 1 1 list LEFT; RPOPLPUSH list list; BRPOPLPUSH list list 1
LMOVE list list LEFT RIGHT; BLMOVE list list LEFT RIGHT 1
XADD stream * f v; XLEN stream; XRANGE stream $n + COUNT 3; XREVRANGE stream $n - COUNT 3; XREAD COUNT 3 STREAMS stream $n
XINFO STREAM stream; XINFO GROUPS stream; XINFO CONSUMERS stream g; XPENDING stream g; XPENDING stream g $n + 3; XGROUP CREATE stream h$i $n
XREADGROUP GROUP h$i c COUNT 3 STREAMS stream >; XREADGROUP GROUP g c COUNT 3 STREAMS stream $n; XCLAIM stream g d 0 $n-1
XAUTOCLAIM stream g d 0 $n COUNT 3; XACK stream g $n-1; XDEL stream $n-1; XACKDEL stream g ACKED IDS 1 $n-1; XDELEX stream DELREF IDS 1 $n-1; XTRIM stream MINID $j; XSETID stream 900000000000$i-1
GEOADD places 1.$i 1 x$i; GEOPOS places $m; GEOHASH places $m; GEODIST places $m x$i; GEOSEARCH places FROMLONLAT 1 1 BYRADIUS 1 km
GEOSEARCHSTORE out places FROMLONLAT 1 1 BYRADIUS 1 km; GEORADIUS places 1 1 1 km; GEORADIUS_RO places 1 1 1 km
GEORADIUSBYMEMBER places x0 1 km; GEORADIUSBYMEMBER_RO places x0 1 km
"""


def member(n):
    return f"m{n:06}"


def filling(size):
    """The commands that write the data of the cases."""
    commands = [("SET", "text", os.urandom(size * 5).hex()), ("SETBIT", "text", 0, 1),  # its first change divides it
                ("SADD", "few", member(1), member(2), "z"), ("SET", "r0", 1), ("SET", "q0", 1)]
    for first in range(0, size, 100):
        numbers = range(first, first + 100)
        commands += [("MSET", *(w for n in numbers for w in (f"k{n}", "v"))), ("HSET", "hash", *(w for n in numbers for w in (member(n), n))),
                     ("HSETEX", "timed", "EX", 90000 + first, "FIELDS", 100, *(w for n in numbers for w in (member(n), n))),
                     ("SADD", "set", *map(member, numbers)), ("RPUSH", "list", *map(member, numbers)),
                     ("ZADD", "zset", *(w for n in numbers for w in (n, member(n)))),
                     ("ZADD", "words", *(w for n in numbers for w in (0, member(n)))),
                     ("GEOADD", "places", *(w for n in numbers for w in (10 + n / 1000, 10, member(n))))]
        commands += [("XADD", "stream", f"{n}-1", "f", "v") for n in numbers]
    commands += [("XGROUP", "CREATE", "stream", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")]
    return commands


def listed(text):
    return [case.strip() for case in re.split("[;\n]", text) if case.strip()]


def words_of(case, size, i):
    n = size // 2 + i
    return case.replace("$i", str(i)).replace("$j", str(i + 1)).replace("$m", member(n)).replace("$n", str(n)).split()
