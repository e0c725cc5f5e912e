# SPDX-License-Identifier: MIT
"""U19: a restore and an unclean election never hide a duplicate."""
import json
import signal

import pytest
from harness import until
from constrained import MAIL, Table, put, send, started

RULES = {"check": "@.mail", "keep_previous": True, "indexes": [MAIL]}
ITEMS = {"ann": "a", "bob": "a", "cy": "c", "dee": "c", "eve": "e"}


def with_duplicates(c):
    """Restores such items by hand, as if two values had moved during a backup."""
    s, saved = c.any(), Table(c, **RULES).settled()
    copy = s.must("POST", "/v1/tables/users/restores", {"table": saved})["id"]
    for key, address in ITEMS.items():
        s.must("PUT", f"/v1/tables/users/items/{key}?restore={copy}", {"mail": address})
    s.must("POST", f"/v1/tables/users/restores/{copy}", {})
    return Table(c, "users")


def assert_names_both_pairs(t):
    described = t.settled()
    assert (described["check"], described["keep_previous"]) == ("@.mail", True)
    assert described["indexes"][0]["unique"] == "table"
    named = [
        sorted(pair["reason"].split("'")[1::2]) for pair in described["duplicates"]
    ]
    assert named == [["ann", "bob"], ["cy", "dee"]]
    assert {key: t.get(key)["mail"] for key in ITEMS} == ITEMS


@pytest.mark.parametrize("count", [1, 3])
def test_restored_duplicates_stay_and_are_named_until_they_are_mended(cluster, count):
    c = started(cluster(count))
    t, s = with_duplicates(c), c.any()
    assert_names_both_pairs(t)
    assert "duplicate_values" in json.dumps(s.must("GET", "/v1/cluster")["suggestions"])
    assert t.put("new", {"mail": "a"})[0] == 409
    assert t.patch("bob", {"name": "Bob"})[0] == 204
    assert "'dee'" in s.ctl("tables", "show", "users", "-o", "table")[1]

    t.delete("bob")
    status, said = s.ctl("tables", "change", "users", "--scan-indexes")
    assert status == 1 and "'dee'" in said and "'ann'" not in said, said
    t.delete("dee")
    assert s.ctl("tables", "change", "users", "--scan-indexes")[0] == 0
    assert "duplicates" not in t.settled()


def test_every_kind_of_restore_fails_over_duplicates(cluster, tmp_path):
    archive, folder = str(tmp_path / "archive"), str(tmp_path / "folder")
    c = started(cluster(1, "plugins.service.backup.to=" + archive))
    t, s = with_duplicates(c), c.any()
    t.settled()
    saved = send(s, "POST", t.path + "/backup")[1]
    status, body = send(s, "POST", "/v1/restore?table=sent", saved)
    problem = json.loads(body)
    assert (status, problem["code"], problem["outcome"]) == (
        409,
        "duplicate",
        "applied",
    )
    assert_names_both_pairs(Table(c, "sent"))

    assert s.ctl("backup", folder, "users")[0] == 0
    until(
        "the archive", lambda: s.ctl("restore", archive, "users=x", "--dry-run")[0] == 0
    )
    for name, where in ("saved", folder), ("archived", archive):
        status, said = s.ctl("restore", where, "users=" + name)
        assert status == 1 and "'bob'" in said and "'dee'" in said, said
        assert_names_both_pairs(Table(c, name))

    t.delete("bob")
    t.delete("dee")
    saved = send(s, "POST", t.path + "/backup")[1]
    assert send(s, "POST", "/v1/restore?table=mended", saved)[0] == 201


def test_empty_table_with_another_check_is_not_filled(cluster):
    c = started(cluster(1))
    saved, strict = Table(c).settled(), Table(c, check="@.n > 0")
    status, problem = c.any().ask("POST", strict.path + "/restores", {"table": saved})
    assert status == 409 and "has a check" in problem["detail"], problem


def test_unclean_election_that_revives_items_is_followed_by_a_scan(cluster):
    c = started(cluster(3))
    t = Table(c, partitions=2, replication_factor=2, min_in_sync_replicas=1, **RULES)
    t.fill(*(put(f"old{i}", {"mail": f"m{i}"}) for i in range(80)))
    until("all replicas have the items", lambda: c.count(t.name) == 80)
    names = c.partitions(t.name)[0]["replicas"]
    behind, ahead = (s for s in c.servers if s.name in names)
    behind.stop()
    t.fill(*({"op": "delete", "key": f"old{i}"} for i in range(80)))
    t.fill(*(put(f"new{i}", {"mail": f"m{i}"}) for i in range(80)))
    ahead.stop(signal.SIGKILL)
    behind.start()
    consent = {"accept_data_loss": True}
    behind.must("POST", t.path + "/partitions/0/elect-unclean", consent)
    pairs = until("duplicates", lambda: t.settled().get("duplicates"))
    for pair in pairs:
        new, old = sorted(pair["reason"].split("'")[1::2])
        assert t.get(new) == t.get(old) and t.get(old) is not None
