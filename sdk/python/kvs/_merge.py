# SPDX-License-Identifier: MIT
"""Applies the changes of a typed value to the document that it was read from.

There are three plain values: the *stored* one, the *base*, which is what the type has
made of it, and the *new* one. Whatever the new value has in common with the base is
taken from the stored one, which may have more members and more digits. See "Updates" in
sdk/client/protocol.md."""

from __future__ import annotations

import itertools
from collections import Counter, defaultdict
from decimal import Decimal
from typing import Any, Dict, Iterable, Iterator, List, Optional, Set

from ._errors import WrongType
from ._pairing import pair
from ._values import to_json


class Members(Dict[str, Any]):
    """An object of JSON that knows from which object of the program it was made.
    `accepted` has the names under which a member with aliases may be stored."""

    def __init__(self, source: Any) -> None:
        super().__init__()
        self.source = source
        self.accepted: Dict[str, List[str]] = {}


class Elements(List[Any]):
    """The same for an array."""

    def __init__(self, source: Any, elements: Iterable[Any]) -> None:
        super().__init__(elements)
        self.source = source


class _Origin:
    """A part of the base, with the stored part that it stands for.

    parts       by name, or by place in the base
    names       the stored name of each member of the base that is stored
    hides       the stored part has members or digits that the base lacks
    is_unclear  it is a list, and they cannot be assigned to the elements of the base
    """

    def __init__(self, stored: Any, base: Any) -> None:
        self.stored = stored
        self.base = base
        self.text = to_json(base)
        self.parts: Dict[Any, _Origin] = {}
        self.names: Dict[str, str] = {}
        self.hides = self.is_unclear = False
        if isinstance(stored, dict) and isinstance(base, dict):
            self._pair_members()
        elif isinstance(stored, list) and isinstance(base, list):
            self._pair_elements()
        elif isinstance(stored, Decimal) and isinstance(base, float):
            self.hides = stored != Decimal(repr(base))
        self.hides |= any(part.hides for part in self.parts.values())

    def _pair_members(self) -> None:
        stored, accepted = self.stored, getattr(self.base, "accepted", {})
        for name, member in self.base.items():
            if found := [n for n in accepted.get(name, [name]) if n in stored]:
                self.names[name] = found[0]
                self.parts[name] = _Origin(stored[found[0]], member)
        others = stored.keys() - self.names.values()
        self.hides = any(stored[name] is not None for name in others)

    def _pair_elements(self) -> None:
        """Elements that hide nothing need no certain partner."""
        pairs, olds, reads = pair(self.stored, self.base)
        parts = {at: _Origin(self.stored[old], self.base[at]) for at, old in pairs}
        for at, old in zip(itertools.cycle(reads), olds):
            guess = _Origin(self.stored[old], self.base[at])
            self.is_unclear |= guess.hides
            parts.setdefault(at, guess)
        self.hides = self.is_unclear
        if not self.is_unclear:
            self.parts = dict(sorted(parts.items()))


def _origins(origin: _Origin) -> Iterator[_Origin]:
    yield origin
    for part in origin.parts.values():
        yield from _origins(part)


def _sources(plain: Any) -> Iterator[int]:
    if isinstance(plain, (dict, list)):
        yield _source_of(plain)
        for part in plain.values() if isinstance(plain, dict) else plain:
            yield from _sources(part)


def _source_of(plain: Any) -> int:
    """Identifies the object behind a container. 0: there is none."""
    source = getattr(plain, "source", None)
    return 0 if source is None or not plain else id(source)


def merge(stored: Any, base: Any, new: Any, with_defaults: bool) -> Any:
    """Returns what to store. Members that only a default has filled stay absent, unless
    `with_defaults` is set. Raises WrongType if it cannot tell which part is which."""
    root = _Origin(stored, base)
    run = _Merge(root, new, with_defaults)
    merged = run.value(new, root)
    if run.has_strangers and run.has_lost(root):
        raise _unsure("a record was replaced by a new object")
    return merged


def _unsure(what: str) -> WrongType:
    return WrongType(
        f"the item has members or digits that its type lacks, and {what}, so the "
        "client cannot tell where they belong. Change the objects in place, or use "
        "patch, or drop those members with as_put=True"
    )


