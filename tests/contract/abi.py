#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The position of each member of each public structure, and the value of each constant.

    abi.py INCLUDE_DIR             prints them, for a new file in tests/data/abi
    abi.py INCLUDE_DIR RELEASED..  compares them with released versions

Plugins and programs that were built for a release must continue to work. So members never move, and
only structures that begin with their own size may grow, and results, which only the library
creates. KVS_KIND_COUNT is the end of a list, not a value that is exchanged: it grows with each new
kind of plugin.
"""
import os
import re
import subprocess
import sys
import tempfile

MAY_GROW = re.compile(r"kvs_(host|fs|keys|plugin|request|txn|command|command_call|command_names|identity|audit_event|client_conf|result|\w+_ops) size|KVS_(KIND_COUNT|ABI_MINOR(_FLOOR)?|FEATURE_(LEVEL|FLOOR))")
# What etc/upgrading.md names as removed. Plugins that were built with these still work.
REMOVED = re.compile(r"KVS_(LEVEL_\w+|YAML_\w+|TXN_PADDED|METHOD_RETIRED_PARAM)|kvs_request\.looks|kvs_decoder\b.*")
NUMBER = re.compile(r"(?:[ ()<*+|-]|U?INT\d+_(?:C|MAX)|0x[0-9a-fA-F]+\w*|\d\w*)+")


def headers(folder):
    return sorted(f for f in os.listdir(folder) if f.endswith(".h"))


def declared(text):
    """Returns C code that prints the contents of a header."""
    numbers = [name for name, value in re.findall(r"^#define (KVS_\w+) +(.+?) *(?:/\*.*)?$", text, re.M) if NUMBER.fullmatch(value)]
    for name in numbers:
        yield f'printf("{name} = %llu\\n", (unsigned long long){name});'
    codes = re.findall(r"^    X\((\w+),", text, re.M)  # error codes are in a separate list
    text = re.sub(r"/\*.*?\*/|^#.*?[^\\]$", "", text, flags=re.S | re.M)
    for name, body in re.findall(r"^struct (kvs_\w+)\s*\{(.*?)^\}", text, re.S | re.M):
        yield f'printf("{name} size %zu\\n", sizeof(struct {name}));'
        for member in members(body):
            yield (f'printf("{name}.{member} %zu %zu\\n", offsetof(struct {name}, {member}), '
                   f"sizeof(((struct {name} *)0)->{member}));")
    for body in re.findall(r"^enum \w+\s*\{(.*?)\}", text, re.S | re.M):
        for name in re.findall(r"\b(KVS_\w+)\b\s*(?:=[^,]*)?(?:,|$)", body.strip()):
            yield f'printf("{name} = %d\\n", (int){name});'
    for name in codes:
        yield f'printf("KVS_{name} = %d\\n", (int)KVS_{name});'


def members(body):
    for line in body.split(";"):
        line = " ".join(line.split())
        function = re.search(r"\(\*(\w+)\)\s*\(", line)
        if function:
            yield function.group(1)
        elif line and not line.startswith("#") and "{" not in line and "[]" not in line:
            yield from re.findall(r"(\w+)(?:\[[^\]]*\])*\s*(?:,|$)", line)


def layout(folder):
    names = headers(folder + "/kvs")
    lines = ["#include <stddef.h>", "#include <stdio.h>"]
    lines += [f'#include "kvs/{name}"' for name in names]
    lines.append("int main(void) {")
    for name in names:
        with open(f"{folder}/kvs/{name}", encoding="utf-8") as file:
            lines += declared(file.read())
    lines += ["return 0;", "}"]
    with tempfile.TemporaryDirectory() as scratch:
        with open(scratch + "/layout.c", "w", encoding="utf-8") as file:
            file.write("\n".join(lines) + "\n")
        compiler = os.environ.get("CC", "cc")
        subprocess.run([compiler, "-std=gnu11", "-I", folder, "-o", scratch + "/layout",
                        scratch + "/layout.c"], check=True)
        return subprocess.run([scratch + "/layout"], check=True, capture_output=True,
                              text=True).stdout.splitlines()


def broken(line, now):
    """Returns what has changed in a line of a released layout, or None."""
    name, value = re.split(r" (?=[\d=])", line, maxsplit=1)
    if name not in now and REMOVED.fullmatch(name):
        return None
    if name not in now:
        # Reserved space may get a name.
        taken = name.endswith(".reserved") and any(
            other.startswith(name[:-len("reserved")]) and value == place for other, place in now.items())
        return None if taken else "is gone"
    if name.endswith(".reserved") and value.count(" ") == now[name].count(" ") == 1:
        was, size = map(int, value.split())
        begin, left = map(int, now[name].split())
        if begin >= was and begin + left == was + size:
            return None
    if now[name] == value:
        return None
    if MAY_GROW.fullmatch(name) and int(now[name].lstrip("= ")) > int(value.lstrip("= ")):
        return None
    return f"was {value}, is {now[name]}"


def main():
    lines = layout(sys.argv[1])
    if len(sys.argv) == 2:
        print("\n".join(lines))
        return 0
    now = dict(re.split(r" (?=[\d=])", line, maxsplit=1) for line in lines)
    count = compared = 0
    for path in sys.argv[2:]:
        with open(path, encoding="utf-8") as file:
            for line in file.read().splitlines():
                what = broken(line, now)
                compared += 1
                if what:
                    count += 1
                    print(f"{os.path.basename(path)}: {line.split()[0]} {what}")
    print(f"{compared} lines compared, {count} broken")
    return 1 if count or compared < 100 else 0


if __name__ == "__main__":
    sys.exit(main())
