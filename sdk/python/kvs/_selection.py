# SPDX-License-Identifier: MIT
"""What a list or query selects; see "Arguments" in sdk/client/protocol.md."""

from __future__ import annotations

import datetime
import enum
import math
from decimal import Decimal
from typing import Any, Dict, List, Union

from ._errors import InvalidRequest
from ._values import text_bytes, time_text, to_json

Parameters = Dict[str, Union[bytes, List[bytes]]]


def parameters_of(given: Dict[str, Any]) -> Parameters:
    """Converts the arguments of a list or query that are not None."""
    parameters: Parameters = {}
    for name, value in given.items():
        if name in ("eq", "in") and isinstance(value, (list, tuple)) and value:
            parameters[name] = [_bound_bytes(member, name) for member in value]
        elif value is not None:
            parameters[name] = _bound_bytes(value, name)
    return parameters


def _bound_bytes(bound: Any, name: str) -> bytes:
    """Converts as a put does, so an Enum of str or of numbers stands for its value."""
    if isinstance(bound, (bytes, bytearray, memoryview)):
        return bytes(bound)
    if isinstance(bound, str):
        return text_bytes(bound, name)
    if isinstance(bound, int) and (name in ("eq", "in") or not isinstance(bound, bool)):
        return to_json(bound).encode()
    if isinstance(bound, float) and math.isfinite(bound):
        return to_json(bound).encode()
    if isinstance(bound, Decimal) and bound.is_finite():
        return str(bound).encode()
    if isinstance(bound, datetime.datetime):
        return time_text(bound).encode()
    raise InvalidRequest(f"{bound!r} cannot select items: {_advice(bound)}")


def _advice(bound: Any) -> str:
    if isinstance(bound, (datetime.date, datetime.time)):
        return "pass what the items hold, such as its isoformat()"
    if isinstance(bound, enum.Enum):
        return "pass what the items hold, such as its value or its name"
    return "pass the str, bytes or number that the items hold"
