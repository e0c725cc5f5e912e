#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A command costs what its job needs. Each one runs in two databases, of which the second has 100 times as many keys, members and
bytes in its string. Where Redis documents a constant or logarithmic time, instructions and journal bytes must not follow the size.

    costs.py SOURCE_DIR BUILD_DIR [COMMAND..]      callgrind counts the instructions of the procedure"""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from cases import CASES, filling, listed, words_of
from counting import SLOW, instructions, journal_bytes, restart_counted
from world import PATIENT, Error, Server, check

SIZES, TIMES, FACTOR = (300, 30000), 8, 4
SLACK = {"instructions": 20000, "journal bytes": 4096}  # a block of members is read or written as a whole
# Their time follows the size in Redis, too; or they have no size to vary.
OTHERS = """KEYS FLUSHDB FLUSHALL COPY MOVE DUMP RESTORE LCS BITOP HGETALL HKEYS HVALS SMEMBERS SUNION SUNIONSTORE ZUNION ZUNIONSTORE
PFADD PFCOUNT PFMERGE""".split()
GROUPS = "string", "bitmap", "hash", "set", "sortedset", "list", "stream", "geo", "hyperloglog"


def fill(c, size):
    commands = filling(size)
    for first in range(0, len(commands), 500):
        check(not any(isinstance(reply, Error) for reply in c.pipeline(commands[first:first + 500])), "the data was refused")


def counts(c):
    """All so far."""
    totals["instructions"] += instructions(server, c)
    totals["journal bytes"] = journal_bytes(server)
    return dict(totals)


def cost(c, size, case):
    before = dict(totals)
    for i in range(TIMES):
        words = words_of(case, size, i)
        reply = c(*words)
        check(not isinstance(reply, Error), f"{words}: {reply}")
    return {what: (count - before[what]) // TIMES for what, count in counts(c).items()}


server = Server(PATIENT, *SLOW)
for database, size in enumerate(SIZES):
    client = server.client()
    client("SELECT", database)
    client("SET", "n", 0)
    server.send("PATCH", f"/v1/tables/redis-{database}", {"split_above_bytes": 2048})  # otherwise strings are written as a whole
    fill(client, size)
known = {row[0].decode().upper() for row in client("COMMAND") if any(f"@{group}" in str(row[6]) for group in GROUPS)}
cases = listed(CASES)
missing = known - {case.split()[0] for case in cases} - set(OTHERS)
check(len(known) > 100 and not missing, f"these commands have no case: {sorted(missing)}")
restart_counted(server, "--collect-atstart=no", "--toggle-collect=redis_run")
clients = [server.client() for _ in SIZES]
clients[1]("SELECT", 1)
totals, wrong = dict.fromkeys(SLACK, 0), []
counts(clients[0])
for case in cases:
    if len(sys.argv) > 3 and case.split()[0] not in sys.argv[3:]:
        continue
    small, large = (cost(c, size, case) for c, size in zip(clients, SIZES))
    check(small["instructions"] > 0, f"{case}: callgrind has counted nothing")
    wrong += [f"{case}: {small[what]} {what}, and {large[what]} with 100 times the data"
              for what, slack in SLACK.items() if large[what] > FACTOR * small[what] + slack]
check(not wrong, "\n".join(["", *wrong]))
print(f"costs: {len(cases)} cases do not follow the size")
