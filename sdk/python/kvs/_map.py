# SPDX-License-Identifier: MIT
"""The cluster map: which servers there are, which of them leads each partition, and
which one to ask. No clock, no I/O."""

from __future__ import annotations

import contextlib
import random
from typing import Any, Dict, Hashable, List, Optional, Sequence, Tuple

from . import _hashing
from ._errors import InvalidRequest
from ._request import Request
from ._server import Server, normalize_endpoint
from ._zones import Distance, Zone


class TableLayout:
    """The partitions of a table, and the settings that the client needs."""

    def __init__(self, table: Dict[str, Any]) -> None:
        how = table.get("hash") or {}
        self.count = int(table["partitions"])
        self.roots = int(table.get("roots", self.count))  # before its first split
        self.each = self.count // max(self.roots, 1)
        self.seed = int(how.get("seed", 0))
        self.ttl_ms = int(table.get("ttl_ms", 0))
        self.evicts = table.get("when_full") == "evict"
        self.leaders: List[Optional[Server]] = [None] * self.count
        # Set if all partitions have the same leader, which saves hashing.
        self.only_leader: Optional[Server] = None
        is_jump = how.get("algorithm") == "jump-xxh3-64"
        self.can_hash = is_jump and how.get("version") in (1, 2)

    def partition(self, routing_key: Optional[bytes]) -> Optional[int]:
        """Returns the partition of a key, or None if only servers can tell."""
        if routing_key is None or not self.can_hash:
            return None
        return _hashing.partition(routing_key, self.seed, self.roots, self.each)

    def destination(self, routing_key: bytes) -> Hashable:
        """Returns the leader for a key, or else what `partition` returns."""
        partition = self.partition(routing_key)
        return partition if partition is None else self.leaders[partition] or partition

    def root(self, routing_key: Optional[bytes]) -> Optional[int]:
        """The same for the partition that it had before the first split."""
        if routing_key is None or not self.can_hash:
            return None
        return _hashing.partition(routing_key, self.seed, self.roots, 1)


