# SPDX-License-Identifier: MIT
"""Converts between JSON and the annotated types of a program; see Client.table.

A *record* is a dataclass or a TypedDict. *Plain* values are those of JSON, with a
Decimal for each number that has a fraction. `place` names a field in errors."""

from __future__ import annotations

import collections.abc
import contextlib
import dataclasses
import enum
import functools
import re
import reprlib
import types
import typing
from datetime import date, datetime, timezone
from decimal import Decimal
from typing import (
    Any,
    Callable,
    Dict,
    List,
    Literal,
    Mapping,
    Optional,
    Tuple,
    Union,
    get_args,
)
from uuid import UUID

from ._errors import InvalidRequest, WrongType

_UNIONS = (Union, getattr(types, "UnionType", Union))
_LISTS = (list, tuple, set, frozenset, collections.abc.Sequence)
_DICTS = (dict, collections.abc.Mapping)
_NONE = type(None)
_FRACTION = re.compile(r"\.\d+")


def time_text(time: datetime) -> str:
    """Returns text that sorts by time, in the form in which servers store NOW."""
    if time.utcoffset() is None:
        raise InvalidRequest(
            f"{time!r} has no time zone: use, for example, datetime.now(timezone.utc)"
        )
    return time.astimezone(timezone.utc).isoformat(timespec="milliseconds")[:-6] + "Z"


def _time_from(text: str) -> datetime:
    """Before Python 3.11, fromisoformat knows neither Z nor nanoseconds."""
    text = _FRACTION.sub(lambda digits: digits[0][:7].ljust(7, "0"), text)
    time = datetime.fromisoformat(text.replace("Z", "+00:00"))
    if time.tzinfo is None:
        raise ValueError(text)
    return time


_FROM_TEXT: Dict[Any, Callable[[str], Any]] = {
    datetime: _time_from,
    date: date.fromisoformat,
    UUID: UUID,
}


def is_record(kind: Any) -> bool:
    return isinstance(kind, type) and (
        dataclasses.is_dataclass(kind) or hasattr(kind, "__required_keys__")
    )


@functools.lru_cache(1024)
def _fields_of(record: type) -> Dict[str, Tuple[Any, bool]]:
    """Returns the type of each field, and whether the record can do without it."""
    kinds = typing.get_type_hints(record)
    if not dataclasses.is_dataclass(record):
        optional = record.__optional_keys__  # type: ignore[attr-defined]
        return {name: (kind, name in optional) for name, kind in kinds.items()}
    missing: Any = dataclasses.MISSING
    return {
        f.name: (kinds[f.name], (f.default, f.default_factory) != (missing, missing))
        for f in dataclasses.fields(record)
        if f.init
    }


@functools.lru_cache(4096)
def _parts_of(kind: Any) -> Tuple[Any, Tuple[Any, ...]]:
    """Returns list and (int,) for List[int]."""
    while hasattr(kind, "__supertype__"):  # a NewType
        kind = kind.__supertype__
    return typing.get_origin(kind) or kind, get_args(kind)


def _misfit(kind: Any, value: Any, place: str) -> WrongType:
    name = kind.__name__ if type(kind) is type else str(kind).replace("typing.", "")
    return WrongType(f"{place} must be {name}, not {reprlib.repr(value)}")


def _element_kinds(kind: Any, elements: Any, place: str) -> Any:
    origin, arguments = _parts_of(kind)
    if origin is not tuple or not arguments or arguments[-1] is ...:
        return [arguments[0] if arguments else Any] * len(elements)
    if len(arguments) != len(elements):
        raise _misfit(kind, elements, place)
    return arguments


def _first_fit(convert: Any, kind: Any, value: Any, place: str, *more: Any) -> Any:
    """Tries the members of a union in their order."""
    choices = [choice for choice in get_args(kind) if choice is not _NONE]
    if value is None and _NONE in get_args(kind):
        return None
    for choice in choices:
        try:
            return convert(choice, value, place, *more)
        except WrongType:
            if len(choices) == 1:
                raise
    raise _misfit(kind, value, place)


