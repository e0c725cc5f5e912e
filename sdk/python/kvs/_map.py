# SPDX-License-Identifier: MIT
"""The cluster map: which servers there are, and which of them leads each partition. No I/O."""

from __future__ import annotations

import contextlib
import itertools
import re
import secrets
from collections import defaultdict
from typing import Any, Callable, Dict, List, Optional, Set
from urllib.parse import urlsplit

from . import _hashing
from ._errors import InvalidRequest

KEYS_KEPT = 32  # spare idempotency keys per partition
KEY_TRIES = 256
_URL = re.compile(
    r"https?://(\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::([1-9]\d{0,4}))?", re.ASCII
)


class Server:
    """A server of any kind. Lives as long as its client."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.url, self.tls, self.authority = url, parts.scheme == "https", parts.netloc
        self.host, self.port = parts.hostname or "", parts.port or (
            443 if self.tls else 80
        )
        self.metadata = False  # handles requests about the cluster
        self.storage = False  # stores items
        self.no_map = False  # does not have the map
        self.bad_until = 0.0  # avoid it until then, because it did not respond


def key_maker() -> Callable[[], str]:
    """Returns a generator of idempotency keys that are unique across all clients."""
    prefix, numbers = secrets.token_urlsafe(8)[:10], itertools.count()
    return lambda: f"{prefix}{next(numbers):x}"


class Places:
    """The partitions of a table."""

    def __init__(self, table: Dict[str, Any]) -> None:
        how = table.get("hash") or {}
        self.count, self.seed = int(table["partitions"]), int(how.get("seed", 0))
        self.leaders: List[Optional[Server]] = [None] * self.count
        self.known = (how.get("algorithm"), how.get("version")) == ("jump-xxh3-64", 1)
        self.spare_keys: Dict[int, List[str]] = defaultdict(list)

    def partition(self, place: bytes) -> Optional[int]:
        """Returns the partition of a partition key, or None if only servers can tell."""
        return _hashing.partition(place, self.seed, self.count) if self.known else None

    def new_key(self, partition: int, make: Callable[[], str]) -> str:
        """Returns an idempotency key that hashes to this partition, because the server then stores
        it together with the write. Keys that hash to other partitions are kept for later.
        """
        with contextlib.suppress(IndexError):
            return self.spare_keys[partition].pop()
        for _ in range(KEY_TRIES):
            key = make()
            at = _hashing.jump(_hashing.hash64(key.encode(), self.seed), self.count)
            if at == partition:
                return key
            if len(self.spare_keys[at]) < KEYS_KEPT:
                self.spare_keys[at].append(key)
        return key


class Map:
    def __init__(self, endpoints: List[str]) -> None:
        self.version, self.cluster = 0, ""  # none yet
        self.tables: Dict[str, Places] = {}
        self.servers: Dict[str, Server] = {}
        self._https_only = any(e.startswith("https://") for e in endpoints)
        for endpoint in endpoints:
            self.server(endpoint)

    def server(self, endpoint: str) -> Server:
        """Returns the server with this endpoint, which is added if necessary. "host" means
        http://host:9200."""
        url = endpoint.strip().rstrip("/")
        if "://" not in url:
            url = (
                f"http://{url}"
                if ":" in url.rpartition("]")[2]
                else f"http://{url}:9200"
            )
        match = _URL.fullmatch(url)
        if match is None or int(match[2] or 0) > 65535:
            raise InvalidRequest(f"endpoint {endpoint!r} is not like http://host:9200")
        if self._https_only and not url.startswith("https"):
            raise InvalidRequest(
                f"endpoint {endpoint!r} is http, while others are https"
            )
        return self.servers.setdefault(url, Server(url))

    def known(self, endpoints: List[Any]) -> Optional[Server]:
        """Returns the server for the first endpoint that this client can use."""
        for endpoint in endpoints:
            with contextlib.suppress(InvalidRequest):
                return self.server(endpoint) if isinstance(endpoint, str) else None
        return None

    def read(self, root: Dict[str, Any], source: Server) -> None:
        """Reads the response to GET /v1/metadata. Raises KeyError and the like if it is not a map,
        and then changes nothing. Ignores older maps of the same cluster."""
        version, cluster = int(root["version"]), str(root["cluster_id"])
        if cluster == self.cluster and version < self.version:
            return
        tables = {t["id"]: Places(t) for t in root["tables"]}
        members, nodes = root["members"], root["nodes"]
        # A single server is used at the address where it responded, whatever address it reports: it
        # may listen on all interfaces or be behind a proxy.
        alone = len(members) == len(nodes) == 1 and members[0]["id"] == nodes[0]["id"]
        ids: Dict[str, Optional[Server]] = {
            o["id"]: source if alone else self.known(o["endpoints"])
            for o in members + nodes
        }
        for p in root["partitions"]:
            tables[p["table"]].leaders[p["partition"]] = ids.get(p["leader"] or "")
        storage: Set[Optional[Server]] = {ids[o["id"]] for o in nodes}
        metadata: Set[Optional[Server]] = {ids[o["id"]] for o in members} | {source}
        for server in list(self.servers.values()):
            server.storage = server in storage
            server.metadata = server.metadata or server in metadata
        self.tables = {t["name"]: tables[t["id"]] for t in root["tables"]}
        self.version, self.cluster = version, cluster
