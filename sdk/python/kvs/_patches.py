# SPDX-License-Identifier: MIT
"""Patches and their operators; see "Patches" in sdk/client/protocol.md."""

from __future__ import annotations

from decimal import Decimal
from typing import (
    TYPE_CHECKING,
    Any,
    Dict,
    List,
    Mapping,
    Optional,
    Sequence,
    Tuple,
    Union,
    overload,
)

from ._errors import InvalidRequest
from ._merge import Members
from ._values import Operator, PatchStep, data_json, refuse_operators

if TYPE_CHECKING:
    from ._mapper import Mapper

Patch = Union[Mapping[str, Any], Sequence[Any]]
Number = Union[int, float, Decimal]

PATCH_TYPES = {
    "merge": "application/merge-patch+json",
    "patch": "application/json-patch+json",
}

NOW = Operator("now", None)
"""The time of the server, as text in UTC such as 2027-01-05T11:33:47.120Z."""

_TAKE_NOW = ("set", "default", "min", "max")
_TAKE_ELEMENTS = ("append", "union", "without")


@overload
def increment(by: Number = 1, /) -> Operator:
    ...


@overload
def increment(*, by: Number) -> Operator:
    ...


@overload
def increment(path: str, by: Number = 1) -> List[Dict[str, Any]]:
    ...


def increment(path: Any = ..., by: Number = 1) -> Any:
    """Adds to a number, exactly. A missing member counts as 0:

        table.patch("t1", {"replies": kvs.increment(1), "status": "open"})

    With a JSON Pointer first, it returns a whole JSON Patch, which can also be an
    element of a longer one:

        table.patch("t1", [kvs.increment("/edits"), {"op": "remove", "path": "/draft"}])
    """
    if path is None or by is None:
        raise InvalidRequest("the amount is None. To add 1, leave it out")
    if not isinstance(path, str):
        return Operator("increment", by if path is ... else path)
    return [PatchStep(op="increment", path=path, value=by)]


def exactly(value: Any) -> Operator:
    """Replaces a member instead of merging into it. None is stored as null."""
    return Operator("set", value)


def if_missing(value: Any) -> Operator:
    """Stores the value, which may be NOW, if the member is missing or None."""
    return Operator("default", value)


def minimum(value: Any) -> Operator:
    """Keeps the lesser of the member and this number, text or time."""
    return Operator("min", value)


def maximum(value: Any) -> Operator:
    """Keeps the greater of the member and this number, text or time."""
    return Operator("max", value)


def append(*elements: Any) -> Operator:
    """Appends to an array. A missing one counts as empty."""
    return Operator("append", list(elements))


def union(*elements: Any) -> Operator:
    """Appends those of the elements that an array does not have yet."""
    return Operator("union", list(elements))


def without(*elements: Any) -> Operator:
    """Removes from an array all elements that equal one of these."""
    return Operator("without", list(elements))


class Field:
    """What a patch may do to a member. Without a type, it may do anything."""

    other_names: Sequence[str] = ()  # under which the program would read it, too

    def leftovers(self, record: Members) -> Optional[List[str]]:
        """Returns the declared members that must go if this record is stored here.
        None: it replaces the whole object."""
        return None

    def member(self, name: Any) -> Tuple[Any, Field]:
        """Returns the name under which a part is stored, and its field."""
        return name, self

    def default(self) -> Any:
        """Returns what the program reads if the member is missing."""
        return None

    def takes_null(self) -> bool:
        """Whether None must be stored, because removing would not read as None."""
        return False

    def value(self, value: Any) -> Any:
        return value

    def amount(self, amount: Any) -> Any:
        return amount

    def elements(self, elements: List[Any]) -> Any:
        return elements

    def check_now(self) -> None:
        """Raises WrongType unless the member can hold a time."""


