# SPDX-License-Identifier: MIT
"""Turns a recorded response into the text that api.md shows. That text must be the same in every run, so what depends
on the run is replaced by a sample, and long responses are shortened.

A rule names a field as `name` or as `parent.name`, and applies wherever the field occurs. If the test finds api.md
stale although nothing has changed, the difference shows which field needs a sample."""
import json
import re
from http import HTTPStatus
from typing import Any

from api_examples import Json, Response

WIDTH = 110
MORE = "..."  # in a list, or as the name of a field
ABSENT = object()  # the sample of a field that only some runs have
TIME = 1767225600000
KEY_ID = "bf8bba13b1cb5f7f"

SAMPLES: Json = {
    # Random values, addresses and paths
    "seed": "16279482538303910212", "cluster_id": "d06c6d619e76392555728fa2df2456ae", "incarnation": "3cb5f6abd4856a69",
    "changes.id": "9BaTG8YcyuMTQaAZ2j4B-w",
    "next": "BLh-mz6H4DqRAQAAAAAAAAAAAQIAAAAAAAAAAAAAsTrIJ5c3OCHosDumr-0csbzzCECeOgFS", "crc32c": "d25fb624",
    "token": "kvs_qKE4CuNY1KpJU9qgbvyaZZL-...", "created": "2026-01-01", "changes.partition": 2,
    "endpoints": ["http://kvs-1:9200", "grpc://kvs-1:9300"], "archives.to": "/var/backups/kvs",
    "plugins.path": "/usr/lib/kvs/plugins/compression-lz4.so", "usage.key": KEY_ID, "archive_keys": [KEY_ID],
    # Releases
    "abi": "1.11", "build": "b34d9eb1e01412c853ec409859df4714525cfeb5", "feature_level": 12, "first_level": 12,
    # Positions in the log of the metadata
    "map_version": 5, "node_epoch": 5, "events.id": 96, "term": 1,
    **dict.fromkeys(["last_index", "commit_index", "applied_index", "match_index"], 18),
    # Measurements
    "memory_bytes": 5304, "bytes": 30, "restore_bytes": 1709, "archives.bytes": 1709, "usage.bytes": 34873,
    "history_bytes": 0, "lag": 0, "heard_ms_ago": 30, "reads_per_second": 3, "writes_per_second": 2, "sync_ms": 0.27,
    "read_p50_ms": 0.05, "read_p99_ms": 0.1, "write_p50_ms": 1.0, "write_p99_ms": 2.5,
    "process_resident_memory_bytes": [24891400, 24891400, 25854000],
    # What a busy machine or a full disk can cause
    "reasons": [], "suggestions": [], "outages": [], "sidelined": ABSENT,
}
FINISHED_JOB: Json = {"id": 17, "state": "done", "finished_at": TIME, "left": 0}
ENCRYPTION: Json = {"done": True, "keys": [KEY_ID], "files": 0, "bytes": 0, "archive_unknown": False, "awaits_backup": ABSENT}
# Samples for the methods whose names begin like this. They take precedence.
METHOD_SAMPLES: dict[tuple[str, ...], Json] = {
    ("items.put", "items.get"): {"ETag": '"1-0"'},
    ("metadata.get",): {"version": 5, "hash.version": 1, "ETag": '"5"'},
    ("cluster.get",): {"status": "healthy"},
    ("tables.partitions",): {"leo": 1, "hw": 1, "last_epoch": 1, "items": 1, "reads": 2, "hits": 1, "misses": 0, "usage": ABSENT},
    ("nodes.list", "nodes.get"): {"items": 1, "leads": 8, "holds": 8},
    ("nodes.snapshot",): {"waiting": 0, "done": False},
    ("nodes.snapshot_get",): {"done": True},
    ("jobs.",): {"id": 17},
    ("jobs.cancel",): {"left": 0, "table": None},
    ("nodes.drain", "nodes.remove", "partitions.reassign"): FINISHED_JOB,
    ("cluster.balance",): FINISHED_JOB | {"state": "running", "finished_at": None},
    ("quorum.",): {"members.version": ABSENT, "stalled": ABSENT, "role": "voter", "online": True},
    ("quorum.snapshot",): {"snapshot_index": 18},
    ("quorum.transfer",): {"leader": "kvs-2", "term": 2, "state": "follower", "online": None, "match_index": None},
    ("partitions.elect_unclean",): {**dict.fromkeys(["leader_epoch", "unclean_epoch", "probation_epoch"], 4), "partition_epoch": 9,
                                    "replicas": ["kvs-3", "kvs-2"]},
    ("host.login",): {"token": "kvsp_...", "expires": "2026-01-01T01:00:00Z", "expires_in_ms": 3600000},
    ("host.encryption", "host.rewrite"): ENCRYPTION,
    ("host.requests",): {"table": "notes", "key": ABSENT, "method": "items.list", "status": 200, "ms": 3.9, "samples": 0, "hot": []},
}
# The same for any text, also in headers.
PATTERNS = {
    r"^\d+\.\d+\.\d+\S*$": "0.12.0",  # a release
    r'^("?)\d+-\d+("?)$': r"\g<1>1-1\2",  # the version of an item
    r"^https://127\.0\.0\.1:\d+/": "https://login.example.org/",
    r"^/v1/jobs/\d+$": "/v1/jobs/17",
}
HEADERS: Json = {"Content-Type": None, "Location": None, "ETag": None, "KVS-Expires-At": TIME + 3600000, "KVS-Partition": 2,
                 "KVS-Served-By": None}  # those that are shown, with their samples

