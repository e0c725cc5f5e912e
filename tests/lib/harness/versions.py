# SPDX-License-Identifier: MIT
"""The programs of this checkout, or of a release.

    python3 tests/lib/harness/versions.py COMMIT      prints the folder of a release"""
import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

LAST_RELEASE = "3d8d8a0e"
AT_FLOOR = "3d8d8a0e"  # KVS_FLOOR_RELEASE
BELOW_FLOOR = "3764a381"  # the release before that
SOURCE = Path(__file__).resolve().parents[3]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kvs"
BUILD = """git -C "$0" archive "$1" | tar -x
cmake -S . -B build -G Ninja -DCMAKE_BUILD_TYPE=Release
ninja -C build sdk/all core/all plugins/all"""
SKIPPED = 77


class Version(NamedTuple):
    source: str
    build: str


def release(commit: str) -> Version:
    """Builds it once for all checkouts, unless $KVS_RELEASED/kvs-COMMIT has it."""
    given = os.environ.get("KVS_RELEASED")
    tree = Path(given or "", f"kvs-{commit}").resolve()
    if not given or not (tree / "build/bin/kvsd").exists():
        tree = CACHE / "released" / f"kvs-{commit}"
        tree.parent.mkdir(parents=True, exist_ok=True)
        with open(f"{tree}.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (tree / "complete").exists():
                build(commit, tree)
    return Version(str(tree), str(tree / "build"))


def build(commit: str, tree: Path) -> None:
    print(f"building the release {commit} in {tree}", file=sys.stderr)
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir()
    words = ["bash", "-eo", "pipefail", "-c", BUILD, str(SOURCE), commit]
    done = subprocess.run(words, cwd=tree, capture_output=True, text=True)
    if done.returncode != 0:
        said = (done.stdout + done.stderr)[-500:]
        print(f"skipped: {commit} cannot be built here: {said}", file=sys.stderr)
        sys.exit(SKIPPED)
    (tree / "complete").touch()


if __name__ == "__main__":
    print(release(sys.argv[1]).source)