class ClusterMap:
    """`version` is 0 until there is a map. `source` is the server that returned it.
    `fencings` counts how often a map has declared another server as failed."""

    def __init__(self, endpoints: Sequence[str]) -> None:
        self.version = 0
        self.fencings = 0
        self.source: Optional[Server] = None
        self.tables: Dict[Optional[str], TableLayout] = {}
        self.servers: Dict[str, Server] = {}
        self._zones: Dict[str, Zone] = {}
        self._has_far_zones = False
        self._cluster_id = ""
        self._https_only = any("https://" in endpoint for endpoint in endpoints)
        if not endpoints:
            raise InvalidRequest("no endpoint was given")
        for endpoint in endpoints:
            self._add(endpoint).is_given = True

    def _add(self, endpoint: str) -> Server:
        url = normalize_endpoint(endpoint)
        if self._https_only and not url.startswith("https"):
            raise InvalidRequest(
                f"endpoint {endpoint!r} is http, while others are https"
            )
        return self.servers.setdefault(url, Server(url))

    def learn(self, *endpoints: Any) -> Optional[Server]:
        """Returns the server for the first endpoint that this client can use."""
        for endpoint in endpoints:
            if isinstance(endpoint, str):
                with contextlib.suppress(InvalidRequest):
                    return self._add(endpoint)
        return None

    def update(self, document: Dict[str, Any], source: Server) -> None:
        """Reads the response to GET /v1/metadata, unless it is an older map of the same
        cluster. Raises KeyError and the like if it is not a map."""
        version = int(document["version"])
        cluster_id = str(document["cluster_id"])
        if cluster_id == self._cluster_id and version < self.version:
            return
        members = document["members"]
        nodes = document["nodes"]
        # A single server is used at the address where it responded, whatever address it
        # reports: it may listen on all interfaces or be behind a proxy.
        alone = len(members) == len(nodes) == 1 and members[0]["id"] == nodes[0]["id"]
        by_id = {
            one["id"]: source if alone else self.learn(*one["endpoints"])
            for one in members + nodes
        }
        layouts = {table["id"]: TableLayout(table) for table in document["tables"]}
        racks = {by_id[one["id"]]: one.get("rack") for one in members + nodes}
        zones = {
            name: self._zones.get(name) or Zone() for name in racks.values() if name
        }
        self._zones = zones if len(zones) > 1 else {}
        self._has_far_zones = document.get("settings", {}).get("far") is True
        for one in document["partitions"]:
            layouts[one["table"]].leaders[one["partition"]] = by_id.get(one["leader"])
        for layout in layouts.values():
            if len(set(layout.leaders)) == 1:
                layout.only_leader = layout.leaders[0]
        storage = {by_id[one["id"]] for one in nodes}
        metadata = {by_id[one["id"]] for one in members}
        fenced = {by_id[one["id"]] for one in nodes if one.get("state") == "fenced"}
        for server in list(self.servers.values()):
            self.fencings += server in fenced and not server.is_fenced
            server.is_fenced = server in fenced
            server.zone = self._zones.get(racks.get(server) or "")
            server.is_storage = server in storage
            server.is_listed = server in storage or server in metadata
            server.is_metadata |= server in metadata or server is source
        self.tables = {one["name"]: layouts[one["id"]] for one in document["tables"]}
        self._cluster_id = cluster_id
        self.version = version

    def leader(self, table: str, routing_key: Optional[bytes]) -> Optional[Server]:
        layout = self.tables.get(table)
        if layout is None or routing_key is None:
            return None
        if layout.only_leader is not None:
            return layout.only_leader
        partition = layout.partition(routing_key)
        return None if partition is None else layout.leaders[partition]

    def leader_of(self, request: Request) -> Optional[Server]:
        return self.leader(request.table or "", request.routing_key)

    def choose(
        self, request: Request, last: Optional[Server], now: float
    ) -> Tuple[Server, bool]:
        """Returns the server to ask, and whether it is the leader of the partition.
        `last` is the server of the previous attempt."""
        if request.table is None:
            first = None if self.source is last else self.source
        else:
            first = self.leader(request.table, request.routing_key)
        if request.any_replica and self._has_far_zones and first is not None:
            first = first if self._distance(first, now) == Distance.NEAR else None
        if first is not None and first.avoid_until <= now:
            return first, request.table is not None
        return self._choose_any(request.table is not None, last, now), False

    def is_silent(self, server: Server, now: float) -> bool:
        return self._distance(server, now) == Distance.SILENT

    def may_be_far(self, server: Server) -> bool:
        zone = server.zone
        return self._has_far_zones and not (zone is not None and zone.is_near)

    def _distance(self, server: Server, now: float) -> Distance:
        zone, source = server.zone, self.source
        if zone is not None and (server.is_fenced or zone.silent_until > now):
            return Distance.SILENT
        if zone is None or not self._has_far_zones:
            return Distance.UNKNOWN
        return zone.distance(source is not None and source.zone is zone)

    def _choose_any(
        self, for_items: bool, last: Optional[Server], now: float
    ) -> Server:
        every = list(self.servers.values())
        # The advertised addresses may be unreachable from here, as with mapped ports.
        spare = [s for s in every if s.is_given and not s.is_listed]
        if for_items:
            able = [s for s in every if s.is_storage]
            spare = [s for s in spare if s.no_items_until <= now]
        else:
            able = [s for s in every if s.is_metadata]
            spare = [s for s in spare if not s.has_no_map]
        able = able or spare or every

        def usable(servers: List[Server]) -> List[Server]:
            return [s for s in servers if s.avoid_until <= now and s is not last]

        choices = usable(able)
        if for_items:  # a fenced server may be frozen
            choices = [s for s in choices if not s.is_fenced] or choices
        heard = [s for s in choices if not self.is_silent(s, now)]
        choices = heard or choices
        if any(s.avoid_until > now for s in able):
            proven = [s for s in choices if s.has_responded]
            choices = proven or usable(spare) or choices
        if choices:
            return min(choices, key=lambda s: (self._distance(s, now), random.random()))
        return min(able + spare, key=lambda s: (s.avoid_until > now, s.failed_at))
