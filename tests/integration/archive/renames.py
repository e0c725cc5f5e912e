# SPDX-License-Identifier: MIT
"""Tables that are renamed or replaced by a restore, and their archives.

    renames.py SOURCE_DIR BUILD_DIR"""
import json
import os

from world import INDEXES, WORK, Folder, Model, Server, check, until, wire


def begin(archive, name="t", **settings):
    server = Server(archive, **settings)
    server.send("POST", "/v1/tables", {"name": name, "partitions": 2, "indexes": INDEXES}, 201)
    server.archived(name)
    return server, Model(server, name)


def restore_all(archive, *options):
    new.ctl("restore", archive.where, *options)
    items = {name: new.items(name) for name in new.tables()}
    for name in items:
        new.send("DELETE", "/v1/tables/" + name, status=204)
    return items


def the_archive_follows_a_table():
    """Also through a renaming and a split that it has not seen."""
    archive = Folder("follows")
    server, model = begin(archive)
    first = model.change(100)
    server.ctl("tables", "rename", "t", "u")
    model.table = "u"
    second = model.change()
    server.archived("u")
    check(new.restores(archive, "t", first, model.moments[first]), "under the name that it had then")
    check(restore_all(archive) == {"u": model.items}, "all tables are the renamed one")
    check(restore_all(archive, "--at", first) == {"t": model.moments[first]}, "or the one of that moment")
    new.ctl("restore", archive.where, "t", "--at", second, status=1, says="cannot be restored")
    os.rename(archive.where, archive.where + ".away")
    open(archive.where, "x").close()
    server.ctl("tables", "change", "u", "--partitions", 4)
    model.change()
    server.ctl("tables", "rename", "u", "v")
    model.table = "v"
    last = model.change()
    server.stop()
    os.remove(archive.where)
    os.rename(archive.where + ".away", archive.where)
    server.start()
    until(lambda: server.range_of("v").get("backup_at", 0) > last, "the table has a new backup")
    server.archived("v")
    server.stop()
    for moment, items in model.moments.items():
        new.restores(archive, "v", moment, items)


def all_tables_restore_after_a_split_and_many_names():
    archive = Folder("many")
    server, model = begin(archive)
    first = model.change()
    server.ctl("tables", "change", "t", "--partitions", 4)
    for n in range(10):
        server.archived(model.table)
        server.ctl("tables", "rename", model.table, f"n{n}")
        model.table = f"n{n}"
    last = model.change()
    server.archived("n9")
    server.stop()
    for options, name, moment in ((), "n9", last), (("--at", last), "n9", last), (("--at", first), "t", first):
        check(restore_all(archive, *options) == {name: model.moments[moment]}, f"all tables with {options}")


def a_replacement_and_its_undoing():
    archive = Folder("replaced")
    server, model = begin(archive)
    good = model.change(100)
    model.change(100)
    server.archived("t")
    spoiled = model.change()
    server.ctl("restore", archive.where, "t", "--at", good, status=1, says="--replace")
    server.ctl("restore", archive.where, "t", "--at", good, "--replace", "--dry-run", "-o", "table", says="of memory")
    check(list(server.tables()) == ["t"], "a dry run writes nothing")
    server.send("PATCH", "/v1/tables/t", {"max_items": 5000})
    said = json.loads(server.ctl("restore", archive.where, "t", "--at", good, "--replace", says="These differ: max_items"))
    check((said["name"], said["kept_as"]) == ("t", "t_replaced"), f"it says {said}")
    check({name: server.items(name) for name in server.tables()} == {"t": model.moments[good], "t_replaced": model.items}, "the tables")
    model.items = dict(model.moments[good])
    server.archived("t")
    restored = model.change()
    server.archived("t")
    server.archived("t_replaced")
    check(restore_all(archive) == {"t": model.items, "t_replaced": model.moments[spoiled]}, "the latest tables")
    server.ctl("tables", "rename", "t_replaced", "t", status=1, says="--keep-as")
    server.ctl("tables", "rename", "t_replaced", "t", "--keep-as", "t_restored")
    model.items = dict(model.moments[spoiled])
    model.change()
    server.archived("t")
    server.stop()
    for moment, items in model.moments.items():
        new.restores(archive, "t", moment, items)
    check(restore_all(archive, "--at", spoiled) == {"t": model.moments[spoiled]}, "the tables before")
    check(restore_all(archive, "--at", restored) == {"t": model.moments[restored], "t_replaced": model.moments[spoiled]}, "and between")


def former_series_are_pruned():
    archive = Folder("pruned")
    server, model = begin(archive, keep="1s")
    model.change()
    server.ctl("tables", "rename", "t", "u")
    until(lambda: not archive.files("tables/t.*/*/*.lz4"), "the former series is deleted")
    server.archived("u")
    server.stop()
    new.restores(archive, "u", None, model.items)


def a_backup_is_the_way_back_from_a_split():
    server, folder = new, WORK + "/monday"
    server.send("POST", "/v1/tables", {"name": "t", "partitions": 2}, 201)
    server.ctl("items", "put", "t", "a", "1")
    server.ctl("tables", "change", "t", "--partitions", 8)
    server.ctl("backup", folder, "t")
    items = server.items("t")
    for kept in "t_replaced", "t_replaced-2":
        server.ctl("restore", folder, "--replace", "--partitions", 1, "-o", "table", says=f"tables delete {kept}\n")
    check(server.tables()["t"]["partitions"] == 1 and server.items("t") == items, "it has one partition")
    server.ctl("restore", folder, "t=fresh", "--replace")
    check(sorted(server.tables()) == ["fresh", "t", "t_replaced", "t_replaced-2"], "a free name is just taken")
    saved = wire.expect(server.ask("POST", "/v1/tables/t/backup", ""), 200).body
    seed = server.tables()["t"]["hash"]["seed"]
    wire.expect(server.ask("POST", "/v1/restore?table=copy&seed=x", saved), 400)
    wire.expect(server.ask("POST", "/v1/restore?table=copy&seed=" + seed, saved), 201)
    check({t["hash"]["seed"] for name, t in server.tables().items() if name != "fresh"} == {seed}, "copies place their keys alike")


new = Server()
the_archive_follows_a_table()
all_tables_restore_after_a_split_and_many_names()
a_replacement_and_its_undoing()
former_series_are_pruned()
a_backup_is_the_way_back_from_a_split()
new.stop()