def _is_literal(value: Any, choices: Tuple[Any, ...]) -> bool:
    return any(type(value) is type(choice) and value == choice for choice in choices)


def read(kind: Any, plain: Any, place: str) -> Any:
    """Returns a plain value as an object of this type, or raises WrongType."""
    origin, arguments = _parts_of(kind)
    if type(plain) is origin and origin in (str, int, bool, Decimal, _NONE):
        return plain
    if origin in (Any, object):
        return _with_floats(plain)
    if origin in _UNIONS:
        return _first_fit(read, kind, plain, place)
    if isinstance(plain, dict) and is_record(origin):
        return _read_record(origin, plain, place)
    if isinstance(plain, dict) and origin in _DICTS:
        member = arguments[1] if arguments else Any
        return {n: read(member, v, f"{place}[{n!r}]") for n, v in plain.items()}
    if isinstance(plain, list) and origin in _LISTS:
        pairs = enumerate(zip(_element_kinds(kind, plain, place), plain))
        elements = [read(k, v, f"{place}[{at}]") for at, (k, v) in pairs]
        return elements if origin is collections.abc.Sequence else origin(elements)
    if origin is Literal and _is_literal(plain, arguments):
        return plain
    with contextlib.suppress(ValueError, OverflowError):
        return _read_scalar(origin, plain)
    raise _misfit(kind, plain, place)


def _read_scalar(kind: Any, plain: Any) -> Any:
    if kind in (float, Decimal) and type(plain) in (int, Decimal):
        return kind(plain)
    if kind is int and type(plain) is Decimal and plain.adjusted() < 40:
        if plain == int(plain):  # such as the sum of 0.5 and 0.5
            return int(plain)
    if isinstance(plain, str) and kind in _FROM_TEXT:
        return _FROM_TEXT[kind](plain)
    if isinstance(kind, enum.EnumMeta):
        return kind(_with_floats(plain))
    raise ValueError(plain)


def _read_record(record: type, plain: Dict[str, Any], place: str) -> Any:
    members = {}
    for name, (kind, is_optional) in _fields_of(record).items():
        if name in plain:
            members[name] = read(kind, plain[name], f"{place}.{name}")
        elif not is_optional and _NONE in get_args(kind):
            members[name] = None  # a merge patch removes a member that it sets to None
        elif not is_optional:
            raise WrongType(f"{place}.{name} is missing")
    if dataclasses.is_dataclass(record):
        return record(**members)
    return {n: _with_floats(v) for n, v in plain.items() if n not in members} | members


def _with_floats(plain: Any) -> Any:
    if isinstance(plain, dict):
        return {name: _with_floats(member) for name, member in plain.items()}
    if isinstance(plain, list):
        return [_with_floats(element) for element in plain]
    return float(plain) if isinstance(plain, Decimal) else plain


def write(kind: Any, value: Any, place: str, old: Any = None) -> Any:
    """Returns what to store for an object of this type, or raises WrongType. From
    `old`, the plain value that it replaces, it keeps all that the type cannot hold."""
    origin, arguments = _parts_of(kind)
    if origin in (Any, object):
        return old if old is not None and _is_same(value, _with_floats(old)) else value
    if origin in _UNIONS:
        return _first_fit(write, kind, value, place, old)
    if is_record(origin):
        return _write_record(origin, value, place, old)
    if origin in _DICTS and isinstance(value, Mapping):
        member = arguments[1] if arguments else Any
        return {
            name: write(member, v, f"{place}[{name!r}]", _member_of(old, name))
            for name, v in value.items()
        }
    if origin in _LISTS and isinstance(value, (list, tuple, set, frozenset)):
        return _write_list(kind, list(value), place, old)
    if origin is Literal and _is_literal(value, arguments):
        return value
    if not _is_scalar_of(origin, value):
        raise _misfit(kind, value, place)
    if old is not None and _reads_as(kind, old, value):
        return old  # it may have more digits
    if origin is datetime and value.utcoffset() is None:
        raise WrongType(f"{place} has no time zone: use, for example, timezone.utc")
    if isinstance(value, enum.Enum):
        return value.value
    return str(value) if origin in (date, UUID) else value


