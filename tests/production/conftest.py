# SPDX-License-Identifier: MIT
"""Clusters have the addresses of the manual, so a file uses one of the two fixtures."""
import contextlib
import os
import subprocess

import pytest
from cluster import ADDRESSES, WORKSTATION, Cluster
from namespaces import isolate


@pytest.fixture(scope="session")
def new_cluster(tmp_path_factory, source, build):
    isolate()
    hosts = tmp_path_factory.mktemp("network") / "hosts"
    names = ADDRESSES | {"localhost": "127.0.0.1"}
    hosts.write_text("".join(f"{at} {name}\n" for name, at in names.items()))
    script = f"""mount --bind {hosts} /etc/hosts
        ip link add switch address 02:00:00:00:00:01 type bridge
        ip address add {WORKSTATION}/24 dev switch
        ip link set switch up"""
    subprocess.run(["sh", "-ec", script], check=True)

    @contextlib.contextmanager
    def new(prepare=lambda cluster: None, set_up=Cluster.set_up):
        subprocess.run("ip neighbour flush dev switch".split(), check=True)
        work = tmp_path_factory.mktemp("cluster")
        print(f"the logs are {work}/machines/*/log")
        loops = int(os.environ.get("KVS_LOOPS", 16))
        with contextlib.closing(Cluster(work, source, build, loops)) as cluster:
            prepare(cluster)
            set_up(cluster)
            yield cluster
            for machine in cluster.machines:
                machine.check_alive()

    return new


@pytest.fixture(scope="module")
def shared(new_cluster):
    """For tests that leave the cluster healthy, and have tables of their own."""
    with new_cluster() as cluster:
        yield cluster


@pytest.fixture
def own(new_cluster):
    with new_cluster() as cluster:
        yield cluster
