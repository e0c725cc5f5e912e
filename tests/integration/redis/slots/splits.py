# SPDX-License-Identifier: MIT
"""A database gets slots and is split three times, while its clients go on without an error."""
import itertools
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import PATIENT, Client, Push, Server, check, shortly, tags, wire

TAGS = tags(12)
MEMBERS = [b"m%03d" % n for n in range(300)]
LISTS = [b"list%d" % n for n in range(20)] + [b"\xff", b"k" * 2000]
SCRIPT = "redis.call('publish', 'news', KEYS[1]) return redis.call('incr', KEYS[1])"


def change(*options: object, says: str = "") -> None:
    done = server.kvsctl("tables", "change", "redis-0", *options, status=None, text=True)
    check((done.returncode != 0) == bool(says) and says in done.stderr, f"{options}: {done.stdout}{done.stderr}")


def count_in_pipelines(client: Client, n: int) -> None:
    replies = client.pipeline([["INCR", tag + b"count"] for tag in TAGS * 2])
    check(replies == [2 * n - 1] * 12 + [2 * n] * 12, f"pipeline {n}: {replies}")


def fan_out(client: Client, n: int) -> None:
    keys = [tag + b"fan" for tag in TAGS]
    replies = client.pipeline([["MSET", *[word for key in keys for word in (key, n)]], ["MGET", *keys], ["DEL", *keys]])
    check(replies == ["OK", [b"%d" % n] * 12, 12], f"fan-out {n}: {replies}")


def run_units(client: Client, n: int) -> None:
    key = TAGS[-1] + b"units"
    replies = client.pipeline([["MULTI"], ["INCR", key], ["EXEC"], ["EVALSHA", sha, 1, key]])
    check(replies[2:] == [[2 * n - 1], 2 * n], f"units {n}: {replies}")


def load(step) -> None:
    client = server.client()
    for n in itertools.takewhile(lambda _: not is_stopped.is_set(), itertools.count(1)):
        step(client, n)
        rounds[step] = n


def go_on() -> None:
    before = dict(rounds)
    shortly("the clients go on", lambda: any(job.done() for job in jobs) or all(rounds[step] > before[step] + 2 for step in before))
    for job in jobs:
        check(not job.done(), job.done() and repr(job.exception()))


def call_once(query: str, key: str) -> wire.Answer:
    return server.ask("POST", "/v1/tables/redis-0/procedures/redis/run" + query, f"INCR {TAGS[-1].decode()}once", [("Idempotency-Key", key)])


def a_collection_that_cannot_be_moved_is_named() -> None:
    change("--max-items", 1)
    change("--partitions", 2, says="while moving key '")
    change("--max-items", 0)


def count_beside_a_cache(client: Client, n: int) -> None:
    if n == 1:
        client.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", "setting"]])
    reply = client("INCR", "cached")
    while isinstance(reply, Push):
        reply = client.read()
    check(reply == n, f"beside a cache {n}: {reply}")


def notify(client: Client, n: int) -> None:
    client.pipeline([["HSET", tag + b"%d" % n, 1, 1] for tag in TAGS])


def each_event_was_heard_once() -> None:
    r.pipeline([["HSET", tag + b"0", 1, 1] for tag in TAGS])
    heard = sorted(listener.read()[2] for _ in range(len(TAGS) * (rounds[notify] + 1)))
    check(heard == sorted(tag + b"%d" % n for n in range(rounds[notify] + 1) for tag in TAGS), "the events differ")


def a_cache_that_only_listens_goes_on() -> None:
    """Until it has joined a partition, it is told that all keys are invalid."""
    check(cache.read() == [b"invalidate", None], "the cache was not emptied")
    for key in (b"wide" + tag for tag in TAGS):
        told = None
        while told != [key]:
            if told is None:
                r.gives("OK", "SET", key, 1)
            told = cache.read()[1]


server = Server(PATIENT)
r, worker, is_stopped = server.client(), server.client(), threading.Event()
for name in LISTS:  # renamed across slots, their members are misplaced like those of earlier releases
    r.pipeline([["RPUSH", "old", *MEMBERS], ["RENAME", "old", name], ["EXPIRE", name, 1000]])
r.pipeline([["RPUSH", "old", *MEMBERS], ["RENAME", "old", "garbage"], ["DEL", "garbage"], ["CONFIG", "SET", "notify-keyspace-events", "Eh"]])
sha = r("SCRIPT", "LOAD", SCRIPT)
change("--partitions", 2, says="needs slots")
change("--slots", "on")
a_collection_that_cannot_be_moved_is_named()
check(call_once("", "early").body == b":1\r\n", "a call before the splits")
worker.send("BLPOP", TAGS[7] + b"queue", 0)
listener, cache = server.client(), server.client()
listener("SUBSCRIBE", "__keyevent@0__:hset")
cache.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "wide"]])
rounds = dict.fromkeys((count_in_pipelines, fan_out, run_units, count_beside_a_cache, notify), 0)
cursor, scanned = 0, set()
with ThreadPoolExecutor(len(rounds)) as pool:
    jobs = [pool.submit(load, step) for step in rounds]
    try:
        for count in 2, 4, 12:
            cursor, page = r("SCAN", cursor, "COUNT", 8)
            scanned.update(page)
            go_on()
            change("--partitions", count)
        go_on()
    finally:
        is_stopped.set()
for job in jobs:
    job.result()

while cursor != b"0":
    cursor, page = r("SCAN", cursor)
    scanned.update(page)
check(scanned >= set(LISTS), "a scan across the splits has missed keys")
for name in LISTS:
    check(r("LRANGE", name, 0, -1) == MEMBERS and r("TTL", name) > 0, f"{name[:20]!r} has changed")
check(call_once("", "early").body == b":1\r\n", "a repeated call gets its first reply, although its partition is gone")
wire.expect(call_once("", "late"), 409, "layout_changed")
r.gives(1, "RPUSH", TAGS[7] + b"queue", "job")
check(worker.read()[1] == b"job", "a client has waited through the splits")
each_event_was_heard_once()
a_cache_that_only_listens_goes_on()
server.stop()
