# SPDX-License-Identifier: MIT
"""A document is a key like any other, and an item."""
import json
import os
import re
import shutil
import subprocess

import pytest
import resp
from harness import shortly
from places import Server, connect


def test_changes_keep_the_expiry(db):
    db.pipeline([["JSON.SET", "k", "$", "{}"], ["EXPIREAT", "k", 4_000_000_000]])
    for line in "SET k $ [1]", "ARRAPPEND k $ 2", "MSET k $ [3]", "DEL k $[0]":
        assert not isinstance(db(*f"JSON.{line}".split()), resp.Error)
        assert db("EXPIRETIME", "k") == 4_000_000_000
    assert db("TYPE", "k") == "string"


@pytest.mark.parametrize("write", ["SET k ", "SET k hello", 'SET k {"a":1', "SADD k 1"])
def test_other_values_stay_as_they_are(db, write):
    db(*write.split(" "))
    before = db("DUMP", "k")
    for line in "GET k", "GET k a", "SET k $ 1", "DEL k", "MSET new $ 1 k $ 1":
        assert db(*f"JSON.{line}".split()).startswith("WRONGTYPE")
    assert (db("DUMP", "k"), db("DBSIZE")) == (before, 1)
    db("JSON.SET", "new", "$", 1)
    assert db("JSON.MGET", "k", "new", "$") == [None, b"[1]"]


def test_http_and_the_change_feed_see_json(server, db):
    cursor = server.api("GET", db.path + "/changes")["next"]
    db.pipeline([["JSON.SET", "k", "$", '{"a": 1}'], ["SET", "plain", "{}"]])
    feed = server.api("GET", f"{db.path}/changes?after={cursor}&wait=1m&values=true")
    item, plain = server.api("GET", db.path + "/items")["items"]
    for seen in item, feed["changes"][0]:
        assert (seen["value"], seen["content_type"]) == ('{"a":1}', "application/json")
    assert plain["content_type"] == "application/octet-stream"


@pytest.mark.parametrize(
    "write", ["JSON.SET k $ 1", "SET k 1 NX", "INCR k", "SADD k 1"]
)
def test_the_change_feed_has_the_expiry_before_a_successor(server, db, write):
    cursor, kinds = server.api("GET", db.path + "/changes")["next"], []
    expired = [{"op": "put", "key": "k", "value": "0", "expires_at": 1}]
    for _ in range(5):
        server.api("POST", db.path + "/batch", expired)
        assert not isinstance(db(*write.split()), resp.Error)
    while kinds.count("put") < 10:
        page = server.api("GET", f"{db.path}/changes?wait=5s&after={cursor}")
        kinds, cursor = kinds + [c["kind"] for c in page["changes"]], page["next"]
    assert kinds == ["put", "expire", "put"] * 5


def test_an_item_from_http_is_a_document(server, db):
    text, kind = b'{\n  "b": 1.10,\n  "a": 1\n}\n', "application/geo+json"
    server.ask("PUT", db.path + "/items/k", text, [("Content-Type", kind)])
    assert db("JSON.GET", "k") == b'{"b":1.10,"a":1}'
    assert db.pipeline([["JSON.DEL", "k", "$.none"], ["GET", "k"]]) == [0, text]
    db("JSON.NUMINCRBY", "k", "a", 1)
    [item] = server.api("GET", db.path + "/items")["items"]
    assert (item["value"], item["content_type"]) == ('{"b":1.10,"a":2}', kind)


@pytest.mark.parametrize("key", ["", b"\xff", "k" * 2000], ids=len)
def test_keys_that_items_cannot_have(db, key):
    db.pipeline([["JSON.SET", key, "$", "[1]"], ["JSON.ARRAPPEND", key, "$", 2]])
    assert db.pipeline([["JSON.GET", key], ["APPEND", key, "]"]]) == [b"[1,2]", 6]
    assert db("JSON.GET", key).startswith("WRONGTYPE")


