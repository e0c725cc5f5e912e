# SPDX-License-Identifier: MIT
"""Consumer groups: their format, their size, and that they follow their stream. compare.py checks the replies."""
import base64

from world import PATIENT, Server, check, shortly

server = Server(PATIENT)
r = server.client()


def fill(key, count):
    for first in range(0, count, 5000):
        r.pipeline([["XADD", key, n + 1, "n", n] for n in range(first, min(first + 5000, count))])


def read(key, consumer, count, start=">"):
    reply = r("XREADGROUP", "GROUP", "g", consumer, "COUNT", count, "STREAMS", key, start)
    return [name for name, _ in reply[0][1]] if reply else []


def group(key):
    fields = r("XINFO", "GROUPS", key)[0]
    return {name.decode(): value for name, value in zip(fields[::2], fields[1::2])}


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def the_format_is_that_of_the_manual():
    """These bytes are a released format."""
    r.pipeline([["XADD", "x", "5-1", "f", "v"], ["XGROUP", "CREATE", "x", "g", 0]])
    read("x", "me", 1)
    now = varint(r("XINFO", "STREAM", "x", "FULL")[-1][0][-1][0][3])
    item, = server.send("GET", "/v1/tables/redis-0/items")["items"]
    entries = [(b"\2\x85\2\x81", b"\1f\1v"), (b"c\2\x81me", b"\2" + now + b"\1"), (b"gg", b"\1\5\1\2\1\1"), (b"n", b"\2"),
               (b"o\2\x81\2\x82\2\x85\2\x81", b""), (b"p\2\x81\2\x85\2\x81", now + b"\1\2me")]
    expected = b"\1\0\1\5\1\0\0\1" + b"".join(bytes([2 * len(n) + 1]) + n + bytes([len(v)]) + v for n, v in entries)
    check(base64.b64decode(item["value_base64"]) == expected, f"the item is {item}")


def groups_follow_their_stream():
    global r
    for count in (3, 300):
        fill("a", count)
        r("XGROUP", "CREATE", "a", "g", 0)
        read("a", "me", count - 1)
        state = r("XINFO", "STREAM", "a", "FULL", "COUNT", 0)
        r.pipeline([["RENAME", "a", "b"], ["COPY", "b", "c"], ["XACK", "b", "g", 1], ["XGROUP", "DESTROY", "b", "g"]])
        server.kill()
        server.start()
        r = server.client()
        r.gives(state, "XINFO", "STREAM", "c", "FULL", "COUNT", 0)
        r.gives([], "XINFO", "GROUPS", "b")
        r.gives(count, "XTRIM", "c", "MAXLEN", 0)
        r.gives(count - 1, "XACK", "c", "g", *range(count))
        r("DEL", "b", "c")
        r.refuses("NOGROUP", "XPENDING", "c", "g")
        server.holds(0)


def trimming_keeps_the_groups_and_their_lag_true():
    fill("s", 5000)
    r("XGROUP", "CREATE", "s", "g", 0)
    read("s", "me", 2)
    r.gives(4990, "XTRIM", "s", "MAXLEN", 10)
    check((group("s")["pending"], group("s")["lag"]) == (2, 10), f"after the trim: {group('s')}")
    check(read("s", "me", 2) == [b"4991-0", b"4992-0"] and group("s")["lag"] == 8, f"after the next read: {group('s')}")
    r.gives([b"0-0", [b"4991-0", b"4992-0"], [b"1-0", b"2-0"]], "XAUTOCLAIM", "s", "g", "you", 0, 0, "JUSTID")


def polling_in_vain_rarely_writes():
    r("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
    poll = [["XREADGROUP", "GROUP", "g", "me", "STREAMS", "s", ">"], ["XAUTOCLAIM", "s", "g", "me", 0, 0]]
    shortly("a poll leaves the stream alone", lambda: r.pipeline([["WATCH", "s"], *poll, ["MULTI"], ["EXEC"]])[-1] == [])


def many_may_be_pending():
    count = 100_000
    fill("s", count)
    r("XGROUP", "CREATE", "s", "g", 0)
    check(len(read("s", "slow", 0)) == count, "one read takes all")
    check(read("s", "other", 10, 0) == [] and read("s", "slow", 1, count - 1) == [b"%d-0" % count], "the history of each")
    check(len(r("XAUTOCLAIM", "s", "g", "other", 0, 0, "COUNT", count // 2, "JUSTID")[1]) == count // 2, "one claim takes half")
    r.gives([count, b"1-0", b"%d-0" % count, [[b"other", b"%d" % (count // 2)], [b"slow", b"%d" % (count // 2)]]], "XPENDING", "s", "g")
    r.gives(count // 2, "XGROUP", "DELCONSUMER", "s", "g", "slow")
    r.gives(1, "XGROUP", "DESTROY", "s", "g")
    server.holds(count // 64 + count % 64 + 2)


def acknowledgements_in_a_pipeline_are_like_single_ones():
    """They form a series, which writes a group only when it comes to another one."""
    steps = [("g", 1), ("g", 1), ("g", 3, 2), ("g", 4, "x"), ("h", 1), ("none", 2), ("none", "x"), ("h", 2), ("g", 4), ("h", 9999)]
    for count in (5, 300):  # packed, and spread
        fill("s", count)
        r.pipeline([["XGROUP", "CREATE", "s", name, 0] for name in "gh"] + [["XREADGROUP", "GROUP", "h", "me", "STREAMS", "s", ">"]])
        read("s", "first", 2)
        read("s", "second", 0)
        r("COPY", "s", "single")
        expected = [r.pipeline([["XACK", "single", *step]])[0] for step in steps]
        check([n for n in expected if isinstance(n, int)] == [1, 0, 2, 1, 0, 0, 1, 1, 0], f"single ones give {expected}")
        replies = r.pipeline([["XACK", "s", *step] for step in steps])
        check(replies == expected, f"the pipeline gives {replies}")
        r.gives(r("XINFO", "STREAM", "single", "FULL", "COUNT", 0), "XINFO", "STREAM", "s", "FULL", "COUNT", 0)
        hits = int(r.info("keyspace_hits"))
        replies = r.pipeline([["XACK", "s", "g", n + 1] for n in range(count)])
        check(int(r.info("keyspace_hits")) == hits + count, "each is a hit")
        check(replies == [0] * 4 + [1] * (count - 4) and group("s")["pending"] == 0, "the others are acknowledged")
        r("DEL", "s", "single")


def a_full_table_is_worked_off():
    server.send("POST", "/v1/tables", {"name": "redis-1", "partitions": 1, "max_bytes": 1 << 20}, 201)
    r("SELECT", 1)
    r("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    for size in (10_000, 1):
        shortly("the table is full", lambda: isinstance(r.pipeline([["XADD", "s", "*", "f", "v" * size]] * 100)[-1], str))
    r.refuses("OOM", "XGROUP", "CREATE", "t", "g" * 500, 0, "MKSTREAM")
    names = read("s", "me", 0)
    r.gives(len(names) - 1, "XACK", "s", "g", *names[1:])
    r.gives("OK", "XGROUP", "SETID", "s", "g", 0)
    r.gives(1, "XGROUP", "DESTROY", "s", "g")


for case in (the_format_is_that_of_the_manual, groups_follow_their_stream, trimming_keeps_the_groups_and_their_lag_true,
             polling_in_vain_rarely_writes, many_may_be_pending, acknowledgements_in_a_pipeline_are_like_single_ones,
             a_full_table_is_worked_off):
    r("FLUSHALL")
    case()
server.stop()
