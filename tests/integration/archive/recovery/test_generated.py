# SPDX-License-Identifier: MIT
"""Draws tables, skew and fill, writes through a distant bucket, loses the cluster, and
restores onto equal servers, with a fault in each phase. It follows all advice.

KVS_SEED is added to the seeds. The seconds that were lost are printed, not judged."""
import os
import random
import signal
import time

import pytest
from harness import kill, until
from mocks.bucket import Bucket
from regions import LIMIT, Restore, advice, archived, archiving, contents, now, put
from regions import report, started, used, value

MEMORY, SIZE, TAIL = 8 << 20, 8000, 256 << 10


class Story:
    def __init__(self, cluster, bucket, seed):
        self.rng, self.bucket = random.Random(seed), bucket
        count = self.rng.choice([3, 3, 4, 6])
        self.east, self.west = (cluster(count, f"{LIMIT}{MEMORY}") for _ in range(2))
        settings = {"changes_every": "1s", "late_after": "20s", "backup_after": TAIL}
        self.words = archiving(self.east, bucket, verify_per_day="1024GiB", **settings)
        # table -> key -> [(acknowledged at, number)]
        self.history, self.skew, self.writes = {}, {}, 0
        self.damaged, self.runs, self.changed, self.read = None, [], set(), set()
        bucket.mood = self.travel

    def travel(self, request):
        time.sleep(0.15)
        self.read.add(request.key)

    def draw(self, phase, *faults):
        fault = self.rng.choice(faults)
        print(f"{phase}: {fault}")
        return fault

    def write(self, table, keys):
        numbers = {str(key): self.writes + n for n, key in enumerate(keys, 1)}
        self.writes += len(keys)
        items = [{"key": key, "value": value(n, SIZE)} for key, n in numbers.items()]
        for item in items:
            if int(item["key"]) % 10 < self.skew[table]:
                item["partition_key"] = "popular"
        put(self.east.any(), table, items)
        for key, n in numbers.items():
            self.history[table].setdefault(key, []).append((now(), n))

    def overwrite(self, table, times=1):
        for _ in range(times):
            self.write(table, self.rng.sample([*self.history[table]], 10))

    def grow(self):
        rng, c = self.rng, self.east
        started(c)
        for table in (f"t{n}" for n in range(rng.randint(2, 5))):
            factor = rng.choice([1, 3, 3])
            c.create(table, partitions=rng.choice([1, 2, 8]), replication_factor=factor)
            self.history[table], self.skew[table] = {}, rng.choice([0, 0, 5, 9])
            self.write(table, range(10))
        growing, full = [*self.history][1:], rng.choice([0.3, 0.7, 0.83, 0.83])
        while growing:
            table = rng.choice(growing)
            names = {name for p in c.partitions(table) for name in p["replicas"]}
            if any(used(s) > full * MEMORY for s in c.servers if s.name in names):
                growing.remove(table)
            else:
                count = len(self.history[table])
                self.write(table, range(count, count + 10))

    def upset(self, c, fault):
        s = self.rng.choice(c.servers)
        if fault == "stall":
            with s.paused():
                time.sleep(self.rng.choice([1, 8]))
        elif fault in ("crash", "restart"):
            s.stop(signal.SIGKILL if fault == "crash" else signal.SIGTERM)
            s.start()

    def files(self, table, folder=""):
        names = [name for name in [*self.bucket.objects] if f"/{table}." in name]
        return sorted(name for name in names if folder in name)

    def damage(self, table):
        for _ in range(2):
            archived(self.east.any())
            self.overwrite(table)
        archived(self.east.any())
        return self.files(table, "/changes/")[-2]

    def live(self):
        def is_checked():
            tables = report(s)
            times = [tables.get(t, {}).get("verified_at", 0) for t in self.history]
            codes = {code for _, code in s.reasons()}
            return min(times) > since and codes <= {"memory"}

        s = self.east.any()
        archived(s)
        self.overwrite("t1")  # so that some moment is before any damage
        self.overwrite("t0", 30)
        fault = self.draw("archiving", "crash", "restart", "stall", "damage")
        self.upset(self.east, fault)
        if fault == "damage":
            self.bucket.objects[self.damage("t1")] = b""
        since = now()
        self.overwrite("t0", 30)
        until("a full check", is_checked)
        archived(s)

    def lose(self):
        self.fate = self.draw("the end", "kill", "damage", "goes on")
        name = self.damage("t1") if self.fate == "damage" else None
        until("a short tail", self.has_short_tail)
        for table in self.history:
            self.overwrite(table)
        self.promised, self.lost_at = report(self.east.any()), now()
        if self.fate != "goes on":
            kill(*self.east.servers)
        if name is not None:
            self.damaged, self.bucket.objects[name] = "t1", b""
        self.read = set()

    def has_short_tail(self):
        t = report(self.east.any()).get("t0", {"until": 0, "backup_at": 1})
        return t["until"] >= t["backup_at"] and t.get("restore_bytes", 1e9) < 52 * SIZE

    def run(self, *words):
        self.runs.append(Restore(self.west, *words))
        return self.runs[-1]

    def recover(self):
        s, last = started(self.west), [*self.history][-1]
        self.west.create("bystander", replication_factor=3)
        self.west.write("bystander")
        words = self.words + self.rng.choice([[], ["--replace"]])
        restore, second = self.run(*words), None
        for phase in "/restore-plans", f"/{last}/batch", f"/{last}/backup":
            if not restore.reach(phase):
                break
            fault = self.draw(phase, "kill", "crash", "restart", "stall", "second")
            self.upset(self.west, fault)
            if fault == "second":
                second = Restore(self.west, *words)
                second.reach("Waiting until")
                second.kill()
            if fault == "kill":
                restore.kill()
                if self.fate == "goes on":
                    self.changed.add("t0")
                    self.overwrite("t0")
                    archived(self.east.any())
                restore = self.run(*words)
            assert s.ask("PUT", "/v1/tables/bystander/items/a", 1)[0] != 507
        status, tables = restore.end(), restore.tables
        assert status == 0 or self.damaged
        while status != 0:
            (advised,) = advice(restore.said)
            restore = self.run(*advised)
            status = restore.end()
            assert [*restore.tables] == [self.damaged] * (status == 0)
            tables |= restore.tables
        return tables

    def judge(self, table, said):
        found = contents(self.west.any(), table)
        assert (
            len(found) == said["items"] and found.keys() == self.history[table].keys()
        )
        for key, versions in self.history[table].items():
            least = max(n for at, n in versions if at < said["as_of"])
            assert found[key] in [value(n, SIZE) for _, n in versions if n >= least]
        if table != self.damaged:
            assert said["as_of"] >= self.promised[table]["until"]
            print(f"{table} has lost {max(0, self.lost_at - said['as_of'])} ms")
        verified = [r for r in self.runs if r.has_verified(table)]
        assert table in self.changed or sum(r.has_written(table) for r in verified) <= 1
        if self.fate == "kill":
            read = self.read.intersection(self.files(table))
            size = sum(len(self.bucket.objects[name]) for name in read)
            assert size <= 6 * len(found) * SIZE + TAIL


@pytest.mark.parametrize("seed", range(20), ids=lambda n: f"part{n % 4}-{n}")
def test_recovery(cluster, seed):
    with Bucket() as bucket:
        story = Story(cluster, bucket, seed + int(os.environ.get("KVS_SEED", 0)))
        story.west.stack.callback(bucket.shutdown)
        story.grow()
        story.live()
        story.lose()
        tables = story.recover()
        for table in story.history:
            story.judge(table, tables[table])
