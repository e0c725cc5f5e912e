# SPDX-License-Identifier: MIT
"""U20: live queries with a limit equal the first items of a model."""
import json
import time
from contextlib import closing
from http.client import HTTPConnection

import pytest
from harness import kill, until
from orders import name_of
from test_live import Live, started


class Window(Live):
    def is_right(self):
        page = self.poll()
        assert page["ready"] and (page.get("reset") or not page["changes"])
        rows = sorted(
            self.rows.values(),
            key=lambda row: row["sort"],
            reverse=self.query["order"] == "desc",
        )
        names = self.orders.result(self.query)[: self.query["limit"]]
        return [(name_of(row["item"]), row["item"]["json"]) for row in rows] == [
            (name, self.orders.items[name]) for name in names
        ]


def follow(c, orders, windows, rounds):
    for _ in range(rounds):
        orders.table.server = orders.rng.choice([s for s in c.servers if s.runs()])
        orders.write(10)
        for window in windows:
            window.settle()


def drawn(orders, count):
    rng = orders.rng
    forms = (
        {"limit": rng.choice([1, 5, 100]), "order": rng.choice(["asc", "desc"])}
        for _ in range(count)
    )
    return [Window(orders, orders.draw_query() | form) for form in forms]


@pytest.mark.parametrize("count", [1, 3])
def test_windows_follow_the_writes(cluster, count):
    """With one replica, the server that is asked must get changes from the others."""
    c, orders = started(cluster, count, replication_factor=1)
    follow(c, orders, drawn(orders, 20), 4)


def test_failover_and_split(cluster):
    c, orders = started(cluster, 3)
    windows = drawn(orders, 6)
    follow(c, orders, windows, 1)
    kill(victim := c.leader("orders"))
    follow(c, orders, windows, 2)
    victim.start()
    until("it is back", lambda: victim.ask("GET", "/readyz")[0] == 200)
    c.any().must("PATCH", orders.table.path, {"partitions": 8})
    until("the split", lambda: len(c.partitions("orders")) == 8)
    follow(c, orders, windows, 2)


def test_a_change_beyond_the_limit_does_not_end_a_wait(cluster):
    _, orders = started(cluster, 1)
    window = Window(orders, {"limit": 2, "order": "asc"})
    window.settle()
    orders.table.served("PUT", "/items/z", {})
    began = time.monotonic()
    page = window.poll(wait="300ms")
    assert time.monotonic() - began >= 0.3
    assert page["changes"] == [] and "reset" not in page


def test_readings_are_50_ms_apart(cluster):
    _, orders = started(cluster, 1)
    window = Window(orders, {"prefix": "z", "limit": 1, "order": "asc"})
    began = time.monotonic()
    window.poll()
    for n in range(5):
        orders.table.served("PUT", "/items/z", {"n": n})
        assert window.poll(wait="30s")["reset"]
    assert time.monotonic() - began >= 5 * 0.045


@pytest.mark.parametrize("count", [1, 3])
def test_a_stream_has_the_whole_result(cluster, count):
    c, orders = started(cluster, count, replication_factor=1)
    target = orders.table.path + "/live?index=state&eq=new&limit=2&order=desc"
    with closing(HTTPConnection("127.0.0.1", c.servers[0].port, timeout=60)) as link:
        link.request("GET", target, headers={"Accept": "application/x-ndjson"})
        pages = map(json.loads, link.getresponse())

        def shown():
            page = next(page for page in pages if page.get("reset"))
            return [change["item"]["key"] for change in page["changes"]]

        assert shown() == []
        for n, keys in enumerate([["n0"], ["n1", "n0"], ["n2", "n1"]]):
            orders.table.served("PUT", f"/items/n{n}", {"state": "new", "n": n})
            assert shown() == keys
        orders.table.served("PUT", "/items/low", {"state": "new", "n": -1})
        orders.table.served("DELETE", "/items/n2")
        assert shown() == ["n1", "n0"]


def test_bounds(cluster):
    _, orders = started(cluster, 1)
    table = orders.table

    def live(**query):
        return table.served("GET", "/live", **query)[:2]

    for query in {"limit": 101}, {"order": "desc"}, {"limit": 1, "partitions": 0}:
        assert live(**query)[0] == 400
    cursor = live(limit=2)[1]["next"]
    for query in {}, {"limit": 3}, {"limit": 2, "order": "desc"}:
        assert live(after=cursor, **query)[0] == 400
    for n in range(5):  # more than one page of a list has room for
        table.served("PUT", f"/items/large{n}", {"text": "x" * 400_000})
    assert len(live(prefix="large", limit=4)[1]["changes"]) == 4
    puts = [{"op": "put", "key": f"m{n}", "json": {}} for n in range(10_000)]
    table.served("POST", "/batch", puts)
    assert live(where="@.rare", limit=1)[1]["code"] == "too_large"
