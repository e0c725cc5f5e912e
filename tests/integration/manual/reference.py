#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The reference pages of the manual are current.

api_pages.py generates sdk/manual/reference/api.md and internal-api.md from /openapi.json, and from the responses to
the examples of api_examples.py. catalogs.py generates settings.md and metrics.md. The table of errors.md is generated
from errors.toml, and has the codes of kvs/method.h and of the sources. limits.md names only settings that exist. No two
pages create the same table, so that a reader can try all of them on one server.

    reference.py SOURCE_DIR BUILD_DIR [--write]      --write: generate the pages again
"""
import difflib
import json
import re
import subprocess
import sys
import tomllib
import urllib.request
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import api_examples
import api_pages
import api_special
import catalogs
from harness import Single

ERRORS_HEAD = """\
<!-- Generated from errors.toml: tests/integration/manual/reference.py SOURCE_DIR BUILD_DIR --write -->

| status | code | cause | retry | what to do |
|---|---|---|---|---|"""


def render_errors(source: Path) -> str:
    page = (source / "sdk/manual/reference/errors.md").read_text(encoding="utf-8")
    lines = [page.partition(ERRORS_HEAD)[0] + ERRORS_HEAD]
    for error in tomllib.loads(Path(__file__).with_name("errors.toml").read_text(encoding="utf-8"))["error"]:
        codes = " ".join(f"`{code}`" for code in error["codes"])
        cells = [str(error["status"]), codes, error["cause"], error["retry"], error["action"]]
        lines.append("|" + "".join(f" {cell} |" if cell else " |" for cell in cells))
    return "\n".join(lines) + "\n"


def stale(page: Path, text: str) -> list[str]:
    if "--write" in sys.argv:
        page.write_text(text, encoding="utf-8")
    changes = list(difflib.unified_diff(page.read_text(encoding="utf-8").splitlines(), text.splitlines(), n=0))
    return [*changes[2:20], f"{page.name} is stale. Run: python3 {' '.join(sys.argv)} --write"] if changes else []


def wrong_codes(source: Path) -> Iterator[str]:
    header = (source / "sdk/include/kvs/method.h").read_text(encoding="utf-8")
    listing = re.sub(r"\(.*?\)", "", re.findall(r"(?s)/\* Code words.*?( 307 .*?)\*/", header)[0])
    page = (source / "sdk/manual/reference/errors.md").read_text(encoding="utf-8")

    def pairs(groups: list[tuple[str, str]]) -> set[tuple[str, str]]:
        return {(status, code) for status, codes in groups for code in re.findall(r"[a-z_]+", codes)}

    described = pairs(re.findall(r"(?m)^\| (\d{3}) \|(.*?)\|", page))
    for status, code in pairs(re.findall(r"(\d{3})(\D+)", listing)) ^ described:
        yield f"errors.toml and kvs/method.h disagree about {status} {code}"
    for status, code in codes_in_sources(source) - described:
        yield f"errors.toml lacks {status} {code}, with which a server can respond"


def codes_in_sources(source: Path) -> set[tuple[str, str]]:
    patterns = [r'\.status = (\d{3}),\s+\.code = "(\w+)"', r'kvs_refuse\([^,()]+,\s+(\d{3}),\s+"(\w+)"']
    files = [file for folder in ("core", "plugins", "sdk/support") for file in (source / folder).rglob("*.c")]
    return {pair for file in files if not {"config", "dashboard"} & set(file.relative_to(source).parts)
            for pattern in patterns for pair in re.findall(pattern, file.read_text(encoding="utf-8"))}


def shared_tables(source: Path) -> Iterator[str]:
    owners: dict[str, str] = {}
    for page in sorted((source / "sdk/manual").rglob("*.md")):
        for table in re.findall(r"""(?:tables create |/v1/tables" --json '\{"name": ")([a-z][\w-]*)""",
                                page.read_text(encoding="utf-8")):
            if owners.setdefault(table, page.name) != page.name:
                yield f"{owners[table]} and {page.name} both create the table {table}"


def wrong_settings(source: Path, build: Path) -> Iterator[str]:
    page = (source / "sdk/manual/reference/limits.md").read_text(encoding="utf-8")
    for plugin_kind, plugin, name in re.findall(r"`(\w+)\.(\w+)\.([\w.]+)`", page):
        text = subprocess.check_output([build / "bin/kvsd", "--help-plugin", f"{plugin_kind}-{plugin}"], text=True)
        if f"  {name}: " not in text:
            yield f"limits.md: {plugin_kind}-{plugin} has no setting {name}"


def main() -> str:
    source, build = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    server = Single((source, build), *api_examples.SETTINGS)
    with urllib.request.urlopen(server.url + "/openapi.json") as response:
        api = json.load(response)
    with urllib.request.urlopen(server.url + "/metrics") as response:
        served = response.read().decode()
    responses = api_examples.run_all(api_pages.methods(api), server, source, build)
    commands = {method["operationId"]: api_examples.command(method) for method in api_pages.methods(api)}
    responses |= api_special.run_special(commands, (source, build))
    problems = list(api_pages.missing_meanings(api))
    problems += stale(source / "sdk/manual/reference/api.md", api_pages.public_page(api, responses))
    problems += stale(source / "sdk/manual/reference/internal-api.md", api_pages.internal_page(api))
    problems += stale(source / "sdk/manual/reference/errors.md", render_errors(source))
    problems += stale(source / "sdk/manual/reference/settings.md", catalogs.settings(build))
    problems += stale(source / "sdk/manual/reference/metrics.md", catalogs.metrics(source, served))
    return "\n".join([*problems, *wrong_codes(source), *wrong_settings(source, build), *shared_tables(source)])


if __name__ == "__main__":
    sys.exit(main() or 0)
