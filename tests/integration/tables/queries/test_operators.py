# SPDX-License-Identifier: MIT
"""Upserts, operators and functions. Python's decimal and re are the judges."""
import json
import re
from decimal import Context, Decimal
from random import Random

import pytest
from desk import STEPS, Table
from harness import SmallCluster

DIGITS_38 = Context(prec=38)


@pytest.fixture(scope="module")
def t(source, build):
    with SmallCluster(
        1, "plugins.persistence.wal.sync=os", version=(source, build)
    ) as c:
        c.create("desk", partitions=2, ttl="1h")
        c.create("texts")
        yield Table(c.any(), fraction=Decimal)


def step(op, path, value):
    return {"op": op, "path": path, "value": value}


@pytest.mark.parametrize(
    "old, op, value, new",
    [
        (..., "set", {"x": None}, {"x": None}),
        (None, "default", 1, 1),
        (False, "default", 1, False),
        (..., "default", 1, 1),
        (3, "min", 2, 2),
        ("b", "max", "a", "b"),
        ("b", "max", 1, 409),
        ({"x": 1, "y": 2}, "merge", {"x": None, "z": {}}, {"y": 2, "z": {}}),
        (..., "increment", -2, -2),
        (None, "increment", 1, 1),
        (1, "increment", None, 400),
        (None, "min", 2, 2),
        (None, "max", "a", "a"),
        (None, "append", [1], [1]),
        (None, "union", [1], [1]),
        (None, "without", [1], []),
        ([], "append", [1, 1], [1, 1]),
        ([1], "append", [], [1]),
        (
            [10, 10, {"a": 1, "b": 2}],
            "union",
            [1e1, "10", "10", {"b": 2, "a": 1}],
            [10, 10, {"a": 1, "b": 2}, "10"],
        ),
        ([0, [1], "0", 0], "without", [-0.0, [1]], ["0"]),
        (..., "without", [1], []),
        ({}, "union", [], 409),
        (1, "union", 1, 400),
        (1, "merge", 1, 400),
    ],
)
def test_an_operator(t, old, op, value, new):
    before = {"z": 0} if old is ... else {"a": {"b": old}, "z": 0}
    t.served("PUT", "/items/k", before)
    status, after, _ = t.patch("k", [step(op, "/a/b", value)], select="$")
    if new in (400, 409):
        assert (status, t.served("GET", "/items/k")[1]) == (new, before)
    else:
        assert (status, after) == (200, {"a": {"b": new}, "z": 0})


def test_parents_are_objects_and_have_a_bounded_depth(t):
    t.served("PUT", "/items/k", {"list": [{}], "n": 1})
    assert t.patch("k", [step("set", "/list/0/a/0", 1)], select="$.list")[1] == {
        "list": [{"a": {"0": 1}}]
    }
    for path in "/list/1", "/list/-", "/list/1/a", "/n/a", "/d" * 1100:
        assert t.patch("k", [step("set", path, 1)])[0] == 409


def test_only_operators_take_a_parent_that_is_null_for_missing(t):
    t.served("PUT", "/items/k", {"a": None, "z": 0})
    assert t.patch("k", [step("add", "/a/b", 1)])[0] == 409
    _, after, _ = t.patch("k", [step("increment", "/a/b/c", 1)], select="$")
    assert after == {"a": {"b": {"c": 1}}, "z": 0}


def test_sums_are_decimal(t):
    rng = Random(1)

    def number():
        digits = "".join(rng.choices("0599", k=rng.choice([1, 2, 19, 38, 45])))
        return Decimal(
            f"{rng.choice('+-')}{digits}e{rng.choice([-250, -40, -2, -1, 1, 30])}"
        )

    pairs = [(number(), number()) for _ in range(1000)]
    document = ",".join(f'"{i}":{a}' for i, (a, _) in enumerate(pairs))
    steps = ",".join(
        f'{{"op":"increment","path":"/{i}","value":{b}}}'
        for i, (_, b) in enumerate(pairs)
    )
    t.served("PUT", "/items/sums", "{" + document + "}")
    sums = t.served(
        "PATCH", "/items/sums", f"[{steps}]", {"Content-Type": STEPS}, select="$"
    )[1]
    for i, (a, b) in enumerate(pairs):
        expected = DIGITS_38.add(a, b)
        assert (sums[str(i)], sums[str(i)].is_signed()) == (expected, expected < 0), (
            a,
            b,
        )
    for a, b in pairs[:60]:
        assert (t.patch("sums", {}, where=f"{a} < {b}")[0] == 204) == (a < b)


