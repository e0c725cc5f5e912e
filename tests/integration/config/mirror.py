# SPDX-License-Identifier: MIT
"""The config server's mirror: each kind of its files with each kind of damage, while the
server runs or is stopped; outages, new labels and webhooks.

    mirror.py SOURCE_DIR BUILD_DIR [--all | WORD..]

WORD chooses the combinations that have it in their names. The default is a sample."""
from __future__ import annotations

import hmac
import itertools
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
from harness import Single, shortly
from wire import check, expect

for variable in [name for name in os.environ if name.startswith("GIT_")]:
    del os.environ[variable]
os.environ.update(GIT_CONFIG_GLOBAL="/dev/null", GIT_CONFIG_NOSYSTEM="1")
# The same commits in each run, so that damage hits the same bytes.
os.environ["GIT_AUTHOR_DATE"] = os.environ["GIT_COMMITTER_DATE"] = "1700000000 +0000"

SAMPLE_STEP = 17
# Objects by their names in git; other files by patterns.
OBJECTS = [
    "main",
    "main^{tree}",
    "main:sub",
    "main:sub/db.yml",
    "main:shop.yml",
    "main~",
]
SMALL = ["HEAD", "config", "refs/heads/main", "refs/kvs/**/*"]
FILES = {
    "loose": [*OBJECTS, *SMALL, "tmp_v1", "tmp_v1:shop.yml", "refs/tags/tmp_v1"],
    "packed": ["objects/pack/*.pack", "objects/pack/*.idx", "packed-refs"],
    "shallow": ["shallow"],
    "directory": [*OBJECTS, *SMALL, "index"],
}
# From the bytes of a file, and those that it had before. None: there is no file.
DAMAGES: dict[str, Callable[[bytes, bytes | None], bytes | None]] = {
    "missing": lambda now, old: None,
    "empty": lambda now, old: b"",
    "cut": lambda now, old: now[: len(now) // 2],
    "flipped": lambda now, old: bytes(
        byte ^ (i == len(now) // 2) for i, byte in enumerate(now)
    ),
    "older": lambda now, old: old,
}


def git(folder: Path, *words: str) -> str:
    user = ["-c", "user.name=test", "-c", "user.email=test@localhost"]
    return subprocess.check_output(["git", "-C", folder, *user, *words], text=True)


class Site:
    """A repository, and a server for it."""

    def __init__(self, form: str, *sets: str) -> None:
        self.form, self.repo = form, Path(tempfile.mkdtemp(dir=work.name))
        self.size = self.asked_count = 0
        (self.repo / "sub").mkdir()
        (self.repo / "sub/db.yml").write_text("host: db\n")
        (self.repo / "billing.yml").write_text("rate: 1\n")
        git(self.repo, "init", "-qb", "main")
        self.commit()
        git(self.repo, "tag", "-am", "named like a temporary file", "tmp_v1")
        options = [f"repository={self.repo}", "interval=1h"]
        options += {"shallow": ["depth=1"], "directory": ["backend=directory"]}.get(
            form, []
        )
        sets += tuple("plugins.service.config." + option for option in options)
        self.server = Single(sys.argv[1:3], "node.threads=1", *sets, config="config")
        self.mirror = Path(self.server.work, "data/config/mirror.git")

    def commit(self) -> None:
        self.size += 1
        text = f"size: {self.size}\nspring.config.import: optional:sub/db.yml\n"
        (self.repo / "shop.yml").write_text(text)
        git(self.repo, "add", ".")
        git(self.repo, "commit", "-qm", "next")

    def refresh(self) -> Any:
        return expect(self.server.ask("POST", "/v1/config/refresh", b""), 200).json()

    def files(self) -> dict[Path, bytes]:
        if self.form == "packed":
            git(self.mirror, "gc", "-q")
        return {p: p.read_bytes() for p in self.mirror.rglob("*") if p.is_file()}

    def paths(self, name: str) -> list[Path]:
        if not name.startswith(("main", "tmp_v1")):
            return [path for path in self.mirror.glob(name) if path.is_file()]
        digits = git(self.mirror, "rev-parse", name).strip()
        return [self.mirror / "objects" / digits[:2] / digits[2:]]

    def get(self, application: str, label: str = "main") -> Any:
        self.asked_count += 1  # no response comes from the cache
        path = f"/v1/config/{application}/p{self.asked_count}/{label}"
        return self.server.ask("GET", path)

    def served_size(self, label: str = "main") -> Any:
        """A response may be refused for now, but never incomplete."""
        answer = self.get("shop", label)
        if answer.status == 503:
            return None
        config = expect(answer, 200).json()["config"]
        check(config.get("host") == "db", "a file is left out", answer)
        return config["size"]

    def health(self) -> Any:
        return self.server.ask("GET", "/actuator/health").json()

    def heals(self) -> None:
        def is_right() -> bool:
            error = self.refresh()["error"]
            has_tag = self.form == "directory" or self.served_size("tmp_v1") == 1
            return self.served_size() == self.size and has_tag and not error

        check(any(is_right() for _ in range(2)), f"it is stuck: {self.refresh()}")
        check(self.health() == {"status": "UP"}, self.health())


def damage(form: str, name: str, how: str, when: str) -> None:
    site = Site(form)
    old = site.files()
    site.commit()
    site.refresh()
    now, paths = site.files(), site.paths(name)
    check(paths, "there is no such file")
    if when == "stopped":
        site.server.stop()
    for path in paths:
        path.unlink()
        if (data := DAMAGES[how](now[path], old.get(path))) is not None:
            path.write_bytes(data)
            os.utime(path, (path.stat().st_mtime + 2,) * 2)  # so git trusts an index
    if when == "stopped":
        site.server.start()
    site.served_size()
    site.heals()
    site.commit()
    site.heals()
    site.server.stop()


def outage() -> None:
    """It removes nothing. Nor does a repair remove the last good version of a file."""
    site = Site("loose")
    (site.repo / "billing.yml").write_text("rate: [")
    git(site.repo, "commit", "-qam", "rewritten", "--amend")
    site.refresh()
    away = shutil.move(site.repo, f"{site.repo}.away")
    check(
        not site.refresh()["reachable"] and site.served_size("tmp_v1") == 1, "the tag"
    )
    check(site.health()["status"] == "UP" and "description" in site.health(), "stale")
    site.paths("main:sub")[0].unlink()
    check(site.served_size() is None and "damaged" in site.refresh()["error"], "stuck")
    check(site.health()["status"] == "DOWN", site.health())
    expect(site.get("billing"), 200)
    shutil.move(away, site.repo)
    git(site.repo, "tag", "-f", "tmp_v1")  # only the mirror has the first commit
    site.heals()
    check(site.get("billing").json()["config"] == {"rate": 1}, "the last good version")
    site.server.stop()


def newcomer() -> None:
    """A new server serves the same last good versions as one that saw each commit."""
    site = Site("loose")
    for text in ("rate: 2", "spring.config.import: none.yml", "rate: [", "rate: ["):
        (site.repo / "billing.yml").write_text(text)
        site.commit()
        site.refresh()
    before = site.get("billing").json()["version"]
    site.server.stop()
    shutil.rmtree(site.mirror)
    site.server.start()
    site.refresh()
    after = site.get("billing").json()
    check(after["version"] == before and after["config"] == {"rate": 2}, after)
    site.server.stop()


def last_good_versions() -> None:
    """They depend on the history, not on the label or on what a server has seen."""
    site = Site("loose")

    def commit(name: str, text: str) -> None:
        (site.repo / name).write_text(text)
        site.commit()

    def all_serve(config: Any) -> None:
        git(site.repo, "branch", "-f", "prod")
        for is_new in (False, True):
            if is_new:
                site.server.stop()
                shutil.rmtree(site.mirror)
                site.server.start()
            site.refresh()
            version = expect(site.get("billing"), 200).json()["version"]
            for label in ("main", "prod", version):
                got = expect(site.get("billing", label), 200).json()
                check((got["version"], got["config"]) == (version, config), got)
                expect(site.server.ask("GET", f"/billing/x/{label}"), 200)
                expect(site.get("billing", f"{label}?after={version}&wait=1ms"), 304)

    site.refresh()
    commit("billing.yml", "rate: 2")
    commit("billing.yml", "rate: [")
    all_serve({"rate": 2})
    commit("application.yml", "all: 1")
    commit("application.yml", "all: [")
    all_serve({"rate": 2, "all": 1})
    commit("application.yml", "")
    commit("billing.yml", "spring.config.import: sub/db.yml")
    site.refresh()
    imported = site.get("billing").json()["config"]
    commit("sub/db.yml", "host: [")
    (site.repo / "sub/db.yml").unlink()
    site.commit()
    all_serve(imported)
    commit("billing.yaml", "new: [")
    for label in ("main", site.refresh()["version"]):
        expect(site.get("billing", label), 409)
    site.server.stop()


def labels_and_webhooks() -> None:
    secret, tokens = Path(work.name, "secret"), Path(work.name, "tokens")
    secret.write_text("hush\n")
    secret.chmod(0o600)
    site = Site("loose", f"plugins.service.config.webhook_secret_file={secret}")
    git(site.repo, "tag", "new")
    shortly("a request causes a fetch", lambda: site.get("shop", "new").status == 200)
    times = set()
    for label in ["unknown", "main(_)x", "a.lock", "1234567"] * 5:
        expect(site.get("shop", label), 404)
        times.add(site.server.ask("GET", "/v1/config").json()["synced_at"])
    check(len(times) < 20, "each request causes a fetch")
    site.server.stop()

    words = ["token", "new", "--name", "a", "--role", "operator", "--file", str(tokens)]
    token = subprocess.check_output([sys.argv[2] + "/bin/kvsd", *words], text=True)
    site.server.start(f"node.access.tokens_file={tokens}")
    names = ["X-Hub-Signature-256", "X-Hub-Signature", "X-Gitlab-Token"]
    for route, name in itertools.product(["/v1/config/refresh", "/monitor"], names):
        body = f'{{"push": "{route} {name}"}}'.encode()
        for key, status in (("", 403), ("hus", 403), ("hush", 200), ("hush", 409)):
            mac = "sha256=" + hmac.new(key.encode(), body, "sha256").hexdigest()
            headers = [(name, key and (key if "Token" in name else mac))]
            expect(site.server.ask("POST", route, body, headers), status)
        expect(site.server.ask("GET", "/v1/config", None, headers), 401)
    for given, status in ((token.strip(), 200), ("unknown", 401)):
        headers = [(names[2], "another"), ("Authorization", "Bearer " + given)]
        expect(site.server.ask("POST", "/monitor", b"{}", headers), status)
    site.server.stop()


work = tempfile.TemporaryDirectory(prefix="kvs-mirror-")
cases = [
    (form, *rest)
    for form, names in FILES.items()
    for rest in itertools.product(names, DAMAGES, ["running", "stopped"])
]
outage()
newcomer()
last_good_versions()
labels_and_webhooks()
for case in cases if sys.argv[3:] else cases[::SAMPLE_STEP]:
    if set(sys.argv[3:]) <= {*case, "--all"}:
        print(*case, flush=True)
        damage(*case)
work.cleanup()
print("the mirror heals itself")
