# SPDX-License-Identifier: MIT
"""A command that changes several databases in turn is in the trail, whenever its client leaves.

    leavers.py SOURCE_DIR BUILD_DIR"""
import json
import time

from world import TOKENS, Server, path, tls, with_tokens
from harness import shortly

SETTING = "notify-keyspace-events"


def reported(action: str, address: str) -> bool:
    with open(path("trail"), encoding="utf-8") as f:
        lines = [json.loads(line) for line in f if line.endswith("\n")]
    return any((line["action"], line["from"]) == (action, address) for line in lines)


server = Server(*tls(), *with_tokens(), f"plugins.access.audit.file={path('trail')}")
server.create("redis-0", "redis-1", "redis-2", "redis-channels")
other, changers = server.redis(TOKENS["admin"]), []
other("SELECT", 1)
for i, letter in enumerate("g$lshzxetmdn"):  # each has its own value, because its change may be late
    leaver = server.redis(TOKENS["writer"])
    address = f"127.0.0.1:{leaver.sock.getsockname()[1]}"
    leaver.send("CONFIG", "SET", SETTING, letter)
    time.sleep(i * 250e-6)  # this only chooses the moment; any moment must pass
    leaver.close()
    other("SET", "k", i)
    if other("CONFIG", "GET", SETTING)[1][0][1] == letter.encode():
        changers.append(address)
shortly("each client that has changed the setting has a line", lambda: all(reported("CONFIG SET", one) for one in changers))

leaver = server.redis(TOKENS["writer"])
address = f"127.0.0.1:{leaver.sock.getsockname()[1]}"
leaver.send("FLUSHALL")
shortly("FLUSHALL has reached database 1", lambda: any(other("EXISTS", "k") == 0 for _ in range(100)))
leaver.close()
shortly("FLUSHALL has a line", lambda: reported("FLUSHALL", address))
server.stop()
print(f"leavers: as expected, {len(changers)} have changed the setting")
