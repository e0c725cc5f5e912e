# SPDX-License-Identifier: MIT
"""Archives and backups of a table that is split.

    splits.py SOURCE_DIR BUILD_DIR"""
import os

from world import INDEXES, WORK, Folder, Model, Server, check, until, wire


def moments_on_both_sides_restore():
    before = [model.change(100), model.change()]
    server.archived("t")
    server.ctl("tables", "change", "t", "--partitions", 6)
    swapped = model.mark()
    until(lambda: server.range_of("t").get("from", 0) > before[-1], "the successor has its first backup")
    server.archived("t")
    after = [model.change(), model.change()]
    server.archived("t")
    check(model.moments[swapped] == model.moments[before[-1]], "nothing was written meanwhile")
    for moment in before + after:
        said = server.restores(archive, "t", moment, model.moments[moment])
        check(said["table"]["partitions"] == (2 if moment in before else 6), f"restored as it was then: {said}")


def no_backup_has_half_of_the_table():
    for query in "partition=0", "partition=0&of=2":
        problem = wire.expect(server.ask("POST", "/v1/tables/t/backup?" + query, ""), 409).json()
        check(problem["code"] == "layout_changed", f"{query}: {problem}")
    server.ctl("backup", os.path.join(WORK, "monday"), "t")
    server.ctl("restore", os.path.join(WORK, "monday"), "t=copy")
    check(server.items("copy") == server.items("t") == model.items, "kvsctl backs up all partitions")


archive = Folder("archive")
server = Server(archive)
server.send("POST", "/v1/tables", {"name": "t", "partitions": 2, "indexes": INDEXES}, 201)
server.archived("t")
model = Model(server, "t")
moments_on_both_sides_restore()
no_backup_has_half_of_the_table()
server.stop()
