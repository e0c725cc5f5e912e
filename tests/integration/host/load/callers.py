# SPDX-License-Identifier: MIT
"""Callers that send requests on a schedule, whether earlier ones were answered or not."""
import re
import selectors
import socket
import struct
import time
from collections import Counter, deque

import frames

REDIS_END = b"the last reply"
SERVED = (b"200", b"201", b"204", b"412")


class Link:
    """A connection with one call at a time. `calls` has those in progress, by an id."""

    width = 1

    def __init__(self, port, selector):
        self.sock = socket.socket()
        self.sock.setblocking(False)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.connect_ex(("127.0.0.1", port))
        self.selector, self.calls, self.unsent = selector, {}, deque()
        self.is_open, self.got, self.events = True, b"", selectors.EVENT_READ
        selector.register(self.sock, self.events, self)

    def send(self, *pieces):
        self.unsent += map(memoryview, filter(None, pieces))
        try:
            while self.unsent:
                sent = self.sock.send(self.unsent[0])
                self.unsent[0] = self.unsent[0][sent:]
                if not self.unsent[0]:
                    self.unsent.popleft()
        except BlockingIOError:
            pass
        except OSError:
            self.unsent.clear()  # a response may say why
        events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self.unsent else 0)
        if events != self.events:
            self.events = self.selector.modify(self.sock, events, self).events

    def begin(self, call, request):
        self.calls[0], self.got, self.left = call, b"", None
        self.send(*request)

    def cancel(self, call):
        self.close()

    def close(self):
        if self.is_open:
            self.selector.unregister(self.sock)
            self.sock.close()
            self.is_open = False


class Http(Link):
    def take(self, data):
        """Yields the calls that have ended, each with its outcome."""
        if self.left is None:
            self.got += data
            head, found, body = self.got.partition(b"\r\n\r\n")
            if not found:
                return
            length = re.search(rb"Content-Length: (\d+)", head)
            self.left = (int(length[1]) if length else 0) - len(body)
        else:
            self.left -= len(data)
            self.got += data[: max(0, 2000 - len(self.got))]
        if self.left == 0:
            if b"Connection: close" in self.got or self.unsent:
                self.close()
            yield self.calls.pop(0), self.outcome()

    def outcome(self):
        if b'"retryable":true' in self.got[:2000]:  # also in the results of a batch
            return "refused"
        return "served" if self.got[9:12] in SERVED else self.problem()

    def problem(self):
        detail = re.search(rb'"detail":"([^"]*)', self.got)
        return (detail[1] if detail else self.got[:40]).decode()


class Redis(Link):
    def take(self, data):
        self.got = (self.got + data[:200])[:200]
        self.left = ((self.left or b"") + data[-50:])[-50:]
        if self.left.endswith(REDIS_END + b"\r\n"):
            if self.got.startswith((b"-TRYAGAIN", b"-BUSY")):
                yield self.calls.pop(0), "refused"
            else:
                error = self.got.startswith(b"-") and self.got.decode()
                yield self.calls.pop(0), error or "served"


class Grpc(Link):
    """A call that gets no message counts as refused."""

    width = 100

    def __init__(self, port, selector):
        super().__init__(port, selector)
        self.stream, self.served = -1, set()
        settings = frames.frame(frames.SETTINGS, 0, 0, b"\0\4" + frames.ALL)
        self.send(frames.PREFACE + settings + self.window(0x3FFF0000))

    def window(self, size):
        return frames.frame(frames.WINDOW, 0, 0, struct.pack(">I", size))

    def begin(self, call, request):
        path, message = request
        self.stream += 2
        self.calls[self.stream] = call
        head = frames.frame(
            frames.HEADERS, frames.END_HEADERS, self.stream, frames.head(path)
        )
        body = frames.message(message)
        self.send(head + frames.frame(frames.DATA, 1, self.stream, body))

    def cancel(self, call):
        stream = next(s for s, c in self.calls.items() if c is call)
        del self.calls[stream]
        self.send(frames.frame(frames.RST, 0, stream, frames.CANCEL))

    def take(self, data):
        self.got += data
        while len(self.got) >= (end := 9 + int.from_bytes(self.got[:3], "big")):
            kind, flags, stream = struct.unpack(">BBI", self.got[3:9])
            payload, self.got = self.got[9:end], self.got[end:]
            if kind == frames.SETTINGS and not flags:
                self.send(frames.frame(kind, frames.ACK, 0))
            elif kind == frames.PING and not flags:
                self.send(frames.frame(kind, frames.ACK, 0, payload))
            elif kind == frames.DATA and payload:
                self.served.add(stream)
                self.send(self.window(len(payload)))
            elif kind == frames.RST or (kind == frames.HEADERS and flags & 1):
                if stream in self.calls:
                    outcome = "served" if stream in self.served else "refused"
                    yield self.calls.pop(stream), outcome


LINKS = {"rest": Http, "resp": Redis, "grpc": Grpc}


class Call:
    """`steps` yields its requests. Each is sent when the one before has been served.
    If the call ends otherwise, its `undo` is sent, as a call that is not counted."""

    def __init__(self, steps, undo=None, is_counted=True):
        self.steps, self.undo, self.is_counted = iter(steps), undo, is_counted
        self.link = None


class Callers:
    """`outcomes` counts how their calls have ended."""

    def __init__(self, server, transport, new_call):
        self.port, self.kind = server.ports[transport], LINKS[transport]
        self.new_call, self.selector = new_call, selectors.DefaultSelector()
        self.free, self.outcomes, self.begun = [], Counter(), 0
        self.open = set()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for key in list(self.selector.get_map().values()):
            key.data.close()
        self.selector.close()

    def begin(self, call=None):
        self.begun += call is None
        call = call or self.new_call(self.begun)
        self.open.add(call)
        self.go_on(call, "served")
        return call

    def go_on(self, call, outcome):
        request = next(call.steps, None) if outcome == "served" else None
        if request is None:
            self.open.remove(call)
            self.outcomes[outcome] += call.is_counted
            if outcome != "served" and call.undo:
                self.begin(Call([call.undo], is_counted=False))
            return
        while self.free and not self.free[-1].is_open:
            self.free.pop()
        if not self.free:
            self.free += [self.kind(self.port, self.selector)] * self.kind.width
        call.link = self.free.pop()
        call.link.begin(call, request)

    def cancel(self, call):
        if call in self.open:
            call.link.cancel(call)
            self.free.append(call.link)
            self.go_on(call, "canceled")

    def receive(self, link):
        try:
            data = link.sock.recv(1 << 20)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            link.close()
            for call in link.calls.values():
                self.go_on(call, "disconnected")
            return
        for call, outcome in link.take(data):
            self.free.append(link)
            self.go_on(call, outcome)

    def poll(self, wait_s):
        for key, events in self.selector.select(wait_s):
            if events & selectors.EVENT_WRITE and key.data.is_open:
                key.data.send()
            if events & selectors.EVENT_READ and key.data.is_open:
                self.receive(key.data)

    def rate(self, count, seconds):
        """How many calls a second are served if so many are always in progress."""
        began, before = time.monotonic(), self.outcomes["served"]
        while time.monotonic() < began + seconds or self.open:
            while time.monotonic() < began + seconds and len(self.open) < count:
                self.begin()
            self.poll(0.01)
        return (self.outcomes["served"] - before) / (time.monotonic() - began)
