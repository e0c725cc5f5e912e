# SPDX-License-Identifier: MIT
"""A throw-away server for the tests of an application.

    with kvs.testing.Server() as server, kvs.connect(server.url) as client:
        client.create_table("orders")

With pytest, the fixtures `kvs_server` and `kvs_client` do this for each test."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Optional

from . import Error, connect

START_SECONDS_MAX = 60
_SETTINGS = """
node: {id: test, threads: 1, log: {level: warn}}
plugins:
  transport: {rest: {listen: "127.0.0.1:0"}}
  compression: {lz4: {}, zlib: {}}
  persistence: {wal: {}}
  index: {btree: {}, hash: {}}
  consensus: {raft: {}}
  service: {metadata: {}, storage: {}}
"""


class Server:
    """Starts an empty kvsd on a free port, whose address is `url`. `close`, or the end
    of `with`, stops it and removes its data.

    program  the path of kvsd; default: the variable KVSD, or else kvsd in the PATH
    """

    def __init__(self, program: Optional[str] = None) -> None:
        program = program or os.environ.get("KVSD") or "kvsd"
        if shutil.which(program) is None:
            raise FileNotFoundError(
                f"there is no program {program}: install kvs-server, or set the "
                "variable KVSD to the path of kvsd"
            )
        self._folder = Path(tempfile.mkdtemp(prefix="kvs-"))
        settings, data = self._folder / "kvsd.yaml", self._folder / "data"
        settings.write_text(_SETTINGS)
        with open(self._folder / "log", "w") as log:
            self._process = subprocess.Popen(
                [program, "-c", str(settings), "--set", f"node.data_dir={data}"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        try:
            self.url = self._wait_until_ready(data / "endpoints.json")
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        shutil.rmtree(self._folder, ignore_errors=True)

    def _wait_until_ready(self, endpoints: Path) -> str:
        deadline = time.monotonic() + START_SECONDS_MAX
        while self._process.poll() is None and time.monotonic() < deadline:
            try:
                url = str(json.loads(endpoints.read_text())["endpoints"]["rest"][0])
                with connect(url, timeout=1) as client:
                    client.request("GET", "/readyz")
                return url
            except (FileNotFoundError, Error):
                time.sleep(0.01)
        log = (self._folder / "log").read_text()
        raise RuntimeError(f"kvsd did not become ready. Its log:\n{log}")
