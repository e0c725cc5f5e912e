# SPDX-License-Identifier: MIT
"""Each example that moves money or stock stays right while many callers use the same
items. The tests of the help desk are in its test_helpdesk.py."""
import ast
import itertools
import random
import runpy
import sys
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest

import kvs

THREADS = 12
PATIENCE = 100  # seconds; the default timeout is too short for a busy machine


@pytest.fixture
def load(source, url, monkeypatch):
    """Defines the names of a program, without running its `main`."""
    monkeypatch.setattr(sys, "argv", ["program", url])
    monkeypatch.setattr(kvs, "connect", partial(kvs.connect, timeout=PATIENCE))
    programs = []

    def new(name):
        names = runpy.run_path(str(source / f"sdk/python/examples/{name}.py"))
        programs.append(SimpleNamespace(**names))
        return programs[-1]

    yield new
    for program in programs:
        program.client.close()


def at_once(calls):
    """Runs the calls, of which the first ones begin together. Returns their results."""
    start = threading.Barrier(min(THREADS, len(calls)))

    def run(number):
        if number < start.parties:
            start.wait()
        return calls[number]()

    with ThreadPoolExecutor(THREADS) as threads:
        return list(threads.map(run, range(len(calls))))


def succeeds(refusal, function, *arguments):
    with suppress(refusal):
        function(*arguments)
        return True
    return False


def values(table):
    return {item.key: item.value for item in table.list()}


def test_the_readme_sells_its_stock_once(source, url):
    text = (source / "sdk/python/examples/orders.py").read_text()
    (node,) = (n for n in ast.parse(text).body if isinstance(n, ast.FunctionDef))
    with kvs.connect(url, timeout=PATIENCE) as client:
        client.create_table("store")
        names = {"kvs": kvs, "uuid": uuid, "store": client.table("store")}
        exec(ast.unparse(node), names)
        names["store"].put("tea", {"stock": 10})
        buy = partial(succeeds, kvs.ConditionFailed, client.transaction, names["buy"])
        assert sum(at_once([buy] * 30)) == 10
        assert names["store"].get("tea").value == {"stock": 0}
        assert names["store"].count(prefix="order/") == 10


def test_an_update_sells_the_stock_once(load):
    shop = load("products")
    assert sum(at_once([partial(shop.add_product, "tea", "Tea", 10)] * THREADS)) == 1
    assert sum(at_once([partial(shop.sell_one, "tea")] * 30)) == 10
    assert values(shop.products) == {"tea": {"name": "Tea", "left": 0}}


def test_rules_hold_for_a_crowd(load):
    shop = load("shelves")
    shop.shelves.put("tea", {"left": 10})
    assert sum(at_once([partial(shop.sell_one, "tea")] * 30)) == 10
    assert values(shop.shelves) == {"tea": {"left": 0}}
    claims = [partial(shop.set_mail, f"m{n}", "A@example.org") for n in range(THREADS)]
    assert sum(at_once(claims)) == 1
    assert list(values(shop.members).values()) == [{"mail": "a@example.org"}]


def test_payments_neither_make_nor_lose_money(load):
    bank, names, rng = load("wallets"), ["a", "b", "c"], random.Random(1)
    assert sum(at_once([partial(bank.sign_up, n, n) for n in names * 4])) == 3
    calls = []
    for n in range(30):  # each is made twice, and some go to the payer
        payment = f"p{n}", rng.choice(names), rng.choice(names), rng.randint(1, 90)
        calls += [partial(succeeds, bank.TooPoor, bank.pay, *payment)] * 2
        calls += [partial(bank.total, names)]
    results = at_once(calls)
    assert set(results[2::3]) == {300}

    payments, balances = values(bank.payments), dict.fromkeys(names, 100)
    assert set(payments) == {f"p{n}" for n in range(30) if any(results[3 * n :][:2])}
    for payment in payments.values():
        balances[payment["from"]] -= payment["amount"]
        balances[payment["to"]] += payment["amount"]
    assert values(bank.wallets) == balances and min(balances.values()) >= 0


