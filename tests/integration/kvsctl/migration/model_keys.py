# SPDX-License-Identifier: MIT
"""Random keys of all types for model.py: how they are made, changed and read."""
from __future__ import annotations

from random import Random
from typing import Any

from samples import FAR, MIXED
from world import check, connect, pairs, resp

Command = tuple[object, ...]
Key = tuple[int, bytes]
Value = tuple[str, int, int]  # type, deadline, and a hash of the rest

MISSING: Value = ("none", -2, 0)
NAMES = [b"", b"\xff", b"\xff\x01a", b"\0\r\n", b"{a}*", "ü".encode(), b"7", b"queue"]
NAMES += [b"k" * size for size in (300, 1010, 1024, 3000)]
ADDS = {"list": "RPUSH", "set": "SADD", "hash": "HSET", "zset": "ZADD"}
READS: dict[str, Command] = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
}
LARGE = 2100  # members: more than kvsctl reads or writes in one step


def creation(rng: Random, name: bytes, size: int) -> list[Command]:
    kind = rng.choice([*ADDS, "list", "stream", "string"])
    commands: list[Command] = [("DEL", name)]
    first = rng.randrange(1000, 9000)
    members = [rng.choice(MIXED), *range(first, first + size - 1)]
    if kind == "string":
        commands += [("SET", name, rng.randbytes(size - 1))]
    elif kind == "stream":
        commands += [("XADD", name, i + 1, "a", m) for i, m in enumerate(members)]
        commands += [("XGROUP", "CREATE", name, "g", 0), delivery(rng, name)]
    elif kind in ("hash", "zset"):
        words = (word for i, m in enumerate(members) for word in (i / 4, m))
        commands += [(ADDS[kind], name, *words)]
    else:
        commands += [(ADDS[kind], name, *members)]
    return commands + [("PEXPIREAT", name, FAR + first)] * (rng.random() < 0.3)


def delivery(rng: Random, name: bytes) -> Command:
    consumer = rng.choice("ab")
    return "XREADGROUP", "GROUP", "g", consumer, "COUNT", 2, "STREAMS", name, ">"


def change(rng: Random, name: bytes, kind: str) -> list[Command]:
    """Most changes touch both ends, so that pages of two moments do not fit together."""
    n, dice = rng.randrange(1 << 30), rng.random()
    if kind == "none" or dice < 0.08:
        return creation(rng, name, rng.choice([1, 70]))
    if dice < 0.2:
        others = [("DEL", name), ("PERSIST", name), ("PEXPIREAT", name, FAR + n)]
        return [rng.choice(others)]
    of_stream = [("XADD", name, "*", "a", n), ("XACK", name, "g", n % 4 + 1)]
    changes: dict[str, list[Command]] = {
        "string": [("APPEND", name, n)],
        "list": [("RPUSH", name, n), ("LPOP", name)],
        "set": [("SADD", name, n, -n, f"z{n}")],
        "hash": [("HSET", name, "0.0", n, "99.0", n)],
        "zset": [("ZADD", name, n, n), ("ZPOPMIN", name)],
        "stream": [rng.choice([*of_stream, delivery(rng, name)])],
    }
    return changes[kind]


def plain(kind: str, reply: Any) -> object:
    if kind == "stream":
        stream = pairs(reply)
        groups = [
            (
                g[b"last-delivered-id"],
                [(p[0], p[1], p[3]) for p in g[b"pending"]],
                [pairs(c)[b"name"] for c in g[b"consumers"]],
            )
            for g in map(pairs, stream[b"groups"])
        ]
        return stream[b"entries"], stream[b"last-generated-id"], groups
    if kind == "zset":
        return [(member, float(score)) for member, score in pairs(reply).items()]
    if kind == "hash":
        return sorted(pairs(reply).items())
    return sorted(reply) if kind == "set" else reply


class Store:
    """A server of either kind. Each change or reading of a key is one step."""

    def __init__(self, port: int, databases: list[int]) -> None:
        self.c, self.databases = connect(port), databases

    def run(self, db: int, commands: list[Command]) -> Any:
        return self.c.pipeline([("SELECT", db), ("MULTI",), *commands, ("EXEC",)])[-1]

    def write(self, db: int, commands: list[Command]) -> None:
        replies = self.run(db, commands)
        errors = [r for r in [replies, *replies] if isinstance(r, resp.Error)]
        check(not errors, errors[:1])

    def value(self, key: Key) -> Value:
        db, name = key
        reads = [(word, name, *rest) for word, *rest in READS.values()]
        reads += [("XINFO", "STREAM", name, "FULL", "COUNT", 0)]
        kind, deadline, *replies = self.run(
            db, [("TYPE", name), ("PEXPIRETIME", name), *reads]
        )
        if kind == "none":
            return MISSING
        reply = replies[[*READS, "stream"].index(kind)]
        return kind, deadline, hash(repr(plain(kind, reply)))

    def everything(self) -> dict[Key, Value]:
        return {
            (db, name): self.value((db, name))
            for db in self.databases
            for name in self.c.pipeline([("SELECT", db), ("KEYS", "*")])[1]
        }
