# SPDX-License-Identifier: MIT
"""Finds the stored element from which a type has made each element of a list. The type
may have sorted, dropped or changed some. See "Updates" in sdk/client/protocol.md."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from decimal import Decimal
from typing import Any, Dict, FrozenSet, Iterator, List, Tuple

Leaf = Tuple[Tuple[Any, ...], Any]  # the path of a scalar within an element, and it

_TIME = re.compile(r"([\d-]{10}T[\d:]{8})\.?(\d*)(?:Z|\+00:00)")


def pair(
    stored: List[Any], base: List[Any]
) -> Tuple[List[Tuple[int, int]], List[int], List[int]]:
    """Returns the certain pairs, as places in the base and in the stored list. Then
    follow the other places of the stored list, and those of the base."""
    olds = [frozenset(_leaves(element, ())) for element in stored]
    reads = [frozenset(_leaves(element, ())) for element in base]
    paths = {path for read in reads for path, _ in read}
    if len(olds) == len(reads) and all(
        path not in paths for old, read in zip(olds, reads) for path, _ in old - read
    ):
        return [(at, at) for at in range(len(base))], [], []

    # Only the members that the type has left as they were identify an element.
    paths -= {path for path, _ in _count(reads) - _count(olds)}
    groups: Dict[FrozenSet[Leaf], Tuple[List[int], List[int]]]
    groups = defaultdict(lambda: ([], []))
    for side, elements in enumerate((olds, reads)):
        for at, leaves in enumerate(elements):
            groups[frozenset(one for one in leaves if one[0] in paths)][side].append(at)
    pairs: Dict[int, int] = {}
    for old, read in groups.values():
        if len(old) >= len(read) and all(stored[at] == stored[old[0]] for at in old):
            pairs.update(zip(read, old))
    return (
        list(pairs.items()),
        sorted(set(range(len(stored))) - set(pairs.values())),
        sorted(set(range(len(base))) - pairs.keys()),
    )


def _count(elements: List[FrozenSet[Leaf]]) -> Counter[Leaf]:
    return Counter(leaf for leaves in elements for leaf in leaves)


def _leaves(plain: Any, path: Tuple[Any, ...]) -> Iterator[Leaf]:
    """Numbers and times have one form, whoever has written them."""
    if isinstance(plain, (dict, list)):
        for name, part in (
            plain.items() if isinstance(plain, dict) else enumerate(plain)
        ):
            yield from _leaves(part, (*path, name))
    elif isinstance(plain, Decimal):
        yield path, float(plain)
    elif isinstance(plain, str) and (time := _TIME.fullmatch(plain)):
        yield path, time[1] + (time[2] + "000")[:3]
    elif plain is not None:
        yield path, plain
