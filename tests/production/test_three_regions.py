# SPDX-License-Identifier: MIT
"""Six servers in three regions that are up to 150 ms apart, as in region.md.

With `-s`, the tests print the figures of that page."""
import collections
import contextlib
import itertools
import os
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from distance import Regions
from manual import Page
from verdict import NotYet, soon

HOSTS = {"a": ["kvs-1", "kvs-4"], "b": ["kvs-2", "kvs-5"], "c": ["kvs-3", "kvs-6"]}
TRIPS_S = {"ab": 0.1, "ac": 0.1, "bc": 0.15}
TABLES = "wallets", "ledger"
WALLETS = [f"wallet-{n}" for n in range(12)]


@pytest.fixture(scope="module")
def c(shared):
    if not os.access("/dev/net/tun", os.W_OK):
        pytest.skip("it needs /dev/net/tun")
    shared.servers.append(shared.boot("kvs-6"))
    shared.apply("kvs-6", "--zone c")
    for table in TABLES:
        shared.create(table, partitions=6)
    with contextlib.closing(Regions(shared, HOSTS)) as shared.regions:
        shared.regions.change(trips_s=TRIPS_S)
        shared.follow("Put the leaders near your programs", page=Page("region.md"))
        wait_home(shared)
        yield shared


def leaders(c):
    return [c[p["leader"]].host for t in TABLES for p in c.partitions(t) if p["leader"]]


def wait_home(c):
    c.wait_healthy()
    c.until(lambda: [host in HOSTS["a"] for host in leaders(c)], [True] * 12)


def ask(c, region, request, body=None, headers=None, wait_s=2):
    server = c[random.choice(HOSTS[region])]
    return c.links.http(server, request, body, headers, wait_s=wait_s)


class Bank:
    """In each region, one program moves money, and another one checks what it reads."""

    def __init__(self, c):
        self.c, self.is_open = c, True
        self.balances = collections.Counter({wallet: 0 for wallet in WALLETS})
        self.done, self.lock = [], threading.Lock()  # the ids and times of transfers
        self.reads = 0
        c.batch("wallets", [dict(op="put", key=key, value="0") for key in WALLETS])

    def transfer(self, home):
        """Repeats each transfer until it is acknowledged, also in other regions."""
        for number in itertools.takewhile(lambda _: self.is_open, itertools.count()):
            name, (payer, payee) = f"{home}-{number}", random.sample(WALLETS, 2)
            operations = [
                dict(table="wallets", op="add", key=payer, by=-1),
                dict(table="wallets", op="add", key=payee, by=1),
                dict(table="ledger", op="add", key=name, by=1),
            ]
            headers = {"Idempotency-Key": f"transfer-{name}"}
            regions = itertools.chain(home, itertools.cycle(HOSTS))
            request = "POST /v1/transactions", operations, headers
            self.c.patiently(lambda: ask(self.c, next(regions), *request))
            with self.lock:
                self.balances.update({payer: -1, payee: 1})
                self.done.append((name, time.monotonic()))

    def read(self, home):
        """Stays in its region, also while that is cut off and its leaders are stale."""
        gets = [dict(table="wallets", op="get", key=key) for key in WALLETS]
        while self.is_open:
            with contextlib.suppress(NotYet):
                for name, _ in self.done[-2:]:
                    got = ask(self.c, home, f"GET /v1/tables/ledger/items/{name}")
                    assert got.body == b"1"
                results = ask(self.c, home, "POST /v1/transactions", gets).json()
                assert sum(int(r["item"]["value"]) for r in results) == 0
                self.reads += 1
            time.sleep(0.2)

    def wait_for_more(self, programs):
        transfers, reads = len(self.done) + 12, self.reads + 3

        def has_gone_on():
            for program in programs:
                assert not program.done(), program.exception()
            soon(len(self.done) > transfers and self.reads > reads, "the bank stands")

        self.c.patiently(has_gone_on)


def test_distance_is_no_fault(c):
    epochs = [p["leader_epoch"] for table in TABLES for p in c.partitions(table)]
    for number in range(30):
        ask(c, "abc"[number % 3], "PUT /v1/tables/wallets/items/calm", "1", wait_s=30)
    assert [p["leader_epoch"] for t in TABLES for p in c.partitions(t)] == epochs
    assert c.reasons() == []
    trips = {t["from"] + t["to"]: t["ms"] for t in c.get("cluster")["round_trips"]}
    assert sorted(trips) == sorted(TRIPS_S)


def test_a_read_of_any_replica_stays_in_its_region(c):
    keys = c.fill("wallets", "near-", 12)

    def read_all():
        for key, host in itertools.product(keys, HOSTS["b"]):
            request = f"GET /v1/tables/wallets/items/{key}?read=any"
            soon(c.links.http(c[host], request, also=[404]).status == 200, key)

    c.patiently(read_all)
    c.regions.cut_off("b")
    try:
        read_all()
    finally:
        c.regions.change(cut=[])
    wait_home(c)


def test_each_region_is_cut_off_and_returns(c):
    bank = Bank(c)
    with ThreadPoolExecutor(6) as pool:
        works = itertools.product((bank.transfer, bank.read), HOSTS)
        programs = [pool.submit(work, region) for work, region in works]
        try:
            for region in HOSTS:
                bank.wait_for_more(programs)
                c.regions.cut_off(region)
                print(f"without {region}, writes pause for {pause_s(c, region):.1f} s")
                bank.wait_for_more(programs)
                c.regions.change(cut=[])
                wait_home(c)
            bank.wait_for_more(programs)
        finally:
            bank.is_open = False
            c.regions.change(cut=[])
    for program in programs:
        program.result()

    assert c.items("ledger") == {name: "1" for name, _ in bank.done}
    wallets = c.items("wallets")
    assert {key: int(wallets[key]) for key in WALLETS} == bank.balances


