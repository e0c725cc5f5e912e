#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Every link between the Markdown pages leads to a file, and to a heading if it names one.

    links.py SOURCE_DIR
"""
import os
import re
import sys
from pathlib import Path

FOLDERS = ["core", "dashboard", "deploy", "etc", "packaging", "plugins", "sdk", "tests"]
NOT_OURS = {"node_modules", "build", "dist", "target", "data", "corpus", "test-results"}


def pages(source):
    yield source / "README.md"
    for top in FOLDERS:
        for folder, folders, files in os.walk(source / top):
            folders[:] = [name for name in folders if name not in NOT_OURS and name[0] != "."]
            yield from (Path(folder, name) for name in files if name.endswith(".md"))


def prose(page):
    return re.sub(r"(?ms)^```.*?^```", "", page.read_text(encoding="utf-8"))


def anchors(page):
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"(?m)^#+ (.*)", prose(page))}


def broken_links(page):
    for link in re.findall(r"\]\(([^):\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page))):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
            yield f"{page}: broken link: {link}"


if __name__ == "__main__":
    sys.exit("\n".join(line for page in pages(Path(sys.argv[1])) for line in broken_links(page)) or 0)
