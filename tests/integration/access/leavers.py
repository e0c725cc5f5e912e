# SPDX-License-Identifier: MIT
"""A command that changes other databases first is in the trail, whenever its client leaves.

    leavers.py SOURCE_DIR BUILD_DIR"""
import time

from world import TOKENS, Server, path, same, tls, with_tokens
from wire import until

SETTING = "notify-keyspace-events"


def line_count() -> int:
    mark = server.http("GET", "/v1/tables/mark", token=TOKENS["writer"]).header("KVS-Request-Id")
    with open(path("trail"), encoding="utf-8") as f:
        lines: list[str] = []
        until(lambda: lines.extend(f) or any(mark in line for line in lines), "the trail has the mark")
    return sum('"who":"writer"' in line and "CONFIG SET" in line for line in lines)


server = Server(*tls(), *with_tokens(), f"plugins.access.audit.file={path('trail')}")
server.create("redis-0", "redis-1", "redis-2", "redis-channels")
other, missing = server.redis(TOKENS["admin"]), []
other("SELECT", 1)
for pause_us in range(0, 3000, 250):  # a pause only chooses the moment; any moment must pass
    other("CONFIG", "SET", SETTING, "")
    before, leaver = line_count(), server.redis(TOKENS["writer"])
    leaver.send("CONFIG", "SET", SETTING, "Kg")
    time.sleep(pause_us / 1e6)
    leaver.close()
    line_count()
    if other("CONFIG", "GET", SETTING)[1][0][1] and line_count() == before:
        missing.append(pause_us)
same(missing, [], "pauses after which the setting has changed without a line")
server.stop()
print("leavers: as expected")
