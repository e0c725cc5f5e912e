# SPDX-License-Identifier: MIT
"""Who is served next when many want the same items."""
import json
import select
import socket
import statistics
import threading
import time
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest
import wire
from harness import WAIT_S, until
from test_forms import COMMIT, op, start

GET, CHECK = op("get", "a", "tea"), op("check", "a", "tea", if_present=True)
QUERY = {"op": "query", "table": "a", "count": True}


@pytest.fixture
def server(cluster):
    server = start(cluster)
    server.must("PUT", "/v1/tables/a/items/tea", 0)
    return server


@pytest.fixture
def send(server):
    """Sends a request, and returns its connection when the server has read it."""

    def new(method, target, body=b"", more="", times=1):
        body = body and json.dumps(body).encode()
        head = f"{method} {target} HTTP/1.1\r\nHost: 127.0.0.1\r\n{more}"
        head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        sock = socket.create_connection(("127.0.0.1", server.port), WAIT_S)
        link = wire.Connection(stack.enter_context(sock))
        link.send((head.encode() + body) * times)
        link.asked, link.socket = target, sock
        server.must("GET", "/v1/tables/b/items")  # the server has one event loop
        return link

    with ExitStack() as stack:
        yield new


def reserving(owner):
    return f"{COMMIT}?reservation={owner}&reserve=2s"


def release(server, owner):
    server.must("POST", f"{COMMIT}?reservation={owner}", [CHECK])


def answered(links):
    ready = select.select([link.socket for link in links.values()], [], [], WAIT_S)[0]
    return [owner for owner, link in links.items() if link.socket in ready]


def turns(server, links):
    """The order in which they get the item, if each releases it at once."""
    order = []
    while links:
        (owner,) = answered(links)
        assert links.pop(owner).answer().status == 200
        order.append(owner)
        release(server, owner)
    return "".join(order)


def test_waiters_are_served_in_their_order_unless_they_are_released(server, send):
    server.must("POST", reserving("holder"), [GET])
    links = {owner: send("POST", reserving(owner), [GET]) for owner in "abcde"}
    release(server, "c")
    assert links.pop("c").answer().json()["code"] == "held"
    release(server, "holder")
    assert turns(server, links) == "abde"


def test_a_repeated_request_shares_the_turn_of_the_first(server, send):
    server.must("POST", reserving("holder"), [GET])
    links = {owner: send("POST", reserving(owner), [GET]) for owner in "abc"}
    first, links["a"] = links["a"], send("POST", reserving("a"), [GET])
    release(server, "holder")
    assert first.answer().status == 200
    assert turns(server, links) == "abc"


def test_a_repeated_request_keeps_the_turn_of_one_that_was_given_up(server, send):
    server.must("POST", reserving("holder"), [GET])
    links = {owner: send("POST", reserving(owner), [GET]) for owner in "abc"}
    first, links["a"] = links["a"], send("POST", reserving("a"), [GET])
    first.vanish()
    time.sleep(0.6)  # the server looks for clients that have left every 250 ms
    release(server, "holder")
    assert turns(server, links) == "abc"


@pytest.mark.parametrize("first", [GET, QUERY], ids=["an item", "a query"])
def test_a_turn_is_passed_on_if_earlier_reservations_were_lost(server, send, first):
    """The table `b` comes later in the order of reservations, and has the busy item."""
    busy = op("get", "b", "busy")
    server.must("POST", reserving("holder"), [busy])
    slow = send("POST", reserving("slow"), [first, busy])
    other = send("POST", reserving("other"), [first])
    time.sleep(1)  # so that the holder's reservation lasts longer than that of `slow`
    server.must("POST", reserving("holder"), [busy])
    assert other.answer().status == 200
    server.must("POST", COMMIT + "?reservation=holder", [busy])
    server.must("PUT", "/v1/tables/b/items/busy", 1)
    server.must("POST", COMMIT + "?reservation=other", [first])
    answer = slow.answer()
    assert answer.status == 503 or answer.json()[1]["status"] == 200


