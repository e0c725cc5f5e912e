# SPDX-License-Identifier: MIT
"""Generates the two pages of the HTTP API: api.md, and internal-api.md for the methods of kvs's own tools."""
import json
from collections.abc import Iterator
from typing import NamedTuple

import api_samples
from api_examples import SETUP, Json, Response, command

GENERATED = "<!-- Generated from the method tables: tests/integration/manual/reference.py SOURCE_DIR BUILD_DIR --write -->"

INTRO = f"""\
# HTTP API reference

{GENERATED}

This page describes the methods of a standalone server or a cluster, each with an example and its response. The methods that only kvs's
own tools call have [a page of their own](internal-api.md). On any server, `GET /openapi.json` describes all methods in
OpenAPI 3.1, with the schemas of their responses.

The examples use [`$URL`](../README.md#running-the-examples), a server named `kvs-1`, and this table:

```sh
{SETUP}
```

- In a path, `{{table}}` is the name of a table. `$JOB` stands for the `id` of a job. Every path that supports GET also supports HEAD.
- A `*` marks a required parameter. Write durations as `500ms`, `30s`, `5m`, `24h` or `7d`. Times are Unix times in milliseconds.
- Any method can also respond with an [error](errors.md).
- The responses were recorded from a running server. Values that differ from run to run, such as times, ids, versions and measurements,
  were replaced by samples. The JSON is indented here, and `...` stands for what was left out of a long response.
"""

SHARED_HEADERS = """\
## Shared headers

These request headers mean the same for every method that accepts them.

| request header | meaning |
|---|---|
| `Authorization` | `Bearer TOKEN`. It is required if the cluster uses tokens. Each method names the role that the token needs. |
| `Idempotency-Key` | A unique text of up to 128 bytes that makes a write safe to retry. A retry with the same key is not executed again, and returns the first response. As an exception, the gets in a batch are executed again, or get 410 if the batch itself has changed their items. [Retry safely](../guarantees.md#retry-safely) has the details. |
| `If-Match` | One or more versions from `ETag`, with their quotes. The request fails with 412 unless the item has one of these versions. `*` matches any version. |
| `KVS-Map-Version` | The version of the [cluster map](#get-v1metadata) that the client has. If there is a newer map, the response names its version in the same header. Only clients that route requests themselves need it, so the methods below do not list it. |

| response header | meaning |
|---|---|
| `ETag` | The version of the item or of the cluster map, in quotes. |
| `KVS-Expires-At` | The time at which the item expires. |
| `KVS-Partition` | The number of the partition that holds the item. |
| `KVS-Served-By` | The server that executed the request, even if another server forwarded it. |
| `KVS-Replayed` | The request was a retry with an `Idempotency-Key`, and this is the remembered response. |
| `KVS-Request-Id` | The id of the request in errors and in the audit log. |
| `Location` | The path of the table or job that the request has created. |

The responses below leave out `KVS-Request-Id`, and general headers such as `Date`, `Content-Length` and `Cache-Control`."""

INTERNAL_INTRO = f"""\
# Internal API reference

{GENERATED}

`kvsctl`, the dashboard and the servers call these methods as steps of larger tasks, such as a restore, an export or a repair. An
application does not need them: use the [HTTP API](api.md), or the command of `kvsctl` for the task. They are described here so that you
can recognize them in logs and allow them in a proxy. The notation and the [shared headers](api.md#shared-headers) are those of the HTTP API.
"""

SECTIONS = {
    "Items": ["items"], "Transactions": ["transactions"], "Procedures": ["procedures"],
    "Tables and backups": ["tables", "backup"],
    "The cluster": ["cluster", "metadata", "events", "outages", "configuration", "tokens"],
    "Servers, partitions and jobs": ["nodes", "partitions", "jobs", "quorum"],
    "One server": ["host"],
}
# A method is internal if its name begins like one of these.
INTERNAL_SECTIONS = {
    "Large Redis keys": ("keys.",),
    "Backups of single partitions": ("backup.pause", "backup.page", "backup.stop", "backup.traces"),
    "Restores in steps": ("restores.",),
    "Merging diverged replicas": ("partitions.log", "partitions.kept", "partitions.release"),
    "Tables of procedures": ("procedures.prepare",),
}

# The table settings that have no description in their schema.
TABLE_SETTINGS = {
    "replication_factor": "The number of replicas of each partition, each on a different server.",
    "min_in_sync_replicas": "How many replicas must be in sync for a write to be accepted. Default: 2 if the table has several replicas.",
    "acks": "When a write is acknowledged, unless its request says otherwise. none: immediately; leader: once durable on the leader; "
            "all: once durable on every in-sync replica. Default: all.",
    "index": "The plugin for the primary key index: btree, or hash, which needs less memory but cannot list items. Default: btree.",
    "compression": "The plugin that compresses the table on disk: lz4, zlib or none. Default: lz4.",
    "max_value_bytes": "The size of the largest value that the table accepts, up to 16MiB. Default: 1MiB.",
    "max_items": "The limit for the number of items in the whole table. Default: 0, which means no limit.",
    "max_bytes": "The limit for the size of the whole table, such as 1GiB. Default: 0, which means no limit.",
    "unclean_recovery": "What happens if no in-sync replica is left. manual: wait for an administrator; balanced: elect the replica "
                        "that was last in sync; proactive: elect any replica. The last two can lose acknowledged writes. Default: manual.",
}


