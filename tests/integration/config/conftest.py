# SPDX-License-Identifier: MIT
"""The config server serves what its source has, or says why not.

    test_secrets.py  /encrypt and /decrypt
    test_etags.py    an ETag changes with the body
    test_fetches.py  shallow sources, changes of `depth`, and the home folder
    test_folders.py  backend: directory
    test_steps.py    random changes of a source and of the settings, beside a new server
"""
import pytest
from sites import Site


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
        site.stop()
