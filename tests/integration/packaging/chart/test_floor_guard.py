# SPDX-License-Identifier: MIT
"""The script of the check job refuses the rolling upgrade of a cluster below the floor."""
import os
import re
import subprocess
from pathlib import Path

import ports
import pytest
from old_cluster import old_cluster


@pytest.fixture
def floor(source: Path) -> int:
    header = (source / "sdk/include/kvs/plugin.h").read_text()
    return int(re.findall(r"#define KVS_FEATURE_FLOOR +(\d+)", header)[0])


def check(source: Path, build: Path, url: str) -> subprocess.CompletedProcess[str]:
    """For a change that restarts no server, so the other checks ask nobody."""
    env = {
        "PATH": f"{build}/bin:{os.environ['PATH']}",
        "KVS_ENDPOINTS": url,
        "NAMESPACE": "shop",
        "SELECTOR": "app=kvs",
        "NEW_metadata_replicas": "3",
        "NEW_storage_replicas": "3",
    }
    command = ["sh", str(source / "deploy/helm/kvs/scripts/check.sh")]
    return subprocess.run(command, env=env, capture_output=True, text=True)


def test_an_old_cluster_is_refused(source: Path, build: Path, floor: int) -> None:
    for level in None, floor - 1:
        with old_cluster(level) as (url, _):
            done = check(source, build, url)
        assert done.returncode == 1
        assert f"upgrade to 0.{floor}.0 first" in done.stdout
        assert "-n shop scale statefulset -l app=kvs --replicas=0" in done.stdout


def test_the_last_release_passes(source: Path, build: Path, floor: int) -> None:
    with old_cluster(floor) as (url, _):
        assert check(source, build, url).returncode == 0


def test_a_stopped_cluster_passes(source: Path, build: Path) -> None:
    assert check(source, build, f"http://127.0.0.1:{ports.reserve()}").returncode == 0
