# SPDX-License-Identifier: MIT
"""A job queue and a counter under faults. cluster.sh and the benchmark use it.

    queue_load.py SOURCE_DIR BUILD_DIR waiting HOST:PORT      the checks of waiting.py and listening.py
    queue_load.py SOURCE_DIR BUILD_DIR listen HOST:PORT FILE  creates FILE, and waits until a failover has reached its listeners
    queue_load.py SOURCE_DIR BUILD_DIR leave HOST:PORT        asks for a job, and leaves without the reply
    queue_load.py SOURCE_DIR BUILD_DIR run FOLDER ADDRESS..   works until FOLDER/stop exists, then prints what it found
    queue_load.py SOURCE_DIR BUILD_DIR group FOLDER ADDRESS.. the same with a stream and a consumer group
    queue_load.py SOURCE_DIR BUILD_DIR steady FOLDER ADDRESS..  works as long, and fails if any command does

Each ADDRESS is HOST:PORT of a server, or sentinel:HOST:PORT of a Sentinel that knows the primary `queue`. A client
whose connection breaks goes on with the next address. FOLDER/acknowledged has the number of jobs so far."""
import collections
import itertools
import json
import os
import socket
import struct
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import listening
import waiting
from world import Client, Error, check


def address_of(text):
    host, port = text.split(":")[-2:]
    if text.startswith("sentinel:"):
        host, port = Client((host, int(port)))("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "queue")
    return host, int(port)


class Caller:
    def __init__(self, addresses, first):
        self.addresses, self.client = itertools.islice(itertools.cycle(addresses), first, None), None

    def __call__(self, *words):
        """Sends a command once. Returns an Error also if the connection breaks."""
        try:
            self.client = self.client or Client(address_of(next(self.addresses)))
            reply = self.client(*words)
        except OSError:
            reply, self.client = Error("ERR outcome unknown"), None
        if isinstance(reply, Error):
            self.client = None if reply.startswith("READONLY") else self.client
            time.sleep(0.02)
        return reply


class Load:
    def __init__(self, folder, addresses):
        self.folder, self.addresses = folder, addresses
        self.jobs, self.counts, self.unknown, self.pauses = [], [], [], [0.0]

    def runs(self):
        return not os.path.exists(self.folder + "/stop")

    def produce(self, n):
        call = Caller(self.addresses, n)
        last = time.monotonic()
        for job in itertools.takewhile(lambda _: self.runs(), (f"{n}-{i}".encode() for i in itertools.count())):
            if not isinstance(call("LPUSH", "queue", job), Error):
                self.jobs.append(job)
                self.pauses.append(time.monotonic() - last)
                last = time.monotonic()
            count = call("INCR", "counter")
            if not isinstance(count, Error):
                self.counts.append(count)
            elif "outcome unknown" in count:
                self.unknown.append(job)

    def consume(self, n):
        call = Caller(self.addresses, n)
        while self.runs():
            call("BLMOVE", "queue", "done", "RIGHT", "LEFT", 0.2)

    def run(self):
        threads = [threading.Thread(target=f, args=(n,)) for f in (self.produce, self.consume) for n in range(3)]
        for thread in threads:
            thread.start()
        while self.runs():
            with open(self.folder + "/count", "w", encoding="ascii") as f:
                print(len(self.jobs), file=f)
            os.rename(self.folder + "/count", self.folder + "/acknowledged")
            time.sleep(0.05)
        for thread in threads:
            thread.join()

    def result(self):
        call, state = Caller(self.addresses, 0), Error()
        while isinstance(state, Error):
            state = call("EVAL", "local r = redis.call return {r('lrange', 'queue', 0, -1), r('lrange', 'done', 0, -1), "
                         "r('get', 'counter')}", 0)
        found = collections.Counter(state[0] + state[1])
        return {"acknowledged": len(self.jobs), "missing": sum(job not in found for job in self.jobs),
                "repeated": sum(count - 1 for count in found.values()),
                "counts_lost": len(self.counts) - len(set(self.counts)) + max(0, max(self.counts) - int(state[2])),
                "counted_twice": max(0, int(state[2]) - len(self.counts) - len(self.unknown)),
                "longest_pause_ms": round(1000 * max(self.pauses))}


class GroupLoad(Load):
    """Consumers acknowledge every other entry that they get. The others, and those whose delivery was lost, must stay pending."""

    def __init__(self, folder, addresses):
        super().__init__(folder, addresses)
        self.delivered, self.acknowledged, self.in_doubt = [], set(), set()
        Caller(addresses, 0)("XGROUP", "CREATE", "stream", "workers", 0, "MKSTREAM")

    def produce(self, n):
        call = Caller(self.addresses, n)
        while self.runs():
            name = call("XADD", "stream", "*", "by", n)
            self.jobs += [] if isinstance(name, Error) else [name]

    def consume(self, n):
        call = Caller(self.addresses, n)
        while self.runs():
            reply = call("XREADGROUP", "GROUP", "workers", n, "COUNT", 4, "BLOCK", 200, "STREAMS", "stream", ">")
            names = [name for name, _ in reply[0][1]] if isinstance(reply, list) else []
            self.delivered += names
            if names[::2]:
                done = call("XACK", "stream", "workers", *names[::2])
                (self.in_doubt if isinstance(done, Error) else self.acknowledged).update(names[::2])

    def result(self):
        call = Caller(self.addresses, 0)
        pending = {row[0] for row in call("XPENDING", "stream", "workers", "-", "+", 10 ** 9)}
        rest = call("XREADGROUP", "GROUP", "workers", "last", "STREAMS", "stream", ">")
        unread = [name for name, _ in rest[0][1]] if rest else []
        return {"acknowledged": len(self.acknowledged), "pending": len(pending),
                "missing": len({*self.jobs, *self.delivered} - pending - {*unread} - self.acknowledged - self.in_doubt),
                "repeated": len(self.delivered + unread) - len({*self.delivered, *unread}) + len(pending & self.acknowledged)}


def steady(folder, addresses):
    def work(n):
        client, count = Client(address_of(addresses[n % len(addresses)])), 0
        client("DEL", f"steady:{n}")
        while not os.path.exists(folder + "/stop"):
            replies = client.pipeline([["INCR", f"steady:{n}"], *[["PUBLISH", "steady", 1]] * (n % 3)])
            count += 1
            check(replies == [count, *[0] * (n % 3)], f"expected {count}, got {replies}")
            if n == 0:
                with open(folder + "/count", "w", encoding="ascii") as f:
                    print(count * 10, file=f)
                os.rename(folder + "/count", folder + "/acknowledged")

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(work, range(12)))


