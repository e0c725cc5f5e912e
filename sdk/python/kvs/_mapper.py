# SPDX-License-Identifier: MIT
"""Converts between JSON and the type of a table, with pydantic; see Client.table.

*Plain* values are those of JSON, with a Decimal for a number that must keep its digits.
`place` names a field in errors."""

from __future__ import annotations

import dataclasses
import functools
import json
import reprlib
from datetime import datetime
from decimal import Decimal
from typing import AbstractSet, Any, Collection, Dict, Mapping, Optional, Tuple

import pydantic
import pydantic_core
from pydantic_core import core_schema

from ._errors import WrongType
from ._merge import Elements, Members
from ._schema import Schema, nodes_of, schema_of
from ._values import Operator, PatchStep, refuse_operators, time_text, to_json


class _Number(float):
    """A float that remembers its JSON, from which pydantic makes an exact Decimal."""

    text: str

    def __str__(self) -> str:
        return self.text


def _number_of(text: str) -> float:
    if repr(number := float(text)) == text:
        return number
    exact = _Number(text)
    exact.text = text
    return exact


def mapper_of(kind: Any) -> Mapper:
    return _mapper_of(kind, repr(kind))  # unions are equal in any order


@functools.lru_cache(1024)
def _mapper_of(kind: Any, text: str) -> Mapper:
    schema = schema_of(kind)
    name = kind.__name__ if isinstance(kind, type) else text
    definitions = schema.get("definitions", [])
    # An alias that serves only one direction would store what cannot be read.
    by_alias = all(
        node.get("serialization_alias") == node.get("validation_alias")
        for node in nodes_of(schema)
        if isinstance(node.get("validation_alias", ""), str)
    )
    root = schema["schema"] if definitions else schema
    return Mapper(name, root, {one["ref"]: one for one in definitions}, by_alias)


class Mapper:
    """Maps the values of one schema, which may be a part of a larger one."""

    def __init__(
        self,
        name: str,
        schema: Schema,
        definitions: Dict[str, Schema],
        by_alias: bool,
        config: Any = None,
    ) -> None:
        self.name = name
        self.schema = schema
        self.definitions = definitions
        self.by_alias = by_alias
        self._config = config
        self._parts: Dict[int, Mapper] = {}
        whole = core_schema.definitions_schema(schema, list(definitions.values()))
        self._validator = pydantic_core.SchemaValidator(whole, config)
        self._serializer = pydantic_core.SchemaSerializer(whole, config)
        # Not strict, because a strict model accepts no text for a time.
        self._how = {"strict": False}
        if not by_alias and pydantic.version.version_short() != "2.10":
            self._how["by_name"] = True

    def part(self, schema: Schema, config: Any = None) -> Mapper:
        """Returns the mapper for a schema that this one contains."""
        if id(schema) not in self._parts:
            self._parts[id(schema)] = Mapper(
                "", schema, self.definitions, self.by_alias, config or self._config
            )
        return self._parts[id(schema)]

    def parse(self, text: Any, place: str) -> Any:
        """Returns the object for JSON, or raises WrongType."""
        return self.read(json.loads(text, parse_float=_number_of), place)

    def read(self, decoded: Any, place: str) -> Any:
        try:
            return self._validator.validate_python(decoded, **self._how)
        except pydantic.ValidationError as error:
            raise WrongType(_describe(error.errors()[0], place)) from error

    def dump(self, value: Any, place: str) -> Any:
        """Returns the plain value, whose containers know their objects."""
        if isinstance(value, Operator):
            to_json(value)  # refuses it
        try:
            plain = self._serializer.to_python(
                value,
                mode="json",
                by_alias=self.by_alias,
                round_trip=True,
                warnings=False,  # `write` finds all that they would report
            )
        except (ValueError, TypeError) as error:
            raise WrongType(f"{place} cannot be stored: {error}") from error
        return _refine(value, plain)

    def write(self, value: Any, place: str) -> Any:
        """Like `dump`, but raises WrongType unless the value reads back equal."""
        record = self.schema.get("cls") if self.schema["type"] in _CLASSES else object
        if not isinstance(value, record):  # type: ignore[arg-type]
            raise WrongType(f"{place} must be of its class, not {reprlib.repr(value)}")
        plain = self.dump(value, place)
        self.check(to_json(plain), value, place)
        return plain

    def check(self, text: str, value: Any, place: str) -> None:
        if difference := _difference(value, self.parse(text, place), place):
            raise WrongType(difference)


