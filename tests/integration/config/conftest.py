# SPDX-License-Identifier: MIT
"""The config server serves what its source has, or says why not.

    test_secrets.py  /encrypt and /decrypt, and secrets that cannot be decrypted
    test_owners.py   a token for one application gets nothing of another
    test_etags.py    an ETag changes with the body
    test_fetches.py  shallow sources, changes of `depth`, and the home folder
    test_folders.py  backend: directory
    test_steps.py    random changes of a source and of the settings, beside a new server
"""
import pytest
from sites import Site


def pytest_addoption(parser):
    parser.addoption("--seeds", type=int, default=2, help="of test_steps.py")
    parser.addoption("--steps", type=int, default=12, help="for each seed")


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", range(metafunc.config.getoption("seeds")))


@pytest.fixture
def origin(tmp_path):
    (folder := tmp_path / "origin").mkdir()
    return folder


@pytest.fixture
def home(tmp_path):
    (folder := tmp_path / "home").mkdir()
    return folder


@pytest.fixture
def serve(source, build, origin, home):
    """Starts a server with these settings, by default for `origin`."""

    def start(**settings):
        return Site((source, build), home, **{"repository": origin, **settings})

    yield start
    for site in list(Site.running):
        site.show_log()
        if site.runs():
            site.stop()
    ended = list(Site.running)
    Site.running.clear()
    assert not ended, "a server has exited by itself"
