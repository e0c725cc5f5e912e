# SPDX-License-Identifier: MIT
"""The first map with a table shows that a new server is standalone. Only then do clients
keep the address that they were given, which may be that of a forwarded port."""
import sys

sys.path.insert(0, sys.argv[1] + "/tests/lib")
from harness import Single
from wire import check

for _ in range(5):
    server = Single(sys.argv[1:3])
    server.api("POST", "/v1/tables", {"name": "notes"})
    found = server.api("GET", "/v1/metadata")
    members, nodes = ([s["id"] for s in found[kind]] for kind in ("members", "nodes"))
    check(members == nodes == ["standalone-1"], f"members {members}, nodes {nodes}")
    server.stop()
