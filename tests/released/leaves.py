# SPDX-License-Identifier: MIT
"""Leaves meet 0.7.0, the last release without them; see meet.py."""
import subprocess
from typing import Any

from released import LISTEN, PATIENT, Client, Server, same, until

RELEASE = "b2af58f5"
READS = ("HGETALL h", "SMEMBERS s", "ZRANGE z 0 -1", "ZRANGE few 0 -1")
Tree = tuple[str, str]


def contents(server: Server, database: int) -> list[Any]:
    r = Client(server)
    r("SELECT", database)
    return [r(*command.split()) for command in READS]


def packing(server: Server, database: int) -> str:
    table = server.want(200, "GET", f"/v1/tables/redis-{database}")[1]
    return str(table.get("packing", "blocks"))


def kvsctl(tree: Tree, server: Server, *words: str, given: bytes = b"") -> bytes:
    command = [tree[1] + "/bin/kvsctl", "--endpoint", server.url, *words]
    return subprocess.check_output(command, input=given)


def meet(new: Tree, old: Tree, folder: str) -> None:
    def start(tree: Tree, name: str) -> Server:
        return Server(*tree, "standalone", f"{folder}/{name}", LISTEN, PATIENT)

    with start(old, "upgraded") as server:
        for words in (("HSET", "h"), ("SADD", "s"), ("ZADD", "z"), ("ZADD", "few")):
            Client(server)(*words, *range(200 if "few" in words else 2000))
        Client(server)("HEXPIRE", "h", 90000, "FIELDS", 1, 2)
        expected = contents(server, 0)
        kvsctl(old, server, "backup", folder + "/loose", "redis-0")
        server.stop()

    with start(new, "upgraded") as server:
        until(
            "the level rises",
            lambda: server.want(200, "GET", "/v1/cluster")[1]["feature_level"] > 7,
        )
        server.want(204, "PUT", "/v1/tables/redis-1/procedures/redis")
        same([packing(server, 0), packing(server, 1)], ["blocks"] * 2, "an upgrade")
        kvsctl(new, server, "tables", "change", "redis-0", "--packing", "leaves")
        kvsctl(new, server, "redis", "pack", "redis-0")
        lines = kvsctl(old, server, "export", "redis-0")
        for table in ("redis-0", "redis-1"):
            kvsctl(old, server, "import", table, given=lines)
        kvsctl(old, server, "backup", folder + "/packed", "redis-0")
        kvsctl(old, server, "restore", folder + "/packed", "redis-0=redis-2")
        for database in range(3):
            same(contents(server, database), expected, f"database {database}")
        kvsctl(new, server, "check", "--keys")

    with start(new, "founded") as server:
        for n, tree in enumerate((old, new)):
            kvsctl(tree, server, "restore", folder + "/loose", f"redis-0=redis-{n}")
            same(packing(server, n), "blocks", "a backup without packing")

    with start(old, "older") as server:
        server.want(204, "PUT", "/v1/tables/redis-0/procedures/redis")
        kvsctl(old, server, "import", "redis-0", given=lines)
        same(contents(server, 0), ["-ERR"] * len(READS), "an older server")
