# SPDX-License-Identifier: MIT
"""Encrypted archives and backups: turning it on, rotating the key, and a key that is missing.

    keys.py SOURCE_DIR BUILD_DIR"""
import json
import os
import shutil
import signal

from world import INDEXES, WORK, Folder, Model, Server, check, shortly

FIRST, SECOND, OTHER = (os.urandom(32).hex() for _ in range(3))
SECRET = os.urandom(12).hex().encode()


def keys(name, *which):
    with open(f"{WORK}/{name}~", "w", encoding="ascii") as file:
        file.write("".join(key + "\n" for key in which))
    os.rename(f"{WORK}/{name}~", f"{WORK}/{name}")
    return f"{WORK}/{name}"


def read(path):
    with open(path, "rb") as file:
        return file.read()


def needs(server):
    return set(server.send("GET", "/v1/encryption")["archive_keys"])


def first_id(server):
    return server.send("GET", "/v1/encryption")["keys"][0]


def archives():
    archive = Folder("archive")
    server = Server(archive, late_after="1s")
    for name in "orders", "idle":
        server.send("POST", "/v1/tables", {"name": name, "partitions": 2, "indexes": INDEXES}, 201)
    model, idle = Model(server, "orders"), Model(server, "idle")
    idle.change()
    server.archived("orders")
    before = model.change()
    server.archived("orders")
    server.archived("idle")
    server.stop()
    plain = set(archive.files("tables/**/*.lz4"))

    # The series continues across the change, and its earlier files stay as they are.
    server.sets += ("node.encryption.key_file=" + keys("server", FIRST),)
    server.start()
    model.write({"op": "put", "key": SECRET, "value": SECRET})
    after = model.change()
    server.archived("orders")
    one = first_id(server)
    shortly("the status names the keys of the archive", lambda: needs(server) == {None, one})
    check(read(archive.where + "/kvs-archive") == b"kvs-archive-2\n", "the format is the former")
    for name in set(archive.files()) - plain:
        check(read(f"{archive.where}/{name}").startswith(b"KVSE"), name + " is not encrypted")
    server.ctl("restore", archive.where, "orders=never", status=1, says=one + ", which is missing. Give the key with --key-file")
    server.ctl("archive", "status", archive.where, "--key-file", keys("other", OTHER), status=1, says="Give all keys")
    server.restores(archive, "orders", before, model.moments[before], "--key-file", keys("first", FIRST))
    server.restores(archive, "orders", after, model.moments[after], "--key-command", f"echo {FIRST}")

    # Another server without that key changes nothing, and says why.
    server.stop()
    copy = Folder("copy")
    shutil.copytree(archive.where, copy.where)
    stranger = Server(copy, late_after="1s")
    stranger.send("POST", "/v1/tables", {"name": "other"}, 201)
    shortly("it is late", lambda: stranger.report().get("late") and "there is no key" in stranger.report().get("error", ""))
    check(copy.files() == archive.files(), "a server without a key has written to an encrypted archive")
    stranger.stop()

    # A former key is needed until its files are pruned, even those of a table without changes.
    server.start("plugins.service.backup.every=300ms", "plugins.service.backup.keep=1s")
    keys("server", SECOND, FIRST)
    server.signal(signal.SIGHUP)
    shortly("the key is reloaded", lambda: first_id(server) != one)
    shortly("the archive needs only the new key", lambda: needs(server) == {first_id(server)})
    server.stop()
    server.start()
    server.archived("idle")
    server.restores(archive, "idle", None, idle.items, "--key-file", keys("second", SECOND))
    check("archive_gap" not in server.log(), "a new key has begun a new series")
    server.stop()
    for name in archive.files():
        check(read(f"{archive.where}/{name}")[12:20] == read(f"{archive.where}/{archive.files('clusters/*')[0]}")[12:20],
              name + " has another key")


