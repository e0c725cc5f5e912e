# SPDX-License-Identifier: MIT
"""A call with all its attempts: which server to ask, when to retry, and how the call ends.

Requests for items go directly to the partition's leader (`KVS-Route: direct`), which is known from
the cluster map or from a 421 response. If the leader is unknown or does not respond, any storage
server forwards the request. All other requests go to a metadata server.

The map is fetched before the first request, and again when a server mentions a newer version. A
call that is waiting to retry uses the pause to wait for a newer map."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import random
import re
import time
import weakref
from typing import Any, Callable, List, Optional, Tuple
from urllib.parse import quote

from . import _errors
from ._http import Reply
from ._map import Map, Places, Server, key_maker
from ._retry import Budget, Retry, outcome_of
from ._sockets import Connections

BAD_SECONDS = 1.0  # how long to avoid a server that did not respond
MAP_SECONDS = 3.0  # timeout for fetching the map
_OF_ITEMS = re.compile(
    r"/v1/(tables/([^/]+)/(items|indexes|batch|backup|changes)\b|restore\b)"
)

log = logging.getLogger("kvs")


class Request:
    """A request, independent of the server it is sent to.

    table   the table that the path names; None for requests about the cluster
    place   the partition key; None if any storage server will do
    keyed   send an Idempotency-Key: `key` if set, otherwise a new one
    safe    safe to repeat even without an idempotency key
    wait    for long polls: how many seconds the server may wait, in addition to the timeout
    read    parses a successful response. Raises ValueError and the like if it is invalid. For a
            batch, may return the error of an operation, which then decides whether to retry
    """

    def __init__(
        self,
        verb: str,
        path: str,
        *,
        place: Optional[bytes] = None,
        body: Optional[bytes] = None,
        content_type: Optional[str] = None,
        keyed: bool = False,
        key: Optional[str] = None,
        safe: bool = False,
        wait: float = 0.0,
        read: Optional[Callable[[Reply], Optional[Reply]]] = None,
    ) -> None:
        of_items = _OF_ITEMS.match(path)
        self.table = (of_items[2] or "") if of_items else None
        self.verb, self.path, self.place, self.body, self.wait = (
            verb,
            path,
            place,
            body,
            wait,
        )
        self.keyed, self.key, self.safe, self.read = keyed, key, safe, read
        self.write = verb not in ("GET", "HEAD")
        self.map_version = 0
        self._headers = "" if body is None else f"Content-Length: {len(body)}\r\n"
        self.header("Content-Type", content_type)
        self.header("Idempotency-Key", key)

    def __str__(self) -> str:
        return f"{self.verb} {self.path.partition('?')[0]}"

    def header(self, name: str, value: Optional[str]) -> None:
        if value is not None:
            self._headers += header(name, value)

    def data(
        self, server: Server, token: str, direct: bool, wait: float = 0.0
    ) -> bytes:
        route = "KVS-Route: direct\r\n" if direct else ""
        version = (
            "" if self.table is None else f"KVS-Map-Version: {self.map_version}\r\n"
        )
        path = self.path
        if self.wait:
            path += f"{'&' if '?' in path else '?'}wait={wait * 1000:.0f}ms"
        head = (
            f"{self.verb} {path} HTTP/1.1\r\nHost: {server.authority}\r\n"
            f"{token}{self._headers}{version}{route}\r\n"
        )
        return head.encode("ascii") + (self.body or b"")


def header(name: str, value: str) -> str:
    if not value.isprintable() or not value.isascii():
        raise _errors.InvalidRequest(f"{value!r} cannot be sent as {name}")
    return f"{name}: {value}\r\n"


class Calls:
    """The state of a client, blocking or not."""

    def __init__(
        self,
        connections: Connections,
        endpoints: List[str],
        token: Optional[str],
        timeout: float,
        try_timeout: Optional[float],
        retries_per_second: float,
    ) -> None:
        self.endpoints = endpoints
        self.begin(connections)
        self._token = (
            "" if token is None else header("Authorization", f"Bearer {token}")
        )
        self.timeout, self._try_timeout = timeout, try_timeout
        self._budget = Budget(retries_per_second)
        self.closed = False
        _all.add(self)

    def begin(self, connections: Connections) -> None:
        """Sets the initial state. Also called in child processes after a fork, because connections,
        idempotency keys and locks belong to the parent."""
        self.connections, self.map, self.new_key = (
            connections,
            Map(self.endpoints),
            key_maker(),
        )
        self._source: Optional[Server] = None  # the server that returned the latest map
        self._stale = False  # a server mentioned a newer map
        self._asking = False  # fetching the map

    # ---- a call ----

    async def call(self, r: Request, timeout: Optional[float] = None) -> Reply:
        """Returns a successful response, or raises Error."""
        if self.closed:
            raise _errors.InvalidRequest(f"{r}: the client is closed", code="closed")
        until = time.monotonic() + r.wait
        deadline = until + (timeout or self.timeout)
        patience = self._try_timeout or (deadline - until) / 3
        retry = Retry(r.write, r.keyed or r.safe, r.key is not None, deadline)
        asked, leader = None, None  # type: Optional[Server], Optional[Server]
        self._budget.earn()
        while True:
            if leader is None:
                await self.follow(deadline)
            server, direct = (leader, True) if leader else self._choose(r, asked)
            if asked is None:
                self._prepare(r)
            asked, now = server, time.monotonic()
            wait = max(0.0, until - now)
            reply = await self.connections.exchange(
                server,
                r.data(server, self._token, direct, wait),
                min(deadline, now + wait + patience),
                fresh=r.write and not retry.keyed,
                polls=r.wait > 0,
            )
            if self.closed:
                self.connections.forget(server)
            reply.doubt = reply.doubt or retry.doubt
            judged = self._judge(r, server, reply)
            judged.doubt = reply.doubt
            if judged.ok:
                return reply
            leader = (
                None
                if judged.status != 421
                else self.map.known([judged.problem.get("leader")])
            )
            pause = retry.next(
                judged, leader is not None, self._budget, time.monotonic()
            )
            log.debug(
                "%s at %s: %s %s, %s",
                r,
                server.url,
                judged.status,
                judged.problem.get("code", judged.why),
                "the end" if pause is None else f"again in {pause * 1000:.0f} ms",
            )
            if pause is None:
                reply.doubt = retry.doubt
                if reply.ok:
                    return reply
                raise reply.error(
                    str(r),
                    outcome_of(reply, retry.doubt) if r.write else None,
                    server.url,
                    r.key,
                )
            if pause > 0:
                await self._rest(pause, deadline)

    def _prepare(self, r: Request) -> None:
        """Sets what all attempts have in common: to the server, the map version is a part of the
        request, which must not change under the same idempotency key."""
        r.map_version = self.map.version
        if r.keyed and r.key is None:
            places, at = self.locate(r.table, r.place)
            r.key = (
                places.new_key(at, self.new_key)
                if places and at is not None
                else self.new_key()
            )
            r.header("Idempotency-Key", r.key)

    def _judge(self, r: Request, server: Server, reply: Reply) -> Reply:
        """Returns the reply that decides whether to retry."""
        now = time.monotonic()
        server.bad_until = 0.0 if reply.status else now + BAD_SECONDS
        newer = reply.headers.get("kvs-map-version", "")
        if (
            reply.status in (0, 421, 503)
            or newer.isdigit()
            and int(newer) > self.map.version
        ):
            self._stale = True
        if reply.ok:
            try:
                return (r.read(reply) if r.read else None) or reply
            except (ValueError, KeyError, TypeError, AttributeError) as e:
                reply.problem = {
                    "code": "bad_answer",
                    "detail": f"invalid response from {server.url}: {e}",
                }
                raise reply.error(
                    str(r), _errors.UNKNOWN if r.write else None, server.url, r.key
                ) from None
        # A 404 from a server that stores no items, or that is not kvs, does not mean that the item
        # is missing.
        if (
            r.table is not None
            and reply.status == 404
            and "kvs-partition" not in reply.headers
            and reply.problem["code"] in ("resource_not_found", "no_problem_document")
        ):
            server.storage, server.bad_until, reply.status = (
                False,
                now + BAD_SECONDS,
                421,
            )
        return reply

    # ---- choosing a server ----

    def locate(
        self, table: Optional[str], place: Optional[bytes]
    ) -> Tuple[Optional[Places], Optional[int]]:
        """Returns the partitions of a table, and the number of the one that has this key, or
        None if only servers can tell."""
        places = self.map.tables.get(table or "")
        return places, places.partition(place) if places and place is not None else None

    def leader(self, table: Optional[str], place: Optional[bytes]) -> Optional[Server]:
        """Returns the leader according to the map, or None. For requests about the cluster: the
        server that returned the map."""
        places, at = self.locate(table, place)
        return (
            self._source
            if table is None
            else places.leaders[at]
            if places and at is not None
            else None
        )

    def _choose(self, r: Request, but: Optional[Server]) -> Tuple[Server, bool]:
        """Returns a server, and whether it is the leader. If the leader is unknown or did not
        respond a moment ago, picks any server of the right kind except `but`. If all of them
        failed, picks the one that failed first."""
        now = time.monotonic()
        first, of_items = self.leader(r.table, r.place), r.table is not None
        if (
            first is not None
            and first.bad_until <= now
            and (first is not but or of_items)
        ):
            return first, of_items
        every = list(self.map.servers.values())
        able = [s for s in every if (s.storage if of_items else s.metadata)] or every
        good = [s for s in able if s.bad_until <= now and s is not but]
        return (
            random.choice(good) if good else min(able, key=lambda s: s.bad_until),
            False,
        )

    # ---- the map -----------------------------------------------------------------------------

    async def follow(self, deadline: Optional[float] = None) -> None:
        """Fetches the map if there is none yet, or if a server mentioned a newer one."""
        if self._stale or self.map.version == 0:
            await self._ask(0, deadline or time.monotonic() + self.timeout)

    async def _rest(self, pause: float, deadline: float) -> None:
        end = time.monotonic() + pause
        if self.map.version == 0 or not await self._ask(pause, deadline):
            await self.connections.sleep(max(0.0, end - time.monotonic()))

    async def _ask(self, wait: float, deadline: float) -> bool:
        """Fetches a newer map; the server may wait up to `wait` seconds for one. Only one call does
        so at a time; other calls wait for it only if there is no map yet. Returns whether there is
        a new map."""
        before = self.map.version
        if not self._asking:
            self._asking, self._stale = True, False
            try:
                await self._ask_for_map(wait, deadline)
            finally:
                self._asking = False
        while self._asking and self.map.version == 0 and time.monotonic() < deadline:
            await self.connections.sleep(0.005)
        return self.map.version != before

    async def _ask_for_map(self, wait: float, deadline: float) -> None:
        path = "/v1/metadata"
        if self.map.version:
            path += f"?after={self.map.version}&wait={wait * 1000:.0f}ms"
        tried: List[Server] = []
        while True:
            now = time.monotonic()
            able = [
                s
                for s in list(self.map.servers.values())
                if not s.no_map
                and s not in tried
                and (s.metadata or not s.storage)
                and s.bad_until <= now
            ]
            if not able or now >= deadline:
                self._source = None
                return
            server = next((s for s in able if s is self._source), able[0])
            tried.append(server)
            reply = await self._get(server, path, wait, deadline)
            try:
                if reply.status == 200:
                    self.map.read(json.loads(reply.body), server)
                if reply.status in (200, 304):
                    self._source = server
                    return
            except (ValueError, KeyError, TypeError, AttributeError, IndexError) as e:
                log.debug("%s gives no map: %r", server.url, e)
            if (
                reply.status in (404, 421)
                and reply.problem["code"] != "no_problem_document"
            ):
                server.no_map = (
                    True  # a storage server, which may name metadata servers
                )
                if self.map.known([reply.problem.get("leader")]) is None:
                    self._learn(await self._get(server, "/v1/plugins", 0, deadline))

    async def _get(
        self, server: Server, path: str, wait: float, deadline: float
    ) -> Reply:
        patience = min(MAP_SECONDS, self._try_timeout or self.timeout / 3) + wait
        reply = await self.connections.exchange(
            server,
            Request("GET", path).data(server, self._token, False),
            min(deadline, time.monotonic() + patience),
        )
        if reply.status == 0:
            server.bad_until = time.monotonic() + BAD_SECONDS
        return reply

    def _learn(self, reply: Reply) -> None:
        # If this fails, any storage server forwards requests.
        with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError):
            for plugin in json.loads(reply.body)["plugins"]:
                for option in plugin.get("options", []):
                    if (plugin["name"], option["name"]) == ("storage", "metadata"):
                        for address in option["value"]:
                            self.map.known([address])

    def close(self) -> None:
        self.closed = True
        for server in list(self.map.servers.values()):
            self.connections.forget(server)


_all: "weakref.WeakSet[Calls]" = weakref.WeakSet()


def _forked() -> None:
    for calls in _all:
        old = calls.connections
        calls.begin(type(old)(old.tls, old.answer_max))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forked)


def read_page(kind: Callable[[Any], Any], name: str) -> Callable[[Reply], None]:
    """Returns a parser for pages: a list of this name, and the cursor of the next page."""

    def read(reply: Reply) -> None:
        page = json.loads(reply.body)
        if not isinstance(page[name], list):
            raise TypeError(f"'{name}' is not a list")
        reply.value = [kind(o) for o in page[name]], page.get("next")

    return read


def path_of(table: str, rest: str, **parameters: Any) -> str:
    """Returns a path below a table, with the parameters that are not None."""
    query = "&".join(
        f"{name}={quote(value, safe='')}"
        for name, value in parameters.items()
        if value is not None
    )
    return f"/v1/tables/{table}{rest}{'?' if query else ''}{query}"