def test_an_upsert_and_its_retry(t):
    steps, once = [{"op": "set", "path": "/at", "now": True}], {
        "Idempotency-Key": "once"
    }
    assert t.patch("new", steps)[0] == 404
    assert t.patch("new", steps, upsert=True, where="@.at")[1]["reason"] == "missing"
    status, first, headers = t.patch("new", steps, once, upsert=True, select="$")
    assert (status, "KVS-Expires-At" in headers) == (201, True)
    assert re.fullmatch(r"\d{4}(-\d\d){2}T\d\d(:\d\d){2}\.\d{3}Z", first["at"])
    assert t.patch("new", steps, once, upsert=True, select="$")[:2] == (201, first)
    puts = [
        t.served(
            "PUT", "/items/newest", {"n": n}, upsert=True, where=f"!@.n || @.n < {n}"
        )[0]
        for n in (2, 1, 3)
    ]
    assert puts == [201, 412, 204]


def test_upserts_in_a_transaction(t):
    def run(**more):
        patches = [
            {
                "op": "patch",
                "key": f"t{i}",
                "upsert": True,
                "patch": [step("increment", "/n", 1)],
            }
            for i in range(8)
        ]
        patches[-1].update(more)
        return [
            r["status"] for r in t.served("POST", "/batch", patches, atomic=True)[1]
        ]

    assert run(where="@.n > 0") == [409] * 7 + [412]
    assert (run(), run()) == ([201] * 8, [204] * 8)


def draw_pattern(rng, depth=2):
    def piece():
        atom = rng.choice(["a", "b", "é", ".", "[^a]", "[a-b1]", r"\d", r"\.", r"\ "])
        if depth > 0 and rng.random() < 0.3:
            atom = f"({draw_pattern(rng, depth - 1)}|{draw_pattern(rng, depth - 1)})"
        return atom + rng.choice(["", "", "*", "+", "?", "{2}", "{0,2}"])

    return "".join(piece() for _ in range(rng.randrange(4)))


def test_functions_on_compact_and_spaced_values(t):
    rng, texts = Random(2), Table(t.server, "texts")
    values = {
        f"k{i:03}": {
            "a": [0] * (i % 3),
            "s": "".join(rng.choices("ab1é. \n", k=rng.randrange(5))),
        }
        for i in range(150)
    }
    forms = [
        {"indent": 1},
        {"separators": (",", ":"), "ensure_ascii": False},
        {"separators": (" , ", " : ")},
    ]
    texts.served(
        "POST",
        "/batch",
        [
            {"op": "put", "key": k, "value": json.dumps(v, **rng.choice(forms))}
            for k, v in values.items()
        ],
    )

    def check(where, passes):
        found = [i["key"] for page in texts.pages(where=where) for i in page["items"]]
        assert found == [k for k, v in values.items() if passes(v)], where

    check("length(@.s) == count(@.a[*])", lambda v: len(v["s"]) == len(v["a"]))
    check("value(@.a[*]) == 0", lambda v: len(v["a"]) == 1)
    check("@.a[-2] == 0 && length(@) == 2", lambda v: len(v["a"]) == 2)
    for s in [v["s"] for v in values.values()][:30]:
        check(f"@.s == {json.dumps(s)} && @.a", lambda v: v["s"] == s)
    for _ in range(60):
        pattern = draw_pattern(rng)
        check(
            f"match(@.s, {json.dumps(pattern)})",
            lambda v: re.fullmatch(pattern, v["s"]),
        )
        check(
            f"!search(@.s, {json.dumps('^' + pattern)})",
            lambda v: not re.match(pattern, v["s"]),
        )


@pytest.mark.parametrize(
    "pattern",
    [
        "(",
        "a**",
        "a*?",
        "(?:a)",
        r"(a)\1",
        r"\b",
        "[]",
        "[[:alpha:]]",
        "a{,2}",
        "a{1001}",
        "[b-a]",
        r"\p{Greek}",
        "(*CR)a",
    ],
)
def test_a_pattern_is_refused(t, pattern):
    status, problem, _ = t.served(
        "GET", "/items", where=f"match(@.s, {json.dumps(pattern)})"
    )
    assert (status, "at byte 12" in problem["detail"]) == (400, True), problem


def test_a_costly_pattern_is_ended(t):
    t.served("PUT", "/items/long", {"s": "a" * 100_000})
    assert t.patch("long", {}, where="search(@.s, '(a+)+[0-9]{1,40}')")[0] == 413
