# SPDX-License-Identifier: MIT
"""Checks of commands that wait, for one server and for a cluster. `connect` returns a new client of one server."""
from concurrent.futures import ThreadPoolExecutor

from world import Push, check, until


def blocked(r, count):
    until(lambda: r.info("blocked_clients") == str(count), f"{count} clients are blocked")


def pops_wait(connect):
    r, waiter = connect(), connect()
    waiter.gives(None, "BLPOP", "jobs", 0.05)
    for wait, push, expected in (
            (["BLPOP", "none", "jobs", 0], ["RPUSH", "jobs", "a"], [b"jobs", b"a"]),
            (["BLMOVE", "jobs", "working", "LEFT", "RIGHT", 100], ["RPUSH", "jobs", "b"], b"b"),
            (["BZPOPMIN", "ranked", 0], ["ZADD", "ranked", 1, "c"], [b"ranked", b"c", b"1"]),
            (["XREAD", "BLOCK", 0, "STREAMS", "log", "$"], ["XADD", "log", "1-1", "f", "v"], [[b"log", [[b"1-1", [b"f", b"v"]]]]])):
        waiter.send(*wait)
        waiter.send("ECHO", "next")
        blocked(r, 1)
        r(*push)
        replies = [waiter.read(), waiter.read()]
        check(replies == [expected, b"next"], f"{wait}: {replies}")


def a_client_that_has_gone_takes_nothing(connect):
    r, gone, waiter = connect(), connect(), connect()
    gone.send("BRPOP", "jobs", 0)
    blocked(r, 1)
    waiter.send("BRPOP", "jobs", 0)
    blocked(r, 2)
    gone.close()
    blocked(r, 1)
    r("LPUSH", "jobs", "only")
    check(waiter.read() == [b"jobs", b"only"], "the next client gets the job")


def each_job_is_taken_once(connect):
    def work(client):
        return list(iter(lambda: client("BRPOP", "jobs", 0)[1], b"end"))

    r = connect()
    with ThreadPoolExecutor(8) as pool:
        taken = pool.map(work, [connect() for _ in range(8)])
        for job in [*range(200), *["end"] * 8]:
            r("LPUSH", "jobs", job)
        check(sorted(int(job) for jobs in taken for job in jobs) == list(range(200)), "jobs are lost or repeated")


def watch_sees_every_change(connect):
    r, other = connect(), connect()
    for key, changes in (("a", []), ("a", [["SET", "a", 1]]), ("a", [["EXPIRE", "a", 100]]), ("a", [["DEL", "a"]]),
                         ("b", [["SET", "b", 1], ["DEL", "b"]]), ("working", [["LSET", "working", 0, "x"]])):
        r.gives("OK", "WATCH", key)
        other.pipeline(changes)
        reply = r.pipeline([["MULTI"], ["PING"], ["EXEC"]])[-1]
        check(reply == (None if changes else ["PONG"]), f"EXEC after {changes}: {reply}")
    check(r.pipeline([["MULTI"], ["SET", "a", 1], ["GET"], ["EXEC"]])[-1].startswith("EXECABORT"), "a wrong command")
    r.gives(0, "EXISTS", "a")


def messages_arrive_in_order(connect):
    r, old, new = connect(), connect(), connect()
    old.gives([b"subscribe", b"news", 1], "SUBSCRIBE", "news")
    old.refuses("only (P|S)SUBSCRIBE", "GET", "a")
    new("HELLO", 3)
    new.gives([b"psubscribe", b"n*", 1], "PSUBSCRIBE", "n*")
    new.gives(None, "GET", "none")
    check(r.pipeline([["PUBLISH", "news", i] for i in range(2000)]) == [2] * 2000, "two clients receive each")
    r.pipeline([["MULTI"], ["PUBLISH", "news", 2000], ["EXEC"], ["EVAL", "redis.call('publish', 'news', 2001)", 0]])
    old.send("UNSUBSCRIBE")
    for i in range(2002):
        got = old.read(), new.read()
        check(got == ([b"message", b"news", b"%d" % i], [b"pmessage", b"n*", b"news", b"%d" % i]), f"message {i}: {got}")
    check(isinstance(got[1], Push) and old.read() == [b"unsubscribe", b"news", 0], "the end of the subscription")
    old.gives(None, "GET", "none")
    new.close()
    until(lambda: r("PUBSUB", "NUMPAT") == 0, "a client that has gone has no subscriptions")


def check_all(connect):
    connect().gives("OK", "FLUSHDB")
    for test in (pops_wait, a_client_that_has_gone_takes_nothing, each_job_is_taken_once, watch_sees_every_change,
                 messages_arrive_in_order):
        test(connect)
