# SPDX-License-Identifier: MIT
"""Keys that cover each encoding at its edges. As a program, it saves them with real servers:

    samples.py SOURCE_DIR BUILD_DIR SERVER.."""
import gzip
import os
import random
import shutil
import sys

from world import Redis, check, resp

FAR = 4102444800000  # the year 2100
NUMBERS = [0, 1, 12, 13, -1, 2 ** 63 - 1, -2 ** 63] + [s * (1 << b) + d for b in (7, 12, 15, 23, 31) for s in (1, -1) for d in (-1, 0)]
MIXED = NUMBERS + ["007", "+1", "-0", "1.0", " 1", 2 ** 63, "", b"\0\xff\r\n"]
TEXTS = [(random.Random(n).randbytes(61) * 2000)[:n] for n in (1, 63, 64, 125, 126, 253, 254, 4095, 4096, 16377, 16378, 16379, 16384, 70000)]
SCORES = ["0", "1", "-1.5", "inf", "-inf", "0.1", "1e308", "2.5e-300", "9007199254740993", "4294967296"]
LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
DUMPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "dumps")


def small():
    yield from (("SET", f"string:{i}", v) for i, v in enumerate([*MIXED, b"abcde" * 99]))
    yield "RPUSH", "list:small", *MIXED
    yield from (("SADD", f"set:{bits}", 1, -2, 2 ** (bits - 1) - 1) for bits in (16, 32, 64))
    yield "SADD", "set:small", *MIXED
    yield "HSET", "hash:small", *(x for v in MIXED for x in (v, v))
    yield "ZADD", "zset:small", *(x for pair in zip(SCORES, MIXED) for x in pair)
    yield from (("PEXPIREAT", k, FAR) for k in ("string:0", "list:small"))
    yield "XADD", "stream:empty", "MAXLEN", 0, "5-5", "a", 1
    yield "XGROUP", "CREATE", "stream:new", "idle", "$", "MKSTREAM"
    yield from (("XADD", "stream:jobs", f"{i}-0", "a" if i % 3 else "b", i) for i in range(1, 7))
    yield "XGROUP", "CREATE", "stream:jobs", "workers", 0
    yield from (("XREADGROUP", "GROUP", "workers", who, "COUNT", 2, "STREAMS", "stream:jobs", ">") for who in ("zed", "ann"))
    yield "XCLAIM", "stream:jobs", "workers", "ann", 0, "1-0"
    yield "PFADD", "visitors", *range(100)


def large():
    yield from (("SET", f"text:{i}", v) for i, v in enumerate(TEXTS + [random.Random(1).randbytes(300)]))
    yield from (("SET", k, "v") for k in (b"", 12345, b"\xff\x01", b"\0", b"k" * 2000))
    yield "RPUSH", "list:sizes", *TEXTS
    yield "RPUSH", "list:long", *(f"element {i}" for i in range(5000))
    yield "SADD", "set:large", *range(1000), *TEXTS
    yield "HSET", "hash:large", *range(2000), *(x for v in TEXTS for x in (v, v))
    yield "ZADD", "zset:large", *(x for i in range(1000) for x in (SCORES[i % 10], i)), 1, TEXTS[-1]
    yield "PEXPIREAT", "hash:large", FAR
    for i in range(1, 301):
        yield "XADD", "stream:long", f"{i // 3 + 1}-{i % 3 + 1000 - i // 3}", *(("a", i, "b", "x") if i % 7 else ("c", i, "c", 1))
    yield from (("XDEL", "stream:long", id) for id in ("1-1001", "50-951", "101-900"))
    yield from (("XADD", "stream:far", id, "a", TEXTS[9]) for id in ("1-1", f"{2 ** 64 - 2}-{2 ** 64 - 1}"))
    yield from (("SELECT", 11), ("SET", "string:0", "another database"), ("SELECT", 0))


def newer():
    """Not every server has these commands."""
    for key, count in (("fields:small", 4), ("fields:large", 2000)):
        yield from (("HSET", key, *range(count)), ("HPEXPIREAT", key, FAR, "FIELDS", 1, 0))
    yield "FUNCTION", "LOAD", LIBRARY


def fill(server, *sets):
    for commands in sets:
        for command in commands():
            reply = server.c(*command)
            check(commands is newer or not isinstance(reply, resp.Error), f"{command[:2]}: {reply}")


def main():
    for program in sys.argv[3:]:
        server = Redis("--maxmemory-policy", "allkeys-lfu", "--list-compress-depth", 1, program=program)
        info = dict(line.split(":", 1) for line in server.c("INFO", "server").decode().split() if ":" in line)
        name = "valkey-" + info["valkey_version"] if "valkey_version" in info else "redis-" + info["redis_version"]
        fill(server, small, newer)
        server.c("DEL", "fields:large")
        server.c("SAVE")
        shutil.copy(server.dump, f"{sys.argv[1]}/tests/fuzz/corpus/rdb/{name}")
        fill(server, large, newer)
        server.c("SAVE")
        with open(server.dump, "rb") as dump, open(f"{DUMPS}/{name}.rdb.gz", "wb") as f:
            f.write(gzip.compress(dump.read(), mtime=0))


if __name__ == "__main__":
    main()
