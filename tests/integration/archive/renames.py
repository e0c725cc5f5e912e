# SPDX-License-Identifier: MIT
"""Tables that are renamed or replaced by a restore, and their archives.

    renames.py SOURCE_DIR BUILD_DIR [NAME..]"""
import contextlib
import json
import os
import sys

from world import INDEXES, WORK, Folder, Model, Server, check, now, shortly, wire


def begin(archive, name="t", **settings):
    server = Server(archive, **settings)
    server.send(
        "POST", "/v1/tables", {"name": name, "partitions": 2, "indexes": INDEXES}, 201
    )
    server.archived(name)
    return server, Model(server, name)


@contextlib.contextmanager
def outage(server, archive):
    os.rename(archive.where, archive.where + ".away")
    open(archive.where, "x").close()
    yield
    server.stop()
    os.remove(archive.where)
    os.rename(archive.where + ".away", archive.where)
    server.start()


def restore_all(archive, *options, **expected):
    new.ctl("restore", archive.where, *options, **expected)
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
    check(
        new.restores(archive, "t", first, model.moments[first]),
        "under the name that it had then",
    )
    check(restore_all(archive) == {"u": model.items}, "all tables are the renamed one")
    check(
        restore_all(archive, "--at", first) == {"t": model.moments[first]},
        "or the one of that moment",
    )
    new.ctl(
        "restore",
        archive.where,
        "t",
        "--at",
        second,
        status=1,
        says="cannot be restored",
    )
    with outage(server, archive):
        server.ctl("tables", "change", "u", "--partitions", 4)
        model.change()
        server.ctl("tables", "rename", "u", "v")
        model.table = "v"
        last = model.change()
    shortly(
        "the table has a new backup",
        lambda: server.range_of("v").get("backup_at", 0) > last,
    )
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
    for options, name, moment in (
        ((), "n9", last),
        (("--at", last), "n9", last),
        (("--at", first), "t", first),
    ):
        check(
            restore_all(archive, *options) == {name: model.moments[moment]},
            f"all tables with {options}",
        )


def a_replacement_and_its_undoing():
    archive = Folder("replaced")
    server, model = begin(archive)
    good = model.change(100)
    model.change(100)
    server.archived("t")
    spoiled = model.change()
    server.ctl("restore", archive.where, "t", "--at", good, status=1, says="--replace")
    server.ctl(
        "restore",
        archive.where,
        "t",
        "--at",
        good,
        "--replace",
        "--dry-run",
        "-o",
        "table",
        says="of memory",
    )
    check(list(server.tables()) == ["t"], "a dry run writes nothing")
    server.send("PATCH", "/v1/tables/t", {"max_items": 5000})
    said = json.loads(
        server.ctl(
            "restore",
            archive.where,
            "t",
            "--at",
            good,
            "--replace",
            says="These differ: max_items",
        )
    )
    check((said["name"], said["kept_as"]) == ("t", "t_replaced"), f"it says {said}")
    check(
        {name: server.items(name) for name in server.tables()}
        == {"t": model.moments[good], "t_replaced": model.items},
        "the tables",
    )
    model.items = dict(model.moments[good])
    server.archived("t")
    restored = model.change()
    server.archived("t")
    server.archived("t_replaced")
    check(
        restore_all(archive)
        == {"t": model.items, "t_replaced": model.moments[spoiled]},
        "the latest tables",
    )
    server.ctl("tables", "rename", "t_replaced", "t", status=1, says="--keep-as")
    server.ctl("tables", "rename", "t_replaced", "t", "--keep-as", "t_restored")
    model.items = dict(model.moments[spoiled])
    model.change()
    server.archived("t")
    server.stop()
    for moment, items in model.moments.items():
        new.restores(archive, "t", moment, items)
    check(
        restore_all(archive, "--at", spoiled) == {"t": model.moments[spoiled]},
        "the tables before",
    )
    check(
        restore_all(archive, "--at", restored)
        == {"t": model.moments[restored], "t_replaced": model.moments[spoiled]},
        "and between",
    )


def former_series_are_pruned():
    archive = Folder("pruned")
    server, model = begin(archive, keep="1s")
    model.change()
    server.ctl("tables", "rename", "t", "u")
    shortly(
        "the former series is deleted", lambda: not archive.files("tables/t.*/*/*.lz4")
    )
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
        server.ctl(
            "restore",
            folder,
            "--replace",
            "--partitions",
            1,
            "-o",
            "table",
            says=f"tables delete {kept}\n",
        )
    check(
        server.tables()["t"]["partitions"] == 1 and server.items("t") == items,
        "it has one partition",
    )
    server.ctl("restore", folder, "t=fresh", "--replace")
    check(
        sorted(server.tables()) == ["fresh", "t", "t_replaced", "t_replaced-2"],
        "a free name is just taken",
    )
    saved = wire.expect(server.ask("POST", "/v1/tables/t/backup", ""), 200).body
    seed = server.tables()["t"]["hash"]["seed"]
    wire.expect(server.ask("POST", "/v1/restore?table=copy&seed=x", saved), 400)
    wire.expect(server.ask("POST", "/v1/restore?table=copy&seed=" + seed, saved), 201)
    check(
        {t["hash"]["seed"] for name, t in server.tables().items() if name != "fresh"}
        == {seed},
        "copies place their keys alike",
    )


