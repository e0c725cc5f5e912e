# SPDX-License-Identifier: MIT
"""A server that kvsctl reaches through a relay, and its tables."""
import base64
import contextlib
import itertools
import json
import socket
import subprocess
import threading
from urllib.parse import quote_from_bytes

import ports
import resp
import wire
from harness import Single, shortly

PART = "application/x.kvs-part"


def bytes_of(item, name):
    coded = item.get(name + "_base64")
    return item[name].encode() if coded is None else base64.b64decode(coded)


def with_bytes(item, name, value):
    rest = {member: item[member] for member in item if member != name}
    return rest | {name + "_base64": base64.b64encode(value).decode()}


def line_of(item):
    return json.dumps(item).encode() + b"\n"


class Relay:
    """`on_request` and `on_response` get bytes, and return those to pass on."""

    def __init__(self, port):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.on_request = self.on_response = bytes
        self.lock, self.received, self.clients = threading.Lock(), 0, set()
        threading.Thread(target=self.serve, args=(port,), daemon=True).start()

    def serve(self, port):
        while True:
            near = self.listener.accept()[0]
            self.clients.add(near)
            threading.Thread(target=self.join, args=(near, port), daemon=True).start()

    def join(self, near, port):
        with near, socket.create_connection(("127.0.0.1", port)) as far:
            back = threading.Thread(target=self.carry, args=(far, near, self.count))
            back.start()
            self.carry(near, far, lambda data: self.on_request(data))
            back.join()
        self.clients.remove(near)

    def count(self, data):
        self.received += len(data)
        return self.on_response(data)

    def carry(self, source, sink, change):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 20):
                with self.lock:
                    data = change(data)
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    @contextlib.contextmanager
    def acting(self, text, act, numbers=range(1, 1000)):
        """Calls `act` before the requests with this text, if they have these numbers."""
        count, results, former = itertools.count(1), [], self.on_request

        def on_request(data):
            if text in data and next(count) in numbers:
                results.append(act(data))
            return former(data)

        self.on_request = on_request
        yield
        with self.lock:
            self.on_request = former
        assert results, f"no request has {text}"


class Table:
    def __init__(self, stage, number, partitions, settings):
        self.stage, self.name, self.partitions = stage, f"redis-{number}", partitions
        usual = {
            "name": self.name,
            "partitions": partitions,
            "split_above_bytes": 16384,
        }
        usual |= {
            "max_value_bytes": 16 << 20,
            "slots": "on" if partitions > 1 else "off",
        }
        stage.server.api("POST", "/v1/tables", usual | stage.settings | settings)
        self.redis = resp.Client(("127.0.0.1", stage.resp_port), wire.WAIT_S, None)
        self.redis("SELECT", number)

    def http(self, verb, path="", body=None):
        return self.stage.server.api(verb, f"/v1/tables/{self.name}{path}", body)

    def call(self, procedure, text, query=""):
        path = f"/v1/tables/{self.name}/procedures/{procedure}/run?{query}"
        return wire.expect(self.stage.server.ask("POST", path, text), 200).body

    def items(self, prefix=b""):
        path = f"/items?limit=1000&prefix={quote_from_bytes(prefix)}"
        found = (page := self.http("GET", path))["items"]
        while "next" in page:
            found += (page := self.http("GET", f"{path}&cursor={page['next']}"))[
                "items"
            ]
        return found

    def write(self, op, items):
        """Writes raw items, as any program may."""
        kept = ("key", "partition", "value", "content")[: 4 if op == "put" else 2]
        ops = [{n: i[n] for n in i if n.startswith(kept)} | {"op": op} for i in items]
        assert all(r["status"] < 300 for r in self.http("POST", "/batch", ops))

    def start(self, command, *words):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(
            [*self.stage.kvsctl, command, self.name, *words], **pipes
        )

    def run(self, command, *words, given=b"", status=0):
        return self.stage.run(command, self.name, *words, given=given, status=status)

    def export(self, *words):
        return self.run("export", *words).stdout.splitlines(keepends=True)

    def load(self, lines, *words, status=0):
        """Returns the warnings and errors of an import."""
        done = self.run("import", *words, given=b"".join(lines), status=status)
        if done.stdout:
            told = json.loads(done.stdout)
            ends = "imported", "replaced", "skipped", "refused"
            assert told["read"] == sum(told[end] for end in ends)
        return done.stderr.decode()

    def load_part(self, lines, *words, status=0):
        """The same for one of several files."""
        return self.load(lines, "--more-files", *words, status=status)

    def check(self, *words, status=0):
        return json.loads(self.run("check", "--keys", *words, status=status).stdout)

    def assert_clean(self):
        """No key is torn, and nothing outlasts FLUSHDB."""
        self.check()
        assert self.redis("FLUSHDB") == "OK"
        shortly(
            "no item is left", lambda: not self.http("GET", "/items?limit=1")["items"]
        )


class Stage:
    def __init__(self, source, build):
        port, self.resp_port = ports.reserve(), ports.reserve()
        self.relay, self.tables, self.numbers = (
            Relay(port),
            [],
            itertools.cycle(range(1024)),
        )
        self.settings = {}  # of new tables
        self.kvsctl = [build / "bin/kvsctl", "--endpoint", self.relay.url]
        self.kvsctl += ["--timeout", "1m"]
        self.server = Single(
            (source, build),
            "node.threads=2",
            "plugins.persistence.wal.sync=os",
            f"plugins.transport.rest.listen=127.0.0.1:{port}",
            f"plugins.transport.rest.advertise=['{self.relay.url}']",
            f"plugins.transport.resp.listen=127.0.0.1:{self.resp_port}",
            "plugins.transport.resp.databases=1024",
            "plugins.procedure.redis={commands: {timeout: 1m}}",
            "plugins.procedure.notebook={}",
        )

    def run(self, *words, given=b"", status=0):
        done = subprocess.run([*self.kvsctl, *words], input=given, capture_output=True)
        assert status in (None, done.returncode), done.stderr + done.stdout[:2000]
        return done

    def table(self, partitions=1, **settings):
        self.tables.append(Table(self, next(self.numbers), partitions, settings))
        return self.tables[-1]

    def clear(self):
        self.relay.on_request = self.relay.on_response = bytes
        while self.tables:
            self.tables[-1].redis.close()
            self.tables.pop().http("DELETE")
