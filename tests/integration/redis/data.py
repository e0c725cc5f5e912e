# SPDX-License-Identifier: MIT
"""The data of the Redis protocol as items: over REST, after a restart or a restore, when it expires or is evicted."""
import base64
import functools
import hashlib
import itertools
import json
import pathlib
import random
import subprocess
import sys

from world import PATIENT, Server, check, encode, shortly, tags, wire

TABLE = "/v1/tables/redis-0"
server = Server()
server.create = functools.partial(server.create, packing="blocks")  # the tests count on an item for each member
for number in (0, 10):
    server.create(f"redis-{number}")
r = server.client()


def fill(client, key, count):
    for first in range(0, count, 1000):
        client("SADD", key, *range(first, min(first + 1000, count)))


def scan(client, *command, size=7):
    cursor, found = b"0", []
    while True:
        cursor, page = client(*command, cursor, "COUNT", size)
        check(int(cursor) < 2 ** 53, "a double cannot hold the cursor")
        found += page
        if cursor == b"0":
            return found


def strings_are_items():
    r.gives("OK", "SET", "fox", "red", "EX", 1000)
    answer = wire.expect(server.ask("GET", TABLE + "/items/fox"), 200, headers=["KVS-Expires-At"])
    check(answer.body == b"red", "the value over REST")
    wire.expect(server.ask("PUT", TABLE + "/items/n", "41", [("Content-Type", "text/plain")]), 201)
    r.gives(42, "INCR", "n")
    check(server.ask("GET", TABLE + "/items/n").header("Content-Type") == "text/plain", "INCR keeps the content type")
    wire.expect(server.ask("PUT", TABLE + "/items/other?partition_key=p", "1"), 400)
    r.gives([b"fox", b"n"], "KEYS", "*")
    answer = server.ask("POST", TABLE + "/procedures/redis/run", "RPUSH l a 'b c'\nLRANGE l 0 -1\n")
    check(answer.body == b":2\r\n*2\r\n$1\r\na\r\n$3\r\nb c\r\n", "commands over REST", answer)
    check(server.ask("POST", TABLE + "/procedures/redis/read", "DEL l").body.startswith(b"-NOPERM"), "read only reads")
    wire.expect(server.ask("POST", TABLE + "/procedures/redis/run", "GET 'a"), 400, "malformed")


def the_format_is_that_of_the_manual():
    """These bytes are a released format."""
    r("FLUSHDB")
    r.pipeline([["HSET", "h", "f", "v"], ["SADD", "s", "m"], ["RPUSH", "l", "e"], ["ZADD", "z", 1, "m"],
                ["XADD", "x", "5-1", "f", "v"], ["SET", b"\xffk", "v"], ["HSET", "big", "f", "v" * 1024],
                ["SET", "k" * 1025, "v"]])
    got = {}
    for item in server.send("GET", TABLE + "/items")["items"]:
        key, value = (base64.b64decode(item[n + "_base64"]) if n not in item else item[n].encode() for n in ("key", "value"))
        got[key] = (item["content_type"].replace("application/", "").replace("x.redis-", "").replace("x.kvs-", ""), value)
    name = got[b"big"][1][3:]
    middle = b"\x80" * 7 + b"\x40"
    expected = {
        b"h": ("hash", b"\1\0\1\2f\1v"), b"s": ("set", b"\1\0\1\2m\0"),
        b"l": ("list", b"\1\0\1" + 2 * middle + b"\0\x13\x09\xc0" + b"\x80" * 7 + b"\1e"),
        b"z": ("zset", b"\1\0\1\2m\x08\0\0\0\0\0\0\xf0\x3f\x19\x0b\x81\xbf\xf8" + b"\x80" * 7 + b"m\0"),
        b"x": ("stream", b"\1\0\1\5\1\0\0\1\x09\2\x85\2\x81\4\1f\1v"),
        b"\xff\1\xffk": ("octet-stream", b"v"), b"big": ("hash", b"\1\1\1" + name), b"\xffc" + name: ("part", b"big"),
        b"\xffm" + name + b"n\x89\xff\xce\xf5\x9af": ("part", b"v" * 1024),
        b"\xff\1\1" + hashlib.sha256(b"k" * 1025).digest(): ("octet-stream", b"\x81\x08" + b"k" * 1025 + b"v")}
    check(got == expected, f"the items are {got}")


def a_damaged_head_is_an_error():
    for value in (b"", b"\2\0\1", b"\1\1\1short", b"\1\0\xff\xff\xff\xff\xff\xff\x7f"):
        server.ask("PUT", TABLE + "/items/bad", value, [("Content-Type", "application/x.redis-list")])
        r.refuses("damaged", "LRANGE", "bad", 0, -1)
    server.ask("PUT", TABLE + "/items/bad", b"\1\0\5\0\0\0\xff", [("Content-Type", "application/x.redis-list")])
    r.gives([], "LRANGE", "bad", 0, -1)
    r.gives(1, "DEL", "bad")


