# SPDX-License-Identifier: MIT
"""The changes of a table."""

from __future__ import annotations

from collections import deque
from datetime import datetime
from typing import TYPE_CHECKING, Any, Deque, Dict, Generic, Optional

from ._blocking import run
from ._feed import Feed
from ._request import LONG_POLL_MAX
from ._response import Row
from ._values import Item, V, lazy, time_of

if TYPE_CHECKING:
    from ._mapper import Mapper

_KEYS = "key", "key_base64", "partition_key", "partition_key_base64"


class Change(Item[V]):
    """A change of an item.

    kind        "put", "touch" (only expires_at changed), "delete" or "expire". With
                after="start", "copy" comes first, once per existing item, and then
                "copied", which has no key
    written_at  a datetime in UTC; None for copies
    transaction for one with several partition keys or tables, a dict with its "id"
                and the number of its "changes" in this table; otherwise None
    previous    in a table with keep_previous, the Item that a delete or an expiry has
                removed, with its keys and value but no version; otherwise None
    previous_lost  the server could not keep that value, as when its disk was full
    """

    def __init__(self, row: Dict[str, Any], model: Optional[Mapper]) -> None:
        self._row = row
        self._model = model
        self.kind: str = row["kind"]
        self.transaction: Optional[Dict[str, Any]] = row.get("transaction")
        self.previous_lost: bool = row.get("previous_lost", False)

    @lazy
    def previous(self) -> Optional[Item[V]]:
        if "previous" not in self._row:
            return None
        keys = {name: self._row[name] for name in _KEYS if name in self._row}
        return Item({**keys, **self._row["previous"]}, self._model)

    @lazy
    def written_at(self) -> Optional[datetime]:
        return time_of(self._row.get("written_at"))

    def __repr__(self) -> str:
        return f"<{self.kind} {self.key!r}, version {self.version}>"


class Watch(Generic[V]):
    """Iterates over the changes of a table.

    Changes of the same key arrive in order, each at least once. Waits for the next
    change and survives failures of servers. After an exception, iterating again
    continues at the same change.

    cursor  position of the last change. Store it after handling a change; after a
            restart, table.watch(after=cursor) continues there. The last changes may be
            repeated
    """

    def __init__(self, feed: Feed, model: Optional[Mapper]) -> None:
        self.cursor = feed.cursor
        self._feed = feed
        self._model = model
        self._page: Deque[Row] = deque()

    def __iter__(self) -> Watch[V]:
        return self

    def __next__(self) -> Change[V]:
        while not self._page:
            run(self.poll(LONG_POLL_MAX))
        return self._take()

    def __aiter__(self) -> Watch[V]:
        return self

    async def __anext__(self) -> Change[V]:
        while not self._page:
            await self.poll(LONG_POLL_MAX)
        return self._take()

    def _take(self) -> Change[V]:
        change: Change[V] = Change(self._page.popleft(), self._model)
        if not self._page:
            self.cursor = self._feed.cursor
        return change

    async def poll(self, wait: float) -> None:
        """Fetches the next page. The server may wait up to `wait` seconds for it."""
        self._feed.cursor = self.cursor
        self._page = deque(await self._feed.fetch(wait))
        if not self._page:
            self.cursor = self._feed.cursor
