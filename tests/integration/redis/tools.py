# SPDX-License-Identifier: MIT
"""What browsers, copy tools and test suites send: DUMP and RESTORE, HELP, CONFIG RESETSTAT, CLIENT UNBLOCK."""
import os
import re
import sys

from world import PATIENT, Server, check, encode, reference, shortly


def sealed(value: bytes, version: int = 9) -> bytes:
    payload, crc = value + version.to_bytes(2, "little"), 0
    for byte in payload:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return payload + crc.to_bytes(8, "little")


def library(name: str, function: str) -> str:
    return f"#!lua name={name}\nredis.register_function('{function}', function() return '{name}' end)"


def bad_payloads_leave_the_key() -> None:
    r.gives("OK", "RESTORE", "k", 0, sealed(b"\0\3old"))
    r.refuses("BUSYKEY", "RESTORE", "k", 0, sealed(b"\0\3new"))
    for text, payload in (("checksum", b""), ("checksum", sealed(b"\0\1a")[:-1] + b"?"), ("Bad data", sealed(b"\0\1ab")),
                          ("Bad data", sealed(b"\2\0")), ("Bad data", sealed(b"\2\2\1a\1a")), ("Bad data", sealed(b"\1\x81" + b"\xff" * 8)),
                          ("Bad data", sealed(b"\5\1\1a" + b"\xff" * 8)), ("Bad data", sealed(b"\0\xc3\2\x80\x10\0\0\0\0a")),
                          ("modules", sealed(b"\7\1\0")), ("Bad data", sealed(b"\x16\1\1f\1v" + (1 << 63).to_bytes(8, "little"), 80))):
        r.refuses(text, "RESTORE", "k", 0, payload, "REPLACE")
    r.gives(b"old", "GET", "k")
    r.gives("OK", "RESTORE", "k", 1, sealed(b"\2\1\1a"), "REPLACE", "ABSTTL")
    r.gives(None, "DUMP", "k")


def a_small_payload_stays_within_the_memory_limit() -> None:
    theirs("SETRANGE", "zeros", 17 << 20, "a")
    r.gives("OK", "RESTORE", "k", 1 << 40, theirs("DUMP", "zeros"))
    check(r("STRLEN", "k") == (17 << 20) + 1 and r("GETRANGE", "k", -2, -1) == b"\0a" and r("TTL", "k") > 0, "a string in pieces")
    theirs("SETRANGE", "zeros", 160 << 20, "a")
    r.refuses("OOM", "RESTORE", "other", 0, theirs("DUMP", "zeros"))


def libraries_are_restored_as_a_whole() -> None:
    theirs.pipeline([["FUNCTION", "LOAD", library("a", "f")], ["FUNCTION", "LOAD", library("b", "g")]])
    payload = theirs("FUNCTION", "DUMP")
    r("FUNCTION", "LOAD", library("c", "g"))
    r.refuses("Function g already exists", "FUNCTION", "RESTORE", payload, "REPLACE")
    r.refuses("not found", "FCALL", "f", 0)
    r.gives("OK", "FUNCTION", "RESTORE", payload, "FLUSH")
    r.refuses("already exists", "FUNCTION", "RESTORE", payload)
    r.pipeline([["FUNCTION", "FLUSH"], ["FUNCTION", "LOAD", library("a", "g")], ["FUNCTION", "LOAD", library("b", "f")]])
    theirs.gives("OK", "FUNCTION", "RESTORE", r("FUNCTION", "DUMP"), "FLUSH")
    r.gives("OK", "FUNCTION", "RESTORE", payload, "REPLACE")
    check([c("FCALL", name, 0) for c in (r, theirs) for name in "fg"] == [b"a", b"b", b"b", b"a"], "each has those of the other")


def help_lists_subcommands() -> None:
    for name in "CLIENT CLUSTER COMMAND CONFIG FUNCTION LATENCY MEMORY MODULE OBJECT PUBSUB SCRIPT SLOWLOG XGROUP XINFO".split():
        lines = r(name, "HELP")
        check(len(lines) > 1 and lines[0].startswith(name), f"{name} HELP: {lines}")


def statistics_start_anew() -> None:
    r.pipeline([["SELECT", 1], ["GET", "missing"], ["SELECT", 0], ["GET"], ["CONFIG", "RESETSTAT"], ["GET", "missing"]])
    check((r.info("keyspace_misses"), r.info("total_error_replies")) == ("1", "0"), "only what follows counts")
    check(b"cmdstat_get:calls=1," in r("INFO", "commandstats"), "also for each command")


