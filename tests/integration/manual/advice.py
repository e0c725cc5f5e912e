#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""No message and no page advises emptying a directory or disk: it may hold the only copy of some items. They say to move it away.

    advice.py SOURCE_DIR"""
import os
import re
import sys
from pathlib import Path

PLACE = r"(data )?(director(y|ies)|disks?|volumes?)"
HARMFUL = re.compile(rf"(?i)\b(empty|wipe|erase|clear) (its|their|the|all) {PLACE}"
                     rf"|\b(start|restart|join|back|add)\b(?![^.:;]*has started)[^.:;]{{0,40}} with (an )?empty {PLACE}|give (it|them) (an )?empty")
NOT_OURS = {"node_modules", "build", "dist", "target", "tests"}


def said(file):
    """What a user can get to read. A comment in the sources is not among it."""
    text = file.read_text(encoding="utf-8")
    if file.suffix in (".c", ".h", ".ts", ".tsx"):
        text = re.sub(r'"\s*\\?\s*"', "", re.sub(r"(?s)/\*.*?\*/", "", text))
    return " ".join(text.replace("\n#", " ").split())


def main():
    assert HARMFUL.search("Start the metadata servers with empty data directories") and HARMFUL.search("Empty its data directory")
    found = []
    for top in "core", "dashboard", "deploy", "etc", "packaging", "plugins", "sdk":
        for folder, folders, names in os.walk(Path(sys.argv[1], top)):
            folders[:] = [name for name in folders if name not in NOT_OURS]
            for file in (Path(folder, name) for name in names if name.endswith((".c", ".h", ".ts", ".tsx", ".md", ".yaml", ".toml", ".txt"))):
                found += [f"{file}: {match[0]}" for match in HARMFUL.finditer(said(file))]
    if found:
        sys.exit("\n".join(found))


main()
