#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""One wrong clock of three ends no item's life, and prolongs none (R24).

    clocks.py SOURCE_DIR BUILD_DIR [NAME..]"""
import os

from servers import Cluster, named, run_tests, until

TABLES = "shared", "single"
KEYS = range(12)


def set_clock(s, seconds):
    with open(s.data + ".clock", "r+b" if os.path.exists(s.data + ".clock") else "wb") as file:
        file.write(b"--000000%+012d-" % seconds)


def put(s, ttl, prefix=""):
    for table in TABLES:
        for key in KEYS:
            s.must("PUT", f"/v1/tables/{table}/items/{prefix}{key}?ttl={ttl}", 1)


def count(s, prefix=""):
    return sum(s.must("GET", f"/v1/tables/{table}/items/{prefix}{key}?read={how}", also=(404,)) == 1
               for table in TABLES for key in KEYS for how in ("committed", "any"))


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


run_tests(wrong_clock)
