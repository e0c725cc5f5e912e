# SPDX-License-Identifier: MIT
"""An operation on an item, on its own or in a batch."""

from __future__ import annotations

from typing import Any, Callable, Dict, Optional

from . import _errors
from ._values import Item, Key, key_bytes, key_text, put_base64, put_bytes, to_json

_LINE_MAX = 16 << 20  # servers refuse a larger batch


class Operation:
    """What to do with one item.

    members  its other members in a line of a batch, by name; None stands for absent
    number   its place in a batch, from 0
    result   the result of the operation, or the error it failed with
    """

    result: Any = _errors.OutcomeUnknown(
        "the call was interrupted", outcome=_errors.UNKNOWN
    )
    number = 0
    _line = b""

    def __init__(
        self, kind: str, key: Key, partition_key: Optional[Key], **members: Any
    ) -> None:
        self.kind = kind
        self.key = key_bytes(key)
        self.partition_key = (
            None if partition_key is None else key_bytes(partition_key, "partition key")
        )
        self.routing_key = self.partition_key or self.key
        self.members = members

    def __str__(self) -> str:
        number = f" #{self.number}" if self.number else ""
        return f"{self.kind}{number} of {key_text(self.key)!r}"

    @property
    def needs_batch(self) -> bool:
        """Whether the API has this operation only in batches."""
        return self.kind in ("touch", "add") or bool(
            self.members.get("indexes") or self.members.get("expires_at")
        )

    @property
    def line(self) -> bytes:
        if not self._line:
            self._line = self._encode(put_bytes)
            # A zero takes six bytes as text, so a bitmap may fit only in base64.
            if len(self._line) > _LINE_MAX:
                self._line = self._encode(put_base64)
        return self._line

    def _encode(self, put: Callable[[Dict[str, Any], str, bytes], None]) -> bytes:
        line: Dict[str, Any] = {"op": self.kind}
        members = dict(self.members, key=self.key, partition_key=self.partition_key)
        for name, value in members.items():
            if isinstance(value, bytes):
                put(line, name, value)
            elif value is not None:
                line[name] = value
        return to_json(line).encode() + b"\n"

    def parse_success(self, line: Dict[str, Any]) -> Any:
        """Returns the result that a line of the response contains."""
        if self.kind == "put":
            return line["version"]
        if self.kind == "get":
            return Item(line["item"])
        if self.kind == "add":
            return int(line["value"])
        return True
