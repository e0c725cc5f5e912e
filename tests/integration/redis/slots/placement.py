# SPDX-License-Identifier: MIT
"""A table with slots places items as Redis Cluster places keys, and refuses what would be cut off from its key."""
import json
import os
import sys
import urllib.parse

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import Server, check, partition_of, slot_of, tags, wire

PART = [("Content-Type", "application/x.kvs-part")]


def put(table: str, key: bytes, value: bytes = b"v", headers: list = ()) -> wire.Answer:
    return server.ask("PUT", f"/v1/tables/{table}/items/{urllib.parse.quote(key, safe='')}", value, headers)


def run(query: str, commands: str, table: str = "eight") -> wire.Answer:
    return server.ask("POST", f"/v1/tables/{table}/procedures/redis/run{query}", commands)


def digits(slot: int) -> bytes:
    return bytes([0x80 | slot >> 7, 0x80 | slot & 0x7f])


def settings_are_checked() -> None:
    for spec, text in (({"slots": "warn"}, "only with one partition"), ({"slots": "on", "partitions": 257}, "at most 256")):
        check(text in server.send("POST", "/v1/tables", {"name": "wrong", **spec}, 400)["detail"], f"{spec} is refused")
    check("only while" in server.send("PATCH", "/v1/tables/eight", {"slots": "off"}, 400)["detail"], "slots stay with several partitions")
    check(server.send("GET", "/v1/tables/eight")["hash"]["algorithm"] == "slots-crc16", "clients must not hash its keys")
    server.send("POST", "/v1/tables", {"name": "one", "partitions": 1}, 201)
    for value in "warn", "on", "off":
        table = server.send("PATCH", "/v1/tables/one", {"slots": value})
        check(table.get("slots", "off") == value and table["hash"]["algorithm"] == "jump-xxh3-64", f"one partition takes {value}: {table}")


def items_follow_their_slots() -> None:
    check([slot_of(b"123456789"), slot_of(b"a{123456789}b")] == [0x31c3] * 2, "the check value of CRC-16/XMODEM")
    names = [b"key:%d" % i for i in range(20)] + [b"{}a", b"a{b", b"a{}{b}", b"a{{b}}", b"a{b}{c}", b"}a{b}"]
    client = server.client()
    for name in names:
        client.gives(slot_of(name), "CLUSTER", "KEYSLOT", name)
    others = {b"\xff\x01\xffa": partition_of(b"\xffa", 8), b"\xff\x01\x01\x7f\xff" + bytes(30): 7, b"\xffs" + digits(9000) + b"x": 4, b"\xffsabc": 0, b"\xff": 0}
    for key, partition in [(name, partition_of(name, 8)) for name in names] + list(others.items()):
        got = put("eight", key).header("kvs-partition")
        check(got == str(partition), f"{key!r} belongs to partition {partition}, not {got}")


def procedures_name_their_partition() -> None:
    tag = tags(8)[5].decode()
    for query in "", "?partition=1&of=4", "?partition=9&of=16":
        problem = wire.expect(run(query, "PING"), 409).json()
        check((problem["code"], problem["limit"], problem["outcome"]) == ("layout_changed", 8, "not_applied"), f"{query}: {problem}")
    check(wire.expect(run("?partition=1&of=2", "PING", "one"), 409).json()["limit"] == 1, "a table without slots has one partition")
    wire.expect(run("?partition=8&of=8", "PING"), 400)
    check(run("?partition=5&of=8", f"RPUSH {tag}l " + "member " * 300).body == b":300\r\n", "a large list is written in one partition")
    check(run("?partition=4&of=8", f"SET {tag}s 1").body.startswith(b"-"), "the key of another partition is refused")


def scattered_data_is_refused() -> None:
    marker = b"\xffc" + digits(0) + b"\x80" * 6
    for key, value in (marker, tags(8)[3]), (b"\xffn", b"setting"):
        check("one partition" in json.loads(wire.expect(put("eight", key, value, PART), 409).body)["detail"], f"{key!r} is refused")
    check(put("eight", marker, tags(8)[0], PART).status < 300, "a marker beside its head is accepted")
    check(put("eight", b"\xffc" + digits(9000) + b"\x80" * 6, b"\xff\x02", PART).status < 300, "so is one whose head was lost")


def kvsctl(*words: str, given: bytes = b"") -> bytes:
    return server.kvsctl(*words, input=given).stdout


def exports_fit_any_number_of_partitions() -> None:
    client, keys = server.client(), [f"{kind}:{i}" for kind in ("kept", "other") for i in range(6)] + ["kept" * 300]
    server.create("redis-1", partitions=8, slots="on")
    client.pipeline([["SELECT", 1], ["CONFIG", "SET", "notify-keyspace-events", "Eg"]] + [["SADD", key, key, *range(200)] for key in keys])
    for database, partitions, prefix in (2, 3, ""), (3, 1, ""), (4, 5, "kept"), (1, None, ""):
        if partitions:  # the last import replaces the exported collections
            server.create(f"redis-{database}", partitions=partitions, slots="on")
        kvsctl("import", f"redis-{database}", given=kvsctl("export", "redis-1", *(["--prefix", prefix] if prefix else [])))
        client.gives("OK", "SELECT", database)
        for key in keys:
            check(len(client("SMEMBERS", key)) == (201 if key.startswith(prefix) else 0), f"{key} in {partitions} partitions")


server = Server()
server.send("POST", "/v1/tables", {"name": "eight", "partitions": 8, "slots": "on"}, 201)
settings_are_checked()
items_follow_their_slots()
procedures_name_their_partition()
scattered_data_is_refused()
exports_fit_any_number_of_partitions()
server.stop()
