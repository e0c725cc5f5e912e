# SPDX-License-Identifier: MIT
"""Things that happen between two steps of a copy. A relay picks the step, so no case depends on time.

    meanwhile.py SOURCE_DIR BUILD_DIR [CASE..]"""
import glob
import itertools
import queue
import re
import signal
import subprocess
import sys

from relays import Delay, relay
from world import WORK, Kvs, Redis, check, everything, same, shortly

FILE = WORK + "/out.rdb"


def relayed_copy(pattern, number, act, *words, **expected):
    port = kvs.rest_port
    with relay(port, pattern, number, act) as kvs.rest_port:
        summary = kvs.ctl("copy", *words, **expected)
    kvs.rest_port = port
    return summary


def export(pattern, number, act):
    """Returns the summary, and a Redis that has loaded the file."""
    return relayed_copy(pattern, number, act, "--to", FILE, "--replace", "--lose", "changes"), Redis(dump=FILE)


def scan_starts_again():
    """As after a failover, kvs no longer knows the cursor: another client has continued the scan."""
    names = [b"", *(b"%s%d" % (start, i) for start in (b"", b"k" * 1022, b"\xff", b"\xff" * 1020) for i in range(250))]
    kvs.c.pipeline([("SET", name, 1) for name in names])

    def spoil(request):
        cursor = re.search(rb"SCAN\r\n.*\n(\d+)", request)[1]
        for _ in range(3):
            cursor = kvs.c("SCAN", cursor, "COUNT", 1)[0]

    for number in (2, 3):
        summary, loaded = export(rb"\nSCAN\r\n", number, spoil)
        check(summary["read"] == summary["copied"] == len(names), kvs.said)
        same(everything(loaded), everything(kvs), "the export")


