# SPDX-License-Identifier: MIT
"""Live results equal a model, also through a failover and a split."""
from random import Random

import pytest
from harness import kill, until
from orders import INDEXES, Orders, name_of


class Live:
    def __init__(self, orders, query):
        self.orders, self.query, self.rows, self.after, self.resets = (
            orders,
            query,
            {},
            "start",
            0,
        )

    def poll(self, **more):
        status, page, _ = self.orders.table.served(
            "GET",
            "/live",
            after=self.after,
            select="$",
            max_bytes=700,
            **self.query,
            **more,
        )
        assert status == 200, page
        if page.get("reset"):
            self.rows, self.resets = {}, self.resets + 1
        for change in page["changes"]:
            self.rows.pop(change["id"], None)
            if "item" in change:
                self.rows[change["id"]] = change
        self.after = page["next"]
        return page

    def is_right(self):
        is_ready = self.poll().get("ready")
        rows = sorted(self.rows.values(), key=lambda row: row["sort"])
        shown = [(name_of(row["item"]), row["item"]["json"]) for row in rows]
        return is_ready and shown == [
            (name, self.orders.items[name]) for name in self.orders.result(self.query)
        ]

    def settle(self):
        until(str(self.query), lambda: any(self.is_right() for _ in range(100)))


def started(cluster, count, **settings):
    c = cluster(count, "plugins.persistence.wal.sync=os")
    for server in c.servers:
        server.start()
    c.wait_ready()
    c.create("orders", partitions=4, indexes=INDEXES, **settings)
    orders = Orders(c.servers[0], Random(count))
    orders.write(150)
    return c, orders


def test_failover_and_split(cluster):
    c, orders = started(cluster, 3)
    lives = [Live(orders, orders.draw_query()) for _ in range(16)]

    def follow():
        for _ in range(12):
            orders.table.server = orders.rng.choice([s for s in c.servers if s.runs()])
            orders.write(5)
            for live in lives:
                live.poll()
        for live in lives:
            live.settle()

    follow()
    kill(victim := c.leader("orders"))
    follow()
    victim.start()
    until("it is back", lambda: victim.ask("GET", "/readyz")[0] == 200)
    c.any().must("PATCH", orders.table.path, {"partitions": 8})
    until("the split", lambda: len(c.partitions("orders")) == 8)
    follow()
    assert {live.resets for live in lives} == {1}


def test_an_index_that_is_replaced(cluster):
    c, orders = started(cluster, 1)
    live = Live(orders, {"index": "state", "eq": "a"})
    live.settle()
    c.any().must("PATCH", orders.table.path, {"drop_indexes": ["state"]})
    until(
        "404",
        lambda: orders.table.ask("GET", "/live", after=live.after, **live.query)[0]
        == 404,
    )
    c.any().must("PATCH", orders.table.path, {"add_indexes": INDEXES[:1]})
    until("200", lambda: orders.table.ask("GET", "/live", **live.query)[0] == 200)
    live.settle()
    assert live.resets == 2


@pytest.mark.parametrize("count", [1, 3])
def test_a_feed_reports_deletes_in_a_page_that_is_repeated(cluster, count):
    """The consumer handles each page, but is interrupted before it stores the cursor."""
    _, orders = started(cluster, count, replication_factor=1)
    table, copy, kinds = orders.table, set(), []

    def handle(after):
        page = table.served("GET", "/changes", after=after, max_bytes=1500)[1]
        assert page["changes"]
        for change in page["changes"]:
            kinds.append(change["kind"])
            if "key" in change:
                (copy.discard if change["kind"] == "delete" else copy.add)(
                    name_of(change)
                )
        return page

    after = handle("start")["next"]
    while "copied" not in kinds:
        for change in [c for c in handle(after)["changes"] if c["kind"] == "copy"][-1:]:
            key, owner = name_of(change)
            table.served("DELETE", "/items/" + key, partition_key=owner)
            del orders.items[key, owner]
        kinds.clear()
        after = handle(after)["next"]
    while changes := (page := table.served("GET", "/changes", after=after)[1])[
        "changes"
    ]:
        copy -= set(map(name_of, changes))
        after = page["next"]
    assert copy == set(orders.items)


def test_a_small_result_gets_no_ids_of_other_items(cluster):
    _, orders = started(cluster, 1)
    live = Live(orders, {"index": "state", "eq": "a"})
    live.settle()
    orders.table.served("PUT", "/items/other", {"state": "b"})
    assert live.poll()["changes"] == []


def test_changes_that_are_too_costly_reset_a_query(cluster):
    _, orders = started(cluster, 1)
    live = Live(orders, {"where": "search(@.s, '(a+)+[0-9]{1,40}')"})
    until("it is ready", lambda: live.poll().get("ready"))
    orders.table.served("PUT", "/items/costly", {"s": "a" * 100_000})
    orders.table.served("DELETE", "/items/costly")
    assert live.poll()["reset"]
