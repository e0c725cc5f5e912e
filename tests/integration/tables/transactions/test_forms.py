# SPDX-License-Identifier: MIT
"""Requests and responses of transactions on one server."""
import json
from concurrent.futures import ThreadPoolExecutor
from random import Random
from urllib.parse import quote

import pytest
from harness import until

COMMIT, READ = "/v1/transactions", "/v1/transactions/read"
NOTE_KEY = b"\xff\xffkvs-note\x9d\x41\xe7\x1b\xc6\x8a" + b"i12345678"


def start(cluster, *settings):
    c = cluster(1, "plugins.persistence.wal.sync=os", *settings)
    c.servers[0].start()
    c.wait_level()
    for table in "a", "b":
        c.create(table, partitions=4)
    return c.servers[0]


@pytest.fixture
def server(cluster):
    return start(cluster)


def op(kind, table, key, **more):
    return {"op": kind, "table": table, "key": key} | more


def values(server, table):
    page = server.must("GET", f"/v1/tables/{table}/items?limit=1000")
    return {item["key"]: item["value"] for item in page["items"]}


@pytest.mark.parametrize("position", range(9))
def test_a_failed_condition_changes_nothing(server, position):
    operations = [op("put", "ab"[n % 2], f"k{n}", value="1") for n in range(8)]
    operations.insert(position, op("check", "b", "missing", if_present=True))
    status, problem = server.ask("POST", COMMIT, operations)
    assert (status, problem["operation"]) == (412, position)
    assert problem["outcome"] == "not_applied"
    assert values(server, "a") == values(server, "b") == {}


def test_results_have_the_versions_of_their_items(server):
    names = [("ab"[n % 2], f"k{n}") for n in range(1000)]
    written = server.must("POST", COMMIT, [op("add", *name, by=1) for name in names])
    read = server.must("POST", READ, [op("get", *name) for name in names])
    assert [r["version"] for r in written] == [r["version"] for r in read]
    assert server.ask("POST", COMMIT, [op("add", "a", "k", by=1)] * 1001)[0] == 413


def test_a_retry_gets_the_first_response(server):
    key = {"Idempotency-Key": "once"}
    operations = [op(kind, t, "n") for t in "ab" for kind in ("add", "get")]
    for add in operations[::2]:
        add["by"] = 1
    first = server.ask("POST", COMMIT, operations, key)
    server.must("POST", COMMIT, operations)
    assert server.ask("POST", COMMIT, operations, key) == first
    assert server.ask("POST", COMMIT, operations[:3], key)[0] == 422
    assert values(server, "a") == values(server, "b") == {"n": "2"}


def test_a_consistent_read_refuses_writes(server):
    assert server.ask("POST", READ, [op("put", "a", "k", value="1")])[0] == 400
    assert values(server, "a") == {}


def test_clients_cannot_write_notes(server):
    path = "/v1/tables/a/items/"
    assert server.ask("PUT", path + quote(NOTE_KEY, safe=""), 1)[0] == 400
    assert server.ask("PUT", path + quote(NOTE_KEY + b"9", safe=""), 1)[0] == 201


def test_transfers_keep_the_sum(server):
    accounts = [(table, f"k{n}") for table in "ab" for n in range(3)]
    gets = [op("get", *account) for account in accounts]
    server.must("POST", COMMIT, [op("add", *name, by=100) for name in accounts])

    def transfer(seed):
        rng = Random(seed)
        for _ in range(40):
            moves = zip(rng.sample(accounts, 3), (-2, 1, 1))
            adds = [op("add", *name, by=by) for name, by in moves]
            assert server.ask("POST", COMMIT, adds)[0] == 200
            results = server.must("POST", READ, gets)
            assert sum(int(result["item"]["value"]) for result in results) == 600

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(transfer, range(8)))
    assert server.metric("kvs_transactions_committed_total") == 1 + 8 * 40
    until("no intent is left", lambda: server.metric("kvs_transactions_intents") == 0)


def test_the_audit_trail_names_all_tables(cluster, tmp_path):
    trail = tmp_path / "trail"
    options = json.dumps({"file": str(trail), "record": "writes"})
    server = start(cluster, f"plugins.access.audit={options}")
    server.must("POST", COMMIT, [op("put", table, "k", value="1") for table in "ab"])

    def lines():
        found = map(json.loads, trail.read_text().rpartition("\n")[0].splitlines())
        return [line for line in found if line["action"] == "transactions.commit"]

    assert [line["table"] for line in until("the trail has it", lines)] == ["a,b"]
