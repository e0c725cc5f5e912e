# SPDX-License-Identifier: MIT
"""Queries in transactions, on one server. The simulator checks their histories."""
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from random import Random
from urllib.parse import urlencode

import pytest
from harness import until

COMMIT, READ = "/v1/transactions", "/v1/transactions/read"
INDEXES = [
    {"name": "by", "path": "$.who,$.n", "type": "string,number"},
    {"name": "tags", "path": "$.tags[*]", "type": "string"},
]
FORMS = [
    {},
    {"count": True},
    {"prefix": "k1", "values": False},
    {"start": "k2", "end": "k6", "order": "desc", "limit": 3},
    {"partition_key": "p", "select": "$.n"},
    {"partition_key": "k3"},
    {"where": "@.n > 4", "count": True, "stats": "$.n", "group_by": "$.who"},
    {"index": "by", "eq": ["ann"]},
    {"index": "by", "eq": ["ann"], "order": "desc", "limit": 2},
    {"index": "by", "eq": ["bob", 3], "count": True},
    {"index": "by", "eq": "bob", "from": 2, "to": 7, "count": True, "stats": "$.n"},
    {"index": "by", "in": ["cy", "ann"], "where": "@.n > 2", "limit": 4},
    {"index": "by", "prefix": "b", "partition_key": "q"},
    {"index": "tags", "in": ["x", "y"]},
    {"index": "tags", "in": ["x", "z"], "count": True},
    {"index": "tags", "from": "y"},
]


@pytest.fixture
def server(cluster):
    c = cluster(1, "plugins.persistence.wal.sync=os")
    c.servers[0].start()
    c.wait_level()
    c.create("t", partitions=4, indexes=INDEXES)
    c.create("other", partitions=2)
    return c.servers[0]


def query(**members):
    return {"op": "query", "table": "t"} | members


def put(table, key, value, **more):
    return {"op": "put", "table": table, "key": key, "json": value} | more


def read(server, **members):
    return server.must("POST", READ, [query(**members)])[0]


def essence(page):
    groups = sorted(page.get("groups", []), key=str)
    return page.get("items"), page.get("count"), groups


def page_of(server, form):
    params = {k: str(v).lower() if isinstance(v, bool) else v for k, v in form.items()}
    index = "/indexes/" + params.pop("index") if "index" in params else ""
    path = f"/v1/tables/t{index}/items?{urlencode(params, doseq=True)}"
    return essence(server.must("GET", path))


def fill(server, count, value):
    for begin in range(0, count, 5000):
        numbers = range(begin, min(count, begin + 5000))
        puts = [{"op": "put", "key": f"k{n:05}", "json": value(n)} for n in numbers]
        server.must("POST", "/v1/tables/t/batch", puts)


def test_a_query_gives_its_page_and_its_version_follows_that(server):
    rnd, outcomes = Random(1), set()
    for turn in range(400):
        form = FORMS[turn % len(FORMS)]
        result = read(server, **form)
        assert essence(result) == page_of(server, form), form
        value = {"who": rnd.choice(["ann", "bob", "cy"]), "n": rnd.randrange(9)}
        value["tags"] = rnd.sample("xyz", rnd.randrange(3))
        change = {"op": "put", "json": value} if turn % 5 else {"op": "delete"}
        change |= {"key": f"k{rnd.randrange(8)}"}
        change |= rnd.choice([{}, {"partition_key": "p"}, {"partition_key": "q"}])
        server.must("POST", "/v1/tables/t/batch", [change])
        status = 200 if page_of(server, form) == essence(result) else 412
        check = query(if_version=result["version"], **form)
        operations = [check, put("other", f"k{turn}", 1)]
        assert server.ask("POST", COMMIT, operations)[0] == status, form
        stored = server.ask("GET", f"/v1/tables/other/items/k{turn}")[0]
        assert stored == (200 if status == 200 else 404)
        outcomes.add(status)
    assert outcomes == {200, 412}


def test_an_expiry_changes_the_version(server):
    server.must("POST", COMMIT, [put("t", "k", {}, ttl="1h")])
    check = query(count=True, if_version=read(server, count=True)["version"])
    server.must(
        "POST", COMMIT, [{"op": "touch", "table": "t", "key": "k", "ttl": "1ms"}]
    )
    until("it has expired", lambda: server.ask("GET", "/v1/tables/t/items/k")[0] == 404)
    status, problem = server.ask("POST", COMMIT, [check, put("other", "k", 1)])
    assert (status, problem["operation"], problem["reason"]) == (412, 0, "version")


