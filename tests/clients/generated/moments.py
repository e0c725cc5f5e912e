# SPDX-License-Identifier: MIT
"""Situations in which a function gets many items, one at a time."""

from servers import Json

CHECKED = 3  # the read that checks this many items is the first to ask for the logs
ITEM = {"key": "k", "value": "v", "content_type": "text/plain", "version": "1-5"}
GOT = {"status": 200, "version": "1-5", "item": ITEM}


def checking(count: int, logs: Json | None = None) -> Json:
    """The response to `count` checks and a get."""
    lines: list[Json] = [{"status": 204}] * count + [GOT]
    return {"lines": [lines[0] | ({"logs": logs} if logs else {}), *lines[1:]]}


def alone(**position: object) -> Json:
    return {"lines": [GOT | position]}


def situation(what: str, logs: Json | None, more: int, *serve: Json | str) -> Json:
    """The function gets `more` items after the read that returns `logs`."""
    count = CHECKED + 1 + more
    responses = [*map(checking, range(CHECKED)), checking(CHECKED, logs), *serve]
    asked = ["kvs-positions: logs"] + (["kvs-positions: items"] if logs else [])
    return {
        "is": f"a function with many gets: {what}",
        "serve": responses,
        "calls": [["transaction", *(["get", f"k{i}"] for i in range(count))]],
        "gives": [{"runs": 1, "got": ["v"] * count}],
        "sent": {"count": len(responses), "has": asked},
    }


def situations() -> list[Json]:
    old, again = alone(log="p", since=9), checking(CHECKED + 1, {"q": 30})
    return [
        situation("unchanged items need no checks", {"p": 9}, 3, old, old, old),
        situation("a server without positions", None, 1, checking(CHECKED + 1)),
        situation("a newer item is checked", {"p": 8}, 1, old, again),
        situation("an item of another log is checked", {"q": 9}, 1, old, again),
        situation("an item without a position is checked", {"p": 9}, 1, alone(), again),
        situation(
            "newer logs replace the former ones",
            {"p": 9},
            3,
            *(alone(log="q", since=20), again, alone(log="q", since=30)),
            *(old, checking(CHECKED + 3)),
        ),
    ]
