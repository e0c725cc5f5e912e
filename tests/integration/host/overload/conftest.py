# SPDX-License-Identifier: MIT
import hashlib
import resource
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import SmallCluster, until


@pytest.fixture(scope="session", autouse=True)
def descriptors():
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


@pytest.fixture
def start(source, build):
    """Starts a cluster. Its servers must also stop cleanly, with their clients."""

    def new(count, *settings, token=None):
        c = SmallCluster(
            count, *settings, version=(source, build), transports=("resp", "grpc")
        )
        stack.callback(c.__enter__().__exit__, True)  # pytest hides the logs
        servers.extend(c.servers)
        for s in c.servers:
            s.token = token
            until("it listens", Path(s.data, "endpoints.json").exists)
        return c

    servers = []
    with ExitStack() as stack:
        yield new
        for s in servers[:1]:
            s.stop()


@pytest.fixture
def tokens(build, tmp_path):
    class Tokens:
        file = tmp_path / "tokens"
        settings = [
            f"node.access.tokens_file={file}",
            f"node.access.cluster_secret_file={tmp_path}/secret",
        ]

        def new(self, name, *more):
            words = ["token", "new", "--role", "admin", "--name", name, *more]
            words += ["--file", self.file]
            return subprocess.check_output(
                [build / "bin/kvsd", *words], text=True
            ).strip()

        def delete(self, name):
            rows = self.file.read_text().splitlines(True)
            draft = tmp_path / "draft"
            draft.touch(0o600)
            draft.write_text("".join(row for row in rows if name not in row))
            draft.rename(self.file)

    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text(hashlib.sha256(bytes(tmp_path)).hexdigest())
    return Tokens()


@pytest.fixture
def pki(source, tmp_path):
    """Runs commands of pki.sh in tmp_path, which has the files of pki_mutual."""

    def run(command):
        script = f". '{source}/tests/lib/pki.sh'; {command}"
        subprocess.run(["bash", "-ec", script], cwd=tmp_path, check=True)

    def settings(**more):
        files = {"certificate": "server.pem", "key": "server.key"} | more
        return [
            f"plugins.transport.{kind}.tls.{option}={tmp_path / file}"
            for kind in ("rest", "grpc", "resp")
            for option, file in files.items()
        ]

    run("pki_mutual . none")
    run.settings = settings
    return run
