# SPDX-License-Identifier: MIT
"""No change takes the cluster down, and no guard blocks a repair."""
import json
import subprocess

import pytest
from release import CHART, PATIENCE_S, ROOT, SMALL, image_values, is_ready, until

RELEASED = "3d8d8a0e"
SETTINGS = "cat /etc/kvs/conf.d/kvs.yaml"
FORMS = pytest.mark.parametrize("metadata", [3, 0], ids=["separate", "combined"])


def voters(kvs):
    return kvs.ctl("quorum list").count('"role":"voter"')


@FORMS
def test_upgrade_from_the_released_chart(kvs, metadata, pytestconfig, tmp_path):
    """Under load, with the same values, tokens and volumes."""

    def kept():
        return [v["metadata"]["uid"] for v in kvs.get("pvc")["items"]], kvs.get(
            "secret/kvs-access"
        )["data"]

    released = pytestconfig.option.released_image or pytest.skip(
        "needs --released-image"
    )
    packed = subprocess.check_output(
        ["git", "-C", ROOT, "archive", RELEASED, "deploy/helm"]
    )
    subprocess.run(["tar", "-x", "-C", tmp_path], input=packed, check=True)
    values = f"metadata.replicas={metadata},redis.enabled=true"
    kvs.install(values, image_values(released), chart=tmp_path / "deploy/helm/kvs")
    before = kept()
    with kvs.load():
        kvs.upgrade(image_values(kvs.image) + ",storage.memory=600Mi", "--wait")
    assert kept() == before
    assert "450MiB" in kvs.shell(SETTINGS, "kvs-storage-0")
    kvs.helm("test kvs")


@pytest.mark.parametrize("image", ["image", "released_image"])
def test_one_server_is_down(kvs, image, pytestconfig):
    """Only changes that restart no other server pass. The same holds with servers of the last release."""
    kvs.image = pytestconfig.getoption(image) or pytest.skip("needs --released-image")
    kvs.install()
    with kvs.load():
        kvs.upgrade("podAnnotations.round=two", "--wait")
        kvs.take_down("kvs-storage-0")
        assert "restart kvs-storage-2" in kvs.refusal(
            "upgrade", "podAnnotations.round=three"
        )
        assert "restart kvs-storage-2" in kvs.refusal("rollback", "1")
        kvs.upgrade("service.annotations.round=three")
        kvs.kubectl("delete pod/kvs-storage-0")


@pytest.mark.parametrize("kind", ["metadata", "storage"])
def test_a_needed_server_waits(kvs, kind):
    """After a forced upgrade, it runs until the other one is back. It never holds up an uninstall."""
    kvs.install("hooks.stopSeconds=86400")
    with kvs.load():
        kvs.take_down(f"kvs-{kind}-0")
        needed = kvs.servers()[f"kvs-{kind}-2"]["metadata"]["uid"]
        kvs.upgrade(f"{kind}.podAnnotations.round=two", "--no-hooks")
        kvs.shell(
            "for i in $(seq 40); do kvsctl tables change notes --ttl ${i}d; sleep 2; done"
        )
        assert kvs.servers()[f"kvs-{kind}-2"]["metadata"]["uid"] == needed
        kvs.kubectl(f"delete pod/kvs-{kind}-0")
    kvs.take_down(f"kvs-{kind}-0")
    kvs.helm("uninstall kvs")
    until(lambda: not kvs.servers())


def test_a_needed_server_is_forced_to_stop(kvs):
    """In both ways that the README names."""
    kvs.install("hooks.stopSeconds=86400")
    kvs.take_down("kvs-storage-0")
    kvs.kubectl(f"delete pod/kvs-storage-1 --now --timeout={PATIENCE_S}s")
    until(lambda: "1/1" in kvs.kubectl("get pod/kvs-storage-1 --ignore-not-found"))
    needed = kvs.servers()["kvs-storage-2"]["metadata"]["uid"]
    kvs.kubectl("delete pod/kvs-storage-2 --wait=false")
    until(lambda: "can-stop" in kvs.shell("ps", "kvs-storage-2"))
    kvs.kubectl("exec kvs-storage-2 -- killall kvsd")
    until(lambda: needed not in kvs.kubectl("get pods -o json"))


