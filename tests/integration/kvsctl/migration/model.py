# SPDX-License-Identifier: MIT
"""The rules of kvsctl redis copy, for random data, options, neighbours and kills.

    model.py SOURCE_DIR BUILD_DIR [SEED | FIRST-LAST]..

kvsctl reaches both sides through relays. The programs act, and the target is inspected,
between two of its requests. So nothing polls, and no verdict depends on time."""
from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import threading
from pathlib import Path
from random import Random

from model_keys import LARGE, MISSING, NAMES, Key, Store, Value, change, creation
from relays import relay
from world import WORK, Kvs, Redis, check, shortly

SEEDS = ["2-3", "6", "8-10"]  # each mode and direction
DATABASES = [0, 2, 5]  # in kvs, the second one has slots
FAR_DB = 20  # kvs has no such database
ASIDE = b":kvsctl-incomplete"
LOG, FILE = Path(WORK, "log"), Path(WORK, "out.rdb")
PAGE = re.compile(rb"\n([LX]RANGE|[SHZ]SCAN|XPENDING)\r")
WRITE = re.compile(rb"\n(DEL|UNLINK|SET|RPUSH|HSET|[SZX]ADD|RENAME|FLUSHDB)\r")
ROUND = re.compile(rb"\nreplication\r|GET /v1/tables ")  # precedes each of a switch


