# SPDX-License-Identifier: MIT
"""Every item fits every index, and a retry is never applied twice."""
import pytest
from harness import SmallCluster, until

ZIP = "zip:string:$.zip"


def fill(s, table, count=60):
    lines = [
        {"op": "put", "key": f"k{n}", "json": {"zip": str(n)}} for n in range(count)
    ]
    s.must("POST", f"/v1/tables/{table}/batch", lines)


def await_checks(s, table):
    until(
        "the end of the checks",
        lambda: "unchecked_from" not in s.must("GET", f"/v1/tables/{table}"),
    )


@pytest.fixture(name="c", scope="module")
def three_servers(source, build):
    with SmallCluster(3, version=(source, build)) as c:
        c.wait_level()
        yield c


@pytest.mark.parametrize("keys", ["btree", "hash"])
def test_index_stays_only_if_all_items_fit(c, keys):
    s, table = c.servers[0], f"t-{keys}"
    c.create(table, partitions=4, index=keys)
    fill(s, table)
    s.must("PUT", f"/v1/tables/{table}/items/odd%0A%FF", {"zip": 7})
    status, said = s.ctl(
        "tables", "change", table, "--add-index", ZIP, "--add-index", "n:number:/n"
    )
    assert status != 0 and r"odd\x0a\xff" in " ".join(said.split()), said
    await_checks(s, table)
    described = s.must("GET", f"/v1/tables/{table}")
    assert described["indexes"] == []
    assert [index["name"] for index in described["refused_indexes"]] == ["zip", "n"]
    assert s.ask("GET", f"/v1/tables/{table}/indexes/zip/items")[0] == 409

    s.must("PUT", f"/v1/tables/{table}/items/odd%0A%FF", {"zip": "7"})
    both = "--add-index", ZIP, "--add-index", "n:number:/n"
    assert s.ctl("tables", "change", table, *both)[0] == 0
    await_checks(s, table)
    assert "refused_indexes" not in s.must("GET", f"/v1/tables/{table}")
    assert (
        s.must("GET", f"/v1/tables/{table}/indexes/zip/items?count=true")["count"] == 61
    )
    assert s.ask("PUT", f"/v1/tables/{table}/items/late", {"zip": 8})[0] == 400


def test_only_json_has_to_fit(c):
    s = c.servers[2]
    c.create("text")
    line = {
        "op": "put",
        "key": "nan",
        "value": '{"n": NaN}',
        "content_type": "text/plain",
    }
    s.must("POST", "/v1/tables/text/batch", [line])
    assert s.ctl("tables", "change", "text", "--add-index", "n:number:/n")[0] == 0
    assert s.must("POST", "/v1/tables/text/batch", [line])[0]["status"] == 204


def test_unfit_item_is_named_whatever_its_key(c):
    s = c.servers[0]
    c.create("keys")
    s.must("PUT", "/v1/tables/keys/items/%09a" + "%C3%A9" * 49, {"zip": 7})
    status, said = s.ctl("tables", "change", "keys", "--add-index", ZIP)
    assert status == 1 and r"\x09a\xc3\xa9" in said, said


def test_planned_index_lists_what_would_not_fit(c):
    s = c.servers[1]
    c.create("planned")
    fill(s, "planned")
    s.must("PUT", "/v1/tables/planned/items/odd", {"zip": ["1"]})
    query = "items", "query", "planned"
    assert s.ctl(*query, ZIP, "--left-out", "-o", "name") == (0, "odd\n")
    assert s.ctl(*query, "zip:text:/zip", "--left-out")[0] == 2


def test_index_that_is_added_during_an_outage_is_checked_afterwards(source, build):
    with SmallCluster(3, version=(source, build)) as c:
        c.wait_level()
        c.create("t", replication_factor=1)
        owner = c.leader("t")
        other = next(s for s in c.servers if s is not owner)
        owner.must("PUT", "/v1/tables/t/items/odd", {"zip": 7})
        owner.stop()
        index = {"name": "zip", "path": "/zip"}
        other.must("PATCH", "/v1/tables/t", {"add_indexes": [index]}, also=[409])
        owner.start()
        until(
            "the refusal",
            lambda: other.must("GET", "/v1/tables/t").get("refused_indexes"),
        )
        for s in c.servers:
            s.stop()
        for s in c.servers:
            s.start()
        assert (
            "'odd'" in owner.must("GET", "/v1/tables/t")["refused_indexes"][0]["reason"]
        )


def test_dropped_response_is_not_applied_again_after_a_split_or_restart(cluster):
    def add(key):
        lines = [{"op": "add", "key": "balance", "by": 10}]
        status, results = s.ask(
            "POST", "/v1/tables/t/batch", lines, {"Idempotency-Key": key}
        )
        return results[0] if status == 200 and results[0]["status"] < 500 else None

    def is_refused():
        for key in "payment-1", "1~0123456789":
            result = until("a result", lambda: add(key))
            assert result["status"] == 410 and result["problem"]["outcome"] == "unknown"
        assert s.must("GET", "/v1/tables/t/items/balance") == 20

    few = "plugins.service.storage.idempotency.keys_max=100"
    (s,) = cluster(1).servers
    s.start(few)
    s.cluster.wait_level()
    s.cluster.create("t", partitions=1)
    assert until("a result", lambda: add("payment-1"))["value"] == "10"
    assert add("1~0123456789")["value"] == "20"
    for n in range(300):
        s.ask("PUT", "/v1/tables/t/items/other", n, {"Idempotency-Key": f"other-{n}"})
    until("the drop", lambda: add("1~0123456789")["status"] == 410)
    is_refused()
    assert s.ctl("tables", "change", "t", "--partitions", "2", "--confirm", "t")[0] == 0
    is_refused()
    s.snapshot()
    s.stop()
    s.start(few)
    is_refused()
