# SPDX-License-Identifier: MIT
"""Partition keys, several values, previous pages, counts and sums on three servers."""
from collections import Counter
from random import Random

import pytest
from desk import Table
from harness import SmallCluster
from orders import INDEXES, Orders, name_of


@pytest.fixture(scope="module")
def c(source, build):
    with SmallCluster(
        3, "plugins.persistence.wal.sync=os", version=(source, build)
    ) as c:
        yield c


@pytest.fixture(scope="module")
def orders(c):
    c.create("orders", partitions=5, indexes=INDEXES)
    return Orders(c.any(), Random(1))


def names(pages):
    return [name_of(item) for page in pages for item in page["items"]]


def test_pages_lead_forward_and_back(orders):
    for _ in range(120):
        orders.write(20)
        query = orders.draw_query() | {
            "order": orders.rng.choice(["asc", "desc"]),
            "limit": 9,
        }
        pages = list(orders.table.pages(**query))
        assert names(pages) == orders.result(query), query
        path = f"/indexes/{query.pop('index')}/items" if "index" in query else "/items"
        back = pages[-1:]
        while "previous" in back[0]:
            back.insert(
                0,
                orders.table.served("GET", path, before=back[0]["previous"], **query)[
                    1
                ],
            )
        assert names(back) == names(pages), query
        for page, following in zip(back, back[1:]):
            assert (
                orders.table.served("GET", path, cursor=page["next"], **query)[1][
                    "items"
                ]
                == following["items"]
            )


def test_sums_by_groups(orders):
    for _ in range(60):
        orders.write(20)
        query, found, expected = orders.draw_query(), Counter(), Counter()
        for page in orders.table.pages(
            count=True, stats="$.n", group_by="$.state", max_examined=25, **query
        ):
            for group in page["groups"]:
                found.update(
                    {
                        (*group["by"], "count"): group["count"],
                        (*group["by"], "sum"): group["stats"][0]["sum"],
                    }
                )
        for order in map(orders.items.get, orders.result(query)):
            expected.update(
                {(order["state"], "count"): 1, (order["state"], "sum"): order["n"]}
            )
        assert found == expected, query
    status, problem, _ = orders.table.served(
        "GET", "/items", count=True, stats="$.state"
    )
    assert (status, problem["code"], "$.state" in problem["detail"]) == (
        409,
        "wrong_type",
        True,
    )


def test_counts_and_groups_of_many_items(c):
    c.create("many", partitions=7, indexes=INDEXES)
    t = Table(c.any(), "many")
    t.served(
        "POST",
        "/batch",
        [
            {
                "op": "put",
                "key": f"k{i}",
                "json": {"state": "ab"[i % 2], "n": i // 4, "tags": ["a", "b"]},
            }
            for i in range(9000)
        ],
    )
    queries = [
        ({}, 9000),
        ({"prefix": "k1"}, 1111),
        ({"index": "state", "eq": "a", "from": 250}, 4000),
        ({"index": "tags"}, 9000),
        ({"index": "tags", "eq": ["b", 7]}, 4),
    ]
    for limit in 300, 5000, 100_000:
        for query, count in queries:
            pages = list(t.pages(count=True, max_examined=limit, **query))
            assert sum(p["count"] for p in pages) == count, query
            assert all(0 < p["examined"] <= limit for p in pages[:-1])
    pages = list(t.pages("state", count=True, stats="$.n", group_by="$.n"))
    assert max(len(p["groups"]) for p in pages) == 2250
    assert sum(g["stats"][0]["sum"] for p in pages for g in p["groups"]) == sum(
        i // 4 for i in range(9000)
    )


def test_a_page_ends_at_its_limit_of_groups(c):
    c.create("distinct", partitions=3)
    t = Table(c.any(), "distinct")
    for begin in 0, 6000:
        numbers = range(begin, begin + 6000)
        puts = [{"op": "put", "key": f"k{n}", "json": {"n": n}} for n in numbers]
        t.served("POST", "/batch", puts)
    pages = list(t.pages(count=True, group_by="$.n", max_examined=100_000))
    assert [len(p["groups"]) for p in pages] == [10_000, 2000]
    assert {g["by"][0] for p in pages for g in p["groups"]} == set(range(12_000))
