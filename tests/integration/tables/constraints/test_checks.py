# SPDX-License-Identifier: MIT
"""U12, U13, U18: no writer can store a value that fails the check of its table."""
import json

import pytest
from harness import until
from constrained import MAIL, Table, put, send, servers, started

c = servers(1, 3)
STOCK = '@.left >= 0 && @.name >= ""'
TEA = {"name": "Tea", "left": 10}


def test_every_writer_is_refused_and_learns_the_condition(c):
    t = Table(c, check=STOCK)
    assert t.put("tea", TEA)[0] == 201
    for problem in t.refusals("tea", TEA | {"left": -1}):
        assert (problem["code"], problem["outcome"]) == ("check_failed", "not_applied")
        assert problem["detail"].endswith("check: `@.left >= 0` is false")
    assert '`@.name >= ""`' in t.patch("tea", {"name": None})[1]["detail"]
    status, body = send(t.server, "PUT", t.path + "/items/raw", b"\xff")
    assert status == 409 and b"it is not JSON" in body
    t.fill({"op": "touch", "key": "tea", "ttl": "1h"}, {"op": "delete", "key": "tea"})


def test_counters_and_procedures_are_checked(c):
    t = Table(c, partitions=1, check="@ >= 0 && @ <= 100")
    adds = [{"op": "add", "key": "ann", "by": n} for n in (90, -91, 5)]
    assert [r["status"] for r in t.batch(*adds)] == [201, 409, 204]
    t.put("bob", 50)
    path = t.path + "/procedures/transfer/run"
    for _ in range(2):
        status, body = send(t.server, "POST", path, b"bob ann 6", Idempotency_Key="p")
        problem = json.loads(body)
        assert (status, problem["code"]) == (409, "check_failed")
        assert "`@ <= 100`" in problem["detail"]
        t.put("ann", 0)  # from now on, only the remembered response can be a refusal
    assert (t.get("ann"), t.get("bob")) == (0, 50)


def test_refusal_is_remembered(c):
    t = Table(c, check=STOCK)

    def write():
        return t.put("tea", {}, once="p"), t.commit(
            put("a", TEA), put("b", {}), once="c"
        )

    first = write()
    assert "check" not in t.change(check=None)
    for (_, then), (status, now) in zip(first, write()):
        assert (status, now["code"]) == (409, "check_failed")
        assert now["detail"] == then["detail"]
    assert t.put("tea", {})[0] == 201


def test_new_check_is_refused_over_a_stored_item(c):
    t = Table(c, check="@.n >= -5")
    t.fill(*(put(f"k{i}", {"n": i}) for i in range(900)), put("culprit", {"n": -1}))
    after = t.change(check="@.n >= 0", ttl="1h", add_indexes=[MAIL])
    assert (after["check"], after["ttl"], after["indexes"]) == ("@.n >= -5", "none", [])
    reason = "the item 'culprit' does not pass it: `@.n >= 0` is false"
    assert after["refused_indexes"][0] == {"name": "(check)", "reason": reason}
    until("the former check", lambda: t.put("other", {"n": -2})[0] < 300)
    assert t.put("other", {"n": -6})[0] == 409

    t.delete("culprit")
    t.delete("other")
    after = t.change(check="@.n >= 0")
    assert after["check"] == "@.n >= 0"
    assert [r["name"] for r in after["refused_indexes"]] == ["mail"]
    assert t.put("culprit", {"n": -1})[0] == 409


def test_both_checks_apply_until_the_new_one_has_passed(cluster):
    """While the only replica of a partition is down, the test cannot end."""
    three = started(cluster(3))
    t = Table(three, partitions=3, replication_factor=1, check="@.old > 0")
    t.fill(put("k", {"old": 1, "new": 1}))
    until("the item is counted", lambda: three.count(t.name) == 1)
    empty = [p for p in three.partitions(t.name) if not p["replica_status"][0]["items"]]
    absent = next(s for s in three.servers if s.name == empty[0]["leader"])
    absent.stop()
    t.server.must("PATCH", t.path, {"check": "@.new > 0"})
    until("the new check", lambda: t.put("k", {"old": 1})[0] == 409)
    assert t.put("k", {"new": 1})[0] == 409
    assert t.put("k", {"old": 2, "new": 2})[0] == 204
    absent.start()
    assert t.settled()["check"] == "@.new > 0"
    until("the end of the former check", lambda: t.put("k", {"new": 1})[0] == 204)


