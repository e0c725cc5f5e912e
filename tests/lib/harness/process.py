# SPDX-License-Identifier: MIT
"""The one place that starts kvsd, and that points kvsctl at it."""
from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any


class Process:
    """A kvsd of any version and role. Subclasses choose its ports, and talk to it."""

    url: str
    wrapper: Sequence[str] = ()  # a command that runs kvsd from the next start on

    def __init__(
        self, version: Sequence[object], config: str, data: str, log_file: str
    ) -> None:
        """`version` is the source and the build folder. `config` is a path, or the name
        of a file in etc, such as "storage"."""
        self.source, self.build = map(str, version)
        self.config = config if "/" in config else f"{self.source}/etc/{config}.yaml"
        self.data, self.log_file = data, log_file
        self.process: subprocess.Popen[bytes] | None = None

    def launch(
        self, settings: Iterable[str], env: Mapping[str, str] | None = None
    ) -> subprocess.Popen[bytes]:
        """Does not wait. The caller sees to it that the process ends."""
        words = [*self.wrapper, self.build + "/bin/kvsd", "-c", self.config]
        for setting in ("node.data_dir=" + self.data, *settings):
            words += ["--set", setting]
        with open(self.log_file, "ab") as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log, env=env)
        return self.process

    def runs(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def signal(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def kill(self) -> None:
        if self.process is not None and self.runs():
            self.process.kill()
            self.process.wait()

    def log(self) -> str:
        return Path(self.log_file).read_text("utf-8", "replace")

    def endpoints(self) -> dict[str, list[str]]:
        """The URLs at which each transport listens."""
        named = json.loads(Path(self.data, "endpoints.json").read_bytes())
        return dict(named["endpoints"])

    def port_of(self, transport: str) -> int:
        return int(self.endpoints()[transport][0].rsplit(":", 1)[1])

    def kvsctl_words(self, *words: object) -> list[str]:
        texts = (os.fsdecode(w) if isinstance(w, bytes) else str(w) for w in words)
        return [self.build + "/bin/kvsctl", *texts, "--endpoint", self.url]

    def kvsctl(
        self, *words: object, status: int | None = 0, **how: Any
    ) -> subprocess.CompletedProcess[Any]:
        """The status None accepts any. `how` is for subprocess.run."""
        how = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | how
        done = subprocess.run(self.kvsctl_words(*words), **how)
        said = f"{done.stderr!s} {done.stdout!s:.2000}"
        assert status in (None, done.returncode), f"{words}: {done.returncode}: {said}"
        return done
