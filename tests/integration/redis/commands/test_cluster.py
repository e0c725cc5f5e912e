# SPDX-License-Identifier: MIT
"""Commands of plugins on three servers."""
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from serving import PLUGINS, ask, cluster_of, connect, refused, until

LIMIT = 10**9


def test_it_counts_once_through_failovers(source, build):
    def work(r, key, is_over):
        while not is_over.is_set():
            take = "RATE.TAKE", key, LIMIT, LIMIT
            replies = r.pipeline([take, ("PROBE.READ", key, "GET", key)] * 5)
            for taken, read in zip(replies[::2], replies[1::2]):
                counts[key] += 1
                assert taken[:2] == [1, LIMIT - counts[key]]
                assert int(read) == counts[key]

    def go_on():
        before = dict(counts)
        until(
            "progress",
            lambda: any(run.done() for run in runs)
            or all(counts[key] > before[key] + 10 for key in counts),
        )

    counts = dict.fromkeys("abcd", 0)
    with cluster_of(source, build, 3, PLUGINS) as c, ThreadPoolExecutor(4) as pool:
        c.create("redis-0")
        for _ in range(2):
            until("all are in sync", lambda: len(c.partition("redis-0")["isr"]) == 3)
            leader, is_over = c.leader("redis-0"), threading.Event()
            port = next(s for s in c.servers if s is not leader).ports["resp"]
            runs = [pool.submit(work, connect(port), key, is_over) for key in counts]
            try:
                go_on()
                leader.stop(signal.SIGKILL)
                go_on()
            finally:
                is_over.set()
            for run in runs:
                run.result()
            leader.start()


def test_a_leader_without_the_plugin_refuses_the_transaction(source, build):
    with cluster_of(source, build, 3) as c:
        c.create("redis-0", replication_factor=1)
        leader = c.leader("redis-0")
        other = next(s for s in c.servers if s is not leader)
        until("it is ready", lambda: other.ask("GET", "/readyz")[0] == 200)
        other.stop()
        other.start(PLUGINS)
        r = other.redis()
        lines = "MULTI", "SET a 1", "RATE.TAKE b 1 9000", "SET c 1", "EXEC"
        assert refused(ask(r, lines[2]), f"on the server '{leader.name}'")
        assert refused([ask(r, line) for line in lines][-1], "EXECABORT")
        assert refused(r.pipeline([line.split() for line in lines])[-1], "EXECABORT")
        assert r("DBSIZE") == 0
        until(
            "advice",
            lambda: "command.rate is missing on" in other.ctl("cluster", "status")[1],
        )
