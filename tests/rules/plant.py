#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Plants the faults of a file one at a time, and demands that a test notices each.

    plant.py BUILD_DIR FILE.toml [FAULT..]

Neither the sources nor the build change: the changed file is compiled and linked with
the commands of the build, into a temporary copy of it. See README.md."""
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import dataclass
from functools import cache
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Fault:
    file: str
    old: str
    new: str
    test: str
    into: str = ""

    @property
    def is_for_unit(self) -> bool:
        return "::" not in self.test

    def changed_source(self) -> str:
        text = (SOURCE / self.file).read_text()
        if text.count(self.old) != 1:
            sys.exit(f"{self.file} must contain this exactly once: {self.old}")
        return text.replace(self.old, self.new)


@cache
def commands_of(build: Path, target: str) -> list[str]:
    words = ["ninja", "-t", "commands", target]
    return subprocess.check_output(words, cwd=build, text=True).splitlines()


def plant(fault: Fault, target: str, build: Path, copy: Path) -> None:
    original, changed = SOURCE / fault.file, copy / "changed.c"
    changed.write_text(fault.changed_source())
    *steps, link = commands_of(build, target)
    words = shlex.split(next(s for s in steps if s.endswith(f" -c {original}")))
    former = words[words.index("-o") + 1]
    words = [*words[: words.index("-MD")], "-w", "-iquote", str(original.parent)]
    words += ["-c", str(changed), "-o", f"{changed}.o"]
    subprocess.run(words, cwd=build, check=True)

    # It comes first, so the linker does not take the former object from a library.
    linker, *words = (w for w in shlex.split(link.split("&&")[1]) if w != former)
    at = words.index("-o") + 1
    output = copy / words[at]
    output.unlink()
    words[at] = str(output)
    subprocess.run([linker, f"{changed}.o", *words], cwd=build, check=True)


def mirror(build: Path, copy: Path) -> None:
    shutil.copytree(build / "bin", copy / "bin")  # kvsd looks beside its real file
    for folder in "lib/kvs/plugins", "tests":
        (copy / folder).mkdir(parents=True)
        for file in (build / folder).iterdir():
            (copy / folder / file.name).symlink_to(file)


def failure(fault: Fault, copy: Path) -> str:
    """Returns the line that says which test has failed, or nothing."""
    words, mark = [f"{copy}/tests/{fault.test}"], "[  FAILED  ]"
    if not fault.is_for_unit:
        test = f"{SOURCE}/tests/integration/{fault.test}"
        words = [sys.executable, "-B", "-m", "pytest", "-x", test, f"--build={copy}"]
        mark = "FAILED"
    done = subprocess.run(words, capture_output=True, text=True)
    lines = [line for line in done.stdout.splitlines() if line.startswith(mark)]
    if done.returncode != 0 and not lines:
        sys.exit(f"{fault.test} could not run:\n{done.stdout}{done.stderr}")
    return lines[0] if lines else ""


def main() -> int:
    build = Path(sys.argv[1]).resolve()
    rows = tomllib.loads(Path(sys.argv[2]).read_text())
    sound: set[str] = set()
    missed = 0
    for name in sys.argv[3:] or rows:
        fault = Fault(**rows[name])
        with tempfile.TemporaryDirectory(prefix="kvs-planted-") as folder:
            copy = Path(folder)
            mirror(build, copy)
            if fault.test not in sound and (said := failure(fault, copy)):
                sys.exit(f"{name}: even without the fault: {said}")
            sound.add(fault.test)
            for target in fault.into.split() or [fault.test]:
                plant(fault, target, build, copy)
            said = failure(fault, copy)
        print(f"{name}: {'noticed' if said else 'NOT NOTICED'}", flush=True)
        missed += not said
    return int(missed > 0)


if __name__ == "__main__":
    sys.exit(main())
