# SPDX-License-Identifier: MIT
"""Metadata that was set back leaves the tokens in the archive as they were last: the steps of sdk/manual/disks.md.

    setback.py SOURCE_DIR BUILD_DIR"""
import shutil

from guarded import Server
from world import Folder, check, until, wire

TOKENS = "--no-tables", "--tokens"


def archived_tokens():
    return server.restore(archive.where, *TOKENS, "--dry-run", "-o", "table", status=None) + server.complaint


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
until(lambda: "token newer " in archived_tokens(), "the tokens are archived")
server.archived("u")

server.stop()
shutil.rmtree(metadata)
shutil.copytree(older, metadata)
server.ready = lambda: True  # not before the rebuild
server.start()
until(lambda: has_reason("metadata_set_back"), "the setback is noticed")
until(lambda: "error" in server.report(), "the archiver has had a turn")
refusal = server.ask("POST", "/v1/cluster/recover", '{"accept_data_loss": true}', wire.JSON)
check("cluster rebuild" in wire.expect(refusal, 409).json()["detail"], "only a rebuild keeps the renaming")

server.stop()
shutil.rmtree(metadata)
server.start()
until(lambda: server.ask("POST", "/v1/cluster/rebuild", "{}", wire.JSON).status == 200, "the metadata is rebuilt")
server.archived("u")
server.restore(archive.where, *TOKENS)
check(list(server.tokens()) == ["newer"], f"the tokens are {list(server.tokens())}")
server.stop()
