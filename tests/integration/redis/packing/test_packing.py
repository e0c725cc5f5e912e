# SPDX-License-Identifier: MIT
"""Tables get leaves by their setting, and earlier collections are converted."""
import pytest
from harness import shortly
from databases import SHAPES, load


def test_only_new_databases_get_leaves(server, db):
    assert db.http("GET")["packing"] == "leaves"
    assert "packing" not in db.http("PATCH", "", {"packing": "blocks"})
    assert db.http("PATCH", "", {"packing": None})["packing"] == "leaves"
    other = server.api("POST", "/v1/tables", {"name": "other", "partitions": 1})
    assert "packing" not in other


def test_a_backup_without_packing_gets_no_leaves(server, tmp_path):
    db = server.database(packing="blocks")
    server.kvsctl("backup", tmp_path / "saved", db.name)
    server.kvsctl("restore", tmp_path / "saved", f"{db.name}=redis-1000")
    assert "packing" not in server.api("GET", "/v1/tables/redis-1000")
    # As earlier releases of kvsctl restore a table.
    assert "packing" not in server.database(first_epoch=2).http("GET")


def test_the_status_guides_the_conversion(small_server):
    def advises(*commands):
        found = small_server.api("GET", "/v1/cluster")["suggestions"]
        found = [s for s in found if s["code"] == "loose_members"]
        assert all("about 1 MiB" in s["text"] for s in found)
        ours = [s["command"] for s in found]
        return ours == list(commands)

    db = small_server.database(packing="blocks", partitions=8, slots="on")
    load(db, map(SHAPES["set"], range(30000)))
    change = "kvsctl tables change redis-0 --packing leaves"
    shortly("it suggests leaves", lambda: advises(change))
    assert change in small_server.kvsctl("redis", "pack", db.name, status=1).stderr
    small_server.kvsctl(*change.split()[1:])
    shortly("it suggests packing", lambda: advises("kvsctl redis pack redis-0"))
    assert db.pack() == {"packed": 30000, "skipped_keys": 0}
    shortly("it suggests nothing", advises)


def test_clients_do_not_notice_the_conversion(server):
    db = server.database(packing="blocks")
    for shape in ("hash", "set", "feeds"):
        load(db, map(SHAPES[shape], range(3000)))
    load(db, [["SUNIONSTORE", "blocks", "seen"], ["SADD", "blocks", "x" * 600]])
    load(db, [["EXPIRE", "seen", 9000]])
    reads = [["DUMP", key] for key in db("KEYS", "*")] + [["PEXPIRETIME", "seen"]]
    reads += [["HSCAN", "mail", 2**34], ["ZSCAN", "feed:1", 2**34]]
    before, usage = db.pipeline(reads), db.usage()
    assert db.pack()["packed"] == 12000
    assert db.pipeline(reads) == before
    assert db.usage() < usage / 2
    assert db.pack()["packed"] == 0
    db.check()


@pytest.mark.parametrize("size", [100, 130])
def test_blocks_stay_where_they_are_denser(server, size):
    db = server.database(packing="blocks")
    db("SADD", "s", *(str(i).ljust(size) for i in range(640)))
    db("SUNIONSTORE", "s", "s")
    usage = db.usage()
    assert (db.pack()["packed"], db.usage()) == (0, usage)
    db("SUNIONSTORE", "s", "s")
    assert size < 127 or db.usage() == usage


def test_writes_convert_their_neighbours(server):
    db = server.database(packing="blocks")
    load(db, map(SHAPES["buckets"], range(2000)))
    usage = db.usage()
    db.http("PATCH", "", {"packing": "leaves"})

    def has_shrunk():
        load(db, map(SHAPES["buckets"], range(0, 2000, 4)))
        return db.usage() < usage / 3

    shortly("the hashes have leaves", has_shrunk)
    db.check()