def _is_scalar_of(kind: Any, value: Any) -> bool:
    if isinstance(value, bool) or isinstance(value, datetime):
        return kind is (bool if isinstance(value, bool) else datetime)
    if kind in (float, Decimal) and isinstance(value, int):
        return True
    return isinstance(kind, type) and isinstance(value, kind)


def _is_same(one: Any, other: Any) -> bool:
    return repr(one) == repr(other)  # == takes True for 1


def _reads_as(kind: Any, plain: Any, value: Any) -> bool:
    try:
        return _is_same(read(kind, plain, ""), value)
    except WrongType:
        return False


def _member_of(old: Any, name: str) -> Any:
    return old.get(name) if isinstance(old, dict) else None


def _write_list(kind: Any, value: List[Any], place: str, old: Any) -> List[Any]:
    """An element replaces an old one that is equal to it. A changed one replaces that
    in its place, if no other has, and if the length is the same."""
    kinds = _element_kinds(kind, value, place)
    olds: List[Any] = [None] * len(value)
    if isinstance(old, list) and value:
        unused = dict(enumerate(old))
        places: Dict[str, List[int]] = {}
        for at in reversed(range(len(old))):
            with contextlib.suppress(WrongType):
                element = read(kinds[min(at, len(kinds) - 1)], old[at], "")
                places.setdefault(repr(element), []).append(at)
        for at, element in enumerate(value):
            if equal := places.get(repr(element)):
                olds[at] = unused.pop(equal.pop())
        for at in unused if len(old) == len(value) else ():
            olds[at] = unused[at] if olds[at] is None else olds[at]
    return [
        write(kinds[at], element, f"{place}[{at}]", olds[at])
        for at, element in enumerate(value)
    ]


def _write_record(record: type, value: Any, place: str, old: Any) -> Dict[str, Any]:
    fields = _fields_of(record)
    if dataclasses.is_dataclass(record) and isinstance(value, record):
        value = {name: getattr(value, name) for name in fields}
        kept = dict(old) if isinstance(old, dict) else {}
    elif isinstance(value, Mapping) and not dataclasses.is_dataclass(record):
        kept = {}  # such a value has its undeclared members itself
    else:
        raise _misfit(record, value, place)
    for name, (kind, is_optional) in fields.items():
        if name not in value and not is_optional:
            raise WrongType(f"{place}.{name} is missing")
    for name, member in value.items():
        kind = fields[name][0] if name in fields else Any
        kept[name] = write(kind, member, f"{place}.{name}", _member_of(old, name))
    return kept


def member_kind(kind: Any, name: str, place: str) -> Tuple[Any, bool]:
    """For a merge patch: the type of a member, and whether it may be removed."""
    origin, arguments = _parts_of(kind)
    if origin in _UNIONS:
        choices = [choice for choice in arguments if choice is not _NONE]
        return member_kind(choices[0] if len(choices) == 1 else Any, name, place)
    if origin in (Any, object) or origin in _DICTS:
        return arguments[1] if arguments else Any, True
    if not is_record(origin):
        raise _misfit(kind, {name: ...}, place)
    if name not in _fields_of(origin):
        names = ", ".join(_fields_of(origin))
        raise WrongType(f"{place} has no field {name!r}. Its fields: {names}")
    member, is_optional = _fields_of(origin)[name]
    return member, is_optional or _NONE in get_args(member)


def name_of(model: Optional[type]) -> str:
    return getattr(model, "__name__", "the value")
