# SPDX-License-Identifier: MIT
"""Keeps the text of the numbers that an update does not change.

A float has about 17 digits, and JSON any number of them. So each float of the old value
is remembered with its text, by its identity, which survives moves and copies."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import Any, Dict, Iterator, Set, Tuple, Union

from ._errors import InvalidRequest
from ._values import refuse_operators, to_json


class Numbers:
    def __init__(self) -> None:
        self._texts: Dict[int, Tuple[float, str]] = {}
        self.needs_texts = False  # the usual encoder would change one of them

    def parse(self, data: bytes) -> Any:
        return json.loads(data, parse_float=self._remember)

    def _remember(self, text: str) -> float:
        number = float(text)
        self._texts[id(number)] = number, text
        self.needs_texts |= repr(number) != text
        return number

    def encode(self, value: Any) -> bytes:
        refuse_operators(value)
        pieces = list(_pieces(value))
        missing = self._missing({id(piece) for piece in pieces})
        return "".join(
            piece if isinstance(piece, str) else self._text(piece, missing)
            for piece in pieces
        ).encode()

    def _missing(self, present: Set[int]) -> Dict[float, Set[str]]:
        """The numbers with more digits than their floats that the new value lacks. It
        may have them as new floats, if it has been through another encoder."""
        missing: Dict[float, Set[str]] = {}
        for identity, (number, text) in self._texts.items():
            if identity not in present and Decimal(text) != Decimal(repr(number)):
                missing.setdefault(number, set()).add(text)
        return missing

    def _text(self, number: float, missing: Dict[float, Set[str]]) -> str:
        if id(number) in self._texts:
            return self._texts[id(number)][1]
        texts = missing.get(number) or {to_json(number)}
        if len(texts) > 1:
            raise InvalidRequest(
                f"the item has several numbers that a float rounds to {number}, so "
                "this update would lose digits: use patch()"
            )
        return next(iter(texts))


def _pieces(value: Any) -> Iterator[Union[str, float]]:
    """Yields the JSON of a value, but floats as they are."""
    if isinstance(value, dict):
        yield "{"
        for at, (name, member) in enumerate(value.items()):
            yield ("," if at else "") + to_json({name: 0})[1:-2]
            yield from _pieces(member)
        yield "}"
    elif isinstance(value, (list, tuple)):
        yield "["
        for at, element in enumerate(value):
            yield "," if at else ""
            yield from _pieces(element)
        yield "]"
    else:
        yield value if isinstance(value, float) else to_json(value)
