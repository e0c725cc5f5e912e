# SPDX-License-Identifier: MIT
"""What all tests that use pytest share; see README.md."""
import io
import sys
from contextlib import ExitStack, redirect_stderr
from pathlib import Path

import pytest

SOURCE = Path(__file__).resolve().parent.parent
SKIPPED = 77  # as ctest knows it


def pytest_addoption(parser):
    parser.addoption("--build", type=Path, default=SOURCE / "build")
    parser.addoption("--repeat", type=int, default=1, help="run each test so often")


def pytest_generate_tests(metafunc):
    if (count := metafunc.config.getoption("repeat")) > 1:
        metafunc.fixturenames.append("repetition")
        metafunc.parametrize("repetition", range(count))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    """A failure shows the logs of single servers, which may outlive the test."""
    report = (yield).get_result()
    if report.failed and (single := sys.modules.get("harness.single")):
        with redirect_stderr(io.StringIO()) as logs:
            single.show_logs()
        report.sections.append(("logs of the servers", logs.getvalue()))


def pytest_sessionfinish(session, exitstatus):
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if exitstatus == 0 and reporter.stats.get("skipped"):
        session.exitstatus = SKIPPED


@pytest.fixture(scope="session")
def source():
    return SOURCE


@pytest.fixture(scope="session")
def build(pytestconfig):
    return pytestconfig.getoption("build").resolve()


@pytest.fixture
def cluster(source, build):
    """Makes clusters whose servers are yet to be started."""
    from harness import SmallCluster  # `pythonpath` is not set while this file loads

    def new(count, *settings, **options):
        c = SmallCluster(count, *settings, version=(source, build), **options)
        stack.callback(c.__exit__, True)  # pytest shows the logs only after a failure
        return c

    with ExitStack() as stack:
        yield new
