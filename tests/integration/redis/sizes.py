# SPDX-License-Identifier: MIT
"""Commands of the Redis protocol that write much or take long: they succeed, as a whole, and hold up nobody else."""
import os
import select
import shutil
import sys
import tempfile

from world import Error, Server, check, shortly

TABLE = "/v1/tables/redis-0"
COUNT = 35000  # members of a sorted set: more writes than one batch has
disk = tempfile.NamedTemporaryFile()
os.pwrite(disk.fileno(), b"--000000+00000000000-", 0)
server = Server("node.threads=1", "plugins.procedure.redis.scripts.timeout=1m",
                env={"LD_PRELOAD": os.path.join(sys.argv[2], "tests", "shim.so"), "KVS_SHIM": disk.name})
server.create("redis-0", packing="blocks")  # so that members are items
r = server.client()


def set_disk(is_full=False, sync_ms=0):
    os.pwrite(disk.fileno(), b"-%s%06d" % (b"e" if is_full else b"-", sync_ms), 0)


def restart(*sets):
    server.kill()
    set_disk()
    server.start(*sets)
    return server.client()


def forget():
    """Under a sanitizer, the next restarts need not replay what earlier ones have, which is most of their time."""
    if os.environ.get("KVS_SANITIZE"):
        server.stop()
        shutil.rmtree(os.path.join(server.work, "data"))
        server.start()
        server.create("redis-0", packing="blocks")
        server.client().gives("OK", "SET", "first", 1)


def pages(cursor):
    while (page := server.send("GET", f"{TABLE}/changes?after={cursor}&max_bytes=4096"))["changes"]:
        yield page["changes"]
        cursor = page["next"]


def large_commands_succeed():
    r.gives(COUNT, "ZADD", "board", *(word for i in range(COUNT) for word in (i, i)))
    cursor = server.send("GET", TABLE + "/changes")["next"]
    r.gives(1, "COPY", "board", "copy")
    check([len(page) for page in pages(cursor)] == [2 * COUNT + 2], "a follower gets the command in one page")
    r.gives(COUNT - 10, "ZREMRANGEBYSCORE", "copy", 5, COUNT - 6)
    r.gives(5, "ZRANK", "copy", COUNT - 5)
    replies = r.pipeline([["MULTI"], ["ZUNIONSTORE", "sum", 2, "board", "copy"], ["ZRANGE", "sum", 1, 1, "WITHSCORES"], ["EXEC"]])
    check(replies[-1] == [COUNT, [b"1", b"2"]], f"a large transaction: {replies}")


def pops_in_a_script_pass_what_they_have_deleted():
    script = "for i = 1, ARGV[1] do redis.call(ARGV[2], KEYS[1]) end return redis.call('zrange', KEYS[1], 0, -1)"
    pops = 3000 if os.environ.get("KVS_SANITIZE") else COUNT - 1002  # a sanitizer needs a minute for all of them
    r("EVAL", script, 1, "board", 1000, "zpopmax")
    r("ZREMRANGEBYSCORE", "board", "-inf", f"({COUNT - 1002 - pops}")
    r.gives([b"%d" % (COUNT - 1002), b"%d" % (COUNT - 1001)], "EVAL", script, 1, "board", pops, "zpopmin")


def a_series_of_changes_writes_a_string_once():
    size = 100_000
    r("SET", "log", os.urandom(size), "EX", 1000)
    script = "for i = 1, 50 do redis.call('append', 'log', 'x') end return redis.call('strlen', 'log')"
    reading = "for i = 1, 50 do redis.call('setrange', 'log', redis.call('strlen', 'log'), 'x') end return redis.call('strlen', 'log')"
    appends = [["APPEND", "log", "x"]] * 50
    for commands in (appends, [["MULTI"], *appends, ["EXEC"]], [["EVAL", script, 0]], [["EVAL", reading, 0]]):
        before, size = server.metric("kvs_wal_write_bytes_total"), size + 50
        last = r.pipeline(commands)[-1]
        check(last in (size, list(range(size - 49, size + 1))), f"{commands[0]}: {last}")
        check(server.metric("kvs_wal_write_bytes_total") - before < 5 * size, f"{commands[0]} writes the string each time")
    r.refuses("stop", "EVAL", "redis.call('append', 'log', 'y') return redis.error_reply('stop')", 0)
    replies = r.pipeline([["APPEND", "log", "a"], ["SETBIT", "log", 0, 2], ["SETRANGE", "log", 1 << 30, "b"], ["APPEND", "log", "c"],
                          ["GETRANGE", "log", -4, -1]])
    check([Error if isinstance(reply, Error) else reply for reply in replies] == [size + 2, Error, Error, size + 3, b"xyac"],
          f"a command of a series fails alone: {replies}")
    check(0 < r("TTL", "log") <= 1000, "it keeps its deadline")


