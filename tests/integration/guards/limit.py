# SPDX-License-Identifier: MIT
"""The memory_limit changes while the server runs, and each table reports its share; see README.md."""
import signal
import sys
import tempfile
from pathlib import Path

from examples import Server, check, enter_container, until

MIB, PAGE = 1 << 20, "x" * 100_000


def set_limit(limit: int) -> None:
    (folder / "conf.d/limit.yaml").write_text(f"plugins: {{service: {{storage: {{memory_limit: {limit}}}}}}}\n", encoding="ascii")
    server.signal(signal.SIGHUP)


def await_limit(limit: int) -> None:
    until(lambda: server.metric("kvs_storage_memory_limit_bytes") == limit, f"the limit is {limit}")


def put(table: str, key: int) -> int:
    return int(server.ask("PUT", f"/v1/tables/{table}/items/{key}", PAGE).status)


def reported(table: str) -> int:
    """The memory of a table once its replicas, its usage and its metric agree, otherwise 0."""
    report = server.send("GET", f"/v1/tables/{table}/partitions")
    figures = {sum(p["replica_status"][0]["memory_bytes"] for p in report["partitions"]), report["usage"][0]["memory_bytes"],
               int(server.metric(f'kvs_table_memory_bytes{{table="{table}"}}'))}
    return int(figures.pop()) if len(figures) == 1 else 0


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
    until(lambda: 0 < reported("cache") < 2 * MIB, "the cache gives way to a lower limit")
    set_limit(2 * MIB)
    await_limit(2 * MIB)
    check(put("kept", 30) == 507 and len(server.send("GET", "/v1/tables/kept/items?values=false")["items"]) == 30, "below the data")
    set_limit(8 * MIB)
    until(lambda: put("kept", 30) == 201, "a higher limit takes writes")
    check("needs_restart" not in server.log(), "a restart is asked for")

    until(lambda: reported("kept") > 31 * len(PAGE), "the table reports its items")
    server.send("POST", "/v1/tables/kept/batch", [{"op": "put", "key": f"n{i}", "value": str(list(range(50)))} for i in range(200)])
    before = server.send("GET", "/v1/tables/kept/partitions")["usage"][0]["memory_bytes"]
    server.send("PATCH", "/v1/tables/kept", {"add_indexes": [{"name": "n", "type": "number", "path": "/0"}]})
    until(lambda: reported("kept") > before + 200 * 10, "the table reports its index")
    until(lambda: 0 <= server.metric("kvs_storage_memory_bytes") - reported("kept") - reported("cache") < len(PAGE), "the tables add up")

    set_limit(0)
    await_limit(48 * MIB)
    for file in ("memory.high", "memory/memory.limit_in_bytes"):
        Path("/sys/fs/cgroup", file).write_text(f"{32 * MIB}\n", encoding="ascii")
    await_limit(24 * MIB)
    server.stop()