_CLASSES = ("dataclass", "model")


def _describe(error: Any, place: str) -> str:
    for part in error["loc"]:
        if isinstance(part, int):
            place += f"[{part}]"
        elif "[" not in part:  # otherwise it describes a choice of a union
            place += f".{part}"
    if error["type"] == "missing":
        return f"{place} is missing"
    reason = error["msg"].removeprefix("Value error, ")
    return f"{place} cannot be {reprlib.repr(error['input'])}: {reason}"


def _refine(value: Any, plain: Any) -> Any:
    """Corrects the JSON of pydantic, which has text for a Decimal, and times in a form
    that does not sort. Indexes, filters and operators could use neither."""
    if isinstance(value, pydantic.RootModel):
        return _refine(value.root, plain)
    if isinstance(value, PatchStep):
        refuse_operators(value)
    if isinstance(plain, dict):
        members = _members_of(value, plain)
        return Members(value, {n: _refine(members.get(n), p) for n, p in plain.items()})
    if isinstance(plain, list):
        is_alike = isinstance(value, Collection) and len(value) == len(plain)
        elements = value if is_alike else [None] * len(plain)
        return Elements(value, map(_refine, elements, plain))
    if isinstance(value, Decimal) and value.is_finite() and plain == str(value):
        return value
    if isinstance(value, datetime) and value.utcoffset() is not None:
        is_usual = plain == pydantic_core.to_jsonable_python(value)
        return time_text(value) if is_usual else plain
    return plain


def _members_of(value: Any, plain: Dict[str, Any]) -> Mapping[str, Any]:
    """Returns the parts of an object by the names that they have in JSON."""
    if isinstance(value, Mapping):
        if plain.keys() <= value.keys():
            return value
        return dict(zip(plain, value.values())) if len(value) == len(plain) else {}
    members = _fields_of(value) or {}
    for name, field in getattr(type(value), "__pydantic_fields__", {}).items():
        if field.serialization_alias in plain:
            members[field.serialization_alias] = getattr(value, name, None)
    return members


def _fields_of(value: Any) -> Optional[Dict[str, Any]]:
    if isinstance(value, pydantic.BaseModel):
        return dict(iter(value))
    if dataclasses.is_dataclass(value):
        return {f.name: getattr(value, f.name, None) for f in dataclasses.fields(value)}
    return None


def _difference(value: Any, read: Any, place: str) -> Optional[str]:
    """Says where an object differs from what is read back. Records are compared field
    by field, because their own equality may ignore fields, or know only identity."""
    parts, read_parts = _parts_of(value), _parts_of(read)
    if parts is None or read_parts is None:
        if _is_equal(value, read):
            return None
    elif parts[0] == read_parts[0] and parts[1].keys() == read_parts[1].keys():
        is_record = isinstance(parts[0], type)
        for name, part in parts[1].items():
            within = f"{place}.{name}" if is_record else f"{place}[{name!r}]"
            if found := _difference(part, read_parts[1][name], within):
                return found
        return None
    return (
        f"{place} is {reprlib.repr(value)}, but would be read back as "
        f"{reprlib.repr(read)}. Change the value, or declare a type that tells the two "
        "apart"
    )


def _is_equal(value: Any, read: Any) -> bool:
    """Times are stored to the millisecond, also within the elements of a set."""
    if value == read:
        return isinstance(value, bool) == isinstance(read, bool)
    if isinstance(value, datetime) and isinstance(read, datetime):
        is_aware = None not in (value.utcoffset(), read.utcoffset())
        return is_aware and time_text(value) == time_text(read)
    if isinstance(value, AbstractSet) and isinstance(read, AbstractSet):
        others = read - value
        return len(value) == len(read) and all(
            any(_difference(element, other, "") is None for other in others)
            for element in value - read
        )
    return False


def _parts_of(value: Any) -> Optional[Tuple[Any, Mapping[Any, Any]]]:
    """Returns what kind of container it is, and its parts by name."""
    if isinstance(value, (str, int, float)) or value is None:
        return None
    if isinstance(value, Mapping):
        return "mapping", value
    if isinstance(value, (list, tuple)):
        return isinstance(value, list), dict(enumerate(value))
    fields = _fields_of(value)
    return None if fields is None else (type(value), fields)