def a_unit_writes_each_string_once():
    size, keys = 100_000, ["day", "week", b"\xffmonth"]
    r.pipeline([["SET", key, os.urandom(size)] for key in keys])
    steps = [c for key in keys for c in (["APPEND", key, "x"], ["EXPIRE", key, 1000], ["HINCRBY", "appends", key, 1])]
    steps[:0] = [[name, keys[0]] for name in ("TTL", "EXISTS", "TYPE", "BITCOUNT")]
    before = server.metric("kvs_wal_write_bytes_total")
    check(r.pipeline([["MULTI"], *steps * 50, ["EXEC"]])[-1][-3:] == [size + 50, 1, 50], "the replies")
    check(server.metric("kvs_wal_write_bytes_total") - before < 10 * size, "the strings are written each time")
    check(all(r("STRLEN", key) == size + 50 and r("TTL", key) > 0 for key in keys), "their lengths and deadlines")
    appends = [["APPEND", key, "y"] for key in keys]
    others = [["EXPIRE", keys[0], -1], ["RENAME", keys[1], "year"], ["SET", keys[2], 1], ["GETRANGE", "year", -2, -1]]
    check(r.pipeline([["MULTI"], *appends, *others, ["EXEC"]])[-1][-1] == b"xy", "a command sees the changes before it")
    r.gives([None, None, b"1"], "MGET", *keys)


def scripts_and_other_commands_share_that_write():
    size, tracker = 100_000, server.client()
    tracker.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON", "NOLOOP"], ["SET", "log", os.urandom(size)]])
    script = "redis.call('time') return redis.call('append', KEYS[1], 'x')"
    steps = [["EVAL", script, 1, "log"], ["PUBLISH", "logs", "x"], ["SET", "log", "", "NX"], ["SETNX", "log", ""], ["PERSIST", "log"], ["STRLEN", "log"]]
    before = server.metric("kvs_wal_write_bytes_total")
    check(tracker.pipeline([["MULTI"], *steps * 50, ["EXEC"]])[-1][-6:] == [size + 50, 0, None, 0, 0, size + 50], "the replies")
    check(server.metric("kvs_wal_write_bytes_total") - before < 3 * size, "the string is written each time")
    for replace in ["SET", "log", "new"], ["MSETEX", 1, "log", "new"], ["EVAL", "redis.call('set', 'log', 'new')", 0]:
        r.pipeline([["SET", "log", bytes(size)], ["MULTI"], steps[0], replace, ["EXEC"]])
        r.gives(b"new", "GET", "log")
    check(tracker.read() == [b"invalidate", [b"log"]], "the read of a draft is tracked")


def the_time_of_a_script_counts_once():
    script = "for i = 1, 300000 do end redis.call('append', 'log', 'x') return #redis.call('get', 'log')"
    replies = r.pipeline([["SET", "log", bytes(600_000)], ["MULTI"], ["EVAL", script, 0], ["BITCOUNT", "log"], ["EXEC"]])
    check(replies[-1] == [600_001, 4], f"a short transaction gets {replies[-1]}")


def a_unit_writes_many_strings_once():
    count, size = 300, 3000
    r.pipeline([["SET", f"day{i}", os.urandom(size)] for i in range(count)])
    before = server.metric("kvs_wal_write_bytes_total")
    r.pipeline([["MULTI"], *[["APPEND", f"day{i % count}", "x"] for i in range(5 * count)], ["EXEC"]])
    check(server.metric("kvs_wal_write_bytes_total") - before < 2 * count * size, "the strings are written each time")
    check(r.pipeline([["STRLEN", f"day{i}"] for i in range(count)]) == [size + 5] * count, "their lengths")


