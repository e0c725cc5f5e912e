# SPDX-License-Identifier: MIT
"""Plays the servers of a situation; README.md describes its members."""

import asyncio
import contextlib
import dataclasses
import json
import random
import re
import socket
from typing import Any

# A loopback address of its own, because servers of other tests may still connect to
# ports on 127.0.0.1.
HOST = "127.{}.{}.{}".format(*random.choices(range(1, 255), k=3))
OTHER_HOST = "127.0.{}.{}".format(*random.choices(range(1, 255), k=2))
MAP_VERSION = 7
HOUR = 3600
FAILOVER = 1.0  # seconds; longer than clients wait before they ask for the map
FAR = 0.04  # seconds; more than a server in a near zone may take

Json = dict[str, Any]


@dataclasses.dataclass
class Request:
    """A request that a server has received."""

    by: str
    connection: int
    line: str
    headers: dict[str, str]
    body: str = ""

    @property
    def verb(self) -> str:
        return self.line.partition(" ")[0]

    @property
    def key(self) -> str | None:
        return self.headers.get("idempotency-key")

    @property
    def text(self) -> str:
        headers = [f"{name}: {value}" for name, value in self.headers.items()]
        return "\n".join([self.line, *headers, self.body])


class Servers:
    """Storage servers a and b, and metadata server c. With zones, there is also the
    storage server d. All of them return the map."""

    def __init__(self, situation: Json, answers: Json) -> None:
        self.situation = situation
        self.answers = answers
        self.requests: list[Request] = []  # except those for the map and for forms
        self.forms: dict[str, str] = {}  # of batches, by idempotency key
        self.has_map = not situation.get("map_later")
        self.is_split = False
        self.leader: str = situation.get("leader", "a")
        self.listeners: dict[str, asyncio.Server] = {}
        self.ports: dict[str, int] = {}
        self.advertised: dict[str, int] = {}
        self.sockets: list[socket.socket] = []
        self.writers: set[asyncio.StreamWriter] = set()
        self.tasks: set[Any] = set()
        self.connections = 0
        self.refusals = 0  # by u; see `unready`
        self.has_failed = False  # the leader; see `fails_over`
        self.failed_over = asyncio.Event()
        self.forgotten = 0  # connections up to this number get no more responses

    async def start(self) -> None:
        for name in self.situation.get("zones", "abc"):
            await self.listen(name)
            self.advertised[name] = self.advertise(name)
        if "unready" in self.situation:
            self.ports["u"] = self.ports["c"]
            await self.listen("u", OTHER_HOST)
        for name in self.situation.get("down", ""):
            self.listeners[name].close()
        if "up_after" in self.situation:
            self.tasks.add(asyncio.create_task(self.rise()))

    def advertise(self, name: str) -> int:
        """Returns the port that the map has for a server."""
        how = self.situation.get("advertise")
        if how is None or name not in self.situation.get("advertise_for", "abc"):
            return self.ports[name]
        closed = socket.socket()
        closed.bind((HOST, 0))
        self.sockets.append(closed)
        if how == "silent":  # the kernel ignores new connections if the queue is full
            closed.listen(0)
            self.sockets.append(socket.create_connection(closed.getsockname()))
        return closed.getsockname()[1]

    async def listen(self, name: str, host: str = HOST) -> None:
        async def serve(
            reader: asyncio.StreamReader, writer: asyncio.StreamWriter
        ) -> None:
            self.writers.add(writer)
            self.tasks.add(asyncio.current_task())
            self.connections += 1
            connection = self.connections
            try:
                if self.situation.get("cut_handshake"):
                    await reader.read(65536)
                    return
                while await self.answer(name, connection, reader, writer):
                    pass
            except (OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
                pass
            finally:
                self.writers.discard(writer)
                writer.close()

        server = await asyncio.start_server(
            serve, host, self.ports.get(name, 0), backlog=512
        )
        self.listeners[name] = server
        self.ports[name] = server.sockets[0].getsockname()[1]

    async def rise(self) -> None:
        await asyncio.sleep(self.situation["up_after"] / 1000)
        for name in self.situation["down"]:
            await self.listen(name)

    def fail(self) -> None:
        """Makes b the leader after a while."""
        if self.situation.get("fails_over") and not self.has_failed:
            self.has_failed = True
            asyncio.get_running_loop().call_later(FAILOVER, self.failed_over.set)

    def stop(self) -> None:
        for one in [*self.listeners.values(), *self.sockets]:
            one.close()
        for writer in list(self.writers):
            writer.transport.abort()
        for task in self.tasks - {asyncio.current_task()}:
            task.cancel()

    def url(self, name: str) -> str:
        scheme = "https" if self.situation.get("cut_handshake") else "http"
        if name == "n":
            return f"{scheme}://both-{OTHER_HOST}-{HOST}-x.test:{self.ports['c']}"
        return f"{scheme}://{OTHER_HOST if name == 'u' else HOST}:{self.ports[name]}"

    async def answer(
        self,
        name: str,
        connection: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> bool:
        """Responds to one request. Returns False if the connection must be closed."""
        head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
        if connection <= self.forgotten:
            await asyncio.sleep(HOUR)
        first, *lines = head.strip().split("\r\n")
        headers = {k.lower(): v for k, v in (line.split(": ", 1) for line in lines)}
        path = first.split(" ")[1]
        if name == "u" and self.refusals < self.situation["unready"]:
            self.refusals += 1
            await reader.readexactly(int(headers.get("content-length", 0)))
            return await self.send(self.answers["not_ready"], writer)
        if name in self.situation.get("far", ""):
            await asyncio.sleep(FAR)
        is_silent = name in self.situation.get("goes_silent", "")
        if path.startswith("/v1/metadata"):
            if is_silent and self.requests:
                await asyncio.sleep(HOUR)
            return await self.send(await self.map_answer(name, path), writer)
        request = Request(name, connection, first, headers)
        if (request.key or "").endswith(".how") and "serve_form" not in self.situation:
            return await self.send(self.record_form(request), writer)
        self.requests.append(request)
        self.fail()
        what = self.answers["silent"] if is_silent else self.choose(request)
        if not what.get("deaf"):
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            request.body = body[:4096].decode(errors="replace")
        while "after" in what and all(r.verb != what["after"] for r in self.requests):
            await asyncio.sleep(0.01)
        await asyncio.sleep(what.get("delay", 0) / 1000)
        if what.get("per_line"):
            what = {"body": what["per_line"] * request.body.count("\n")}
        return await self.send(what, writer)

    def record_form(self, request: Request) -> Json:
        """Remembers the condition of the first request with each key."""
        form = request.headers["if-match"]
        is_same = self.forms.setdefault(request.key or "", form) == form
        return self.answers["changed" if is_same else "reused"]

    def choose(self, request: Request) -> Json:
        """Returns the next response from the list for this server, verb, or all."""
        lists = self.situation.get("serve_by", {})
        if request.by in lists:
            turns = lists[request.by]
            turn = sum(r.by == request.by for r in self.requests)
        elif request.verb in lists:
            turns = lists[request.verb]
            turn = sum(r.verb == request.verb for r in self.requests)
        else:
            turns = self.situation["serve"]
            turn = len(self.requests)
        what = turns[min(turn, len(turns)) - 1]
        return self.answers[what] if isinstance(what, str) else what

    async def send(self, what: Json, writer: asyncio.StreamWriter) -> bool:
        if what.get("forget"):
            self.forgotten = self.connections
        if what.get("die"):
            self.stop()
            return False
        if what.get("silent"):
            await asyncio.sleep(HOUR)
        if "raw" in what:
            writer.write(what["raw"].encode())
        elif what.get("endless"):
            writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            while True:
                writer.write(b"64\r\n" + b"x" * 100 + b"\r\n")
                await writer.drain()
        elif what.get("trickle"):
            for byte in self.message(what):
                writer.write(bytes([byte]))
                await asyncio.sleep(0)
        elif not what.get("close"):
            data = self.message(what)
            writer.write(data[: len(data) // 2] if what.get("cut") else data)
        await writer.drain()
        return not (what.get("close") or what.get("cut"))

    def problem(self, what: Json) -> Json:
        return {"status": what["status"], "detail": "as the suite says"} | what[
            "problem"
        ]

    def result_line(self, what: Json | str) -> str:
        """Returns the result of one operation of a batch."""
        line = self.answers[what] if isinstance(what, str) else what
        if "problem" in line:
            line = {"status": line["status"], "problem": self.problem(line)}
        return json.dumps(line) + "\n"

    def message(self, what: Json) -> bytes:
        status = what.get("status", 200)
        body = what.get("body", "")
        headers = list(what.get("headers", []))
        if "problem" in what:
            headers.append("Content-Type: application/problem+json")
            body = json.dumps(self.problem(what))
            for name in "abc":
                body = body.replace(f"${name}", self.url(name))
        elif "json" in what:
            headers.append("Content-Type: application/json")
            body = json.dumps(what["json"])
        elif "lean" in what:
            headers.append("Content-Type: application/vnd.kvs.lean")
        elif "lines" in what:
            headers.append("Content-Type: application/x-ndjson")
            body = "".join(map(self.result_line, what["lines"]))
        if not any(h.startswith("Content-Type") for h in headers):
            headers.append("Content-Type: text/plain")
        if not what.get("plain"):
            headers += ["KVS-Partition: 0", "KVS-Request-Id: r1"]
            if status < 400 and not any(h.startswith("ETag") for h in headers):
                headers.append('ETag: "1-5"')
        data = what.get("lean") or body.encode()
        head = [f"HTTP/1.1 {status} X", f"Content-Length: {len(data)}", *headers]
        return "\r\n".join([*head, "", ""]).encode() + data

    async def wait_for_newer_map(self, path: str) -> bool:
        wait = re.search(r"wait=(\d+)(ms|s)", path)
        seconds = int(wait[1]) / (1000 if wait[2] == "ms" else 1) if wait else 0
        if f"after={MAP_VERSION}&" not in path:
            await asyncio.sleep(seconds)
            return False
        self.fail()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self.failed_over.wait(), seconds)
        return self.failed_over.is_set()

    async def map_answer(self, name: str, path: str) -> Json:
        leader = self.leader
        is_gone = self.has_failed and name == leader
        if is_gone or name in self.situation.get("map_hangs", ""):
            return self.answers["silent"]
        if name not in self.situation.get("map_at", "abcdu"):
            return self.answers["ask_c"]
        if not self.has_map:
            return self.answers["no_leader"]
        if not leader:
            return self.answers["no_such_path"]
        if "?" in path and not await self.wait_for_newer_map(path):
            return {"status": 304}
        if self.failed_over.is_set():
            leader = "b"
        zones = self.situation.get("zones", {})
        is_far = bool(zones) and not self.situation.get("zones_are_near")
        servers = {
            name: {
                "id": name,
                "endpoints": [f"http://{HOST}:{port}"],
                "rack": zones.get(name, ""),
            }
            for name, port in self.advertised.items()
        }
        nodes = [name for name in servers if name != "c"]
        count = self.situation.get("partitions", 1)
        table = {
            "id": 1,
            "name": "t",
            "partitions": count,
            "ttl_ms": self.situation.get("table_ttl", 0),
            "hash": {"algorithm": "jump-xxh3-64", "version": 1, "seed": "5"},
        }
        if self.is_split:
            table |= {"roots": count, "partitions": 6 * count}
            table["hash"]["version"] = 2
            count *= 6
        if "when_full" in self.situation:
            table["when_full"] = self.situation["when_full"]
        partitions = [
            {"table": 1, "partition": i, "leader": leader[i % len(leader)]}
            for i in range(count)
        ]
        if self.failed_over.is_set() or self.situation.get("a_is_fenced"):
            servers["a"]["state"] = "fenced"
        return {
            "json": {
                "version": MAP_VERSION + self.failed_over.is_set(),
                "cluster_id": "c",
                "settings": {"far": is_far},
                "members": [servers["c"]],
                "nodes": [servers[name] for name in nodes],
                "tables": [table],
                "partitions": partitions,
            }
        }
