# SPDX-License-Identifier: MIT
"""Prints a row for each call of stores.py. All three stores must give the same results.

compare.py PROGRAMS FOLDER KVS_PID KVS_URL ITEMS RUNS"""
from __future__ import annotations

import sys
import time
from contextlib import ExitStack, suppress
from itertools import count
from operator import itemgetter
from pathlib import Path
from random import Random
from statistics import median
from typing import Any, Callable

from stores import Kvs, Mongo, Order, Postgres

rng, numbers = Random(1), count()
WORDS = ["".join(rng.choices("aeiounrstlkm", k=rng.randint(3, 9))) for _ in range(2000)]


def key_of(n: int) -> str:
    return f"{n * 2654435761 % 2**32:08x}"


def order_new() -> Order:
    """It has about 500 bytes."""
    n = next(numbers)
    lines = [{"name": " ".join(rng.choices(WORDS, k=3)), "count": 1} for _ in range(4)]
    return {
        "_id": key_of(n),
        "owner": f"owner-{rng.randrange(200)}",
        "created": 1_800_000_000_000 + n,
        "note": " ".join(rng.choices(WORDS, k=20)),
        "to": {"street": " ".join(rng.choices(WORDS, k=2)), "city": rng.choice(WORDS)},
        "grams": rng.randrange(10_000),
        "lines": lines,
        "cents": rng.randrange(10_000),
        "edits": 0,
    }


def seconds_of(pid: int) -> float:
    """The processor time of a process and of its living children."""
    total = 0.0
    for each in [pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]:
        with suppress(OSError):
            total += time.clock_gettime(~int(each) << 3 | 2)
    return total


def cost_of(store: Any, call: str, arguments: list[Any]) -> tuple[float, list[Any]]:
    before = seconds_of(store.pid)
    results = [getattr(store, call)(argument) for argument in arguments]
    seconds = (seconds_of(store.pid) - before) / len(arguments)
    by_key = itemgetter("_id")
    return seconds, [
        sorted(r, key=by_key) if isinstance(r, list) else r for r in results
    ]


def shown(seconds: float) -> str:
    return f"{seconds * 1e3:.1f} ms" if seconds >= 1e-3 else f"{seconds * 1e6:.0f} us"


def main(programs: str, folder: str, pid: int, url: str, items: int, runs: int) -> None:
    def any_key() -> str:
        return key_of(rng.randrange(items))

    def any_owner() -> str:
        return f"owner-{rng.randrange(200)}"

    rows: list[tuple[str, str, int, Callable[[], Any]]] = [
        ("get one order", "get", 2000, any_key),
        (
            "get 100 orders",
            "get_many",
            100,
            lambda: list({any_key() for _ in range(100)}),
        ),
        ("the 20 newest orders of an owner, by an index", "newest", 500, any_owner),
        (
            "count a tenth of the orders, by an index",
            "count",
            50,
            lambda: rng.randrange(8900, 9100),
        ),
        ("sum a field over the orders of an owner", "total", 100, any_owner),
        ("scan all orders for a city", "in_city", 5, lambda: rng.choice(WORDS)),
        (
            "scan all orders for a range of numbers",
            "heavy",
            5,
            lambda: rng.randrange(9985, 9995),
        ),
        ("increment a field", "increment", 500, any_key),
        (
            "insert 100 orders, with two indexes",
            "put_many",
            30,
            lambda: [order_new() for _ in range(100)],
        ),
    ]
    with ExitStack() as stack:
        stores: list[Any] = [
            Kvs(stack, pid, url),
            Mongo(stack, programs, folder + "/mongo"),
            Postgres(stack, programs, folder + "/postgres"),
        ]
        for at in range(0, items, 1000):
            orders = [order_new() for _ in range(min(1000, items - at))]
            for store in stores:
                store.put_many(orders)
        for store in stores:
            store.settle()
        for title, call, repeats, draw in rows:
            turns = []
            for _ in range(1 + runs):  # the first turn only warms up
                arguments = [draw() for _ in range(repeats)]
                costs, results = zip(*(cost_of(s, call, arguments) for s in stores))
                assert results[0] == results[1] == results[2], title
                turns.append(costs)
            own, *peers = map(median, zip(*turns[1:]))
            print(
                f"| {title} |",
                *(f"{shown(s)} |" for s in (own, *peers)),
                f"{min(peers) / own:.2f} |",
                flush=True,
            )


if __name__ == "__main__":
    programs, folder, pid, url, items, runs = sys.argv[1:]
    main(programs, folder, int(pid), url, int(items), int(runs))