def a_unit_writes_a_hyperloglog_once():
    r.pipeline([["PFADD", key, *range(20_000)] for key in ("visitors", "expected")])
    more = range(20_000, 22_000)
    r.gives(1, "PFADD", "expected", *more)
    before = server.metric("kvs_wal_write_bytes_total")
    steps = [c for i in more for c in [["PFADD", "visitors", i]] + [["PFCOUNT", "visitors"]] * (i % 100 == 99)]
    check(r.pipeline([["MULTI"], *steps, ["EXEC"]])[-1][-1] == r("PFCOUNT", "expected"), "PFCOUNT sees the elements before it")
    check(server.metric("kvs_wal_write_bytes_total") - before < 50_000, "it is written each time")
    r.gives(r("GET", "expected"), "GET", "visitors")
    r.pipeline([["PFADD", key, *range(1300)] for key in ("sparse", "twin")])
    check(2048 < r("STRLEN", "sparse") < 3000, "it is not sparse, or too short for a draft")
    r.pipeline([["MULTI"], ["SETRANGE", "sparse", 0, "H"], ["PFADD", "sparse", *more], ["EXEC"], ["PFADD", "twin", *more]])
    r.gives(r("GET", "twin"), "GET", "sparse")


def strings_stay_items_unless_the_table_splits_them():
    def stored(key):
        return server.send("GET", f"{TABLE}/items?prefix={key}&limit=1")["items"][0].get("content_type")

    def advice():
        return [s["command"] for s in server.send("GET", "/v1/cluster")["suggestions"] if s["code"] == "strings_rewritten"]

    r.gives(0, "SETBIT", "map", 8 << 20, 1)
    check(server.ask("GET", TABLE + "/items/map").body == bytes(1 << 20) + b"\x80", "the string as an item")
    r.gives(0, "SETBIT", "map", 0, 0)
    shortly("the status advises the setting", lambda: advice() == ["kvsctl tables change redis-0 --split-above-bytes 16KiB"])
    server.send("PATCH", TABLE, {"split_above_bytes": "16KiB"})
    shortly("it is split", lambda: r("SETBIT", "map", 0, 0) == 0 and stored("map") == "application/x.redis-pieces")
    shortly("the advice ends", lambda: not advice())
    before = server.metric("kvs_wal_write_bytes_total")
    r.pipeline([["SETBIT", "map", i * 80000, 1] for i in range(100)])
    check(server.metric("kvs_wal_write_bytes_total") - before < 1 << 20, "each change writes the whole string")
    r.gives(101, "BITCOUNT", "map")
    noise = os.urandom(100_000)
    r.gives(len(noise), "SETRANGE", "noise", 0, noise)
    before = server.metric("kvs_wal_write_bytes_total")
    r.pipeline([["SETBIT", "noise", 8 * at, noise[at] >> 7] for at in range(0, len(noise), 1000)])
    check(server.metric("kvs_wal_write_bytes_total") - before < 30_000, "a piece that stays the same is written")
    r.gives(noise, "GETDEL", "noise")


def http_reads_a_string_in_pieces_as_one_item():
    r.pipeline([["COPY", "map", "spread"], ["SETRANGE", "thin", 20_000, "end"], ["SETRANGE", "blank", 30_000, "\0"], ["SETRANGE", "vast", 17 << 20, "x"]])
    for key in "spread", "thin", "blank":
        whole = server.ask("GET", f"{TABLE}/items/{key}")
        check(whole.body == r("GET", key) and whole.header("Content-Type") == "application/octet-stream", key)
        r("APPEND", key, "more")
        again = server.ask("GET", f"{TABLE}/items/{key}", headers=[("If-None-Match", whole.header("ETag"))])
        check(again.body == whole.body + b"more", f"a change of {key} is a new version")
    check(server.ask("GET", TABLE + "/items/vast").status == 409, "too long for an item")
    r("DEL", "spread", "thin", "blank", "vast")
    for head in b"\1\1\1\5unstored", b"\1\0\1\5\5\2\x81\1x", b"\1\0\1\5\3\1\6excess", b"\1\1":
        server.ask("PUT", TABLE + "/items/odd", head, [("Content-Type", "application/x.redis-pieces")])
        check(server.ask("GET", TABLE + "/items/odd").status == 409, f"{head} has no pieces that fit")
    r("DEL", "odd")


