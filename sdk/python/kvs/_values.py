# SPDX-License-Identifier: MIT
"""Converts keys, values and durations between Python and the API."""

from __future__ import annotations

import base64
import dataclasses
import enum
import functools
import json
import os
import re
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import (
    TYPE_CHECKING,
    Any,
    Callable,
    Dict,
    Generic,
    List,
    Optional,
    Tuple,
    TypeVar,
    Union,
)
from uuid import UUID

from ._errors import InvalidRequest

if TYPE_CHECKING:
    from ._mapper import Mapper

V = TypeVar("V")  # the values of a table
Key = Union[str, bytes]
Duration = Union[int, float, str, timedelta]

KEY_SIZE_MAX = 1024
TEXT = "text/plain; charset=utf-8"
JSON = "application/json"
BYTES = "application/octet-stream"

_UNITS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
_DURATION = re.compile(r"([0-9]+)(ms|s|m|h|d)")
# The encoder writes only floats as numbers, so a Decimal passes through it as text.
_MARK = f"number {os.urandom(8).hex()} "
_MARKED = re.compile(f'"{_MARK}([^"]+)"')
quoted = json.encoder.encode_basestring  # type: ignore[attr-defined]
_scan = json.JSONDecoder().scan_once  # type: ignore[attr-defined]
_LONG_KEY = "\udcff\x01\x01"  # see "Values" in protocol.md
_LAST_MS = 253402300799_999  # end of the year 9999


class Operator:
    """Stands for a member's new value in a merge patch, as kvs.increment(1) does."""

    def __init__(self, op: str, value: Any) -> None:
        self.op = op
        self.value = value


def time_text(time: datetime) -> str:
    """Returns text that sorts by time, in the form in which servers store NOW. More
    digits would sort wrongly beside that form, because Z comes after every digit."""
    if time.utcoffset() is None:
        raise InvalidRequest(
            f"{time!r} has no time zone: use, for example, datetime.now(timezone.utc)"
        )
    return time.astimezone(timezone.utc).isoformat(timespec="milliseconds")[:-6] + "Z"


def load_mapper(model: Any) -> Mapper:
    """Imports pydantic, which only tables with a type need."""
    try:
        import pydantic
    except ImportError:
        version = "0.0"
    else:
        version = str(pydantic.VERSION)
    if tuple(map(int, version.split(".")[:2])) < (2, 10):
        raise ImportError(
            "a table with a type needs pydantic 2.10 or later: "
            "pip install 'pydantic>=2.10'"
        )
    from ._mapper import mapper_of

    return mapper_of(model)


def stored_fields(dataclass: Any) -> List[str]:
    """A field that is neither passed nor compared is private, as a lock or cache is."""
    return [f.name for f in dataclasses.fields(dataclass) if f.init or f.compare]


def _field_json(value: Any) -> Any:
    """Converts a field of a dataclass for a table without a type."""
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (date, UUID)) and not isinstance(value, datetime):
        return str(value)
    if isinstance(value, PatchStep):
        refuse_operators(value)
    if isinstance(value, dict):
        return {_field_json(name): _field_json(part) for name, part in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return list(map(_field_json, value))
    return value


def _convert(value: Any) -> Any:
    """Returns what to write for an object that JSON does not have."""
    if isinstance(value, Operator):
        raise InvalidRequest(
            "an operator would be stored as data here: it must be the value of a "
            "member in the dict of patch(), and not within a list or another operator"
        )
    if isinstance(value, Decimal) and value.is_finite():
        return _MARK + str(value)
    if isinstance(value, Decimal):
        raise ValueError(f"{value} cannot be stored as JSON")
    if isinstance(value, datetime):
        return time_text(value)
    if hasattr(type(value), "__pydantic_serializer__"):
        return load_mapper(type(value)).write(value, type(value).__name__)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {n: _field_json(getattr(value, n)) for n in stored_fields(value)}
    raise TypeError(
        f"an object of type {type(value).__name__} cannot be stored as JSON"
    )


_encode = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_convert
).encode


def to_json(value: Any) -> str:
    text = _encode(value)
    return _MARKED.sub(r"\1", text) if _MARK in text else text


