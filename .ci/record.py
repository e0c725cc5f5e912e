#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Remembers which tests of a schedule have passed with which inputs, for .ci/run.

    record.py SCHEDULE missing [PATTERN]   the tests that a release still needs, or those of a name
    record.py SCHEDULE unfinished          those that --full needs after the quick ones
    record.py SCHEDULE waiting SECONDS     the long tests that have waited longest
    record.py SCHEDULE follow START        copies the output of ctest, and records it
    record.py SCHEDULE quick START         records that the quick tests passed

SCHEDULE is a directory of ctest. The first three print a list for `ctest -I`, if any.
START has what inputs.py printed before the build: once a file has changed, nothing counts as passed.
`follow` fails if a test has failed in another way than by running out of time."""
import json
import os
import re
import select
import subprocess
import sys
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from inputs import Inputs, Start, Test

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
AFTER_QUICK = {"gate", "remaining", "sanitized", "job"}  # the other tests of --full
RESULT = re.compile(r" *\d+/\d+ Test +#(\d+): (\S+) \.*[ *]+(\w+).* ([\d.]+) sec$")
RECORDING = ("follow", "quick")
KEYS_KEPT = 16  # for each test, so that checkouts do not displace each other
UNKNOWN_S = 60.0


@dataclass
class History:
    passed: list[str] = field(default_factory=list)  # keys of inputs
    tried_at: float = 0.0
    seconds: float = UNKNOWN_S


def file_of(test: Test) -> Path:
    return CACHE / "kvs/record" / f"{test.name}.json"


def load(test: Test) -> History:
    try:
        return History(**json.loads(file_of(test).read_text()))
    except (OSError, ValueError, TypeError):
        return History()


def note(test: Test, key: str, has_passed: bool, seconds: float | None) -> None:
    former = load(test)
    keys = [other for other in former.passed if other != key] + [key] * has_passed
    history = History(keys[-KEYS_KEPT:], time.time(), seconds or former.seconds)
    draft = file_of(test).with_suffix(f".{os.getpid()}")
    draft.parent.mkdir(parents=True, exist_ok=True)
    draft.write_text(json.dumps(asdict(history)))
    draft.replace(file_of(test))


def tests_of(schedule: str) -> list[Test]:
    words = ["ctest", "--show-only=json-v1"]
    with TemporaryDirectory() as aside:  # a listing overwrites the logs of a run
        entry = f'subdirs("{os.path.abspath(schedule)}")'
        Path(aside, "CTestTestfile.cmake").write_text(entry)
        listing = subprocess.run(words, cwd=aside, capture_output=True, check=True)
    tests = []
    for number, test in enumerate(json.loads(listing.stdout)["tests"], 1):
        has = {one["name"]: one["value"] for one in test["properties"]}
        files = (word.split("::")[0] for word in test.get("command", []))
        scripts = [file for file in files if file.endswith((".py", ".sh"))]
        tests.append(
            Test(
                number,
                test["name"],
                frozenset(has.get("LABELS", [])),
                frozenset(os.path.relpath(os.path.realpath(s)) for s in scripts),
                "RESOURCE_LOCK" in has or "RUN_SERIAL" in has,
            )
        )
    return tests


def is_quick(test: Test) -> bool:
    return "quick" in test.labels and "/" not in test.name


def is_in_full(test: Test) -> bool:
    return is_quick(test) or bool(test.labels & AFTER_QUICK)


def is_long(test: Test) -> bool:
    return "long" in test.labels and "/" not in test.name  # only in one build


def needed(tests: list[Test]) -> list[Test]:
    """For a release. What runs on the profiled programs need not run on the plain ones."""
    profiled = {test.name for test in tests if "profiled" in test.labels}
    return [
        test
        for test in tests
        if is_in_full(test)
        or test.name in profiled
        or (is_long(test) and f"profiled/{test.name}" not in profiled)
    ]


def waiting(tests: list[Test], seconds: float) -> list[Test]:
    """Fills two lanes, of which only the first takes tests that exclude each other."""
    chosen, left = [], [seconds, seconds]
    for test in sorted(
        tests, key=lambda t: (not t.name.endswith("_commit"), load(t).tried_at)
    ):
        needs = load(test).seconds * 1.1
        lane = int(not test.is_exclusive and left[1] >= needs)
        if left[lane] >= needs:
            left[lane] -= needs
            chosen.append(test)
    return chosen


def follow(tests: list[Test], inputs: Inputs) -> int:
    known = {(str(test.number), test.name): test for test in tests}
    outcomes = set()
    for line in sys.stdin.buffer:
        result = RESULT.match(line.decode(errors="replace"))
        if result and (test := known.get((result[1], result[2]))):
            has_passed = result[3] == "Passed" and not inputs.have_changed()
            note(test, inputs.key(test), has_passed, float(result[4]))
            outcomes.add(result[3])
        sys.stdout.buffer.write(line)
        sys.stdout.buffer.flush()
    return int(not {"Passed", "Timeout"}.issuperset(outcomes))


def main(schedule: str, verb: str, argument: str = "") -> int:
    if verb == "follow":  # ctest_in first measures the load, and would count this one's
        select.select([sys.stdin], [], [])
    tests = tests_of(schedule)
    start = json.loads(Path(argument).read_text()) if verb in RECORDING else {}
    inputs = Inputs(tests, Start(**start))
    if verb == "follow":
        return follow(tests, inputs)
    if verb == "quick":
        for test in [] if inputs.have_changed() else tests:
            if is_quick(test):
                note(test, inputs.key(test), True, None)
        return 0
    if verb == "waiting":
        wanted = [test for test in tests if is_long(test)]
    elif verb == "unfinished":
        wanted = [test for test in tests if test.labels & AFTER_QUICK]
    elif argument:
        wanted = [test for test in tests if re.search(argument, test.name)]
    else:
        wanted = needed(tests)
    if not wanted:
        sys.exit("there is no such test")
    chosen = [test for test in wanted if inputs.key(test) not in load(test).passed]
    print(f"{len(chosen)} of {len(wanted)} tests have yet to pass", file=sys.stderr)
    if verb == "waiting":
        chosen = waiting(chosen, float(argument))
    if chosen:
        print(0, 0, 1, *(test.number for test in chosen), sep=",")
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
