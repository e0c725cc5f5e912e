# SPDX-License-Identifier: MIT
"""What a server does only with much data: huge pages, and work in groups and blocks."""
import pathlib
import random
import re

import pytest
from harness import until

MIB = 1 << 20
FAR = 4_000_000_000_000  # a deadline in milliseconds


def memory(server, name):
    text = pathlib.Path(f"/proc/{server.process.pid}/smaps_rollup").read_text()
    return int(re.search(name + r":\s+(\d+)", text)[1]) * 1024


def can_join():
    setting = pathlib.Path("/sys/kernel/mm/transparent_hugepage/enabled")
    release = pathlib.Path("/proc/sys/kernel/osrelease").read_text()
    is_recent = tuple(map(int, re.findall(r"\d+", release)[:2])) >= (6, 1)
    return is_recent and setting.exists() and "[madvise]" in setting.read_text()


def test_deadlines_follow_a_model(start):
    server = start().servers[0]
    r, dice, model = server.redis(), random.Random(1), {}

    def command():
        key, at, draw = (
            f"k{dice.randrange(60000)}",
            FAR + dice.randrange(500),
            dice.random(),
        )
        if draw < 0.7:
            model[key] = at
            return ["SET", key, "v", "PXAT", at]
        if draw < 0.8:
            model.setdefault(key, -1)
            return ["SET", key, "w", "KEEPTTL"]
        if draw < 0.9:
            model[key] = -1
            return ["SET", key, "v"]
        model.pop(key, None)
        return ["DEL", key]

    def check():
        assert r.pipeline([["PEXPIRETIME", key] for key in model]) == list(
            model.values()
        )
        expiring = sum(at > 0 for at in model.values())
        assert f"keys={len(model)},expires={expiring},".encode() in r(
            "INFO", "keyspace"
        )

    for _ in range(100):
        r.pipeline([command() for _ in range(2000)])
    check()
    server.stop()
    server.start()
    r = server.redis()
    check()
    soon = [key for key in model if dice.random() < 0.5]
    r.pipeline([["PEXPIRE", key, 50] for key in soon])
    for key in soon:
        del model[key]
    until("they are removed", lambda: r("DBSIZE") == len(model))
    check()


@pytest.mark.skipif(not can_join(), reason="this system cannot join pages on request")
def test_huge_pages_are_joined_and_returned(start):
    server = start().servers[0]
    r, value = server.redis(), b"v" * 450
    if (
        "libjemalloc"
        not in pathlib.Path(f"/proc/{server.process.pid}/maps").read_text()
    ):
        pytest.skip("a sanitizer keeps freed memory")
    assert memory(server, "AnonHugePages") == 0
    for n in range(400):
        r("MSET", *(word for i in range(2000) for word in (f"{n}:{i}", value)))
    until("pages are joined", lambda: memory(server, "AnonHugePages") > 100 * MIB)
    for n in range(400):
        if n % 20 != 0:
            r("DEL", *(f"{n}:{i}" for i in range(2000)))
    until("memory is returned", lambda: memory(server, "Anonymous") < 150 * MIB)
    assert r("DBSIZE") == 20 * 2000
    assert r("GET", "380:7") == value


def test_bits_of_long_strings_are_counted_in_blocks(start):
    r, dice = start().servers[0].redis(), random.Random(1)
    for value in b"\xff" * 5000, dice.randbytes(5000):
        r("SET", "bits", value)
        for _ in range(300):
            first, last = sorted(dice.sample(range(len(value)), 2))
            part = value[first:][: last - first + 1]
            expected = bin(int.from_bytes(part, "big")).count("1")
            assert r("BITCOUNT", "bits", first, last) == expected
