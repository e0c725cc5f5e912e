# SPDX-License-Identifier: MIT
"""Costly requests wait for others of their kind. That must not stop or lose any."""
import socket

import kinds
from callers import Call, Callers
from harness import Cluster, until

QUEUED = "kvs_requests_queued_total"


def outcomes_of(*crowds):
    def have_ended():
        for crowd in crowds:
            crowd.poll(0.01)
        return not any(crowd.open for crowd in crowds)

    until("all calls have ended", have_ended)
    return [dict(+crowd.outcomes) for crowd in crowds]


def test_batches_do_not_wait_for_each_other_on_two_servers(source, build):
    """The halves that are forwarded have the same kind as the whole batches."""
    puts = [dict(op="put", key=f"k{i:04}", json={"n": "x" * 5}) for i in range(1100)]
    batch = kinds.http("POST", "/v1/tables/t/batch", puts)
    with Cluster(2, "node.threads=1", version=(source, build)) as c:
        c.wait_for_all("is ready", lambda s: s.ask("GET", "/readyz")[0] == 200)
        until(
            "both are known",
            lambda: len(c.any().must("GET", "/v1/nodes")["nodes"]) == 2,
        )
        c.create("t", partitions=2, replication_factor=1)
        until("two lead", lambda: len({p["leader"] for p in c.partitions("t")}) == 2)
        crowds = [Callers(s, "rest", lambda _: Call([batch])) for s in c.servers]
        with crowds[0], crowds[1]:
            for crowd in crowds:
                crowd.rate(1, 0.2)
                crowd.outcomes.clear()
            for crowd in crowds * 200:
                crowd.begin()
            served = [o.get("served", 0) for o in outcomes_of(*crowds)]
        assert sum(served) > 40 and all(s.metric(QUEUED) for s in c.servers)


def test_waiters_for_one_item_keep_no_others_out(source, build):
    def patch(key):
        target = f"/v1/tables/t/items/{key}?where={kinds.EVERY_LINE}"
        return lambda _: Call([kinds.http("PATCH", target, {"n": 1}, kinds.MERGE)])

    with Cluster(1, "node.threads=1", version=(source, build)) as c:
        server = c.servers[0]
        c.wait_level()
        c.create("t", partitions=8)
        for key in "held", "free":
            server.must("PUT", f"/v1/tables/t/items/{key}", kinds.DOCUMENT)
        crowd, other = (Callers(server, "rest", patch(k)) for k in ("held", "free"))
        with crowd, other:
            other.rate(1, 0.2)
            other.outcomes.clear()
            get = dict(table="t", op="get", key="held", select="$.n")
            server.must("POST", kinds.COMMIT + "?reservation=r&reserve=2s", [get])
            for _ in range(100):
                crowd.begin()
            crowd.poll(0.1)
            other.begin()
            assert outcomes_of(other) == [{"served": 1}]
            crowd.poll(0)
            assert crowd.outcomes["served"] < 5


def test_a_redis_write_before_a_close_outlasts_an_overload(source, build):
    script = "for i = 1, 3000000 do end return redis.call('INCR', KEYS[1])"
    slow = "EVAL", script, 1, "{a}n"
    version = source, build
    with Cluster(1, "node.threads=1", version=version, transports=["resp"]) as c:
        server = c.servers[0]
        c.wait_level()
        with Callers(server, "resp", lambda _: Call([kinds.redis(*slow)])) as crowd:
            until("a script runs", lambda: crowd.rate(1, 0.1))
            writers = [server.redis() for _ in range(20)]
            # A request is refused after three seconds. These take six.
            for _ in range(int(6 * (rate := crowd.rate(2, 1)))):
                crowd.begin()
                crowd.poll(0)
            for i, writer in enumerate(writers):
                writer.send("SET", f"{{a}}k{i}", 1)
                writer.sock.shutdown(socket.SHUT_WR)
            for _ in range(int(rate)):
                crowd.begin()
                crowd.poll(0)
            assert {writer.read() for writer in writers} == {"OK"}
            assert server.metric(QUEUED) > 0
