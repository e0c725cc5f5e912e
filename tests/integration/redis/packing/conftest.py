# SPDX-License-Identifier: MIT
"""Small members of hashes, sets and sorted sets share leaves.

    test_format.py   their bytes, their thresholds, and damage
    test_compare.py  random commands beside Redis, through conversions, splits and kills
    test_costs.py    memory, journal bytes, and full servers
    test_packing.py  the setting, the advice in the status, and kvsctl redis pack
    test_fitting.py  kvsctl redis check and copy estimate whether keys fit

REDIS=PATH chooses another program than redis-server, such as Valkey.
"""
import pytest
from databases import Server
from harness import redis_server


def pytest_addoption(parser):
    parser.addoption("--rounds", type=int, default=1, help="of test_compare.py")


@pytest.fixture(scope="session")
def server(source, build):
    running = Server(source, build)
    yield running
    running.stop()


@pytest.fixture
def small_server(source, build):
    running = Server(source, build, "plugins.service.storage.memory_limit=16MiB")
    yield running
    running.stop()


@pytest.fixture
def db(server):
    return server.database()


@pytest.fixture
def redis(tmp_path):
    with redis_server(tmp_path) as (client, port):
        client.url = f"redis://127.0.0.1:{port}"
        yield client
