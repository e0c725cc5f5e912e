# SPDX-License-Identifier: MIT
"""Requests the pages of a watch; see "Watches" in sdk/client/protocol.md."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, List, NamedTuple, Optional, Tuple
from urllib.parse import quote

from ._errors import InvalidRequest
from ._reply import Reply
from ._request import Request, table_path
from ._response import Row, parse_page

if TYPE_CHECKING:
    from .asyncio import Table

PARTITIONS_MAX = 256  # in one request
ROUND_SECONDS = 0.2  # how long one round through all ranges waits without changes
COPYING, FOLLOWING = "~", "."


class _Range(NamedTuple):
    """Some partitions of a table that has too many for one request."""

    partitions: str
    state: str
    cursor: str

    @classmethod
    def parse(cls, text: str) -> _Range:
        state = COPYING if COPYING in text else FOLLOWING
        return cls(*text.partition(state))


class Feed:
    """`cursor` is the position after the last page."""

    def __init__(
        self, table: Table[Any], path: str, routing_key: Optional[bytes], cursor: str
    ) -> None:
        self.cursor = cursor
        self._table = table
        self._path = path
        self._routing_key = routing_key
        self._idle_count = 0  # of ranges in a row that had no changes

    async def fetch(self, wait: float) -> List[Row]:
        """Returns the next page. The server may wait up to `wait` seconds for it."""
        if "," in self.cursor:
            return await self._fetch_range(wait)
        try:
            page, rows = await self._ask("", self.cursor, wait)
        except InvalidRequest as error:
            is_first = self.cursor in ("", "now", "start") and error.status == 400
            if not is_first or self._routing_key or not await self._divide():
                raise
            return []
        self.cursor = page["next"]
        return rows

    async def _ask(self, more: str, cursor: str, wait: float) -> Tuple[Row, List[Row]]:
        def parse(reply: Reply) -> None:
            page, _ = reply.value = parse_page(reply, "changes")
            if not page["next"] or not all(row["kind"] for row in reply.value[1]):
                raise ValueError("it is not a page of changes")

        path = self._path + more + (cursor and f"&after={quote(cursor, safe='')}")
        request = Request(
            "GET",
            path,
            routing_key=self._routing_key,
            wait=wait,
            lean=True,
            parse=parse,
        )
        page, rows = (await self._call(request)).value
        return page, rows

    async def _call(self, request: Request) -> Reply:
        return await self._table.calls.current().call(request, self._table.timeout)

    async def _divide(self) -> bool:
        """Gives the cursor ranges. Returns False if the table needs none."""
        request = Request("GET", table_path(self._table.name), parse=_parse_table)
        count, roots = (await self._call(request)).value
        step = PARTITIONS_MAX // (count // roots)
        if count <= PARTITIONS_MAX or step == 0:
            return False
        ranges = []
        for first in range(0, roots, step):
            partitions = f"{first}-{min(first + step, roots) - 1}"
            if self.cursor == "start":
                ranges.append(_Range(partitions, COPYING, "start"))
            else:
                page, _ = await self._ask(f"&partitions={partitions}", "", 0)
                ranges.append(_Range(partitions, FOLLOWING, page["next"]))
        self.cursor = ",".join(map("".join, ranges))
        return True

    async def _fetch_range(self, wait: float) -> List[Row]:
        """Reads the first range, which then becomes the last."""
        one, *others = map(_Range.parse, self.cursor.split(","))
        count = len(others) + 1
        wait = min(wait, ROUND_SECONDS / count) if self._idle_count >= count else 0
        more = f"&partitions={quote(one.partitions, safe='')}"
        page, rows = await self._ask(more, one.cursor, wait)
        self._idle_count = 0 if rows or one.state == COPYING else self._idle_count + 1
        if any(row["kind"] == "copied" for row in rows):
            one = one._replace(state=FOLLOWING)
        if any(other.state == COPYING for other in others):
            rows = [row for row in rows if row["kind"] != "copied"]
        others.append(one._replace(cursor=page["next"]))
        self.cursor = ",".join(map("".join, others))
        return rows


def _parse_table(reply: Reply) -> None:
    table = json.loads(reply.body)
    count = max(1, int(table["partitions"]))
    reply.value = count, min(count, int(table.get("roots") or count))