def listen(connect, ready):
    """They may have missed changes. Those that connect afterwards hear of them again."""
    r, listener, cache = connect(), connect(), listening.tracker(connect, "BCAST", "PREFIX", "heard")
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "K$")
    listener("SUBSCRIBE", "__keyspace@0__:heard")
    open(ready, "w", encoding="ascii").close()
    check(listener.is_closed(), "a listener has stayed connected")
    check(cache.read() == [b"invalidate", None], "a cache was not emptied")
    listener = connect()
    listener("SUBSCRIBE", "__keyspace@0__:heard")
    r.gives("OK", "SET", "heard", 1)
    check(listener.read()[2] == b"set", "the new leader sends no notifications")
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "")


if sys.argv[3] == "listen":
    listen(lambda: Client(address_of(sys.argv[4])), sys.argv[5])
elif sys.argv[3] == "steady":
    steady(sys.argv[4], sys.argv[5:])
elif sys.argv[3] == "waiting":
    waiting.check_all(lambda: Client(address_of(sys.argv[4])))
    listening.check_all(lambda: Client(address_of(sys.argv[4])))
elif sys.argv[3] == "leave":
    for linger in (0, 1):  # with FIN, and with RST
        gone = Client(address_of(sys.argv[4]))
        gone.send("BRPOP", "left", 0)
        time.sleep(0.1)
        gone.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
        gone.close()
else:
    load = (GroupLoad if sys.argv[3] == "group" else Load)(sys.argv[4], sys.argv[5:])
    load.run()
    print(json.dumps(load.result()))
