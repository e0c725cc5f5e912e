# SPDX-License-Identifier: MIT
"""What documents and the module are called."""

import pytest
from places import Server


@pytest.mark.parametrize("is_native", [False, True])
def test_names(source, build, is_native):
    def scan(kind):
        return db("SCAN", 0, "COUNT", 100, "TYPE", kind)[1]

    setting = f"plugins.command.json.native_names={is_native}".lower()
    s = Server(source, build, setting, "plugins.transport.resp.databases=2")
    db, kind = s.database(), "Application/JSON; charset=utf-8"
    db.pipeline([["JSON.SET", "a", "$", 1], ["SET", "c", "{}"], ["HSET", "d", 1, 1]])
    s.ask("PUT", db.path + "/items/b", "{ }", [("Content-Type", kind)])
    assert scan("ReJSON-RL") == scan("rejson-rl") == [b"a", b"b"]
    assert scan("string") == ([b"c"] if is_native else [b"a", b"b", b"c"])
    assert (scan("hash"), scan("none"), scan("")) == ([b"d"], [], [])
    document, module = ("ReJSON-RL", b"ReJSON") if is_native else ("string", b"json")
    assert [db("TYPE", key) for key in "acde"] == [document, "string", "hash", "none"]
    assert db("MODULE", "LIST")[0][1] == module
    assert b"module:name=%b," % module in db("INFO", "modules")

    other = Server(source, build)
    copy = other.database()
    other.kvsctl("redis", "copy", f"redis://127.0.0.1:{s.resp_port}")
    assert copy("MGET", *"abc") == [b"1", b"{ }", b"{}"]
    assert copy("SCAN", 0, "TYPE", "ReJSON-RL")[1] == [b"a", b"b"] * is_native
    other.stop()
    s.stop()
