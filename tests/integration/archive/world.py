# SPDX-License-Identifier: MIT
"""What the tests of archives share: places for an archive, servers, and a model of a table at each moment."""
import atexit
import base64
import glob
import json
import os
import random
import shutil
import socket
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire
from harness import Single, shortly
from wire import check

WORK = tempfile.mkdtemp(prefix="kvs-archive-")
atexit.register(shutil.rmtree, WORK, ignore_errors=True)
for variable in [v for v in os.environ if v.startswith("AWS_") or v.lower().endswith("_proxy")]:
    del os.environ[variable]
for variable in ("KVS_CONTEXT", "KVS_TOKEN", "XDG_CONFIG_HOME"):
    os.environ.pop(variable, None)
os.environ.update(HOME=WORK, TMPDIR=WORK)
INDEXES = [{"name": "tag", "type": "string"}, {"name": "n", "type": "number", "path": "/n"}]


def now():
    return time.time_ns() // 1000000


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [s.getsockname()[1] for s in sockets]
    for s in sockets:
        s.close()
    return ports


class Folder:
    """An archive in a folder. s3.py has the same for S3."""

    def __init__(self, name):
        self.where = os.path.join(WORK, name)
        self.settings, self.options = {"to": self.where}, []
        self.steps = tempfile.mkdtemp(dir=WORK)
        self.env = {"LD_PRELOAD": sys.argv[2] + "/tests/archive_steps.so", "KVS_ARCHIVE": self.where,
                    "KVS_STEPS": self.steps}

    def files(self, pattern="**/*.lz4"):
        return sorted(glob.glob(pattern, root_dir=self.where, recursive=True))

    def kill_at_each_step(self, _server):
        os.mkdir(self.steps + "/kill")

    def killed_at(self):
        return set(os.listdir(self.steps + "/kill"))

    def spare(self):
        os.rename(self.steps + "/kill", self.steps + "/killed")


class Server(Single):
    """A standalone server, with an archive if one is given."""

    def __init__(self, archive=None, env=None, **settings):
        settings = {} if archive is None else {**archive.settings, "changes_every": "20ms", **settings}
        super().__init__(sys.argv[1:3], "node.threads=2", *(f"plugins.service.backup.{k}={v}" for k, v in settings.items()),
                         env=env)

    def send(self, verb, path, body=None, status=200):
        answer = self.ask(verb, path, None if body is None else json.dumps(body), () if body is None else wire.JSON)
        return wire.expect(answer, status).json() if status != 204 else wire.expect(answer, status)

    def ctl(self, *words, status=0, says="", env=None, text=None):
        """Runs kvsctl with the text as its input, and returns what it printed on its standard output. The status None accepts any."""
        done = self.kvsctl(*words, status=None, input=text, text=True, env={**os.environ, **(env or {})})
        check(status in (None, done.returncode) and says in done.stdout + done.stderr,
              f"kvsctl {words}: expected {status} and '{says}', got {done.returncode}: {done.stdout}{done.stderr}")
        self.complaint = done.stderr
        return done.stdout

    def report(self):
        answer = self.ask("GET", "/v1/cluster/archives")
        archives = [] if answer is not None and answer.status == 503 else wire.expect(answer, 200).json()["archives"]  # no leader yet
        return next(iter(archives), {"tables": []})

    def range_of(self, table):
        return next((t for t in self.report()["tables"] if t["name"] == table), {})

    def archived(self, table):
        """Waits until everything that was written so far can be restored."""
        moment = now()
        shortly(f"the archive has {table}", lambda: self.range_of(table).get("until", 0) > moment)

    def tables(self):
        return {t["name"]: t for t in self.send("GET", "/v1/tables")["tables"]}

    def items(self, table):
        lines = wire.expect(self.ask("POST", f"/v1/tables/{table}/backup", ""), 200).body.splitlines()[1:-1]
        return {(bytes_of(o, "key"), bytes_of(o, "partition_key")):
                (bytes_of(o, "value"), o["content_type"], o["expires_at"], o["indexes"].get("tag", []))
                for o in map(json.loads, lines)}

    def ranges(self, archive):
        return [json.loads(line) for line in self.ctl("archive", "status", archive.where, *archive.options).splitlines()]

    def restores(self, archive, table, moment, expected, *more):
        """Checks that the archive has these items at the moment (None: the latest). Returns what kvsctl says."""
        at = [] if moment is None else ["--at", moment]
        said = json.loads(self.ctl("restore", archive.where, table + "=restored", *at, *archive.options, *more,
                                   "--timeout", f"{wire.WAIT_S}s"))
        got = self.items("restored")
        wrong = [(k, got.get(k), expected.get(k)) for k in {*got, *expected} if got.get(k) != expected.get(k)]
        check(not wrong, f"{table} at {moment}: {len(wrong)} items differ, such as {str(wrong[:1])[:500]}")
        said["table"] = self.tables()["restored"]
        self.send("DELETE", "/v1/tables/restored", status=204)
        return said


def bytes_of(item, name):
    return item[name].encode() if name in item else base64.b64decode(item[name + "_base64"])


class Model:
    """Writes to a table, and knows its items at the moments between the writes."""

    def __init__(self, server, table, key_count=200):
        self.server, self.table, self.key_count = server, table, key_count
        self.items, self.moments, self.random = {}, {}, random.Random(table)

    def operation(self):
        """One that can be repeated."""
        r = self.random
        n = r.randrange(self.key_count)
        key = [b"k%d", b"\xff\0%d", b'","version":"%d'][n % 3] % (n // 6)
        op = {"op": r.choice(["put", "put", "put", "delete", "touch"]), "key": key,
              "partition_key": key if n % 2 else b"user\xfe"}
        if op["op"] == "put":
            op["value"] = r.choice([b'{"n": %d}' % n, r.randbytes(r.randrange(300)), b""])
            op.update(r.choice([{}, {"content_type": "application/json"}, {"indexes": {"tag": ["a\0b", f"t{n}"]}}]))
            if "content_type" in op and not op["value"].startswith(b'{"n": '):
                op["content_type"] = "image/png"
        if op["op"] != "delete":
            op["expires_at"] = r.choice([None, now() + 86400000])
        return op

    def write(self, *ops):
        ops = [{"partition_key": op["key"], **op} for op in ops]
        body = [dict((k + "_base64", base64.b64encode(v).decode()) if isinstance(v, bytes) else (k, v)
                     for k, v in op.items()) for op in ops]
        for op, result in zip(ops, self.server.send("POST", f"/v1/tables/{self.table}/batch", body)):
            check(result["status"] in (200, 201, 204, 404), f"{op}: {result}")
            self.apply(op, result["status"] != 404)

    def apply(self, op, is_found):
        name = op["key"], op["partition_key"]
        if op["op"] == "put":
            self.items[name] = (op["value"], op.get("content_type", "application/octet-stream"), op.get("expires_at"),
                                op.get("indexes", {}).get("tag", []))
        elif op["op"] == "touch" and is_found:
            value, content_type, _, tags = self.items[name]
            self.items[name] = (value, content_type, op["expires_at"], tags)
        else:
            self.items.pop(name, None)

    def mark(self):
        """Returns a moment that is after all writes so far, and before all later ones."""
        moment = now()
        self.moments[moment] = dict(self.items)
        while now() <= moment:
            time.sleep(0.001)
        return moment

    def change(self, count=30):
        self.write(*(self.operation() for _ in range(count)))
        return self.mark()

    def within(self, a_range):
        return [m for m in self.moments if a_range["from"] <= m <= a_range["until"]]
