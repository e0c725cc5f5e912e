# SPDX-License-Identifier: MIT
"""A release of the chart in a namespace of its own. Everything goes through helm and kubectl, so the
tests need no route to the pods, and change nothing outside of that namespace."""
import contextlib
import json
import secrets
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/kvs"
SMALL = "storage.cpu=100m,storage.memory=512Mi,storage.disk=2Gi,metadata.disk=1Gi"
PATIENCE_S = 600
# A service sends connections to a crashed server for a moment, and kvsctl does not repeat those.
WRITER = """i=0
while :; do
    i=$((i + 1))
    for _ in $(seq 10); do
        said=$(kvsctl items put notes $HOSTNAME-$i x --timeout 30s 2>&1) && said=$HOSTNAME-$i
        case $said in *"no kvs server"*) sleep 1 ;; *) break ;; esac
    done
    echo "$said"
    sleep 0.3
done"""


def until(condition):
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end, "the condition is never met"
        time.sleep(2)


def is_ready(pod):
    conditions = {c["type"]: c["status"] for c in pod["status"].get("conditions", [])}
    return (
        conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
    )


def image_values(image):
    repository, _, tag = image.rpartition(":")
    return f"image.repository={repository},image.tag={tag}"


class Release:
    def __init__(self, kubeconfig, image):
        self.kubeconfig, self.image = kubeconfig, image
        self.namespace = "kvs-test-" + secrets.token_hex(3)
        self.keys = set()  # that were written to the table notes

    def attempt(self, program, *words, given=""):
        command = [
            program,
            "--kubeconfig",
            self.kubeconfig,
            "-n",
            self.namespace,
            *words,
        ]
        return subprocess.run(
            command, input=given, capture_output=True, text=True, check=False
        )

    def run(self, *words, given=""):
        done = self.attempt(*words, given=given)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def kubectl(self, line, *words, given=""):
        return self.run("kubectl", *line.split(), *words, given=given)

    def helm(self, line, *words):
        return self.run("helm", *line.split(), *words, f"--timeout={PATIENCE_S}s")

    def shell(self, script, pod="kvs-dashboard-0"):
        return self.kubectl(f"exec {pod} -- sh -ec", script)

    def ctl(self, line):
        return self.shell(f"kvsctl {line} --timeout {PATIENCE_S}s")

    def get(self, what):
        return json.loads(self.kubectl("get -o json " + what))

    def servers(self):
        pods = self.get("pods -l statefulset.kubernetes.io/pod-name")["items"]
        return {pod["metadata"]["name"]: pod for pod in pods}

    def running(self):
        """The ids of the pods that are ready. A pod that was replaced has another one."""
        return {
            pod["metadata"]["uid"] for pod in self.servers().values() if is_ready(pod)
        }

    def install(self, *values, chart=CHART):
        values = ",".join([SMALL, image_values(self.image), *values])
        self.helm("install kvs --wait", chart, "--set", values)
        until(self.is_healthy)
        self.ctl("tables create notes")
        self.settle()

    def upgrade(self, values, *options):
        self.helm("upgrade kvs --reuse-values", CHART, "--set", values, *options)

    def refusal(self, verb, *words):
        """Runs an upgrade or rollback that the chart's job must refuse, and returns the reason."""
        before = self.running()
        chart = [CHART, "--reuse-values", "--set"] if verb == "upgrade" else []
        assert self.attempt("helm", verb, "kvs", *chart, *words).returncode != 0
        assert before <= self.running()
        reason = self.kubectl(f"logs job/kvs-check-{verb}")
        if verb == "rollback":
            self.kubectl(reason.rpartition("  kubectl ")[2])  # as it advises
        return reason

    def is_healthy(self):
        for servers in self.get("statefulsets")["items"]:
            counts = {
                servers["status"].get(name) for name in ("replicas", "updatedReplicas")
            }
            if counts != {servers["spec"]["replicas"]}:
                return False
        status = "kubectl exec kvs-dashboard-0 -- kvsctl cluster status".split()
        return (
            all(map(is_ready, self.servers().values()))
            and not self.attempt(*status).returncode
        )

    def settle(self):
        """Waits for a healthy cluster, which must have every acknowledged write."""
        until(self.is_healthy)
        assert not self.keys - set(self.ctl("items list notes -o name").split())

    def take_down(self, pod):
        """Keeps a server down until its pod is replaced."""
        self.kubectl(f"set image pod/{pod} kvsd=INVALID")
        until(lambda: not is_ready(self.servers()[pod]))

    @contextlib.contextmanager
    def load(self):
        """A client writes through the service meanwhile. None of its writes may fail or be lost."""
        name, model = (
            "writer-" + secrets.token_hex(3),
            self.get("pod/kvs-dashboard-0")["spec"],
        )
        container = {
            key: model["containers"][0][key]
            for key in ("image", "securityContext", "env")
        }
        container.update(
            name="writer", command=["env", "KVS_ENDPOINTS=kvs:9200", "sh", "-c", WRITER]
        )
        spec = {"containers": [container], "securityContext": model["securityContext"]}
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name},
            "spec": spec,
        }

        def log():
            return self.attempt("kubectl", "logs", name).stdout.splitlines()

        self.kubectl("create -f -", given=json.dumps(pod))
        until(log)
        yield
        until(self.is_healthy)
        count = len(log())
        until(lambda: len(log()) > count)
        lines = log()
        self.kubectl(f"delete pod/{name} --now")
        assert lines == [f"{name}-{i + 1}" for i in range(len(lines))]
        self.keys.update(lines)
        self.settle()
