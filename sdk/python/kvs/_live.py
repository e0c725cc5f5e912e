# SPDX-License-Identifier: MIT
"""Live queries; see "Live queries" in sdk/client/protocol.md."""

from __future__ import annotations

from dataclasses import dataclass
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Dict, Generic, List, Optional, Tuple
from urllib.parse import quote

from ._blocking import run
from ._reply import Reply
from ._request import LONG_POLL_MAX, Request
from ._response import parse_page
from ._values import Item, V

if TYPE_CHECKING:
    from ._mapper import Mapper
    from .asyncio import Table

Entry = Tuple[str, Item[Any]]  # with the text by which it is sorted


@dataclass(frozen=True)
class LiveChange(Generic[V]):
    """How an item differs from the previous snapshot.

    kind  "enter", "change" or "leave"
    item  as it is now; None if it has left the result
    old   as it was; None if it has entered
    """

    kind: str
    item: Optional[Item[V]]
    old: Optional[Item[V]]


@dataclass(frozen=True)
class Snapshot(Generic[V]):
    """The result of a live query.

    items    all that match, in the order of the query
    changes  the differences from the previous snapshot. In the first, all items enter
    """

    items: List[Item[V]]
    changes: List[LiveChange[V]]


class Live(Generic[V]):
    """Iterates over the snapshots of a live query: the first result, and another
    whenever that changes. Survives failures of servers. After an exception, iterating
    again continues at the same place."""

    def __init__(
        self,
        table: Table[V],
        path: str,
        routing_key: Optional[bytes],
        model: Optional[Mapper],
        descending: bool,
    ) -> None:
        self._table = table
        self._path = path
        self._routing_key = routing_key
        self._model = model
        self._descending = descending
        self._cursor = "start"
        self._is_first = True
        self._held: Dict[str, Entry] = {}
        # For the ids that pages have named since the last snapshot, what that one had.
        self._shown: Dict[str, Optional[Entry]] = {}

    def __iter__(self) -> Live[V]:
        return self

    def __next__(self) -> Snapshot[V]:
        return run(self.__anext__())

    def __aiter__(self) -> Live[V]:
        return self

    async def __anext__(self) -> Snapshot[V]:
        while True:
            if not await self._read_page():
                continue
            changes = self._take_changes()
            if changes or self._is_first:
                self._is_first = False
                entries = sorted(
                    self._held.values(), key=itemgetter(0), reverse=self._descending
                )
                return Snapshot([item for _, item in entries], changes)

    async def _read_page(self) -> bool:
        """Returns whether the result is complete."""
        request = Request(
            "GET",
            f"{self._path}&after={quote(self._cursor, safe='')}",
            routing_key=self._routing_key,
            wait=0 if self._cursor == "start" else LONG_POLL_MAX,
            parse=self._parse,
        )
        reply = await self._table.calls.current().call(request, self._table.timeout)
        page, entries = reply.value
        forgotten = [(id, None) for id in self._held] if page.get("reset") else []
        for id, entry in forgotten + entries:
            if entry is not None or id in self._held:
                self._shown.setdefault(id, self._held.pop(id, None))
            if entry is not None:
                self._held[id] = entry
        self._cursor = page["next"]
        return bool(page.get("ready"))

    def _parse(self, reply: Reply) -> None:
        def entry_of(row: Dict[str, Any]) -> Optional[Entry]:
            if "item" not in row:
                return None
            sort = (
                row.get("sort_desc", row["sort"]) if self._descending else row["sort"]
            )
            return str(sort), Item(dict(row["item"]), self._model)

        page, rows = parse_page(reply, "changes")
        if not page["next"]:
            raise ValueError("it has no cursor")
        reply.value = page, [(str(row["id"]), entry_of(row)) for row in rows]

    def _take_changes(self) -> List[LiveChange[V]]:
        changes: List[LiveChange[V]] = []
        for id, shown in self._shown.items():
            old = shown[1] if shown else None
            item = self._held[id][1] if id in self._held else None
            if item is None or old is None:
                if item is not old:
                    changes.append(LiveChange("enter" if item else "leave", item, old))
            elif item._row != old._row:
                changes.append(LiveChange("change", item, old))
        self._shown = {}
        return changes
