# SPDX-License-Identifier: MIT
"""Expired data goes, however busy clients keep its partition."""
import itertools
import time

from harness import until

SPIN = "for i = 1, 2e7 do end"


def expired(client):
    return int(client("INFO", "stats").split(b"expired_keys:")[1].split()[0])


def test_keys_expire_between_long_calls(start):
    (s,) = start(1).servers
    clients = [s.redis() for _ in range(3)]
    fill = "for i = 1, 5000 do redis.call('SET', i, 1, 'PX', 200) end"
    until("a database", lambda: clients[0]("EVAL", fill, 0) is None)
    for client in clients[1:]:
        for _ in range(100):
            client.send("EVAL", SPIN, 0)
    assert any(expired(clients[0]) == 5000 for _ in range(20))


def test_a_write_waits_for_expired_keys(start):
    (s,) = start(1, "plugins.service.storage.memory_limit=16MiB").servers
    clients = [s.redis() for _ in range(16)]
    until("a database", lambda: clients[0]("DBSIZE") == 0)
    for turn in range(30):
        for n, client in enumerate(clients):
            row = b"SET %d:%d:%%d 0123456789 PX 1\r\n" % (turn, n)
            client.sock.sendall(b"".join(row % i for i in range(1000)))
        for client in clients:
            assert client.file.read(5000) == b"+OK\r\n" * 1000


def test_a_full_server_takes_writes_as_soon_as_its_keys_have_expired(start):
    (s,) = start(1, "plugins.service.storage.memory_limit=8MiB").servers
    client = s.redis()
    until("a database", lambda: client("DBSIZE") == 0)
    count = next(n for n in itertools.count() if client("SET", n, "x" * 9000) != "OK")
    at = int(time.time() * 1000) + 500
    for n in range(100):
        client("PEXPIREAT", count - 1 - n, at)
    while client("EXISTS", count - 1):
        pass
    assert client("SET", "k", 1) == "OK"
