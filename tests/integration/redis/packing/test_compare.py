# SPDX-License-Identifier: MIT
"""Random commands get the replies of Redis, with sizes around each threshold."""
import random
from concurrent.futures import ThreadPoolExecutor

import resp
from databases import Database

STEP_COUNT = 900  # commands between two disturbances
NUMBERS = (
    "",
    "007",
    "-1",
    0,
    111,
    112,
    255,
    256,
    2**32,
    10**19 - 1,
    10**19,
    2**64,
)
SCORES = 0, 1, 111, 112, -1, 0.5, 2**53 - 1, 2**53, "inf", "-inf"
UNORDERED = "SMEMBERS", "SINTER", "SDIFF", "HKEYS", "HVALS"
# A word in lower case is an argument; with *, it is repeated.
TEMPLATES = """
    HSET h member value; HSET h member value; HSET h member+value*; HDEL h member
    HDEL h member*; HMGET h member*; HKEYS h; HVALS h; HINCRBY h member 100; HLEN h
    SADD s member; SADD s member*; SREM s member; SREM s member*; SMISMEMBER s member*
    SMOVE s s member; SMEMBERS s; SINTER s s; SDIFF s s; SUNIONSTORE s s; SCARD s
    ZADD z score member; ZADD z score member; ZADD z score+member*; ZREM z member
    ZADD z GT CH score+member*; ZREM z member*; ZINCRBY z 1 member; ZMSCORE z member*
    ZRANK z member; ZRANGE z rank rank WITHSCORES; ZRANGE z rank rank REV; ZPOPMIN z
    ZRANGE z score score BYSCORE; ZRANGE z score score BYSCORE REV LIMIT 20 3
    ZCOUNT z score score; ZREMRANGEBYRANK z size -1; ZPOPMAX z 3; ZINTERCARD 2 z s
    ZDIFF 2 z z; ZRANGESTORE z z 0 size; COPY z z REPLACE"""


class Generator(random.Random):
    def __init__(self, seed):
        super().__init__(seed)
        self.universe = (260, 140, 2000)[seed % 3]
        self.odd_share = (0.01, 0, 0.002, 0.3)[seed % 4]
        self.form = ("%d", "%d0000007", "m\0%d", "%020d", "%060d")[seed % 5]
        self.templates = TEMPLATES.strip().replace("\n", ";").split(";")

    def text(self):
        if self.random() >= self.odd_share:
            return self.form % self.randrange(self.universe)
        size = self.choice((64, 65, *range(116, 129), 511, 513))
        return self.choice((self.choice(NUMBERS), str(size).ljust(size, "x")))

    def size(self):
        return self.choice((2, 2, 32, 64, 104, 128)) + self.randrange(-1, 2)

    def word(self, name):
        if name in ("member", "value"):
            return self.text()
        if name == "score":
            return self.choice(SCORES) if self.random() < 0.2 else self.randrange(300)
        if name in ("size", "rank"):
            return self.size() if name == "size" else self.randrange(-140, 140)
        return f"{{t}}{name}{self.randrange(3)}" if name.islower() else name

    def command(self):
        return [
            self.word(name)
            for part in self.choice(self.templates).split()
            for _ in range(self.size() if "*" in part else 1)
            for name in part.rstrip("*").split("+")
        ]


def plain(command, reply):
    if isinstance(reply, resp.Error):
        return reply.split()[0]
    return (
        sorted(reply[1] if isinstance(reply, tuple) else reply)
        if command[0] in UNORDERED
        else reply
    )


def compare(generator, db, redis):
    for _ in range(STEP_COUNT // 50):
        commands = [generator.command() for _ in range(50)]
        if generator.random() < 0.3:  # some form a series
            commands.sort(key=lambda command: str(command[:2]))
        replies = zip(commands, db.pipeline(commands), redis.pipeline(commands))
        for command, got, expected in replies:
            assert plain(command, got) == plain(command, expected), command


def test_replies_are_those_of_redis(server, redis, pytestconfig):
    for seed in range(pytestconfig.getoption("rounds")):
        print("seed", seed)
        generator, db = Generator(seed), server.database(packing="blocks", slots="on")
        for client in (db, redis):
            client.pipeline([["FLUSHDB"], ["HELLO", 3]])
        compare(generator, db, redis)
        db.http("PATCH", "", {"packing": "leaves"})
        with ThreadPoolExecutor() as pool:
            packing = pool.submit(db.pack)
            compare(generator, db, redis)
            packing.result()
            db.check()
            words = "tables", "change", db.name, "--partitions", "2"
            split = pool.submit(server.kvsctl, *words)
            compare(generator, db, redis)
            split.result()
        compare(generator, db, redis)
        server.kill()
        server.start()
        db = Database(server, db.number)
        db("HELLO", 3)
        compare(generator, db, redis)
        db.check()
        db.http("DELETE")
