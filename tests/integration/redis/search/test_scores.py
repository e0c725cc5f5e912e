# SPDX-License-Identifier: MIT
"""The scores of generated documents and queries, beside a model of BM25."""
import math
import random
from collections import Counter

import pytest
from searching import must, refused, search

WEIGHTS = {"title": 2.5, "body": 1, "code": 10}  # the last one has NOSTEM
STEMS = {"walks": "walk", "walking": "walk", "rivers": "river"}
WORDS = [*STEMS, "walk", "river", "wall", "gold", "öl"]
SCHEMA = "title TEXT WEIGHT 2.5 body TEXT code TEXT WEIGHT 10 NOSTEM kind TAG n NUMERIC"


class Model:
    """A query is its text, and a function that scores a document, or returns None if that
    does not match. A term is a function that says how much a word counts in a field."""

    def __init__(self, rng):
        self.rng, self.documents = rng, {}

    def write(self, r, count):
        rng = self.rng
        for key in (f"k{rng.randrange(60)}" for _ in range(count)):
            d = {f: rng.choices(WORDS, k=rng.randrange(5)) for f in WEIGHTS}
            texts = [x for f in d for x in (f, "the " + " ".join(d[f]))]
            d |= {"kind": rng.choice("xy"), "rank": rng.choice((1, 1, 0.5))}
            n = rng.choice([1] * 9 + ["no number"])
            r("HSET", key, *texts, "kind", d["kind"], "rank", d["rank"], "n", n)
            self.documents[key] = d
            if n != 1 or rng.random() < 0.1 and r("DEL", key):
                del self.documents[key]

    @staticmethod
    def frequency(term, d, fields=WEIGHTS):
        return sum(term(word, field) for field in fields for word in d[field])

    def bm25(self, term):
        def length(d):
            return self.frequency(lambda _, field: WEIGHTS[field], d)

        def score(d):
            f = self.frequency(term, d)
            return idf * f * 2.2 / (f + 1.2 * (0.25 + 0.75 * length(d) / average))

        every = self.documents.values()
        having = sum(self.frequency(term, d) > 0 for d in every)
        idf = math.log(1 + (len(every) - having + 0.5) / (having + 0.5))
        average = sum(map(length, every)) / len(every)
        return score

    def word(self):
        def exactly(wanted):
            return lambda w, field: WEIGHTS[field] * (w == wanted)

        def has_stem(w, field):
            return field != "code" and STEMS.get(w) == stem

        def score(d):
            found = [s(d) for t, s, where in scored if self.frequency(t, d, where) > 0]
            return sum(found) if found else None

        word, field = self.rng.choice(WORDS), self.rng.choice([None, None, *WEIGHTS])
        stem, scope = STEMS.get(word, word), {field} if field else set(WEIGHTS)
        terms = [(exactly(word), scope), (has_stem, scope)]
        terms += [(exactly(stem), scope - {"code"})] * (stem != word)
        if self.rng.random() < 0.2:
            word, terms = "wal*", [(lambda w, f: WEIGHTS[f] * (w[:3] == "wal"), scope)]
        scored = [(term, self.bm25(term), where) for term, where in terms]
        return (f"@{field}:" if field else "") + word, score

    def query(self, depth):
        if depth == 0:
            return self.word()
        (a, of_a), (b, of_b) = self.query(depth - 1), self.query(depth - 1)
        form, join = self.rng.choice(
            [
                ("({}) ({})", lambda x, y, d: None if None in (x, y) else x + y),
                ("({})|({})", lambda x, y, d: y if x is None else x + (y or 0)),
                ("({}) ~({})", lambda x, y, d: x and x + (y or 0)),
                ("({}) -({})", lambda x, y, d: x if y is None else None),
                ("({}) @kind:{{x}}", lambda x, y, d: x if d["kind"] == "x" else None),
                ("(({}) *)=>{{$weight: 3}}", lambda x, y, d: x and 3 * x),
            ]
        )
        return form.format(a, b), lambda d: join(of_a(d), of_b(d), d)


