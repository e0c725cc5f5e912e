# SPDX-License-Identifier: MIT
"""Large keys leave and arrive whole: those of Redis, and those of procedure-notebook.

    stage.py           a server, its tables, and a relay that can disturb kvsctl
    kinds.py           makes, changes and reads keys of every type
    test_roads.py      random keys on each road, with each disturbance
    test_selection.py  exports of random keys and prefixes
    test_files.py      particular exports and imports
    test_check.py      kvsctl check --keys, and its repair
    test_alone.py      a difficult key, or a lack of room, stops no other key
    test_without_redis.py  imports into a server without procedure-redis
    test_sizes.py      memory and traffic with much data
"""
import random

import pytest
from stage import Stage


def pytest_addoption(parser):
    parser.addoption("--seeds", type=int, default=1, help="for each random test")
    parser.addoption("--packing", help="of the tables, instead of the default")


def pytest_configure(config):
    config.addinivalue_line("markers", "blocks: it counts on an item for each member")


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", range(metafunc.config.getoption("seeds")))


@pytest.fixture
def rng(request, seed):
    return random.Random(request.node.name)


@pytest.fixture(scope="session")
def running(source, build):
    stage = Stage(source, build)
    yield stage
    stage.server.stop()


@pytest.fixture
def stage(running, request):
    packing = request.config.getoption("packing")
    if request.node.get_closest_marker("blocks"):
        packing = "blocks"
    running.settings = {"packing": packing} if packing else {}
    yield running
    running.clear()
