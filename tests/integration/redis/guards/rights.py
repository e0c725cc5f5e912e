# SPDX-License-Identifier: MIT
"""Each command of Redis, with each role, on its own database and a foreign one, in each way to send it; see README.md."""
import base64
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

from examples import PATIENT, ROWS, SIZE_OF, Client, Data, Row, Server, check, check_complete, encode

ROLES = ["anyone", "viewer", "writer", "operator", "admin"]
FOREIGN, OWN = 0, 1  # a connection is in database 0 without asking
SECRET = "hidden"  # is in all that the foreign database has
DATA = Data(count=4, size=12, times=2)
WAYS = ["RESP2", "RESP3", "transaction", "script", "script that reads", "HTTP", "HTTP that reads"]
REFUSALS = ["NOPERM ", "NOAUTH ", '"status":401', '"status":403', "Write commands are not allowed"]
NOT_THIS_WAY = ["not allowed from script", "not allowed inside a transaction", "needs a connection of the Redis protocol"]
# These succeed without the right, and neither show nor change anything foreign. Programs of 0.3.0 send the first two.
HARMLESS = {"FUNCTION LIST WITHCODE": "[]", "FUNCTION FLUSH": "OK", "CONFIG RESETSTAT": str(b"+OK\r\n")}


class Caller(NamedTuple):
    role: str
    token: str
    database: int

    def may(self, row: Row, way: str) -> bool:
        role = min(ROLES.index(self.role), ROLES.index("viewer" if way.endswith("reads") else "admin"))
        needs = max(ROLES.index(row.role), ROLES.index("writer" if way == "HTTP" else "anyone"))
        return role >= needs and row.kind != "server" and (row.kind == "connection" or self.database == OWN)


class World:
    def __init__(self, folder: str) -> None:
        def token(role: str, tables: str) -> str:
            return subprocess.run([sys.argv[2] + "/bin/kvsd", "token", "new", "--role", role, "--tables", tables, "--file", folder + "/tokens"],
                                  check=True, capture_output=True, text=True).stdout.strip()

        self.root = token("admin", "*")
        self.callers = [Caller("anyone", "", FOREIGN)] + [Caller(role, token(role, tables), database) for role in ROLES[1:]
                                                         for database, tables in ((OWN, "redis-1,redis-channels"), (FOREIGN, "redis-1"))]
        self.partial = Caller("admin", token("admin", "redis-0,redis-1"), OWN)
        self.server = Server(PATIENT, f"node.access.tokens_file={folder}/tokens", "plugins.persistence.wal.sync=os")
        self.http = self.server.connect()
        self.stranger = self.login(Caller("admin", self.root, FOREIGN))
        for key in SIZE_OF:
            Data(count=4, size=12, times=2, mark=SECRET).fill(self.stranger, key)
        self.stranger.pipeline([["SET", SECRET, 1], ["CLIENT", "SETNAME", SECRET], ["SCRIPT", "LOAD", f"return '{SECRET}'"],
                                ["FUNCTION", "LOAD", f"#!lua name=shop\nredis.register_function('reader', function() return '{SECRET}' end)"]])
        self.login(Caller("admin", self.root, OWN)).pipeline([["SET", "mark", 1], ["PUBLISH", "news", 1]])  # creates their tables
        self.owner = self.login(next(c for c in self.callers if c.role == "writer"))
        DATA.fixed["STRANGER"] = self.stranger("CLIENT", "ID")

    def login(self, caller: Caller, way: str = "") -> Client:
        r: Client = self.server.client()
        if caller.token:
            r("HELLO", 3 if way == "RESP3" else 2, "AUTH", "default", caller.token)
        if caller.database == OWN:
            r.gives("OK", "SELECT", OWN)
        return r

    def refill(self) -> None:
        self.owner.pipeline([["FLUSHDB"], ["CONFIG", "SET", "notify-keyspace-events", ""]])
        DATA.prepare(self.owner)
        for key in SIZE_OF:
            DATA.fill(self.owner, key)

    def items(self, database: int) -> list[object]:
        """Keys, scripts, functions and settings with their versions; not the members, which are deleted in the background."""
        page = self.http.ask("GET", f"/v1/tables/redis-{database}/items?limit=1000", None, [("Authorization", "Bearer " + self.root)]).json()
        return [item for item in page["items"] if base64.b64decode(item.get("key_base64", ""))[:2] not in (b"\xffm", b"\xffc")]

    def send(self, r: Client, caller: Caller, way: str, words: list[object]) -> object:
        if way.startswith("HTTP"):
            return self.server.ask("POST", f"/v1/tables/redis-{caller.database}/procedures/redis/{'run' if way == 'HTTP' else 'read'}",
                                   encode(words), [("Authorization", "Bearer " + caller.token)] if caller.token else []).body
        if way.startswith("script"):
            return r("EVAL" if way == "script" else "EVAL_RO", "return redis.call(unpack(ARGV))", 0, *words)
        return r.pipeline([["MULTI"], words, ["EXEC"]]) if way == "transaction" else r(*words)

    def faults(self, caller: Caller, way: str) -> Iterator[str]:
        shared = self.login(caller, way)
        DATA.fixed["TOKEN"] = caller.token or self.callers[1].token
        for row in ROWS:
            has_state = row.kind in ("connection", "channels") or row.words[0] == "WATCH"
            if row.kind == "connection" and not way.startswith("RESP"):
                continue
            r = self.login(caller, way) if has_state else shared
            reply = str(self.send(r, caller, way, DATA.command(row)))
            is_refused = any(text in reply for text in REFUSALS)
            is_exempt = HARMLESS.get(str(row)) == reply or any(text in reply for text in NOT_THIS_WAY)
            if SECRET in reply or (is_refused == caller.may(row, way) and not is_exempt):
                yield f"{row}: {reply[:100]}"
            if has_state:
                r.close()
        shared.close()


def main(world: World) -> None:
    check_complete(world.stranger)
    wrong = []
    for caller in world.callers:
        for way in WAYS:
            world.refill()
            untouched = [FOREIGN, OWN] if caller.role in ROLES[:2] or way.endswith("reads") else [FOREIGN]
            before = list(map(world.items, untouched))
            faults = list(world.faults(caller, way))
            faults += [] if list(map(world.items, untouched)) == before else ["a database has changed"]
            wrong += [f"{caller.role} in database {caller.database}, {way}: {fault}" for fault in faults]
    for row in (row for row in ROWS if row.kind == "server"):  # it must not begin with the databases that it may use
        before = list(map(world.items, [FOREIGN, OWN]))
        world.login(world.partial).refuses("NOPERM", *DATA.command(row))
        wrong += [] if list(map(world.items, [FOREIGN, OWN])) == before else [f"{row} was refused, but has changed something"]
    world.stranger.gives(SECRET.encode(), "CLIENT", "GETNAME")
    check(not wrong, "\n".join(wrong))
    world.server.stop()


with tempfile.TemporaryDirectory() as work:
    main(World(work))
