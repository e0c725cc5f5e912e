# SPDX-License-Identifier: MIT
"""Listeners share their polls, but not their rights."""
import signal
import socket

from harness import WAIT_S, until

LOOPS = "node.threads=16"


def subscriber(server, token=None):
    client = server.redis(token)
    until(
        "a subscription",
        lambda: client("SUBSCRIBE", "news") == [b"subscribe", b"news", 1],
    )
    return client


def test_one_poll_serves_all_loops_and_tokens(start, tokens):
    root, *others = (
        tokens.new(f"user-{n}", *["--tables", f"redis-*,own-{n}"] * (n > 0))
        for n in range(4)
    )
    c = start(1, LOOPS, *tokens.settings, token=root)
    c.create("redis-0", partitions=4, slots="on")
    (s,) = c.servers
    caches = [s.redis(token) for token in others * 10]
    for cache in caches:
        cache.pipeline(
            [["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["MGET", *range(20)]]
        )
    subscribers = [subscriber(s, token) for token in others * 10]
    polls = 4 + 1  # for the partitions, and for the messages
    until("few polls", lambda: s.metric("kvs_changes_waiting") == polls)

    writer = s.redis()
    for n in range(20):
        assert writer.pipeline([["SET", n, 1], ["PUBLISH", "news", n]]) == ["OK", 30]
        assert [cache.read()[1] for cache in caches] == [[b"%d" % n]] * 30
    for client in subscribers:
        assert [int(client.read()[2]) for _ in range(20)] == list(range(20))


def test_a_deleted_token_ends_only_its_own_listeners(start, tokens):
    root, gone = tokens.new("root"), tokens.new("leaver")
    (s,) = start(1, LOOPS, *tokens.settings, token=root).servers
    first, second, writer = subscriber(s, gone), subscriber(s), s.redis()
    probe = s.redis(gone)
    tokens.delete("leaver")
    s.process.send_signal(signal.SIGHUP)
    until("it is refused", lambda: "NOAUTH" in str(probe("GET", "k")))
    writer("PUBLISH", "news", "secret")
    assert second.read()[2] == b"secret"
    assert first.file.read() == b""


def test_fewer_tables_end_only_those_who_could_hear_their_keys(start, tokens):
    root, narrow = tokens.new("root"), tokens.new("team", "--tables", "redis-channels")
    (s,) = start(1, *tokens.settings, token=root).servers
    plain, curious, wider = s.redis(), s.redis(), s.redis(narrow)
    subscriber(s)
    for client, pattern, token in (
        (plain, "n*", narrow),
        (curious, "*", narrow),
        (wider, "*", root),
    ):
        client.pipeline([["HELLO", 3], ["PSUBSCRIBE", pattern], ["AUTH", token]])
    assert curious.file.read() == b""
    s.redis()("PUBLISH", "news", "still")
    assert plain.read()[3] == wider.read()[3] == b"still"


def test_a_large_message_is_queued_once(start):
    (s,) = start(1, LOOPS, "plugins.service.storage.memory_limit=8MiB").servers
    subscribers, message = [subscriber(s) for _ in range(48)], b"x" * 900_000
    assert s.redis()("PUBLISH", "news", message) == 48
    assert all(client.read()[2] == message for client in subscribers)


def test_all_places_are_open_through_another_server(start):
    places = "plugins.service.storage.changes.waiting_max=40"
    c = start(2, places, "plugins.transport.grpc.streams_max=16")
    c.create("t", replication_factor=1)
    c.write("t", 1)
    leader = c.leader("t")
    (other,) = set(c.servers) - {leader}
    other.must("GET", "/v1/tables/t/items/1")
    socks = [
        socket.create_connection(("127.0.0.1", other.port), WAIT_S) for _ in range(40)
    ]
    for sock in socks:
        sock.sendall(
            b"GET /v1/tables/t/items/k?wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n"
        )
    until("all wait", lambda: leader.metric("kvs_changes_waiting") == 40)
    assert leader.ask("GET", "/v1/tables/t/items/k?wait=10ms")[0] == 404
    other.must("PUT", "/v1/tables/t/items/k", 1)
    for sock in socks:
        with sock, sock.makefile("rb") as response:
            assert b" 200 " in response.readline()
