# SPDX-License-Identifier: MIT
"""The replies to the commands of Redis in replies.json, in both versions of the protocol."""
import json
import os
from typing import Any

from released import LISTEN, PATIENT, Client, Server, cases

UNORDERED = {"SMEMBERS", "SUNION", "SINTER", "SDIFF", "KEYS"}


def play(client: Client, commands: list[list[Any]]) -> dict[str, str]:
    found = {}
    for number, words in enumerate(commands):
        reply = client(*words)
        if words[0] in UNORDERED and isinstance(reply, list):
            reply = reply[:1] + sorted(reply[1:])
        found[f"{number} {words[0]}"] = json.dumps(reply)
    return found


def observe(source: str, build: str, folder: str) -> dict[str, Any] | None:
    if not os.path.exists(build + "/lib/kvs/plugins/transport-resp.so"):
        return None
    replies: dict[str, Any] = {}
    with Server(source, build, "standalone", folder + "/replies", LISTEN, PATIENT,
                "plugins.persistence.wal.sync=os") as server:
        for protocol in (2, 3):
            for family, commands in cases("replies").items():
                client = Client(server)
                client("HELLO", protocol)
                client("FLUSHALL")
                replies[f"{family}, RESP{protocol}"] = play(client, commands)
    return replies
