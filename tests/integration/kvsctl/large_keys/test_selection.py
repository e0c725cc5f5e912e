# SPDX-License-Identifier: MIT
"""An export with --key or --prefix has exactly those keys, however they are stored."""
import itertools
import json

import pytest
from kinds import contents
from stage import bytes_of, with_bytes

STARTS = b"a", b"ab", b"b", b"\xff", b"\xffi", b"\xff\xff"
NAMES = [a + b for a, b in itertools.product(STARTS, [b"", b"c", b"c" * 2000])]


@pytest.mark.parametrize("partitions", [1, 4])
@pytest.mark.parametrize("sizes", [[0], [0, 1], [0, 1, 300]], ids=str)
def test_random_selections(stage, rng, sizes, partitions):
    source, target = stage.table(partitions), stage.table(partitions)
    for name in NAMES:
        size = rng.choice(sizes)
        source.redis(*["SADD", name, *range(size)] if size else ["SET", name, 1])
    states = contents(source)
    choices = [
        (["--prefix", start], [name for name in NAMES if name.startswith(start)])
        for start in STARTS
        if start != b"\xff"  # that is also the prefix of the items of all long keys
    ]
    for count in 1, 1, 2, 2, 3, 5, len(NAMES):
        keys = rng.sample(NAMES, count)
        choices.append(([word for key in keys for word in ("--key", key)], keys))
    for words, keys in choices:
        done = source.run("export", *words)
        assert not done.stderr and not target.load([done.stdout])
        assert contents(target) == {key: states[key] for key in keys}
        target.assert_clean()


def test_other_keys_are_not_read(stage):
    table = stage.table()
    table.redis.pipeline([("SET", key, 1) for key in "az"])
    table.redis("SET", "m", "x" * 1_000_000)
    before = stage.relay.received
    assert len(table.export("--key", "z", "--key", "a")) == 2
    assert stage.relay.received - before < 500_000


def test_a_binary_key_is_not_taken_for_an_escaped_one(stage):
    table = stage.table()
    keys = b"a", b"\xff\x01a"
    table.write("put", [with_bytes({"value": "1"}, "key", key) for key in keys])
    for key in keys:
        (line,) = table.export("--prefix", key)
        assert bytes_of(json.loads(line), "key") == key


def test_a_missing_key_is_named(stage):
    table = stage.table()
    table.redis("SET", "a", 1)
    said = table.run("export", "--key", "a", "--key", "c").stderr
    assert said == b"warning: the key 'c' was not found\n"


@pytest.mark.parametrize("words", [["--key", ""], ["--key", "a", "--prefix", "a"]])
def test_an_unclear_choice_of_keys_is_refused(stage, words):
    table = stage.table()
    table.redis("SET", "a", 1)
    done = table.run("export", *words, status=2)
    assert b"--key" in done.stderr and not done.stdout
