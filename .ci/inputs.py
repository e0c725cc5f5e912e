# SPDX-License-Identifier: MIT
"""What the result of a test depends on. In doubt, that is every file of the checkout.

Two kinds of files do not count: the script of a test in another folder, unless some
script or plan names it; and what is not C, for tests that start no servers.

As a program, it prints the Start of a run."""
import hashlib
import json
import os
import re
import subprocess
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

ONLY_END_TO_END = re.compile(
    r"dashboard/|deploy/|sdk/(java|javascript|python)/|tests/integration/.*\.(py|sh)$"
)
NAMED = re.compile(r"\b(\w+)\.(?:py|sh)\b|\b(?:import|from) (\w+)")
VARIABLES = re.compile(
    r"CC$|CFLAGS$|REDIS|PYTEST_ADDOPTS$|JSON_MODULE$|KVS_(?!JOBS$|STAGES$)"
)
PACKAGES = re.compile(r"^([a-z0-9][a-z0-9.+-]+)", re.MULTILINE)


@dataclass(frozen=True)
class Test:
    number: int
    name: str
    labels: frozenset[str]
    scripts: frozenset[str]  # in its command, relative to the checkout
    is_exclusive: bool  # it has a RESOURCE_LOCK, or RUN_SERIAL


def digest(value: object) -> str:
    data = value if isinstance(value, bytes) else repr(value).encode()
    return hashlib.sha256(data).hexdigest()[:32]


def git(*words: str) -> str:
    return subprocess.check_output(["git", *words], text=True)


def file_names() -> list[str]:
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return sorted(filter(os.path.isfile, listed.split("\0")))


@dataclass(frozen=True)
class Start:
    """The checkout before the programs were built. By default, that is now."""

    at: float = field(default_factory=time.time)
    commit: str = field(default_factory=lambda: git("rev-parse", "HEAD"))
    names: list[str] = field(default_factory=file_names)


def package_versions() -> str:
    """Of the compiler and the libraries. Installing another tool changes nothing."""
    try:
        names = PACKAGES.findall(Path("packaging/packages/build.txt").read_text())
        words = ["dpkg-query", "-W", "libc6", "python3", *names]
        return subprocess.run(words, capture_output=True, text=True).stdout
    except FileNotFoundError:
        return ""


class Inputs:
    """Of the checkout that is the working directory."""

    def __init__(self, tests: list[Test], start: Start) -> None:
        self.start = start
        self.files = {
            name: digest((digest(Path(name).read_bytes()), os.access(name, os.X_OK)))
            for name in file_names()
        }
        variables = sorted(v for v in os.environ.items() if VARIABLES.match(v[0]))
        self.machine = digest((package_versions(), variables))
        named = self.named_by_scripts()
        scripts = {script for test in tests for script in test.scripts}
        self.leaves = {s for s in scripts if Path(s).stem not in named}
        shared = [f for f in self.files.items() if f[0] not in self.leaves]
        self.of_all, self.of_shared = digest(self.files), digest(shared)
        self.of_c = digest([f for f in shared if not ONLY_END_TO_END.match(f[0])])

    def named_by_scripts(self) -> set[str]:
        named: set[str] = set()
        for file in map(Path, self.files):
            if file.suffix in (".py", ".sh", ".toml"):
                found = NAMED.findall(file.read_text(errors="replace"))
                named |= {script or module for script, module in found} - {file.stem}
        return named

    def key(self, test: Test) -> str:
        folders = tuple(os.path.dirname(script) + "/" for script in test.scripts)
        own = [self.files.get(s) for s in sorted(self.leaves) if s.startswith(folders)]
        shared = self.of_c
        if "job" in test.labels:
            shared = self.of_all
        elif test.scripts or "integration" in test.labels:
            shared = self.of_shared
        seeds = self.start.commit if test.name.endswith("_commit") else ""
        return digest((test.name, shared, own, seeds, self.machine))

    def have_changed(self) -> bool:
        try:
            return list(self.files) != self.start.names or any(
                os.stat(name).st_ctime > self.start.at for name in self.files
            )
        except FileNotFoundError:
            return True


if __name__ == "__main__":
    print(json.dumps(asdict(Start())))