def exact_json(data: bytes) -> Any:
    """Parses JSON, in which each number with a fraction becomes a Decimal."""
    return json.loads(data, parse_float=Decimal)


class PatchStep(Dict[str, Any]):
    """A step of a JSON Patch that this client has made. It is never data."""


def data_json(value: Any) -> str:
    """Like to_json, for what will be stored."""
    text = to_json(value)
    if '"op":"increment"' in text:  # the search is much slower than the encoder
        refuse_operators(value)
    return text


def refuse_operators(value: Any) -> None:
    if isinstance(value, PatchStep):
        raise InvalidRequest(
            "increment(path) would be stored as data here: pass it to patch() as the "
            "whole patch, or in a list with the other steps of a JSON Patch. As the "
            "value of a member, use increment(1)"
        )
    if isinstance(value, (dict, list, tuple)):
        for part in value.values() if isinstance(value, dict) else value:
            refuse_operators(part)


if TYPE_CHECKING:
    lazy = functools.cached_property
else:

    class lazy:
        """Like functools.cached_property, which takes a lock before Python 3.12."""

        def __init__(self, compute: Callable[[Any], Any]) -> None:
            self._compute = compute
            self._name = compute.__name__

        def __get__(self, holder: Any, kind: Any = None) -> Any:
            if holder is None:
                return self
            value = self._compute(holder)
            setattr(holder, self._name, value)
            return value


class Item(Generic[V]):
    """An item as read from a server.

    key, partition_key  text. Bytes that are not UTF-8 are escaped ("surrogateescape")
    value               str, bytes or parsed JSON, depending on content_type, or an
                        object of the table's type; None if not requested. With
                        `select`, the selected members
    data                the value as stored, in bytes
    version             identifies the write that created it, such as "3-1042"
    expires_at          a datetime in UTC, or None
    indexes             its entries in secondary indexes; not set by `get`
    """

    def __init__(self, row: Dict[str, Any], model: Optional[Mapper] = None) -> None:
        """`row` is from _response.py. A member is converted when it is first used."""
        self._row = row
        self._model = model

    @lazy
    def key(self) -> str:
        return _text(self._row, "key", "")

    @lazy
    def partition_key(self) -> str:
        return _text(self._row, "partition_key", self.key)

    @lazy
    def data(self) -> Optional[bytes]:
        row = self._row
        if "data" in row:
            return row["data"]  # type: ignore[no-any-return]
        return _bytes(row, "json" if "json" in row else "value")

    @lazy
    def content_type(self) -> str:
        return JSON if "json" in self._row else self._row.get("content_type") or ""

    @lazy
    def version(self) -> str:
        return self._row.get("version") or ""

    @lazy
    def indexes(self) -> Dict[str, Any]:
        return self._row.get("indexes") or {}

    @lazy
    def expires_at(self) -> Optional[datetime]:
        return time_of(self._row.get("expires_at"))

    @lazy
    def value(self) -> V:
        row = self._row
        value: Any = None
        if self._model is not None and self.data is not None:
            value = self._read_as(self._model)
        elif "data" in row and "key" in row:  # a key that is text is not a long one
            data, kind = row["data"], row["content_type"]
            value = from_json(data) if kind == JSON else decode(data, kind or "")
        elif (data := without_long_key(self)) is not None:
            value = decode(data, self.content_type)
        return value  # type: ignore[no-any-return]

    def _read_as(self, model: Mapper) -> Any:
        data, place = without_long_key(self) or b"", f"in the item {self.key!r}, "
        if value_kind(self.content_type) == "json":
            return model.parse(data, place + model.name)
        return model.read(decode(data, self.content_type), place + model.name)

    def __repr__(self) -> str:
        return f"Item({self.key!r}, {self.value!r}, version={self.version!r})"


def without_long_key(item: Item[Any]) -> Optional[bytes]:
    data, is_long = item.data, item.key.startswith(_LONG_KEY)
    if not data or not is_long or value_kind(item.content_type) != "json":
        return data
    size = 0
    for at, byte in enumerate(data[:4]):
        size |= (byte & 127) << 7 * at
        if byte < 128:
            return data[at + 1 + size :] if KEY_SIZE_MAX < size < len(data) else data
    return data


