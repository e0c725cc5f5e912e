# SPDX-License-Identifier: MIT
"""Runs one command of kvsctl, and notes what has come of it."""
import hashlib
import json
import os
import re
import shlex
import subprocess
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import WAIT_S, Server, Version

REQUEST = re.compile(r"^([A-Z]+ http\S+)  \d+ (\S+).*\n", re.MULTILINE)  # as -v logs it
UNKNOWN = ("resource_not_found", "unknown_parameter")


@dataclass(frozen=True)
class Command:
    """See README.md."""

    words: str
    result: str = "members"
    reads: str = ""


@dataclass(frozen=True)
class Outcome:
    error: str  # empty after a success
    facts: frozenset[str]
    memory_bytes: int


def memory_of(pid: int) -> int:
    """Including files in memory, which count in a container but not for getrusage."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
        files = [
            fd.stat().st_blocks * 512
            for fd in Path(f"/proc/{pid}/fd").iterdir()
            if os.readlink(fd).startswith(("/memfd:", "/dev/shm/"))
        ]
    except OSError:
        return 0
    kib = sum(map(int, re.findall(r"RssAnon:\s*(\d+)", status)))
    return sum(files) + (kib << 10)


def summary(rows: list[Any]) -> set[str]:
    return {f"{len(rows)} rows, {hashlib.sha256(repr(rows).encode()).hexdigest()[:12]}"}


def facts_of(result: str, output: Path, s: Server) -> set[str]:
    kind, _, table = result.partition(" ")
    if kind == "status":
        return set()
    if kind == "text":
        return {output.read_text()}
    if kind == "table":
        page = s.must("GET", f"/v1/tables/{table}/items?limit=1000", also=[404])
        items = sorted((i["key"], i["value"]) for i in page.get("items", []))
        return summary(items) | {page.get("code", "exists")}
    if kind == "database":
        r = s.redis()
        r("SELECT", table)
        ordered = r("LRANGE", "list", 0, -1), r("ZRANGE", "ranks", 0, -1, "WITHSCORES")
        return summary([*ordered, sorted(r("SMEMBERS", "set"))])
    rows = [json.loads(line) for line in output.read_bytes().splitlines()]
    if kind == "members":
        return {f"the member '{name}'" for row in rows for name in row}
    assert kind == "items", f"there is no result '{kind}'"
    rows = [row for row in rows if row.get("key", "").startswith(table)]
    return summary([(row.get("key"), row.get("value")) for row in rows])


def repeated_in_vain(log: str) -> list[str]:
    """The requests that were sent again, although the server does not know them."""
    sent = Counter(what for what, code in REQUEST.findall(log) if code in UNKNOWN)
    return [f"{what} ({count} times)" for what, count in sent.items() if count > 1]


def run(tool: Version, name: str, command: Command, s: Server, copy: int) -> Outcome:
    def filled(text: str) -> str:
        return text.replace("$N", str(copy)).replace("$DB", str(copy + 2))

    folder = Path(s.cluster.folder)
    output, errors = folder / f"{name}-{copy}.out", folder / f"{name}-{copy}.err"
    given = f"{folder}/{command.reads}-{copy}.out" if command.reads else os.devnull
    words = [tool.build + "/bin/kvsctl", "-v", "--endpoint", s.url]
    words += shlex.split(filled(command.words))
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": f"{folder}/tmp"}
    with open(given) as stdin, open(output, "w") as stdout, open(errors, "w") as stderr:
        job = subprocess.Popen(
            words, cwd=folder, env=env, stdin=stdin, stdout=stdout, stderr=stderr
        )
    most, end = 0, time.monotonic() + 3 * WAIT_S
    while job.poll() is None:
        time.sleep(0.005)
        most = max(most, memory_of(job.pid))
        if time.monotonic() > end:
            job.kill()
    if job.returncode != 0:
        said = " ".join(REQUEST.sub("", errors.read_text()).split())[:200]
        return Outcome(f"exits with {job.returncode}: {said}", frozenset(), most)
    if requests := repeated_in_vain(errors.read_text()):
        return Outcome(f"repeats the unknown {requests[0]}", frozenset(), most)
    return Outcome("", frozenset(facts_of(filled(command.result), output, s)), most)
