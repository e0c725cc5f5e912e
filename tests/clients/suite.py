#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Runs the tests of the clients: plays the servers of situations.toml, and has a client
make the calls.

The adapter is a small program in the client's language: see README.md. With --live, it
makes the calls of live.toml on a real server."""

import argparse
import asyncio
import json
import os
import pathlib
import random
import re
import sys
import time
import tomllib
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from generated import lean, mixed, moments
from servers import Json, Request, Servers

TIMEOUT = 20000  # ms; for calls that should end earlier
STUCK = 120  # seconds until an adapter that does not answer is given up
LARGE = "x" * (12 << 20)  # for "$large"; more than the system buffers
SPARSE = "\\u0001" * (3 << 20)  # for "$sparse", in JSON; as text it fits into no batch
ODD = " +%&=?#/\\\"'.,;\t\n\x01\x7f\xe9\u0301\u2028\ufeff\ufffd\U0001f600"

Ask = Callable[[Json], Awaitable[Any]]


def differences(want: Any, got: Any, where: str = "") -> Iterator[str]:
    """Yields where `got` differs from `want`. Members that are only in `got` do not
    count."""
    if isinstance(want, dict) and isinstance(got, dict):
        for name, value in want.items():
            yield from differences(value, got.get(name), f"{where}.{name}")
    elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        for i, (one, other) in enumerate(zip(want, got)):
            yield from differences(one, other, f"{where}[{i}]")
    elif not matches(want, got):
        yield f"{where or 'the result'} is {json.dumps(got)}, not {json.dumps(want)}"


def matches(want: Any, got: Any) -> bool:
    if want == "*":
        return isinstance(got, (str, int, list)) and got is not False
    if isinstance(want, str) and want.startswith("~"):
        return isinstance(got, str) and want[1:] in got
    return want == got or (want is False and got is None)


def letters(values: list[Any]) -> str:
    """Names equal values by the same letter: "aab"."""
    distinct = list(dict.fromkeys(values))
    return "".join(chr(ord("a") + distinct.index(value)) for value in values)


def differences_sent(want: Json, requests: list[Request], first: int) -> Iterator[str]:
    """`first`: how many of the requests belong to `calls`, and not to `then`."""
    keys = [r.key for r in requests]
    writes = [(r.key, r.body) for r in requests]
    everything = "\n".join(r.text for r in requests)
    direct = [r for r in requests if r.headers.get("kvs-route") == "direct"]
    seen = {
        "count": len(requests),
        "by": "".join(r.by for r in requests),
        "ends_by": "".join(r.by for r in requests)[-len(want.get("ends_by", "")) :],
        "only_by": "".join(sorted({r.by for r in requests})),
        "direct": "".join(r.by for r in direct),
        "one_key": len(set(keys)) == 1 and None not in keys,
        "keys": letters([key for key in keys if key])[: len(want.get("keys", ""))],
        "connections": letters([r.connection for r in requests]),
        "repeats": set(writes[:first]) == set(writes[first:]),
        "token": requests[0].headers.get("authorization") if requests else None,
        "says": [
            text if text in r.line else r.line
            for text, r in zip(want.get("says", []), requests)
        ],
        "has": [text for text in want.get("has", []) if re.search(text, everything)],
        "lacks": [t for t in want.get("lacks", []) if not re.search(t, everything)],
    }
    return differences(want, {name: seen[name] for name in want}, "sent")


def with_text(calls: Any, name: str, text: str) -> Any:
    return json.loads(json.dumps(calls).replace(name, text))


async def play(situation: Json, answers: Json, ask: Ask) -> list[str]:
    servers = Servers(situation, answers)
    await servers.start()
    client = {
        name: situation[name]
        for name in ("token", "try_timeout", "max_answer")
        if name in situation
    }
    client["timeout"] = situation.get("timeout", TIMEOUT)
    client["endpoints"] = [servers.url(n) for n in situation.get("endpoints", "cab")]
    times = situation.get("times", 1)
    calls = with_text(situation["calls"] * times, "$large", LARGE)
    got = await ask(client | {"calls": calls})
    first = len(servers.requests)
    if "then" in situation:
        servers.has_map = not situation.get("map_lost")
        servers.is_split = situation.get("split_later", False)
        servers.leader = situation.get("leader_later", servers.leader)
        key = got[-1].get("key") if isinstance(got[-1], dict) else None
        calls = with_text(situation["then"], "$key", key or "")
        got += await ask(client | {"calls": calls})
    servers.stop()
    wrong = [
        *differences(situation["gives"] * times, got),
        *differences_sent(situation.get("sent", {}), servers.requests, first),
    ]
    asked = [f"asked: {r.by} {r.line} {r.body[:200]}" for r in servers.requests[:12]]
    return wrong and wrong + asked


async def play_live(situation: Json, client: Json, ask: Ask) -> list[str]:
    if "mix" in situation:
        await ask({"timeout": TIMEOUT, "calls": []} | client)
        return await mixed.compare(lambda some: ask({"calls": some}), *situation["mix"])
    calls = with_text(situation["calls"], "$sparse", SPARSE)
    calls = with_text(calls, '"$null"', "null")
    got = await ask({"timeout": TIMEOUT, "calls": calls} | client)
    return list(differences(situation["gives"], got))


def odd_texts(seed: int) -> Json:
    """Returns a situation that stores random text in every role, and selects by it."""
    chance = random.Random(seed)
    calls: list[Any] = []
    gives: list[Any] = []
    for number in range(12):
        text = "".join(chance.choices(ODD, k=6)) + f"~{number};"
        value = json.dumps({"customer": text}, ensure_ascii=chance.random() < 0.5)
        options = {"partition_key": text}
        for call, result in (
            (["put_json", text, value], "*"),
            (["query", "customer", {"eq": text}], [text]),
            (["list", text], [text]),
            (["delete", text], True),
            (["put", "odd", "v", options | {"indexes": {"tag": text}}], "*"),
            (["query", "tag", {"start": text, "end": text + "!"}], ["odd"]),
            (["list", "odd", options | {"exact": True}], ["odd"]),
            (["delete", "odd", options], True),
        ):
            calls.append(call)
            gives.append(result)
    return {
        "is": f"odd text is found again, seed {seed}",
        "calls": calls,
        "gives": gives,
    }


def parse_arguments() -> argparse.Namespace:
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
        "--without",
        action="append",
        default=[],
        metavar="WHAT",
        help="skip situations that need this",
    )
    parser.add_argument(
        "--long", action="store_true", help="run the situations that take seconds"
    )
    parser.add_argument("--live", metavar="URL", help="run live.toml on this server")
    parser.add_argument(
        "--client",
        type=json.loads,
        default={},
        metavar="JSON",
        help="with --live: options of the client, such as token and ca_file",
    )
    parser.add_argument("adapter", nargs=argparse.REMAINDER)
    return parser.parse_args()


async def main() -> bool:
    options = parse_arguments()
    name = "live.toml" if options.live else "situations.toml"
    table = tomllib.loads((pathlib.Path(__file__).parent / name).read_text("utf-8"))
    seed = int(os.environ.get("KVS_SEED", 1))
    if not options.live:
        table["situation"] += [*lean.situations(seed), *moments.situations()]
    else:
        mix = seed, "null" not in options.without
        table["situation"] += [
            odd_texts(seed),
            {"is": f"calls end beside others as alone, seed {seed}", "mix": mix},
        ]
    situations = [
        situation
        for situation in table["situation"]
        if options.only in situation["is"]
        and situation.get("needs") not in options.without
        and situation.get("long", False) == options.long
    ]
    client = await asyncio.create_subprocess_exec(
        *options.adapter,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=1 << 24,
    )

    async def ask(question: Json) -> Any:
        client.stdin.write(json.dumps(question).encode() + b"\n")
        try:
            line = await asyncio.wait_for(client.stdout.readline(), STUCK)
        except TimeoutError:
            client.kill()
            sys.exit(f"the calls do not end: {str(question['calls'])[:200]}")
        if not line:
            sys.exit(f"the adapter exited: {await client.wait()}")
        return json.loads(line)

    failed = 0
    for situation in situations:
        began = time.monotonic()
        if options.live:
            settings = {"endpoints": [options.live]} | options.client
            wrong = await play_live(situation, settings, ask)
        else:
            wrong = await play(situation, table["answers"], ask)
        failed += bool(wrong)
        verdict = "not ok" if wrong else "ok"
        seconds = time.monotonic() - began
        print(f"{verdict} - {situation['is']} ({seconds:.1f} s)", flush=True)
        for line in wrong:
            print("    ", line)
    client.stdin.close()
    status = await client.wait()
    print(f"{len(situations) - failed} of {len(situations)} situations passed")
    return failed > 0 or not situations or status != 0


sys.exit(asyncio.run(main()))
