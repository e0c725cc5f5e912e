# SPDX-License-Identifier: MIT
"""What clients of one server are told: notifications and invalidations of all changes, and the commands of others."""
import os

import listening
from world import Server, check, shortly, wire


def changes_need_no_client_of_redis(server):
    r, listener, cache = server.client(), server.client(), listening.tracker(server.client)
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "EA")
    listening.listen_from_now(r, listener)
    for verb, body, event in (("PUT", "1", b"set"), ("DELETE", None, b"del")):
        cache("GET", "web")
        check(server.ask(verb, "/v1/tables/redis-0/items/web", body).status < 300, f"{verb} has failed")
        check(listener.read()[2:] == [b"__keyevent@0__:" + event, b"web"], f"{verb} has no event")
        listening.is_invalidated(cache, b"web")
    wire.expect(server.ask("POST", "/v1/tables/redis-0/procedures/redis/run", "RPUSH web 1"), 200)
    check(listener.read()[2] == b"__keyevent@0__:rpush", "a command over HTTP has no event")


def a_refused_batch_has_no_events(server: Server) -> None:
    r, listener = server.client(), server.client()
    r("MSET", "cart", 1, "seat", 1)
    listening.listen_from_now(r, listener)
    server.ask("POST", "/v1/tables/redis-0/batch?atomic=true",
               '[{"op": "delete", "key": "cart"}, {"op": "put", "key": "seat", "value": "2", "if_absent": true}]', wire.JSON)
    r.gives(2, "DEL", "seat", "cart")
    heard = listening.heard_until_end(r, listener)
    check(heard == ["del seat", "del cart"], f"a write that was rolled back has an event: {heard}")


def each_change_of_a_long_string_has_its_event(server):
    r, listener, cache, size = server.client(), server.client(), listening.tracker(server.client), 100_000
    r.gives("OK", "SET", "long", os.urandom(size))
    cache("STRLEN", "long")
    listening.listen_from_now(r, listener)
    steps = [["APPEND", "long", "x"], ["SET", "short", 1], ["SETBIT", "long", 1, 1], ["GETBIT", "long", 1], ["EXPIRE", "long", 99]]
    before = server.metric("kvs_wal_write_bytes_total")
    r.pipeline([["MULTI"], *steps * 20, ["RENAME", "long", "longer"], ["EXEC"], ["DEL", "longer"]])
    check(server.metric("kvs_wal_write_bytes_total") - before < 10 * size, "the string is written each time")
    want = [b"append", b"set", b"setbit", b"expire"] * 20 + [b"rename_from", b"rename_to", b"del"]
    got = [listener.read()[2].split(b":")[1] for _ in want]
    check(got == want, f"the events are {got}")
    listening.is_invalidated(cache, b"long")


def the_setting_holds_for_all_databases(server):
    r, listener = server.client(), server.client()
    server.send("POST", "/v1/tables", {"name": "redis-1", "partitions": 1, "max_items": 10, "when_full": "evict"}, 201)
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "Eeg")
    listener("PSUBSCRIBE", "__keyevent@[12]__:*")
    r.pipeline([["SELECT", 2], ["SET", "new", 1], ["DEL", "new"], ["FLUSHALL"]])
    check(listener.read()[2:] == [b"__keyevent@2__:del", b"new"], "a new database has no events")
    r.pipeline([["SELECT", 1], *[["SET", i, 1] for i in range(30)]])
    check(listener.read()[2] == b"__keyevent@1__:evicted", "an eviction has no event")


def a_copy_notifies_like_the_others(server):
    r = server.client()
    wire.expect(server.ask("POST", "/v1/restore?table=redis-4", server.ask("POST", "/v1/tables/redis-0/backup", "").body), 201)
    for database in (0, 4):
        r.gives("OK", "SELECT", database)
        shortly("it has the setting", lambda: r("CONFIG", "GET", "notify-keyspace-events")[1] == b"geE")


def a_broadcast_follows_select(server):
    other, wide = server.client(), listening.tracker(server.client, "BCAST", "NOLOOP")
    wide.gives("OK", "SELECT", 3)
    other.pipeline([["SELECT", 3], ["SET", "selected", 1]])
    listening.is_invalidated(wide, b"selected")
    wide.gives("OK", "FLUSHDB")
    check(wide.read() == [b"invalidate", None], "NOLOOP hides its own FLUSHDB")
    wide.close()


def a_monitor_sees_commands(server):
    monitor, clients = server.client(), [server.client() for _ in range(4)]
    monitor.gives("OK", "MONITOR")
    for r in clients:
        r.pipeline([["AUTH", "secret"], ["SELECT", 2], ["SET", "a", b'"\n\xff']])
        lines = [monitor.read().split(" ", 3) for _ in range(3)]
        check([line[3] for line in lines] == ['"AUTH" "(redacted)"', '"SELECT" "2"', r'"SET" "a" "\"\n\xff"'] and lines[2][1] == "[2",
              f"the monitor has {lines}")
    monitor.close()


def clients_may_be_killed(server):
    r, (by_id, by_address, subscriber) = server.client(), [server.client() for _ in range(3)]
    r.gives(1, "CLIENT", "KILL", "ID", by_id("CLIENT", "ID"))
    by_address("PING")
    r.gives("OK", "CLIENT", "KILL", "%s:%d" % by_address.sock.getsockname())
    r.refuses("No such client", "CLIENT", "KILL", "127.0.0.1:1")
    r.refuses("syntax error", "CLIENT", "KILL", "ID", 1, "TYPE")
    r.gives(0, "CLIENT", "KILL", "MAXAGE", 10000)
    subscriber("SUBSCRIBE", "news")
    check(r("CLIENT", "KILL", "TYPE", "pubsub") >= 1, "no subscriber was killed")
    r.gives(0, "CLIENT", "KILL", "ID", r("CLIENT", "ID"))
    r.gives(1, "CLIENT", "KILL", "ID", r("CLIENT", "ID"), "SKIPME", "no")
    check(all(client.is_closed() for client in (r, by_id, by_address, subscriber)), "a client is still connected")


def main():
    server = Server()
    listening.check_all(server.client)
    changes_need_no_client_of_redis(server)
    a_refused_batch_has_no_events(server)
    each_change_of_a_long_string_has_its_event(server)
    the_setting_holds_for_all_databases(server)
    a_copy_notifies_like_the_others(server)
    a_broadcast_follows_select(server)
    a_monitor_sees_commands(server)
    clients_may_be_killed(server)
    redirected = server.client()
    redirected.gives("OK", "CLIENT", "TRACKING", "ON", "REDIRECT", redirected("CLIENT", "ID"))
    server.stop()


main()
