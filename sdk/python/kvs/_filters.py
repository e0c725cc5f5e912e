# SPDX-License-Identifier: MIT
"""Filters for JSON values."""

from __future__ import annotations

import re
from datetime import datetime
from decimal import Decimal
from typing import Any, Optional, Union

from ._errors import InvalidRequest
from ._values import to_json

Literal = Union[str, int, float, Decimal, datetime, bool, None]

_SPECIAL = re.compile(r"[\\^$.|?*+()[\]{}-]")
_STRING_OR_PLACEHOLDER = re.compile(
    r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\{\}""", re.DOTALL
)


def where(template: str, *values: Literal) -> str:
    """Returns a filter in which each {} is replaced by a value, as a JSON literal. No
    value can change the meaning of the filter, so it may come from a user:

        kvs.where("@.status == {} && @.priority >= {}", status, 3)
    """
    literals = [_literal(value) for value in values]
    count = _STRING_OR_PLACEHOLDER.findall(template).count("{}")
    if count != len(literals):
        raise InvalidRequest(
            f"the filter {template!r} has {count} placeholders for {len(literals)} "
            "values: write {} for each value, without quotes around it"
        )
    return _STRING_OR_PLACEHOLDER.sub(
        lambda match: literals.pop(0) if match[0] == "{}" else match[0], template
    )


def escape(text: str) -> str:
    """Returns a pattern for match() or search() that stands for exactly this text:

    kvs.where("search(@.title, {})", "(?i)" + kvs.escape(word))
    """
    return _SPECIAL.sub(r"\\\g<0>", text)


def _literal(value: Any) -> str:
    if value is not None and not isinstance(
        value, (str, int, float, Decimal, datetime)
    ):
        raise InvalidRequest(
            f"a filter cannot contain {value!r}: "
            "use str, a number, a datetime, a bool or None"
        )
    try:
        return to_json(value)
    except InvalidRequest:
        raise
    except ValueError:
        raise InvalidRequest(f"a filter cannot contain the number {value}") from None


def check_text(name: str, value: Any) -> Optional[str]:
    """Refuses a `where` or `select` that a server could take for none."""
    if value is None or (isinstance(value, str) and value):
        return value
    raise InvalidRequest(f"{name} must be a str that is not empty, not {value!r}")
