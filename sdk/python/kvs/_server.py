# SPDX-License-Identifier: MIT
"""A server, and what the client has learned about it. No clock, no I/O."""

from __future__ import annotations

import re
from typing import Optional, Tuple
from urllib.parse import urlsplit

from ._errors import InvalidRequest
from ._reply import Reply
from ._zones import Zone

AVOID_SECONDS = 1.0
# For what is unlikely to change: an advertised address that cannot be reached from
# here, or an endpoint that stores no items.
AVOID_LONG_SECONDS = 60.0
UNREADY_ADDRESSES_MAX = 8

_URL = re.compile(
    r"https?://(\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::([1-9]\d{0,4}))?", re.ASCII
)


def normalize_endpoint(endpoint: str) -> str:
    """Returns the URL of an endpoint; "host" means http://host:9200."""
    url = endpoint.strip().rstrip("/")
    if "://" not in url:
        has_port = ":" in url.rpartition("]")[2]
        url = f"http://{url}" if has_port else f"http://{url}:9200"
    match = _URL.fullmatch(url)
    if match is None or int(match[2] or 0) > 65535:
        raise InvalidRequest(f"endpoint {endpoint!r} is not like http://host:9200")
    return url


class Server:
    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.url = url
        self.uses_tls = parts.scheme == "https"
        self.authority = parts.netloc
        self.host = parts.hostname or ""
        self.port = parts.port or (443 if self.uses_tls else 80)
        self.is_given = False  # one of the endpoints of `connect`
        self.is_listed = False  # the map has this address
        self.is_fenced = False  # according to the map, so it leads nothing
        self.zone: Optional[Zone] = None  # only if the cluster has several
        self.is_metadata = False
        self.is_storage = False
        self.has_no_map = False
        self.has_responded = False
        self.failed_at = 0.0
        self.avoid_until = 0.0
        self.no_items_until = 0.0
        self._unready: Tuple[str, ...] = ()  # addresses of its name; the latest is last

    def record_unready(self, address: str) -> None:
        others = (other for other in self._unready if other != address)
        self._unready = (*others, address)[-UNREADY_ADDRESSES_MAX:]

    def rank_of(self, address: str) -> int:
        """The address with the lowest rank is tried first."""
        unready = self._unready
        return unready.index(address) if address in unready else -1

    def record(self, reply: Reply, began: float, now: float, is_read: bool) -> None:
        """Notes how an attempt has ended."""
        zone = self.zone
        if zone is not None:
            zone.record(reply, began, now, is_read)
        if not reply.is_unreachable:
            self.has_responded = True
            self.avoid_until = 0.0
            return
        is_foreign = not self.is_given and not self.has_responded
        is_unroutable = is_foreign and reply.timed_out and not reply.sent
        self.failed_at = now
        self.avoid_until = now + (
            AVOID_LONG_SECONDS if is_unroutable else AVOID_SECONDS
        )

    def is_silent_since(self, time: float) -> bool:
        """Whether an attempt has failed since then, and none has had a response."""
        return self.failed_at > time and self.avoid_until > 0

    def record_no_items(self, now: float) -> None:
        self.is_storage = False
        self.failed_at = now
        self.avoid_until = now + AVOID_SECONDS
        self.no_items_until = now + AVOID_LONG_SECONDS
