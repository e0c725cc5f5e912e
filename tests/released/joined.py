#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A standalone server that two others have joined, as stored by releases since 0.3.0, opens whole.

    joined.py SOURCE_DIR BUILD_DIR

The log has the addresses of the members. So they are fixed, and this runs in a network namespace of its own."""
import json
import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from released import ITEMS, Server, has_new_defaults, path_of, same, shown, until

FILES = ["joined-1", "joined-2", "joined-3"]
ALONE = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "-"]


def server_of(source: str, build: str, folder: str, number: int) -> Server:
    sets = [f"node.id=joined-{number}", "node.threads=1", "plugins.persistence.wal.segment_size=1MiB",
            f"plugins.consensus.raft.listen=127.0.0.1:{9310 + number}"]
    return Server(source, build, "standalone" if number == 1 else "join", f"{folder}/joined-{number}", *sets,
                  *([] if number == 1 else ["plugins.service.metadata.join=http://127.0.0.1:9201"]), port=9200 + number)


def is_healthy(server: Server) -> bool:
    cluster = server.ask("GET", "/v1/cluster")[2]
    return cluster.get("status") == "healthy" and cluster["jobs_running"] == 0 and cluster["nodes"]["active"] == 3


def voters(server: Server) -> int:
    return [m["role"] for m in server.want(200, "GET", "/v1/quorum")[1]["members"]].count("voter")


def record(source: str, build: str, folder: str) -> dict[str, Any]:
    first, *others = [server_of(source, build, folder, number) for number in (1, 2, 3)]
    first.start().wait().want(201, "POST", "/v1/tables", {"name": "users", "partitions": 4})
    for i in range(ITEMS):
        first.want(201, "PUT", path_of("users", i), f"value {i}")
    for server in others:
        server.start().wait()
    until("three servers vote", lambda: voters(first) == 3 and is_healthy(first))
    first.ask("PATCH", "/v1/tables/users", {"replication_factor": 3})
    until("the table has three replicas", lambda: is_healthy(first))
    first.want(204, "PUT", path_of("users", 0), "replaced")
    view = shown(first, ["users"])
    for server in (*others, first):
        server.kill()
    return view


def look(source: str, build: str, folder: str, then: dict[str, Any]) -> None:
    """The items are read without the server that once had them alone."""
    first, second, third = [server_of(source, build, folder, number) for number in (1, 2, 3)]
    for server in (first, second, third):
        server.start()
    for server in (first, second, third):
        server.wait()
    until("the cluster is healthy", lambda: is_healthy(second))
    until("the feature level rises", lambda: second.ask("GET", "/v1/cluster")[2].get("feature_level_held_by") == [])
    same(voters(second), 3, "voters")
    has_new_defaults(second)
    first.stop()
    second.until_led("users")
    same(shown(second, then), then, "the data of the joined servers")
    for server in (second, third):
        server.kill()


def go_alone() -> None:
    """Starts this program again in a network namespace, unless a third argument says that it is in one."""
    if len(sys.argv) > 3:
        return
    if subprocess.run([*ALONE, "true"], check=False).returncode != 0:
        print("skipped: this user cannot create a network namespace")
        sys.exit(77)
    os.execvp(ALONE[0], [*ALONE, sys.executable, "-B", *sys.argv, "alone"])


def main() -> None:
    source, build = sys.argv[1:3]
    go_alone()
    if sys.argv[3] == "record":
        print(json.dumps(record(source, build, sys.argv[4])))
        return
    recorded = sorted(Path(source).glob("tests/data/released/*/joined.tar.xz"))
    same(bool(recorded), True, "whether any release has joined.tar.xz")
    for packed in recorded:
        with tempfile.TemporaryDirectory() as folder, tarfile.open(packed) as tar:
            tar.extractall(folder)
            look(source, build, folder, json.loads((packed.parent / "shows.json").read_text(encoding="utf-8"))["joined"])
        print(f"{packed.parent.name}: joined: complete")


if __name__ == "__main__":
    main()
