# SPDX-License-Identifier: MIT
"""Data that releases since 0.6.0 can store: a table and a Redis database that were split, a cursor from before that, and their archive."""
import signal
import time
from typing import Any

import later
from released import LISTEN, PATIENT, Client, Server, same

Json = dict[str, Any]
FILES = ["grown", "grown-archive"]
TABLES = ("orders", "redis-0")


def server_of(source: str, build: str, folder: str) -> Server:
    return Server(source, build, "standalone", folder + "/grown", LISTEN, PATIENT,
                  "plugins.persistence.wal={segment_size: 1MiB, keep_time: 3650d}",
                  f"plugins.service.backup={{to: {folder}/grown-archive, changes_every: 50ms, every: 3650d, keep: 3650d}}")


def fill(server: Server, round_: int) -> None:
    later.fill_redis(Client(server), str(round_))
    for i in range(30):
        server.ask("PUT", f"{later.ITEMS}/o{i:02d}", {"n": i, "round": round_})
    server.ask("DELETE", f"{later.ITEMS}/o{20 + round_}")
    time.sleep(3)  # for the archive; only while recording


def shown(server: Server, cursor: str) -> Json:
    changes = server.want(200, "GET", "/v1/tables/orders/changes?after=" + cursor)[1]["changes"]
    tables = {name: server.want(200, "GET", "/v1/tables/" + name)[1] for name in TABLES}
    return {"redis": later.shown_redis(Client(server)),
            "changes": sorted([c["key"], c["version"]] for c in changes),
            "definitions": {name: [table.get(k) for k in ("partitions", "roots", "first_id", "slots")] for name, table in tables.items()},
            "tables": {name: later.values(server, name) for name in TABLES}}


def record(source: str, build: str, folder: str) -> Json:
    with server_of(source, build, folder) as server:
        server.want(201, "POST", "/v1/tables", {"name": "orders", "partitions": 2})
        kept = {"changes": server.want(200, "GET", "/v1/tables/orders/changes")[1]["next"]}
        fill(server, 1)
        kept |= {"moment": str(int(time.time() * 1000) - 1000), "then": later.values(server, "orders")}
        server.kvsctl("tables", "change", "orders", "--partitions", "6")
        server.kvsctl("tables", "change", "redis-0", "--slots", "on")
        server.kvsctl("tables", "change", "redis-0", "--partitions", "4")
        fill(server, 2)
        kept["shown"] = shown(server, kept["changes"])
        server.stop(signal.SIGKILL)
    return kept


def look(source: str, build: str, folder: str, kept: Json) -> None:
    with server_of(source, build, folder) as server:
        same(shown(server, kept["changes"]), kept["shown"], "opened")
        for table in TABLES:
            server.kvsctl("restore", folder + "/grown-archive", f"{table}=again-{table}")
            same(later.values(server, "again-" + table), kept["shown"]["tables"][table], "restored " + table)
        server.kvsctl("restore", folder + "/grown-archive", "orders=earlier", "--at", kept["moment"])
        same(later.values(server, "earlier"), kept["then"], "restored at a moment before the split")
