# SPDX-License-Identifier: MIT
"""Prints a line for each row of workload.py. All three stores must give the same results.

compare.py PROGRAMS FOLDER KVS_PIDS KVS_URLS ITEMS RUNS

Pids and URLs are separated by commas. The peers get as many servers as kvs has."""
from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from operator import itemgetter
from statistics import median
from typing import Any, Callable, NamedTuple, Sequence

from servers import Servers, start_mongo, start_postgres
from stores import Kvs, Mongo, Postgres
from workload import Row, key_of, order_new, rows_of_one, rows_of_several

FULL_ITEMS = 100_000
CHANGES = 50  # in one turn
IDLE_SECONDS = 2


class Turn(NamedTuple):
    seconds: float  # of the servers' processors, for one call
    wait: float  # of a client, for one call
    results: list[Any]


def turn_of(
    calls: list[Callable[[Any], Any]], store: Any, arguments: list[Any]
) -> Turn:
    """Each of `calls` belongs to another client of the store, and gets a share of the arguments."""

    def share(n: int) -> list[tuple[float, Any]]:
        done = []
        for argument in arguments[n :: len(calls)]:
            began = time.perf_counter()
            result = calls[n](argument)
            done.append((time.perf_counter() - began, result))
        return done

    before = store.servers.seconds()
    with ThreadPoolExecutor(len(calls)) as threads:
        shares = list(threads.map(share, range(len(calls))))
    waits, results = zip(*(pair for pairs in shares for pair in pairs))
    if results[0] is None or isinstance(results[0], bool):  # they were writes
        store.catch_up()
    seconds = store.servers.seconds() - before
    by_key = itemgetter("_id")
    return Turn(
        seconds / len(waits),
        sum(waits) / len(waits),
        [sorted(r, key=by_key) if isinstance(r, list) else r for r in results],
    )


def shown(seconds: float) -> str:
    return f"{seconds * 1e3:.1f} ms" if seconds >= 1e-3 else f"{seconds * 1e6:.0f} us"


def cells(figures: Sequence[float]) -> list[str]:
    """For kvs, MongoDB and PostgreSQL, which may be missing, and their ratio."""
    own, *peers = figures
    missing = [""] * (3 - len(figures))
    return [*map(shown, figures), *missing, f"{min(peers) / own:.2f}"]


class Comparison:
    def __init__(self, stores: list[Any], items: int, runs: int) -> None:
        self.stores, self.items, self.runs = stores, items, runs
        self.is_replicated = len(stores[0].servers.pids) > 1

    def load(self) -> None:
        for store in self.stores:
            store.create()
        for at in range(0, self.items, 1000):
            orders = [order_new() for _ in range(min(1000, self.items - at))]
            for store in self.stores:
                store.put_many(orders)
        for store in self.stores:
            store.catch_up()
            store.settle()

    def measure(self, row: Row, calls: list[list[Callable[[Any], Any]]]) -> None:
        """`calls` has those of turn_of for each store that takes part."""
        repeats = max(
            row.clients, row.repeats * min(self.items, FULL_ITEMS) // FULL_ITEMS
        )
        rounds = []
        for _ in range(1 + self.runs):  # the first one only warms up
            arguments = [row.draw() for _ in range(repeats)]
            turns = [turn_of(c, s, arguments) for c, s in zip(calls, self.stores)]
            assert all(turn.results == turns[0].results for turn in turns), row.title
            rounds.append(turns)
        by_store = list(zip(*rounds[1:]))
        line = cells([median(turn.seconds for turn in own) for own in by_store])
        if self.is_replicated:
            line += cells([median(turn.wait for turn in own) for own in by_store])
        print("|", " | ".join([row.title, *line]), "|", flush=True)

    def row(self, row: Row) -> None:
        with ExitStack() as stack:
            clients = [
                [store]
                + [type(store)(stack, store.servers) for _ in range(1, row.clients)]
                for store in self.stores
            ]
            self.measure(row, [[getattr(c, row.call) for c in own] for own in clients])
        first = [[store.get(key_of(n)) for n in range(10)] for store in self.stores]
        assert first[0] == first[1] == first[2], row.title

    def changes(self) -> None:
        def notifier(store: Any) -> Callable[[Any], Any]:
            changes = store.changes("listener")

            def notify(order: Any) -> None:
                store.put(order)
                assert next(changes) == order

            return notify

        title = "insert an order, until a listener has it"
        row = Row(title, "", CHANGES, lambda: order_new() | {"owner": "listener"})
        self.measure(row, [[notifier(store)] for store in self.stores[:2]])

    def idle(self) -> None:
        rounds = []
        for _ in range(self.runs):
            before = [store.servers.seconds() for store in self.stores]
            time.sleep(IDLE_SECONDS)
            after = [store.servers.seconds() for store in self.stores]
            rounds.append([(a - b) / IDLE_SECONDS for a, b in zip(after, before)])
        line = cells(list(map(median, zip(*rounds))))
        print("| one idle second |", " | ".join(line), "| | | | |", flush=True)


def main(programs: str, folder: str, own: Servers, items: int, runs: int) -> None:
    count = len(own.pids)
    with ExitStack() as stack:
        stores = [
            Kvs(stack, own),
            Mongo(stack, start_mongo(stack, programs, folder, count)),
            Postgres(stack, start_postgres(stack, programs, folder, count)),
        ]
        comparison = Comparison(stores, items, runs)
        comparison.load()
        for row in rows_of_several(items) if count > 1 else rows_of_one(items):
            comparison.row(row)
        if count > 1:
            comparison.idle()
            comparison.changes()


if __name__ == "__main__":
    programs, folder, pids, urls, items, runs = sys.argv[1:]
    own = Servers(urls, list(map(int, pids.split(","))))
    main(programs, folder, own, int(items), int(runs))
