# SPDX-License-Identifier: MIT
"""The commands that kvs has from Redis 8. The comparison installs that from
conda-forge, unless REDIS8 names its program."""
import os
import random

import pytest
from harness import installed, redis_server
from serving import ask, cluster_of, connect, refused

ONE = "65cd25028f98f158"  # the digest of 1
VERSION = "plugins.transport.resp.redis_version=7.4.0"


@pytest.fixture
def port(source, build):
    with cluster_of(source, build, 1, VERSION) as c:
        yield c.servers[0].ports["resp"]
        assert c.servers[0].ctl("check", "--keys")[0] == 0
        c.servers[0].stop()


@pytest.fixture
def redis_port(build, tmp_path):
    program = os.environ.get("REDIS8") or installed(
        "redis-server", "redis-server>=8.4", f"{build}/redis8"
    )
    if program is None:
        pytest.skip("it needs Redis 8.4 or later, or micromamba to install it")
    with redis_server(tmp_path, program=program) as (_, port):
        yield port


def test_examples(port):
    r = connect(port)
    assert b"7.4.0" in r("HELLO") and b"redis_version:7.4.0" in r("INFO")
    assert len(ask(r, "CLUSTER MYSHARDID")) == 40
    for n in 1, 2, 3:
        r("XADD", "x", n, "f", "v")
    for group in "gh":
        ask(r, f"XGROUP CREATE x {group} 0")
        ask(r, f"XREADGROUP GROUP {group} c COUNT 2 STREAMS x >")
    assert refused(ask(r, "XACKDEL x g IDS 2 1 no"), "Invalid stream ID")
    for line, reply in (
        ("XACKDEL x g ACKED IDS 3 1 1 3", [2, -1, -1]),
        ("XACKDEL x h ACKED IDS 1 1", [1]),
        ("XDELEX x ACKED IDS 3 1 2 3", [-1, 2, 2]),
        ("XDELEX x DELREF IDS 3 3 2 3", [1, 1, -1]),
        ("XPENDING x h - + 9", []),
        ("XLEN x", 0),
        ("DELEX x", 1),
        ("SET s 1 IFNE 2", "OK"),
        ("DIGEST s", ONE.encode()),
        ("DELEX s IFNE 1", 0),
        (f"DELEX s IFDEQ {ONE.upper()}", 1),
    ):
        assert ask(r, line) == reply, line


def random_lines(rng, size):
    def some(words):
        return rng.choice(words.split(","))

    yield "DEL x"
    yield from (f"XADD x {n + 1} f {n}" for n in range(size))
    for n in range(size + 1, size + 150):
        start, count = rng.randint(1, size), rng.choice((1, 2, 5, size // 4))
        ids = " ".join(str(start + rng.randrange(count)) for _ in range(count))
        ids = f"IDS {count + rng.choice([0] * 20 + [-1, 1])} {ids}"
        mode = some("," * 3 + "KEEPREF,DELREF,ACKED,ACKED," * 3 + "no,ACKED DELREF")
        options = some(f"{mode} {ids},{ids} {mode}")
        key, group = some("x," * 20 + "s,none"), some("g,h,i")
        condition = some("IFEQ,IFNE,IFDEQ,IFDNE,no,") + some(f" 1, 2, {ONE},")
        yield from some(
            f"XADD x {n} f v,XGROUP CREATE x {group} {some('0,0,$')},"
            f"XREADGROUP GROUP {group} {some('c,d')} COUNT {start} STREAMS x >,"
            f"XDELEX {key} {options},XACKDEL {key} {group} {options},"
            f"XACKDEL {key} {group} {options},XDEL x {start},XPENDING x {group},"
            f"DELEX s {condition},SET s {some('1,2')} {condition};DIGEST s,SADD s 1"
        ).split(";")
    yield from ("XRANGE x - +", *(f"XPENDING x {group}" for group in "ghi"))


def test_compared_with_redis(port, redis_port):
    def events(listener):
        return list(iter(lambda: listener.read()[2:], [b"__keyspace@0__:end", b"set"]))

    clients, listeners = ([connect(p) for p in (port, redis_port)] for _ in range(2))
    for r, listener in zip(clients, listeners):
        ask(r, "CONFIG SET notify-keyspace-events KA")
        listener("PSUBSCRIBE", "__keyspace@0__:*")
    for seed in range(300):
        lines = random_lines(random.Random(seed), (8, 60, 400)[seed % 3])
        commands = [line.split() for line in (*lines, "SET end 1")]
        for command, ours, theirs in zip(
            commands, *(r.pipeline(commands) for r in clients)
        ):
            assert ours == theirs, (seed, command)
        assert events(listeners[0]) == events(listeners[1]), seed
