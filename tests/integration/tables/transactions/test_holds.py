# SPDX-License-Identifier: MIT
"""What an intent keeps from other requests while its home does not respond."""
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from harness import kill, until

TTL_S = 4


def create_apart(c):
    """Returns the names of two tables with one replica each, on different servers."""
    names = {}
    for n in range(9):
        c.create(f"t{n}", replication_factor=1)
        names[c.leader(f"t{n}").name] = f"t{n}"
        if len(names) == 2:
            return names.values()
    pytest.fail("all tables are on one server")


def strand_intent(c, home, other, stack, pool):
    """Pauses the home's server between its prepare and its decision."""
    decider, holder = c.leader(home), c.leader(other)
    puts = [{"op": "put", "table": t, "key": "k", "value": "2"} for t in (home, other)]

    def is_stranded():
        decider.must("POST", "/v1/transactions", [p | {"value": "1"} for p in puts])
        holder.must("PUT", f"/v1/tables/{other}/items/k?ttl={TTL_S}s", 1)
        with holder.paused():
            pool.submit(decider.ask, "POST", "/v1/transactions", puts)
            time.sleep(0.3)
            stack.enter_context(decider.paused())
        time.sleep(0.3)
        if holder.metric("kvs_transactions_intents") == 1:
            return True
        stack.close()
        return False

    until("an intent has lost its home", is_stranded)
    return decider, holder


@pytest.mark.parametrize("ending", ["resumed", "killed"])
def test_requests_wait_for_an_intent(cluster, ending):
    c = cluster(3, "plugins.persistence.wal.sync=os", "plugins.procedure.redis={}")
    for server in c.servers:
        server.start()
    c.wait_level()
    home, other = create_apart(c)
    table = f"/v1/tables/{other}"
    get = {"op": "get", "table": other, "key": "k"}
    waiting = [
        ("GET", f"{table}/items/k"),
        ("PUT", f"{table}/items/k", 3),
        ("DELETE", f"{table}/items/k"),
        ("GET", f"{table}/items"),
        ("POST", "/v1/transactions/read", [get]),
        ("POST", "/v1/transactions", [get | {"op": "delete"}]),
    ]

    with ThreadPoolExecutor(len(waiting) + 1) as pool, ExitStack() as stack:
        decider, holder = strand_intent(c, home, other, stack, pool)
        for status, problem in pool.map(lambda request: holder.ask(*request), waiting):
            assert (status, problem["code"]) == (503, "held")
            assert problem["retryable"] and home in problem["detail"]
        puts = [{"op": "put", "key": key, "value": "3"} for key in ("free", "k")]
        results = holder.must("POST", f"{table}/batch", puts)
        assert [result["status"] for result in results] == [201, 503]
        # The deadline has passed, but the item might still be replaced.
        assert holder.ask("GET", f"{table}/items/k")[0] == 503
        assert holder.ask("GET", f"{table}/items/free?read=any")[0] == 200
        if ending == "killed":
            kill(decider)

    if ending == "killed":
        decider.start()
    until("the intent is gone", lambda: holder.metric("kvs_transactions_intents") == 0)
    results = holder.must("POST", "/v1/transactions/read", [get | {"table": home}, get])
    found = [result.get("item", {}).get("value") for result in results]
    assert found == ["1", None] or (found == ["2", "2"] and ending == "resumed")
