# SPDX-License-Identifier: MIT
"""The servers with which tests compare kvs."""
from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL

import resp
from ports import reserve

from .waiting import WAIT_S, until


def installed(program: str, package: str, prefix: str) -> str | None:
    """The path of a judge that Debian lacks. It comes from conda-forge, into `prefix`."""
    path = f"{prefix}/bin/{program}"
    if not os.path.exists(path) and shutil.which("micromamba"):
        words = "micromamba create -q -y -c conda-forge".split()
        subprocess.run([*words, package, "-p", prefix], check=True)
    return path if os.path.exists(path) else None


@contextmanager
def redis_server(
    folder: Path | str, *options: str, program: str = ""
) -> Iterator[tuple[resp.Client, int]]:
    """A client and the port. REDIS names another default, such as valkey-server."""

    def connect() -> resp.Client | None:
        with suppress(ConnectionError):
            return resp.Client(("127.0.0.1", port), WAIT_S, None)
        return None

    program, port = program or os.environ.get("REDIS", "redis-server"), reserve()
    program = os.path.abspath(program) if "/" in program else program
    words = [program, "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen([*words, *options], cwd=folder, stdout=DEVNULL) as process:
        try:
            yield until(f"{program} listens", connect), port
        finally:
            process.kill()
