# SPDX-License-Identifier: MIT
"""The JSON commands.

    test_replies.py  the replies in replies.txt, and the limits
    test_paths.py    random paths beside a model of RFC 9535
    test_items.py    documents as keys and as items, and the page of the manual
    test_drafts.py   transactions on long documents, and checking each version once
    test_names.py    TYPE, SCAN and the name of the module
    test_import.py   kvsctl import of documents that are deep, or have long keys
    test_compare.py  random commands beside a judge, also through failovers and a split

With --module=PATH, the judge is valkey-json in the server that REDIS names. Otherwise
that comparison does not run, and only the disturbed cluster is judged, by a single kvs.
"""
import os

import pytest
from places import Server, valkey


def pytest_addoption(parser):
    parser.addoption("--module", type=os.path.abspath, help="libjson.so of Valkey")
    parser.addoption("--commands", type=int, default=10_000, help="of a comparison")
    parser.addoption("--seed", type=int, default=1)


def pytest_terminal_summary(terminalreporter, config):
    if not config.getoption("module") and any("test_compare" in a for a in config.args):
        terminalreporter.write_line("not run: the comparison with valkey-json")


@pytest.fixture(scope="session")
def server(source, build):
    running = Server(source, build)
    yield running
    running.stop()


@pytest.fixture(scope="session")
def like_valkey(source, build):
    running = Server(source, build, dialect="valkey")
    yield running
    running.stop()


@pytest.fixture
def db(server):
    return server.database()


@pytest.fixture
def judge(pytestconfig, like_valkey, tmp_path):
    if module := pytestconfig.getoption("module"):
        with valkey(module, tmp_path) as client:
            yield client
    else:
        yield like_valkey.database()
