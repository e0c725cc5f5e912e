# SPDX-License-Identifier: MIT
"""What programs do now and then, at real sizes."""
from __future__ import annotations

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from random import Random

from archives import wait_for_archive
from machines import MEMORY_LIMIT_BYTES
from protocols import Redis, reaching
from registry import all_well, step
from resp import Command
from steps_tables import delete, restore
from verdict import Failure, NotYet, Refused, check, soon
from world import World

COLLECTIONS_MAX = 2  # they must fit in memory
CHUNK = 5000  # members in one pipeline


@dataclass
class Kind:
    add: Callable[[range], list[Command]]
    count: str
    trim: Callable[[int], Command] | None = None  # keeps so many


def pairs(numbers: range) -> list[int]:
    return [n for n in numbers for _ in range(2)]


KINDS = {
    "set": Kind(lambda ns: [("SADD", "set", *ns)], "SCARD"),
    "hash": Kind(lambda ns: [("HSET", "hash", *pairs(ns))], "HLEN"),
    "list": Kind(
        lambda ns: [("RPUSH", "list", *ns)],
        "LLEN",
        lambda kept: ("LTRIM", "list", -kept, -1),
    ),
    "board": Kind(
        lambda ns: [("ZADD", "board", *pairs(ns))],
        "ZCARD",
        lambda kept: ("ZREMRANGEBYRANK", "board", 0, -kept - 1),
    ),
    "log": Kind(
        lambda ns: [("XADD", "log", "*", "n", n) for n in ns],
        "XLEN",
        lambda kept: ("XTRIM", "log", "MAXLEN", kept),
    ),
}
POP_UNTIL = (
    "while redis.call('zcard', KEYS[1]) > tonumber(ARGV[1]) do "
    "redis.call('zpopmin', KEYS[1]) end"
)


@step(cards=3)
def fill_collection(w: World, rng: Random) -> None:
    key, size = rng.choice(list(KINDS)), rng.choice([20_000, 100_000])
    w.collections.pop(key, None)
    while len(w.collections) >= COLLECTIONS_MAX:
        oldest = next(iter(w.collections))
        w.note_redis(0, ("DEL", oldest))
        w.redis(0, ("DEL", oldest))
        del w.collections[oldest]

    def fill() -> None:
        server = w.anyone()
        w.links.redis(server, 0, [("DEL", key)])
        for first in range(0, size, CHUNK):
            w.links.redis(server, 0, KINDS[key].add(range(first, first + CHUNK)))

    w.note_redis(0, ("DEL", key))
    w.note_redis(0, (*KINDS[key].add(range(2))[0], f"# and so on, {size} members"))
    w.patiently(fill)
    w.collections[key] = size


def trimmable(w: World) -> list[str]:
    return [key for key in w.collections if KINDS[key].trim]


