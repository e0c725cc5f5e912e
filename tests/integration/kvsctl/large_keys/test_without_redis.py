# SPDX-License-Identifier: MIT
"""A server without procedure-redis takes large Redis keys as plain items, into an empty table."""
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import ports
import pytest
import resp
import wire
from harness import Single
from stage import PART, Stage

FIELDS = {b"field %d" % i: b"value %d" % i * 4 for i in range(3000)}


@pytest.fixture
def lines(stage: Stage) -> list[bytes]:
    """The export of a large hash and a string."""
    table = stage.table()
    table.redis("HSET", "large", *(word for pair in FIELDS.items() for word in pair))
    table.redis("SET", "small", "s")
    exported: list[bytes] = table.export()
    assert any(PART.encode() in line for line in exported)
    return exported


@pytest.fixture
def server(source: Path, build: Path) -> Iterator[Single]:
    server = Single((source, build))
    server.api("POST", "/v1/tables", {"name": "redis-0", "partitions": 1})
    assert server.api("GET", "/v1/tables/redis-0/keys/layouts") == {"layouts": []}
    yield server
    server.stop()


def run(
    build: Path, server: Single, verb: str, lines: list[bytes]
) -> subprocess.CompletedProcess[bytes]:
    command = [str(build / "bin/kvsctl"), "--endpoint", server.url, verb, "redis-0"]
    return subprocess.run(command, input=b"".join(lines), capture_output=True)


def keys_of(server: Single) -> list[str]:
    page = server.api("GET", "/v1/tables/redis-0/items")
    return [item.get("key") for item in page["items"]]


def test_the_hash_is_whole(
    build: Path, stage: Stage, server: Single, lines: list[bytes]
) -> None:
    """Both in an export from there, and once the server has the plugin."""
    done = run(build, server, "import", lines)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["imported"] == len(lines)
    target = stage.table()
    target.load([run(build, server, "export", []).stdout])

    server.stop()
    port = ports.reserve()
    server.start(
        "plugins.procedure.redis={}", f"plugins.transport.resp.listen=127.0.0.1:{port}"
    )
    for redis in target.redis, resp.Client(("127.0.0.1", port), wire.WAIT_S, None):
        words = redis("HGETALL", "large")
        assert dict(zip(words[::2], words[1::2])) == FIELDS


def test_a_table_with_items_refuses_it(
    build: Path, server: Single, lines: list[bytes]
) -> None:
    server.api("PUT", "/v1/tables/redis-0/items/other", {})
    done = run(build, server, "import", lines)
    assert done.returncode == 1 and b"procedure-redis" in done.stderr
    assert keys_of(server) == ["other", "small"]


def test_missing_parts_are_reported(
    build: Path, server: Single, lines: list[bytes]
) -> None:
    done = run(build, server, "import", lines[:-1])
    assert done.returncode == 1 and b"may be incomplete" in done.stderr


def test_repeated_parts_do_not_hide_missing_ones(
    build: Path, server: Single, lines: list[bytes]
) -> None:
    half = lines[: len(lines) // 2 + 9]
    done = run(build, server, "import", half + half)
    assert done.returncode == 1 and b"more than once" in done.stderr
