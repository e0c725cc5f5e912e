# SPDX-License-Identifier: MIT
"""Sources and targets that are set up as in production, rather than with their defaults.

    deployments.py SOURCE_DIR BUILD_DIR [CASE..]"""
import atexit
import json
import os
import pty
import re
import signal
import subprocess
import sys
import tempfile

from relays import relay
from world import WORK, Kvs, Redis, check, connect, everything, reserve, same, shortly


class Following:
    def __init__(self, *words, terminal=None):
        self.log = tempfile.mkstemp(dir=WORK)[1]
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen((["setsid", "--ctty"] if terminal else []) + kvs.words("copy", *words, "--follow"),
                                            stdin=terminal or subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)
        atexit.register(self.process.kill)

    def said(self):
        with open(self.log, encoding="utf-8") as log:
            return log.read()

    def wait_for(self, text):
        shortly(f"it says '{text}'", lambda: self.process.poll() is not None or text in self.said())
        check(text in self.said(), self.said())
        return self

    def switch(self, status=0):
        self.process.send_signal(signal.SIGUSR1)
        out = self.process.communicate()[0]
        check(self.process.returncode == status and ("Start the programs" in self.said()) == (status == 0), self.said())
        return json.loads(out or "{}")


def fill(c, count, size=1):
    c.pipeline([("SET", i, b"x" * size) for i in range(count)])


def full_source():
    """Replies count towards maxmemory, so large ones would make the source evict keys."""
    redis = Redis("--maxmemory-policy", "allkeys-lru")
    for i in range(120):
        redis.c("HSET", i, "data", b"x" * 200000)
    used = int(redis.c("INFO", "memory").split(b"used_memory:")[1].split()[0])
    redis.c("CONFIG", "SET", "maxmemory", used + (6 << 20))
    kvs.ctl("check", redis.url, status=8)
    check(redis.c("DBSIZE") == 120, "reading has evicted keys")

    redis = Redis("--client-output-buffer-limit", "normal 4mb 0 0")
    redis.c("RPUSH", "small, then large", *range(100), *[b"x" * 100000] * 100)
    fill(redis.c, 400, 12000)
    kvs.ctl("copy", redis.url)


def source_evicts_at_the_switch():
    """It has no room for the replies of the last comparison."""
    redis = Redis("--maxmemory-policy", "allkeys-random")
    redis.c("ACL", "SETUSER", "default", "-@transaction")  # it evicts nothing within one
    fill(redis.c, 400, 8000)
    copy = Following(redis.url).wait_for("following")
    redis.c("CONFIG", "SET", "maxmemory", int(redis.c("INFO", "memory").split(b"used_memory:")[1].split()[0]) + 200000)
    copy.switch()
    check("has evicted keys" in copy.said() and kvs.c("DBSIZE") > redis.c("DBSIZE"), copy.said())


def full_target():
    fill(kvs.c, 1500, 2000)
    redis = Redis("--maxmemory", "3mb", "--maxmemory-policy", "allkeys-lru")
    kvs.ctl("copy", "--to", redis.url, "--merge", status=1, says=["has evicted keys", "again with --merge"])
    Following("--to", redis.url, "--replace").wait_for("following").switch(status=1)


def idle_timeouts():
    """Redis judges by `idle`. A real timeout would also hit a kvsctl that a busy machine holds up."""
    def are_kept_alive(server):
        times = re.findall(rb" age=(\d+) idle=(\d+)", server.c("CLIENT", "LIST"))
        return len(times) > 1 and all(int(age) >= 3 and int(idle) <= 1 for age, idle in times)

    source, target = Redis(), Redis()
    fill(source.c, 1)
    copies = [Following(source.url).wait_for("following"), Following("--to", target.url).wait_for("following")]
    shortly("no connection is idle", lambda: are_kept_alive(source) and are_kept_alive(target))
    connect(source.port)("SET", "late", 1)
    shortly("both follow", lambda: connect(target.port)("GET", "late"))
    for copy in copies:
        copy.process.kill()
        check("lost the connection" not in copy.said(), copy.said())


def outages():
    redis = Redis("--lua-time-limit", 10)
    fill(redis.c, 1500)
    copy = Following(redis.url, "--rate", 1500)
    shortly("it has begun", lambda: b"cmdstat_get:" in redis.c("INFO", "commandstats"))
    redis.c("CLIENT", "KILL", "TYPE", "normal")
    copy.wait_for("copied 1,500 keys, and following")
    with subprocess.Popen(["redis-cli", "-p", str(redis.port), "EVAL", "while true do end", "0"], stdout=subprocess.DEVNULL):
        try:
            copy.wait_for("is unavailable (BUSY")
        finally:
            redis.c("SCRIPT", "KILL")
    check(copy.switch()["copied"] == 1500, "the summary is that of a whole copy")


