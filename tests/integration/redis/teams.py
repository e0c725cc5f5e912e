# SPDX-License-Identifier: MIT
"""Teams whose tokens cover different databases share neither functions nor notifications, unless the cluster says so."""
import json
import subprocess
import sys
import tempfile

from world import PATIENT, Client, Error, Server, check, until, wire


def token(role: str, tables: str) -> str:
    return subprocess.run([sys.argv[2] + "/bin/kvsd", "token", "new", "--file", work + "/tokens", "--role", role, "--tables", tables],
                          check=True, text=True, capture_output=True).stdout.strip()


def login(name: str, database: int) -> Client:
    client = server.client()
    check(client.pipeline([["AUTH", tokens[name]], ["SELECT", database]]) == ["OK", "OK"], f"{name} logs in")
    return client


def load(client: Client, owner: str) -> object:
    return client("FUNCTION", "LOAD", "REPLACE", f"#!lua name=lib\nredis.register_function('owner', function() return '{owner}' end)")


def functions_are_separate() -> None:
    load(login("all", 3), "shared")
    blue.gives(b"shared", "FCALL", "owner", 0)
    red.refuses("Function not found", "FCALL", "owner", 0)
    home = login("blue", 0)
    for client, owner in ((blue, "blue"), (red, "red"), (home, "home")):
        client.gives("OK", "FUNCTION", "FLUSH")
        load(client, owner)
    wire.expect(server.ask("POST", "/v1/tables/redis-0/procedures/redis/run", "FUNCTION FLUSH", [("Authorization", "Bearer " + tokens["blue"])]), 200)
    owners = [client("FCALL", "owner", 0) for client in (blue, red, home, admin)]
    check(owners == [b"blue", b"red", b"shared", b"shared"], f"each calls its own: {owners}")


def heard_first(name: str) -> bytes:
    """Of the notification for a key of the red team, and a message that follows it."""
    listener, owner = login(name, 1), login("red", 2)
    listener("PSUBSCRIBE", "*")
    owner("SUBSCRIBE", "__keyspace@2__:secret")
    red("SET", "secret", 1)
    check(owner.read()[2] == b"set", "the owner is told")
    admin("PUBLISH", "news", 1)
    return listener.read()[2]


def notifications_are_separate() -> None:
    admin.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "KA")
    check((heard_first("blue"), heard_first("all")) == (b"news", b"__keyspace@2__:secret"), "only who covers the database hears")
    owner = login("red", 2)
    owner("SUBSCRIBE", "__keyspace@2__:secret")
    blue.gives([], "PUBSUB", "CHANNELS")
    blue.gives(0, "PUBLISH", "__keyspace@2__:secret", "del")
    blue.refuses("NOPERM", "CONFIG", "RESETSTAT")


def the_former_way_shares_both() -> None:
    headers = [*wire.JSON, ("Authorization", "Bearer " + tokens["admin"])]
    wire.expect(server.ask("PATCH", "/v1/configuration", json.dumps({"separate_databases": 0}), headers), 200)
    until(lambda: isinstance(load(red, "red"), Error), "functions need database 0")
    until(lambda: load(blue, "new") == b"lib" and admin("FCALL", "owner", 0) == b"new", "they are shared")
    red.gives([], "FUNCTION", "LIST")
    until(lambda: heard_first("blue") != b"news", "all hear the notifications")


with tempfile.TemporaryDirectory() as work:
    tokens = {"admin": token("admin", "*"), "all": token("writer", "redis-*"), "blue": token("writer", "redis-0,redis-1,redis-channels"),
              "red": token("writer", "redis-2,redis-channels")}
    server = Server(PATIENT, f"node.access.tokens_file={work}/tokens")
    admin, blue, red = login("admin", 0), login("blue", 1), login("red", 2)
    admin.pipeline([["PUBLISH", "news", 1], ["DBSIZE"], ["SELECT", 1], ["DBSIZE"], ["SELECT", 2], ["DBSIZE"]])
    functions_are_separate()
    notifications_are_separate()
    the_former_way_shares_both()
    server.stop()
