#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Fails if a folder uses a symbol of a folder above it. It reads the built objects,
because one header often declares the functions of many folders.

    folders.py SOURCE_DIR BUILD_DIR"""
import json
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

# The layers of each program, from the top. "." stands for the files outside of the
# folders; where it is not listed, they may call and be called by every layer.
LAYERS = {
    "core": "host builtin api access conf sched obs base",
    "plugins/service/metadata": ". api status plan servers quorum machine",
    "plugins/service/storage": "api reach node replica engine memory",
    "plugins/service/storage/engine": "recovery features operations log items layout",
    "plugins/transport/resp": "session server waiting storage conn",
    "sdk/ctl": "setup config bench restore export check backup items cluster redis "
    "sizing import whole frame",
}
# Of the files outside of the folders of these programs, the folders may call only this one.
REPORTS_TO = {"plugins/service/storage/engine": "events.c"}
EXCEPTIONS = {
    ("plugins/transport/resp/storage/call.c", "audit_orphan"),
    ("plugins/transport/resp/storage/call.c", "audit_refuses"),
}


def objects_of(program: Path, build: Path) -> dict[Path, Path]:
    """The object of each source. Tests compile some sources again, which is left out."""
    found = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        source = Path(entry["file"]).resolve()
        if program in source.parents:
            words = shlex.split(entry["command"])
            built = Path(entry["directory"], words[words.index("-o") + 1])
            if build / "tests" not in built.parents:
                found[source] = built
    return found


def symbols_of(objects: dict[Path, Path]) -> Iterator[tuple[Path, str, bool]]:
    """Yields a source, one of its external symbols, and whether it defines that."""
    sources = {str(built): source for source, built in objects.items()}
    words = ["nm", "--portability", "--print-file-name", "--extern-only", *sources]
    for line in subprocess.check_output(words, text=True).splitlines():
        built, _, rest = line.rpartition(": ")
        name, kind = rest.split()[:2]
        yield sources[built], name, kind not in "Uw"


def faults_of(top: Path, build: Path, name: str) -> Iterator[str]:
    program, layers = top / name, LAYERS[name].split()
    objects = objects_of(program, build)
    if not objects:  # a library that it needs is not installed
        return
    ranks = {}
    for source in objects:
        *folders, _ = source.relative_to(program).parts
        layer = folders[0] if folders else "."
        if layer in layers:
            ranks[source] = layers.index(layer)
        elif not folders and REPORTS_TO.get(name, source.name) != source.name:
            ranks[source] = -1
        elif folders:
            yield f"{name}/{layer}: add this folder to LAYERS in {Path(__file__).name}"
    symbols = [one for one in symbols_of(objects) if one[0] in ranks]
    homes = {symbol: source for source, symbol, defines in symbols if defines}
    for source, symbol, _ in symbols:
        user, home = str(source.relative_to(top)), homes.get(symbol, source)
        if ranks[home] < ranks[source] and (user, symbol) not in EXCEPTIONS:
            yield f"{user} uses {symbol} of {home.relative_to(top)}, which is above it"


def main() -> int:
    top, build = (Path(word).resolve() for word in sys.argv[1:3])
    faults = sorted({fault for name in LAYERS for fault in faults_of(top, build, name)})
    print(*faults or ["no folder calls one above it"], sep="\n")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
