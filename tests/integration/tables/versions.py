# SPDX-License-Identifier: MIT
"""Versions never repeat or fall, and cursors of a lost history get 410 (R17): after a data directory was put back,
and after a restore.

    versions.py SOURCE_DIR BUILD_DIR"""
import os
import shutil
import signal
import sys
import time

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire  # noqa: E402
from harness import Single, shortly  # noqa: E402

ITEM = "/v1/tables/t/items/k"
YEAR_2026 = 1767225600


def served(server, method, target, body=None, headers=()):
    """Repeats a request while the partition has no leader."""
    answers = []
    shortly(target, lambda: answers.append(server.ask(method, target, body, headers)) or answers[-1].status != 503)
    return answers[-1]


def create(server):
    wire.expect(server.ask("POST", "/v1/tables", '{"name":"t","partitions":1}', wire.JSON), 201)


def put(server, count):
    """Returns the ETags."""
    return [served(server, "PUT", ITEM, f"value {i}").header("ETag") for i in range(count)]


def cursor(server):
    return wire.expect(served(server, "GET", "/v1/tables/t/changes"), 200).json()["next"]


def clock_passes(tag):
    """Epochs are quarter seconds since 2026, but quick restarts take them ahead of the clock."""
    epoch = int(tag.strip('"').split("-")[0])
    shortly(f"the clock passes the epoch {epoch}", lambda: (time.time() - YEAR_2026) * 4 >= epoch + 1)


def is_another_history(server, tags, old_cursor):
    new = put(server, 2 * len(tags))
    wire.check(min(new) > max(tags), f"the version {min(new)} follows {max(tags)}")
    wire.expect(server.ask("GET", "/v1/tables/t/changes?after=" + old_cursor), 410)


def kvsctl(server, *words):
    server.kvsctl(*words, env={"HOME": server.work})


def directory_put_back(how):
    server = Single(sys.argv[1:3])
    data, copy = os.path.join(server.work, "data"), os.path.join(server.work, "copy")
    create(server)
    put(server, 3)
    shared = cursor(server)
    server.signal(how)
    server.exits(0 if how == signal.SIGTERM else -how)
    shutil.copytree(data, copy)
    server.start()
    tags, lost = put(server, 5), cursor(server)
    clock_passes(tags[-1])
    server.stop()
    shutil.rmtree(data)
    os.rename(copy, data)
    server.start()
    is_another_history(server, tags, lost)
    wire.expect(server.ask("GET", "/v1/tables/t/changes?after=" + shared), 200)
    server.stop()


def restored_on_new_servers():
    new = [Single(sys.argv[1:3]) for _ in range(3)]
    create(new[2])  # before the original, so that its own epochs are lower
    wire.expect(served(new[2], "GET", ITEM + "?wait=300ms"), 404)
    old = Single(sys.argv[1:3])
    create(old)
    tags, lost = put(old, 5), cursor(old)
    folder = os.path.join(old.work, "backup")
    kvsctl(old, "backup", folder)
    saved = wire.expect(old.ask("POST", "/v1/tables/t/backup"), 200).body
    wire.expect(new[0].ask("POST", "/v1/restore?partitions=3", saved), 201)
    kvsctl(new[1], "restore", folder, "--partitions", "3")
    for server in new[:2]:
        wire.check(server.ask("GET", "/v1/tables/t").json()["partitions"] == 3, "the number of partitions")
    kvsctl(new[2], "restore", folder)
    for server in new:
        wire.expect(served(server, "PUT", ITEM, "stale", [("If-Match", tags[0])]), 412)
        is_another_history(server, tags, lost)
        server.stop()


directory_put_back(signal.SIGTERM)
directory_put_back(signal.SIGKILL)
restored_on_new_servers()
