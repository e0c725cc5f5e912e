# SPDX-License-Identifier: MIT
"""Clusters with an archive, and a restore that a test can hold at any request."""
import json
import random
import re
import shlex
import socket
import subprocess
import time
import urllib.request
from pathlib import Path

from harness import WAIT_S, until

LIMIT = "plugins.service.storage.memory_limit="


def now():
    return time.time_ns() // 1000000


def started(c):
    def is_ready():
        status = c.any().must("GET", "/v1/cluster")
        active = status["nodes"]["active"]
        return active == len(c.servers)

    for s in c.servers:
        s.start()
    until("the cluster is ready", is_ready)
    return c.servers[0]


def archiving(c, bucket=None, **settings):
    """Returns the arguments with which kvsctl finds the archive."""
    words = [c.folder + "/archive"]
    if bucket is not None:
        keys = Path(c.folder, "s3")
        keys.write_text("aws_access_key_id = id\naws_secret_access_key = secret\n")
        settings |= {"endpoint": bucket.url, "credentials_file": str(keys)}
        words = [bucket.where, "--s3-endpoint", bucket.url, f"--s3-credentials={keys}"]
    settings = {"to": words[0], "changes_every": "50ms"} | settings
    for s in c.servers:
        s.settings.append("plugins.service.backup=" + json.dumps(settings))
    return words


def report(s):
    archives = s.must("GET", "/v1/cluster/archives")["archives"]
    return {t["name"]: t for archive in archives for t in archive["tables"]}


def archived(s):
    def has_all():
        tables = report(s)
        return all(tables.get(t, {}).get("until", 0) > moment for t in s.cluster.items)

    moment = now()
    until("the archive has the present", has_all)


def value(number, size):
    """It does not compress."""
    return f"{number}:" + random.Random(number).randbytes(size // 2).hex()


def put(s, table, items):
    def is_stored():
        results = s.must("POST", f"/v1/tables/{table}/batch", ops[at : at + 40])
        return all(result["status"] < 300 for result in results)

    ops = [{"op": "put"} | item for item in items]
    for at in range(0, len(ops), 40):
        until("a batch", is_stored)


def fill(s, table, keys, size=10, **definition):
    if definition:
        s.cluster.create(table, **definition)
    put(s, table, [{"key": str(k), "value": value(k, size)} for k in keys])


def contents(s, table):
    def attempt():
        try:
            with urllib.request.urlopen(f"{s.url}/v1/tables/{table}/backup", b"") as r:
                return r.read().splitlines()
        except OSError:
            return None

    lines = until("a backup of " + table, attempt)[1:-1]
    return {item["key"]: item["value"] for item in map(json.loads, lines)}


def used(s):
    return s.metric("kvs_storage_memory_bytes")


def advice(said):
    """The restores that a command has advised, as arguments of Restore."""
    return [shlex.split(s) for s in re.findall(r"(?m)^  kvsctl .*?restore (.*)", said)]


class Restore:
    """kvsctl names each request, and blocks when a few of these lines are unread."""

    def __init__(self, c, *words):
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        theirs.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
        ours.settimeout(2 * WAIT_S)
        urls = ",".join(s.url for s in c.servers)
        command = [c.build + "/bin/kvsctl", "restore", *words, "-v", "--endpoint", urls]
        with theirs:
            self.process = subprocess.Popen(
                command, stdout=subprocess.PIPE, stderr=theirs
            )
        self.link, self.said, self.tables = c.stack.enter_context(ours), "", {}
        c.stack.enter_context(self.process)
        c.stack.callback(self.process.kill)

    def reach(self, text):
        """Returns False if the command has ended without saying it."""
        while text not in self.said and (piece := self.link.recv(65536)):
            self.said += piece.decode()
        return text in self.said

    def end(self):
        self.reach("\0")
        lines = map(json.loads, self.process.stdout)
        self.tables = {line["name"]: line for line in lines if "name" in line}
        print(self.said[-1500:])
        return self.process.wait()

    def kill(self):
        self.process.kill()
        self.end()

    def has_written(self, table):
        return f"/{table}/batch" in self.said

    def has_verified(self, table):
        return bool(re.search(rf"POST \S+/{table}/restores/\d+  200", self.said))
