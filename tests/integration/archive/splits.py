# SPDX-License-Identifier: MIT
"""Archives and backups of a table that is split.

    splits.py SOURCE_DIR BUILD_DIR"""
import glob
import os
import shutil

from world import INDEXES, WORK, Folder, Model, Server, check, now, shortly, wire

SHORT_KEEP = "plugins.service.backup.keep=1s"


def split(server: Server, partitions: int) -> None:
    server.ctl("tables", "change", "t", "--partitions", partitions)


def begin(archive: Folder) -> tuple[Server, Model]:
    server = Server(archive)
    server.send("POST", "/v1/tables", {"name": "t", "partitions": 2, "indexes": INDEXES}, 201)
    server.archived("t")
    return server, Model(server, "t")


def series(server: Server, archive: Folder, name: str, table_id: int) -> str:
    return f"{archive.where}/tables/{name}.{server.send('GET', '/v1/cluster')['cluster_id']}.{table_id}.1"


def prevent_backups(folder: str) -> None:
    os.makedirs(folder)
    open(folder + "/items", "x").close()


def restore_all(archive: Folder, *options: object, status: int = 0, says: str = "") -> dict[str, dict]:
    """Returns the items of each table that is restored."""
    new.ctl("restore", archive.where, *options, status=status, says=says)
    items = {name: new.items(name) for name in new.tables()}
    for name in items:
        new.send("DELETE", "/v1/tables/" + name, status=204)
    return items


def every_moment_restores(server: Server, model: Model, archive: Folder) -> None:
    """Also after two splits and a restart while the archive was away."""
    first = server.range_of("t")["from"]
    layouts = {model.change(100): 2}
    split(server, 4)
    layouts[model.change()] = 4
    server.archived("t")
    os.rename(archive.where, archive.where + ".away")
    open(archive.where, "x").close()
    layouts[model.change()] = 4
    split(server, 8)
    layouts[model.change()] = 4  # the archive has never seen 8
    split(server, 16)
    layouts[model.change()] = 16
    server.stop()
    os.remove(archive.where)
    os.rename(archive.where + ".away", archive.where)
    server.start()
    shortly("the table has a new backup", lambda: server.range_of("t").get("backup_at", 0) > max(layouts))
    layouts[model.change()] = 16
    server.archived("t")
    check(server.range_of("t")["from"] == first, f"the status has lost moments: {server.report()}")
    for moment, partitions in layouts.items():
        table = new.restores(archive, "t", moment, model.moments[moment])["table"]
        check((table["partitions"], table.get("roots", 2)) == (partitions, 2), f"restored as it was then: {table}")


def no_backup_has_half_of_the_table(server: Server) -> None:
    for query in "partition=0", "partition=0&of=2":
        problem = wire.expect(server.ask("POST", "/v1/tables/t/backup?" + query, ""), 409).json()
        check(problem["code"] == "layout_changed", f"{query}: {problem}")


def consumers_keep_their_keys(server: Server, model: Model) -> None:
    """Two consumers share the table by its first partitions, however it is restored."""

    def has_roots(name: str, partitions: int) -> None:
        table, count = server.tables()[name], 0
        check((table["partitions"], table.get("roots")) == (partitions, 2), f"{name} is {table}")
        check(server.items(name) == model.items, f"{name} has other items")
        for share in 0, 1:
            page = {"changes": [], "next": "start"}
            while {"kind": "copied"} not in page["changes"]:
                page = server.send("GET", f"/v1/tables/{name}/changes?max_bytes=4000&partitions={share}&after={page['next']}")
                count += sum("version" in change for change in page["changes"])
        check(count == len(model.items), f"the consumers of {name} get {count} of {len(model.items)} items")

    folder, file = WORK + "/monday", WORK + "/t.backup"
    server.ctl("backup", folder, "t")
    saved = wire.expect(server.ask("POST", "/v1/tables/t/backup", ""), 200).body
    with open(file, "wb") as f:
        f.write(saved)
    server.ctl("restore", folder, "t=from-folder")
    server.ctl("restore", file, "t=from-file", "--partitions", 6)
    wire.expect(server.ask("POST", "/v1/restore?table=over-http", saved), 201)
    server.ctl("tables", "change", "from-file", "--partitions", 12)
    server.stop()
    server.start()
    for name, partitions in ("from-folder", 16), ("from-file", 12), ("over-http", 16):
        has_roots(name, partitions)
    server.ctl("restore", folder, "t=odd", "--partitions", 3, says="partitions=0-1")
    server.send("POST", "/v1/tables", {"name": "own", "partitions": 16, "indexes": INDEXES}, 201)
    server.ctl("restore", folder, "t=own", says="differs from the backup in roots")
    for partitions, roots in (4, 3), (4, 0), (4, "2"), (512, 2):
        server.send("POST", "/v1/tables", {"name": "wrong", "partitions": partitions, "roots": roots}, 400)


def lacks_changes(archive: Folder, why: str, before: dict) -> None:
    """The restore fails, unless it is asked for the earlier state."""
    for tables in [], ["t"], ["t", "--dry-run"]:
        check(restore_all(archive, *tables, status=1, says=why) == {}, "nothing is restored")
    moment = new.complaint.split("--at ")[1].split()[0]
    check(restore_all(archive, "t", "--at", moment) == {"t": before}, "the advised moment has what was before the split")
    check(restore_all(archive, "--lose", "changes", says=why) == {"t": before}, "so has a restore that accepts the loss")


