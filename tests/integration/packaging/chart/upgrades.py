# SPDX-License-Identifier: MIT
"""A change of each value of the chart takes effect, or is refused by its name before anything has changed.

    upgrades.py SOURCE_DIR BUILD_DIR"""
import json
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kubernetes import Kubernetes
from wire import check

CHART = Path(sys.argv[1], "deploy/helm/kvs").resolve()
RELEASED = "ee49debf"
OBJECTS = "statefulsets,deployments,services,configmaps,ingresses,networkpolicies,serviceaccounts"
# A new value for each path, by its last word. A $ stands for the path, so that no two values are the same.
CHANGES: dict[str, object] = {
    **dict.fromkeys(["nameOverride", "fullnameOverride", "storageClass", "priorityClassName", "secret", "existingSecret", "repository",
                     "tag", "host", "className", "tlsSecret", "leaderZone"], "$"),
    **dict.fromkeys(["commonLabels", "podLabels", "podAnnotations", "annotations", "nodeSelector"], {"$": "set"}),
    "tolerations": [{"key": "$", "operator": "Exists"}],
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "$"}]}},
    "type": "LoadBalancer", "pullPolicy": "Always", "pullSecrets": ["$"], "spread": "DoNotSchedule", "zones": 3, "machines": 2,
    "stopSeconds": 30,
    "replicas": 5, "cpu": "1500m", "memory": "3Gi", "disk": "64Gi", "resources": {"limits": {"cpu": 2}},
    "settings": {"node": {"log": {"level": "warn"}}}, "awsRole": "arn:$", "join": True, "enabled": True, "json": False, "search": False,
    "tokens": [f"shop writer {'0' * 64} - *"], "clients": [],
    "trustedProxies": ["10.1.0.0/16"], "tcpProxies": ["10.2.0.0/16"], "plugins": {"audit": {"file": "/dev/stdout"}},
    "grants": ["viewer * oidc/k8s user *"], "serviceAccountIssuer": "https://issuer.example",
}
LAST = {"dashboard.replicas": 0, "networkPolicy.enabled": False}  # they remove what other values change
REFUSED = r".*Override|.*\.(disk|storageClass)|metadata.replicas|tls.secret|access.existingSecret"
LEFT_OUT = r"global|enabled|monitoring\..*|hooks\.(check|pod.*)"  # for a parent chart, the Prometheus operator, and hooks()


def paths(schema: dict[str, Any], prefix: str = "") -> Iterator[str]:
    for name, member in schema["properties"].items():
        yield from paths(member, f"{prefix}{name}.") if "properties" in member else [prefix + name]


def upgrade(release: str, *words: str) -> str:
    """Returns the error, if any."""
    done = kube.attempt("helm", "upgrade", release, CHART, "--reuse-values", "--history-max=2", "--no-hooks", *words)
    return done.stderr if done.returncode != 0 else ""


def versions() -> list[str]:
    return [item["metadata"]["resourceVersion"] for item in kube.get(OBJECTS)["items"]]


def each_value() -> None:
    kube.run("helm", "install", "kvs", CHART, "--set", "config.replicas=1,config.repository=first")
    schema, before = json.loads((CHART / "values.schema.json").read_bytes()), versions()
    for path in sorted(paths(schema), key=lambda path: path in LAST):
        if re.fullmatch(LEFT_OUT, path):
            continue
        value = json.dumps(LAST.get(path, CHANGES[path.split(".")[-1]])).replace("$", path.lower())
        error, after = upgrade("kvs", "--set-json", f"{path}={value}"), versions()
        if re.fullmatch(REFUSED, path):
            check(path in error and after == before, f"{path} is not refused as a whole: {error}")
        else:
            check(not error and after != before, f"{path} has no effect: {error}")
        before = after


def advice_works() -> None:
    """After the last command of kubectl in a refusal, the upgrade passes."""
    kube.run("helm", "install", "advice", CHART)
    force = ["--force-conflicts"] if "--force-conflicts" in kube.run("helm", "upgrade", "--help") else []
    for change, more in ("storage.disk=64Gi", []), ("metadata.replicas=1", []), ("tls.secret=tls", force):
        kube.run(*shlex.split(re.findall(r"`(kubectl .*?)`", upgrade("advice", "--set", change))[-1]))
        error = upgrade("advice", "--set", change, *more)
        check(not error, f"{change} is still refused: {error}")
    check(kube.get("statefulset/advice-kvs-storage")["spec"]["replicas"] == 3, "the servers stay stopped")


def keys_stay() -> None:
    """Servers with data get the keys, and keep them."""
    check("encryption" not in kube.run("helm", "template", "keys", CHART, "--set", "encryption=null"), "reused values ask for keys")
    kube.run("helm", "install", "keys", CHART, "--set", "encryption.secret=mine")
    for kind, has_keys in ("metadata", True), ("storage", True), ("dashboard", False):
        volumes = kube.get(f"statefulset/keys-kvs-{kind}")["spec"]["template"]["spec"]["volumes"]
        check(any(volume.get("secret", {}).get("secretName") == "mine" for volume in volumes) == has_keys, f"{kind}: {volumes}")
    error = upgrade("keys", "--set", "encryption.secret=")
    check("must stay set" in error, f"the keys can be taken away: {error}")


def shrinking() -> None:
    """Servers that still serve are not stopped together."""
    kube.run("helm", "install", "shrink", CHART, "--set", "storage.replicas=5")
    for ready, is_refused in (5, True), (3, False):
        kube.run("kubectl", "patch", "statefulset/shrink-kvs-storage", "--subresource=status", "-p",
                 json.dumps({"status": {"replicas": 5, "readyReplicas": ready}}))
        error = upgrade("shrink", "--set", "storage.replicas=3")
        check("kvsctl nodes remove" in error if is_refused else not error, f"with {ready} servers ready: {error}")


