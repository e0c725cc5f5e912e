# SPDX-License-Identifier: MIT
"""A restart that `kvsctl nodes can-stop` permits is safe, whatever else is wrong."""
import json
import os
import random
import secrets
import shutil
import signal
import time
from pathlib import Path

import pytest
from harness import Single, filled, kill, until
from links import Links
from ports import reserve

QUICK = "node.reload_interval=100ms"
SEEDS = range(1, 1 + int(os.environ.get("SEED_COUNT", "1")))


def ask_among(servers, s):
    """Each server is asked, because some may be cut off from the metadata leader."""

    def attempt():
        path = "/v1/cluster/can-stop?nodes=" + s.name
        answers = (other.ask("GET", path) for other in servers if other.runs())
        return next((answer for status, answer in answers if status == 200), None)

    return until("an answer", attempt)


def ask(c, s):
    return ask_among(c.servers, s)


def hand_over(s):
    def leads():
        s.ask("POST", "/v1/quorum/transfer", {"id": s.name})
        status, quorum = s.ask("GET", "/v1/quorum")
        return status == 200 and quorum["leader"] == s.name

    until(f"{s.name} leads", leads)


def leader_of(c):
    name = until("a leader", lambda: c.any().must("GET", "/v1/quorum")["leader"])
    return next(s for s in c.servers if s.name == name)


def followers_of(c):
    leader = leader_of(c)
    return leader, *(s for s in c.servers if s is not leader)


def named(s, *codes):
    until(f"one of {codes}", lambda: {code for _, code in s.reasons()} & set(codes))


class Trial:
    """Each fault returns the servers that must get a yes, and those that must not."""

    def __init__(self, c, seed):
        self.c, self.rng, self.links, self.keys = c, random.Random(seed), Links(c), {}
        filled(c.__enter__(), "three", partitions=3)
        self.holder, self.mended = None, []
        if self.rng.random() < 0.7:
            filled(c, "single", replication_factor=1)
            self.holder = c.leader("single")

    def nothing(self):
        return self.c.servers, []

    def crash(self):
        """The metadata may not have recorded yet that a server has its key again."""
        kill(down := self.rng.choice(self.c.servers))
        permitted = [] if down in self.mended else [down]
        return permitted, [s for s in self.c.servers if s is not down]

    def cut(self, kinds, code):
        leader, one, other = followers_of(self.c)
        self.links.cut(one, other, kinds)
        named(leader, code)
        return [one, other], [leader]

    def raft_link(self):
        return self.cut(["raft"], "member_cut_off")

    def all_links(self):
        return self.cut(["raft", "rest", "grpc"], "member_cut_off")

    def storage_link(self):
        """The status knows only of links that replicas use."""

        def all_lead():
            self.c.any().ask("POST", "/v1/tables/three/elect-preferred")
            return len({p["leader"] for p in self.c.partitions("three")}) == 3

        until("each server leads", all_lead)
        return self.cut(["rest", "grpc"], "cut_off")

    def lose_keys(self, lose, code):
        victims = self.rng.sample(self.c.servers, self.rng.choice([1, 1, 3]))
        for s in victims:
            self.keys[s] = Path(s.data + ".keys").read_text().split()
            lose(s)
            until(code, lambda: (s.name, code) in s.reasons())
        needed = [s for s in victims if len(victims) == 3 or s is self.holder]
        return [s for s in self.c.servers if s not in needed], needed

    def overwritten_key(self):
        return self.lose_keys(
            lambda s: s.set_keys(secrets.token_hex(32)), "key_missing"
        )

    def spoilt_key_file(self):
        return self.lose_keys(lambda s: s.set_keys("no key"), "keys_unreadable")

    def mend(self):
        self.links.heal()
        self.mended = list(self.keys)
        while self.keys:
            s, keys = self.keys.popitem()
            s.set_keys(*keys)

    def play(self, fault):
        c, (permitted, refused) = self.c, fault()
        for s in refused:
            assert not ask(c, s)["can_stop"], f"a yes for {s.name}"
        if permitted:
            s = self.rng.choice(permitted)
            until(f"a yes for {s.name}", lambda: ask(c, s)["can_stop"])
            s.stop(self.rng.choice([signal.SIGTERM, signal.SIGKILL]))
            c.write("three", 6)
            c.any().must("PATCH", "/v1/tables/three", {"max_items": 1000 + c.writes})
            if self.rng.random() < 0.6:
                self.links.move(s)
        self.mend()
        for s in c.servers:
            s.runs() or s.start()
        c.wait_whole()
        # A server that goes down before it has reported its key counts as without it.
        until("all is mended", lambda: all(ask(c, s)["can_stop"] for s in c.servers))


@pytest.mark.parametrize("seed", SEEDS)
def test_generated_faults(cluster, seed):
    t = Trial(cluster(3, QUICK, transports=["grpc"], has_keys=True), seed)
    faults = [t.nothing, t.crash, t.raft_link, t.all_links, t.storage_link]
    for fault in t.rng.sample([*faults, t.overwritten_key, t.spoilt_key_file], 3):
        print(fault.__name__)
        t.play(fault)


def test_all_voters_move(cluster):
    c = cluster(3, transports=["grpc"])
    links = Links(c)
    listed = ",".join(f"{s.name}@{s.raft}" for s in c.servers)
    filled(c.__enter__(), "notes")
    for s in c.servers:
        until("a yes", lambda: ask(c, s)["can_stop"])
        s.stop()
        former = f"{s.name}@{s.raft}"
        links.move(s)
        own = listed.replace(former, f"{s.name}@{s.raft}")  # only its own entry changes
        s.settings.append(f"plugins.consensus.raft.members=[{own}]")
        s.start()
        c.wait_whole()
    until("all links", lambda: all(ask(c, s)["can_stop"] for s in c.servers))
    kill(*c.servers)
    c.__enter__().wait_whole()
    members = leader_of(c).must("GET", "/v1/quorum")["members"]
    assert {m["address"] for m in members} == {s.raft for s in c.servers}


