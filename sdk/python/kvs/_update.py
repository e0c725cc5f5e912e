# SPDX-License-Identifier: MIT
"""Carries over what an item has besides its value; see Table.update."""

from __future__ import annotations

import contextlib
import time
from typing import Any, Dict, Optional, Tuple

from . import _types
from ._errors import InvalidRequest
from ._numbers import Numbers
from ._operation import Operation
from ._values import JSON, Item, encode, plain_of, to_json, value_kind, without_long_key


def remember_numbers(old: Optional[Item[Any]]) -> Numbers:
    """Gives an item a value whose floats the result recognizes."""
    numbers = Numbers()
    if (
        old is not None
        and old._model is None
        and value_kind(old.content_type) == "json"
    ):
        with contextlib.suppress(ValueError):  # reading the value raises it again
            old.value = numbers.parse(without_long_key(old) or b"")
    return numbers


def encode_keeping(
    numbers: Numbers, value: Any, content_type: Optional[str]
) -> Tuple[bytes, str]:
    """Like `encode`, but keeps the text of numbers that have not changed."""
    if numbers.needs_texts and isinstance(value, (dict, list, tuple, float)):
        return numbers.encode(value), content_type or JSON
    return encode(value, content_type)


def encode_like(old: Item[Any], numbers: Numbers, value: Any) -> Tuple[bytes, str]:
    """Like `encode_keeping`, and keeps the content type if it suits the new value."""
    if without_long_key(old) is not old.data and not isinstance(value, bytes):
        raise InvalidRequest(
            "a document with a long key can be changed only with Redis commands"
        )
    kind = value_kind(old.content_type)
    if kind == "json" and isinstance(value, str) and old.data and old.data[:1] == b'"':
        return to_json(value).encode(), old.content_type
    data, content_type = encode_keeping(numbers, value, None)
    return data, old.content_type if value_kind(content_type) == kind else content_type


def encode_typed(
    model: type, old: Optional[Item[Any]], value: Any
) -> Tuple[bytes, str]:
    """Keeps the members that the type does not declare."""
    plain = None if old is None else plain_of(old)
    data, content_type = encode(_types.write(model, value, model.__name__, plain), None)
    return data, content_type if old is None else old.content_type


def inherit(put: Operation, old: Dict[str, Any], table_ttl_ms: int) -> None:
    """Gives a put the deadline and the index entries of the item that it replaces,
    unless it has its own. `old` is that item as the API returns it."""
    members = put.members
    if old.get("indexes"):
        members["indexes"] = {**old["indexes"], **(members["indexes"] or {})}
        # With a version, servers skip the entries that they compute from the value.
        members["version"] = old["version"]
    expires_at: Optional[int] = old.get("expires_at")
    if members["ttl"] is not None:
        return
    if expires_at is None:
        members["ttl"] = "none"
    elif table_ttl_ms == 0 or expires_at > time.time() * 1000 + table_ttl_ms:
        members["expires_at"] = expires_at