@step(trimmable, cards=2)
def trim_collection(w: World, rng: Random) -> None:
    key = rng.choice(trimmable(w))
    trim, kept = KINDS[key].trim, max(1, w.collections[key] // rng.choice([2, 100]))
    assert trim is not None
    w.note_redis(0, trim(kept))
    w.redis(0, trim(kept))
    w.collections[key] = kept


@step(lambda w: "board" in w.collections, cards=2)
def pop_in_script(w: World, rng: Random) -> None:
    kept = max(1, w.collections["board"] - rng.choice([1000, 10_000]))
    w.note_redis(0, ("EVAL", f'"{POP_UNTIL}"', 1, "board", kept))
    w.redis(0, ("EVAL", POP_UNTIL, 1, "board", kept))
    w.collections["board"] = kept


@step(all_well, lambda w: w.collections)
def restore_database(w: World, rng: Random) -> None:
    archive = wait_for_archive(w, "redis-0", time.time_ns() // 1_000_000)
    restore(w, archive, "redis-0", "redis-2", *w.archive.options)
    for key, size in w.collections.items():
        (found,) = w.redis(2, (KINDS[key].count, key))
        check(found == size, f"the restored {key} has {found} members, not {size}")
    delete(w, "redis-2")


@step(World.is_upgraded, lambda w: w.collections)
def copy_through_file(w: World, rng: Random) -> None:
    key = rng.choice(list(w.collections))
    chosen = ("--match", key, "--replace", "--db")
    w.kvsctl("redis", "copy", "--to", "dump.rdb", *chosen, 0)
    w.kvsctl("redis", "copy", "dump.rdb", *chosen, "0=2")
    (found,) = w.redis(2, (KINDS[key].count, key))
    check(found == w.collections[key], f"the copy of {key} has {found} members")
    delete(w, "redis-2")


@step(World.is_upgraded, cards=2)
def consume_stream(w: World, rng: Random) -> None:
    """What it leaves pending must stay so through the steps that follow."""
    size = rng.choice([100, 20_000])
    done = range(1, size, rng.choice([2, 10]))
    commands: list[Command] = [
        ("DEL", "events"),
        ("XGROUP", "CREATE", "events", "workers", 0, "MKSTREAM"),
        *(("XADD", "events", n, "n", n) for n in range(1, size + 1)),
    ]
    read = "XREADGROUP", "GROUP", "workers", "first", "STREAMS", "events", ">"
    claim = "XAUTOCLAIM", "events", "workers", "second", 0, 0, "COUNT", size // 3
    w.site.note(f"# a group reads {size} entries, and acknowledges {len(done)}")
    w.redis(0, *commands)
    while w.redis(0, read) != [None]:  # a server with little room delivers fewer
        pass
    w.redis(0, claim, ("XACK", "events", "workers", *done))
    w.pending = [n for n in range(1, size + 1) if n not in done]


@step(cards=2)
def edit_backlog(w: World, rng: Random) -> None:
    """A long list changes at its ends and within."""
    new = [f"{w.step}-{n}".encode() for n in range(rng.choice([63, 65, 5000]))]
    jobs = (new[::-1] + w.backlog)[:10_000]
    removed = rng.sample(jobs, 3)
    jobs = [job for job in jobs if job not in removed][5:]
    commands: list[Command] = [
        ("LPUSH", "backlog", *new),
        ("LTRIM", "backlog", 0, 9999),
        *(("LREM", "backlog", 1, job) for job in removed),
        ("LPOP", "backlog", 5),
    ]

    def edit() -> None:  # an attempt with an unknown outcome may have done it
        server = w.anyone()
        read = [("WATCH", "backlog"), ("LRANGE", "backlog", 0, -1)]
        with closing(w.links.new_redis(server)) as link:
            if link.ask(read)[1] != jobs:
                done = link.ask([("MULTI",), *commands, ("EXEC",)])[-1]
                soon(done is not None, "the transaction was aborted")

    w.site.note(f"# the backlog gets {len(new)} jobs, and loses some")
    w.patiently(edit)
    w.backlog, at = jobs, rng.randrange(len(jobs))
    (found,) = w.redis(0, ("LINDEX", "backlog", at))
    check(found == jobs[at], f"job {at} of the backlog is {found}, not {jobs[at]!r}")


@step(cards=2)
def fill_cache(w: World, rng: Random) -> None:
    """Writes as much as the servers may hold, in requests of up to 8 MB."""
    size, is_redis = rng.choice([1000, 20_000, 1_000_000]), rng.random() < 0.5
    count, at_once = MEMORY_LIMIT_BYTES // size, min(1000, 8_000_000 // size)
    table, value = "redis-1" if is_redis else "pages", "v" * size
    w.site.note(f"# put {count} values of {size} bytes into {table}, {at_once} at once")
    for first in range(0, count, at_once):
        keys = [f"{w.step}-{n}" for n in range(first, first + at_once)]
        if is_redis:
            w.redis(1, ("MSET", *(word for key in keys for word in (key, value))))
        else:
            puts = [{"op": "put", "key": key, "value": value} for key in keys]
            w.patiently(lambda: w.batch_at(w.anyone(), table, puts))


def subscribe(w: World, stack: ExitStack, count: int, channel: str) -> list[Redis]:
    links = []
    for n in range(count):
        link = w.links.new_redis(w.well()[n % len(w.well())])
        links.append(stack.enter_context(closing(link)))
        link.ask([("SUBSCRIBE", channel)])
    return links


@step(all_well)
def gather_subscribers(w: World, rng: Random) -> None:
    """All get a message. Only a failover may disconnect them."""
    count = rng.choice([100, 2000])
    w.site.note(f"# {count} clients subscribe, spread over the servers")

    def epoch() -> object:
        partitions = w.get("tables/redis-channels/partitions")["partitions"]
        return partitions[0]["leader_epoch"]

    def gather() -> None:
        before = epoch()
        try:
            with ExitStack() as stack:
                links = subscribe(w, stack, count, "crowd")
                w.redis(0, ("PUBLISH", "crowd", "hello"))
                for link in links:
                    with reaching(f"a subscriber of {link.name}"):
                        check(link.read()[2] == b"hello", "another message arrives")
        except NotYet as why:
            soon(epoch() == before, str(why))
            raise Failure(
                f"of {count} subscribers, without a failover: {why}"
            ) from None

    w.patiently(gather)


@step(lambda w: w.trouble and w.trouble.kind in ("cut off", "unreachable"), cards=3)
def publish_in_trouble(w: World, rng: Random) -> None:
    """That server may refuse a message. If it takes one, no subscriber may miss it."""
    assert w.trouble is not None
    w.site.note(f"# a client of {w.trouble.server.name} publishes")
    with ExitStack() as stack:
        (link,) = w.patiently(lambda: subscribe(w, stack, 1, "trouble"))
        try:
            w.links.redis(w.trouble.server, 0, [("PUBLISH", "trouble", "hello")])
            check(link.read()[2] == b"hello", "another message arrives")
        except TimeoutError:
            raise Failure(f"a subscriber of {link.name} hears nothing") from None
        except (NotYet, Refused, OSError):
            pass


@step()
def suspend_subscribers(w: World, rng: Random) -> None:
    """They read nothing, which must not concern other clients."""
    count = rng.choice([3, 30])
    w.site.note(f"# {count} subscribers read nothing, while 50 MB are published")
    with ExitStack() as stack:
        w.patiently(lambda: subscribe(w, stack, count, "bulk"))
        for _ in range(50):
            w.redis(0, *[("PUBLISH", "bulk", "x" * 10_000)] * 100)
            for server in w.well():
                page = [("SET", "page", "y" * 300_000)]
                w.patiently(lambda: w.links.redis(server, 0, page))
    w.redis(0, ("DEL", "page"))


@step(World.is_upgraded, cards=2)
def listen_to_changes(w: World, rng: Random) -> None:
    """Each session that expires has its event, and leaves the cache of a client."""
    keys = {f"session:{w.step}:{n}".encode() for n in range(rng.choice([10, 5000]))}
    setting = ("CONFIG", "SET", "notify-keyspace-events")
    w.site.note(f"# {len(keys)} sessions expire, and two clients listen")

    def listen() -> None:
        with ExitStack() as stack:
            (listener,) = subscribe(w, stack, 1, "__keyevent@0__:expired")
            cache = stack.enter_context(closing(w.links.new_redis(w.anyone())))
            prefix = ("BCAST", "PREFIX", f"session:{w.step}:")
            cache.ask([("HELLO", 3), ("CLIENT", "TRACKING", "ON", *prefix)])
            w.redis(0, *(("SET", key, 1, "PX", 100) for key in keys))
            for link in (listener, cache):
                missing = set(keys)
                with reaching(f"a listener of {link.name}"):
                    while missing:
                        told = link.read()[-1]  # None: all keys
                        missing -= set(told or keys) if link is cache else {told}

    w.redis(0, (*setting, "Ex"))
    w.patiently(listen)
    w.redis(0, (*setting, rng.choice(["", "KEA"])))


@step()
def compete_for_lock(w: World, rng: Random) -> None:
    """Holders follow each other, and each has a greater fence."""
    log = w.site.work / "holders"
    log.write_text("")
    holder = f'for at in in out; do echo "$KVS_LOCK_VERSION $at" >>{log.name}; done'
    words = ("lock", "registers", "lock", "--", "sh", "-c", holder)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: w.kvsctl(*words), range(4)))
    lines = [w.fence, *log.read_text().splitlines()]
    is_orderly = lines == sorted(set(lines)) and len(lines) >= 9
    check(is_orderly, f"the lock had these holders: {json.dumps(lines)}")
    w.fence = lines[-1]
