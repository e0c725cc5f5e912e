# SPDX-License-Identifier: MIT
"""The chart on real pods: see "Tests" in deploy/README.md."""
import os
import re

import pytest

pytest.register_assert_rewrite("release")
from release import CHART, Release


def pytest_addoption(parser):
    version = re.search(r"appVersion: (.*)", (CHART / "Chart.yaml").read_text())[1]
    parser.addoption(
        "--kubeconfig", help="the cluster for the tests; there is no default"
    )
    parser.addoption("--image", default=f"kvs:{version}", help="REPOSITORY:TAG")
    parser.addoption(
        "--released-image", help="the image of 0.11.0, to test the upgrade from it"
    )


def pytest_sessionstart(session):
    path = session.config.option.kubeconfig or ""
    # With an empty file, too, kubectl would try a default address.
    if not os.path.isfile(path) or os.path.getsize(path) == 0:
        raise pytest.UsageError(
            "name the cluster for these tests with --kubeconfig=FILE"
        )


@pytest.fixture
def kvs(pytestconfig):
    release = Release(pytestconfig.option.kubeconfig, pytestconfig.option.image)
    release.kubectl("create namespace", release.namespace)
    try:
        release.kubectl(
            "label namespace",
            release.namespace,
            "pod-security.kubernetes.io/enforce=restricted",
        )
        yield release
        # pytest shows this after a failure.
        print(release.kubectl("get pods"))
        print(release.kubectl("get events --field-selector=type=Warning"))
        release.kubectl("delete statefulsets,deployments,pods --all --now --wait=false")
    finally:
        release.kubectl("delete namespace --wait=false", release.namespace)
