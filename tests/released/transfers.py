# SPDX-License-Identifier: MIT
"""Data that releases since 0.11.0 can store: transactions, with their responses, their changes and their archive.

The server is killed while transfers run, so its journal ends with intents and decisions."""
import contextlib
import http.client
import itertools
import signal
import threading
import time
from typing import Any

from released import PATIENT, Server, same, until

Json = dict[str, Any]
FILES = ["transfers", "transfers-archive", "transfers-backup"]
TABLES = ("checking", "savings")
ACCOUNTS = 8


def server_of(source: str, build: str, folder: str) -> Server:
    archive = f"{{to: {folder}/transfers-archive, changes_every: 50ms, every: 3650d, keep: 3650d}}"
    return Server(
        source,
        build,
        "standalone",
        folder + "/transfers",
        PATIENT,
        "plugins.service.backup=" + archive,
        "plugins.persistence.wal={segment_size: 1MiB, keep_time: 3650d}",
    )


def transfer(server: Server, number: int) -> None:
    operations = [
        {
            "table": "checking",
            "op": "add",
            "key": f"a{number % ACCOUNTS}",
            "by": -number,
        },
        {
            "table": "savings",
            "op": "add",
            "key": f"a{number * 3 % ACCOUNTS}",
            "by": number,
        },
    ]
    server.want(
        200,
        "POST",
        "/v1/transactions",
        operations,
        {"Idempotency-Key": f"transfer-{number}"},
    )


def transfer_until_killed(server: Server, first: int) -> None:
    with contextlib.suppress(OSError, http.client.HTTPException):
        for number in itertools.count(first, ACCOUNTS):
            transfer(server, number)


def balances(server: Server, suffix: str = "") -> list[int]:
    for table in TABLES:
        server.until_led(table + suffix)
    return [
        int(item["value"])
        for table in TABLES
        for item in server.all(f"/v1/tables/{table}{suffix}/items")
    ]


def changes(server: Server, cursor: str) -> list[Any]:
    page = server.want(200, "GET", "/v1/tables/savings/changes?after=" + cursor)[1]
    return [
        [change["key"], change["version"], change["transaction"]]
        for change in page["changes"]
    ]


def record(source: str, build: str, folder: str) -> Json:
    with server_of(source, build, folder) as server:
        for table in TABLES:
            until(
                "the table exists",
                lambda: server.ask(
                    "POST", "/v1/tables", {"name": table, "partitions": 4}
                )[0]
                == 201,
            )
            server.until_led(table)
        cursor = server.want(200, "GET", "/v1/tables/savings/changes")[1]["next"]
        for number in range(1, 41):
            transfer(server, number)
            if number == 20:
                server.snapshot()
        server.kvsctl("backup", folder + "/transfers-backup")
        time.sleep(5)  # for the archive; only while recording
        kept = {
            "cursor": cursor,
            "changes": changes(server, cursor),
            "balances": balances(server),
            "moment": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 1)),
        }
        time.sleep(3)
        for first in range(100, 100 + ACCOUNTS):
            threading.Thread(target=transfer_until_killed, args=(server, first)).start()
        time.sleep(0.1)
        server.stop(signal.SIGKILL)
    return kept


def look(source: str, build: str, folder: str, kept: Json) -> None:
    with server_of(source, build, folder) as server:
        now = balances(server)
        same(
            [len(now), sum(now)],
            [2 * ACCOUNTS, 0],
            "the number of accounts, and their sum",
        )
        found = changes(server, kept["cursor"])
        same(
            [change for change in kept["changes"] if change not in found],
            [],
            "the missing changes",
        )
        for suffix, words in (
            ("-b", [folder + "/transfers-backup"]),
            ("-a", [folder + "/transfers-archive", "--at", kept["moment"]]),
        ):
            server.kvsctl(
                "restore", *words, *(f"{table}={table}{suffix}" for table in TABLES)
            )
            same(
                balances(server, suffix), kept["balances"], "restored from " + words[0]
            )
        transfer(server, 0)