def test_a_wallet_is_spent_once(load):
    bank = load("wallets")
    assert bank.sign_up("a", "a") and bank.sign_up("b", "b")
    assert not succeeds(ValueError, bank.pay, "theft", "a", "b", -1)
    assert not succeeds(kvs.ConditionFailed, bank.pay, "astray", "a", "nobody", 1)
    pay = partial(succeeds, bank.TooPoor, bank.pay)
    assert sum(at_once([partial(pay, f"p{n}", "a", "b", 30) for n in range(20)])) == 3
    assert values(bank.wallets) == {"a": 10, "b": 190}


def test_a_seat_has_one_holder_and_a_holder_four_seats(load):
    hall = load("wallets")
    wishes = list(itertools.product([f"seat{n}" for n in range(14)], "abc"))
    results = at_once([partial(hall.hold, *wish) for wish in wishes])
    granted = sorted(itertools.compress(wishes, results))
    assert granted == [(k, v["customer"]) for k, v in values(hall.holds).items()]
    assert Counter(customer for _, customer in granted) == dict.fromkeys("abc", 4)


class Down(Exception):
    pass


def test_the_outbox_reports_each_change_despite_failing_relays(load):
    shop, arrived = load("outbox"), []
    shop.stock.put("tea", 10)
    attempts, ended = itertools.count(), threading.Event()

    def send(message):
        attempt = next(attempts) % 5
        if attempt == 1:
            raise Down("before the message has arrived")
        arrived.append((message["order"], message["number"]))
        shop.receive(message)
        if attempt == 3:
            raise Down("afterwards")

    def relay():  # without the lock, like one that has lost it
        while not ended.is_set() or shop.outbox.count():
            with suppress(Down):
                shop.deliver(send)
            time.sleep(0.005)

    def buy(n):
        if succeeds(kvs.CheckFailed, shop.place, f"o{n}", "tea") and n % 3 == 0:
            shop.cancel(f"o{n}")

    with ThreadPoolExecutor(2) as threads:
        relays = [threads.submit(relay) for _ in range(2)]
        try:
            at_once([partial(buy, n // 2) for n in range(60)])
        finally:
            ended.set()
        for one in relays:
            one.result()

    orders = values(shop.orders)
    placed = sum(order["state"] == "placed" for order in orders.values())
    assert values(shop.stock) == {"tea": 10 - placed} and placed <= 10
    assert values(shop.to_ship) == {"tea": placed}
    first = list(dict.fromkeys(arrived))
    assert len(first) < len(arrived) and {key for key, _ in first} == set(orders)
    for key, order in orders.items():
        numbers = [number for other, number in first if other == key]
        assert numbers == ([1] if order["state"] == "placed" else [1, 2])


def test_another_relay_continues_after_a_failure(load):
    shop, arrived = load("outbox"), []
    shop.stock.put("tea", 3)
    for key in "abc":
        shop.place(key, "tea")

    def send(message):  # each relay fails at the second message that it sees
        arrived.append(message["order"])
        if len(arrived) % 2 == 0:
            raise Down

    assert at_once([partial(succeeds, Down, shop.relay, send)] * 2) == [False, False]
    assert arrived == list("abbc") and list(values(shop.outbox)) == ["c/000001"]


def test_a_migration_loses_no_payment(load):
    app, keys = load("customers"), [f"c{n:02}" for n in range(20)]
    batch = app.customers.batch()
    for key in keys:
        batch.put(key, {"mail": f"{key}@example.org", "credit": 0, "other": key})
    batch.run()
    app.prepare()
    paid, ended = [], threading.Event()

    def pay_meanwhile(seed):
        rng = random.Random(seed)
        while not ended.is_set():
            key = rng.choice(keys)
            app.add_credit(key, 1)
            paid.append(key)
            assert app.find(f"{key}@example.org") == {key}

    with ThreadPoolExecutor(6) as threads:
        payers = [threads.submit(pay_meanwhile, seed) for seed in range(6)]
        try:
            assert sum(at_once([app.convert_all] * 2)) == len(keys)
            app.finish()
        finally:
            ended.set()
        for one in payers:
            one.result()

    for key in keys:
        new = {"format": 2, "mails": [f"{key}@example.org"], "other": key}
        assert app.customers.get(key).value == new | {"credit": paid.count(key)}
    assert not succeeds(kvs.CheckFailed, app.customers.put, "old", {"mail": "x"})
