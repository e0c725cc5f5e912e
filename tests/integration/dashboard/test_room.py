# SPDX-License-Identifier: MIT
"""Load tests and mock data leave room for the writes of other tables."""
import itertools
from pathlib import Path

from harness import Cluster, until
from visitor import Visitor, add_user, start

LIMIT = 4 << 20


def test_runs_stop_before_the_smallest_server_is_full(
    source: Path, build: Path
) -> None:
    def have_ended() -> bool:
        assert a.ask("PUT", f"/v1/tables/carts/items/{next(keys)}", 1)[0] != 507
        assert b.metric("kvs_storage_memory_bytes") < LIMIT
        return all(map(ann.result, runs))

    c, keys = Cluster(2, version=(source, build)), itertools.count()
    with c.stack:
        a, b = c.servers
        start(a, "plugins.service.storage.memory_limit=64MiB")
        start(b, "plugins.service.storage.memory_limit=4MiB")
        for table in "carts", "trial":
            c.create(table)
            c.write(table, 1)
        add_user(a, "ann")
        ann = Visitor(a, "ann", "a-password")

        hopeless = ann.begin("/loadtests", table="trial", value_bytes=1024)
        assert "leave room" in ann.wait(hopeless)["detail"] and c.serves(a, "trial")

        runs = [
            ann.begin("/mockdata", kind=k, count=10**6) for k in ("users", "orders")
        ]
        runs.append(ann.begin("/loadtests", table="trial", keys=9000, value_bytes=1024))
        until("the end of the runs", have_ended)
        assert all(": b would use" in ann.wait(run)["detail"] for run in runs)
        assert LIMIT / 2 < b.metric("kvs_storage_memory_bytes") < LIMIT * 0.95
