# SPDX-License-Identifier: MIT
"""A transaction whose deciding partition is lost: the status, and the deletion (T16)."""
import signal
from concurrent.futures import ThreadPoolExecutor

from harness import until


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
