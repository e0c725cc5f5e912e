# SPDX-License-Identifier: MIT
"""What operators do with servers: sdk/manual/cluster.md and etc/upgrading.md."""
from __future__ import annotations

import signal
import time
from random import Random

from machines import Server, Version
from registry import all_well, can_spare_one, step
from steps_tables import create_first_tables, create_users, set_factor
from verdict import check, soon
from world import World

ARCHIVE = {"tables": ["orders", "notes-*", "redis-0"], "every": "40s", "keep": "3m"}
ARCHIVE |= {"changes_every": "500ms", "late_after": "20s"}
JOIN_S = 3  # enough for a server to ask for admission several times
# Instead of time limits that a busy machine would reach.
PATIENT = {
    "procedure": {
        "redis": {"commands": {"timeout": "1m"}, "scripts": {"timeout": "1m"}}
    },
    "service": {
        "metadata": {"session_timeout": "8s"},
        "backup": {"late_after": "10m", "keep": "1h"},
    },
}


def machine_new(w: World, version: Version) -> Server:
    server = Server(w.site, f"kvs-{len(w.machines) + 1}", version)
    w.machines.append(server)
    server.configure_as_the_manual_says()
    backup = {**ARCHIVE, **w.archive.settings(server.name)}
    server.configure("archive", {"plugins": {"service": {"backup": backup}}})
    if w.options.is_patient:
        server.configure("patient", {"plugins": PATIENT})
    if w.settings:
        server.configure("special", {"plugins": w.settings})
    if w.servers:
        server.configure_join(w.well()[-1])
    return server


def start_new(w: World, version: Version) -> None:
    server = machine_new(w, version)
    server.start()
    w.wait_ready(server)
    w.servers = [*w.servers, server]


def quorum_leader(w: World) -> Server:
    def leader() -> Server:
        name = w.get("quorum")["leader"]
        found = [server for server in w.servers if server.name == name]
        soon(found, f"the metadata has the leader {name}")
        return found[0]

    return w.patiently(leader)


def pick(w: World, rng: Random) -> Server:
    """Any server; the leader of the metadata more often than the others."""
    anyone = rng.choice(w.servers)
    return quorum_leader(w) if rng.random() < 0.3 else anyone


def voters(w: World) -> set[str]:
    return {m["id"] for m in w.get("quorum")["members"] if m["role"] == "voter"}


def wait_for_voters(w: World) -> None:
    def has_three() -> None:
        found = voters(w)
        soon(len(found) >= 3, f"only {sorted(found)} vote")

    w.patiently(has_three)


def replicate_all(w: World) -> None:
    for table in w.tables.values():
        if table.factor < 3:
            set_factor(w, table, 3)
    w.wait_healthy()


def restart(w: World, server: Server) -> None:
    server.stop()
    server.start()
    w.wait_ready(server)
    w.wait_healthy()


def leave_quorum(w: World, server: Server) -> None:
    def is_done() -> bool:
        return all(m["id"] != server.name for m in w.get("quorum")["members"])

    w.kvsctl("quorum", "remove", server.name, is_done=is_done)


def take_out(w: World, server: Server) -> None:
    def is_done() -> bool:
        nodes = w.get("nodes")["nodes"]
        return all(n["id"] != server.name or n["state"] == "removed" for n in nodes)

    w.servers = [other for other in w.servers if other is not server]
    w.kvsctl("nodes", "remove", server.name, is_done=is_done)
    leave_quorum(w, server)
    wait_for_voters(w)


def begin(w: World, rng: Random) -> None:
    start_new(w, w.options.former or w.options.version)
    create_first_tables(w, rng)


@step(lambda w: len(w.servers) < 3, cards=15, before_upgrade=True)
def grow(w: World, rng: Random) -> None:
    start_new(w, w.servers[0].version)
    if len(w.servers) == 3:
        wait_for_voters(w)
        replicate_all(w)


@step(lambda w: not w.is_upgraded(), cards=6, before_upgrade=True)
def upgrade(w: World, rng: Random) -> None:
    def level() -> int:
        return int(w.get("cluster")["feature_level"])

    before = level()
    for server in rng.sample(w.servers, len(w.servers)):
        w.wait_healthy()
        server.version = w.options.version
        server.stop()
        server.start()
        w.wait_ready(server)
    w.patiently(lambda: soon(level() > before, "the feature level has not risen"))
    for table in w.tables.values():
        if table.factor < 3:  # otherwise the status asks whether that is intended
            set_factor(w, table, table.factor)
    if "orders" in w.tables:
        create_users(w)
    w.wait_healthy()


@step(all_well, lambda w: len(w.servers) == 3)
def join(w: World, rng: Random) -> None:
    start_new(w, w.options.version)
    w.kvsctl("nodes", "balance")


@step(all_well, lambda w: len(w.servers) > 3, cards=3)
def remove(w: World, rng: Random) -> None:
    server = pick(w, rng)
    take_out(w, server)
    server.stop()
    server.close()


@step(all_well, lambda w: len(w.servers) > 3, cards=2)
def remove_standby_while_down(w: World, rng: Random) -> None:
    """It misses its removal, and boots once more."""

    def roles() -> dict[str, str]:
        members = w.links.http(quorum_leader(w), "GET /v1/quorum").json()["members"]
        return {member["id"]: member["role"] for member in members}

    def misses_its_cluster() -> None:
        answer = w.links.http(server, "GET /readyz", also=[503])
        text = f"{server.name} was removed, and reports {answer.body!r}"
        soon(answer.status == 503 and b"no leader" in answer.body, text)

    replicate_all(w)
    before = w.patiently(roles)
    server = rng.choice([s for s in w.servers if before[s.name] != "voter"])
    w.servers = [other for other in w.servers if other is not server]
    server.kill()
    take_out(w, server)
    server.start()
    w.patiently(misses_its_cluster)
    time.sleep(JOIN_S)
    check(server.name not in w.patiently(roles), f"{server.name} has joined again")
    server.stop()
    server.close()