def kvs_is_down():
    """For longer than one request waits."""
    source, target, copies = Redis(), Redis(), []

    def starts(*words):  # on a busy machine, its first requests may time out
        copy = Following(*words, "--replace", "--timeout", "1s")
        shortly("it follows or ends", lambda: copy.process.poll() is not None or "following" in copy.said())
        copies.append(copy)
        return copy.process.poll() is None or not copies.pop()
    shortly("the copy to kvs starts", lambda: starts(source.url))
    shortly("the copy from kvs starts", lambda: starts("--to", target.url))
    kvs.kill()
    source.c("RPUSH", "late", 1)
    for copy in copies:
        copy.wait_for("retrying for up to")
    kvs.start()
    kvs.c = connect(kvs.port)
    shortly("both follow", lambda: target.c("LLEN", "late") == 1)
    for copy in copies:
        copy.process.kill()
        copy.process.wait()


def readers_and_losses():
    """Readers of streams do not delay the switch, and a key with a loss counts once, however often it changes."""
    redis = Redis("--databases", 32)
    redis.c.pipeline([("XADD", "s", 1, "a", 1), ("SELECT", 20), ("SET", "far", 1)])
    copy = Following(redis.url, "--lose", "databases").wait_for("following")
    redis.c.pipeline([("INCR", "far"), ("SELECT", 0)])
    copy.process.send_signal(signal.SIGUSR1)
    shortly("the switch is complete",
            lambda: redis.c.pipeline([("XREVRANGE", "s", "+", "-"), ("XREAD", "STREAMS", "s", 0)]) and copy.process.poll() is not None)
    check(copy.switch()["lost"] == {"databases": 1}, "the losses")


def early_enter():
    """One that was typed during the first copy must not end the following."""
    redis = Redis()
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"\n")
    copy = Following(redis.url, terminal=terminal).wait_for("press Enter")
    monitor = connect(redis.port)
    monitor("MONITOR")
    seen = [monitor.read() for _ in range(12)]
    check(not any("replication" in line for line in seen), "the switch has begun")
    os.write(keyboard, b"\n")
    copy.wait_for("Start the programs")


def replicas():
    primary = Redis("--repl-diskless-sync-delay", 0)
    fill(primary.c, 1)
    replica = Redis("--replicaof", "127.0.0.1", primary.port)
    shortly("the replica has the key", lambda: replica.c("DBSIZE") == 1)
    primary.stop()
    shortly("the link is down", lambda: b"master_link_status:down" in replica.c("INFO"))
    kvs.ctl("check", replica.url, status=8, says=f"Check that too: 127.0.0.1:{primary.port}")
    kvs.ctl("copy", replica.url, status=1, says="--lose changes")
    check(connect(kvs.port)("DBSIZE") == 0, "nothing is written")
    kvs.ctl("copy", replica.url, "--lose", "changes", says="without a link")
    kvs.ctl("verify", replica.url, status=1, says="--lose changes")
    kvs.ctl("verify", replica.url, "--lose", "changes")
    connect(kvs.port)("FLUSHALL")
    copy = Following(replica.url).wait_for("without a link to its primary").wait_for("following")
    copy.process.send_signal(signal.SIGUSR1)
    copy.wait_for("REPLICAOF NO ONE")
    replica.c("REPLICAOF", "NO", "ONE")
    copy.switch()


def failover():
    """The former primary does not know of it yet."""
    primary = Redis("--repl-diskless-sync-delay", 0)
    replica = Redis("--replicaof", "127.0.0.1", primary.port)
    shortly("the link is up", lambda: b"master_link_status:up" in replica.c("INFO"))
    copy = Following(primary.url).wait_for("following")
    replica.c("REPLICAOF", "NO", "ONE")
    shortly("the replica has left", lambda: b"connected_slaves:0" in primary.c("INFO"))
    copy.switch(1)
    check("has lost a replica" in copy.said(), copy.said())


def other_databases():
    redis = Redis("--databases", 1, "--rename-command", "FLUSHDB", "")
    fill(redis.c, 3)
    connect(kvs.port).pipeline([("SELECT", 3), ("SET", "old", 1)])
    kvs.ctl("copy", redis.url, "--replace", says="database 3 of kvs keeps its 1 key")
    check([k["key"] for k in kvs.ctl("verify", redis.url, status=8)["keys"]] == ["old"], kvs.said)
    redis.c("SET", "stale", 1)
    kvs.ctl("copy", "--to", redis.url, "--replace", status=1, says="--lose databases")
    connect(kvs.port).pipeline([("SELECT", 3), ("DEL", "old")])
    check(kvs.ctl("copy", "--to", redis.url, "--replace")["copied"] == redis.c("DBSIZE") == 3, kvs.said)


