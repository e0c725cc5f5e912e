# SPDX-License-Identifier: MIT
"""Fields of hashes expire: no command sees them then, their items go away, and their deadlines survive what the data survives."""
import os
import random
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import PATIENT, Server, check, shortly, tags

FAR = 4_000_000_000_000
SIZES = (3, 600)  # packed and spread


def some(*fields: object) -> list:
    return ["FIELDS", len(fields), *fields]


def fill(key: object, size: int) -> list:
    return ["HSET", key, *(word for n in range(size) for word in (n, "v"))]


def is_hidden(commands: list, reads: list[tuple]) -> None:
    """The reads come right after the millisecond that the fields have, and usually before they are reclaimed."""
    seconds, micros = map(int, r.pipeline([*commands, ["TIME"]])[-1])
    while tuple(map(int, r("TIME"))) <= (seconds, micros):
        pass
    for (command, expected), got in zip(reads, r.pipeline([command for command, _ in reads])):
        check(got == expected, f"{command}: expected {expected}, got {str(got)[:200]}")


def commands_reply_as_in_valkey() -> None:
    r("HSET", "h", "a", 1, "b", 2, "c", 3)
    for expected, *command in (
            ([1, -2], "HPEXPIREAT", "h", FAR, *some("a", "z")), ([0, 1], "HPEXPIREAT", "h", FAR + 600, "NX", *some("a", "b")),
            ([1, 0, 0], "HEXPIREAT", "h", FAR // 1000 + 1, "GT", *some("a", "a", "c")), ([FAR + 1000, FAR + 600, -1], "HPEXPIRETIME", "h", *some(*"abc")),
            ([FAR // 1000 + 1], "HEXPIRETIME", "h", *some("b")), (2, "HINCRBY", "h", "a", 1), (1, "HSETEX", "h", "FXX", "KEEPTTL", "FIELDS", 1, "a", 5),
            (0, "HSET", "h", "b", 2), ([1, -1, -2], "HPERSIST", "h", *some(*"abz")), ([b"5", None], "HGETEX", "h", "EX", 0, *some("a", "a")),
            (0, "HSETEX", "h", "FNX", "FIELDS", 2, "z", 1, "b", 1), ([2, 2], "HEXPIRE", "h", 0, *some("b", "c")), (0, "EXISTS", "h")):
        r.gives(expected, *command)
    for text, *command in (("invalid expire time", "HEXPIRE", "h", -1, *some("a")), ("numfields", "HEXPIRE", "h", 1, "FIELDS", 2, "a"),
                           ("syntax", "HSETEX", "h", "EX", 1, "KEEPTTL", "FIELDS", 1, "a", 1), ("syntax", "HGETEX", "h", "EX", *some("a"))):
        r.refuses(text, *command)


def no_command_sees_an_expired_field() -> None:
    for size in SIZES:
        doomed = [["DEL", "h"], fill("h", size), ["HPEXPIRE", "h", 1, *some(*range(1, size))]]
        is_hidden([["RPUSH", "list", "h"], *doomed], [
            (["HLEN", "h"], 1), (["HGETALL", "h"], [b"0", b"v"]), (["HSCAN", "h", 0, "COUNT", 1000], [b"0", [b"0", b"v"]]), (["HMGET", "h", 0, 1], [b"v", None]),
            (["HRANDFIELD", "h", 5], [b"0"]), (["HRANDFIELD", "h", -2], [b"0"] * 2), (["HTTL", "h", *some(0, 1)], [-1, -2]), (["HEXISTS", "h", 1], 0),
            (["SORT_RO", "list", "BY", "nosort", "LIMIT", 0, 1, "GET", "*->1"], [None]), (["HINCRBY", "h", 1, 7], 7), (["HSETNX", "h", 2, "new"], 1),
            (["HTTL", "h", *some(1, 2)], [-1, -1]), (["HLEN", "h"], 3)])
        is_hidden(doomed, [(["HDEL", "h", 0, 1], 1), (["EXISTS", "h"], 0)])
        is_hidden([["DEL", "list"], fill("h", size), ["HPEXPIRE", "h", 1, *some(*range(size))]], [
            (["TYPE", "h"], "none"), (["KEYS", "*"], []), (["RANDOMKEY"], None), (["TTL", "h"], -2), (["DUMP", "h"], None), (["LPUSH", "h", 1], 1), (["DEL", "h"], 1)])
    server.holds(0)


def nothing_stays_behind() -> None:
    for size in SIZES:
        for key in "h", "k" * 2000:
            for end in (["HPEXPIRE", key, 1, *some(*range(size))], ["DEL", key], ["PEXPIRE", key, 1], ["SET", key, 1, "PX", 1]):
                r.pipeline([fill("old", size), ["HPEXPIREAT", "old", FAR, *some(0, 1)], ["COPY", "old", "copy"], ["RENAME", "old", key], ["DEL", "copy"], end])
                shortly(f"{end[0]} has freed all items", lambda: not server.send("GET", "/v1/tables/redis-0/items?limit=1&values=false")["items"])


def the_rest_moves_into_the_head() -> None:
    """Generated sessions, of which most fields expire. A model says what is left."""
    chance, model = random.Random(1), {}
    for n in range(200):
        key, size = f"session:{n}" + "k" * chance.choice((0, 0, 2000)), chance.randrange(40, 300)
        values = {b"%d" % chance.randrange(10**9) + b"f" * chance.choice((0, 0, 9)): b"7" * chance.choice((0, 1, 9, 60)) for _ in range(size)}
        left = {field: chance.choice((-1, FAR + n)) for field in chance.sample(list(values), chance.choice((1, 5, 14, 30, size // 2)))}
        model[key] = {field: (values[field], at) for field, at in left.items()}
        r.pipeline([["HSET", key, *(word for pair in values.items() for word in pair)], ["PEXPIREAT", key, FAR],
                    *(["HPEXPIREAT", key, at, *some(field)] for field, at in left.items() if at > 0),
                    ["HPEXPIRE", key, 1, *some(*(field for field in values if field not in left))]])
    small = [f"/v1/tables/redis-0/items/{key}" for key, left in model.items() if len(left) <= 5 and len(key) < 100]
    shortly("small ones are packed", lambda: all(server.ask("GET", path).body[1] == 0 for path in small))
    for key, left in model.items():
        words, times, end = r.pipeline([["HGETALL", key], ["HPEXPIRETIME", key, *some(*left)], ["PEXPIRETIME", key]])
        got = dict(zip(words[::2], words[1::2]))
        check(end == FAR and len(got) == len(left) and {field: (got[field], at) for field, at in zip(left, times)} == left, key[:20])
    r("DEL", *model)
    server.holds(0)


def a_hash_without_deadlines_keeps_its_form() -> None:
    r(*fill("h", 3))
    before = r("DUMP", "h"), server.ask("GET", "/v1/tables/redis-0/items/h").body
    r("HPEXPIREAT", "h", FAR, *some(1))
    r.gives("OK", "RESTORE", "restored", 0, r("DUMP", "h"))
    r.gives([-1, FAR], "HPEXPIRETIME", "restored", *some(0, 1))
    r.pipeline([["HPERSIST", "h", *some(1)], ["DEL", "restored"]])
    check((r("DUMP", "h"), server.ask("GET", "/v1/tables/redis-0/items/h").body) == before, "its head or its payload has changed")
    server.holds(1)


def clients_hear_of_it() -> None:
    listener, cache = server.client(), server.client()
    r("CONFIG", "SET", "notify-keyspace-events", "KAn")
    listener("SUBSCRIBE", "__keyspace@0__:h")
    for command, events in ((["HSETEX", "h", "PXAT", FAR, "FIELDS", 3, *"a1b2c3"], "new hset hexpire"), (["HPERSIST", "h", *some("a")], "hpersist"),
                            (["HGETEX", "h", "PXAT", 1, *some("a")], "hexpired"), (["HPEXPIRE", "h", 1, *some("b")], "hexpire hexpired"),
                            (["HPEXPIRE", "h", 1, *some("c")], "hexpire hexpired del"), (["HSET", "h", 1, 1], "new hset")):
        r(*command)
        check((heard := [listener.read()[2].decode() for _ in events.split()]) == events.split(), f"{command}: {heard}")
    r("CONFIG", "SET", "notify-keyspace-events", "")
    if cache.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON", "NOLOOP"], ["HPEXPIRE", "h", 50, *some(1)], ["HGET", "h", 1]])[-1] == b"1":
        check(cache.read() == [b"invalidate", [b"h"]], "the cache keeps the field")


def later_leaders_reclaim_them() -> None:
    """After a split and a restart, and also if a call with a partition key or an import has left out the alarm."""
    server.create("redis-1", slots="on")
    keys, other = tags(4), server.client()
    other.pipeline([["SELECT", 1], *(command for key in keys for command in (fill(key, 200), ["HPEXPIREAT", key, FAR, *some(0)], ["HPEXPIRE", key, 1500, *some(*range(1, 200))]))])
    server.send("PATCH", "/v1/tables/redis-1", {"partitions": 4})
    shortly("the table is split", lambda: server.send("GET", "/v1/tables/redis-1")["partitions"] == 4)
    server.stop()
    server.start()
    server.holds(len(keys) * 2)  # head and alarm
    other = server.client()
    check(other.pipeline([["SELECT", 1], *(["HPEXPIRETIME", key, *some(0, 1)] for key in keys)])[1:] == [[FAR, -2]] * 4, "the deadlines")
    other("FLUSHDB")
    check(server.ask("POST", "/v1/tables/redis-1/procedures/redis/run?partition_key=k", "HSETEX k PX 1 FIELDS 1 a 1").body == b":1\r\n", "over HTTP")
    server.holds(0)


def backups_keep_them() -> None:
    keys = tags(4)
    r.pipeline([["SELECT", 1], *(command for key, size in zip(keys, SIZES * 2) for command in (fill(key, size), ["HPEXPIREAT", key, FAR, *some(0)]))])
    r.pipeline([["HPEXPIRE", key, 500, *some(2)] for key in keys])
    server.kvsctl("backup", server.work + "/backup", "redis-1")
    shortly("a deadline in the backup has passed", lambda: r("HEXISTS", keys[-1], 2) == 0)
    server.kvsctl("restore", server.work + "/backup", "redis-1=redis-2", "--partitions", "2")
    check(r.pipeline([["SELECT", 2], *(["HPEXPIRETIME", key, *some(0, 1, 2)] for key in keys)])[1:] == [[FAR, -1, -2]] * 4, "the deadlines")
    r.pipeline([*(["DEL", key] for key in keys), ["SELECT", 1], ["FLUSHDB"]])
    server.holds(0)


def spent_collections_are_not_brought_back_in_parts() -> None:
    """All fields of a hash have expired since the backup or export, and so has a set. Their items take many batches."""
    count, export = 30_000, server.work + "/export"
    end = int(r("TIME")[0]) + 8
    for at in range(0, count, 1000):
        r("HSETEX", "h", "EXAT", end, "FIELDS", 1000, *(word for n in range(at, at + 1000) for word in (n, "v")))
        r("SADD", "s", *range(at, at + 1000))
    r("EXPIREAT", "s", end)
    saved = server.ask("POST", "/v1/tables/redis-0/backup", "").body
    with open(export, "wb") as file:
        server.kvsctl("export", "redis-0", stdout=file)
    server.holds(0)
    check(server.ask("POST", "/v1/restore?table=redis-4", saved).status == 201, "the restore over HTTP")
    shortly("a restore over HTTP leaves no parts", lambda: not server.send("GET", "/v1/tables/redis-4/items?limit=1")["items"])
    with open(export, "rb") as file:
        server.kvsctl("import", "redis-0", stdin=file)
    server.holds(0)


def a_field_expires_during_an_import() -> None:
    """The table still has the exported hash. Its head comes early in the file, and its entries at the end."""
    r("HSET", "h", *(word for n in range(600) for word in (n, "v")))
    r("MSET", *(word for n in range(6000) for word in (f"k{n}", "v" * 100)))
    r.gives([1], "HEXPIRE", "h", 5, "FIELDS", 1, 7)
    lines = server.kvsctl("export", "redis-0").stdout.splitlines(keepends=True)
    r("DEL", "k0")
    with subprocess.Popen(server.kvsctl_words("import", "redis-0"), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as importer:
        importer.stdin.writelines(lines[:5900])
        importer.stdin.flush()
        shortly("the field has expired", lambda: r("EXISTS", "k0") and r("HEXISTS", "h", 7) == 0)
        shortly("it is reclaimed", lambda: not server.send("GET", "/v1/tables/redis-0/items?prefix=%FFa")["items"])
        importer.communicate(b"".join(lines[5900:]))
    check(importer.returncode == 0, "the import")
    r.gives([-2], "HTTL", "h", "FIELDS", 1, 7)
    shortly("the field is gone again", lambda: (r("HLEN", "h"), len(r("HKEYS", "h"))) == (599, 599))


def items_that_look_like_alarms_stay() -> None:
    paths = [f"/v1/tables/redis-0/items/%FFa{rest}" for rest in ("", "%00", "%80%80%01", "%80%80%03abcdefghijk", "%FF%FF%FF")]
    r("GET", "h")
    for path in paths:
        server.ask("PUT", path, "mine")
    r.pipeline([["HSETEX", key, "PX", 200, "FIELDS", 1, "a", 1] for key in tags(8)])
    server.holds(len(paths))
    check([server.ask("GET", path).body for path in paths] == [b"mine"] * len(paths), "one was deleted")
    for path in paths:
        server.ask("DELETE", path)


def a_full_table_lets_them_expire() -> None:
    server.create("redis-3")
    r.pipeline([["SELECT", 3], fill("plain", 1), *(command for size in SIZES for command in (fill(size, size), ["HPEXPIREAT", size, FAR, *some(0)]))])
    r.pipeline([["HPEXPIRE", size, 1000, *some(*range(1, size))] for size in SIZES])
    server.send("PATCH", "/v1/tables/redis-3", {"max_bytes": 1})
    shortly("the table is full", lambda: "OOM" in str(r("APPEND", "ballast", "x")))
    r.refuses("OOM", "HPEXPIREAT", "plain", FAR, *some(0))
    shortly("the fields are reclaimed", lambda: len(server.send("GET", "/v1/tables/redis-3/items?limit=20&values=false")["items"]) < 20)
    check(server.ask("GET", f"/v1/tables/redis-3/items/{SIZES[1]}").body[1] != 0, "the rest has moved into the head, which needs room")
    check(r.pipeline([["HPERSIST", size, *some(0, 1)] for size in SIZES]) == [[1, -2]] * 2, "HPERSIST")


server = Server(PATIENT)
for case in (commands_reply_as_in_valkey, no_command_sees_an_expired_field, nothing_stays_behind, the_rest_moves_into_the_head,
             a_hash_without_deadlines_keeps_its_form, clients_hear_of_it,
             items_that_look_like_alarms_stay, later_leaders_reclaim_them, backups_keep_them, spent_collections_are_not_brought_back_in_parts,
             a_full_table_lets_them_expire, a_field_expires_during_an_import):
    r = server.client()
    r.gives("OK", "FLUSHALL")
    case()
server.stop()
