# SPDX-License-Identifier: MIT
"""backend: directory serves the bytes of its files, and names what it leaves out."""
from collections.abc import Callable
from pathlib import Path

import pytest
from sites import Site, commit, git, write


@pytest.fixture
def serve(serve, origin):
    write(origin, {"application.yml": "pool: 1", "mail/mail.yml": "pool: 10"})
    usual = {"backend": "directory", "search_paths": "['{application}']"}
    return lambda **settings: serve(**usual | settings)


@pytest.mark.parametrize(
    "attributes",
    ["", "text eol=crlf", "crlf", "ident", "filter=up", "working-tree-encoding=UTF-16"],
)
def test_no_conversions(serve, origin, home, attributes):
    settings = '[core]\nautocrlf = true\nsafecrlf = true\n[filter "up"]\nclean = tr a A'
    files = {"a.bat": b"a\r\n$Id: 1 $\r\n", "b.bat": b"a\nb\r\n", 'ü "\n.bat': b"a\n"}
    write(home, {".gitconfig": settings})
    write(origin, files | {".gitattributes": "*.bat " + attributes})
    site = serve()
    assert not site.problems()
    served = [site.file(name) for name in ("a.bat", "b.bat", "%C3%BC%20%22%0A.bat")]
    assert served == list(files.values())


def test_what_git_ignores_stays_hidden(serve, origin, home):
    write(home, {".config/git/ignore": "*.bak"})
    commit(
        origin, {".gitignore": "*.key\n!open.key\nprivate/", "mail/.gitignore": "/a"}
    )
    hidden = ["a.bak", "a.key", "private/a", "mail/a"]
    write(origin, dict.fromkeys([*hidden, "open.key"], "x"))
    commit(origin / "private/clone", {"a": "x"})
    (origin / "a.key").chmod(0)
    site = serve(serve_clones="true")
    assert not site.problems() and site.file("open.key") == b"x"
    assert {site.file(p) for p in [*hidden, "private/clone/a", ".git/HEAD"]} == {404}


def test_clones(serve, origin, tmp_path):
    commit(origin / "shop", {"shop.yml": "pool: 20", ".gitignore": "*.own"})
    commit(origin / "shop/inner", {"a": "x"})
    git(origin, "init", "-q", "new")  # it has no commit
    git(origin / "shop", "worktree", "add", "-q", origin / "tree")
    hidden = ["shop/a.own", "shop/a.outer", "shop/a.local", "shop/inner/a.own"]
    hidden += ["tree/a.local"]
    write(origin, {".gitignore": "*.outer", "shop/.git/info/exclude": "*.local"})
    write(origin, dict.fromkeys([*hidden, "new/a"], "x"))
    served = ["shop/inner/a", "new/a", "tree/shop.yml"]
    site = serve()
    for _ in range(2):
        assert set(problems := site.problems()) == {"shop", "new", "tree"}
        assert "serve_clones" in problems["shop"]["detail"]
        assert site.config_of("shop") == {"pool": 1}
        assert {site.file(path) for path in served} == {404}

        site.restart(serve_clones="true")
        assert not site.problems() and site.config_of("shop") == {"pool": 20}
        assert [site.file(path) for path in served] == [b"x", b"x", b"pool: 20"]
        assert {site.file(p) for p in [*hidden, "shop/.git/HEAD", "tree/.git"]} == {404}
        site.restart(serve_clones="false")


@pytest.mark.parametrize("closed", [".git/info/exclude", ".git/config", ".gitignore"])
def test_clone_whose_rules_are_unreadable(serve, origin, closed):
    commit(origin / "shop", {"shop.yml": "pool: 20", ".gitignore": ""})
    write(origin / "shop", {".git/info/exclude": ""})
    (origin / "shop" / closed).chmod(0)
    site = serve(serve_clones="true")
    assert set(site.problems()) == {"shop"} and site.file("shop/shop.yml") == 500
    assert site.config_of("mail") == {"pool": 10}


def test_stray_files(serve, origin):
    write(origin, {".notes.swp": "x", "private/a": "x", "lost+found/a": "x"})
    for name in (".notes.swp", "private", "lost+found"):
        (origin / name).chmod(0)
    site = serve(search_paths="['*']")
    write(origin, {"mail/mail.yml": "pool: 11"})
    assert set(site.problems()) == {".notes.swp", "private"}
    assert site.config_of("mail") == {"pool": 11}
    assert site.file(".notes.swp") == site.file("private/a") == 500
    assert b".notes.swp" in site.kvsctl("config", "status", status=None).stdout


