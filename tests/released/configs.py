# SPDX-License-Identifier: MIT
"""What the config server answers, on its own routes and on Spring's, for each set of files in configs.json."""
import json
import os
import subprocess
from typing import Any

from released import Server, cases

Json = dict[str, Any]
SEARCH_PATHS = "plugins.service.config.search_paths=[shared, '{application}', 'sites/*', 'deep/**']"


def repository(path: str) -> None:
    """Each set of files is a branch."""
    stream = b""
    for branch, files in {"main": {"application.yaml": "a: 1\n"}, **cases("configs")}.items():
        stream += f"commit refs/heads/{branch}\ncommitter test <test@localhost> 0 +0000\ndata 0\n".encode()
        for name, text in files.items():
            stream += f"M 100644 inline {name}\ndata {len(text.encode())}\n{text}\n".encode()
    subprocess.run(["git", "init", "--quiet", "--bare", "--initial-branch=main", path], check=True)
    subprocess.run(["git", "-C", path, "fast-import", "--quiet"], input=stream, check=True)


def answers_of(server: Server, branch: str) -> Json:
    """JSON becomes text, so that it is compared as a whole. What a release has refused may work later."""
    found = {}
    status, _, body = server.ask("GET", f"/v1/config/shop/prod/{branch}")
    if status == 200:
        found["own"] = json.dumps(body["config"], sort_keys=True)
    status, _, body = server.ask("GET", f"/shop/prod/{branch}")
    if status == 200:
        found["sources"] = json.dumps([s["source"] for s in body["propertySources"]])
    for ending in ("yml", "properties"):
        status, _, body = server.ask("GET", f"/{branch}/shop-prod.{ending}")
        if status == 200:
            found[ending] = str(body)
    return found


def observe(source: str, build: str, folder: str, *sets: str) -> Json | None:
    if not os.path.exists(build + "/lib/kvs/plugins/service-config.so"):
        return None
    options = subprocess.run([build + "/bin/kvsd", "--help-plugin", "service-config"], capture_output=True, text=True, check=True)
    repository(folder + "/repository")
    with Server(source, build, "config", folder + "/configs", f"plugins.service.config.repository={folder}/repository",
                *([SEARCH_PATHS] if "search_paths" in options.stdout else []), *sets) as server:
        return {branch: answers_of(server, branch) for branch in cases("configs")}
