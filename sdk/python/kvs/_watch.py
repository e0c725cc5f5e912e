# SPDX-License-Identifier: MIT
"""The changes of a table, and locks."""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, Any, Callable, Dict, List, Optional
from urllib.parse import quote

from . import _errors
from ._calls import Calls, Request, read_page
from ._sockets import End, run
from ._values import Duration, Item, Key, seconds, time_of

if TYPE_CHECKING:
    from .asyncio import Table

WAIT = 30.0  # seconds; limit of one long poll, so that a dead server is noticed


class Change(Item):
    """A change of an item.

    kind        "put", "touch" (only expires_at changed), "delete" or "expire". With after="start",
                "copy" comes first, once per existing item, and then "copied", which has no key
    written_at  a datetime in UTC; None for copies
    """

    def __init__(self, o: Dict[str, Any]) -> None:
        super().__init__(o)
        self.kind: str = o["kind"]
        self.written_at = time_of(o.get("written_at"))

    def __repr__(self) -> str:
        return f"<{self.kind} {self.key!r}, version {self.version}>"


class Watch:
    """Iterates over the changes of a table. Changes of the same key arrive in order, each at least
    once. Waits for the next change and survives failures of servers. After an exception, iterating
    again continues at the same change.

    cursor  position of the last change. Store it after handling a change; after a restart,
            table.watch(after=cursor) continues there. The last changes may be repeated
    """

    def __init__(self, calls: Calls, path: str, cursor: str) -> None:
        self.cursor, self._calls, self._path = cursor, calls, path
        self._page: List[Change] = []
        self._next = ""  # cursor for the next page

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Change:
        return run(self.__anext__())

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> Change:
        while not self._page:
            await self.poll(WAIT)
        change = self._page.pop(0)
        if not self._page:
            self.cursor = self._next
        return change

    async def poll(self, wait: float) -> None:
        """Fetches the next page. The server may wait up to `wait` seconds for changes."""
        path = self._path + (
            f"&after={quote(self.cursor, safe='')}" if self.cursor else ""
        )
        r = Request("GET", path, wait=wait, read=read_page(Change, "changes"))
        self._page, self._next = (await self._calls.call(r)).value
        if not self._page:
            self.cursor = self._next


class Lock:
    """A lock: an item that exists while the lock is held, and is renewed in the background.

    fence  text that increases with each holder. Store it with what you write and reject smaller
           ones: this stops a holder that was suspended and has not noticed that it lost the lock
    left   how many seconds the lock is certain to be held; 0.0 if it is lost or not held
    """

    fence = ""

    def __init__(
        self,
        table: Table,
        key: Key,
        ttl: Duration,
        wait: Optional[Duration],
        value: Any,
        on_lost: Optional[Callable[[], Any]],
    ) -> None:
        self._table, self._key, self._value, self._on_lost = table, key, value, on_lost
        self._ttl, self._wait = seconds(ttl) or 0.0, seconds(wait)
        self._version, self._doubt = "", None  # type: str, Optional[str]
        self._sent = self._until = 0.0
        self._end: Optional[End] = None

    @property
    def left(self) -> float:
        return max(0.0, self._until - time.monotonic())

    def __enter__(self) -> Lock:
        return run(self.__aenter__())

    def __exit__(self, *error: Any) -> None:
        run(self.__aexit__(*error))

    async def __aenter__(self) -> Lock:
        until = math.inf if self._wait is None else time.monotonic() + self._wait
        while not self._end:
            self._sent = time.monotonic()
            try:
                version = await self._table.put(
                    self._key, self._value, ttl=self._ttl, if_absent=True
                )
            except _errors.ConditionFailed:
                left = until - time.monotonic()
                if left <= 0:
                    raise
                await self._table.wait(self._key, "*", timeout=min(left, WAIT))
                continue
            self._hold(version)
            epoch, _, offset = version.partition("-")
            self.fence = f"{epoch:0>10}-{offset:0>20}"
            self._end = await self._table.calls.connections.repeat(
                self._renew, self._ttl / 3
            )
        return self

    def _hold(self, version: str) -> None:
        self._version, self._doubt = version, None
        self._until = self._sent + self._ttl

    async def _renew(self) -> Optional[float]:
        """Returns the pause until the next renewal, or None if the lock is lost."""
        if self._doubt is None:
            self._sent = time.monotonic()
        pause = self._ttl / 3
        table = self._table._within(min(pause, self.left + 0.001))
        try:
            self._hold(
                await table.put(
                    self._key,
                    self._value,
                    ttl=self._ttl,
                    if_version=self._version,
                    idempotency_key=self._doubt,
                )
            )
        except _errors.Error as e:
            self._doubt = (
                e.idempotency_key if isinstance(e, _errors.OutcomeUnknown) else None
            )
            self._until = 0.0 if isinstance(e, _errors.ConditionFailed) else self._until
            pause = self._ttl / 30
        if self.left:
            return min(pause, self.left)
        if self._on_lost:
            self._on_lost()
        return None

    async def __aexit__(self, kind: Any, *_: Any) -> None:
        end, self._end = self._end, None
        if end is not None:
            await end()
        try:
            is_held = bool(self.left) and await self._table.delete(
                self._key, if_version=self._version
            )
        except _errors.Error as e:
            is_held = not isinstance(
                e, _errors.ConditionFailed
            )  # if this fails, the lock expires
        self._until = 0.0
        if not is_held and kind is None:
            raise _errors.LockLost(
                f"lock {self._key!r} in {self._table.name} was lost before it "
                "was released",
                code="lock_lost",
            )
