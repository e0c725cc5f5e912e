# SPDX-License-Identifier: MIT
"""A cluster of real processes lives through a random history; see README.md."""
from __future__ import annotations

import argparse
import importlib
import random
import resource
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).parent.parent / "lib"))

import clients  # noqa: E402
from machines import Version  # noqa: E402
from registry import CLIENTS, JUDGES, STEPS  # noqa: E402
from steps_servers import begin  # noqa: E402
from verdict import NOTABLE_S, Failure  # noqa: E402
from world import Options, Traffic, World  # noqa: E402

for module in (
    "judges",
    "judges_keys",
    *sorted(f.stem for f in Path(__file__).parent.glob("steps_*")),
):
    importlib.import_module(module)


def tree(text: str) -> Version:
    source = Path(text).resolve()
    if not (source / "build/bin/kvsd").exists():
        raise argparse.ArgumentTypeError(f"run `packaging/dev build` in {text} first")
    return Version(source, source / "build")


def names(text: str) -> list[str]:
    known = [*STEPS, *CLIENTS, *JUDGES]
    for name in text.split(","):
        if name not in known:
            raise argparse.ArgumentTypeError(f"'{name}' is none of {', '.join(known)}")
    return text.split(",")


def known_faults() -> list[str]:
    lines = Path(__file__).with_name("known_faults.txt").read_text().splitlines()
    return [names(line.split()[0])[0] for line in lines if line[:1].isalpha()]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("packaging/dev soak", description=__doc__)
    add = parser.add_argument
    add("source", type=Path, help=argparse.SUPPRESS)
    add("build", type=Path, help=argparse.SUPPRESS)
    add("minutes", type=float, nargs="?", default=10, help="default: 10")
    add("--seed", type=int, default=random.randrange(1_000_000))
    add("--steps", type=int, help="end after so many steps, whatever the time")
    add("--play", type=names, metavar="STEP,..", help="these steps, not random ones")
    add(
        "--without",
        type=names,
        action="extend",
        default=[],
        metavar="NAME,..",
        help="leave out these steps, clients and judges",
    )
    add(
        "--keep-going", action="store_true", help="after a failure, start a new cluster"
    )
    add("--patient", action="store_true", help="longer time limits, for a busy machine")
    add(
        "--without-known",
        action="store_true",
        help="leave out what tests/soak/known_faults.txt names",
    )
    add("--version", type=tree, metavar="TREE", help="test the build in this checkout")
    add(
        "--former",
        type=tree,
        metavar="TREE",
        help="begin with this, not the last release",
    )
    add("--no-upgrade", action="store_true", help="do not begin with the last release")
    return parser.parse_intermixed_args()


def deal(w: World, without: list[str]) -> Iterator[str]:
    """Shuffled decks, so that each step soon has its turn."""
    rng = random.Random(w.seed)
    while True:
        deck = [name for name, step in STEPS.items() for _ in range(step.cards)]
        rng.shuffle(deck)
        yield from (n for n in deck if n not in without and STEPS[n].is_possible(w))


class Run:
    """The life of one cluster."""

    def __init__(self, args: argparse.Namespace, seed: int, without: list[str]) -> None:
        tools = Version(args.source.resolve(), args.build.resolve())
        options = Options(tools, args.version or tools, args.former, args.patient)
        self.args, self.without, self.played = args, without, list[str]()
        self.w = World(Path(tempfile.mkdtemp(prefix="kvs-soak-")), seed, options)
        self.doing = "begin"

    def luck(self, name: str) -> random.Random:
        self.doing = name
        return random.Random(f"{self.w.seed} {self.w.step} {name}")

    def play(self, name: str) -> None:
        w, began = self.w, time.monotonic()
        w.step += 1
        w.traffic = Traffic()
        w.site.note(f"\n# step {w.step}: {name}")
        self.played.append(name)
        with clients.running(w, [c for c in CLIENTS if c not in self.without]):
            STEPS[name].run(w, self.luck(name))
        line = f"{w.step:4} {name:26} {time.monotonic() - began:5.1f} s"
        line += f"  {w.trouble.server.name} is {w.trouble.kind}" if w.trouble else ""
        for judge in JUDGES:
            began = time.monotonic()
            if judge not in self.without:
                JUDGES[judge](w, self.luck(judge))
            if time.monotonic() - began > NOTABLE_S:
                line += f"  ({judge} took {time.monotonic() - began:.0f} s)"
        print(line, flush=True)

    def live(self, end: float) -> None:
        begin(self.w, self.luck("begin"))
        for name in self.args.play or deal(self.w, self.without):
            if self.w.step == self.args.steps or time.monotonic() > end:
                return
            if name not in STEPS or not STEPS[name].is_possible(self.w):
                sys.exit(f"soak: '{name}' is not a step that is possible now")
            self.play(name)

    def report(self, failure: Failure) -> str:
        """Prints how to get there again. Returns one line about it."""
        w, args, site = self.w, self.args, self.w.site
        again = f"packaging/dev soak --seed {w.seed} --steps {w.step}"
        again += f" --play {','.join(args.play)}" if args.play else ""
        again += f" --without {','.join(self.without)}" if self.without else ""
        again += " --patient" if args.patient else ""
        again += f" --version {args.version.source}" if args.version else ""
        again += f" --former {args.former.source}" if args.former else " --no-upgrade"
        script = "\n".join([*site.preamble(w.well()), *site.script, ""])
        (site.work / "steps.sh").write_text(script)
        after = self.played[-1] if self.played else "begin"
        line = f"seed {w.seed}, step {w.step} ({after}), {self.doing}: {failure}"
        print(f"\n{script}\nFAILED: {line}\nagain: {again}")
        print(f"logs, settings and these steps: {site.work}\n", flush=True)
        return line


def allow_many_sockets() -> None:
    """For subscribers, and for the reserved ports of all servers that have run."""
    most = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 16)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def main() -> int:
    args = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    allow_many_sockets()
    has_end = args.steps is not None or args.play
    end = time.monotonic() + (float("inf") if has_end else args.minutes * 60)
    seed, failures = args.seed, list[str]()
    without = args.without + (known_faults() if args.without_known else [])
    while True:
        print(f"seed {seed}", flush=True)
        run, has_failed = Run(args, seed, without), False
        try:
            run.live(end)
        except Failure as failure:
            has_failed = True
            failures.append(run.report(failure))
        finally:
            run.w.close()
            if not has_failed:
                shutil.rmtree(run.w.site.work)
        if not (has_failed and args.keep_going and time.monotonic() < end):
            break
        culprits = [name for name in run.played[-1:] if name not in ("grow", "mend")]
        seed, without = seed + 1, [*without, *culprits]
    print("\n".join(f"FAILED: {line}" for line in failures) or "the soak has passed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
