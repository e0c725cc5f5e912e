# SPDX-License-Identifier: MIT
"""Commands that may return less end their page in time. Others are refused without effect."""
import random

import pytest
from resp import Error

MIB = 1 << 20


def sizes(seed):
    """About 80 MiB in pieces of very different sizes."""
    dice, found = random.Random(seed), []
    while sum(found) < 80 * MIB:
        found.append(dice.choice([0, 10, 5000, 100_000, MIB, 9 * MIB, 15 * MIB]))
    return found


def pages_of(ask):
    pages = list(iter(ask, []))
    assert len(pages) > 1
    return [entry for page in pages for entry in page]


@pytest.fixture
def backlog(start):
    r = start().servers[0].redis()
    entries = []
    for n, size in enumerate(sizes(1)):
        fields = [b"job", bytes([n % 256]) * size]
        entries.append([r("XADD", "jobs", "*", *fields), fields])
    return r, entries


def test_every_way_to_read_gets_each_entry_once(backlog):
    r, entries = backlog
    last = "0"

    def read(*words, after=None):
        nonlocal last
        reply = r(*words, "STREAMS", "jobs", after or last)
        page = reply[0][1] if reply else []
        last = page[-1][0] if page else "0"
        return page

    def claim():
        nonlocal last
        if last == b"0-0":
            return []
        last, page, gone = r("XAUTOCLAIM", "jobs", "g", "heir", 0, last, "COUNT", 9999)
        assert page and gone == []
        return page

    group = "XREADGROUP", "GROUP", "g", "worker"
    assert r("XGROUP", "CREATE", "jobs", "g", 0) == "OK"
    assert pages_of(lambda: read("XREAD")) == entries
    assert pages_of(lambda: read(*group, "COUNT", 9999, after=">")) == entries
    assert r("XPENDING", "jobs", "g")[0] == len(entries)
    assert pages_of(lambda: read(*group)) == entries
    assert pages_of(claim) == entries
    assert {p[3] for p in r("XPENDING", "jobs", "g", "-", "+", 9999)} == {3}


def test_a_backlog_hides_neither_other_streams_nor_other_commands(backlog):
    r, entries = backlog
    urgent = [r("XADD", "urgent", "*", "a", b"x" * 8 * MIB), [b"a", b"x" * 8 * MIB]]
    read = "XREAD", "STREAMS", "jobs", "urgent", 0, 0
    jobs, others = r(*read)
    assert jobs[1] == entries[: len(jobs[1])] and others == [b"urgent", [urgent]]
    replies = r.pipeline([["MULTI"], read[:3] + (0,), ["INCR", "n"], ["EXEC"]])[-1]
    assert replies[0][0][1] == entries[: len(replies[0][0][1])] and replies[1] == 1
    script = "return #redis.call('XREAD', 'STREAMS', KEYS[1], 0)[1][2]"
    assert 0 < r("EVAL", script, 1, "jobs") < len(entries)


@pytest.mark.parametrize("limit", ["procedures.writes_max=30000", "memory_limit=12MiB"])
def test_many_small_entries_stay_within_the_other_limits(start, limit):
    r = start("plugins.service.storage." + limit).servers[0].redis()
    for _ in range(20):
        r.pipeline([["XADD", "jobs", "*", "a", 1]] * 4000)
    r("XGROUP", "CREATE", "jobs", "g", 0)

    def work():
        reply = r("XREADGROUP", "GROUP", "g", "worker", "STREAMS", "jobs", ">")
        assert not isinstance(reply, Error)
        ids = [entry[0] for entry in reply[0][1]] if reply else []
        for at in range(0, len(ids), 1000):
            r("XACK", "jobs", "g", *ids[at : at + 1000])
        return ids

    assert len(set(pages_of(work))) == 80000


@pytest.mark.parametrize("command", ["HSCAN", "SSCAN", "ZSCAN", "SCAN"])
def test_a_scan_returns_everything(start, command):
    r = start().servers[0].redis()
    names = {b"%d " % n + b"x" * size for n, size in enumerate(sizes(2))}
    for name in names:
        write = {
            "HSCAN": ("HSET", "k", name[:20], name),
            "SSCAN": ("SADD", "k", name),
            "ZSCAN": ("ZADD", "k", 1, name),
            "SCAN": ("SETNX", name, 1),
        }
        assert r(*write[command]) == 1
    cursor, page_count, found = 0, 0, []
    while cursor != b"0":
        key = [] if command == "SCAN" else ["k"]
        cursor, page = r(command, *key, cursor, "COUNT", 9999)
        assert page
        found += {"HSCAN": page[1::2], "ZSCAN": page[::2]}.get(command, page)
        page_count += 1
    assert page_count > 1 and sorted(found) == sorted(names)


def test_other_replies_are_whole_or_refused_without_effect(start):
    r = start().servers[0].redis()
    members = [b"%04d" % n * 10_000 for n in range(1800)]
    for at in range(0, len(members), 100):
        some = members[at : at + 100]
        r("RPUSH", "list", *some)
        r("SADD", "set", *some)
        r("ZADD", "zset", *(word for m in some for word in (m[:4], m)))
    for line in (
        "LRANGE list 0 -1; LPOP list 1790; SMEMBERS set; SPOP set 1790; ZRANGE zset 0 -1;"
        "ZPOPMIN zset 1790; SORT list ALPHA"
    ).split(";"):
        assert "would exceed 64 MiB" in r(*line.split())
    assert r("LRANGE", "list", 0, 1199) == members[:1200]
    assert r("LPOP", "list", 1200) == members[:1200]
    assert r("ZPOPMAX", "zset", 1200)[::2] == members[:599:-1]
    popped = r("SPOP", "set", 1200)
    assert sorted(popped + r("SMEMBERS", "set")) == members and len(popped) == 1200
    assert r("LRANGE", "list", 0, -1) == members[1200:]
    assert r("ZRANGE", "zset", 0, -1) == members[:600]


def test_a_page_leaves_room_for_the_rest_of_its_unit(backlog):
    r, entries = backlog
    r("SET", "other", b"x" * 15 * MIB)
    read = ["XREAD", "STREAMS", "jobs", 0]
    [[_, page]], other = r.pipeline([["MULTI"], read, ["GET", "other"], ["EXEC"]])[-1]
    is_right = page and page == entries[: len(page)] and len(other) == 15 * MIB
    assert is_right
    script = "return {redis.call(unpack(ARGV)), redis.call(unpack(ARGV))}"
    first, second = r("EVAL", script, 0, *read)
    is_right = first == second and first[0][1] == entries[: len(first[0][1])]
    assert is_right
