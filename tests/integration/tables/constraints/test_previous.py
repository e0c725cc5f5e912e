# SPDX-License-Identifier: MIT
"""U21: the change feed of a table with keep_previous has the values that were removed."""
import json
import signal
from pathlib import Path

from harness import until
from constrained import Table, put, send, servers, started

c = servers(1, 3)
JSON, LEAN = "application/json", "application/vnd.kvs.lean"
LARGE = 6 << 20


def cursor_of(t):
    return t.server.must("GET", t.path + "/changes")["next"]


def removals(t, cursor, server=None, query=""):
    found = {}
    while True:
        page = (server or t.server).must(
            "GET", f"{t.path}/changes?after={cursor}{query}"
        )
        if not page["changes"]:
            return found
        cursor = page["next"]
        found |= {
            x["key"]: x for x in page["changes"] if x["kind"] in ("delete", "expire")
        }


def awaited(count, *where, **how):
    return until(
        "the removals", lambda: len(x := removals(*where, **how)) >= count and x
    )


def delete(key, **more):
    return {"op": "delete", "key": key} | more


def test_deletes_expiries_and_transactions_have_the_value(c):
    """With one replica, the other servers relay the changes."""
    t, plain = Table(c, keep_previous=True, replication_factor=1), Table(c)
    cursor, plain_cursor = cursor_of(t), cursor_of(plain)
    keys = ["deleted", "batched", "home", "away"]
    t.fill(*(put(key, key) for key in keys), put("expired", "expired", ttl="1ms"))
    assert send(t.server, "PUT", t.path + "/items/raw", b"\xff\x00")[0] == 201
    plain.put("k", 1)
    t.delete("deleted")
    t.fill(delete("batched"), delete("raw"))
    assert (
        t.commit(delete("home"), delete("k", table=plain.name), delete("away"))[0]
        == 200
    )

    for server in c.servers:
        found = awaited(6, t, cursor, server)
        assert found.pop("raw")["previous"]["value_base64"] == "/wA="
        assert found["expired"]["kind"] == "expire"
        for key, change in found.items():
            assert change["previous"] == {"value": f'"{key}"', "content_type": JSON}
            assert not change.keys() & {"value", "content_type", "previous_lost"}
    short = removals(t, cursor, query="&values=false")["home"]["previous"]
    assert short == {"value_bytes": 6, "content_type": JSON}
    assert not awaited(1, plain, plain_cursor)["k"].keys() & {
        "previous",
        "previous_lost",
    }


def test_lean_page_has_only_the_values_of_puts_behind_it(c):
    t = Table(c, partitions=1, replication_factor=1, keep_previous=True)
    cursor = cursor_of(t)
    t.fill(put("a", 11), delete("a"), put("b", 22))
    for server in c.servers:
        body = send(server, "GET", f"{t.path}/changes?after={cursor}", Accept=LEAN)[1]
        line, _, values = body.partition(b"\n")
        assert values == b"1122"
        assert json.loads(line)["changes"][1]["previous"]["value"] == "11"


def test_evictions_have_the_value(c):
    t = Table(c, partitions=1, keep_previous=True, max_items=5, when_full="evict")
    cursor = cursor_of(t)
    for i in range(8):
        t.put(f"k{i}", i)
    for key, change in awaited(3, t, cursor).items():
        assert (change["kind"], "k" + change["previous"]["value"]) == ("expire", key)


def test_only_an_oversized_transaction_loses_values(cluster):
    one = started(cluster(1, "plugins.persistence.wal.segment_size=64MiB"))
    t = Table(one, partitions=1, keep_previous=True, max_value_bytes=LARGE)
    keys = [f"k{i}" for i in range(7)]
    touches = [{"op": "touch", "key": key, "ttl": "1ms"} for key in keys]
    deletes = [delete(key) for key in keys]
    for remove, lost_count in (
        (lambda: t.fill(*touches), 0),
        (lambda: t.fill(*deletes), 0),
        (lambda: t.commit(*deletes), 2),
    ):
        for key in keys:
            assert (
                send(t.server, "PUT", f"{t.path}/items/{key}", b"x" * LARGE)[0] == 201
            )
        cursor = cursor_of(t)
        remove()
        found = awaited(7, t, cursor, query="&values=false").values()
        sizes = [
            x["previous"]["value_bytes"] for x in found if "previous_lost" not in x
        ]
        assert sizes == [LARGE] * (7 - lost_count)


def test_delete_goes_without_its_value_after_the_disk_was_full(cluster, tmp_path):
    one, faults = cluster(1), Path(tmp_path / "shim")
    faults.write_text("--000000+00000000000")
    s = one.servers[0]
    s.shim(KVS_SHIM=str(faults))
    s.start()
    t = Table(one, partitions=1, keep_previous=True)
    t.fill(put("early", 1), put("late", 2))
    cursor = cursor_of(t)
    t.delete("early")
    with faults.open("r+b", buffering=0) as f:
        f.write(b"-e")
        until(
            "a full disk", lambda: send(s, "PUT", t.path + "/items/k", b"1")[0] == 507
        )
        f.seek(0)
        f.write(b"--")
    t.delete("late")
    s.stop(signal.SIGKILL)
    s.start()
    found = awaited(2, t, cursor)
    assert found["early"]["previous"]["value"] == "1"
    assert found["late"]["previous_lost"] is True and "previous" not in found["late"]
