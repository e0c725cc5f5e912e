# SPDX-License-Identifier: MIT
"""Requests and responses of transactions on one server."""
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from random import Random
from urllib.parse import quote

import pytest
from harness import Server, SmallCluster, until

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


@pytest.mark.parametrize("setting", [{"durability": "interval"}, {"slots": "on"}])
def test_an_atomic_batch_may_use_any_keys_of_one_partition(
    cluster: Callable[..., SmallCluster], setting: dict[str, str]
) -> None:
    def status_of(keys: list[str]) -> int:
        puts = [{"op": "put", "key": key, "json": 1} for key in keys]
        return server.ask("POST", "/v1/tables/t/batch?atomic=true", puts)[0]

    server = start(cluster, "plugins.procedure.redis={}")
    server.cluster.create("t", partitions=2, **setting)
    cursor = server.must("GET", "/v1/tables/t/changes")["next"]
    for key in "abcdefghijklmnopqrstuvwxyz":
        server.must("PUT", f"/v1/tables/t/items/{key}", 0)
    page = server.must("GET", f"/v1/tables/t/changes?after={cursor}")
    first, second = (
        [c["key"] for c in page["changes"] if c["partition"] == n] for n in (0, 1)
    )
    assert [status_of(keys) for keys in (first, second)] == [200, 200]
    assert status_of(first + second) == 501


def fill(server: Server, table: str, value: str) -> set[int]:
    """Returns the statuses of many transactions at once, whose home is elsewhere."""

    def status_of(n: int) -> int:
        puts = [op("put", table, f"{n:02}-{i}", value=value) for i in range(5)]
        return server.ask("POST", COMMIT, [op("put", "a", str(n), json=1), *puts])[0]

    with ThreadPoolExecutor(30) as pool:
        return set(pool.map(status_of, range(90)))


@pytest.mark.parametrize("limit", [{"max_items": 10}, {"max_bytes": 10040}])
def test_intents_count_against_the_limits_of_a_table(
    server: Server, limit: dict[str, int]
) -> None:
    server.cluster.create("small", **limit)
    assert fill(server, "small", "x" * 1000) == {200, 507}
    assert len(values(server, "small")) == 10
    for key in values(server, "small"):
        server.must("DELETE", f"/v1/tables/small/items/{key}")
    fill(server, "small", "x" * 1000)
    assert len(values(server, "small")) == 10


def test_a_cache_takes_writes_while_transactions_hold_all_its_items(
    server: Server,
) -> None:
    server.cluster.create("cache", max_items=10, when_full="evict")
    assert fill(server, "cache", "x") == {200}
    until("it is within its limit", lambda: len(values(server, "cache")) <= 10)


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


def test_a_caller_that_needs_no_versions(server):
    operations = [op("put", "ab"[n % 2], f"k{n}", value=str(n)) for n in range(8)]
    operations += [op("add", "b", "sum", by=5), op("get", "b", "k1")]
    headers = {"KVS-Versions": "optional", "Idempotency-Key": "once"}
    for _ in range(2):
        status, results = server.ask("POST", COMMIT, operations, headers)
        assert [r["status"] for r in results] == [201] * 9 + [200], status
        assert (results[8]["value"], results[9]["item"]["value"]) == ("5", "1")
        for operation, result in zip(operations, results):
            path = "/v1/tables/{table}/items/{key}?format=envelope".format(**operation)
            version = server.must("GET", path)["version"]
            assert result.get("version", version) == version
    del headers["KVS-Versions"]
    assert all(
        "version" in r for r in server.ask("POST", COMMIT, operations, headers)[1]
    )
