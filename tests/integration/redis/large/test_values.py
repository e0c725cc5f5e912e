# SPDX-License-Identifier: MIT
"""Strings and the values of hash fields that do not fit into an item."""
import json
import random
import shutil
import signal

import pytest
from harness import redis_server, until
from resp import Error

MIB = 1 << 20
PIECE = 255 << 10
SIZES = [0, 3, 2000, 16 * MIB - 5, 16 * MIB, 16 * MIB + 1, 65 * PIECE, 65 * PIECE + 1]
NOISE = random.Random(0).randbytes(MIB + 7)


def value(size, seed=0):
    return (NOISE * (size // MIB + 2))[seed : seed + size]


def fields_of(r, key):
    found, cursor = {}, 0
    while cursor != b"0":
        cursor, page = r("HSCAN", key, cursor, "COUNT", 1000)
        found |= dict(zip(page[::2], page[1::2]))
    return found


def same(got, expected):
    """Keeps pytest from explaining the difference of two huge values."""
    return got == expected


def is_sound(server):
    return server.kvsctl("check", "--keys").returncode == 0


def hash_step(r, dice, model):
    name = dice.choice([b"a", b"b", b"", b"long name " * 99])
    new, old = value(dice.choice(SIZES), dice.randrange(99)), model.get(name)
    offset = dice.choice([0, len(old or b"") // 2, len(old or b"")])
    piece = new[: dice.choice([1, PIECE, 3 * MIB])]
    match dice.randrange(11):
        case 0 | 1:
            assert r("HSET", "h", name, new) == (old is None)
            model[name] = new
        case 2:
            assert r("HSETEX", "h", "EX", 9000, "FIELDS", 1, name, new) == 1
            model[name] = new
        case 3:
            assert r("HSETNX", "h", name, new) == (old is None)
            model.setdefault(name, new)
        case 4 | 5:
            old = old or b""
            model[name] = old[:offset] + piece + old[offset + len(piece) :]
            assert r("HSETRANGE", "h", name, offset, piece) == len(model[name])
        case 6:
            assert same(r("HGETDEL", "h", "FIELDS", 1, name), [model.pop(name, None)])
        case 7:
            got = r("HGETEX", "h", "PXAT", 1, "FIELDS", 1, name)
            assert same(got, [model.pop(name, None)])
        case 8 if model:
            assert r("RESTORE", "h", 0, r("DUMP", "h"), "REPLACE") == "OK"
        case 9 if model:
            assert [r("COPY", "h", "copy"), r("RENAME", "copy", "h")] == [1, "OK"]
        case 10 if model:
            field, got = r("HRANDFIELD", "h", 1, "WITHVALUES")
            assert same(got, model[field])
    assert same(r("HGET", "h", name), model.get(name))
    assert r("HSTRLEN", "h", name) == len(model.get(name, b""))
    assert r("HLEN", "h") == len(model)


@pytest.mark.parametrize("seed, small_count", [(1, 0), (2, 300)])
def test_a_hash_behaves_like_a_dictionary(start, seed, small_count):
    server = start().servers[0]
    r, dice = server.redis(), random.Random(seed)
    model = {b"%d" % n: b"v" * (n % 3) for n in range(small_count)}
    r.pipeline([["HSET", "h", *pair] for pair in model.items()])
    for step in range(40):
        hash_step(r, dice, model)
        assert step % 8 or is_sound(server)
    server.stop(signal.SIGKILL)
    server.start()
    r = server.redis()
    assert same(fields_of(r, "h"), model)
    assert same(sorted(r("HVALS", "h")), sorted(model.values()))
    assert is_sound(server)


def test_the_pieces_of_an_expired_field_are_freed(start):
    server = start().servers[0]
    r = server.redis()
    assert r("HSET", "h", "stays", 1, "goes", value(20 * MIB)) == 2
    assert r("MEMORY", "USAGE", "h") > 20 * MIB
    assert r("HPEXPIRE", "h", 50, "FIELDS", 1, "goes") == [1]
    until("it is reclaimed", lambda: r("MEMORY", "USAGE", "h") < MIB)
    assert r("HGETALL", "h") == [b"stays", b"1"] and is_sound(server)


def test_all_commands_for_strings_take_them(start):
    server = start().servers[0]
    r, first, second = server.redis(), value(33 * MIB), value(17 * MIB, 5)
    assert r("SET", "k", first, "EX", 9000) == "OK" and r("TTL", "k") > 0
    assert same(r("SET", "k", second, "GET", "KEEPTTL"), first) and r("TTL", "k") > 0
    assert same(r("GETSET", "k", first), second) and r("TTL", "k") == -1
    assert r("APPEND", "k", first) == 66 * MIB
    assert same(r("GETRANGE", "k", 1, -2), (first + first)[1:-1])
    assert r("MSET", "k", second, "x" * 2000, value(16 * MIB)) == "OK"
    assert same(r("MGET", "k", "no", "x" * 2000), [second, None, value(16 * MIB)])
    replies = r.pipeline(
        [["MULTI"], ["SETEX", "k", 9000, first], ["GET", "k"], ["EXEC"]]
    )
    assert same(replies[-1], ["OK", first])
    script = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])"
    assert same(r("EVAL", script, 1, "k", first[1:]), first[1:])
    assert r("SET", "zeros", bytes(17 * MIB)) == "OK"
    assert same(r("GETDEL", "zeros"), bytes(17 * MIB)) and is_sound(server)


def test_the_longest_value_survives_and_a_longer_one_changes_nothing(start):
    server = start().servers[0]
    r, longest = server.redis(), value(128 * MIB)
    assert [r("SET", "s", longest), r("HSET", "h", "f", longest)] == ["OK", 1]
    for words in ("SET", "s"), ("HSET", "h", "f"):
        assert "may have 128MiB" in r(*words, longest + b"x")
    assert "may have 128MiB" in r("HSETRANGE", "h", "f", 128 * MIB, "x")
    assert "out of range" in r("HSETRANGE", "h", "g", 1, "x")
    assert "would exceed 160 MiB" in r("MGET", "s", "s")
    for key in "s", "h":
        assert r("RESTORE", key, 0, r("DUMP", key), "REPLACE") == "OK"
    assert same(r("GET", "s"), longest) and same(r("HGETALL", "h"), [b"f", longest])
    r.sock.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\ns\r\n$200000000\r\n")
    assert "a value may have 128 MiB" in r.read()


@pytest.mark.parametrize(
    "setting, error",
    [
        ("plugins.service.storage.memory_limit=32MiB", "memory_limit"),
        ("plugins.transport.resp.buffers_size_max=64MiB", "buffers_size_max"),
        ("plugins.service.storage.procedures.size_max=32MiB", "procedures.size_max"),
        ("max_value_bytes=8MiB", "max_value_bytes"),
        ("max_bytes=32MiB", "max_bytes"),
    ],
)
def test_the_limits_of_an_operator_stay(start, setting, error):
    is_of_table = not setting.startswith("plugins")
    c = start(*[] if is_of_table else [setting])
    server = c.servers[0]
    if is_of_table:
        c.create("redis-0", **dict([("max_value_bytes", "16MiB"), setting.split("=")]))
    for write, read in (("SET s", "GET s"), ("HSET h f", "HGET h f")):
        r = server.redis()
        r(*write.split(), "old")
        reply = r(*write.split(), value(40 * MIB))
        assert isinstance(reply, Error) and error in reply
        assert server.redis()(*read.split()) == b"old"
    assert is_sound(server)


FIELDS = {b"first": value(40 * MIB), b"empty": b"", b"timed": value(17 * MIB, 3)}


def fill(r):
    r("SET", "s", value(40 * MIB, 1))
    for pair in FIELDS.items():
        r("HSET", "h", *pair)


def is_filled(r):
    return r("GET", "s") == value(40 * MIB, 1) and fields_of(r, "h") == FIELDS


def test_exports_backups_and_files_have_them(start, tmp_path):
    c = start()
    server, lines, rdb = c.servers[0], tmp_path / "lines", tmp_path / "dump.rdb"
    r = server.redis()
    fill(r)
    r("HEXPIRE", "h", 9000, "FIELDS", 1, "timed")
    with lines.open("wb") as file:
        server.kvsctl("export", "redis-0", stdout=file)
    c.create("redis-1", max_value_bytes="16MiB")
    server.kvsctl("import", "redis-1", input=lines.read_bytes())
    server.kvsctl("backup", tmp_path / "backup")
    server.kvsctl("restore", tmp_path / "backup", "redis-0=redis-2")
    server.kvsctl("redis", "copy", "--to", rdb, "--db", 0, "--format", "valkey-9.1")
    server.kvsctl("redis", "copy", rdb, "--db", "0=3")
    for database in 1, 2, 3:
        assert r("SELECT", database) == "OK" and is_filled(r)
        assert r("HTTL", "h", "FIELDS", 1, "timed")[0] > 0
    assert is_sound(server)


def test_a_torn_export_never_yields_a_shorter_value(start, tmp_path):
    c = start()
    server = c.servers[0]
    r = server.redis()
    r("HSET", "h", "a", value(17 * MIB), "b", value(17 * MIB, 1), "c", "small")
    lines = server.kvsctl("export", "redis-0").stdout.splitlines(keepends=True)
    first_piece = next(n for n, line in enumerate(lines) if len(line) > PIECE)
    for database, lost in enumerate((first_piece, first_piece - 2), 1):
        table, torn = f"redis-{database}", b"".join(lines[:lost] + lines[lost + 1 :])
        c.create(table, max_value_bytes="16MiB")
        server.kvsctl("import", table, "--incomplete", input=torn, status=None)
        r("SELECT", database)
        assert same(fields_of(r, "h"), {b"b": value(17 * MIB, 1), b"c": b"small"})
    assert json.loads(lines[0])["key"] == "h" and is_sound(server)


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
def test_they_are_copied_from_redis_and_back(start, tmp_path):
    server = start().servers[0]
    with redis_server(tmp_path) as (peer, port):
        url = f"redis://127.0.0.1:{port}"
        fill(peer)
        for verb in "check", "copy", "verify":
            server.kvsctl("redis", verb, url)
        assert is_filled(server.redis())
        peer("FLUSHALL")
        server.kvsctl("redis", "copy", "--to", url)
        assert is_filled(peer)
        peer("FLUSHALL")
        for key in "s", "h":
            assert peer("RESTORE", key, 0, server.redis()("DUMP", key)) == "OK"
        assert is_filled(peer)


def test_hgetall_fits_wherever_the_long_value_comes(start):
    r = start().servers[0].redis()
    for n in range(14):
        r("HSET", "h", n, value(5 * MIB))
    for name in "g0", "g7":
        r("HSET", "h", name, value(20 * MIB))
        assert len(fields_of(r, "h")) == 15
        r("HDEL", "h", name)


def test_a_full_server_shortens_a_long_field(start):
    r = start("plugins.service.storage.memory_limit=64MiB").servers[0].redis()
    assert r("HSET", "h", "f", value(17 * MIB)) == 1
    for size in MIB, 10_000, 100:
        n = 0
        while not isinstance(r("SET", f"{size}:{n}", value(size)), Error):
            n += 1
    assert r("HSET", "h", "f", "short" * 1000) == 0
    assert r("HGET", "h", "f") == b"short" * 1000
