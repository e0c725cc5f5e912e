# SPDX-License-Identifier: MIT
"""A client of the Redis protocol whose replies keep their kinds, in a form that JSON can store."""
import socket
from typing import Any

from released import WAIT_S, Server

LISTEN = "plugins.transport.resp.listen=127.0.0.1:0"
# A busy machine must not stop a command.
PATIENT = "plugins.procedure.redis={commands: {timeout: 1m}, scripts: {timeout: 1m}}"


class Client:
    def __init__(self, server: Server, password: str | None = None) -> None:
        port = int(server.endpoints()["resp"][0].rsplit(":", 1)[1])
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=WAIT_S)
        self.file = self.socket.makefile("rb")
        if password is not None:
            self("AUTH", password)

    def read(self) -> Any:
        """A scalar is its first character and its text, as Latin-1. An error has only its code, because its words may improve."""
        line = self.file.readline().decode("latin-1").removesuffix("\r\n")
        kind, text = line[0], line[1:]
        if kind == "-":
            return line.split()[0]
        if kind in "$=" and int(text) >= 0:
            return kind + self.file.read(int(text) + 2)[:-2].decode("latin-1")
        if kind in "*~>%" and int(text) >= 0:
            return [kind, *(self.read() for _ in range(int(text) * (2 if kind == "%" else 1)))]
        return line if kind not in "$*" else "null " + kind

    def __call__(self, *words: object) -> Any:
        parts = [str(word).encode("latin-1") for word in words]
        self.socket.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts))
        return self.read()
