# SPDX-License-Identifier: MIT
"""A setting or an option that is left out never exposes data."""
import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import RAFT, Cluster, until

NewCluster = Callable[..., Cluster]


def test_tokens_stay_required(cluster: NewCluster, tmp_path: Path) -> None:
    (s,) = cluster(1).servers
    tokens, setting = tmp_path / "tokens", tmp_path / "etc/conf.d/tokens.yaml"
    setting.parent.mkdir(parents=True)
    kvsd = s.build + "/bin/kvsd"
    words = [kvsd, "token", "new", "--role", "admin", "--file", str(tokens)]
    subprocess.run(words, check=True, capture_output=True)
    shutil.copy(s.config, tmp_path / "etc")
    s.cluster.source = str(tmp_path)
    setting.write_text(f"node.access.tokens_file: {tokens}")
    s.start()
    until("it needs a token", lambda: s.ask("GET", "/v1/tables")[0] == 401)

    setting.unlink()
    s.signal(signal.SIGHUP)
    until("the reload is refused", lambda: "reload_refused" in s.log())
    assert s.ask("GET", "/v1/tables")[0] == 401
    s.stop()
    assert s.launch(["node.id=" + s.name]).wait() == 2
    assert f"delete {s.data}/tokens-required" in s.log()

    Path(s.data, "tokens-required").unlink()
    s.start()
    until("it is open", lambda: s.ask("GET", "/v1/tables")[0] == 200)


def test_server_without_a_key_cannot_join(cluster: NewCluster) -> None:
    (a,), (b,) = cluster(1, has_keys=True).servers, cluster(1).servers
    a.start(f"{RAFT}listen={a.raft}")
    a.cluster.create("orders")
    b.name = "b"
    b.settings += [f"{RAFT}listen={b.raft}", f"{RAFT}join=true"]
    b.settings.append(f"plugins.service.metadata.join={a.url}")
    b.start()
    until("it is refused", lambda: "'b' has no key" in b.log())
    assert len(a.must("GET", "/v1/quorum")["members"]) == 1
    b.stop()
    b.set_keys(os.urandom(32).hex())
    b.start()
    a.must("GET", "/v1/nodes/b")


def test_storage_server_without_a_key_cannot_join(cluster: NewCluster) -> None:
    (a,) = cluster(1, has_keys=True).servers
    a.start()
    a.cluster.create("orders")
    (b,) = cluster(1).servers
    b.config = b.source + "/etc/storage.yaml"
    settings = ["node.id=b", f"plugins.service.storage.metadata=[{a.url}]"]
    settings += [f"plugins.transport.{t}.listen=127.0.0.1:0" for t in ("rest", "grpc")]
    b.launch(settings)
    b.cluster.stack.callback(b.kill)
    until("it is refused", lambda: "'b' has no key" in b.log())
    assert a.ask("GET", "/v1/nodes/b")[0] == 404


def test_backup_needs_a_key_or_consent(cluster: NewCluster, tmp_path: Path) -> None:
    (s,) = cluster(1, has_keys=True).servers
    s.start()
    s.cluster.create("orders")
    key = "--key-file", s.data + ".keys"
    status, said = s.ctl("backup", str(tmp_path / "a"))
    assert status == 2 and "--unencrypted" in said, said
    assert s.ctl("backup", str(tmp_path / "a"), *key, "--unencrypted")[0] == 2
    assert not (tmp_path / "a").exists()
    s.kvsctl("backup", tmp_path / "a", *key)
    s.kvsctl("backup", tmp_path / "b", "--unencrypted")
