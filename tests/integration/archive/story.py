# SPDX-License-Identifier: MIT
"""Load, scheduled backups, a mistaken deletion, the loss of the server, and a restore on a new one, equal to the model.

    story.py SOURCE_DIR BUILD_DIR"""
import datetime
import json
import time

from world import INDEXES, Folder, Model, Server, check, now, shortly


def text_of(moment, hours=0):
    zone = datetime.timezone(datetime.timedelta(hours=hours))
    return (datetime.datetime.fromtimestamp(moment // 1000, zone) +
            datetime.timedelta(milliseconds=moment % 1000)).isoformat()


def load(server, orders):
    """Changes the table while three backups of it are taken."""
    backups = set()

    def has_three():
        orders.change()
        time.sleep(0.02)
        backups.add(server.range_of("orders").get("backup_at"))
        return len(backups - {None}) >= 3
    shortly("three backups", has_three)


def renew_sessions(orders):
    """One session is renewed after the first deadline was archived; the other one ends."""
    deadline = now() + 300
    orders.write({"op": "put", "key": b"renewed", "value": b"1", "expires_at": deadline},
                 {"op": "touch", "key": b"renewed", "expires_at": deadline + 86400000},
                 {"op": "put", "key": b"ended", "value": b"2", "expires_at": deadline})
    del orders.items[b"ended", b"ended"]
    shortly("the deadline", lambda: now() > deadline)


def replace_index(server, notes):
    """Entries of a deleted index do not come back in a new one with its name."""
    notes.write({"op": "put", "key": b"old", "value": b"", "indexes": {"tag": ["red"]}})
    server.archived("notes")
    before = notes.mark()
    server.archived("notes")  # a turn that began before the moment cannot vouch for it
    notes.write({"op": "put", "key": b"later", "value": b""})  # its file shows that the moment had the old settings
    server.archived("notes")
    server.ctl("tables", "change", "notes", "--drop-index", "tag")
    server.ctl("tables", "change", "notes", "--add-index", "tag:number")
    for _ in range(2):  # the turn in progress may have the old definition
        server.archived("notes")
    notes.items[b"old", b"old"] = (b"", "application/octet-stream", None, [])
    shortly("the new index", lambda: server.ask("PUT", "/v1/tables/notes/items/new", "", [("KVS-Index", "tag=7")]).status < 300 and
            server.items("notes")[b"new", b"new"][3] == [7])
    notes.items[b"new", b"new"] = (b"", "application/octet-stream", None, [7])
    return before, notes.mark()


def tell(archive):
    server = Server(archive, every="300ms", tables="orders,notes,carts")
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 3, "indexes": INDEXES, "ttl": "1h"}, 201)
    server.send("POST", "/v1/tables", {"name": "notes", "partitions": 1, "index": "hash", "indexes": INDEXES}, 201)
    server.send("POST", "/v1/tables", {"name": "carts", "partitions": 1, "indexes": INDEXES}, 201)
    server.send("POST", "/v1/tables", {"name": "cache", "partitions": 1}, 201)
    orders, notes, carts = (Model(server, table) for table in ("orders", "notes", "carts"))
    load(server, orders)
    renew_sessions(orders)
    with_old_index, with_new_index = replace_index(server, notes)
    server.archived("carts")
    before_drop = carts.change()
    server.archived("carts")
    server.send("DELETE", "/v1/tables/carts", status=204)

    orders.write(*({"op": "put", "key": b"large%d" % i, "value": b"%d" % i * 900000, "expires_at": None}
                   for i in range(10)))  # more than one file holds
    before_mistake = orders.change()
    orders.write(*({"op": "delete", "key": key, "partition_key": place} for key, place in list(orders.items)[5:]))
    for table in ("orders", "notes"):
        server.archived(table)
    shortly("the archive knows that carts was deleted", lambda: any(r["ended"] for r in server.ranges(archive)))
    server.ctl("archive", "status", "-o", "table", status=None, says="standalone-1 archives to " + archive.where + ".")
    version = server.send("GET", "/v1/tables/orders/partitions")["partitions"][0]["leader_epoch"]
    server.kill()

    new = Server()
    ranges = {r["name"]: r for r in new.ranges(archive)}
    check(sorted(ranges) == ["carts", "notes", "orders"], f"the archive has {ranges}")
    said = new.restores(archive, "orders", text_of(before_mistake, hours=2), orders.moments[before_mistake])
    check(said["as_of"] == before_mistake and said["table"]["ttl"] == "1h" and len(said["table"]["indexes"]) == 2, said)
    moments = orders.within(ranges["orders"])
    for moment in moments[:-1:len(moments) // 4 + 1]:
        new.restores(archive, "orders", moment, orders.moments[moment], "--partitions", 2)
    new.restores(archive, "orders", None, orders.items)
    new.restores(archive, "carts", before_drop, carts.items)
    for moment in (with_old_index, with_new_index):
        new.restores(archive, "notes", moment, notes.moments[moment])

    restored = new.ctl("restore", archive.where, *archive.options, says="carts is left out")
    check([json.loads(line)["name"] for line in restored.splitlines()] == ["notes", "orders"], restored)
    check(new.items("orders") == orders.items, "orders differs after the restore of all tables")
    check(new.send("GET", "/v1/tables/orders/partitions")["partitions"][0]["leader_epoch"] > version, "versions fell")
    new.stop()


def more_than_memory(archive):
    """kvsctl sorts 15 MiB at a time. The changes of an item, in several such runs, still apply in their order."""
    server = Server(archive)
    server.send("POST", "/v1/tables", {"name": "t", "partitions": 2, "indexes": INDEXES}, 201)
    server.archived("t")
    model = Model(server, "t", key_count=60)
    for run in range(3):
        model.change(100)
        for i in range(12):
            model.write({"op": "put", "key": b"large%d" % (run * 6 + i), "value": b"%d" % run * 1000000})
    model.change(40)
    server.archived("t")
    server.restores(archive, "t", None, model.items)
    server.stop()


if __name__ == "__main__":
    tell(Folder("archive"))
    more_than_memory(Folder("large"))
    print("the story ends well")
