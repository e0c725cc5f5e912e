# SPDX-License-Identifier: MIT
"""Tries every promise of the manual against every operation; see README.md."""
from __future__ import annotations

import argparse
import importlib
import itertools
import random
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent
sys.path += [str(HERE.parent), str(HERE.parent.parent / "lib")]

import clients  # noqa: E402
from cells import GIVEN_UP, KEPT, OPERATIONS, WITNESSES  # noqa: E402
from cells import Place, Redeem, Scene, hear, read_cells  # noqa: E402
from conditions import CONDITIONS, set_scene  # noqa: E402
from machines import Version  # noqa: E402
from operations import add_servers  # noqa: E402
from registry import JUDGES  # noqa: E402
from soak import allow_many_sockets, tree  # noqa: E402
from verdict import Failure  # noqa: E402
from world import Options, World  # noqa: E402

for module in sorted(file.stem for file in HERE.glob("witnesses_*")):
    importlib.import_module(module)

UPGRADE = "upgrade"  # it needs the last release
SHARED = "the contents of a cache"  # all caches of a server give way together
CLIENTS = ["first_writer", "second_writer"]
JUDGED = ["servers_live", "history_is_linearizable", "advice_works", "status_is_true"]
JUDGED += ["keys_are_whole"]


@dataclass
class Promise:
    row: str
    at: Place
    redeem: Redeem
    since: str


class Trial:
    """One operation in one condition, with all witnesses."""

    def __init__(self, args: argparse.Namespace, column: str, condition: str) -> None:
        tools = Version(args.source.resolve(), args.build.resolve())
        former = args.former if column == UPGRADE else None
        options = Options(tools, args.version or tools, former, args.patient)
        self.w = World(Path(tempfile.mkdtemp(prefix="kvs-matrix-")), args.seed, options)
        if args.keys and former is None:
            self.w.site.add_key()
        self.column, self.condition, self.rows = column, condition, args.witness
        self.cells, self.stack = read_cells(tools.source), ExitStack()
        self.tags = (f"w{n}" for n in itertools.count())
        self.outcomes, self.failures = Counter[str](), list[str]()

    def open_all(self, s: Scene, since: str, is_last: bool) -> list[Promise]:
        """Single witnesses are among those that stay open until the end."""
        promises = []
        for row, witness in WITNESSES.items():
            if (witness.is_single and not is_last) or (
                self.rows and row not in self.rows
            ):
                continue
            if witness.is_new and not self.w.is_upgraded():
                continue
            has_two = witness.has_bystander and OPERATIONS[self.column].is_of_tables
            for tables in [s.subjects, s.bystanders][: 1 + has_two]:
                stack = self.stack.enter_context(ExitStack())
                at = Place(s, tables, next(self.tags), stack)
                try:
                    promises.append(Promise(row, at, witness.open(self.w, at), since))
                except Failure as failure:
                    self.failures.append(f"{row}, opened {since}: {failure}")
        return promises

    def hear_all(self, s: Scene, promises: list[Promise], when: str) -> None:
        for p in promises:
            allowed, whose = self.cells[p.row, self.column], ""
            if p.at.tables is s.bystanders:
                is_shared = p.row == SHARED and GIVEN_UP in allowed
                allowed, whose = [GIVEN_UP if is_shared else KEPT], " of a bystander"
            try:
                with p.at.stack:
                    outcome = hear(p.redeem, allowed, s.said)
                self.outcomes[KEPT if outcome == KEPT else f"{p.row}: {outcome}"] += 1
            except Failure as failure:
                self.failures.append(
                    f"{p.row}{whose}, {p.since} until {when}: {failure}"
                )

    def play(self) -> None:
        w, operation = self.w, OPERATIONS[self.column]
        rng = random.Random(f"{w.seed} {self.column} {self.condition}")
        s = set_scene(w, rng, self.condition, has_slots=self.column != "slots")
        add_servers(w, operation.server_count)
        lasting = self.open_all(s, "before", is_last=True)
        with clients.running(w, CLIENTS):
            for phase in operation.play(w, s):
                self.hear_all(s, self.open_all(s, phase, is_last=False), phase)
                lasting += self.open_all(s, phase, is_last=False)
        w.wait_healthy()
        self.hear_all(s, lasting, "after")
        for judge in JUDGED:
            JUDGES[judge](w, rng)


