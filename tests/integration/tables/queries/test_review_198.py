# SPDX-License-Identifier: MIT
"""Review of issue 198. Each test has a control among its parameters."""
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import urlopen

import pytest
from harness import LAST_RELEASE, SmallCluster, release, until

ROUNDS = 20
OS = "plugins.persistence.wal.sync=os"


@pytest.fixture(scope="module", params=[1, 3], ids="{}-servers".format)
def c(request, source, build):
    with SmallCluster(request.param, OS, version=(source, build)) as c:
        c.create("home")
        c.create("other")
        c.create("wide", partitions=4)
        yield c


def commit(c, versions, mark):
    """As a client's function does with `optional`. Returns once it is acknowledged."""
    puts = [
        {"op": "put", "table": t, "key": "k", "value": json.dumps(mark)}
        for t in ("home", "other", "wide")
    ]
    headers = {"Idempotency-Key": mark, "KVS-Versions": versions}
    assert c.any().ask("POST", "/v1/transactions", puts, headers)[0] == 200


def feed(c, path, end):
    """The changes up to the end of the initial copy."""
    changes, after = [], "start"
    for _ in range(50):
        page = c.any().must("GET", f"/v1/tables/other/{path}?after={after}")
        for change in page["changes"]:
            if "copied" in change.values():
                return changes
            changes.append(change)
        if page.get(end):
            return changes
        after = page["next"]
    raise AssertionError(page)


def backup(c, table):
    url = f"http://127.0.0.1:{c.any().port}/v1/tables/{table}/backup"
    with urlopen(url, b"") as response:
        return response.read().decode()


READERS = {
    "backup": lambda c: backup(c, "other"),
    "backup_wide": lambda c: backup(c, "wide"),
    "list": lambda c: c.any().must("GET", "/v1/tables/other/items"),
    "feed_copy": lambda c: feed(c, "changes", "copied"),
    "live": lambda c: feed(c, "live", "ready"),
    "export": lambda c: c.any().ctl("export", "other"),
    "export_wide": lambda c: c.any().ctl("export", "wide"),
    "live_limit": lambda c: c.any().must("GET", "/v1/tables/other/live?limit=5"),
}


@pytest.mark.parametrize("versions", ["required", "optional"])
@pytest.mark.parametrize("reader", READERS)
def test_a_reader_has_an_acknowledged_transaction(c, reader, versions):
    missed = 0
    for n in range(ROUNDS):
        commit(c, versions, mark := f"{reader}-{versions}-{n}.")
        missed += mark not in json.dumps(READERS[reader](c))
    assert missed == 0


@pytest.mark.parametrize("versions", ["required", "optional"])
def test_a_new_consumer_begins_after_an_acknowledged_transaction(c, versions):
    replayed = 0
    for n in range(ROUNDS):
        commit(c, versions, mark := f"new-{versions}-{n}.")
        after = c.any().must("GET", "/v1/tables/other/changes")["next"]
        c.any().must("GET", "/v1/tables/other/items/k")
        page = c.any().must("GET", f"/v1/tables/other/changes?after={after}&wait=40ms")
        replayed += mark in json.dumps(page)
    assert replayed == 0


@pytest.mark.parametrize("versions", ["required", "optional"])
def test_a_backup_has_an_acknowledged_transaction(c, versions, tmp_path):
    missed = 0
    for n in range(6):
        folder, name = str(tmp_path / str(n)), f"back-{versions}-{n}"
        commit(c, versions, mark := f"{name}.")
        status, said = c.any().ctl("backup", folder, "other")
        assert status == 0, said
        status, said = c.any().ctl("restore", folder, "other=" + name)
        assert status == 0, said
        missed += c.any().must("GET", f"/v1/tables/{name}/items/k") != mark
    assert missed == 0


@pytest.fixture(scope="module", params=["released", "new"])
def three(request, source, build):
    version = release(LAST_RELEASE) if request.param == "released" else (source, build)
    with SmallCluster(3, OS, version=version) as c:
        yield c


