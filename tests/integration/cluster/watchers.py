# SPDX-License-Identifier: MIT
"""Kills leaders while many clients follow a table: none may miss a change or receive one out of order.

    watchers.py SOURCE_DIR BUILD_DIR [KILLS [WATCHERS]]

One client writes 1, 2, 3 .. to each key. Every watcher reads an endless response from some server. When that breaks
off, it continues on another server from its last cursor, and must then receive exactly the next value of each key."""
import json
import os
import random
import resource
import selectors
import signal
import socket
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import ports
import wire
from harness import Single, shortly
from wire import check

KILLS, WATCHERS = [int(n) for n in sys.argv[3:5] + ["5", "50"][len(sys.argv) - 3:]]
KEYS, PARTITIONS, SERVERS = 16, 8, 3
CHANGES = 20  # minimum for each kill
STREAM = "GET /v1/tables/t/changes?after={} HTTP/1.0\r\nHost: localhost\r\nAccept: application/x-ndjson\r\n\r\n"

METADATA = """
node: {id: metadata-1}
plugins:
  transport: {rest: {}}
  consensus: {raft: {}}
  service: {metadata: {session_timeout: 1s}}
"""


class Watcher:
    """The values that a client has received for each key, now and at its last cursor."""

    def __init__(self, selector):
        self.selector, self.cursor, self.at_cursor = selector, "now", [0] * KEYS
        self.sock, self.again_at, self.breaks = None, 0, 0

    def connect(self):
        self.seen, self.rest, self.has_head = list(self.at_cursor), b"", False
        self.sock = socket.socket()
        self.sock.setblocking(False)
        self.sock.connect_ex(random.choice(storage).address)
        self.selector.register(self.sock, selectors.EVENT_WRITE, self)

    def leave(self):
        self.selector.unregister(self.sock)
        self.sock.close()
        self.sock, self.again_at, self.breaks = None, time.monotonic() + random.random() / 5, self.breaks + 1

    def on_event(self, events):
        try:
            if events & selectors.EVENT_WRITE:
                self.sock.sendall(STREAM.format(self.cursor).encode())
                self.selector.modify(self.sock, selectors.EVENT_READ, self)
                return
            data = self.sock.recv(1 << 18)
        except OSError:
            data = b""
        if not data or not self.take(data):
            self.leave()

    def take(self, data):
        *lines, self.rest = (self.rest + data).split(b"\n")
        for line in lines:
            if not self.has_head:
                self.has_head = line == b"\r"
            elif line and not self.take_line(json.loads(line)):
                return False
        return True

    def take_line(self, line):
        if "next" in line:
            self.cursor, self.at_cursor = line["next"], list(self.seen)
        elif "status" in line:
            check(line["retryable"], f"a watcher was refused: {line}")
            return False
        else:
            key, value = int(line["key"]), int(line["value"])
            check(value == self.seen[key] + 1, f"a watcher received {value} for key {key} after {self.seen[key]}")
            self.seen[key] = value
        return True


def watch():
    """The thread of all watchers."""
    while not is_over:
        for key, events in selector.select(0.05):
            key.data.on_event(events)
        now = time.monotonic()
        for w in watchers:
            if w.sock is None and now >= w.again_at:
                w.connect()


def write():
    """The thread that writes, and repeats each value until a server has confirmed it."""
    while not is_over and not is_calm:
        key = random.randrange(KEYS)
        value = written[key] + 1
        while True:
            try:
                answer = random.choice(storage).ask("PUT", f"/v1/tables/t/items/{key}", str(value),
                                                    [("Idempotency-Key", f"{key}-{value}")])
                if answer is not None and answer.status < 300:
                    break
            except OSError:
                pass
            time.sleep(0.05)
        written[key] = value
        time.sleep(0.05)


def reserve():
    return f"127.0.0.1:{ports.reserve()}"


def partitions():
    return metadata.ask("GET", "/v1/tables/t/partitions").json()["partitions"]


def is_whole(epochs):
    """All replicas are in sync, and each partition had an election after those epochs."""
    return all(p["leader"] and len(p["isr"]) == SERVERS and p["leader_epoch"] > epoch
               for p, epoch in zip(partitions(), epochs))


def run(target):
    """Starts a thread whose failure ends the test."""
    def body():
        try:
            target()
        except BaseException as e:  # also SystemExit, which would only end the thread
            failures.append(e)
            raise
    thread = threading.Thread(target=body, daemon=True)
    thread.start()
    return thread


def go_on(condition, text):
    shortly(text, lambda: failures or condition())
    if failures:
        sys.exit(1)


wire.WAIT_S = 280  # with many watchers on a busy machine, recovery takes minutes
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
with tempfile.NamedTemporaryFile("w", suffix=".yaml") as settings:  # a single voter, which needs no address
    settings.write(METADATA)
    settings.flush()
    metadata = Single(sys.argv[1:3], config=settings.name)
storage = [Single(sys.argv[1:3], f"node.id=storage-{n}", "node.threads=2",
                  f"plugins.transport.rest.listen={reserve()}", f"plugins.transport.grpc.listen={reserve()}",
                  f"plugins.service.storage.metadata=[\"{metadata.address[0]}:{metadata.address[1]}\"]",
                  config="storage") for n in range(SERVERS)]
wire.expect(metadata.ask("PATCH", "/v1/configuration", json.dumps(
    {"lease": "400ms", "heartbeat_interval": "100ms"}),
    [("Content-Type", "application/json")]), 200)
wire.expect(metadata.ask("POST", "/v1/tables", json.dumps(
    {"name": "t", "partitions": PARTITIONS, "replication_factor": SERVERS, "min_in_sync_replicas": 2}),
    [("Content-Type", "application/json")]), 201)
shortly("all replicas are in sync", lambda: is_whole([0] * PARTITIONS))

is_over, is_calm, failures, written = False, False, [], [0] * KEYS
selector = selectors.DefaultSelector()
watchers = [Watcher(selector) for _ in range(WATCHERS)]
watching = run(watch)
go_on(lambda: all(w.cursor != "now" for w in watchers), "all watchers have a cursor")
writing = run(write)
for kill in range(KILLS):
    enough = sum(written) + CHANGES
    before = partitions()
    victim = random.choice(before)["leader"]
    epochs = [p["leader_epoch"] if p["leader"] == victim else 0 for p in before]
    storage[int(victim.split("-")[1])].kill()
    storage[int(victim.split("-")[1])].start()
    go_on(lambda: is_whole(epochs) and sum(written) >= enough, "all replicas are in sync again")
    if kill % 10 == 9:
        print(f"{kill + 1} kills, {sum(written)} changes, {sum(w.breaks for w in watchers)} new connections",
              flush=True)
is_calm = True
writing.join()
go_on(lambda: all(w.seen == written for w in watchers), "every watcher has every change")
is_over = True
watching.join()
print(f"ok: {KILLS} kills, {WATCHERS} watchers got each of {sum(written)} changes in order")
