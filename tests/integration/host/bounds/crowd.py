# SPDX-License-Identifier: MIT
"""Many clients that send large requests at once, and the memory that this takes."""
import os
import selectors
import socket
import time
from pathlib import Path

import resp
from harness import WAIT_S

MIB = 1 << 20
# Sanitizers keep freed memory, and add their own.
IS_MEASURED = not os.environ.get("KVS_SANITIZE")
# A client reads nothing for so long, so that responses pile up.
LATE_S = 0.2
REDIS_END = b"the last reply"


def peak_mib(server):
    """The most memory that the process has had since the last call."""
    folder = Path(f"/proc/{server.process.pid}")
    rows = (folder / "status").read_text().splitlines()
    (folder / "clear_refs").write_text("5")
    return next(int(row.split()[1]) >> 10 for row in rows if row.startswith("VmHWM"))


def http(verb, target, body=b"", kind="application/json"):
    """The pieces of a request. They are not joined, so that clients can share the body."""
    head = f"{verb} {target} HTTP/1.1\r\nHost: kvs\r\nConnection: close\r\n"
    if body:
        head += f"Content-Type: {kind}\r\nContent-Length: {len(body)}\r\n"
    return [head.encode() + b"\r\n", body]


def redis(*commands):
    """The same for commands. A word that is a `Words` stands for many."""
    pieces = []
    for words in [*commands, ("ECHO", REDIS_END)]:
        count = sum(w.count if isinstance(w, Words) else 1 for w in words)
        pieces.append(b"*%d\r\n" % count)
        pieces += [(w if isinstance(w, Words) else Words([w])).bytes for w in words]
    return pieces


class Words:
    """Arguments of a command that are encoded once."""

    def __init__(self, words):
        words = list(words)
        self.count, self.bytes = len(words), resp.encode(words).partition(b"\r\n")[2]


class Sender:
    def __init__(self, port, pieces):
        self.sock = socket.create_connection(("127.0.0.1", port), WAIT_S)
        self.sock.setblocking(False)
        self.rest = [memoryview(p) for p in pieces if p]
        self.head, self.tail, self.size = b"", b"", 0

    def ends(self):
        return self.head + self.tail

    def send(self):
        try:
            sent = self.sock.sendmsg(self.rest[:64])
        except (BrokenPipeError, ConnectionResetError):
            self.rest = []  # its response says why
            return
        while self.rest and sent >= len(self.rest[0]):
            sent -= len(self.rest.pop(0))
        if self.rest:
            self.rest[0] = self.rest[0][sent:]

    def receive(self, room):
        """Returns whether the response is complete."""
        try:
            size = self.sock.recv_into(room)
        except ConnectionResetError:
            return True
        self.size += size
        if len(self.head) < 2000:
            self.head += room[: min(size, 2000)]
        self.tail = (self.tail + room[max(0, size - 400) : size])[-400:]
        return size == 0 or self.tail.endswith(REDIS_END + b"\r\n")


def send_at_once(port, requests, meanwhile, late_s=LATE_S):
    """Returns the senders, which keep both ends of their responses. `meanwhile` is called
    once, while the requests are in progress."""
    senders = [Sender(port, pieces) for pieces in requests]
    room, waiting = memoryview(bytearray(MIB)), selectors.DefaultSelector()
    for s in senders:
        waiting.register(s.sock, selectors.EVENT_WRITE, s)
    began, reads = time.monotonic(), 0
    while waiting.get_map():
        assert time.monotonic() < began + 5 * WAIT_S, "requests get no response"
        if not reads and time.monotonic() >= began + late_s:
            reads = selectors.EVENT_READ
            meanwhile()
            for s in senders:
                events = reads | (selectors.EVENT_WRITE if s.rest else 0)
                waiting.modify(s.sock, events, s)
        for key, events in waiting.select(0.05):
            s = key.data
            if events & selectors.EVENT_WRITE and s.rest:
                s.send()
            if events & selectors.EVENT_READ and reads and s.receive(room):
                waiting.unregister(s.sock)
                s.sock.close()
            elif not s.rest:
                waiting.modify(s.sock, selectors.EVENT_READ, s)
        if not reads and not any(s.rest for s in senders):
            time.sleep(0.01)
    return senders
