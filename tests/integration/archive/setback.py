# SPDX-License-Identifier: MIT
"""Metadata that was set back leaves the tokens in the archive as they were last: the steps of sdk/manual/disks.md.

    setback.py SOURCE_DIR BUILD_DIR"""
import shutil

from guarded import Server
from world import Folder, check, now, shortly, wire

TOKENS = "--no-tables", "--tokens"


def archived_tokens():
    return server.restore(archive.where, *TOKENS, "--dry-run", "-o", "table", status=None) + server.complaint


def set_back(folder, copy):
    server.stop()
    shutil.rmtree(folder)
    shutil.copytree(copy, folder)


def has_reason(code):
    answer = server.ask("GET", "/v1/cluster")
    return answer.status == 200 and any(reason["code"] == code for reason in answer.json()["reasons"])


archive = Folder("archive")
server = Server(archive)
metadata, older = server.work + "/data/consensus", server.work + "/older"
server.send("POST", "/v1/tables", {"name": "t", "partitions": 1}, 201)
server.send("POST", "/v1/tokens", {"name": "leaked", "role": "admin"}, 201)
server.stop()
shutil.copytree(metadata, older)
server.start()
server.send("DELETE", "/v1/tokens/leaked", status=204)
server.send("POST", "/v1/tokens", {"name": "newer", "role": "writer"}, 201)
server.send("POST", "/v1/tables/t/rename", {"name": "u"})
shortly("the tokens are archived", lambda: "token newer " in archived_tokens())
server.archived("u")

set_back(metadata, older)
server.ready = lambda: True  # not before the rebuild
server.start()
shortly("the setback is noticed", lambda: has_reason("metadata_set_back"))
shortly("the archiver has had a turn", lambda: "error" in server.report())
refusal = server.ask("POST", "/v1/cluster/recover", '{"accept_data_loss": true}', wire.JSON)
check("cluster rebuild" in wire.expect(refusal, 409).json()["detail"], "only a rebuild keeps the renaming")

server.stop()
shutil.rmtree(metadata)
server.start()
shortly("the metadata is rebuilt", lambda: server.ask("POST", "/v1/cluster/rebuild", "{}", wire.JSON).status == 200)
server.archived("u")
server.restore(archive.where, *TOKENS)
check(list(server.tokens()) == ["newer"], f"the tokens are {list(server.tokens())}")
server.stop()

# The whole server is set back, so only the archive can notice it.
data, whole = server.work + "/data", server.work + "/whole"
shutil.copytree(data, whole)
server.start()
shortly("a token is deleted", lambda: server.ask("DELETE", "/v1/tokens/newer").status == 204)
server.send("PATCH", "/v1/configuration", {"default_partitions": 3})
server.send("POST", "/v1/tokens", {"name": "newest", "role": "writer"}, 201)
shortly("the tokens are archived", lambda: "token newest " in archived_tokens())
set_back(data, whole)
server.start()
shortly("the server serves", lambda: server.ask("GET", "/v1/tables/u/items/k").status == 404)
started = now()
shortly("the archiver has had a turn", lambda: server.range_of("u").get("until", 0) > started)
said = server.restore(archive.where, *TOKENS, "--settings", "--dry-run", "-o", "table") + server.complaint
check("token newest" in said and "token newer" not in said and "default_partitions" in said, f"the archive has {said}")

# It stays in service, so the archive follows it after late_after.
server.stop()
server.sets += ("plugins.service.backup.late_after=1s",)
server.start()
shortly("the archive follows the server", lambda: "token newer " in archived_tokens())
server.stop()
