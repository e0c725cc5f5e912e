# SPDX-License-Identifier: MIT
"""What `kvsctl import` stores of each file in imports.json, and whether it succeeds."""
import os
import time
from typing import Any

from released import Server, cases

Json = dict[str, Any]
YEAR_MS = 365 * 86400000


def index_of(text: str) -> Json:
    return dict(zip(("name", "type", "path"), text.split(":")))


def stored(item: Json) -> str:
    """An item in one line, so that it is compared as a whole. Near deadlines count from the import; ba76ec6 was off by a little."""
    parts = [item.get("value", item.get("value_base64")), item.get("content_type")]
    if item.get("expires_at"):
        parts.append("expires soon" if item["expires_at"] < time.time() * 1000 + YEAR_MS else f"expires {round(item['expires_at'] / 50) * 50}")
    if item.get("partition_key", item.get("key")) != item.get("key"):
        parts.append("in " + item["partition_key"])
    parts += [f"{name}={entries}" for name, entries in sorted((item.get("indexes") or {}).items())]
    return " | ".join(map(str, parts))


def observe(source: str, build: str, folder: str) -> Json | None:
    if not os.path.exists(build + "/bin/kvsctl"):
        return None
    results = {}
    with Server(source, build, "standalone", folder + "/imports", "plugins.persistence.wal.sync=os") as server:
        for number, (name, case) in enumerate(cases("imports").items()):
            table = f"t{number}"
            server.want(201, "POST", "/v1/tables",
                        {"name": table, "partitions": 1, "indexes": [index_of(i) for i in case.get("indexes", [])]})
            done = server.kvsctl("import", table, *case.get("flags", "").split(), status=None,
                                 input=case["input"].encode(case.get("encoding", "utf-8")))
            items = server.all(f"/v1/tables/{table}/items")
            if done.returncode == 0 or items:  # what it has refused entirely may work later
                results[name] = {"succeeds": done.returncode == 0, "count": len(items),
                                 "items": {i.get("key", i.get("key_base64")): stored(i) for i in items}}
    return results
