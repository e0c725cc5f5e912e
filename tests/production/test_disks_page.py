# SPDX-License-Identifier: MIT
"""The procedures of disks.md, with the commands and the messages that it prints."""
import os
import secrets
import shutil

import pytest
from archives import wait_for_archive
from manual import DISKS

NO_INTACT, DIFFER = "A partition has no intact copy", "Two copies differ"
TWO_VOTERS, OLDER = "On two of three voters", "Only an older copy is left"
LOST, NO_COPY = "The metadata is lost", "No copy is left"


@pytest.fixture
def c(own):
    """Each procedure ends with a healthy cluster, whose archive continues."""
    items = own.fill("logins")
    own.redis(0, *(("SET", *item) for item in items.items()))
    yield own
    own.wait_healthy()
    items |= own.fill("logins", "later")
    assert own.items("logins") == items
    assert own.redis(0, ("DBSIZE",)) == [200]
    wait_for_archive(own, "logins", own.record_moment())


def stop(*servers):
    for server in servers:
        server.kill()


def start(*servers):
    for server in servers:
        server.start()


def copy(folder, to):
    shutil.rmtree(to, ignore_errors=True)
    shutil.copytree(folder, to)


def create_orders(c, *holders):
    """Only orders/3 is on the first of these servers."""
    c.create("orders", partitions=4, replication_factor=len(holders))
    others = [s.name for s in c.servers if s.name != holders[0]][: len(holders)]
    for n in range(4):
        c.place("orders", n, list(holders if n == 3 else others))


def test_no_procedure_is_left_out():
    assert list(DISKS.sections) == [NO_INTACT, DIFFER, LOST, TWO_VOTERS, OLDER, NO_COPY]


@pytest.mark.parametrize("way", ["file", "archive", "recover"])
def test_a_partition_has_no_intact_copy(c, way):
    server, items = c["kvs-2"], {f"{n}": secrets.token_hex(8000) for n in range(800)}
    wal = {"keep_size": 0, "segment_size": "1MiB"}  # or the journal repairs it
    server.configure("wal", {"plugins": {"persistence": {"wal": wal}}})
    c.restart(server)
    create_orders(c, server.name)
    rows = [{"op": "put", "key": key, "value": value} for key, value in items.items()]
    for first in range(0, len(rows), 50):
        c.batch("orders", rows[first : first + 50])
    archive = wait_for_archive(c, "orders", c.record_moment())
    c.http("POST /v1/nodes/kvs-2/snapshot")
    c.until(lambda: c.get("nodes/kvs-2/snapshot")["done"], True)
    server.stop()
    file = max(server.data.glob("snapshots/*.snap"), key=os.path.getsize)
    for spare in server.data.glob("journal/*.old"):
        spare.unlink()
    intact = file.read_bytes()
    file.write_bytes(intact[:500_000] + bytes(8) + intact[500_008:])
    server.start()
    c.until(lambda: "file_damaged" in server.log(), True)
    c.wait_status(DISKS.quote(NO_INTACT, "orders/3 has no leader"))
    c.wait_status("partitions recover orders/3")
    recover = "kvsctl partitions recover orders/3 --accept-data-loss"
    if way == "recover":
        c.sh(DISKS.quote(NO_INTACT, recover))
        left = c.items("orders")
        assert left.items() < items.items() and len(left) > 700
        return
    if way == "file":
        server.stop()
        file.write_bytes(intact)
        server.start()
    else:
        c.kvsctl("tables", "delete", "orders", "--confirm", "orders")
        keys = "--key-file", c.folder / "keys"
        c.kvsctl("restore", archive, "orders", *keys, *c.archive.options)
    assert c.items("orders") == items


def fork(c):
    """Only kvs-2, which stays down, has the last writes of orders/3. Returns the items
    that it has."""
    late, back, behind = c["kvs-2"], c["kvs-5"], c["kvs-4"]
    create_orders(c, back.name, late.name, behind.name)
    c.kvsctl("settings", "change", "--late-replica-wait", "1s")
    old = c.fill("orders")
    places = c.sh(
        "curl -sSf --retry 60 --cacert $KVS_CA_FILE --oauth2-bearer $KVS_TOKEN -o /dev/null "
        f"-w '%header{{KVS-Partition}} ' {back.url}/v1/tables/orders/items/k[0-199]"
    )
    keys = [key for key, place in zip(old, places.split()) if place == "3"]
    last = dict.fromkeys(keys[:10], "last")
    behind.stop()
    c.until(lambda: len(c.partitions("orders")[3]["isr"]), 2)
    c.fill("orders")  # so the leader knows that, too
    voters = c["kvs-1"], c["kvs-3"]
    stop(*voters)  # a quorum would record how far the partition gets
    back.systemctl("kill --signal=STOP")
    copy(back.data, back.home / "older")
    back.systemctl("kill --signal=CONT")
    rows = [{"op": "put", "key": key, "value": value} for key, value in last.items()]
    c.patiently(lambda: c.batch_at(back, "orders", rows))
    stop(back, late)
    copy(back.data / "consensus", back.home / "older/consensus")
    copy(back.home / "older", back.data)
    start(back, behind, *voters)
    c.wait_status("orders/3 may have acknowledged writes on kvs-2")
    return old | last


