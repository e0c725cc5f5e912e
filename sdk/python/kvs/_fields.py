# SPDX-License-Identifier: MIT
"""Applies the type of a table to the members of a patch."""

from __future__ import annotations

from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Dict, List, Optional, Set, Tuple

from ._errors import WrongType
from ._mapper import Mapper
from ._merge import Members
from ._patches import Field
from ._schema import Schema, fields_of, names_of, paths_of
from ._values import time_text

_WRAPPERS = (
    "default",
    "nullable",
    "function-before",
    "function-after",
    "function-wrap",
)
_LISTS = ("list", "set", "frozenset")
_UNIONS = ("union", "tagged-union")


class TypedField(Field):
    """`schema` is that of the field's values, without defaults and validators."""

    def __init__(self, mapper: Mapper, place: str, is_optional: bool = False) -> None:
        self._mapper = mapper
        self._place = place
        self._is_optional = is_optional
        self._wrappers: Dict[str, Schema] = {}
        self._config: Dict[str, Any] = {}
        self._needs_object = self._has_serializer = False
        self.schema = self._unwrap(mapper.schema)

    def _unwrap(self, schema: Schema) -> Schema:
        kind = schema["type"]
        self._config = schema.get("config", self._config)
        self._needs_object |= schema.get("serialization", {}).get(
            "is_field_serializer", False
        )
        self._has_serializer |= "function" in schema.get("serialization", {})
        if kind == "definition-ref":
            return self._unwrap(self._mapper.definitions[schema["schema_ref"]])
        if kind == "json-or-python":
            return self._unwrap(schema["json_schema"])
        if kind not in _WRAPPERS and kind not in ("dataclass", "model"):
            return schema
        self._wrappers.setdefault(kind, schema)
        return self._unwrap(schema["schema"])

    def _part(self, schema: Optional[Schema], place: str, is_optional: bool) -> Field:
        if schema is None or schema["type"] == "any":
            return Field()
        return TypedField(self._mapper.part([schema], self._config), place, is_optional)

    def _choices(self) -> List[TypedField]:
        """Returns the members of a union, or else the field itself."""
        if self.schema["type"] not in _UNIONS:
            return [self]
        given = self.schema["choices"]
        found = []
        for one in given.values() if isinstance(given, dict) else given:
            schema = one[0] if isinstance(one, tuple) else one  # it may have a label
            mapper = self._mapper.part([schema], self._config)
            found += TypedField(mapper, self._place)._choices()
        return found

    def _names(self) -> Set[str]:
        return {
            name
            for own, field in fields_of(self.schema).items()
            for name in names_of(own, field, self._config).accepted
        }

    def _extra(self) -> Any:
        return self.schema.get("extra_behavior") or self._config.get(
            "extra_fields_behavior"
        )

    def leftovers(self, record: Members) -> Optional[List[str]]:
        choices = self._choices()
        if any(one.schema["type"] in ("any", "dict") for one in choices):
            return None
        records = [one for one in choices if "fields" in one.schema]
        if not any(
            one._extra() == "allow"
            or (one._extra() != "forbid" and record.keys() <= one._names())
            for one in records
        ):
            return None
        return sorted({n for one in records for n in one._names()} - record.keys())

    def member(self, name: Any) -> Tuple[Any, Field]:
        kind, choices = self.schema["type"], self._choices()
        if kind == "dict":
            place = f"{self._place}[{name!r}]"
            values = self._part(self.schema.get("values_schema"), place, True)
            return self._key(name, place), values
        if any(one.schema["type"] in ("any", "dict") for one in choices):
            return name, Field()
        if found := [member for one in choices if (member := one._declared(name))]:
            return self._any_of(found) if kind in _UNIONS else found[0]
        if kind in _UNIONS or self._config.get("extra_fields_behavior") == "allow":
            return name, Field()
        if "fields" not in self.schema:
            raise WrongType(f"{self._place} has no members")
        names = ", ".join(fields_of(self.schema))
        raise WrongType(f"{self._place} has no field {name!r}. Its fields: {names}")

    def _declared(self, name: Any) -> Optional[Tuple[str, TypedField]]:
        fields = fields_of(self.schema)
        for own in sorted(fields, key=lambda own: bool(own != name)):
            stored, accepted = names_of(own, fields[own], self._config)
            if name not in (own, *accepted):
                continue
            place = f"{self._place}.{own}"
            if len(accepted) < len(paths_of(own, fields[own], self._config)):
                raise WrongType(f"{place} has an AliasPath: use update")
            mapper = self._mapper.part([fields[own]["schema"]], self._config)
            field = TypedField(mapper, place, not fields[own].get("required", True))
            field.other_names = [other for other in accepted if other != stored]
            return stored, field
        return None

    def _any_of(self, found: List[Tuple[str, TypedField]]) -> Tuple[str, Field]:
        """A member of a union's records. It can be removed, to switch between them."""
        name, first = found[0]
        if any((n, f.other_names) != (name, first.other_names) for n, f in found):
            raise WrongType(f"the aliases of {first._place} differ: use update")
        schemas = [field._mapper.schema for _, field in found]
        field = TypedField(first._mapper.part(schemas), first._place, True)
        field.other_names = first.other_names
        return name, field

    def _key(self, name: Any, place: str) -> Any:
        if "keys_schema" not in self.schema:
            return name
        keys = self._mapper.part([self.schema["keys_schema"]], self._config)
        return keys.key(name, place)

    def default(self) -> Any:
        schema = self._wrappers.get("default", {})
        if schema.get("default_factory_takes_data"):
            raise WrongType(f"the default of {self._place} needs the item: use update")
        value = schema.get("default_factory", lambda: schema.get("default"))()
        return None if value is None else self._mapper.dump(value, self._place)

    def takes_null(self) -> bool:
        has_default = "default" in self._wrappers
        if "nullable" in self._wrappers:
            is_lost = self.default() is None if has_default else self._is_optional
            return not is_lost
        if has_default or self._is_optional:
            return False
        raise WrongType(f"{self._place} is required, so None cannot remove it")

    def value(self, value: Any) -> Any:
        if self.schema["type"] == "any" and self._wrappers.keys() <= {"default"}:
            return value
        if self._needs_object:
            raise WrongType(
                f"the serializer of {self._place} needs the whole object: use update"
            )
        try:
            return self._mapper.write(value, self._place)
        except (TypeError, LookupError, AttributeError) as error:
            raise WrongType(
                f"a validator of {self._place} has failed without the other fields, "
                f"with {error!r}: use update"
            ) from error

    def amount(self, amount: Any) -> Any:
        """The limits of the field do not apply to what is added to it."""
        classes = {"int": int, "float": (int, float), "decimal": (int, Decimal)}
        kind = self.schema["type"]
        if self._has_serializer:
            raise WrongType(f"{self._place} has a serializer of its own: use update")
        if kind in ("any", "union"):
            return amount
        if kind not in classes or not isinstance(amount, classes[kind]):  # type: ignore
            raise WrongType(f"{amount!r} cannot be added to {self._place}")
        return amount

    def elements(self, elements: List[Any]) -> Any:
        schema = self.schema.get("items_schema")
        if self.schema["type"] == "tuple" and "variadic_item_index" in self.schema:
            schema = self.schema["items_schema"][-1]
        elif self.schema["type"] not in (*_LISTS, "any", "union"):
            raise WrongType(f"{self._place} is not a list")
        return [
            self._part(schema, f"{self._place}[{at}]", False).value(element)
            for at, element in enumerate(elements)
        ]

    def check_now(self) -> None:
        self._mapper.read(time_text(datetime.now(timezone.utc)), self._place)
