#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compares what this build does with what the last release did; see README.md.

    compare.py SOURCE_DIR BUILD_DIR SUBJECT

Each difference must be listed in differences.json with a reason, which must also be in the changelog."""
import fnmatch
import importlib
import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from released import cases, differences, fail

from harness import LAST_RELEASE

Json = dict[str, Any]


def matches(text: str, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatchcase(text, pattern) for pattern in patterns)


def is_intended(intended: list[Json], name: str, difference: str) -> bool:
    for entry in intended:
        if matches(name, entry["cases"]) and matches(difference, entry.get("what", ["*"])):
            entry["used"] = True
            return True
    return False


def main() -> None:
    source, build, subject = sys.argv[1:4]
    module = importlib.import_module(subject)
    intended = cases("differences").get(subject, [])
    recorded = Path(source, "tests/data/released", LAST_RELEASE)
    then = json.loads((recorded / f"{subject}.json").read_bytes())
    with tempfile.TemporaryDirectory() as folder:
        now = module.observe(source, build, folder, *([str(recorded)] if hasattr(module, "ON_RECORDED_DATA") else []))
    problems = [name + d for name in then for d in differences(then[name], now.get(name)) if not is_intended(intended, name, d)]
    page = " ".join(Path(source, "etc/upgrading.md").read_text(encoding="utf-8").replace("`", "").split())
    problems += ["missing in etc/upgrading.md: " + e["why"] for e in intended if e["why"] not in page]
    problems += ["differences.json: no longer needed: " + e["why"] for e in intended if not e.get("used")]
    if problems or not then:
        fail("\n".join([*problems, f"{len(problems)} differences from the last release, in {len(then)} cases"]))
    print(f"{len(then)} cases are as in the last release, with {len(intended)} intended differences")


if __name__ == "__main__":
    main()
