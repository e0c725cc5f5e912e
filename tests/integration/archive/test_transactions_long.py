# SPDX-License-Identifier: MIT
"""Transactions whose deciding partition is lost (T16), or whose time is wrong (T14)."""
import re
import shutil
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Server, SmallCluster, until
from transfers import BACKUP, COMMIT, archived, ctl, now_ms, puts, restored, transfer

AHEAD_MS = 4000  # more than a transaction is dated ahead after an election


def test_a_lost_home_is_reported_and_needs_force(cluster):
    def put(table):
        return {"table": table, "op": "put", "key": "k", "json": 1}

    # The session outlasts the moment for which a server is paused.
    c = cluster(3).__enter__()
    c.wait_level()
    c.any().must("PATCH", "/v1/configuration", {"session_timeout": "10s"})
    for table in "home", "held", "slow":
        c.create(table, replication_factor=1)
    home, held, slow = map(c.leader, ("home", "held", "slow"))
    assert len({home, held, slow}) == 3
    held.must("POST", "/v1/transactions", [put("home"), put("held")])

    with ThreadPoolExecutor() as pool, slow.paused():
        ops = [put("home"), put("held") | {"json": 2}, put("slow")]
        until("no intent", lambda: held.metric("kvs_transactions_intents") == 0)
        pool.submit(home.ask, "POST", "/v1/transactions", ops)
        until("an intent", lambda: held.metric("kvs_transactions_intents") > 0)
        home.stop(signal.SIGKILL)
    stuck = "held", "transaction_stuck"
    until("the status names it", lambda: stuck in held.reasons())

    status, said = held.ctl("tables", "delete", "home", "--confirm", "home")
    assert status != 0 and "unfinished transactions" in said
    held.must("GET", "/v1/tables/home")
    status, said = held.ctl("tables", "delete", "home", "--confirm", "home", "--force")
    assert status == 0, said
    assert held.must("GET", "/v1/tables/held/items/k") == 1
    until("the status forgets it", lambda: stuck not in held.reasons())


@pytest.fixture
def apart(
    cluster: Callable[..., SmallCluster], tmp_path: Path
) -> tuple[Server, Server, str]:
    """A server that archives two tables of its own, and one with a third table."""

    def table_on(server: Server) -> str:
        while True:
            c.create(name := next(names), replication_factor=1)
            if c.leader(name) is server:
                return name

    c = cluster(2)  # so there is no majority that corrects the clock
    right, wrong = c.servers
    right.settings = [f"{BACKUP}to={tmp_path}/archive", BACKUP + "changes_every=20ms"]
    wrong.shift_clock(0)
    c.__enter__()
    names = iter("abcdefghijkl")
    tables = "".join(map(table_on, (right, right, wrong)))
    archived(right, 0, tables)
    right.must("POST", COMMIT, puts(0, tables))
    return right, wrong, tables


@pytest.mark.parametrize("sequel", ["transaction", "backup"])
def test_a_restore_takes_a_transaction_that_a_wrong_clock_has_dated(
    apart: tuple[Server, Server, str], tmp_path: Path, sequel: str
) -> None:
    right, wrong, tables = apart
    x, y, z = list(tables)
    wrong.shift_clock(3600)
    transfer(right, x, z, 10)
    wrong.shift_clock(0)
    if sequel == "transaction":
        transfer(right, x, y, 1)
    else:
        archived(right, now_ms(), tables)
        ctl(right, "archive", "backup", x)
    archived(right, now_ms() + AHEAD_MS, tables)
    moment = now_ms()
    archived(right, moment, tables)
    expected = [-11, 1, 10] if sequel == "transaction" else [-10, 0, 10]
    assert restored(right, tmp_path / "archive", tables, "--at", moment) == expected


def test_a_restore_is_refused_if_it_needs_a_transaction_that_is_archived_in_part(
    apart: tuple[Server, Server, str], tmp_path: Path
) -> None:
    right, wrong, tables = apart
    x, y, z = list(tables)
    archive, cut = tmp_path / "archive", tmp_path / "cut"
    archived(right, now_ms() + AHEAD_MS, tables)
    right.must("PUT", f"/v1/tables/{z}/items/plain", 0)  # so its last file is later
    archived(right, now_ms(), tables)
    (series,) = archive.glob(f"tables/{z}.*")
    shutil.copytree(series, cut / "tables" / series.name)

    wrong.shift_clock(70)  # more than the minute after which floors are dropped
    transfer(right, x, z, 10)
    wrong.shift_clock(0)
    transfer(right, x, y, 1)
    archived(right, now_ms() + 10000, tables)  # now it is less than a minute ahead
    for table in tables:
        right.must("PUT", f"/v1/tables/{table}/items/plain", 0)
    archived(right, now_ms(), tables)
    others = shutil.ignore_patterns(series.name, "clusters", ".incoming")
    shutil.copytree(archive, cut, ignore=others, dirs_exist_ok=True)
    status, said = right.ctl("restore", str(cut), *(f"{t}=r{t}" for t in tables))
    assert status != 0 and "may have only a part" in said, said
    (moment,) = re.findall(r"--at (\S+)", said)
    assert restored(right, cut, tables, "--at", moment) == [0, 0, 0]
