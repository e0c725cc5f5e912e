# SPDX-License-Identifier: MIT
"""Adds up the statistics of pages; see "Statistics" in sdk/client/protocol.md."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Context, Decimal
from typing import Any, Dict, Optional, Sequence, Union

from ._errors import InvalidRequest

Number = Union[int, Decimal]

# Twice the digits of a server's sums, and independent of the program's own context.
_ARITHMETIC = Context(prec=76)
_AVERAGES = Context(prec=28)


@dataclass(frozen=True)
class Stats:
    """Describes one member of the items of a query. A number with a fraction is an
    exact Decimal.

    count          of the items
    number_count   of those in which the member is neither missing nor null
    sum            0 without numbers
    min, max       None without numbers, like `average`
    """

    count: int = 0
    number_count: int = 0
    sum: Number = 0
    min: Optional[Number] = None
    max: Optional[Number] = None

    @property
    def average(self) -> Optional[Decimal]:
        if self.number_count == 0:
            return None
        return _AVERAGES.divide(self.sum, self.number_count)


_NOTHING = Stats()
_NO_FIGURES: Dict[str, Any] = {"count": 0, "sum": 0}


def _with_group(total: Stats, group: Dict[str, Any]) -> Stats:
    more = group["stats"][0] if group["stats"] else _NO_FIGURES
    is_whole = isinstance(total.sum, int) and isinstance(more["sum"], int)
    least, most = more.get("min", total.min), more.get("max", total.max)
    return Stats(
        total.count + group["count"],
        total.number_count + more["count"],
        total.sum + more["sum"]
        if is_whole
        else _ARITHMETIC.add(total.sum, more["sum"]),
        least if total.min is None else min(total.min, least),
        most if total.max is None else max(total.max, most),
    )


def add_groups(
    totals: Dict[Any, Stats], kinds: Dict[Any, Any], groups: Sequence[Dict[str, Any]]
) -> None:
    """`kinds` notes which values of each group are booleans."""
    for group in groups:
        if len(group["stats"]) > 1:
            raise InvalidRequest("`of` must be a single path")
        by = group["by"][0] if len(group["by"]) == 1 else tuple(group["by"])
        kind = [isinstance(value, bool) for value in group["by"]]
        if kinds.setdefault(by, kind) != kind:
            raise InvalidRequest(
                "group_by finds both booleans and the numbers 0 or 1, which a dict "
                "cannot tell apart: leave one kind out with `where`"
            )
        totals[by] = _with_group(totals.get(by, _NOTHING), group)
