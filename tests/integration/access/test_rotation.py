# SPDX-License-Identifier: MIT
"""The trail stays within its room, and each line is in it or counted."""
import atexit
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from company import BUILD, await_line, finding, lines_of
from harness import shortly
from world import Server, path, tls, with_tokens

SMALL = {"rotate_size": "64KiB", "keep_files": 2}


def start(**options: object) -> Server:
    return Server(*tls(), *with_tokens(), f"plugins.access.audit={json.dumps(options)}")


def restart(server: Server) -> None:
    server.start()
    shortly("kvsd is ready", server.ready)


def be_refused(server: Server, count: int) -> None:
    stranger = server.redis()
    for _ in range(count // 500):
        stranger.pipeline([("GET", "k")] * 500)


def accounted(*files: Path) -> int:
    return sum(line.get("lost", line.get("discarded", 1)) for line in lines_of(*files))


def test_a_new_server_rotates_and_counts() -> None:
    server = start(**SMALL)
    data = Path(server.work, "data")
    foreign = [
        data / "audit.jsonl.1",
        data / "audit.jsonl.20270104",
        data / "audit.jsonl.01",
    ]
    for file in foreign:
        file.touch()
    for _ in range(2):
        be_refused(server, 3000)
        server.stop()
        restart(server)
    server.stop()
    assert len(list(data.glob("audit.jsonl.*Z"))) == 2
    assert all(file.exists() for file in foreign)
    assert accounted(*data.glob("audit.jsonl*")) == 6000


def test_an_upgraded_server_deletes_nothing() -> None:
    server = start(**SMALL)
    server.stop()
    Path(server.work, "data/first-format").write_text("7\n")
    restart(server)
    be_refused(server, 3000)
    server.stop()
    assert len(lines_of(Path(server.work, "data/audit.jsonl"))) == 3000


def test_it_notices_that_its_file_is_gone() -> None:
    server = start()
    trail = Path(server.work, "data/audit.jsonl")
    for remove, event in (
        (trail.unlink, "deleted"),
        (lambda: trail.rename(path("old")), "moved"),
    ):
        remove()
        server.redis()("GET", "k")
        await_line(server, action="GET")
        shortly("the log says so", lambda: f"event=file_{event}" in server.log())
    server.stop()


def test_the_reader_of_a_pipe_can_make_it_again(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    server = start(file=str(pipe))
    pipe.unlink()
    os.close(reader)
    server.redis()("GET", "k")
    shortly("it has noticed", lambda: "event=write_failed" in server.log())
    os.mkfifo(pipe)
    with pipe.open() as lines:
        assert json.loads(lines.readline())["action"] == "GET"
    server.stop()


def test_what_a_shutdown_loses_is_counted_after_it(tmp_path: Path) -> None:
    trail = tmp_path / "trail"
    trail.symlink_to("/dev/full")
    server = start(file=str(trail), buffer_size="64KiB")
    be_refused(server, 1000)
    shortly("the status says so", lambda: finding(server, "trail_failing"))
    server.stop()
    trail.unlink()
    restart(server)
    server.stop()
    assert accounted(trail) == 1000


def test_a_crash_leaves_a_mark() -> None:
    server = start()
    for end in server.stop, server.kill, server.stop:
        end()
        restart(server)
    server.stop()
    (line,) = lines_of(Path(server.work, "data/audit.jsonl"))
    assert (line["lost"], line["crashed"]) == (0, True)


def test_what_has_waited_at_a_crash_is_counted_after_it(tmp_path: Path) -> None:
    trail = tmp_path / "trail"
    trail.symlink_to("/dev/full")
    server = start(file=str(trail), buffer_size="64KiB")
    be_refused(server, 1000)
    (ledger,) = Path(server.work, "data").glob("trail-lost-*")
    shortly("a tick", lambda: ledger.read_bytes()[:8] == (1000).to_bytes(8, "little"))
    for end in server.kill, server.kill, server.stop:
        end()
        restart(server)
    trail.unlink()
    server.reload()
    server.stop()
    assert [(one["lost"], one["crashed"]) for one in lines_of(trail)] == [(1000, True)]
    assert not ledger.exists()


def test_rotated_files_can_be_moved_away(tmp_path: Path) -> None:
    server = start(rotate_size="64KiB", keep_files=100)
    data = Path(server.work, "data")
    for _ in range(3):
        be_refused(server, 1000)
        shortly("it has rotated", lambda: any(data.glob("audit.jsonl.*")))
        for file in data.glob("audit.jsonl.*"):
            shutil.move(file, tmp_path / file.name)
    server.stop()
    assert len(lines_of(*tmp_path.iterdir(), *data.glob("audit.jsonl*"))) == 3000


@pytest.mark.parametrize("rotate", ["size", "never"])
def test_it_leaves_the_tables_their_room(rotate: str) -> None:
    if "KVS_OWN_MOUNTS" not in os.environ:
        unshare = ["unshare", "-m" if os.getuid() == 0 else "-rm"]
        if subprocess.run([*unshare, "true"], check=False).returncode != 0:
            pytest.skip("no mount namespace can be made here")
        again = [
            sys.executable,
            "-Bm",
            "pytest",
            __file__,
            f"--build={BUILD}",
            f"-kroom and {rotate}",
        ]
        subprocess.run([*unshare, "env", "KVS_OWN_MOUNTS=1", *again], check=True)
        return
    server = start(rotate=rotate, keep_files=1000)
    server.stop()
    data = Path(server.work, "data")
    subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=64m,mode=700", "kvs", data], check=True
    )
    atexit.register(subprocess.run, ["umount", "-l", data])
    restart(server)
    (data / "tables").write_bytes(
        bytes(max(0, shutil.disk_usage(data).free - (12 << 20)))
    )
    be_refused(server, 30000)
    server.stop()
    assert (
        2 << 20
        < sum(file.stat().st_size for file in data.glob("audit*"))
        < 4.2 * (1 << 20)
    )
    server.start("plugins.access.audit.rotate=size")
    server.stop()
    assert sum(file.stat().st_size for file in data.glob("audit*")) > 2 << 20
    (data / "tables").unlink()
    restart(server)
    server.stop()
    assert accounted(*data.glob("audit*")) == 30000