def fill(c, table, texts, step):
    c.create(table, partitions=6)
    puts = [{"op": "put", "key": f"k{n:05}", "value": t} for n, t in enumerate(texts)]
    for at in range(0, len(puts), step):
        c.any().must("POST", f"/v1/tables/{table}/batch", puts[at : at + step])


def pages(server, table, **query):
    while True:
        status, page = server.ask("GET", f"/v1/tables/{table}/items?" + urlencode(query))
        assert status == 200, page
        yield page
        if "next" not in page:
            return
        query["cursor"] = page["next"]


def peak_mib(server):
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


def test_groups_with_long_values(three):
    texts = [json.dumps({"a": f"{n}" + "x" * 8000}) for n in range(6000)]
    fill(three, "long", texts, 100)
    before = [peak_mib(s) for s in three.servers]
    page = next(pages(three.any(), "long", count="true", group_by="$.a"))
    grown = [peak_mib(s) - b for s, b in zip(three.servers, before)]
    print(page["count"], grown)
    assert max(grown) < 16


def test_odd_documents_are_summed_alike(three):
    pad = ',"p":"' + "x" * 300 + '"}'
    texts = ['{"a":1,"a":20,"g":"d"', '{"\\u0061":3,"g":"e"', '{ "a" : 4 , "g" : "f" ']
    texts += ['{"x":{"a":9},"g":1.0', '{"a":1e30,"g":1', '{"a":0.000000000000001,"g":1']
    texts += ['{"a":5,"g":"h",', '{"a":6,"g":"i"}', '{"a":7 "g":"j"', '{"a":8,"g":"\\u00e9"']
    texts = [t + end for t in texts for end in ("}", pad)] + ["[1]", "5", '"s"', "null", "x"]
    fill(three, "odd", texts, 100)

    def groups(**more):
        query = {"count": "true", "stats": "$.a", "group_by": "$.g"} | more
        (page,) = pages(three.any(), "odd", **query)
        return page["count"], sorted(
            str((g["by"] == [1] or g["by"], g["count"], g["stats"])) for g in page["groups"]
        )

    print(groups())
    assert groups() == groups(order="desc")


@pytest.mark.parametrize("version", ["released", "new"])
def test_long_groups_fit_a_small_server(version, source, build):
    version = release(LAST_RELEASE) if version == "released" else (source, build)
    with SmallCluster(1, OS, "plugins.service.storage.memory_limit=128MiB", version=version) as c:
        texts = [json.dumps({"a": f"{n}" + "x" * 8000}) for n in range(9000)]
        fill(c, "long", texts, 100)
        with ThreadPoolExecutor(4) as pool:
            path = "/v1/tables/long/items?count=true&group_by=$.a"
            alone = c.any().ask("GET", path)
            together = list(pool.map(lambda _: c.any().ask("GET", path), range(8)))
        print([(s, p.get("code")) for s, p in [alone, *together]], peak_mib(c.any()))
        assert {status for status, _ in [alone, *together]} == {200}


@pytest.mark.parametrize("more", ["&max_examined=1000", ""], ids=["leaders", "loan"])
def test_a_page_has_an_acknowledged_setrange(more, source, build):
    split = "plugins.transport.resp.tables.split_above_bytes=2KiB"
    with SmallCluster(3, OS, split, version=(source, build), transports=["resp"]) as c:
        c.wait_level()
        redis, text = c.any().redis(), json.dumps({"p": "x" * 20000, "n": 100, "q": "y" * 9000})
        until("the database", lambda: redis("SET", "k", text[:-2]) == "OK")
        redis("APPEND", "k", text[-2:])
        c.wait_for_all("follows", lambda s: not s.reasons())
        path, stale = "/v1/tables/redis-0/items?select=$.n&prefix=k" + more, []
        for n in range(101, 251):
            assert redis("SETRANGE", "k", text.index("100"), str(n)) == len(text)
            (item,) = c.servers[n % 3].must("GET", path)["items"]
            if item["json"] != {"n": n}:
                stale.append((n, item["json"]))
        assert stale == []