def parts_follow_their_heads():
    ways = ([["DEL", "s"]], [["PEXPIRE", "s", 1]], [["SET", "s", 1], ["DEL", "s"]], [["RENAME", "s", "t"], ["DEL", "t"]],
            [["FLUSHALL"]], [["SPOP", "s", 5000]], [["SINTERSTORE", "s", "none"]], "REST")
    for way in ways:
        r("FLUSHDB")
        fill(r, "s", 3000)
        r.gives(1, "DBSIZE")
        server.ask("DELETE", TABLE + "/items/s") if way == "REST" else r.pipeline(way)
        server.holds(0)
    fill(r, "s", 3000)
    r.refuses("stopped and undone", "EVAL", "redis.call('del', 's') local s = 'x' while true do s = s .. s end", 0)
    r.gives("OK", "RENAME", "s", "kept")
    fill(r, "s", 300)
    r.pipeline([["DEL", "s"], ["SCRIPT", "FLUSH"]])
    server.holds(3002)
    check(sorted(map(int, scan(r, "SSCAN", "kept"))) == list(range(3000)), "SSCAN finds each member once")
    check(len(set(r("SRANDMEMBER", "kept", 20))) == 20 and len(set(r("SRANDMEMBER", "kept", -500))) > 300, "random members")


def an_unknown_type_keeps_its_parts():
    r("FLUSHALL")
    server.holds(0)
    fill(r, "s", 300)
    head = server.ask("GET", TABLE + "/items/s").body
    server.ask("PUT", TABLE + "/items/s", head, [("Content-Type", "application/x.redis-of-tomorrow")])
    for words in (["GET", "s"], ["APPEND", "s", 1], ["SCARD", "s"], ["LPUSH", "s", 1], ["RENAME", "s", "t"], ["COPY", "s", "t"]):
        r.refuses("WRONGTYPE", *words)
    r.gives("unknown", "TYPE", "s")
    r.gives([None], "MGET", "s")
    for _ in range(3):  # only the sweep finds what is deleted over REST, and it passes the unknown head each time
        fill(r, "other", 300)
        server.ask("DELETE", TABLE + "/items/other")
        server.holds(302)
    r.gives(1, "DEL", "s")
    server.holds(0)


def a_later_format_of_frames_is_read():
    def run(format_, kind, additions):
        frame = bytes([0, format_, kind, 2, 0, 0]) + additions + b"*2\r\n$4\r\nincr\r\n$6\r\nframes\r\n"
        return server.ask("POST", TABLE + "/procedures/redis/run", frame, [("Content-Type", "application/octet-stream")])
    check(run(2, 1, b"").body.startswith(b":1\r\n"), "format 2")
    check(run(3, 1, b"\3new").body.startswith(b":2\r\n"), "format 3")
    check([run(1, 1, b"").status, run(3, 99, b"\0").status, run(3, 1, b"\x7f").status] == [400] * 3, "what cannot be read")
    r.gives(b"2", "GETDEL", "frames")


def long_keys_are_like_others():
    r("FLUSHDB")
    keys = [b"page:%d:" % i + b"x" * 1000 * (i % 3) + b"x" * 30 for i in range(40)]
    r.pipeline([["SET", key, 1] for key in [*keys, b"other" * 300]])
    for pattern, expected in (("page:*", keys), ("*x", keys), (keys[2], keys[2:3]), ("z*", [])):
        found, cursor = [], None
        while cursor != b"0":
            cursor, page = r("SCAN", cursor or 0, "MATCH", pattern, "COUNT", 3)
            found += page
        check(sorted(found) == sorted(r("KEYS", pattern)) == sorted(expected), f"the keys that match {pattern[:20]}")
    for way in (["DEL", keys[1]], ["PEXPIRE", keys[1], 1], ["FLUSHDB"]):
        r("FLUSHDB")
        fill(r, keys[2], 300)
        r.gives("OK", "RENAME", keys[2], keys[1])
        r.gives(keys[1], "RANDOMKEY")
        r.gives(300, "SCARD", keys[1])
        r(*way)
        server.holds(0)


def streams_are_trimmed_in_blocks():
    r.pipeline([["XADD", "log", "MAXLEN", "~", 150, f"{i}-1", "f", "v"] for i in range(1, 430)])
    r.gives(229, "XLEN", "log")
    r.gives(0, "XTRIM", "log", "MINID", "~", 300)
    r.gives(0, "XTRIM", "log", "MINID", "~", 420, "LIMIT", 99)
    r.gives(200, "XTRIM", "log", "MINID", "~", 420)
    r.gives(29, "XTRIM", "log", "MAXLEN", "~", 0)
    r.pipeline([["XADD", "log", "MAXLEN", "~", 3, "*", "f", "v" * 5000]] * 20)
    r.gives(3, "XLEN", "log")
    r.gives(1, "DEL", "log")