# What is kept of a long list or object: so many entries, or the entry with this name.
EXCERPTS: dict[str, int | str] = {
    "partitions": 1, "events": 1, "slow": 1, "warnings": 1, "history": 1, "settings": 0, "node": 1,
    "plugins": 1, "configuration": "default_partitions", "conditions": "service.storage.data",
}
SAMPLE_METRIC = "kvs_metadata_nodes_active"


def samples_of(method: str) -> Json:
    samples = dict(SAMPLES)
    for names, more in METHOD_SAMPLES.items():
        if method.startswith(names):
            samples |= more
    return samples


def excerpt(name: str, value: Any) -> Any:
    kept = EXCERPTS.get(name)
    if kept == 0 and isinstance(value, dict):
        return {MORE: None}
    if kept is None or not isinstance(value, list) or not value:
        return value
    return [*(value[:kept] if isinstance(kept, int) else [entry for entry in value if entry["name"] == kept]), MORE]


def steady(value: Any, samples: Json, name: str = "") -> Any:
    """`value` is that of the field `name`, or an element of it."""
    if isinstance(value, list):
        return [steady(element, samples, name) for element in value]
    if isinstance(value, dict):
        fields = {}
        for field, inner in value.items():
            rule = next((rule for rule in (f"{name}.{field}", field) if rule in samples), None)
            fields[field] = samples[rule] if rule else steady(excerpt(field, inner), samples, field)
        if "address" in fields:
            fields["address"] = f"{fields['id']}:9310"
        return {field: inner for field, inner in fields.items() if inner is not ABSENT}
    if isinstance(value, int) and 10**12 < value < 10**13:
        return TIME + 3600000 if name == "expires_at" else TIME
    if isinstance(value, str):
        for pattern, sample in PATTERNS.items():
            value = re.sub(pattern, sample, value)
    return value


def one_line(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False).replace(f'"{MORE}": null', MORE).replace(f'"{MORE}"', MORE)


def indented(value: Any, indent: str = "", label: str = "") -> str:
    """JSON in which short fields share a line, and nested ones have their own."""
    if len(flat := label + one_line(value)) + len(indent) <= WIDTH or not isinstance(value, (dict, list)):
        return flat
    is_object, inner = isinstance(value, dict), indent + "  "
    entries = [(f'"{name}": ', entry) for name, entry in value.items()] if is_object else [("", entry) for entry in value]
    lines: list[str] = []
    is_open = False
    for name, entry in entries:
        text = MORE if MORE in name else indented(entry, inner, name)
        is_short = not (isinstance(entry, (dict, list)) and entry)
        if is_open and is_short and len(f"{inner}{lines[-1]}, {text}") <= WIDTH:
            lines[-1] += f", {text}"
        else:
            lines.append(text)
        is_open = is_short
    opening, closing = "{}" if is_object else "[]"
    return f"{label}{opening}\n{inner}" + f",\n{inner}".join(lines) + f"\n{indent}{closing}"


def body_text(method: str, response: Response, samples: Json) -> str:
    content_type = response.headers.get("Content-Type", "")
    if method == "host.metrics":
        return "\n".join([MORE, *(line for line in response.body.splitlines() if SAMPLE_METRIC in line), MORE])
    if method == "host.openapi":
        return one_line({"openapi": json.loads(response.body)["openapi"], MORE: None})
    if "ndjson" in content_type:
        return "\n".join(one_line(steady(json.loads(line), samples)) for line in response.body.splitlines())
    if "json" in content_type:
        return indented(steady(json.loads(response.body), samples))
    return response.body.strip()


def show(method: str, response: Response) -> str:
    samples = samples_of(method)
    head = [f"HTTP/1.1 {response.status} {HTTPStatus(response.status).phrase}"]
    head += [f"{name}: {samples.get(name) or sample or steady(response.headers[name], {})}"
             for name, sample in HEADERS.items() if name in response.headers]
    return ("\n".join(head) + "\n\n" + body_text(method, response, samples)).strip()
