# SPDX-License-Identifier: MIT
"""Where queries and patches meet expiry, memory, retries and each other."""
import json
from base64 import urlsafe_b64decode
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from itertools import count
from random import Random

import pytest
from desk import Table, increment
from harness import SmallCluster, until

NAMES = (f"table-{n}" for n in count())


@pytest.fixture(scope="module")
def new_table(source, build):
    def create(**settings):
        c.create(name := next(NAMES), **settings)
        return Table(c.any(), name)

    with SmallCluster(1, "node.threads=2", version=(source, build)) as c:
        yield create


def keys(table, index=None, **query):
    return [i["key"] for page in table.pages(index, **query) for i in page["items"]]


def test_a_patch_keeps_all_but_the_value(new_table):
    t = new_table(indexes=[{"name": "tag"}])
    headers = {"Content-Type": "text/x", "KVS-Index": "tag=red"}
    t.served("PUT", "/items/k", '{ "z": 1.10, "a": 1 }', headers, ttl="1h")
    before = t.served("GET", "/items/k", format="envelope")[1]
    assert t.patch("k", {"a": 2})[0] == 204
    after = t.served("GET", "/items/k", format="envelope")[1]
    assert after == before | {"value": '{"z":1.10,"a":2}', "version": after["version"]}
    assert keys(t, "tag", eq="red") == ["k"]
    t.patch("k", {}, ttl="1ms")
    until("it expires", lambda: t.patch("k", {})[0] == 404)


def test_no_seat_is_sold_twice(new_table):
    t = new_table()
    t.served("PUT", "/items/plan", {"seats": 40})

    def take(_):
        return t.patch("plan", increment("/seats", -1), where="@.seats>0", select="$")

    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(take, range(60)))
    left = [body["seats"] for status, body, _ in answers if status == 200]
    assert sorted(left) == list(range(40))
    assert sum(status == 412 for status, _, _ in answers) == 20


def test_a_repeated_atomic_batch_gets_its_first_result(new_table):
    t, retry = new_table(), {"Idempotency-Key": "once"}
    version = t.served("PUT", "/items/a", {"n": 1})[2]["ETag"].strip('"')
    batch = [
        {"op": "get", "key": "a", "if_version": version},
        {"op": "patch", "key": "a", "patch": increment("/n"), "select": "$.n"},
    ]
    for _ in range(2):
        results = t.served("POST", "/batch", batch, retry, atomic=True)[1]
        assert [r["status"] for r in results] == [200, 200]
        assert results[1]["json"] == {"n": 2}


def test_a_failed_patch_undoes_its_atomic_batch(new_table):
    t = new_table()
    batch = [
        {"op": "put", "key": "a", "json": {"n": "one"}},
        {"op": "patch", "key": "a", "patch": increment("/n")},
    ]
    assert "patch_failed" in json.dumps(
        t.served("POST", "/batch", batch, atomic=True)[1]
    )
    assert keys(t) == []


def test_a_full_table_refuses_only_patches_that_grow(new_table):
    t, retry = new_table(max_bytes=20_000, compression="none"), {"Idempotency-Key": "r"}
    t.served("PUT", "/items/a", {"text": "x" * 12_000})
    t.served("PUT", "/items/b", {"n": 1})
    assert t.patch("b", {"text": "y" * 12_000}, retry)[0] == 507
    assert t.served("GET", "/items/b")[1] == {"n": 1}
    assert t.patch("a", {"text": None})[0] == 204
    assert t.patch("b", {"text": "y" * 12_000}, retry)[0] == 204


def test_a_patch_evicts_like_a_put(new_table):
    t = new_table(max_bytes=50_000, compression="none", when_full="evict")
    for i in range(20):
        t.served("PUT", f"/items/{i}", {})
        assert t.patch(str(i), {"text": "x" * 9000})[0] in (204, 404)
    until("evictions", lambda: 0 < len(keys(t, where="@.text")) < 7)


def test_a_full_server_still_filters(cluster):
    c = cluster(1, "plugins.service.storage.memory_limit=16MiB")
    c.servers[0].start()
    c.create("desk", compression="none")
    t, stored = Table(c.any()), []
    empty = [{"op": "put", "key": f"{i:03}", "json": {}} for i in range(200)]
    t.served("POST", "/batch", empty)
    for key in (put["key"] for put in empty):
        if (status := t.patch(key, {"text": "x" * 300_000})[0]) != 204:
            break
        stored.append(key)
    assert status == 507
    assert keys(t, where="@.text", select="$.none") == stored


def test_selections_displace_no_other_responses(cluster):
    c = cluster(1, "plugins.service.storage.memory_limit=32MiB")
    c.servers[0].start()
    c.create("desk")
    t = Table(c.any())
    t.served("PUT", "/items/long", {"text": "x" * 60_000})

    def add(key, select):
        return t.patch("long", increment("/n"), {"Idempotency-Key": key}, select=select)

    for i in range(300):
        assert add(str(i), "$")[0] == 200
    assert c.any().metric("kvs_storage_idempotency_bytes") < 5 << 20
    assert (add("0", "$")[1]["n"], add("299", "$")[0]) == (1, 200)
    assert add("short", "$.n")[1] == add("short", "$.n")[1] == {"n": 301}


def test_a_repeated_batch_limits_the_work_of_its_gets(new_table):
    t, retry = new_table(), {"Idempotency-Key": "once"}
    t.served("PUT", "/items/a", {"n": 1})
    batch = [{"op": "put", "key": "b", "value": ""}]
    batch += [{"op": "get", "key": "a", "select": "$.n"}] * 300
    t.served("POST", "/batch", batch, retry)
    t.served("PUT", "/items/a", {"n": 2, "more": [1] * 300_000})
    results = t.served("POST", "/batch", batch, retry)[1]
    assert [results[i]["status"] for i in (0, 1, -1)] == [201, 200, 413]


def test_a_page_ends_after_16_mib(new_table):
    t = new_table(partitions=4)
    for i in range(40):
        t.served("PUT", f"/items/{i}", {"text": "x" * 1_000_000})
    examined = [page["examined"] for page in t.pages(where="@.none")]
    assert sum(examined) == 40
    assert max(examined) <= 17


def test_a_cursor_hides_its_item_and_fits_one_filter(new_table):
    t = new_table()
    for key in "confidential-1", "confidential-2":
        t.served("PUT", "/items/" + key, {})
    cursor = next(t.pages(where="@.a", max_examined=1))["next"]
    assert b"confidential" not in urlsafe_b64decode(cursor + "==")
    assert t.served("GET", "/items", where="@.b", cursor=cursor)[0] == 400
    assert t.served("GET", "/items", where="@.a", cursor=cursor)[1]["examined"] == 1


def test_decimals_sort_by_all_their_digits(new_table):
    t, rng = new_table(
        indexes=[{"name": "n", "path": "$.n", "type": "number"}]
    ), Random(1)
    texts = [
        f"{rng.choice('- ')}{rng.randrange(10 ** rng.randrange(1, 16))}."
        f"{rng.randrange(10 ** rng.randrange(1, 18)):03}{rng.choice(['', '', 'e-7', 'E+30'])}"
        for _ in range(2000)
    ]
    puts = [
        {"op": "put", "key": x.strip(), "value": f'{{"n":{x}}}'} for x in set(texts)
    ]
    t.served("POST", "/batch", puts)
    items = [item for page in t.pages("n", limit=1000) for item in page["items"]]
    keys = [item["key"] for item in items]
    assert list(map(Decimal, keys)) == sorted(map(Decimal, set(texts)))
    assert [float(item["indexes"]["n"][0]) for item in items] == list(map(float, keys))
