# SPDX-License-Identifier: MIT
"""Indexes, patterns and feeds leave nothing out, and add nothing."""
import itertools
import json
import random
import re
import urllib.request
from decimal import Decimal, localcontext
from urllib.parse import quote, urlencode

import pytest
from harness import WAIT_S, SmallCluster, until

NUMBERS = itertools.count()
EDGES = "0 1e-307 1e-320 0.1 0.30000000000000004 1 999999999999999 1e15 9007199254740991 1e22 1.7e308"
INTEGERS = (
    2**53,
    2**53 + 1,
    2**63 - 1,
    2**63,
    2**64 - 1,
    2**64,
    2027010800000000004001,
)


@pytest.fixture(scope="module")
def server(source, build):
    with SmallCluster(1, version=(source, build)) as c:
        yield c.servers[0]


def create(server, **settings):
    name = f"t{next(NUMBERS)}"
    server.cluster.create(name, **{"partitions": 2} | settings)
    return f"/v1/tables/{name}"


def send(server, path, text, verb="POST"):
    """Keeps all digits of numbers, in both directions."""
    kind = {"Content-Type": "application/json"}
    request = urllib.request.Request(server.url + path, text, kind, method=verb)
    with urllib.request.urlopen(request, timeout=WAIT_S) as response:
        return json.loads(response.read(), parse_float=Decimal)


def numbers_near_edges():
    rng = random.Random(1)
    found = {Decimal(n + d) for n in INTEGERS for d in (-1, 0, 1)}
    with localcontext(prec=100):
        for edge in map(Decimal, EDGES.split()):
            steps = [Decimal(rng.randrange(1, 99)).scaleb(-n) for n in (16, 18, 40)]
            near = [edge * (1 + sign * step) for step in steps for sign in (1, -1)]
            found |= {edge, *(n for n in near if not 2**53 <= n < 2**64)}
        return sorted(found | {-n for n in found})


@pytest.mark.parametrize("index", ["n", "pair", "given"])
def test_an_index_compares_all_digits(server, index):
    pair = {"name": "pair", "type": "number,number", "path": "$.n,$.n"}
    indexes = [{"name": "n", "type": "number", "path": "/n"}, pair]
    table = create(server, indexes=[*indexes, {"name": "given", "type": "number"}])
    numbers = numbers_near_edges()
    keys = random.Random(2).sample([str(i) for i in range(len(numbers))], len(numbers))
    put = '{"op":"put","key":"%s","json":{"n":%s},"indexes":{"given":%s}}'
    puts = ",".join(put % (key, n, n) for key, n in zip(keys, numbers))
    results = send(server, table + "/batch", f"[{puts}]".encode())
    assert {result["status"] for result in results} == {201}

    def query(**bounds):
        path = f"{table}/indexes/{index}/items?limit=1000&{urlencode(bounds)}"
        return send(server, path, None, "GET")["items"]

    everything = query()
    assert [item["key"] for item in everything] == keys
    for name in "n", "given":
        assert [item["indexes"][name] for item in everything] == [[n] for n in numbers]
    for i, n in enumerate(numbers):
        assert [item["key"] for item in query(eq=f"{n:e}")] == [keys[i]], n
        below = query(**{"from": numbers[max(i - 2, 0)], "to": n})
        assert [item["key"] for item in below] == keys[max(i - 2, 0) : i], n


@pytest.mark.parametrize("number", ["9007199254740993.5", "0." + "1" * 101])
def test_a_number_without_a_place_is_refused_or_listed(server, number):
    table = create(server, indexes=[{"name": "n", "type": "number", "path": "/n"}])
    put = '[{"op":"put","key":"k","json":{"n":%s}}]' % number
    assert send(server, table + "/batch", put.encode())[0]["status"] == 400
    assert server.ask("GET", f"{table}/indexes/n/items?eq={number}")[0] == 400
    plain = create(server)
    send(server, plain + "/batch", put.encode())
    words = "items", "query", plain.split("/")[-1], "n:number:/n", "--left-out"
    assert '"k"' in server.ctl(*words)[1]