def all_tables_restore_without_a_new_backup() -> None:
    """The backup from before the split serves, however old it gets, until there is another."""
    archive = Folder("slow")
    server, model = begin(archive)
    former, successor = (series(server, archive, "t", server.tables()["t"]["id"] + n) for n in (0, 1))
    model.change(100)
    server.archived("t")
    before = dict(model.items)
    prevent_backups(successor)
    split(server, 6)
    model.change()
    server.archived("t")
    server.stop()
    server.start(SHORT_KEEP)
    server.send("POST", "/v1/tables", {"name": "gone", "partitions": 1}, 201)
    server.archived("gone")
    server.send("DELETE", "/v1/tables/gone", status=204)
    shortly("a table that was deleted after the split is pruned", lambda: not archive.files("tables/gone.*/*/*"))
    server.archived("t")
    check(restore_all(archive) == {"t": model.items}, "all tables have the changes since the split")

    server.stop()
    unjoined = Folder("unjoined")  # as 0.6.0 leaves it
    shutil.copytree(archive.where, unjoined.where)
    os.remove(successor.replace(archive.where, unjoined.where) + "/changes/0000000000.lz4")
    lacks_changes(unjoined, "it has no backup since", before)
    shutil.rmtree(successor.replace(archive.where, unjoined.where))
    lacks_changes(unjoined, f"{os.path.basename(successor)}' is missing", before)

    os.remove(successor + "/items")
    server.start(SHORT_KEEP)
    shortly("the former series is pruned", lambda: not os.path.exists(former))
    server.archived("t")
    check(restore_all(archive) == {"t": model.items}, "the new series needs no other")
    server.stop()


def only_deleted_tables_are_left_out() -> None:
    archive = Folder("incomplete")
    server, model = begin(archive)
    server.send("POST", "/v1/tables", {"name": "u", "partitions": 1}, 201)
    server.archived("u")
    with_u = model.change()
    server.archived("t")
    os.rename(archive.where + "/kvs-archive", archive.where + "/mark")
    os.mkdir(archive.where + "/kvs-archive")
    split(server, 4)
    shortly("the cleanup after the split fails", lambda: "error" in server.report())
    os.rmdir(archive.where + "/kvs-archive")
    shortly("it is repeated", lambda: "error" not in server.report())
    server.archived("t")
    server.archived("u")
    server.send("DELETE", "/v1/tables/t", status=204)
    shortly("the archive knows of the deletion", lambda: all(r["ended"] for r in new.ranges(archive) if r["name"] == "t"))
    check(list(restore_all(archive, says="t is left out")) == ["u"], "a table that was split and deleted stays away")

    for distance in range(2, 7):
        folder = series(server, archive, "t", server.tables()["u"]["id"] + distance)
        prevent_backups(folder)
        server.send("POST", "/v1/tables", {"name": "t", "partitions": 1, "indexes": INDEXES}, 201)
        Model(server, "t").change()
        moment = now()
        shortly("the archive knows of the new table", lambda: os.path.exists(folder + "/changes/0000000000.lz4"))
        server.archived("u")
        server.stop()
        if not glob.glob(folder + "/backups/*"):
            break
        server.start()  # the table was backed up while it was empty, which needs no file of items
        server.send("DELETE", "/v1/tables/t", status=204)
        shortly("the archive knows of the deletion", lambda: all(r["ended"] for r in new.ranges(archive) if r["name"] == "t"))
    for options in [], ["--at", moment]:
        check(list(restore_all(archive, *options, status=1, says="incomplete: t ")) == ["u"], "the others are restored")
    restore_all(archive, "--dry-run", status=1, says="incomplete: t ")
    check(restore_all(archive, "--at", with_u) == {"t": model.items, "u": {}}, "the first t existed then")


def a_table_that_was_deleted_later_is_missed() -> None:
    archive = Folder("late")
    server, model = begin(archive)
    server.send("POST", "/v1/tables", {"name": "u", "partitions": 1}, 201)
    server.archived("u")
    os.rename(archive.where, archive.where + ".away")
    open(archive.where, "x").close()
    shortly("the archive is away", lambda: "error" in server.report())
    moment = model.change()
    server.send("DELETE", "/v1/tables/t", status=204)
    os.remove(archive.where)
    os.rename(archive.where + ".away", archive.where)
    shortly("the archive knows of the deletion", lambda: all(r["ended"] for r in new.ranges(archive) if r["name"] == "t"))
    server.archived("u")
    server.stop()
    check(list(restore_all(archive, "--at", moment, status=1, says="incomplete: t ")) == ["u"], "t existed then")


def main() -> None:
    archive = Folder("archive")
    server, model = begin(archive)
    every_moment_restores(server, model, archive)
    no_backup_has_half_of_the_table(server)
    consumers_keep_their_keys(server, model)
    server.stop()
    all_tables_restore_without_a_new_backup()
    only_deleted_tables_are_left_out()
    a_table_that_was_deleted_later_is_missed()


new = Server()
main()
new.stop()
