# SPDX-License-Identifier: MIT
"""Patches and their operators; see "Patches" in sdk/client/protocol.md."""

from __future__ import annotations

from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Dict, List, Mapping, Optional, Sequence, Tuple, Union, overload

from . import _types
from ._errors import InvalidRequest, WrongType
from ._values import Operator, PatchStep, data_json, refuse_operators

Patch = Union[Mapping[str, Any], Sequence[Any]]
Number = Union[int, float, Decimal]

PATCH_TYPES = {
    "merge": "application/merge-patch+json",
    "patch": "application/json-patch+json",
}

NOW = Operator("set", None)
"""The time of the server, as text in UTC such as 2027-01-05T11:33:47.120Z."""

_TAKE_NOW = ("set", "default", "min", "max")


@overload
def increment(by: Number = 1, /) -> Operator:
    ...


@overload
def increment(*, by: Number) -> Operator:
    ...


@overload
def increment(path: str, by: Number = 1) -> List[Dict[str, Any]]:
    ...


def increment(path: Any = None, by: Number = 1) -> Any:
    """Adds to a number, exactly. A missing member counts as 0:

        table.patch("t1", {"replies": kvs.increment(1), "status": "open"})

    With a JSON Pointer first, it returns a whole JSON Patch, which can also be an
    element of a longer one:

        table.patch("t1", [kvs.increment("/edits"), {"op": "remove", "path": "/draft"}])
    """
    if not isinstance(path, str):
        return Operator("increment", by if path is None else path)
    return [PatchStep(op="increment", path=path, value=by)]


def exactly(value: Any) -> Operator:
    """Replaces a member instead of merging into it. None is stored as null."""
    return Operator("set", value)


def if_missing(value: Any) -> Operator:
    """Stores the value, which may be NOW, unless the member exists."""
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


def encode_patch(patch: Patch, model: Optional[type]) -> Tuple[str, str]:
    """Returns the kind of a patch, which is a key of PATCH_TYPES, and its JSON."""
    steps: List[Any] = []
    if isinstance(patch, PatchStep):
        refuse_operators(patch)
    if isinstance(patch, Mapping):
        plain = _divide(patch, model or Any, _types.name_of(model), "", steps)
        if not steps:
            return "merge", data_json(plain)
        steps[:0] = [{"op": "merge", "path": "", "value": plain}] if plain else []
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


def _divide(
    merge: Mapping[str, Any], kind: Any, place: str, path: str, steps: List[Any]
) -> Dict[str, Any]:
    """Returns the plain members of a merge patch for a value of this type, and adds a
    step for each operator."""
    plain: Dict[str, Any] = {}
    for name, value in merge.items():
        member, may_be_removed = _types.member_kind(kind, name, place)
        field, count = f"{place}.{name}", len(steps)
        if isinstance(value, Operator):
            steps.append(_step_of(value, member, field, _pointer(path, name)))
        elif isinstance(value, Mapping) and not isinstance(value, PatchStep):
            rest = _divide(value, member, field, _pointer(path, name), steps)
            if rest or len(steps) == count:  # an operator creates its parents itself
                plain[name] = rest
        elif value is not None:
            plain[name] = _types.write(member, value, field)
        elif may_be_removed:
            plain[name] = None
        else:
            raise WrongType(f"{field} is required, so None cannot remove it")
    return plain


def _pointer(path: str, name: Any) -> str:
    text = name if isinstance(name, str) else data_json(name)  # as the encoder does
    return path + "/" + text.replace("~", "~0").replace("/", "~1")


def _step_of(operator: Operator, kind: Any, field: str, path: str) -> Dict[str, Any]:
    step: Dict[str, Any] = {"op": operator.op, "path": path}
    if operator is NOW or (operator.value is NOW and operator.op in _TAKE_NOW):
        try:
            _types.write(kind, "", field)
        except WrongType:
            _types.write(kind, datetime.now(timezone.utc), field)
        return step | {"now": True}
    return step | {"value": _types.write(kind, operator.value, field)}
