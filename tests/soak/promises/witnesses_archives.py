# SPDX-License-Identifier: MIT
"""What an operator relies on if the cluster is lost now."""
from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from archives import wait_for_archive
from cells import Place, Redeem, witness
from protocols import Answer
from verdict import check
from witnesses_tables import path_of, write
from world import World


def now_ms() -> int:
    """Earlier writes are before it, and later ones after it."""
    time.sleep(0.005)
    moment = time.time_ns() // 1_000_000
    time.sleep(0.005)
    return moment


def ask_spare(w: World, at: Place, request: str) -> Answer:
    return w.patiently(lambda: w.links.http(at.scene.spare, request, also=[404]))


@contextmanager
def restored(w: World, at: Place, *words: object) -> Iterator[None]:
    """The spare server has what the command restores."""
    spare, kvsctl = at.scene.spare, w.options.version.build / "bin/kvsctl"
    options = ("--replication-factor", 1, *w.archive.options, *w.site.key_options())
    w.site.note(f"kvsctl restore {' '.join(map(str, (*words, *options)))}")
    done = w.site.run(kvsctl, "restore", *words, *options, KVS_ENDPOINTS=spare.url)
    try:
        check(done.returncode == 0, f"the restore fails: {done.stderr}")
        yield
    finally:
        for table in ask_spare(w, at, "GET /v1/tables").json()["tables"]:
            ask_spare(w, at, f"DELETE /v1/tables/{table['name']}")


def check_value(w: World, at: Place, expected: str) -> None:
    found = ask_spare(w, at, f"GET {path_of(at, 'mark')}").body
    check(found == expected.encode(), f"it restores {found!r:.80}, not '{expected}'")


@witness("a moment in the archive", has_bystander=True)
def moment(w: World, at: Place) -> Redeem:
    write(w, f"PUT {path_of(at, 'mark')}", "then")
    then_ms = now_ms()
    write(w, f"PUT {path_of(at, 'mark')}", "later")

    def redeem() -> None:
        archive = wait_for_archive(w, at.tables.table, now_ms())
        with restored(w, at, archive, at.tables.table, "--at", then_ms):
            check_value(w, at, "then")

    return redeem


@witness("a restore of all tables")
def all_tables(w: World, at: Place) -> Redeem:
    """It does not wait for the archive, which may be in the middle of something."""
    write(w, f"PUT {path_of(at, 'mark')}", "archived")
    names = {table.name for table in w.tables.values() if table.is_archived}
    archives = {wait_for_archive(w, name, now_ms()) for name in names}

    def redeem() -> None:
        archive = wait_for_archive(w, at.tables.table, 0)
        with restored(w, at, archive if archive in archives else min(archives)):
            found = ask_spare(w, at, "GET /v1/tables").json()["tables"]
            lacking = names - {table["name"] for table in found}
            check(not lacking, f"it leaves out {lacking}")
            check_value(w, at, "archived")

    return redeem
