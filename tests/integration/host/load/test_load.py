# SPDX-License-Identifier: MIT
"""Offers each kind of request of kinds.py at five times what the server can do, with
callers that wait and with callers that give up. The server pauses once meanwhile.

Everything is judged by work: how many calls are served, beside how many the server has
just served without overload; and how much processor time it spends after the load.

The variable KVS_KINDS has a regular expression for the kinds to offer."""
import heapq
import os
import random
import re
import resource
import time
from pathlib import Path

import kinds
import pytest
from callers import LINKS, Callers
from harness import WAIT_S, Cluster, until

FACTOR, LOAD_S, PAUSE_AT_S, PAUSE_S = 5, 7, 1, 1
JUDGED_FROM_S = 4  # a server that falls behind has a large backlog by then
OPEN_MAX = 8000  # calls in progress, which is nearly all connections of a server
CHOSEN = [k for k in kinds.KINDS if re.search(os.environ.get("KVS_KINDS", ""), k)]


@pytest.fixture(scope="module")
def server(source, build):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    version, transports = (source, build), ("grpc", "resp")
    with Cluster(1, "node.threads=2", version=version, transports=transports) as c:
        c.wait_level()
        kinds.fill(c.servers[0])
        # With one processor, the server is slow enough for one process to overload it.
        processor = min(os.sched_getaffinity(0))
        for thread in os.listdir(f"/proc/{c.servers[0].process.pid}/task"):
            os.sched_setaffinity(int(thread), {processor})
        yield c.servers[0]


def processor_ticks(server):
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().split()
    return int(fields[13]) + int(fields[14])


def is_idle(server):
    before = processor_ticks(server)
    time.sleep(0.3)
    return processor_ticks(server) - before < 5


class Load:
    def __init__(self, server, crowd, bystander, rate, gives_up):
        self.server, self.crowd, self.bystander = server, crowd, bystander
        self.rate, self.gives_up = rate, gives_up
        self.deadlines, self.offered, self.random = [], 0, random.Random(1)

    def offer(self, count):
        for _ in range(count):
            self.offered += 1
            if len(self.crowd.open) >= OPEN_MAX:
                continue
            call = self.crowd.begin()
            if self.gives_up:
                deadline = time.monotonic() + self.random.uniform(0.8, 1.2)
                heapq.heappush(self.deadlines, (deadline, self.offered, call))

    def poll(self):
        while self.deadlines and self.deadlines[0][0] < time.monotonic():
            self.crowd.cancel(heapq.heappop(self.deadlines)[2])
        self.crowd.poll(0.001)
        self.bystander.poll(0)

    def run(self, seconds):
        """Returns how many calls of the crowd and of the bystander were served."""
        callers = self.crowd, self.bystander
        before = [c.outcomes["served"] for c in callers]
        began, first = time.monotonic(), self.offered
        while (passed := time.monotonic() - began) < seconds:
            due = first + int(FACTOR * self.rate * passed) - self.offered
            self.offer(min(due, 50))
            if not self.bystander.open:
                self.bystander.begin()
            self.poll()
        return [c.outcomes["served"] - n for c, n in zip(callers, before)]

    def drain(self):
        end = time.monotonic() + WAIT_S
        while self.crowd.open or self.bystander.open:
            assert time.monotonic() < end, "calls get no response"
            self.poll()


def test_each_method_for_items_has_a_kind(server):
    paths = server.must("GET", "/openapi.json")["paths"].values()
    methods = {v.get("operationId", "") for p in paths for v in p.values()}
    groups = "items.", "transactions.", "procedures."
    offered = {kind.split()[0] for kind in kinds.KINDS} | kinds.LEFT_OUT
    assert {m for m in methods if m.startswith(groups)} - offered == set()


@pytest.mark.parametrize("gives_up", [False, True], ids=["patient", "giving up"])
@pytest.mark.parametrize("kind", CHOSEN)
def test_overload(server, kind, gives_up):
    transport = kind.split()[0] if kind.split()[0] in LINKS else "rest"
    crowd = Callers(server, transport, kinds.KINDS[kind])
    with crowd, Callers(server, "rest", kinds.bystander) as bystander:
        until("a call is served", lambda: crowd.rate(4, 0.2))
        rate = crowd.rate(4, 1)
        load = Load(server, crowd, bystander, rate, gives_up)
        load.run(PAUSE_AT_S)
        with server.paused():
            load.run(PAUSE_S)
        load.run(JUDGED_FROM_S - PAUSE_AT_S - PAUSE_S)
        began = processor_ticks(server)
        served, bystanders = load.run(LOAD_S - JUDGED_FROM_S)
        ended = processor_ticks(server)
        served_before_drain = crowd.outcomes["served"]
        # A Redis client cannot be refused, so it has to leave.
        if transport == "resp":
            for call in list(crowd.open):
                crowd.cancel(call)
        load.drain()
    until("the server is idle", lambda: is_idle(server))
    share = served / (rate * (LOAD_S - JUDGED_FROM_S))
    backlog = (crowd.outcomes["served"] - served_before_drain) / load.offered
    afterwards = (processor_ticks(server) - ended) / max(ended - began, 100)
    print(
        f"\n{rate:.0f} a second, {load.offered / rate / LOAD_S:.1f} times offered; "
        f"share {share:.2f}, bystanders {bystanders}, backlog {backlog:.2f}, "
        f"work afterwards {afterwards:.1f}; {dict(crowd.outcomes)}"
    )
    assert set(+crowd.outcomes) <= {"served", "refused", "canceled"}
    assert set(bystander.outcomes) == {"served"}
    assert share > 1 / 8 and bystanders >= 5
    # A server that kept its backlog would have four fifths of the calls left.
    assert backlog < 1 / 3 and afterwards < 3
