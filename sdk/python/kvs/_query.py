# SPDX-License-Identifier: MIT
"""A list, query, count or sum as an operation of a transaction. Like an item, its
result has a version, so a function checks it like a get."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any, Dict, List, NamedTuple, Optional, Union

from . import _pages
from ._commit import Step, batch_in
from ._operation import Operation
from ._response import Row
from ._selection import parameters_of
from ._values import to_json

if TYPE_CHECKING:
    from ._commit import AnyTable

NO_VERSION = "0" * 32


class Result(NamedTuple):
    version: str
    page: Row


class Query(Operation):
    """Its key is the text of its members, which tells it from other queries."""

    def __init__(
        self,
        members: Dict[str, Any],
        partition_key: Optional[bytes],
        if_version: Optional[str] = None,
    ) -> None:
        self.kind = "query"
        self.members = members
        self.key = to_json(members).encode()
        self.partition_key = partition_key
        condition = {} if if_version is None else {"if_version": if_version}
        self._line = (to_json({"op": "query", **members, **condition}) + "\n").encode()

    def __str__(self) -> str:
        return "query"

    def with_kind(self, kind: str, **members: Any) -> Operation:
        version = members.get("if_version", NO_VERSION) if kind == "check" else None
        return Query(self.members, self.partition_key, version)

    def parse_success(self, line: Row) -> Result:
        return Result(line["version"], line)


def step_of(
    table: AnyTable,
    index: Optional[str],
    selection: _pages.Selection,
    form: Dict[str, Any],
) -> Step:
    """`form` has the members that do not select items; None stands for absent."""
    inner = batch_in(table).table
    _, given = _pages.range_of(inner, index, *selection)
    parameters = parameters_of({**given, "exact": None, "read": None})
    members: Dict[str, Any] = {"table": inner.name, "index": index, **form}
    for name, data in parameters.items():
        members.update(_member_of(name, data))
    members = {name: value for name, value in members.items() if value is not None}
    partition_key: Any = parameters.get("partition_key")
    return Step(inner, Query(members, partition_key))


def _member_of(name: str, data: Union[bytes, List[bytes]]) -> Dict[str, Any]:
    values = data if isinstance(data, list) else [data]
    try:
        texts = [value.decode() for value in values]
    except UnicodeDecodeError:
        name += "_base64"
        texts = [base64.b64encode(value).decode() for value in values]
    return {name: texts if isinstance(data, list) else texts[0]}