class Input(NamedTuple):
    name: str
    required: bool
    place: str
    schema: Json
    meaning: str


def methods(api: Json) -> list[Json]:
    return [dict(method, verb=verb.upper(), path=path)
            for path, verbs in api["paths"].items() for verb, method in verbs.items()]


def is_internal(method: Json) -> bool:
    return any(method["operationId"].startswith(names) for names in INTERNAL_SECTIONS.values())


def heading(method: Json) -> str:
    return f"{method['verb']} {method['path']}"


def link(title: str) -> str:
    anchor = "".join(c for c in title.lower() if c.isalnum() or c in " -").replace(" ", "-")
    return f"[{title}](#{anchor})"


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


def schema_name(message: Json) -> str:
    """The name of the JSON schema of a request body or a response, or an empty string."""
    return str(message.get("content", {}).get("application/json", {}).get("schema", {}).get("$ref", "")).split("/")[-1]


def body_fields(api: Json, method: Json) -> Iterator[Input]:
    name = schema_name(method.get("requestBody", {}))
    body = api["components"]["schemas"].get(name, {})
    place = "each element" if "items" in body else "body"
    body = body.get("items", body)
    fallbacks = TABLE_SETTINGS if name in ("TableSpec", "TablePatch") else {}
    for field, schema in body.get("properties", {}).items():
        yield Input(field, field in body.get("required", []), place, schema, schema.get("description", fallbacks.get(field, "")))
        if field == "indexes" and "items" in schema:
            index = api["components"]["schemas"]["Index"]
            for part, inner in index["properties"].items():
                yield Input(f"{field}[].{part}", part in index["required"], place, inner, inner.get("description", ""))


def inputs(api: Json, method: Json) -> list[Input]:
    found = [Input(p["name"], p.get("required", False), p["in"], p["schema"], p.get("description", ""))
             for p in method.get("parameters", [])
             if (p["in"], p["name"]) not in (("path", "table"), ("header", "KVS-Map-Version"))]
    found.sort(key=lambda parameter: ["path", "query", "header"].index(parameter.place))
    return [*found, *body_fields(api, method)]


def missing_meanings(api: Json) -> Iterator[str]:
    tags = sum(SECTIONS.values(), [])
    for method in methods(api):
        if not is_internal(method) and method["tags"][0] not in tags:
            yield f"{heading(method)} belongs to no section of api_pages.py"
        for found in inputs(api, method):
            if not found.meaning:
                yield f"{heading(method)}: `{found.name}` has no description in its method table or schema"


def row(found: Input) -> str:
    meaning = found.meaning.replace("|", r"\|").replace("*", r"\*")
    return f"| `{found.name}`{'*' if found.required else ''} | {found.place} | {kind(found.schema)} | {meaning} |"


def is_shared(method: Json, found: Input) -> bool:
    """The procedures have their own rules for Idempotency-Key."""
    return found.place == "header" and f"| `{found.name}` |" in SHARED_HEADERS and method["tags"][0] != "procedures"


def describe(api: Json, method: Json, response: str = "") -> Iterator[str]:
    yield f"### {heading(method)}"
    yield f"{method['summary']}. {method['description']}"
    yield f"```sh\n{command(method)}\n```"
    if response:
        yield response
    rows = [row(found) for found in inputs(api, method) if not is_shared(method, found)]
    if rows:
        yield "\n".join(["| name | in | type | meaning |", "|---|---|---|---|", *rows])
    shared = [f"`{found.name}`" for found in inputs(api, method) if is_shared(method, found)]
    if shared:
        yield f"[Shared headers]({'api.md' if is_internal(method) else ''}#shared-headers): {', '.join(shared)}."
    yield "\n".join(f"- **{status}** {answer['description']}"
                    for status, answer in method["responses"].items() if "description" in answer)


def shown_response(method: Json, responses: dict[str, Response]) -> str:
    name = method["operationId"]
    return f"```http\n{api_samples.show(name, responses[name])}\n```"


def public_page(api: Json, responses: dict[str, Response]) -> str:
    parts = [INTRO + "\n" + " · ".join(map(link, ["Shared headers", *SECTIONS])), SHARED_HEADERS]
    for title, tags in SECTIONS.items():
        parts.append(f"## {title}")
        for method in (m for tag in tags for m in methods(api) if m["tags"][0] == tag and not is_internal(m)):
            parts += describe(api, method, shown_response(method, responses))
    return "\n\n".join(parts) + "\n"


def internal_page(api: Json) -> str:
    parts = [INTERNAL_INTRO + "\n" + " · ".join(map(link, INTERNAL_SECTIONS))]
    for title, names in INTERNAL_SECTIONS.items():
        parts.append(f"## {title}")
        parts += [part for method in methods(api) if method["operationId"].startswith(names) for part in describe(api, method)]
    return "\n\n".join(parts) + "\n"