def an_unblocked_client_takes_nothing() -> None:
    worker = server.client()
    number = worker("CLIENT", "ID")
    r.gives(0, "CLIENT", "UNBLOCK", number)
    for how, expected in (("ERROR", "UNBLOCKED"), ("TIMEOUT", "None")):
        worker.sock.sendall(encode(["BLPOP", "jobs", 0]))
        shortly("it is unblocked", lambda: r("CLIENT", "UNBLOCK", number, how) == 1)
        check(expected in str(worker.read()), how)
    r("RPUSH", "jobs", "a")
    worker.gives(1, "LLEN", "jobs")


def only_entries_disturb_a_watched_stream() -> None:
    harmless = "XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XACK s g 1", "XAUTOCLAIM s g d 0 0", "XGROUP CREATE s h 0"
    for count in (3, 300):
        for change in ("PING", "XADD s * f v", "XDEL s 2", "EXPIRE s 1000", "COPY same s REPLACE", "RESTORE s 0 ? REPLACE"):
            r.pipeline([["DEL", "s", "same"], *(["XADD", "s", i + 1, "f", "v"] for i in range(count)), ["XGROUP", "CREATE", "s", "g", 0], ["COPY", "s", "same"]])
            lines, payload = ("WATCH s", *harmless, change, *harmless, "MULTI", "EXEC"), r("DUMP", "s")
            replies = r.pipeline([[payload if word == "?" else word for word in line.split()] for line in lines])
            check((replies[-1] == []) == (change == "PING"), f"EXEC after {change}: {replies[-1]}")


def the_lag_follows_entries_read() -> None:
    for client in (r, theirs):
        client.pipeline([["XADD", "s", i, "f", "v"] for i in (1, 2, 3)] + [["XGROUP", "CREATE", "s", f"{at}{n}", at, "ENTRIESREAD", n] for at in "02$" for n in (-1, 1, 7)])
    r.gives(theirs("XINFO", "GROUPS", "s"), "XINFO", "GROUPS", "s")


def wait_returns_after_the_commit() -> None:
    server.send("POST", "/v1/tables", {"name": "redis-2", "partitions": 1, "acks": "none"}, 201)
    writer = server.client()
    for i in range(20):
        check(writer.pipeline([["SELECT", 2], ["SET", "k", i], ["WAIT", 1, 1]]) == ["OK", "OK", 0], "WAIT keeps its reply")
        check(server.send("GET", "/v1/tables/redis-2/items/k") == i, "HTTP, which sees only what is committed, has the write")


def waitaof_tells_whether_the_writes_are_on_disk() -> None:
    server.create("redis-4", durability="interval")
    writer = server.client()
    writer.gives([1, 0], "WAITAOF", 1, 2, 0)
    check(writer.pipeline([["MULTI"], ["WAITAOF", 1, 0, 0], ["EXEC"], ["SELECT", 4]])[2] == [[0, 0]], "WAITAOF before the commit")
    writer.gives([0, 0], "WAITAOF", 0, 0, 0)
    writer.refuses("durability 'interval'", "WAITAOF", 1, 0, 0)
    writer.refuses("between 0 and 1", "WAITAOF", 2, 0, 0)
    server.send("DELETE", "/v1/tables/redis-4", status=204)


def a_client_may_leave_idle_times_alone() -> None:
    quiet = server.client()
    check(quiet.pipeline([["SET", "idle", 1], ["CLIENT", "NO-TOUCH", "ON"], ["CLIENT", "CAPA", "redirect"], ["ASKING"]]) == ["OK"] * 4, "OK")
    check(b"flags=T " in quiet("CLIENT", "INFO"), "the flag")
    shortly("the key is idle although it is read", lambda: quiet.pipeline([["GET", "idle"], ["OBJECT", "IDLETIME", "idle"]])[1] > 0)