def database_appears():
    """--replace has not announced it, so it must not be emptied."""
    redis = Redis()
    redis.c.pipeline([("SELECT", 3), ("SET", "theirs", 1)])
    copy = Following("--to", redis.url, "--replace").wait_for("following")
    connect(kvs.port).pipeline([("SELECT", 3), ("SET", "ours", 1)])
    copy.wait_for("--db").switch(status=1)
    check(redis.c("KEYS", "*") == [b"theirs"], copy.said())


def deleted_table():
    redis = Redis()
    connect(kvs.port).pipeline([("SELECT", 3), ("SET", "gone", 1)])
    copy = Following("--to", redis.url).wait_for("copied 1 key")
    kvs.ask("DELETE", "/v1/tables/redis-3")
    shortly("its keys are deleted", lambda: copy.process.poll() is not None or b"db3" not in redis.c("INFO", "keyspace"))
    check(copy.process.poll() is None, copy.said())
    copy.process.kill()


def table_deleted_while_it_is_read():
    redis = Redis()
    connect(kvs.port).pipeline([("SELECT", 3), *(("SET", i, b"x" * 1000) for i in range(3000))])
    copy = Following("--to", redis.url, "--rate", 500)
    shortly("it has begun", lambda: b"db3" in redis.c("INFO", "keyspace"))
    kvs.ask("DELETE", "/v1/tables/redis-3")
    shortly("its keys are deleted", lambda: copy.process.poll() is not None or b"db3" not in redis.c("INFO", "keyspace"))
    copy.wait_for("and following").switch()


