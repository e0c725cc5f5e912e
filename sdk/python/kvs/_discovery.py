# SPDX-License-Identifier: MIT
"""Fetches the cluster map: before the first request, and again when a response suggests
that there is a newer one."""

from __future__ import annotations

import json
import logging
import time
from typing import List, Optional, Tuple

from ._map import ClusterMap
from ._pool import CHECK_SECONDS, Pool
from ._reply import NO_PROBLEM_DOCUMENT, Reply
from ._request import Request
from ._retry import RetryBudget
from ._server import Server
from ._token import Token

RESPONSE_SECONDS_MAX = 3.0
# For a newer map, while there is another server to ask.
QUICK_RESPONSE_SECONDS_MAX = 0.5
FAR_RESPONSE_SECONDS_MAX = 1.0  # the same in a zone that may be far
WAIT_SECONDS_MAX = 0.2  # for a newer map; short, so that a silent server is noticed
LISTEN_SECONDS = 1.0  # how often a client with long polls asks for a newer map
LOOK_SECONDS = 0.005  # how often calls look for the first map, while one fetches it
# What reading a document of an unexpected shape raises.
PARSE_ERRORS = (ValueError, LookupError, TypeError, AttributeError)

logger = logging.getLogger("kvs")


class MapLoader:
    """One call at a time fetches the map. Others wait for it only if there is none."""

    def __init__(
        self, cluster: ClusterMap, pool: Pool, token: Token, budget: RetryBudget
    ) -> None:
        self._map = cluster
        self._pool = pool
        self._token = token
        self._budget = budget
        self._is_stale = False
        self._check_at = 0.0
        self._listen_at = 0.0
        # A time instead of a flag, which an ill-timed exception could leave set.
        self._busy_until = 0.0

    @property
    def is_due(self) -> bool:
        return self._is_stale or self._map.version == 0

    def observe(self, reply: Reply) -> None:
        """Notes whether a response suggests that the map is outdated."""
        version = reply.headers.get("kvs-map-version", "")
        is_newer = version.isdecimal() and int(version) > self._map.version
        if is_newer or reply.status in (0, 421, 502, 503):
            self._is_stale = True

    async def pause(
        self, seconds: float, version: int, try_timeout: float, deadline: float
    ) -> None:
        """Waits before a retry. A map other than `version` ends the pause."""
        end = time.monotonic() + seconds
        while self._map.version == version and not self._pool.closed:
            if (left := end - time.monotonic()) <= 0:
                return
            if version != 0:
                await self.load(
                    min(left, WAIT_SECONDS_MAX), min(deadline, end + try_timeout)
                )
            if self._map.version == version:
                await self._pool.sleep(min(CHECK_SECONDS, end - time.monotonic()))

    async def check(self, silent: Server, deadline: float) -> None:
        """Looks for a newer map, on behalf of all attempts that are overdue."""
        if self._map.version != 0 and time.monotonic() >= self._check_at:
            self._check_at = time.monotonic() + CHECK_SECONDS
            await self.load(0, deadline, silent)

    def listen(self) -> None:
        """Looks for a newer map in the background, on behalf of all long polls."""
        now = time.monotonic()
        if self._map.version != 0 and now >= self._listen_at:
            self._listen_at = now + LISTEN_SECONDS
            self._pool.start(lambda: self.load(0, now + RESPONSE_SECONDS_MAX))

    async def load(
        self, wait: float, deadline: float, silent: Optional[Server] = None
    ) -> None:
        """Fetches a newer map, but not from `silent`. The server may wait up to `wait`
        seconds for one."""
        if time.monotonic() >= self._busy_until:
            try:
                self._busy_until = deadline
                self._is_stale = False
                self._map.source = await self._ask_servers(wait, deadline, silent)
            finally:
                self._busy_until = 0.0
        while self._map.version == 0 and not self._pool.closed:
            if time.monotonic() >= min(deadline, self._busy_until):
                return
            await self._pool.sleep(LOOK_SECONDS)

    async def _ask_servers(
        self, wait: float, deadline: float, silent: Optional[Server]
    ) -> Optional[Server]:
        """Returns the server that has the map."""
        asked: List[Optional[Server]] = [silent]
        while (now := time.monotonic()) < deadline:
            candidates = [
                server
                for server in list(self._map.servers.values())
                if (server.is_metadata or not server.is_storage)
                and not server.has_no_map
                and server.avoid_until <= now
                and server not in asked
            ]
            if not candidates:
                break
            server = min(candidates, key=lambda one: self._rank(one, now))
            asked.append(server)
            limit = deadline
            if self._map.version != 0 and len(candidates) > 1:
                is_far = self._map.may_be_far(server)
                most = (
                    FAR_RESPONSE_SECONDS_MAX if is_far else QUICK_RESPONSE_SECONDS_MAX
                )
                limit = min(deadline, now + wait + most)
            try:
                if await self._ask(server, wait, limit):
                    return server
            except PARSE_ERRORS as error:
                logger.debug("%s returned no map: %r", server.url, error)
        return None

    def _rank(self, server: Server, now: float) -> Tuple[bool, bool, bool, float]:
        """The server with the lowest rank is asked first."""
        is_silent = self._map.is_silent(server, now)
        is_other = server is not self._map.source
        return is_silent, self._map.may_be_far(server), is_other, server.failed_at

    async def _ask(self, server: Server, wait: float, deadline: float) -> bool:
        path = "/v1/metadata"
        if self._map.version != 0:
            path += f"?after={self._map.version}&wait={wait * 1000:.0f}ms"
        began = time.monotonic()
        reply = await self._get(server, path, wait, deadline)
        ended = time.monotonic()
        if reply.status == 200:
            self._map.update(json.loads(reply.body), server)
            self._budget.refill()
        zone = server.zone  # the first map has only just named it
        if zone is not None and not reply.is_unreachable:
            zone.record(reply, began, ended, is_read=False)
        if reply.status in (404, 421) and reply.code != NO_PROBLEM_DOCUMENT:
            # A storage server: its response or its settings name a metadata server.
            server.has_no_map = True
            if self._map.learn(reply.problem.get("leader")) is None:
                self._read_settings(await self._get(server, "/v1/plugins", 0, deadline))
        return reply.status in (200, 304)

    def _read_settings(self, reply: Reply) -> None:
        for plugin in json.loads(reply.body)["plugins"]:
            for option in plugin.get("options", []):
                if (plugin["name"], option["name"]) == ("storage", "metadata"):
                    for address in option["value"]:
                        self._map.learn(address)

    async def _get(
        self, server: Server, path: str, wait: float, deadline: float
    ) -> Reply:
        request = Request("GET", path).encode(server.authority, self._token.header(), 0)
        began = time.monotonic()
        limit = began + wait + RESPONSE_SECONDS_MAX
        reply = await self._pool.exchange(server, request, min(deadline, limit))
        if reply.is_unreachable:
            server.record(reply, began, time.monotonic(), is_read=False)
        return reply
