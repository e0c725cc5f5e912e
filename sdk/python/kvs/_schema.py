# SPDX-License-Identifier: MIT
"""Asks pydantic for the schema of a type.

The models of pydantic keep their own rules. For dataclasses and TypedDicts, which have
none, the schema is adapted to stored documents: nothing is converted between text,
numbers and booleans, and a member that a merge patch has removed reads as None."""

from __future__ import annotations

import dataclasses
import functools
import sys
import typing
from decimal import Decimal
from typing import Any, Callable, Dict, Iterator, List, NamedTuple, Set, Tuple

import pydantic.dataclasses
import typing_extensions
from pydantic_core import core_schema

from ._values import stored_fields

Schema = Dict[str, Any]  # see pydantic_core.core_schema

_RECORDS = ("dataclass", "model", "typed-dict")
# The members of a schema that hold further ones.
_PARTS = ("schema", "items_schema", "values_schema", "python_schema", "steps")
_PARTS_BY_NAME = ("fields", "choices", "definitions")
# How each type is stored: what to call that, and the classes that JSON has for it.
_TEXT, _NUMBER = ("text", (str,)), ("a number", (int, float))
_FORMS: Dict[str, Tuple[str, Tuple[type, ...]]] = {
    **dict.fromkeys(("str", "datetime", "date", "time", "uuid"), _TEXT),
    **dict.fromkeys(("int", "float", "decimal"), _NUMBER),
    "bool": ("true or false", (bool,)),
}


def schema_of(kind: Any) -> Schema:
    try:
        if sys.version_info < (3, 12):
            _admit_typed_dicts(kind, set())
        schema = _core_schema(kind)
    except (pydantic.PydanticUserError, NameError) as error:
        raise TypeError(f"{kind!r} cannot be the type of a table: {error}") from None
    return _adapt(schema)


def _core_schema(kind: Any) -> Schema:
    try:
        adapter = pydantic.TypeAdapter(kind)
        adapter.rebuild()  # raises if the type has a name that is not defined
        return dict(adapter.core_schema)
    except pydantic.PydanticSchemaGenerationError:
        # A private field may have any class. Only a container takes that setting.
        config = pydantic.ConfigDict(arbitrary_types_allowed=True)
        outer: Any = pydantic.TypeAdapter(List[kind], config=config).core_schema
        if outer["type"] == "definitions":
            schema = {**outer, "schema": outer["schema"]["items_schema"]}
        else:
            schema = outer["items_schema"]
        if any(node["type"] == "is-instance" for node in _stored_nodes(_adapt(schema))):
            raise
        return schema


def _stored_nodes(schema: Schema) -> Iterator[Schema]:
    """Like `nodes_of`, without the checks that pydantic makes only of objects."""
    inner = [
        node["python_schema"] for node in nodes_of(schema) if "python_schema" in node
    ]
    skipped = {id(node) for one in inner for node in nodes_of(one)}
    return (node for node in nodes_of(schema) if id(node) not in skipped)


def nodes_of(schema: Schema) -> Iterator[Schema]:
    """Yields a schema and all that it contains."""
    parts: Any = []
    _with_parts(schema, parts.append)
    yield schema
    for part in parts:
        yield from nodes_of(part)


def fields_of(schema: Schema) -> Dict[str, Schema]:
    fields = schema.get("fields", {})
    return {f["name"]: f for f in fields} if isinstance(fields, list) else dict(fields)


def paths_of(own: str, field: Schema, config: Dict[str, Any]) -> List[List[Any]]:
    """Returns the places at which pydantic looks for a field, in its order."""
    alias = field.get("validation_alias", own)
    if isinstance(alias, str):
        alias = [alias]
    paths = list(alias) if isinstance(alias[0], list) else [alias]
    if config.get("validate_by_alias") is False:
        return [[own]]
    by_name = config.get("validate_by_name") or config.get("populate_by_name")
    return paths + [[own]] if by_name and [own] not in paths else paths


class Names(NamedTuple):
    """The names of a field in JSON."""

    stored: str  # by puts and patches
    accepted: List[str]  # by reads, in their order


def names_of(own: str, field: Schema, config: Dict[str, Any]) -> Names:
    """An alias that only serializes is not used, because it could not be read."""
    accepted = [path[0] for path in paths_of(own, field, config) if len(path) == 1]
    alias = field.get("serialization_alias", own)
    return Names(alias if alias in accepted or not accepted else accepted[0], accepted)


