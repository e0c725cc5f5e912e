# SPDX-License-Identifier: MIT
"""What the tests of the Redis protocol share: a small client, and a server that speaks it."""
import json
import os
import socket
import sys

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire
from wire import check, until

# A busy machine must not stop a command or end a turn; with PATIENT, nor stop a script.
SETTINGS = ("plugins.transport.resp.listen=127.0.0.1:0", "plugins.procedure.redis={commands: {timeout: 1m}, pops: {turn_timeout: 1m}}")
PATIENT = "plugins.procedure.redis={commands: {timeout: 1m}, scripts: {timeout: 1m}}"


class Error(str):
    """An error reply."""


class Status(str):
    """A status reply."""


class Push(list):
    """A message in RESP3."""


def encode(words):
    parts = [w if isinstance(w, bytes) else str(w).encode() for w in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


class Client:
    def __init__(self, address, context=None):
        self.sock = socket.create_connection(address, timeout=wire.WAIT_S)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context is not None:
            self.sock = context.wrap_socket(self.sock, server_hostname="localhost")
        self.file = self.sock.makefile("rb")

    def send(self, *words):
        self.sock.sendall(encode(words))

    def read(self):
        """The next reply. Sets and maps keep their kinds, as ("~", members) and ("%", pairs)."""
        line = self.file.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "+-":
            return (Status if kind == "+" else Error)(text.decode("latin-1"))
        if kind in ":,#_(":
            return {":": int, ",": float, "#": lambda t: t == b"t", "_": lambda t: None, "(": int}[kind](text)
        if int(text) < 0:
            return None
        if kind in "$=":
            return self.file.read(int(text) + 2)[4 if kind == "=" else 0:-2]
        if kind == "%":
            return kind, [[self.read(), self.read()] for _ in range(int(text))]
        items = [self.read() for _ in range(int(text))]
        return {"*": items, ">": Push(items), "~": (kind, items)}[kind]

    def __call__(self, *words):
        self.send(*words)
        return self.read()

    def pipeline(self, commands):
        self.sock.sendall(b"".join(map(encode, commands)))
        return [self.read() for _ in commands]

    def gives(self, expected, *words):
        got = self(*words)
        check(got == expected, f"{str(words)[:300]}: expected {str(expected)[:300]}, got {str(got)[:300]}")

    def refuses(self, text, *words):
        got = self(*words)
        check(isinstance(got, Error) and text in got, f"{str(words)[:300]}: expected '{text}', got {str(got)[:300]}")

    def info(self, name):
        return dict(line.split(":", 1) for line in self("INFO").decode().splitlines() if ":" in line)[name]

    def is_closed(self):
        try:
            return self.file.read(1) == b""
        except ConnectionError:
            return True

    def close(self):
        self.file.close()
        self.sock.close()


class Server(wire.Server):
    def __init__(self, *sets, **more):
        super().__init__(sys.argv, "node.threads=2", *SETTINGS, *sets, **more)

    def client(self, context=None):
        with open(os.path.join(self.work, "data", "endpoints.json"), encoding="ascii") as f:
            port = json.load(f)["endpoints"]["resp"][0].rsplit(":", 1)[1]
        return Client(("127.0.0.1", int(port)), context)

    def send(self, verb, path, body=None, status=200):
        answer = wire.expect(self.ask(verb, path, body and json.dumps(body), wire.JSON if body else ()), status)
        return answer.json() if answer.body else None

    def metric(self, name):
        lines = self.ask("GET", "/metrics").body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name))

    def holds(self, count):
        """Waits until the server has so many items, including the parts of collections."""
        until(lambda: self.metric("kvs_storage_items") == count, f"{count} items remain")
