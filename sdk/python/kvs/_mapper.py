# SPDX-License-Identifier: MIT
"""Converts between JSON and the type of a table, with pydantic; see Client.table.

*Plain* values are those of JSON, with a Decimal for a number that must keep its digits.
`place` names a field in errors."""

from __future__ import annotations

import dataclasses
import functools
import json
import operator
import reprlib
from datetime import datetime, timezone
from decimal import Decimal
from typing import AbstractSet, Any, Collection, Dict, List, Mapping, Optional, Tuple

import pydantic
import pydantic_core
from pydantic_core import core_schema

from ._errors import WrongType
from ._merge import Elements, Members
from ._schema import Names, Schema, fields_of, names_of, nodes_of, schema_of
from ._values import (
    Operator,
    PatchStep,
    refuse_operators,
    stored_fields,
    time_text,
    to_json,
)


class _Number(float):
    """A float that remembers its JSON, from which pydantic makes an exact Decimal."""

    text: str

    def __str__(self) -> str:
        return self.text


def _with_floats(value: Any) -> Any:
    """Replaces each _Number that pydantic has passed on, as it does for Any."""
    if isinstance(value, _Number):
        return float(value)
    if type(value) in (list, tuple, set, frozenset):
        parts = list(map(_with_floats, value))
        return value if all(map(operator.is_, parts, value)) else type(value)(parts)
    if isinstance(value, dict):
        value.update({name: _with_floats(part) for name, part in value.items()})
    elif isinstance(value, pydantic.BaseModel):
        _with_floats(value.__dict__)
        _with_floats(value.__pydantic_extra__)
    elif dataclasses.is_dataclass(value):
        for name, part in (_fields_of(value) or {}).items():
            if (plain := _with_floats(part)) is not part:
                object.__setattr__(value, name, plain)  # it may be frozen
    return value


def mapper_of(kind: Any) -> Mapper:
    return _mapper_of(kind, repr(kind))  # unions are equal in any order


@functools.lru_cache(1024)
def _mapper_of(kind: Any, text: str) -> Mapper:
    schema = schema_of(kind)
    name = kind.__name__ if isinstance(kind, type) else text
    definitions = schema.get("definitions", [])
    root = schema["schema"] if definitions else schema
    aliases = {
        node["cls"]: _aliases_of(node)
        for node in nodes_of(schema)
        if node["type"] in _CLASSES
    }
    return Mapper(name, root, {one["ref"]: one for one in definitions}, aliases)


def _aliases_of(record: Schema) -> Dict[str, Tuple[str, Names]]:
    """Returns the fields that have aliases, by the name that pydantic writes."""
    schema = record["schema"]
    while "fields" not in schema and "schema" in schema:
        schema = schema["schema"]
    config = record.get("config", {})
    return {
        field.get("serialization_alias", own): (own, names_of(own, field, config))
        for own, field in fields_of(schema).items()
        if "serialization_alias" in field or "validation_alias" in field
    }


