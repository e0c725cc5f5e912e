# SPDX-License-Identifier: MIT
"""A server with data, under one of the conditions in which commands run."""
import os
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass

from harness import Cluster, Server, Version, until

SESSIONS, SESSION_BYTES, ROWS = 2400, 20_000, 100


@dataclass(frozen=True)
class Condition:
    copies: int = 1  # of each command, at the same time
    is_full: bool = False
    is_busy: bool = False
    has_temporary_folder: bool = True
    has_former_server: bool = False  # also for the kvsctl of this build


CONDITIONS = {
    "alone": Condition(),
    "eight": Condition(copies=8),
    "full": Condition(is_full=True),
    "busy": Condition(is_busy=True),
    "no_tmp": Condition(has_temporary_folder=False),
    "former_server": Condition(has_former_server=True),
}


def fill(s: Server, copies: int) -> None:
    """A table shop-N for each copy of a command, and two databases of Redis."""
    for n in range(copies):
        index = {"name": "size", "type": "number", "path": "/size"}
        s.cluster.create(f"shop-{n}", partitions=2, indexes=[index])
        for row in range(ROWS):
            s.must("PUT", f"/v1/tables/shop-{n}/items/k{row:03}", {"size": row})
    r, dice = s.redis(), random.Random(1)
    until("a database", lambda: bool(r("HSET", "hits", *range(600)) in (0, 300)))
    for first in range(0, SESSIONS // copies, 50):
        sets = [
            ("SET", f"session:{n}", dice.randbytes(SESSION_BYTES // 2).hex())
            for n in range(first, first + 50)
        ]
        assert set(r.pipeline(sets)) == {"OK"}
    assert r("SELECT", 1) == "OK"
    until("another one", lambda: bool(r("SADD", "set", *range(500)) in (0, 500)))
    assert r("ZADD", "ranks", *range(1000)) == r("RPUSH", "list", *range(500)) == 500


def limit_memory(s: Server) -> None:
    def used() -> float:
        return s.metric("kvs_storage_memory_bytes")

    until("it has counted", lambda: used() > SESSIONS * SESSION_BYTES)
    limit = int(used() / 0.9)
    s.stop()
    s.start(f"plugins.service.storage.memory_limit={limit}")
    s.must("GET", "/v1/tables/redis-0/items?limit=1")


@contextmanager
def writer(s: Server) -> Iterator[None]:
    """Renews sessions and counts in a hash. No key comes or goes."""
    r, is_over = s.redis(), threading.Event()

    def write() -> None:
        while not is_over.is_set():
            some = random.sample(range(SESSIONS), 20)
            r.pipeline([("EXPIRE", f"session:{n}", 36000) for n in some])
            assert isinstance(r("HINCRBY", "hits", 0, 1), int)

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writing.result()


@contextmanager
def server_under(condition: Condition, version: Version) -> Iterator[Server]:
    with Cluster(1, version=version, transports=["resp"]) as c:
        (s,) = c.servers
        fill(s, condition.copies)
        if condition.is_full:
            limit_memory(s)
        if condition.has_temporary_folder:
            os.mkdir(c.folder + "/tmp")
        with writer(s) if condition.is_busy else nullcontext():
            yield s