def test_a_release_may_overtake_its_reservation(server):
    release(server, "late")
    status, problem = server.ask("POST", reserving("late"), [GET])
    assert (status, problem["code"], problem["retryable"]) == (503, "held", True)
    commit = [CHECK, op("put", "a", "tea", json=1)]
    assert server.ask("POST", COMMIT, commit, {"KVS-If-Busy": "fail"})[0] == 200
    assert server.ask("POST", reserving("late"), [GET])[0] == 200


@pytest.mark.parametrize("busy", ["a", "b"], ids=["at the home", "elsewhere"])
def test_a_commit_can_fail_instead_of_waiting(server, send, busy):
    commit = [CHECK, op("check", "b", "tea", if_absent=True)]
    commit += [op("put", table, "tea", json=1) for table in "ab"]
    headers = {"KVS-If-Busy": "fail", "Idempotency-Key": "once"}
    server.must("POST", reserving("holder"), [op("get", busy, "tea")])
    patient = send("POST", COMMIT + "?reservation=other", commit)
    status, problem = server.ask("POST", COMMIT, commit, headers)
    assert (status, problem["operation"], problem["outcome"]) == (412, 0, "not_applied")
    server.must("POST", COMMIT + "?reservation=holder", [op("get", busy, "tea")])
    assert patient.answer().status == 200
    assert server.ask("POST", COMMIT, commit, headers)[0] == 412


@pytest.mark.parametrize("table", ["a", "b"], ids=["at the home", "elsewhere"])
@pytest.mark.parametrize(
    "use", [dict(op="check", if_absent=True), dict(op="add", by=1)]
)
def test_a_commit_waits_for_items_that_it_only_reads_or_adds_to(
    server, send, table, use
):
    """Otherwise its function would reserve them, too, and all would run one at a time."""
    common, own = op("get", table, "common"), op("put", table, "own", json=1)
    commit = [CHECK, op("check", table, "own", if_absent=True), own, common | use]
    server.must("POST", reserving("holder"), [common])
    waiting = send("POST", COMMIT, commit, "KVS-If-Busy: fail\r\n")
    server.must("POST", COMMIT + "?reservation=holder", [common])
    assert waiting.answer().status == 200


def test_a_waiting_request_delays_no_other_connection(server, send):
    """libmicrohttpd needs a run without any callback between two pipelined requests."""
    server.must("POST", reserving("holder"), [GET])
    waiting = send("PUT", "/v1/tables/a/items/tea", 1)
    reader = send("GET", "/v1/tables/a/items/tea", times=100)
    assert [reader.answer().body for _ in range(100)] == [b"0"] * 100
    release(server, "holder")
    assert waiting.answer().status == 204


def test_a_query_waits_only_for_the_transactions_before_it(cluster):
    def write(number):
        random = Random(number)
        while not is_over.is_set():
            keys = random.sample(range(2000), 10)
            puts = [op("put", "t", f"{number}-{key}", json=1) for key in keys]
            commits.append(server.ask("POST", COMMIT, puts)[0])

    def commits_during_a_query():
        before = len(commits)
        server.must("GET", "/v1/tables/t/items?prefix=none")
        return len(commits) - before

    c = cluster(1)
    (server,), commits, is_over = c.servers, [], threading.Event()
    server.shift_clock(0)
    server.start()
    c.create("t", partitions=64)
    with Path(server.data + ".shim").open("r+") as shim:
        shim.write("--000020")  # each sync takes 20 ms
    writers = [threading.Thread(target=write, args=(n,)) for n in range(16)]
    for writer in writers:
        writer.start()
    try:
        until("transactions commit", lambda: len(commits) > len(writers))
        counts = [commits_during_a_query() for _ in range(9)]
    finally:
        is_over.set()
        for writer in writers:
            writer.join()
    assert set(commits) == {200}
    assert statistics.median(counts) <= 3 * len(writers), counts
