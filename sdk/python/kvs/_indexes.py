# SPDX-License-Identifier: MIT
"""Defines, adds and drops secondary indexes, and waits for new rules of a table."""

from __future__ import annotations

import contextlib
import json
import re
import time
from typing import TYPE_CHECKING, Any, Callable, Dict, List, Mapping, Optional
from urllib.parse import quote

from . import _errors
from ._reply import Reply
from ._request import Request, table_path
from ._values import JSON, to_json

if TYPE_CHECKING:
    from .asyncio import Table

Index = Dict[str, Any]
Settings = Dict[str, Any]

FIRST_PAUSE = 0.02  # seconds between the checks of a new index; doubles each time
PAUSE_MAX = 1.0

# A quoted name may contain a colon, but a bracket follows it.
_PATHS_AND_TYPES = re.compile(r"(\$.*):([\w, ]*)", re.DOTALL)


def define(name: str, definition: str, unique: Optional[str] = None) -> Index:
    """Converts "PATH:TYPE" to an index of the API."""
    if definition.startswith("$"):
        match = _PATHS_AND_TYPES.fullmatch(definition)
        path, types = match.groups() if match else (definition, "")
    else:
        path, _, types = definition.partition(":")
        types = types or "string"
    index = {"name": name, "type": types, "path": path, "unique": unique}
    return {member: text for member, text in index.items() if text or member == "name"}


def define_all(indexes: Mapping[str, str], unique: Mapping[str, str]) -> List[Index]:
    for name in unique.keys() - indexes.keys():
        raise _errors.InvalidRequest(f"unique names {name!r}, which is not in indexes")
    return [define(name, text, unique.get(name)) for name, text in indexes.items()]


def items_path(index: str) -> str:
    if not index:
        raise _errors.InvalidRequest("the name of the index is empty")
    return f"/indexes/{quote(index, safe='')}/items"


async def add(table: Table[Any], index: Index) -> None:
    def is_same(found: Optional[Index]) -> bool:
        if found is None or (found.get("path") or None) != index.get("path"):
            return False
        if found.get("unique") != index.get("unique"):
            return False
        if "type" in index:
            return bool(found["type"] == index["type"])
        return "number" not in found["type"]

    await _change(table, {"add_indexes": [index]}, index["name"], is_same)


async def drop(table: Table[Any], name: str) -> None:
    await _change(table, {"drop_indexes": [name]}, name, lambda found: found is None)


async def wait_until_built(table: Table[Any], name: str) -> None:
    path = table_path(table.name, items_path(name), limit="1", values="false")
    known_by = table._deadline()  # storage servers learn of the index a little later
    pause = FIRST_PAUSE
    while True:
        request = Request("GET", path)
        request.final_code = "index_building"
        try:
            await table.calls.current().call(request, table.timeout)
            return
        except _errors.Error as error:
            is_new = error.code == "index_not_found" and time.monotonic() < known_by
            if error.code != "index_building" and not is_new:
                raise
        await table.calls.current().pool.sleep(pause)
        pause = min(PAUSE_MAX, pause * 2)


async def wait_until_checked(
    table: Table[Any],
    has_rule: Callable[[Settings], bool],
    former: Optional[Settings] = None,
) -> Settings:
    """Returns the settings once the stored items have been examined for a new rule, or
    raises the reason why it was refused. A server may still describe the table as it
    was before the rule, so a refusal that `former` has already counts only after a
    while, unless `former` shows that the examination has ended.
    """
    if former is not None and "unchecked_from" not in former and not has_rule(former):
        former = None
    known_by = table._deadline()
    pause = FIRST_PAUSE
    while True:
        read = Request("GET", table_path(table.name), parse=_parse_settings)
        settings: Settings = (
            await table.calls.current().call(read, table.timeout)
        ).value
        refusals = settings.get("refused_indexes")
        if "unchecked_from" not in settings:
            if has_rule(settings):
                return settings
            is_new = former is None or refusals != former.get("refused_indexes")
            if is_new or time.monotonic() >= known_by:
                reason = refusals[-1]["reason"] if refusals else "the rule was removed"
                raise _errors.Conflict(
                    f"table {table.name}: {reason}", code="index_refused", status=409
                )
        await table.calls.current().pool.sleep(pause)
        pause = min(PAUSE_MAX, pause * 2)


async def _change(
    table: Table[Any],
    change: Dict[str, Any],
    name: str,
    is_done: Callable[[Optional[Index]], bool],
) -> None:
    """A refusal is no error if the table already is as it should be. That makes the
    request safe to repeat."""
    path = table_path(table.name)
    body = to_json(change).encode()
    request = Request("PATCH", path, body=body, content_type=JSON, repeatable=True)
    try:
        await table.calls.current().call(request, table.timeout)
    except _errors.Error as refusal:
        if refusal.code == "index_not_found":
            return  # the description of the table may still be older than that
        if 400 <= refusal.status < 500:
            with contextlib.suppress(_errors.Error):
                read = Request("GET", path, parse=_parse_indexes)
                reply = await table.calls.current().call(read, table.timeout)
                if is_done(reply.value.get(name)):
                    return
        raise


def _parse_settings(reply: Reply) -> None:
    reply.value = dict(json.loads(reply.body))


def _parse_indexes(reply: Reply) -> None:
    reply.value = {index["name"]: index for index in json.loads(reply.body)["indexes"]}
