# SPDX-License-Identifier: MIT
"""A version that was read from one table never matches an item of another under its name."""
import pytest
from harness import until


@pytest.fixture(name="s")
def two_tables(cluster):
    (s,) = cluster(1).servers
    s.shift_clock(0)
    s.start()
    s.cluster.create("prices")
    s.cluster.create("next")
    return s


def restart(s):
    s.stop()
    s.start()


def version(s, table, key="tea"):
    return s.must("GET", f"/v1/tables/{table}/items/{key}?format=envelope")["version"]


def fill_alike(s, *tables):
    """A restart gives all tables the same epoch, once the clock is ahead of their epochs."""
    s.stop()
    s.shift_clock(60)
    s.start()
    for table in tables:
        s.must("PUT", f"/v1/tables/{table}/items/tea", table)
    assert len({version(s, table) for table in tables}) == 1
    return version(s, tables[0])


def put_if(s, table, known):
    def status():
        headers = {"If-Match": f'"{known}"'}
        got = s.ask("PUT", f"/v1/tables/{table}/items/tea", "late", headers)[0]
        return got if got < 500 else None

    return until("a response", status)


def rename(s, *words):
    status, said = s.ctl("tables", "rename", *words)
    assert status == 0, said


@pytest.mark.parametrize("way", ["swap", "rename", "delete"])
def test_successor_has_other_versions(s, way):
    stale = fill_alike(s, "prices", "next")
    if way == "rename":
        rename(s, "prices", "old")
    elif way == "delete":
        s.must("DELETE", "/v1/tables/prices")
    rename(s, "next", "prices", *(["--keep-as", "old"] if way == "swap" else []))
    assert put_if(s, "prices", stale) == 412
    assert way == "delete" or version(s, "old") == stale

    fresh = version(s, "prices")
    words = "--partitions", "2", "--confirm", "prices"
    assert s.ctl("tables", "change", "prices", *words)[0] == 0
    s.snapshot()
    restart(s)
    assert s.must("GET", "/v1/tables/prices/items")["items"][0]["version"] == fresh
    assert put_if(s, "prices", stale) == 412
    assert put_if(s, "prices", fresh) == 204


def test_table_that_returns_keeps_the_versions_that_it_had_under_the_name(s):
    for table in "prices", "next":
        s.must("PUT", f"/v1/tables/{table}/items/lock", 1)
    lock = version(s, "prices", "lock")
    rename(s, "next", "prices", "--keep-as", "old")
    stale = fill_alike(s, "prices", "old")
    rename(s, "old", "prices", "--keep-as", "next")
    assert put_if(s, "prices", stale) == 412
    assert version(s, "prices", "lock") == lock
