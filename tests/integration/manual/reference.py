#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The reference pages of the manual are current.

sdk/manual/api.md is generated from /openapi.json of a standalone server, on which its examples also run. The table
of errors.md is generated from errors.toml, and has the codes of kvs/method.h and of the sources. limits.md names only
settings that exist. No two pages create the same table, so that a reader can try all of them on one server.
catalogs.py generates settings.md and metrics.md.

    reference.py SOURCE_DIR BUILD_DIR [--write]      --write: generate the pages again
"""
import difflib
import json
import re
import subprocess
import sys
import tempfile
import tomllib
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import catalogs

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from harness import Single

Json = dict[str, Any]

ERRORS_HEAD = """\
<!-- Generated from errors.toml: tests/integration/manual/reference.py SOURCE_DIR BUILD_DIR --write -->

| status | code | cause | retry | what to do |
|---|---|---|---|---|"""

INTRO = """\
# HTTP API

<!-- Generated from the method tables: tests/integration/manual/reference.py SOURCE_DIR BUILD_DIR --write -->

These are the methods of a standalone server, or of a cluster. `GET /openapi.json` of any server describes them in OpenAPI 3.1,
with the schemas of all responses. The examples use [`$URL`](README.md), and this table:

```sh
curl "$URL/v1/tables" --json '{"name": "notes", "indexes": [{"name": "color", "path": "/color"}]}'
```

