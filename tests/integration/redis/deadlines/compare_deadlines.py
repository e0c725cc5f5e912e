# SPDX-License-Identifier: MIT
"""Sends the same random commands for hashes with deadlines to kvs and to Valkey 9, while the database is split again and again.

    compare_deadlines.py SOURCE_DIR BUILD_DIR [FIRST_SEED [SEEDS]]

Each round gives some fields a few milliseconds, and lets those pass. kvs gets the next commands at once, while it still stores the fields.
Valkey counts expired fields until it has reclaimed them, so it gets the commands after that.
Valkey is installed from conda-forge, unless KVS_VALKEY names its program."""
import os
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
import compare
from world import PATIENT, Client, Server, check, reference, shortly, tags
from harness import installed

ROUNDS, COMMANDS_PER_ROUND = 20, 200
SHORT_MS = 3
# The words are those of compare.py. `some` and `settings` are FIELDS, a number, and so many fields, or fields and values.
SHORT = "HPEXPIRE key short some; HPEXPIRE key short some; HSETEX key PX short settings; HGETEX key PX short some"
COMMANDS = """
    HEXPIREAT key far|far|far|1 [NX|XX|GT|LT] some; HPEXPIREAT key farms|farms|5 [XX] [GT|LT] some; HEXPIRE|HPEXPIRE key 0|-1|x [NX|XX|GT|LT] some
    HEXPIRETIME|HPEXPIRETIME key some; HPEXPIRETIME key some; HTTL|HPTTL key some; HPERSIST key some; HGETEX key [PERSIST] some
    HGETEX key EXAT far|far|1 some; HGETEX key PXAT farms some; HSETEX key [FNX|FXX] [KEEPTTL] settings; HSETEX key [NX|XX] [FNX|FXX] EXAT far|far|1 settings
    HSETEX key PXAT farms settings; HSET key (member value)+; HSET key (member number)+; HSETNX key member value; HDEL key (member)+; HGETDEL key some
    HGET|HEXISTS|HSTRLEN key member; HMGET key (member)+; HLEN key; HLEN key; HGETALL|HKEYS|HVALS key; HINCRBY key member number; HINCRBYFLOAT key member finite
    HSCAN key 0 COUNT 100000; HRANDFIELD key 100000; SORT_RO list BY NOSORT GET through"""
ANY = """EXISTS|TYPE|DEL|PERSIST|EXPIRETIME|GET key; EXISTS key; RENAME|RENAMENX key key; COPY key key [REPLACE]; EXPIREAT key far; SET key value NX; KEYS *; DBSIZE
    SORT_RO key BY NOSORT; HEXPIRE key far FIELDS 2|0|x member"""


class Generator(compare.Generator):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        r, self.tag = self.random, tags(16)[seed % 16]
        self.keys = [self.tag + name for name in (b"1", b"1", b"2", b"3", b"4")]
        self.arguments |= {"key": lambda: r.choice(self.keys), "short": lambda: r.randint(1, SHORT_MS), "farms": lambda: compare.FAR * 1000 + r.randrange(2000),
                           "some": lambda: self.fields("member"), "settings": lambda: self.fields("member", "value"),
                           "list": lambda: self.tag + b"list", "through": lambda: self.tag + b"*->m%d" % r.randrange(8)}

    def fields(self, *names: str) -> list:
        count = self.random.randint(1, self.random.choice((2, self.repeats, 4 * self.repeats)))
        return ["FIELDS", count, *(self.arguments[name]() for _ in range(count) for name in names)]

    def draw(self, templates: str) -> list:
        template = self.random.choice(compare.parts(templates))
        for bracket in ("[", "]", "(", ")+"):
            template = template.replace(bracket, f" {bracket} ")
        return self.expand(template.split())


def comparable(command: list, reply: object) -> object:
    if command[0] in ("HTTL", "HPTTL") and isinstance(reply, list):
        return [min(left, 0) for left in reply]
    if command[0] == "HSCAN" and isinstance(reply, list):
        return compare.comparable(["HGETALL"], reply[1])
    return compare.comparable(command, reply)


