#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""This build meets clusters of a release below the floor; see README.md.

    floor.py SOURCE_DIR BUILD_DIR"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from mixed import STORAGE, VOTERS, Cluster, Tree
from released import WAIT_S, Server, same, until

import harness

NEW: Tree = (os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
OLD, FLOOR = harness.release(harness.BELOW_FLOOR), harness.release(harness.AT_FLOOR)
ITEMS = "/v1/tables/t/items"


def restart(c: harness.Cluster, server: harness.Server, tree: Tree) -> None:
    server.stop()
    c.source, server.build = tree
    server.start()


def level(server: harness.Server) -> int:
    return int(server.ask("GET", "/v1/cluster")[1].get("feature_level", 0))


def two_of_three_return(_folder: str) -> None:
    """The server that stays away does not keep the others below the floor. It cannot return as it was."""
    with harness.SmallCluster(3, version=OLD) as c:
        first, second, third = harness.filled(c, "t", partitions=4)
        below = level(first)
        harness.kill(first, second, third)
        for server in (first, second):
            restart(c, server, NEW)
        until(
            "they serve all items",
            lambda: c.serves(first, "t") and c.serves(second, "t"),
        )
        same(level(first), below + 1, "the level")
        c.write("t")
        restart(c, third, OLD)
        until("the old server is told", lambda: "too old" in third.log())
        restart(c, third, NEW)
        c.wait_whole()
        until("the level rises", lambda: level(first) == below + 2)


def combined_server_is_early(_folder: str) -> None:
    with harness.SmallCluster(3, version=OLD) as c:
        first, second, early = harness.filled(c, "t", partitions=4)
        below = level(first)
        restart(c, early, NEW)
        for server in (early, first):
            until(
                "the log says what to do",
                lambda: "stop them all for the upgrade, or upgrade them to 0."
                in server.log(),
            )
        c.write("t")
        same(
            [early.ask("GET", "/readyz")[0], level(first)],
            [503, below],
            "its readiness, and the level",
        )
        for server in (first, second):
            restart(c, server, FLOOR)
        c.wait_whole()
        same(
            [c.serves(early, "t"), level(first)],
            [True, below + 1],
            "whether it has joined, and the level",
        )


def with_tokens(folder: str) -> Cluster:
    words = [
        OLD.build + "/bin/kvsd",
        "token",
        "new",
        "--name",
        "root",
        "--role",
        "admin",
        "--file",
        folder + "/tokens",
    ]
    token = subprocess.run(
        words, check=True, capture_output=True, text=True
    ).stdout.strip()
    Path(folder, "secret").write_text(
        "only-for-this-test-of-the-floor\n", encoding="ascii"
    )
    return Cluster(
        folder,
        f"node.access.tokens_file={folder}/tokens",
        f"node.access.cluster_secret_file={folder}/secret",
        token=token,
    )


def fill(cluster: Cluster) -> None:
    for name in VOTERS + STORAGE:
        cluster.start(OLD, name)
    cluster.until_healthy()
    until(
        "the cluster has its level",
        lambda: cluster.get("/v1/cluster").get("feature_level_held_by") == [],
    )
    cluster.servers["metadata-1"].want(
        201,
        "POST",
        "/v1/tables",
        {"name": "t", "partitions": 6, "replication_factor": 3},
    )
    write(cluster, "before")


def write(cluster: Cluster, mark: str) -> None:
    for i in range(20):
        until(
            "a write",
            lambda: cluster.servers["storage-1"].ask(
                "PUT", f"{ITEMS}/{mark}{i}", "value"
            )[0]
            < 300,
        )


def count(server: Server) -> int:
    server.until_led("t")
    return len(server.all(ITEMS))


def until_waiting(server: Server, advice: str) -> None:
    until(
        f"the server advises '{advice}'",
        lambda: server.runs()
        and "cluster_too_old" in server.log()
        and advice in str(server.ask("GET", "/readyz")[2]),
    )
    same(
        [server.ask("GET", path)[0] for path in ("/readyz", ITEMS, ITEMS + "/before0")],
        [503] * 3,
        "its responses",
    )


def storage_server_is_early(folder: str) -> None:
    """It waits also while the metadata servers are upgraded, and another storage server is not."""
    with with_tokens(folder) as cluster:
        fill(cluster)
        early = cluster.start(NEW, "storage-3")
        until_waiting(
            early, "Stop all servers for the upgrade, or upgrade the others to 0."
        )
        write(cluster, "during")
        for name in [*VOTERS, "storage-1"]:
            cluster.start(FLOOR, name).wait()
        until(
            "only the old server holds the level back",
            lambda: cluster.get("/v1/cluster").get("feature_level_held_by")
            == ["storage-2"],
        )
        until_waiting(early, "feature_level_held_by")
        write(cluster, "later")
        cluster.start(FLOOR, "storage-2")
        cluster.until_healthy()
        cluster.servers["storage-1"].stop()
        same(count(early), 60, "the items")


def metadata_servers_are_early(folder: str) -> None:
    """The old storage servers lose their sessions, are told why, and keep their data."""
    with with_tokens(folder) as cluster:
        fill(cluster)
        cluster.servers["metadata-1"].want(
            200, "PATCH", "/v1/configuration", {"session_timeout": "10s"}
        )  # they outlast the restart
        for name in VOTERS:
            cluster.servers[name].kill()
        for name in VOTERS:
            cluster.start(NEW, name)
        for name in STORAGE:
            cluster.until_said([name], "too old")
        until(
            "they are fenced",
            lambda: cluster.get("/v1/cluster").get("nodes", {}).get("active") == 0,
        )
        for name in STORAGE:
            cluster.start(NEW, name)
        cluster.until_healthy()
        same(count(cluster.servers["storage-1"]), 20, "the items")


def old_plugin_is_refused(folder: str) -> None:
    """The data directory stays as it was, so the former version still starts."""
    with Server(*OLD, "standalone", folder + "/data") as server:
        server.stop()
    os.mkdir(folder + "/plugins")
    shutil.copy(OLD.build + "/lib/kvs/plugins/compression-lz4.so", folder + "/plugins")
    server = Server(
        *NEW, "standalone", folder + "/data", f"node.plugin_dir={folder}/plugins"
    ).start()
    same(
        [server.process.wait(WAIT_S) != 0, "Rebuild it" in server.log()],
        [True, True],
        "the refusal",
    )
    with Server(*OLD, "standalone", folder + "/data") as server:
        server.stop()


def main() -> None:
    for case in (
        old_plugin_is_refused,
        two_of_three_return,
        combined_server_is_early,
        storage_server_is_early,
        metadata_servers_are_early,
    ):
        with tempfile.TemporaryDirectory() as folder:
            case(folder)
        print(case.__name__ + ": ok", flush=True)


if __name__ == "__main__":
    main()