def test_patterns_read_a_long_text_once(server):
    table, filler = create(server), "the printer is out of toner " * 300
    texts = {"a": filler, "b": filler + "\r\nurgent 7", "c": "x" * 6000, "d": "urgent"}
    for key, text in texts.items():
        server.must("PUT", f"{table}/items/{key}", {"s": text})
    for function, pattern, keys in (
        ("search", ".*urgent.*", "bd"),
        ("search", "(.*)[u][r]gent", "b d"),
        ("search", "[a-z ]+[0-9]", "b"),
        ("search", "(?i)[^!]+[U]RGENT|^ur", "bd"),
        ("search", ".*o.*t.*[!?]", ""),
        ("search", "(x+)+[yz]|r $", "a"),
        ("match", "(x+x+)+[yz]|[^0-9]*[tx]", "cd"),
    ):
        where = quote(f"{function}(@.s, '{pattern}')")
        status, page = server.ask("GET", f"{table}/items?values=false&where={where}")
        assert status == 200, (pattern, page)
        assert [item["key"] for item in page["items"]] == re.findall(r"\w", keys)


def test_a_live_query_has_both_orders_of_an_array(server):
    table = create(server, indexes=[{"name": "d", "type": "number", "path": "$[*]"}])
    for key, days in ("a", [5, 1, 9]), ("b", [4]), ("c", [7, 3]), ("d", [2, 8]):
        server.must("PUT", f"{table}/items/{key}", days)
    page = server.must("GET", table + "/live?index=d&to=9")
    rows = page["changes"]
    while not page.get("ready"):
        page = server.must("GET", f"{table}/live?index=d&to=9&after={page['next']}")
        rows += page["changes"]
    for order, member in ("asc", "sort"), ("desc", "sort_desc"):
        items = server.must("GET", f"{table}/indexes/d/items?to=9&order={order}")[
            "items"
        ]
        rows.sort(key=lambda row: row.get(member, row["sort"]), reverse=order == "desc")
        assert [row["item"]["key"] for row in rows] == [item["key"] for item in items]


@pytest.mark.parametrize("path", ["/changes?after=start", "/live"])
def test_a_stream_takes_an_empty_event_id_and_forbids_compression(server, path):
    table = create(server)
    server.must("PUT", table + "/items/fox", 1)
    headers = {"Accept": "text/event-stream", "Last-Event-ID": ""}
    request = urllib.request.Request(server.url + table + path, headers=headers)
    with urllib.request.urlopen(request, timeout=WAIT_S) as response:
        assert "no-transform" in response.headers["Cache-Control"]
        assert any(b"fox" in line for line in response)


@pytest.mark.parametrize("query", ["", "?atomic=true"])
@pytest.mark.parametrize(
    "write",
    [
        {"op": "put", "value": "1", "if_absent": True},
        {"op": "add", "by": 1},
        {"op": "patch", "merge": {}, "upsert": True},
    ],
)
def test_the_expiry_of_an_item_precedes_its_successor(server, write, query):
    table, kinds = create(server), []
    cursor = server.must("GET", table + "/changes")["next"]
    put = {"op": "put", "key": "k", "value": "0", "expires_at": 1}
    for _ in range(5):
        server.must("POST", table + "/batch", [put])
        (result,) = server.must(
            "POST", table + "/batch" + query, [write | {"key": "k"}]
        )
        assert result["status"] < 300, result
    while kinds.count("put") < 10:
        page = server.must("GET", f"{table}/changes?wait=5s&after={cursor}")
        kinds, cursor = kinds + [c["kind"] for c in page["changes"]], page["next"]
    assert kinds == ["put", "expire", "put"] * 5


@pytest.mark.parametrize("n, left", [(1, "n"), ("x", "tag")])
def test_an_index_without_a_path_outlasts_the_check_of_a_new_one(server, n, left):
    table = create(server, indexes=[{"name": "tag", "type": "string"}])
    put = {"op": "put", "key": "k", "json": {"n": n}, "indexes": {"tag": "red"}}
    server.must("POST", table + "/batch", [put])
    new = {"name": "n", "type": "number", "path": "/n"}
    change = {"drop_indexes": ["tag"], "add_indexes": [new | {"name": "tag"}]}
    assert server.ask("PATCH", table, change)[0] == 409
    assert server.ask("PATCH", table, {"indexes": change["add_indexes"]})[0] == 400
    during = server.must("PATCH", table, change | {"add_indexes": [new]})
    names = [index["name"] for index in during["indexes"]]
    assert "tag" in names or "unchecked_from" not in during
    until("it is checked", lambda: "unchecked_from" not in server.must("GET", table))
    assert [index["name"] for index in server.must("GET", table)["indexes"]] == [left]
