# SPDX-License-Identifier: MIT
"""Counts, sums and sparse lists of several pages on three servers, beside a model."""
import json
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal, localcontext
from random import Random

import pytest
from desk import INDEXES, Table, draw_filter, draw_ticket
from harness import SmallCluster

COUNT = 3000
OS = "plugins.persistence.wal.sync=os"
# The sum of a few of the large ones overflows 64 bits, and still has at most 38 digits.
AMOUNTS = ["0", "-0", "7", "-12", "0.10", "-0.005", "2.50", "1e3", "-1.5E-2", "null"]
AMOUNTS += ["9" * 18, "-" + "9" * 17, "0.000000000000001", "1" + "0" * 19]


def draw_text(rng, number):
    """A ticket with its members in any order, of any size, with or without spaces."""
    ticket = draw_ticket(rng) | {"serial": number, "amount": "AMOUNT"}
    for n in range(rng.choice([0, 1, 3, 3, 3, 70])):
        size = rng.choice([1, 1, 250, 255, 600] if n < 3 else [1])
        ticket[f"more{n}"] = rng.choice(['"n":,{', {"n": 5, "x": "x" * size}])
    members = list(ticket.items())
    rng.shuffle(members)
    form = rng.choice([{"separators": (",", ":")}, {}, {"indent": 1}])
    text = json.dumps(dict(members), ensure_ascii=rng.random() < 0.5, **form)
    return text.replace('"AMOUNT"', rng.choice(AMOUNTS))


class Filled:
    """A table and its model. `crowd` is the part of the items in one partition."""

    def __init__(self, c, name, partitions, crowd):
        c.create(name, partitions=partitions, indexes=INDEXES)
        self.rng = rng = Random(partitions)
        self.tables = [Table(server, name, Decimal) for server in c.servers]
        texts = {f"t{n:05}": draw_text(rng, n) for n in range(COUNT)}
        self.tickets = {k: json.loads(v) for k, v in texts.items()}
        self.amounts = {
            k: json.loads(v, parse_float=Decimal)["amount"] for k, v in texts.items()
        }
        puts = [
            {"op": "put", "key": key, "value": text}
            | ({"partition_key": "crowd"} if rng.random() < crowd else {})
            for key, text in texts.items()
        ]
        puts.append({"op": "put", "key": "u", "value": "{" + "no JSON " * 40})
        for begin in range(0, len(puts), 200):
            results = self.tables[0].served("POST", "/batch", puts[begin:][:200])[1]
            assert [result for result in results if result["status"] != 201] == []

    def pages(self, **query):
        limit = self.rng.choice([150, 700, 10_000])
        pages = list(self.rng.choice(self.tables).pages(max_examined=limit, **query))
        assert all(page["examined"] <= limit for page in pages), query
        if "index" not in query:
            assert sum(page["examined"] for page in pages) == COUNT + 1, query
        return pages

    def keys(self, holds):
        return [key for key, ticket in self.tickets.items() if holds(ticket)]


@pytest.fixture(scope="module")
def c(source, build):
    with SmallCluster(3, OS, version=(source, build)) as c:
        c.wait_level()
        yield c


@pytest.fixture(scope="module", params=[(1, 0), (7, 0), (8, 0.9)], ids=str)
def filled(c, request):
    partitions, crowd = request.param
    return Filled(c, f"t{partitions}", partitions, crowd)


def test_counts(filled):
    for _ in range(6):
        where, holds = draw_filter(filled.rng)
        pages = filled.pages(count=True, where=where)
        assert sum(page["count"] for page in pages) == len(filled.keys(holds)), where


def test_an_item_with_several_entries_counts_once(filled):
    pages = filled.pages(index="tags", count=True, where="@.serial >= 100")
    keys = filled.keys(lambda t: t.get("tags") and t["serial"] >= 100)
    assert sum(page["count"] for page in pages) == len(keys)


def figures_of(numbers):
    return len(numbers), sum(numbers), min(numbers), max(numbers)


@pytest.mark.parametrize("member", ["state", "n", "serial"])
def test_sums(filled, member):
    where, holds = draw_filter(filled.rng)
    expected, found = {}, {}
    for key in filled.keys(holds):
        if filled.amounts[key] is not None:
            group = filled.tickets[key].get(member)
            expected.setdefault(group, []).append(filled.amounts[key])
    query = {"stats": "$.amount", "group_by": "$." + member, "where": where}
    for page in filled.pages(count=True, **query):
        assert sum(group["count"] for group in page["groups"]) == page["count"]
        for group in page["groups"]:
            if group["stats"][0]["count"] > 0:
                found.setdefault(group["by"][0], []).append(group["stats"][0])
    with localcontext(prec=60):
        assert {
            by: (
                sum(f["count"] for f in parts),
                sum(f["sum"] for f in parts),
                min(f["min"] for f in parts),
                max(f["max"] for f in parts),
            )
            for by, parts in found.items()
        } == {by: figures_of(numbers) for by, numbers in expected.items()}, where


def test_a_value_of_the_wrong_type_is_named(filled):
    query = {"count": True, "stats": "$.owner", "where": "@.serial > 2900"}
    status, problem, _ = filled.tables[1].served("GET", "/items", **query)
    assert (status, problem["code"]) == (409, "wrong_type")
    assert "$.owner" in problem["detail"]


@pytest.mark.parametrize("dense_from", [COUNT, 2000])
def test_lists_with_few_matches(filled, dense_from):
    """The matches may become dense after a page whose cursor says otherwise."""
    where = f'@.owner == "é" && @.n == 3 || @.serial >= {dense_from}'
    pages = filled.pages(where=where, limit=60, select="$.serial")
    keys = filled.keys(
        lambda t: (t.get("owner"), t.get("n")) == ("é", 3) or t["serial"] >= dense_from
    )
    assert [item["key"] for page in pages for item in page["items"]] == keys
    assert all(len(page["items"]) <= 60 for page in pages)
    if len(pages) > 1:
        query = {"where": where, "limit": 60, "before": pages[-1]["previous"]}
        back = filled.tables[0].served("GET", "/items", **query)[1]["items"]
        earlier = keys[: len(keys) - len(pages[-1]["items"])]
        assert [item["key"] for item in back] == earlier[-60:]


def test_long_groups_fit_a_small_server(source, build):
    limit = "plugins.service.storage.memory_limit=128MiB"
    with SmallCluster(1, OS, limit, version=(source, build)) as c:
        c.wait_level()
        c.create("long", partitions=6)
        for begin in range(0, 9000, 100):
            puts = [
                {"op": "put", "key": f"k{n}", "json": {"a": f"{n}" + "x" * 8000}}
                for n in range(begin, begin + 100)
            ]
            c.any().must("POST", "/v1/tables/long/batch", puts)
        path = "/v1/tables/long/items?count=true&group_by=$.a"
        with ThreadPoolExecutor(4) as pool:
            answers = pool.map(lambda _: c.any().ask("GET", path), range(8))
            assert {status for status, _ in answers} == {200}
