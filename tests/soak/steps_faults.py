# SPDX-License-Identifier: MIT
"""What happens to servers and archives. A trouble stays until `mend` is played."""
from __future__ import annotations

import signal
import time
from random import Random

from archives import promises, wait_for_archive
from bucket import Bucket
from machines import Server
from registry import all_well, can_spare_one, step
from steps_servers import pick, quorum_leader, replicate_all
from steps_tables import create_notes, notes
from verdict import NotYet, Refused, soon
from world import Trouble, World


@step(all_well, cards=2, before_upgrade=True)
def crash(w: World, rng: Random) -> None:
    server = pick(w, rng)
    server.kill()
    server.start()
    w.wait_ready(server)


@step(all_well)
def crash_all(w: World, rng: Random) -> None:
    for server in w.servers:
        server.kill()
    for server in rng.sample(w.servers, len(w.servers)):
        server.start()
    for server in w.servers:
        w.wait_ready(server)


@step(can_spare_one, cards=2)
def stay_down(w: World, rng: Random) -> None:
    server = pick(w, rng)
    w.trouble = Trouble(server, "down", server.start)
    rng.choice([server.kill, server.stop])()


@step(can_spare_one)
def hang(w: World, rng: Random) -> None:
    server = pick(w, rng)
    w.trouble = Trouble(server, "paused", lambda: server.signal(signal.SIGCONT))
    server.signal(signal.SIGSTOP)


@step(can_spare_one)
def slow_disk(w: World, rng: Random) -> None:
    server = pick(w, rng)
    w.trouble = Trouble(server, "slow", lambda: server.delay_disk(0))
    server.delay_disk(rng.choice([700, 1500, 5000]))


@step(can_spare_one)
def full_disk(w: World, rng: Random) -> None:
    """Writes get 507 until it is sidelined, so only a lasting refusal is a failure."""

    def free() -> None:
        server.fill_disk(False)
        w.patiently.passing = passing

    server, passing = pick(w, rng), w.patiently.passing
    w.trouble = Trouble(server, "full", free)
    w.patiently.passing = (NotYet, Refused)
    server.fill_disk(True)


@step(can_spare_one)
def cut_off(w: World, rng: Random) -> None:
    def heal() -> None:
        for each in w.servers:
            each.tell_proxies("heal")

    server = pick(w, rng)
    w.trouble = Trouble(server, "cut off", heal)
    for other in w.well():
        server.tell_proxies("stall", "both", sender=other)
        other.tell_proxies("stall", "both", sender=server)


@step(can_spare_one)
def break_link(w: World, rng: Random) -> None:
    """Between a leader and one of its followers; both reach all other servers."""

    def heal() -> None:
        for end in ends:
            end.tell_proxies("heal")

    def choose_ends() -> list[Server]:
        partition = rng.choice(w.get("tables/registers/partitions")["partitions"])
        leader, in_sync = partition.get("leader"), partition["isr"]
        soon(leader and len(in_sync) == 3, f"all servers are well, but {partition}")
        names = leader, rng.choice([name for name in in_sync if name != leader])
        return [server for server in w.servers if server.name in names]

    replicate_all(w)
    ends, leader = w.patiently(choose_ends), quorum_leader(w)
    server = rng.choice([end for end in ends if end is not leader])
    w.trouble = Trouble(server, "cut off from one server", heal)
    for end, other in ends, ends[::-1]:
        end.tell_proxies("stall", "both", sender=other)


@step(can_spare_one)
def block_incoming(w: World, rng: Random) -> None:
    """Its own connections still work, as behind a wrong rule of a firewall."""
    server = pick(w, rng)
    w.trouble = Trouble(server, "unreachable", lambda: server.tell_proxies("heal"))
    server.tell_proxies("refuse")
    server.tell_proxies("reset")


@step(lambda w: w.trouble, cards=6)
def mend(w: World, rng: Random) -> None:
    assert w.trouble is not None
    w.trouble.mend()
    w.wait_ready(w.trouble.server)
    w.trouble = None


def has_bucket(w: World) -> bool:
    return isinstance(w.archive, Bucket)


@step(has_bucket)
def let_s3_fail(w: World, rng: Random) -> None:
    assert isinstance(w.archive, Bucket)
    w.archive.failing = rng.choice([0, 0.02, 0.1])
    w.site.note(f"# from now on, S3 fails {w.archive.failing:.0%} of the writes")


@step(all_well, has_bucket, notes)
def send_uploads_twice(w: World, rng: Random) -> None:
    """A new table is archived only if its backup outlasts that."""
    assert isinstance(w.archive, Bucket)
    w.site.note(
        "# S3 stores each new file, but closes the connection without a response"
    )
    w.archive.hangs_up, before = True, len(w.archive.unanswered)
    name = rng.choice(notes(w)).name
    create_notes(w, rng, name)
    table_id = w.get(f"tables/{name}")["id"]

    def has_backup() -> None:
        assert isinstance(w.archive, Bucket)
        folders = [file.parent for file in w.archive.unanswered[before:]]
        own = [f.name for f in folders if f.match(f"{name}.*.{table_id}.*/*")]
        soon("backups" in own, f"no backup of {name} ends, after {len(own)} uploads")

    w.patiently(has_backup)
    wait_for_archive(w, name, time.time_ns() // 1_000_000 + 1)
    w.archive.hangs_up = False


@step(has_bucket)
def renew_s3_keys(w: World, rng: Random) -> None:
    assert isinstance(w.archive, Bucket)
    w.site.note("# the keys of S3 expire, and s3.keys gets new ones")
    w.archive.renew_key()


@step()
def lose_archive(w: World, rng: Random) -> None:
    w.site.note("rm -r archive/*")
    before_ms = time.time_ns() // 1_000_000
    w.archive.lose_files()

    def is_noticed() -> None:
        lost = [promise for promise in promises(w) if promise.moments.start < before_ms]
        soon(not lost, f"the files are gone, but the status has {lost[:1]}")

    w.patiently(is_noticed)