def encode_patch(patch: Patch, model: Optional[Mapper]) -> Tuple[str, str]:
    """Returns the kind of a patch, which is a key of PATCH_TYPES, and its JSON."""
    steps: List[Any] = []
    if isinstance(patch, PatchStep):
        refuse_operators(patch)
    if isinstance(patch, Mapping):
        parts = _Parts()
        plain = parts.divide(patch, _field_of(model), "")
        if not parts.defaults and not parts.steps:
            return "merge", data_json(plain)
        merge = [{"op": "merge", "path": "", "value": plain}] if plain else []
        steps = parts.defaults + merge + parts.steps
    elif isinstance(patch, (list, tuple)):
        for step in patch:
            steps += step if isinstance(step, list) else [step]
        steps = [dict(step) if isinstance(step, PatchStep) else step for step in steps]
    else:
        raise InvalidRequest(
            "a patch must be a dict (JSON Merge Patch) or a list (JSON Patch), "
            f"not {type(patch).__name__}"
        )
    return "patch", data_json(steps)


def _field_of(model: Optional[Mapper]) -> Field:
    if model is None:
        return Field()
    from ._fields import TypedField  # it needs pydantic

    return TypedField(model, model.name)


class _Parts:
    """What a merge patch cannot express. `defaults` let it start from what the program
    reads, and `steps` follow it."""

    def __init__(self) -> None:
        self.defaults: List[Any] = []
        self.steps: List[Any] = []

    def divide(self, merge: Mapping[Any, Any], owner: Field, parent: str) -> Any:
        """Returns the plain members, and adds steps for the others."""
        plain: Dict[Any, Any] = {}
        for given, value in merge.items():
            name, field = owner.member(given)
            path, count = _pointer(parent, name), len(self.steps)
            for other in field.other_names:
                self._refuse_if_stored(_pointer(parent, other))
            if isinstance(value, Operator):
                self._add_operator(value, field, path)
            elif isinstance(value, Mapping) and not isinstance(value, PatchStep):
                self._add_default(field, path)
                rest = self.divide(value, field, path)
                if rest or len(self.steps) == count:  # a step creates its parents
                    plain[name] = rest
            elif value is None and not field.takes_null():
                plain[name] = None
            elif isinstance(stored := field.value(value), Members) or stored is None:
                self._assign(stored, field, path)
            else:
                plain[name] = stored
        return plain

    def _assign(self, stored: Any, field: Field, path: str) -> None:
        """Sets the fields of a record one by one, so that other members stay."""
        leftovers = field.leftovers(stored) if isinstance(stored, Members) else None
        if leftovers is None:
            self.steps.append({"op": "set", "path": path, "value": stored})
            return
        removal = dict.fromkeys(leftovers)
        self.steps.append({"op": "merge", "path": path, "value": removal})
        for name, member in stored.items():
            self._assign(member, field.member(name)[1], _pointer(path, name))

    def _refuse_if_stored(self, path: str) -> None:
        """These steps change nothing, but fail if the member exists."""
        mark = "kvs: this alias is not in use"
        self.defaults += [
            {"op": "default", "path": path, "value": mark},
            {"op": "test", "path": path, "value": mark},
            {"op": "remove", "path": path},
        ]

    def _add_default(self, field: Field, path: str) -> None:
        if (default := field.default()) is not None:
            self.defaults.append({"op": "default", "path": path, "value": default})

    def _add_operator(self, operator: Operator, field: Field, path: str) -> None:
        op, value = operator.op, operator.value
        if op == "now":
            op, value = "set", operator
        if op not in ("set", "default"):
            self._add_default(field, path)
        step: Dict[str, Any] = {"op": op, "path": path}
        if isinstance(value, Operator) and value.op == "now" and op in _TAKE_NOW:
            field.check_now()
            step["now"] = True
        elif op == "increment":
            step["value"] = field.amount(value)
        elif op in _TAKE_ELEMENTS:
            step["value"] = field.elements(value)
        else:
            step["value"] = field.value(value)
        self.steps.append(step)


def _pointer(path: str, name: Any) -> str:
    text = name if isinstance(name, str) else data_json(name)  # as the encoder does
    return path + "/" + text.replace("~", "~0").replace("/", "~1")
