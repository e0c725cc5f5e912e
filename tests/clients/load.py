#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Makes calls with a client until SIGTERM. No call may fail, and no write may get
lost or count twice.

    load.py ENDPOINTS NAME ADAPTER [ARGUMENTS]

Prints the number of successful rounds. After a failed round it says what is wrong and
exits with 1."""

import json
import signal
import subprocess
import sys

CALLS = 20  # of each kind per round
TIMEOUT = 60000  # ms; leaders change in the meantime


def main():
    endpoints, name, *adapter = sys.argv[1:]
    stopped = []
    signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
    client = subprocess.Popen(
        adapter, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    question = {"endpoints": endpoints.split(","), "timeout": TIMEOUT}
    rounds = 0
    while not stopped:
        calls, want = [], []
        for i in range(CALLS):
            key, value = f"{name}{i}", str(rounds)
            calls += [["add", name], ["put", key, value], ["get", key]]
            want += [rounds * CALLS + i + 1, "*", value]
        watched = f"{name}/watched"
        calls += [
            ["watch", 1, {"prefix": watched, "do": [["put", watched, value]]}],
            ["lock", f"{name}/lock", {"do": [["get", watched]]}],
        ]
        want += [[f"put {watched}"], [value]]
        pair = [f"{name}/first", f"{name}/second"]
        calls += [
            ["transaction", ["get", pair[0]], *(["add", key, 1] for key in pair)],
            ["read", *(["get", key] for key in pair)],
        ]
        want += [{"runs": 1, "got": [{"json": str(rounds)} if rounds else False]}]
        want += [[{"json": str(rounds + 1)}] * 2]
        print(json.dumps(question | {"calls": calls}), file=client.stdin, flush=True)
        question = {}  # keep using the same client
        got = json.loads(client.stdout.readline().replace("[null]", "[false]"))
        for call, one, other in zip(calls, want, got):
            if one != other and not (one == "*" and isinstance(other, str)):
                sys.exit(f"{name}: round {rounds}: {call} gives {other}, not {one}")
        rounds += 1
        print(rounds, flush=True)
    client.stdin.close()
    sys.exit(client.wait())


main()