def each_command_of_valkey_is_there_or_explained() -> None:
    """With REDIS=valkey-server, the list is checked, too."""
    with open(os.path.join(os.path.dirname(__file__), "valkey_commands.txt"), encoding="ascii") as f:
        names = {word for line in f if line[0] != "#" for word in line.split()}
    names |= {name.decode().partition("|")[0].upper() for name in theirs("COMMAND", "LIST")} - {"POST", "HOST:"}
    with open(sys.argv[1] + "/sdk/manual/reference/redis-commands.md", encoding="utf-8") as f:
        listed, explained = re.findall(r"^\| (?:family|left out) \|.*?\n\n", f.read(), re.M | re.S)
    ours = {name.decode().upper() for name in r("COMMAND", "LIST")}
    check(names - ours == set(re.findall(r"[A-Z-]{4,}", "".join(row.split("|")[1] for row in explained.strip().splitlines()[2:]))), names - ours)
    check(not (unlisted := ours - set(re.findall("[A-Z_]+", listed))), f"the reference lacks {unlisted}")


def save_returns_when_all_databases_are_on_disk() -> None:
    server.send("POST", "/v1/tables", {"name": "redis-3", "partitions": 1, "acks": "none"}, 201)
    writer = server.client()
    for i in range(10):
        check(writer.pipeline([["SELECT", 3], ["SET", "k", i], ["SELECT", i % 2 * 3], ["SAVE"]]) == ["OK"] * 4, "SAVE")
        check(server.send("GET", "/v1/tables/redis-3/items/k") == i, "the write is committed")
    server.send("PATCH", "/v1/tables/redis-3", {"durability": "interval"})
    r.refuses("'redis-3' has the durability 'interval'", "SAVE")
    server.send("DELETE", "/v1/tables/redis-3", status=204)
    r.gives("Background saving started", "BGSAVE", "SCHEDULE")
    r.refuses("syntax", "BGSAVE", "now")
    r.gives("Background append only file rewriting scheduled", "BGREWRITEAOF")
    r.gives([], "MODULE", "LIST")


def tables_that_are_no_databases_disturb_nothing() -> None:
    for name, form in (("redis-4", {"partitions": 4}), ("redis-5", {"partitions": 1, "index": "hash"})):
        server.send("POST", "/v1/tables", {"name": name, **form}, 201)
        server.send("PUT", f"/v1/tables/{name}/items/k", 1, 201)
        for line in ("SCRIPT FLUSH", "CONFIG SET notify-keyspace-events Eg", "CONFIG RESETSTAT", "SAVE", "FLUSHALL"):
            r.gives("OK", *line.split())
        r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "")
        check(server.send("GET", f"/v1/tables/{name}/items/k") == 1, "the table keeps its items")


def a_polygon_has_the_places_inside() -> None:
    r("GEOADD", "map", 1, 1, "a", 2, 2, "b", 4, 4, "beyond the slope", -170, 1, "far")
    r.gives([[b"b", b"36766.4791"], [b"a", b"133903.4388"]], "GEOSEARCH", "map", "BYPOLYGON", 3, 0, 0, 5, 0, 0, 6, "ASC", "WITHDIST")
    r.gives(4, "GEOSEARCHSTORE", "all", "map", "BYPOLYGON", 4, -179, 0, 179, 0, 179, 9, -179, 9)
    r.refuses("at least 3", "GEOSEARCH", "map", "BYPOLYGON", 4, 0, 0, 5, 0, 0, 6)
    r.refuses("syntax", "GEOSEARCH", "map", "BYPOLYGON", 3, 0, 0, 5, 0, 0, 6, "FROMMEMBER", "a")


def scripts_have_a_clock() -> None:
    r.gives(1, "EVAL", "local start = os.clock() while os.clock() == start do end return os.clock() > start and os.execute == nil", 0)


theirs, server = reference(), Server(PATIENT, "plugins.service.storage.memory_limit=128MiB")
r = server.client()
for case in (bad_payloads_leave_the_key, a_small_payload_stays_within_the_memory_limit, libraries_are_restored_as_a_whole, help_lists_subcommands,
             statistics_start_anew, an_unblocked_client_takes_nothing, only_entries_disturb_a_watched_stream, the_lag_follows_entries_read,
             waitaof_tells_whether_the_writes_are_on_disk, a_client_may_leave_idle_times_alone, each_command_of_valkey_is_there_or_explained,
             wait_returns_after_the_commit, save_returns_when_all_databases_are_on_disk, tables_that_are_no_databases_disturb_nothing, scripts_have_a_clock,
             a_polygon_has_the_places_inside):
    r.gives("OK", "FLUSHALL")
    case()
server.stop()
