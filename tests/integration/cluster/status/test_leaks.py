# SPDX-License-Identifier: MIT
"""A setting or an option that is left out never exposes data."""
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, until

NewCluster = Callable[..., Cluster]


def test_tokens_stay_required(cluster: NewCluster, tmp_path: Path) -> None:
    (s,) = cluster(1).servers
    tokens, setting = tmp_path / "tokens", tmp_path / "conf.d/tokens.yaml"
    kvsd = s.build + "/bin/kvsd"
    words = [kvsd, "token", "new", "--role", "admin", "--file", str(tokens)]
    subprocess.run(words, check=True, capture_output=True)
    (tmp_path / "standalone.yaml").write_text(Path(s.config).read_text())
    s.config = str(tmp_path / "standalone.yaml")
    setting.parent.mkdir()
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
