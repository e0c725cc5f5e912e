# SPDX-License-Identifier: MIT
"""Makes one dimension of a cluster larger, and fails if a cost grows faster than the job.

`pytest-3 -s` prints all figures."""
import itertools
import signal
import time
from pathlib import Path

import pytest
from harness import until

BASE = dict(loops=3, partitions=24, connections=30, waiters=30, tokens=3, servers=3)
FACTORS = dict.fromkeys(BASE, 10) | {"servers": 3}  # nine can be members
IDLE_S = 8  # a poll lasts so long
REPORT_S = 2  # twice the time after which a table's metrics are brought up to date
TURNS = 600
SLACK = 2

# Each cost may grow in proportion to these dimensions, and not with the others.
JOB = {
    "polls": {"partitions", "servers"},
    "idle messages": {"partitions", "servers"},
    "idle wake-ups": {"partitions", "servers"},
    "memory of a listener": {"partitions", "servers"},
    "memory of a busy connection": set(),
    "messages of a pipeline": {"servers"},
    "wake-ups of a pipeline": {"servers"},
    "bytes of a pipeline": set(),
    "messages of a PUBLISH": {"tokens", "servers"},
    "wake-ups of a PUBLISH": {"tokens", "servers", "waiters"},
    "bytes of a PUBLISH": {"tokens", "servers"},
}


def total(servers, *metric):
    return sum(s.metric(*metric) for s in servers)


def memory(servers):
    return total(servers, "kvs_memory_bytes", "transport.resp")


def counts(servers):
    files = [
        f for s in servers for f in Path(f"/proc/{s.process.pid}").glob("task/*/status")
    ]
    sleeps = (f.read_text().split("\nvoluntary_ctxt_switches:")[1] for f in files)
    return {
        "wake-ups": sum(int(text.split()[0]) for text in sleeps),
        "messages": total(servers, "kvs_requests_total"),
    }


def sent_bytes(servers):
    """Servers add to this metric only now and then."""
    time.sleep(REPORT_S)
    return total(servers, "kvs_table_sent_bytes_total")


def cost(servers, name, work):
    """`work` returns by how much its counts are to be divided."""
    before = {"bytes": sent_bytes(servers)} | counts(servers)
    amount = work()
    after = counts(servers) | {"bytes": sent_bytes(servers)}
    return {name % k: (n - before[k]) / amount for k, n in after.items()}


def idle():
    began = time.monotonic()
    time.sleep(IDLE_S)
    return time.monotonic() - began


def listen(connect, count):
    """Each of them caches keys of all partitions, and subscribes."""
    listeners = [connect() for _ in range(count)]
    for client in listeners:
        client.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"]])
        client.pipeline([["MGET", *range(1000)], ["SUBSCRIBE", "news"]])
    return listeners


def measure(c, connect, shape):
    def pipelines():
        for turn, client in zip(range(TURNS), itertools.cycle(clients)):
            client.pipeline([["GET", f"{turn}:{i}"] for i in range(8)])
        return TURNS

    def messages():
        for _ in range(TURNS // 10):
            assert clients[0]("PUBLISH", "news", "x" * 10000) == len(listeners)
            assert all(client.read()[0] == b"message" for client in listeners)
        return TURNS // 10

    servers, empty = c.servers, memory(c.servers)
    listeners = listen(connect, shape["waiters"])
    clients = [connect() for _ in range(shape["connections"])]
    until(
        "threads are shared", lambda: total(servers, "kvs_loop_threads") == len(servers)
    )
    found = cost(servers, "idle %s", idle)
    found["polls"] = total(servers, "kvs_changes_waiting")
    found["memory of a listener"] = (memory(servers) - empty) / len(listeners + clients)
    found |= cost(servers, "%s of a pipeline", pipelines)
    found |= cost(servers, "%s of a PUBLISH", messages)
    found["memory of a busy connection"] = busy_memory(servers[0])
    return found


def busy_memory(server):
    """Each second, connections give up what they keep. So the most of some tries counts."""
    client, most = server.redis(), 0
    for _ in range(5):
        before = memory([server])
        for turn in range(40):
            client.pipeline([["GET", f"{turn}:{i}"] for i in range(8)])
        most, client = max(most, memory([server]) - before), server.redis()
    return most


@pytest.fixture
def play(start, tokens):
    made = [tokens.new(f"user-{n}") for n in range(BASE["tokens"] * FACTORS["tokens"])]

    def run(shape):
        def connect():
            turn, place = divmod(next(numbers), len(c.servers))
            return c.servers[place].redis(made[(turn + 10 * place) % shape["tokens"]])

        loops, numbers = f"node.threads={shape['loops']}", itertools.count()
        c = start(shape["servers"], loops, *tokens.settings, token=made[0])
        c.wait_whole()
        c.create(
            "redis-0", partitions=shape["partitions"], slots="on", replication_factor=3
        )
        c.create("redis-channels", replication_factor=3)
        c.wait_whole()
        found = measure(c, connect, shape)
        for s in c.servers:
            s.stop(signal.SIGKILL)
        return found

    return run


@pytest.fixture(scope="module")
def base():
    return {}


@pytest.mark.parametrize("dimension", BASE)
def test_costs_grow_only_with_the_job(play, base, dimension):
    base.update(base or play(BASE))
    found = play(BASE | {dimension: BASE[dimension] * FACTORS[dimension]})
    excess = {}
    for name, reasons in JOB.items():
        print(f"{dimension}: {name}: {base[name]:.1f} -> {found[name]:.1f}")
        allowed = SLACK * (FACTORS[dimension] if dimension in reasons else 1)
        if found[name] > allowed * base[name]:
            excess[name] = base[name], found[name]
    assert not excess
