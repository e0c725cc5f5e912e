#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Clusters that releases since 0.6.0 left behind when they were killed during a split and a restore open whole.

    interrupted.py SOURCE_DIR BUILD_DIR

Each release has two recordings: one while the split copied, and one while the table was frozen for the swap. In both, a restore
has got half of its backup. Like joined.py, this runs in a network namespace of its own."""
import http.client
import json
import signal
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import joined
from released import Server, same, until

Json = dict[str, Any]
STATES = ("copying", "switching")
FILES = [*joined.FILES, "backup.ndjson", "items.json"]
COUNT = 300
THROTTLE = "replica_move_bytes_per_second"


def servers_of(source: str, build: str, folder: str) -> list[Server]:
    return [joined.server_of(source, build, folder, number) for number in (1, 2, 3)]


def items(server: Server, table: str) -> Json:
    return {item["key"]: [item["value"], item["version"]] for item in server.all(f"/v1/tables/{table}/items")}


def split_state(server: Server) -> str | None:
    table = server.want(200, "GET", "/v1/tables/orders")[1]
    return next((member["state"] for member in table.values() if isinstance(member, dict) and "state" in member), None)


def item_count(server: Server) -> int:
    return sum(node.get("items") or 0 for node in server.want(200, "GET", "/v1/nodes")[1]["nodes"])


def restore_half(server: Server, backup: bytes) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection("127.0.0.1", server.port)
    connection.putrequest("POST", "/v1/restore?table=restored")
    connection.putheader("Content-Length", str(len(backup)))
    connection.endheaders(backup[: len(backup) // 2])
    return connection


def record(source: str, build: str, folder: str, state: str) -> None:
    first, *others = servers = servers_of(source, build, folder)
    for server in servers:
        server.start().wait()
    until("three servers vote", lambda: joined.voters(first) == 3 and joined.is_healthy(first))
    for table, size in (("orders", 10), ("saved", 10000)):  # half of the backup must be several pieces of a request
        first.want(201, "POST", "/v1/tables", {"name": table, "partitions": 2, "replication_factor": 3})
        first.until_led(table)
        first.want(200, "POST", f"/v1/tables/{table}/batch", [{"op": "put", "key": f"k{i}", "value": f"{i:{size}}"} for i in range(COUNT)])
    Path(folder, "items.json").write_text(json.dumps(items(first, "orders")), encoding="ascii")
    backup = first.want(200, "POST", "/v1/tables/saved/backup")[1].encode("latin-1")
    Path(folder, "backup.ndjson").write_bytes(backup)
    first.want(204, "DELETE", "/v1/tables/saved")
    until("only the orders are left", lambda: item_count(first) == 3 * COUNT)
    with_half = restore_half(first, backup)
    until("the restore has written items", lambda: item_count(first) > 3 * COUNT)
    if state == "copying":
        first.want(200, "PATCH", "/v1/configuration", {THROTTLE: 1000})
    first.ask("PATCH", "/v1/tables/orders", {"partitions": 6})
    while (seen := split_state(first)) != state:  # the table is frozen only for a moment
        same(seen, "copying", "the state of the split")
    for server in servers:
        server.signal(signal.SIGSTOP)
    for server in servers:
        server.kill()
    with_half.close()


def look(source: str, build: str, folder: str) -> None:
    then = json.loads(Path(folder, "items.json").read_bytes())
    backup = Path(folder, "backup.ndjson").read_bytes()
    saved = {line["key"]: line["value"] for line in map(json.loads, backup.splitlines()) if "key" in line}
    first, *_ = servers = [server.start() for server in servers_of(source, build, folder)]
    for server in servers:
        server.wait()
    first.until_led("orders")
    same(items(first, "orders") == then, True, "the items during the split")
    first.want(200, "PATCH", "/v1/configuration", {THROTTLE: None})
    until("the split ends", lambda: split_state(first) is None)
    first.kvsctl("tables", "change", "orders", "--partitions", "6")
    same(first.want(200, "GET", "/v1/tables/orders")[1]["partitions"], 6, "the partitions")
    same(items(first, "orders") == then, True, "the items after the split")
    if Path(folder, "joined-1/first-format").read_text(encoding="ascii").split()[-1] in ("6", "7"):
        first.want(204, "DELETE", "/v1/tables/restored")  # these releases restored into the table itself
    first.want(404, "GET", "/v1/tables/restored")
    until("the restore can be repeated", lambda: first.ask("POST", "/v1/restore?table=restored", backup)[0] == 201)
    same([len(saved), {key: value for key, (value, _) in items(first, "restored").items()} == saved], [COUNT, True], "the restored items")
    until("the cluster is healthy", lambda: joined.is_healthy(first))
    for server in servers:
        server.kill()


def main() -> None:
    source, build = sys.argv[1:3]
    joined.go_alone()
    if sys.argv[3] == "record":
        record(source, build, *sys.argv[4:6])
        return
    recorded = sorted(Path(source).glob("tests/data/released/*/interrupted-*.tar.xz"))
    same(bool(recorded), True, "whether any release has such a recording")
    for packed in recorded:
        with tempfile.TemporaryDirectory() as folder, tarfile.open(packed) as tar:
            tar.extractall(folder)
            look(source, build, folder)
        print(f"{packed.parent.name}: {packed.name}: complete", flush=True)


if __name__ == "__main__":
    main()
