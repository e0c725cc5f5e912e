# SPDX-License-Identifier: MIT
"""The storage of a help desk for many organizations: python3 helpdesk.py URL

The manual explains it on the pages "Modelling data", "Queries and patches" and
"Live queries"."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal

import kvs

UNFINISHED = ["open", "waiting"]


@dataclass
class Ticket:
    title: str
    assignee: str
    tags: list[str]
    created: datetime
    status: str = "open"
    hours: Decimal = Decimal(0)


def set_up(client: kvs.Client) -> None:
    client.create_table("helpdesk", if_absent=True)
    table = client.table("helpdesk")
    table.add_index("inbox", "$.assignee,$.status,$.created")
    table.add_index("tags", "$.tags[*]")


class Desk:
    def __init__(self, client: kvs.Client, org: str) -> None:
        self.items = client.table("helpdesk").within(org)
        self.tickets = client.table("helpdesk", Ticket).within(org)

    def open_ticket(self, title: str, assignee: str, tags: list[str]) -> str:
        key = f"ticket/{self.items.add('last-ticket'):08}"
        self.tickets.put(key, Ticket(title, assignee, tags, datetime.now(timezone.utc)))
        return key

    def count_tagged(self, tag: str, word: str) -> int:
        where = kvs.where("search(@.title, {})", "(?i)" + kvs.escape(word))
        return self.tickets.count("tags", eq=tag, where=where)

    def inbox(
        self, assignee: str, cursor: str | None = None, before: str | None = None
    ) -> kvs.Page[Ticket]:
        return self.tickets.page(
            "inbox",
            eq=assignee,
            any_of=UNFINISHED,
            descending=True,
            limit=20,
            cursor=cursor,
            before=before,
        )

    def follow_inbox(self, assignee: str) -> kvs.Live[Ticket]:
        return self.tickets.live("inbox", eq=assignee, any_of=UNFINISHED)

    def follow_newest(self, assignee: str) -> kvs.Live[Ticket]:
        return self.tickets.live(
            "inbox", eq=assignee, any_of=UNFINISHED, descending=True, limit=20
        )

    def close_ticket(self, key: str) -> bool:
        try:
            found = self.tickets.patch(
                key, {"status": "closed"}, where="@.status != 'closed'"
            )
        except kvs.ConditionFailed:
            return False
        return found is not None

    def book(self, key: str, hours: Decimal) -> float | None:
        change = {"hours": kvs.increment(hours), "tags": kvs.union("billable")}
        ticket = self.tickets.patch(key, change, select="$.hours")
        return float(ticket.value["hours"]) if ticket else None

    def note_visit(self, user: str) -> None:
        change = {"visits": kvs.increment(1), "first": kvs.if_missing(kvs.NOW)}
        self.items.patch(f"user/{user}", change | {"last": kvs.NOW}, upsert=True)

    def hours_by_status(self, assignee: str) -> dict[str, Decimal]:
        groups = self.tickets.stats(
            "inbox", eq=assignee, of="$.hours", group_by="$.status"
        )
        return {status: stats.sum for status, stats in groups.items()}


def main(url: str) -> None:
    with kvs.connect(url) as client:
        set_up(client)
        desk = Desk(client, "org7")
        keys = [desk.open_ticket(f"Printer {n}", "u3", ["paper"]) for n in range(25)]
        screen = desk.follow_inbox("u3")
        print(len(next(screen).items))  # 25
        desk.close_ticket(keys[0])
        print([change.kind for change in next(screen).changes])  # ['leave']
        print("closed again:", desk.close_ticket(keys[0]))
        newest = next(desk.follow_newest("u3")).items
        print(len(newest), "on the screen, from", newest[0].value.title)
        print("hours:", *(desk.book(keys[1], Decimal(h)) for h in ("0.1", "0.2")))
        print("by status:", *desk.hours_by_status("u3").items())
        print("with paper and 'printer 2':", desk.count_tagged("paper", "printer 2"))
        desk.note_visit("u3")
        first = desk.inbox("u3")
        second = desk.inbox("u3", cursor=first.next)
        for page in first, second, desk.inbox("u3", before=second.previous):
            print(len(page.items), "tickets from", page.items[0].value.title)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:9200")
