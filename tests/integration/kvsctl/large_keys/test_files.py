# SPDX-License-Identifier: MIT
"""Particular exports and imports of large keys."""
import itertools
import json

import pytest
from harness import shortly
from kinds import Writer, contents, untagged
from stage import bytes_of, line_of, with_bytes


def sizes(table):
    return table.redis("SCARD", "s"), len(table.redis("SMEMBERS", "s"))


@pytest.fixture
def table(stage):
    """It has one set."""
    (table := stage.table()).redis("SADD", "s", *range(300))
    return table


def test_a_failed_export_fails_the_import(stage, table):
    table.load([*table.export(), b'{"key'], status=1)  # as test_roads.py sees it end
    assert stage.run("export", "missing", status=3).stdout == b""


@pytest.mark.blocks
def test_an_incomplete_key_is_added_on_request(table):
    said = table.load_part(file := table.export()[:102])
    assert "'s'" in said and "--incomplete" in said
    assert "was left as it is" in table.load([], "--incomplete", status=1)
    assert sizes(table) == (300, 300) and table.check()["waiting"] == 0
    table.load_part(file)
    table.redis("DEL", "s")
    table.load([line_of({"key": "other", "value": "1"})], "--incomplete")
    assert sizes(table) == (0, 0)
    assert "100 members instead of 300" in table.load([], "--incomplete")
    assert sizes(table) == (100, 100) and table.check()["waiting"] == 0


@pytest.mark.blocks
def test_parts_without_a_head_are_dropped_on_request(table):
    table.load_part(table.export()[100:])
    assert "were dropped" in table.load([], "--incomplete")
    assert table.check()["waiting"] == 0


@pytest.mark.parametrize("cut", [slice(-1), slice(1, None)], ids=["end", "head"])
def test_a_cut_export_fails_the_import(stage, table, cut):
    lines, target = table.export(), stage.table()
    assert "--more-files" in target.load(lines[cut], status=1)
    assert not target.load(lines)
    assert sizes(target) == (300, 300)


def test_a_waiting_head_keeps_its_condition(table):
    table.load_part((lines := table.export())[:100], "--if-absent")
    table.redis("SADD", "s", "later")
    table.load(lines[100:])
    assert sizes(table) == (301, 301) and table.check()["waiting"] == 0


def test_a_later_line_beats_a_waiting_head(table):
    table.load_part((lines := table.export())[:100])
    table.load(lines[100:] + [line_of({"key": "s", "value": "later"})])
    assert table.redis("GET", "s") == b"later"
    table.redis("DEL", "s")
    table.redis("SADD", "s", *range(400))
    later = table.export()
    table.load_part(lines[:100])
    table.load(lines[100:] + later)
    assert sizes(table) == (400, 400) and table.check()["waiting"] == 0


def test_a_cut_key_needs_its_room_once(stage):
    source, target = stage.table(), stage.table(max_bytes=3 << 20)
    source.redis("RPUSH", "k", *["v" * 10_000] * 200)
    target.load_part((lines := source.export())[:100])
    target.load(lines[100:])
    assert target.redis("LLEN", "k") == 200


@pytest.mark.blocks
def test_a_forgotten_file_of_an_older_export_comes_late(table):
    table.redis("SCRIPT", "LOAD", "return 1")  # its line follows the members
    lines = untagged(table.export())
    table.redis("SADD", "s", "later")
    assert "lacks parts" in table.load_part(lines[:100] + lines[200:])
    assert sizes(table) == (301, 301)
    table.load(lines[100:200])
    assert sizes(table) == (300, 300)


def test_an_older_export_is_dealt_out_line_by_line(stage, table):
    for key in "abcd":
        table.redis("COPY", "s", key)
    lines, target = untagged(table.export()), stage.table()
    for file in lines[::2], lines[1::2]:
        target.load_part(file)
    assert contents(target) == contents(table)


@pytest.mark.blocks
def test_what_waits_expires_and_is_not_exported(table):
    table.load_part((lines := table.export())[100:])
    assert [bool(item["expires_at"]) for item in table.items(b"\xffw")] == [True]
    assert table.export() == lines
    table.load(lines)
    assert table.check()["waiting"] == 0


@pytest.mark.blocks
def test_a_dry_run_writes_nothing(stage, table):
    lines, target = table.export(), stage.table()
    assert not target.load(lines, "--dry-run")
    assert "lacks parts" in target.load(lines[:9], "--dry-run", status=1)
    assert not target.items()


@pytest.mark.blocks
def test_a_file_waits_in_a_table_of_small_values(stage, table):
    lines, target = table.export(), stage.table(max_value_bytes=64)
    for file in lines[100:], lines[100:], lines[:100]:
        target.load_part(file)
    assert sizes(target) == (300, 300)


