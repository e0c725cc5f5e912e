# SPDX-License-Identifier: MIT
"""Long values on three servers, which talk over HTTP or over gRPC."""
import random
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import until

MIB = 1 << 20
LONGEST = random.Random(0).randbytes(MIB + 1) * 127 + b"x" * (MIB - 127)


def cluster_of(start, transport, *settings):
    c = start(*settings, count=3, transports={"resp", transport} - {"rest"})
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


@pytest.mark.parametrize("transport", ["rest", "grpc"])
def test_many_clients_of_other_servers_do_not_fill_the_leader(start, transport):
    _, leader, (first, second) = cluster_of(start, transport)
    value = LONGEST[: 40 * MIB]
    assert leader.redis()("SET", "s", value) == "OK"
    clients = [server.redis() for server in (first, second) * 10]
    with ThreadPoolExecutor(len(clients)) as pool:
        assert all(pool.map(lambda r: r("GET", "s") == value, clients))
    status = Path(f"/proc/{leader.process.pid}/status").read_text()
    maps = Path(f"/proc/{leader.process.pid}/maps").read_text()
    if "libjemalloc" in maps:  # a sanitizer keeps freed memory
        assert int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 < 500 * MIB
