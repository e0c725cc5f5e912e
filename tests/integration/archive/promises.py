# SPDX-License-Identifier: MIT
"""An archive gives the moment that was asked for, or says that it cannot: after a table was altered, files were lost, the
plugin was taken away, or the server was cloned.

    promises.py SOURCE_DIR BUILD_DIR [CASE..]"""
import os
import shutil
import sys
import time

from world import INDEXES, Folder, Model, Server, check, shortly

NO_ARCHIVE = ("node.threads=2",)


def with_orders(archive, partitions=1, **settings):
    server = Server(archive, **settings)
    server.send(
        "POST",
        "/v1/tables",
        {"name": "orders", "partitions": partitions, "indexes": INDEXES},
        201,
    )
    model = Model(server, "orders")
    model.change()
    server.archived("orders")
    return server, model


def restart(server, sets):
    server.stop()
    server.sets = sets
    server.start()


def alter(server, model, **settings):
    """Returns a moment just after it."""
    server.send("PATCH", "/v1/tables/orders", settings)
    return model.mark()


def settings_at(server, archive, model, moment):
    table = server.restores(archive, "orders", moment, model.moments[moment])["table"]
    return table["ttl"] or "none", table["max_items"], len(table["indexes"])


def definitions():
    """The archive learns late of a change, and in a file that is too full to cover all partitions."""
    archive = Folder("definitions")
    server, model = with_orders(archive, partitions=2)
    sets = server.sets
    restart(server, NO_ARCHIVE)
    before = model.mark()
    after = alter(
        server,
        model,
        max_items=5000,
        add_indexes=[{"name": "m", "type": "number", "path": "/m"}],
    )
    for i in range(40):
        model.write({"op": "put", "key": b"large%d" % i, "value": b"x" * 900000})
    restart(server, sets)
    server.archived("orders")
    check(
        settings_at(server, archive, model, before) == ("none", 0, 2),
        "a later definition is restored",
    )
    check(
        settings_at(server, archive, model, after) == ("none", 5000, 3),
        "an earlier definition is restored",
    )

    restart(server, NO_ARCHIVE)
    between = alter(server, model, max_items=6000)
    alter(server, model, max_items=7000)
    restart(server, sets)
    server.archived("orders")
    dry_run = "restore", archive.where, "orders=copy", "--at", between, "--dry-run"
    server.ctl(*dry_run, status=1, says="add --lose settings")
    server.ctl(*dry_run, "--lose", "settings", says="was changed several times")
    server.stop()


def brief_definitions():
    """A definition is archived at once, not only with the next changes."""
    archive = Folder("brief")
    server, model = with_orders(archive)
    restart(
        server,
        (
            *server.sets,
            "plugins.service.backup.changes_every=1h",
            "plugins.service.backup.late_after=2h",
        ),
    )
    shortly("the first turn", lambda: "until" in server.range_of("orders"))
    moments = []
    for settings in ({"ttl": "1h"}, {"max_items": 5000}):
        before = model.mark()
        moments.append(alter(server, model, **settings))
        shortly(
            "the definition is archived",
            lambda: server.range_of("orders")["until"] > before,
        )
    server.send("PATCH", "/v1/tables/orders", {"max_items": 6000})
    shortly(
        "the moment is archived",
        lambda: server.range_of("orders")["until"] > moments[0],
    )
    check(
        settings_at(server, archive, model, moments[0]) == ("1h", 0, 2),
        "another definition is restored",
    )
    server.stop()


def lost_files():
    archive = Folder("lost")
    server, model = with_orders(archive, late_after="400ms")

    def lose(pattern, index):
        os.unlink(os.path.join(archive.where, archive.files(pattern)[index]))

    def heals(loss):
        for _ in range(3):
            model.change()
            server.archived("orders")
        promised = server.range_of("orders")["from"]
        loss()
        shortly(
            "the status takes back its promise",
            lambda: server.range_of("orders").get("from", 0) > promised,
        )
        server.archived("orders")
        server.restores(archive, "orders", None, model.items)
        server.ctl(
            "restore",
            archive.where,
            "orders=copy",
            "--at",
            server.range_of("orders")["from"],
            "--dry-run",
        )

    heals(lambda: lose("tables/orders.*/changes/*", -2))
    heals(lambda: lose("tables/orders.*/items/*", -1))
    heals(lambda: lose("tables/orders.*/backups/*", -1))
    heals(lambda: os.rename(archive.where, archive.where + "-old"))

    # A file that only older moments need.
    sets = server.sets
    model.change()
    restart(server, (*sets, "plugins.service.backup.every=100ms"))
    shortly(
        "a second backup",
        lambda: server.range_of("orders").get("backup_at", 0)
        > server.range_of("orders").get("from", 0),
    )
    restart(server, sets)
    gaps = server.log().count("archive_gap table=orders")
    series = os.path.dirname(
        os.path.dirname(archive.files("tables/orders.*/backups/*")[-1])
    )
    heals(lambda: lose(series + "/items/*", 0))
    check(
        server.log().count("archive_gap table=orders") == gaps,
        "the newest backup was given up",
    )
    server.stop()


