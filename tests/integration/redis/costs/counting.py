# SPDX-License-Identifier: MIT
"""Counts the instructions of a server with callgrind. Without valgrind, the test is skipped."""
import glob
import os
import re
import shutil
import sys

# Under callgrind, a server is too slow for the usual timeouts.
SLOW = "plugins.service.metadata.session_timeout=10m", "plugins.service.storage.procedures.turn=1m"
# Otherwise callgrind counts each byte of a large memset, which would hide small costs.
TUNABLES = "GLIBC_TUNABLES=glibc.cpu.x86_rep_stosb_threshold=1000000000:glibc.cpu.x86_rep_movsb_threshold=1000000000"

if shutil.which("valgrind") is None:
    print("skipped: there is no valgrind")
    sys.exit(77)


def restart_counted(server, *options):
    server.stop()
    server.wrapper = ["env", TUNABLES, "valgrind", "-q", "--tool=callgrind", "--dump-before=cmd_time",
                      f"--callgrind-out-file={server.work}/callgrind", *options]
    server.start()
    server.wrapper = ()


def instructions(server, client):
    """Those since the last call. TIME makes callgrind write them to a file."""
    client("TIME")
    count = 0
    for name in glob.glob(server.work + "/callgrind.*"):
        with open(name, encoding="utf-8") as f:
            count += int(re.search(r"^totals: (\d+)", f.read(), re.M)[1])
        os.unlink(name)
    return count


def journal_bytes(server):
    """All so far."""
    return int(server.metric("kvs_wal_write_bytes_total"))
