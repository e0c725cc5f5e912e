#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Every link between the Markdown pages leads to a file, and to a heading if it names one.
The same holds for the manual as it is installed.

    links.py SOURCE_DIR
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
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


def broken_when_installed(source: Path) -> Iterator[str]:
    with tempfile.TemporaryDirectory() as share:
        manual = shutil.copytree(source / "sdk/manual", Path(share, "manual"))
        shutil.copytree(source / "deploy/runbooks", Path(share, "runbooks"))
        subprocess.run(["cmake", f"-DMANUAL={manual}", "-P", source / "packaging/manual-links.cmake"], check=True)
        for page in Path(share).rglob("*.md"):
            yield from broken_links(page)
        for page in (source / "sdk/manual").rglob("*.md"):
            if page.read_text().count("](") != Path(share, page.relative_to(source / "sdk")).read_text().count("]("):
                yield f"{page.name} has lost a link when it was installed"
        if re.search("@[A-Z]+@", Path(manual, "more/packaging/tar/README").read_text()):
            yield "the README of the download is installed with a placeholder"


if __name__ == "__main__":
    root = Path(sys.argv[1])
    broken = [line for page in pages(root) for line in broken_links(page)]
    sys.exit("\n".join([*broken, *broken_when_installed(root)]) or 0)
