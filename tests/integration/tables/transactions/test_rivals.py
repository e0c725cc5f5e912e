# SPDX-License-Identifier: MIT
"""Crowds of transactions that write different items, but of which only one can succeed.

Commits are slow, as they are between zones, so all of them are under way at once."""
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from urllib.request import urlopen

import pytest
from test_forms import COMMIT, READ, op

CALLERS = 40
COLLISIONS_EACH = 3
ARRIVALS_A_SECOND, ARRIVALS_MAX = 80, 1200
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


SHAPES = [(one_value, 409), (one_value_and_another, 409), (overlapping_ranges, 412)]


@pytest.fixture(params=[1, 8])
def server(cluster, request):
    c = cluster(1)
    (server,) = c.servers
    server.shift_clock(0)
    server.start()
    c.wait_level()
    c.create("t", partitions=request.param, indexes=INDEXES)
    with Path(server.data + ".shim").open("r+") as shim:
        shim.write("--000050")  # each sync takes 50 ms
    return server


def commit(server, operations, refusal):
    answer = server.must("POST", COMMIT, operations, also=[refusal])
    return refusal if isinstance(answer, dict) else 200


def transaction_bytes(server):
    return server.metric("kvs_memory_bytes", "storage.transactions")


def served_by(server, path):
    server.must("PUT", path, {})
    with urlopen(server.url + path) as response:
        return response.headers["KVS-Served-By"]


def arrive(request, is_over):
    """Begins requests at random moments, until is_over(those so far) is true."""
    random, calls = Random(1), []
    with ThreadPoolExecutor(ARRIVALS_MAX) as pool:
        while not is_over(calls):
            assert len(calls) < ARRIVALS_MAX
            calls.append(pool.submit(request, len(calls)))
            time.sleep(random.expovariate(ARRIVALS_A_SECOND))
    return Counter(call.result() for call in calls)


@pytest.mark.parametrize("shape, refusal", SHAPES)
def test_one_rival_wins_and_the_others_are_told(server, shape, refusal):
    crowd = [shape(server, Random(n), f"k{n}") for n in range(CALLERS)]
    with ThreadPoolExecutor(CALLERS) as pool:
        statuses = Counter(pool.map(lambda one: commit(server, one, refusal), crowd))
    assert statuses == {200: 1, refusal: CALLERS - 1}
    collisions = server.metric("kvs_transactions_collisions_total")
    assert collisions <= COLLISIONS_EACH * CALLERS


@pytest.mark.parametrize("shape, refusal", SHAPES)
def test_one_wins_while_rivals_keep_arriving(server, shape, refusal):
    crowd = [shape(server, Random(n), f"k{n}") for n in range(ARRIVALS_MAX)]
    statuses = arrive(
        lambda n: commit(server, crowd[n], refusal),
        lambda calls: any(call.done() and call.result() == 200 for call in calls),
    )
    assert set(statuses) <= {200, refusal} and statuses[200] == 1


def test_a_taken_value_is_refused_whatever_rivals_there_are(server):
    def write(n):
        if n % 5 == 0:
            return server.ask("PUT", f"/v1/tables/t/items/k{n}", {"seat": 1})[0]
        return commit(server, one_value(server, None, f"k{n}"), 409)

    assert write(-5) == 201
    assert arrive(write, lambda calls: len(calls) == 300) == {409: 300}


def test_refused_puts_do_not_pile_up_calls_to_a_server_that_hangs(cluster):
    c = cluster(3).__enter__()
    c.wait_level()
    c.create("t", partitions=64, indexes=INDEXES)
    c.wait_whole()
    chief = c.any().must("GET", "/v1/quorum")["leader"]
    server, hung = sorted(c.servers, key=lambda s: s.name != chief)[:2]
    paths = [f"/v1/tables/t/items/k{n}" for n in range(40)]
    own = [p for p in paths if served_by(server, p) == server.name]
    server.must("PUT", own[0], {"seat": 1})
    most = 0
    with hung.paused():
        for _ in range(100):
            assert server.ask("PUT", own[1], {"seat": 1})[0] in (409, 503)
            most = max(most, transaction_bytes(server))
    assert most < 256 << 10
