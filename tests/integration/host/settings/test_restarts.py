# SPDX-License-Identifier: MIT
"""Runs restarts.py in namespaces of its own, since a dropped setting selects a default."""
import subprocess
import sys
from pathlib import Path

import pytest

ALONE = ["unshare", "--map-root-user", "--net", "--mount"]
USUAL = {
    "joined": "drop node.access.cluster_secret_file|port plugins.transport.rest.listen"
    "|drop plugins.transport.rest.tls.peer_ca|port plugins.transport.resp.listen",
    "alone": "taken plugins.transport.resp.listen|drop plugins.service.metadata",
}


def run(build, tmp_path, role, pattern):
    if subprocess.run([*ALONE, "true"]).returncode != 0:
        pytest.skip("no namespaces")
    script = Path(__file__).with_name("restarts.py")
    words = [sys.executable, "-B", script, build, tmp_path, role, pattern]
    assert subprocess.run([*ALONE, *words]).returncode == 0


@pytest.mark.parametrize("role", USUAL)
def test_usual_slips(build, tmp_path, role):
    run(build, tmp_path, role, USUAL[role])


@pytest.mark.parametrize("role", ["alone", "joined", "storage", "metadata"])
def test_every_setting(build, tmp_path, role):
    run(build, tmp_path, role, ".*")
