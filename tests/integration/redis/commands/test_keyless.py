# SPDX-License-Identifier: MIT
"""Commands without a key, with the sample in sdk/template/keyless."""
import itertools
import signal
import subprocess
from urllib.request import urlopen

import pytest
import resp
from serving import ask, cluster_of, refused, until

PLUGINS = "plugins.command={prefix: {}}"
NUMBERS = itertools.count(1)
FILL = "for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, i) end"
SLOTS = {"slots": "on", "partitions": 4}


@pytest.fixture(scope="module")
def cluster(source, build):
    settings = "plugins.transport.resp.databases=1024", "node.threads=2"
    with cluster_of(source, build, 1, PLUGINS, *settings) as c:
        yield c
        c.servers[0].stop()


@pytest.fixture(params=[{}, SLOTS], ids=["one", "slots"])
def r(cluster, request):
    table = f"redis-{(number := next(NUMBERS))}"
    cluster.create(table, **request.param)
    r = cluster.servers[0].redis()
    assert r("SELECT", number) == "OK"
    r.table = table
    return r


def counts(r):
    reply = r("PREFIX.COUNT")
    assert isinstance(reply, list), reply
    return dict(zip(reply[::2], reply[1::2]))


def fill(r, prefix, count):
    """Enough keys for many slices, in eight slots."""
    for tag in range(8):
        assert r("EVAL", FILL, 1, "%s{%d}" % (prefix, tag), count // 8) is None


@pytest.mark.parametrize(
    "partials, wanted",
    [(b"", b"*0\r\n"), (b"\x00\x01x", b"*0\r\n"), (b"\x05ab", b"-ERR the step of")],
)
def test_a_partition_merges_for_a_caller_without_the_plugin(
    cluster, r, partials, wanted
):
    """STEP_MERGE of redis_frame.h with an empty plan, also with partial results that are damaged."""
    context = b"\x04\x00" + partials
    frame = (
        bytes([0, 2, 19, 2, 0, len(context)])
        + context
        + b"*1\r\n$12\r\nPREFIX.COUNT\r\n"
    )
    url = f"http://127.0.0.1:{cluster.servers[0].port}/v1/tables/{r.table}"
    url += f"/procedures/redis/read?partition=0&of={len(cluster.partitions(r.table))}"
    with urlopen(url, frame) as reply:
        assert reply.read().startswith(wanted)


def test_counts_follow_writes_of_every_kind(cluster, r):
    assert counts(r) == {}
    odd = b"a" + b"x" * 2000, b"b" * 2000, b"\xffa", b"\xffa" * 1000, b"", b"a"
    fill(r, "a:", 16000)
    r.pipeline([("SET", key, 1) for key in odd])
    assert [r("PREFIX.ADD", p) for p in (b"\xffa", "a", "a:{1}", "a")] == ["OK"] * 4
    wanted = {b"a": 16002, b"a:{1}": 2000, b"\xffa": 2}
    assert counts(r) == counts(r) == wanted
    assert r("DBSIZE") == 16006 and len(r("KEYS", "*")) == 16006

    replies = r.pipeline([("DEL", odd[0]), ["PREFIX.COUNT"], ("HSET", "ab", "f", 1)])
    assert replies[1][1] == 16001 and counts(r) == wanted
    cluster.servers[0].must("DELETE", f"/v1/tables/{r.table}/items/ab")
    assert counts(r)[b"a"] == 16001

    r("HSET", "ac", "f", 1)
    r("HPEXPIRE", "ac", 300, "FIELDS", 1, "f")
    r("SET", "ad", 1, "PX", 300)
    counts(r)
    until("both have expired", lambda: r("EXISTS", "ac") + r("EXISTS", "ad") == 0)
    assert counts(r)[b"a"] == 16001
    assert r("FLUSHDB") == "OK" and counts(r) == {}
    assert r("PREFIX.ADD", "a") == "OK" and counts(r) == {b"a": 0}


def test_it_needs_a_connection_of_its_own(cluster, r):
    replies = r.pipeline([["MULTI"], ["PREFIX.COUNT"], ["EXEC"]])
    assert refused(replies[1], "inside a transaction")
    assert refused(replies[2], "EXECABORT")
    assert refused(r("EVAL", "return redis.call('prefix.count')", 0), "not allowed")
    url = f"http://127.0.0.1:{cluster.servers[0].port}/v1/tables/{r.table}"
    url += f"/procedures/redis/read?partition=0&of={len(cluster.partitions(r.table))}"
    with urlopen(url, b"PREFIX.COUNT") as reply:
        assert b"needs a connection" in reply.read()
    assert refused(r("PREFIX.ADD", ""), "1 to 64 bytes")
    ask(r, "CONFIG RESETSTAT")
    assert r("PREFIX.ADD", "a") == "OK" and counts(r) == {b"a": 0}
    assert b"cmdstat_prefix.count:calls=1," in ask(r, "INFO commandstats")


def test_tokens_limit_it(source, build, tmp_path):
    def token(name, *words):
        new = build / "bin/kvsd", "token", "new", "--file", file, "--name", name
        return subprocess.check_output([*new, "--role", *words], text=True).strip()

    file = tmp_path / "tokens"
    admin, viewer = token("admin", "admin"), token("viewer", "viewer")
    blind = token("blind", "admin", "--deny", "scan")
    with cluster_of(source, build, 1, PLUGINS, f"node.access.tokens_file={file}") as c:
        r = c.servers[0].redis()
        assert refused(r("PREFIX.COUNT"), "NOAUTH")
        assert r("AUTH", admin) == r("PREFIX.ADD", "a") == "OK"
        assert r("AUTH", viewer) == "OK" and refused(r("PREFIX.ADD", "b"), "NOPERM")
        assert counts(r) == {b"a": 0}
        assert r("AUTH", blind) == "OK" and refused(r("PREFIX.COUNT"), "NOPERM")


def test_it_is_stopped_after_its_time(source, build):
    limit = "plugins.procedure.redis.commands.timeout=1ms"
    with cluster_of(source, build, 1, PLUGINS, limit) as c:
        r = c.servers[0].redis()
        fill(r, "a", 200000)
        until("the prefix is stored", lambda: r("PREFIX.ADD", "a") == "OK")
        assert refused(r("PREFIX.COUNT"), "commands.timeout")


def test_it_is_right_or_refused_through_a_failover_and_a_split(source, build):
    def is_answered():
        reply = r("PREFIX.COUNT")
        assert isinstance(reply, resp.Error) or reply == [b"a", 16000]
        return isinstance(reply, list)

    def is_in_sync():
        return all(len(p["isr"]) == 3 for p in c.partitions("redis-0"))

    with cluster_of(source, build, 3, PLUGINS) as c:
        c.create("redis-0", **SLOTS)
        until("all are in sync", is_in_sync)
        leader = c.leader("redis-0")
        other = next(s for s in c.servers if s is not leader)
        r = other.redis()
        fill(r, "a", 16000)
        assert r("PREFIX.ADD", "a") == "OK" and is_answered()
        leader.stop(signal.SIGKILL)
        until("an answer", is_answered)
        leader.start()
        until("all are in sync", is_in_sync)
        assert other.ctl("tables", "change", "redis-0", "--partitions", "8")[0] == 0
        until("the split", lambda: is_answered() and len(c.partitions("redis-0")) == 8)
        until("an answer", is_answered)