@pytest.mark.parametrize(
    "closed, mode, named",
    [
        ("shop/shop.yml", 0, {"shop/shop.yml"}),
        ("shop", 0, {"shop"}),
        ("shop", 0o600, {"shop"}),
        ("shop/.gitignore", 0, {"shop"}),
        ("lib/db/a.yml", 0, {"lib/db/a.yml"}),
        ("lib/db", 0o600, {"lib/db/a.yml"}),
        ("lib", 0, {"lib"}),
    ],
)
def test_unreadable_documents(serve, origin, closed, mode, named):
    """They are like broken ones: the last good version is served, or an error."""
    shop = "pool: 20\nspring.config.import: optional:../lib/db/a.yml"
    write(origin, {"shop/shop.yml": shop, "lib/db/a.yml": "db: a"})
    write(origin, {"shop/.gitignore": "secret", "shop/secret": "x"})
    site = serve()
    before = site.config_of("shop")
    (origin / closed).chmod(mode)
    for pool in (11, 12):
        write(origin, {"mail/mail.yml": f"pool: {pool}"})
        assert set(problems := site.problems()) == named
        assert {p["serving"] for p in problems.values()} == {"last good version"}
        assert site.config_of("mail") == {"pool": pool}
        assert site.config_of("shop") == before and site.file("shop/secret") != b"x"
        site.restart()
    new = serve()
    assert set(new.problems()) == named and new.config_of("mail") == {"pool": 12}
    refusal = new.get("/shop/prod")
    assert refusal.status == 500 and b"cannot be read" in refusal.body
    (origin / closed).chmod(0o700)
    assert not new.problems() and new.config_of("shop") == before


@pytest.mark.parametrize("closed, mode", [("", 0o100), ("", 0), (".gitignore", 0)])
def test_unreadable_directory(serve, origin, closed, mode):
    write(origin, {".gitignore": "secret", "secret": "x"})
    site = serve()
    (origin / closed).chmod(mode)
    assert str(origin) in site.refresh()["error"]
    assert site.config_of("mail") == {"pool": 10} and site.file("secret") == 404
    (origin / closed).chmod(0o700)


def test_import_whose_folder_becomes_a_clone(serve, origin):
    write(origin, {"shop.yml": "spring.config.import: lib/a.yml", "lib/a.yml": "db: a"})
    site = serve()
    commit(origin / "lib", {})
    assert set(site.problems()) == {"shop.yml", "lib"}
    assert site.config_of("shop")["db"] == "a"


def test_labels_of_earlier_settings_are_gone(serve, origin):
    commit(origin, {})
    git(origin, "tag", "v1")
    site = serve(backend="git")
    site.restart(backend="directory")
    assert site.config_of("mail", "v1") == 404
    site.restart(default_label="live")
    assert site.config_of("mail") == 404
    assert site.config_of("mail", "live") == {"pool": 10}


def test_submodule_in_search_paths(serve, origin):
    """backend: git has the same gap, which matters only there."""
    for name in ("shop", "tools/lint"):
        commit(origin / name, {"shop.yml": "pool: 20"})
    commit(origin, {})
    site = serve(backend="git")
    assert not site.problems() and site.left_out() == {"shop"}


def test_what_nobody_reads_is_no_error(serve, origin):
    commit(origin / "tools/lint", {"a": "x"})
    commit(origin / "teams", {"a/a.yml": "pool: 2"})
    write(origin, {".ssh/id": "x"})
    (origin / ".ssh").chmod(0)
    site = serve(search_paths="[mail]")
    for pool in (11, 12):
        write(origin, {"mail/mail.yml": f"pool: {pool}"})
        assert site.left_out() == {"tools/lint", "teams", ".ssh"}
        assert b"tools/lint" in site.kvsctl("config", "status").stdout
    site.restart(search_paths="[teams/a]")
    assert set(site.problems()) == {"teams"}


def test_link_into_a_closed_folder(serve, origin):
    write(origin, {"real/v/shop.yml": "pool: 2"})
    (origin / "conf").symlink_to("real/v")
    site = serve(search_paths="[conf]")
    assert site.config_of("shop") == {"pool": 2}
    (origin / "real").chmod(0)
    assert "conf" in site.problems() and site.config_of("shop") == {"pool": 2}


@pytest.mark.parametrize("coding", ["utf-16", "utf-16-be", "utf-32"])
def test_wide_files_are_not_taken_for_empty_ones(
    serve: Callable[..., Site], origin: Path, coding: str
) -> None:
    files = {"a.yml": "a: 1\n", "b.properties": "b=1\n", "c/.gitignore": "key\n"}
    write(origin, {name: text.encode(coding) for name, text in files.items()})
    write(origin, {"c/key": "secret"})
    site = serve(backend="directory", search_paths="[c]")
    problems = site.problems()
    assert set(problems) == {"a.yml", "b.properties", "c"}
    assert all("UTF-8" in p["detail"] for p in problems.values())
    assert site.config_of("a") == 409 and site.file("c/key") == 500
