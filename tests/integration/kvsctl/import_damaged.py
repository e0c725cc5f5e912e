# SPDX-License-Identifier: MIT
"""Every byte that kvsctl imports is stored, or counted and named. Files of every form are written
with random contents, then joined, cut or damaged at random.

    import_damaged.py SOURCE_DIR BUILD_DIR [FIRST_SEED [COUNT]]"""
import base64
import csv
import gzip
import io
import json
import os
import random
import sys

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire
from harness import Single

SIGNS = 'ab1 ,;"\\\'{}[]:\t\n\u00e4\U0001f989'


def coded(text):
    return base64.b64encode(text.encode()).decode()


def rows(rng, head, items):
    out = io.StringIO()
    writer = csv.writer(out, delimiter=rng.choice(",;\t"), quoting=csv.QUOTE_MINIMAL)
    writer.writerows([head, *items])
    return out.getvalue().replace("\r\n", rng.choice(["\r\n", "\n", "\r"]))


def dumps(rng, value):
    return json.dumps(value, indent=rng.choice([None, 2]), ensure_ascii=rng.random() < 0.5) + "\n"


def lines(objects):
    return "".join(json.dumps(o, ensure_ascii=False) + "\n" for o in objects)


def pairs(items):
    return [{"key": k, "value": v} for k, v in items]


# name: (options, whether the value is a member of an object, function that writes the items)
FORMS = {
    "lines": ([], False, lambda rng, items: lines(pairs(items))),
    "array": ([], False, lambda rng, items: dumps(rng, pairs(items))),
    "pretty": ([], False, lambda rng, items: "".join(
        json.dumps(o, indent=2) + "\n" for o in pairs(items))),
    "objects": (["--key", "key"], True, lambda rng, items: lines(pairs(items))),
    "pairs": ([], False, lambda rng, items: rows(rng, ["key", "value"], items)),
    "rows": (["--key", "key"], True, lambda rng, items: rows(rng, ["key", "value"], items)),
    "etcd": (["--from", "etcd"], False, lambda rng, items: dumps(rng, {
        "header": {}, "kvs": pairs((coded(k), coded(v)) for k, v in items), "count": len(items)})),
    "consul": (["--from", "consul"], False, lambda rng, items: dumps(rng, [
        {"Key": k, "Flags": 0, "Value": coded(v)} for k, v in items])),
    "redis": (["--from", "redis"], False, lambda rng, items: lines(
        {"db": 0, "key": k, "ttl": -1, "type": "string", "value": v} for k, v in items)),
    "rdb": (["--from", "redis"], False, lambda rng, items: dumps(rng, [dict(items)])),
    "dynamodb": (["--from", "dynamodb", "--key", "key"], True, lambda rng, items: dumps(rng, {
        "Items": pairs(({"S": k}, {"S": v}) for k, v in items), "Count": len(items)})),
    "mongodb": (["--from", "mongodb"], True, lambda rng, items: lines(
        {"_id": {"$oid": k}, "value": v} for k, v in items)),
}
BY_LINE = {"lines", "objects", "redis", "mongodb"}


def random_items(rng, may_repeat):
    keys = rng.choices(range(12), k=8) if may_repeat else rng.sample(range(99), 8)
    return [(f"k{k}", "v" + "".join(rng.choices(SIGNS, k=rng.randrange(8)))) for k in keys]


def damaged(rng, data):
    """Returns the data with one stretch removed or replaced, and its position."""
    at = rng.randrange(len(data))
    noise = bytes(rng.choices(b'"{}[],:\\\n\0\xffx', k=rng.randrange(3)))
    end = at + rng.choice([0, 1, 1, 5])
    return data[:at] + noise + data[end:], at, end