def _with_parts(schema: Schema, convert: Callable[[Schema], Any]) -> Schema:
    def each(part: Any) -> Any:
        if isinstance(part, (list, tuple)):
            return type(part)(map(each, part))
        return convert(part) if isinstance(part, dict) else part

    result = dict(schema)
    for name in schema.keys() & {*_PARTS, *_PARTS_BY_NAME}:
        part = schema[name]
        if name in _PARTS_BY_NAME and isinstance(part, dict):
            result[name] = {key: each(one) for key, one in part.items()}
        else:
            result[name] = each(part)
    return result


def _adapt(given: Schema) -> Schema:
    kind = given["type"]
    if kind == "model":
        return given
    if kind == "dataclass" and pydantic.dataclasses.is_pydantic_dataclass(given["cls"]):
        return given
    schema = _with_parts(given, _adapt)
    if kind == "dataclass":
        _hide_private_fields(schema)
    if kind == "datetime":
        schema.setdefault("tz_constraint", "aware")
    if kind in _FORMS:
        check = functools.partial(_check_form, kind)
        return dict(
            core_schema.no_info_before_validator_function(
                check, schema, ref=schema.pop("ref", None)
            )
        )
    if kind == "typed-dict" and schema.get("extra_behavior") != "forbid":
        schema["extra_behavior"] = "allow"
    if kind == "typed-dict-field" and "serialization_alias" in schema:
        if "validation_alias" not in schema:
            del schema["serialization_alias"]  # it could not be read
    if kind == "dataclass-field":
        schema["init"] = True  # otherwise pydantic would not read the stored member
    if kind.endswith("-field") and schema.get("required", True):
        if schema["schema"]["type"] == "nullable":
            field = core_schema.with_default_schema(schema["schema"], default=None)
            schema["schema"] = field
            schema.pop("required", None)
    if kind == "union" and not _has_records(schema):
        schema.setdefault("mode", "left_to_right")  # records are chosen by best fit
    return schema


def _hide_private_fields(record: Schema) -> None:
    """They are neither written nor read, and get their defaults."""
    for name, field in fields_of(record["schema"]).items():
        if field.get("init_only") or name in stored_fields(record["cls"]):
            continue
        field.update(init=False, serialization_exclude=True)
        holder = field["schema"] if field["schema"]["type"] == "default" else field
        holder["schema"] = core_schema.any_schema()


def _has_records(schema: Schema) -> bool:
    return any(n["type"] in (*_RECORDS, "definition-ref") for n in nodes_of(schema))


def _check_form(kind: str, value: Any) -> Any:
    name, classes = _FORMS[kind]
    if not isinstance(value, (str, int, float)):
        return value
    if not isinstance(value, classes) or isinstance(value, bool) != (kind == "bool"):
        raise ValueError(f"it must be {name}")
    if kind in ("datetime", "date") and str(value)[4:5] != "-":
        raise ValueError("it must begin like 2027-01-05")  # "7" would be a Unix time
    if kind == "int" and isinstance(value, float) and abs(value) < 1e40:
        return Decimal(str(value))  # all digits count, as in the sum of 0.5 and 0.5
    return value


def _admit_typed_dicts(kind: Any, seen: Set[type]) -> None:
    """Before Python 3.12, pydantic accepts only the TypedDict of typing_extensions. So
    each one of typing gets a hook that shows pydantic such a twin."""
    for part in (*typing.get_args(kind), typing.get_origin(kind)):
        if part is not None:
            _admit_typed_dicts(part, seen)
    is_typed_dict = typing_extensions.is_typeddict(kind)
    if not isinstance(kind, type) or kind in seen:
        return
    if not is_typed_dict and not dataclasses.is_dataclass(kind):
        return
    seen.add(kind)
    hints = typing_extensions.get_type_hints(
        kind, localns={kind.__name__: kind}, include_extras=True
    )
    for hint in hints.values():
        _admit_typed_dicts(hint, seen)
    if is_typed_dict and type(kind).__module__ == "typing":
        twin = _twin_of(kind, hints)

        def hook(_: Any, handler: Any) -> Any:
            return handler.generate_schema(twin)

        setattr(kind, "__get_pydantic_core_schema__", staticmethod(hook))


def _twin_of(typed_dict: Any, hints: Dict[str, Any]) -> Any:
    extensions: Any = typing_extensions
    for name, hint in hints.items():
        # With postponed annotations, __optional_keys__ does not know these marks.
        marks = (extensions.Required, extensions.NotRequired)
        if typing.get_origin(hint) not in marks:
            hints[name] = marks[name in typed_dict.__optional_keys__][hint]
    return extensions.TypedDict(typed_dict.__name__, hints)
