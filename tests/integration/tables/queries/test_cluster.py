# SPDX-License-Identifier: MIT
"""Cursors and remembered responses outlast failovers and splits."""
from random import Random

from desk import INDEXES, Model, Table, increment
from harness import kill, until


def test_failover_and_split(cluster):
    c = cluster(3, "plugins.persistence.wal.sync=os")
    for server in c.servers:
        server.start()
    c.create("desk", partitions=3, indexes=INDEXES)
    table, rng = Table(c.servers[0]), Random(1)
    model = Model(table, rng, 150, crowd=0.3)

    def change_server():
        table.server = rng.choice([s for s in c.servers if s.runs()])

    def repeat():
        retry, query = {"Idempotency-Key": "once"}, {
            "where": "@.n < 1",
            "select": "$.n",
        }
        return table.patch("counter", increment("/n"), retry, **query)[:2]

    def fail_over():
        kill(victim := c.leader("desk"))
        change_server()
        assert repeat() == (200, {"n": 1})
        victim.start()
        until("it is back", lambda: victim.ask("GET", "/readyz")[0] == 200)

    def split():
        c.any().must("PATCH", table.path, {"partitions": 6})
        until("the split", lambda: len(c.partitions("desk")) == 6)
        assert repeat() == (200, {"n": 1})

    table.served("PUT", "/items/counter", {"n": 0})
    assert repeat() == (200, {"n": 1})
    for event in fail_over, split:
        pages = table.pages(prefix="t", where="@.n", order="desc", max_examined=60)
        items = next(pages)["items"]
        event()
        items += [item for page in pages for item in page["items"]]
        expected = [key for key, ticket in model.tickets.items() if "n" in ticket]
        assert [item["key"] for item in items] == sorted(expected, reverse=True)
        for _ in range(10):
            model.write()
            model.read(change_server)
