# SPDX-License-Identifier: MIT
"""The clients of failover.sh. They never retry, and any error or wrong reply ends the program.

    failover_load.py SOURCE_DIR BUILD_DIR queue|compare|slots FOLDER PORT URL

They work until FOLDER/stop exists. FOLDER/rounds counts how often each has been answered."""
import itertools
import os
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import compare
from deadlines import compare_deadlines
from world import Client, check, reference, tags

FOLDER, PORT, URL = sys.argv[4:]
WORKERS = 3
SCRIPT = (
    "local n = redis.call('incr', KEYS[1]) redis.call('publish', KEYS[1], n) return n"
)
EVENTS = "__keyevent@0__:setrange"

counts: dict[str, int] = {}
pushed: list[bytes] = []
taken: list[bytes] = []


def connect() -> Client:
    return Client(("127.0.0.1", int(PORT)))


def is_stopped() -> bool:
    return os.path.exists(FOLDER + "/stop")


def steps(name: str) -> Iterator[int]:
    for n in itertools.takewhile(lambda _: not is_stopped(), itertools.count(1)):
        yield n
        counts[name] = n


def produce(name: str) -> None:
    r = connect()
    for n in steps(name):
        job = f"{name}-{n}".encode()
        length, count = r.pipeline([["LPUSH", "jobs", job], ["INCR", name]])
        check(isinstance(length, int) and count == n, f"job {n}: {length}, {count}")
        pushed.append(job)


def consume(name: str) -> None:
    r = connect()
    while True:
        reply = r("BRPOP", "jobs", 0 if name.endswith("0") else 0.05)
        check(reply is None or isinstance(reply, list), f"BRPOP: {reply}")
        if reply and reply[1] == b"end":
            return
        taken.extend(reply[1:] if reply else [])
        counts[name] = counts[name] + bool(reply)


def transact(name: str) -> None:
    r = connect()
    r("SET", name, 0)
    for n in steps(name):
        r.gives("OK", "WATCH", name)
        commands: list[list[object]] = [
            ["MULTI"],
            ["INCR", name],
            ["APPEND", "log", "x"],
            ["EXEC"],
        ]
        replies = r.pipeline(commands) if n % 2 else [r(*words) for words in commands]
        check(replies[-1] == [n, n], f"transaction {n}: {replies}")


def script(name: str) -> None:
    r = connect()
    for n in steps(name):
        r.gives(n, "EVAL", SCRIPT, 1, name)


def publish(name: str) -> None:
    r = connect()
    for n in steps(name):
        reply = r("PUBLISH", name, n)
        check(reply in (0, 1, 2), f"PUBLISH: {reply}")
        time.sleep(0.001)


def notify(name: str) -> None:
    r = connect()
    for n in steps(name):
        check(r.pipeline([["SETRANGE", n, 0, "x"], ["DEL", n]]) == [1, 1], f"key {n}")


def listen(channel: str) -> None:
    """It may be disconnected. But no message comes twice, and none is left out in silence."""
    last = 0
    while True:
        r, is_first = connect(), True
        r.sock.settimeout(None)
        try:
            while isinstance(r("SUBSCRIBE", channel), str):
                pass
            while True:
                n = int(r.read()[2])
                check(
                    n > last if is_first else n == last + 1,
                    f"{channel}: {n} follows {last}",
                )
                last, is_first = n, False
        except ConnectionError:
            r.close()


def call_over_http(name: str) -> None:
    """This one does retry, with its Idempotency-Key."""
    url = URL + "/v1/tables/redis-0/procedures/redis/run"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for n in steps(name):
        request = urllib.request.Request(url, b"INCR http", {"Idempotency-Key": str(n)})
        reply = b""
        while not reply:
            try:
                reply = opener.open(request).read()
            except urllib.error.HTTPError as error:
                check(error.code in (503, 504), f"over HTTP: {error.read()!r}")
                time.sleep(0.02)
        check(reply == b":%d\r\n" % n, f"call {n} over HTTP: {reply!r}")