def table_shrinks():
    """Redis then lists keys again."""
    redis = Redis()
    redis.c("EVAL", "for i = 1, 16000 do redis.call('set', i, 1) end", 0)
    first = redis.c("SCAN", 0, "COUNT", 480)

    def shrink(_):
        redis.c("DEL", *set(redis.c("KEYS", "*")) - set(first[1][-10:]))
        shortly("it repeats keys", lambda: set(first[1]) & set(redis.c("SCAN", first[0], "COUNT", 480)[1]))
    with relay(redis.port, rb"\nSCAN\r\n.*\n[1-9]", 1, shrink) as port:
        check(kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--lose", "changes")["read"] == len(first[1]) == kvs.c("DBSIZE"), kvs.said)


def collection_is_replaced():
    for write, scan, width in (("SADD", b"SSCAN", 1), ("HSET", b"HSCAN", 2), ("ZADD", b"ZSCAN", 2)):
        for size in (30, 1100):
            kvs.c("FLUSHALL")
            kvs.c(write, "k", *range(1100 * width))
            kvs.c(write, "other", *range(-size * width, 0))
            loaded = export(scan + rb"\r\n\$1\r\nk", 3, lambda _: kvs.c("RENAME", "other", "k"))[1]
            check(everything(loaded)[0, b"k"] == everything(kvs)[0, b"k"], f"the export after {write}")
    kvs.c("SADD", "gone", *range(1100))
    summary, loaded = export(rb"SSCAN\r\n\$4\r\ngone", 3, lambda _: kvs.c("DEL", "gone"))
    check((summary["copied"], summary["expired"]) == (1, 1) and loaded.c("KEYS", "*") == [b"k"], kvs.said)


def pending_entries_move():
    """Each is in the file once, whichever consumer has it."""
    kvs.c.pipeline([*(("XADD", "s", i, "a", 1) for i in range(1, 1003)), ("XGROUP", "CREATE", "s", "g", 0),
                    *(("XREADGROUP", "GROUP", "g", name, "COUNT", 501, "STREAMS", "s", ">") for name in "ab")])
    claims = [("XCLAIM", "s", "g", name, 0, entry) for name, entry in (("b", 1), ("a", 1001), ("new", 1002))]
    loaded = export(rb"XPENDING\r\n\$1\r\ns", 2, lambda _: kvs.c.pipeline(claims))[1]
    same(everything(loaded), everything(kvs), "the export")


def list_moves():
    """Each change shifts the elements, but keeps their number."""
    for size, number in ((300, 2), (3000, 3), (3000, 0)):
        kvs.c.pipeline([("DEL", "k"), ("RPUSH", "k", *range(size))])
        loaded = export(b"LRANGE", number, lambda _: kvs.c("LMOVE", "k", "k", "LEFT", "RIGHT"))[1]
        same(everything(loaded), everything(kvs), "the export")
        check("has changed meanwhile" in kvs.said, kvs.said)
    kvs.c.pipeline([("RENAME", "k", "list"), ("SADD", "k", *range(1100))])
    steps = iter([("PING",), ("RENAME", "list", "k")])
    relayed_copy(b"SSCAN|LRANGE", 0, lambda _: kvs.c(*next(steps, ("LMOVE", "k", "k", "LEFT", "RIGHT"))), "--to", FILE, "--replace", "--match", "k")
    same(everything(Redis(dump=FILE)), everything(kvs), "a set that became such a list")


def source_changes():
    redis = Redis()
    redis.c("RPUSH", "k", *range(300))
    with relay(redis.port, b"LRANGE", 2, lambda _: redis.c("LPOP", "k")) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", status=1, says=["has changed meanwhile", "--lose changes"])
    kvs.ctl("copy", redis.url, "--replace")
    check("warning" not in kvs.said, kvs.said)
    redis.c.pipeline([("XADD", "s", 5, "a", 1), ("XADD", "other", 1, "a", 1)])
    with relay(redis.port, b"XINFO", 1, lambda _: redis.c("RENAME", "other", "s")) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--replace", "--match", "s")
    check(everything(kvs)[0, b"s"] == everything(redis)[0, b"s"], "the stream that was replaced")
    redis.c("SET", "t", 1)
    with relay(redis.port, rb"\nGET\r", 1, lambda _: redis.c("RENAME", "k", "t")) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--replace", "--match", "t")
    check(everything(kvs)[0, b"t"] == everything(redis)[0, b"t"], "the string that became a list")


def only_programs_change_the_source():
    """The server also writes to its log when it removes an expired key and its parts."""
    def await_removal(_):
        shortly("the parts are gone", lambda: not kvs.api("GET", "/v1/tables/redis-0/items?prefix=%FFm&limit=1")["items"])

    kvs.c.pipeline([("SET", "k", 1), ("SADD", "old", *(b"%500d" % i for i in range(300))), ("PEXPIRE", "old", 1000)])
    relayed_copy(rb"\nSCAN\r\n", 1, await_removal, "--to", FILE, "--replace")
    check("meanwhile" not in kvs.said, kvs.said)
    for write in (("SET", "new", 1), ("DEL", "new"), ("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")):
        relayed_copy(rb"\nSCAN\r\n", 1, lambda _: kvs.c(*write), "--to", FILE, "--replace", status=1, says="--lose changes")
    kvs.c("FUNCTION", "FLUSH")


def key_is_replaced():
    """By one with another deadline, and perhaps of another type. A file and a server get the new one."""
    redis, entries = Redis(), lambda key, ids: [("XADD", key, i, key, 1) for i in ids]
    string, items = lambda key: [("SET", key, key)], lambda key, size=1100: [("RPUSH", key, key, *range(size))]
    stream = [*entries("k", range(1, 1100)), ("XGROUP", "CREATE", "k", "g", 0)]
    for old, new, pattern, number in ((stream, entries("new", range(50, 150)), b"XRANGE", 4),
                                      (stream, entries("new", [1]), b"XINFO", 1),
                                      (stream, entries("new", [1]), b"XINFO", 2),
                                      (stream, items("new"), b"XINFO", 3),
                                      (string("k"), string("new"), rb"\nGET\r", 1),
                                      (string("k"), items("new"), rb"\nGET\r", 1),
                                      (items("k", 100), items("new"), b"LRANGE", 2),
                                      (items("k"), items("new"), b"LRANGE", 3),
                                      (items("k"), string("new"), b"LRANGE", 3)):
        for target in (FILE, redis.url):
            kvs.c.pipeline([("DEL", "k"), *old, ("EXPIRE", "k", 9000), *new, ("EXPIRE", "new", 5000)])
            summary = relayed_copy(pattern, number, lambda _: kvs.c("RENAME", "new", "k"), "--to", target, "--replace", "--match", "k")
            check(summary["read"] == summary["copied"] == 1, kvs.said)
            same(everything(Redis(dump=FILE) if target == FILE else redis), everything(kvs), f"{target} after {pattern}")


def key_is_too_large_for_one_step():
    """While it changes, the target keeps its last whole value, also if the user may not send WATCH."""
    redis = Redis("--client-output-buffer-limit", "normal 1mb 0 0")
    redis.c("ACL", "SETUSER", "default", "-@transaction")
    redis.c("RPUSH", "k", *range(3000))
    seen = []

    def rotate(_):
        if len(seen) < 20:
            redis.c("LMOVE", "k", "k", "LEFT", "RIGHT")
            seen.append(kvs.c("EXISTS", "k"))
    with relay(redis.port, b"LRANGE", 0, rotate) as port:
        copy = subprocess.Popen(kvs.words("copy", f"redis://127.0.0.1:{port}", "--follow"), stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
        shortly("it has begun", lambda: seen)
        copy.send_signal(signal.SIGUSR1)
        said = copy.communicate()[1]
    check(copy.returncode == 0 and b"when it stops changing" in said and seen == [0] * 20, (said, seen))
    same(everything(kvs), everything(redis), "after the switch")


def estimate_is_stored():
    """PFCOUNT changes the bytes of a HyperLogLog, but not its members."""
    redis = Redis()
    redis.c.pipeline([("PFADD", "sparse", 1, 2), ("PFADD", "dense", *range(5000))])
    kvs.ctl("copy", redis.url)
    check(redis.c("PFCOUNT", "sparse") == 2 and redis.c("PFCOUNT", "dense") > 0, "the estimates")
    kvs.ctl("verify", redis.url)


def terminal_closes():
    kvs.c("SET", "k", 1)
    port, started = kvs.rest_port, queue.Queue()
    with relay(port, rb"\nSCAN\r\n", 1, lambda _: started.get().send_signal(signal.SIGHUP)) as kvs.rest_port:
        copy = subprocess.Popen(kvs.words("copy", "--to", WORK + "/hangup.rdb"), preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL))
        started.put(copy)
        check(copy.wait() == 130 and not glob.glob(WORK + "/hangup*"), f"{copy.returncode}, {glob.glob(WORK + '/hangup*')}")
    kvs.rest_port = port


def library_is_renamed():
    redis, code = Redis(), "\nredis.register_function('f', function() end)"
    kvs.c("FUNCTION", "LOAD", "#!lua name=before" + code)
    if redis.c("FUNCTION", "LOAD", "#!lua name=after" + code) == b"after":  # from version 7 on
        kvs.ctl("copy", redis.url, status=1, says="f already exists")
    kvs.c("FUNCTION", "FLUSH")


def write_to_kvs_is_late():
    redis, delay = Redis(), Delay()
    redis.c("RPUSH", "k", "copied")
    relayed_copy(b"RPUSH", 1, delay, redis.url)
    kvs.c("RPUSH", "k", "newer")
    delay.deliver()
    check(everything(kvs) == {(0, b"k"): ("list", -1, [b"copied", b"newer"])}, everything(kvs))


def write_to_redis_is_late():
    redis, delay = Redis(), Delay()
    kvs.c("RPUSH", "k", "copied")
    with relay(redis.port, b"RPUSH", 1, delay) as port:
        copy = subprocess.Popen(kvs.words("copy", "--to", f"redis://127.0.0.1:{port}", "--follow"), stdin=subprocess.DEVNULL)
        shortly("it is written again", lambda: redis.c("EXISTS", "k"))
        copy.send_signal(signal.SIGUSR1)
        check(copy.wait() == 0, "the copy has failed")
    redis.c("RPUSH", "k", "newer")
    delay.deliver()
    check(redis.c("LRANGE", "k", 0, -1) == [b"copied", b"newer"], everything(redis))


def table_acknowledges_early():
    """With acks=none, a restart must not undo a part of a copy, and the way back must wait for writes that are not committed yet."""
    redis, back, port, requests = Redis(), Redis(), kvs.rest_port, []
    redis.c("SET", "k", "copied")
    kvs.ask("POST", "/v1/tables", b'{"name": "redis-5", "partitions": 1, "acks": "none"}', [("Content-Type", "application/json")])
    check("redis-5" in kvs.tables(), "the table was not created")
    relayed_copy(b"/run", 0, requests.append, redis.url, "--db", "0=5")
    check(all(b"/run?acks=all" in r for r in requests), requests)
    with relay(port, rb"redis-5/procedures/redis/run\?acks=all", 2, requests.append) as kvs.rest_port:  # at the start, and at the switch
        copy = subprocess.Popen(kvs.words("copy", "--to", back.url, "--db", "5=0", "--follow"), stdin=subprocess.DEVNULL)
        shortly("it follows", lambda: back.c("EXISTS", "k"))
        copy.send_signal(signal.SIGUSR1)
        check(copy.wait() == 0, "the copy has failed")
    kvs.rest_port = port


def scan_is_refused():
    """That says nothing about the keys, also if INFO counts none."""
    redis = Redis("--rename-command", "SCAN", "")
    redis.c("SET", "k", "theirs")
    kvs.c("SET", "k", "ours")
    with relay(redis.port, b"SCAN", 0, len, rewrite=lambda data: data.replace(b"db0:keys", b"no0:keys")) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--replace", status=1, says="list its keys")
    check(kvs.c("GET", "k") == b"ours", kvs.said)


def fields_expire():
    """Another kvs is the server. A field that is gone when its deadline is asked for must not arrive without one."""
    other, far = Kvs(), 4_000_000_000_000
    url, deadlines = f"redis://127.0.0.1:{other.port}", lambda side, key: side.c("HPEXPIRETIME", key, "FIELDS", 3, 0, 2, 4)
    for key, size in ("small", 6), ("large", 9000):
        other.c.pipeline([("HSET", key, *range(size)), ("HPEXPIREAT", key, far, "FIELDS", 2, 0, 2)])
    with relay(other.port, rb"HPEXPIRETIME\r\n\$5\r\nsmall", 1, lambda _: other.c("HPEXPIRE", "small", 0, "FIELDS", 1, 2)) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}")
    check([[min(at, 0) for at in deadlines(kvs, key)] for key in ("small", "large")] == [[0, -2, -1], [0, 0, -1]], kvs.said)
    kvs.ctl("verify", url)
    kvs.c("HPEXPIREAT", "large", far + 100_000, "FIELDS", 1, 2)
    kvs.ctl("verify", url, status=8)
    kvs.ctl("copy", "--to", url, "--merge", "--lose", "conflicts")
    check(deadlines(other, "large")[1] > far + 50_000, kvs.said)
    with relay(other.port, rb"HPEXPIRETIME\r\n\$5\r\nsmall", 1, lambda _: other.c("HSET", "small", 0, "lasting")) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--merge", "--lose", "conflicts,changes")
    check((kvs.c("HGET", "small", 0), deadlines(kvs, "small")[0]) == (b"lasting", -1), "a value has the deadline of another moment")
    fields = range(0, 9000, 2)
    kvs.c("HPEXPIREAT", "large", far, "FIELDS", len(fields), *fields)
    kvs.ctl("copy", "--to", url, "--merge", "--lose", "conflicts")
    check(other.c("HLEN", "large") == len(fields), "the copy has a further field")
    with relay(other.port, rb"HPEXPIREAT", 0, lambda _: None, rewrite=lambda data: re.sub(rb"\n[34][09]{5}\d{7}\r", b"\n1000000000000\r", data)) as port:
        kvs.ctl("copy", "--to", f"redis://127.0.0.1:{port}", "--merge", "--lose", "conflicts,changes")  # each piece has expired when it arrives
    check(other.c("HLEN", "large") < 50, kvs.said)
    other.stop()


