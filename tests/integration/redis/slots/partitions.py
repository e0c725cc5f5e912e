# SPDX-License-Identifier: MIT
"""A database with several partitions looks like one server, as long as each unit stays within a slot."""
import hashlib
import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import PATIENT, Client, Error, Server, check, encode, partition_of, shortly, slot_of, tags

TAGS = tags(8)
NEIGHBOUR = next(tag for tag in tags(16) if partition_of(tag, 8) == 0 and slot_of(tag) != slot_of(TAGS[0]))


def connect(database: int = 1) -> Client:
    client = server.client()
    client.gives("OK", "SELECT", database)
    return client


def expect(client: Client, *steps: tuple) -> None:
    """Sends (command, reply) as one pipeline. An error has to begin like the given one."""
    for (command, reply), got in zip(steps, client.pipeline([command for command, _ in steps])):
        is_right = isinstance(got, Error) and got.startswith(reply) if isinstance(reply, Error) else got == reply
        check(is_right, f"{str(command)[:200]}: expected {str(reply)[:200]}, got {str(got)[:300]}")


def recreate(name: str, **settings: object) -> None:
    server.send("DELETE", "/v1/tables/" + name, status=204)
    server.create(name, slots="on", **settings)


def requests() -> float:
    return server.metric('kvs_requests_total{method="procedures.run"')


def a_pipeline_takes_one_request_for_each_partition() -> None:
    def takes() -> float:
        before = requests()
        expect(r, *[(("SET", tag + b"%d" % n, n), "OK") for n in range(8) for tag in TAGS])
        return requests() - before

    shortly("64 commands take 8 requests", lambda: takes() == 8)  # a busy machine may cut a frame short


def replies_keep_their_order() -> None:
    """Large replies cut frames short. Scripts that a partition lacks, or that publish, wait for their turn."""
    text = b"redis.call('publish', 'news', KEYS[1]) return redis.call('incr', KEYS[1])"
    sha, subscriber, large = hashlib.sha1(text).hexdigest(), connect(), os.urandom(400_000)
    subscriber("SUBSCRIBE", "news")
    steps = [lambda tag: [(("INCR", tag), 1), (("GET", b"large"), large), (("ECHO", tag), tag)],
             lambda tag: [(("MULTI",), "OK"), (("PING",), "QUEUED"), (("INCR", tag), "QUEUED"), (("EXEC",), ["PONG", 2])],
             lambda tag: [(("EVALSHA", sha, 1, tag), 3), (("LPOP", tag), Error("WRONGTYPE"))], lambda tag: [(("INCR", tag), 4)]]
    expect(r, (("SET", "large", large), "OK"), (("SCRIPT", "LOAD", text), sha.encode()),
           *[one for step in steps for tag in TAGS for one in step(tag)], (("PUBLISH", "news", "end"), 1), (("MGET", *TAGS), [b"4"] * 8))
    check([subscriber.read()[2] for _ in range(9)] == [*TAGS, b"end"], "the messages are out of order")


def commands_fan_out() -> None:
    keys = [b"k%d" % n for n in range(100)] + [b"", b"\xff", b"k" * 2000]
    expect(r, (("MSET", *[word for key in keys for word in (key, key + b"!")]), "OK"), (("MSET", "a", 1, "b"), Error("ERR wrong number")),
           (("MGET", "none", *keys, "k1"), [None, *[key + b"!" for key in keys], b"k1!"]), (("EXISTS", "k1", *keys), 104),
           (("DBSIZE",), 103), (("WAIT", 0, 0), 0), (("WAITAOF", 1, 0, 0), [1, 0]), (("FLUSHDB", "NOW"), Error("ERR syntax")))
    cursor, seen = b"", []
    while cursor != b"0":
        cursor, page = connect()("SCAN", cursor or 0, "COUNT", 7)
        seen += page
    check(sorted(seen) == sorted(keys) == sorted(r("KEYS", "*")), "SCAN and KEYS list each key once")
    info = r("INFO").decode()
    check("db1:keys=103," in info and "kvs_partitions:8" in info and "db1:keys=103," in connect(0)("INFO").decode(), info)
    expect(r, (("DEL", "k0", *keys[:-1]), 102), (("RANDOMKEY",), keys[-1]),
           (("MSET", *[word for n in range(3000) for word in (TAGS[3] + b"%d" % n, n)]), "OK"), (("FLUSHDB",), "OK"), (("RANDOMKEY",), None))