def clock_set_back():
    """The clock is an hour ahead for a while. Whether or not the archiver saw that, a restore of a later moment needs consent."""
    for is_seen in (True, False):
        archive = Folder(f"clock-{is_seen}")
        server, model = with_orders(archive)
        sets, before = server.sets, model.mark()
        with open(archive.steps + "/clock", "wb") as f:
            f.write(b"--000000+00000003600-")
        env, server.env = server.env, {
            **server.env,
            "LD_PRELOAD": server.build + "/tests/shim.so",
            "KVS_SHIM": f.name,
        }
        restart(server, sets if is_seen else NO_ARCHIVE)
        model.change()
        if is_seen:
            shortly(
                "the archive is ahead",
                lambda: server.range_of("orders").get("until", 0) > before + 3600000,
            )
        server.env = env
        restart(server, sets)
        shortly(
            "the archive has the right time",
            lambda: 0 < server.range_of("orders").get("until", 0) < before + 3600000,
        )
        after = model.change()
        server.archived("orders")
        dry_run = "restore", archive.where, "orders=copy", "--at", after, "--dry-run"
        server.ctl(*dry_run, status=1, says="add --lose moment")
        server.ctl(*dry_run, "--lose", "moment", says="occurred twice")
        for moment, items in ((before, model.moments[before]), (None, model.items)):
            server.ctl(
                "restore",
                archive.where,
                "orders=copy",
                "--dry-run",
                *(["--at", moment] if moment else []),
            )
            check(not server.complaint, server.complaint)
            server.restores(archive, "orders", moment, items)
        server.stop()


def reasons(server):
    return [r["code"] for r in server.send("GET", "/v1/cluster")["reasons"]]


def is_recorded_as_late(server):
    return b"\nkvs_metadata_archives_late 1" in server.ask("GET", "/metrics").body


def stopped():
    """The cluster misses an archive that no server writes, and remembers that it is late."""
    archive = Folder("disk/archive")
    disk = os.path.dirname(archive.where)
    os.mkdir(disk)
    server, _ = with_orders(archive, late_after="1s")
    sets = server.sets

    os.rename(disk, disk + "-unmounted")
    shortly("the archive is late", lambda: is_recorded_as_late(server))
    check(server.ask("POST", "/v1/quorum/snapshot", "").status == 200, "no snapshot")
    restart(server, (*sets, "plugins.service.backup.late_after=1h"))
    shortly("the archiver reports", lambda: "error" in server.report())
    check(
        is_recorded_as_late(server) and "archive_late" in reasons(server),
        "a restart has reset the lateness",
    )
    server.stop()
    os.rename(disk + "-unmounted", disk)
    server.sets = sets
    server.start()
    shortly(
        "it has caught up",
        lambda: not is_recorded_as_late(server) and not reasons(server),
    )

    restart(server, NO_ARCHIVE)
    shortly(
        "the archive is missed",
        lambda: is_recorded_as_late(server) and reasons(server) == ["archive_late"],
    )
    restart(server, NO_ARCHIVE)
    server.ctl(
        "archive",
        "status",
        "-o",
        "table",
        status=8,
        says="no server writes this archive",
    )
    restart(server, (*sets, f"plugins.service.backup.to={archive.where}-moved"))
    shortly(
        "the new place replaces the old one",
        lambda: not is_recorded_as_late(server) and not reasons(server),
    )
    restart(server, NO_ARCHIVE)
    shortly("the new place is missed", lambda: is_recorded_as_late(server))
    server.ctl("archive", "forget")
    shortly(
        "it is forgotten",
        lambda: not is_recorded_as_late(server) and not reasons(server),
    )
    server.ctl("archive", "status", status=3)
    server.stop()


