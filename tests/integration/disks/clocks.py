#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A minority of wrong clocks ends no item's life (R24).

    clocks.py SOURCE_DIR BUILD_DIR [NAME..]"""
import socket

from servers import Cluster, kill, named, run_tests, set_clock, until

TABLES = "shared", "single"
KEYS = range(12)


def put(s, ttl, prefix=""):
    for table in TABLES:
        for key in KEYS:
            s.must("PUT", f"/v1/tables/{table}/items/{prefix}{key}?ttl={ttl}", 1)


def count(s, prefix=""):
    return sum(s.must("GET", f"/v1/tables/{table}/items/{prefix}{key}?read={how}", also=(404,)) == 1
               for table in TABLES for key in KEYS for how in ("committed", "any"))


def redis(s, *commands):
    with socket.create_connection(("127.0.0.1", s.port_of("resp"))) as connection, connection.makefile() as replies:
        connection.sendall("".join(command + "\r\n" for command in commands).encode())
        return " ".join(replies.readline().strip() for _ in commands)


def leads(s, table):
    return s.name in [p["leader"] for p in s.must("GET", f"/v1/tables/{table}/partitions")["partitions"]]


def wrong_clock():
    with Cluster(3) as c:
        a, b, _ = c.servers
        c.create("shared", partitions=3)
        c.create("single", partitions=3, replication_factor=1)
        put(a, "10m")
        b.shim(KVS_SHIM=b.data + ".clock")
        for seconds, is_jump in (3600, False), (-3600, True), (3600, True):
            set_clock(b, seconds)
            if not is_jump:
                b.stop()
                b.start()
            assert count(b) == 4 * len(KEYS)
            named(a, b.name, "clock")
            until("it hands over", lambda: not leads(b, "shared") and leads(b, "single"))
            put(b, "10m", "long")
            put(b, "1s", "short")
            until("their end", lambda: count(a, "short") == 0)
            assert count(a) == count(a, "long") == 4 * len(KEYS)
        set_clock(b, 0)
        assert count(b) == count(b, "long") == 4 * len(KEYS)
        until("it is trusted again", lambda: not a.reasons())


def no_majority():
    """After a blackout, two of three servers return, and one is wrong. Nothing ends early, whether it was written before or meanwhile."""
    with Cluster(3, "plugins.procedure.redis={}", "plugins.transport.resp.listen=127.0.0.1:0") as c:
        a, b, late = c.servers
        for table in *TABLES, "redis-0":
            c.create(table, partitions=3 if table in TABLES else 1)
        put(a, "10m")
        b.shim(KVS_SHIM=b.data + ".clock")
        for seconds in 3600, -3600:
            kill(*c.servers)
            set_clock(b, seconds)
            a.start()
            b.start()
            named(a, "cluster", "clock")
            assert count(a) == 4 * len(KEYS)
            put(a, "10m", "meanwhile")
            a.must("POST", "/v1/tables/shared/batch", [{"op": "put", "key": "batch", "value": "1", "ttl": "10m"}])
            until("Redis", lambda: redis(a, "SET kept 1 EX 600", "SET gone 1", "EXPIRE gone 0", "EXISTS gone") == "+OK +OK :1 :0")
            late.start()
            named(a, b.name, "clock")
            assert ("cluster", "clock") not in a.reasons()
            assert count(a) == count(a, "meanwhile") == 4 * len(KEYS)
            assert a.must("GET", "/v1/tables/shared/items/batch", also=(404,)) == 1
            assert redis(a, "EXISTS kept") == ":1"


run_tests(wrong_clock, no_majority)
