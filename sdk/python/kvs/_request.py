# SPDX-License-Identifier: MIT
"""A request, independent of the server it is sent to."""

from __future__ import annotations

import re
from typing import Any, Callable, Optional
from urllib.parse import quote

from ._errors import InvalidRequest
from ._reply import Reply
from ._response import LEAN

# Seconds; limit of one long poll, so that a lost connection is noticed.
LONG_POLL_MAX = 30.0

_ITEM_PATH = re.compile(
    r"/v1/(tables/([^/]+)/(items|indexes|batch|backup|changes|live)\b|restore\b"
    r"|transactions\b)"
)
# A path whose key has the segment "." or "..". Groups: start, key, query.
_DOT_KEY = re.compile(
    r"(/v1/tables/[^/?]+/items/)"
    r"((?:[^/?]*%(?:2f|5c))?(?:\.|%2e){1,2}(?:%(?:2f|5c)[^/?]*)?)(?:\?(.*))?",
    re.IGNORECASE,
)

Parser = Callable[[Reply], Optional[Reply]]


class Request:
    """What to send, and what is known about it across attempts.

    table        the table that the path names; None for requests about the cluster
    routing_key  the partition key; None if any storage server will do
    keyed        send an Idempotency-Key: `key` if set, otherwise a new one
    repeatable   safe to send twice, with or without a key
    wait         for long polls: seconds that the server may wait, before the timeout
    lean         ask for the lean form
    parse        reads a successful response, and raises ValueError and the like if it
                 is invalid. For a batch, may return the failure of an operation, which
                 then decides whether to retry
    doubt        an attempt, or an earlier call with the same key, may have been applied
    is_applied   a server has said that an attempt was applied, but not with what result
    abandoned    the caller is gone, so there must be no further attempt
    name         what errors call it, instead of its verb and path
    has_slot     it belongs to a function, whose slot covers all its requests
    queues_for   seconds that it may wait for its items, in addition to its timeouts
    any_replica  a replica may answer, even if it is not the leader
    final_code   the code of an error that must not be retried, although it is temporary
    """

    is_applied = False
    abandoned = False
    name = ""
    has_slot = False
    queues_for = 0.0
    any_replica = False
    final_code: Optional[str] = None

    def __init__(
        self,
        verb: str,
        path: str,
        *,
        routing_key: Optional[bytes] = None,
        body: Optional[bytes] = None,
        content_type: Optional[str] = None,
        keyed: bool = False,
        key: Optional[str] = None,
        repeatable: bool = False,
        wait: float = 0.0,
        lean: bool = False,
        parse: Optional[Parser] = None,
    ) -> None:
        match = _ITEM_PATH.match(path)
        self.table = (match[2] or "") if match else None
        self.verb = verb
        self.path = _avoid_dots(path) if "." in path or "%" in path else path
        self.routing_key = routing_key
        self.body = body
        self.is_write = verb not in ("GET", "HEAD")
        self.keyed = keyed
        self.key = key
        self.repeatable = repeatable or keyed or not self.is_write
        self.wait = wait
        self.parse = parse
        self.doubt = False
        self.map_version: Optional[int] = None
        self._headers = "" if body is None else f"Content-Length: {len(body)}\r\n"
        if lean:
            self._headers += f"Accept: {LEAN}\r\n"
        self.add_header("Content-Type", content_type)
        if key is not None:
            format_header("Idempotency-Key", key)

    def __str__(self) -> str:
        return self.name or f"{self.verb} {self.path.partition('?')[0]}"

    @property
    def may_be_abandoned(self) -> bool:
        """Whether an attempt may be given up for one at another server."""
        if self.table is not None and not self.is_write:
            return True
        return self.repeatable and (self.routing_key is not None or self.wait > 0)

    def waits_for_leader(self, is_direct: bool) -> bool:
        """Whether a late response suggests that the partition will get a new leader."""
        if self.wait or self.routing_key is None:
            return False
        return is_direct or not self.any_replica

    def add_header(self, name: str, value: Optional[str]) -> None:
        if value is not None:
            self._headers += format_header(name, value)

    def encode(self, host: str, headers: str, wait: float) -> bytes:
        """Returns the bytes of one attempt. `headers`: further lines."""
        path = self.path
        if self.wait:
            path += f"{'&' if '?' in path else '?'}wait={wait * 1000:.0f}ms"
        if self.key is not None:
            headers += f"Idempotency-Key: {self.key}\r\n"
        if self.table is not None:
            headers += f"KVS-Map-Version: {self.map_version}\r\n"
        head = (
            f"{self.verb} {path} HTTP/1.1\r\nHost: {host}\r\n"
            f"{self._headers}{headers}\r\n"
        )
        return head.encode("ascii") + (self.body or b"")


def _avoid_dots(path: str) -> str:
    """Returns a path without a key that proxies could resolve. See "Keys in paths" in
    protocol.md."""
    match = _DOT_KEY.fullmatch(path)
    if not match:
        return path
    items, key, query = match.groups("")
    value = key.replace("+", "%2B").replace("&", "%26")
    if "&partition_key=" not in f"&{query}":
        query += f"{'&' if query else ''}partition_key={value}"
    return f"{items}-?{query}&real_key={value}"


def format_header(name: str, value: str) -> str:
    if not value.isprintable() or not value.isascii():
        raise InvalidRequest(f"the {name} is not one line of ASCII")
    return f"{name}: {value}\r\n"


def table_path(table: str, rest: str = "", **parameters: Any) -> str:
    """Returns a path below a table, with the parameters that are not None. A list
    repeats its parameter."""
    path, separator = f"/v1/tables/{table}{rest}", "?"
    for name, given in parameters.items():
        if given is not None:
            for value in given if isinstance(given, list) else [given]:
                path += f"{separator}{name}={quote(value, safe='')}"
                separator = "&"
    return path