def test_a_query_sees_the_state_before_the_writes(server):
    operations = [query(count=True), put("t", "k", {})]
    key = {"Idempotency-Key": "once"}
    first = server.ask("POST", COMMIT, operations, key)
    assert (first[1][0]["count"], read(server, count=True)["count"]) == (0, 1)
    assert server.ask("POST", COMMIT, operations, key) == first
    status, problem = server.ask("POST", COMMIT, operations[::-1])
    assert (status, problem["operation"]) == (400, 1)


def test_an_outdated_query_is_reported_before_the_write_that_it_has_misled(server):
    check = query(if_version=read(server)["version"])
    server.must("POST", COMMIT, [put("t", "k", {})])
    operations = [check, put("t", "k", {}, if_absent=True)]
    assert server.ask("POST", COMMIT, operations)[1]["operation"] == 0


@pytest.mark.parametrize("partition_key", [None, "ann"])
def test_a_limit_holds_for_many_callers(server, partition_key):
    def hold(seat):
        while (found := read(server, **form))["count"] < 4:
            check = query(if_version=found["version"], **form)
            write = put("t", f"seat{seat}", {"who": "ann"}, **place)
            status, problem = server.ask("POST", COMMIT, [check, write])
            assert status in (200, 412) or problem["code"] == "held"
            if status == 200:
                return 1
        return 0

    place = {"partition_key": partition_key} if partition_key else {}
    form = {"index": "by", "eq": ["ann"], "count": True} | place
    with ThreadPoolExecutor(16) as pool:
        assert sum(pool.map(hold, range(32))) == 4
    assert read(server, count=True)["count"] == 4


def test_binary_members(server):
    key = b64encode(b"\xff\x00a").decode()
    write = {"op": "put", "table": "t", "key_base64": key, "json": 1}
    server.must("POST", COMMIT, [write, put("t", "text", 1)])
    (item,) = read(server, prefix_base64=b64encode(b"\xff\x00").decode())["items"]
    assert item["key_base64"] == key


def test_a_result_is_whole_or_refused(server):
    def status(**members):
        return server.ask("POST", READ, [query(**members)])[0]

    fill(server, 10001, lambda n: {"n": n})
    assert len(read(server, end="k01000")["items"]) == 1000
    assert read(server, end="k10000", count=True)["count"] == 10000
    assert len(read(server, limit=1000, order="desc")["items"]) == 1000
    grouped = {"count": True, "group_by": "$.n"}
    assert len(read(server, end="k00999", **grouped)["groups"]) == 999
    assert status(end="k01001") == status(count=True) == 413
    assert status(where="@.n < 0") == status(end="k01000", **grouped) == 413
    assert server.ask("POST", READ + "?max_bytes=999", [query(limit=100)])[0] == 413
    assert status(limit=1, count=False) == 200


@pytest.mark.parametrize(
    "members, status, words",
    [
        ({"eq": ["ann"]}, 400, "'eq' needs an index"),
        ({"index": "by", "start": "a"}, 400, "'start' applies only to keys"),
        ({"index": "by", "in": []}, 400, "at least one value"),
        ({"index": "by", "eq": [None]}, 400, "must be a string"),
        ({"index": "by", "eq": ["ann", "x"]}, 400, "is a number"),
        ({"index": "none"}, 404, "no such index"),
        ({"limt": 1}, 400, "limit"),
        ({"cursor": "x"}, 400, "no member 'cursor'"),
        ({"key": "k"}, 400, "no member 'key'"),
        ({"limit": 0}, 400, "'limit' must"),
        ({"prefix": "a", "prefix_base64": "YQ=="}, 400, "given twice"),
        ({"count": True, "limit": 1}, 400, "neither limit"),
        ({"where": "@.n >"}, 400, "invalid filter"),
        ({"if_version": "1-1"}, 400, "earlier result"),
        ({"count": True, "stats": "$.who"}, 409, "not a number"),
        ({"table": "none"}, 404, "none"),
    ],
)
def test_mistakes_are_named(server, members, status, words):
    server.must("POST", COMMIT, [put("t", "k", {"who": "ann"})])
    found, problem = server.ask("POST", READ, [members | query(**members)])
    assert found == status and words in problem["detail"]


def test_a_batch_takes_no_query(server):
    (result,) = server.must("POST", "/v1/tables/t/batch", [{"op": "query"}])
    assert result["status"] == 400 and COMMIT in result["problem"]["detail"]


def test_items_of_different_partitions_with_the_same_version_differ(server):
    puts = [{"op": "put", "key": f"k{n}", "json": 1} for n in range(40)]
    results = server.must("POST", "/v1/tables/t/batch", puts)
    assert len({result["version"] for result in results}) < len(puts)
    versions = {read(server, start=p["key"], limit=1)["version"] for p in puts}
    assert len(versions) == len(puts)
