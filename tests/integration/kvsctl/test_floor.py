# SPDX-License-Identifier: MIT
"""kvsctl refuses a cluster below the floor and says what to do, but still shows its health."""
import subprocess
from pathlib import Path

import pytest
from harness import Single
from old_cluster import old_cluster

ADVICE = "stop all servers at once, or go through"


def kvsctl(build: Path, url: str, words: str) -> subprocess.CompletedProcess[str]:
    command = [str(build / "bin/kvsctl"), "--endpoint", url, *words.split()]
    return subprocess.run(command, input="", capture_output=True, text=True)


@pytest.mark.parametrize("level", [None, 10])
@pytest.mark.parametrize(
    "words",
    [
        "backup monday",
        "restore monday",
        "import notes",
        "export notes",
        "redis copy dump.rdb",
        "redis pack redis-0",
        "partitions merge notes/0",
    ],
)
def test_no_data_is_moved(build: Path, level: int | None, words: str) -> None:
    with old_cluster(level) as (url, requests):
        done = kvsctl(build, url, words)
    assert done.returncode == 1 and ADVICE in done.stderr
    assert set(requests) <= {"GET /v1/metadata", "GET /v1/cluster"}


def test_an_unknown_method_is_explained(build: Path) -> None:
    with old_cluster(8) as (url, _):
        done = kvsctl(build, url, "nodes can-stop a")
    assert done.returncode == 1 and ADVICE in done.stderr


def test_its_health_is_shown(build: Path) -> None:
    with old_cluster(9) as (url, _):
        done = kvsctl(build, url, "cluster status")
    assert done.returncode == 0 and '"feature_level":9' in done.stdout


def test_item_commands_do_not_ask(source: Path, build: Path) -> None:
    server = Single((source, build))
    server.api("POST", "/v1/tables", {"name": "notes", "partitions": 1})
    for words in "items put notes a b", "items get notes a", "items delete notes a":
        done = kvsctl(build, server.url, words + " -v")
        assert done.returncode == 0 and "/items/a" in done.stderr
        assert "/v1/cluster" not in done.stderr
    server.stop()
