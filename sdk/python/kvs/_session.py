# SPDX-License-Identifier: MIT
"""A call with all its attempts; sdk/client/protocol.md has the rules."""

from __future__ import annotations

import logging
import os
import ssl
import time
from dataclasses import dataclass
from typing import Optional, Sequence, Tuple, Type

from . import _bypass
from ._discovery import PARSE_ERRORS, MapLoader
from ._errors import APPLIED
from ._keys import KeyGenerator
from ._map import ClusterMap
from ._pool import (
    CHECK_SECONDS,
    POLL_CHECK_SECONDS,
    Pool,
    Watch,
    closed_reply,
    is_from_signal_handler,
)
from ._reply import NO_PROBLEM_DOCUMENT, Reply
from ._request import Request
from ._retry import Causes, Retry, RetryBudget
from ._server import Server
from ._token import Token

logger = logging.getLogger("kvs")


@dataclass(frozen=True)
class Settings:
    """The arguments of `connect`."""

    endpoints: Sequence[str]
    token: Token
    tls: Optional[ssl.SSLContext]
    timeout: float
    try_timeout: Optional[float]
    retries_per_second: float
    max_answer: int


class Sessions:
    """Gives each process a session of its own.

    This compares process ids, because servers such as uWSGI fork without running the
    hooks of os.register_at_fork."""

    def __init__(self, settings: Settings, pool_class: Type[Pool]) -> None:
        self.settings = settings
        self._pool_class = pool_class
        self._session = Session(settings, pool_class)

    def current(self) -> Session:
        session = self._session
        if session.pid != os.getpid():
            # The old one is dropped, not closed: the parent still uses its connections.
            was_closed = session.pool.closed
            session = Session(self.settings, self._pool_class)
            session.pool.closed = was_closed
            self._session = session
        return session


