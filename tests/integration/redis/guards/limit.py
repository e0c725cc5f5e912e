# SPDX-License-Identifier: MIT
"""The memory_limit changes while the server runs, and each table reports its share; see README.md."""
import signal
import sys
import tempfile
from pathlib import Path

from examples import Server, check, enter_container, shortly

MIB, PAGE = 1 << 20, "x" * 100_000


def set_limit(limit: int) -> None:
    (folder / "conf.d/limit.yaml").write_text(f"plugins: {{service: {{storage: {{memory_limit: {limit}}}}}}}\n", encoding="ascii")
    server.signal(signal.SIGHUP)


def await_limit(limit: int) -> None:
    shortly(f"the limit is {limit}", lambda: server.metric("kvs_storage_memory_limit_bytes") == limit)


def put(table: str, key: int) -> int:
    return int(server.ask("PUT", f"/v1/tables/{table}/items/{key}", PAGE).status)


def reported(table: str) -> int:
    """The memory of a table once its replicas, its usage and its metric agree, otherwise 0."""
    report = server.send("GET", f"/v1/tables/{table}/partitions")
    figures = {sum(p["replica_status"][0]["memory_bytes"] for p in report["partitions"]), report["usage"][0]["memory_bytes"],
               int(server.metric(f'kvs_table_memory_bytes{{table="{table}"}}'))}
    return int(figures.pop()) if len(figures) == 1 else 0


def excess() -> str:
    return "".join(s["text"] for s in server.send("GET", "/v1/cluster")["suggestions"] if s["code"] == "memory_limit_too_high")


enter_container(64 * MIB)
with tempfile.TemporaryDirectory() as name:
    folder = Path(name)
    (folder / "conf.d").mkdir()
    (folder / "kvs.yaml").write_bytes(Path(sys.argv[1], "etc/standalone.yaml").read_bytes())
    server = Server("node.reload_interval=100ms", "plugins.persistence.wal.sync=os", config=str(folder / "kvs.yaml"))
    await_limit(48 * MIB)
    server.send("POST", "/v1/tables", {"name": "kept", "partitions": 2}, 201)
    server.send("POST", "/v1/tables", {"name": "cache", "partitions": 2, "when_full": "evict"}, 201)
    check(all(put(table, key) == 201 for table in ("kept", "cache") for key in range(30)), "a write is refused")

    set_limit(5 * MIB)
    shortly("the cache gives way to a lower limit", lambda: 0 < reported("cache") < 2 * MIB)
    set_limit(2 * MIB)
    await_limit(2 * MIB)
    check(put("kept", 30) == 507 and len(server.send("GET", "/v1/tables/kept/items?values=false")["items"]) == 30, "below the data")
    set_limit(8 * MIB)
    shortly("a higher limit takes writes", lambda: put("kept", 30) == 201)
    check("needs_restart" not in server.log(), "a restart is asked for")

    shortly("the table reports its items", lambda: reported("kept") > 31 * len(PAGE))
    server.send("POST", "/v1/tables/kept/batch", [{"op": "put", "key": f"n{i}", "value": str(list(range(50)))} for i in range(200)])
    before = server.send("GET", "/v1/tables/kept/partitions")["usage"][0]["memory_bytes"]
    server.send("PATCH", "/v1/tables/kept", {"add_indexes": [{"name": "n", "type": "number", "path": "/0"}]})
    shortly("the table reports its index", lambda: reported("kept") > before + 200 * 10)
    shortly("the tables add up", lambda: 0 <= server.metric("kvs_storage_memory_bytes") - reported("kept") - reported("cache") < len(PAGE))

    check(excess() == "", "a limit within the container's is reported")
    set_limit(65 * MIB)
    shortly("the status names a limit above the container's", lambda: "65 MiB, but its container allows 64 MiB" in excess())
    set_limit(0)
    await_limit(48 * MIB)
    shortly("the status forgets that limit", lambda: excess() == "")
    for file in ("memory.high", "memory/memory.limit_in_bytes"):
        Path("/sys/fs/cgroup", file).write_text(f"{32 * MIB}\n", encoding="ascii")
    await_limit(24 * MIB)
    server.stop()
