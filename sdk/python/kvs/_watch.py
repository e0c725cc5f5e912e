# SPDX-License-Identifier: MIT
"""The changes of a table."""

from __future__ import annotations

from collections import deque
from datetime import datetime
from typing import TYPE_CHECKING, Any, Deque, Dict, Optional
from urllib.parse import quote

from ._blocking import run
from ._reply import Reply
from ._request import LONG_POLL_MAX, Request
from ._response import parse_page
from ._values import Item, lazy, time_of

if TYPE_CHECKING:
    from .asyncio import Table


class Change(Item):
    """A change of an item.

    kind        "put", "touch" (only expires_at changed), "delete" or "expire". With
                after="start", "copy" comes first, once per existing item, and then
                "copied", which has no key
    written_at  a datetime in UTC; None for copies
    """

    def __init__(self, row: Dict[str, Any]) -> None:
        self._row = row
        self.kind: str = row["kind"]

    @lazy
    def written_at(self) -> Optional[datetime]:
        return time_of(self._row.get("written_at"))

    def __repr__(self) -> str:
        return f"<{self.kind} {self.key!r}, version {self.version}>"


class Watch:
    """Iterates over the changes of a table.

    Changes of the same key arrive in order, each at least once. Waits for the next
    change and survives failures of servers. After an exception, iterating again
    continues at the same change.

    cursor  position of the last change. Store it after handling a change; after a
            restart, table.watch(after=cursor) continues there. The last changes may be
            repeated
    """

    def __init__(self, table: Table, path: str, cursor: str) -> None:
        self.cursor = cursor
        self._table = table
        self._path = path
        self._page: Deque[Change] = deque()
        self._next_cursor = ""

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Change:
        while not self._page:
            run(self.poll(LONG_POLL_MAX))
        return self._take()

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> Change:
        while not self._page:
            await self.poll(LONG_POLL_MAX)
        return self._take()

    def _take(self) -> Change:
        change = self._page.popleft()
        if not self._page:
            self.cursor = self._next_cursor
        return change

    async def poll(self, wait: float) -> None:
        """Fetches the next page. The server may wait up to `wait` seconds for it."""
        after = f"&after={quote(self.cursor, safe='')}" if self.cursor else ""
        request = Request(
            "GET", self._path + after, wait=wait, lean=True, parse=_parse_changes
        )
        reply = await self._table.calls.current().call(request, self._table.timeout)
        changes, self._next_cursor = reply.value
        self._page = deque(changes)
        if not changes:
            self.cursor = self._next_cursor


def _parse_changes(reply: Reply) -> None:
    page, rows = parse_page(reply, "changes")
    reply.value = list(map(Change, rows)), page.get("next")
