# SPDX-License-Identifier: MIT
"""A source and the settings change at random, step by step. After each step, the server
answers like a new one, each file equals the source's, and no ETag has two bodies.

    pytest-3 test_steps.py --seeds 50 --steps 100     a longer run
"""
import random
import re
import shutil
import subprocess

from sites import GIT_ENV, commit, git, write

DOCUMENTS = ["application.yml", "shop.yml", "shop/shop-prod.yml", "shared/mail.yml"]
DOCUMENTS += ["team/team.yml"]  # this folder is a clone
PLAIN = ["a.bat", "a.tmp", "shop/b.bat", "team/c.bat", "team/c.tmp"]
PIECES = [b"a", b"\n", b"\r\n", b"$Id: 1 $\r\n", b"\xff", b"\0", "ü".encode()]
SETTINGS = {
    "backend": ["git", "directory"],
    "default_label": ["main", "live"],
    "depth": [0, 0, 1, 2],
    "overrides": ["{db: east}", "{db: west}"],
    "search_paths": ["[shared]", "['{application}']", "[shared,'{application}']"],
    "serve_clones": ["true", "false"],
}
ROUTES = [
    route.format(application)
    for application in ("shop", "mail", "team")
    for route in ("/v1/config/{}/prod", "/{}/prod", "/{}-prod.yml")
]
ROUTES += [f"/shop/prod/{label}" for label in ("main", "live", "v1")]
ROUTES += ["/v1/config/applications", "/actuator/health"]


class World:
    """`origin` is served as a directory. As a repository, a clone of it is served."""

    def __init__(self, seed, origin):
        self.random, self.origin = random.Random(seed), origin
        self.clone = origin.with_name("clone")
        self.settings = {k: self.random.choice(v) for k, v in SETTINGS.items()}
        self.settings["backend"] = SETTINGS["backend"][seed % 2]
        self.closed, self.clone_options = set(), []
        self.edit_attributes()
        commit(origin / "team", {"team.yml": "pool: 0"})
        commit(origin, {name: "pool: 0" for name in DOCUMENTS})

    def edit_document(self):
        key = self.random.choice(["pool", "db", "a.b"])
        text = f"{key}: {self.random.randrange(1000)}"
        write(self.origin, {self.random.choice(DOCUMENTS): text})

    def edit_files(self):
        for name in self.random.sample(PLAIN, 3):
            write(self.origin, {name: b"".join(self.random.choices(PIECES, k=4))})

    def delete(self):
        (self.origin / self.random.choice(DOCUMENTS + PLAIN)).unlink(missing_ok=True)

    def edit_attributes(self):
        attributes = self.random.choice(["text eol=crlf", "ident", "text=auto"])
        write(self.origin, {".gitattributes": "*.bat " + attributes})

    def edit_ignored(self):
        name = self.random.choice([".gitignore", "team/.gitignore"])
        write(self.origin, {name: self.random.choice(["*.tmp", ""])})

    def close_or_open(self):
        name = self.random.choice(["shop", "shop.yml", "shared/mail.yml", "a.bat"])
        self.closed = self.random.choice([self.closed | {name}, set()])

    def rewrite_history(self):
        git(self.origin, "commit", "-q", "--amend", "--allow-empty", "-m", "again")

    def move_tag(self):
        git(self.origin, "tag", "-f", "v1")
        if self.random.random() < 0.3:
            git(self.origin, "tag", "-d", "v1")

    def change_clone(self):
        self.clone_options = self.random.choice([[], ["--depth=1"], ["--depth=2"]])

    def change_settings(self):
        for name in self.random.sample(list(SETTINGS), 2):
            self.settings[name] = self.random.choice(SETTINGS[name])

    def step(self):
        """Edits some files, makes three other changes, and publishes them."""
        changes = [self.change_settings, self.change_clone] * 2
        changes += [self.delete, self.edit_attributes, self.edit_ignored, self.move_tag]
        changes += [self.close_or_open, self.rewrite_history]
        edits = [self.edit_document, self.edit_files]
        self.set_modes(0o700)
        for change in edits + self.random.sample(changes, 3):
            change()
            print(change.__name__, end=" ")
            commit(self.origin, {})
        print(self.settings, self.closed, self.clone_options)
        git(self.origin, "branch", "-f", "live")
        shutil.rmtree(self.clone, ignore_errors=True)
        options = ["-q", "--bare", "--no-single-branch", *self.clone_options]
        git(self.origin, "clone", *options, f"file://{self.origin}", self.clone)
        self.set_modes(0)

    def set_modes(self, mode):
        for path in (self.origin / name for name in self.closed):
            if path.exists():
                path.chmod(mode)

    def is_git(self):
        return self.settings["backend"] == "git"

    def all_settings(self):
        source = self.clone if self.is_git() else self.origin
        return self.settings | {"repository": source}

    def is_hidden(self, name):
        is_cloned = name.startswith("team/")
        rules = [self.origin / ".gitignore", self.origin / "team/.gitignore"]
        rules = rules[: 1 + is_cloned]
        return (is_cloned and self.settings["serve_clones"] == "false") or (
            name.endswith(".tmp") and any(r.exists() and r.read_text() for r in rules)
        )

    def file(self, name):
        """What a client must get: the bytes, or a status."""
        if self.is_git():
            command = ["git", "-C", self.clone, "cat-file", "blob", "main:" + name]
            done = subprocess.run(command, capture_output=True, env=GIT_ENV)
            return done.stdout if done.returncode == 0 else 404
        if name.split("/")[0] in self.closed and "/" in name:
            return 500
        if self.is_hidden(name) or not (self.origin / name).exists():
            return 404
        return 500 if name in self.closed else (self.origin / name).read_bytes()


def summary(world, answer):
    """Each server makes its own commits of a directory."""
    if answer.status != 200:
        return answer.status
    if world.is_git():
        return answer.body, answer.header("ETag")
    return re.sub(rb"[0-9a-f]{40}", b"", answer.body)


def test_steps(serve, origin, seed, pytestconfig):
    world, site, bodies = World(seed, origin), None, {}
    for _ in range(pytestconfig.getoption("steps")):
        world.step()
        settings = world.all_settings()
        site = site or serve(**settings)
        if not settings.items() <= site.settings.items():
            site.restart(**settings)
        new = serve(**settings)
        assert set(problems := site.problems()) == set(new.problems())
        # Only a server that has read a file before has a good version of it.
        has_kept = any(p["serving"] != "nothing" for p in problems.values())
        for route in ROUTES:
            answer, expected = site.get(route), new.get(route)
            needs_it = expected.status in (409, 500) or route.endswith("/applications")
            if not (has_kept and needs_it):
                assert summary(world, answer) == summary(world, expected), route
            if etag := answer.header("ETag"):
                assert bodies.setdefault(etag, answer.body) == answer.body, route
        for name in DOCUMENTS + PLAIN:
            assert site.file(name, settings["default_label"]) == world.file(name), name
        new.stop()
    world.set_modes(0o700)
