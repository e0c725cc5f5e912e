# SPDX-License-Identifier: MIT
"""Checks of commands that wait, for one server and for a cluster. `connect` returns a new client of one server."""
from concurrent.futures import ThreadPoolExecutor

from world import Push, check, encode, shortly


def blocked(r, count):
    shortly(f"{count} clients are blocked", lambda: r.info("blocked_clients") == str(count))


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


def block(r, connect, *commands):
    """Returns clients that are blocked in this order."""
    clients = [connect() for _ in commands]
    for i, (client, command) in enumerate(zip(clients, commands)):
        client.send(*command)
        blocked(r, i + 1)
    return clients


def a_push_has_served_the_oldest(connect):
    r = connect()
    waiters = block(r, connect, ["BLMPOP", 0, 2, "p", "q", "LEFT"], ["BLMPOP", 0, 2, "p", "q", "RIGHT", "COUNT", 9],
                    ["BLPOP", "p", "p", "q", 0], ["BLMOVE", "r", "s", "LEFT", "LEFT", 0], ["BLMOVE", "q", "r", "LEFT", "LEFT", 0])
    r.pipeline([["MULTI"], ["RPUSH", "p", 1, 2, 3], ["RPUSH", "q", 4], ["EXEC"]])
    r.gives(0, "EXISTS", "p", "q")
    r("RPUSH", "q", 5)
    r.gives([b"5"], "LRANGE", "s", 0, -1)
    replies = [waiter.read() for waiter in waiters]
    check(replies == [[b"p", [b"1"]], [b"p", [b"3", b"2"]], [b"q", b"4"], b"5", b"5"], f"the waiters got {replies}")
    first, = block(r, connect, ["BLPOP", "high", 0])
    replies = r.pipeline([["RPUSH", "low", 1], ["RPUSH", "high", 1, 1, 1], ["BLMPOP", 0, 2, "high", "low", "LEFT", "COUNT", 9]])
    check([replies[-1], first.read()] == [[b"high", [b"1"] * 2], [b"high", b"1"]], f"a later client gets the rest: {replies}")
    for key in ("ranked", "k" * 2000):
        first, = block(r, connect, ["BZPOPMAX", key, 0])
        check(r.pipeline([["ZADD", key, 1, "a"], ["BZPOPMAX", key, 0.05]]) == [1, None], "a later client has jumped the queue")
        check(first.read() == [key.encode(), b"a", b"1"], "the first client gets the member")


def consumers_of_a_group_take_turns(connect):
    def read(group, consumer):
        return ["XREADGROUP", "GROUP", group, consumer, "COUNT", 1, "BLOCK", 0, "STREAMS", "events", ">"]

    r = connect()
    for ending, error in ((["XGROUP", "DESTROY", "events", "g"], "NOGROUP"), (["DEL", "events"], "NOGROUP"),
                          (["RENAME", "events", "old"], "NOGROUP"), (["SET", "events", 1], "WRONGTYPE"),
                          (["PEXPIRE", "events", 1], "NOGROUP")):
        r.pipeline([["DEL", "events"], *(["XGROUP", "CREATE", "events", group, 0, "MKSTREAM"] for group in "gh")])
        waiters = block(r, connect, read("g", "a"), read("h", "a"), read("g", "b"), read("g", "c"), read("g", "d"))
        r.pipeline([["MULTI"], ["XADD", "events", 1, "f", "v"], ["XDEL", "events", 1], ["EXEC"]])
        r.pipeline([["XADD", "events", n, "f", "v"] for n in (2, 3)])
        names = [waiter.read()[0][1][0][0] for waiter in waiters[:3]]
        check(names[1] == b"2-0" and sorted(names[::2]) == [b"2-0", b"3-0"], f"the oldest of each group got {names}")
        r(*ending)
        replies = [waiter.read() for waiter in waiters[3:]]
        check(all(str(reply).startswith(error) for reply in replies), f"after {ending}: {replies}")


def a_reader_outwaits_another_type(connect):
    r = connect()
    waiter, = block(r, connect, ["XREAD", "BLOCK", 0, "STREAMS", "feed", 0])
    r.pipeline([["MULTI"], ["XADD", "feed", 1, "f", "v"], ["SET", "feed", 1], ["EXEC"]])
    r.gives(None, "BLPOP", "none", 0.05)
    r.pipeline([["DEL", "feed"], ["XADD", "feed", 2, "f", "v"]])
    check(waiter.read() == [[b"feed", [[b"2-0", [b"f", b"v"]]]]], "the reader gets the entry of the next stream")


