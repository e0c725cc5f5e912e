#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Splits the tables and the Redis database that 0.5.0, the last release without splits, has stored, and checks that nothing is lost.

    split.py SOURCE_DIR BUILD_DIR"""
import json
import signal
import sys
import tarfile
import tempfile
from pathlib import Path

import later
from released import Server, same, shown

RELEASE = "96de7dc7"


def change(server, table, *options):
    token = []
    if server.token:
        token = ["--token-file", server.data + ".token"]
        Path(token[1]).write_text(server.token, encoding="ascii")
    server.kvsctl("tables", "change", table, *options, *token)


def tables(source, build, folder, then):
    """Items keep their versions and deadlines, also through a crash right after the swap."""
    for factor in 3, None:
        with Server(source, build, "standalone", folder + "/data") as server:
            same(shown(server, then), then, "opened")
            for name, view in then.items() if factor else ():
                view["table"]["partitions"] *= factor
                view["table"].pop("id", None)
                change(server, name, "--partitions", view["table"]["partitions"], "--confirm", name)
            same(shown(server, then), then, "split")
            server.stop(signal.SIGKILL)


def database(source, build, folder, kept):
    """The members of its collections move to other items; cursors of the release continue."""
    del kept["shown"]["tables"]["redis-0"]
    for count in 3, None:
        with later.server_of(source, build, folder, kept["root"]) as server:
            if count:
                change(server, "orders", "--partitions", 4 * count)
                change(server, "redis-0", "--slots", "on")
                change(server, "redis-0", "--partitions", count)
            same(later.shown(server, kept), kept["shown"], "split")
            server.stop(signal.SIGKILL)


def main():
    source, build = sys.argv[1:3]
    recorded = f"{source}/tests/data/released/{RELEASE}"
    with open(recorded + "/shows.json", encoding="utf-8") as file:
        then = json.load(file)
    for name, look in ("data", tables), ("later", database):
        with tempfile.TemporaryDirectory() as folder:
            with tarfile.open(f"{recorded}/{name}.tar.xz") as tar:
                tar.extractall(folder)
            look(source, build, folder, then[name])
        print(f"{name}: complete")


main()
