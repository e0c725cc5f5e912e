# SPDX-License-Identifier: MIT
"""Random paths of RFC 9535, each with a function that says what it matches.

The text and its meaning are made together, so the model needs no parser. A node is a
pair: the names and indexes that lead to a value, and the value.
"""
import json

from dice import NAMES, Dice, places

MISSING = object()
SCALARS = [0, 1, 1.0, 2, -1, 2.5, "", "a", "b", "é", '\\"],', True, False, None]


def keys(value):
    if isinstance(value, list):
        return range(len(value))
    return list(value) if isinstance(value, dict) else []


def kind(value):
    return float if type(value) is int else type(value)


def equal(a, b):
    """Unlike in the RFC, two missing values differ; see the manual."""
    if kind(a) != kind(b) or a is MISSING:
        return False
    return a == b and all(equal(a[key], b[key]) for key in keys(a))


def less(a, b):
    """Unlike in the RFC, booleans have an order."""
    return kind(a) == kind(b) and kind(a) in (float, str, bool) and a < b


COMPARISONS = {
    "==": equal,
    "!=": lambda a, b: not equal(a, b),
    "<": less,
    ">": lambda a, b: less(b, a),
    "<=": lambda a, b: less(a, b) or equal(a, b),
    ">=": lambda a, b: less(b, a) or equal(a, b),
}


def replaced(value, named, new, steps=()):
    """With `new` in all the named places. MISSING removes them."""
    if steps in named:
        return new
    pairs = [(k, replaced(value[k], named, new, (*steps, k))) for k in keys(value)]
    kept = {key: child for key, child in pairs if child is not MISSING}
    if isinstance(value, list):
        return list(kept.values())
    return kept if isinstance(value, dict) else value


class Model(Dice):
    """Makes pairs of a text and a function. Filters refer to `root`."""

    root = None

    def scalar(self):
        return self.choice(SCALARS)

    def spaced(self, *tokens):
        blanks = [""] * 12 + [" ", " ", "\t", "\n", "\r\n "]
        return tokens[0] + "".join(self.choice(blanks) + one for one in tokens[1:])

    def selector(self, depth, is_single):
        """Its function returns the chosen keys of a value."""
        which = self.randrange(2 if is_single else 7 if depth else 4)
        if which == 0:
            name = self.choice(NAMES)
            return self.quoted(name), lambda v: [k for k in keys(v) if k == name]
        if which == 1:
            n = self.randint(-3, 3)
            return str(n), lambda v: [k for k in keys(v) if k in (n, n + len(v))]
        if which == 2:
            return "*", keys
        if which == 3:
            bounds = [self.one(None, self.randint(-7, 7)) for _ in range(2)]
            bounds.append(self.one(None, 1, 2, -1, -2, -3))
            start, end, step = ("" if n is None else str(n) for n in bounds)
            text = self.spaced(
                start, ":", end, ":" if step else self.one("", ":"), step
            )
            return text, lambda v: keys(v)[slice(*bounds)] if kind(v) is list else []
        text, holds = self.alternatives(depth - 1)
        return self.spaced("?", text), lambda v: [k for k in keys(v) if holds(v[k])]

    def segment(self, depth, is_single):
        """Its function leads from nodes to nodes."""
        count = 1 if is_single else self.one(1, 1, 1, 2, 3)
        texts, choosers = zip(*(self.selector(depth, is_single) for _ in range(count)))
        descends = not is_single and self.random() < 0.25
        inner = self.spaced("", ",", "").join(texts)
        text, name = (
            self.spaced("[", inner, "]"),
            inner if inner == "*" else inner[1:-1],
        )
        is_short = inner == "*" or (name in NAMES and name.isidentifier())
        if is_short and self.random() < 0.7:
            text = name if descends else "." + name

        def follow(nodes):
            if descends:
                nodes = [node for at, v in nodes for node in places(v, at)]
            return [((*at, k), v[k]) for at, v in nodes for c in choosers for k in c(v)]

        return ".." * descends + text, follow

    def query(self, start, count, depth, is_single=False):
        """Its function returns the nodes, given the value of @."""
        segments = [self.segment(depth, is_single) for _ in range(count)]

        def find(current):
            nodes = [((), self.root if start == "$" else current)]
            for _, follow in segments:
                nodes = follow(nodes)
            return nodes

        return self.spaced(start, *(text for text, _ in segments)), find

    def operand(self):
        if self.random() < 0.4:
            literal = self.scalar()
            return json.dumps(literal), lambda _: literal
        text, find = self.query(self.choice("@@@$"), self.one(0, 0, 1, 1, 2), 0, True)
        return text, lambda v: next((value for _, value in find(v)), MISSING)

    def factor(self, depth):
        if self.random() < 0.5:
            (left, a), (right, b) = self.operand(), self.operand()
            sign, compare = self.choice(list(COMPARISONS.items()))
            return self.spaced(left, sign, right), lambda v: compare(a(v), b(v))
        if depth and self.random() < 0.5:
            text, holds = self.alternatives(depth - 1)
            text = self.spaced("(", text, ")")
        else:
            text, holds = self.query(self.choice("@@@$"), self.randrange(3), depth)
        return self.one((text, holds), (self.spaced("!", text), lambda v: not holds(v)))

    def joined(self, sign, combine, make):
        texts, tests = zip(*(make() for _ in range(self.one(1, 1, 2))))
        text = self.spaced("", sign, "").join(texts)
        return text, lambda v: combine(holds(v) for holds in tests)

    def alternatives(self, depth):
        def factors():
            return self.joined("&&", all, lambda: self.factor(depth))

        return self.joined("||", any, factors)
