# SPDX-License-Identifier: MIT
"""Random keys travel from one table to another, which may have keys with their names.

The judge: each key is in a state that one of the tables has had; after a complete trip,
in one of the source. The check finds nothing, and FLUSHDB leaves nothing."""
import itertools
import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import shortly
from kinds import KINDS, Writer, contents, untagged
from stage import bytes_of

PAGE = b"&cursor=b"
also_leaves = pytest.mark.parametrize("trip", ["blocks", "leaves"], indirect=True)


class Trip:
    def __init__(self, stage, rng, kinds=KINDS, **settings):
        self.stage, self.rng = stage, rng
        self.source, self.target = (
            stage.table(rng.choice([1, 4]), **settings) for _ in range(2)
        )
        self.writer = Writer(self.source, rng).fill(kinds)
        if rng.random() < 0.6:
            Writer(self.target, rng).fill(kinds)
        self.before = contents(self.target)
        self.flags = ["--if-absent"] * (rng.random() < 0.25)

    def load(self, lines, status=0):
        return self.target.load(lines, *self.flags, status=status)

    def load_part(self, lines):
        return self.target.load_part(lines, *self.flags)

    def cut(self, lines):
        """Into several files, often where one kind of item ends."""
        keys = [bytes_of(json.loads(line), "key") for line in lines]
        kinds = [key[: 12 if key[10:11] == b"o" else 11] for key in keys]
        places = range(1, len(lines))
        borders = [n for n in places if kinds[n - 1] != kinds[n]]
        cuts = {
            0,
            len(lines),
            *self.rng.sample(borders, 4),
            *self.rng.sample(places, 2),
        }
        return [lines[a:b] for a, b in itertools.pairwise(sorted(cuts))]

    def judge(self, is_complete):
        found = contents(self.target)
        for key in {*found, *self.before, *self.writer.history}:
            states, own = self.writer.history[key], self.before.get(key)
            allowed = [] if own and self.flags else [s for s in states if s]
            allowed += [own] * (not allowed or None in states or not is_complete)
            assert found.get(key) in allowed, key[:40]
        assert not is_complete or self.target.check()["waiting"] == 0
        self.source.check()


@pytest.fixture
def trip(stage, rng, request):
    settings = {"packing": request.param} if hasattr(request, "param") else {}
    yield (t := Trip(stage, rng, **settings))
    t.target.assert_clean()


@pytest.mark.parametrize("words", [[], ["--prefix", "k{"]], ids=["all", "prefix"])
@also_leaves
def test_programs_write_during_the_export(trip, words):
    with trip.stage.relay.acting(b" /v1/tables/", lambda _: trip.writer.work(3)):
        lines = trip.source.export(*words)
    keys = [bytes_of(json.loads(line), "key") for line in lines]
    assert keys == sorted(set(keys))
    assert not trip.load(lines)
    trip.judge(True)


def test_the_copy_is_lost(trip):
    """As with its leader."""

    def end(request):
        trip.stage.server.api("DELETE", re.search(rb"GET (\S+)", request)[1].decode())
        trip.writer.work()

    with trip.stage.relay.acting(PAGE, end, [2]):
        trip.load(trip.source.export())
    trip.judge(True)


def test_every_copy_is_lost(trip):
    """As on a busy server that is full."""

    def end(request):
        trip.stage.server.ask("DELETE", request.split()[1].decode())

    with trip.stage.relay.acting(PAGE, end):
        with trip.stage.relay.acting(b"%FFm", lambda _: trip.writer.work(), range(15)):
            lines = trip.source.export("--lose", "moment")
    assert not trip.load(lines)
    trip.judge(True)


@pytest.mark.parametrize("words", [[], ["--prefix", "k{"]], ids=["all", "prefix"])
def test_the_table_is_replaced(trip, words, tmp_path):
    """No file may have keys of both, not even by --resume."""
    stage, source, file = trip.stage, trip.source, tmp_path / "export"
    source.redis("SET", "a", 1)
    stage.run("backup", tmp_path / "b", source.name)
    file.write_bytes(source.export()[0])

    def replace(_):
        stage.relay.lock.release()
        stage.run("restore", tmp_path / "b", "--replace")
        stage.relay.lock.acquire()

    with stage.relay.acting(b" /v1/tables/", replace, [trip.rng.randrange(3, 6)]):
        done = source.run("export", *words, status=1)
    assert done.stdout.endswith(b'{"key') and b"was replaced" in done.stderr
    assert b"is newer" in source.run("export", "--resume", file, status=1).stderr
    os.utime(file, (4e9, 4e9))  # a copy of the file no longer shows its age
    assert b"has changed" in source.run("export", "--resume", file, status=1).stderr
    stage.server.api("DELETE", f"/v1/tables/{source.name}_replaced?force=true")


def test_the_export_is_resumed(trip, tmp_path):
    text, file = b"".join(trip.source.export()), tmp_path / "export"
    file.write_bytes(text[: trip.rng.randrange(len(text))])
    trip.writer.work(10)
    trip.source.run("export", "--resume", file, "--lose", "moment")
    assert not trip.load([file.read_bytes()])
    trip.judge(True)