def test_a_string_in_pieces_becomes_one_item(server):
    db = server.database(split_above_bytes="16KiB")
    db.pipeline([["SET", "k", "[" + "1," * 20_000], ["APPEND", "k", "2]"]])
    assert db("JSON.ARRPOP", "k") == b"2"
    assert server.api("GET", db.path + "/items/k") == [1] * 20_000


def test_a_refused_write_undoes_the_others(server):
    db, long = server.database(max_value_bytes="4KiB"), json.dumps("x" * 5000)
    assert isinstance(db("JSON.MSET", "a", "$", 1, "b", "$", long), resp.Error)
    assert db("DBSIZE") == 0


def test_a_full_table_can_be_emptied(server):
    db, text = server.database(max_bytes="1MiB"), json.dumps(["x" * 9000] * 4)
    keys = iter(range(1 << 20))
    shortly("it is full", lambda: "OOM" in db("JSON.SET", next(keys), "$", text))
    assert db("JSON.DEL", 0, "$[0]") == 1
    assert db("JSON.CLEAR", 1) == 1


def test_several_keys_need_one_slot(server):
    db = server.database(partitions=4, slots="on")
    assert db("JSON.MSET", "{t}a", "$", 1, "{t}b", "$", 2) == "OK"
    assert db("JSON.MGET", "{t}a", "{t}b", ".") == [b"1", b"2"]
    assert db("JSON.MSET", "a", "$", 1, "b", "$", 2).startswith("CROSSSLOT")
    assert db("JSON.MGET", "a", "b", ".").startswith("CROSSSLOT")
    assert db("JSON.DEBUG", "MEMORY", "{t}b") == 1


def test_scripts_watches_and_notifications(server, db):
    listener = connect(server.resp_port, db.number)
    db("CONFIG", "SET", "notify-keyspace-events", "K$g")
    listener("SUBSCRIBE", f"__keyspace@{db.number}__:k")
    db("WATCH", "k")
    assert db("EVAL", "return redis.call('JSON.SET', KEYS[1], '$', 1)", 1, "k") == "OK"
    transaction = [["MULTI"], ["JSON.DEL", "k"], ["EXEC"]]
    assert [db.pipeline(transaction)[-1] for _ in range(2)] == [None, [1]]
    assert [listener.read()[-1] for _ in range(2)] == [b"set", b"del"]


def test_readers_cannot_write(server, db):
    def read(line):
        return server.ask("POST", db.path + "/procedures/redis/read", line).body

    db("JSON.SET", "k", "$", 1)
    read("JSON.NUMINCRBY k $ 1")
    assert read("JSON.GET k") == b"$1\r\n1\r\n"


def test_an_endless_path_is_stopped(source, build):
    server = Server(source, build, "plugins.procedure.redis.commands.timeout=200ms")
    db = server.database()
    server.ask("PUT", db.path + "/items/k", "[" * 99 + "]" * 99)
    assert "commands.timeout" in db("JSON.GET", "k", "$" + "..*" * 40 + ".none")
    server.stop()


@pytest.mark.skipif(not shutil.which("redis-cli"), reason="there is no redis-cli")
def test_the_page_of_the_manual(server, source, build, tmp_path):
    """A comment after a command is a part of what it prints."""
    page = (source / "sdk/manual/json.md").read_text(encoding="utf-8")
    env = os.environ | {"URL": server.url, "HOME": str(tmp_path)}
    names = (
        f'redis-cli() {{ command redis-cli -e -p {server.resp_port} "$@"; }}\n'
        f'kvsctl() {{ {build}/bin/kvsctl --endpoint $URL --timeout 100s "$@"; }}\n'
    )
    for line in "".join(re.findall(r"```sh\n(.*?)```", page, re.S)).splitlines():
        said = subprocess.check_output(["bash", "-c", names + line], env=env, text=True)
        assert line.partition(" # ")[2] in said, line