def newer_commands_work():
    """Redis 7.0 does not have them, so compare.py cannot try them."""
    r.gives(None, "SET", "a", 1, "IFEQ", "")
    r.gives(1, "MSETEX", 2, "a", 1, "b", 2, "NX", "EXAT", 4000000000)
    r.gives(0, "MSETEX", 2, "a", 3, "none", 4, "XX")
    r.gives(1, "MSETEX", 2, "a", 5, "c", 6, "KEEPTTL")
    check([r("EXPIRETIME", key) for key in "abc"] == [4000000000, 4000000000, -1], "the times of MSETEX")
    r.refuses("syntax", "MSETEX", 2, "a", 1, "b")
    r.gives(None, "SET", "a", 7, "IFEQ", 1)
    r.gives(b"5", "SET", "a", 8, "IFEQ", 5, "GET")
    check([r("DELIFEQ", "a", value) for value in (5, 8, 8)] == [0, 1, 0], "DELIFEQ deletes only that value")
    r("HSET", "h", "f", "v", "g", "w")
    r.refuses("numfields", "HGETDEL", "h", "FIELDS", 2, "f")
    r.gives([b"v", None, None, b"w"], "HGETDEL", "h", "FIELDS", 4, "f", "f", "none", "g")
    r.gives(b"return 1", "SCRIPT", "SHOW", r("SCRIPT", "LOAD", "return 1"))
    r.gives(2, "DEL", "a", "b", "c", "h")
    r("SCRIPT", "FLUSH")


def abandoned_scans_displace_no_running_one():
    keys = [b"scan%02d" % i for i in range(12)]
    r.pipeline([["SET", key, 1] for key in keys])
    cursor, found = b"0", []
    for step in range(6):
        cursor, page = r("SCAN", cursor, "MATCH", "scan*", "COUNT", 2)
        found += page
        abandoned = r.pipeline([["SCAN", 0, "COUNT", 1]] * (5000 if step > 0 else 1000))
        r.pipeline([["SCAN", other, "COUNT", 1] for other, _ in abandoned[-1000:]])
    check((cursor, found) == (b"0", keys), f"the scan has found {found}")
    check(r("SCAN", 12345, "MATCH", "scan*", "COUNT", 2)[1] == keys[:2], "an unknown cursor starts again")
    r("DEL", *keys)


def lists_make_room():
    r("RPUSH", "l", "first", "last", *range(300))
    r.pipeline([["LINSERT", "l", "BEFORE", "last", i] for i in range(40)])
    r.pipeline([["LINSERT", "l", "AFTER", "first", -i] for i in range(40)])
    r.gives([b"first", *(b"%d" % -i for i in range(39, -1, -1)), *(b"%d" % i for i in range(40)), b"last"], "LRANGE", "l", 0, 81)


def all_survives_a_kill_and_a_restore():
    global r
    sha = r("SCRIPT", "LOAD", "return 7")
    r.pipeline([["SET", f"key{i}", i] for i in range(100)])
    check(len(set(scan(r, "SCAN"))) == 102, "SCAN finds every key")
    cursor = r("SCAN", 0)[0]
    check(r("SCAN", cursor)[1] == server.client()("SCAN", cursor)[1], "a cursor works twice, and on another connection")
    server.kill()
    server.start(PATIENT)
    backup = server.ask("POST", TABLE + "/backup", "").body
    wire.expect(server.ask("POST", "/v1/restore?table=redis-1", backup), 201)
    r = server.client()
    for database in (0, 1):
        r.gives("OK", "SELECT", database)
        fill(r, "new", 300)
        r.gives(3000, "SINTERCARD", 1, "kept")
        r.gives(7, "EVALSHA", sha, 0)
    r.gives("OK", "FLUSHALL")
    r.gives(0, "DBSIZE")


def a_cache_evicts_collections_as_a_whole():
    server.create("redis-2", max_items=5000, when_full="evict")
    r.gives("OK", "SELECT", 2)
    check(r.info("maxmemory_policy") == "allkeys-lru", "INFO tells that it evicts")
    for i in range(100):
        fill(r, f"s{i}", 300)
    keys = r("KEYS", "*")
    check(8 <= len(keys) <= 20, f"{len(keys)} sets are left, where 16 fit")
    check(all(len(r("SMEMBERS", key)) in (0, 300) for key in keys), "a set has lost members")


def a_full_table_still_pops():
    server.send("POST", "/v1/tables", {"name": "redis-3", "partitions": 1, "max_items": 2}, 201)
    r.gives("OK", "SELECT", 3)
    r.pipeline([["RPUSH", "l", "a", "b"], ["SET", "k", 1]])
    r.refuses("OOM", "MSET", "k", 2, "more", 1)
    r.gives(b"1", "GET", "k")
    r.gives(b"b", "RPOPLPUSH", "l", "working")
    r.gives(1, "EVALSHA", r("SCRIPT", "LOAD", "return 1"), 0)
    r.refuses("OOM", "SCRIPT", "LOAD", "--" * 40000)
    r.refuses("OOM", "EVAL", "--" * 40000, 0)
    r.gives(b"b", "EVAL", "return redis.call('lpop', 'working')", 0)
    for number, more, says in ((4, {"partitions": 2}, "one partition"), (5, {"partitions": 1, "index": "hash"}, "btree")):
        server.send("POST", "/v1/tables", {"name": f"redis-{number}", **more}, 201)
        r.gives("OK", "SELECT", number)
        r.refuses(says, "GET", "k")


