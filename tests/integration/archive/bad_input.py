# SPDX-License-Identifier: MIT
"""kvsctl restore names what is wrong with a moment, an archive or its files before it writes anything, and restores
whatever the damage has left.

    bad_input.py SOURCE_DIR BUILD_DIR"""
import contextlib
import os
import shlex
import shutil
import subprocess
import sys

from world import INDEXES, WORK, Folder, Model, Server, check, shortly
import ports  # world.py has added its folder

archive = Folder("archive")
server = Server(archive)
server.send("POST", "/v1/tables", {"name": "orders", "partitions": 2, "indexes": INDEXES}, 201)
model = Model(server, "orders")
server.archived("orders")
model.change()
server.archived("orders")
server.stop()
server.start("plugins.service.backup.every=100ms")
shortly("a second backup", lambda: len(archive.files("tables/*/backups/*")) > 1)
server.stop()
server.start()
server.archived("orders")
moments = []
for _ in range(3):
    moments.append(model.change())
    server.archived("orders")
server.stop()
new = Server()
[whole] = new.ranges(archive)
changes, items = archive.files("tables/*/changes/*"), archive.files("tables/*/items/*")


def refused(says, *words, status=1, where=archive.where, env=None):
    new.ctl("restore", where, *words, status=status, says=says, env=env)
    check(not new.tables(), f"a table was created although {says}")


@contextlib.contextmanager
def damaged(name, change):
    path = os.path.join(archive.where, name)
    with open(path, "rb") as f:
        before = f.read()
    os.unlink(path)
    if change is not None:
        with open(path, "wb") as f:
            f.write(change(before))
    yield
    with open(path, "wb") as f:
        f.write(before)


def flip(data):
    return data[:len(data) // 2] + bytes([data[len(data) // 2] ^ 4]) + data[len(data) // 2 + 1:]


def another(_):
    with open(os.path.join(archive.where, changes[0]), "rb") as f:
        return f.read()


# ---- moments and names
for moment in (whole["from"] - 1, whole["until"] + 1):
    refused("the archive has it from 20", "orders", "--at", moment)
for moment in (whole["from"], whole["until"]):
    new.ctl("restore", archive.where, "--at", moment, "--dry-run")
refused("has no table that can be restored to 2020-01-01T00:00:00Z", "--at", "2020-01-01T01:00+01:00")
for text in ("14:02", "2026-03-02T14:02:00", "2026-02-30T14:02Z", "1797500000", ""):
    refused("--at needs a date and a time with its zone", "--at", text, status=2)
refused("Did you mean 'orders'?", "order", status=3)
refused("has no tables of a cluster 'x'", "--cluster", "x", status=3)
refused("Set TMPDIR", env={"TMPDIR": WORK + "/none"})

# ---- files
for change, says in ((None, "is missing"), (flip, "is damaged"), (lambda data: data[:-1], "is damaged"),
                     (lambda _: b"", "is damaged"), (another, "has the contents of another file")):
    with damaged(changes[-1], change):  # the advice is the latest moment that is left
        refused(f"'{changes[-1]}' " + says.replace("has the", "is damaged: it has the"))
        advice = shlex.split(next(line for line in new.complaint.splitlines() if line.startswith("  kvsctl")))
        new.ctl(*advice[1:], "--dry-run")
with damaged(changes[-1], flip):
    new.restores(archive, "orders", moments[0], model.moments[moments[0]])
for name in (items[-1], archive.files("tables/*/backups/*")[-1]):
    with damaged(name, flip):
        newest = archive.files("tables/*/backups/*")[-1].split("-")[-2]
        new.restores(archive, "orders", None, model.items)
        check(newest not in name or "an earlier backup is used" in new.complaint, new.complaint)
with contextlib.ExitStack() as all_backups:
    for name in archive.files("tables/*/backups/*"):
        all_backups.enter_context(damaged(name, flip))
    refused("is damaged")
with damaged(archive.files("clusters/*")[0], None):
    new.restores(archive, "orders", None, model.items)
with damaged(archive.files("clusters/*")[0], flip):
    refused("orders cannot be restored beyond")
    new.ctl("archive", "status", archive.where, status=8, says="not known how far the archive goes")
    new.restores(archive, "orders", None, model.items, "--lose", "changes")
with damaged("kvs-archive", lambda _: b"kvs-archive-5\n"):
    refused("a newer kvs may have written it")

# ---- S3
NOBODY = "http://127.0.0.1:%d" % ports.reserve()
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
refused("the S3 endpoint is not set", where="s3://b/p", status=2)
refused("must be a folder, or s3://", where="gs://b/p", status=2)
refused("only letters, digits", "--s3-endpoint", NOBODY, where="s3://b/14:02", status=2)
refused("there are no S3 credentials", "--s3-endpoint", NOBODY, where="s3://b/p", status=5)
refused("must have the lines", "--s3-endpoint", NOBODY, "--s3-credentials", archive.where + "/kvs-archive",
        where="s3://b/p", status=5)
refused("cannot reach " + NOBODY, "--s3-endpoint", NOBODY, where="s3://b/p", status=6, env=KEYS)

# ---- settings
for settings, says in (("{to: relative}", "must be an absolute path"), ("{to: 's3://b/p'}", "endpoint is not set"),
                       ("{to: /a, changes_every: 1h}", "late_after must be longer")):
    done = subprocess.run([sys.argv[2] + "/bin/kvsd", "--check", new.config, "--set", "plugins.service.backup=" + settings],
                          capture_output=True, text=True, check=False)
    check(done.returncode != 0 and says in done.stderr, f"{settings}: {done.stderr}")
done = subprocess.run([sys.argv[2] + "/bin/kvsd", "-c", sys.argv[1] + "/etc/storage.yaml", *(word for setting in (
    f"node.data_dir={WORK}/storage", "plugins.transport.rest.listen=127.0.0.1:0", f"plugins.service.backup.to={WORK}/no",
    f"plugins.service.storage.metadata=['{NOBODY}']") for word in ("--set", setting))],
    capture_output=True, text=True, check=False, timeout=60)
check(done.returncode != 0 and "settings of the metadata servers" in done.stderr, done.stderr)
new.ctl("archive", "status", status=3, says="reports an archive")

# ---- the archiver does not build on a damaged file, and a second cluster does not mix with the first
os.unlink(os.path.join(archive.where, changes[-1]))
server.start()
model.change()
server.archived("orders")
server.stop()
check("archive_gap" in server.log() and len(new.ranges(archive)) == 2, "no new series after a missing file")
new.restores(archive, "orders", None, model.items)
new.restores(archive, "orders", moments[0], model.moments[moments[0]])
shutil.rmtree(server.work + "/data")
server.start("plugins.service.backup.keep=100ms")
server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1}, 201)
server.archived("orders")
server.stop()
refused("has tables of several clusters", status=2)
new.restores(archive, "orders", None, model.items, "--cluster", whole["cluster"][:8])
new.restores(archive, "orders", moments[0], model.moments[moments[0]])
shutil.rmtree(server.work + "/data")
server.start()
shortly("the archive is reported", lambda: "to" in server.report())
server.ctl("cluster", "status", "-o", "table", says="lost cluster")
for name in "orders", "carts":
    server.send("POST", "/v1/tables", {"name": name, "partitions": 1}, 201)
    server.archived(name)
server.ctl("restore", archive.where, status=2)
*former, present = (line for line in server.complaint.splitlines() if "--cluster" in line)
check(len(former) == 2 and "# this cluster: 2 tables" in present, server.complaint)
server.stop()
new.stop()
print("bad input is named")
