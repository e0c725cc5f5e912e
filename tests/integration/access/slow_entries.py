# SPDX-License-Identifier: MIT
"""SLOWLOG names the keys of a team to no other team, just as MONITOR does not.

    slow_entries.py SOURCE_DIR BUILD_DIR"""
import signal
import time

from world import TOKENS, pair, same, tls, with_tokens, word
from harness import shortly
from wire import expect

CHANNEL = "__keyspace@2__:secret"
COMMANDS = [["PUBLISH", CHANNEL, "set"], ["PUBSUB", "NUMSUB", CHANNEL], ["SUBSCRIBE", CHANNEL]]


def team(name: str, tables: str) -> str:
    token: str = expect(leader.http("POST", "/v1/tokens", {"name": name, "role": "writer", "tables": tables}, TOKENS["admin"]), 201).json()["token"]
    shortly("the token is valid", lambda: other.http("GET", "/v1/whoami", token=token).status == 200)
    return token


def seen_by(token: str) -> list[str]:
    return sorted({entry[3][0].decode() for entry in other.redis(token)("SLOWLOG", "GET", -1) if b"secret" in b" ".join(entry[3])})


leader, other = pair(*tls(), *with_tokens())
red, blue = team("red", "redis-2,redis-channels"), team("blue", "redis-0,redis-channels")
client = other.redis(red)
shortly("the channels serve", lambda: word(client, "PUBLISH", "news", 1) == "ok")
for words in COMMANDS:
    leader.signal(signal.SIGSTOP)
    time.sleep(0.05)  # until its threads have taken the signal
    client.send(*words)
    time.sleep(0.2)  # slow is more than 10 ms
    leader.signal(signal.SIGCONT)
    client.read()
same(seen_by(TOKENS["admin"]), [words[0] for words in COMMANDS], "the slow commands that an administrator sees")
same(seen_by(blue), [], "the slow commands with a key of database 2 that a token without it sees")
other.stop()
leader.stop()
print("slow_entries: as expected")