def doubts():
    """The status never leaves out a key that the archive needs without saying so."""
    def status(server):
        return server.send("GET", "/v1/encryption")

    def start(archive, *which):
        server = Server(archive, late_after="1s")
        server.stop()
        server.sets += ("node.encryption.key_file=" + keys("doubts", *which),)
        server.start()
        server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1}, 201)
        server.archived("orders")
        return server

    archive = Folder("doubtful")
    server = start(archive, FIRST)
    one = first_id(server)
    server.stop()
    keys("doubts", SECOND, FIRST)
    server.start()
    both = {one, first_id(server)}
    shortly("the archive needs both keys", lambda: needs(server) == both and not status(server)["archive_unknown"])
    server.stop()

    os.rename(archive.where, archive.where + "~")
    with open(archive.where, "w", encoding="ascii"):
        server.start()
        shortly("the archive is unusable", lambda: server.report().get("error"))
        check(status(server)["archive_unknown"], "the keys of an archive that cannot be read are known")
        server.stop()
    os.unlink(archive.where)
    os.rename(archive.where + "~", archive.where)

    progress, = archive.files("clusters/*")
    successor = start(archive, OTHER, SECOND, FIRST)
    shortly("the keys of a former cluster are named", lambda: needs(successor) == both | {first_id(successor)})
    successor.ctl("archive", "status", archive.where, "--key-file", keys("other", OTHER), status=1, says="--cluster")
    successor.stop()

    os.truncate(f"{archive.where}/{progress}", 0)
    server.start()
    server.archived("orders")
    check(status(server)["archive_unknown"], "the keys of the earlier files were forgotten in silence")
    server.stop()


def no_false_doubts():
    """Nothing is lost when a table is split or renamed after a change of the key."""
    archive = Folder("sure")
    server = Server(archive)
    server.send("POST", "/v1/tables", {"name": "t", "partitions": 2}, 201)
    server.archived("t")
    server.stop()
    server.sets += ("node.encryption.key_file=" + keys("sure.keys", FIRST),)
    server.start()
    for name, words in ("t", ("change", "t", "--max-items", 99)), ("t", ("change", "t", "--partitions", 4)), ("u", ("rename", "t", "u")):
        server.ctl("tables", *words)
        for _ in range(2):
            server.archived(name)
        check(not server.send("GET", "/v1/encryption")["archive_unknown"], f"the keys are unknown after {words}")
    server.stop()


def backups():
    server = Server()
    for name in "one", "two":
        server.send("POST", "/v1/tables", {"name": name, "indexes": INDEXES}, 201)
    server.send("POST", "/v1/tables", {"name": "empty"}, 201)
    model = Model(server, "one")
    model.write(*({"op": "put", "key": b"%d" % i, "value": SECRET * 30000} for i in range(4)))
    Model(server, "two").change()
    monday, right = WORK + "/monday", ("--key-file", keys("first", FIRST))
    server.ctl("backup", monday, "--key-file", keys("bad", "secret"), status=2, says="line 1 is not a key")
    server.ctl("backup", monday, "--key-command", "exit 4", status=2, says="failed with status 4")
    check(not os.path.exists(monday), "a backup without a key was begun")
    server.ctl("backup", monday, *right)
    check(not any(SECRET in read(f"{monday}/{name}") for name in os.listdir(monday)), "the backup is readable")
    check(json.loads(read(monday + "/manifest.json")).keys() == {"format", "key", "envelope"}, "the manifest is readable")
    server.ctl("restore", monday, "one=never", status=1, says="Give the key with --key-file")
    server.ctl("restore", monday, "one=again", "empty=void", "--key-file", keys("both", SECOND, FIRST))
    check(server.items("again") == model.items, "the items differ")

    whole = read(monday + "/one.encrypted")
    size = int.from_bytes(whole[8:12], "little") + 60
    for changed in whole[:size], whole[size:] + whole[:size], whole[:-1], whole + b"x", read(monday + "/two.encrypted"):
        with open(monday + "/one.encrypted", "wb") as file:
            file.write(changed)
        server.ctl("restore", monday, "one=never", *right, status=1, says="is damaged")
    check("never" not in server.tables(), "a damaged backup was restored")
    server.stop()


archives()
doubts()
backups()
no_false_doubts()