def cluster_node():
    bus = reserve()
    node, replica = (Redis("--cluster-enabled", "yes", "--cluster-port", port, "--repl-diskless-sync-delay", 0) for port in (bus, reserve()))
    replica.c("CLUSTER", "MEET", "127.0.0.1", node.port, bus)
    node.c("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    shortly("the cluster is up", lambda: b"state:ok" in node.c("CLUSTER", "INFO"))
    fill(node.c, 3)
    connect(kvs.port).pipeline([("SET", "of another node", 1), ("SELECT", 3), ("SET", "other", 1)])
    kvs.ctl("copy", node.url, "--merge")
    check(kvs.ctl("verify", node.url)["compared"] == 3, kvs.said)
    node.c.pipeline([("EVAL", "return redis.call('keys', '*')", 0), ("SET", "{a}" + "x" * 2000, 1)])
    notes = str(kvs.ctl("check", node.url, status=8)["notes"])
    check("SCAN and KEYS in a script need" in notes and "1 key with a {tag}" in notes, notes)
    node.c("DEL", "{a}" + "x" * 2000)
    shortly("the nodes have met", lambda: replica.c("CLUSTER", "REPLICATE", node.c("CLUSTER", "MYID")) == "OK")
    shortly("the replica has the keys", lambda: replica.c("DBSIZE") == 3 and b"state:ok" in replica.c("CLUSTER", "INFO"))
    check(kvs.ctl("verify", replica.url)["compared"] == 3, kvs.said)


def whole_cluster():
    """The steps of the manual, as it has them."""
    buses = [reserve() for _ in range(3)]
    nodes = [Redis("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
    for n, node in enumerate(nodes):
        node.c("CLUSTER", "ADDSLOTSRANGE", n * 5500, min(n * 5500 + 5499, 16383))
        node.c("CLUSTER", "MEET", "127.0.0.1", nodes[0].port, buses[0])
    shortly("the cluster is up", lambda: all(b"state:ok" in node.c("CLUSTER", "INFO") for node in nodes))
    commands = [*[("SET", f"key:{n}", n) for n in range(300)], *[("RPUSH", f"list:{n}", *range(2500)) for n in range(4)],
                ("XADD", "{a}s", 1, "f", "v"), ("XGROUP", "CREATE", "{a}s", "g", 0), ("SADD", "{a}b", *range(2500))]
    for node in nodes:
        node.c.pipeline(commands)  # each takes its own keys
    with open(sys.argv[1] + "/sdk/manual/migrating.md", encoding="utf-8") as manual:
        steps = re.search(r"### From Redis Cluster.*?```text\n(.*?)```", manual.read(), re.S)[1]
    target = Kvs()
    steps = steps.replace("old-1:6379 old-2:6379 old-3:6379", " ".join(f"127.0.0.1:{node.port}" for node in nodes))
    done = subprocess.run(["bash", "-ec", f'kvsctl() {{ "$0" "$@" --endpoint http://127.0.0.1:{target.rest_port}; }}\n' + steps,
                           target.build + "/bin/kvsctl"], capture_output=True, text=True, check=False)
    check(done.returncode == 0, done.stdout + done.stderr)
    same(everything(target, [0]), {key: value for node in nodes for key, value in everything(node, [0]).items()}, "the copy")
    kvs.ctl("copy", f"redis://127.0.0.1:{target.port}")
    same(everything(kvs, [0]), everything(target, [0]), "a copy of it over the Redis protocol")
    target.stop()


def streams():
    redis = Redis()
    redis.c.pipeline([*(("XADD", "s", i, "a", i) for i in (1, 2, 3)), ("XGROUP", "CREATE", "s", "g", 0),
                      ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"), ("XTRIM", "s", "MAXLEN", 2),
                      ("XADD", "set back", 2, "a", 1), ("XDEL", "set back", 2), ("XSETID", "set back", 1)])
    kvs.ctl("copy", redis.url, status=1, says="--lose groups")
    kvs.ctl("copy", redis.url, "--replace", "--lose", "groups", says="no longer pending")
    kvs.ctl("verify", redis.url)
    if redis.c("XNACK", "s", "g", "FAIL", "IDS", 1, 2) == 1:  # from Redis 8.8 on
        kvs.ctl("copy", redis.url, "--replace", status=1, says="--lose groups")


def pending_entries_that_are_not_lost() -> None:
    """They were delivered after the entries of the stream were read, or are acknowledged before the switch."""
    redis = Redis()

    def deliver(count: int) -> None:
        redis.c.pipeline([*[("XADD", "s", "*", "a", 1)] * count, ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")])

    redis.c("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    deliver(1001)
    with relay(redis.port, rb"XINFO\r\n\$6\r\nSTREAM", 1, lambda _: deliver(2000)) as port:
        copy = Following(f"redis://127.0.0.1:{port}").wait_for("following")
        check("pending" not in copy.said(), copy.said())
        copy.switch()
    check("warning" not in copy.said(), copy.said())
    redis.c("DEL", "s")  # a large key is copied again only after nine times as long as its copy took
    redis.c("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    deliver(5)
    copy = Following(redis.url, "--replace").wait_for("following")
    first = redis.c("XRANGE", "s", "-", "+", "COUNT", 1)[0][0]
    redis.c("XDEL", "s", first)
    copy.wait_for("before the switch")
    redis.c("XACK", "s", "g", first)
    copy.switch()
    check("warning" not in copy.said(), copy.said())
    redis.c("XTRIM", "s", "MAXLEN", 2)
    copy = Following(redis.url, "--replace", "--lose", "groups").wait_for("following")
    copy.switch()
    check("no longer pending" in copy.said(), copy.said())


def keys_are_not_counted() -> None:
    """INFO and DBSIZE say 0, as Kvrocks and Pika do. Kvrocks also accepts any SELECT, and ignores it."""

    def uncounted(data: bytes) -> bytes:
        return data.replace(b":keys=5", b":keys=0").replace(b"*1\r\n$6\r\nDBSIZE", b"*2\r\n$6\r\nEXISTS\r\n$1\r\n-")

    def one_database(data: bytes) -> bytes:
        return re.sub(rb"SELECT\r\n\$\d+\r\n\d+", b"SELECT\r\n$1\r\n0", uncounted(data))

    redis = Redis()
    for db in 3, 0:
        redis.c("SELECT", db)
        fill(redis.c, 5)
    for rewrite, count in (one_database, 5), (uncounted, 10):
        with relay(redis.port, b"SCAN", 0, lambda _: None, rewrite=rewrite) as port:
            url = f"redis://127.0.0.1:{port}"
            kvs.ctl("verify", url, status=8)
            kvs.ctl("copy", url, "--replace")
            kvs.ctl("verify", url)
            check(len(everything(kvs, [0, 1, 3])) == count, f"the copy has {everything(kvs, [0, 1, 3])}")
            kvs.ctl("copy", "--to", url, status=1, says="has 5 keys")


def wrong_servers():
    redis = Redis()
    redis.c("CONFIG", "SET", "maxclients", 1)
    kvs.ctl("copy", redis.url, status=6, says="max number of clients")
    port = reserve()
    with open(WORK + "/sentinel.conf", "w", encoding="utf-8") as f:
        f.write(f"port {port}\nbind 127.0.0.1\n")
    sentinel = subprocess.Popen(["redis-server", f.name, "--sentinel"], stdout=subprocess.DEVNULL)
    atexit.register(sentinel.kill)
    shortly("Sentinel listens", lambda: connect(port))
    kvs.ctl("copy", f"redis://127.0.0.1:{port}", status=1, says="is a Sentinel")


kvs = Kvs()
for case in (full_source, source_evicts_at_the_switch, full_target, idle_timeouts, outages, kvs_is_down, readers_and_losses, early_enter, replicas, failover, other_databases,
             database_appears, deleted_table, table_deleted_while_it_is_read, cluster_node, whole_cluster, streams,
             pending_entries_that_are_not_lost, keys_are_not_counted, wrong_servers):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        kvs.c("FLUSHALL")
        case()
kvs.stop()
print("copies work with servers as people run them")
