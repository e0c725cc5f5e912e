# SPDX-License-Identifier: MIT
"""What a list or query selects; see "Arguments" in sdk/client/protocol.md."""

from __future__ import annotations

import datetime
import enum
from typing import Any, Dict, List

from ._errors import InvalidRequest
from ._session import Session
from ._values import bound_bytes, text_bytes


class Selection:
    """The parameters of a list or query.

    as_stored  converted as a put converts the same objects
    as_text    the same, but with the str() of eq, prefix and partition_key: a program
               may have stored that instead
    """

    def __init__(self, given: Dict[str, Any], session: Session) -> None:
        self.as_stored: Dict[str, bytes] = {}
        self.as_text: Dict[str, bytes] = {}
        self._session = session
        self._ambiguous: List[object] = []
        for name, value in given.items():
            if value is not None:
                self._check(name, value)
                self._add(name, value)

    def warn_found_as_text(self) -> None:
        for value in self._ambiguous:
            self._session.warn_as_text(value, "pass str() of it, as in the items")

    def _check(self, name: str, value: Any) -> None:
        if name != "eq" and isinstance(value, (bool, dict, list, set, tuple)):
            raise InvalidRequest(
                f"{value!r} cannot select items: use str, bytes or a number"
            )
        if isinstance(value, (dict, list, set, frozenset, tuple)):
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
