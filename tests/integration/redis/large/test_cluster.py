# SPDX-License-Identifier: MIT
"""Long values on three servers, which talk over HTTP or over gRPC."""
import random
import signal

import pytest
from harness import until

MIB = 1 << 20
LONGEST = random.Random(0).randbytes(MIB + 1) * 127 + b"x" * (MIB - 127)


def cluster_of(start, transport, *settings):
    c = start(*settings, count=3, transports={"resp", transport} - {"rest"})
    until("level 10", lambda: c.any().must("GET", "/v1/cluster")["feature_level"] >= 10)
    c.create("redis-0", max_value_bytes="16MiB")
    until("all are in sync", lambda: len(c.partition("redis-0")["isr"]) == 3)
    leader = c.leader("redis-0")
    return c, leader, [s for s in c.servers if s is not leader]


@pytest.mark.parametrize("transport", ["rest", "grpc"])
def test_any_server_takes_them_and_they_survive_the_leader(start, transport):
    _, leader, (first, second) = cluster_of(start, transport)
    assert first.redis()("SET", "s", LONGEST) == "OK"
    assert second.redis()("HSET", "h", "f", LONGEST) == 1
    is_read = first.redis()("HGET", "h", "f") == LONGEST
    assert is_read
    leader.stop(signal.SIGKILL)
    for server in first, second:
        r = server.redis()
        is_kept = r("GET", "s") == LONGEST and r("HGET", "h", "f") == LONGEST
        assert is_kept


def test_a_lower_message_size_max_is_named(start):
    limit = "plugins.transport.grpc.message_size_max=32MiB"
    _, leader, (other, _) = cluster_of(start, "grpc", limit)
    assert leader.redis()("SET", "s", LONGEST[: 40 * MIB]) == "OK"
    r = other.redis()
    assert "message_size_max" in r("SET", "s", LONGEST[: 41 * MIB])
    assert "message_size_max" in r("GET", "s")
    assert r("STRLEN", "s") == 40 * MIB
