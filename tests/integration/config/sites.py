# SPDX-License-Identifier: MIT
"""A config server that has no more rights than a user, and sources for it."""
import os
import subprocess
from pathlib import Path

from harness import Single, shortly

# Otherwise root reads every file, whatever its mode.
AS_USER = [
    "setpriv",
    "--inh-caps=-all",
    "--bounding-set=-dac_override,-dac_read_search",
]
GIT_ENV = {k: v for k, v in os.environ.items() if not k.startswith("GIT_")}
GIT_ENV |= {"GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1"}


def git(folder, *words):
    user = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
    command = ["git", "-C", folder, *user, *words]
    return subprocess.check_output(command, text=True, env=GIT_ENV).strip()


def write(folder, files):
    for name, text in files.items():
        (path := Path(folder, name)).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())


def commit(folder, files):
    """Creates the repository if necessary."""
    write(folder, files)
    if not Path(folder, ".git").exists():
        git(folder, "init", "-qb", "main")
    git(folder, "-c", "core.safecrlf=false", "add", "--all")
    git(folder, "commit", "--allow-empty", "-qm", "next")
    return git(folder, "rev-parse", "HEAD")


class Site(Single):
    """After a start, it has looked at its source. It looks again only on `refresh`."""

    wrapper = AS_USER if os.getuid() == 0 else ()

    def __init__(self, version, home, env=None, node=(), token=None, **settings):
        """`token` is sent with each request that has no headers of its own."""
        self.login = [("Authorization", "Bearer " + token)] if token else []
        self.settings = {"interval": "1h", **settings}
        env = {"HOME": str(home), "XDG_CONFIG_HOME": "", **(env or {})}
        super().__init__(version, "node.threads=1", *node, config="config", env=env)

    def start(self):
        settings = self.settings.items()
        super().start(*(f"plugins.service.config.{k}={v}" for k, v in settings))
        shortly("it has a status", lambda: self.get("/v1/config").status == 200)
        self.refresh()

    def ready(self):
        return True  # also if its source is unusable

    def restart(self, **settings):
        self.stop()
        self.settings |= settings
        self.start()

    def get(self, target, *headers):
        return self.ask("GET", target, None, headers or self.login)

    def refresh(self):
        self.status = self.ask("POST", "/v1/config/refresh", b"", self.login).json()
        return self.status

    def problems(self):
        """Refreshes, which must succeed. Returns the problems by file."""
        assert self.refresh()["error"] is None
        refused = self.status["refused"] or {"problems": []}
        return {p["file"]: p for p in refused["problems"]}

    def left_out(self):
        return {p["file"] for p in self.refresh()["left_out"]}

    def config_of(self, application, label="main"):
        """The configuration, or the status of a refusal."""
        answer = self.get(f"/v1/config/{application}/prod/{label}")
        return answer.json()["config"] if answer.status == 200 else answer.status

    def file(self, path, label="main"):
        """The bytes, or the status of a refusal."""
        accept = "Accept", "application/octet-stream"
        answer = self.get(f"/nobody/prod/{label}/{path}", accept)
        return answer.body if answer.status == 200 else answer.status
