# SPDX-License-Identifier: MIT
"""Makes commands of any size from the rows of commands.txt, and the data that they work on."""
import hashlib
import itertools
import os
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, sys.argv[1] + "/tests/integration/redis")
from world import PATIENT, Client, Error, Server, check, encode, shortly  # noqa: F401 (for the tests)

READING = "return redis.call('get', KEYS[1])"
GROWING = "local t = {} for i = 1, ARGV[1] do t[i] = KEYS[1] .. i redis.call('sadd', KEYS[1], t[i]) end"
SHOP = (f"#!lua name=shop\nredis.register_function('grower', function(KEYS, ARGV) {GROWING} end)\n"
        f"redis.register_function{{function_name='reader', callback=function(KEYS) {READING} end, flags={{'no-writes'}}}}")
SIZE_OF = {"list": "LLEN", "hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN", "string": "STRLEN",
           "twins": "LLEN", "backlog": "XLEN"}


class Row(NamedTuple):
    role: str
    kind: str
    words: list[str]

    def __str__(self) -> str:
        return " ".join(self.words)


def read_rows() -> list[Row]:
    rows, role, kind = [], "", ""
    for line in Path(__file__).with_name("commands.txt").read_text(encoding="ascii").splitlines():
        if line.startswith("["):
            role, kind = line.strip("[]").split()
        elif line and not line.startswith("#"):
            rows += [Row(role, kind, shlex.split(text)) for text in line.split(";")]
    return rows


ROWS = read_rows()


def enter_container(size: int) -> None:
    """Continues in a mount namespace of its own, where plain files tell servers the limit of a container. Nothing enforces it."""
    inside = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t tmpfs groups /sys/fs/cgroup && exec "$@"', "sh"]
    if "KVS_IN_CONTAINER" not in os.environ:
        if subprocess.run([*inside, "true"], check=False).returncode != 0:
            print("skipped: there are no mount namespaces")
            sys.exit(77)
        os.execvp(inside[0], [*inside, "sh", "-c", f"(cd /sys/fs/cgroup && mkdir memory && echo {size} | tee memory.max >memory/memory.limit_in_bytes)"
                              ' && KVS_IN_CONTAINER=1 exec "$@"', "sh", sys.executable, "-B", *sys.argv])


def check_complete(r: Client) -> None:
    """Each command of the server has a row, and so has each subcommand that its HELP names."""
    known = {" ".join(row.words[:count]) for row in ROWS for count in (1, 2)}
    names = [name.decode().upper() for name in r("COMMAND", "LIST")]
    firsts = [row.words[0] for row in ROWS if "".join(row.words[1:2]).isupper()]
    for name in {name for name in firsts if firsts.count(name) > 1} | {"MEMORY"}:
        names += [f"{name} {line.split()[0]}" for line in r(name, "HELP")[1:]]
    check(known >= set(names), f"add to commands.txt: {sorted(set(names) - known)}")


class Data:
    """Collections of `count` members with `size` bytes each. A command has `times` of them, or a string of their size."""

    def __init__(self, count: int, size: int, times: int, mark: str = "m") -> None:
        self.count, self.size, self.times, self.mark = count, size, times, mark
        self.numbers = itertools.count(count)
        self.fixed: dict[str, object] = {
            "TIMES": times, "MOST": count * 2 // 3, "FAR": count * size // 2, "GROWING": GROWING,
            "READER": hashlib.sha1(READING.encode()).hexdigest(), "GROWER": hashlib.sha1(GROWING.encode()).hexdigest()}

    def member(self, number: int) -> str:
        return (self.mark + hashlib.shake_128(b"%d" % number).hexdigest(self.size // 2))[:self.size]

    def fill(self, r: Client, key: str) -> None:
        for first in range(0, self.count, self.times):
            names = [self.member(i) for i in range(first, min(self.count, first + self.times))]
            pairs = [word for name in names for word in (1, name)]
            commands: dict[str, list[list[object]]] = {
                "string": [["APPEND", key, "".join(names)]], "hash": [["HSET", key, *reversed(pairs)]], "set": [["SADD", key, *names]],
                "list": [["RPUSH", key, *names]], "zset": [["ZADD", key, *pairs]],
                "twins": [["RPUSH", key, *(self.member(0) if i % 9 == 0 else name for i, name in enumerate(names))]],
                "stream": [["XADD", key, first + i + 1, "f", name] for i, name in enumerate(names)]}
            reply = r.pipeline(commands["stream" if key == "backlog" else key])[-1]
            check(not isinstance(reply, Error), f"filling {key}: {reply}")
        if key in ("stream", "backlog"):
            r("XGROUP", "CREATE", key, "g", 0)
            for _ in range(self.count // self.times if key == "backlog" else 1):
                r("XREADGROUP", "GROUP", "g", "c", "COUNT", self.times, "STREAMS", key, ">")
        r("EXPIRE", key, 99999)

    def prepare(self, r: Client) -> None:
        """What commands need besides collections."""
        r.pipeline([["SCRIPT", "LOAD", READING], ["SCRIPT", "LOAD", GROWING], ["FUNCTION", "LOAD", "REPLACE", SHOP],
                    ["RPUSH", "mark", *map(self.member, range(self.times))]])
        self.fixed |= {"PAYLOAD": r("DUMP", "mark"), "LIBRARIES": r("FUNCTION", "DUMP")}
        r.pipeline([["SET", "mark", 1], ["HSETEX", "timed", "EX", 9999, "FIELDS", 1, "f", 1]])

    def command(self, row: Row) -> list[object]:
        words, olds = row.words, itertools.count()
        if "{" in words:
            begin, end = words.index("{"), words.index("}")
            words = words[:begin] + words[begin + 1:end] * self.times + words[end + 1:]

        def value() -> str:
            return self.member(next(self.numbers)) * self.times

        def library(number: int) -> str:
            return f"#!lua name=l{number}\nredis.register_function('f{number}', function() return '{value()}' end)"

        makers: dict[str, Callable[[], object]] = {
            "NAME": lambda: self.member(next(self.numbers)), "OLD": lambda: self.member(next(olds)), "ENTRY": lambda: next(olds) + 1,
            "VALUE": value, "CODE": lambda: f"return '{value()}'", "LIBRARY": lambda: library(next(self.numbers))}
        return [makers[word]() if word in makers else self.fixed.get(word, word) for word in words]
