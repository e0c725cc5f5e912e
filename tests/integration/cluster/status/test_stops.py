# SPDX-License-Identifier: MIT
"""`kvsctl nodes can-stop`, judged by what happens when the servers really stop."""
import json
import random
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from ports import reserve
from harness import filled, until

PATH = "/v1/cluster/can-stop?nodes="
REFILLED = {"KVS-Ready": "refilled"}


def started(cluster, count):
    c = cluster(count).__enter__()
    c.wait_level()
    return c


def without_storage(c, tmp_path):
    (tmp_path / "etc").mkdir()
    shutil.copy(c.source + "/etc/metadata.yaml", tmp_path / "etc/standalone.yaml")
    c.source, c.settings = str(tmp_path), ["plugins.transport.rest.advertise=[]"]


def ask(c, names, verb="GET"):
    return c.any().must(verb, PATH + ",".join(names))


def codes(lines):
    return {(line["subject"], line["code"]) for line in lines}


def allowed(c, names, verb="GET"):
    return until("a yes", lambda: (a := ask(c, names, verb))["can_stop"] and a)


def test_reasons_and_warnings(cluster):
    c = started(cluster, 3)
    c.create("single", replication_factor=1, partitions=3)
    c.create("strict", min_in_sync_replicas=3)
    a, b, _ = filled(c, "notes")
    named = {("single", "not_redundant"), ("strict", "not_redundant")}
    assert codes(allowed(c, "a")["warnings"]) == named
    assert ("notes", "last_replica") in codes(ask(c, "abc")["reasons"])
    assert a.ctl("nodes", "can-stop", "a", "nobody")[0] == 3
    b.stop(signal.SIGKILL)
    assert not ask(c, "a")["can_stop"], "before its session has ended"
    allowed(c, "b")
    said = until("a no", lambda: (r := a.ctl("nodes", "can-stop", "a"))[0] == 8 and r)
    subjects = {r["subject"] for r in json.loads(said[1])["reasons"]}
    assert subjects == {"quorum", "notes", "strict"}
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(a.ctl, "nodes", "can-stop", "a", "--wait", "-o", "table")
        b.start()
        status, text = waiter.result()
    assert status == 0 and "a can stop" in text and "nodes remove" in text


@pytest.mark.parametrize("has_storage", [True, False])
def test_one_gets_the_turn(cluster, has_storage, tmp_path):
    c = cluster(3)
    if not has_storage:
        without_storage(c, tmp_path)
    a = c.__enter__().any()
    c.wait_level()

    def race():
        with ThreadPoolExecutor() as pool:
            answers = pool.map(lambda s: s.must("POST", PATH + s.name), c.servers)
            return [s for s, answer in zip(c.servers, answers) if answer["can_stop"]]

    (first,) = until("a turn", race)
    other = next(s.name for s in c.servers if s is not first)
    a.must("POST", "/v1/quorum/transfer", {})
    assert not ask(c, other)["can_stop"], "the next leader knows the turn"
    first.stop()
    first.start()
    first.must("GET", "/readyz")
    polls = (time.sleep(0.3) or ask(c, other) for _ in range(60))  # less than a turn
    assert any("is stopping" not in str(answer) for answer in polls)
    allowed(c, other)


def test_a_voter_counts_only_if_it_is_heard(cluster, tmp_path):
    c = cluster(3)
    without_storage(c, tmp_path)
    for s in c.servers:
        (tmp_path / s.name).write_text("a" * 32 + "\n")
        secret = f"node.access.cluster_secret_file={tmp_path / s.name}"
        s.start(secret, "plugins.consensus.raft.election_timeout=3s")
    c.wait_level()
    allowed(c, "a")
    name = until("a leader", lambda: s.must("GET", "/v1/quorum")["leader"])
    leader, mute, other = sorted(c.servers, key=lambda s: s.name != name)
    with mute.paused():
        time.sleep(0.3)  # for what it has sent before
        assert not leader.must("GET", PATH + other.name)["can_stop"]
    allowed(c, other.name)
    leader.must("POST", "/v1/quorum/transfer", {"id": name}, also=(400, 409))
    (tmp_path / mute.name).write_text("b" * 32 + "\n")
    mute.process.send_signal(signal.SIGHUP)
    faults = {(mute.name, "member_unheard"), (mute.name, "member_lost")}
    until("a reason", lambda: faults & leader.reasons())
    assert not leader.must("GET", PATH + other.name)["can_stop"]