class Trial:
    def __init__(self, server, seed):
        self.server, self.seed, self.rng = server, seed, random.Random(seed)
        self.form = list(FORMS)[seed % len(FORMS)]
        self.options, self.is_member, self.write = FORMS[self.form]
        self.data, self.said = b"", ""

    def check(self, holds, what):
        wire.check(holds, f"seed {self.seed}, {self.form}: {what}\n{self.data!r}\n{self.said}")

    def run(self, data):
        """Imports into an empty table. Returns the summary, or None, and the stored values."""
        self.data = data
        if self.rng.random() < 0.2:
            data = gzip.compress(data)
        ran = self.server.kvsctl("import", "t", "--repeated-keys", *self.options, status=None, input=data, env={**os.environ, "HOME": self.server.work})
        self.said = (ran.stdout + ran.stderr).decode()
        summary = json.loads(ran.stdout) if ran.stdout else None
        stored = self.take_items()
        self.check(ran.returncode == (summary is None or summary["refused"] > 0), "the exit status")
        self.check(ran.returncode == 0 or ran.stderr, "a failure is not named")
        if summary is not None:
            parts = sum(summary[n] for n in ("imported", "replaced", "skipped", "refused"))
            self.check(summary["read"] == parts, "the summary does not add up")
            self.check(summary["imported"] == len(stored), f"the table has {stored}")
            self.check(summary["warnings"] or summary["skipped"] == 0,
                       "a record is left out in silence")
        return summary, stored

    def take_items(self):
        items = wire.expect(self.server.ask("GET", "/v1/tables/t/items"), 200).json()["items"]
        deletes = [{"op": "delete", **{n: v for n, v in i.items() if n.startswith("key")}}
                   for i in items]
        if deletes:
            wire.expect(self.server.ask("POST", "/v1/tables/t/batch", json.dumps(deletes).encode(),
                                        [("Content-Type", "application/json")]), 200)
        return {i.get("key", i.get("key_base64")):
                json.loads(i["value"]).get("value") if self.is_member else i.get("value")
                for i in items}

    def joined(self):
        """All items of two files arrive, and those that repeat a key are counted."""
        first, second = (random_items(self.rng, self.form != "rdb") for _ in range(2))
        between, state = self.rng.choice(["", "\ufeff"]), self.rng.getstate()
        text = self.write(self.rng, first)
        self.rng.setstate(state)  # the same separator and layout
        text += between + self.write(self.rng, second)
        summary, stored = self.run(text.encode(self.rng.choice(["utf-8", "utf-8-sig", "utf-16"])))
        self.check(stored == dict(first + second), f"the table has {stored}")
        self.check(summary["imported"] + summary["replaced"] == 16 and summary["refused"] == 0,
                   "not all are counted")

    def cut(self):
        """What arrives is a beginning of the items. Only a whole line can end a file unnoticed."""
        items = random_items(self.rng, False)
        whole = self.write(self.rng, items).encode()
        data = whole[:self.rng.randrange(1, len(whole.rstrip()))]
        summary, stored = self.run(data)
        is_quiet = summary is not None and summary["refused"] == 0 and not summary["warnings"]
        if self.form in ("pairs", "rows"):  # nothing shows that the last cell was longer
            self.check(not is_quiet or all(
                (v or "") in dict(items)[k] for k, v in stored.items()), f"the table has {stored}")
            return
        self.check(stored == dict(items[:len(stored)]), f"the table has {stored}")
        can_end = self.form in BY_LINE | {"pretty"} and whole[len(data.rstrip()):][:1] == b"\n"
        self.check(is_quiet == (can_end and data.rstrip().endswith(b"}")), "the cut is not named")

    def damage(self):
        """No item vanishes unnoticed, and damage to a line costs only that line."""
        items = random_items(self.rng, False)
        whole = self.write(self.rng, items).encode()
        data, at, end = damaged(self.rng, whole)
        summary, stored = self.run(data)
        lost = {k for k, v in items if stored.get(k) != v}
        if self.form in BY_LINE:
            hit = items[whole.count(b"\n", 0, at):whole.count(b"\n", 0, end) + 1]
            self.check(lost <= set(dict(hit)), f"{lost} are lost")
        if summary is not None and summary["refused"] == 0 and not summary["warnings"]:
            # The damage has left a valid file. It can have joined two items, or in CSV have put
            # quotes around some.
            self.check(len(lost) <= 2 or (self.form in ("pairs", "rows") and all(
                k in json.dumps(stored) for k in sorted(lost)[2:])), f"{lost} are lost in silence")


def main():
    first, count = (int(n) for n in (sys.argv[3:] + ["0", "60"][len(sys.argv) - 3:]))
    server = Single(sys.argv[1:3])
    wire.expect(server.ask("POST", "/v1/tables", b'{"name": "t", "partitions": 1}',
                           [("Content-Type", "application/json")]), 201)
    for seed in range(first, first + count):
        trial = Trial(server, seed)
        trial.joined()
        trial.cut()
        trial.damage()
    server.stop()
    print(f"{3 * count} files are accounted for")


main()
