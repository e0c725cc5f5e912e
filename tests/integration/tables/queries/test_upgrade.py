# SPDX-License-Identifier: MIT
"""Beside a server of 0.9.0, lists work, and no new form is taken for an old one."""
from desk import INDEXES, MERGE, Table
from harness import SmallCluster, release, until

KEYS = [f"k{i:02}" for i in range(60)]
NEW_FORMS = [
    ("GET", "/items", None, {"where": "@.n == 1"}),
    ("GET", "/items", None, {"order": "desc"}),
    ("GET", "/items", None, {"count": True}),
    ("GET", "/items/{}", None, {"select": "$.n"}),
    ("PUT", "/items/{}", {"n": 2}, {"where": "@.n == 7"}),
    ("DELETE", "/items/{}", None, {"where": "@.n == 7"}),
    ("PATCH", "", {"add_indexes": INDEXES}, {}),
]


def check_refusals(table):
    for key in KEYS[:9]:  # some are forwarded
        for method, path, body, query in NEW_FORMS:
            status = table.served(method, path.format(key), body, **query)[0]
            assert status in (400, 409), (method, path, query)
        merge = {"Content-Type": MERGE}
        assert table.served("PATCH", "/items/" + key, {}, merge)[0] in (405, 409)
    deletes = [{"op": "delete", "key": key, "where": "@.n == 7"} for key in KEYS]
    status, results, _ = table.served("POST", "/batch", deletes)
    assert status == 409 or {result["status"] for result in results} <= {400, 409}


def test_rolling_upgrade(source, build):
    with SmallCluster(3, version=release("1d9dcfeb")) as c:
        c.create("desk", partitions=6, indexes=[{"name": "k", "path": "/k"}])
        for key in KEYS:
            Table(c.any()).served("PUT", "/items/" + key, {"n": 1, "k": key})
        for server in c.servers:
            for table in map(Table, c.servers):
                check_refusals(table)
                for index in None, "k":
                    pages = table.pages(index, limit=7)
                    assert [i["key"] for page in pages for i in page["items"]] == KEYS
            server.stop()
            c.source, server.build = str(source), str(build)
            server.start()
            until(
                "health",
                lambda: server.must("GET", "/v1/cluster")["status"] == "healthy",
            )
        for table in map(Table, c.servers):
            until("the level", lambda: table.ask("GET", "/items", count=True)[0] == 200)
            (page,) = table.pages(where="@.n == 1", count=True)
            assert page["count"] == len(KEYS)