def a_group_may_have_a_long_name(connect):
    r, name = connect(), "g" * 900_000
    r.pipeline([["DEL", "events"], ["XGROUP", "CREATE", "events", name, 0, "MKSTREAM"]])
    waiter, = block(r, connect, ["XREADGROUP", "GROUP", name, "c", "BLOCK", 0, "STREAMS", "events", ">"])
    r("XADD", "events", 1, "f", "v")
    check(waiter.read()[0][1][0][0] == b"1-0", "the consumer gets the entry")


def a_client_that_has_gone_takes_nothing(connect):
    r, gone, waiter = connect(), connect(), connect()
    r.gives(None, "BRPOP", "jobs", 0.01)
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
    r.gives("OK", "WATCH", "missing")
    other.pipeline([["MSET", *range(40000)], ["DEL", *range(0, 40000, 2)]])
    check(r.pipeline([["MULTI"], ["PING"], ["EXEC"]])[-1] == ["PONG"], "deletes of other keys have aborted EXEC")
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
    shortly("a client that has gone has no subscriptions", lambda: r("PUBSUB", "NUMPAT") == 0)


def a_transaction_may_use_its_connection(connect):
    r, other = connect(), connect()
    other("SUBSCRIBE", "own")
    r("HELLO", 3)
    script = "return redis.call('publish', 'own', 'script')"
    replies = r.pipeline([["MULTI"], ["PUBLISH", "own", 1], ["SET", "a", 1], ["EVAL", script, 0], ["CLIENT", "SETNAME", "me"],
                          ["PUBLISH", "none", 2], ["SUBSCRIBE", "own"], ["PUBSUB", "NUMSUB", "own"], ["INCR", "a"], ["EXEC"],
                          ["CLIENT", "GETNAME"]])
    check(replies[-2:] == [[1, "OK", 1, "OK", 0, [b"subscribe", b"own", 1], [b"own", 2], 2], b"me"], f"the replies: {replies}")
    check([other.read()[2], other.read()[2]] == [b"1", b"script"], "the messages")
    replies = r.pipeline([["MULTI"], ["PUBLISH", "own", 3], ["GET", "a"], ["UNSUBSCRIBE"], ["EXEC"]])
    check(replies[-1] == [2, b"2", [b"unsubscribe", b"own", 0]] and r.read() == [b"message", b"own", b"3"],
          f"a message to itself follows the reply: {replies}")
    check(r.pipeline([["MULTI"], ["SELECT", 0], ["EXEC"]])[-1] == ["OK"], "SELECT of the current database")
    check(r.pipeline([["MULTI"], ["SELECT", 1], ["EXEC"]])[-1].startswith("EXECABORT"), "SELECT cannot wait for the commit")
    other.close()


def a_script_counts_its_receivers(connect):
    r, named, matching = connect(), connect(), connect()
    script = "redis.call('incr', 'runs') return {redis.call('publish', ARGV[1], 1), redis.call('spublish', ARGV[1], 2)}"
    r("DEL", "runs")
    r.gives([0, 0], "EVAL", script, 0, "count:1")
    named("SUBSCRIBE", "count:1")
    matching("PSUBSCRIBE", "count:*")
    r.gives([2, 0], "EVAL", script, 0, "count:1")
    replies = r.pipeline([["EVAL", script, 0, name] for name in ("count:2", "other", "count:1")])
    check(replies == [[1, 0], [0, 0], [2, 0]], f"in a pipeline: {replies}")
    r.gives(b"5", "GET", "runs")
    r.gives(3, "EVAL", "local n = 0 while n < 2 and redis.call('publish', 'count:' .. n + 5, 1) > 0 do n = n + 1 end return n + 1", 0)
    r.gives(0, "EVAL", "return redis.call('publish', table.concat(redis.call('time')), 1)", 0)
    heard = [matching.read()[2] for _ in range(5)]
    check(heard == [b"count:%d" % i for i in (1, 2, 1, 5, 6)], f"each message is sent once: {heard}")
    named.close()
    matching.close()


