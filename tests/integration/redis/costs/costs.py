#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A command costs what its job needs. Each one runs in two databases, of which the second has 100 times as many keys, members and
bytes in its string. Where Redis documents a constant or logarithmic time, instructions and journal bytes must not follow the size.

    costs.py SOURCE_DIR BUILD_DIR [COMMAND..]      callgrind counts the instructions of the procedure"""
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from counting import SLOW, instructions, journal_bytes, restart_counted
from world import PATIENT, Error, Server, check

SIZES, TIMES, FACTOR = (300, 30000), 8, 4
SLACK = {"instructions": 20000, "journal bytes": 4096}  # a block of members is read or written as a whole
# $i counts the repetitions, $m is a member in the middle, and $n its number.
CASES = """
GET k$n; SET k$n v; SETNX new$i v; SETEX k$n 900 v; PSETEX k$n 900000 v; GETSET k$n v; GETEX k$n EX 900; GETDEL k$i; MGET k$n k$i
MSET k$n v k$i v; MSETEX 1 k$n v EX 900; MSETNX a$i v b$i v; INCR n; DECR n; INCRBY n 2; DECRBY n 2; INCRBYFLOAT f 1.5; DELIFEQ k$n v
STRLEN text; GETRANGE text 10 20; SUBSTR text 10 20; GETBIT text 99; BITCOUNT text 10 20; BITPOS text 1; BITFIELD_RO text GET u8 64
SETBIT text $i 1; SETRANGE text $i z; APPEND text z; BITFIELD text INCRBY u8 64 1
EXISTS zset; TYPE zset; TOUCH zset; TTL zset; PTTL zset; EXPIRETIME zset; PEXPIRETIME zset; OBJECT ENCODING zset; DBSIZE; RANDOMKEY
EXPIRE zset 900$i; PEXPIRE hash 900000$i; EXPIREAT set 400000000$i; PEXPIREAT list 400000000000$i; PERSIST zset; DEL a$i; UNLINK b$i
SCAN 0 COUNT 10; RENAME r$i r$j; RENAMENX q$i q$j
HGET hash $m; HMGET hash $m; HEXISTS hash $m; HSTRLEN hash $m; HLEN hash; HSET hash $m $i; HMSET hash $m $i; HSETNX hash x$i v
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
XAUTOCLAIM stream g d 0 $n COUNT 3; XACK stream g $n-1; XDEL stream $n-1; XTRIM stream MINID $j; XSETID stream 900000000000$i-1
GEOADD places 1.$i 1 x$i; GEOPOS places $m; GEOHASH places $m; GEODIST places $m x$i; GEOSEARCH places FROMLONLAT 1 1 BYRADIUS 1 km
GEOSEARCHSTORE out places FROMLONLAT 1 1 BYRADIUS 1 km; GEORADIUS places 1 1 1 km; GEORADIUS_RO places 1 1 1 km
GEORADIUSBYMEMBER places x0 1 km; GEORADIUSBYMEMBER_RO places x0 1 km
"""
# Their time follows the size in Redis, too; or they have no size to vary.
OTHERS = """KEYS FLUSHDB FLUSHALL COPY MOVE DUMP RESTORE LCS BITOP HGETALL HKEYS HVALS SMEMBERS SUNION SUNIONSTORE ZUNION ZUNIONSTORE
PFADD PFCOUNT PFMERGE""".split()
GROUPS = "string", "bitmap", "hash", "set", "sortedset", "list", "stream", "geo", "hyperloglog"


def member(n):
    return f"m{n:06}"


def fill(c, size):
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
    for first in range(0, len(commands), 500):
        check(not any(isinstance(reply, Error) for reply in c.pipeline(commands[first:first + 500])), "the data was refused")


def counts(c):
    """All so far."""
    totals["instructions"] += instructions(server, c)
    totals["journal bytes"] = journal_bytes(server)
    return dict(totals)


def cost(c, size, case):
    before = dict(totals)
    for i in range(TIMES):
        n = size // 2 + i
        words = case.replace("$i", str(i)).replace("$j", str(i + 1)).replace("$m", member(n)).replace("$n", str(n)).split()
        reply = c(*words)
        check(not isinstance(reply, Error), f"{words}: {reply}")
    return {what: (count - before[what]) // TIMES for what, count in counts(c).items()}


server = Server(PATIENT, *SLOW)
for database, size in enumerate(SIZES):
    client = server.client()
    client("SELECT", database)
    client("SET", "n", 0)
    server.send("PATCH", f"/v1/tables/redis-{database}", {"split_above_bytes": 2048})  # otherwise strings are written as a whole
    fill(client, size)
known = {row[0].decode().upper() for row in client("COMMAND") if any(f"@{group}" in str(row[6]) for group in GROUPS)}
cases = [case.strip() for case in re.split("[;\n]", CASES) if case.strip()]
missing = known - {case.split()[0] for case in cases} - set(OTHERS)
check(len(known) > 100 and not missing, f"these commands have no case: {sorted(missing)}")
restart_counted(server, "--collect-atstart=no", "--toggle-collect=redis_run")
clients = [server.client() for _ in SIZES]
clients[1]("SELECT", 1)
totals, wrong = dict.fromkeys(SLACK, 0), []
counts(clients[0])
for case in cases:
    if len(sys.argv) > 3 and case.split()[0] not in sys.argv[3:]:
        continue
    small, large = (cost(c, size, case) for c, size in zip(clients, SIZES))
    check(small["instructions"] > 0, f"{case}: callgrind has counted nothing")
    wrong += [f"{case}: {small[what]} {what}, and {large[what]} with 100 times the data"
              for what, slack in SLACK.items() if large[what] > FACTOR * small[what] + slack]
check(not wrong, "\n".join(["", *wrong]))
print(f"costs: {len(cases)} cases do not follow the size")
