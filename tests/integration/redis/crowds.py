# SPDX-License-Identifier: MIT
"""Many clients of the Redis protocol that wait, subscribers that do not read, and messages that are lost."""
import os
import struct

import waiting
from world import Server, check, shortly, wire

COUNT = 200
PATTERNS = 200 if os.environ.get("KVS_SANITIZE") else 2000  # a sanitizer makes each of them take longer
RUN = "/v1/tables/redis-channels/procedures/redis/run"


def subscribed(server, count, channel):
    clients = [server.client() for _ in range(count)]
    for client in clients:
        client.send("SUBSCRIBE", channel)
    check(all(client.read() == [b"subscribe", channel.encode(), 1] for client in clients), "a subscription is not confirmed")
    return clients


def they_share_their_waits(server):
    r, subscribers = server.client(), subscribed(server, COUNT, "all")
    poppers, readers = ([server.client() for _ in range(COUNT)] for _ in range(2))
    for popper, reader in zip(poppers, readers):
        popper.send("BLPOP", "jobs", 0)
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "log", "$")
    waiting.blocked(r, 2 * COUNT)
    check(r.pipeline([["PUBLISH", "all", i] for i in range(20)]) == [COUNT] * 20, "not all are counted")
    r.pipeline([["RPUSH", "jobs", *range(COUNT)], ["XADD", "log", "1-1", "f", "v"]])
    check(all([s.read()[2] for _ in range(20)] == [b"%d" % i for i in range(20)] for s in subscribers), "a message is missing")
    check(sorted(int(p.read()[1]) for p in poppers) == list(range(COUNT)), "jobs are lost or repeated")
    check(all(reader.read()[0][0] == b"log" for reader in readers), "a reader is not woken")
    for client in subscribers + poppers + readers:
        client.close()
    shortly("those that have left are no longer counted", lambda: r("PUBSUB", "NUMSUB", "all")[1] == 0)


def those_that_do_not_read_are_disconnected(server):
    r, (reader, *stuck) = server.client(), subscribed(server, 5, "bulk")
    for _ in range(200):
        count = r("PUBLISH", "bulk", b"x" * 200000)
        check(isinstance(count, int), f"the publisher pays for them: {count}")
        check(len(reader.read()[2]) == 200000, "the one that reads gets every message")
        r.gives("OK", "SET", "page", b"y" * 300000)
    check(count == 1 and "subscriber_too_slow" in server.log(), f"{count} subscribers are left")
    for client in [reader, *stuck]:
        client.close()


def many_patterns_repeat_no_message(server):
    """A call that takes long is stopped and run again, which must not happen after it has delivered a message."""
    r, slow, (subscriber,) = server.client(), server.client(), subscribed(server, 1, "once")
    slow.send("PSUBSCRIBE", *[f"*{'a' * 200}{i}" for i in range(PATTERNS)])
    shortly("the patterns are there", lambda: r("PUBSUB", "NUMPAT") == PATTERNS)
    replies = r.pipeline([["PUBLISH", "once", 1], ["PUBLISH", "a" * 600, 2], ["PUBLISH", "once", 3]])
    check(replies == [1, 0, 1] and [subscriber.read()[2] for _ in range(2)] == [b"1", b"3"], f"a message is repeated: {replies}")
    slow.close()
    subscriber.close()


def frame(kind, context, commands=b""):
    return bytes([0, 2, kind, 2, 0, len(context)]) + context + commands


def a_lost_message_disconnects(server):
    """Another server is played by frames over HTTP: it reports a doubt, and then fails with an open intent."""
    for kind in (12, 11):
        subscriber, = subscribed(server, 1, "news")
        wire.expect(server.ask("POST", RUN, frame(kind, struct.pack("<Q", 7))), 200)
        check(subscriber.is_closed(), "the subscriber stays connected")


def main():
    server = Server("plugins.service.storage.changes.waiting_max=16", "plugins.transport.resp.buffers_size_max=16MiB")
    they_share_their_waits(server)
    those_that_do_not_read_are_disconnected(server)
    many_patterns_repeat_no_message(server)
    a_lost_message_disconnects(server)
    server.stop()


main()
