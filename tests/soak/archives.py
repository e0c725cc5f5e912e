# SPDX-License-Identifier: MIT
"""What the cluster says that its archives can restore."""
from __future__ import annotations

from dataclasses import dataclass

from verdict import NotYet
from world import World


@dataclass
class Promise:
    archive: str
    table: str
    moments: range  # Unix milliseconds


def promises(w: World) -> list[Promise]:
    """A server with a full disk goes on archiving, if it leads the quorum."""
    servers = w.servers if w.trouble and w.trouble.kind == "full" else w.well()
    return [
        Promise(report["to"], table["name"], range(table["from"], table["until"] + 1))
        for report in w.get("cluster/archives")["archives"]
        if any(report["server"] == server.name for server in servers)
        for table in report["tables"]
        if table.get("from") and table.get("until")
    ]


def wait_for_archive(w: World, table: str, moment: int) -> str:
    """Returns an archive that has the table until that moment or longer."""

    def find() -> str:
        for promise in promises(w):
            if promise.table == table and promise.moments.stop > moment:
                return promise.archive
        reports = w.get("cluster/archives")["archives"]
        said = [{k: v for k, v in r.items() if k != "tables"} for r in reports]
        raise NotYet(f"no archive has the latest of {table}: {said}")

    return w.patiently(find)
