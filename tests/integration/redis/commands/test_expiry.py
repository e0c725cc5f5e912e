# SPDX-License-Identifier: MIT
"""What has been reported as expired does not come back (R16)."""
import signal

import pytest
from serving import ask, cluster_of, until

TABLE = "/v1/tables/redis-0"
LIFE_MS = 5000
CASES = {  # what lets it expire, and what renews it
    "key": ("PEXPIRE h %d", "PERSIST h"),
    "field": ("HPEXPIRE h %d FIELDS 1 f", "HPERSIST h FIELDS 1 f"),
}


@pytest.mark.parametrize("expire, renew", CASES.values(), ids=CASES)
def test_renewal_that_only_a_former_leader_has(source, build, expire, renew):
    def await_lead(server):
        def leader():
            return other.must("GET", TABLE + "/partitions")["partitions"][0]["leader"]

        until(server.name + " leads", lambda: leader() == server.name)

    def versions():
        path = TABLE + "/items?prefix=h&read=uncommitted&values=false"
        return [item["version"] for item in first.must("GET", path)["items"]]

    with cluster_of(source, build, 3, "plugins.transport.resp.retry_timeout=1s") as c:
        c.create("redis-0", replication_factor=2)
        until("both are in sync", lambda: len(c.partition("redis-0")["isr"]) == 2)
        first, isr = c.leader("redis-0"), c.partition("redis-0")["isr"]
        second = next(s for s in c.servers if s.name in isr and s is not first)
        other = next(s for s in c.servers if s.name not in isr)
        c.create(filler := "filler")
        while c.leader(filler) is not first:
            c.create(filler := filler + "1")
        c.wait_whole()
        r = first.redis()
        assert ask(r, "HSET h f v") == 1
        assert ask(r, expire % LIFE_MS) in (1, [1])
        first.must("PUT", f"{TABLE}/items/timer?ttl={LIFE_MS}ms", 1)
        timer = TABLE + "/items/timer?read=any"
        until("the follower knows", lambda: second.ask("GET", timer)[0] == 200)
        before = versions()

        with second.paused():
            for _ in range(3):  # so that no fetch is left to take the renewal along
                first.must("PUT", f"/v1/tables/{filler}/items/k?acks=leader", 1)
            r.send(*renew.split())
            until("the renewal", lambda: versions() != before)
            first.signal(signal.SIGSTOP)
        await_lead(second)
        until("the deadline", lambda: second.ask("GET", timer)[0] == 404)
        is_gone = ask(second.redis(), "HGET h f") is None

        with second.paused():
            first.signal(signal.SIGCONT)
            await_lead(first)
        first.must("PUT", TABLE + "/items/later", 1)
        assert not is_gone or ask(first.redis(), "HGET h f") is None, "it has come back"


def test_read_any_needs_no_commit_of_a_new_leader(source, build):
    def leader():
        return other.must("GET", "/v1/tables/t/partitions")["partitions"][0]["leader"]

    items = "/v1/tables/t/items"
    with cluster_of(source, build, 3) as c:
        c.create("t", replication_factor=2)
        until("both are in sync", lambda: len(c.partition("t")["isr"]) == 2)
        first, isr = c.leader("t"), c.partition("t")["isr"]
        second = next(s for s in c.servers if s.name in isr and s is not first)
        other = next(s for s in c.servers if s.name not in isr)
        first.must("PUT", f"{items}/a?ttl={LIFE_MS}ms", 1)
        first.must("PUT", items + "/b", 1)
        second.must("GET", items + "/b?read=any")
        first.stop(signal.SIGKILL)
        until("the second leads", lambda: leader() == second.name)
        until(
            "the deadline", lambda: second.ask("GET", items + "/a?read=any")[0] == 404
        )

        status, page = second.ask("GET", items + "?read=any")
        assert status == 200, page
        assert [item["key"] for item in page["items"]] == ["b"]
