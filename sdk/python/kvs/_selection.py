# SPDX-License-Identifier: MIT
"""What a list or query selects; see "Arguments" in sdk/client/protocol.md."""

from __future__ import annotations

import datetime
import enum
from typing import Any, Dict, List, Union

from ._errors import Error, InvalidRequest
from ._session import Session
from ._values import bound_bytes, text_bytes

Parameters = Dict[str, Union[bytes, List[bytes]]]

_CONTAINERS = (dict, list, set, frozenset, tuple)


def is_compound(eq: Any) -> bool:
    """Whether this `eq` has a value for each of several members of an index."""
    if not isinstance(eq, (list, tuple)) or not eq:
        return False
    return not any(one is None or isinstance(one, _CONTAINERS) for one in eq)


def check_eq(eq: Any) -> None:
    """For calls that never compare the text of a container."""
    if isinstance(eq, _CONTAINERS) and not is_compound(eq):
        raise InvalidRequest(
            f"{eq!r} cannot select items: use a value, or a tuple of values"
        )


class Selection:
    """The parameters of a list or query.

    as_stored  converted as a put converts the same objects
    as_text    the same, but with the str() of eq, prefix and partition_key: a program
               may have stored that instead
    eq_count   the number of values, if eq is a tuple or list
    """

    def __init__(self, given: Dict[str, Any], session: Session) -> None:
        self.as_stored: Parameters = {}
        self.as_text: Parameters = {}
        self.eq_count = 0
        self._session = session
        self._ambiguous: List[object] = []
        for name, value in given.items():
            if name == "eq" and is_compound(value):
                self._add_compound(value)
            elif value is not None:
                self._check(name, value)
                self._add(name, value)

    def warn_found_as_text(self) -> None:
        for value in self._ambiguous:
            self._session.warn_as_text(value, "pass str() of it, as in the items")

    def warn_refused(self, refusal: Error) -> None:
        for value in self._ambiguous:
            self._session.warn_as_text(value, f"its values were refused: {refusal}")

    def _add_compound(self, values: Any) -> None:
        for value in values:
            self._check("eq", value)
        self.as_stored["eq"] = [bound_bytes(value, "eq") for value in values]
        self.as_text["eq"] = text_bytes(str(values), "eq")
        self.eq_count = len(values)
        self._ambiguous.append(values)

    def _check(self, name: str, value: Any) -> None:
        if name != "eq" and isinstance(value, (bool, dict, list, set, tuple)):
            raise InvalidRequest(
                f"{value!r} cannot select items: use str, bytes or a number"
            )
        if isinstance(value, _CONTAINERS):
            self._session.warn_as_text(value, "query each value separately")
        elif isinstance(value, datetime.datetime):
            self._session.warn_as_text(
                value, "pass isoformat(), str() or timestamp(), as in the items"
            )
        elif isinstance(value, enum.Enum):
            if not isinstance(value, (str, bytes, int, float)):
                self._session.warn_as_text(
                    value, "pass its value or name, as in the items"
                )

    def _add(self, name: str, value: Any) -> None:
        self.as_stored[name] = self.as_text[name] = bound_bytes(value, name)
        if name in ("eq", "prefix", "partition_key") and isinstance(value, (str, int)):
            self.as_text[name] = text_bytes(str(value), name)
        if self.as_text[name] != self.as_stored[name]:
            self._ambiguous.append(value)