def pause_s(c, lost):
    """Until a server in another region has written to all partitions of a table."""
    region, begun = min(set(HOSTS) - {lost}), time.monotonic()
    puts = [dict(op="put", key=f"probe-{n}", value="1") for n in range(40)]
    ends = []

    def probe():
        with contextlib.suppress(NotYet):
            c.batch_at(c[HOSTS[region][0]], "wallets", puts)
            ends.append(time.monotonic())

    with ThreadPoolExecutor(64) as pool:
        while not ends and time.monotonic() - begun < c.patiently.seconds:
            pool.submit(probe)
            time.sleep(0.15)
    assert ends, "writes stay paused"
    return min(ends) - begun


def test_two_regions_lose_each_other(c):
    def epochs_after_writes(count):
        for _ in range(count):
            c.patiently(lambda: ask(c, "c", "PUT /v1/tables/wallets/items/third", "1"))
            time.sleep(1)
        got = ask(c, "c", "GET /v1/tables/wallets/partitions", wait_s=30).json()
        return [partition["leader_epoch"] for partition in got["partitions"]]

    c.regions.change(cut=["ab"])
    try:
        settled = epochs_after_writes(25)
        assert epochs_after_writes(25) == settled
    finally:
        c.regions.change(cut=[])
    wait_home(c)


def waits_ms(call, callers=1, count=12):
    def timed(_):
        time.sleep(random.uniform(0, 0.1))
        begun = time.monotonic()
        call(f"cost-{random.getrandbits(64):x}")
        return 1000 * (time.monotonic() - begun)

    with ThreadPoolExecutor(callers) as pool:
        return sorted(pool.map(timed, range(callers * count)))


def test_costs(c):
    def put(region, key):
        ask(c, region, f"PUT /v1/tables/wallets/items/{key}", "1", wait_s=30)

    def get(region, query=""):
        ask(c, region, f"GET /v1/tables/wallets/items/cost{query}", wait_s=30)

    def transfer(region, key, versions={}):
        adds = [dict(table=table, op="add", key=key, by=1) for table in TABLES]
        ask(c, region, "POST /v1/transactions", adds, versions, wait_s=30)

    c.patiently(lambda: put("a", "cost"))
    early = {"KVS-Versions": "optional"}
    for region, callers in itertools.product("ab", (1, 16)):
        calls = {
            "get": lambda key: get(region),
            "get with read=any": lambda key: get(region, "?read=any"),
            "put": lambda key: put(region, key),
            "transaction": lambda key: transfer(region, key),
            "without versions": lambda key: transfer(region, key, early),
        }
        for name, call in calls.items():
            ms = statistics.median(waits_ms(call, callers))
            print(f"{callers:2} callers in {region}: {name}: {ms:.0f} ms")
    assert c.reasons() == []


def test_a_copy_over_a_narrow_link(c):
    """Zone c has no replica of the table yet, so the copy has to cross the link."""
    c.create("files", partitions=1, replication_factor=2)
    c.place("files", 0, ["standalone-1", "kvs-2"])
    items = {f"file-{n}": os.urandom(50_000).hex() for n in range(60)}
    for key, value in items.items():
        c.http(f"PUT /v1/tables/files/items/{key}", value)
    c.regions.change(bytes_per_second=20e6 / 8)
    try:
        with ThreadPoolExecutor(1) as pool:
            copy = pool.submit(c.place, "files", 0, ["standalone-1", "kvs-3"])
            request, waits = "PUT /v1/tables/wallets/items/", []
            while not copy.done():
                waits += waits_ms(lambda k: ask(c, "a", request + k, "1", wait_s=30))
            copy.result()
    finally:
        c.regions.change(bytes_per_second=1e10)
    print(f"puts beside a copy: {statistics.median(waits):.0f} to {max(waits):.0f} ms")

    c.place("files", 0, ["standalone-1", "kvs-6"])
    assert "copy_nearby partition=files/0 from=kvs-3" in c["kvs-6"].log()
    for key, value in items.items():
        request = f"GET /v1/tables/files/items/{key}?read=any"
        assert c.patiently(lambda: ask(c, "c", request)).body == value.encode()


@pytest.mark.parametrize("has_lanes", [False, True])
def test_a_large_value_crosses_a_narrow_link_once(c, has_lanes):
    """It takes the link 1.7 seconds. Lanes are open for five seconds after a write."""
    table, refusals = f"large-{int(has_lanes)}", []
    c.create(table, partitions=1, max_value_bytes=16 << 20)
    request = f"PUT /v1/tables/{table}/items/"
    before = c.regions.bytes_between("a", "b")
    c.regions.change(bytes_per_second=20e6 / 8)
    try:
        for _ in range(3):
            time.sleep(7)
            for _ in range(8 if has_lanes else 0):
                c.patiently(lambda: ask(c, "a", request + "small", "1"))
            try:
                ask(c, "a", request + "large", os.urandom(4_000_000), wait_s=30)
            except NotYet as refusal:
                refusals.append(str(refusal))
    finally:
        c.regions.change(bytes_per_second=1e10)
    assert refusals == []
    assert 1 < (c.regions.bytes_between("a", "b") - before) / (3 * 4_000_000) < 1.33
