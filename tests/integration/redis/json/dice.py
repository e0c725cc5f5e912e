# SPDX-License-Identifier: MIT
"""Random documents, paths that mostly fit them, and commands."""
import json
import random

NAMES = [*"aaabbbccd", "long_name", "é", "a b", 'q"', "0", "x.y"]
STRINGS = ["", "a", "b", "abc", "é€😀", 'say "a"', "\\", "a/b", "\n\t\x01\x1f", "[{,"]
NUMBERS = [0, 1, 1, 2, 3, -1, -7, 100, 0.0, 1.0, 0.1, 2.5, -0.25, 1e-7, 1e30, 1e308]
LARGE = [2**53 + 1, 2**63 - 1, -(2**63), 10**25 + 1]
INVALID = ["", "{", "[1,]", "01", "nul", "'a'", '{"a"}', "1 2", '"\\x"', "1.", "+1"]
# A word with ? may be left out, together with those after it. A type stands for a path.
TEMPLATES = """
SET key root document; SET key any value ?condition; SET key any value
MSET key any value other root document; DEL key ?any; FORGET key any; CLEAR key ?any
GET key ?any; GET key any; GET key any any; GET key option blank option blank ?any ?any
GET key any NOESCAPE option blank; MGET key other any; TYPE key ?any; RESP key ?any
DEBUG FIELDS key ?any; DEBUG DEPTH key; OBJKEYS key ?dict; OBJLEN key ?dict
NUMINCRBY key int number; NUMMULTBY key int number; NUMINCRBY key float number
TOGGLE key ?bool; STRLEN key ?str; STRAPPEND key str string; STRAPPEND key value
ARRAPPEND key list value ?value; ARRINSERT key list index value ?value; ARRLEN key ?list
ARRPOP key ?list ?index; ARRTRIM key list index index
ARRINDEX key list value ?index ?index
"""


def places(value, steps=()):
    yield steps, value
    if isinstance(value, dict | list):
        for step in value if isinstance(value, dict) else range(len(value)):
            yield from places(value[step], (*steps, step))


class Dice(random.Random):
    def one(self, *choices):
        return self.choice(choices)

    def scalar(self):
        kinds = NUMBERS, STRINGS, [True, False, None], LARGE
        return self.choice(self.choices(kinds, (12, 8, 6, 1))[0])

    def tree(self, depth, scalars=0.4):
        if depth == 0 or self.random() < scalars:
            return self.scalar()
        children = [self.tree(depth - 1) for _ in range(self.randrange(6))]
        return self.one(children, {self.choice(NAMES): child for child in children})

    def text(self, value):
        if self.random() < 0.02:
            return self.one(*INVALID, '{"a":1,"b":2,"a":3}', '"\\/"', "1.50", "1E2")
        indent = self.one(None, None, None, 1)
        return json.dumps(value, ensure_ascii=self.one(True, False), indent=indent)

    def index(self):
        return self.randint(-4, 5)

    def quoted(self, name):
        return self.one(json.dumps(name), f"'{name}'")

    def member(self, name):
        is_plain = name.replace("_", "").isalnum() and self.random() < 0.8
        return f".{name}" if is_plain else f"[{self.quoted(name)}]"

    def condition(self, depth=2):
        if depth > 0 and self.random() < 0.3:
            both = self.condition(depth - 1), self.condition(depth - 1)
            return self.one("%s&&%s", "%s || %s", "(%s||%s)", "(%s && %s)") % both
        member = "@" + self.member(self.choice(NAMES))
        literal = self.choice([*NUMBERS, *STRINGS[:6], True, False, None])
        sides = [self.one("@", member), json.dumps(literal)][:: self.one(1, 1, -1)]
        operator = self.one("==", "!=", "<", "<=", " > ", " >= ")
        return member if self.random() < 0.15 else operator.join(sides)

    def step(self, step):
        if self.random() < 0.7:
            return self.member(step) if isinstance(step, str) else f"[{step}]"
        anywhere = ".*", "[*]", "..*", f"[?({self.condition()})]"
        if isinstance(step, str):
            names = f"[{self.quoted(step)}, {self.quoted(self.choice(NAMES))}]"
            return self.one(*anywhere, names, ".." + self.member(step).lstrip("."))
        ends = ":".join(str(self.one("", self.index())) for _ in range(2))
        ends += self.one("", "", ":", ":2", ":-1", ":-2")
        inner = ends, self.index(), f"{step},{self.index()}", f"?({self.condition()})"
        return self.one(*anywhere, f"..[{step}]", *(f"[{text}]" for text in inner))

    def path(self, document, kind):
        known = list(places(document))
        fitting = [place for place in known if type(place[1]).__name__ == kind]
        steps = self.choice(fitting if fitting and self.random() < 0.9 else known)[0]
        while self.random() < 0.15:
            wrong = self.one(self.choice(NAMES), self.index())
            steps = *steps[: self.one(-1, None)], wrong
        text = "".join(map(self.step, steps))
        bare = text if text.startswith("..") else text.removeprefix(".")
        return self.one("$" + text, "$" + text, "$" + text, text, bare) or "."

    def command(self, key, other, document):
        """Returns its words, and those of them that are paths."""
        makers = {
            "key": lambda: key,
            "other": lambda: other,
            "root": lambda: self.one("$", "."),
            "document": lambda: self.text(self.tree(4, 0.03)),
            "value": lambda: self.text(self.tree(2, 0.6)),
            "number": lambda: self.text(self.choice(NUMBERS)),
            "string": lambda: self.text(self.choice(STRINGS)),
            "index": lambda: self.index() if self.random() < 0.98 else "x",
            "condition": lambda: self.one("NX", "xx", "nx", "XX", "no"),
            "option": lambda: self.one("INDENT", "newline", "SPACE"),
            "blank": lambda: self.one("", " ", "\n", "--"),
        }
        templates = TEMPLATES.strip().replace("\n", ";").split(";")
        is_dull = len(str(document)) < 20 and self.random() < 0.4
        name, *parts = (templates[0] if is_dull else self.choice(templates)).split()
        words, paths = ["JSON." + name], []
        for part in parts:
            if part[0] == "?" and self.random() < 0.2:
                break
            part = part.lstrip("?")
            if part in makers or part.isupper():
                words.append(makers[part]() if part in makers else part)
            else:
                paths.append(self.path(document, part))
                words.append(paths[-1])
        return words, paths