def cloned():
    archive = Folder("cloned")
    original, model = with_orders(archive)
    original.stop()
    clone = Server()
    clone.stop()
    shutil.rmtree(clone.work + "/data")
    shutil.copytree(original.work + "/data", clone.work + "/data")
    clones = Model(clone, "orders")
    clones.items = dict(model.items)
    original.start()
    model.write({"op": "put", "key": b"real", "value": b"1"})
    original.archived("orders")
    time.sleep(
        0.6
    )  # so that their leader epochs differ, which follow the clock in steps
    clone.sets = original.sets
    clone.start()
    clones.write({"op": "put", "key": b"test", "value": b"1"})
    for server in (clone, original):
        server.archived("orders")
        shortly(
            "the second history is reported",
            lambda: reasons(server) == ["archive_forked"],
        )
        server.ctl(
            "archive",
            "status",
            "-o",
            "table",
            status=8,
            says="a second history of orders",
        )
    original.stop()
    clone.archived("orders")
    clone.stop()

    new = Server()
    new.ctl("restore", archive.where, status=2, says="--history 2")
    new.ctl(
        "restore",
        archive.where,
        "orders",
        "--history",
        3,
        status=3,
        says="has no history 3",
    )
    new.ctl("restore", archive.where, "--history", 3, status=3, says="has no history 3")
    new.restores(archive, "orders", None, model.items, "--history", 1)
    new.restores(archive, "orders", None, clones.items, "--history", 2)
    new.stop()


def put_back():
    """A history that had ended before the latest one began is named, but needs no choice."""
    archive = Folder("back")
    server, model = with_orders(archive)
    data, earlier = server.work + "/data", dict(model.items)
    server.stop()
    shutil.copytree(data, data + "-copy")
    server.start()
    model.change()
    server.archived("orders")
    server.stop()
    shutil.rmtree(data)
    os.rename(data + "-copy", data)
    server.start()
    shortly("the archive does not fit", lambda: "archive_gap" in server.log())
    server.archived("orders")
    server.ctl("archive", "status")
    server.restores(archive, "orders", None, earlier)
    check("add --history 1" in server.complaint, server.complaint)
    server.restores(archive, "orders", None, model.items, "--history", 1)
    server.stop()


def redis():
    archive = Folder("redis")
    server, _ = with_orders(archive)
    server.ctl(
        "restore", archive.where, "orders=redis-0", "--partitions", 4
    )  # the protocol is off
    if os.path.exists(sys.argv[2] + "/lib/kvs/plugins/transport-resp.so"):
        restart(
            server,
            (
                *server.sets,
                "plugins.transport.resp={listen: '127.0.0.1:0', table_prefix: db}",
                "plugins.procedure.redis={}",
            ),
        )
        server.ctl(
            "restore",
            archive.where,
            "orders=db3",
            "--partitions",
            4,
            status=1,
            says="needs exactly one",
        )
        server.send(
            "POST",
            "/v1/tables",
            {"name": "db1", "partitions": 4, "indexes": INDEXES},
            201,
        )
        server.ctl(
            "restore",
            archive.where,
            "orders=db1",
            status=1,
            says="Delete the empty table",
        )
        check("db3" not in server.tables(), "a table was created")
        server.ctl("restore", archive.where, "orders=db-old", "--partitions", 4)
        server.ctl("restore", archive.where, "orders=redis-1", "--partitions", 4)
        server.ctl("restore", archive.where, "orders=db3")
    server.stop()


def large_unit():
    """Its changes take two pages, in two files. If the archive ends between them, nothing of it is restored."""
    if not os.path.exists(sys.argv[2] + "/lib/kvs/plugins/procedure-redis.so"):
        return
    archive = Folder("unit")
    server, model = with_orders(archive)
    restart(server, (*server.sets, "plugins.procedure.redis={scripts: {timeout: 1m}}"))
    server.archived("orders")
    script = "EVAL \"for i = 1, 60 do redis.call('set', 'blob' .. i, string.rep(string.rep('x', 1000), 1000)) end return 60\" 0"
    check(
        server.ask("POST", "/v1/tables/orders/procedures/redis/run", script).body
        == b":60\r\n",
        "the script has failed",
    )
    server.archived("orders")
    server.restores(archive, "orders", None, server.items("orders"))
    restart(server, NO_ARCHIVE)
    for name in (
        archive.files("tables/orders.*/changes/*")[-1],
        *archive.files("clusters/*"),
    ):
        os.unlink(os.path.join(archive.where, name))
    server.restores(archive, "orders", None, model.items)
    server.stop()


for case in (
    definitions,
    brief_definitions,
    lost_files,
    clock_set_back,
    stopped,
    cloned,
    put_back,
    redis,
    large_unit,
):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        case()
print("the archive keeps its promises")
