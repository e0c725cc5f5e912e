# SPDX-License-Identifier: MIT
"""Carries over what an item has besides its value; see Table.update."""

from __future__ import annotations

import time
from typing import Any, Dict, Optional, Tuple

from ._errors import InvalidRequest
from ._operation import Operation
from ._values import Item, encode, to_json, value_kind, without_long_key


def encode_like(old: Item, value: Any) -> Tuple[bytes, str]:
    """Like `encode`, but keeps the content type if it suits the new value."""
    if without_long_key(old) is not old.data and not isinstance(value, bytes):
        raise InvalidRequest(
            "a document with a long key can be changed only with Redis commands"
        )
    kind = value_kind(old.content_type)
    if kind == "json" and isinstance(value, str) and old.data and old.data[:1] == b'"':
        return to_json(value).encode(), old.content_type
    data, content_type = encode(value, None)
    return data, old.content_type if value_kind(content_type) == kind else content_type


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
