# SPDX-License-Identifier: MIT
"""Steps for the tests of transactions in archives. `names` has a letter for each table."""
import time
from pathlib import Path

from harness import Server, until

BACKUP = "plugins.service.backup."
COMMIT = "/v1/transactions"


def now_ms() -> int:
    return time.time_ns() // 1000000


def puts(value: int, names: str = "ab") -> list[dict[str, object]]:
    return [{"table": t, "op": "put", "key": "k", "json": value} for t in names]


def transfer(server: Server, source: str, target: str, amount: int) -> None:
    ends = (source, -amount), (target, amount)
    adds = [{"table": t, "op": "add", "key": "k", "by": by} for t, by in ends]
    server.must("POST", COMMIT, adds)


def value_in(server: Server, table: str) -> int:
    return int(server.must("GET", f"/v1/tables/{table}/items/k"))


def ctl(server: Server, *words: object) -> str:
    status, text = server.ctl(*map(str, words))
    assert status == 0, text
    return text


def archived(server: Server, moment: int, names: str = "ab") -> None:
    def has_it() -> bool:
        archives = server.must("GET", "/v1/cluster/archives")["archives"]
        tables = [t for a in archives for t in a["tables"] if t["name"] in list(names)]
        return sum(t.get("until", 0) > moment for t in tables) == len(names)

    until("the archive has the tables", has_it)


def restored(server: Server, archive: Path, names: str, *options: object) -> list[int]:
    ctl(server, "restore", archive, *(f"{t}=r{t}" for t in names), *options)
    return [value_in(server, "r" + t) for t in names]
