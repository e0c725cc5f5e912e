# SPDX-License-Identifier: MIT
"""A server for tests that need every byte of HTTP; see ../wire.py."""
from __future__ import annotations

import atexit
import json
import os
import shutil
import signal
import socket
import ssl
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import wire

from .process import Process
from .waiting import shortly


class Single(Process):
    """Starts at once, on port 0. At the end of the script it is killed, and its folder
    `work` is removed. `sets` and `env` apply from the next start on."""

    running: list[Single] = []

    def __init__(
        self,
        version: Sequence[object],
        *sets: str,
        config: str = "standalone",
        context: ssl.SSLContext | None = None,
        env: Mapping[str, str] | None = None,
    ) -> None:
        """With a `context`, requests use TLS, and a start does not wait for /readyz."""
        self.work = tempfile.mkdtemp(prefix="kvs-single-")
        atexit.register(shutil.rmtree, self.work, ignore_errors=True)
        super().__init__(version, config, self.work + "/data", self.work + "/log")
        self.context, self.sets = context, sets
        self.env = {**os.environ, **(env or {})}
        self.start()

    def start(self, *more: str) -> None:
        named = Path(self.data, "endpoints.json")
        named.unlink(missing_ok=True)
        listen = "plugins.transport.rest.listen=127.0.0.1:0"
        self.launch((listen, *self.sets, *more), self.env)
        Single.running.append(self)
        atexit.register(self.kill)
        seconds = wire.WAIT_S * (10 if self.wrapper else 1)  # valgrind recovers slowly
        shortly("kvsd listens", lambda: not self.runs() or named.exists(), seconds)
        wire.check(self.runs(), "kvsd stopped during its start")
        self.url = self.endpoints()["rest"][0]
        host, port = self.url.split("://")[1].rsplit(":", 1)
        self.address = host, int(port)
        if self.context is None:
            shortly("kvsd is ready", self.ready, seconds)

    def ready(self) -> bool:
        try:
            answer = self.ask("GET", "/readyz")
        except OSError:
            return False
        return answer is not None and answer.status == 200

    def connect(
        self, context: ssl.SSLContext | None = None, recv_buffer: int | None = None
    ) -> wire.Connection:
        sock = socket.socket()
        sock.settimeout(wire.WAIT_S)
        if recv_buffer:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, recv_buffer)
        sock.connect(self.address)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if (context := context or self.context) is not None:
            sock = context.wrap_socket(sock, server_hostname="localhost")
        return wire.Connection(sock)

    def ask(
        self,
        method: str,
        target: str,
        body: wire.Body = None,
        headers: wire.Headers = (),
    ) -> wire.Answer | None:
        """On a new connection."""
        c = self.connect()
        answer = c.ask(method, target, body, headers)
        c.close()
        return answer

    def api(self, method: str, target: str, body: object = None) -> Any:
        """Sends JSON, and returns that of the response, which must be a success."""
        text = None if body is None else json.dumps(body)
        answer = self.ask(method, target, text, wire.JSON if text else ())
        assert answer is not None, f"no response to {method} {target}"
        assert answer.status < 300, answer.body
        return answer.json() if answer.body else None

    def metric(self, start: str) -> float:
        """The sum of the series that begin so."""
        answer = self.ask("GET", "/metrics")
        assert answer is not None, "no response to GET /metrics"
        lines = answer.body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(start))

    def show_log(self) -> None:
        """Enough of its end for the cause of a crash, above the stack."""
        for line in self.log().splitlines()[-80:]:
            print(f"  kvsd: {line}", file=sys.stderr)

    def exits(self, status: int = 0) -> None:
        assert self.process is not None
        shortly("kvsd stops", lambda: not self.runs())
        found = self.process.returncode
        wire.check(found == status, f"kvsd exited with status {found}")
        Single.running.remove(self)

    def stop(self) -> None:
        self.signal(signal.SIGTERM)
        self.exits(0)


def show_logs() -> None:
    for server in dict.fromkeys(Single.running):  # a restart lists it again
        server.show_log()


def explain_exception(*exception: Any) -> None:
    """A server that crashes shows in a script only as a closed connection."""
    sys.__excepthook__(*exception)
    show_logs()


wire.on_failure.append(show_logs)
sys.excepthook = explain_exception
