# SPDX-License-Identifier: MIT
"""Data that releases since 0.8.0 can store: JSON documents, and many leaves."""
import json
import signal
from typing import Any

import later
from released import LISTEN, PATIENT, Client, Server, same

Json = dict[str, Any]
FILES = ["documents"]
KEYS = ("cart", "\xff", "c" * 1100)


def server_of(source: str, build: str, folder: str) -> Server:
    sets = ("plugins.command.json={}", "plugins.persistence.wal.segment_size=1MiB")
    data = folder + "/documents"
    return Server(source, build, "standalone", data, LISTEN, PATIENT, *sets)


def fill(r: Client, mark: str) -> None:
    for key in KEYS:
        same(r("JSON.SET", key + mark, "$", json.dumps({"n": [1.5]})), "+OK", "stored")
        r("JSON.ARRAPPEND", key + mark, "$.n", mark)
    pairs = [word for i in range(2000) for word in (i, f"{mark}-{i}")]
    r("HSET", "hash", *pairs)
    r("SADD", "set", *pairs)
    r("ZADD", "zset", *pairs)
    r("ZREMRANGEBYRANK", "zset", 100, 700)


def shown(r: Client) -> Json:
    documents = [r("JSON.GET", key + mark, "$.n") for key in KEYS for mark in "12"]
    return {"redis": later.shown_redis(r), "documents": documents}


def record(source: str, build: str, folder: str) -> Json:
    with server_of(source, build, folder) as server:
        fill(Client(server), "1")
        server.snapshot()
        fill(Client(server), "2")
        kept = shown(Client(server))
        server.stop(signal.SIGKILL)
    return kept


def look(source: str, build: str, folder: str, kept: Json) -> None:
    with server_of(source, build, folder) as server:
        same(shown(Client(server)), kept, "opened")
