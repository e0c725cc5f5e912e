# SPDX-License-Identifier: MIT
"""What a table gets when nobody has chosen anything."""
from collections.abc import Callable

from harness import Cluster, Server, until

NewCluster = Callable[..., Cluster]


def await_level(s: Server) -> None:
    until("the level", lambda: s.must("GET", "/v1/cluster")["feature_level"] >= 11)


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
