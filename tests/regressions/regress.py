#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Runs the commands of kvsctl with the last release and this build; see README.md.

    regress.py SOURCE_DIR BUILD_DIR [CONDITION..]"""
import os
import sys
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))

from harness import LAST_RELEASE, Version, release  # noqa: E402
from outcomes import Command, Outcome, run  # noqa: E402
from strains import CONDITIONS, Condition, server_under  # noqa: E402

PLAN = tomllib.loads(Path(__file__).with_name("plan.toml").read_text())
MEMORY_FACTOR, MEMORY_SLACK = 1.5, 16 << 20


def outcomes_of(version: Version, condition: Condition) -> dict[str, list[Outcome]]:
    copies = range(condition.copies)
    server = release(LAST_RELEASE) if condition.has_former_server else version
    with server_under(condition, server) as s, ThreadPoolExecutor(len(copies)) as pool:
        return {
            name: list(pool.map(partial(run, version, name, Command(**row), s), copies))
            for name, row in PLAN["commands"].items()
        }


def differences(then: list[Outcome], now: list[Outcome]) -> Iterator[tuple[str, str]]:
    for old, new in zip(then, now):
        if new.error:
            yield "failure", new.error
        elif lost := old.facts - new.facts:
            yield "result", f"lacks {sorted(lost)}, has {sorted(new.facts - old.facts)}"
    before, after = (max(o.memory_bytes for o in side) for side in (then, now))
    if after > before * MEMORY_FACTOR + MEMORY_SLACK:
        yield "memory", f"takes {after >> 20} MiB instead of {before >> 20}"


def count_regressions(this: Version, condition: str) -> int:
    now = outcomes_of(this, CONDITIONS[condition])
    excuses = PLAN["known"] | PLAN["corrected"]
    unseen = {what for what in excuses if what.startswith(condition + " ")}
    untried, count = set(now), 0
    for number, commit in PLAN["releases"].items():
        for name, then in outcomes_of(release(commit), CONDITIONS[condition]).items():
            if any(outcome.error for outcome in then):
                continue
            untried.discard(name)
            for kind, text in dict(differences(then, now[name])).items():
                unseen.discard(what := f"{condition} {name} {kind}")
                count += what not in excuses
                verdict = "listed" if what in excuses else "REGRESSION"
                print(f"{verdict}: {what}, unlike {number}: {text}")
    for name in sorted(untried):
        print(f"not compared: {name} fails in each release. {now[name][0].error}")
        count += condition == "alone" and bool(now[name][0].error)  # the plan is wrong
    for what in sorted(unseen):
        print(f"listed, but not seen this time: {what}")
    print(f"{condition}: {len(now) - len(untried)} commands compared, {count} wrong")
    return count + (len(untried) == len(now))


if __name__ == "__main__":
    built = Version(*(os.path.abspath(folder) for folder in sys.argv[1:3]))
    sys.exit(sum(count_regressions(built, c) for c in sys.argv[3:] or CONDITIONS) > 0)
