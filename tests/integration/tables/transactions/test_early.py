# SPDX-License-Identifier: MIT
"""Every reader has a transaction that was answered before it was applied (T5)."""
import json
from urllib.request import urlopen

import pytest
from harness import SmallCluster

ROUNDS = 8
OS = "plugins.persistence.wal.sync=os"


@pytest.fixture(scope="module", params=[1, 3], ids="{}-servers".format)
def c(request, source, build):
    with SmallCluster(request.param, OS, version=(source, build)) as c:
        c.wait_level()
        c.create("home")
        c.create("other")
        c.create("wide", partitions=4)
        yield c


def commit(c, mark):
    """As a client's function does. Returns once it is acknowledged."""
    puts = [
        {"op": "put", "table": t, "key": "k", "value": json.dumps(mark)}
        for t in ("home", "other", "wide")
    ]
    headers = {"Idempotency-Key": mark, "KVS-Versions": "optional"}
    assert c.any().ask("POST", "/v1/transactions", puts, headers)[0] == 200


def feed(c, path, end):
    """The changes up to the end of the initial copy."""
    changes, after = [], "start"
    for _ in range(50):
        page = c.any().must("GET", f"/v1/tables/other/{path}?after={after}")
        for change in page["changes"]:
            if "copied" in change.values():
                return changes
            changes.append(change)
        if page.get(end):
            return changes
        after = page["next"]
    raise AssertionError(page)


def backup(c, table):
    url = f"http://127.0.0.1:{c.any().port}/v1/tables/{table}/backup"
    with urlopen(url, b"") as response:
        return response.read().decode()


READERS = {
    "backup": lambda c: backup(c, "other"),
    "backup_wide": lambda c: backup(c, "wide"),
    "list": lambda c: c.any().must("GET", "/v1/tables/other/items"),
    "feed_copy": lambda c: feed(c, "changes", "copied"),
    "live": lambda c: feed(c, "live", "ready"),
    "export": lambda c: c.any().ctl("export", "other"),
    "export_wide": lambda c: c.any().ctl("export", "wide"),
    "live_limit": lambda c: c.any().must("GET", "/v1/tables/other/live?limit=5"),
}


@pytest.mark.parametrize("reader", READERS)
def test_a_reader_has_an_acknowledged_transaction(c, reader):
    missed = 0
    for n in range(ROUNDS):
        commit(c, mark := f"{reader}-{n}.")
        missed += mark not in json.dumps(READERS[reader](c))
    assert missed == 0


def test_a_new_consumer_begins_after_an_acknowledged_transaction(c):
    replayed = 0
    for n in range(ROUNDS):
        commit(c, mark := f"new-{n}.")
        after = c.any().must("GET", "/v1/tables/other/changes")["next"]
        c.any().must("GET", "/v1/tables/other/items/k")
        page = c.any().must("GET", f"/v1/tables/other/changes?after={after}&wait=40ms")
        replayed += mark in json.dumps(page)
    assert replayed == 0
