# SPDX-License-Identifier: MIT
"""The trail calls a Redis command refused if, and only if, a check of rights has given its client NOPERM: each command, alone and in a transaction.

    verdicts.py SOURCE_DIR BUILD_DIR"""
import json
import os

from world import TOKENS, Server, path, same, tls, with_tokens
import resp
from harness import shortly

LEFT_OUT = ("auth", "discard", "exec", "hello", "monitor", "multi", "quit", "reset")  # they change the connection, as subscriptions do
MORE = [["config", "resetstat"], ["function", "flush"], ["script", "flush"], ["slowlog", "reset"]]


def lines() -> list[dict[str, str]]:
    with open(path("trail"), encoding="utf-8") as f:
        return [json.loads(line) for line in f if line.endswith("\n")]


def recorded() -> list[dict[str, str]]:
    """The lines since the last call. A request over HTTP marks their end."""
    mark = server.http("GET", "/v1/whoami", token=TOKENS["admin"]).header("KVS-Request-Id")
    shortly("the trail has the mark", lambda: any(line.get("request") == mark for line in lines()))
    found = lines()
    os.truncate(path("trail"), 0)
    return found


def is_refusal(reply: object) -> bool:
    return any(map(is_refusal, reply)) if isinstance(reply, list) else isinstance(reply, resp.Error) and reply.startswith("NOPERM")


server = Server(*tls(), *with_tokens(), f"plugins.access.audit={{file: {path('trail')}, record: reads}}")
server.create("redis-0", "redis-channels")
admin = server.redis(TOKENS["admin"])
admin("SET", "kept", 1)  # or a flush would have nothing to write
names = [name.decode() for name in admin("COMMAND", "LIST") if name.decode() not in LEFT_OUT and b"subscribe" not in name]
commands = [[name, *["k"] * (abs(admin("COMMAND", "INFO", name)[0][1]) - 1)] for name in names]
wrong = []
for role in ("viewer", "writer"):
    client = server.redis(TOKENS[role])
    for some, before, after in ((commands, [], []), (MORE, [], []), (MORE, [["multi"]], [["exec"]])):
        recorded()
        refused = {words[0].upper() for words in some if is_refusal(client.pipeline([*before, words, *after]))}
        told = {line["action"].split()[0] for line in recorded() if line["result"] == "refused"} - {"MULTI", "EXEC"}
        wrong += [f"{name} of a {role}{' in a transaction' if before else ''}" for name in sorted(refused ^ told)]
same(wrong, [], "commands whose line contradicts their reply")

# The first command of each has taken effect. Neither its neighbour nor its own reply makes it a refused one.
WRITE, DENY = "redis.call('set', 'kept', 2) ", "return redis.error_reply('NOPERM made up')"
for some in ([["multi"], ["config", "set", "notify-keyspace-events", "Kg"], ["config", "resetstat"], ["exec"]], [["eval", WRITE, 0], ["eval", DENY, 0]], [["eval", WRITE + DENY, 0]]):
    recorded()
    client.pipeline(some)
    wrong += [some] if next(line for line in recorded() if line["action"].startswith(("EVAL", "CONFIG")))["result"] == "refused" else []
same(wrong, [], "changes that the trail calls refused")

# Of commands with the same name, only the one that lacks the right is refused.
viewer, READ = server.redis(TOKENS["viewer"]), ["eval", "return 1", 0]
for caller, some, results in ((viewer, [READ, ["eval", WRITE, 0], READ], ["allowed", "refused", "allowed"]),
                              (viewer, [READ, ["multi"], READ, ["eval", WRITE, 0], ["exec"]], ["allowed", "allowed", "refused"]),
                              (client, [["multi"], ["config", "get", "save"], ["config", "resetstat"], ["exec"]], ["allowed", "refused"])):
    recorded()
    caller.pipeline(some)
    same([line["result"] for line in recorded() if line["action"].startswith(("EVAL", "CONFIG"))], results, f"the results of {some}")

# A token without redis-channels may not publish, wherever the command stands in its pipeline.
token = server.http("POST", "/v1/tokens", {"name": "team", "role": "writer", "tables": "redis-0"}, TOKENS["admin"]).json()["token"]
shortly("the token is valid", lambda: server.http("GET", "/v1/whoami", token=token).status == 200)
team = server.redis(token)
for before, after in (([], []), ([], [["set", "k", 1]]), ([["multi"]], [["exec"]]), ([["set", "k", 1]], []), ([["get", "k"]], [["get", "k"]])):
    for name in "publish", "spublish":
        recorded()
        same(is_refusal(team.pipeline([*before, [name, "news", 1], *after])), True, f"whether {name} is refused")
        results = [line["result"] for line in recorded() if line["action"] == name.upper()]
        wrong += [] if results == ["refused"] else [f"{name} after {before}: {results}"]
same(wrong, [], "refused messages that the trail does not call so")
server.stop()
print("verdicts: as expected")