def a_pipeline_may_hold_anything(connect):
    r, other = connect(), connect()
    other("SUBSCRIBE", "mixed")
    r("DEL", "m", "gate")
    queued = ["OK", "QUEUED"]
    steps = [([["INCR", "m"], ["PUBLISH", "mixed", 1], ["PING"], ["SELECT", 0], ["ECHO", "e"]], [1, 1, "PONG", "OK", b"e"]),
             ([["MULTI"], ["INCR", "m"], ["PUBLISH", "mixed", 2], ["BLPOP", "gate", 0], ["EXEC"]],
              [*queued, "QUEUED", "QUEUED", [2, 1, None]]),
             ([["MULTI"], ["EXEC"]], ["OK", []]),
             ([["WATCH", "m"], ["INCR", "m"], ["MULTI"], ["PUBLISH", "mixed", "no"], ["EXEC"]], ["OK", 3, *queued, None]),
             ([["MULTI"], ["INCR", "m"], ["EXEC"]], [*queued, [4]]),
             ([["WATCH", "m"], ["INCR", "m"], ["UNWATCH"], ["MULTI"], ["INCR", "m"], ["EXEC"]], ["OK", 5, "OK", *queued, [6]]),
             ([["PUBLISH", "mixed", 3], ["WATCH", "m"]], [1, "OK"])]
    r.sock.sendall(b"".join(encode(c) for commands, _ in steps for c in commands) + encode(["BLPOP", "gate", 0]))
    for commands, expected in steps:
        replies = [r.read() for _ in commands]
        check(replies == expected, f"{commands}: {replies}")
    check([other.read()[2] for _ in range(3)] == [b"1", b"2", b"3"], "the messages")
    connect().pipeline([["INCR", "m"], ["RPUSH", "gate", "open"]])
    check(r.read() == [b"gate", b"open"], "the blocked command at its end")
    replies = r.pipeline([["MULTI"], ["INCR", "m"], ["EXEC"]] * 2)
    check(replies[2::3] == [None, [8]], f"the last WATCH holds for one more transaction: {replies}")
    other.close()


def replies_may_be_turned_off(connect):
    r = connect()
    for command in (["DEL", "n"], ["CLIENT", "REPLY", "SKIP"], ["INCR", "n"], ["INCR", "n"], ["CLIENT", "REPLY", "OFF"], ["NONE"],
                    ["MULTI"], ["INCR", "n"], ["PUBLISH", "a", 1], ["CLIENT", "ID"], ["EXEC"], ["BLPOP", "none", 0.01],
                    ["CLIENT", "REPLY", "ON"], ["GET", "n"]):
        r.send(*command)
    replies = [r.read() for _ in range(4)]
    check(replies == [0, 2, "OK", b"3"], f"the replies are {replies}")


def a_skipped_command_may_take_several_requests(connect):
    r = connect()
    r.gives("OK", "MSET", *[word for i in range(5000) for word in (f"many:{i}", i)])
    for command in (["CLIENT", "REPLY", "SKIP"], ["FLUSHDB"], ["ECHO", "next"]):
        r.send(*command)
    check(r.read() == b"next", "the reply of FLUSHDB was not skipped")
    r.gives(0, "DBSIZE")


def a_skipped_command_may_ask_or_block(connect):
    r = connect()
    for skipped in (["EVAL", "return redis.call('publish', 'none', 1)", 0], ["BLPOP", "none", 0.01], ["FLUSHALL"], ["MULTI"],
                    ["CLIENT", "LIST"], ["NONE"]):
        r.sock.sendall(b"".join(map(encode, (["CLIENT", "REPLY", "SKIP"], skipped, ["RESET"], ["ECHO", "next"]))))
        replies = [r.read(), r.read()]
        check(replies == ["RESET", b"next"], f"after a skipped {skipped}: {replies}")


def check_all(connect):
    connect().gives("OK", "FLUSHDB")
    for test in (pops_wait, a_push_has_served_the_oldest, a_client_that_has_gone_takes_nothing, each_job_is_taken_once,
                 watch_sees_every_change, messages_arrive_in_order, a_transaction_may_use_its_connection,
                 consumers_of_a_group_take_turns, a_group_may_have_a_long_name, a_reader_outwaits_another_type,
                 a_script_counts_its_receivers, a_pipeline_may_hold_anything,
                 replies_may_be_turned_off, a_skipped_command_may_take_several_requests,
                 a_skipped_command_may_ask_or_block):
        test(connect)
