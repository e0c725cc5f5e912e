# SPDX-License-Identifier: MIT
"""The bytes of leaves are a released format."""
import struct

import pytest
from harness import shortly

PARTS = b"\xffm"
NAMED, COMPACT = 1, 2


def twice(numbers):
    return [word for n in numbers for word in (n, n)]


def kind_of(db, key):
    return db.items(key)[key][-1]


@pytest.mark.parametrize(
    ("text", "token"),
    [
        (b"", b"\0"),
        (b"0", b"\x90"),
        (b"111", b"\xff"),
        (b"112", b"\x81\x70"),
        (b"256", b"\x82\0\1"),
        (b"007", b"\x03007"),
        (b"-1", b"\2-1"),
        (b"9" * 19, b"\x88" + struct.pack("<Q", 10**19 - 1)),
        (b"1" * 20, b"\x14" + b"1" * 20),
        (b"x" * 125, b"\x7d" + b"x" * 125),
    ],
)
def test_a_named_leaf(db, text, token):
    db.pipeline([["HSET", "h", "f", "x" * 2000], ["HSET", "h", "f", text]])
    items = db.items()
    name = items[b"h"][3:11]
    assert items == {
        b"h": b"\1\2\1" + name + b"\1\1\0\0" + b"\0\0\0\0" + b"\1",
        b"\xffc" + name: b"h",
        PARTS + name + b"n": b"\1f" + token,
    }
    assert db("HGET", "h", "f") == text


def test_a_compact_set(db):
    db("ZADD", "z", -0.5, "a", *twice(range(100)))
    db("ZREMRANGEBYRANK", "z", 3, -1)
    items = db.items()
    name, score = items[b"z"][3:11], struct.pack("<d", -0.5)
    assert items == {
        b"z": b"\1\2\3" + name + b"\0\3\1\3" + b"\0\0\0\0" + b"\2",
        b"\xffc" + name: b"z",
        PARTS + name + b"o": b"\1a\x08" + score + b"\x90\x90\x91\x91",
    }


def test_large_members_keep_the_former_format(db):
    db("SADD", "s", *(f"{i:0127}" for i in range(20)))
    assert db.items()[b"s"][:3] == b"\1\1\x14"
    assert len(db.items(PARTS)) == 20


def test_a_sorted_set_changes_its_form(db):
    def is_compact_again():
        db.pipeline([["ZINCRBY", "z", 1, "x" * 64], ["ZCARD", "z"]] * 500)
        return kind_of(db, b"z") == COMPACT

    db.pipeline([["ZADD", "z", *twice(range(128))], ["ZADD", "z", 0.5, 7]])
    assert kind_of(db, b"z") == COMPACT
    db("ZADD", "z", 1, "one more")
    assert kind_of(db, b"z") == NAMED
    db("ZPOPMIN", "z", 29)
    shortly("it is compact", is_compact_again)
    db.check()
    db("ZADD", "z", 1, "x" * 65)
    assert kind_of(db, b"z") == NAMED
    db.check()


def test_a_leaf_under_an_older_head_is_no_member(server):
    db = server.database(packing="blocks")
    db("SADD", "s", *range(300))
    db.put_part(min(db.items(PARTS))[:12], b"\x90")
    assert "damaged" in db("SMEMBERS", "s")


@pytest.mark.parametrize("left, head", [(2, b"\1\0\2"), (130, b"\1\2\x82\1")])
def test_fields_expire(db, left, head):
    """A few that are left move into the head."""
    db("HSET", "h", *twice(range(300)))
    db("HPEXPIRE", "h", 1, "FIELDS", 300 - left, *range(left, 300))
    shortly("the others are left", lambda: db.items()[b"h"].startswith(head))
    assert sorted(map(int, db("HKEYS", "h"))) == list(range(left))
    db.check()


@pytest.mark.parametrize("bad", [b"", b"\x80", b"\x89" * 10, b"\5abc", b"\x90" * 1025])
def test_a_malformed_leaf_is_an_error(db, bad):
    db("SADD", "s", *range(300))
    db.put_part(min(db.items(PARTS)), bad)
    before = db.items()
    assert "damaged" in db("SMEMBERS", "s")
    assert "damaged" in db("SADD", "s", *range(600))
    assert db.items() == before


def test_swapped_leaves_are_found_and_repaired(db, tmp_path):
    db("SADD", "s", *range(300))
    members = db("SMEMBERS", "s")
    (a, first), (b, second), *_ = db.items(PARTS).items()
    db.put_part(a, second)
    db.put_part(b, first)
    db.check(status=8)
    db.check("--repair", tmp_path / "saved", "--confirm", db.name)
    db.check()
    assert db("SMEMBERS", "s") == members
