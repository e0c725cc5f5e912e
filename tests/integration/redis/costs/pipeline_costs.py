#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Slots do not make a pipeline slow. Each command alternates with SET in a pipeline, in a database with one partition and in one with
16. The second may take a request for each partition where the first takes one, and only a few more syncs.

    pipeline_costs.py SOURCE_DIR BUILD_DIR [COMMAND..]"""
import hashlib
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from cases import CASES, filling, listed, words_of
from world import PATIENT, Error, Server, check, tags

PARTITIONS, SIZE, TIMES, ATTEMPTS, SYNCS_MAX = 16, 100, 3, 20, 9
TAGS = [tag.decode() for tag in tags(PARTITIONS)]
WRITER, PUBLISHER = "return(redis.call('incr',KEYS[1]))", "redis.call('publish',KEYS[1],1)return(redis.call('incr',KEYS[1]))"
LIBRARY = f"""#!lua name=costs
redis.register_function('f0', function(KEYS) {WRITER} end) redis.register_function('f1', function(KEYS) {WRITER} end)
redis.register_function('f2', function(KEYS) {WRITER} end) redis.register_function('publisher', function(KEYS) {PUBLISHER} end)
redis.register_function{{function_name='reader', callback=function() return 1 end, flags={{'no-writes'}}}}"""


def sha(script):
    return hashlib.sha1(script.encode()).hexdigest()


# Commands that are joined by & follow each other. A key that begins with ~ has the tag of another partition.
MORE = f"""
MSET a 1 ~a 2; MGET a ~a; EXISTS a ~a; TOUCH a ~a; MSET a 1 ~a 2 & DEL a ~a; MSET a 1 ~a 2 & UNLINK a ~a
COPY few copy REPLACE; DUMP few; RESTORE copy 0 $p REPLACE; LCS q3 q3; BITOP NOT out q3; HGETALL hash; HKEYS hash; HVALS hash; SMEMBERS few
SUNION few few; SUNIONSTORE out few few; ZUNION 1 few; ZUNIONSTORE out 1 few; PFADD hll $i; PFCOUNT hll; PFMERGE hll hll; MEMORY USAGE few
PING; ECHO a; TIME; PUBLISH channel $i; SPUBLISH channel $i; MULTI & INCR count & EXEC; MULTI & INCR count & PUBLISH channel $i & EXEC
EVAL {WRITER} 1 count; EVAL {PUBLISHER} 1 count; EVAL_RO return(1) 1 count; EVALSHA {sha(WRITER)} 1 count; EVALSHA {sha(PUBLISHER)} 1 count
EVALSHA_RO {sha("return(1)")} 1 count; FCALL f0 1 count; FCALL f$i 1 count; FCALL publisher 1 count; FCALL_RO reader 1 count
"""
# The manual says that they wait for all earlier commands: they have no keys, or may block. Or they are about the connection.
WAITING = """DBSIZE RANDOMKEY SCAN KEYS FLUSHDB FLUSHALL WAIT WAITAOF SAVE BGSAVE BGREWRITEAOF LASTSAVE SCRIPT FUNCTION CONFIG INFO PUBSUB
BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN SUBSCRIBE PSUBSCRIBE SSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE
WATCH UNWATCH DISCARD SELECT AUTH HELLO QUIT RESET CLIENT ACL ASKING READONLY READWRITE CLUSTER COMMAND LATENCY MODULE MONITOR ROLE SLOWLOG""".split()


def tagged(words):
    """The command for each partition."""
    keys = clients[0]("COMMAND", "GETKEYS", *words)
    left = [] if isinstance(keys, Error) else [key.decode() for key in keys]
    places = [i for i, word in enumerate(words) if i > 0 and left and word == left[0] and left.pop(0)]
    return [[TAGS[p - word.startswith("~")] + word if i in places else word for i, word in enumerate(words)] for p in range(PARTITIONS)]


def pipeline_of(case):
    commands = []
    for i in range(TIMES):
        parts = [tagged([payload if word == "$p" else word for word in words_of(part, SIZE, i)]) for part in case.split(" & ")]
        commands += [command for p, tag in enumerate(TAGS) for command in (*(part[p] for part in parts), ["SET", tag, i])]
    return commands


def counts():
    text = metrics.ask("GET", "/metrics").body.decode()
    return [sum(map(float, re.findall(rf"\n{name}\S* (\S+)", text)))
            for name in ("kvs_wal_fsync_seconds_count", 'kvs_requests_total{method="procedures')]


def cost(client, commands):
    """Syncs, requests, and the replies."""
    before = counts()
    replies = client.pipeline(commands)
    return *(after - earlier for after, earlier in zip(counts(), before)), replies


def excess(case):
    """A busy machine may cut a frame short, so the best attempt counts."""
    commands = pipeline_of(case)
    (syncs, requests, expected), (more_syncs, more_requests, replies) = (cost(client, commands) for client in clients)
    errors = [reply for reply in expected + replies if isinstance(reply, Error)]
    check(not errors and syncs > 0 and requests > 0, f"{case}: {syncs} syncs, {requests} requests, {errors[:1]}")
    if len(sys.argv) > 3:
        print(f"{case}: {syncs:.0f} and {more_syncs:.0f} syncs, {requests:.0f} and {more_requests:.0f} requests")
    # With one partition, it has the scripts and functions itself.
    requests_max = (PARTITIONS + 1) * (requests + (TIMES + 1 if re.match("FCALL|EVALSHA", case) else 0))
    for _ in range(ATTEMPTS):
        if more_syncs <= SYNCS_MAX and more_requests <= requests_max:
            return None
        more_syncs, more_requests, _ = cost(clients[1], commands)
    return f"{case}: {syncs} syncs and {requests} requests, but {more_syncs} and {more_requests} with {PARTITIONS} partitions"


server = Server(PATIENT, "node.threads=1")
metrics, clients = server.connect(), [server.client(), server.client()]
server.create("redis-1", partitions=PARTITIONS, slots="on")
clients[1]("SELECT", 1)
clients[0].pipeline([("FUNCTION", "LOAD", LIBRARY), ("PUBLISH", "channel", 0), ("SADD", "few", 1)])
payload = clients[0]("DUMP", "few")
data = [command for words in filling(SIZE) for command in tagged([str(word) for word in words])]
for client in clients:
    results = client.pipeline([*data, *(("SCRIPT", "LOAD", script) for script in (WRITER, PUBLISHER, "return(1)"))])
    check(not any(isinstance(reply, Error) for reply in results), "the data was refused")
cases = [case for case in listed(CASES + MORE) if case.split()[0] not in WAITING]
missing = {row[0].decode().upper() for row in clients[0]("COMMAND")} - {word for case in cases for word in case.split()} - set(WAITING)
check(not missing, f"these commands have no case: {sorted(missing)}")
wrong = [text for case in cases if (len(sys.argv) == 3 or case.split()[0] in sys.argv[3:]) and (text := excess(case))]
check(not wrong, "\n".join(["", *wrong]))
server.stop()
print(f"pipeline_costs: {len(cases)} cases share their syncs on {PARTITIONS} partitions")
