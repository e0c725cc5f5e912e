# SPDX-License-Identifier: MIT
"""Reads lists and queries page by page; see "Pages" in sdk/client/protocol.md."""

from __future__ import annotations

from dataclasses import dataclass
from typing import (
    TYPE_CHECKING,
    Any,
    AsyncIterator,
    Dict,
    Generic,
    Iterable,
    List,
    NamedTuple,
    Optional,
    Tuple,
)

from . import _errors, _indexes
from ._filters import check_text
from ._reply import Reply
from ._request import Request, table_path
from ._response import Row, parse_page
from ._selection import Parameters, parameters_of
from ._stats import Stats, add_groups
from ._values import Item, Key, V, exact_json, key_bytes

if TYPE_CHECKING:
    from .asyncio import Table

ANY: Any = object()  # as the value in a query
LIMIT_MAX = 1000  # items in one response


@dataclass(frozen=True)
class Page(Generic[V]):
    """One page of a list or query.

    items     a list of Item
    next      the cursor of the next page, or None if this is the last one
    previous  for `before`, which returns the page before this one; None if this is
              known to be the first
    """

    items: List[Item[V]]
    next: Optional[str]
    previous: Optional[str] = None


class Selection(NamedTuple):
    """The arguments that select the items of a list or query."""

    eq: Any
    any_of: Optional[Iterable[Any]]
    prefix: Optional[Key]
    start: Any
    end: Any
    partition_key: Optional[Key]


class PageReader:
    """Requests the pages of one list or query, one after the other.

    cursor    leads on, in the direction of reading
    opposite  leads back from the first page that was read
    """

    def __init__(
        self,
        table: Table[Any],
        rest: str,
        given: Parameters,
        cursor: Optional[str] = None,
        backwards: bool = False,
    ) -> None:
        self.cursor = cursor or None
        self.opposite: Optional[str] = None
        self._backwards = backwards
        self._is_first = True
        self.has_more = True
        self._table = table
        self._rest = rest
        self._given = given
        self._deadline: Optional[float] = None

    async def items(self, limit: Optional[int] = None) -> List[Item[Any]]:
        _, rows = await self._fetch(limit=None if limit is None else str(limit))
        model = None if "select" in self._given else self._table._model
        return [Item(row, model) for row in rows]

    async def count(self) -> Row:
        page, _ = await self._fetch(count="true")
        return page

    async def _fetch(self, **more: Optional[str]) -> Tuple[Row, List[Row]]:
        table = self._table
        parameters: Dict[str, Any] = {**self._given, **more}
        parameters["before" if self._backwards else "cursor"] = self.cursor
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
        page, rows = reply.value
        if rows or page.get("examined"):
            self._deadline = None
        on, back = ("previous", "next") if self._backwards else ("next", "previous")
        if self._is_first:
            self.opposite, self._is_first = page.get(back), False
        self.cursor = page.get(on)
        self.has_more = self.cursor is not None
        return page, rows


def range_of(
    table: Table[Any],
    index: Optional[str],
    eq: Any,
    any_of: Optional[Iterable[Any]],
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
    if index is None and (eq is not ANY or any_of is not None):
        raise _errors.InvalidRequest("eq and any_of need the name of an index")
    if index is None:
        return "/items", {"prefix": prefix, "start": start, "end": end, **common}
    rest = _indexes.items_path(index)
    if eq is None and start is None and end is None:
        raise _errors.InvalidRequest("eq is None. To get all items, leave it out")
    eq = None if eq is ANY else eq
    bounds = {"eq": eq, "in": _values_of(any_of), "from": start, "to": end}
    return rest, {**bounds, "prefix": prefix, **common}


def _values_of(any_of: Optional[Iterable[Any]]) -> Optional[List[Any]]:
    if any_of is None:
        return None
    if isinstance(any_of, (str, bytes)) or not (values := list(any_of)):
        raise _errors.InvalidRequest(f"any_of must be a list of values, not {any_of!r}")
    # A cursor is valid only with the same order, and that of a set varies.
    return sorted(values, key=repr) if isinstance(any_of, (set, frozenset)) else values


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


def check_limit(limit: int) -> int:
    if not isinstance(limit, int) or limit < 1:
        raise _errors.InvalidRequest(f"the limit must be at least 1, not {limit!r}")
    return limit


async def page(
    table: Table[Any],
    rest: str,
    given: Dict[str, Any],
    cursor: Optional[str],
    before: Optional[str],
    limit: int,
) -> Page[Any]:
    check_limit(limit)
    if cursor and before:
        raise _errors.InvalidRequest("give either cursor or before, not both")
    reader = PageReader(
        table, rest, parameters_of(given), cursor or before, backwards=bool(before)
    )
    items: List[Item[Any]] = []
    while reader.has_more and len(items) < limit:
        more = await reader.items(min(LIMIT_MAX, limit - len(items)))
        items = more + items if before else items + more
    if before:
        return Page(items, reader.opposite, reader.cursor)
    return Page(items, reader.cursor, reader.opposite)


async def count(table: Table[Any], rest: str, given: Dict[str, Any]) -> int:
    reader = PageReader(table, rest, parameters_of(given))
    total = 0
    while reader.has_more:
        total += int((await reader.count())["count"])
    return total


def stats_form_of(
    where: Optional[str], of: Optional[str], group_by: Optional[str]
) -> Dict[str, Any]:
    """Returns the parameters that filter and describe the items of a range."""
    if of is None and group_by is None:
        raise _errors.InvalidRequest("stats needs `of` or `group_by`; or use count")
    return {
        "where": check_text("where", where),
        "stats": check_text("of", of),
        "group_by": check_text("group_by", group_by),
    }


async def stats(table: Table[Any], rest: str, given: Dict[str, Any]) -> Any:
    reader = PageReader(table, rest, parameters_of(given))
    totals: Dict[Any, Stats] = {}
    kinds: Dict[Any, Any] = {}
    while reader.has_more:
        add_groups(totals, kinds, (await reader.count()).get("groups", []))
    return totals.get((), Stats()) if given["group_by"] is None else totals


async def iterate(
    table: Table[Any], rest: str, given: Dict[str, Any]
) -> AsyncIterator[Item[Any]]:
    reader = PageReader(table, rest, parameters_of(given))
    while reader.has_more:
        for item in await reader.items():
            yield item


def _parse_items(reply: Reply) -> None:
    reply.value = parse_page(reply, "items")


def _parse_count(reply: Reply) -> None:
    page = exact_json(reply.body)
    int(page["count"])
    reply.value = page, []
