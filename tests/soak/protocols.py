# SPDX-License-Identifier: MIT
"""Requests over HTTP and the Redis protocol. A refusal raises NotYet if the manual says
to try again, and Refused otherwise."""
from __future__ import annotations

import http.client
import json
import select
import socket
import ssl
import threading
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import resp
from machines import Server
from verdict import Failure, NotYet, Refused

WAIT_S = 15  # more than the 10 s for which a Redis command waits for a leader
PASSING = ("LOADING", "NOREPLICAS", "ERR table", "ERR outcome unknown")


@dataclass
class Answer:
    status: int
    etag: str
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)


def refusal(what: str, problem: dict[str, Any]) -> Failure:
    text = f"{what}: {problem['status']} {problem['code']}: {problem['detail']}"
    is_passing = problem["retryable"] and problem["status"] != 507
    is_passing |= problem["code"] == "upgrade_unfinished"  # a server's map can lag
    return NotYet(text) if is_passing else Refused(text)


@contextmanager
def reaching(what: str) -> Iterator[None]:
    try:
        yield
    except (OSError, http.client.HTTPException) as error:
        raise NotYet(f"{what}: {error!r}") from None


class Redis(resp.Client):
    name = ""

    def ask(self, commands: Sequence[resp.Command]) -> list[Any]:
        """Sends a pipeline, and returns its replies unless one is an error."""
        with reaching(f"{commands[0][0]} at {self.name}"):
            replies = self.pipeline(commands)
        for command, reply in zip(commands, replies):
            if isinstance(reply, resp.Error):
                text = f"{shortly(command)} at {self.name}: {reply}"
                raise NotYet(text) if reply.startswith(PASSING) else Refused(text)
        return replies


def shortly(command: resp.Command) -> str:
    words = [str(word)[:70] for word in command[:7]]
    return " ".join(words) + (" .." if len(command) > 7 else "")


def is_closed(idle: socket.socket) -> bool:
    """Servers close a connection that has been idle for a minute."""
    poll = select.poll()
    poll.register(idle, select.POLLIN)
    return bool(poll.poll(0))


class Connections(threading.local):
    """Those of one thread. A connection is only used again after it has succeeded."""

    def __init__(self, context: ssl.SSLContext, token: str) -> None:
        self.context, self.token = context, token
        self.https: dict[Server, http.client.HTTPSConnection] = {}
        self.databases: dict[tuple[Server, int], Redis] = {}

    def http(
        self,
        server: Server,
        request: str,
        body: object = None,
        headers: dict[str, str] | None = None,
        also: Collection[int] = (),
        wait_s: float = WAIT_S,
    ) -> Answer:
        """`request` is like "GET /readyz". `also`: statuses that are no refusal."""
        what, sent = f"{request[:100]} at {server.name}", dict(headers or {})
        sent["Authorization"] = f"Bearer {self.token}"
        if body is not None and not isinstance(body, (str, bytes)):
            body, sent["Content-Type"] = json.dumps(body), "application/json"
        link = self.https.pop(server, None) or http.client.HTTPSConnection(
            "127.0.0.1", server.port["rest"], context=self.context
        )
        link.timeout = wait_s
        with reaching(what):
            if link.sock is not None and is_closed(link.sock):
                link.close()  # the request connects again
            if link.sock is not None:
                link.sock.settimeout(wait_s)
            verb, path = request.split()
            link.request(verb, path, body, sent)
            got = link.getresponse()
            answer = Answer(got.status, got.getheader("ETag", ""), got.read())
        self.https[server] = link
        if answer.status >= 400 and answer.status not in also:
            raise refusal(what, answer.json())
        return answer

    def new_redis(self, server: Server, database: int = 0) -> Redis:
        with reaching(f"a connection to {server.name}"):
            link = Redis(("127.0.0.1", server.port["resp"]), WAIT_S, self.context)
        link.name = server.name
        link.ask([("AUTH", self.token), ("SELECT", database)])
        return link

    def redis(
        self, server: Server, database: int, commands: Sequence[resp.Command]
    ) -> list[Any]:
        key = server, database
        link = self.databases.pop(key, None) or self.new_redis(server, database)
        replies = link.ask(commands)
        self.databases[key] = link
        return replies