def fields_are_exchanged():
    """Between the fields of a hash and their deadlines. The second server does not know DUMP."""
    other = Kvs()

    def exchange(_):
        other.c.pipeline([("HDEL", "k", 0, 2), ("HSET", "k", "a", 1, "b", 2)])

    for size, has_deadline, dump in itertools.product((20, 600), (False, True), (b"DUMP", b"DUMB")):
        other.c.pipeline([("DEL", "k"), ("HSET", "k", *range(2 * size), 4, "long" * 300), *[("HEXPIRE", "k", 9000, "FIELDS", 2, 0, 4)] * has_deadline])
        with relay(other.port, rb"HPEXPIRETIME\r\n\$1\r\nk", 1, exchange, rewrite=lambda data, to=dump: data.replace(b"DUMP", to)) as port:
            kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--merge", "--lose", "conflicts,changes")
        found = kvs.c("HLEN", "k"), kvs.c("HGET", "k", "a"), kvs.c("HTTL", "k", "FIELDS", 1, 4)[0] > 0
        check(found == (size, b"1", has_deadline), f"{size} fields, {dump}: {found}")
    other.stop()


kvs = Kvs()
# Until the map shows that the cluster is one process, clients go to its advertised address, past the relay.
shortly("the map has the metadata server", lambda: kvs.ask("GET", "/v1/metadata").json()["members"])
for case in (scan_starts_again, table_shrinks, collection_is_replaced, pending_entries_move, list_moves, source_changes, library_is_renamed,
             key_is_replaced, key_is_too_large_for_one_step, estimate_is_stored, terminal_closes, write_to_kvs_is_late, write_to_redis_is_late, table_acknowledges_early,
             scan_is_refused, only_programs_change_the_source, fields_expire, fields_are_exchanged):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        kvs.c("FLUSHALL")
        case()
kvs.stop()
print("changes during a copy repeat nothing")