def combined_form() -> None:
    """Storage servers that hold the metadata keep their quorum."""
    kube.run("helm", "install", "six", CHART)
    kube.run("helm", "install", "three", CHART, "--set", "metadata.replicas=0,storage.replicas=1")
    for release, change, refusal in (("six", "metadata.replicas=0", "cannot become 0"),
                                     ("three", "metadata.replicas=3", "must stay 0"),
                                     ("three", "storage.replicas=2,metadata.join=true", "must be 1, or at least 3"),
                                     ("three", "storage.replicas=3", "set metadata.join=true"),
                                     ("three", "storage.replicas=3,metadata.join=true", ""),
                                     ("three", "storage.replicas=1", "must stay at least 3")):
        error = upgrade(release, "--set", change)
        check(refusal in error if refusal else not error, f"{change}: {error}")


def restarts() -> None:
    """New tokens replace all pods, and metadata.join replaces none."""
    def generations() -> set[int]:
        return {item["metadata"]["generation"] for item in kube.get("statefulsets,deployments", "-l", "app.kubernetes.io/instance=pods")["items"]}

    kube.run("helm", "install", "pods", CHART, "--set", "shop.enabled=true")
    check(not upgrade("pods", "--set", "metadata.join=true") and generations() == {1}, "metadata.join restarts servers")
    kube.run("kubectl", "patch", "secret/pods-kvs-access", "-p", json.dumps({"data": {"viewer-token": None}}))
    check(not upgrade("pods") and not upgrade("pods") and generations() == {2}, "new tokens do not restart each pod once")


def hooks() -> None:
    """Releases of charts without these values get the check, too."""
    for values, text, count in (("hooks=null", "kind: Job", 2), ("hooks.check=false", "kind: Job", 0),
                                ("hooks.podLabels.mesh=none,hooks.podAnnotations.mesh=none", "mesh: none", 6)):
        check(kube.run("helm", "template", "kvs", CHART, "--set", values).count(text) == count, f"{values} has no effect")


def any_name() -> None:
    """With a version as Flux writes it."""
    kube.run("helm", "package", CHART, "--version", "1.0.0+abc", "-d", kube.work)
    for release in "2024", "true", "shop.eu", "a" * 52 + "1", "a" * 52 + "2":
        kube.run("helm", "install", release, kube.work / "kvs-1.0.0+abc.tgz")


def names_without_cluster() -> None:
    """As Argo CD renders them: existing releases keep the name that was cut off, and new ones can get their own."""
    def storage(region: str, *words: str) -> str:
        text = kube.run("helm", "template", "payments-platform-production-" + region, CHART, *words)
        return next(line.split()[1] for line in text.splitlines() if line.startswith("  name: ") and line.endswith("-storage"))

    check(storage("eu") == "payments-platform-pr-kvs-storage", "an existing release would lose its volumes")
    check(storage("eu", "--set=nameOverride=kvs") != storage("us", "--set=nameOverride=kvs"), "two new releases share their servers")


def machines_without_cluster() -> None:
    """Argo CD cannot see on how few machines a release runs."""
    for machines, wanted in (0, "3"), (1, "1"), (2, "2"):
        text = kube.run("helm", "template", "kvs", CHART, f"--set=spread=DoNotSchedule,machines={machines}")
        found = re.findall(r"kubernetes.io/hostname\n.*\n.*\n *minDomains: (\d+)", text)
        check(found == [wanted] * 2, f"with machines={machines}, servers wait for {found}")


def line_separators() -> None:
    """Helm's writer of YAML would take them for line breaks."""
    zone = "a\u0085b\u2028c\u2029d"
    text = kube.run("helm", "template", "kvs", CHART, "--set-json=storage.settings=" + json.dumps({"node": {"rack": zone}}))
    found = [json.loads(line)["node"]["rack"] for line in text.split("\n") if line.lstrip().startswith('{"node"')]
    check(found == [zone] * 2, f"the zone has become {found}")


def released_chart() -> None:
    """Its releases keep their names, volumes and resources."""
    def kept() -> object:
        return [(s["metadata"]["uid"], s["spec"]["template"]["spec"]["containers"][0]["resources"]) for s in kube.get("statefulsets")["items"]]

    packed = subprocess.check_output(["git", "-C", sys.argv[1], "archive", RELEASED, "deploy/helm"])
    subprocess.run(["tar", "-x", "-C", kube.work], input=packed, check=True)
    for release, how in ("short", "--reuse-values"), ("a-name-that-the-chart-has-cut-off", "--reset-values"):
        kube.run("helm", "install", release, kube.work / "deploy/helm/kvs")
        before = kept()
        kube.run("helm", "upgrade", release, CHART, how)
        check(kept() == before, f"the release {release} has changed")
    kube.run("helm", "install", "spread", kube.work / "deploy/helm/kvs", "--set", "spread=DoNotSchedule")
    kube.run("helm", "upgrade", "spread", CHART, "--reuse-values")
    rules = kube.get("statefulset/spread-kvs-storage")["spec"]["template"]["spec"]["topologySpreadConstraints"]
    check(all(rule.get("minDomains", 1) == 1 for rule in rules), "on two machines, a server would no longer start")


kube = Kubernetes()
released_chart()
advice_works()
keys_stay()
shrinking()
combined_form()
restarts()
hooks()
any_name()
names_without_cluster()
machines_without_cluster()
line_separators()
each_value()
print("upgrades: as expected")
