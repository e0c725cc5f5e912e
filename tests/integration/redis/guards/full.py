# SPDX-License-Identifier: MIT
"""Each command that writes, with large arguments, on a server that is nearly full; see README.md.

    full.py SOURCE_DIR BUILD_DIR [COMMAND..]

With commands, it tries only those, and only large members."""
import os
import shutil
import sys
from pathlib import Path

from examples import GROWING, PATIENT, ROWS, SIZE_OF, Client, Data, Error, Row, Server, check, check_complete, enter_container, shortly

CONTAINER, LIMIT = 128 << 20, 96 << 20
BALLAST = os.urandom(250_000)
REPEATS = 24  # of a command that adds, unless it is refused before
REMOVED_MAX = 15_000  # each member rewrites a leaf, which takes 1 KiB of the 16 MiB that a removal may use
SHAPES = [Data(count=30_000, size=900, times=1_000), Data(count=200_000, size=24, times=20_000)]


def resident(server: Server, name: str) -> int:
    return int(Path(f"/proc/{server.process.pid}/status").read_text(encoding="ascii").split(name + ":")[1].split()[0]) << 10


def key_of(row: Row) -> str:
    return next((word for word in row.words if word in SIZE_OF), "list")


def add_ballast(r: Client, up_to: int) -> None:
    while int(r.info("kvs_memory_bytes")) < up_to and r("SET", os.urandom(8), BALLAST) == "OK":
        pass


def contents(r: Client) -> list[object]:
    return r.pipeline([["DBSIZE"], ["XINFO", "GROUPS", "stream"], *([size, key] for key, size in SIZE_OF.items())])


def run(r: Client, data: Data, row: Row) -> str:
    if row.kind == "frees":
        add_ballast(r, 2 * LIMIT)
    for count in range(REPEATS if row.kind == "adds" else 1):
        before, reply = contents(r), r(*data.command(row))
        if isinstance(reply, Error) and row.words[0] == "ZREM" and data.times > REMOVED_MAX:
            check("memory_limit" in reply and contents(r) == before, f"{row}: {reply}")
            reply = r(*data.command(row)[:2 + REMOVED_MAX])
        if isinstance(reply, Error):
            check("memory_limit" in reply and row.kind == "adds", f"{row}: {reply}")
            check(contents(r) == before, f"{row} was refused, but has changed something")
            return f"refused after {count}"
    return "done"


def trials(data: Data, key: str, rows: list[Row]) -> list[str]:
    """Each row gets a new process, on a copy of the same data. Returns those that took too much."""
    server = Server(PATIENT, "plugins.persistence.wal={sync: os, segment_size: 16MiB}", "plugins.transport.resp.retry_timeout=1m")
    r, wrong = server.client(), []
    check_complete(r)
    check(int(r.info("kvs_memory_limit_bytes")) == LIMIT, "the limit does not follow the container")
    idle = resident(server, "VmRSS")
    data.prepare(r)
    data.fill(r, key)
    add_ballast(r, LIMIT * 9 // 10)
    server.stop()
    os.rename(server.work + "/data", server.work + "/filled")
    for row in rows:
        shutil.copytree(server.work + "/filled", server.work + "/data")
        server.start()
        r = server.client()
        shortly("the server has measured its data", lambda r=r: int(r.info("kvs_memory_bytes")) > LIMIT // 2)
        outcome, left, peaks = run(r, data, row), contents(r), [resident(server, "VmHWM")]
        server.kill()
        server.start()
        check(contents(server.client()) == left, f"{row}: the restart has changed something")
        peaks.append(resident(server, "VmHWM"))
        server.kill()
        shutil.rmtree(server.work + "/data")
        line = f"{row}, members of {data.size} bytes: {outcome}; " + " and ".join(f"{(peak - idle) / LIMIT:.2f}" for peak in peaks)
        print(line, flush=True)
        wrong += [line] if max(peaks) - idle > CONTAINER else []
    shutil.rmtree(server.work + "/filled")
    Server.running.clear()
    return wrong


def crowd() -> None:
    """The scripts of many databases share one room."""
    server = Server(PATIENT, "plugins.persistence.wal.sync=os", "plugins.service.storage.procedures.turn=1ms")
    clients = [server.client() for _ in range(8)]
    for number, r in enumerate(clients):
        r.pipeline([["SELECT", number], ["EVAL", "redis.call('set', 'mark', 1)", 0]])
    idle = resident(server, "VmRSS")
    add_ballast(clients[0], LIMIT * 9 // 10)
    for r in clients:
        r.send("EVAL", GROWING, 1, "k" * 200, LIMIT)
    check(all("memory_limit" in r.read() for r in clients), "a script without end is not refused")
    peak = resident(server, "VmHWM") - idle
    print(f"scripts in {len(clients)} databases: {peak / LIMIT:.2f}")
    check(peak <= LIMIT * 6 // 5, "together they take too much, or freed pages stay resident")  # work in progress may take a sixth
    shortly("their room is free again", lambda: clients[1]("SET", "again", BALLAST * 16) == "OK")
    server.stop()


def main() -> None:
    enter_container(CONTAINER)
    crowd()
    rows = [row for row in ROWS if row.kind in ("adds", "frees") and row.words[0] in (sys.argv[3:] or row.words)]
    wrong = [line for data in (SHAPES[:1] if sys.argv[3:] else SHAPES) for key in sorted(set(map(key_of, rows)))
             for line in trials(data, key, [row for row in rows if key_of(row) == key])]
    check(not wrong, "\n".join(["resident memory, in parts of the limit, with the command and in the restart:", *wrong]))


main()
