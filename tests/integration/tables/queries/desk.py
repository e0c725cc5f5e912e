# SPDX-License-Identifier: MIT
"""A table of tickets, and a model of it that judges random pages and writes."""
import json
import operator
import secrets
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlencode

from harness import until

MERGE, STEPS = "application/merge-patch+json", "application/json-patch+json"
INDEXES = [
    {"name": "inbox", "path": "$.owner,$.state,$.n", "type": "string,string,number"},
    {"name": "tags", "path": "$.tags[*],$.n", "type": "string,number"},
]
WORDS = ["", "a", "a\0", "ab", "b", "é", "z"]
NUMBERS = [-(2**63), -2.5, 0, 1, 2, 2.25, 3, 2**53 + 1, 2**63 - 1]
ORDERS = {"<": operator.lt, ">=": operator.ge, "==": operator.eq}


class Table:
    def __init__(self, server, name="desk", fraction=float):
        self.server, self.path, self.fraction = server, "/v1/tables/" + name, fraction

    def ask(self, method, path, body=None, headers=(), **query):
        """Returns the status, the JSON or None, and the headers."""
        query = {k: json.dumps(v) if v is True else v for k, v in query.items()}
        target = f"{self.path}{path}?{urlencode(query, doseq=True)}"
        if body is not None and not isinstance(body, str):
            body = json.dumps(body)
        headers = {"Content-Type": "application/json"} | dict(headers)
        with closing(HTTPConnection("127.0.0.1", self.server.port, timeout=60)) as c:
            c.request(method, target, body, headers)
            response = c.getresponse()
            text = response.read()
        is_json = "json" in response.getheader("Content-Type", "")
        return (
            response.status,
            json.loads(text, parse_float=self.fraction) if is_json and text else None,
            response.headers,
        )

    def served(self, method, path, body=None, headers=(), **query):
        """Repeats a request while the server asks for that."""
        if method != "GET":
            headers = {"Idempotency-Key": secrets.token_hex(8)} | dict(headers)

        def attempt():
            answer = self.ask(method, path, body, headers, **query)
            return answer if answer[0] not in (503, 504) else None

        return until(f"{method} {path}", attempt)

    def patch(self, key, patch, headers=(), **query):
        kind = {"Content-Type": STEPS if isinstance(patch, list) else MERGE}
        return self.served(
            "PATCH", "/items/" + key, patch, kind | dict(headers), **query
        )

    def pages(self, index=None, between=lambda: None, **query):
        path = f"/indexes/{index}/items" if index else "/items"
        while True:
            status, page, _ = self.served("GET", path, **query)
            assert status == 200, (query, page)
            yield page
            if "next" not in page:
                return
            query["cursor"] = page["next"]
            between()


def increment(path, by=1):
    return [{"op": "increment", "path": path, "value": by}]


def draw_ticket(rng):
    members = {
        "owner": rng.choice(WORDS),
        "state": rng.choice(["open", "shut", None]),
        "n": rng.choice(NUMBERS),
        "tags": rng.choices(WORDS, k=rng.randrange(4)),
        "edits": 0,
    }
    return {name: value for name, value in members.items() if rng.random() < 0.9}


def draw_filter(rng, depth=2):
    """Returns its text, and a function that says what it means."""
    if depth > 0 and rng.random() < 0.5:
        (a, f), (b, g) = draw_filter(rng, depth - 1), draw_filter(rng, depth - 1)
        return rng.choice(
            [
                (f"({a}) && ({b})", lambda t: f(t) and g(t)),
                (f"({a}) || ({b})", lambda t: f(t) or g(t)),
                (f"!({a})", lambda t: not f(t)),
            ]
        )
    word, n, sign = rng.choice(WORDS), rng.choice(NUMBERS), rng.choice(list(ORDERS))
    return rng.choice(
        [
            (f"@.n {sign} {n}", lambda t: "n" in t and ORDERS[sign](t["n"], n)),
            (f"@.owner != {json.dumps(word)}", lambda t: t.get("owner") != word),
            (f"@.tags[?@ == {json.dumps(word)}]", lambda t: word in t.get("tags", ())),
            ("@.state", lambda t: "state" in t),
        ]
    )


