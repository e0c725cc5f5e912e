#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The name kvs on npm belongs to another project. So no page, script or workflow installs or publishes a package by that name.

    npm_name.py SOURCE_DIR"""
import json
import os
import re
import sys
from pathlib import Path

BY_NAME = re.compile(r"\b(npx|(npm|pnpm|yarn|bun) (i|install|add|exec|dlx))( [\w@/.=-]+)*? kvs(@[\w.^~]+)?(?![\w/.@-])"
                     r"|\b(npm|pnpm|yarn|bun) publish\b")
NOT_OURS = {"node_modules", "build", "dist", "target"}
KINDS = (".md", ".sh", ".yml", ".yaml", ".json", ".ts", ".tsx", ".mjs", ".in")


def main():
    assert all(map(BY_NAME.search, ["npm i kvs", "`npm install --save zod kvs@1`", "npx kvs", "run: npm publish"]))
    assert not any(map(BY_NAME.search, ["npm install kvs/sdk/javascript", "npm install ./kvs-*.tgz # of kvs"]))
    source = Path(sys.argv[1])
    files = [source / "README.md"]
    for top in ".github", "dashboard", "deploy", "etc", "packaging", "plugins", "sdk":
        for folder, folders, names in os.walk(source / top):
            folders[:] = [name for name in folders if name not in NOT_OURS]
            files += [Path(folder, name) for name in names if name.endswith(KINDS)]
    found = [f"{file}: {match[0]}" for file in files for match in BY_NAME.finditer(file.read_text(encoding="utf-8"))]
    if not json.loads((source / "sdk/javascript/package.json").read_text()).get("private"):
        found.append("sdk/javascript/package.json must be private, so that npm refuses to publish it")
    sys.exit("\n".join(found) or 0)


main()