def a_part_that_fails_is_not_hidden() -> None:
    server.create("redis-2", partitions=8, slots="on", max_value_bytes=100)
    expect(connect(2), (("MSET", TAGS[0], 1, TAGS[1], "x" * 101), Error("ERR outcome unknown")), (("MGET", *TAGS[:2]), [b"1", None]),
           (("MSET", TAGS[0], "x" * 101, TAGS[1], "x" * 101), Error("ERR string exceeds")))


def units_stay_within_a_slot() -> None:
    a = TAGS[0]
    for b in TAGS[5], NEIGHBOUR:
        r("SET", a, 1)
        r.refuses(f"same slot: '{a.decode()}' and '{b.decode()}'. Keys that are used together need the same {{tag}}", "RENAME", a, b)
        for unit in ([("MULTI",), ("INCR", a), ("MGET", b), ("EXEC",)], [("WATCH", b), ("MULTI",), ("INCR", a), ("EXEC",)],
                     [("WATCH", a), ("WATCH", b), ("MULTI",), ("EXEC",)], [("MULTI",), ("INCR", a), ("DBSIZE",), ("EXEC",)],
                     [("EVAL", "redis.call('incr', KEYS[1]) return redis.pcall('get', ARGV[1])", 1, a, b)],
                     [("EVAL", "return redis.call('incr', ARGV[1])", 0, a)]):
            for replies in r.pipeline(unit), [r(*command) for command in unit]:
                check(str(replies[-1]).startswith("CROSSSLOT") and r("GET", a) == b"1", f"{unit}: {replies}")
    expect(r, (("EVAL", "return redis.call('incr', KEYS[1] .. 'undeclared')", 1, TAGS[6]), 1), (("SPUBLISH", TAGS[1], 1), 0),
           (("WATCH", TAGS[6]), "OK"), (("MULTI",), "OK"), (("INCR", TAGS[6]), "QUEUED"), (("EXEC",), [1]))


def scripts_scan_their_own_tag() -> None:
    scan = """local at, n = '0', 0
              repeat local page = redis.call('scan', at, 'match', ARGV[1], 'count', 7) at, n = page[1], n + #page[2] until at == '0'
              return n"""
    own = TAGS[2]
    r.pipeline([("SET", tag + name, 1) for tag in TAGS for name in (*(b"%d" % n for n in range(20)), b"x" * 2000)])
    for script in scan, "return #redis.call('keys', ARGV[1])":
        expect(r, (("EVAL", script, 1, own, own + b"*"), 20), (("EVAL", script, 1, own, own + b"1?"), 10),
               (("EVAL", script, 0, own + b"*"), Error("CROSSSLOT")),
               *[(("EVAL", script, 1, own, pattern), Error("CROSSSLOT")) for pattern in (b"*", b"*" + own, own[:-1] + b"*", b"{}*", TAGS[3] + b"*")])


def warn_only_reports() -> None:
    server.create("redis-3", slots="warn")
    before = server.metric("kvs_redis_cross_slot_total")
    expect(connect(3), (("MSET", "a", 1, "b", 2), "OK"), (("RENAME", "a", "b"), "OK"), (("MSETNX", "c", 1, "d", 2, "e", 3), 1))
    check(server.metric("kvs_redis_cross_slot_total") - before == 2, "each unit counts once")
    shortly("the log names the command", lambda: "table=redis-3 command=rename" in server.log())


def clients_wait_in_each_partition() -> None:
    workers = [connect() for _ in TAGS]
    for tag, worker in zip(TAGS, workers):
        worker.send("BLPOP", tag, 0)
    shortly("all are blocked", lambda: r.info("blocked_clients") == "8")
    expect(r, *[(("RPUSH", tag, tag), 1) for tag in TAGS], (("BLPOP", TAGS[7] + b"other", 0.01), None))
    check([worker.read() for worker in workers] == [[tag, tag] for tag in TAGS], "each gets its element")


def all_partitions_tell_of_changes() -> None:
    listener, caches = connect(), [connect(), connect()]
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "E$")
    listener("SUBSCRIBE", "__keyevent@1__:set")
    for cache, options in zip(caches, ((), ("BCAST",))):
        cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", *options), ("MGET", *TAGS)])
    r.pipeline([("SET", tag, 1) for tag in TAGS])
    check(sorted(listener.read()[2] for _ in TAGS) == sorted(TAGS), "notifications")
    for cache in caches:
        check(sorted(cache.read()[1][0] for _ in TAGS) == sorted(TAGS), "invalidations")
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "")