def garbage_goes_also_while_clients_keep_the_server_busy():
    client = server.client()

    def parts_after_reads():
        for _ in range(200):
            client("GET", "any")
        return server.send("GET", "/v1/tables/redis-2/items?prefix=%FFm&limit=1")["items"]

    client.pipeline([["SELECT", 2], ["SADD", "litter", *range(20_000)]])
    check(all([parts_after_reads() for _ in range(10)]), "the members are items")
    client.gives(1, "UNLINK", "litter")
    shortly("they are deleted", lambda: not parts_after_reads())


def a_long_script_holds_up_only_its_database():
    busy, waiting, other = (server.client() for _ in range(3))
    other.pipeline([["SELECT", 1], ["SET", "n", 0]])
    busy.send("EVAL", "redis.call('set', 'half', 1) while true do end", 0)
    for n in range(1, 100):
        other.gives(n, "INCR", "n")
    waiting.send("GET", "half")
    other.gives(100, "INCR", "n")
    check(not select.select([busy.sock, waiting.sock], [], [], 0)[0], "the script still runs, and nobody sees its writes")
    server.stop(at_once=True)
    server.start()
    server.client().gives(None, "GET", "half")


def begin_slow_copy(client):
    """Returns when the journal has some of its batches, but not all."""
    before = server.metric("kvs_wal_write_bytes_total")
    set_disk(sync_ms=400)
    client.send("COPY", "blobs", "torn")
    shortly("the journal has a part", lambda: server.metric("kvs_wal_write_bytes_total") > before + (1 << 20))


def is_whole_or_absent(client):
    count = client("HLEN", "torn")
    check(count in (0, 40) and len(client("HKEYS", "torn")) == count, f"{count} fields")
    client.gives("OK", "SET", "after", "1")
    return count


def a_unit_that_is_cut_short_is_undone():
    c = server.client()
    c.pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"]])
    server.holds(0)  # or the deletes of the cleaner would be among the changes
    for i in range(40):
        c("HSET", "blobs", i, os.urandom(1 << 20))
    cursor = server.send("GET", TABLE + "/changes")["next"]
    c("COPY", "blobs", "whole")
    found = [[change.get("continued") for change in page] for page in pages(cursor)]
    check(len(found) == 2 and found[0][-1] and not any(found[0][:-1] + found[1]), f"a unit beyond a page: {found}")
    c("DEL", "whole")
    begin_slow_copy(c)
    c = restart()
    is_whole_or_absent(c)
    c("DEL", "torn")
    begin_slow_copy(c)
    set_disk(is_full=True)
    reply = c.read()
    set_disk()
    shortly("there is space again", lambda: c("SET", "after", 1) == "OK")
    count = is_whole_or_absent(c)
    check(isinstance(reply, Error) == (count == 0), f"{reply} with {count} fields")
    check(is_whole_or_absent(restart()) == count, "a restart changes nothing")


def the_limit_names_its_setting():
    c = restart("plugins.service.storage.procedures.writes_max=1000")
    c.refuses("procedures.writes_max", "SADD", "s", *range(2000))
    c.gives(0, "EXISTS", "s")
    c.gives(5000, "EVAL", "for i = 1, 4999 do redis.call('incr', 'n') end return redis.call('incr', 'n')", 0)


# These count the bytes of the journal, so they come before any garbage that is deleted in the background.
a_series_of_changes_writes_a_string_once()
a_unit_writes_each_string_once()
scripts_and_other_commands_share_that_write()
the_time_of_a_script_counts_once()
a_unit_writes_many_strings_once()
a_unit_writes_a_hyperloglog_once()
strings_stay_items_unless_the_table_splits_them()
http_reads_a_string_in_pieces_as_one_item()
garbage_goes_also_while_clients_keep_the_server_busy()
large_commands_succeed()
pops_in_a_script_pass_what_they_have_deleted()
r = restart()
r.gives(101, "BITCOUNT", "map")
r.gives(COUNT, "ZCOUNT", "sum", "-inf", "+inf")
r.gives(10, "ZCOUNT", "copy", "-inf", "+inf")
forget()
a_long_script_holds_up_only_its_database()
a_unit_that_is_cut_short_is_undone()
forget()
the_limit_names_its_setting()
server.stop()
