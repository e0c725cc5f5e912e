# SPDX-License-Identifier: MIT
"""One kvsd with all roles, and the ways to talk to it."""
from __future__ import annotations

import contextlib
import http.client
import json
import os
import signal
import urllib.request
from collections.abc import Container, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import resp
from ports import reserve

from .process import Process
from .waiting import WAIT_S, poll, until

if TYPE_CHECKING:
    from .cluster import Cluster


class Server(Process):
    """`env`, `settings` and `wrapper` apply from the next start on."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name, data = cluster, name, f"{cluster.folder}/{name}"
        version = cluster.source, cluster.build
        super().__init__(version, "standalone", data, data + ".log")
        self.ports = {kind: reserve() for kind in ("rest", *cluster.transports)}
        self.port, self.raft = self.ports["rest"], f"127.0.0.1:{reserve()}"
        self.url = f"http://127.0.0.1:{self.port}"
        self.env: dict[str, str] = {}
        self.settings: list[str] = []
        self.token: str | None = None
        if cluster.has_keys:
            self.set_keys(os.urandom(32).hex())

    def set_keys(self, *keys: str) -> None:
        draft = Path(self.data + ".keys~")
        draft.write_text("".join(key + "\n" for key in keys))
        draft.rename(self.data + ".keys")

    def shim(self, **variables: str) -> None:
        """Loads tests/lib/shim.c."""
        self.env = {"LD_PRELOAD": self.cluster.build + "/tests/shim.so"}
        self.env |= {"ASAN_OPTIONS": "verify_asan_link_order=0"} | variables

    def shift_clock(self, seconds: int) -> None:
        """Sets how far its clock is ahead. The first call must precede the start."""
        path = self.data + ".shim"
        with open(os.open(path, os.O_WRONLY | os.O_CREAT), "w") as file:  # it is mapped
            file.write(f"--000000{seconds:+012}-")
        self.shim(KVS_SHIM=path)

    def start(self, *more: str) -> None:
        c = self.cluster
        self.config = c.source + "/etc/standalone.yaml"  # a test may change the source
        own = [f"node.id={self.name}"]
        for kind, port in self.ports.items():
            own.append(f"plugins.transport.{kind}.listen=127.0.0.1:{port}")
        if os.path.exists(self.data + ".keys"):
            own.append(f"node.encryption.key_file={self.data}.keys")
        Path(self.log_file).write_bytes(b"")
        settings = *own, *c.settings_of(self), *self.settings, *more
        process = self.launch(settings, os.environ | self.env)
        c.stack.callback(process.wait)
        c.stack.callback(process.kill)

    def stop(self, how: int = signal.SIGTERM) -> None:
        if self.process is not None and self.runs():
            self.process.send_signal(how)
            status = self.process.wait(WAIT_S)
            assert status in (0, -how), f"{self.name} has failed while it stopped"

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        assert self.process is not None
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        yield
        self.process.send_signal(signal.SIGCONT)

    def headers(self) -> dict[str, str]:
        return {"Authorization": "Bearer " + self.token} if self.token else {}

    def ask(
        self,
        method: str,
        path: str,
        body: Any = None,
        headers: dict[str, str] | None = None,
    ) -> tuple[int, Any]:
        """Returns the status, which is 0 without a response, and the JSON."""
        headers = self.headers() | (headers or {})
        if body is not None:
            body, headers["Content-Type"] = json.dumps(body), "application/json"
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "{}")
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            connection.close()

    def must(
        self, method: str, path: str, body: Any = None, also: Container[int] = ()
    ) -> Any:
        """Repeats a request until it succeeds, or has a status of `also`."""
        last: tuple[int, Any] = 0, {}

        def attempt() -> list[Any]:
            nonlocal last
            status, answer = last = self.ask(method, path, body)
            return [answer] if 200 <= status < 300 or status in also else []

        found = poll(attempt, WAIT_S, 0.1)
        assert found, f"timeout: {method} {path} on {self.name}; last response: {last}"
        return found[0]

    def ctl(self, *words: str, lines: str = "") -> tuple[int, str]:
        done = self.kvsctl(*words, status=None, input=lines, text=True)
        return done.returncode, done.stdout + done.stderr

    def redis(self, token: str | None = None) -> resp.Client:
        """Waits for the listener. The connection is closed with the cluster."""

        def attempt() -> resp.Client | None:
            try:
                return resp.Client(("127.0.0.1", self.ports["resp"]), WAIT_S, None)
            except ConnectionRefusedError:
                return None

        client = until("a connection", attempt)
        self.cluster.stack.callback(client.close)
        if token or self.token:
            assert client("AUTH", token or self.token) == "OK"
        return client

    def metric(self, name: str, *labels: str) -> float:
        """The sum of the series that have all these texts."""
        request = urllib.request.Request(self.url + "/metrics", headers=self.headers())
        with urllib.request.urlopen(request, timeout=WAIT_S) as page:
            rows = [row.rsplit(" ", 1) for row in page.read().decode().splitlines()]
        rows = [row for row in rows if row[0].split("{")[0] == name]
        return sum(float(n) for key, n in rows if all(text in key for text in labels))

    def reasons(self) -> set[tuple[str, str]]:
        status = self.ask("GET", "/v1/cluster")[1]
        return {(r["subject"], r["code"]) for r in status.get("reasons", [])}

    def snapshot(self) -> None:
        path = f"/v1/nodes/{self.name}/snapshot"
        self.must("POST", path)
        until("snapshots", lambda: bool(self.must("GET", path)["done"]))


def kvsctl(server: Server, *words: str) -> None:
    """Repeats the command while it fails. A failed attempt may have taken effect."""

    def is_done() -> bool:
        status, said = server.ctl(*words)
        return status == 0 or "there is nothing to recover" in said

    if server.ctl(*words)[0] != 0:
        until("kvsctl " + " ".join(words), is_done)


def named(server: Server, subject: str, code: str) -> None:
    until(
        f"the status says {subject} {code}", lambda: (subject, code) in server.reasons()
    )


def kill(*servers: Server) -> None:
    for s in servers:
        assert s.process is not None
        s.process.send_signal(signal.SIGSTOP)  # none of them sees another one end
    for s in servers:
        s.stop(signal.SIGKILL)
