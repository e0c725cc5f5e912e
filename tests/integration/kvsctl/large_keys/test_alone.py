# SPDX-License-Identifier: MIT
"""The unit of an export, an import and a repair is one key."""
import itertools
import json
import random
from pathlib import Path

import pytest
from harness import SmallCluster, until
from kinds import contents
from stage import Stage, Table, bytes_of


def fill(table: Table, sizes: dict[str, int]) -> Table:
    """With hashes of so many kilobytes."""
    for key, size in sizes.items():
        table.redis("HSET", key, *(w for n in range(size) for w in (n, "v" * 1000)))
    return table


@pytest.mark.parametrize("lost_count", [2, 99])
def test_a_busy_key(stage: Stage, tmp_path: Path, lost_count: int) -> None:
    def end(request: bytes) -> None:
        if request.startswith(b"GET") and next(copies) < lost_count:
            stage.server.ask("DELETE", request.split()[1].decode())

    def count(_: bytes) -> None:
        source.redis("HINCRBY", "busy", "hits", 1)

    source, target = fill(stage.table(), {"busy": 200, "busy2": 200}), stage.table()
    source.redis("MSET", "a", 1, "z", 1)
    copies = itertools.count()
    with stage.relay.acting(b"&cursor=b", end):
        with stage.relay.acting(b"%FFm", count):
            done = source.run("export", status=None)
    has_failed, file = lost_count > 2, tmp_path / "export"
    assert (done.returncode != 0) == (b"'busy'" in done.stderr) == has_failed
    target.load([done.stdout], status=int(has_failed))
    assert target.redis("EXISTS", "a", "busy2", "z") == 3
    assert target.redis("HLEN", "busy") == (0 if has_failed else 201)
    file.write_bytes(done.stdout)
    source.run("export", "--resume", file, "--lose", "moment")
    assert file.read_bytes() == b"".join(source.export())


@pytest.mark.parametrize("words", [[], ["--prefix", "k"]], ids=["all", "prefix"])
def test_by_key_the_file_is_the_same(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, words: list[str]
) -> None:
    table = fill(stage.table(4), {"k": 200, "k5x": 200, "k" * 2000: 200})
    table.redis.pipeline([("SET", f"k{n}", "v" * 9000) for n in range(600)])
    table.redis("HEXPIRE", "k", 9000, "FIELDS", 1, 0)
    table.redis("SCRIPT", "LOAD", "return 1")
    lines = table.export(*words)
    monkeypatch.setenv("TMPDIR", "/nonexistent")
    with stage.relay.acting(b"%FFm", bytes):
        assert table.export(*words) == lines


def test_large_keys_need_no_temporary_space(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """kvsctl would warn if it held 16 MiB."""
    source = fill(stage.table(), {f"k{n}": 500 for n in range(40)})
    lines, wanted = source.export(), contents(source)
    monkeypatch.setenv("TMPDIR", "/nonexistent")
    done = source.run("export")
    assert not done.stderr and sorted(done.stdout.splitlines(True)) == sorted(lines)
    for given in lines, [done.stdout]:
        target = stage.table()
        assert not target.load(given)
        assert contents(target) == wanted and target.check()["waiting"] == 0


def test_an_import_has_room_for_one_key_at_a_time(stage: Stage) -> None:
    sizes = {f"k{n}": 400 for n in range(6)}
    source = fill(stage.table(), sizes | {"huge": 1500})
    target = fill(stage.table(max_bytes=3_300_000), sizes)
    target.redis.pipeline([("HSET", key, 0, "spoilt") for key in sizes])
    assert "'huge' was left as it is" in target.load(source.export(), status=1)
    source.redis("DEL", "huge")
    assert contents(target) == contents(source)
    target.assert_clean()


def test_a_repair_finishes_the_other_keys(stage: Stage, tmp_path: Path) -> None:
    table = fill(stage.table(max_bytes=1_600_000), {"huge": 1000, "small": 200})
    for key in "huge", "small":
        table.write("delete", [json.loads(table.export("--key", key)[-1])])
    words = "--keys", "--repair", tmp_path / "saved", "--confirm", table.name
    assert b"'huge'" in table.run("check", *words, status=1).stderr
    assert [f["name"] for f in table.check(status=8)["trouble"]] == ["huge"]


@pytest.mark.parametrize("command", ["HSET", "ZADD", "RPUSH"])
def test_a_repair_in_many_steps(stage: Stage, tmp_path: Path, command: str) -> None:
    table = stage.table(packing="leaves")
    table.redis(command, "k", *range(30_000))
    if command == "HSET":
        table.redis("HEXPIRE", "k", 9000, "FIELDS", 7500, *range(0, 30_000, 4))
    count = {"HSET": "HLEN", "ZADD": "ZCARD", "RPUSH": "LLEN"}[command]
    before = table.redis(count, "k")
    table.write("delete", [random.Random(1).choice(table.items(b"\xffm"))])
    table.check("--repair", tmp_path / "saved", "--confirm", table.name)
    assert before - 300 < table.redis(count, "k") <= before
    table.assert_clean()


def test_a_repair_needs_little_memory(
    source: Path, build: Path, tmp_path: Path
) -> None:
    limit = "plugins.service.storage.memory_limit=8MiB"
    with SmallCluster(1, limit, version=(source, build), transports=["resp"]) as c:
        s, r = c.any(), c.any().redis()
        until("a write", lambda: r("SET", "a", 1) == "OK")
        for at in range(0, 150_000, 10_000):
            assert r("SADD", "ids", *range(at, at + 10_000)) == 10_000
        last = json.loads(s.ctl("export", "redis-0")[1].splitlines()[-1])
        s.must("DELETE", "/v1/tables/redis-0/items/%" + bytes_of(last, "key").hex("%"))
        words = "--keys", "--repair", str(tmp_path / "saved"), "--confirm", "redis-0"
        status, said = s.ctl("check", "redis-0", *words)
        assert status == 0 and 149_900 < r("SCARD", "ids") < 150_000, said


def test_without_room_skipped_lines_win_and_a_rename_fails_the_export(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    source, target = (
        fill(stage.table(), {f"k{n}": 500 for n in range(12)}),
        stage.table(),
    )
    later = [b'{"key":"k%d","value":"newer"}\n' % n for n in range(5000, -1, -1)]
    lines = source.export() + later
    monkeypatch.setenv("TMPDIR", "/nonexistent")
    target.load(lines, "--skip", str(len(lines)))
    assert target.redis("DBSIZE") == 0
    with stage.relay.acting(b"%FFm", lambda _: source.redis("RENAME", "k9", "a"), [1]):
        done = source.run("export", status=1)
    assert b"--lose moment" in done.stderr and done.stdout.endswith(b'{"key')
