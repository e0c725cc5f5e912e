# SPDX-License-Identifier: MIT
"""A copy from Redis that would lose data fails before it writes, unless --lose allows it."""
import string

import pytest
from harness import SmallCluster


@pytest.fixture(scope="module")
def server(source, build):
    patient = "plugins.transport.resp.retry_timeout=1m"
    with SmallCluster(1, patient, version=(source, build), transports=["resp"]) as c:
        assert c.servers[0].redis()("DBSIZE") == 0
        yield c.servers[0]


def database(server, number):
    r = server.redis()
    r("SELECT", number)
    return r


def test_the_base_of_a_log(server, tmp_path):
    path = tmp_path / "base.rdb"
    path.write_bytes(
        b"REDIS0010\xfa\x08aof-base\xc0\x01\xfe\x00\x00\x01k\x03old\xff" + bytes(8)
    )
    status, said = server.ctl("redis", "copy", str(path))
    assert status == 1 and "--lose log" in said, said
    assert database(server, 0)("GET", "k") is None
    assert server.ctl("redis", "copy", str(path), "--lose", "log")[0] == 0
    assert database(server, 0)("GET", "k") == b"old"


@pytest.mark.parametrize("number, from_file", [(1, True), (3, False)])
def test_a_merge_replaces_nothing_that_differs(server, tmp_path, number, from_file):
    source, target = database(server, number), database(server, number + 1)
    source("MSET", *[word for n in range(1100) for word in (f"s{n}", n)])
    source("RPUSH", "queue", "s1")
    source("HSET", "hash", "a", 1, "b", 2)
    source("ZADD", "scores", 0.1, "a", 2, "b")
    source("SET", "session", "x", "EX", 9999)
    source("XADD", "stream", "1-1", "a", 1)
    source("XGROUP", "CREATE", "stream", "g", 0)
    source("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
    origin = str(tmp_path / "dump.rdb")
    if from_file:
        assert server.ctl("redis", "copy", "--to", origin, "--db", str(number))[0] == 0
    else:
        origin = f"redis://127.0.0.1:{server.ports['resp']}"
    merge = "redis", "copy", origin, "--merge", "--db", f"{number}={number + 1}"
    target("RPUSH", "queue", "n1", "n2")
    status, said = server.ctl(*merge)
    assert status == 1 and "1 key of kvs, such as 'queue'" in said, said
    assert (target("DBSIZE"), target("LLEN", "queue")) == (1, 2)
    assert server.ctl(*merge, "--lose", "conflicts")[0] == 0
    assert target("LRANGE", "queue", 0, -1) == [b"s1"]
    status, said = server.ctl(*merge)
    assert status == 0, said


def module_record(name, values):
    letters = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
    number = sum(letters.index(c) << 58 - 6 * i for i, c in enumerate(name)) | 1
    return b"\xf7\x81" + number.to_bytes(8, "big") + b"\2\1" + values + b"\0"


@pytest.mark.parametrize(
    "module, values, has_indexes",
    [
        ("ft_index0", b"\2\0", False),
        ("ft_index0", b"\2\1\5\1i", True),
        ("Vk-Search", b"\2\1\2\1\5\1i", True),
        ("scdtype00", b"\2\1\5\1i", False),
    ],
)
def test_the_search_indexes_of_a_file(server, tmp_path, module, values, has_indexes):
    path, keys = tmp_path / "dump.rdb", b"\xfe\x07\x00\x01k\x01v\xff"
    path.write_bytes(b"REDIS0011" + module_record(module, values) + keys + bytes(8))
    database(server, 7)("FLUSHDB")
    status, said = server.ctl("redis", "copy", str(path))
    assert (status, "--lose indexes" in said) == (has_indexes, has_indexes), said
    if has_indexes:
        assert server.ctl("redis", "copy", str(path), "--lose", "indexes")[0] == 0
    assert database(server, 7)("GET", "k") == b"v"