class Session:
    """The state of a client in one process."""

    def __init__(self, settings: Settings, pool_class: Type[Pool]) -> None:
        self.pid = os.getpid()
        self.pool = pool_class(settings.tls, settings.max_answer)
        self.map = ClusterMap(settings.endpoints)
        self._settings = settings
        self._keys = KeyGenerator()
        self._budget = RetryBudget(settings.retries_per_second)
        self._loader = MapLoader(self.map, self.pool, settings.token, self._budget)

    async def call(
        self, request: Request, timeout: float, deadline: Optional[float] = None
    ) -> Reply:
        """Returns a successful response, or raises Error. `deadline` is for requests of
        a call that has already used a part of its timeout."""
        if request.table is not None and not request.has_slot:
            _bypass.refuse(self._settings, request)
        wait_until = time.monotonic() + request.wait
        deadline = deadline or wait_until + timeout + request.queues_for
        try_timeout = self._try_timeout(timeout) + request.queues_for
        retry = Retry(self._budget, deadline)
        request.doubt |= request.key is not None
        server: Optional[Server] = None
        redirect: Optional[Server] = None
        causes = Causes()
        self._budget.earn()
        while True:
            if redirect is None and self._loader.is_due:
                await self.load_map(deadline, timeout)
            self._prepare(request)
            version = self.map.version
            server, reply = await self._attempt(
                request, server, redirect, wait_until, try_timeout, deadline
            )
            verdict = self._examine(request, server, reply)
            if verdict.ok:
                return reply
            if verdict.code == request.final_code:
                return _conclude(request, reply)
            causes.note(verdict)
            redirect = None
            if verdict.status == 421:
                redirect = self.map.learn(verdict.problem.get("leader"))
            if redirect and redirect.is_fenced and request.table is not None:
                redirect = None  # the server that names it has an older map
            pause = None
            if request.repeatable or not request.doubt:
                pause = retry.pause(verdict, redirect is not None, time.monotonic())
            _log_failure(request, verdict, pause)
            if pause:
                await self._loader.pause(pause, version, try_timeout, deadline)
            if pause is None or request.abandoned or time.monotonic() >= deadline:
                return _conclude(request, reply)

    async def load_map(self, deadline: float, timeout: float) -> None:
        """Fetches the map if that is due. This takes at most the time of one attempt,
        because calls also work without a map."""
        if self._loader.is_due:
            limit = time.monotonic() + self._try_timeout(timeout)
            await self._loader.load(0, min(deadline, limit))

    def _try_timeout(self, timeout: float) -> float:
        return self._settings.try_timeout or timeout / 3

    def _prepare(self, request: Request) -> None:
        """Sets what all attempts have in common."""
        if request.map_version is None:
            request.map_version = self.map.version
        if request.keyed and request.key is None:
            request.key = self._keys.generate()

    async def _attempt(
        self,
        request: Request,
        last: Optional[Server],
        redirect: Optional[Server],
        wait_until: float,
        try_timeout: float,
        deadline: float,
    ) -> Tuple[Server, Reply]:
        now = time.monotonic()
        version = self.map.version
        server, is_direct = (
            (redirect, True) if redirect else self.map.choose(request, last, now)
        )
        # Long polls take no slot, so that they cannot hold up other calls.
        needs_slot = not request.wait and not request.has_slot
        while needs_slot:
            if not await self.pool.acquire(server, deadline):
                detail = f"{server.url}: no connection became free in time"
                return server, _too_late(detail)
            if server.failed_at <= now and self.map.version == version:
                break
            self.pool.release(server)  # the choice may be outdated
            now = time.monotonic()
            version = self.map.version
            server, is_direct = self.map.choose(request, last, now)
        try:
            if self.pool.closed:
                return server, closed_reply(sent=False)
            now = time.monotonic()
            if now >= deadline:
                return server, _too_late("no response in time")
            wait = max(0.0, wait_until - now)
            headers = self._settings.token.header()
            if is_direct:
                headers += "KVS-Route: direct\r\n"
            limit = min(deadline, now + wait + try_timeout)
            leader = server if is_direct else self.map.leader_of(request)
            fencings = self.map.fencings
            waits_for_leader = request.waits_for_leader(is_direct)
            is_superseded = False

            async def check() -> bool:
                nonlocal is_superseded
                if not waits_for_leader:
                    is_superseded = self._has_failed(server, now, fencings)
                else:
                    await self._loader.check(server, limit)
                if self.map.version != version:
                    is_superseded |= self.map.leader_of(request) not in (None, leader)
                return is_superseded

            watch = Watch(POLL_CHECK_SECONDS if request.wait else CHECK_SECONDS, check)
            reply = await self.pool.exchange(
                server,
                request.encode(server.authority, headers, wait),
                limit,
                reuse=request.repeatable,
                watch=watch if request.may_be_abandoned else None,
            )
            reply.superseded = is_superseded and reply.timed_out
            if not reply.superseded:
                is_read = not request.is_write and not request.wait
                server.record(reply, now, time.monotonic(), is_read)
            return server, reply
        finally:
            if needs_slot:
                self.pool.release(server)

    def _has_failed(self, server: Server, since: float, fencings: int) -> bool:
        """Whether an attempt waits in vain; see "Failover" in protocol.md."""
        if len(self.map.servers) == 1:
            return False
        self._loader.listen()
        if server.is_silent_since(since):
            return True
        may_be_fenced = server.is_fenced or not server.is_listed
        return may_be_fenced and self.map.fencings != fencings

    def _examine(self, request: Request, server: Server, reply: Reply) -> Reply:
        """Learns from a reply, and returns the one that decides whether to retry."""
        self._loader.observe(reply)
        verdict = reply
        if reply.ok and request.parse is not None:
            try:
                verdict = request.parse(reply) or reply
            except PARSE_ERRORS as error:
                if is_from_signal_handler(error):
                    raise
                reply.reject(error)
        elif request.table is not None and _is_misdirected(reply):
            server.record_no_items(time.monotonic())
            reply.status = 421
        if request.is_write:
            request.doubt |= reply.doubt or verdict.is_ambiguous
            request.is_applied |= reply.problem.get("outcome") == APPLIED
        return verdict


def _too_late(detail: str) -> Reply:
    reply = Reply.missing(detail, sent=False)
    reply.timed_out = True
    return reply


def _is_misdirected(reply: Reply) -> bool:
    """Whether a 404 says nothing about the item, because it comes from a server that
    stores no items or is not kvs."""
    return (
        reply.status == 404
        and "kvs-partition" not in reply.headers
        and reply.code in ("resource_not_found", NO_PROBLEM_DOCUMENT)
    )


def _conclude(request: Request, reply: Reply) -> Reply:
    if reply.ok:  # a batch in which some operations have failed
        return reply
    outcome = reply.outcome(request.doubt) if request.is_write else None
    if request.is_applied:
        outcome = APPLIED
    raise reply.error(str(request), outcome, request.key)


def _log_failure(request: Request, reply: Reply, pause: Optional[float]) -> None:
    action = "giving up" if pause is None else f"retrying in {pause * 1000:.0f} ms"
    logger.debug(
        "%s at %s: %s %s, %s", request, reply.endpoint, reply.status, reply.code, action
    )