def test_installation_right_after_an_uninstall(kvs):
    """A stateful set that has failed to create a pod pauses for up to many minutes."""
    kvs.install()
    kvs.helm("uninstall kvs")
    kvs.helm("install kvs --wait", CHART, "--set", f"{SMALL},{image_values(kvs.image)}")
    until(kvs.is_healthy)
    assert "notes" in kvs.ctl("tables list")
    assert not kvs.get("events --field-selector=reason=FailedCreate")["items"]


def test_stuck_rollouts(kvs):
    """The other servers keep their settings, and a rollback or another upgrade repairs it."""
    kvs.install()
    assert "Did you mean" in kvs.refusal("upgrade", "storage.settings.node.thread=1")
    with kvs.load():
        for repair in lambda: kvs.helm("rollback kvs 1"), lambda: kvs.upgrade(
            "storage.memory=600Mi"
        ):
            kvs.upgrade("storage.memory=100000Gi")
            until(
                lambda: "kvs-storage-2"
                in kvs.kubectl("get pods --field-selector=status.phase=Pending")
            )
            kvs.kubectl("annotate --overwrite pod/kvs-storage-0 refresh=now")
            assert "384MiB" in kvs.shell(SETTINGS, "kvs-storage-0")
            repair()
            kvs.settle()


def test_rollout_stuck_halfway(kvs):
    """The repair passes, and the README's further step completes it."""

    def avoid(label):
        term = {
            "topologyKey": "kubernetes.io/os",
            "labelSelector": {"matchLabels": {"a": label}},
        }
        rule = {
            "podAntiAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": [term]
            }
        }
        return "--set-json=storage.affinity=" + json.dumps(rule)

    kvs.install("hooks.stopSeconds=86400")
    with kvs.load():
        kvs.upgrade(
            "storage.podLabels.a=one", avoid("one")
        )  # only one such pod finds a machine
        until(
            lambda: "kvs-storage-1"
            in kvs.kubectl("get pods --field-selector=status.phase=Pending")
        )
        kvs.upgrade("storage.podLabels.a=many", avoid("none"))
        kvs.kubectl("delete pod/kvs-storage-1")


def test_each_volume_is_replaced(kvs):
    """The next one goes as soon as the former pod counts for the disruption budget."""
    kvs.install()
    kvs.shell(
        "for i in $(seq 200); do head -c 500000 /dev/urandom | kvsctl items put notes $i; done"
    )
    kvs.keys.update(str(i + 1) for i in range(200))
    with kvs.load():
        for pod in "kvs-storage-0", "kvs-storage-1", "kvs-storage-2":
            kvs.kubectl(f"delete pvc/data-{pod} pod/{pod} --now")
            until(lambda: pod in (pods := kvs.servers()) and is_ready(pods[pod]))


@FORMS
def test_metadata_server_is_replaced(kvs, metadata):
    """The README's steps restart no other server."""
    kvs.install(f"metadata.replicas={metadata}")
    kind = "kvs-metadata" if metadata else "kvs-storage"
    with kvs.load():
        kvs.kubectl(f"delete pvc/data-{kind}-1 pod/{kind}-1")
        others = kvs.running()
        kvs.upgrade("metadata.join=true")
        kvs.kubectl(f"delete pvc/data-{kind}-1 pod/{kind}-1")
        kvs.ctl(f"quorum remove {kind}-1")
        if metadata:
            kvs.ctl(f"quorum add {kind}-1 {kind}-1.{kind}.{kvs.namespace}.svc:9310")
        until(lambda: voters(kvs) == 3)
    assert others <= kvs.running()


def test_scaling(kvs):
    """From one server to three, to four and back. A server that is merely down was not removed."""
    kvs.install("metadata.replicas=0,storage.replicas=1")
    kvs.ctl("items put notes first x")
    kvs.keys.add("first")
    kvs.upgrade("storage.replicas=3,metadata.join=true", "--wait")
    kvs.settle()
    kvs.ctl("tables change notes --replication-factor 3")
    until(lambda: voters(kvs) == 3)
    kvs.settle()
    with kvs.load():
        kvs.upgrade("storage.replicas=4", "--wait")
        until(lambda: "kvs-storage-3" in kvs.ctl("partitions list notes"))
        assert "nodes remove kvs-storage-3" in kvs.refusal("rollback")
        kvs.take_down("kvs-storage-3")
        assert "nodes remove kvs-storage-3" in kvs.refusal(
            "upgrade", "storage.replicas=3"
        )
        kvs.ctl("nodes remove kvs-storage-3")
        kvs.upgrade("storage.replicas=3", "--wait")
