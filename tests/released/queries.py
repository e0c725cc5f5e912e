# SPDX-License-Identifier: MIT
"""Data that releases since 0.10.0 can store: compound indexes, patched items, search indexes and long values."""
import hashlib
import json
import signal
from typing import Any

import later
from released import LISTEN, PATIENT, Client, Server, same, until

Json = dict[str, Any]
FILES = ["queries"]
ORDERS = "/v1/tables/orders"
INDEXES = [
    {"name": "both", "path": "$.state,$.n", "type": "string,number"},
    {"name": "tags", "path": "$.tags[*]"},
]
LONG = 17 << 20  # more than one item holds


def server_of(source: str, build: str, folder: str) -> Server:
    sets = ("plugins.command.json={}", "plugins.command.search={}", "plugins.persistence.wal.segment_size=1MiB")
    return Server(source, build, "standalone", folder + "/queries", LISTEN, PATIENT, *sets)


def fill(server: Server, mark: str) -> None:
    r = Client(server)
    for i in range(20):
        order = {"state": ("open", "done")[i % 2], "n": i * 1.5, "tags": [f"t{i % 3}", mark], "a b": {"c": f"word{i % 4}"}}
        server.want(201, "PUT", f"{ORDERS}/items/{mark}-{i:02d}", order)
        r("JSON.SET", f"doc:{mark}-{i:02d}", "$", json.dumps(order))
        r("HSET", f"row:{mark}-{i:02d}", "state", order["state"], "n", order["n"])
    headers = {"Content-Type": "application/merge-patch+json", "Idempotency-Key": "patch-" + mark}
    server.want(204, "PATCH", f"{ORDERS}/items/{mark}-03", {"state": "paid"}, headers)
    same(r("HSET", "long", mark, mark * LONG), ":1", "a long value of a field")


def shown(server: Server) -> Json:
    r = Client(server)
    searches = [("docs", "@tags:{t1} @n:[3 20]"), ("docs", "@c:word2"), ("rows", "@state:{open}")]
    return {"indexes": {i["name"]: [item["key"] for item in server.all(f"{ORDERS}/indexes/{i['name']}/items?eq={value}")]
                        for i, value in zip(INDEXES, ("open", "t1"))},
            "orders": later.values(server, "orders"),
            "searches": [sorted(r("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 100)[1:]) for index, query in searches],
            "long": [hashlib.sha1(r("HGET", "long", mark).encode()).hexdigest() for mark in "12"]}


def record(source: str, build: str, folder: str) -> Json:
    with server_of(source, build, folder) as server:
        until("the table exists", lambda: server.ask("POST", "/v1/tables", {"name": "orders", "partitions": 2, "indexes": INDEXES})[0] == 201)
        r = Client(server)
        same(r("FT.CREATE", "docs", "ON", "JSON", "PREFIX", 1, "doc:", "SCHEMA", "$.tags[*]", "AS", "tags", "TAG", "$.n", "AS", "n", "NUMERIC",
               '$["a b"].c', "AS", "c", "TEXT"), "+OK", "an index of documents")
        same(r("FT.CREATE", "rows", "PREFIX", 1, "row:", "SCHEMA", "state", "TAG"), "+OK", "an index of hashes")
        fill(server, "1")
        server.snapshot()
        fill(server, "2")
        kept = shown(server)
        server.stop(signal.SIGKILL)
    return kept


def look(source: str, build: str, folder: str, kept: Json) -> None:
    with server_of(source, build, folder) as server:
        same(shown(server), kept, "opened")