class _Merge:
    """`has_strangers`: the new value has a record without an origin."""

    def __init__(self, root: _Origin, new: Any, with_defaults: bool) -> None:
        self.has_strangers = False
        self._with_defaults = with_defaults
        self._used: Set[_Origin] = set()
        present = set(_sources(new)) - {0}
        # The origins of the objects that the new value still has.
        self._by_source = {
            _source_of(origin.base): origin
            for origin in _origins(root)
            if _source_of(origin.base) in present
        }

    def has_lost(self, origin: _Origin) -> bool:
        if origin not in self._used:
            return origin.hides and isinstance(origin.base, (dict, list))
        return any(map(self.has_lost, origin.parts.values()))

    def value(self, new: Any, here: Optional[_Origin]) -> Any:
        origin = self._by_source.get(_source_of(new), here)
        if here is not None and here.hides and self._has_left(here, new):
            raise _unsure("a record was moved, and a new one has taken its place")
        is_container = isinstance(new, (dict, list))
        if origin is not None and not (is_container and self._with_defaults):
            is_same = origin.text == to_json(new) and _is_same_kind(origin, new)
            if is_same and not self._has_moved(new, origin):
                self._used.update(_origins(origin))
                return origin.stored
        if origin is not None and not _is_same_kind(origin, new):
            self._used.update(_origins(origin))  # it was replaced on purpose
            origin = None
        elif origin is not None:
            self._used.add(origin)
        elif isinstance(new, dict):
            self.has_strangers = True
        if isinstance(new, dict):
            return self._members(new, origin or _Origin({}, {}))
        if isinstance(new, list):
            return self._elements(new, origin or _Origin([], []))
        return new

    def _has_moved(self, new: Any, here: Optional[_Origin]) -> bool:
        """Whether it has an object from another place, which may look the same."""
        if not isinstance(new, (dict, list)):
            return False
        if self._by_source.get(_source_of(new), here) is not here:
            return True
        parts = new.items() if isinstance(new, dict) else enumerate(new)
        return any(self._has_moved(p, here and here.parts.get(n)) for n, p in parts)

    def _has_left(self, here: _Origin, new: Any) -> bool:
        """Whether `new` may be either a changed copy of a moved record, or another."""
        is_new = isinstance(new, dict) and _source_of(new) not in self._by_source
        has_moved = _source_of(here.base) in self._by_source
        return is_new and has_moved and _is_same_kind(here, new)

    def _members(self, new: Dict[str, Any], origin: _Origin) -> Dict[str, Any]:
        base, names = origin.base, origin.names
        removed = {names[name] for name in names if name not in new}
        merged = {n: part for n, part in origin.stored.items() if n not in removed}
        for name, member in new.items():
            is_default = name in base and name not in names and not self._with_defaults
            if not is_default or to_json(base[name]) != to_json(member):
                part = self.value(member, origin.parts.get(name))
                merged[names.get(name, name)] = part
        return merged

    def _elements(self, new: List[Any], origin: _Origin) -> List[Any]:
        """An element is the same object as an old one, or else equal to one."""
        if origin.is_unclear and new:
            if to_json(new) == origin.text:
                return list(origin.stored)
            raise _unsure("the type reorders or changes the elements of a list")
        free = defaultdict(list)
        for part in reversed(origin.parts.values()):
            if _source_of(part.base) not in self._by_source:
                free[part.text].append(part)
        texts = ["" if _source_of(e) in self._by_source else to_json(e) for e in new]
        for text, count in Counter(texts).items():
            if count != len(free[text]) and any(part.hides for part in free[text]):
                if len({to_json(part.stored) for part in free[text]}) > 1:
                    raise _unsure("several elements of a list look alike")
        return [
            self.value(element, free[text].pop() if free[text] else None)
            for element, text in zip(new, texts)
        ]


def _is_same_kind(origin: _Origin, new: Any) -> bool:
    if isinstance(new, list):
        return isinstance(origin.stored, list) and isinstance(origin.base, list)
    if not isinstance(new, dict):
        return not isinstance(origin.base, (dict, list))
    if not isinstance(origin.stored, dict) or not isinstance(origin.base, dict):
        return False
    old, now = getattr(origin.base, "source", None), getattr(new, "source", None)
    return type(old) is type(now) or isinstance(old, dict) and isinstance(now, dict)
