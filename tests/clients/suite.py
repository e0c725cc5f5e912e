#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Runs the tests of the clients: plays the servers of situations.toml, and has a client make the
calls.

    suite.py [--only WORDS] [--browser] [--live URL] ADAPTER [ARGUMENTS]

The adapter is a small program in the client's language: see README.md. With --live, it makes the
calls of live.toml on a real server."""

import argparse
import asyncio
import json
import pathlib
import random
import re
import sys
import time
import tomllib

TIMEOUT = 20000  # ms; for calls that should end earlier
# A loopback address of its own, because servers of other tests may still connect to ports on
# 127.0.0.1.
HOST = "127.{}.{}.{}".format(*random.choices(range(1, 255), k=3))
MAP_VERSION = 7
LARGE = "x" * (12 << 20)  # for "$large"; more than the system buffers


class Servers:
    """Two storage servers, a and b, and a metadata server, c. All of them return the map."""

    def __init__(self, situation, answers):
        self.situation, self.answers = situation, answers
        self.requests = []  # except those for the map
        self.listeners, self.writers, self.ports = {}, set(), {}

    async def start(self):
        for name in "abc":
            await self.listen(name)
        for name in self.situation.get("down", ""):
            self.listeners[name].close()
        if "up_after" in self.situation:
            asyncio.get_running_loop().call_later(
                self.situation["up_after"] / 1000,
                lambda: asyncio.ensure_future(self.rise()),
            )

    async def listen(self, name):
        async def serve(reader, writer):
            self.writers.add(writer)
            try:
                while await self.answer(name, reader, writer):
                    pass
            except (
                ConnectionError,
                asyncio.IncompleteReadError,
                asyncio.CancelledError,
            ):
                pass
            finally:
                self.writers.discard(writer)
                writer.close()

        server = await asyncio.start_server(serve, HOST, self.ports.get(name, 0))
        self.listeners[name] = server
        self.ports[name] = server.sockets[0].getsockname()[1]

    async def rise(self):
        for name in self.situation["down"]:
            await self.listen(name)

    def stop(self):
        for listener in self.listeners.values():
            listener.close()
        for writer in list(self.writers):
            writer.transport.abort()

    def url(self, name):
        return f"http://{HOST}:{self.ports[name]}"

    def fill(self, text):
        for name in "abc":
            text = text.replace(f"${name}", self.url(name))
        return text

    async def answer(self, name, reader, writer):
        """Responds to one request. Returns False if the connection must be closed."""
        head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
        first, *lines = head.strip().split("\r\n")
        headers = {k.lower(): v for k, v in (line.split(": ", 1) for line in lines)}
        path = first.split(" ")[1]
        if path.startswith("/v1/metadata"):
            return await self.give_map(name, path, writer)
        self.requests.append({"by": name, "line": first, "headers": headers})
        by = self.situation.get("serve_by", {}).get(name)
        turns = self.situation["serve"] if by is None else by
        turn = sum(r["by"] == name for r in self.requests) if by else len(self.requests)
        what = turns[min(turn, len(turns)) - 1]
        what = self.answers[what] if isinstance(what, str) else what
        if not what.get("deaf"):
            await reader.readexactly(int(headers.get("content-length", 0)))
        return await self.send(what, writer)

    async def send(self, what, writer):
        if what.get("die"):
            self.stop()
        if what.get("silent"):
            await asyncio.sleep(3600)
        if "raw" in what:
            writer.write(what["raw"].encode())
        elif what.get("endless"):
            writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            while True:
                writer.write(b"64\r\n" + b"x" * 100 + b"\r\n")
                await writer.drain()
        elif not what.get("close") and not what.get("die"):
            data = self.message(what)
            for i in range(len(data) if what.get("trickle") else 0):
                writer.write(data[i : i + 1])
                await asyncio.sleep(0)
            if not what.get("trickle"):
                writer.write(data[: len(data) // 2] if what.get("cut") else data)
        await writer.drain()
        return not (what.get("close") or what.get("cut"))

    def message(self, what):
        status, body = what.get("status", 200), what.get("body", "")
        headers = list(what.get("headers", []))
        if "problem" in what:
            headers.append("Content-Type: application/problem+json")
            problem = {"status": status, "detail": "as the suite says"} | what[
                "problem"
            ]
            body = self.fill(json.dumps(problem))
        if not any(h.startswith("Content-Type") for h in headers):
            headers.append("Content-Type: text/plain")
        if not what.get("plain"):
            headers += ["KVS-Partition: 0", "KVS-Request-Id: r1"]
            headers += ['ETag: "1-5"'] if status < 400 else []
        data = body.encode()
        head = [
            f"HTTP/1.1 {status} X",
            f"Content-Length: {len(data)}",
            *headers,
            "",
            "",
        ]
        return "\r\n".join(head).encode() + data

    async def give_map(self, name, path, writer):
        leader = self.situation.get("leader", "a")
        if name == self.situation.get("map_hangs"):
            await asyncio.sleep(3600)
        if name not in self.situation.get("map_at", "abc"):
            return await self.send(self.answers["ask_c"], writer)
        if not leader:
            return await self.send(self.answers["no_such_path"], writer)
        if "?" in path:  # there is never a newer map
            wait = re.search(r"wait=(\d+)(ms|s)", path)
            await asyncio.sleep(
                int(wait[1]) / (1000 if wait[2] == "ms" else 1) if wait else 0
            )
            return await self.send({"status": 304}, writer)
        node = [{"id": n, "endpoints": [self.url(n)]} for n in "abc"]
        return await self.send(
            {
                "body": json.dumps(
                    {
                        "version": MAP_VERSION,
                        "cluster_id": "c",
                        "members": node[2:],
                        "nodes": node[:2],
                        "tables": [
                            {
                                "id": 1,
                                "name": "t",
                                "partitions": 1,
                                "hash": {
                                    "algorithm": "jump-xxh3-64",
                                    "version": 1,
                                    "seed": "5",
                                },
                            }
                        ],
                        "partitions": [{"table": 1, "partition": 0, "leader": leader}],
                    }
                ),
                "headers": ["Content-Type: application/json"],
            },
            writer,
        )


def differences(want, got, where=""):
    """Yields where `got` differs from `want`. Members that are only in `got` do not count."""
    if isinstance(want, dict) and isinstance(got, dict):
        for name, value in want.items():
            yield from differences(value, got.get(name), f"{where}.{name}")
    elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        for i, (one, other) in enumerate(zip(want, got)):
            yield from differences(one, other, f"{where}[{i}]")
    elif want == "*" and isinstance(got, str):
        pass  # any version
    elif want != got and not (want is False and got is None):
        yield f"{where or 'the result'} is {json.dumps(got)}, not {json.dumps(want)}"


def differences_sent(want, requests):
    keys = {r["headers"].get("idempotency-key") for r in requests}
    seen = {
        "count": len(requests),
        "by": "".join(r["by"] for r in requests),
        "direct": "".join(
            r["by"] for r in requests if r["headers"].get("kvs-route") == "direct"
        ),
        "one_key": len(keys) == 1 and None not in keys,
        "token": requests[0]["headers"].get("authorization") if requests else None,
        "says": [
            text if text in r["line"] else r["line"]
            for text, r in zip(want.get("says", []), requests)
        ],
    }
    return differences(want, {name: seen[name] for name in want}, "sent")


async def play(situation, answers, ask):
    servers = Servers(situation, answers)
    await servers.start()
    options = {
        name: situation[name]
        for name in ("token", "try_timeout", "max_answer")
        if name in situation
    }
    urls = [servers.url(name) for name in situation.get("endpoints", "cab")]
    calls = json.loads(json.dumps(situation["calls"]).replace("$large", LARGE))
    got = await ask(
        {
            "endpoints": urls,
            "timeout": situation.get("timeout", TIMEOUT),
            **options,
            "calls": calls,
        }
    )
    servers.stop()
    wrong = list(differences(situation["gives"], got)) + list(
        differences_sent(situation.get("sent", {}), servers.requests)
    )
    return (
        wrong + [f"asked: {r['by']} {r['line']}" for r in servers.requests[:12]]
        if wrong
        else []
    )


async def play_live(situation, url, ask):
    got = await ask(
        {"endpoints": [url], "timeout": TIMEOUT, "calls": situation["calls"]}
    )
    return list(differences(situation["gives"], got))


async def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--only",
        default="",
        metavar="WORDS",
        help="run only situations whose description contains WORDS",
    )
    parser.add_argument(
        "--browser", action="store_true", help="skip what browsers cannot do"
    )
    parser.add_argument("--live", help="run live.toml on this server")
    parser.add_argument("adapter", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    here = pathlib.Path(__file__).parent
    file = here / ("live.toml" if options.live else "situations.toml")
    table = tomllib.loads(file.read_text())
    client = await asyncio.create_subprocess_exec(
        *options.adapter,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=1 << 24,
    )

    async def ask(question):
        client.stdin.write(json.dumps(question).encode() + b"\n")
        line = await client.stdout.readline()
        if not line:
            sys.exit(f"the adapter exited: {await client.wait()}")
        return json.loads(line)

    failed, count = 0, 0
    for situation in table["situation"]:
        if (
            options.only not in situation["is"]
            or options.browser
            and "needs" in situation
        ):
            continue
        began = time.monotonic()
        wrong = await (
            play_live(situation, options.live, ask)
            if options.live
            else play(situation, table["answers"], ask)
        )
        count, failed = count + 1, failed + bool(wrong)
        print(
            "not ok" if wrong else "ok",
            "-",
            situation["is"],
            f"({time.monotonic() - began:.1f} s)",
            flush=True,
        )
        for line in wrong:
            print("    ", line)
    client.stdin.close()
    await client.wait()
    print(f"{count - failed} of {count} situations passed")
    return failed > 0 or count == 0


sys.exit(asyncio.run(main()))