class Mapper:
    """Maps the values of one schema, which may be a part of a larger one."""

    def __init__(
        self,
        name: str,
        schema: Schema,
        definitions: Dict[str, Schema],
        aliases: Dict[type, Dict[str, Tuple[str, Names]]],
        config: Any = None,
    ) -> None:
        self.name = name
        self.schema = schema
        self.definitions = definitions
        self._aliases = aliases
        self._config = config
        self._parts: Dict[Tuple[int, ...], Mapper] = {}
        whole = core_schema.definitions_schema(schema, list(definitions.values()))
        self._validator = pydantic_core.SchemaValidator(whole, config)
        self._serializer = pydantic_core.SchemaSerializer(whole, config)

    def part(self, choices: List[Schema], config: Any = None) -> Mapper:
        """Returns the mapper for a schema that this one contains, or for a union."""
        key = tuple(map(id, choices))
        if key not in self._parts:
            schema = {"type": "union", "choices": choices} if key[1:] else choices[0]
            self._parts[key] = Mapper(
                "", schema, self.definitions, self._aliases, config or self._config
            )
        return self._parts[key]

    def parse(self, text: Any, place: str) -> Any:
        """Returns the object for JSON, or raises WrongType."""
        exact: List[_Number] = []

        def number_of(digits: str) -> float:
            if repr(number := float(digits)) == digits:
                return number
            exact.append(_Number(digits))
            exact[-1].text = digits
            return exact[-1]

        value = self.read(json.loads(text, parse_float=number_of), place)
        return _with_floats(value) if exact else value

    def read(self, decoded: Any, place: str) -> Any:
        try:
            # Not strict, because a strict model accepts no text for a time.
            return self._validator.validate_python(decoded, strict=False)
        except pydantic.ValidationError as error:
            raise WrongType(_describe(error.errors()[0], place)) from error

    def dump(self, value: Any, place: str) -> Any:
        """Returns the plain value, whose containers know their objects."""
        return self._refine(value, self._serialize(value, place))

    def key(self, key: Any, place: str) -> Any:
        """Like `write`, for the key of a dict."""
        self.write(key, place)
        return _refine_key(key, self._serialize(key, place))

    def _serialize(self, value: Any, place: str) -> Any:
        if isinstance(value, Operator):
            to_json(value)  # refuses it
        try:
            return self._serializer.to_python(
                value,
                mode="json",
                by_alias=True,
                round_trip=True,
                warnings=False,  # `write` finds all that they would report
            )
        except (ValueError, TypeError) as error:
            raise WrongType(f"{place} cannot be stored: {error}") from error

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

    def _refine(self, value: Any, plain: Any) -> Any:
        """Corrects the JSON of pydantic, which has text for a Decimal, and times in a
        form that does not sort. Indexes, filters and operators could use neither."""
        if isinstance(value, pydantic.RootModel):
            return self._refine(value.root, plain)
        if isinstance(value, PatchStep):
            refuse_operators(value)
        if isinstance(plain, dict) and isinstance(value, Mapping):
            return self._refine_mapping(value, plain)
        if isinstance(plain, dict):
            return self._refine_record(value, plain)
        if isinstance(plain, list):
            is_alike = isinstance(value, Collection) and len(value) == len(plain)
            elements = value if is_alike else [None] * len(plain)
            return Elements(value, map(self._refine, elements, plain))
        if isinstance(value, Decimal) and value.is_finite() and plain == str(value):
            return value
        return time_text(value) if _is_usual_time(value, plain) else plain

    def _refine_mapping(self, value: Mapping[Any, Any], plain: Dict[str, Any]) -> Any:
        is_renamed = len(value) == len(plain) and not plain.keys() <= value.keys()
        members = Members(value)
        for key, name in zip(value if is_renamed else plain, plain):
            members[_refine_key(key, name)] = self._refine(value.get(key), plain[name])
        return members

    def _refine_record(self, value: Any, plain: Dict[str, Any]) -> Any:
        fields, aliases = _fields_of(value) or {}, self._aliases.get(type(value), {})
        members = Members(value)
        for name, part in plain.items():
            own = name
            if name in aliases:
                own, (name, accepted) = aliases[name]
                members.accepted[name] = accepted
            members[name] = self._refine(fields.get(own), part)
        return members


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


def _is_usual_time(value: Any, plain: Any) -> bool:
    """Whether it is a time with a zone, and has no serializer of its own."""
    if not isinstance(value, datetime) or value.utcoffset() is None:
        return False
    return bool(plain == pydantic_core.to_jsonable_python(value))


def _refine_key(key: Any, plain: Any) -> Any:
    """Equal times must be the same member, whatever their zones."""
    if _is_usual_time(key, plain):
        return pydantic_core.to_jsonable_python(key.astimezone(timezone.utc))
    return plain


def _fields_of(value: Any) -> Optional[Dict[str, Any]]:
    if isinstance(value, pydantic.BaseModel):
        return dict(iter(value))
    if dataclasses.is_dataclass(value):
        return {name: getattr(value, name, None) for name in stored_fields(value)}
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
