# SPDX-License-Identifier: MIT
"""Kills the archiver before and after each kind of step that changes the archive, while a table is written. Each time,
the first and the last moment that the archive offers equal the model. In the end it has no gap, and nothing left over.

    kills.py SOURCE_DIR BUILD_DIR"""
import itertools
import subprocess
import time

from world import INDEXES, Folder, Model, Server, check, now, shortly, wire

FOLDERS = ("backups", "items", "changes")
STEPS = [f"{action}-{place}-{n}" for action in ("create", "remove") for place in FOLDERS for n in (1, 2)]
POINTS = {f"{when}-{step}" for when in ("before", "after")
          for step in (*STEPS, "replace-clusters-1", "replace-clusters-2", "create-kvs-archive-1")}


class Mortal(Server):
    """May be killed at any time, even while it starts."""

    def start(self, *more):
        fail, wire.fail = wire.fail, self.failed
        try:
            super().start(*more)
        except ConnectionError:
            pass
        wire.fail = fail

    def failed(self, text, _answer=None):
        try:
            self.process.wait(wire.WAIT_S)
        except subprocess.TimeoutExpired:
            raise AssertionError(text) from None
        raise ConnectionError(text)

    def ready(self):
        return not self.runs() or super().ready()

    def survives(self, action):
        fail, wire.fail = wire.fail, self.failed
        try:
            action()
        except OSError as e:
            check(self.process.wait(wire.WAIT_S) == -9, f"the server was not killed: {e}")
        finally:
            wire.fail = fail
        return self.runs()


def verify(judge, archive, model):
    """Returns the number of moments that were compared."""
    if not archive.files():
        return 0
    ranges = [r for r in judge.ranges(archive) if r["name"] == model.table]
    check(len(ranges) <= 1, f"the archive has a gap: {ranges}")
    moments = model.within(ranges[0]) if ranges and "from" in ranges[0] else []
    for moment in {*moments[:1], *moments[-1:]}:
        judge.restores(archive, model.table, moment, model.moments[moment])
    return len(moments[:2])


def kill_everywhere(archive):
    judge, server = Server(), Mortal()
    for table in ("orders", "gone"):
        server.send("POST", "/v1/tables", {"name": table, "partitions": 2, "indexes": INDEXES}, 201)
    model = Model(server, "orders", key_count=60)
    model.change(100)
    server.stop()
    archive.kill_at_each_step(server)
    server.env.update(archive.env)
    settings = {**archive.settings, "changes_every": "30ms", "every": "200ms", "keep": "400ms"}
    server.sets += tuple(f"plugins.service.backup.{k}={v}" for k, v in settings.items())
    ops, compared = [], 0

    def write():
        """A batch that may or may not have been applied is sent again."""
        ops[:] = ops or [model.operation() for _ in range(10)]
        model.write(*{(op["key"], op["partition_key"]): op for op in ops}.values())
        ops.clear()
        model.mark()
        if "from" in server.range_of("gone"):
            server.ask("DELETE", "/v1/tables/gone")
        time.sleep(0.02)

    def is_finished():
        names = archive.files()
        return (archive.killed_at() >= POINTS and not any("/gone." in n or n.endswith("changes/0000000000.lz4")
                                                          for n in names))

    for kills in itertools.count():
        server.start()
        shortly("the next step of the archiver", lambda: not server.survives(write) or is_finished())
        if server.runs():
            break
        check(server.process.returncode == -9, f"kvsd exited with {server.process.returncode}")
        compared += verify(judge, archive, model)
    archive.spare()
    server.kill()
    server.start()
    write()
    last_start = now()
    server.archived("orders")
    shortly("the files of earlier backups, complete or not, are deleted",
            lambda: all(int(n.split("/")[-1].split("-")[0]) > last_start for n in archive.files("tables/*/items/*")))
    server.stop()
    judge.restores(archive, "orders", None, model.items)
    check(not archive.files(".incoming/*"), "incomplete files are left")
    check(compared > 0 and "archive_gap" not in server.log(), "nothing was compared, or the archive has a gap")
    judge.stop()
    print(f"killed {kills} times; {compared} moments equal the model")


if __name__ == "__main__":
    kill_everywhere(Folder("archive"))
