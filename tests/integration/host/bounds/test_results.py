# SPDX-License-Identifier: MIT
"""A batch whose results do not fit loses no value, and its client gets all of them."""
import importlib
import json
import random
import select
from concurrent.futures import ThreadPoolExecutor

import pytest
from crowd import MIB, Sender, http
from harness import until

BATCH, RESERVED = "/v1/tables/t/batch", "kvs_storage_request_bytes"


@pytest.fixture
def server(start):
    with start(1, 128, transports=()) as cluster:
        cluster.servers[0].must("POST", "/v1/tables", dict(name="t", partitions=8))
        yield cluster.servers[0]


@pytest.fixture
def kvs(source, monkeypatch):
    monkeypatch.syspath_prepend(source / "sdk/python")
    return importlib.import_module("kvs")


@pytest.fixture
def table(kvs, server):
    with kvs.connect(server.url, timeout=60) as client:
        yield client.table("t")


def statuses(server, operations, query="", key=None):
    headers = {"Idempotency-Key": key} if key else {}
    status, results = server.ask("POST", BATCH + query, operations, headers)
    assert status == 200, results
    return [result["status"] for result in results]


def takes(keys):
    return [dict(op=op, key=key) for key in keys for op in ("get", "delete")]


def test_item_stays_if_its_value_does_not_fit(server, table):
    keys = [str(i) for i in range(30)]
    for key in keys:
        table.put(key, "\x01" * 100_000)  # six times as large in the response
    found = statuses(server, takes(keys), f"?max_bytes={MIB}")
    pairs = dict(zip(keys, zip(found[::2], found[1::2])))
    assert set(pairs.values()) == {(200, 204), (413, 413)}
    assert {item.key for item in table.list()} == {k for k in keys if 413 in pairs[k]}


def test_retry_does_not_read_what_the_batch_has_written(server, table):
    for key in "deleted", "replaced", "kept", "other":
        table.put(key, "old")
    batch = takes(["deleted"]) + [dict(op="get", key="other")]
    for key, more in ("replaced", {}), ("kept", {"if_absent": True}), ("new", {}):
        batch += [dict(op="get", key=key), dict(op="put", key=key, value="new", **more)]
    first = statuses(server, batch, key="K")
    assert first == [200, 204, 200, 200, 204, 200, 412, 404, 201]
    again = statuses(server, batch, key="K")
    assert again == [410, 204, 200, 410, 204, 200, 412, 404, 201]


def test_retry_executes_what_had_no_memory(server, table, stack):
    for i in range(12):
        table.put(f"large{i}", b"x" * 900_000)
    for i in range(100):
        table.put(str(i), {"text": "x" * 100_000})
    gets = json.dumps([dict(op="get", key=f"large{i}") for i in range(12)]).encode()
    patch = dict(op="patch", merge={"n": 1}, select="$")

    def meets_lack(name):
        """Adds a client that does not read, and sends a batch beside those."""
        sender = Sender(server.port, http("POST", BATCH, gets, "application/json"))
        stack.callback(sender.sock.close)
        sender.send()
        select.select([sender.sock], [], [])
        add = dict(op="add", key=name, by=1)
        batch = [o for i in range(100) for o in (add, dict(patch, key=str(i)))]
        return 503 in statuses(server, batch, key=name) and (name, batch)

    name, batch = next(filter(None, map(meets_lack, "abcdefghijklmnopqrstuvwxyz")))
    stack.close()
    until("they have left", lambda: server.metric(RESERVED) == 0)
    assert set(statuses(server, batch, key=name)) <= {200, 201, 204}
    assert table.get(name).value == 100


def test_client_reads_more_than_one_response_can_have(table):
    values = [random.Random(i).randbytes(1_000_000) for i in range(60)]
    batch = table.batch()
    for i, value in enumerate(values):
        table.put(str(i), value)
        batch.get(str(i))
    assert [item.value for item in batch.run()] == values


@pytest.mark.parametrize("clients, count", [(1, 200), (6, 80)])
def test_clients_get_what_they_take(table, clients, count):
    def take(keys):
        batch = table.batch()
        for key in keys:
            batch.get(key).delete(key)
        return [item.value for item in batch.run()[::2]]

    shares = [[f"{c}/{i:03}" for i in range(count)] for c in range(clients)]
    for key in sum(shares, []):
        table.put(key, key * 20_000)
    with ThreadPoolExecutor(clients) as pool:
        for keys, values in zip(shares, pool.map(take, shares)):
            assert values == [key * 20_000 for key in keys]
    assert table.count() == 0


def test_batch_is_stored_if_only_its_parts_fit_at_once(start, kvs):
    with start(1, 64, transports=()) as cluster:
        server = cluster.servers[0]
        server.must("POST", "/v1/tables", dict(name="t", partitions=8))
        with kvs.connect(server.url, timeout=60) as client:
            table = client.table("t")
            batch = table.batch()
            for i in range(20):
                table.put(f"old{i}", "x" * 1_000_000)
            for i in range(12):
                batch.put(f"new{i}", "y" * 1_000_000)
            assert len(batch.run()) == 12