def scripts_keep_to_max_bytes():
    server.send("POST", "/v1/tables", {"name": "redis-6", "partitions": 1, "max_bytes": 100000}, 201)
    r.gives("OK", "SELECT", 6)
    r.gives("OK", "SET", "id", 100)
    produce = r("SCRIPT", "LOAD", "redis.call('incr', 'id') return redis.call('rpush', 'jobs', ARGV[1])")
    for count in (1, 2):
        r.gives(count, "EVALSHA", produce, 0, "x" * 60000)
    r.refuses("OOM", "EVALSHA", produce, 0, "x" * 60000)
    r.gives(b"102", "GET", "id")
    for i in range(30):
        r.gives(i, "EVAL", f"return {i} --" + "x" * 60000, 0)
        r.gives(i, "EVALSHA", r("SCRIPT", "LOAD", f"return {i} --" + "y" * 60000), 0)
    check(int(r.info("used_memory")) < 2 << 20, "scripts displace each other")
    r.gives([1], "SCRIPT", "EXISTS", produce)
    r.gives("OK", "EVAL", "return redis.call('set', 'active', redis.call('lpop', 'jobs'))", 0)


def kvsctl(*words, text=b"", fails_with=None):
    done = server.kvsctl(*words, status=None, input=text)
    if fails_with is None:
        check(done.returncode == 0 and b"warning" not in done.stderr, f"{words}: {done.stderr}")
    else:
        check(done.returncode != 0 and fails_with in done.stdout + done.stderr, f"{words}: {done}")
    return done.stdout


def sizes(key):
    return r("SCARD", key), len(r("SMEMBERS", key))


def exported(table):
    return kvsctl("export", table).splitlines(keepends=True)


def imports_leave_other_collections():
    """The set has changed since the export, and the import does not write its key: it was renamed, or has expired in the file."""
    r.gives("OK", "SELECT", 9)
    for key, flags in itertools.product(("order", "cart"), (["--if-absent"], [])):
        fill(r, "cart", 600)
        r.gives(1, "EXPIREAT", "cart", 4000000000)
        export = kvsctl("export", "redis-9")
        if key == "order":
            r.gives("OK", "RENAME", "cart", key)
        else:
            export = export.replace(b"4000000000000", b"1000000000000")
        r.gives(1, "SADD", key, "later")
        subprocess.run(server.kvsctl_words("import", "redis-9", *flags), input=export, capture_output=True, check=True)
        check(sizes(key) == (601, 601) and (key == "cart" or sizes("cart") == (600, 600)), f"{key}, {flags}: {sizes(key)}, {sizes('cart')}")
        r.gives("OK", "FLUSHDB")


def continued_imports_leave_collections_whole():
    """--skip does not apply to a set, and nothing stays behind."""
    r.gives("OK", "SELECT", 10)
    fill(r, "cart", 600)
    lines = exported("redis-10")
    half = len(lines) // 2
    r.gives(1, "SADD", "cart", "later")
    kvsctl("import", "redis-10", "--if-absent", "--skip", "1", text=b"".join(lines))
    check(sizes("cart") == (601, 601), f"a set that was kept has {sizes('cart')}")
    for flags in (["--if-absent"], ["--if-absent", "--skip", str(half)], ["--skip", str(len(lines))]):
        r.gives(1, "DEL", "cart")
        shortly("the parts are gone", lambda: not exported("redis-10"))
        kvsctl("import", "redis-10", *flags, text=b"".join(lines))
        check(sizes("cart") == (600, 600), f"{flags}: {sizes('cart')}")
    r.gives(1, "DEL", "cart")
    shortly("the parts are gone", lambda: not exported("redis-10"))


