# SPDX-License-Identifier: MIT
"""Servers with all roles, and the items that they have acknowledged. With KVS_ENCRYPTED, each has a key of its own."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from ports import reserve

WAIT_S = 90
RAFT, WAL = "plugins.consensus.raft.", "plugins.persistence.wal."


def until(what, condition):
    end = time.monotonic() + WAIT_S
    while not (result := condition()):
        assert time.monotonic() < end, "timeout: " + what
        time.sleep(0.1)
    return result


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


class Server:
    def __init__(self, cluster, name):
        self.cluster, self.name, self.data = cluster, name, f"{cluster.folder}/{name}"
        self.port, self.raft, self.process = reserve(), f"127.0.0.1:{reserve()}", None
        self.env, self.settings, self.wrapper = {}, [], []
        self.url = f"http://127.0.0.1:{self.port}"
        if os.environ.get("KVS_ENCRYPTED"):
            self.set_keys(os.urandom(32).hex())

    def set_keys(self, *keys):
        with open(self.data + ".keys~", "w", encoding="ascii") as file:
            file.write("".join(key + "\n" for key in keys))
        os.rename(self.data + ".keys~", self.data + ".keys")

    def start(self, *more):
        c = self.cluster
        settings = [f"node.id={self.name}", f"node.data_dir={self.data}", "node.threads=1",
                    f"plugins.transport.rest.listen=127.0.0.1:{self.port}", WAL + "segment_size=1MiB"]
        if len(c.servers) > 1:
            members = ",".join(f"{s.name}@{s.raft}" for s in c.servers)
            settings += [RAFT + "listen=" + self.raft, RAFT + f"members=[{members}]", RAFT + "election_timeout=400ms"]
        if os.path.exists(self.data + ".keys"):
            settings.append(f"node.encryption.key_file={self.data}.keys")
        words = [word for setting in (*settings, *c.settings, *self.settings, *more) for word in ("--set", setting)]
        with open(self.data + ".log", "wb") as log:
            self.process = subprocess.Popen([*self.wrapper, c.build + "/bin/kvsd", "-c", c.source + "/etc/standalone.yaml", *words],
                                            stdout=log, stderr=log, env=os.environ | self.env)

    def shim(self, **variables):
        """Loads tests/lib/shim.c from the next start on."""
        self.env = {"LD_PRELOAD": self.cluster.build + "/tests/shim.so", "ASAN_OPTIONS": "verify_asan_link_order=0"} | variables

    def runs(self):
        return self.process is not None and self.process.poll() is None

    def stop(self, how=signal.SIGTERM):
        if self.runs():
            self.process.send_signal(how)
            assert self.process.wait(WAIT_S) in (0, -how), f"{self.name} has failed while it stopped"

    def log(self):
        with open(self.data + ".log", encoding="utf-8", errors="replace") as log:
            return log.read()

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        yield
        self.process.send_signal(signal.SIGCONT)

    def photograph(self, target):
        """Copies the data directory as a snapshot of its disk would."""
        with self.paused():
            copy(self.data, target)

    def ask(self, method, path, body=None, headers=None):
        """Returns the status, which is 0 without a response, and the JSON of the response."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        try:
            connection.request(method, path, None if body is None else json.dumps(body),
                               (headers or {}) | ({} if body is None else {"Content-Type": "application/json"}))
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "{}")
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            connection.close()

    def must(self, method, path, body=None, also=()):
        def attempt():
            status, answer = self.ask(method, path, body)
            return [answer] if 200 <= status < 300 or status in also else None
        return until(f"{method} {path} on {self.name}", attempt)[0]

    def ctl(self, *words, lines=""):
        done = subprocess.run([self.cluster.build + "/bin/kvsctl", *words, "--endpoint", self.url], check=False,
                              input=lines, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    def reasons(self):
        return {(r["subject"], r["code"]) for r in self.ask("GET", "/v1/cluster")[1].get("reasons", [])}

    def snapshot(self):
        self.must("POST", f"/v1/nodes/{self.name}/snapshot")
        until("snapshots", lambda: self.must("GET", f"/v1/nodes/{self.name}/snapshot")["done"])


class Cluster:
    """`with Cluster(3) as c:` has three servers, and prints their logs after a failure."""

    def __init__(self, count, *settings, folders=None):
        self.source, self.build = folders or sys.argv[1:3]
        self.folder, self.settings = tempfile.mkdtemp(prefix="kvs-disks-"), settings
        self.servers = [Server(self, name) for name in "abcde"[:count]]
        self.items, self.writes = {}, 0

    def __enter__(self):
        for s in self.servers:
            s.start()
        return self

    def __exit__(self, failure, *_):
        for s in self.servers:
            if failure:
                print(f"--- {s.name}: {s.reasons()}\n{s.log()[-5000:]}", file=sys.stderr)
        for s in self.servers:
            s.process.kill()
            s.process.wait()
        shutil.rmtree(self.folder)

    def any(self):
        return next(s for s in self.servers if s.runs())

    def create(self, table, **more):
        until("the feature level", lambda: self.any().ask("GET", "/v1/cluster")[1].get("feature_level", 0) >= 6)
        body = {"name": table, "partitions": 1, "replication_factor": len(self.servers)} | more
        until("a table", lambda: self.any().ask("POST", "/v1/tables", body)[1].get("code") == "already_exists")
        self.items[table] = {}

    def write(self, table, count=3):
        for _ in range(count):
            self.writes += 1
            key = str(self.writes % 199)
            self.any().must("PUT", f"/v1/tables/{table}/items/{key}", self.writes)
            self.items[table][key] = self.writes

    def serves(self, server, table):
        """Whether the table can be read. If so, it must have everything."""
        status, page = server.ask("GET", f"/v1/tables/{table}/items?limit=1000")
        if status == 200:
            found = {item["key"]: int(item["value"]) for item in page["items"]}
            assert found == self.items[table], f"{table} lacks {self.items[table].items() - found.items()}"
        return status == 200

    def partition(self, table):
        return self.any().must("GET", f"/v1/tables/{table}/partitions")["partitions"][0]

    def leader(self, table):
        name = until("a leader", lambda: self.partition(table)["leader"])
        return next(s for s in self.servers if s.name == name)

    def is_whole(self):
        for s in self.servers:
            assert s.runs(), s.name + " has ended"
        if not all(s.ask("GET", "/readyz")[0] == 200 for s in self.servers):
            return False
        return (all(self.serves(self.any(), t) and self.count(t) == len(items) for t, items in self.items.items())
                and self.any().must("GET", "/v1/cluster")["status"] == "healthy")

    def count(self, table):
        """The number of items, or None unless the replicas of each partition agree."""
        counts = [{r.get("items") for r in p["replica_status"]}
                  for p in self.any().must("GET", f"/v1/tables/{table}/partitions")["partitions"]]
        return sum(min(c) for c in counts) if all(len(c) == 1 and None not in c for c in counts) else None

    def wait_whole(self):
        until("all replicas have all items", self.is_whole)


def filled(c, *tables, **more):
    for table in tables:
        c.create(table, **more)
        c.write(table)
    c.wait_whole()
    return c.servers


def kvsctl(server, *words):
    """Repeats the command while the cluster is unavailable. An attempt that failed may have taken effect."""
    def is_done():
        status, said = server.ctl(*words)
        return status == 0 or "there is nothing to recover" in said

    if server.ctl(*words)[0] != 0:
        until("kvsctl " + " ".join(words), is_done)


def named(server, subject, code):
    until(f"the status says {subject} {code}", lambda: (subject, code) in server.reasons())


def set_clock(s, seconds):
    with open(s.data + ".clock", "r+b" if os.path.exists(s.data + ".clock") else "wb") as file:
        file.write(b"--000000%+012d-" % seconds)


def kill(*servers):
    for s in servers:
        s.process.send_signal(signal.SIGSTOP)  # none of them sees another one end
    for s in servers:
        s.stop(signal.SIGKILL)


def run_tests(*tests):
    for test in tests:
        if test.__name__ in (sys.argv[3:] or [test.__name__]):
            test()
            print(test.__name__ + ": ok", flush=True)