def unseen_names_lose_no_moment():
    """The table has the name u, and is then split and renamed again, all while the archive is unreachable."""
    archive = Folder("unseen")
    server, model = begin(archive)
    server.send("POST", "/v1/tables", {"name": "bystander", "partitions": 1}, 201)
    server.archived("bystander")
    with outage(server, archive):
        names = {model.change(): "t"}
        server.ctl("tables", "rename", "t", "u")
        model.table = "u"
        names[model.change()] = "u"
        server.ctl("tables", "change", "u", "--partitions", 4)
        server.ctl("tables", "rename", "u", "v")
    server.archived("v")
    server.archived("bystander")
    server.stop()
    for moment, name in reversed(names.items()):
        new.restores(archive, "v", moment, model.moments[moment])
        new.restores(archive, name, moment, model.moments[moment])
        got = restore_all(archive, "--at", moment)
        check(
            got == {name: model.moments[moment], "bystander": {}},
            f"it succeeds with {list(got)}, without {name}",
        )


def no_table_is_left_out_in_silence():
    """In an outage, one table gets more names than it remembers, and another is created and renamed."""
    archive = Folder("forgotten")
    server, model = begin(archive)
    with outage(server, archive):
        first = model.change()
        server.send("POST", "/v1/tables", {"name": "young", "partitions": 1}, 201)
        second = model.change()
        server.ctl("tables", "rename", "young", "grown")
        for n in range(10):
            server.ctl("tables", "rename", f"n{n - 1}" if n else "t", f"n{n}")
    server.archived("n9")
    server.archived("grown")
    server.stop()
    check(
        not restore_all(archive, "--at", first, status=1, says="add --lose names"),
        "a table has got a doubtful name",
    )
    got = restore_all(
        archive, "--at", first, "--lose", "names", says="may have had another name"
    )
    check(list(got.values()) == [model.moments[first]], f"it restores {list(got)}")
    got = restore_all(
        archive,
        "--at",
        second,
        "--lose",
        "names",
        status=1,
        says="young is left out: it was renamed to grown",
    )
    check(list(got.values()) == [model.moments[second]], f"it restores {list(got)}")


def a_dry_run_verifies_beside_the_tables():
    """The manual verifies an archive like this."""
    archive, folder = Folder("dry"), WORK + "/dry-backup"
    server, model = begin(archive)
    model.change()
    server.archived("t")
    server.ctl("backup", folder)
    server.ctl("restore", folder, "t=other")
    server.archived("other")
    for source in archive.where, folder:
        server.ctl("restore", source, "--dry-run", says="t, so a real restore needs")
        server.ctl("restore", source, "t=other", "--dry-run", "-o", "table", status=1)
        advice = [
            line
            for line in server.complaint.splitlines()
            if line.startswith("  kvsctl")
        ]
        check(
            advice and all("--dry-run" in line for line in advice),
            f"it advises {advice}",
        )
    os.truncate(folder + "/t.ndjson", 10)
    server.ctl("restore", folder, "--dry-run", status=1, says="is damaged")
    server.stop()


def the_status_keeps_the_moments_before_a_renaming():
    archive = Folder("status")
    server, model = begin(archive, every="1s")
    first = model.change()
    server.ctl("tables", "rename", "t", "u")
    for _ in range(2):  # the cleanup after a renaming may hide it once
        last = now()
        shortly(
            "the table has a new backup",
            lambda t=last: server.range_of("u").get("backup_at", 0) > t,
        )
    server.archived("u")
    new.restores(archive, "u", first, model.moments[first])
    check(
        server.range_of("u")["from"] <= first,
        f"the status has {server.range_of('u')}, without {first}",
    )
    server.stop()


def the_status_promises_only_what_restores():
    """Another table has had the name before."""
    archive = Folder("reused")
    server, model = begin(archive)
    first = model.change()
    server.send("POST", "/v1/tables", {"name": "u", "partitions": 1}, 201)
    server.archived("u")
    with outage(server, archive):
        model.change()
        server.ctl("tables", "rename", "t", "u", "--keep-as", "old")
    server.archived("u")
    server.archived("old")
    new.restores(archive, "t", first, model.moments[first])
    listed = max(
        (r for r in new.ranges(archive) if r["name"] == "u"), key=lambda r: r["until"]
    )
    for promised in server.range_of("u"), listed:
        new.restores(archive, "u", promised["from"], model.items)
    server.stop()


new = Server()
for case in (
    the_archive_follows_a_table,
    all_tables_restore_after_a_split_and_many_names,
    a_replacement_and_its_undoing,
    former_series_are_pruned,
    unseen_names_lose_no_moment,
    no_table_is_left_out_in_silence,
    a_dry_run_verifies_beside_the_tables,
    the_status_keeps_the_moments_before_a_renaming,
    the_status_promises_only_what_restores,
    a_backup_is_the_way_back_from_a_split,  # leaves its tables
):
    if case.__name__ in (sys.argv[3:] or [case.__name__]):
        case()
new.stop()
