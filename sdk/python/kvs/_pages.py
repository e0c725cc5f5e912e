# SPDX-License-Identifier: MIT
"""Reads lists and queries page by page; see "Pages" in sdk/client/protocol.md."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, AsyncIterator, Dict, List, Optional, Tuple

from . import _errors, _indexes
from ._documents import check_text
from ._reply import Reply
from ._request import Request, table_path
from ._response import parse_page
from ._selection import Parameters, parameters_of
from ._values import Item, Key, key_bytes

if TYPE_CHECKING:
    from .asyncio import Table

ANY: Any = object()  # as the value in a query
LIMIT_MAX = 1000  # items in one response


@dataclass(frozen=True)
class Page:
    """One page of a list or query.

    items  a list of Item
    next   the cursor of the next page, or None if this is the last one
    """

    items: List[Item]
    next: Optional[str]


class PageReader:
    """Requests the pages of one list or query, one after the other."""

    def __init__(
        self, table: Table, rest: str, given: Parameters, cursor: Optional[str] = None
    ) -> None:
        self.cursor = cursor or None
        self.has_more = True
        self._table = table
        self._rest = rest
        self._given = given
        self._deadline: Optional[float] = None

    async def items(self, limit: Optional[int] = None) -> List[Item]:
        items, _ = await self._fetch(limit=None if limit is None else str(limit))
        return items

    async def count(self) -> int:
        _, count = await self._fetch(count="true")
        return count

    async def _fetch(self, **more: Optional[str]) -> Tuple[List[Item], int]:
        table = self._table
        parameters: Dict[str, Any] = {**self._given, **more, "cursor": self.cursor}
        request = Request(
            "GET",
            table_path(table.name, self._rest, **parameters),
            routing_key=parameters.get("partition_key") or None,
            lean="count" not in more,
            parse=_parse_count if "count" in more else _parse_items,
        )
        # Pages that make no progress share one timeout.
        self._deadline = self._deadline or table._deadline()
        reply = await table.calls.current().call(request, table.timeout, self._deadline)
        page, items, count = reply.value
        if items or page.get("examined"):
            self._deadline = None
        self.cursor = page.get("next")
        self.has_more = self.cursor is not None
        return items, count


def range_of(
    table: Table,
    index: Optional[str],
    eq: Any,
    prefix: Optional[Key],
    start: Any,
    end: Any,
    partition_key: Optional[Key],
    exact: Optional[bool] = None,
) -> Tuple[str, Dict[str, Any]]:
    """Returns the path below the table, and the parameters that select items."""
    if table._partition_key is not None:
        asked = None if partition_key is None else key_bytes(partition_key)
        partition_key = table._check_within(asked)
    scope = "true" if exact else None
    if partition_key is not None:
        scope = "false" if exact is False else "true"
    common = {
        "partition_key": partition_key,
        "exact": scope,
        "read": table._read,
    }
    if index is None and eq is not ANY:
        raise _errors.InvalidRequest("eq needs the name of an index")
    if index is None:
        return "/items", {"prefix": prefix, "start": start, "end": end, **common}
    rest = _indexes.items_path(index)
    if eq is None and start is None and end is None:
        raise _errors.InvalidRequest("eq is None. To get all items, leave it out")
    eq = None if eq is ANY else eq
    return rest, {"eq": eq, "from": start, "to": end, "prefix": prefix, **common}


def form_of(
    descending: bool, where: Optional[str], select: Optional[str], values: bool
) -> Dict[str, Any]:
    """Returns the parameters that order, filter and shorten the items of a range."""
    return {
        "order": "desc" if descending else None,
        "where": check_text("where", where),
        "select": check_text("select", select),
        "values": None if values else "false",
    }


async def page(
    table: Table, rest: str, given: Dict[str, Any], cursor: Optional[str], limit: int
) -> Page:
    if not isinstance(limit, int) or limit < 1:
        raise _errors.InvalidRequest(f"the limit must be at least 1, not {limit!r}")
    reader = PageReader(table, rest, parameters_of(given), cursor)
    items: List[Item] = []
    while reader.has_more and len(items) < limit:
        items += await reader.items(min(LIMIT_MAX, limit - len(items)))
    return Page(items, reader.cursor)


async def count(table: Table, rest: str, given: Dict[str, Any]) -> int:
    reader = PageReader(table, rest, parameters_of(given))
    total = 0
    while reader.has_more:
        total += await reader.count()
    return total


async def iterate(
    table: Table, rest: str, given: Dict[str, Any]
) -> AsyncIterator[Item]:
    reader = PageReader(table, rest, parameters_of(given))
    while reader.has_more:
        for item in await reader.items():
            yield item


def _parse_items(reply: Reply) -> None:
    page, rows = parse_page(reply, "items")
    reply.value = page, list(map(Item, rows)), 0


def _parse_count(reply: Reply) -> None:
    page = json.loads(reply.body)
    reply.value = page, [], int(page["count"])
