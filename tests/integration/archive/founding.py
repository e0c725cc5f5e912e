# SPDX-License-Identifier: MIT
"""A new cluster gets the tables, settings and tokens of a lost one from its archive.

    founding.py SOURCE_DIR BUILD_DIR"""
import json
import os
import shutil
import subprocess

import world
from guarded import OWN, Server, sha256, write
from world import WORK, Folder, check, now, shortly, wire

archive = Folder("archive")
old = Server(archive)
old.send("POST", "/v1/tables", {"name": "orders", "partitions": 2}, 201)
wire.expect(old.ask("PUT", "/v1/tables/orders/items/k", "v"), 201)
old.send(
    "PATCH",
    "/v1/configuration",
    {
        "repair_after": "90m",
        "default_partitions": 3,
        "replica_move_bytes_per_second": 0,
    },
)
made = {
    spec["name"]: old.send("POST", "/v1/tokens", spec, 201)
    for spec in (
        {
            "name": "shop",
            "role": "writer",
            "tables": "orders,carts-*",
            "rate": 500,
            "expires": "90d",
        },
        {"name": "leaked", "role": "admin"},
        {"name": "brief", "role": "viewer", "expires": "1s"},
        {"name": "twin", "role": "admin"},
    )
}
veteran = {
    "name": "veteran",
    "role": "viewer",
    "sha256": sha256("from-elsewhere"),
    "created": "2020-02-03",
}
check(
    "token" not in old.send("POST", "/v1/tokens", veteran, 201),
    "a second token was made for a hash",
)
for wrong in (
    {"sha256": "ab"},
    {"sha256": "G" * 64},
    {"sha256": 5},
    {"created": "2020-02-03 *"},
    {"created": 1},
    {"expires_at": 5},
    {"expires_at": "soon"},
    {"expires_at": now() + 9000, "expires": "1d"},
    {"expires_at": 1 << 60},
):
    old.send("POST", "/v1/tokens", {**veteran, "name": "wrong", **wrong}, 400)
old.archived("orders")
before = now()
shortly(
    "the tokens are archived",
    lambda: "veteran"
    in old.restore(archive.where, "--tokens", "--no-tables", "--dry-run")
    + old.complaint,
)
old.send("DELETE", "/v1/tokens/leaked", status=204)
shortly("a token has expired", lambda: now() > made["brief"]["expires_at"])
shortly(
    "the deletion is archived",
    lambda: "leaked"
    not in old.restore(archive.where, "--tokens", "--no-tables", "--dry-run")
    + old.complaint,
)
old.archived("orders")
tokens, settings, old_id = (
    old.tokens(),
    old.settings(),
    old.send("GET", "/v1/cluster")["cluster_id"],
)
check("sha256" not in json.dumps(tokens), "the list of tokens has their hashes")
old.stop()

# Whatever is refused writes nothing.
unguarded = world.Server()
unguarded.ctl("restore", archive.where, "--tokens", status=1, says="kvsd token require")
check(not unguarded.tables(), "tables were restored before the refusal")
unguarded.stop()
new = Server(archive)
status = (
    "cluster",
    "status",
    "-o",
    "table",
    "--token-file",
    write("token", OWN["admin"]),
)
shortly(
    "the status offers the archive",
    lambda: f"restore {archive.where} --settings --tokens"
    in new.ctl(*status, status=None) + new.complaint,
)
new.restore(
    archive.where, "--settings", token=OWN["operator"], status=None, says="admin"
)
new.restore(archive.where, "--no-tables", status=2, says="--settings or --tokens")
new.restore(WORK, "--tokens", status=2, says="is no archive")
new.restore(
    archive.where,
    "--tokens",
    "--key-file",
    write("key", os.urandom(32).hex()),
    status=None,
    says="may be forged",
)
new.restore(archive.where, "--settings", "--tokens", "--dry-run")
check(new.is_new(), "a refused restore or a dry run has written something")

new.send("POST", "/v1/tokens", {"name": "twin", "role": "viewer"}, 201)
new.restore(
    archive.where,
    "--settings",
    "--tokens",
    "--at",
    before,
    "--lose",
    "tokens",
    says="token twin is left out",
)
check(new.settings() == settings, f"the settings differ: {new.settings()}")
got = new.tokens()
check(got.pop("twin")["role"] == "viewer", "a token of the new cluster was replaced")
check(
    got == {name: tokens[name] for name in ("shop", "veteran")},
    f"the tokens differ: {got}",
)
for token in made["shop"]["token"], "from-elsewhere":
    shortly(
        "a restored token works",
        lambda t=token: new.ask("GET", "/v1/tables/orders/items/k", token=t).status
        == 200,
    )
wire.expect(new.ask("GET", "/v1/tables", token=made["leaked"]["token"]), 401)

