# SPDX-License-Identifier: MIT
"""The responses of a standalone server to the requests in requests.json."""
import re

from released import Server, cases

# Depend on the run, the machine or the version, so only their types are compared.
VOLATILE = set("""instance created_at cluster_id seed expires_at registered_at heard_ms_ago incarnation
    node_epoch endpoints version retry_after_ms path abi help detail title summary now started_at term
    next previous build id origin memory_bytes last_index commit_index applied_index match_index
    map_version feature_level first_level former_leases_until next_table_id port at
    altered_at""".split())
HEADERS_LEFT_OUT = {"date", "content-length", "etag", "kvs-next", "kvs-partition", "kvs-request-id",
                    "kvs-expires-at", "kvs-map-version"}


def steady(value, key=""):
    """Removes what depends on the run."""
    if isinstance(value, dict):
        return {k: steady(v, k) for k, v in value.items()}
    if isinstance(value, list):
        named = all(isinstance(v, dict) and "name" in v for v in value)
        if named and key in ("plugins", "options", "configuration"):
            return {f"{v.get('kind', '')} {v['name']}": steady(v) for v in value}
        return [steady(v) for v in value]
    if key == "memory_limit_bytes" and isinstance(value, int):  # it follows the container
        return 0
    if key in VOLATILE:
        return type(value).__name__
    if isinstance(value, str):
        value = re.sub(r"127\.0\.0\.1:\d+", "127.0.0.1:0", value)
        return re.sub(r'"(version|expires_at)":("[\d-]*"|\d+)', r'"\1":0', value)
    return value


def observe(source, build, folder, *sets):
    requests = cases("requests")
    kept, answers = {}, {}
    with Server(source, build, "standalone", folder + "/answers", "node.threads=2", *sets) as server:
        for r in requests:
            def fill(text):
                return re.sub(r"\$(\w)", lambda m: kept.get(m.group(1), m.group(0)), text)
            body = r.get("json", r.get("body"))
            headers = {k: fill(v) for k, v in r.get("headers", {}).items()}
            status, head, answer = server.ask(r["method"], fill(r["path"]), body, headers)
            for name, what in r.get("keep", {}).items():
                value = head.get("etag") if what == "etag" else (answer or {}).get(what)
                kept[name] = str(value)
            head = {k: v for k, v in head.items() if k not in HEADERS_LEFT_OUT}
            answers[r["name"]] = {"status": status, "headers": head, "body": steady(answer)}
    return answers
