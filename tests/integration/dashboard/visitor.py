# SPDX-License-Identifier: MIT
"""A browser at the dashboard of a server."""
import contextlib
import http.client
import json
import subprocess
from pathlib import Path
from typing import Any

from harness import WAIT_S, Server, until


def kvsd(s: Server, *words: str) -> str:
    command = [s.cluster.build + "/bin/kvsd", *words]
    return subprocess.check_output(command, input="a-password", text=True).strip()


def start(s: Server, *settings: str) -> None:
    listen = f"[127.0.0.1:{s.port}, 127.0.0.1:0/dashboard]"
    s.start(f"plugins.transport.rest.listen={listen}", *settings)


def add_user(s: Server, name: str) -> None:
    kvsd(s, "user", "new", name, "--role=admin", f"--file={s.data}/users")


class Visitor:
    def __init__(self, s: Server, name: str, password: str) -> None:
        file = Path(s.data, "endpoints.json")
        until("the addresses", file.exists)
        self.address = json.loads(file.read_text())["services"]["dashboard"].split("/")[
            2
        ]
        self.headers = {"KVS-Dashboard": "1", "Content-Type": "application/json"}
        self.status, self.session = self.ask(
            "POST /session", name=name, password=password
        )

    def ask(self, request: str, **body: object) -> tuple[int, Any]:
        link = http.client.HTTPConnection(self.address, timeout=WAIT_S)
        verb, path = request.split()
        with contextlib.closing(link):
            link.request(verb, path, json.dumps(body) if body else None, self.headers)
            response = link.getresponse()
            if cookie := response.getheader("Set-Cookie"):
                self.headers["Cookie"] = cookie.split(";")[0]
            return response.status, json.loads(response.read() or "{}")

    def begin(self, path: str, **settings: object) -> str:
        status, run = self.ask(f"POST {path}", **settings)
        assert status == 202, run
        return f"{path}/{run['id']}"

    def result(self, run: str) -> Any:
        """None while it is running."""
        state = self.ask(f"GET {run}")[1]
        return state if state.get("state", "running") != "running" else None

    def wait(self, run: str) -> Any:
        return until(f"the end of {run}", lambda: self.result(run))
