# SPDX-License-Identifier: MIT
"""Random responses in the lean form: a client reads valid ones, and refuses others."""

import base64
import json
from collections.abc import Iterator
from random import Random
from typing import Any

Json = dict[str, Any]

ROUNDS = 8
# What a parser could take for a part of the form.
PIECES = ["\n", "\r\n", '"', "\\", '{"size":3}', '"json":', "]", "\xe9", "\U0001f600"]
DAMAGES = ["shorter", "longer", "negative", "huge", "text", "fraction", "no line"]


def text_of(chance: Random) -> str:
    return "".join(chance.choices(PIECES, k=chance.choice([0, 1, 5, 200])))


def value_of(chance: Random) -> tuple[bytes, str, Any]:
    """Returns a value, its content type, and how an adapter shows it."""
    kind = chance.randrange(3)
    if kind == 0:
        data = b"\xff" + chance.randbytes(chance.choice([0, 9, 70_000]))
        return data, "application/octet-stream", {"bytes": data.hex()}
    if kind == 1:
        text = text_of(chance)
        return text.encode(), "text/plain", text
    line = "".join(text_of(chance).split())  # the languages escape breaks differently
    document = {"size": chance.randrange(9), "t": line}
    text = json.dumps(document, ensure_ascii=False, separators=(",", ":"))
    return text.encode(), "application/json", {"json": text}


class Response:
    """Rows for some keys, a few of them in the usual form."""

    def __init__(self, chance: Random, call: str) -> None:
        self.call = call
        self.keys = [f"k{i}{text_of(chance)[:9]}" for i in range(chance.randint(1, 9))]
        self.rows: list[Json] = []
        self.values, self.shown = b"", []
        for key in self.keys:
            self.add(chance, key, is_lean=not self.rows or chance.random() < 0.8)

    def add(self, chance: Random, key: str, is_lean: bool) -> None:
        data, kind, shown = value_of(chance)
        row: Json = {"key": key, "version": "1-5", "content_type": kind}
        if chance.random() < 0.5:
            row |= {"indexes": {"size": [7], "json": ["x"]}, "later": {"size": 1}}
        if is_lean:
            row = {n: v for n, v in row.items() if v != "application/json"}
            row["size"] = len(data)
            self.values += data
        else:
            row["value_base64"] = base64.b64encode(data).decode()
        if self.call == "batch" and is_lean:
            row = {"status": 200} | {n: v for n, v in row.items() if n != "key"}
        elif self.call == "batch":
            row = {"status": 200, "version": "1-5", "item": row}
        elif self.call == "watch":
            row["kind"] = "put"
        self.rows.append(row)
        self.shown.append(shown)

    def damage(self, how: str) -> None:
        first = self.rows[0]
        sizes = {
            "shorter": first["size"] + 1,
            "negative": -1,
            "huge": 2**64 + first["size"],
            "text": str(first["size"]),
            "fraction": first["size"] + 0.5,
        }
        first["size"] = sizes.get(how, first["size"])
        self.values += b"x" * (how == "longer")

    def situation(self, damage: str | None) -> Json:
        line: Any = self.rows
        call: list[Any] = ["batch", *(["get", key] for key in self.keys)]
        gives: Any = self.shown
        if self.call == "pages":
            line = {"groups": [{"size": 2}], "items": self.rows, "previous": "p"}
            call, gives = ["pages", 1], {"keys": [self.keys], "values": self.shown}
        elif self.call == "watch":
            line = {"changes": self.rows, "next": "c1"}
            call = ["watch", len(self.keys), {"after": "c0"}]
            gives = ["put " + key for key in self.keys]
        if damage is not None:
            self.damage(damage)
            gives = {"code": "bad_answer"}
            call += [{"whole": True}] * (self.call == "batch")
        body = json.dumps(line).encode()
        body += b"" if damage == "no line" else b"\n" + self.values
        return {"serve": [{"lean": body}], "calls": [call], "gives": [gives]}


def situations(seed: int) -> Iterator[Json]:
    chance = Random(seed)
    for call in "pages", "batch", "watch":
        for number, damage in enumerate([None] * ROUNDS + DAMAGES):
            name = f"lean form for {call}, {damage or 'valid'}, {number} of seed {seed}"
            yield {"is": name} | Response(chance, call).situation(damage)
