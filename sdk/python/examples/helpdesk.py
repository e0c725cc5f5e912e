# SPDX-License-Identifier: MIT
"""The storage of a help desk for many organizations: python3 helpdesk.py URL

The manual explains it on the page "Modelling data"."""

from __future__ import annotations

import sys
import time

import kvs


def set_up(client: kvs.Client) -> kvs.Table:
    client.create_table("helpdesk", if_absent=True)
    table = client.table("helpdesk")
    table.add_index(
        "inbox", "$.org,$.assignee,$.status,$.created:string,string,string,number"
    )
    table.add_index("tags", "$.org,$.tags[*]")
    return table


class Desk:
    def __init__(self, table: kvs.Table, org: str) -> None:
        self.org = org
        self.items = table.within(org)

    def open_ticket(self, title: str, assignee: str, tags: list[str]) -> str:
        key = f"ticket/{self.items.add('last-ticket'):08}"
        ticket = {"org": self.org, "title": title, "assignee": assignee, "tags": tags}
        self.items.put(key, {**ticket, "status": "open", "created": time.time()})
        return key

    def inbox(self, assignee: str, cursor: str | None = None) -> kvs.Page:
        mine = (self.org, assignee, "open")
        return self.items.page(
            "inbox", eq=mine, descending=True, select="$.title", limit=20, cursor=cursor
        )

    def count_tagged(self, tag: str, status: str) -> int:
        where = kvs.where("@.status == {}", status)
        return self.items.count("tags", eq=(self.org, tag), where=where)

    def close_ticket(self, key: str) -> bool:
        try:
            found = self.items.patch(
                key, {"status": "closed"}, where="@.status == 'open'"
            )
        except kvs.ConditionFailed:
            return False
        return found is not None

    def vote(self, key: str) -> int | None:
        ticket = self.items.patch(key, kvs.increment("/votes"), select="$.votes")
        return int(ticket.value["votes"]) if ticket else None


def main(url: str) -> None:
    with kvs.connect(url) as client:
        desk = Desk(set_up(client), "org7")
        keys = [desk.open_ticket(f"Printer {n}", "u3", ["paper"]) for n in range(25)]
        print("closed:", desk.close_ticket(keys[0]), desk.close_ticket(keys[0]))
        print("votes:", desk.vote(keys[1]), desk.vote(keys[1]))
        print("open with the tag paper:", desk.count_tagged("paper", "open"))
        first = desk.inbox("u3")
        for page in first, desk.inbox("u3", first.next):
            print(len(page.items), "tickets from", page.items[0].value["title"])


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:9200")
