# SPDX-License-Identifier: MIT
"""The replies of both dialects, and the limits."""
import json
import shlex
from pathlib import Path

import pytest
import resp

TEXT = Path(__file__).with_name("replies.txt").read_text(encoding="utf-8")
PARAGRAPHS = [part.splitlines() for part in TEXT.split("\n\n")[1:]]
MIB = 1 << 20


def shown(reply):
    if isinstance(reply, list):
        return "(%s)" % " ".join(map(shown, reply))
    if isinstance(reply, str):
        return "-" + reply.split()[0] if isinstance(reply, resp.Error) else "+" + reply
    if isinstance(reply, bytes):
        return reply.decode()
    return "nil" if reply is None else f":{reply}"


@pytest.mark.parametrize("place", ["server", "like_valkey"])
@pytest.mark.parametrize("lines", PARAGRAPHS, ids=lambda lines: lines[0][2:])
def test_replies(request, place, lines):
    db = request.getfixturevalue(place).database()
    for line in lines[1:]:
        command, replies = line.split(" -> ")
        wanted = replies.split(" valkey: ")[0 if place == "server" else -1]
        words = shlex.split("JSON." + command)
        before, reply, after = db.pipeline([["GET", "k"], words, ["GET", "k"]])
        assert shown(reply) == wanted, line
        assert before == after or not isinstance(reply, resp.Error), line


def test_shapes_of_resp3(db, like_valkey):
    def replies(client):
        client.pipeline([["HELLO", 3], ["JSON.SET", "k", "$", "[1,0.5,null]"]])
        lines = "TYPE k $", "TYPE none", "NUMINCRBY k $.* 1", "RESP k [1]"
        return shown(client.pipeline([f"JSON.{line}".split() for line in lines]))

    assert replies(db) == "(((+array)) (nil) (:2 :1.5 nil) :1.5)"
    assert replies(like_valkey.database()) == "((+array) nil [2,1.5,null] 1.5)"


def test_errors_name_their_place(db):
    assert "JSON at byte 4: ',' or ']' is missing" in db("JSON.SET", "k", "$", "[1 2]")
    assert "path at byte 6: expected ']'" in db("JSON.GET", "k", "$.a[1")
    assert "not UTF-8" in db("JSON.SET", "k", "$", b'"\xff"')
    assert "not UTF-8" in db("JSON.SET", "k", b"$.\xff", 1)
    assert len(db("JSON.DEBUG", "HELP")) == 4


def test_a_large_object_has_each_name_once(db):
    members = [f'"member {n % 3000}":{n}' for n in range(3001)]
    text = "{%s}" % ",".join(members)
    db("JSON.SET", "k", "$", text)
    pairs = json.loads(db("GET", "k"), object_pairs_hook=list)
    assert pairs == list(json.loads(text).items())


def test_limits_of_depth_and_paths(db):
    deepest, innermost = b"[" * 128 + b"]" * 128, "$" + "[0]" * 127
    assert db("JSON.SET", "k", "$", deepest) == "OK"
    for name, *rest in (
        ("SET", "$", b"[%s]" % deepest),
        ("SET", "$", "[" * MIB),
        ("SET", innermost, "[[]]"),
        ("MERGE", innermost, '{"a":{}}'),
        ("ARRAPPEND", innermost, "[]"),
        ("DEL", "$" + ".a" * 257),
        ("DEL", "$." + "a" * (128 << 10)),
        ("DEL", "$[?" + "(" * 9999),
        ("DEL", "$" + "[?@" * 9999),
    ):
        assert shown(db("JSON." + name, "k", *rest)) == "-LIMIT"
    assert db("GET", "k") == deepest
    assert db("JSON.ARRAPPEND", "k", innermost, 1) == [1]


def test_limits_of_size(db):
    long = json.dumps("x" * MIB)
    db("JSON.SET", "k", "$", json.dumps([""] * 1000))
    assert "16 MiB" in db("JSON.SET", "k", "$[*]", long)
    assert "16 MiB" in db("JSON.STRAPPEND", "k", "$[:16]", long)
    assert "256 MiB" in db("JSON.GET", "k", "INDENT", long)
    assert db("STRLEN", "k") == 3001