def test_a_server_is_ready_before_it_is_refilled(cluster):
    c = started(cluster, 3)
    a, b, _ = filled(c, "notes")
    b.stop()
    for i in range(40):
        a.must("PUT", f"/v1/tables/notes/items/{i}", random.randbytes(200000).hex())
    probes = reserve()
    addresses = f"[127.0.0.1:{b.port}, 127.0.0.1:{probes}/health]"
    b.settings.append("plugins.transport.rest.listen=" + addresses)
    b.start("plugins.service.storage.memory_limit=2MiB")  # so it cannot catch up
    b.port = probes
    b.must("GET", "/readyz")
    assert b.ask("GET", "/readyz", headers=REFILLED)[0] == 503
    assert "notes" in str(ask(c, "a")["reasons"])
    allowed(c, "b")
    b.stop()
    b.start()
    until("the copy", lambda: b.ask("GET", "/readyz", headers=REFILLED)[0] == 200)
    allowed(c, "a")


def test_a_removal_waits_for_a_move(cluster):
    c = started(cluster, 2)
    a, _ = filled(c, "notes", replication_factor=1)
    for i in range(20):
        a.must("PUT", f"/v1/tables/notes/items/{i}", random.randbytes(200000).hex())
    a.must("PATCH", "/v1/configuration", {"replica_move_bytes_per_second": 1024})
    (target,) = {"a", "b"} - set(c.partition("notes")["replicas"])
    a.must("POST", "/v1/tables/notes/partitions/0/reassign", {"replicas": [target]})
    assert "is being moved" in a.ctl("nodes", "remove", target, "--no-wait")[1]
    with ThreadPoolExecutor() as pool:
        removal = pool.submit(a.ctl, "nodes", "remove", target)
        time.sleep(1)
        a.must("PATCH", "/v1/configuration", {"replica_move_bytes_per_second": 0})
        assert removal.result()[0] == 0
    assert target not in c.partition("notes")["replicas"]


def test_a_yes_costs_nothing_and_a_no_is_needed(cluster):
    seed = random.randrange(1 << 30)
    print("seed", seed)
    rng, c = random.Random(seed), started(cluster, 5)
    until("all", lambda: c.any().must("GET", "/v1/cluster")["nodes"]["active"] == 5)
    for table, factor in (("two", 2), ("three", 3), ("five", 5)):
        filled(
            c,
            table,
            replication_factor=factor,
            min_in_sync_replicas=rng.randrange(1, factor),
        )

    def suffice(names):
        return len(names) >= 3 and all(
            len(names & set(c.partition(t)["replicas"]))
            >= c.any().must("GET", "/v1/tables/" + t)["min_in_sync_replicas"]
            for t in c.items
        )

    for _ in range(10):
        chosen = rng.sample(c.servers, rng.choice((1, 1, 2)))
        names = [s.name for s in chosen]
        if suffice({s.name for s in c.servers if s.runs()} - set(names)):
            allowed(c, names)
            for s in chosen:
                s.stop(rng.choice((signal.SIGTERM, signal.SIGKILL)))
            for table in c.items:
                c.write(table, 1)
        else:
            assert not ask(c, names)["can_stop"]
            for s in c.servers:
                s.runs() or s.start()
    for table in c.items:
        until("all items", lambda: c.serves(c.any(), table))
