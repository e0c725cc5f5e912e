# SPDX-License-Identifier: MIT
"""What the tests of the Redis protocol share: a client that checks replies, and a server that speaks it."""
import atexit
import binascii
import itertools
import json
import os
import shutil
import sys
import tempfile
from contextlib import ExitStack

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import resp
import wire
from resp import Error, Push, encode  # noqa: F401 (for the tests)
from harness import Single, redis_server, shortly
from wire import check

# A busy machine must not stop a command or end a turn; with PATIENT, nor stop a script.
SETTINGS = ("plugins.transport.resp.listen=127.0.0.1:0", "plugins.procedure.redis={commands: {timeout: 1m}, pops: {turn_timeout: 1m}}")
PATIENT = "plugins.procedure.redis={commands: {timeout: 1m}, scripts: {timeout: 1m}}"


def slot_of(key):
    tag, brace, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else key, 0) % 16384


def partition_of(key, count):
    return slot_of(key) * count // 16384


def tags(count):
    """A {tag} for each partition of a database with slots."""
    return [next(tag for n in itertools.count() if partition_of(tag := b"{t%d}" % n, count) == p) for p in range(count)]


class Client(resp.Client):
    def __init__(self, address, context=None):
        super().__init__(address, wire.WAIT_S, context)

    def gives(self, expected, *words):
        got = self(*words)
        if got != expected:  # the text of large values takes long
            wire.fail(f"{str(words)[:300]}: expected {str(expected)[:300]}, got {str(got)[:300]}")

    def refuses(self, text, *words):
        got = self(*words)
        check(isinstance(got, Error) and text in got, f"{str(words)[:300]}: expected '{text}', got {str(got)[:300]}")

    def info(self, name):
        return dict(line.split(":", 1) for line in self("INFO", "clients" if name.endswith("_clients") else "default").decode().splitlines() if ":" in line)[name]

    def is_closed(self):
        try:
            return self.file.read(1) == b""
        except ConnectionError:
            return True


def reference(*options, program=""):
    """A client of a new redis-server, or of the program in REDIS. Without one, the test is skipped."""
    program = program or os.environ.get("REDIS", "redis-server")
    if shutil.which(program) is None:
        print("skipped: there is no redis-server")
        sys.exit(77)
    stack = ExitStack()
    atexit.register(stack.close)
    work = stack.enter_context(tempfile.TemporaryDirectory(prefix="kvs-redis-"))
    first, port = stack.enter_context(redis_server(work, *options, program=program))
    first.close()
    return Client(("127.0.0.1", port))


class Server(Single):
    def __init__(self, *sets, **more):
        super().__init__(sys.argv[1:3], "node.threads=2", *SETTINGS, *sets, **more)

    def client(self, context=None):
        return Client(("127.0.0.1", self.port_of("resp")), context)

    def check_keys(self):
        """No key is torn, and no part lacks an owner. A server that needs a token is passed over."""
        done = self.kvsctl("check", "--keys", status=None)
        check(done.returncode in (0, 5), f"kvsctl check --keys: {done.stderr + done.stdout[:1000]}")

    def stop(self, at_once=False):
        if self.context is None and not at_once:
            self.check_keys()
        super().stop()

    def send(self, verb, path, body=None, status=200):
        answer = wire.expect(self.ask(verb, path, body and json.dumps(body), wire.JSON if body else ()), status)
        return answer.json() if answer.body else None

    def create(self, name, **settings):
        self.send("POST", "/v1/tables", {"name": name, "partitions": 1, "max_value_bytes": "16MiB", **settings}, 201)

    def holds(self, count):
        """Waits until the server has so many items, including the parts of collections."""
        def is_empty():  # the gauge may still show the 0 from before the first write
            names = [table["name"] for table in self.send("GET", "/v1/tables")["tables"]]
            return not any(self.send("GET", f"/v1/tables/{name}/items?limit=1&values=false")["items"] for name in names)

        shortly(f"{count} items remain", lambda: self.metric("kvs_storage_items") == count and (count > 0 or is_empty()))
