# SPDX-License-Identifier: MIT
"""After a fetch without an error, the mirror has what the source has."""
import itertools
import os
import shutil

import pytest
from sites import commit, git, write


def pools(site, versions):
    return [site.config_of("shop", version) for version in versions]


def push(origin, *numbers):
    return [commit(origin, {"shop.yml": f"pool: {n}"}) for n in numbers]


@pytest.mark.parametrize("depth", [0, 1, 3])
def test_shallow_source(serve, origin, tmp_path, depth):
    """A deployment replaces a clone, which is sometimes shallow."""
    clone, site, versions = tmp_path / "clone", None, []
    for options in ([], ["--depth=1"], ["--depth=1"], []):
        versions += push(origin, len(versions), len(versions) + 1)
        shutil.rmtree(clone, ignore_errors=True)
        git(tmp_path, "clone", "-q", *options, f"file://{origin}", clone)
        site = site or serve(repository=clone, depth=depth)
        assert not site.problems() and site.status["version"] == versions[-1]
    assert 404 not in pools(site, versions[-depth:])


def test_source_that_is_shallow_from_the_start(serve, origin, tmp_path):
    push(origin, 1, 2)
    git(tmp_path, "clone", "-q", "--depth=1", f"file://{origin}", "clone")
    assert serve(repository=tmp_path / "clone").config_of("shop") == {"pool": 2}


@pytest.mark.parametrize("first, second", itertools.permutations([0, 1, 3], 2))
def test_change_of_depth(serve, origin, first, second):
    versions = push(origin, 0, 1, 2, 3)
    site = serve(depth=first)
    site.restart(depth=second)
    assert 404 not in pools(site, versions[-second:])
    versions += push(origin, 4, 5)
    assert not site.problems() and site.config_of("shop") == {"pool": 5}
    assert 404 not in pools(site, versions[-second:])


@pytest.mark.parametrize("label", ["main", "master", "it's", "v1"])
def test_git_that_skips_the_label(serve, origin, tmp_path, label):
    """The replacement for git reports success for a fetch that it has not done."""
    skips = tmp_path / "skips"
    script = f"""#!/bin/sh
        case "$*" in *" fetch "*) test -e {skips} && exit 0 ;; esac
        exec {shutil.which("git")} "$@"
    """
    write(tmp_path, {"bin/git": script})
    (tmp_path / "bin/git").chmod(0o755)
    push(origin, 1)
    git(origin, "branch", "-m", "master")
    git(origin, "branch", "it's")
    git(origin, "tag", "-am", "annotated", "v1")
    path = f"{tmp_path}/bin:{os.environ['PATH']}"
    site = serve(default_label=label, env={"PATH": path})
    assert not site.problems()
    skips.touch()
    assert f"has not fetched '{label}'" in site.refresh()["error"]
    assert not site.status["reachable"]
    skips.unlink()
    assert not site.problems()


@pytest.mark.parametrize("backend", ["git", "directory"])
@pytest.mark.parametrize("closed", ["", ".gitconfig", ".config"])
def test_closed_home(serve, origin, home, backend, closed):
    write(home, {".gitconfig": "", ".config/git/config": "", ".config/git/ignore": ""})
    (home / closed).chmod(0)
    push(origin, 1)
    site = serve(backend=backend)
    push(origin, 2)
    assert not site.problems() and site.config_of("shop") == {"pool": 2}
    checked = site.api("POST", "/v1/config/validate", {"files": {"a.yml": "a: 1"}})
    assert checked["problem_count"] == 0
    (home / closed).chmod(0o700)


def test_git_still_reads_an_open_home(serve, origin, home):
    """That is also where it finds credentials."""
    write(home, {".gitconfig": f'[url "{origin}"]\ninsteadOf = {home}/alias\n'})
    push(origin, 1)
    assert serve(repository=home / "alias").config_of("shop") == {"pool": 1}
