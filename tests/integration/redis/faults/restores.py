# SPDX-License-Identifier: MIT
"""A database is replaced by a restore while its clients work. The commands are those of sdk/manual/backups.md.

    restores.py SOURCE_DIR BUILD_DIR"""
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
from world import PATIENT, Error, Server, check, shortly, tags

ENQUEUE = "return redis.call('lpush', KEYS[1], redis.call('incr', KEYS[2]))"
FINISH = "return redis.call('lrem', KEYS[1], 1, ARGV[1]) == 1 and redis.call('rpush', KEYS[2], ARGV[1])"


def kvsctl(*words):
    server.kvsctl(*words, "--timeout", "100s", stdin=subprocess.DEVNULL, env={"HOME": work.name, "TMPDIR": work.name})


def example():
    with open(os.path.join(sys.argv[1], "sdk/manual/backups.md"), encoding="utf-8") as page:
        section = page.read().partition("### A Redis database")[2].partition("\n#")[0]
    return re.findall(r"^\$ kvsctl (.*)", section, re.M)


def archived_moment():
    moment = time.time_ns() // 1000000 + 1
    shortly("the archive has the database", lambda: any(t["name"] == "redis-0" and t.get("from") and t.get("until", 0) > moment
            for a in server.send("GET", "/v1/cluster/archives")["archives"] for t in a["tables"]))
    return moment


@contextlib.contextmanager
def working(*steps):
    """Repeats each step on one connection of its own. Yields a function that waits until all have made progress."""
    is_over, counts, failures = threading.Event(), [0] * len(steps), []

    def run(n, c):
        try:
            while not is_over.wait(0.001):
                steps[n](c)
                counts[n] += 1
        except BaseException as failure:  # also the exit of a check
            failures.append(repr(failure))

    def progress():
        before = list(counts)
        shortly("the clients go on", lambda: failures or all(now > then + 5 for now, then in zip(counts, before)))
        check(not failures, f"a client has failed: {failures}")

    threads = [threading.Thread(target=run, args=(n, server.client()), daemon=True) for n in range(len(steps))]
    for thread in threads:
        thread.start()
    progress()
    yield progress
    progress()
    is_over.set()
    for thread in threads:
        thread.join()
    check(not failures, f"a client has failed: {failures}")


def write(c, *words):
    """One that is in flight at the exchange may not learn its outcome."""
    reply = c(*words)
    check(not isinstance(reply, Error) or "outcome unknown" in reply, f"{words}: {reply}")
    return None if isinstance(reply, Error) else reply


def a_job_queue():
    def produce(c):
        write(c, "EVAL", ENQUEUE, 2, "jobs", "last")

    def consume(c):
        if job := write(c, "BLMOVE", "jobs", "taken", "RIGHT", "LEFT", 0.1):
            write(c, "EVAL", FINISH, 2, "taken", "done", job)

    def look(c):
        c.gives(b"open", "GET", "shop")

    c, blocked = server.client(), server.client()
    c("MSET", "shop", "open", "price", 10)
    blocked.send("BLPOP", "mail", 0)
    archived_moment()
    with working(produce, consume, consume, look) as progress:
        moment = archived_moment()
        c("SET", "price", 0)
        progress()
        last = int(c("GET", "last"))
        check(example(), "the manual has no example")
        for line in example():
            kvsctl(*re.sub(r"--at \S+", f"--at {moment}", line).replace("s3://backups/shop", archive).split())
        c.gives(b"10", "GET", "price")
    jobs = sorted(int(job) for key in ("jobs", "taken", "done") for job in c("LRANGE", key, 0, -1))
    check(jobs == list(range(1, int(c("GET", "last")) + 1)), f"jobs are missing, or there twice: {jobs}")
    c("RPUSH", "mail", "hello")
    check(blocked.read() == [b"mail", b"hello"], "a blocked client goes on waiting")
    c("SELECT", 9)
    c.gives(b"0", "GET", "price")
    check(int(c("GET", "last")) >= last, "the former database has the later writes")


def other_partitions():
    """Connections that know more partitions than there are, or fewer."""
    keys = [tag + b"k" for tag in tags(8)]

    def fan_out(c):
        c.gives([b"1"] * 8, "MGET", *keys)
        c.gives(8, "EXISTS", *keys)

    def count(c):
        c.gives(8, "DBSIZE")
        check(sorted(c("KEYS", "*")) == sorted(keys), "KEYS has each key once")

    def pipeline(c):
        replies = c.pipeline([command for key in keys for command in (("SET", key, 1), ("STRLEN", key), ("ECHO", key))])
        check(all(r == e or "outcome unknown" in str(r) for r, e in zip(replies, (e for key in keys for e in ("OK", 1, key)))), f"a pipeline gets {replies}")

    kvsctl("tables", "delete", "redis-0", "--confirm", "redis-0")
    server.create("redis-0", partitions=8, slots="on")
    c, cache = server.client(), server.client()
    for key in keys:
        c("SET", key, 1)
    kvsctl("backup", work.name + "/monday", "redis-0")
    cache("HELLO", 3)
    cache("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "news")
    with working(fan_out, count, pipeline) as progress:
        for partitions in 3, 1, 4, 2:
            kvsctl("restore", work.name + "/monday", "redis-0", "--replace", "--partitions", partitions)
            kvsctl("tables", "delete", "redis-0_replaced", "--confirm", "redis-0_replaced", "--force")
            progress()
    check(cache.read() == [b"invalidate", None], "a client cache is emptied")
    for tag in tags(2):
        key = b"news" + tag
        while True:  # until it has joined the last table, it is told to forget everything
            c("SET", key, 1)
            if cache.read() == [b"invalidate", [key]]:
                break


with (work := tempfile.TemporaryDirectory(prefix="kvs-restores-")):
    archive = work.name + "/archive"
    server = Server(PATIENT, f"plugins.service.backup.to={archive}", "plugins.service.backup.changes_every=20ms")
    a_job_queue()
    other_partitions()
    server.stop()
