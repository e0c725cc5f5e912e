# SPDX-License-Identifier: MIT
"""Commands of plugins beside the other features of one server; see probe.c."""
import itertools
import subprocess

import pytest
from serving import PLUGINS, ask, cluster_of, refused

NUMBERS = itertools.count(1)
CALL = "return redis.pcall(unpack(ARGV))"


@pytest.fixture(scope="module")
def cluster(source, build):
    settings = "plugins.transport.resp.databases=1024", "node.threads=2"
    with cluster_of(source, build, 1, PLUGINS, *settings) as c:
        yield c
        c.servers[0].stop()


def database(c, **settings):
    c.create(f"redis-{(number := next(NUMBERS))}", **settings)
    r = c.servers[0].redis()
    r.number = number
    assert r("SELECT", number) == "OK"
    return r


@pytest.fixture(params=[{}, {"slots": "on", "partitions": 4}], ids=["one", "slots"])
def r(cluster, request):
    return database(cluster, **request.param)


def everywhere(r, *words):
    """Its replies alone, in a transaction, and in a script."""
    yield r(*words)
    done = r.pipeline([["MULTI"], words, ["EXEC"]])[2]
    yield done[0] if isinstance(done, list) else done
    yield r("EVAL", CALL, 1, words[1], *words)


def test_the_sample_counts(r):
    replies = list(everywhere(r, "Rate.Take", "a", 2, 900000))
    assert [reply[:2] for reply in replies] == [[1, 1], [1, 0], [0, 0]]
    assert r("GET", "a") == b"2" and 0 < r("PTTL", "a") <= replies[0][2] + 1
    takes = r.pipeline([["RATE.TAKE", n % 20, 3, 900000] for n in range(100)])
    assert [take[0] for take in takes] == [1] * 60 + [0] * 40
    assert refused(ask(r, "RATE.TAKE b 1 0"), "expire time") and not r("EXISTS", "b")
    assert refused(ask(r, "RATE.TAKE b"), "arguments for 'rate.take'")
    assert refused(r("RATE\x0eTAKE", "b", 1, 1), "unknown command")


def test_a_forbidden_call_undoes_all(r):
    for call in "FLUSHDB,PUBLISH c m,EVAL x 0,MULTI,RATE.TAKE a 1 1,NO,GET,".split(","):
        for reply in everywhere(r, *f"PROBE.ADD a SET a 1 ; {call}".split()):
            assert refused(reply, "'probe.add' has a bug"), call
    assert refused(ask(r, "PROBE.READ a SET a 1"), "KVS_COMMAND_READS")
    assert refused(r("EVAL_RO", CALL, 1, "a", "RATE.TAKE", "a", 1, 9000), "read-only")
    assert r("DBSIZE") == 0


def test_a_malformed_reply_undoes_all(r):
    for text in "", ":1\r\n:1\r\n", "*2\r\n:1\r\n", "$9\r\nx\r\n", "_\r\n":
        for reply in everywhere(r, "PROBE.SAY", "a", text):
            assert refused(reply, "not one RESP value") and not r("EXISTS", "a")
    assert refused(r("PROBE.SAY", "a", "-MINE no\r\n"), "MINE") and r("GET", "a") == b""
    r("HELLO", 3)
    assert r("PROBE.SAY", "a", "_\r\n") is None


def test_inner_commands_neither_block_nor_keep_drafts(r):
    assert ask(r, "PROBE.FREE a BLPOP a 0") is None
    r("SET", "a", "x" * 100000)
    lines = "APPEND a 1", "PROBE.ADD a APPEND a 2 ; APPEND a 3", "PROBE.READ a GET a"
    assert r.pipeline([line.split() for line in lines])[2].endswith(b"x123")


def test_keys_stay_in_one_slot(cluster):
    r = database(cluster, slots="on", partitions=4)
    assert ask(r, "PROBE.ADD a INCR {a}b") == 1
    for line in "PROBE.ADD a INCR a ; INCR b", "PROBE.READ a DBSIZE":
        assert refused(ask(r, line), "CROSSSLOT")
    assert r("KEYS", "*") == [b"{a}b"]


