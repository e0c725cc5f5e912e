# SPDX-License-Identifier: MIT
"""Crowds of transactions that write different items, but of which only one can succeed.

Commits are slow, as they are between zones, so all of them are under way at once."""
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import pytest
from test_forms import COMMIT, READ, op

CALLERS = 40
COLLISIONS_EACH = 3
INDEXES = [
    {"name": "seat", "path": "$.seat", "type": "number", "unique": "table"},
    {"name": "night", "path": "$.night", "type": "number"},
]


def one_value(server, random, key):
    return [op("put", "t", key, json={"seat": 1})]


def one_value_and_another(server, random, key):
    seats = random.sample([1, 2 + random.randrange(10**9)], 2)
    return [op("put", "t", f"{key}-{seat}", json={"seat": seat}) for seat in seats]


def overlapping_ranges(server, random, key):
    nights = {"from": -random.randrange(999), "to": 1 + random.randrange(999)}
    query = {"op": "query", "table": "t", "index": "night", "count": True} | nights
    query["if_version"] = server.must("POST", READ, [query])[0]["version"]
    return [query, op("put", "t", key, json={"night": 0})]


@pytest.mark.parametrize("partitions", [1, 8])
@pytest.mark.parametrize(
    "shape, refusal",
    [(one_value, 409), (one_value_and_another, 409), (overlapping_ranges, 412)],
)
def test_one_rival_wins_and_the_others_are_told(cluster, partitions, shape, refusal):
    def commit(operations):
        answer = server.must("POST", COMMIT, operations, also=[refusal])
        return refusal if isinstance(answer, dict) else 200

    c = cluster(1)
    (server,) = c.servers
    server.shift_clock(0)
    server.start()
    c.wait_level()
    c.create("t", partitions=partitions, indexes=INDEXES)
    crowd = [shape(server, Random(n), f"k{n}") for n in range(CALLERS)]
    with Path(server.data + ".shim").open("r+") as shim:
        shim.write("--000050")  # each sync takes 50 ms
    with ThreadPoolExecutor(CALLERS) as pool:
        assert Counter(pool.map(commit, crowd)) == {200: 1, refusal: CALLERS - 1}
    collisions = server.metric("kvs_transactions_collisions_total")
    assert collisions <= COLLISIONS_EACH * CALLERS
