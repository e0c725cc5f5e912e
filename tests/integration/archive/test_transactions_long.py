# SPDX-License-Identifier: MIT
"""Transactions whose deciding partition is lost (T16), or whose time is wrong (T14)."""
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Server, SmallCluster, until
from transfers import BACKUP, COMMIT, archived, ctl, now_ms, puts, restored, transfer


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
    stuck = held.name, "transaction_stuck"
    until("the status names it", lambda: stuck in held.reasons())

    status, said = held.ctl("tables", "delete", "home", "--confirm", "home")
    assert status != 0 and "unfinished transactions" in said
    held.must("GET", "/v1/tables/home")
    status, said = held.ctl("tables", "delete", "home", "--confirm", "home", "--force")
    assert status == 0, said
    assert held.must("GET", "/v1/tables/held/items/k") == 1
    until("the status forgets it", lambda: stuck not in held.reasons())


@pytest.mark.parametrize("sequel", ["transaction", "backup"])
def test_a_restore_takes_a_transaction_that_a_wrong_clock_has_dated(
    cluster: Callable[..., SmallCluster], tmp_path: Path, sequel: str
) -> None:
    def table_on(server: Server) -> str:
        while True:
            c.create(name := next(names), replication_factor=1)
            if c.leader(name) is server:
                return name

    archive = tmp_path / "archive"
    c = cluster(2)  # so there is no majority that corrects the clock
    right, wrong = c.servers
    right.settings = [f"{BACKUP}to={archive}", BACKUP + "changes_every=20ms"]
    wrong.shift_clock(0)
    c.__enter__()
    names = iter("abcdefghijkl")
    x, y, z = tables = "".join(map(table_on, (right, right, wrong)))
    archived(right, 0, tables)
    right.must("POST", COMMIT, puts(0, tables))
    wrong.shift_clock(3600)
    transfer(right, x, z, 10)
    wrong.shift_clock(0)
    if sequel == "transaction":
        transfer(right, x, y, 1)
    else:
        archived(right, now_ms(), tables)
        ctl(right, "archive", "backup", x)
    archived(right, now_ms() + 4000, tables)  # beyond the lead of an election
    moment = now_ms()
    archived(right, moment, tables)
    expected = [-11, 1, 10] if sequel == "transaction" else [-10, 0, 10]
    assert restored(right, archive, tables, "--at", moment) == expected
