# SPDX-License-Identifier: MIT
"""Pages that one server answers from its own replicas (R26)."""
import pytest
from harness import until

ITEMS = "/v1/tables/t/items"
KEYS = [f"k{n}" for n in range(12)]


@pytest.fixture
def c(cluster):
    c = cluster(3, "plugins.persistence.wal.sync=os")
    for server in c.servers:
        server.start()
    c.wait_level()
    c.create("t", partitions=6, replication_factor=3)
    c.wait_whole()
    write_all(c.servers[0], 0)
    for server in c.servers:
        until("it answers a page alone", lambda s=server: answers_alone(c, s))
    return c


def write_all(server, value, headers=None):
    puts = [{"op": "put", "table": "t", "key": k, "value": str(value)} for k in KEYS]
    headers = {"Idempotency-Key": f"all-{value}"} | (headers or {})
    until(
        "the transaction commits",
        lambda: server.ask("POST", "/v1/transactions", puts, headers)[0] == 200,
    )


def page(server):
    return {i["key"]: int(i["value"]) for i in server.must("GET", ITEMS)["items"]}


def answers_alone(c, server):
    def calls():
        return sum(s.metric("kvs_requests_total", "items.share") for s in c.servers)

    before = calls()
    assert len(page(server)) == len(KEYS)
    return calls() == before


def test_a_page_has_each_acknowledged_write(c):
    expected = dict.fromkeys(KEYS, 0)
    for n in range(1, 90):
        writer, key = c.servers[n % 3], KEYS[n % len(KEYS)]
        if n % 5 == 0:
            write_all(writer, n, {"KVS-Versions": "optional"})
            expected = dict.fromkeys(KEYS, n)
        elif n % 7 == 0:
            writer.must("DELETE", f"{ITEMS}/{key}", also=[404])
            del expected[key]
        else:
            writer.must("PUT", f"{ITEMS}/{key}", n)
            expected[key] = n
        assert page(c.servers[n // 3 % 3]) == expected


def test_a_server_that_was_paused_has_the_writes_without_it(c):
    paused, other = c.servers[2], c.servers[0]
    with paused.paused():
        write_all(other, 1)
    assert page(paused) == dict.fromkeys(KEYS, 1)
