# SPDX-License-Identifier: MIT
"""What a restore of a million keys costs. With -s, it prints the figures."""
import contextlib
import os
import random
import subprocess
import time
from pathlib import Path

from harness import Cluster
from regions import archived, archiving, report, started

SET = b"*3\r\n$3\r\nSET\r\n$12\r\nkey:%08d\r\n$100\r\n%s\r\n"


def write_all(s):
    commands = b"".join(SET % (n, random.randbytes(100)) for n in range(1000000))
    words = ["redis-cli", "-h", "127.0.0.1", "-p", str(s.ports["resp"]), "--pipe"]
    subprocess.run(words, input=commands, check=True, capture_output=True)
    archived(s)


def temporary_bytes(pid):
    with contextlib.suppress(OSError):
        files = Path(f"/proc/{pid}/fd").iterdir()
        return sum(
            512 * f.stat().st_blocks for f in files if "kvsctl-" in os.readlink(f)
        )
    return 0


def restore(s, archive):
    """Returns the peak of its temporary files."""
    with Cluster(1, version=(s.cluster.source, s.cluster.build)) as west:
        west.create("ready")
        words = west.any().kvsctl_words("restore", archive, "redis-0")
        peak, before = 0, sum(os.times()[2:4])
        with subprocess.Popen(words) as process:
            while process.poll() is None:
                peak = max(peak, temporary_bytes(process.pid))
                time.sleep(0.02)
        assert process.returncode == 0
    seconds, read = sum(os.times()[2:4]) - before, report(s)["redis-0"]["restore_bytes"]
    print(f"{seconds:.1f} processor seconds, {read} bytes read, {peak} in TMPDIR")
    return peak


def test_temporary_files_stay_small(cluster):
    c = cluster(1, transports=["resp"])
    (archive,) = archiving(c, changes_every="1s")
    s = started(c)
    c.create("redis-0")
    s.redis()
    write_all(s)
    assert s.ctl("archive", "backup", "redis-0")[0] == 0
    assert 100e6 < restore(s, archive) < 200e6
    write_all(s)
    assert restore(s, archive) < 400e6