def time_of(ms: Optional[int]) -> Optional[datetime]:
    return (
        None
        if not ms
        else datetime.fromtimestamp(min(ms, _LAST_MS) / 1000, timezone.utc)
    )


def _bytes(o: Dict[str, Any], name: str) -> Optional[bytes]:
    text = o.get(name)
    if text is not None:
        return str(text).encode()
    coded = o.get(name + "_base64")
    return None if coded is None else base64.b64decode(coded)


def _text(o: Dict[str, Any], name: str, otherwise: str) -> str:
    coded = o.get(name + "_base64")
    return (
        str(o.get(name) or otherwise)
        if coded is None
        else key_text(base64.b64decode(coded))
    )


def bytes_member(name: str, data: bytes) -> str:
    """Returns a member for JSON: text if the bytes are UTF-8, or else base64."""
    try:
        return f',"{name}":{quoted(data.decode())}'
    except UnicodeDecodeError:
        return base64_member(name, data)


def base64_member(name: str, data: bytes) -> str:
    return f',"{name}_base64":"{base64.b64encode(data).decode()}"'


def encode(value: Any, content_type: Optional[str]) -> Tuple[bytes, str]:
    """Returns bytes and content type. Everything except str and bytes becomes JSON."""
    if isinstance(value, str):
        return value.encode(), content_type or TEXT
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), content_type or BYTES
    return data_json(value).encode(), content_type or JSON


def encode_body(verb: str, body: Any) -> Tuple[bytes, str]:
    """Like `encode`, for any request. Except in a PUT, the body may hold a patch."""
    if verb != "PUT" and isinstance(body, (dict, list, tuple)):
        return to_json(body).encode(), JSON
    return encode(body, None)


@functools.lru_cache(64)
def value_kind(content_type: str) -> str:
    """Returns what values of this type are decoded as: "json", "text" or "bytes"."""
    media_type = content_type.partition(";")[0].strip().lower()
    if media_type == JSON or media_type.endswith("+json"):
        return "json"
    return "text" if media_type.startswith("text/") else "bytes"


def from_json(data: bytes) -> Any:
    """Like json.loads, but without its overhead for the usual text."""
    try:
        text = data.decode()
        value, end = _scan(text, 0)
        if end == len(text):
            return value
    except (StopIteration, UnicodeDecodeError):
        pass
    return json.loads(data)


def decode(data: bytes, content_type: str) -> Any:
    kind = value_kind(content_type)
    if kind == "json":
        return from_json(data)
    try:
        return data.decode() if kind == "text" else data
    except UnicodeDecodeError:  # the content type is wrong
        return data


def text_bytes(text: str, what: str) -> bytes:
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        raise InvalidRequest(
            f"the {what} {text!r} contains half of a surrogate pair: "
            "use whole characters, or bytes"
        ) from None


def key_bytes(key: Key, what: str = "key") -> bytes:
    if isinstance(key, str):
        data = key.encode() if key.isascii() else text_bytes(key, what)
    elif isinstance(key, bytes):
        data = key
    else:
        raise TypeError(f"a {what} must be str or bytes, not {type(key).__name__}")
    if not 0 < len(data) <= KEY_SIZE_MAX:
        raise InvalidRequest(
            f"a {what} must have 1 to {KEY_SIZE_MAX} bytes, not {len(data)}"
        )
    return data


def key_text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def milliseconds(duration: Duration) -> int:
    """Converts 30 or 0.5 (seconds), "30m", or a timedelta."""
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    if isinstance(duration, str):
        if match := _DURATION.fullmatch(duration):
            return int(match[1]) * _UNITS[match[2]]
    elif 0 < duration < float("inf"):
        return max(1, round(duration * 1000))
    raise InvalidRequest(
        f"invalid duration {duration!r}: use seconds, a timedelta, "
        "or text such as 500ms, 30s, 5m, 24h, 7d"
    )


def seconds(duration: Optional[Duration]) -> Optional[float]:
    return None if duration is None else milliseconds(duration) / 1000


def ttl_text(ttl: Optional[Duration]) -> Optional[str]:
    if ttl is None:
        return None
    return "none" if ttl == "none" else f"{milliseconds(ttl)}ms"
