# SPDX-License-Identifier: MIT
"""A change of a table whose new index is refused changes nothing, also across a restore."""
import pytest
from harness import SmallCluster, until

CITY = {"name": "city", "type": "string", "path": "/city"}
TAG = {"name": "tag", "type": "string"}
ZIP = {"name": "zip", "type": "string", "path": "/zip"}
NUMBER = {"name": "n", "type": "number", "path": "/n"}


@pytest.fixture(name="s", scope="module")
def one_server(source, build):
    with SmallCluster(1, version=(source, build)) as c:
        yield c.servers[0]


def fill(s, table, *indexes):
    s.cluster.create(table, partitions=2, indexes=indexes)
    line = {"op": "put", "key": "odd", "json": {"city": "Oslo", "zip": 7, "n": 1}}
    line |= {"indexes": {"tag": "red"}} if TAG in indexes else {}
    assert s.must("POST", f"/v1/tables/{table}/batch", [line])[0]["status"] == 201


def checked(s, table):
    def described():
        found = s.must("GET", f"/v1/tables/{table}")
        return None if "unchecked_from" in found else found

    return until("the end of the checks", described)


def names(described, member="indexes"):
    return sorted(index["name"] for index in described.get(member, []))


def keys(s, table, index):
    page = s.must("GET", f"/v1/tables/{table}/indexes/{index}/items")
    return [item["key"] for item in page["items"]]


@pytest.mark.parametrize(
    "table, change",
    [
        ("dropped", {"drop_indexes": ["city", "tag"], "add_indexes": [NUMBER, ZIP]}),
        ("listed", {"indexes": [ZIP], "ttl": "1h", "when_full": "evict"}),
        ("retyped", {"indexes": [CITY | {"type": "number"}, TAG]}),
    ],
)
def test_refused_change_is_undone(s, table, change):
    fill(s, table, CITY, TAG)
    before = checked(s, table)
    s.must("PATCH", f"/v1/tables/{table}", change)
    after = checked(s, table)
    assert after.pop("refused_indexes")
    assert after == before
    assert keys(s, table, "city") == keys(s, table, "tag") == ["odd"]


def test_accepted_change_stays(s):
    fill(s, "accepted", CITY)
    s.must("PATCH", "/v1/tables/accepted", {"indexes": [NUMBER], "ttl": "1h"})
    s.must("PATCH", "/v1/tables/accepted", {"add_indexes": [ZIP]})
    after = checked(s, "accepted")
    assert names(after) == ["n"] and after["ttl"] == "1h"
    assert "unchecked_changes" not in after


def test_kvsctl_names_the_cause(s):
    fill(s, "told", CITY)
    words = "--add-index", "n:number:/n", "--add-index", "zip:string:/zip"
    status, said = s.ctl("tables", "change", "told", "--drop-index", "city", *words)
    assert status == 1 and "'odd'" in said, said
    assert names(s.must("GET", "/v1/tables/told")) == ["city"]


@pytest.mark.parametrize("new, kept", [(ZIP, "city"), (NUMBER, "n")])
def test_restore_continues_the_check(cluster, new, kept):
    """While the leader of a partition is down, the check cannot end."""
    c = cluster(3)
    for server in c.servers:
        server.start()
    s = c.servers[0]
    c.create("t", partitions=3, replication_factor=1, indexes=[CITY])
    leaders = [p["leader"] for p in c.partitions("t")]
    owner = next(other for other in c.servers[1:] if other.name in leaders)
    owner.stop()
    s.must("PATCH", "/v1/tables/t", {"indexes": [new]}, also=[409])
    saved = until(
        "the change",
        lambda: (t := s.must("GET", "/v1/tables/t")).get("unchecked_from") and t,
    )
    owner.start()

    copy = s.must("POST", "/v1/tables/u/restores", {"table": saved})["id"]
    item = {"city": "Oslo", "zip": 7, "n": 1}
    s.must("PUT", f"/v1/tables/u/items/odd?restore={copy}", item)
    s.must("POST", f"/v1/tables/u/restores/{copy}", {})
    after = checked(s, "u")
    assert names(after) == [kept] and keys(s, "u", kept) == ["odd"]
    assert names(after, "refused_indexes") == (["zip"] if new == ZIP else [])


def test_backup_right_after_the_change_restores_no_unfit_index(s):
    """Usually the backup is quicker than the check."""
    fill(s, "saved", CITY)
    folder = s.cluster.folder + "/backup"
    s.must("PATCH", "/v1/tables/saved", {"indexes": [ZIP]})
    assert s.ctl("backup", folder, "saved")[0] == 0
    s.must("DELETE", "/v1/tables/saved")
    status, said = s.ctl("restore", folder, "saved")
    assert status == 0, said
    assert names(checked(s, "saved")) == ["city"]
