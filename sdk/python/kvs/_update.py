# SPDX-License-Identifier: MIT
"""Changes a value, and carries over all else that its item has; see Table.update."""

from __future__ import annotations

import contextlib
import copy
import time
from typing import TYPE_CHECKING, Any, Dict, Mapping, NamedTuple, Optional, Tuple

from ._batch import Batch
from ._errors import InvalidRequest, WrongType
from ._merge import merge
from ._numbers import Numbers
from ._operation import Operation
from ._values import (
    JSON,
    Duration,
    Item,
    Key,
    encode,
    exact_json,
    to_json,
    value_kind,
    without_long_key,
)

if TYPE_CHECKING:
    from ._mapper import Mapper
    from .asyncio import Table


class UpdateOptions(NamedTuple):
    ttl: Optional[Duration]
    indexes: Optional[Mapping[str, Any]]
    content_type: Optional[str]
    partition_key: Optional[Key]
    as_put: bool


class Update:
    """Create it before the program sees the item, whose value it may change."""

    def __init__(self, old: Optional[Item[Any]], options: UpdateOptions) -> None:
        self._old = old
        self._options = options
        self._numbers = _remember_numbers(old)
        self._base: Any = None
        self._misfit: Optional[WrongType] = None
        if old is not None and old._model is not None and not options.as_put:
            try:
                self._base = old._model.dump(old.value, old._model.name)
            except WrongType as error:
                self._misfit = error

    def put(self, table: Table[Any], key: Key, value: Any) -> Batch[Any]:
        """Returns the write, without a condition."""
        old, options = self._old, self._options
        data, content_type = self._encode(table._model, value)
        untyped = copy.copy(table)
        untyped._model = None  # the value is encoded already
        write = untyped.batch().put(
            key,
            data,
            ttl=options.ttl,
            indexes=options.indexes,
            content_type=options.content_type or content_type,
            partition_key=options.partition_key,
        )
        write.operations[0].model = table._model
        if old is not None and not options.as_put:
            layout = table.calls.current().map.tables.get(table.name)
            _inherit(write.operations[0], old._row, layout.ttl_ms if layout else 0)
        return write

    def follow(self, put: Operation, earlier: Operation) -> None:
        """Keeps what a put or touch of the same transaction has given the item."""
        if self._options.as_put:
            return
        members, given = put.members, earlier.members
        if given.get("indexes"):
            members["indexes"] = {**given["indexes"], **(members["indexes"] or {})}
            members["version"] = given.get("version")
        if self._options.ttl is None:
            members["ttl"] = given.get("ttl")
            members["expires_at"] = given.get("expires_at")

    def _encode(self, model: Optional[Mapper], value: Any) -> Tuple[bytes, str]:
        old = None if self._options.as_put else self._old
        if model is not None:
            return self._encode_typed(model, old, value)
        if old is None or self._options.content_type is not None:
            return _encode_keeping(self._numbers, value)
        return _encode_like(old, self._numbers, value)

    def _encode_typed(
        self, model: Mapper, old: Optional[Item[Any]], value: Any
    ) -> Tuple[bytes, str]:
        new = model.write(value, model.name)
        if old is None or value_kind(old.content_type) != "json":
            return to_json(new).encode(), JSON
        _refuse_long_key(old)
        if self._misfit is not None:
            raise WrongType(f"{self._misfit}. To replace the item, pass as_put=True")
        stored = exact_json(old.data or b"")
        text = to_json(merge(stored, self._base, new, with_defaults=False))
        try:
            model.check(text, value, model.name)
        except WrongType:  # a default may differ each time, as a new id does
            text = to_json(merge(stored, self._base, new, with_defaults=True))
            model.check(text, value, model.name)
        return text.encode(), old.content_type


def _remember_numbers(old: Optional[Item[Any]]) -> Numbers:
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


def _encode_keeping(numbers: Numbers, value: Any) -> Tuple[bytes, str]:
    """Like `encode`, but keeps the text of numbers that have not changed."""
    if numbers.needs_texts and isinstance(value, (dict, list, tuple, float)):
        return numbers.encode(value), JSON
    return encode(value, None)


def _refuse_long_key(old: Item[Any]) -> None:
    if without_long_key(old) is not old.data:
        raise InvalidRequest(
            "a document with a long key can be changed only with Redis commands"
        )


def _encode_like(old: Item[Any], numbers: Numbers, value: Any) -> Tuple[bytes, str]:
    """Like `_encode_keeping`, and keeps the content type if it suits the new value."""
    if not isinstance(value, bytes):
        _refuse_long_key(old)
    kind = value_kind(old.content_type)
    if kind == "json" and isinstance(value, str) and old.data and old.data[:1] == b'"':
        return to_json(value).encode(), old.content_type
    data, content_type = _encode_keeping(numbers, value)
    return data, old.content_type if value_kind(content_type) == kind else content_type


def _inherit(put: Operation, old: Dict[str, Any], table_ttl_ms: int) -> None:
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