def reclaim(valkey: Client, key: bytes) -> None:
    """In a large hash Valkey may take several seconds, so a hash in which it still counts expired fields is made again from the others."""
    count, fields, deadline = valkey.pipeline([[name, key] for name in ("HLEN", "HKEYS", "PEXPIRETIME")])
    if isinstance(count, int) and count != len(fields):
        values, times = (valkey("HMGET", key, *fields), valkey("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)) if fields else ([], [])
        valkey.pipeline([["DEL", key], *(["HSETEX", key, *(["PXAT", at] if at > 0 else []), "FIELDS", 1, field, value] for field, value, at in zip(fields, values, times)),
                         ["PEXPIREAT", key, deadline] if deadline > 0 else ["PING"]])


def compare_seed(seed: int, ours: Client, theirs: Client) -> None:
    generator = Generator(seed)
    r, keys = generator.random, generator.keys
    for client in (ours, theirs):
        client.pipeline([["HELLO", 2 + seed % 2], ["FLUSHDB"], ["RPUSH", generator.tag + b"list", 1, 2, 3, 4]])
    for number in range(ROUNDS):
        short = [generator.draw(SHORT) for _ in range(r.choice((1, 5, 30)))]
        if r.random() < 0.3 and isinstance(fields := theirs("HKEYS", key := r.choice(keys)), list) and fields:
            short.append(["HPEXPIRE", key, 1, "FIELDS", len(fields), *fields])
        commands = [generator.draw(ANY if r.random() < 0.1 else COMMANDS) for _ in range(COMMANDS_PER_ROUND)]
        for client in (theirs, ours):
            client.pipeline(short)  # their replies depend on the time
        time.sleep((SHORT_MS + 2) / 1000)
        commands = [command for command in commands if command[0] != "DBSIZE" or number % 5 == 0]
        if number % 5 == 0:  # DBSIZE counts a key until it is reclaimed
            shortly("kvs has reclaimed its keys", lambda: ours("DBSIZE") == len(ours("KEYS", "*")))
        replies = ours.pipeline(commands)
        for key in keys:
            reclaim(theirs, key)
        for i, (command, got, expected) in enumerate(zip(commands, replies, theirs.pipeline(commands))):
            check(comparable(command, got) == comparable(command, expected),
                  f"seed {seed}, round {number}, command {i}: {str(command)[:500]}\n  kvs:    {str(got)[:500]}\n  Valkey: {str(expected)[:500]}")
        if number % 7 == 6:
            compare.exchange_dumps(ours, theirs)


def main() -> None:
    first, count = [int(n) for n in sys.argv[3:]] + [0, 3][len(sys.argv) - 3:]
    program = os.environ.get("KVS_VALKEY") or installed("valkey-server", "valkey-server>=9", sys.argv[2] + "/valkey9")
    if program is None:
        print("skipped: it needs Valkey 9, or micromamba to install it")
        sys.exit(77)
    theirs = reference("--hz", "500", program=program)
    check(compare.is_valkey(theirs), f"{program} is not Valkey")
    server = Server(PATIENT)
    ours = server.client()
    for seed in range(first, first + count):
        step = (seed - first) % 5
        if step == 0:
            server.ask("DELETE", "/v1/tables/redis-0")
            server.create("redis-0", slots="on")
        split = threading.Timer(0.1, server.send, ("PATCH", "/v1/tables/redis-0", {"partitions": 2 << step}))
        split.start()
        compare_seed(seed, ours, theirs)
        split.join()
        shortly("the table is split", lambda n=2 << step: server.send("GET", "/v1/tables/redis-0")["partitions"] == n)
    ours.gives("OK", "FLUSHALL")
    server.holds(0)
    server.stop()
    print(f"{count * ROUNDS * COMMANDS_PER_ROUND} commands had equal replies")


if __name__ == "__main__":
    main()
