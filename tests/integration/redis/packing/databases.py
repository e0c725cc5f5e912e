# SPDX-License-Identifier: MIT
"""A server, its Redis databases, and usual shapes of data."""
import base64
import itertools
import json
import random
from urllib.parse import quote

import ports
import resp
import wire
from harness import Single, shortly


def scattered(i):
    return i * 2654435761 % 1000000007


def noise(size):
    return random.randbytes(size // 2).hex()


# The command that adds member i.
SHAPES = {
    "carts": lambda i: ("HSET", f"cart:{i // 100}", f"sku{scattered(i)}", i % 9),
    "buckets": lambda i: ("HSET", f"bucket:{i // 400}", i, scattered(i)),
    "hash": lambda i: ("HSET", "mail", f"user{scattered(i)}", noise(20)),
    "follows": lambda i: ("SADD", f"follows:{i // 300}", scattered(i)),
    "set": lambda i: ("SADD", "seen", f"{scattered(i):015x}x"),
    "feeds": lambda i: ("ZADD", f"feed:{i // 100}", 1790000000 + i, scattered(i)),
    "board": lambda i: ("ZADD", "board", scattered(i) % 10**6, f"p{scattered(i)}"),
    "jobs": lambda i: ("ZADD", "jobs", 1790000000 + i, noise(300)),
    "lists": lambda i: ("LPUSH", f"recent:{i // 100}", noise(16)),
}


def load(client, commands):
    commands = iter(commands)
    while some := list(itertools.islice(commands, 2000)):
        assert not [r for r in client.pipeline(some) if isinstance(r, resp.Error)]


class Database(resp.Client):
    def __init__(self, server, number):
        super().__init__(("127.0.0.1", server.resp_port), 4 * wire.WAIT_S, None)
        self.server, self.number, self.name = server, number, f"redis-{number}"
        load(self, [["SELECT", number], ["EXISTS", "any"]])

    def http(self, verb, path="", body=None):
        return self.server.api(verb, f"/v1/tables/{self.name}{path}", body)

    def items(self, prefix=b""):
        def raw(item, name):
            coded = item.get(name + "_base64")
            return item[name].encode() if coded is None else base64.b64decode(coded)

        page = self.http("GET", f"/items?limit=1000&prefix={quote(prefix)}")
        return {raw(item, "key"): raw(item, "value") for item in page["items"]}

    def put_part(self, key, value):
        path = f"/v1/tables/{self.name}/items/{quote(key, safe='')}"
        headers = [("Content-Type", "application/x.kvs-part")]
        assert self.server.ask("PUT", path, value, headers).status < 300

    def usage(self):
        return sum(self.pipeline([["MEMORY", "USAGE", k] for k in self("KEYS", "*")]))

    def check(self, *words, status=0):
        self.server.kvsctl("check", self.name, "--keys", *words, status=status)

    def pack(self, status=0):
        """The storage server may not know the setting yet."""
        self.http("PATCH", "", {"packing": "leaves"})
        runs = []

        def has_run():
            runs.append(self.server.kvsctl("redis", "pack", self.name, status=None))
            return "needs packing" not in runs[-1].stderr

        shortly("the table has leaves", has_run)
        assert runs[-1].returncode == status, runs[-1].stderr
        return json.loads(runs[-1].stdout)


class Server(Single):
    def __init__(self, source, build, *sets):
        self.resp_port, self.numbers = ports.reserve(), itertools.count()
        super().__init__(
            (source, build),
            "node.threads=1",
            "plugins.persistence.wal.sync=os",
            f"plugins.transport.resp.listen=127.0.0.1:{self.resp_port}",
            "plugins.transport.resp.databases=1024",
            "plugins.transport.resp.retry_timeout=1m",
            "plugins.procedure.redis={commands: {timeout: 1m}}",
            *sets,
        )

    def kvsctl(self, *words, status=0):
        return super().kvsctl("--timeout", "1m", *words, status=status, text=True)

    def database(self, **settings):
        number = next(self.numbers)
        usual = {"name": f"redis-{number}", "partitions": 1}
        self.api("POST", "/v1/tables", usual | settings)
        return Database(self, number)
