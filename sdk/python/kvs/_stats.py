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


_NO_FIGURES: Dict[str, Any] = {"count": 0, "sum": 0}


def _stats_of(group: Dict[str, Any]) -> Stats:
    own = group["stats"][0] if group["stats"] else _NO_FIGURES
    return Stats(
        group["count"], own["count"], own["sum"], own.get("min"), own.get("max")
    )


def _joined(a: Stats, b: Stats) -> Stats:
    is_whole = isinstance(a.sum, int) and isinstance(b.sum, int)
    return Stats(
        a.count + b.count,
        a.number_count + b.number_count,
        a.sum + b.sum if is_whole else _ARITHMETIC.add(a.sum, b.sum),
        min((n for n in (a.min, b.min) if n is not None), default=None),
        max((n for n in (a.max, b.max) if n is not None), default=None),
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
        stats = _stats_of(group)
        totals[by] = _joined(totals[by], stats) if by in totals else stats
