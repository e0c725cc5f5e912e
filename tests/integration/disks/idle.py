#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Among hundreds of idle partitions, which rest and are fetched apart, each one wakes for its first write.

    idle.py SOURCE_DIR BUILD_DIR [NAME..]"""
import time

from servers import Cluster, filled, kill, run_tests, until

SETTLE_S = 1.5  # after which a partition counts as idle


def wakes(count):
    with Cluster(count) as c:
        a = c.servers[0]
        filled(c, "t", partitions=300)
        time.sleep(SETTLE_S)
        c.write("t", 60)
        a.must("PUT", "/v1/tables/t/items/brief?ttl=100ms", 1)
        until("its end", lambda: a.ask("GET", "/v1/tables/t/items/brief")[0] == 404)
        c.wait_whole()
        until("the figures", lambda: a.must("GET", "/v1/nodes/a").get("items") == len(c.items["t"]))
        time.sleep(SETTLE_S)
        c.write("t", 5)
        a.snapshot()
        kill(a)
        if count > 1:
            c.write("t", 60)
        a.start()
        c.wait_whole()


def alone():
    wakes(1)


def replicated():
    wakes(3)


run_tests(alone, replicated)