def test_two_voters_that_move_together_find_each_other(cluster):
    c = cluster(3, transports=["grpc"])
    links = Links(c)
    filled(c.__enter__(), "notes")
    leader, *others = followers_of(c)
    kill(*others)
    for s in others:
        links.move(s)
    for s in others:
        s.start()
    until("a yes", lambda: ask(c, leader)["can_stop"])


def test_a_single_server_needs_its_directory(cluster):
    (s,) = filled(cluster(1, QUICK).__enter__(), "notes")
    assert s.ctl("nodes", "can-stop", "127.0.0.1")[0] == 0, "by its machine"
    os.rename(s.data, s.data + ".moved")
    named(s, "data_gone")
    status, said = s.ctl("nodes", "can-stop", "a", "--wait", "--timeout", "1s", "-q")
    assert (status, json.loads(said)["reasons"][0]["code"]) == (8, "no_return")


def test_a_server_that_falls_silent_keeps_its_last_key(cluster):
    """Also a leader knows of the lost key that has never heard from that server."""
    c = cluster(3, QUICK, transports=["grpc"], has_keys=True)
    filled(c.__enter__(), "single", replication_factor=1)
    holder = c.leader("single")
    leader, heir = (s for s in c.servers if s is not holder)

    def refusals():
        return [
            reason["code"] for reason in ask_among((leader, heir), holder)["reasons"]
        ]

    hand_over(leader)
    keys = Path(holder.data + ".keys").read_text()
    holder.set_keys(secrets.token_hex(32))
    named(leader, "key_missing")
    holder.process.send_signal(signal.SIGSTOP)
    c.stack.callback(holder.process.send_signal, signal.SIGCONT)
    until("it is lost", lambda: leader.reasons() >= {(holder.name, "lost")})
    until("its findings are gone", lambda: "key_missing" not in str(leader.reasons()))
    assert refusals() == ["no_return"]
    hand_over(heir)
    assert refusals() == ["no_return"]

    holder.set_keys(*keys.split())
    holder.process.send_signal(signal.SIGCONT)
    until("a yes", lambda: not refusals())


def test_a_new_disk_is_named_and_listed_once(cluster):
    c = cluster(3).__enter__()
    filled(c, "notes")
    leader, victim, _ = followers_of(c)
    status, said = leader.ctl("nodes", "remove", "127.0.0.1")
    assert status == 3 and "several servers" in said
    assert "mean" not in leader.ctl("nodes", "remove", "bb")[1]
    kill(victim)
    os.rename(victim.data, victim.data + ".old")
    victim.start()
    advice = "kvsctl quorum remove " + victim.name
    until("advice", lambda: advice in leader.ctl("cluster", "status")[1])

    def recorded():
        return {o["code"] for o in leader.must("GET", "/v1/outages")["outages"]}

    named(leader, "lost")
    time.sleep(5)  # shorter problems are not recorded
    kill(victim)
    shutil.rmtree(victim.data)
    os.rename(victim.data + ".old", victim.data)
    victim.start()
    until("both roles", lambda: recorded() >= {"lost", "member_lost"})
    assert leader.ctl("outages", "-o", "table")[1].count("was down") == 1


def test_a_removed_id_gets_no_plain_yes(cluster, source, build):
    (a,) = filled(cluster(1).__enter__())
    settings = [f"plugins.transport.rest.listen=127.0.0.1:{reserve()}"]
    settings += [f"plugins.service.storage.metadata=[{a.url}]", "node.threads=1"]
    old = Single((source, build), "node.id=old", *settings, config="storage")
    assert a.ctl("nodes", "remove", "old")[0] == 0
    status, said = a.ctl("nodes", "can-stop", "old")
    assert (status, json.loads(said)["warnings"][0]["code"]) == (0, "removed")
    old.stop()
    new = Single((source, build), "node.id=new", *settings, config="storage")
    status, said = a.ctl("nodes", "can-stop", "old")
    assert status == 3 and "'new' now runs at its address" in said
    new.stop()


def test_a_removed_id_is_not_taken_for_a_machine(cluster, source, build):
    (a,) = filled(cluster(1).__enter__())
    settings = "node.id=127.0.0.1", f"plugins.service.storage.metadata=[{a.url}]"
    old = Single((source, build), *settings, config="storage")
    assert [a.ctl("nodes", "remove", "127.0.0.1")[0] for _ in range(2)] == [0, 3]
    old.stop()


def test_a_follower_without_credentials_is_named(cluster, tmp_path):
    c = cluster(3)
    for s in c.servers:
        (tmp_path / s.name).write_text("aws_access_key_id=a\naws_secret_access_key=b\n")
        backup = {"to": "s3://backups", "credentials_file": str(tmp_path / s.name)}
        backup["endpoint"] = f"http://127.0.0.1:{reserve()}"
        s.start("plugins.service.backup=" + json.dumps(backup))
    c.any().must("GET", "/readyz")
    leader, follower, _ = followers_of(c)

    def said():
        found = leader.must("GET", "/v1/cluster").get("suggestions", [])
        return [s["text"] for s in found if s["code"] == "archive_would_stop"]

    os.rename(tmp_path / follower.name, tmp_path / "away")
    assert until("a suggestion", said)[0].startswith(follower.name + " could not")
    os.rename(tmp_path / "away", tmp_path / follower.name)
    until("its end", lambda: not said())
