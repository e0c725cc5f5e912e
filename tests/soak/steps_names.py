# SPDX-License-Identifier: MIT
"""Tables are renamed, or replaced by a restore, while a program reads them."""
from __future__ import annotations

import copy
import secrets
import shutil
from collections.abc import Iterator
from contextlib import AbstractContextManager
from random import Random

import clients
from archives import wait_for_archive
from registry import all_well, step
from steps_tables import NOTES, delete, notes, write_notes
from verdict import check
from world import World


def id_of(w: World, name: str) -> int | None:
    tables = w.get("tables")["tables"]
    return next((table["id"] for table in tables if table["name"] == name), None)


def rename(w: World, old: str, new: str, keep_as: str) -> None:
    """With the id, a repetition cannot exchange the names again."""
    wish = {"name": new, "keep_as": keep_as, "id": id_of(w, old)}
    w.site.note(f"kvsctl tables rename {old} {new} --keep-as {keep_as}")
    w.http(f"POST /v1/tables/{old}/rename", wish)


def replace(w: World, source: str, name: str, *options: object) -> None:
    """The former table becomes NAME_replaced. An interrupted restore is begun again."""
    former = id_of(w, name)

    def is_done() -> bool:
        if w.has_table(f"{name}_restoring"):
            delete(w, f"{name}_restoring")
        return id_of(w, name) != former

    options += ("--replace", *w.site.key_options())
    w.kvsctl("restore", source, name, *options, is_done=is_done)
    check(id_of(w, f"{name}_replaced") == former, f"the former {name} is not kept")


def undo(w: World, name: str) -> None:
    rename(w, f"{name}_replaced", name, f"{name}_restored")


def reading(w: World, table: str, key: str) -> AbstractContextManager[None]:
    """Meanwhile, no server may miss the table or this item."""

    def reader(w: World, rng: Random) -> Iterator[None]:
        while True:
            w.http(f"GET /v1/tables/{table}/items/{key}")
            page = w.get(f"tables/{table}/items?limit=1&values=false")
            check(page["items"], f"{table} is empty")
            yield

    return clients.running(w, [], reader=reader)


def new_versions(w: World, table: str) -> list[tuple[int, ...]]:
    """Of writes to nearly every partition, which leave nothing behind."""
    keys = [secrets.token_hex(8) for _ in range(24)]
    results = w.batch(table, [{"op": "put", "key": key, "value": "1"} for key in keys])
    w.batch(table, [{"op": "delete", "key": key} for key in keys])
    return [tuple(map(int, result["version"].split("-"))) for result in results]


def check_versions(w: World, table: str, before: list[tuple[int, ...]]) -> None:
    lowest = min(new_versions(w, table))
    check(lowest > max(before), f"{table} gives {lowest} after {max(before)}")


@step(all_well, notes, cards=2)
def replace_table(w: World, rng: Random) -> None:
    """By a backup, or by a moment of the archive. Sometimes that is undone."""
    table = rng.choice(notes(w))
    name, then = table.name, copy.deepcopy(table)
    options: list[object] = ["--partitions", rng.choice([1, 5])]
    options += ["--replication-factor", table.factor]

    def start_anew() -> bool:
        shutil.rmtree(w.site.work / "monday", ignore_errors=True)
        return False

    if rng.random() < 0.5:
        source = "monday"
        start_anew()
        w.kvsctl("backup", source, name, "--unencrypted", is_done=start_anew)
    else:
        moment = w.record_moment(table)
        source = wait_for_archive(w, name, moment)
        options += ["--at", moment, *w.archive.options]
    write_notes(w, table, rng, 200)
    assert table.items is not None and then.items is not None
    with reading(w, name, min(table.items.keys() & then.items.keys())):
        versions = new_versions(w, name)
        replace(w, source, name, *options)
        check_versions(w, name, versions)
        check(w.items(name) == then.items, f"{name} is not as it was")
        if rng.random() < 0.5:
            versions = new_versions(w, name)
            undo(w, name)
            check_versions(w, name, versions)
            delete(w, f"{name}_restored")
        else:
            w.tables[name] = then
            delete(w, f"{name}_replaced")


@step(all_well, notes)
def rename_table(w: World, rng: Random) -> None:
    """If the other name is taken, the two tables exchange their names."""
    old = rng.choice(notes(w)).name
    (new,) = {*NOTES} - {old}
    moved = {new: w.tables.pop(old)}
    if new in w.tables:
        moved[old] = w.tables.pop(new)
    rename(w, old, new, old)
    for name, table in moved.items():
        table.name = name
    w.tables |= moved