@step(can_spare_one)
def replace_lost_server(w: World, rng: Random) -> None:
    replicate_all(w)
    server = pick(w, rng)
    w.servers = [other for other in w.servers if other is not server]
    server.kill()
    start_new(w, w.options.version)
    take_out(w, server)
    server.close()


def holds(w: World, server: Server) -> int:
    nodes = w.get("nodes")["nodes"]
    return sum(node["holds"] for node in nodes if node["id"] == server.name)


@step(can_spare_one)
def repair_unattended(w: World, rng: Random) -> None:
    """A server is lost for good. The operator comes only when the cluster has mended that."""
    replicate_all(w)
    w.kvsctl("settings", "change", "--repair-after", "3s")
    server = pick(w, rng)
    w.servers = [other for other in w.servers if other is not server]
    server.kill()
    if len(w.servers) < 3:
        start_new(w, w.options.version)
    w.patiently(lambda: soon(holds(w, server) == 0, f"{server.name} keeps replicas"))
    w.kvsctl("settings", "change", "--repair-after", "15m")
    take_out(w, server)
    server.close()


def lose_voter(w: World, server: Server) -> None:
    """Waits until the cluster has given its seat and its replicas to others."""

    def is_replaced() -> None:
        found = voters(w)
        soon(len(found) == 3 and server.name not in found, f"{sorted(found)} vote")
        soon(holds(w, server) == 0, f"{server.name} keeps replicas")

    w.servers = [other for other in w.servers if other is not server]
    server.kill()
    w.patiently(is_replaced)


@step(can_spare_one)
def lose_two_voters(w: World, rng: Random) -> None:
    """Two of the first three, permanently. The operator comes only after the second."""
    while len(w.servers) < 5:
        start_new(w, w.options.version)
    replicate_all(w)
    w.kvsctl("settings", "change", "--repair-after", "3s")
    first = voters(w)
    lost = rng.sample([server for server in w.servers if server.name in first], 2)
    for server in lost:
        lose_voter(w, server)
    w.kvsctl("settings", "change", "--repair-after", "15m")
    for server in lost:
        take_out(w, server)
        server.close()


@step(all_well, lambda w: len(w.servers) == 3)
def join_unattended(w: World, rng: Random) -> None:
    def is_balanced() -> None:
        states = [job["state"] for job in w.get("jobs")["jobs"]]
        is_done = holds(w, w.servers[-1]) > 0 and "running" not in states
        soon(is_done, f"{w.servers[-1].name} has not got its replicas")

    w.kvsctl("settings", "change", "--auto-balance", "1")
    start_new(w, w.options.version)
    w.patiently(is_balanced)
    w.kvsctl("settings", "change", "--auto-balance", "0")


@step(can_spare_one)
def rebuild_with_empty_disk(w: World, rng: Random) -> None:
    """The machine first boots with its old settings, before the operator is there."""

    def says_what_to_do() -> None:
        answer = w.links.http(server, "GET /readyz", also=[503])
        text = f"{server.name} has lost its disk, and reports {answer.body!r}"
        soon(answer.status == 503 and b"remove" in answer.body, text)

    replicate_all(w)
    server, members = pick(w, rng), w.servers
    w.servers = [other for other in members if other is not server]
    server.kill()
    server.wipe()
    server.start()
    w.patiently(says_what_to_do)
    server.stop()
    server.wipe()
    leave_quorum(w, server)
    server.configure_join(w.servers[0])
    server.start()
    w.wait_ready(server)
    w.servers = members
    wait_for_voters(w)


@step(all_well, before_upgrade=True)
def restart_one(w: World, rng: Random) -> None:
    restart(w, pick(w, rng))


@step(can_spare_one)
def restart_quorum_leader(w: World, rng: Random) -> None:
    """It hands over both roles, so no other server loses its session."""

    def losses() -> set[tuple[str, int]]:
        lost = (o for o in w.get("outages")["outages"] if o["code"] == "lost")
        return {(outage["subject"], outage["began_at"]) for outage in lost}

    server, before = quorum_leader(w), losses()
    restart(w, server)
    others = {name for name, _ in losses() - before} - {server.name}
    check(not others, f"stopping {server.name} has fenced {sorted(others)}")


@step(can_spare_one)
def balance(w: World, rng: Random) -> None:
    w.kvsctl("nodes", "balance")


@step(all_well, lambda w: len(w.servers) > 3, cards=2)
def drain_and_undrain(w: World, rng: Random) -> None:
    name = pick(w, rng).name
    w.kvsctl("nodes", "drain", name, *["--no-wait"] * rng.randrange(2))
    w.kvsctl("nodes", "undrain", name)


@step(can_spare_one)
def transfer_quorum(w: World, rng: Random) -> None:
    w.kvsctl("quorum", "transfer")


@step(all_well)
def rotate_certificates(w: World, rng: Random) -> None:
    w.site.note("pki_certificate . server ca")
    w.site.pki("pki_certificate . server ca")
    for server in w.servers:
        server.signal(signal.SIGHUP)
