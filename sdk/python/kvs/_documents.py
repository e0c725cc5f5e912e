# SPDX-License-Identifier: MIT
"""Filters and patches for JSON values."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Mapping, Optional, Sequence, Tuple, Union

from ._errors import InvalidRequest
from ._values import Operator, data_json, to_json

Patch = Union[Mapping[str, Any], Sequence[Any]]

PATCH_TYPES = {
    "merge": "application/merge-patch+json",
    "patch": "application/json-patch+json",
}

_STRING_OR_PLACEHOLDER = re.compile(
    r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\{\}""", re.DOTALL
)


def where(template: str, *values: Union[str, int, float, bool, None]) -> str:
    """Returns a filter in which each {} is replaced by a value, as a JSON literal. No
    value can change the meaning of the filter, so it may come from a user:

        kvs.where("@.status == {} && @.priority >= {}", status, 3)
    """
    literals = [_literal(value) for value in values]
    count = _STRING_OR_PLACEHOLDER.findall(template).count("{}")
    if count != len(literals):
        raise InvalidRequest(
            f"the filter {template!r} has {count} placeholders for {len(literals)} "
            "values: write {} for each value, without quotes around it"
        )
    return _STRING_OR_PLACEHOLDER.sub(
        lambda match: literals.pop(0) if match[0] == "{}" else match[0], template
    )


def increment(path: str, by: Union[int, float] = 1) -> List[Dict[str, Any]]:
    """Returns a JSON Patch that adds to the number at `path`, a JSON Pointer. A missing
    member counts as 0. It can also be an element of a longer patch:

        table.patch("t1", kvs.increment("/replies"))
        table.patch("t1", [kvs.increment("/edits"), {"op": "remove", "path": "/draft"}])
    """
    return [Operator(op="increment", path=path, value=by)]


def _literal(value: Any) -> str:
    if value is not None and not isinstance(value, (str, int, float)):
        raise InvalidRequest(
            f"a filter cannot contain {value!r}: use str, a number, a bool or None"
        )
    try:
        return to_json(value)
    except ValueError:
        raise InvalidRequest(f"a filter cannot contain the number {value}") from None


def check_text(name: str, value: Any) -> Optional[str]:
    """Refuses a `where` or `select` that a server could take for none."""
    if value is None or (isinstance(value, str) and value):
        return value
    raise InvalidRequest(f"{name} must be a str that is not empty, not {value!r}")


def encode_patch(patch: Patch) -> Tuple[str, str]:
    """Returns the kind of a patch, which is a key of PATCH_TYPES, and its JSON."""
    if isinstance(patch, Mapping):
        return "merge", data_json(patch if isinstance(patch, dict) else dict(patch))
    if not isinstance(patch, (list, tuple)):
        raise InvalidRequest(
            "a patch must be a dict (JSON Merge Patch) or a list (JSON Patch), "
            f"not {type(patch).__name__}"
        )
    steps: List[Any] = []
    for step in patch:
        steps += step if isinstance(step, list) else [step]
    steps = [dict(step) if isinstance(step, Operator) else step for step in steps]
    return "patch", data_json(steps)
