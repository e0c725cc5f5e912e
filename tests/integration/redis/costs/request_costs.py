#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A request costs what its job needs. Requests of HTTP and of the Redis protocol run again with 100 times the items, the idle
clients, the waiting clients and the tables. Neither the journal bytes nor the instructions of the event loop may follow.

    request_costs.py SOURCE_DIR BUILD_DIR"""
import json
import os
import re
import resource
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from counting import SLOW, instructions, journal_bytes, restart_counted
from world import PATIENT, Error, Server, check, shortly, wire

ITEMS, CLIENTS, TABLES = (300, 30000), (3, 300), (4, 400)
TIMES, ATTEMPTS, FACTOR = 10, 40, 1.3
SLACK = {"journal bytes": 512, "instructions": 3000}  # the journal is written in blocks
# Paths follow that of the table. $u is new each time, $n is the number of an item in the middle, and $c is a cursor of the changes.
# `exact` only filters, so its cost follows the keys in its range; its case has a prefix.
HTTP = """
PUT /items/new$u {"rank": 5}
PUT /items/k$n {"rank": $n}
PUT /items/new$u?ttl=1h {"rank": 5}
PUT /items/new$u {"rank": 5} If-None-Match:*
PUT /items/new$u {"rank": 5} Idempotency-Key:$u
GET /items/k$n
GET /items/k$n?format=envelope&read=any
GET /items/missing
HEAD /items/k$n
PATCH /items/k$n {"note": "$u"} Content-Type:application/merge-patch+json
POST /batch/read [{"op": "get", "key": "k$n"}]
DELETE /items/doomed$i
POST /batch [{"op": "put", "key": "new$u", "value": "v"}, {"op": "get", "key": "k$n"}, {"op": "touch", "key": "k$n", "ttl": "1h"}]
POST /batch?atomic=true [{"op": "add", "key": "n", "by": 1, "partition_key": "p"}, {"op": "get", "key": "own1", "partition_key": "p"}]
GET /items?limit=10
GET /items?limit=10&start=k$n&values=false
GET /items?prefix=k$n
GET /items?limit=10&start=k&partition_key=p
GET /items?limit=3&prefix=own&partition_key=p&exact=true
GET /indexes/rank/items?eq=$n
GET /indexes/rank/items?from=$n&limit=10
GET /indexes/rank/items?to=$n&limit=10&order=desc
GET /indexes/rank/items?from=$n&limit=10&partition_key=p
GET /changes
GET /changes?after=$c
GET /changes?after=start&max_bytes=2000
GET /changes?after=start&prefix=k$n
POST /procedures/redis/run?partition_key=p ["SET", "own0", "v"]
POST /procedures/redis/read?partition_key=p ["GET", "own0"]
"""
# Those in one line are a pipeline. costs.py has all commands, with larger data.
REDIS = """
GET k
SET k v
SET new$u v EX 900
HSET hash f $i
LPUSH list v; RPOP list
ZADD zset $i m
XADD stream * f v
WATCH k; MULTI; INCR n; EXEC
EVAL return(redis.call('get',KEYS[1])) 1 k
PUBLISH channel v
SELECT 0; PING; DBSIZE
"""
CONNECTING = {"a new connection for HTTP": lambda: server.send("GET", "/healthz"),
              "a new connection for Redis": lambda: tell(server.client(), "GET k")}
METHODS = r"/v1/tables/\{table\}(/items|/indexes|/batch|/changes|/procedures/.*/)"


def lines(text):
    return text.strip().split("\n")


def put_all(table, operations):
    for first in range(0, len(operations), 500):
        server.send("POST", f"/v1/tables/{table}/batch", [{"op": "put", **o} for o in operations[first:first + 500]])


def fill(size):
    server.create(f"t{size}", partitions=4, indexes=[{"name": "rank", "path": "/rank", "type": "number"}])
    put_all(f"t{size}", [{"key": f"k{n}", "value": json.dumps({"rank": n}), "content_type": "application/json"}
                         for n in range(10**6, 10**6 + size)])
    put_all(f"t{size}", [{"key": f"own{n}", "partition_key": "p", "value": "v"} for n in range(5)])


def check_all_methods_have_cases():
    for path, methods in server.send("GET", "/openapi.json")["paths"].items():
        pattern = re.sub(r"\{\w+\}", "[^/ ]+", path.removeprefix("/v1/tables/{table}"))
        for verb in methods if re.match(METHODS, path) else ():
            check(re.search(f"^{verb.upper()} {pattern}([? ]|$)", HTTP, re.M), f"{verb} {path} has no case")


def ask(connection, table, case):
    verb, path, body, header = re.fullmatch(r"(\w+) (\S+)(?: ([{\[].*[}\]]))?(?: (\S+))?", case).groups()
    if "/procedures/" in path:
        body = " ".join(json.loads(body))
    is_plain_json = body and "Content-Type" not in case
    headers = [*(wire.JSON if is_plain_json else ()), *([header.split(":")] if header else ())]
    answer = connection.ask(verb, f"/v1/tables/{table}{path}", body, headers)
    check(answer.status < 300 or "missing" in path, "a case has failed", answer)


def tell(client, case):
    replies = client.pipeline([command.split() for command in case.split(";")])
    check(not any(isinstance(reply, Error) for reply in replies), f"{case}: {replies}")


def sender(case, size, client, connection):
    """Prepares the requests of a case, and returns a function that sends the i-th."""
    def text(i):
        return case.replace("$i", str(i)).replace("$u", os.urandom(4).hex()).replace("$n", str(10**6 + size // 2))

    table = f"t{size}"
    if case in CONNECTING:
        return lambda i: CONNECTING[case]()
    if case in lines(REDIS):
        return lambda i: tell(client, text(i))
    cursor = server.send("GET", f"/v1/tables/{table}/changes")["next"] if "$c" in case else ""
    if "$c" in case or "doomed" in case:
        put_all(table, [{"key": f"doomed{i}", "value": "v"} for i in range(TIMES)])
    return lambda i: ask(connection, table, text(i).replace("$c", cursor))


def cost(client, send):
    if unit == "instructions":
        client("LASTSAVE")  # callgrind starts at 0
    before = journal_bytes(server) if unit == "journal bytes" else 0
    for i in range(TIMES):
        send(i)
    return (journal_bytes(server) - before if unit == "journal bytes" else instructions(server, client)) // TIMES


def costs(size, limits=None):
    """Periodic work falls into some attempts, and into most on a busy machine.
    So each case has two, or as many as it needs to stay within its limit."""
    client, connection, found = server.client(), server.connect(), {}
    for case in [*lines(HTTP), *lines(REDIS), *CONNECTING]:
        counts = []
        while len(counts) < (ATTEMPTS if limits else 2) and not (limits and counts and min(counts) <= limits[case]):
            counts.append(cost(client, sender(case, size, client, connection)))
        found[case] = min(counts)
    return found


def idle_clients(count):
    clients = [(server.connect(), server.client()) for _ in range(count)]
    for connection, client in clients:
        wire.expect(connection.ask("GET", "/healthz"), 200)
        client("GET", "k")
    return [end for pair in clients for end in pair]


def waiting_clients(count):
    """They wait for keys, channels and a table that no case uses."""
    clients, observer = [], server.client()
    for n in range(count):
        clients += [server.connect(), server.connect(), server.client(), server.client()]
        clients[-4].send(wire.request("GET", "/v1/tables/quiet/changes?wait=5m"))
        clients[-3].send(wire.request("GET", f"/v1/tables/t{ITEMS[0]}/items/awaited{n}?wait=5m"))
        clients[-2].send("BLPOP", f"awaited{n}", 0)
        clients[-1]("SUBSCRIBE", f"awaited{n}")
    shortly("all clients wait", lambda: int(observer.info("blocked_clients")) == count)
    return clients


def excesses(what, usual, size=ITEMS[0], clients=()):
    limits = {case: FACTOR * count + SLACK[unit] for case, count in usual.items()}
    found = costs(size, limits)
    for client in clients:
        client.close()
    return [f"{case}: {usual[case]} {unit}, and {found[case]} with 100 times the {what}" for case in usual if found[case] > limits[case]]


def restart():
    if unit == "instructions":  # of sockets and tasks; timers have the periodic work
        restart_counted(server, "--zero-before=cmd_lastsave", "--collect-atstart=no", "--toggle-collect=on_watch",
                        "--toggle-collect=kvs__round_finish")


most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 4096), most))
wrong = []
for unit in SLACK:
    server = Server(PATIENT, *SLOW, "node.threads=1", "plugins.transport.rest.idle_timeout=1h")
    check_all_methods_have_cases()
    for size in ITEMS:
        fill(size)
    server.create("quiet")
    restart()
    few = idle_clients(CLIENTS[0]) + waiting_clients(CLIENTS[0])
    usual = costs(ITEMS[0])
    check(usual["SET k v"] > 0, f"no {unit} were counted")
    wrong += excesses("items", usual, ITEMS[1], few)
    wrong += excesses("idle clients", usual, clients=idle_clients(CLIENTS[1]))
    wrong += excesses("waiting clients", usual, clients=waiting_clients(CLIENTS[1]))
    server.stop()
    server.start()  # without callgrind, which would take too long
    for n in range(*TABLES):
        server.create(f"other{n}")
    restart()
    wrong += excesses("tables", usual)
    server.kill()
check(not wrong, "\n".join(["", *wrong]))
print(f"request_costs: {len(usual)} cases do not follow the items, the clients or the tables")
