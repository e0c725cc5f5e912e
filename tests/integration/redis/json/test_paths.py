# SPDX-License-Identifier: MIT
"""A path reads and changes what it names, and nothing else."""
import json

import pytest
from dice import places
from model import MISSING, Model, replaced


def compact(value):
    return json.dumps(value, separators=",:", ensure_ascii=False).encode()


def outcome(db, document, name, *words):
    """The reply, and the document after it."""
    start = "JSON.SET", "k", "$", compact(document)
    return db.pipeline([start, ("JSON." + name, "k", *words), ("GET", "k")])[1:]


@pytest.fixture
def model(pytestconfig):
    return Model(pytestconfig.getoption("seed"))


def test_random_paths_match_as_in_the_model(db, model, pytestconfig):
    count, matched = pytestconfig.getoption("commands") // 5, 0
    for _ in range(count):
        model.root = root = model.tree(3, 0.02)
        path, find = model.query("$", model.one(1, 1, 2, 2, 3), 2)
        nodes, case = find(root), f"{path!r} on {root}"
        named = {at for at, _ in nodes}
        outer = [at for at in named if not any(at[:n] in named for n in range(len(at)))]
        values = compact([value for _, value in nodes])
        assert outcome(db, root, "GET", path) == [values, compact(root)], case
        left = compact(replaced(root, named, MISSING))
        assert outcome(db, root, "DEL", path) == [len(outer), left], case
        words = (path, 77) if named else (path, 77, "XX")
        changed = compact(replaced(root, named, 77))
        assert outcome(db, root, "SET", *words)[1] == changed, case
        matched += bool(nodes)
    assert matched > count / 4


def test_strings_that_look_like_structure_are_skipped(db, model):
    """Quotes, backslashes and brackets come to lie at all offsets of a block."""
    pieces = [*'\\\\\\""[]{},:é', ',"a":', "x" * 9]
    model.scalar = lambda: "".join(model.choices(pieces, k=model.randrange(70))) or 1
    for _ in range(300):
        root = [model.tree(4, 0) for _ in range(model.randint(1, 20))]
        at, value = model.choice(list(places(root)))
        path = "$" + "".join(f"[{json.dumps(step)}]" for step in at)
        assert outcome(db, root, "GET", path)[0] == compact([value])
        if isinstance(value, list):
            assert db("JSON.GET", "k", path + "[-1]") == compact(value[-1:])
            assert db("JSON.GET", "k", f"{path}[{len(value)}]") == b"[]"
        elif isinstance(value, dict):
            _, after = outcome(db, root, "SET", path + ".a", 2)
            assert after == compact(replaced(root, {at}, value | {"a": 2}))


def test_white_space_does_not_begin_or_end_a_name(db):
    for path in "$.a\n", "$.\ta", "$..\ra", "$\n", "\na", "$[?@.a\nor\n@.b!=1]":
        reply, after = outcome(db, {"a": 1}, "SET", path, 2)
        assert reply.startswith("SYNTAXERR") and after == b'{"a":1}', path
    assert outcome(db, {"a\tb": 1}, "DEL", "$.a\tb") == [1, b"{}"]


def test_a_filter_refers_to_the_root_of_each_document(db):
    db("JSON.MSET", "a", "$", "[1,2,3]", "b", "$", "[4,2,5]")
    assert db("JSON.MGET", "a", "b", "$[?@>$[0]]") == [b"[2,3]", b"[5]"]
