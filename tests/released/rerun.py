#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Runs the end-to-end tests of the last release against the programs of this build.

    rerun.py SOURCE_DIR BUILD_DIR [CTEST_OPTION..]

The release is built with its tests, and gets this build's programs, plugins and client
library. Its settings files, manual and other clients stay. A test that fails is a break,
unless rerun.toml says why it had to be adapted or left out."""
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

Entry = dict[str, Any]
PROGRAMS = ("bin/kvs*", "lib/kvs/plugins/*.so", "lib/libkvs*.so.?")
SKIPPED = 77


def run(folder: Path, *words: object) -> None:
    subprocess.run([str(word) for word in words], cwd=folder, check=True)


def build_release(source: Path, commit: str, tree: Path) -> None:
    if (tree / "build/complete").exists():
        return
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=source).returncode:
        print(f"skipped: {commit} is not in the history of this folder")
        sys.exit(SKIPPED)
    shutil.rmtree(tree, ignore_errors=True)
    run(source, "git", "clone", "--quiet", "--no-checkout", ".", tree)
    run(tree, "git", "checkout", "--quiet", commit)
    steps = ". packaging/dev.d/common.sh; build_release; build_javascript"
    run(tree, "bash", "-eo", "pipefail", "-c", steps)
    (tree / "build/complete").touch()


def check_reason(entry: Entry, upgrading: str) -> None:
    if "internal" not in entry and entry["corrected"] not in upgrading:
        sys.exit(f"etc/upgrading.md does not say: {entry['corrected']}")


def adapt(tree: Path, entry: Entry) -> None:
    file = tree / entry["file"]
    if entry["was"] not in file.read_text():
        sys.exit(f"{entry['file']} does not have: {entry['was']}")
    file.write_text(file.read_text().replace(entry["was"], entry["is"]))


def programs_copy(build: Path, former: Path) -> None:
    for pattern in PROGRAMS:
        files = list(build.glob(pattern)) or sys.exit(f"{build} has no {pattern}")
        for file in files:
            shutil.copy(file, former / file.relative_to(build))
    for script in former.glob("*/*/**/cmake_install.cmake"):  # not that of the shop
        text = script.read_text()
        script.write_text(text.replace(f'OLD_RPATH "{former}', f'OLD_RPATH "{build}'))


def main() -> int:
    source, build = (Path(word).resolve() for word in sys.argv[1:3])
    plan = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    tree = build / "released" / f"tests-{plan['release']}"
    adapted, left_out = plan.get("adapted", []), plan.get("left_out", [])
    for entry in adapted + left_out:
        check_reason(entry, (source / "etc/upgrading.md").read_text())
    build_release(source, plan["release"], tree)
    run(tree, "git", "checkout", "--quiet", ".")
    for entry in adapted:
        adapt(tree, entry)
    programs_copy(build, tree / "build")
    names = "|".join(entry["tests"] for entry in left_out)
    words = ["ctest", "--output-on-failure", "--no-tests=error", "-L", "^integration$"]
    words += ["-LE", "^long$", "-E", f"^({names})$"]
    words += ["-j", str(3 * len(os.sched_getaffinity(0))), *sys.argv[3:]]
    return subprocess.run(words, cwd=tree / "build").returncode


if __name__ == "__main__":
    sys.exit(main())
