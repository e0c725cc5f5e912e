#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The writes that only a late server has are shown, and brought back beside newer ones.

    merges.py SOURCE_DIR BUILD_DIR [NAME..]"""
import http.client
import itertools
import json
import shutil

from servers import Cluster, copy, filled, kill, kvsctl, named, run_tests, until

ITEM = "/v1/tables/t/items/"


def put(key, value="1", **more):
    return {"op": "put", "key": key, "value": value} | more


# Each line is written apart from the others.
LAST = [[put("new", "first")], [put("changed")], [{"op": "delete", "key": "deleted"}], [{"op": "touch", "key": "touched", "ttl": "1h"}],
        [{"op": "put", "key_base64": "/wA=", "value_base64": "/g==", "ttl": "1h"}],
        [put("both")], [put("gone-since")], [put("expired-since")], [put("retried")],
        [put("from", partition_key="p")], [put("to", partition_key="p")],
        [put("payer", "90"), put("payee", "10")],
        [put(f"many{n}") for n in range(1500)]]
STATES = {**dict.fromkeys(["new", "changed", "deleted", "touched", None, "large", *(f"many{n}" for n in range(1500))], "missing"),
          **dict.fromkeys(["both", "gone-since", "expired-since", "from"], "newer"),
          "retried": "same", "payer": "same", "to": "tied", "payee": "tied"}
LARGE = 9 << 20  # twice as much as JSON within JSON


def old_items(a):
    for key in "changed", "deleted", "both", "touched", "gone-since":
        until("a write", lambda k=key: 200 < a.ask("PUT", ITEM + k, "old")[0] < 300)


def last_items(a):
    for ops in LAST:
        a.must("POST", "/v1/tables/t/batch", ops)
    a.must("PUT", ITEM + "large", "\\" * (LARGE // 2))
    a.must("PUT", ITEM + "new", 1)


def leaderships(a):
    return a.must("GET", "/v1/metadata")["partitions"], a.must("GET", "/v1/quorum")["term"]


def fork(c, write_old, write_last, tables):
    """Only the second server, which is then down, has the last writes. False: an election came in between."""
    a, late, behind = filled(c, "t", max_value_bytes=16 << 20)
    for name, settings in tables:
        a.must("POST", "/v1/tables", {"name": name, "partitions": 1, "replication_factor": 3} | settings, also=(409,))
    for name, _ in tables:
        until("its replicas", lambda t=name: c.count(t) == 0)
    a.must("PATCH", "/v1/configuration", {"late_replica_wait": "1s"})
    behind.stop()
    write_old(a)
    before = leaderships(a)
    with a.paused(), late.paused():
        copy(a.data, a.data + ".older")
        copy(late.data, late.data + ".older")
    write_last(a)
    if leaderships(a) != before:
        return False
    kill(a, late)
    for name in "consensus", "blobs/map":  # or else the metadata may know how far the writes have got
        copy(f"{late.data}.older/{name}", f"{late.data}/{name}")
    copy(a.data + ".older", a.data)
    a.start()
    behind.start()
    until("a decision", lambda: "late" in c.partition("t"))
    return True


def kept_lines(c, *words):
    a, late, _ = c.servers
    status, lines = a.ctl("export", "t", "--kept-by", late.name, *words)
    assert status == 0, lines[-500:]
    return lines


def merge(c):
    a, late, _ = c.servers
    named(a, "t/0", "replica_late")
    until("a write", lambda: a.ask("PUT", ITEM + "both", 2)[0] == 204)
    a.must("DELETE", ITEM + "gone-since")
    a.must("PUT", ITEM + "expired-since?ttl=1ms", 2)
    a.must("PUT", ITEM + "retried", 1)
    a.must("PUT", ITEM + "payer", 90)
    a.must("PATCH", "/v1/tables/t", {"durability": "interval"})  # later than the kept writes
    a.must("PUT", ITEM + "from?partition_key=p", 2)
    for _ in range(2):
        late.start()
        until("it is noted", lambda: c.partition("t").get("diverged") == [late.name])
        said = until("its log", lambda: (done := a.ctl("partitions", "diff", "t/0", "-o", "json"))[0] == 0 and done[1])
        lines = [json.loads(line) for line in said.splitlines()]
        assert {change.get("key"): change["state"] for change in lines} == STATES
        assert [change["key"] for change in lines if change.get("uncertain")] == ["retried", "payer"]
        kill(late)
        named(a, "t/0", "diverged")
    for s in c.servers:  # nor does the loss of all metadata cost the kept writes
        if s.runs():
            s.stop()
    for s in c.servers:
        shutil.rmtree(s.data + "/consensus")
        s.start()
    kvsctl(a, "cluster", "rebuild")
    until("its log", lambda: "partitions merge t/0" in a.ctl("partitions", "diff", "t/0", "-o", "table")[1])
    kept = {item.get("key"): item.get("value") for item in map(json.loads, kept_lines(c).splitlines())}
    assert STATES.keys() - kept.keys() == {"deleted"} and (kept["both"], len(kept["large"])) == ("1", LARGE + 2)
    assert "cannot be resumed" in a.ctl("export", "t", "--kept-by", late.name, "--resume", a.data + ".file")[1]
    assert "not known to keep" in a.ctl("export", "t", "--kept-by", a.name)[1]
    assert a.ask("GET", f"/v1/tables/t/partitions/0/kept?node={a.name}")[0] == 409
    assert a.ask("GET", f"/v1/tables/t/partitions/0/kept?node={late.name}&cursor=x")[0] == 400
    status, said = a.ctl("partitions", "merge", "t/0")
    assert status == 2 and "cannot know" in said and a.ask("GET", ITEM + "new")[0] == 404
    assert json.loads(a.ctl("partitions", "merge", "t/0", "--accept-data-loss", "-o", "json")[1]) == {
        "partition": "t/0", "merged": 1506, "given_up": 6, "uncertain": 2}
    until("all follow again", lambda: not a.must("GET", "/v1/cluster")["reasons"])
    assert [a.must("GET", ITEM + key) for key in ("new", "changed", "both", "from?partition_key=p")] == [1, 1, 2, 2]
    assert [a.ask("GET", ITEM + key)[0] for key in ("deleted", "gone-since", "to?partition_key=p", "payee", "expired-since")] == [404] * 5
    assert all(a.must("GET", f"{ITEM}{key}?format=envelope")["expires_at"] for key in ("touched", "%FF%00"))
    assert len(a.must("GET", ITEM + "large")) == LARGE // 2 and c.partition("t")["unclean_elections"] == 0


def forked(write_old, write_last, go_on, *settings, tables=()):
    for _ in range(8):
        with Cluster(3, *settings) as c:
            if fork(c, write_old, write_last, tables):
                go_on(c)
                kvsctl(c.servers[0], "check", "--keys", "t")
                return
    raise AssertionError("the cluster never holds still")


def late_copy():
    forked(old_items, last_items, merge)


def redis(server, commands, table="t", query="", procedure="redis"):
    def attempt():
        connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=20)
        connection.request("POST", f"/v1/tables/{table}/procedures/{procedure}/run{query}", commands)
        response = connection.getresponse()
        return response.status == 200 and response.read().decode().split()
    return until("a reply to " + commands[:30], attempt)


def expired_collection():
    """The lost writes have added a member and extended the deadline. Without them, the leader has let the others expire."""
    def old(a):
        redis(a, "HSET cart " + " ".join(f"{n} v" for n in range(600)) + "\nEXPIRE cart 10")

    def last(a):
        assert redis(a, "HSET cart new v\nEXPIRE cart 3600") == [":1", ":1"]

    def go_on(c):
        a, late, _ = c.servers
        until("it has expired", lambda: redis(a, "EXISTS cart") == [":0"] and not a.must("GET", "/v1/tables/t/items?prefix=%FF")["items"])
        late.start()
        until("it is noted", lambda: c.partition("t").get("diverged") == [late.name])
        until("its log", lambda: a.ctl("partitions", "diff", "t/0")[0] == 0)
        status, said = a.ctl("partitions", "merge", "t/0")
        counts = int(redis(a, "HLEN cart")[0][1:]), int(redis(a, "HKEYS cart")[0][1:])
        assert counts == ((601, 601) if status == 0 else (0, 0)), f"HLEN and HKEYS give {counts} after {said}"

    forked(old, last, go_on, "plugins.procedure.redis={}")


def merge_as_advised(c):
    a, late, _ = c.servers
    late.start()
    until("it is noted", lambda: c.partition("t").get("diverged") == [late.name])
    until("its log", lambda: a.ctl("partitions", "diff", "t/0")[0] == 0)
    status, said = a.ctl("partitions", "merge", "t/0")
    return (status, said) if "several" not in said else a.ctl("partitions", "merge", "t/0", "--force")


def collection_in_several_batches():
    """The lost writes have built a set under a temporary name, and renamed it. It is too large for one atomic batch.
    The first merge ends among its members, because the table is full."""
    count = 25_000

    def last(a):
        for at in range(0, count, 5000):
            redis(a, "SADD draft " + " ".join(f"m{n}" for n in range(at, at + 5000)))
        redis(a, "diary sun", query="?partition_key=p", procedure="notebook")
        assert redis(a, "RENAME draft set\nSADD old new\nSREM old m1 m2") == ["+OK", ":1", ":2"]

    def go_on(c):
        a = c.servers[0]
        until("a limit", lambda: a.ask("PATCH", "/v1/tables/t", {"max_items": 15_000})[0] == 200)
        status, said = merge_as_advised(c)
        assert status != 0 and "could not be brought back" in said and redis(a, "EXISTS set") == [":0"], said
        kvsctl(a, "check", "--keys", "t")
        a.must("PATCH", "/v1/tables/t", {"max_items": 2 * count})
        status, said = a.ctl("partitions", "merge", "t/0")
        counts = [int(redis(a, f"{command} {key}")[0][1:]) for key in ("set", "old") for command in ("SCARD", "SMEMBERS")]
        assert (status, counts) == (0, [count, count, 599, 599]), f"SCARD and SMEMBERS give {counts} after {said}"
        assert redis(a, "diary", query="?partition_key=p", procedure="notebook") == ["2", "rain", "sun"]

    def old(a):
        redis(a, "SADD old " + " ".join(f"m{n}" for n in range(600)))
        redis(a, "diary rain", query="?partition_key=p", procedure="notebook")

    forked(old, last, go_on, "plugins.procedure.redis={}", "plugins.procedure.notebook={}")


def renamed_collection_in_two_batches():
    """The lost writes have renamed a set, and then written strings. The first merge ends early, because the table is full."""
    string_count = 12_000

    def last(a):
        assert redis(a, "RENAME draft set") == ["+OK"]
        for at in range(0, string_count, 3000):
            redis(a, "MSET " + " ".join(f"s{n} v" for n in range(at, at + 3000)))

    def go_on(c):
        def counts():
            return [int(redis(a, f"{command} set")[0][1:]) for command in ("SCARD", "SMEMBERS")]

        def markers():
            return [item["value"] for item in a.must("GET", "/v1/tables/t/items?prefix=%FFc")["items"]]

        a = c.servers[0]
        until("a limit", lambda: a.ask("PATCH", "/v1/tables/t", {"max_items": string_count - 1000})[0] == 200)
        status, said = merge_as_advised(c)
        assert status != 0 and "could not be brought back" in said, said
        until("the cleaner is done", lambda: all(redis(a, "EXISTS " + key) == [":1"] for key in markers()))
        a.must("PATCH", "/v1/tables/t", {"max_items": 2 * string_count})
        status, said = a.ctl("partitions", "merge", "t/0", "--force")
        assert (status, counts()) == (0, [600, 600]), f"SCARD and SMEMBERS give {counts()} after {said}"

    forked(lambda a: redis(a, "SADD draft " + " ".join(f"m{n}" for n in range(600))), last, go_on, "plugins.procedure.redis={}")


def renamed_collection_among_many_others():
    """Their heads and markers do not fit into one batch."""
    def last(a):
        assert redis(a, "RENAME draft set") == ["+OK"]
        for at in range(0, 5000, 500):
            redis(a, "".join(f"HSET h{n} f {'v' * 1024}\n" for n in range(at, at + 500)))

    def go_on(c):
        a, late, _ = c.servers
        late.start()
        until("it is noted", lambda: c.partition("t").get("diverged") == [late.name])
        until("its log", lambda: a.ask("GET", f"/v1/tables/t/partitions/0/log?values=false&node={late.name}")[0] == 200)
        status, said = a.ctl("partitions", "merge", "t/0", "--force")
        assert status == 0 and redis(a, "HLEN h4999\nSMEMBERS set")[:2] == [":1", "*600"], said

    forked(lambda a: redis(a, "SADD draft " + " ".join(f"m{n}" for n in range(600))), last, go_on, "plugins.procedure.redis={}")


def collection_that_both_let_expire():
    """The lost write has added a member, and left the deadline as it was."""
    def go_on(c):
        def parts():
            return c.servers[0].must("GET", "/v1/tables/t/items?prefix=%FF")["items"]

        until("it has expired", lambda: redis(c.servers[0], "EXISTS cart") == [":0"] and not parts())
        _, said = merge_as_advised(c)
        until(f"no entry is left after {said}", lambda: not parts())

    forked(lambda a: redis(a, "HSET cart " + " ".join(f"{n} v" for n in range(600)) + "\nEXPIRE cart 10"),
           lambda a: redis(a, "HSET cart new v"), go_on, "plugins.procedure.redis={}")


def collection_of_a_cache(is_evicted):
    """The lost writes have filled a cache for a moment, and it has evicted a hash. The leader still has that hash."""
    def parts(a):
        return a.must("GET", "/v1/tables/t/items?prefix=%FF")["items"]

    def old(a):
        a.must("PATCH", "/v1/tables/t", {"max_items": 2000, "when_full": "evict"})
        redis(a, "HSET cart " + " ".join(f"{n} v" for n in range(600)))

    def last(a):
        pages = []
        while len(pages) < (10_000 if is_evicted else 100) and a.must("GET", "/v1/tables/t/items?prefix=cart")["items"]:
            pages += [f"page{len(pages) + n}" for n in range(100)]
            redis(a, "MSET " + " v ".join(pages[-100:]) + " v")
        redis(a, "DEL " + " ".join(pages))
        until("the cleaner is done", lambda: not is_evicted or not parts(a))

    def go_on(c):
        def counts():
            return int(redis(c.servers[0], "HLEN cart")[0][1:]), int(redis(c.servers[0], "HKEYS cart")[0][1:])

        assert counts() == (600, 600)
        status, said = merge_as_advised(c)
        assert status == 0 and counts() in ((600, 600), (0, 0)), f"HLEN and HKEYS give {counts()} after {said}"

    forked(old, last, go_on, "plugins.procedure.redis={}")


def collection_that_a_cache_has_kept():
    collection_of_a_cache(False)


def collection_that_a_cache_has_evicted():
    collection_of_a_cache(True)


# How a collection of each type is filled, changed and read. K is its key, R another one, and WHO the branch.
TYPES = [("HSET K " + " ".join(f"f{n} v" for n in range(140)), "HSET K WHO v\nHDEL K f1", "HLEN K\nHGETALL K"),
         ("RPUSH K " + " ".join(f"e{n}" for n in range(200)), "RPUSH K WHO\nLSET K 70 WHO", "LLEN K\nLRANGE K 0 -1"),
         ("SADD K " + " ".join(f"m{n}" for n in range(140)), "SADD K WHO\nSREM K m1", "SCARD K\nSMEMBERS K"),
         ("SETRANGE K 20000 " + "x" * 3000, "SETRANGE K 1 WHO\nAPPEND K z", "STRLEN K\nGET K")]
DEEDS = {"none": "PING", "change": "CHANGE", "delete": "DEL K", "rename": "RENAME K R", "evict": "PING", "string": "SET K WHO", "flush": "FLUSHDB",
         "extend": "EXPIRE K 9999", "renew": "DEL K\nFILL\nCHANGE", "drop": "CHANGE\nDEL K", "lapse": "CHANGE\nPEXPIRE K 1",
         "fields": "HPEXPIRE K 1 FIELDS 1 f2\nHEXPIRE K 9999 FIELDS 1 f3", "clean": "PING"}


class Pair:
    """A table with one collection, to which the lost writes do one thing and the leader another."""

    def __init__(self, number, lost, leader):
        self.name, self.lost, self.leader, self.branches = f"{lost}-{leader}", lost, leader, {}
        self.fill, self.change, self.read = TYPES[0 if lost == "fields" else number % len(TYPES)]
        self.query = "" if lost in ("fields", "flush") else ["", "?partition_key=p", "?partition_key=K"][number % 3]

    def run(self, a, commands, who=""):
        commands = commands.replace("FILL", self.fill).replace("CHANGE", self.change).replace("WHO", who)
        return redis(a, commands, self.name, self.query)

    def items(self, a, prefix):
        return a.must("GET", f"/v1/tables/{self.name}/items?prefix={prefix}")["items"]

    def view(self, a):
        read = self.read + "\nTYPE K\nEXPIRETIME K"
        return self.run(a, read + "\n" + read.replace(" K", " R"))

    def do(self, a, deed, who):
        self.run(a, DEEDS[deed] + "\nSET WHO 1", who)
        if deed == "evict":
            pages = []
            while self.items(a, "K"):
                pages += [f"{who}{len(pages) + n}" for n in range(100)]
                self.run(a, "MSET " + " v ".join(pages[-100:]) + " v")
            self.run(a, "DEL " + " ".join(pages))
        elif deed == "clean":  # what is merged of an eviction if the cleaner has only begun
            entry = {name: value for name, value in self.items(a, "%FFm")[0].items() if "key" in name}
            a.must("POST", f"/v1/tables/{self.name}/batch", [{"op": "delete"} | entry])

    def settle(self, a):
        """Returns what clients see once each marker has a head."""
        def is_clean():
            heads = [item for key in "KR" for item in self.items(a, key) if "x.redis-" in item.get("content_type", "")]
            return len(self.items(a, "%FFc")) == len(heads) and (heads or not self.items(a, "%FFm"))
        until(f"{self.name} has no garbage", lambda: self.query or is_clean())  # the cleaner sees no partition keys
        return self.view(a)

    def merge(self, a):
        until("its log", lambda: a.ctl("partitions", "diff", self.name + "/0")[0] == 0)
        status, said = a.ctl("partitions", "merge", self.name + "/0", "--force", "--accept-data-loss", "-o", "json")
        assert status == 0, said
        whose = ["leader"] if self.lost in ("evict", "clean") else ["lost"] if self.leader == "none" else ["lost", "leader"]
        view = self.view(a)
        if "evict" not in (self.lost, self.leader):
            assert self.run(a, "EXISTS lost") == [":1"], f"{self.name}: an unrelated key is lost"
        assert view in [self.branches[who] for who in whose], f"{self.name}: {str(view)[:200]} after {said}"
        assert len(whose) == 2 or json.loads(said)["given_up"] == 0, f"{self.name}: {said}"


def collections_of_either_branch():
    """Whatever each branch has done to a collection, it ends as one of them has it, and no part is left over."""
    deeds = itertools.product(list(DEEDS)[1:], list(DEEDS)[:5])
    pairs = [Pair(number, *both) for number, both in enumerate(deeds)]

    def branch(a, who):
        for pair in pairs:
            pair.do(a, getattr(pair, who), who)
        for pair in pairs:
            pair.branches[who] = pair.settle(a)

    def old(a):
        for pair in pairs:
            said = pair.run(a, "FILL")
            assert pair.items(a, "%FFc"), f"{pair.name} is not large after {said}"

    def last(a):
        redis(a, "SET last 1")  # fork() looks at this table
        branch(a, "lost")

    def go_on(c):
        a, late, _ = c.servers
        branch(a, "leader")
        for pair in pairs:  # upkeep is no reason to give up a write
            if pair.leader == "none":
                a.must("PATCH", f"/v1/tables/{pair.name}", {"packing": "leaves"})
                until("a refusal", lambda p=pair: "partitions merge" in a.ctl("redis", "pack", p.name)[1])
        late.start()
        for pair in pairs:
            until(pair.name + " is noted", lambda p=pair: c.partition(p.name).get("diverged") == [late.name])
            pair.merge(a)
        for pair in pairs:
            pair.settle(a)

    settings = {"max_items": 600, "when_full": "evict", "split_above_bytes": "16KiB"}
    forked(old, last, go_on, "plugins.procedure.redis={}", tables=[(pair.name, settings) for pair in pairs])


def collections_side_by_side():
    """The same in one table: a conflict costs only its own collection. A repair causes none."""
    deeds = ["none", "change", "delete", "rename", "string", "renew", "drop", "extend"]
    rows = list(itertools.product(TYPES[:3], deeds[1:], deeds))
    views = {}

    def run(a, n, commands, who="", table="t"):
        fill, change, _ = rows[n][0]
        commands = commands.replace("FILL", fill).replace("CHANGE", change).replace("WHO", who)
        return redis(a, commands.replace(" K", f" k{n}").replace(" R", f" r{n}"), table)

    def view(a, n, table="t"):
        read = rows[n][0][2] + "\nEXPIRETIME K\n"
        return run(a, n, read + read.replace(" K", " R"), table=table)

    def branch(a, who, column):
        for n, row in enumerate(rows):
            run(a, n, DEEDS[row[column]], who)
            views[n, who] = view(a, n)

    def old(a):
        redis(a, TYPES[0][0])
        part = a.must("GET", "/v1/tables/t/items?prefix=%FFm")["items"][0]
        a.must("POST", "/v1/tables/t/batch", [{"op": "delete", "key_base64": part["key_base64"]}])
        for n in range(len(rows)):
            run(a, n, "FILL")

    def go_on(c):
        a = c.servers[0]
        repair = "check", "t", "--keys", "--repair", a.data + ".saved", "--confirm", "t"
        branch(a, "leader", 2)
        assert "partitions merge t/0" in a.ctl(*repair)[1]
        assert "--force" in merge_as_advised(c)[1]
        assert "partitions merge t/0" in a.ctl(*repair)[1]
        kvsctl(a, "tables", "create", "saved", "--partitions", "1")
        for prefix in "kr":
            assert a.ctl("import", "saved", lines=kept_lines(c, "--prefix", prefix))[0] == 0
        kvsctl(a, "partitions", "merge", "t/0", "--force", "--accept-data-loss")
        for n, (_, lost, leader) in enumerate(rows):
            assert view(a, n, "saved") == views[n, "lost"], (n, lost, leader)
            whose = ["lost"] if leader == "none" else ["lost", "leader"]
            assert view(a, n) in [views[n, who] for who in whose], (n, lost, leader)
        kvsctl(a, *repair)

    forked(old, lambda a: branch(a, "lost", 1), go_on, "plugins.procedure.redis={}")


def stream_that_a_worker_polls():
    """The poll changes the stream, although it finds nothing. The kept job comes back through a file."""
    poll = "XREADGROUP GROUP g w STREAMS jobs >"

    def old(a):
        for _ in range(150):
            redis(a, "XADD jobs * f v")
        redis(a, "XGROUP CREATE jobs g $\nSET jobs:done 1")

    def go_on(c):
        a = c.servers[0]
        assert redis(a, poll + "\nINCR jobs:done") == ["*-1", ":2"]
        assert "Start it" in a.ctl("export", "t", "--kept-by", "b")[1]
        assert "kvsctl export t --kept-by b" in merge_as_advised(c)[1]
        lines = kept_lines(c, "--key", "jobs")
        kvsctl(a, "partitions", "merge", "t/0", "--accept-data-loss")
        assert a.ctl("import", "t", lines=lines)[0] == 0
        assert "kept" in redis(a, poll) and redis(a, "XLEN jobs\nINCR jobs:done") == [":151", ":3"]

    forked(old, lambda a: redis(a, "XADD jobs * f kept"), go_on, "plugins.procedure.redis={}")


def garbage_of_both_branches():
    """Both cleaners delete the same parts. That is no conflict, and the items of a program are no parts, whatever their keys."""
    own = ["%FFm" + "12345678" + name for name in ("old", "new")]

    def parts(a):
        return [item for item in a.must("GET", "/v1/tables/t/items?prefix=%FF")["items"] if "kvs-part" in item.get("content_type", "")]

    def old(a):
        a.must("PUT", ITEM + own[0], 1)
        redis(a, "SADD set " + " ".join(f"m{n}" for n in range(5000)))
        redis(a, "DEL set")

    def last(a):
        until("the cleaner is done", lambda: not parts(a))
        a.must("DELETE", ITEM + own[0])
        a.must("PUT", ITEM + own[1], 1)

    def go_on(c):
        until("the cleaner is done", lambda: not parts(c.servers[0]))
        status, said = merge_as_advised(c)
        assert status == 0 and [c.servers[0].ask("GET", ITEM + key)[0] for key in own] == [404, 200], said

    forked(old, last, go_on, "plugins.procedure.redis={}")


run_tests(late_copy, expired_collection, collection_in_several_batches, collection_that_both_let_expire, collection_that_a_cache_has_kept,
          collection_that_a_cache_has_evicted, collections_of_either_branch, garbage_of_both_branches,
          renamed_collection_in_two_batches, renamed_collection_among_many_others, collections_side_by_side, stream_that_a_worker_polls)
