# SPDX-License-Identifier: MIT
"""An operation on an item, on its own or in a batch."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any, Callable, Dict, Optional, Tuple

from . import _errors
from ._filters import check_text
from ._patches import PATCH_TYPES
from ._reply import Reply
from ._values import (
    Item,
    Key,
    base64_member,
    bytes_member,
    key_bytes,
    key_text,
    quoted,
    to_json,
)

if TYPE_CHECKING:
    from ._mapper import Mapper

_LINE_MAX = 16 << 20  # servers refuse a larger batch


class Operation:
    """What to do with one item.

    members  its other members in a line of a batch, by name; None stands for absent
    patch    of a patch: its kind, which is a key of PATCH_TYPES, and its JSON
    model    the type of the value that it returns, if the table has one
    number   its place in a batch, from 0
    result   the result of the operation, or the error it failed with
    """

    result: Any = _errors.OutcomeUnknown(
        "the call was interrupted", outcome=_errors.UNKNOWN
    )
    number = 0
    patch: Optional[Tuple[str, str]] = None
    model: Optional[Mapper] = None
    _line = b""

    def __init__(
        self, kind: str, key: Key, partition_key: Optional[Key], **members: Any
    ) -> None:
        self.kind = kind
        self.key = key_bytes(key)
        self.partition_key = (
            None if partition_key is None else key_bytes(partition_key, "partition key")
        )
        self.members = members
        if members.get("where") is not None or members.get("select") is not None:
            for name in ("where", "select"):
                check_text(name, members.get(name))

    def __str__(self) -> str:
        number = f" #{self.number}" if self.number else ""
        return f"{self.kind}{number} of {key_text(self.key)!r}"

    @property
    def routing_key(self) -> bytes:
        return self.partition_key or self.key

    @property
    def only_reads(self) -> bool:
        return self.kind in ("get", "check", "query")

    def with_kind(self, kind: str, **members: Any) -> Operation:
        """Returns another operation on the same item."""
        return Operation(kind, self.key, self.partition_key, **members)

    @property
    def needs_batch(self) -> bool:
        """Whether the API has this operation only in batches."""
        return self.kind in ("touch", "add") or bool(
            self.members.get("indexes") or self.members.get("expires_at")
        )

    @property
    def content(self) -> Tuple[Optional[bytes], Optional[str]]:
        """The body and content type of a request for this operation alone."""
        if self.patch is not None:
            return self.patch[1].encode(), PATCH_TYPES[self.patch[0]]
        return self.members.get("value"), self.members.get("content_type")

    @property
    def line(self) -> bytes:
        if not self._line:
            self._line = self._encode(bytes_member)
            # A zero takes six bytes as text, so a bitmap may fit only in base64.
            if len(self._line) > _LINE_MAX:
                self._line = self._encode(base64_member)
        return self._line

    def _encode(self, member_of: Callable[[str, bytes], str]) -> bytes:
        """The bytes must not change: a newer client may repeat a batch."""
        text = '{"op":"' + self.kind + '"'
        for name, value in self.members.items():
            if value is None:
                continue
            if isinstance(value, bytes):
                text += member_of(name, value)
            elif isinstance(value, str):
                text += f',"{name}":{quoted(value)}'
            else:
                text += f',"{name}":{to_json(value)}'
        text += member_of("key", self.key)
        if self.partition_key is not None:
            text += member_of("partition_key", self.partition_key)
        if self.patch is not None:
            text += f',"{self.patch[0]}":{self.patch[1]}'
        return (text + "}\n").encode()

    def item_in(self, reply: Reply) -> Item[Any]:
        """Returns the item in the response to a get or patch that was sent alone."""
        row: Dict[str, Any] = {
            "version": reply.version,
            "content_type": reply.headers.get("content-type"),
            "expires_at": int(reply.headers.get("kvs-expires-at", 0)),
        }
        if self.kind == "get" or reply.body:  # a patch has one only with `select`
            row["data"] = reply.body
        return self.item_of(row)

    def item_of(self, row: Dict[str, Any]) -> Item[Any]:
        """Adds the keys of this operation to a row, and returns its item."""
        if self.key.isascii():
            row["key"] = self.key.decode()
        else:
            row["key_base64"] = base64.b64encode(self.key)
        if self.partition_key is not None:
            row["partition_key"] = key_text(self.partition_key)
        return Item(row, self.model)

    def parse_success(self, line: Dict[str, Any]) -> Any:
        """Returns the result that a line of the response contains."""
        if self.kind == "put":
            return line["version"]
        if self.kind == "get":
            return (
                self.item_of(line) if "data" in line else Item(line["item"], self.model)
            )
        if self.kind == "patch":
            return self.item_of(line)
        if self.kind == "add":
            return int(line["value"])
        return True
