# SPDX-License-Identifier: MIT
"""Applies the type of a table to the members of a patch."""

from __future__ import annotations

from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Dict, List, Optional, Tuple

from ._errors import WrongType
from ._mapper import Mapper
from ._patches import Field
from ._schema import Schema
from ._values import time_text

_WRAPPERS = (
    "default",
    "nullable",
    "function-before",
    "function-after",
    "function-wrap",
)
_LISTS = ("list", "set", "frozenset")


class TypedField(Field):
    """`schema` is that of the field's values, without defaults and validators."""

    def __init__(self, mapper: Mapper, place: str, is_optional: bool = False) -> None:
        self._mapper = mapper
        self._place = place
        self._is_optional = is_optional
        self._wrappers: Dict[str, Schema] = {}
        self._config: Dict[str, Any] = {}
        self._needs_object = False
        self.schema = self._unwrap(mapper.schema)

    def _unwrap(self, schema: Schema) -> Schema:
        kind = schema["type"]
        self._config = schema.get("config", self._config)
        self._needs_object |= schema.get("serialization", {}).get(
            "is_field_serializer", False
        )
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
        return TypedField(self._mapper.part(schema, self._config), place, is_optional)

    def _fields(self) -> Optional[Dict[str, Schema]]:
        fields = self.schema.get("fields")
        return {f["name"]: f for f in fields} if isinstance(fields, list) else fields

    @property
    def is_record(self) -> bool:
        return self._fields() is not None

    def member(self, name: Any) -> Tuple[Any, Field]:
        if self.schema["type"] in ("any", "union", "tagged-union"):
            return name, Field()
        if self.schema["type"] == "dict":
            place = f"{self._place}[{name!r}]"
            values = self._part(self.schema.get("values_schema"), place, True)
            return self._key(name, place), values
        fields = self._fields()
        if fields is None:
            raise WrongType(f"{self._place} has no members")
        for own, field in fields.items():
            alias = field.get("serialization_alias") if self._mapper.by_alias else None
            if name in (own, alias or own):
                is_optional = not field.get("required", True)
                place = f"{self._place}.{own}"
                return alias or own, self._part(field["schema"], place, is_optional)
        if self._config.get("extra_fields_behavior") == "allow":
            return name, Field()
        names = ", ".join(fields)
        raise WrongType(f"{self._place} has no field {name!r}. Its fields: {names}")

    def _key(self, name: Any, place: str) -> Any:
        if "keys_schema" not in self.schema:
            return name
        keys = self._mapper.part(self.schema["keys_schema"], self._config)
        return keys.write(name, place)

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