class Copy:
    """One seed."""

    def __init__(self, seed: int) -> None:
        self.rng = rng = Random(seed)
        self.is_back = rng.random() < 0.5
        self.mode = rng.choice(["follow", "follow", "once", "file"])
        self.source, self.target = stores[:: -1 if self.is_back else 1]
        self.is_merge = self.mode != "follow" and rng.random() < 0.5
        self.is_export = self.is_back and self.mode == "file"
        self.prefix = rng.choice([b"", b"", b"my:"])
        self.has_db = rng.random() < 0.6
        chosen = rng.sample(DATABASES, rng.choice([1, 2]))
        renumbered = rng.sample(DATABASES, 2) if self.has_db else chosen
        self.routes = dict(zip(chosen, renumbered))
        is_killed = rng.random() < 0.3 and not self.is_export
        self.writes_left = rng.randrange(1, 12) if is_killed else -1
        self.changes_left = 12 * (self.mode == "follow")
        self.history: dict[Key, list[Value]] = {}  # by the key in the source
        self.tokens: list[Key] = []  # which a forgotten worker deletes
        self.lost: list[bytes] = []
        self.faults: list[str] = []
        self.has_written = self.is_switching = False
        self.lock = threading.Lock()
        self.fill_source()
        self.fill_target()

    def fill_source(self) -> None:
        rng = self.rng
        self.source.c("FLUSHALL")
        keys = [
            (db, self.prefix + n) for db in self.routes for n in rng.sample(NAMES, 5)
        ]
        self.busy = rng.sample(keys, 3)
        for db, name in keys:
            size = LARGE if (db, name) == self.busy[0] else rng.choice([1, 3, 64, 130])
            self.source.write(db, creation(rng, name, size))
        if self.mode == "follow" and rng.random() < 0.3:
            db, count = keys[0][0], 50 if self.is_back else 25
            self.tokens = [(db, self.prefix + b"token%d" % n) for n in range(count)]
            for _, name in self.tokens:
                self.source.write(db, [("SET", name, 1)])
        self.history = {key: [self.source.value(key)] for key in keys + self.tokens}
        if not self.is_back and not self.has_db and rng.random() < 0.5:
            self.lost = [self.prefix + name for name in NAMES[-3:]]
            self.source.write(FAR_DB, [("SET", name, 1) for name in self.lost])

    def fill_target(self) -> None:
        self.target.c("FLUSHALL")
        for db in DATABASES:
            for name in self.rng.sample(NAMES, 4):
                prefix = self.rng.choice([b"", self.prefix])
                self.target.write(db, creation(self.rng, prefix + name, 2))
        self.before = {} if self.is_export else self.target.everything()

    def words(self, redis_port: int) -> list[str]:
        other = f"redis://127.0.0.1:{redis_port}"
        if self.mode == "file":
            other = str(FILE) if self.is_back else redis.dump
        words = ["copy", *["--to"] * self.is_back, other]
        words += ["--merge" if self.is_merge and not self.is_export else "--replace"]
        words += ["--follow"] * (self.mode == "follow")
        return words + ["--lose", "databases"] * bool(self.lost) + self.choice()

    def choice(self) -> list[str]:
        routes = ",".join(f"{a}={b}" for a, b in self.routes.items())
        return ["--db", routes] * self.has_db + ["--match", "my:*"] * bool(self.prefix)

    def is_chosen(self, key: Key) -> bool:
        """For a key of the target."""
        return key[0] in self.routes.values() and key[1].startswith(self.prefix)

    def copied(self) -> dict[Key, list[Value]]:
        return {(self.routes[db], n): v for (db, n), v in self.history.items()}

    def doomed(self) -> set[Key]:
        chosen = set(filter(self.is_chosen, self.before))
        return chosen & set(self.copied()) if self.is_merge else chosen

    # ---- between two requests

    def before_source(self, request: bytes) -> None:
        with self.lock:
            if self.rng.random() < 0.1:
                self.neighbour_writes()
            if self.is_switching and self.tokens and ROUND.search(request):
                db, name = key = self.tokens.pop()
                self.source.write(db, [("GETDEL", name)])
                self.history[key].append(MISSING)
            is_page = PAGE.search(request)
            may_change = self.changes_left > (0 if is_following() else 9)
            if may_change and self.rng.random() < (0.4 if is_page else 0.15):
                db, name = key = self.busy[0] if is_page else self.rng.choice(self.busy)
                self.source.write(db, change(self.rng, name, self.history[key][-1][0]))
                self.history[key].append(self.source.value(key))
                self.changes_left -= 1

    def neighbour_writes(self) -> None:
        """It never stops, and uses the same names if it has a database of its own."""
        places = [(db, b"theirs") for db in self.routes if self.prefix]
        if self.has_db:
            places += [
                (db, self.busy[1][1]) for db in DATABASES if db not in self.routes
            ]
        if places:
            db, name = self.rng.choice(places)
            self.source.write(db, creation(self.rng, name, 1))
            if db not in self.routes and self.rng.random() < 0.05:
                self.source.c("FLUSHDB")

    def before_target(self, request: bytes) -> None:
        with self.lock:
            if self.has_written and is_following():
                for db, name in self.busy:
                    value = self.target.value((self.routes[db], name))
                    if value not in self.history[db, name]:
                        self.faults.append(f"{name[:20]!r} has never been {value}")
            self.has_written = bool(WRITE.search(request))
            if self.has_written:
                counts = re.findall(r"will \w+ (\d+) key", LOG.read_text())
                if sum(map(int, counts)) != len(self.doomed()):
                    self.announced = False
                self.writes_left -= 1
                if self.writes_left == 0:
                    self.process.kill()

    # ---- the run and its verdict

    def run(self) -> None:
        acts = [self.before_source, self.before_target][:: -1 if self.is_back else 1]
        self.announced, port = True, kvs.rest_port
        with relay(redis.port, b"", 0, acts[0], is_needed=False) as redis_port:
            with relay(port, b"", 0, acts[1]) as kvs.rest_port, LOG.open("wb") as log:
                with self.lock:
                    self.process = p = subprocess.Popen(
                        kvs.words(*self.words(redis_port)),
                        stdin=subprocess.DEVNULL,
                        stdout=log,
                        stderr=log,
                    )
                try:
                    if self.mode == "follow":
                        shortly("it follows", lambda: p.poll() or not self.changes_left)
                        self.is_switching = True
                        p.send_signal(signal.SIGUSR1)
                    shortly("it ends", lambda: p.poll() is not None)
                finally:
                    p.kill()
        kvs.rest_port = port

    def outcome(self) -> dict[Key, Value]:
        if not self.is_export:
            return self.target.everything()
        loaded = Redis("--sanitize-dump-payload", "yes", dump=FILE)
        found = Store(loaded.port, DATABASES).everything()
        loaded.stop()
        return found

    def judge(self) -> None:
        said, status = LOG.read_text(), self.process.returncode
        check(status in (0, -signal.SIGKILL), f"exit {status}: {said}")
        found, copied, doomed = self.outcome(), self.copied(), self.doomed()
        for key in {*found, *copied, *self.before}:
            value, old = found.get(key, MISSING), self.before.get(key, MISSING)
            allowed = copied.get(key, [MISSING if key in doomed else old])
            if status == 0:
                allowed = allowed[-1:]
            elif ASIDE in key[1]:
                allowed = [MISSING] + [value] * (value[1] > 0)  # it expires
            elif self.is_chosen(key) and not is_following():
                allowed = allowed + [old] + [MISSING] * (not self.is_merge)
            if value not in allowed:
                self.faults.append(f"{key[0]} {key[1][:20]!r}: {value}, not {allowed}")
        check(not self.faults, f"{self.faults[:3]}\n{said}")
        check(self.announced, f"{len(doomed)} keys were not announced: {said}")
        if status == 0:
            check(not self.tokens, f"the switch has not waited for deletions: {said}")
            check(said.count("warning:") == len(self.lost), f"the warnings: {said}")

    def judge_dry_run(self) -> None:
        self.fill_target()
        words = kvs.words(*self.words(redis.port), "--dry-run")
        rows = subprocess.run(
            words, capture_output=True, check=True
        ).stdout.splitlines()
        count = sum(json.loads(row)["keys"] for row in rows)
        check(count == len(self.doomed()), f"--dry-run prints {rows}")
        check(self.target.everything() == self.before, "--dry-run has written")

    def judge_estimate(self) -> None:
        words = kvs.words("check", redis.url, *self.choice())
        said = subprocess.run(words, capture_output=True, check=False).stdout
        used = sum(
            self.target.run(db, [("MEMORY", "USAGE", name)])[0]
            for db, name in self.copied()
        )
        check(0.5 <= json.loads(said)["memory_bytes"] / used <= 2, f"{used}: {said!r}")


def is_following() -> bool:
    return "and following" in LOG.read_text()


def run_seed(seed: int) -> None:
    copy = Copy(seed)
    print(f"seed {seed}:", *copy.words(redis.port), flush=True)
    if copy.mode == "file":
        redis.c("SAVE")
    copy.run()
    copy.judge()
    if copy.mode != "follow" and copy.process.returncode == 0:
        if not copy.is_back:
            copy.judge_estimate()
        if not copy.is_export:
            copy.judge_dry_run()


kvs, redis = Kvs(), Redis("--databases", 32)
kvs.create("redis-2", partitions=3, slots="on")
stores = [Store(server.port, DATABASES) for server in (redis, kvs)]
stores[1].everything()  # kvs has a table for each database, also for empty ones
# Until then, clients go to its advertised address, past the relay.
shortly("the map is complete", lambda: kvs.ask("GET", "/v1/metadata").json()["members"])
for word in sys.argv[3:] or SEEDS:
    first, _, last = word.partition("-")
    for number in range(int(first), int(last or first) + 1):
        run_seed(number)
kvs.stop()
print("the rules hold")
