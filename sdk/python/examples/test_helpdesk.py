# SPDX-License-Identifier: MIT
"""Tests of an application: python3 -m pytest test_helpdesk.py

The manual explains them on the page "Testing an application"."""

from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pytest
from helpdesk import Desk, set_up

import kvs


@pytest.fixture
def desk(kvs_client):
    set_up(kvs_client)
    return Desk(kvs_client, "org7")


def test_organizations_are_separate(desk, kvs_client):
    desk.open_ticket("Printer jams", "u3", [])
    assert len(desk.inbox("u3").items) == 1
    assert Desk(kvs_client, "org8").inbox("u3").items == []


def test_many_callers_at_once(desk):
    key = desk.open_ticket("Printer jams", "u3", [])

    def work(_):
        desk.book(key, Decimal("0.1"))
        return desk.close_ticket(key)

    with ThreadPoolExecutor(10) as threads:
        closed = list(threads.map(work, range(30)))
    assert closed.count(True) == 1
    assert desk.hours_by_status("u3") == {"closed": 3}


def test_a_function_runs_again(desk, kvs_client, kvs_server):
    desk.items.put("budget", 10)
    seen = []

    def spend(tx):
        seen.append(tx.get(desk.items, "budget").value)
        if len(seen) == 1:
            with kvs.connect(kvs_server.url) as other:
                Desk(other, "org7").items.add("budget", 5)
        tx.put(desk.items, "budget", seen[-1] - 1)

    kvs_client.transaction(spend)
    assert seen == [10, 15]
    assert desk.items.get("budget").value == 14


def test_an_expired_ticket_leaves_the_screen(desk):
    key = desk.open_ticket("Printer jams", "u3", [])
    screen = desk.follow_inbox("u3")
    assert len(next(screen).items) == 1
    desk.tickets.touch(key, "1ms")
    assert any(now.items == [] for now in screen)


def test_an_outage_is_reported(desk, kvs_server):
    kvs_server.close()
    with kvs.connect(kvs_server.url, timeout="200ms") as client:
        with pytest.raises(kvs.Unavailable):
            Desk(client, "org7").inbox("u3")
