# SPDX-License-Identifier: MIT
"""Tables that exchange their names on three servers.

    renames.py SOURCE_DIR BUILD_DIR [NAME..]"""
import shutil
import signal
import threading

from servers import Cluster, copy, filled, kvsctl, named, photograph, run_tests, until

EXCHANGE = {"name": "t", "keep_as": "u"}


def exchange(c):
    """Repeats the request until it has succeeded, which takes effect once."""
    other = c.any().must("GET", "/v1/tables/u")["id"]
    for _ in range(2):
        assert c.any().must("POST", "/v1/tables/u/rename", EXCHANGE | {"id": other})["id"] == other
    c.items["t"], c.items["u"] = c.items["u"], c.items["t"]


def keyed(s, key, *request):
    def attempt():
        status, answer = s.ask(*request, headers={"Idempotency-Key": key})
        return [(status, answer)] if 0 < status < 500 else None
    return until("a response to " + key, attempt)[0]


def retries():
    writes = {"put": ("PUT", "/v1/tables/t/items/p", 1), "delete": ("DELETE", "/v1/tables/t/items/p", None),
              "batch": ("POST", "/v1/tables/t/batch", [{"op": "delete", "key": f"x{i}"} for i in range(20)])}
    with Cluster(3) as c:
        a = filled(c, "t", partitions=4)[0]
        filled(c, "u", partitions=3)
        first = {key: keyed(a, key, *request) for key, request in writes.items()}
        page, changes = a.must("GET", "/v1/tables/t/items?limit=1"), a.must("GET", "/v1/tables/t/changes?after=now")
        exchange(c)
        for s in c.servers:
            for key, request in writes.items():
                status, problem = keyed(s, key, *request)
                assert (status, problem["code"], problem["outcome"]) == (410, "response_not_kept", "unknown"), problem
            assert s.must("GET", "/v1/tables/t/items?limit=1&cursor=" + page["next"], also=(410,))["code"] == "table_replaced"
            assert s.must("GET", "/v1/tables/t/changes?after=" + changes["next"], also=(410,))["code"] == "changes_gone"
        assert keyed(a, "new", *writes["batch"])[0] == 200
        for s in c.servers:
            s.stop()
            s.start()
            c.wait_whole()
        exchange(c)
        assert {key: keyed(a, key, *request) for key, request in writes.items()} == first
        assert keyed(a, "new", *writes["batch"])[0] == 410
        a.must("DELETE", "/v1/tables/u?force=true", also=(404,))
        assert keyed(a, "new", *writes["batch"])[0] == 200


def cursor_from_before_a_restore():
    """Only a replacement gives 410, also once the former table is gone."""
    with Cluster(1) as c:
        a = filled(c, "t", replication_factor=1)[0]
        path = "/v1/tables/t/items?limit=1&cursor=" + a.must("GET", "/v1/tables/t/items?limit=1")["next"]
        kvsctl(a, "backup", a.data + ".backup", "t")
        a.must("DELETE", "/v1/tables/t")
        kvsctl(a, "restore", a.data + ".backup")
        until("it is of another table", lambda: a.ask("GET", path)[0] == 400)
        kvsctl(a, "restore", a.data + ".backup", "--replace")
        a.must("DELETE", "/v1/tables/t_replaced?force=true")
        until("its table is replaced", lambda: a.ask("GET", path)[0] == 410)


def waits():
    """A request that waits goes on with the table that has the name."""
    with Cluster(3) as c:
        servers = filled(c, "t", "u")
        got = []
        version = servers[0].must("GET", "/v1/tables/t/items")["items"][0]["version"]

        def wait(s):
            path, headers = "/v1/tables/t/items/1?wait=15s", {"If-None-Match": f'"{version}"'}
            got.append(until("a change", lambda: (r := s.ask("GET", path, headers=headers))[0] not in (0, 304, 503) and r)[0])

        threads = [threading.Thread(target=wait, args=(s,)) for s in servers]
        for thread in threads:
            thread.start()
        exchange(c)
        for thread in threads:
            thread.join()
        assert got == [404] * 3, got


def paused_server():
    """It has missed the exchange, and must not answer with the former table."""
    with Cluster(3) as c:
        filled(c, "t", "u", partitions=3)
        last = c.servers.pop()
        last.process.send_signal(signal.SIGSTOP)
        try:
            exchange(c)
        finally:
            c.servers.append(last)
            last.process.send_signal(signal.SIGCONT)
        until("the other table", lambda: c.serves(last, "t"))
        c.wait_whole()
        said = [e for s in c.servers for e in s.must("GET", "/v1/events")["events"] if e["kind"] == "table"]
        assert "was renamed from u" in str(said) and "deleted" not in str(said), said


def other_layout():
    """Who has counted the partitions of the former table neither saves a part of this one, nor writes twice."""
    with Cluster(1) as c:
        a, = filled(c, "t")
        filled(c, "u", partitions=4)
        former = a.must("GET", "/v1/tables/t")["id"]
        batch = ("POST", "/v1/tables/t/batch", [{"op": "delete", "key": "x"}])
        assert keyed(a, "K.split.0.0.0", *batch)[0] == 200
        exchange(c)
        assert [keyed(a, key + ".split.3.0.2", *batch)[0] for key in "KL"] == [410, 200]
        for query, status in ("", 409), ("&of=1", 409), (f"&of=4&id={former}", 404), ("&of=4", 201):
            assert a.ask("POST", "/v1/tables/t/backup?partition=0" + query)[0] == status, query


def older_metadata():
    """It would undo the exchange, so only a rebuild is allowed."""
    with Cluster(1) as c:
        a, = filled(c, "t", "u")
        photograph(a, c.folder + "/older")
        exchange(c)
        c.write("t")
        a.stop()
        copy(c.folder + "/older/consensus", a.data + "/consensus")
        a.start()
        named(a, "cluster", "metadata_set_back")
        status, said = a.ctl("cluster", "recover", "--accept-data-loss")
        assert status != 0 and "cluster rebuild" in said, said
        a.stop()
        shutil.rmtree(a.data + "/consensus")
        a.start()
        named(a, "cluster", "metadata_lost")
        kvsctl(a, "cluster", "rebuild")
        c.wait_whole()


def refusals():
    with Cluster(1) as c:
        a, = filled(c, "t", "u", "v")
        for body, status, code in (({"name": "t"}, 409, "already_exists"), ({"name": "t", "keep_as": "v"}, 409, "already_exists"),
                                   ({"name": "t", "keep_as": "t"}, 400, "invalid_body"), ({"name": "T"}, 400, "invalid_body"),
                                   ({}, 400, "invalid_body"), ({"name": "w", "keep_as": 1}, 400, "invalid_body"),
                                   ({"name": "w", "id": "1"}, 400, "invalid_body"), ({"name": "w", "id": 1}, 404, "table_not_found"),
                                   ({"nome": "w"}, 400, "unknown_member")):
            got, problem = a.ask("POST", "/v1/tables/u/rename", body)
            assert (got, problem["code"]) == (status, code), (body, problem)
        assert a.ask("POST", "/v1/tables/none/rename", {"name": "w"})[0] == 404
        assert a.ctl("tables", "rename", "u", "w")[0] == 0
        c.items["w"] = c.items.pop("u")
        assert a.ask("GET", "/v1/tables/u/items")[0] == 404
        a.stop(signal.SIGKILL)
        a.start()
        c.wait_whole()


run_tests(retries, cursor_from_before_a_restore, waits, paused_server, other_layout, older_metadata, refusals)