def the_transport_follows_the_number_of_partitions() -> None:
    """Each kind of job meets a table that has another number than it assumes."""
    client = connect(2)
    rounds = [[(("INCR", tag), 1) for tag in TAGS] + [(("MGET", *TAGS), [b"1"] * 8)], [(("DBSIZE",), 0)], [(("MGET", *TAGS), [None] * 8)],
              [(("MSET", *[word for tag in TAGS for word in (tag, 1)]), "OK"), (("DEL", *TAGS), 8)], [(("CLIENT", "TRACKING", "ON", "BCAST"), "OK"),
              (("CLIENT", "TRACKING", "OFF"), "OK")], [(("SCRIPT", "FLUSH"), "OK")], [(("FLUSHALL",), "OK")], [(("BLPOP", TAGS[7], 0.01), None)]]
    for steps, count in zip(rounds, (2, 5, 3, 1, 4, 6, 2, 7)):
        recreate("redis-2", partitions=count)
        expect(client, *steps)


def clients_may_leave_at_any_time() -> None:
    commands = [[("INCR", tag) for tag in TAGS * 50], [("MSET", *[word for tag in TAGS for word in (tag, 1)])] * 50, [("INFO",)] * 5]
    before = int(r.info("connected_clients"))
    for n in range(30):
        client = connect()
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", n % 2, 0))
        client.sock.sendall(b"".join(map(encode, commands[n % 3])))
        client.close()
    shortly("their connections are closed", lambda: int(r.info("connected_clients")) <= before)


def a_server_that_stops_answers_what_has_run() -> None:
    """Whatever it has executed, the client gets its reply."""
    r.sock.sendall(b"".join(encode(("INCR", TAGS[n % 8])) for n in range(20_000)))
    count = r.read()
    server.signal(signal.SIGTERM)
    try:
        while True:
            count += isinstance(r.read(), int)
    except ConnectionResetError:  # input was left unread, so the last replies may be lost
        count = None
    except ConnectionError:
        pass
    server.exits(0)
    server.start()
    total = sum(int(value or 0) for value in connect()("MGET", *TAGS))
    check(count in (None, total), f"{total} commands were executed, and {count} answered")


def functions_reach_all_partitions(work: str) -> None:
    def token_for(tables: str) -> str:
        return subprocess.run([sys.argv[2] + "/bin/kvsd", "token", "new", "--file", work + "/tokens", "--role", "admin", "--tables", tables],
                               check=True, text=True, capture_output=True).stdout.strip()

    tokens = {name: token_for(tables) for name, tables in (("shared", "*"), ("own", "redis-0,redis-1"))}
    recreate("redis-0", partitions=4)
    server.stop()
    server.start(f"node.access.tokens_file={work}/tokens")
    for name, token in tokens.items():
        client = connect_with(token)
        client("FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function(keys) return '{name}' .. keys[1] end)")
        for known in "shared", name:
            expect(client, *[(("FCALL", known, 1, tag), known.encode() + tag) for tag in TAGS], (("FCALL", "none", 1, TAGS[5]), Error("ERR Function not")))
    expect(connect_with(tokens["shared"]), (("FCALL", "own", 1, TAGS[5]), Error("ERR Function not")), (("SELECT", 0), "OK"),
           (("FCALL", "shared", 1, TAGS[7]), b"shared" + TAGS[7]))
    expect(server.client(), (("DBSIZE",), Error("NOAUTH")), *[(("GET", tag), Error("NOAUTH")) for tag in TAGS])


def connect_with(token: str) -> Client:
    client = server.client()
    expect(client, (("AUTH", token), "OK"), (("SELECT", 1), "OK"))
    return client


server = Server(PATIENT, "plugins.procedure.redis.pops.turn_timeout=1m")
server.create("redis-1", partitions=8, slots="on")
for case in (a_pipeline_takes_one_request_for_each_partition, replies_keep_their_order, commands_fan_out, a_part_that_fails_is_not_hidden,
             units_stay_within_a_slot, scripts_scan_their_own_tag, warn_only_reports, clients_wait_in_each_partition, all_partitions_tell_of_changes,
             the_transport_follows_the_number_of_partitions, clients_may_leave_at_any_time, a_server_that_stops_answers_what_has_run):
    r = connect()
    r.gives("OK", "FLUSHDB")
    case()
with tempfile.TemporaryDirectory() as folder:
    functions_reach_all_partitions(folder)
    server.stop()
