# SPDX-License-Identifier: MIT
"""What a table gets when nobody has chosen anything."""
import os
from collections.abc import Callable
from pathlib import Path

from asking import healthy, reason
from harness import BELOW_FLOOR, RAFT, Cluster, Server, SmallCluster, release, until

NewCluster = Callable[..., Cluster]


def await_level(s: Server, level: int = 12) -> None:
    until("the level", lambda: s.must("GET", "/v1/cluster")["feature_level"] >= level)


def test_tables_that_are_filled_alike_differ_in_versions(cluster: NewCluster) -> None:
    def filled(table: str) -> str:
        s.cluster.create(table)
        s.must("PUT", f"/v1/tables/{table}/items/tea", 3)
        return str(s.must("GET", f"/v1/tables/{table}/items")["items"][0]["version"])

    (s,) = cluster(1).servers
    versions = []
    for life in "first", "second":
        s.start()
        await_level(s)
        versions += [filled(f"{life}-{n}") for n in range(2)]
        s.stop()
    assert len(set(versions)) == 4, versions


def test_factor_follows_unless_it_was_chosen(
    cluster: NewCluster, tmp_path: Path
) -> None:
    def copies(table: str) -> int:
        return len(a.cluster.partition(table)["isr"])

    (a,) = cluster(1).servers
    a.start(f"{RAFT}listen={a.raft}")
    a.cluster.create("chosen")
    a.must("POST", "/v1/tables", {"name": "usual", "partitions": 1})
    a.must("PUT", "/v1/tables/usual/items/cart", "tea")
    await_level(a)
    a.kvsctl("backup", tmp_path / "backup", "usual")
    a.kvsctl("restore", tmp_path / "backup", "usual=restored")
    for count, name in enumerate("bc", 2):
        (s,) = cluster(1).servers
        s.name = name
        join = f"plugins.service.metadata.join={a.url}"
        s.start(f"{RAFT}listen={s.raft}", f"{RAFT}join=true", join)
        until(
            "a further replica", lambda: copies("usual") == copies("restored") == count
        )
    healthy(a)
    assert a.must("GET", "/v1/tables/usual")["min_in_sync_replicas"] == 2
    assert copies("chosen") == 1


def test_older_table_needs_its_factor_confirmed(source: Path, build: Path) -> None:
    with SmallCluster(3, version=release(BELOW_FLOOR)) as c:
        c.create("one", replication_factor=1)  # the headline is "one problem"
        c.source = str(source)
        for s in c.servers:
            s.stop()
            s.build = str(build)
        for s in c.servers:
            s.start()
        reason(s, "too_few_replicas", "may date from a smaller cluster")
        said = s.kvsctl("cluster", "status", "-o", "table", status=8, text=True).stdout
        assert "tables change one" in said
        listed = s.kvsctl("tables", "list", "-o", "table", text=True).stdout
        head, row = map(str.split, listed.splitlines()[-2:])
        assert row[head.index("REPLICAS")] == "1"
        c.create("newer", replication_factor=1)
        s.kvsctl("tables", "change", "one", "--replication-factor", "1")
        healthy(s)


def test_replica_waits_for_a_server_with_room(cluster: NewCluster) -> None:
    def lacks_memory() -> bool:
        return "memory" in str(a.must("GET", "/v1/cluster")["reasons"])

    (a,), (b,) = cluster(1).servers, cluster(1).servers
    a.start(f"{RAFT}listen={a.raft}")
    await_level(a)
    a.must("POST", "/v1/tables", {"name": "large", "partitions": 1})
    for key in range(60):
        a.must("PUT", f"/v1/tables/large/items/{key}", os.urandom(400_000).hex())
    b.name = "b"
    b.settings += [f"{RAFT}listen={b.raft}", f"{RAFT}join=true"]
    b.settings.append(f"plugins.service.metadata.join={a.url}")
    b.start("plugins.service.storage.memory_limit=24MiB")
    until("the status says why", lacks_memory)
    assert a.cluster.partition("large")["replicas"] == ["a"]
    a.must("PUT", "/v1/tables/large/items/cart", "tea")
