# SPDX-License-Identifier: MIT
"""An operation on an item, on its own or in a batch."""

from __future__ import annotations

from typing import Any, Callable, Dict, Optional, Tuple

from . import _errors
from ._documents import PATCH_TYPES, check_text
from ._reply import Reply
from ._values import Item, Key, key_bytes, key_text, put_base64, put_bytes, to_json

_LINE_MAX = 16 << 20  # servers refuse a larger batch


class Operation:
    """What to do with one item.

    members  its other members in a line of a batch, by name; None stands for absent
    patch    of a patch: its kind, which is a key of PATCH_TYPES, and its JSON
    number   its place in a batch, from 0
    result   the result of the operation, or the error it failed with
    """

    result: Any = _errors.OutcomeUnknown(
        "the call was interrupted", outcome=_errors.UNKNOWN
    )
    number = 0
    patch: Optional[Tuple[str, str]] = None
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
        return self.kind in ("get", "check")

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
        text = to_json(line)
        if self.patch is not None:
            text = f'{text[:-1]},"{self.patch[0]}":{self.patch[1]}}}'
        return text.encode() + b"\n"

    def item_in(self, reply: Reply) -> Item:
        """Returns the item in the response to a get or patch that was sent alone."""
        members = {
            "version": reply.version,
            "content_type": reply.headers.get("content-type"),
            "expires_at": int(reply.headers.get("kvs-expires-at", 0)),
        }
        return self._item(members, None if reply.status == 204 else reply.body)

    def _item(self, members: Dict[str, Any], data: Optional[bytes] = None) -> Item:
        key, partition_key = key_text(self.key), key_text(self.routing_key)
        return Item(dict(members, key=key, partition_key=partition_key), data)

    def parse_success(self, line: Dict[str, Any]) -> Any:
        """Returns the result that a line of the response contains."""
        if self.kind == "put":
            return line["version"]
        if self.kind == "get":
            return Item(line["item"])
        if self.kind == "patch":
            return self._item(line)
        if self.kind == "add":
            return int(line["value"])
        return True
