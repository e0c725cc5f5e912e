# SPDX-License-Identifier: MIT
"""Random commands get the replies of the judge, and leave the same documents."""
import collections
import contextlib
import itertools
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import resp
from dice import Dice
from places import Cluster, connect

RESHAPING = "SET MSET CLEAR ARRAPPEND ARRINSERT ARRPOP ARRTRIM".split()
NUMBER = re.compile(rb"-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?")


def plain(reply, rounds=False):
    """Only the code of an error counts."""
    if isinstance(reply, list):
        return [plain(one, rounds) for one in reply]
    if isinstance(reply, bytes) and rounds:
        return NUMBER.sub(lambda number: b"%r" % (float(number[0]) + 0), reply)
    if isinstance(reply, resp.Error):
        return "-" + reply.split()[0]
    return reply


def named_difference(words, paths, ours, theirs):
    """One of those in the manual's json.md. Both sides have a reply, and documents."""
    name, path = words[0].removeprefix("JSON."), " ".join(paths)
    is_computed = name.startswith("NUM") or name == "RESP"
    if is_computed and plain(ours, True) == plain(theirs, True):
        return "digits of numbers"
    if name == "NUMMULTBY" and re.search(rb"\d{16}", ours[1] or b""):
        return "exact products"
    if isinstance(ours[0], resp.Error) and plain(ours[0]) == plain(theirs[0]):
        return "an error changes nothing"
    if re.search(r"\d,-?\d\].", path) or (
        re.search(r"\d,-?\d\]", path) and plain(theirs[0]) == "-OUTOFBOUNDARIES"
    ):
        return "lists of indexes continue"
    return None


class Comparison:
    def __init__(self, judge, seed, protocol):
        self.judge, self.dice, self.protocol = judge, Dice(seed), protocol
        self.documents, self.counts = {}, collections.Counter()
        judge("HELLO", protocol)

    def is_undefined(self, words, paths):
        """Whether the module might crash, or send several replies."""
        name = words[0].removeprefix("JSON.")
        if not paths or name not in ("RESP", *RESHAPING):
            return False
        found = self.judge("JSON.GET", words[1], paths[0], "$.none")
        if not isinstance(found, bytes):
            return False
        texts = [json.dumps(value) for value in json.loads(found)[paths[0]]]
        if name == "RESP":
            return len(texts) > 1 and paths[0][0] != "$"
        pairs = itertools.permutations(texts, 2)
        return ".." in paths[0] and any(a in b[1:] for a, b in pairs)

    def is_refused(self, keys, paths):
        """Whether the module refuses a valid path."""
        asked = [("JSON.GET", key, path) for key in keys for path in paths]
        return {"-SYNTAXERR", "-LIMIT"} & set(plain(self.judge.pipeline(asked)))

    def is_set_again(self, words, ours):
        """With one old and some new members, the module needs a second attempt."""
        if words[0] not in ("JSON.SET", "JSON.MSET"):
            return False
        return self.judge.pipeline([words, ("JSON.GET", words[1])]) == ours[:2]

    def step(self, db):
        tag = self.dice.randrange(8)
        keys = self.dice.sample([f"{{{tag}}}a", f"{{{tag}}}b"], 2)
        before = [self.documents.get(key) for key in keys]
        words, paths = self.dice.command(*keys, json.loads(before[0] or "null"))
        if self.is_undefined(words, paths):
            return
        commands = [words, *(("JSON.GET", key) for key in keys)]
        ours, theirs = db.pipeline(commands), self.judge.pipeline(commands)
        has_failed = isinstance(ours[0], resp.Error)
        assert not has_failed or ours[1:] == before, words
        verdict = "equal errors" if has_failed else "equal"
        if plain(ours) != plain(theirs):
            verdict = named_difference(words, paths, ours, theirs)
            if not verdict and self.is_refused(keys, paths):
                verdict = "valid paths are accepted"
            if not verdict and self.is_set_again(words, ours):
                verdict = "new members get the new value"
            assert verdict, f"{words}\non {before}\nkvs   {ours}\njudge {theirs}"
            for key, text in zip(keys, ours[1:]):
                self.judge(*(("JSON.SET", key, "$", text) if text else ("DEL", key)))
        self.documents.update(zip(keys, ours[1:]))
        self.counts[verdict] += 1

    def run(self, db, count, goes_on=lambda: False):
        db("HELLO", self.protocol)
        end = self.counts.total() + count
        while self.counts.total() < end or goes_on():
            self.step(db)


@pytest.fixture(params=[2, 3], ids=["resp2", "resp3"])
def comparison(request, judge):
    seed = f"{request.config.getoption('seed')} {request.node.name}"
    made = Comparison(judge, seed, request.param)
    yield made
    print(f"\n{made.counts.total()} commands: {dict(made.counts)}")


@pytest.mark.skipif("not config.getoption('module')", reason="it needs --module")
def test_one_server(comparison, like_valkey, pytestconfig):
    comparison.run(like_valkey.database(), pytestconfig.getoption("commands"))


def test_failovers_and_a_split(comparison, source, build, pytestconfig):
    with contextlib.closing(Cluster(source, build)) as c, ThreadPoolExecutor() as pool:
        events = [c.fail_over] * 2 + [c.split] + [c.fail_over] * 2
        count = pytestconfig.getoption("commands") // len(events) // 2
        for event in events:
            leader = c.leaders()[-1]
            db = connect(c.servers[min(c.servers.keys() - {leader})].resp_port)
            comparison.run(db, count)
            disturbance = pool.submit(event, leader)
            comparison.run(db, count, disturbance.running)
            disturbance.result()
        assert len(c.leaders()) == 4
