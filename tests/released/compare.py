#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compares what this build does with what each release did; see README.md.

    compare.py SOURCE_DIR BUILD_DIR SUBJECT

Each difference must be listed in differences.json with a reason, which must also be in the manual on upgrading."""
import fnmatch
import importlib
import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from released import cases, differences, fail

Json = dict[str, Any]


def matches(text: str, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatchcase(text, pattern) for pattern in patterns)


def is_intended(intended: list[Json], release: str, name: str, difference: str) -> bool:
    for entry in intended:
        if release in entry["since"] and matches(name, entry["cases"]) and matches(difference, entry.get("what", ["*"])):
            entry["used"] = True
            return True
    return False


def main() -> None:
    source, build, subject = sys.argv[1:4]
    module = importlib.import_module(subject)
    intended = cases("differences").get(subject, [])
    observed: dict[tuple[str, ...], Json] = {}
    problems, count = [], 0
    for file in sorted(Path(source).glob(f"tests/data/released/*/{subject}.json")):
        release = file.parent.name
        sets = tuple(getattr(module, "AS_RELEASE", {}).get(release, ()))
        sets += (str(file.parent),) if hasattr(module, "ON_RECORDED_DATA") else ()
        if sets not in observed:
            with tempfile.TemporaryDirectory() as folder:
                observed[sets] = module.observe(source, build, folder, *sets) or {}
        for name, then in json.loads(file.read_text(encoding="utf-8")).items():
            count += 1
            problems += [f"{release}: {name}{d}" for d in differences(then, observed[sets].get(name))
                         if not is_intended(intended, release, name, d)]
    notes = "".join(Path(source, "etc", name).read_text(encoding="utf-8") for name in ("upgrading.md", "earlier-releases.md"))
    page = " ".join(notes.replace("`", "").split())
    problems += ["missing in etc/upgrading.md: " + e["why"] for e in intended if e["why"] not in page]
    problems += ["differences.json: no longer needed: " + e["why"] for e in intended if not e.get("used")]
    if problems or count == 0:
        fail("\n".join([*problems, f"{len(problems)} differences from released versions, in {count} cases"]))
    print(f"{count} cases are as in released versions, with {len(intended)} intended differences")


if __name__ == "__main__":
    main()