def test_others_see_its_writes(cluster, r):
    watcher, cache, listener, worker = (cluster.servers[0].redis() for _ in range(4))
    for client in watcher, cache, worker:
        client("SELECT", r.number)
    watcher("WATCH", "a")
    for line in "HELLO 3", "CLIENT TRACKING ON", "PROBE.READ a GET a":
        ask(cache, line)
    worker.send("BLPOP", "{a}l", 0)
    ask(r, "CONFIG SET notify-keyspace-events K$m")
    listener("SUBSCRIBE", f"__keyspace@{r.number}__:a")
    ask(r, "PROBE.ADD a GET a ; SET a 1 ; RPUSH {a}l job")
    assert watcher.pipeline([["MULTI"], ["EXEC"]])[1] is None
    assert cache.read() == [b"invalidate", [b"a"]]
    assert listener.read()[2] == b"set" and worker.read()[1] == b"job"
    r("CONFIG", "SET", "notify-keyspace-events", "")


def test_a_full_table_lets_it_free(cluster):
    r = database(cluster, max_items=1)
    r("SET", "a", 12)
    assert refused(ask(r, "RATE.TAKE b 1 9000"), "OOM")
    assert refused(ask(r, "PROBE.ADD a EXPIRE a 900 ; SET b 1"), "OOM")
    lines = "MULTI", "EXPIRE a 900", "PROBE.ADD b SET b 1", "EXEC"
    assert refused([ask(r, line) for line in lines][-1], "OOM")
    assert ask(r, "PROBE.FREE a SET a 1 ; GETDEL a") == b"1"


def test_a_full_server_lets_it_read(source, build):
    limit = "plugins.service.storage.memory_limit=32MiB"
    with cluster_of(source, build, 1, PLUGINS, limit) as c:
        r = c.servers[0].redis()
        assert r("SET", "a", "x" * 4_000_000) == "OK"
        assert any(refused(r("SET", n, "x" * 200_000), "OOM") for n in range(400))
        assert len(ask(r, "PROBE.READ a GET a ; GET a ; GET a")) == 4_000_000


def test_the_server_describes_it(cluster):
    r = database(cluster)
    assert ask(r, "COMMAND INFO probe.read")[0][1:6] == [-2, ["readonly"], 1, 1, 1]
    assert ask(r, "COMMAND GETKEYS rate.take a 1 1") == [b"a"]
    names = ask(r, "COMMAND LIST")
    assert b"rate.take" in names and len(set(names)) == ask(r, "COMMAND COUNT")
    assert {module[1] for module in ask(r, "MODULE LIST")} >= {b"rate", b"probe"}
    assert b"module:name=rate,ver=1" in ask(r, "INFO modules")
    ask(r, "CONFIG RESETSTAT")
    ask(r, "RATE.TAKE a 1 900000")
    assert b"cmdstat_rate.take:calls=1," in ask(r, "INFO commandstats")
    assert r("DIGEST", "a") == [b"65cd25028f98f158"], "it hides the built-in one"


@pytest.mark.parametrize(
    "what, setting, error",
    [
        ("time", "procedure.redis.commands.timeout=200ms", "commands.timeout"),
        ("memory", "service.storage.memory_limit=64MiB", "OOM"),
        ("output", "service.storage.memory_limit=1GiB", "exceed 64 MiB"),
    ],
)
def test_limits_stop_it(source, build, what, setting, error):
    with cluster_of(source, build, 1, PLUGINS, "plugins." + setting) as c:
        r = c.servers[0].redis()
        assert refused(r("PROBE.HOG", "a", what), error) and r("EXISTS", "a") == 0
        c.servers[0].stop()


def test_tokens_limit_it(source, build, tmp_path):
    file = tmp_path / "tokens"
    c = cluster_of(source, build, 1, PLUGINS, f"node.access.tokens_file={file}")

    def create(name, *words):
        new = build / "bin/kvsd", "token", "new", "--file", file, "--name", name
        return subprocess.run([*new, *words], capture_output=True, text=True)

    def token(name, *words):
        return create(name, *words).stdout.strip()

    tokens = {
        "'rate.take'": token("outer", "--role", "admin", "--deny", "RATE.TAKE"),
        "'incr'": token("inner", "--role", "admin", "--deny", "incr"),
        "": token("viewer", "--role", "viewer"),
    }
    for slip in "config.set", "json.sett", "rate.*", "-rate.take":
        assert (
            "not a command" in create("x", "--role", "admin", f"--deny={slip}").stderr
        )
    with c:
        r = c.servers[0].redis()
        for named, secret in tokens.items():
            assert r("AUTH", secret) == "OK"
            reply = ask(r, "RATE.TAKE a 1 900000")
            assert refused(reply, "NOPERM") and named in reply
            assert ask(r, "PROBE.READ a EXISTS a") == 0
