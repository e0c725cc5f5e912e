# SPDX-License-Identifier: MIT
"""Random valid and invalid calls must end beside each other as they do alone."""

import json
import random
from collections.abc import Awaitable, Callable
from typing import Any

ROUNDS, VALID_COUNT = 2, 12
# Each is about an item that holds a text, or about none.
VALID: list[list[Any]] = [
    ["get"],
    ["delete"],
    ["add", 2],
    ["touch", "1h"],
    ["put", "new"],
    ["put", "new", {"if_absent": True}],
    ["put", "new", {"if_version": "9-9"}],
    ["put", "new", {"indexes": {"tag": "mixed"}}],
]
ODD: list[list[Any]] = [
    ["put", "new", {"if_version": "*"}],
    ["put", "new", {"if_version": "latest"}],
    ["put", "new", {"content_type": "text/" + "x" * 300}],
    ["put", "new", {"content_type": "text/plain\nX: y"}],
    ["put", "new", {"indexes": {"none": "x"}}],
    ["put", "new", {"indexes": {"tag": "x" * 5000}}],
    ["put", "new", {"partition_key": "p" * 2000}],
    ["put", "new", {"ttl": "99999999h"}],
    ["put", "new", {"table": "none"}],
    ["delete", {"if_version": ""}],
]
# What only the languages that have null can say.
UNTYPED: list[list[Any]] = [
    ["put", "new", {"indexes": {"tag": None}}],
    ["put", "new", {"indexes": {"tag": "\ud83d"}}],
    ["put", "new", {"indexes": {"tag": json.loads("[" * 300 + "]" * 300)}}],
]

Run = Callable[[list[Any]], Awaitable[list[Any]]]


def essence(name: str, result: Any) -> Any:
    if isinstance(result, dict) and "error" in result:
        return [result.get(member) for member in ("error", "code", "outcome")]
    return "a version" if name == "put" else result


async def outcomes(run: Run, shapes: list[Any], are_together: bool) -> list[Any]:
    """The result of each call, and what its item has afterwards."""
    keys = [f"mixed-{n}" for n in range(len(shapes))]
    calls = [[name, key, *rest] for key, (name, *rest) in zip(keys, shapes)]
    await run([["together", *(["put", key, "old"] for key in keys[::2])]])
    got = (await run([["together", *calls]]))[0] if are_together else await run(calls)
    items, _ = await run(
        [["together", *([name, key] for key in keys)] for name in ("get", "delete")]
    )
    return [(essence(c[0], r), item) for c, r, item in zip(calls, got, items)]


async def compare(run: Run, seed: int, has_null: bool) -> list[str]:
    chance, wrong = random.Random(seed), []
    odd = ODD + UNTYPED * has_null
    for some in [[one] for one in odd] + [odd] * ROUNDS:
        shapes = chance.choices(VALID, k=VALID_COUNT) + some
        chance.shuffle(shapes)
        alone, beside = [await outcomes(run, shapes, how) for how in (False, True)]
        wrong += [
            f"{shape!r:.80}: {first} alone, but {second} beside {some!r:.80}"
            for shape, first, second in zip(shapes, alone, beside)
            if first != second
        ]
    return wrong
