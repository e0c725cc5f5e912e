# SPDX-License-Identifier: MIT
"""What the tests of kvsctl redis share: both kinds of servers, and all their keys as plain values."""
import atexit
import json
import os
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import resp
import wire
from ports import reserve
from harness import Single, shortly
from wire import check

WORK = tempfile.mkdtemp(prefix="kvs-moving-")
atexit.register(shutil.rmtree, WORK, ignore_errors=True)
for variable in ("KVS_CONTEXT", "KVS_TOKEN", "XDG_CONFIG_HOME", "REDISCLI_AUTH"):
    os.environ.pop(variable, None)
os.environ.update(HOME=WORK, TMPDIR=WORK)


def connect(port):
    try:
        return resp.Client(("127.0.0.1", port), wire.WAIT_S, None)
    except ConnectionError:
        return None


class Redis:
    """A real server, which starts with the file `dump` if one is given."""

    def __init__(self, *options, dump=None, program=None):
        self.folder, self.port = tempfile.mkdtemp(dir=WORK), reserve()
        self.url, self.dump = f"redis://127.0.0.1:{self.port}", self.folder + "/dump.rdb"
        self.command = [program or os.environ.get("REDIS", "redis-server"), "--port", str(self.port), "--bind", "127.0.0.1", "--dir",
                        self.folder, "--save", "", "--logfile", "log", *map(str, options)]
        if dump:
            shutil.copy(dump, self.dump)
        self.start()
        atexit.register(self.stop)

    def start(self):
        self.process = subprocess.Popen(self.command)
        shortly("Redis listens", lambda: self.process.poll() is not None or connect(self.port))
        with open(self.folder + "/log", encoding="latin-1") as f:
            check(self.process.poll() is None, "Redis did not start: " + f.read()[-1500:])
        self.c = connect(self.port)
        shortly("Redis has loaded its file", lambda: "LOADING" not in str(self.c("DBSIZE")))

    def stop(self):
        self.process.kill()
        self.process.wait()


class Kvs(Single):
    def __init__(self, *sets):
        self.port, self.rest_port = reserve(), reserve()
        super().__init__(sys.argv[1:3], "node.threads=2", f"plugins.transport.resp.listen=127.0.0.1:{self.port}",
                         f"plugins.transport.rest.listen=127.0.0.1:{self.rest_port}", "plugins.procedure.redis={commands: {timeout: 1m}}", *sets)
        self.c = connect(self.port)

    def words(self, *words):
        return [self.build + "/bin/kvsctl", "redis", *map(str, words), "--endpoint", f"http://127.0.0.1:{self.rest_port}"]

    def ctl(self, *words, status=0, says=(), env=None, **more):
        """Runs kvsctl redis, and returns its JSON."""
        done = subprocess.run(self.words(*words), capture_output=True, check=False, env={**os.environ, **(env or {})}, **more)
        self.said = (done.stdout + done.stderr).decode()
        check(done.returncode == status and all(s in self.said for s in ([says] if isinstance(says, str) else says)),
              f"kvsctl redis {words}: expected {status} and {says}, got {done.returncode}: {self.said[:2000]}")
        result = json.loads(done.stdout) if done.stdout.startswith(b"{") else {}
        check("read" not in result or result["read"] == result["copied"] + result["expired"] + result["refused"], "the sum")
        return result

    def create(self, name, **settings):
        wire.expect(self.ask("POST", "/v1/tables", json.dumps({"name": name, "max_value_bytes": "16MiB", **settings}), wire.JSON), 201)

    def tables(self):
        return [t["name"] for t in self.ask("GET", "/v1/tables").json()["tables"]]


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def stream(c, key):
    groups = {g[b"name"]: (g[b"last-delivered-id"], sorted(pairs(x)[b"name"] for x in c("XINFO", "CONSUMERS", key, g[b"name"])),
                           [(p[0], p[1], p[3]) for p in c("XPENDING", key, g[b"name"], "-", "+", 100000)])
              for g in map(pairs, c("XINFO", "GROUPS", key))}
    return c("XRANGE", key, "-", "+"), pairs(c("XINFO", "STREAM", key))[b"last-generated-id"], groups


READ = {"string": lambda c, k: c("GET", k), "list": lambda c, k: c("LRANGE", k, 0, -1), "set": lambda c, k: set(c("SMEMBERS", k)),
        "hash": lambda c, k: pairs(c("HGETALL", k)), "stream": stream,
        "zset": lambda c, k: {m: float(s) for m, s in pairs(c("ZRANGE", k, 0, -1, "WITHSCORES")).items()}}


def deadline(c, key):
    """Version 6 can only tell whether there is one."""
    at = c("PEXPIRETIME", key)
    return c("PTTL", key) > 0 if "REDIS" in os.environ else at


def everything(server, databases=(0, 11)):
    c, found = connect(server.port), {}
    for db in databases:
        c("SELECT", db)
        for key in c("KEYS", "*"):
            kind = c("TYPE", key)
            found[db, key] = (kind, deadline(c, key), READ[kind](c, key))
    c.close()
    return found


def same(got, expected, what):
    wrong = [(k, str(got.get(k))[:200], str(expected.get(k))[:200]) for k in {*got, *expected} if got.get(k) != expected.get(k)]
    check(expected and not wrong, f"{what}: {len(wrong)} keys differ, such as {str(wrong[:3])[:1500]}")
