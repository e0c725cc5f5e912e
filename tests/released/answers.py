#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Sends the requests recorded with released versions to the new server, and compares the responses.

    answers.py SOURCE_DIR BUILD_DIR

Each difference must be listed in differences.json with a reason, which must also be in the manual on upgrading."""
import fnmatch
import json
import os
import re
import sys
import tempfile

from released import Server, differences, fail

# Depend on the run, the machine or the version, so only their types are compared.
VOLATILE = set("""instance created_at cluster_id seed expires_at registered_at heard_ms_ago incarnation
    node_epoch endpoints version retry_after_ms path abi help detail title summary now started_at term
    next build id origin memory_bytes last_index commit_index applied_index match_index map_version
    feature_level next_table_id port at""".split())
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
    if key in VOLATILE:
        return type(value).__name__
    if isinstance(value, str):
        value = re.sub(r"127\.0\.0\.1:\d+", "127.0.0.1:0", value)
        return re.sub(r'"(version|expires_at)":("[\d-]*"|\d+)', r'"\1":0', value)
    return value


def run(source, build, folder):
    """Sends all requests and returns the responses by name."""
    with open(os.path.dirname(os.path.abspath(__file__)) + "/requests.json",
              encoding="utf-8") as file:
        requests = json.load(file)
    kept, answers = {}, {}
    with Server(source, build, "standalone", folder + "/answers", "node.threads=2") as server:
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


def record(source, build, path, folder):
    lines = [f"{json.dumps(k)}: {json.dumps(v, sort_keys=True)}"
             for k, v in run(source, build, folder).items()]
    with open(path, "w", encoding="utf-8") as file:
        file.write("{\n" + ",\n".join(lines) + "\n}\n")


def explained(intended, release, name, difference):
    for entry in intended:
        if release in entry["since"] and any(fnmatch.fnmatchcase(name, n) for n in entry["requests"]) \
                and any(fnmatch.fnmatchcase(difference, d) for d in entry.get("what", ["*"])):
            entry["used"] = True
            return True
    return False


def main():
    source, build = sys.argv[1:3]
    released = source + "/tests/data/released"
    with open(source + "/tests/released/differences.json", encoding="utf-8") as file:
        intended = json.load(file)
    with tempfile.TemporaryDirectory() as folder:
        now = run(source, build, folder)
    problems = []
    for release in sorted(os.listdir(released)):
        with open(f"{released}/{release}/answers.json", encoding="utf-8") as file:
            then = json.load(file)
        for name, answer in then.items():
            problems += [f"{release}: {name}{d}" for d in differences(answer, now[name])
                         if not explained(intended, release, name, d)]
    with open(source + "/etc/upgrading.md", encoding="utf-8") as file:
        page = " ".join(file.read().replace("`", "").split())
    problems += ["missing in etc/upgrading.md: " + e["why"]
                 for e in intended if e["why"] not in page]
    problems += ["differences.json: no longer needed: " + e["why"]
                 for e in intended if not e.get("used")]
    if problems:
        fail("\n".join(problems + [f"{len(problems)} responses differ from those of released versions"]))
    print(f"{len(now)} responses are as in released versions, with {len(intended)} intended differences")


if __name__ == "__main__":
    main()
