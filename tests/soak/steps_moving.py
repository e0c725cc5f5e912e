# SPDX-License-Identifier: MIT
"""Moving in from a real Redis, while a program writes to it."""
from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from random import Random

import ports
from protocols import Redis, reaching
from registry import step
from resp import Command
from steps_tables import delete
from verdict import check, soon
from world import World

ROUNDS = 20  # of writes


@contextmanager
def running(w: World, log: str, *words: object) -> Iterator[subprocess.Popen[bytes]]:
    w.site.note(" ".join(map(str, words)) + " &")
    process = w.site.start(w.site.work / log, *words)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def connect(port: int) -> Redis:
    with reaching("Redis"):
        return Redis(("127.0.0.1", port), 60, None)


def some_writes(rng: Random) -> list[Command]:
    n = rng.randrange(2000)
    return [
        ("LMOVE", "queue", "queue", "LEFT", "RIGHT"),
        ("SET", f"session:{n}", rng.random(), "EX", 3600),
        ("DEL", f"session:{n + 1}"),
        ("HINCRBY", f"counts:{n % 20}", n, 1),
        ("ZADD", "scores", rng.random(), n),
        ("XADD", "feed", "MAXLEN", 500, "*", "n", n),
    ]


@step(World.is_upgraded)
def move_in(w: World, rng: Random) -> None:
    port, log = ports.reserve(), w.site.work / f"copy-{w.step}.log"
    server = ("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
    chosen = (f"redis://127.0.0.1:{port}", "--db", "0=2")
    endpoints = "KVS_ENDPOINTS=" + ",".join(server.url for server in w.well())
    words = ("env", endpoints, w.options.version.build / "bin/kvsctl", "redis", "copy")

    def check_copy() -> None:
        check(not copy.poll(), f"the copy has failed: {log.read_text()[-600:]}")

    def has_caught_up(mark: bytes) -> None:
        check_copy()
        soon(w.redis(2, ("GET", "round")) == [mark], "the copy does not follow")

    def has_ended() -> None:
        soon(copy.poll() is not None, "the switch does not end")
        check_copy()

    with ExitStack() as stack:
        stack.enter_context(running(w, "redis.log", *server))
        source = stack.enter_context(closing(w.patiently(lambda: connect(port))))
        source.ask([("RPUSH", "queue", *range(rng.choice([100, 20_000])))])
        w.site.note("# a program writes to Redis until the switch")
        copy = stack.enter_context(
            running(w, log.name, *words, *chosen, "--follow", "--replace")
        )
        for number in range(ROUNDS):
            writes = [write for _ in range(100) for write in some_writes(rng)]
            source.ask([*writes, ("SET", "round", number)])
            if number % 4 == 0:
                w.patiently(lambda: has_caught_up(b"%d" % number))
        copy.send_signal(signal.SIGUSR1)
        w.patiently(has_ended)
        (found,) = w.kvsctl("redis", "verify", *chosen)
        (count,) = source.ask([("DBSIZE",)])
        check(found["compared"] == count, f"of {count} keys, verify finds {found}")
    delete(w, "redis-2")