@pytest.mark.parametrize("change, size", [("SADD", 301), ("SREM", 299)])
def test_an_older_export_beside_a_writer_is_counted_again(table, change, size):
    head = table.export()[0]
    table.redis(change, "s", size)
    table.redis("SCRIPT", "LOAD", "return 1")  # its line follows the members
    assert "counted again" in table.load(untagged([head, *table.export()[1:]]))
    assert sizes(table) == (size, size)


def test_an_older_export_has_garbage(stage, table):
    table.redis("SET", "a", 1)
    first, _, marker, *parts = untagged(table.export())
    assert not (target := stage.table()).load([first, marker, *parts])
    assert len(target.items()) == 1


@pytest.mark.parametrize("form", [list, untagged])
@pytest.mark.parametrize("length", [0, 130])
def test_a_cut_precedes_the_groups_of_a_stream(stage, rng, form, length):
    source = stage.table(packing="none")
    Writer(source, rng).add("jobs", b"k", 140)
    source.redis(
        "XDEL", "k", *(m[0] for m in source.redis("XRANGE", "k", "-", "+")[length:])
    )
    lines, at = form(source.export()), 2 + length
    for files in itertools.permutations([lines[:at], lines[at:-9], lines[-9:]]):
        target = stage.table()
        for file in files:
            assert form is untagged or not contents(target)
            target.load_part(file, "--if-absent")
        assert contents(target) == contents(source)


@pytest.mark.parametrize("form", [list, untagged])
def test_of_two_exports_in_one_file_one_wins(stage, table, form):
    first, string = form(table.export()), [line_of({"key": "s", "value": "1"})]
    table.redis("SREM", "s", 1)
    second, target = form(table.export()), stage.table()
    target.load(first + second + string, "--if-absent", "--repeated-keys")
    assert sizes(target) == (300, 300)
    target.load(string + first + second, "--repeated-keys")
    assert sizes(target) == (299, 299)
    target.load(first + string, "--repeated-keys")
    assert target.redis("GET", "s") == b"1"


@pytest.mark.parametrize(
    "at, name, text", [(0, "value", "is damaged"), (9, "key", "cannot be read")]
)
@pytest.mark.blocks
def test_a_damaged_item_is_refused(table, at, name, text):
    item = json.loads((lines := table.export())[at])
    item.pop("partition_key_base64", None)
    lines[at] = line_of(with_bytes(item, name, bytes_of(item, name) + b"?"))
    table.redis("SADD", "s", "later")
    assert text in table.load(lines, status=1)
    assert sizes(table) == (301, 301)
    table.assert_clean()


@pytest.mark.parametrize("scope", ["s", "other"])
def test_parts_keep_their_partition_key(stage, scope):
    table, query = stage.table(4, slots="off"), f"partition_key={scope}"
    table.call("redis", "SADD s " + " ".join(map(str, range(2500))), query)
    lines = table.export()
    for files in [lines], [lines[1:], lines[:1]]:
        table.call("redis", "SADD s later", query)
        for file in files:
            table.load_part(file)
        assert table.call("redis", "SMEMBERS s", query).startswith(b"*2500")
        assert table.check()["keys"] == 1 and len(table.items()) == len(lines)


def test_with_slots_a_key_is_its_own_partition_key(stage):
    source, target = stage.table(4, slots="off"), stage.table(4)
    source.call("notebook", "diary rain", "partition_key=diary")
    target.load(source.export())
    target.call("notebook", "diary sun", "partition_key=diary")
    assert target.call("notebook", "diary", "partition_key=diary") == b"2 rain sun"
    target.assert_clean()


@pytest.mark.blocks
def test_a_load_starts_again_when_its_lease_ends(stage, table):
    def expire(_):
        [lease] = target.items(b"\xffv")
        touch = {"op": "touch", "key_base64": lease["key_base64"], "ttl": "1ms"}
        target.http("POST", "/batch", [touch])
        shortly("its parts are deleted", lambda: not target.items())

    table.redis("SADD", "s", *range(5000))
    lines, target = table.export(), stage.table()
    with stage.relay.acting(b"/keys/load", expire, [2]):
        target.load(lines)
    assert sizes(target) == (5000, 5000)


def test_a_blocked_client_gets_an_imported_list(stage, table):
    table.redis("RPUSH", "jobs", *range(300))
    (target := stage.table()).redis.send("BLPOP", "jobs", 0)
    target.load(table.export())
    assert target.redis.read() == [b"jobs", b"0"]


@pytest.mark.parametrize("member, count", [(0, 302), ("new", 303)])
@pytest.mark.blocks
def test_a_prefix_is_selected_by_the_server(stage, table, member, count):
    table.redis("SADD", "other", *range(5000))
    stage.relay.received = 0
    with stage.relay.acting(b"%FFm", lambda _: table.redis("SADD", "s", member)):
        lines = table.export("--prefix", "s")
    assert len(lines) == count and stage.relay.received < 3 * len(b"".join(lines))