def test_a_split_or_a_slow_clock_is_no_replacement(stage, tmp_path):
    table, file = stage.table(slots="on"), tmp_path / "export"
    table.redis.pipeline([("SET", key, 1) for key in "ab"])
    file.write_bytes(table.export()[0])
    os.utime(file, (1, 1))
    table.run("export", "--resume", file)
    written = table.http("GET")["created_at"] / 1000 + 0.002
    os.utime(file, (written, written))
    table.redis("DEL", "b")
    table.http("PATCH", "", {"max_items": 100})
    table.http("PATCH", "", {"partitions": 2})
    shortly("it is split", lambda: table.http("GET")["partitions"] == 2)
    table.run("export", "--resume", file, "--lose", "moment")


def test_the_export_is_interrupted(trip):
    with trip.source.start("export") as export:
        begin = export.stdout.read(trip.rng.randrange(1, 100_000))
        export.send_signal(signal.SIGINT)
        text = begin + export.stdout.read()
    assert export.returncode == 130 and text.endswith(b'{"key')
    trip.load([text], status=1)
    trip.judge(False)


def test_the_source_has_notifications(stage, rng):
    """Without slots, that setting is one item, which several partitions cannot share."""
    source, target = stage.table(), stage.table(4)
    Writer(source, rng).fill(KINDS[:-1])
    source.redis("CONFIG", "SET", "notify-keyspace-events", "Ex")
    lines = source.export()
    source.redis("CONFIG", "SET", "notify-keyspace-events", "")
    assert "--lose notifications" in target.load(lines, status=1)
    assert "notify-keyspace-events" in target.load(lines, "--lose", "notifications")
    assert contents(target) == contents(source)


def test_lines_come_in_any_order(trip):
    lines = trip.source.export()
    assert not trip.load(trip.rng.sample(lines, len(lines)))
    trip.judge(True)


@also_leaves
def test_files_come_in_any_order(trip):
    files = trip.cut(trip.source.export())
    for left, file in reversed(list(enumerate(trip.rng.sample(files, len(files))))):
        trip.load_part(file)
        trip.judge(left == 0)


def test_files_come_at_once(trip):
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(trip.load_part, trip.cut(trip.source.export())))
    trip.judge(True)


@also_leaves
def test_files_of_two_exports_are_mixed(trip):
    files = trip.cut(trip.source.export())
    trip.writer.work(20)
    files += trip.cut(trip.source.export())
    for file in trip.rng.sample(files, len(files) - 2):
        trip.load_part(file)
    trip.judge(False)


def test_files_of_an_older_export_come_in_order(trip):
    for file in trip.cut(untagged(trip.source.export())):
        trip.target.load_part(file)
    assert contents(trip.target) == trip.before | contents(trip.source)


@pytest.mark.parametrize("form", [list, untagged])
def test_a_line_is_damaged(trip, form):
    first, second = trip.rng.sample(trip.cut(lines := form(trip.source.export())), 2)
    at = lines.index(second[0])
    trip.load([*lines[:at], lines[at][:20]], status=1)
    trip.judge(False)
    at = lines.index(first[-1])
    trip.load([*lines[:at], lines[at][20:], *lines[at + 1 :]], status=1)
    trip.judge(False)


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL], ids=["INT", "KILL"])
@pytest.mark.parametrize("kind", ["set", "notebook"])
def test_the_import_is_stopped_within_a_key(trip, kind, how):
    key = b"k{large}" + kind.encode()
    has_leaves = kind == "set" and trip.stage.settings.get("packing") != "blocks"
    trip.writer.add(kind, key, 200_000 if has_leaves else 7000)  # several requests
    lines = trip.source.export()
    with trip.target.start("import", *trip.flags) as tool:
        with trip.stage.relay.acting(key, lambda _: tool.send_signal(how), [3]):
            tool.communicate(b"".join(lines))
    assert tool.returncode != 0
    shortly("its last requests have ended", lambda: not trip.stage.relay.clients)
    trip.judge(False)
    assert trip.target.check()["waiting"] >= 1 or how == signal.SIGINT
    assert trip.target.check()["waiting"] == 0 or how == signal.SIGKILL
    trip.load(lines)
    assert contents(trip.target)[key] == trip.writer.history[key][-1]


@pytest.mark.blocks
def test_the_table_is_full(stage, rng):
    trip = Trip(stage, rng)
    trip.target, trip.before = stage.table(max_items=rng.randrange(300, 4000)), {}
    trip.writer.add("set", b"k{large}", 5000)
    assert "the table is full" in trip.load(trip.source.export(), status=1)
    trip.judge(False)
    assert trip.target.check()["waiting"] == 0
    trip.target.assert_clean()


@also_leaves
def test_a_backup_is_restored(trip, tmp_path):
    trip.target, trip.before = trip.stage.table(trip.source.partitions), {}
    trip.stage.run("backup", tmp_path / "b", trip.source.name)
    trip.stage.run("restore", tmp_path / "b", f"{trip.source.name}={trip.target.name}")
    trip.judge(True)
