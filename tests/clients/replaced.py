# SPDX-License-Identifier: MIT
"""One client keeps working while its table is replaced by a backup with fewer
partitions, and while that is undone.

    replaced.py KVSCTL URL ADAPTER.."""
from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from typing import Any

KVSCTL, URL, *ADAPTER = sys.argv[1:]
ADDS = [["add", f"n{n}"] for n in range(12)]
WRITES = [
    ["put", "k", "old", {"idempotency_key": "put"}],
    ["add", "n", 1, {"idempotency_key": "add"}],
    ["batch", *ADDS, {"idempotency_key": "batch", "whole": True}],
    ["atomic", ["add", "a"], {"idempotency_key": "atomic", "whole": True}],
]


def kvsctl(*words: str) -> None:
    options = ["--endpoint", URL, "--timeout", "100s"]
    subprocess.run([KVSCTL, *words, *options], check=True, stdin=subprocess.DEVNULL)


def call(*calls: Any, **options: Any) -> Any:
    assert adapter.stdin and adapter.stdout
    print(json.dumps({"calls": calls, **options}), file=adapter.stdin, flush=True)
    return json.loads(adapter.stdout.readline())


pipe = subprocess.PIPE
with tempfile.TemporaryDirectory() as folder, subprocess.Popen(
    ADAPTER, stdin=pipe, stdout=pipe, text=True
) as adapter:
    kvsctl("tables", "create", "t", "--partitions", "4")
    call(["put", "k", "saved"], endpoints=[URL], timeout=100_000)
    kvsctl("backup", f"{folder}/monday", "t")
    first = call(*WRITES)
    kvsctl("restore", f"{folder}/monday", "t", "--replace", "--partitions", "3")
    for error in call(*WRITES):
        assert (error["code"], error["outcome"]) == (
            "response_not_kept",
            "unknown",
        ), error
        assert "repeat it" not in error["detail"], error
    found = call(["get", "k"], ["list"], ["batch", *ADDS], ["add", "n", 5])
    assert found == ["saved", ["k"], [1] * len(ADDS), 5], found
    kvsctl("tables", "rename", "t_replaced", "t", "--keep-as", "t_restored")
    found = call(*WRITES, ["get", "k"], ["add", "n", 1])
    assert found == [*first, "old", 2], found
    for name in "t", "t_restored":
        kvsctl("tables", "delete", name, "--confirm", name, "--force")
