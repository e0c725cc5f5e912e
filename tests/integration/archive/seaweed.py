# SPDX-License-Identifier: MIT
"""SeaweedFS as an S3 server: `weed` from the PATH, or else from conda-forge."""
import json
import os
import shutil
import subprocess

import ports
from harness import installed


def find(build: str) -> str | None:
    """Installs it in the build folder if necessary."""
    return shutil.which("weed") or installed(
        "weed", "seaweedfs", build + "/tests/seaweedfs"
    )


def start(
    weed: str, work: str, address: str, key: str, secret: str
) -> tuple[subprocess.Popen[bytes], int]:
    """Returns the process, and the port of its S3 interface."""
    parts = "s3", "master", "volume", "filer"
    at = {f"{p}.port{k}": ports.reserve() for p in parts for k in ("", ".grpc")}
    identity = {
        "name": "kvs",
        "credentials": [{"accessKey": key, "secretKey": secret}],
        "actions": ["Admin", "Read", "Write", "List"],
    }
    os.mkdir(work + "/weed")
    with open(work + "/weed.json", "w", encoding="ascii") as file:
        json.dump({"identities": [identity]}, file)
    words = f"""server -dir=weed -ip={address} -ip.bind={address} -s3
        -s3.config=weed.json -master.telemetry=false -s3.port.iceberg=0
        -master.volumeSizeLimitMB=64 -volume.max=100 -volume.minFreeSpace=0
        -filer.localSocket={work}/filer.sock -s3.localSocket={work}/s3.sock""".split()
    words += [f"-{name}={port}" for name, port in at.items()]
    with open(work + "/weed.log", "wb") as log:
        process = subprocess.Popen([weed, *words], cwd=work, stdout=log, stderr=log)
    return process, at["s3.port"]
