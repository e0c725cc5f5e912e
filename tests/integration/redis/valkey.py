# SPDX-License-Identifier: MIT
"""Runs Valkey's Tcl suite against kvs, without the tests in valkey.txt. It is not part of the gate.

    valkey.py SOURCE_DIR BUILD_DIR VALKEY_SOURCE_DIR [UNIT..]

Some of the suite's tests name other hosts and ports. They are skipped, and all runs in a network namespace of its own."""
import os
import re
import shutil
import subprocess
import sys
import tempfile

from world import Server

UNITS = """type/string type/incr keyspace expire scan multi protocol scripting type/hash type/set type/list type/zset bitfield
    pubsub type/stream type/stream-cgroups hyperloglog functions""".split()
OPTIONS = ["--singledb", "--ignore-encoding", "--ignore-digest", "--durable", "--dont-clean", "--dont-pre-clean",
           "--tags", "-needs:repl -needs:debug -needs:save -needs:config-maxmemory -needs:config-resetstat -slow"]
NEVER = ["MULTI / EXEC with REPLICAOF", "exec with read commands and stale replica state change", "allow-stale shebang flag",
         "/fuzz|[Ss]tress|4906"]


def listed(unit):
    with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "valkey.txt"), encoding="utf-8") as f:
        return [line.rstrip("\n").split(": ", 1)[1] for line in f if line.startswith(f"  {unit}: ")]


def prepare(work):
    shutil.copytree(os.path.join(sys.argv[3], "tests"), os.path.join(work, "tests"))
    os.mkdir(os.path.join(work, "src"))
    os.symlink(shutil.which("false"), os.path.join(work, "src", "valkey-server"))  # it must exist, but is not started


def run(work, unit):
    """Returns the numbers of tests that have passed, are listed, and have failed."""
    # On a busy machine, large scripts and transactions of the suite would exceed the default times.
    server, names = Server("plugins.procedure.redis={scripts: {timeout: 30s}, commands: {timeout: 30s}, "
                           "pops: {turn_timeout: 30s}}"), listed(unit)
    client = server.client()
    host, port = client.sock.getpeername()
    client.close()
    skips = [word for name in NEVER + names for word in ("--skiptest", name)]
    done = subprocess.run(["tclsh", "tests/test_helper.tcl", "--host", host, "--port", str(port), "--single", "unit/" + unit,
                           *OPTIONS, *skips], cwd=work, env={**os.environ, "TERM": "dumb"}, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace", check=False)
    server.stop()
    lines = done.stdout.splitlines()
    skipped = [line[8:] for line in lines if line.startswith("[skip]: ") and line[8:] in names]
    failures = re.findall(r"^\[(?:err|exception|TIMEOUT)\].*\n.{0,300}", done.stdout, re.MULTILINE)
    failures += [f"listed, but not in the suite: {name}" for name in names if name not in skipped]
    if done.returncode != 0 and not failures:
        failures = [done.stdout[-1000:]]
    counts = sum(line.startswith("[ok]") for line in lines), len(skipped), len(failures)
    print(*failures, "%-12s %4d passed, %3d listed, %d failed" % (unit, *counts), sep="\n", flush=True)
    return counts


def main():
    if "KVS_IN_NAMESPACE" not in os.environ:
        os.environ["KVS_IN_NAMESPACE"] = "1"
        os.execvp("unshare", ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else []), sys.executable, *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory() as work:
        prepare(work)
        totals = [sum(column) for column in zip(*(run(work, unit) for unit in sys.argv[4:] or UNITS))]
    print("%-12s %4d passed, %3d listed, %d failed" % ("all", *totals))
    sys.exit(totals[2] > 0)


main()