def imports_take_collections_in_any_form():
    """Of each type, in any order of the lines. An export may also be cut into several files."""
    def contents():
        return [r(*words) for words in (["HGETALL", "h"], ["LRANGE", "l", 0, -1], ["ZRANGE", "z", 0, -1], ["XRANGE", "x", "-", "+"], ["GET", "p"])]

    server.create("redis-14", partitions=1, split_above_bytes=16384)
    r.gives("OK", "SELECT", 14)
    pairs = [word for n in range(700) for word in (n, n)]
    r.pipeline([["HSET", "h", *pairs], ["HEXPIREAT", "h", 4000000000, "FIELDS", 1, 7], ["RPUSH", "l", *pairs], ["LPOP", "l", 70], ["RPOP", "l", 3],
                ["ZADD", "z", *pairs], ["ZPOPMIN", "z", 5], *[["XADD", "x", "*", "f", "v"]] * 300, ["XTRIM", "x", "MAXLEN", 290],
                ["XGROUP", "CREATE", "x", "g", 0], ["SETRANGE", "p", 400_000, "a"], ["SETRANGE", "p", 5, "b"]])
    before, lines = contents(), []

    def is_still():
        earlier, lines[:] = lines[:], exported("redis-14")
        return earlier == lines
    shortly("the server has packed the collections", is_still)
    for is_empty, size in itertools.product((True, False), (3, 14, len(lines) // 3)):
        r("FLUSHDB") if is_empty else r("HSET", "h", "later", 1)
        shortly("the parts are gone", lambda e=is_empty: not e or not exported("redis-14"))
        cuts = [0, size, 2 * size, len(lines) - 2, len(lines)]
        said = [subprocess.run(server.kvsctl_words("import", "redis-14", "--more-files"), input=b"".join(lines[begin:end]), capture_output=True, check=True).stderr
                for begin, end in itertools.pairwise(cuts)]
        check(b"--incomplete" in said[0] and contents() == before, f"after an export that was cut at {cuts}: {said}")
    for text in (lines, lines[::-1]):
        r.gives(1, "HSET", "h", "later", 1)
        told = json.loads(kvsctl("import", "redis-14", "--output", "json", text=b"".join(text)))
        check(told["read"] == told["imported"] == len(lines) and contents() == before, f"after the import: {told}")
    kvsctl("import", "redis-14", "--repeated-keys", text=b"".join(lines) + b'{"key": "h", "value": "the later line wins"}')
    r.gives("string", "TYPE", "h")
    server.create("scattered", partitions=4)
    kvsctl("import", "scattered", text=b"".join(lines), fails_with=b"would scatter")
    shortly("no parts of refused collections are left", lambda: b"x.kvs-part" not in kvsctl("export", "scattered"))
    server.create("unordered", partitions=1, index="hash")
    kvsctl("import", "unordered", text=b"".join(lines))
    r.gives("OK", "FLUSHDB")
    shortly("the parts are gone", lambda: not exported("redis-14"))


def a_refused_import_leaves_a_collection():
    """The table is full, so the import could delete entries, but write none."""
    r.gives("OK", "SELECT", 13)
    fill(r, "cart", 3000)
    export = kvsctl("export", "redis-13")
    r.gives("OK", "SET", "ballast", "x" * 900_000)
    server.send("PATCH", "/v1/tables/redis-13", {"max_bytes": 500_000})
    shortly("the table is full", lambda: r("SET", "more", "x" * 1000) != "OK")
    kvsctl("import", "redis-13", text=export, fails_with=b"continue or repeat the import")
    check(sizes("cart") == (3000, 3000), f"SCARD and SMEMBERS give {sizes('cart')}")


def imported(table, *files, flags=()):
    """Imports one file after the other. Returns the exit code and the warnings of each."""
    runs = [subprocess.run(server.kvsctl_words("import", table, "--more-files", *flags), input=b"".join(lines), capture_output=True, check=False) for lines in files]
    return [(done.returncode, done.stderr) for done in runs]


def fresh(**settings):
    server.ask("DELETE", "/v1/tables/redis-15")
    server.create("redis-15", **settings)
    r.gives("OK", "SELECT", 15)


def cut_exports_leave_other_collections():
    """As imports_leave_other_collections, but the export has two files. The control has one."""
    wrong = []
    for count, way in itertools.product((1, 2), ("--if-absent", "renamed", "expired")):
        fresh()
        fill(r, "cart", 600)
        r.gives(1, "EXPIREAT", "cart", 4000000000)
        lines = [line.replace(b"4000000000000", b"1000000000000") if way == "expired" else line for line in exported("redis-15")]
        key = "order" if way == "renamed" else "cart"
        r.gives("OK", "RENAME", "cart", key)
        r.gives(200, "SREM", key, *range(200))
        said = imported("redis-15", *([lines] if count == 1 else [lines[:100], lines[100:]]), flags=[way] if way == "--if-absent" else [])
        if sizes(key) != (400, 400):
            wrong.append(f"{count} files, {way}: SCARD and SMEMBERS give {sizes(key)}, after {said}")
    check(not wrong, "\n".join(wrong))


def garbage_of_an_export_leaves_a_collection():
    """The export is of a copy in which the set was deleted: the cleaner was done (the control), or had yet to delete its parts."""
    for is_cleaned in (True, False):
        fresh()
        fill(r, "cart", 600)
        lines = [b'{"key": "other", "value": "1"}\n', *([] if is_cleaned else exported("redis-15")[1:])]
        r.gives(200, "SREM", "cart", *range(200))
        imported("redis-15", lines, flags=["--if-absent"])
        check(sizes("cart") == (400, 400), f"cleaned: {is_cleaned}: SCARD and SMEMBERS give {sizes('cart')}")


def cut_exports_keep_consumer_groups():
    """The cut lies behind the last message. The controls are a whole export, and a table without the stream."""
    def groups():
        return r("XPENDING", "jobs", "workers"), len(r("XPENDING", "jobs", "workers", "-", "+", 1000))

    for is_cut, is_empty in (False, False), (True, True), (True, False):
        fresh()
        r.pipeline([*(["XADD", "jobs", f"{n}-1", "f", "v"] for n in range(1, 301)), ["XGROUP", "CREATE", "jobs", "workers", 0],
                    ["XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "jobs", ">"]])
        before, lines = groups(), exported("redis-15")
        if is_empty:
            fresh()
        said = imported("redis-15", *([lines[:len(lines) // 2], lines[len(lines) // 2:]] if is_cut else [lines]))
        check(groups() == before, f"cut: {is_cut}, empty: {is_empty}: the pending jobs are {groups()}, not {before}, after {said}")


def damaged_exports_replace_only_whole_collections():
    """The file ends within a line, or has a damaged one. A collection that lacks parts for that is left as it is."""
    def contents():
        return sizes("a"), sizes("b"), r("XLEN", "jobs"), r("XINFO", "GROUPS", "jobs")

    def create(count):
        fresh(packing="none")
        for key in "ab":
            fill(r, key, count)
        r.pipeline([*(["XADD", "jobs", f"{n}-1", "f", "v"] for n in range(1, count + 1)), ["XGROUP", "CREATE", "jobs", "workers", 0]])
        return contents()

    old, lines, rng = create(200), exported("redis-15"), random.Random(0)
    keys = [base64.b64decode(json.loads(line).get("key_base64", "")) for line in lines]
    borders = [n for n in range(1, len(lines)) if keys[n - 1][:11] != keys[n][:11]]
    borders = [n for n in borders if keys[n].startswith(b"\xffm")]
    for at, is_end in itertools.product([*borders, len(lines) - 1, *rng.sample(range(6, len(lines)), 3)], (True, False)):
        file = [*lines[:at], lines[at][:rng.randrange(1, len(lines[at]) - 2)], *([] if is_end else [b"\n", *lines[at + 1:]])]
        new = create(300)
        check(b"was left as it is" in imported("redis-15", file, flags=["--dry-run"])[0][1], f"line {at}: the dry run foresees no refusal")
        [(code, text)] = imported("redis-15", file, flags=rng.choice([[], ["--skip", str(at + 1)]]))
        a, b, *jobs = contents()
        check({a, b} <= {old[0], new[0]} and tuple(jobs) in (old[2:], new[2:]), f"line {at}, the last: {is_end}: {contents()} after {text}")
        check(is_end or sorted([a[0], b[0], jobs[0]]) == [200, 200, 300], f"line {at} concerns one collection: {contents()} after {text}")
        check(code != 0 and b"was left as it is" in text, f"line {at}: {text}")
    fresh()
    imported("redis-15", [*lines[:-1], lines[-1][:9]], flags=["--incomplete"])
    r.gives(3, "DBSIZE")


def damaged_exports_keep_the_groups_of_an_empty_stream():
    """The file ends among the members of a set, which has the lower slot. The control is a stream that still has a message."""
    cart, jobs = (tag + b"key" for tag in tags(2))
    for length in (1, 0):
        fresh(packing="none")
        fill(r, cart, 200)
        r.pipeline([*(["XADD", jobs, f"{n}-1", "f", "v"] for n in range(1, 201)), ["XGROUP", "CREATE", jobs, "workers", 0],
                    ["XREADGROUP", "GROUP", "workers", "ann", "STREAMS", jobs, ">"], *(["XDEL", jobs, f"{n}-1"] for n in range(1 + length, 201))])
        before, lines = r("XINFO", "GROUPS", jobs), exported("redis-15")
        said = imported("redis-15", [*lines[:100], lines[100][:20]])
        check(r("XINFO", "GROUPS", jobs) == before, f"{length} messages: the groups are {r('XINFO', 'GROUPS', jobs)}, after {said}")


def whole_streams_are_imported_beside_a_refused_item():
    """Two items follow the export, and the second is no damaged part. The control has a set instead of the stream."""
    for size, add in ("SCARD", ["SADD", "k"]), ("XLEN", ["XADD", "k", "*", "f"]):
        fresh()
        r.pipeline([[*add, n] for n in range(300)])
        lines = [*exported("redis-15"), b'{"key": "a", "value": "1"}\n', b'{"key": "b", "value": "1", "ttl": 5}\n']
        r(*add, "later")
        said = imported("redis-15", lines)
        check(r(size, "k") == 300, f"{size} gives {r(size, 'k')}, after {said}")


def cut_exports_follow_their_slots():
    """A set was renamed in a database without slots, so its id has the slot of its former key. The import may be refused, but then
    must leave the set in the table. The controls: one file, or no renaming."""
    former, key = (tag + b"cart" for tag in tags(2))
    for first, cut in (former, None), (key, 100), (former, 100), (former, 1):
        fresh()
        fill(r, first, 600)
        r.gives("OK", "RENAME", first, key)
        lines = exported("redis-15")
        fresh(slots="on", partitions=2)
        fill(r, key, 600)
        said = imported("redis-15", *([lines[:cut], lines[cut:]] if cut else [lines]))
        check(sizes(key) == (600, 600), f"{first}, cut at {cut}: SCARD and SMEMBERS give {sizes(key)}, after {said}")


def cut_exports_are_not_scattered():
    """The cut lies between the head and the marker."""
    fresh()
    fill(r, "cart", 600)
    lines = exported("redis-15")
    fresh(partitions=4)
    code, text = imported("redis-15", lines[:1], lines[1:])[1]
    check(code != 0, f"the second file is accepted: {text}")


def cut_exports_finish_a_removal():
    """The head is that of a set from which the server has yet to remove 100 members."""
    fresh(packing="none")
    fill(r, "cart", 600)
    head, *parts = exported("redis-15")
    item = json.loads(head)
    value = b"\1\3" + base64.b64decode(item["value_base64"])[2:] + bytes(8) + bytes([100, 0, 0]) + b"\xd8\4"
    lines = [json.dumps({**item, "value_base64": base64.b64encode(value).decode()}).encode() + b"\n", *parts]
    for files in [lines], *[[lines[:200], lines[200:590], lines[590:]]] * 10:  # the server removes them while the import counts
        said = imported("redis-15", *files)
        check(said[-1] == (0, b"") and sizes("cart") == (500, 500), f"SCARD and SMEMBERS give {sizes('cart')}, after {said}")


def cut_exports_agree_with_a_model():
    """Random collections, cuts and changes since the export. The model: a key of the export has its members from there, unless
    --if-absent keeps it, and no other key changes."""
    def create(key, kind):
        numbers = rng.sample(range(1, 1000), rng.randrange(140, 300))
        pairs = [word for n in numbers for word in (n, n)]
        messages = [["XADD", key, f"{n}-1", "f", n] for n in sorted(numbers)]
        groups = [words for name in ("g", "G" * 600)[:rng.randint(1, 2)] for words in (
            ["XGROUP", "CREATE", key, name, 0], ["XREADGROUP", "GROUP", name, "ann", "COUNT", rng.randint(1, 40), "STREAMS", key, ">"])]
        r.pipeline({"set": [["SADD", key, *numbers]], "zset": [["ZADD", key, *pairs]], "list": [["RPUSH", key, *numbers], ["LPOP", key, 3]],
                    "hash": [["HSET", key, *pairs], ["HEXPIREAT", key, 4000000000, "FIELDS", 1, numbers[0]]], "log": messages,
                    "jobs": messages + groups, "pieces": [["SETRANGE", key, n * 1024, b"%d" % n * 400] for n in (400, *numbers[:5])]}[kind])

    def content(key):
        kind = r("TYPE", key)
        if kind == "stream":
            return r("XLEN", key), r("XRANGE", key, "-", "+"), [
                (group, r("XPENDING", key, group[1]), [job[:2] for job in r("XPENDING", key, group[1], "-", "+", 1000, "ann")])
                for group in r("XINFO", "GROUPS", key)]
        size, *read = {"set": ["SCARD", "SMEMBERS", key], "zset": ["ZCARD", "ZRANGE", key, 0, -1], "list": ["LLEN", "LRANGE", key, 0, -1],
                       "hash": ["HLEN", "HGETALL", key], "string": ["STRLEN", "GET", key]}[kind]
        return r(size, key), r(*read)

    def contents():
        return {key: content(key) for key in r("KEYS", "*")}

    def is_still():
        earlier, lines[:] = lines[:], exported("redis-15")
        return earlier == lines

    def kind_of(line):
        key = base64.b64decode(json.loads(line).get("key_base64", ""))
        return key[:12 if key[10:11] == b"o" else 11]

    shrink = {"set": ["SPOP", 9], "zset": ["ZPOPMIN", 9], "list": ["RPOP", 9], "hash": ["HSET", "new", 1], "log": ["XTRIM", "MAXLEN", 135],
              "jobs": ["XACK", "g", *(f"{n}-1" for n in range(30))], "pieces": ["APPEND", "new"]}
    for seed in range(20):
        rng, lines = random.Random(seed), []
        fresh(split_above_bytes=16384)
        kinds = {b"k%d" % n: rng.choice([*shrink, "jobs"]) for n in range(rng.randint(1, 3))}
        for key, kind in kinds.items():
            create(key, kind)
        shortly("the server has packed the collections", is_still)
        in_export = contents()
        if rng.random() < 0.3:
            fresh(**rng.choice([{}, {"slots": "on", "partitions": 2}]))
        for key in sorted(contents()):
            for words in rng.choice([[], [["DEL"]], [shrink[kinds[key]]], [shrink[kinds[key]], ["RENAME", key + b"'"]]]):
                r(words[0], key, *words[1:])
        flags, before = rng.choice([[], [], ["--if-absent"]]), contents()
        model = {**in_export, **before} if flags else {**before, **in_export}
        borders = [n for n in range(1, len(lines)) if kind_of(lines[n - 1]) != kind_of(lines[n])]
        cuts = sorted({rng.choice(rng.choice([borders, range(1, len(lines))])) for _ in range(rng.randint(1, 4))})
        files = [lines[begin:end] for begin, end in itertools.pairwise([0, *cuts, len(lines)])]
        is_in_order = rng.random() < 0.75
        said = imported("redis-15", *(files if is_in_order else rng.sample(files, len(files))), flags=flags)
        story = f"seed {seed}: {kinds}, {flags}, cut at {cuts}: {said}"
        check(all(code == 0 for code, _ in said), story)
        check(all(content(key) == before[key] for key in before if flags or key not in in_export), f"a key that is kept has changed: {story}")
        check(contents() == model, story)
        check(not said[-1][1], f"the last file warns: {story}")


def exports_keep_collections_whole():
    def resume(lines, *words):
        path = pathlib.Path(server.work, "export")
        path.write_bytes(b"".join(lines))
        done = server.kvsctl("export", "redis-7", "--prefix", "q:", "--resume", path, *words)
        check(not done.stderr, done.stderr)
        return path.read_bytes()

    members, long = [b"%d" % i for i in range(300)], "q:" + "x" * 2000
    r.gives("OK", "SELECT", 7)
    for key in ("q:list", long, "r:list"):
        r.gives(300, "RPUSH", key, *members)
    r.gives(300, "SADD", "q:set", *members)
    export = kvsctl("export", "redis-7", "--prefix", "q:")
    lines = export.splitlines(keepends=True)
    for count in (1, 3, 5, len(lines) - 2):
        check(resume(lines[:count]) == export, f"an export that continues after line {count} differs")
    r.gives(1, "SREM", "q:set", 0)
    r.gives(1, "SADD", "q:set", "later")
    check(resume(lines[:2], "--lose", "moment") == kvsctl("export", "redis-7", "--prefix", "q:"), "a head is continued with later members")
    kvsctl("import", "redis-7", "--if-absent", text=export)
    check(sorted(r("SMEMBERS", "q:set")) == sorted(members[1:] + [b"later"]), "a set that was kept has changed")
    kvsctl("import", "redis-7", text=export)
    check(sorted(r("SMEMBERS", "q:set")) == sorted(members), "an imported set has other members")
    r.gives("OK", "SELECT", 8)
    server.send("POST", "/v1/tables", {"name": "redis-8", "partitions": 1}, 201)
    kvsctl("import", "redis-8", text=export)
    r.gives(3, "DBSIZE")
    for key in ("q:list", long):
        r.gives(members, "LRANGE", key, 0, -1)
    check(len(kvsctl("export", "redis-8").splitlines()) == len(lines), "parts of other keys were exported")


def a_partition_key_shares_its_collection():
    """Calls that name a key as their partition key see the members that Redis clients see, whoever has created it."""
    def keyed(*words):
        answer = wire.expect(server.ask("POST", f"/v1/tables/redis-{database}/procedures/redis/run?partition_key=k", encode(words)), 200)
        return answer.body.split(b"\r\n")[0]

    for database, settings in (11, {}), (13, {"slots": "warn"}), (12, {"slots": "on", "partitions": 8}):
        server.create(f"redis-{database}", **settings)
        client = server.client()
        client("SELECT", database)
        for create in client, keyed:
            create("SADD", "k", *range(1000))
            check([keyed("SADD", "k", 7, "new"), keyed("SREM", "k", 8), keyed("SMEMBERS", "k")] == [b":1", b":1", b"*1000"], "its changes")
            check([keyed("SUNIONSTORE", "{k}other", "k"), keyed("RENAME", "k", "{k}moved"), keyed("SINTER", "{k}other", "{k}moved")] == [b":1000", b"+OK", b"*1000"],
                  "other keys of its slot")
            check(sorted(client("KEYS", "*")) == [b"{k}moved", b"{k}other"], "Redis clients miss keys")
            client("DEL", "{k}other")
            keyed("RENAME", "{k}moved", "k")
            check(set(client("SMEMBERS", "k")) == {b"new", *(b"%d" % n for n in range(1000) if n != 8)}, "Redis clients miss members")
            keyed("DEL", "k")
        for small, large, read, size in (("HSET k a 1", "HSET k b", "HKEYS k", 2), ("RPUSH k a", "RPUSH k", "LRANGE k 0 -1", 2),
                                         ("ZADD k 1 a", "ZADD k 2", "ZRANGE k 0 -1", 2), ("XADD k * a 1", "XADD k * b", "XRANGE k - +", 2),
                                         ("SET k a", "SETRANGE k 17000000", "GETRANGE k 0 0", 1)):
            client(*small.split())
            keyed(*large.split(), "x" * 2000)
            check(len(client(*read.split())) == size, f"{large} hides the key")
            client("DEL", "k")
        server.send("DELETE", f"/v1/tables/redis-{database}", status=204)


for test in (strings_are_items, a_partition_key_shares_its_collection, the_format_is_that_of_the_manual, a_damaged_head_is_an_error, streams_are_trimmed_in_blocks,
             long_keys_are_like_others, an_unknown_type_keeps_its_parts, a_later_format_of_frames_is_read,
             parts_follow_their_heads, newer_commands_work, abandoned_scans_displace_no_running_one,
             lists_make_room, all_survives_a_kill_and_a_restore, a_cache_evicts_collections_as_a_whole,
             a_full_table_still_pops, scripts_keep_to_max_bytes, exports_keep_collections_whole, imports_leave_other_collections,
             continued_imports_leave_collections_whole, imports_take_collections_in_any_form, a_refused_import_leaves_a_collection,
             cut_exports_leave_other_collections, cut_exports_keep_consumer_groups,
             garbage_of_an_export_leaves_a_collection, cut_exports_follow_their_slots,
             cut_exports_are_not_scattered, cut_exports_finish_a_removal, cut_exports_agree_with_a_model,
             damaged_exports_replace_only_whole_collections, damaged_exports_keep_the_groups_of_an_empty_stream,
             whole_streams_are_imported_beside_a_refused_item):
    if test.__name__ in (sys.argv[3:] or [test.__name__]):
        test()
server.stop()
