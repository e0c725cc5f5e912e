# SPDX-License-Identifier: MIT
"""Keys of every type: how they grow, shrink and are read."""
import binascii
import collections
import itertools
import re

KINDS = ["hash", "fields", "set", "zset", "list", "log", "jobs", "pieces", "notebook"]
FAR_S = 4_000_000_000
serial = itertools.count(1)


def notebook(table, key, *notes):
    tag = re.search(rb"{(.*)}", key)[1]
    partition = binascii.crc_hqx(tag, 0) % 16384 * table.partitions // 16384
    place = f"partition={partition}&of={table.partitions}"
    return table.call("notebook", b" ".join([key, *notes]), place).split()


def additions(rng, kind, key, names):
    pairs = [word for name in names for word in (name, rng.randrange(1000))]
    messages = [["XADD", key, f"{next(serial)}-1", "f", name] for name in names]
    group, some = rng.choice(["mail", "G" * 600]), names[::3]
    reader = ["GROUP", group, rng.choice("ab"), "COUNT", len(some)]
    expire = ["HEXPIREAT", key, FAR_S + next(serial), "FIELDS", len(some), *some]
    return {
        "hash": [["HSET", key, *pairs]],
        "fields": [["HSET", key, *pairs], expire],
        "set": [["SADD", key, *names]],
        "zset": [
            ["ZADD", key, *pairs[::-1]],
            *[["ZUNIONSTORE", key, 1, key]] * rng.randrange(2),
        ],
        "list": [[rng.choice(["RPUSH", "LPUSH"]), key, *names]],
        "log": messages,
        "jobs": [
            *messages,
            ["XGROUP", "CREATE", key, group, 0],
            ["XREADGROUP", *reader, "STREAMS", key, ">"],
        ],
        "pieces": [["SETRANGE", key, 20_000 + rng.randrange(9000), b"".join(names)]],
    }[kind]


def removal(rng, kind, key, members):
    count = rng.randint(1, 70)
    if kind in ("log", "jobs"):
        return ["XTRIM", key, "MAXLEN", rng.choice([0, 2 * count])]
    if kind in ("hash", "fields"):
        return ["HDEL", key, rng.choice(members)[0]]
    if kind == "list":
        return rng.choice([["LPOP", key, count], ["LREM", key, 1, rng.choice(members)]])
    return [{"set": "SPOP", "zset": "ZPOPMIN", "pieces": "APPEND"}[kind], key, count]


def groups_of(r, key):
    return [
        (
            group,
            r("XPENDING", key, group[1]),
            [p[:2] for p in r("XPENDING", key, group[1], "-", "+", 9999, "a")],
        )
        for group in r("XINFO", "GROUPS", key)
    ]


def state_of(table, key):
    """Its length, its members, and all else that can be read of it; or None."""
    r = table.redis
    kind, deadline = r.pipeline([["TYPE", key], ["EXPIRETIME", key]])
    if kind == "none":
        return None
    if b"notebook" in key:
        length, *notes = notebook(table, key)
        return int(length), notes, deadline
    size, read, *more = {
        "hash": ["HLEN", "HGETALL"],
        "set": ["SCARD", "SMEMBERS"],
        "zset": ["ZCARD", "ZRANGE", 0, -1, "WITHSCORES"],
        "list": ["LLEN", "LRANGE", 0, -1],
        "stream": ["XLEN", "XRANGE", "-", "+"],
        "string": ["STRLEN", "GET"],
    }[kind]
    length, members = r.pipeline([[size, key], [read, key, *more]])
    if kind in ("hash", "zset") and (names := members[::2]):
        ask = (
            ["ZMSCORE", key]
            if kind == "zset"
            else ["HEXPIRETIME", key, "FIELDS", len(names)]
        )
        members = sorted(zip(names, members[1::2], r(*ask, *names)))
    return length, members, deadline, kind == "stream" and groups_of(r, key)


def contents(table):
    return {key: state_of(table, key) for key in table.redis("KEYS", "*")}


def untagged(lines):
    """As kvsctl has exported them before 0.8."""
    return [re.sub(rb'("version":"[^"/]*)[^"]*', rb"\1", line) for line in lines]


class Writer:
    """The only one of a table. It notes each state that it gives to a key."""

    def __init__(self, table, rng):
        self.table, self.rng, self.kinds = table, rng, {}
        self.history = collections.defaultdict(lambda: [None])

    def do(self, commands, *keys):
        self.table.redis.pipeline([["MULTI"], *commands, ["EXEC"]])
        for key in keys:
            self.history[key].append(state_of(self.table, key))

    def add(self, kind, key, count, *before):
        self.kinds[key] = kind
        tails = self.rng.choices([b"", b"\xff\0", b"w" * 600], [95, 4, 1], k=count)
        names = [b"%08d" % next(serial) + tail for tail in tails]
        if kind == "notebook":
            if before:  # a step of its own, which an export may see
                self.do(before, key)
            notebook(self.table, key, *names)
            self.do([], key)
        else:
            self.do([*before, *additions(self.rng, kind, key, names)], key)

    def change(self, key):
        kind, state, rng = self.kinds[key], self.history[key][-1], self.rng
        deeds = ["add", "renew", "deadline"]
        deed = rng.choice(deeds + ["remove", "remove", "rename"] * (kind != "notebook"))
        if deed == "rename" and len(key) < 1000:
            new = key + b"'" if self.table.partitions > 1 else b"k{%d}" % next(serial)
            self.kinds[new] = kind
            self.do([["RENAME", key, new]], key, new)
        elif deed == "remove":
            self.do([removal(rng, kind, key, state[1])], key)
        elif deed == "deadline":
            self.do([["EXPIREAT", key, FAR_S + next(serial)]], key)
        else:
            self.add(
                kind, key, rng.choice([1, 140]), *[["DEL", key]] * (deed == "renew")
            )

    def work(self, count=4):
        for _ in range(count):
            self.change(self.rng.choice([k for k in self.kinds if self.history[k][-1]]))

    def fill(self, kinds=KINDS):
        for number, (kind, count) in enumerate(itertools.product(kinds, (3, 200))):
            tail = (
                b"" if kind == "notebook" else [b"", b"\xfe", b"k" * 1100][number % 3]
            )
            self.add(kind, b"k{%d}%s%s" % (number, kind.encode(), tail), count)
        self.work(12)
        for states in self.history.values():
            del states[:-1]
        return self
