# SPDX-License-Identifier: MIT
"""The positions with which a function tells that an item belongs to its moment."""
from random import Random

from harness import until
from test_forms import COMMIT, READ, op, start


def logs_now(server):
    checks = [op("check", table, "none", if_absent=True) for table in "aba"]
    status, results = server.ask("POST", READ, checks, {"KVS-Positions": "logs"})
    assert status == 200 and len(results[0]["logs"]) == 8
    return results[0]["logs"]


def are_unchanged(server, logs, names):
    gets = [op("get", *name) for name in names]
    status, results = server.ask("POST", READ, gets, {"KVS-Positions": "items"})
    assert status == 200
    return ["log" in r and r["since"] <= logs.get(r["log"], -1) for r in results]


def test_an_item_counts_as_unchanged_only_if_it_is(cluster):
    server, random = start(cluster), Random(1)
    names = [(table, f"k{i}") for table in "ab" for i in range(40)]
    present, missed = set(), 0
    for _ in range(40):
        logs, changed = logs_now(server), set()
        for _ in range(random.randrange(4)):
            chosen = random.sample(names, random.randint(1, 3))
            puts = {name for name in chosen if random.random() < 0.6}
            writes = [op("put", *n, json=1) for n in puts]
            writes += [op("delete", *n) for n in chosen if n not in puts]
            server.must("POST", COMMIT, writes)
            changed |= puts | (present & set(chosen))
            present = present - set(chosen) | puts
        for name, is_unchanged in zip(names, are_unchanged(server, logs, names)):
            assert not (is_unchanged and name in changed), name
            assert is_unchanged or name in changed or name not in present, name
            missed += not is_unchanged and name not in changed
    assert missed < 40  # a missing item shares its position with some others


def test_an_expiry_is_a_change(cluster):
    server = start(cluster)
    server.must("PUT", "/v1/tables/a/items/k?ttl=2s", 1)
    logs = logs_now(server)
    assert are_unchanged(server, logs, [("a", "k"), ("a", "other")]) == [True, True]
    until("it expires", lambda: server.ask("GET", "/v1/tables/a/items/k")[0] == 404)
    assert are_unchanged(server, logs, [("a", "k")]) == [False]


def test_positions_do_not_outlive_their_leader(cluster):
    server = start(cluster)
    server.must("PUT", "/v1/tables/a/items/k", 1)
    logs = logs_now(server)
    server.stop()
    server.start()
    server.must("GET", "/v1/tables/a/items")
    assert are_unchanged(server, logs, [("a", "k")]) == [False]
