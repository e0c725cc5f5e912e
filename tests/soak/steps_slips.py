# SPDX-License-Identifier: MIT
"""The slips of an operator. After each, either the status names the cause, or "healthy"
is true: clients are served, servers can restart, and the archive can be restored."""
from __future__ import annotations

import json
import re
import secrets
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

from archives import wait_for_archive
from judges import difference, requests_are_served
from machines import Server
from registry import all_well, can_spare_one, step
from steps_names import rename
from steps_servers import holds, machine_new, pick, replicate_all, restart, take_out
from steps_tables import delete, notes, restore
from verdict import check, soon
from world import World

NOTICE_S = 15  # servers look at their files twice in 10 s

# What becomes of the text of a file; None: it is deleted.
MISHAPS: dict[str, Callable[[str], str | None]] = {
    "deleted": lambda text: None,
    "emptied": lambda text: "",
    "cut off": lambda text: text[: len(text) // 3],
    "given a stray line": lambda text: text + "\n:wq\n",
    "given a comment": lambda text: "# checked\n" + text,
}


def prove_healthy(w: World, rng: Random, servers: list[Server]) -> None:
    w.wait_healthy()
    for server in servers:
        restart(w, server)
    requests_are_served(w, rng)
    for table in notes(w):
        archive = wait_for_archive(w, table.name, time.time_ns() // 1_000_000)
        restore(w, archive, table.name, "restored", *w.archive.options)
        wrong = difference(w.items("restored"), table.items or {})
        check(not wrong, f"the latest of {table.name}: {wrong}")
        delete(w, "restored")


def judge_slip(w: World, rng: Random, servers: list[Server], cause: str) -> None:
    """`cause` is a pattern for one line of the status."""
    end = time.monotonic() + NOTICE_S * (3 if w.options.is_patient else 1)
    while time.monotonic() < end:
        status = w.get("cluster")
        for line in status["reasons"] + status["suggestions"]:
            if re.search(cause, f"{line.get('subject', '')} {line['text']}"):
                return
        time.sleep(0.3)
    prove_healthy(w, rng, servers)


def reload(w: World) -> None:
    for server in w.servers:
        server.signal(signal.SIGHUP)


@contextmanager
def spoilt(w: World, rng: Random, file: Path, text: str | None) -> Iterator[None]:
    former = file.read_text()
    w.site.note(f"cp {file} good; " + ("rm" if text is None else "edit") + f" {file}")
    w.site.note(f"# it now has: {text!r:.200}")
    if text is None:
        file.unlink()
    else:
        file.write_text(text)
    if rng.random() < 0.5:
        reload(w)
    yield
    w.site.note(f"cp good {file}")
    file.write_text(former)
    reload(w)


def mishap(rng: Random, file: Path, *but: str) -> str | None:
    name = rng.choice([name for name in MISHAPS if name not in but])
    return MISHAPS[name](file.read_text())


def encrypt(w: World) -> Path:
    def all_have_keys() -> None:
        for server in w.servers:
            keys = w.links.http(server, "GET /v1/encryption").json()["keys"]
            soon(keys, f"{server.name} has no key")

    if not w.site.key_options():
        w.site.add_key()
        for server in w.servers:
            server.configure_keys()
        reload(w)
        w.patiently(all_have_keys)
    return w.site.work / "keys"


@step(all_well)
def spoil_keys(w: World, rng: Random) -> None:
    file = encrypt(w)
    text = rng.choice([mishap(rng, file), secrets.token_hex(32) + "\n"])
    with spoilt(w, rng, file, text):
        judge_slip(w, rng, [pick(w, rng)], "could not restart.*key")


@step(all_well)
def lose_key(w: World, rng: Random) -> None:
    """A new key is written over the only copy. The operator does as the status says."""

    def advice() -> str:
        found = [r["advice"] for r in w.reasons() if r["code"] == "key_missing"]
        soon(len(found) == len(w.servers), f"{len(found)} servers miss their key")
        return found[0]

    file = encrypt(w)
    w.site.note("openssl rand -hex 32 > keys")
    file.write_text(secrets.token_hex(32) + "\n")
    reload(w)
    w.drops_history_in = w.step
    w.kvsctl(*w.patiently(advice).split("kvsctl ")[1].split())
    w.moments = []
    prove_healthy(w, rng, w.servers)


@step(all_well)
def spoil_credentials(w: World, rng: Random) -> None:
    """Not in the ways that revoke the clients' token, or that give a valid secret."""
    file = w.site.work / rng.choice(["tokens", "secret", "server.key", "server.pem"])
    but = ("emptied", "cut off") if file.name in ("tokens", "secret") else ()
    with spoilt(w, rng, file, mishap(rng, file, *but)):
        judge_slip(w, rng, [pick(w, rng)], f"could not restart.*{file.name}")


@step(all_well, cards=2)
def misspell_setting(w: World, rng: Random) -> None:
    """The name of a setting, of a file, or of the server."""
    server = pick(w, rng)
    file = server.home / "conf.d" / rng.choice(["cluster.yaml", "archive.yaml"])
    text = file.read_text()
    at = rng.choice(list(re.finditer(r'(?<=[a-z])"|(?<=kvs-\d)"', text))).start()
    with spoilt(w, rng, file, text[:at] + "x" + text[at:]):
        judge_slip(w, rng, [server], f"{server.name} .*restart")


@step(can_spare_one, lambda w: len(w.servers) == 3)
def join_without_something(w: World, rng: Random) -> None:
    """It gets replicas, and is the preferred leader of a database. Without a key, it is
    not admitted."""

    def is_refused() -> None:
        said = w.links.http(server, "GET /readyz", also=[503]).body
        soon(b"has no key" in said, f"{server.name} is not refused: {said!r}")

    replicate_all(w)
    server = machine_new(w, w.options.version)
    files = server.home / "conf.d"
    lack = rng.choice(
        ["procedure", "archive", *(["key"] * (files / "keys.yaml").exists())]
    )
    w.site.note(f"# {server.name} gets no {lack}")
    if lack == "procedure":
        settings = json.loads((files / "cluster.yaml").read_text())
        del settings["plugins"]["procedure"], settings["plugins"]["transport"]["resp"]
        server.configure("cluster", settings)
    else:
        next(files.glob(f"{lack}*.yaml")).unlink()
    if w.options.is_patient:  # these settings must not bring the plugin back
        patient = json.loads((files / "patient.yaml").read_text())
        if lack == "procedure":
            del patient["plugins"]["procedure"]
        elif lack == "archive":
            del patient["plugins"]["service"]["backup"]
        server.configure("patient", patient)
    server.start()
    if lack == "key":
        w.patiently(is_refused)
        server.stop()
        server.close()
        return
    w.wait_ready(server)
    first = w.get("tables/redis-0/partitions")["partitions"][0]["replicas"][0]
    words = ("partitions", "move", "redis-0/0", first, server.name)
    w.kvsctl(*words, is_done=lambda: holds(w, server))
    w.http("POST /v1/tables/redis-0/elect-preferred")
    requests_are_served(w, rng)
    judge_slip(w, rng, [server], f"{server.name}.*{lack}|{lack}.*{server.name}")
    take_out(w, server)
    server.stop()
    server.close()


@step(all_well, notes)
def rename_out_of_archive(w: World, rng: Random) -> None:
    table = rng.choice(notes(w))
    name = table.name
    wait_for_archive(w, name, w.record_moment(table))
    rename(w, name, "memos", "unused")
    table.name = "memos"
    judge_slip(w, rng, [], "memos.*archived")
    rename(w, "memos", name, "unused")
    table.name = name
