# SPDX-License-Identifier: MIT
"""The random commands of compare.py, for a database with 16 partitions.

    compare_slots.py SOURCE_DIR BUILD_DIR [FIRST_SEED [SEEDS]]

Keys with tags are compared with Redis in cluster mode, which must refuse the same commands. Keys without are compared with a
standalone one, for the commands that stay within a slot or may cross slots."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
import compare
from world import PATIENT, Client, Server, reference, shortly, slot_of, tags
from ports import reserve

COMMANDS_PER_SEED = 1000
TAGS = tags(16)[::5]
CROSSING = {"MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH"}
BITS = b"\xff\xf0\x00\x01\x80abcdefghijk\xff"


class Key(bytes):
    """Tells keys from other words."""


class Generator(compare.Generator):
    def __init__(self, seed: int, has_tags: bool) -> None:
        super().__init__(seed)
        self.has_tags, self.tags = has_tags, [b""]
        for name in "key", "sketch", "set", "hash", "bits", "map", "words":
            self.arguments[name] = self.marked(self.arguments.get(name, lambda name=name: name))

    def marked(self, choose):
        def key() -> Key:
            name = choose()
            name = name if isinstance(name, bytes) else name.encode()
            return Key(name[:1000 if self.has_tags else None] + self.random.choice(self.tags))
        return key

    def is_fair(self, command: list, is_alone: bool) -> bool:
        """Whether both servers are meant to treat it alike."""
        crosses = len({slot_of(word) for word in command if isinstance(word, Key)}) > 1
        if command[0] in ("KEYS", "DBSIZE"):
            return is_alone
        if command[0].startswith("SORT") and ("*" in command or "GET" in command or "BY" in command):
            return False
        return not crosses or (is_alone and (command[0] in CROSSING) != self.has_tags)

    def fair_step(self) -> list:
        if self.has_tags:
            self.tags = self.random.sample(TAGS, 2 if self.random.random() < 0.1 else 1)
        step = self.step()
        first = step[0]
        if first[:2] == ["EVAL", compare.SCRIPT]:
            keys = [word for word in first if isinstance(word, Key)][:1]
            script = f"return {{redis.pcall(unpack(ARGV))}} -- {len(keys)}"
            return [["EVAL", script, len(keys), *keys, *first[3:]]] * self.is_fair(first[3:], False)
        if len(step) > 1 and first[0] == "ZADD" and first[1].startswith(b"words"):  # it would get other scores
            return []
        return step * all(self.is_fair(command, first != ["MULTI"]) for command in step)


def run(seed: int, has_tags: bool, theirs: Client) -> None:
    generator = Generator(seed, has_tags)
    steps = [[["FLUSHDB"]], *[[["SET", b"bits" + tag, BITS]] for tag in [b"", *TAGS]]]
    while sum(map(len, steps)) < COMMANDS_PER_SEED:
        steps.append(generator.fair_step())
    commands = [command for step in steps for command in step]
    for client in ours, theirs:
        client("HELLO", 2 + seed // len(compare.FAMILIES) % 2 if has_tags else 3 - seed % 2)
    compare.compare_replies(seed, commands, ours, theirs)


first_seed, count = [int(n) for n in sys.argv[3:]] + [0, len(compare.FAMILIES)][len(sys.argv) - 3:]
cluster = reference("--cluster-enabled", "yes", "--cluster-port", str(reserve()))
cluster.gives("OK", "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
standalone, server = reference(), Server(PATIENT)
server.create("redis-0", partitions=16, slots="on", split_above_bytes=2000)
ours = server.client()
for number in range(first_seed, first_seed + count):
    run(number, False, standalone)
shortly("Redis serves its slots", lambda: b"cluster_state:ok" in cluster("CLUSTER", "INFO"))
for number in range(first_seed, first_seed + count):
    run(number, True, cluster)
ours.gives("OK", "FLUSHALL")
ours.gives("OK", "SCRIPT", "FLUSH")
server.holds(0)
server.stop()
print(f"{2 * count * COMMANDS_PER_SEED} commands had equal replies")