With tokens, send `Authorization: Bearer TOKEN`. Every path that supports GET also supports HEAD. Write durations as `500ms`, `30s`,
`5m`, `24h` or `7d`. Any method can also respond with an [error](errors.md). A `*` marks what is required.
"""

SECTIONS = {
    "Items": ["items"], "Procedures": ["procedures", "keys"],
    "Tables and backups": ["tables", "backup", "restores"],
    "The cluster": ["cluster", "metadata", "events", "outages", "configuration", "tokens"],
    "Servers, partitions and jobs": ["nodes", "partitions", "jobs", "quorum"],
    "One server": ["host"],
}
PATH_VALUES = {"procedure": "transfer", "table": "notes", "key": "fox", "index": "color", "partition": "0", "name": "shop", "id": "kvs-2",
               "restore": "7", "owner": "r4f9c"}

# What an example needs beyond its path: a query, and options of curl.
EXAMPLES = {
    "items.put": ("?ttl=1h", """--json '{"color": "red"}'"""),
    "items.patch": ("", """-H 'Content-Type: application/merge-patch+json' -d '{"seen": true}'"""),
    "items.list": ("?prefix=f&limit=10", ""),
    "items.query": ("?eq=red", ""),
    "items.batch": ("", """--json '[{"op": "put", "key": "owl", "value": "grey"}, {"op": "get", "key": "owl"}]'"""),
    "items.read": ("", """--json '[{"op": "get", "key": "owl"}, {"op": "get", "key": "fox"}]'"""),
    "items.changes": ("?after=start", ""),
    "procedures.run": ("?partition_key=bank", "-d 'alice bob 0'"),
    "procedures.read": ("?partition_key=bank", "-d 'alice bob'"),
    "keys.load": ("", "--data-binary @step"),
    "keys.check": ("?partition=0", ""),
    "keys.repair": ("?partition=0&key=fox", ""),
    "tables.create": ("", """--json '{"name": "baskets", "ttl": "24h"}'"""),
    "tables.alter": ("", """--json '{"ttl": "7d"}'"""),
    "tables.rename": ("", """--json '{"name": "notes-2", "keep_as": "notes"}'"""),
    "tables.restore": ("?table=notes-2", "--data-binary @notes.backup"),
    "restores.begin": ("?dry_run=true", """--json '{"table": {"partitions": 4}, "existing": "replace"}'"""),
    "restores.finish": ("", """--json '{"keep_as": "notes_replaced"}'"""),
    "backup.begin": ("", "--fail -o notes.backup"),
    "backup.page": ("?partition=0&cursor=$CURSOR", ""),
    "backup.stop": ("?partition=1&cursor=$CURSOR", ""),
    "configuration.set": ("", """--json '{"default_partitions": 16}'"""),
    "tokens.create": ("", """--json '{"name": "shop", "role": "writer"}'"""),
    "tokens.change": ("", """--json '{"rate": 5000}'"""),
    "partitions.kept": ("?node=kvs-2", ""),
    "partitions.log": ("?node=kvs-2", ""),
    "partitions.reassign": ("", """--json '{"replicas": ["kvs-2"]}'"""),
    "restores.claim": ("", """--json '{"tables": [{"name": "carts"}]}'"""),
    "restores.plan": ("", """--json '{"tables": [{"name": "carts", "replication_factor": 1, "sizes": [[10, 900]]}]}'"""),
    "cluster.rebuild": ("", "--json '{}'"),
    "cluster.can_stop": ("?nodes=standalone-1", ""),
    "cluster.announce_stop": ("?nodes=standalone-1", ""),
    "cluster.recover": ("", """--json '{"accept_data_loss": true}'"""),
    "partitions.release": ("", """--json '{"partition_epoch": 7}'"""),
    "partitions.elect_unclean": ("", """--json '{"accept_data_loss": true}'"""),
    "quorum.add": ("", """--json '{"id": "kvs-2", "address": "kvs-2:9310"}'"""),
    "quorum.transfer": ("", """--json '{"id": "kvs-2"}'"""),
    "host.login": ("", """--json '{"name": "ann", "password": "a secret"}'"""),
    "host.login_url": ("?with=oidc&redirect_uri=https://kvs.example.org/back&nonce=N&state=S&challenge=C", ""),
    "host.history": ("?from=$(date -d '1 hour ago' +%s000)&to=$(date +%s000)", ""),
}
# These examples need a second server, a job, tokens, a key or a plugin. Here they only have to be understood.
NEED_MORE = ("cluster.re", "nodes.", "jobs.", "quorum.", "partitions.", "tokens.", "backup.page", "backup.stop", "host.login",
             "host.rewrite", "restores.get", "restores.finish", "restores.cancel", "restores.renew", "tables.archive")
RUN_LAST = ["tables.restore", "tables.rename", "tables.drop"]


def methods(api: Json) -> list[Json]:
    found = [dict(method, verb=verb.upper(), path=path)
             for path, verbs in api["paths"].items() for verb, method in verbs.items()]
    order = sum(SECTIONS.values(), [])
    return sorted(found, key=lambda method: order.index(method["tags"][0]))


def example(method: Json) -> str:
    name = method["operationId"]
    query, options = EXAMPLES.get(name, ("", ""))
    path = method["path"].format(**PATH_VALUES | ({"id": "1"} if name.startswith("jobs.") else {}))
    verb = "" if method["verb"] == "GET" else f"-X {method['verb']} "
    return f'curl {verb}"$URL{path}{query}" {options}'.strip()


def kind(schema: Json) -> str:
    if "enum" in schema:
        text = ", ".join(f"`{json.dumps(value).strip(chr(34))}`" for value in schema["enum"])
    elif "oneOf" in schema:
        text = " or ".join(kind(choice) for choice in schema["oneOf"])
    elif "ms|s|m" in schema.get("pattern", ""):
        text = "duration"
    else:
        types = schema.get("type", "object" if schema.keys() - {"description"} else "any JSON")
        text = types if isinstance(types, str) else " or ".join(types)
        if schema.get("maximum", 2**53) < 2**53:
            text += f" {schema.get('minimum', 0)} to {schema['maximum']}"
        if "maxLength" in schema:
            text += f", up to {schema['maxLength']} bytes"
    if "default" in schema:
        text += f"; default `{json.dumps(schema['default']).strip(chr(34))}`"
    return text


def row(name: str, required: bool, place: str, schema: Json, meaning: str) -> str:
    meaning = meaning.replace("|", r"\|").replace("*", r"\*")
    return f"| `{name}`{'*' if required else ''} | {place} | {kind(schema)} | {meaning} |"


def inputs(api: Json, method: Json) -> Iterator[str]:
    for p in method.get("parameters", []):
        if p["in"] != "path":
            yield row(p["name"], p.get("required", False), p["in"], p["schema"], p.get("description", ""))
    reference = method.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    body = api["components"]["schemas"].get(reference.get("$ref", "").split("/")[-1], {})
    place = "each element" if "items" in body else "body"
    body = body.get("items", body)
    for name, member in body.get("properties", {}).items():
        yield row(name, name in body.get("required", []), place, member, member.get("description", ""))


def describe(api: Json, method: Json) -> Iterator[str]:
    yield f"### {method['verb']} {method['path']}"
    yield f"{method['summary']}. {method['description']}"
    yield f"```sh\n{example(method)}\n```"
    rows = list(inputs(api, method))
    if rows:
        yield "\n".join(["| name | in | type | meaning |", "|---|---|---|---|", *rows])
    yield "\n".join(f"- **{status}** {response['description']}"
                    for status, response in method["responses"].items() if "description" in response)


def render(api: Json) -> str:
    parts = [INTRO + "\n" + " · ".join(
        f"[{title}](#{title.lower().replace(',', '').replace(' ', '-')})" for title in SECTIONS)]
    for title, tags in SECTIONS.items():
        parts.append(f"## {title}")
        parts += [part for method in methods(api) if method["tags"][0] in tags for part in describe(api, method)]
    return "\n\n".join(parts) + "\n"


def failing_examples(api: Json, url: str, folder: str) -> Iterator[str]:
    commands = {"setup": re.findall(r"(?m)^curl .*", INTRO)[0]} | {m["operationId"]: example(m) for m in methods(api)}
    for name in RUN_LAST:
        commands[name] = commands.pop(name)
    del commands["quorum.add"]  # the server would call that address
    del commands["keys.load"]  # its body is binary
    for name, command in commands.items():
        script = f"URL={url} CURSOR=0; {command} -sS --retry 9 -w '%{{http_code}}'"
        output = subprocess.run(["bash", "-c", script], cwd=folder, capture_output=True, text=True, check=False).stdout
        if not output[-3:].startswith("2") and not (name.startswith(NEED_MORE) and output[-3:] in ("404", "409", "501")):
            yield f"api.md: {command}: {output}"


def render_errors(source: Path) -> str:
    page = (source / "sdk/manual/errors.md").read_text(encoding="utf-8")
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
    page = (source / "sdk/manual/errors.md").read_text(encoding="utf-8")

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
    page = (source / "sdk/manual/limits.md").read_text(encoding="utf-8")
    for plugin_kind, plugin, name in re.findall(r"`(\w+)\.(\w+)\.([\w.]+)`", page):
        text = subprocess.check_output([build / "bin/kvsd", "--help-plugin", f"{plugin_kind}-{plugin}"], text=True)
        if f"  {name}: " not in text:
            yield f"limits.md: {plugin_kind}-{plugin} has no setting {name}"


def main() -> str:
    source, build = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    server = Single((source, build), "node.log.level=error", "plugins.procedure.transfer={}")
    with tempfile.TemporaryDirectory() as folder:
        with urllib.request.urlopen(server.url + "/openapi.json") as response:
            api = json.load(response)
        with urllib.request.urlopen(server.url + "/metrics") as response:
            served = response.read().decode()
        problems = list(failing_examples(api, server.url, folder))
    server.process.terminate()
    server.process.wait()
    problems += stale(source / "sdk/manual/api.md", render(api))
    problems += stale(source / "sdk/manual/errors.md", render_errors(source))
    problems += stale(source / "sdk/manual/settings.md", catalogs.settings(build))
    problems += stale(source / "sdk/manual/metrics.md", catalogs.metrics(source, served))
    return "\n".join([*problems, *wrong_codes(source), *wrong_settings(source, build), *shared_tables(source)])


if __name__ == "__main__":
    sys.exit(main() or 0)
