# SPDX-License-Identifier: MIT
"""Servers with the product's defaults, and the items that they have acknowledged."""
from __future__ import annotations

import shutil
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from string import ascii_lowercase
from typing import Any

from .server import Server
from .waiting import until

RAFT, WAL = "plugins.consensus.raft.", "plugins.persistence.wal."
UNKNOWN_TABLE = ("table_not_found", "not_ready")


class Cluster:
    """`with` starts its servers a, b, .., and prints their logs after a failure."""

    def __init__(
        self,
        count: int,
        *settings: str,
        version: Sequence[object],
        transports: Sequence[str] = (),
        has_keys: bool = False,
    ) -> None:
        """`version` is the source and the build folder. `transports` get a port besides
        REST. With `has_keys`, each server encrypts with a key of its own."""
        self.source, self.build = map(str, version)
        self.settings, self.transports = settings, transports
        self.has_keys = has_keys
        self.folder, self.stack = tempfile.mkdtemp(prefix="kvs-tests-"), ExitStack()
        self.stack.callback(shutil.rmtree, self.folder)
        self.servers = [Server(self, name) for name in ascii_lowercase[:count]]
        self.items: dict[str, dict[str, int]] = {}
        self.writes = 0

    def settings_of(self, server: Server) -> list[str]:
        own = ["plugins.procedure.redis={}"] if "resp" in self.transports else []
        if len(self.servers) > 1:
            members = ",".join(f"{s.name}@{s.raft}" for s in self.servers)
            own += [f"{RAFT}listen={server.raft}", f"{RAFT}members=[{members}]"]
        return [*own, *self.settings]

    def __enter__(self) -> Cluster:
        for s in self.servers:
            s.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        with self.stack:
            for s in self.servers:
                if failure and s.process is not None:
                    print(f"--- {s.name}: {s.reasons()}", file=sys.stderr)
                    print(s.log()[-5000:], file=sys.stderr)

    def any(self) -> Server:
        return next(s for s in self.servers if s.runs())

    def wait_for_all(self, what: str, condition: Callable[[Server], bool]) -> None:
        """Except for those that have ended, or that the cluster has lost."""

        def is_settled(s: Server) -> bool:
            return condition(s) or (s.name, "lost") in self.any().reasons()

        for s in filter(Server.runs, self.servers):
            until(f"{s.name} {what}", partial(is_settled, s))

    def wait_ready(self) -> None:
        """A table that is created earlier may get no partition on some server."""
        self.wait_for_all("is ready", lambda s: s.ask("GET", "/readyz")[0] == 200)

    def wait_level(self) -> None:
        """Until all members have reported, and the cluster has their feature level."""

        def is_reached() -> bool:
            status = self.any().ask("GET", "/v1/cluster")[1]
            return bool(status.get("feature_level_held_by") == [])

        until("the feature level", is_reached)

    def create(self, table: str, **more: object) -> None:
        """Returns when every server knows the table."""

        def knows(s: Server) -> bool:
            status, page = s.ask("GET", f"/v1/tables/{table}/items?limit=1")
            return status != 0 and page.get("code") not in UNKNOWN_TABLE

        def code() -> str:
            return str(self.any().ask("POST", "/v1/tables", body | more)[1].get("code"))

        body = {"name": table, "partitions": 1, "replication_factor": len(self.servers)}
        self.wait_level()
        until("a table", lambda: code() == "already_exists")
        self.wait_for_all("knows " + table, knows)
        self.items[table] = {}

    def create_token(self, name: str, role: str, **more: object) -> str:
        """Returns it when every server accepts it."""

        def accepts(s: Server) -> bool:
            bearer = {"Authorization": "Bearer " + token}
            return s.ask("GET", "/v1/whoami", None, bearer)[0] == 200

        body = {"name": name, "role": role} | more
        token: str = self.any().must("POST", "/v1/tokens", body)["token"]
        self.wait_for_all("accepts " + name, accepts)
        return token

    def write(self, table: str, count: int = 3) -> None:
        for _ in range(count):
            self.writes += 1
            key = str(self.writes % 199)
            self.any().must("PUT", f"/v1/tables/{table}/items/{key}", self.writes)
            self.items[table][key] = self.writes

    def serves(self, server: Server, table: str) -> bool:
        """Whether the table can be read. If so, it must have everything."""
        status, page = server.ask("GET", f"/v1/tables/{table}/items?limit=1000")
        if status == 200:
            found = {item["key"]: int(item["value"]) for item in page["items"]}
            wanted = self.items[table]
            assert found == wanted, f"{table} lacks {wanted.items() - found.items()}"
        return status == 200

    def partitions(self, table: str) -> Any:
        return self.any().must("GET", f"/v1/tables/{table}/partitions")["partitions"]

    def partition(self, table: str) -> Any:
        return self.partitions(table)[0]

    def leader(self, table: str) -> Server:
        name = until("a leader", lambda: str(self.partition(table)["leader"] or ""))
        return next(s for s in self.servers if s.name == name)

    def count(self, table: str) -> int | None:
        """The number of items, or None unless the replicas of each partition agree."""
        partitions = self.partitions(table)
        counts = [{r.get("items") for r in p["replica_status"]} for p in partitions]
        agree = all(len(c) == 1 and None not in c for c in counts)
        return sum(min(c) for c in counts) if agree else None

    def is_whole(self) -> bool:
        for s in self.servers:
            assert s.runs(), s.name + " has ended"
        return (
            all(s.ask("GET", "/readyz")[0] == 200 for s in self.servers)
            and all(
                self.serves(self.any(), table) and self.count(table) == len(items)
                for table, items in self.items.items()
            )
            and self.any().must("GET", "/v1/cluster")["status"] == "healthy"
        )

    def wait_whole(self) -> None:
        until("all replicas have all items", self.is_whole)


class SmallCluster(Cluster):
    """For tests that start many servers, kill leaders, or copy data directories."""

    def settings_of(self, server: Server) -> list[str]:
        small = ["node.threads=1", WAL + "segment_size=1MiB"]
        if len(self.servers) > 1:
            small.append(RAFT + "election_timeout=400ms")
        return small + super().settings_of(server)


def filled(c: Cluster, *tables: str, **more: object) -> list[Server]:
    for table in tables:
        c.create(table, **more)
        c.write(table)
    c.wait_whole()
    return c.servers