# Later, and without tables: either cluster may be meant.
shortly(
    "the new cluster writes to the same archive",
    lambda: len(archive.files("setup/*")) == 2,
)
new.send("DELETE", "/v1/tokens/shop", status=204)
new.send("PATCH", "/v1/configuration", {"default_partitions": 5})
new.restore(
    archive.where,
    "--tokens",
    "--no-tables",
    status=2,
    says=f"--cluster {old_id}  # another cluster; archived at 2",
)
new.restore(
    archive.where,
    "--tokens",
    "--no-tables",
    "--cluster",
    old_id,
    status=1,
    says="add --lose tokens",
)
check(
    new.tokens()["shop"] == tokens["shop"]
    and new.settings()["default_partitions"][0] == 5,
    "--tokens alone",
)

# A token that looks like the saved one is not the same. Only the saved one counts as restored.
old_tokens = ("--tokens", "--no-tables", "--cluster", old_id)
new.send("DELETE", "/v1/tokens/twin", status=204)
new.restore(archive.where, *old_tokens, says="token shop is already there")
new.send("DELETE", "/v1/tokens/twin", status=204)
looks = {member: value for member, value in tokens["twin"].items() if value}
new.send("POST", "/v1/tokens", {**looks, "sha256": "5a" * 32}, 201)
check(new.tokens()["twin"] == tokens["twin"], "the two tokens do not look alike")
for more in (), ("--dry-run",):
    new.restore(
        archive.where,
        *old_tokens,
        *more,
        status=1,
        says="token twin is left out: this cluster has another one",
    )

# A rebuild loses the tokens, but not those in the archive. One that is then restored and deleted stays deleted.
own = (
    "--tokens",
    "--no-tables",
    "--cluster",
    new.send("GET", "/v1/cluster")["cluster_id"],
)


def archived_tokens():
    return new.restore(archive.where, *own, "--dry-run", "-o", "table") + new.complaint


new.send("POST", "/v1/tokens", {"name": "last", "role": "viewer"}, 201)
shortly("the tokens are archived", lambda: "token last " in archived_tokens())
new.stop()
shutil.rmtree(new.work + "/data/consensus")
new.ready = lambda: True  # not before the rebuild
new.start()
shortly(
    "the metadata is rebuilt",
    lambda: new.ask("POST", "/v1/cluster/rebuild", "{}", wire.JSON).status == 200,
)
shortly(
    "a new token",
    lambda: new.ask(
        "POST", "/v1/tokens", '{"name": "since", "role": "viewer"}', wire.JSON
    ).status
    == 201,
)
shortly("it is archived", lambda: "token since " in archived_tokens())
new.restore(
    archive.where,
    "--no-tables",
    "--tokens",
    status=2,
    says=f"--cluster {own[-1]}  # this cluster",
)  # as in disks.md
check(
    list(new.tokens()) == ["since"],
    "after a rebuild, it takes the tokens of the former cluster",
)
new.stop()
archiving, new.sets = new.sets, tuple(
    s for s in new.sets if ".backup." not in s
)  # the archiver never sees the token restored
new.start()
shortly("the server serves", lambda: new.ask("GET", "/v1/tokens").status == 200)
new.restore(archive.where, *own)
check(
    {"last", "shop", "since"} <= set(new.tokens()),
    f"the tokens after a rebuild: {new.tokens()}",
)
new.send("DELETE", "/v1/tokens/last", status=204)
new.stop()
new.sets = archiving
new.start()
shortly(
    "a new token",
    lambda: new.ask(
        "POST", "/v1/tokens", '{"name": "later", "role": "viewer"}', wire.JSON
    ).status
    == 201,
)
shortly("the restored tokens are archived", lambda: "token later " in archived_tokens())
check(
    "token last" not in archived_tokens(),
    f"a deleted token is in the archive: {archived_tokens()}",
)
new.stop()

# A token that is refused does not cost the others.
setup = f"{archive.where}/setup/{old_id}.lz4"
head = json.loads(subprocess.check_output(["lz4", "-dc", setup]))
head["tokens"].insert(0, {**veteran, "name": "odd", "role": "emperor"})
subprocess.run(
    ["lz4", "-qf", "-", setup], input=json.dumps(head) + "\n", text=True, check=True
)
picky = Server()
picky.restore(
    archive.where,
    "--tokens",
    "--no-tables",
    "--cluster",
    old_id,
    status=1,
    says="unlike the others: odd",
)
check(
    {"shop", "veteran"} <= set(picky.tokens()),
    "the tokens after a refused one are missing",
)
picky.stop()

third = Server()
third.restore(archive.where, "--settings", "--no-tables", status=2, says="--cluster")
for name in archive.files("setup/*"):
    os.unlink(f"{archive.where}/{name}")
third.restore(
    archive.where,
    "--settings",
    "--no-tables",
    status=None,
    says="has no settings and tokens",
)
check(third.is_new(), "a refused restore has written something")
third.stop()