@pytest.mark.parametrize("way", ["merge", "choose", "give up"])
def test_two_copies_differ(c, way):
    items = fork(c)
    newer = c.fill("orders", "newer", 40)
    without = c.items("orders")
    assert "last" not in without.values()
    recover = "kvsctl partitions recover orders/3 --from {} --accept-data-loss"
    if way == "give up":
        leader = c.partitions("orders")[3]["leader"]
        c.sh(DISKS.quote(DIFFER, recover.format("LEADER")).replace("LEADER", leader))
        c["kvs-2"].start()
        c.wait_healthy()
        assert c.items("orders") == without
        return
    c["kvs-2"].start()
    c.wait_status("acknowledged writes on kvs-2 that its leader lacks")
    diff = DISKS.quote(DIFFER, "kvsctl partitions diff orders/3")
    c.until(lambda: len(c.sh(diff).splitlines()), 10)
    if way == "merge":
        c.sh(DISKS.quote(DIFFER, "kvsctl partitions merge orders/3"))
        assert c.items("orders") == items | newer
    else:
        c.sh(DISKS.quote(DIFFER, recover.format("SERVER")).replace("SERVER", "kvs-2"))
        c.until(lambda: items.items() <= c.items("orders").items(), True)


@pytest.mark.parametrize("host", ["kvs-1", "kvs-3"])
def test_two_voters_lose_the_metadata(c, host):
    third = c[host]
    lost = [c[name] for name in c.members("voter") if name != third.name]
    lost += [c[name] for name in c.members("standby")]
    stop(*lost, third)
    for server in lost:
        shutil.rmtree(server.data / "consensus")
    third.configure(
        "new", {"plugins": {"consensus": {"raft": {"new_quorum": "today"}}}}
    )
    third.start()
    c.wait_ready(third)
    for server in lost:
        plugins = {"consensus": {"raft": {"join": True}}}
        plugins["service"] = {"metadata": {"join": third.url}}
        server.configure("join", {"plugins": plugins})
    start(*lost)
    c.until(lambda: (len(c.members("voter")), len(c.members("standby"))), (3, 2))

    def settle():  # step 4: the third may have missed the last change
        reasons = c.reasons()
        if any(reason["code"] == "metadata_set_back" for reason in reasons):
            c.sh("kvsctl cluster recover --accept-data-loss")
        return reasons

    c.until(settle, [])


@pytest.mark.parametrize("is_newer_found", [True, False])
def test_only_an_older_copy_is_left(c, is_newer_found):
    def exchange(saved, restored):
        stop(*c.servers)
        for server in c.servers:
            copy(server.data / "consensus", server.home / saved)
            copy(server.home / restored, server.data / "consensus")
        start(*c.servers)

    exchange("older", "older")
    c.wait_healthy()
    c.create("orders")
    items = c.fill("orders")
    archive = wait_for_archive(c, "orders", c.record_moment())
    exchange("newer", "older")
    said = "has older metadata than its storage servers have seen"
    c.wait_status(DISKS.quote(OLDER, said))
    if is_newer_found:
        exchange("older", "newer")
    else:
        c.sh(DISKS.quote(OLDER, "kvsctl cluster recover --accept-data-loss"))
        c.wait_healthy()
        keys = "--key-file", c.folder / "keys"
        c.kvsctl("restore", archive, "orders", *keys, *c.archive.options)
    assert c.items("orders") == items


def test_no_copy_is_left(c):
    archive = wait_for_archive(c, "logins", c.record_moment())
    stop(*c.servers)
    for server in c.servers:
        shutil.rmtree(server.data / "consensus")
    start(*c.servers)
    c.wait_status(DISKS.quote(NO_COPY, "has new metadata, but storage servers wait"))
    rebuild = DISKS.quote(NO_COPY, "kvsctl cluster rebuild")
    c.patiently(lambda: c.sh(rebuild))  # it refuses while a server is absent
    restore = DISKS.quote(NO_COPY, "kvsctl restore ARCHIVE --no-tables --tokens")
    access = (
        f"--key-file shop/keys --s3-endpoint {c.s3_url} --s3-credentials shop/files/s3"
    )
    c.sh(f"{restore.replace('ARCHIVE', archive)} {access}")
    read = "KVS_TOKEN=$(cat shop.token) kvsctl items get accounts first"
    c.until(lambda: c.sh(read), "hello")