def members_of(index, ticket):
    """One tuple for each entry."""
    if index == "tags":
        return [(tag, ticket.get("n")) for tag in set(ticket.get("tags", ()))]
    if "owner" in ticket:
        return [(ticket["owner"], ticket.get("state"), ticket.get("n"))]
    return []


class Model:
    """Its items have the partition key `crowd` with that probability, so that one loop
    has much more than its share of a page."""

    def __init__(self, table, rng, count, crowd=0.0):
        self.table, self.rng = table, rng
        self.owners = {
            f"t{i}": "crowd" if rng.random() < crowd else f"t{i}" for i in range(count)
        }
        self.tickets = {key: draw_ticket(rng) for key in self.owners}
        for key, ticket in self.tickets.items():
            place = {"partition_key": self.owners[key]}
            assert table.served("PUT", "/items/" + key, ticket, **place)[0] == 201

    def write(self):
        key, (where, holds) = self.rng.choice(list(self.tickets)), draw_filter(self.rng)
        old, change = self.tickets[key], draw_ticket(self.rng)
        new = {k: v for k, v in (old | change).items() if change.get(k, 0) is not None}
        if self.rng.random() < 0.5:
            change, new = increment("/edits", 3), old | {
                "edits": old.get("edits", 0) + 3
            }
        status, body, _ = self.table.patch(
            key, change, where=where, select="$", partition_key=self.owners[key]
        )
        if holds(old):
            assert (status, list(body.items())) == (200, list(new.items())), where
            self.tickets[key] = new
        else:
            assert (status, body["reason"]) == (412, "where"), where

    def draw_range(self):
        """Returns an index or None, parameters, and the keys of the entries in order."""
        rng, index = self.rng, self.rng.choice([None, "inbox", "tags"])
        if index is None:
            prefix = rng.choice(["t", "t1"])
            keys = sorted(key for key in self.tickets if key.startswith(prefix))
            return None, {"prefix": prefix}, keys
        choices = [WORDS, ["open"], NUMBERS] if index == "inbox" else [WORDS, NUMBERS]
        eq = tuple(rng.choice(c) for c in choices[: rng.randrange(len(choices))])
        query, following = {"eq": eq}, choices[len(eq)]
        if bound := rng.choice([None, "from", "to"]):
            query[bound] = rng.choice(following)

        def is_in_range(members):
            if members[: len(eq)] != eq or (bound and members[len(eq)] is None):
                return False
            return not bound or (members[len(eq)] < query[bound]) == (bound == "to")

        entries = [
            ([() if member is None else (member,) for member in members], key)
            for key, ticket in self.tickets.items()
            for members in filter(is_in_range, members_of(index, ticket))
        ]
        return index, query, [key for _, key in sorted(entries)]

    def read(self, between=lambda: None):
        rng, (index, query, keys) = self.rng, self.draw_range()
        if rng.random() < 0.2:
            query["partition_key"] = "crowd"
            keys = [key for key in keys if self.owners[key] == "crowd"]
        if rng.random() < 0.5:
            query["order"], keys = "desc", keys[::-1]
        keys = list(dict.fromkeys(keys))
        item_count = len(keys)
        if rng.random() < 0.7:
            query["where"], holds = draw_filter(rng)
            query["max_examined"] = rng.choice([7, 50, 10_000])
            keys = [key for key in keys if holds(self.tickets[key])]

        counts = list(self.table.pages(index, between, count=True, **query))
        assert sum(page["count"] for page in counts) == len(keys), query
        assert all(p["examined"] <= query.get("max_examined", 10_000) for p in counts)
        examined = sum(page["examined"] for page in counts)
        assert "partition_key" in query or examined == item_count

        limit = rng.choice([9, 100])
        pages = list(
            self.table.pages(index, between, limit=limit, select="$.n", **query)
        )
        items = [item for page in pages for item in page["items"]]
        assert [item["key"] for item in items] == keys, query
        assert "where" in query or all(len(p["items"]) == limit for p in pages[:-1])
        for item in items:
            ticket = self.tickets[item["key"]]
            assert item["json"] == {name: ticket[name] for name in {"n"} & set(ticket)}
