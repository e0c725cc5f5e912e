# SPDX-License-Identifier: MIT
"""kvsctl check --keys finds what raw writes have done to large keys, and repairs it."""
import json

import pytest
from harness import shortly
from kinds import KINDS, Writer, state_of
from stage import PART, bytes_of, line_of, with_bytes


@pytest.fixture
def repair(tmp_path):
    def run(table):
        """Returns what was done, and the items that were saved."""
        file = tmp_path / table.name
        told = table.check("--repair", file, "--confirm", table.name)
        table.check()
        saved = list(map(json.loads, file.read_bytes().splitlines()))
        return [f["state"] for f in told["trouble"] if f["kind"] == "torn"], saved

    return run


def one_key(stage, rng, kind):
    """Returns a table, its key, and the head, the marker and the parts of that."""
    table, key = stage.table(rng.choice([1, 4])), b"{k}" + kind.encode()
    Writer(table, rng).add(kind, key, 300)
    shortly("the garbage is gone", lambda: len(table.items(b"\xffc")) <= 1)
    items = [i for i in table.items() if not bytes_of(i, "key").startswith(b"\xffa")]
    return table, key, items


@pytest.mark.parametrize("kind", KINDS)
def test_a_part_is_missing(stage, rng, repair, kind):
    table, key, items = one_key(stage, rng, kind)
    assert table.check()["keys"] == 1
    before = state_of(table, key)
    table.write("delete", [items.pop(rng.randrange(2, len(items)))])
    [finding] = table.check(status=8)["trouble"]
    assert finding["name"] == key.decode()
    assert repair(table) == (["salvaged"], items)
    length, members, *_ = state_of(table, key)
    assert length == len(members) >= before[0] - 64
    assert kind == "pieces" or all(member in before[1] for member in members)
    table.assert_clean()


def test_a_stream_keeps_its_groups(stage, rng, repair):
    table, key, items = one_key(stage, rng, "jobs")
    before = state_of(table, key)
    table.write(
        "delete", [i for i in items if bytes_of(i, "key")[10:12] in (b"oo", b"oc")]
    )
    repair(table)
    assert state_of(table, key) == before


@pytest.mark.blocks
def test_a_score_is_of_another_moment(stage, repair):
    (table := stage.table()).redis("ZADD", "z", *range(600))
    member = table.items(b"\xffm")[0]
    table.redis("ZINCRBY", "z", 1, bytes_of(member, "key")[16:])
    table.write("put", [member])
    assert repair(table)[0] == ["salvaged"]
    assert all(a == b for _, a, b in state_of(table, b"z")[1])


@pytest.mark.parametrize("kind", ["set", "notebook"])
class TestEitherProcedure:
    def test_the_marker_is_missing(self, stage, rng, repair, kind):
        table, key, items = one_key(stage, rng, kind)
        before = state_of(table, key)
        table.write("delete", [items[1]])
        assert repair(table)[0] == ["restored"]
        assert state_of(table, key) == before
        table.assert_clean()

    def test_two_heads_share_their_parts(self, stage, rng, repair, kind):
        table, key, items = one_key(stage, rng, kind)
        before, twin = state_of(table, key), key.decode() + "2"
        table.write("put", [items[0] | {"key": twin, "partition_key": twin}])
        assert repair(table)[0] == ["restored"]
        assert state_of(table, key) == state_of(table, twin.encode()) == before

    def test_the_head_is_damaged(self, stage, rng, repair, kind):
        table, _, items = one_key(stage, rng, kind)
        table.write("put", [with_bytes(items[0], "value", b"\1")])
        states, saved = repair(table)
        assert states == ["removed"] and saved[1:] == items[1:]
        table.assert_clean()

    def test_only_the_head_has_come(self, stage, rng, repair, kind):
        (table := stage.table()).write("put", one_key(stage, rng, kind)[2][:1])
        assert repair(table)[0] == ["removed"]
        table.assert_clean()

    @pytest.mark.blocks
    def test_only_parts_have_come(self, stage, rng, repair, kind):
        (table := stage.table()).write("put", one_key(stage, rng, kind)[2][2:])
        items = table.items()
        assert table.check(status=8)["stray"] == 300
        assert repair(table) == ([], items) and not table.items()


def test_the_saved_file_brings_a_scattered_key_back(stage, repair):
    source, table = stage.table(), stage.table(4)
    source.redis.pipeline([["SADD", "a", *range(300)], ["RENAME", "a", "b"]])
    head, _, *parts = source.items()
    table.write("put", [head, *parts])
    states, saved = repair(table)
    table.load(map(line_of, saved))
    assert states == ["removed"] and state_of(table, b"b") == state_of(source, b"b")


@pytest.mark.blocks
def test_parts_with_a_partition_key(stage, repair):
    """Redis clients do not see those of one key, and no cleaner those of the other."""
    source, table = stage.table(), stage.table()
    members = " ".join(map(str, range(1200)))
    source.call(
        "redis", f"SADD k {members}\nSADD old {members}\nDEL old", "partition_key=k"
    )
    head, *parts = source.items()
    # Up to 0.9.0, that call gave its partition key to the parts of both keys.
    for part in parts:
        part.pop("partition_key_base64", None)
        part["partition_key"] = "k"
    table.write("put", [head, *parts])
    told = table.check(status=8)
    # The cleaner of the source may have removed some parts of the deleted key.
    assert (told["torn"], told["stray"]) == (1, len(parts) - 1201)
    assert repair(table)[0] == ["restored"]
    assert len(table.redis("SMEMBERS", "k")) == 1200
    assert table.call("redis", "SMEMBERS k", "partition_key=k").startswith(b"*1200")
    table.assert_clean()


def test_a_repair_needs_a_confirmation_and_a_new_file(stage, tmp_path):
    table, file = stage.table(), tmp_path / "saved"
    own = with_bytes({"value": "mine"}, "key", b"\xffm12345678a")
    table.write(
        "put", [own, with_bytes(own, "key", b"\xffm12345678b") | {"content_type": PART}]
    )
    table.run("check")
    assert b"--repair" in table.run("check", "--keys", "-o", "table", status=8).stdout
    assert (
        b"no import" in table.run("check", "--keys", "--repair", file, status=2).stderr
    )
    table.check("--repair", tmp_path, "--confirm", table.name, status=1)
    assert len(table.items()) == 2 and not file.exists()
    table.check("--repair", file, "--confirm", table.name)
    assert len(table.items()) == 1
