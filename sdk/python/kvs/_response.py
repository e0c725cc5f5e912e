# SPDX-License-Identifier: MIT
"""Parses responses with items; see "The lean form" in sdk/client/protocol.md.

The result is the same for JSON, NDJSON and the lean form: rows, which are objects. A
row that has come with `size` has its value in the member "data"."""

from __future__ import annotations

import json
import re
from typing import Any, Dict, List, Tuple

from ._reply import Reply
from ._values import JSON, to_json

LEAN = "application/vnd.kvs.lean"

Row = Dict[str, Any]

# Within a string, quotes are escaped, so this finds only the names of members.
_SELECTION_OR_INDEXES = re.compile(r'[{,]\s*"(json|indexes)"\s*:\s*')
_read_value = json.JSONDecoder().raw_decode


def parse_page(reply: Reply, name: str) -> Tuple[Row, List[Row]]:
    """Returns a page, and the rows in its member `name`."""
    if not _is_lean(reply):
        page = _parse(reply.body)
        return page, _checked(page[name])
    end = reply.body.index(b"\n")
    page = _parse(reply.body[:end])
    return page, _attach(page[name], reply.body, end + 1)


def parse_results(reply: Reply, count: int) -> List[Row]:
    """Returns the results of a batch or transaction with `count` operations."""
    if _is_lean(reply):
        end = reply.body.index(b"\n")
        rows = _attach(_parse(reply.body[:end]), reply.body, end + 1)
    else:
        rows = _parse(b"[" + b",".join(reply.body.splitlines()) + b"]")
    if len(rows) != count:
        raise ValueError(f"{len(rows)} results for {count} operations")
    return rows


def _is_lean(reply: Reply) -> bool:
    return reply.headers.get("content-type", "").startswith(LEAN)


def _checked(rows: Any) -> List[Row]:
    if not isinstance(rows, list) or set(map(type, rows)) - {dict}:
        raise TypeError("it has no list of objects")
    return rows


def _attach(rows: Any, body: bytes, at: int) -> List[Row]:
    for row in _checked(rows):
        size = row.get("size")
        if size is not None:
            if size < 0 or size is True or size is False:
                raise ValueError(f"{size} is not a size")
            row["data"] = body[at : at + size]
            row.setdefault("content_type", JSON)
            at += size
    if at != len(body):
        raise ValueError("the sizes do not match the values")
    return rows  # type: ignore[no-any-return]


def _parse(body: bytes) -> Any:
    """Each member "json", which holds a selection, becomes the text that the server has
    sent, so that numbers keep their digits."""
    if b'"json"' not in body:
        return json.loads(body)
    text, pieces, at = body.decode(), [], 0
    while match := _SELECTION_OR_INDEXES.search(text, at):
        _, end = _read_value(text, match.end())
        value = text[match.end() : end]
        pieces.append(text[at : match.end()])
        pieces.append(to_json(value) if match[1] == "json" else value)
        at = end
    return json.loads("".join(pieces) + text[at:])