@pytest.mark.parametrize(
    "kind, passing",
    [
        ("integer", ["1", "-0", "2.0", "1e3", "120e-1"]),
        ("number", ["1", "-0", "2.0", "1e3", "120e-1", "1.5", "1e-9"]),
        ("string", ['"1"']),
        ("boolean", ["false"]),
        ("null", ["null"]),
        ("array", ["[]"]),
        ("object", ["{}"]),
    ],
)
def test_function_is_tells_the_type(c, kind, passing):
    t = Table(c, partitions=1, check=f"is(@.x, '{kind}') && !is(@.y, '{kind}')")
    values = '1 -0 2.0 1e3 120e-1 1.5 1e-9 "1" false null [] {}'.split()
    lines = [{"op": "put", "key": "k", "value": f'{{"x": {v}}}'} for v in values]
    results = t.batch(*lines, put("k", {}))
    assert [
        v for v, r in zip([*values, "missing"], results) if r["status"] < 300
    ] == passing


@pytest.mark.parametrize(
    "settings, words",
    [
        ({"check": "@.n = 1"}, "write =="),
        ({"check": "is(@.n, 'int')"}, "the types are"),
        ({"check": True}, "must be a text"),
        ({"check": "@." + "n" * 2047}, "at most 2048 bytes"),
        ({"keep_previous": "yes"}, "true or false"),
        ({"indexes": [MAIL | {"unique": True}]}, "'partition_key', 'table'"),
        ({"indexes": [MAIL], "durability": "interval"}, "needs 'durability': 'always'"),
        ({"name": "redis-0", "check": "@.n"}, "Redis database"),
        ({"name": "redis-0", "indexes": [MAIL]}, "Redis database"),
        ({"name": "redis-0", "keep_previous": True}, "Redis database"),
    ],
)
def test_bad_settings_are_refused(c, settings, words):
    c.wait_level()
    status, problem = c.any().ask("POST", "/v1/tables", {"name": "bad"} | settings)
    assert status == 400 and words in problem["detail"], problem


def test_rules_outlast_a_split_a_renaming_and_a_restart(cluster):
    one = started(cluster(1))
    rules = {"check": "@.mail", "keep_previous": True, "indexes": [MAIL]}
    t, s = Table(one, partitions=2, **rules), one.any()
    t.fill(put("ann", {"mail": "a"}))
    s.must("PATCH", t.path, {"partitions": 4})
    until("the split", lambda: s.must("GET", t.path)["partitions"] == 4)
    status, problem = s.ask("POST", t.path + "/rename", {"name": "redis-1"})
    assert status == 400 and "Redis database" in problem["detail"]
    s.must("POST", t.path + "/rename", {"name": "users"})
    s.stop()
    s.start()
    t = Table(one, "users")
    assert t.settled()["keep_previous"] is True
    assert t.put("bob", {})[1]["code"] == "check_failed"
    assert t.put("bob", {"mail": "a"})[1]["code"] == "duplicate"


def test_kvsctl_sets_shows_and_removes_a_check(c):
    t, s = Table(c), c.any()
    t.put("culprit", {"n": -1})
    status, said = s.ctl("tables", "change", t.name, "--check", "@.n >= 0")
    assert status == 1 and "the item 'culprit' does not pass it" in said, said
    assert s.ctl("tables", "change", t.name, "--check", "@.n < 0")[0] == 0
    assert "  @.n < 0\n" in s.ctl("tables", "show", t.name, "-o", "table")[1]
    assert s.ctl("tables", "change", t.name, "--check", "none")[0] == 0
    assert "check" not in t.settled()
