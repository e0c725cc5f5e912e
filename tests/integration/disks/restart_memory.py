#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A restart, or a new replica, needs a third more memory than the limit, whatever the journal and the snapshots hold.
So does a server with many partitions, or with backups that are not read.

    restart_memory.py SOURCE_DIR BUILD_DIR"""
import base64
import glob
import os
import re
import signal
import urllib.request

from servers import WAL, Cluster, filled, until

LIMIT = 48 << 20
VALUE = "v" * (256 << 10)
FITTING = LIMIT * 4 // 5 // len(VALUE)


def peak(server):
    with open(f"/proc/{server.process.pid}/status", encoding="ascii") as status:
        return int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]) << 10


def resident(server):
    with open(f"/proc/{server.process.pid}/status", encoding="ascii") as status:
        return int(re.search(r"RssAnon:\s*(\d+)", status.read())[1]) << 10


def snapshots(server):
    """Those of the table "old"."""
    return set(glob.glob(server.data + "/snapshots/00000001*.snap"))


def fill(c, table):
    for key in range(FITTING):
        c.any().must("PUT", f"/v1/tables/{table}/items/{key}", VALUE)


def overwritten(c):
    """The journal has three versions of each item."""
    for _ in range(3):
        fill(c, "new")


def replaced(c):
    """The last write to a table has emptied it, and another table has taken its memory."""
    fill(c, "old")
    for s in c.servers:
        s.snapshot()
    before = {s: snapshots(s) for s in c.servers}
    c.any().must("POST", "/v1/tables/old/batch?atomic=true", [{"op": "delete", "key": str(key)} for key in range(FITTING)])
    fill(c, "new")
    until("snapshots of the empty table", lambda: all(snapshots(s) - before[s] for s in c.servers))


def check(history):
    with Cluster(3, f"plugins.service.storage.memory_limit={LIMIT}", WAL + "snapshot_interval=1h") as c:
        c.create("old")
        c.create("new")
        c.wait_whole()
        idle = max(peak(s) for s in c.servers)
        history(c)
        for s in c.servers:
            s.stop(signal.SIGKILL)
        for s in c.servers:
            s.start()
        for s in c.servers:
            s.must("GET", "/readyz")
            assert s.must("GET", f"/v1/tables/new/items/{FITTING - 1}") == VALUE
            used = (peak(s) - idle) / LIMIT
            print(f"{history.__name__}: {s.name} has needed {used:.2f} times the limit", flush=True)
            assert used <= 4 / 3


def check_new_replicas():
    """Three tables have filled the server, one after the other. Their new replicas get the journals at the same time."""
    with Cluster(3, f"plugins.service.storage.memory_limit={LIMIT}") as c:
        for table in "xyz":
            c.create(table)
        c.wait_whole()
        late = c.servers[-1]
        idle = peak(late)
        late.stop()
        for table in "xyz":
            fill(c, table)
            c.any().must("POST", f"/v1/tables/{table}/batch?atomic=true", [{"op": "delete", "key": str(key)} for key in range(FITTING)])
            c.write(table)
        late.start()
        c.wait_whole()
        used = (peak(late) - idle) / LIMIT
        print(f"new replicas have needed {used:.2f} times the limit", flush=True)
        assert used <= 4 / 3


def check_many_partitions():
    """Few items are written again and again. Each partition would like to keep its last MiB for its follower."""
    with Cluster(2, f"plugins.service.storage.memory_limit={LIMIT}") as c:
        c.create("t", partitions=64)
        c.wait_whole()
        a = c.any()
        idle, value = resident(a), os.urandom(16 << 10).hex()
        for n in range(2400):
            a.must("PUT", f"/v1/tables/t/items/{n % 300}", value)
        until("the memory of its items", lambda: resident(a) - idle < LIMIT * 3 // 4)


def fill_randomly(c, table):
    """Quickly, and with values that cannot be compressed. Returns the keys."""
    keys = [str(n) for n in range(LIMIT * 7 // 10 // 20_000)]
    for at in range(0, len(keys), 20):
        ops = [{"op": "put", "key": key, "value_base64": base64.b64encode(os.urandom(20_000)).decode()} for key in keys[at:at + 20]]
        assert "memory" not in str(c.any().must("POST", f"/v1/tables/{table}/batch", ops))
    return keys


def check_returning_replica():
    """Four tables have filled the server in turn. A replica that has missed that reads their logs together, as fast as it can."""
    with Cluster(3, f"plugins.service.storage.memory_limit={LIMIT}") as c:
        late = filled(c, *"wxyz")[-1]
        idle = peak(late)
        late.stop()
        for table in "wxyz":
            keys = set(fill_randomly(c, table)) | set(c.items[table])
            c.any().must("POST", f"/v1/tables/{table}/batch", [{"op": "delete", "key": key} for key in keys])
            c.items[table] = {}
        late.start()
        c.wait_whole()
        used = (peak(late) - idle) / LIMIT
        print(f"a returning replica has needed {used:.2f} times the limit", flush=True)
        assert used <= 4 / 3


def check_backups():
    """All items are replaced under backups that stall. The backups give way, and the next one is complete."""
    with Cluster(1, f"plugins.service.storage.memory_limit={LIMIT}") as c:
        s, = c.servers
        c.create("t", partitions=64)
        c.wait_whole()
        idle = peak(s)
        count = len(fill_randomly(c, "t"))
        cursors = [s.must("POST", f"/v1/tables/t/backup?partition={n}")["cursor"] for n in range(64)]
        fill_randomly(c, "t")
        for n, cursor in enumerate(cursors):
            s.must("DELETE", f"/v1/tables/t/backup?partition={n}&cursor={cursor}", also=(404,))
        status, said = s.ctl("backup", c.folder + "/backup")
        assert status == 0 and f'"items":{count},' in said, said
        used = (peak(s) - idle) / LIMIT
        print(f"backups have needed {used:.2f} times the limit", flush=True)
        assert used <= 4 / 3


def check_backup_of_full_cache():
    """Even on a full server, a few large items may change while a backup has not reached them."""
    with Cluster(1, f"plugins.service.storage.memory_limit={LIMIT}") as c:
        s, = c.servers
        c.create("t", when_full="evict", max_value_bytes="16MiB")
        for key in range(12):
            s.must("PUT", f"/v1/tables/t/items/{key:02}", "v" * (4 << 20))
        path = "/v1/tables/t/backup?partition=0"
        cursor = s.must("POST", path)["cursor"]
        for key in range(8, 12):
            s.must("PUT", f"/v1/tables/t/items/{key:02}", "w" * (4 << 20))
        with urllib.request.urlopen(f"{s.url}{path}&cursor={cursor}") as page:
            assert page.status == 200


check_returning_replica()
check_backup_of_full_cache()
check_backups()
check_many_partitions()
check_new_replicas()
check(overwritten)
check(replaced)
