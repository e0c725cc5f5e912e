# SPDX-License-Identifier: MIT
"""The harness for the scripts of this folder. With KVS_ENCRYPTED, each server has a key of its own."""
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import harness
from harness import RAFT, WAIT_S, WAL, Process, Server, filled, kill, kvsctl, named, until  # noqa: F401
from ports import reserve  # noqa: F401


class Cluster(harness.SmallCluster):
    def __init__(self, count, *settings, folders=None):
        super().__init__(count, *settings, version=folders or sys.argv[1:3], has_keys=bool(os.environ.get("KVS_ENCRYPTED")))


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def photograph(s, target):
    """Copies the data directory as a snapshot of its disk would."""
    with s.paused():
        copy(s.data, target)


def set_clock(s, seconds):
    with open(s.data + ".clock", "r+b" if os.path.exists(s.data + ".clock") else "wb") as file:
        file.write(b"--000000%+012d-" % seconds)


def run_tests(*tests):
    for test in tests:
        if test.__name__ in (sys.argv[3:] or [test.__name__]):
            test()
            print(test.__name__ + ": ok", flush=True)