def ranked(r, query, *options):
    options = "WITHSCORES", "NOCONTENT", "DIALECT", 2, "LIMIT", 0, 100, *options
    reply = search(r, "i", query, *options)
    return [(k.decode(), float(score)) for k, score in zip(reply[1::2], reply[2::2])]


def test_scores_agree_with_the_model(r):
    model, seen = Model(random.Random(1)), Counter()
    must(r, f"FT.CREATE i SCORE_FIELD rank SCHEMA {SCHEMA}")
    model.write(r, 80)
    for _ in range(120):
        model.write(r, 1)
        query, score = model.query(model.rng.randrange(4))
        scores = {k: (score(d), d["rank"]) for k, d in model.documents.items()}
        wanted = {k: s * rank for k, (s, rank) in scores.items() if s is not None}
        found = ranked(r, query)
        assert dict(found) == pytest.approx(wanted, rel=1e-12), query
        assert found == sorted(found, key=lambda pair: (-pair[1], pair[0]))
        page = search(r, "i", query, "RETURN", 1, "n", "DIALECT", 2, "LIMIT", 2, 3)
        assert [key.decode() for key in page[1::2]] == [key for key, _ in found[2:5]]
        seen[len(found) > 5] += 1
    assert seen[True] > 60


def test_scores_do_not_depend_on_the_partitions(server):
    answers = []
    for number, partitions in (1001, 1), (1002, 8):
        server.cluster.create(f"redis-{number}", slots="on", partitions=partitions)
        r, model = server.redis(), Model(random.Random(2))
        must(r, f"SELECT {number}")
        must(r, f"FT.CREATE i SCHEMA {SCHEMA}")
        model.write(r, 80)
        answers.append([ranked(r, model.query(1)[0]) for _ in range(20)])
    assert answers[0] == answers[1]


def test_scorers_and_the_form_of_scores(r):
    must(r, "FT.CREATE i SCORE 0.5 SCHEMA t TEXT n NUMERIC")
    for n, text in enumerate(["red hat", "red red hat", "blue hat", "hat red"]):
        r("HSET", "abcd"[n], "t", text, "n", n)
    plain = ranked(r, "red")
    assert [key for key, _ in plain] == ["b", "a", "d"]
    damping = 1.2 * (0.25 + 0.75 * 2 / 2.25)
    assert plain[1][1] == pytest.approx(0.5 * math.log(10 / 7) * 2.2 / (1 + damping))
    scorers = {
        "BM25": lambda s: s,
        "BM25STD": lambda s: s,
        "BM25STD.NORM": lambda s: s / plain[0][1],
        "BM25STD.TANH": lambda s: math.tanh(s / 4),
        "BM25STD.TANH BM25STD_TANH_FACTOR 9": lambda s: math.tanh(s / 9),
    }
    for name, change in scorers.items():
        wanted = pytest.approx({key: change(score) for key, score in plain})
        assert dict(ranked(r, "red", "SCORER", *name.split())) == wanted
        assert dict(ranked(r, "red", "SCORER", *name.split(), "SORTBY", "n")) == wanted
    assert dict(ranked(r, '"red hat"')) == {
        key: score for key, score in ranked(r, "red hat") if key != "d"
    }
    assert ranked(r, "@n:[0 1]") == [("a", 0), ("b", 0)]
    assert refused(r("FT.SEARCH", "i", "red", "SCORER", "DISMAX"), "DISMAX")
    options = (
        "WITHSCORES WITHSORTKEYS SORTBY n RETURN 1 n LIMIT 0 1 SCORER BM25STD.NORM"
    )
    reply = search(r, "i", "red", *options.split())
    assert float(reply.pop(2)) == pytest.approx(plain[1][1] / plain[0][1])
    assert reply == [3, b"a", b"#0", [b"n", b"0"]]