def compare_all(name: str) -> None:
    class Counted(Client):
        def pipeline(self, commands: Any) -> Any:
            """In small pieces, so that one is nearly always on its way."""
            replies = []
            for at in range(0, len(commands), 10):
                replies += super().pipeline(commands[at : at + 10])
                counts[name] += 1
            return replies

    ours, theirs = Counted(("127.0.0.1", int(PORT))), reference()
    for seed in itertools.takewhile(lambda _: not is_stopped(), itertools.count()):
        compare.compare(seed, ours, theirs)
        if compare.is_valkey(theirs):
            compare_deadlines.compare_seed(seed, ours, theirs)
    print(f"{(seed + 1) * compare.COMMANDS_PER_SEED} commands had equal replies")


def count_in_shares(name: str) -> None:
    """A pipeline that runs ahead in four partitions."""
    r, keys = connect(), [tag + name.encode() for tag in tags(4)]
    r.gives("OK", "SELECT", 1)
    for n in steps(name):
        replies = r.pipeline([["INCR", key] for key in keys * 2])
        check(replies == [2 * n - 1] * 4 + [2 * n] * 4, f"pipeline {n}: {replies}")


def fan_out(name: str) -> None:
    """A part of DEL that ran twice would not count its key."""
    r, keys = connect(), [tag + name.encode() for tag in tags(4)]
    r.gives("OK", "SELECT", 1)
    for n in steps(name):
        r.gives("OK", "MSET", *[word for key in keys for word in (key, n)])
        r.gives([b"%d" % n] * 4, "MGET", *keys)
        r.gives(4, "DEL", *keys)
        replies = r.pipeline([["MSET", *[word for key in keys for word in (key, n)]], ["MGET", *keys], ["DEL", *keys]] * 2)
        check(replies == ["OK", [b"%d" % n] * 4, 4] * 2, f"pipeline {n}: {replies}")


def start(work: Callable[[str], None], name: str) -> threading.Thread:
    def guarded() -> None:
        try:
            work(name)
        except BaseException as error:
            print(f"{name}: {error!r}", file=sys.stderr)
            failures.append(name)

    if work is not listen:
        counts[name] = 0
    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def watch(threads: list[threading.Thread]) -> None:
    """Counts the rounds until these threads have ended."""
    rounds, seen = 0, dict(counts)
    while not failures and any(thread.is_alive() for thread in threads):
        time.sleep(0.02)
        if all(counts[name] > seen[name] for name in seen):
            rounds, seen = rounds + 1, dict(counts)
            with open(FOLDER + "/count", "w", encoding="ascii") as f:
                print(rounds, file=f)
            os.rename(FOLDER + "/count", FOLDER + "/rounds")
    check(not failures, f"{failures} failed")


def queue() -> None:
    r = connect()
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "E$")
    for channel in ("script", "publish", EVENTS):
        start(listen, channel)
    consumers = [start(consume, f"consumer{i}") for i in range(WORKERS)]
    others = [
        start(f, f.__name__)
        for f in (transact, script, publish, notify, call_over_http)
    ]
    watch(others + [start(produce, f"producer{i}") for i in range(WORKERS)])
    r("LPUSH", "jobs", *["end"] * WORKERS)
    watch(consumers)
    check(
        sorted(taken) == sorted(pushed),
        f"{len(pushed)} jobs were pushed, {len(taken)} taken",
    )
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "")
    print(f"{len(pushed)} jobs ran once each")


failures: list[str] = []
if sys.argv[3] == "queue":
    queue()
elif sys.argv[3] == "slots":
    loads = (count_in_shares, fan_out)
    watch([start(f, f"{f.__name__}{i}") for f in loads for i in range(WORKERS)])
else:
    watch([start(compare_all, "compare")])
