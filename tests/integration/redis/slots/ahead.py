# SPDX-License-Identifier: MIT
"""Commands of a pipeline run ahead of their turn in several partitions. Replies and messages are those of one command after the other."""
import hashlib
import os
import random
import socket
import struct
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import PATIENT, Error, Server, check, encode, shortly, tags

TAGS = tags(8)
PUBLISHER = b"local n = redis.call('incr', KEYS[1]) redis.call('publish', ARGV[1], KEYS[1] .. n) return n"
LIBRARY = b"#!lua name=ahead\nredis.register_function('publisher', function(KEYS, ARGV) %s end)" % PUBLISHER
SHA = hashlib.sha1(PUBLISHER).hexdigest()


def connect(database):
    client = server.client()
    client.gives("OK", "SELECT", database)
    return client


def listener():
    client = server.client()
    client("PSUBSCRIBE", "*")
    return client


def heard(client):
    """The channels and messages so far."""
    server.client()("PUBLISH", "end", "")
    return list(iter(lambda: client.read()[2:], [b"end", b""]))


def unit(chance):
    def key():
        return chance.choice(TAGS) + b"%d" % chance.randrange(2)

    def keys():
        return [key() for _ in range(chance.randint(1, 5))]

    channel, n, counter = b"c%d" % chance.randrange(40), chance.randrange(1000), chance.choice(TAGS)
    return chance.choice((
        [("SET", key(), n)], [("GET", key())], [("MSET", *(word for k in keys() for word in (k, n)))], [("MGET", *keys())], [("DEL", *keys())],
        [("EXISTS", *keys())], [("MGET", key(), "large") if n < 100 else ("PING",)], [("PUBLISH", channel, n)], [("LPOP", counter)],
        [("EVAL", PUBLISHER, 1, counter, channel)], [("EVALSHA", SHA, 1, counter, channel)], [("FCALL", "publisher", 1, counter, channel)],
        [("FCALL", "none", 1, counter)], [("EVALSHA", "0" * 40, 1, counter) if n < 50 else ("ECHO", n)], [("DBSIZE",) if n < 100 else ("PING",)],
        [("MULTI",), ("PUBLISH", channel, n), ("EVAL", PUBLISHER, 1, counter, channel), ("SPUBLISH", channel, n), ("EXEC",)],
        [("MULTI",), ("EVAL", PUBLISHER, 1, counter, channel), ("PUBLISH", channel, n), ("GET", counter), ("EXEC",)]))


def pipelines_act_like_single_commands():
    """Large values cut frames short, and a split outdates a window in the middle."""
    single, subscriber = connect(0), listener()
    for seed, before, after in (1, 8, 8), (2, 2, 8), (3, 4, 8):
        server.create(f"redis-{seed}", partitions=before, slots="on")
        piped, chance = connect(seed), random.Random(seed)
        commands = [("FLUSHDB",), ("SET", "large", "x" * 300_000), *(command for _ in range(600) for command in unit(chance))]
        expected = [single(*command) for command in commands], heard(subscriber)
        split = threading.Thread(target=server.send, args=("PATCH", f"/v1/tables/redis-{seed}", {"partitions": after}))
        split.start()
        is_last = False
        while not is_last:
            is_last = server.send("GET", f"/v1/tables/redis-{seed}")["partitions"] == after
            replies = piped.pipeline(commands)
            for command, one, other in zip(commands, expected[0], replies):
                check(one == other, f"seed {seed}: {command}: expected {str(one)[:200]}, got {str(other)[:200]}")
            check(heard(subscriber) == expected[1], f"seed {seed}: the messages differ")
        split.join()


def a_message_follows_the_earlier_writes():
    writer, reader, subscriber = connect(1), connect(1), listener()
    writer.sock.sendall(b"".join(encode(command) for n in range(100) for command in (
        ("GET", "large"), ("MSET", f"job{n}", n, f"also{n}", n), ("SET", f"last{n}", n), ("PUBLISH", "done", n))))
    replies = threading.Thread(target=lambda: [writer.read() for _ in range(400)])
    replies.start()
    for n in range(100):
        check(subscriber.read()[3] == b"%d" % n, "the messages are out of order")
        reader.gives(3, "EXISTS", f"job{n}", f"also{n}", f"last{n}")
    replies.join()


def a_script_is_known_to_later_commands():
    """As clients send it: once as text, and then by its SHA-1."""
    text = PUBLISHER + b" -- new"
    commands = [("EVAL", text, 1, TAGS[0] + b"new", "c"), *(("EVALSHA", hashlib.sha1(text).hexdigest(), 1, tag + b"new", "c") for tag in TAGS[1:])]
    check((replies := connect(1).pipeline(commands)) == [1] * 8, replies)


def a_replaced_function_is_fetched_again():
    client = connect(1)
    for n in range(3):
        server.client()("FUNCTION", "LOAD", "REPLACE", f"#!lua name=replaced\nredis.register_function('version', function() return {n} end)")
        check(client.pipeline([("FCALL", "version", 1, tag) for tag in TAGS]) == [n] * 8, "it has run the former one")


