# SPDX-License-Identifier: MIT
"""A higher role for one table neither hides another table, nor reaches it."""
import os
import struct
from collections.abc import Iterator

import pytest
from company import Provider, configure, whoami
from resp import encode
from harness import shortly
from wire import expect
from world import TOKENS, Server, tls, with_tokens

SMALL = "plugins.service.storage.memory_limit=32MiB"
issuer = Provider()


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    configure(
        {"oidc": issuer.settings()},
        "+admin redis-1,redis-channels,own oidc group shop",
        "+operator shared oidc group shop",
        "+operator redis-2 deny=psubscribe oidc group shop",
        "+viewer redis-0,seen oidc group shop",
        "+admin redis-0 oidc group home",
        "+operator redis-1 oidc group oncall",
        "+writer redis-* deny=flushdb oidc group developers",
    )
    one = Server(*tls(), *with_tokens(), SMALL)
    one.create("redis-0", "redis-1", "redis-2", "redis-channels", "own")
    shortly("it has the keys", lambda: "role" in whoami(one, issuer.token("shop")))
    yield one
    one.stop()


def test_notifications_of_each_readable_database(server: Server) -> None:
    admin, member = server.redis(TOKENS["admin"]), server.redis(issuer.token("shop"))
    member("PSUBSCRIBE", "__keyevent@*")
    for database in 2, 0, 1:
        admin("PUBLISH", f"__keyevent@{database}__:set", database)
    assert member.read()[-1] == b"0"
    assert member.read()[-1] == b"1"
    assert "NOPERM" in member("SET", "k", 1)


@pytest.mark.parametrize("group", ["oncall", "home"])
@pytest.mark.parametrize("database", [0, 1, 2])
def test_a_second_grant_leaves_the_functions_shared(
    server: Server, group: str, database: int
) -> None:
    program = server.redis(TOKENS["admin"])
    developer = server.redis(issuer.token("developers", group))
    version = f"{group} {database}"
    code = (
        f"#!lua name=l\nredis.register_function('v', function() return '{version}' end)"
    )
    developer("SELECT", database)
    assert developer("FUNCTION", "LOAD", "REPLACE", code) == b"l"
    assert developer("FCALL", "v", 0) == program("FCALL", "v", 0) == version.encode()
    assert "NOPERM" in developer("CONFIG", "RESETSTAT")
    assert developer("CLIENT", "LIST").count(b"\n") <= 3  # only her own connections


def test_a_rename_needs_its_role_for_both_names(server: Server) -> None:
    for name, status in ("seen", 403), ("shared", 200):
        body, token = {"name": name}, issuer.token("shop")
        answer = server.http("POST", "/v1/tables/own/rename", body, token)
        assert answer.status == status, answer.body


def test_a_burst_cuts_only_its_own_subscribers(server: Server) -> None:
    heavy, idle, writer = (server.redis(TOKENS["admin"]) for _ in range(3))
    idle("SUBSCRIBE", "quiet")
    for pattern in "loud", "loud*", "l*", "lo*":
        heavy("PSUBSCRIBE", pattern)
    burst = "for i=1,150 do redis.call('PUBLISH','loud',ARGV[1]) redis.call('PUBLISH','quiet',i) end"
    assert writer("EVAL", burst, 0, "x" * 100_000) is None
    assert [int(idle.read()[-1]) for _ in range(150)] == list(range(1, 151))
    shortly("the heavy one is gone", lambda: writer("PUBLISH", "loud", 1) == 0)
    with pytest.raises(OSError):
        while heavy.read():
            pass


def test_events_on_their_way_cut_nobody() -> None:
    """The test is the transport. The memory fills up before its next poll."""
    limit = (
        "plugins.service.storage.memory_limit=64MiB"  # for the request and its event
    )
    server = Server(*tls(), *with_tokens(), limit)
    server.create("redis-0", "redis-channels")
    line, writer = struct.pack("<Q", 77), server.redis(TOKENS["admin"])

    def sized(body: bytes) -> bytes:
        return bytes([len(body)]) + body

    def call(frame: bytes) -> tuple[bytes, bytes]:
        path = "/v1/tables/redis-channels/procedures/redis/read"
        token = ("Authorization", f"Bearer {TOKENS['admin']}")
        output = expect(server.ask("POST", path, frame, (token,)), 200).body
        end = len(output) - 8 - struct.unpack("<I", output[-8:-4])[0]
        return output[:end], output[end:-8]

    def poll(received: int) -> bytes:
        context = line + incarnation + struct.pack("<QB", received, 1)
        return call(b"\0\2\x09\3\0" + sized(context))[0]

    for number, channel in enumerate(("large", "small")):
        member = sized(b"\1" + sized(line + struct.pack("<II", number, 1)))
        _, notes = call(b"\0\3\5\3\0\0" + member + encode(["SUBSCRIBE", channel]))
        incarnation = notes[notes.index(b"\x0a\x08") + 2 :][:8]
    assert writer("PUBLISH", "large", bytes(7 << 20)) == 1
    carried = poll(0)
    assert len(carried) > 7 << 20
    shortly("full", lambda: writer("SET", os.urandom(8), os.urandom(500_000)) != "OK")
    writer("PUBLISH", "small", "still here")
    assert b"still here" in poll(len(carried))
    server.stop()