def run(args: argparse.Namespace, column: str, condition: str) -> bool:
    began, trial = time.monotonic(), Trial(args, column, condition)
    try:
        with trial.stack:
            trial.play()
    except Failure as failure:
        trial.failures.append(str(failure))
    finally:
        trial.w.close()
    site, seen = trial.w.site, sorted(trial.outcomes.keys() - {KEPT})
    lines = [f"{column}, {condition}: {trial.outcomes[KEPT]} kept"]
    lines[0] += f", {time.monotonic() - began:.0f} s"
    lines += [f"    {text}" for text in seen]
    lines += [f"    FAILED: {text}" for text in trial.failures]
    if trial.failures:
        script = [*site.preamble(trial.w.well()), *site.script, ""]
        (site.work / "steps.sh").write_text("\n".join(script))
        lines.append(f"    logs, settings and commands: {site.work}")
        again = f"--seed {args.seed} --operation '{column}' --condition {condition}"
        again += " --keys" * args.keys
        lines.append(f"    again: packaging/dev promises {again}")
    else:
        shutil.rmtree(site.work)
    print("\n".join(lines), flush=True)
    return not trial.failures


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("packaging/dev promises", description=__doc__)
    add = parser.add_argument
    add("source", type=Path, help=argparse.SUPPRESS)
    add("build", type=Path, help=argparse.SUPPRESS)
    add("--seed", type=int, default=random.randrange(1_000_000))
    choices = {"operation": [*OPERATIONS], "condition": [*CONDITIONS]}
    for name, known in (choices | {"witness": [*WITNESSES]}).items():
        text = f"only these; repeatable: {', '.join(known)}"
        add(f"--{name}", action="append", choices=known, metavar="NAME", help=text)
    add("--one", action="store_true", help="one operation and condition, by the seed")
    text = "only the K-th of each N pairs of an operation and a condition"
    add("--share", type=int, nargs=2, default=(1, 1), metavar=("K", "N"), help=text)
    add("--keys", action="store_true", help="encrypt disks, archives and backups")
    add("--jobs", type=int, default=1, help="so many clusters at a time")
    add("--patient", action="store_true", help="longer time limits, for a busy machine")
    add("--version", type=tree, metavar="TREE", help="test the build in this checkout")
    add("--former", type=tree, metavar="TREE", help="upgrade from the build there")
    add("--no-upgrade", action="store_true", help="leave out the upgrade")
    return parser.parse_args()


def main() -> int:
    args = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    allow_many_sockets()
    columns = [c for c in args.operation or OPERATIONS if c != UPGRADE or args.former]
    pairs = [*itertools.product(columns, args.condition or CONDITIONS)]
    if not pairs:
        sys.exit("promises: the upgrade needs --former")
    nth, of = args.share
    if not 1 <= nth <= of <= len(pairs):
        sys.exit(f"promises: --share K N needs 1 <= K <= N <= {len(pairs)}")
    pairs = pairs[nth - 1 :: of]
    if args.one:
        pairs = [random.Random(args.seed).choice(pairs)]
        args.keys |= args.seed % 4 >= 2 and args.version is None
    print(f"seed {args.seed}", flush=True)
    if args.jobs == 1:
        results = [run(args, *pair) for pair in pairs]
    else:
        with ProcessPoolExecutor(args.jobs) as pool:
            results = [*pool.map(run, itertools.repeat(args), *zip(*pairs))]
    print(f"{sum(results)} of {len(results)} have passed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