def the_messages_of_a_client_that_leaves_follow():
    """It leaves after more and more replies. Whatever its scripts have committed is announced once, and no subscriber is disconnected."""
    subscriber, observer = listener(), connect(1)
    keys, before = [tag + b"left" for tag in TAGS], int(server.client().info("connected_clients"))
    for n in range(24):
        client = connect(1)
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.sock.sendall(b"".join(encode(command) for key in keys * 3 for command in (("EVALSHA", SHA, 1, key, "c"), ("GET", "large"))))
        for _ in range(2 * n):
            client.read()
        client.close()
    shortly("their connections are closed", lambda: int(observer.info("connected_clients")) <= before)
    messages = []

    def all_are_announced():
        messages.extend(message for _, message in heard(subscriber))
        count = [int(value or 0) for value in observer("MGET", *keys)]
        return sorted(messages) == sorted(key + b"%d" % (n + 1) for key, total in zip(keys, count) for n in range(total))

    shortly("each commit has its message", all_are_announced)
    check(messages, "no script has run")


def leave(commands, replies=0):
    observer = connect(1)
    before, client = int(observer.info("connected_clients")), connect(1)
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.sock.sendall(b"".join(map(encode, commands)))
    for _ in range(replies):
        client.read()
    client.close()
    shortly("its connection is closed", lambda: int(observer.info("connected_clients")) <= before)


def the_messages_of_a_client_that_leaves_keep_their_order():
    subscriber, observer = listener(), connect(1)
    for n in range(12):
        keys, messages = [TAGS[i % 2] + b"order%d-%d" % (n, i) for i in range(8)], []
        leave([("MSET", TAGS[0], 1, TAGS[1], 1), *(("EVALSHA", SHA, 1, key, "c") for key in keys), ("PUBLISH", "c", "last"), ("SET", keys[1], 2)], n % 2)
        if observer("GET", keys[1]) == b"2" and observer("EXISTS", *keys) == 8:
            shortly("the PUBLISH between its writes", lambda m=messages: m.extend(text for _, text in heard(subscriber)) or b"last" in m)
            check(messages[-9:] == [key + b"1" for key in keys] + [b"last"], f"the order is {messages}")


def a_script_without_keys_announces_only_what_has_happened():
    subscriber, observer = listener(), connect(1)
    observer("SET", TAGS[3] + b"large", "x" * 1000000)
    leave([("GET", TAGS[1]), *[("GET", TAGS[3] + b"large")] * 100, ("SET", TAGS[3] + b"job", 1), ("EVAL", "redis.call('publish', 'job', 1)", 0)], 3)
    check([b"job", b"1"] not in heard(subscriber) or observer("EXISTS", TAGS[3] + b"job"), "the message has come without its write")


def a_part_that_fails_affects_only_its_command():
    server.create("redis-4", partitions=8, slots="on", max_value_bytes=100)
    replies = connect(4).pipeline([("SET", TAGS[2], 1), ("MSET", TAGS[0], 1, TAGS[1], "x" * 101), ("PUBLISH", "c", 1), ("MGET", *TAGS[:3])])
    check(isinstance(replies[1], Error) and "outcome unknown" in replies[1] and replies[::3] == ["OK", [b"1", None, b"1"]], replies)


def a_token_may_cover_only_the_channels(folder):
    tokens = [subprocess.run([sys.argv[2] + "/bin/kvsd", "token", "new", "--file", folder + "/tokens", "--role", "admin", "--tables", tables],
                             check=True, text=True, capture_output=True).stdout.strip() for tables in ("*", "redis-channels")]
    server.stop()
    server.start(f"node.access.tokens_file={folder}/tokens", "node.threads=1")
    writes = [("SET", TAGS[0], 1), ("MSET", TAGS[0], 1, TAGS[1], 1), ("MGET", *TAGS), ("SET", TAGS[1], 1)]
    for token in tokens:  # the first lets the loop learn the number of partitions
        client = server.client()
        client.pipeline([("AUTH", token), ("SELECT", 1), ("GET", "k")])
        replies = client.pipeline(writes) + client.pipeline([writes[0], ("PUBLISH", "c", 1), *writes[1:]])
    check(replies.pop(5) == 0 and all(isinstance(reply, Error) and reply.startswith("NOPERM") for reply in replies), replies)


def commands_count_once():
    client = connect(1)
    client("CONFIG", "RESETSTAT")
    client.pipeline([command for _ in range(10) for command in (("MSET", TAGS[0], 1, TAGS[1], 1), ("PUBLISH", "c", 1))])
    info = client("INFO", "commandstats").decode()
    check("cmdstat_mset:calls=10," in info and "cmdstat_publish:calls=10," in info, info)


server = Server(PATIENT)
server.client().pipeline([("FUNCTION", "LOAD", LIBRARY), ("SCRIPT", "LOAD", PUBLISHER)])
for case in (pipelines_act_like_single_commands, a_message_follows_the_earlier_writes, a_script_is_known_to_later_commands,
             a_replaced_function_is_fetched_again, the_messages_of_a_client_that_leaves_follow, a_part_that_fails_affects_only_its_command,
             the_messages_of_a_client_that_leaves_keep_their_order, a_script_without_keys_announces_only_what_has_happened, commands_count_once):
    case()
with tempfile.TemporaryDirectory() as work:
    a_token_may_cover_only_the_channels(work)
    server.stop()
