# SPDX-License-Identifier: MIT
"""What a release serves."""
import json
import re
import subprocess

from release import CHART, ROOT, until

EVERYTHING = (
    "shop.enabled=true,redis.enabled=true,config.replicas=1,config.repository=/usr/share/kvs/sample",
    "config.settings.plugins.service.config.backend=directory",
    "metadata.settings.plugins.service.backup.to=/var/lib/kvs/archive",
)


def fetch(kvs, url, options='--header "Authorization: Bearer $KVS_TOKEN"'):
    return kvs.shell(f"wget -q -O - {options} http://{url} 2>&1 || true")


def dashboard_status(kvs):
    login = json.dumps({"name": "ann", "password": "correct horse"})
    options = f"-S --header KVS-Dashboard:1 --header Content-Type:application/json --post-data '{login}'"
    cookie = re.search(
        r"(?i)set-(cookie: [^;]*)", fetch(kvs, "kvs-dashboard:9207/session", options)
    )
    return (
        fetch(kvs, "kvs-dashboard:9207/v1/cluster", f"--header '{cookie[1]}'")
        if cookie
        else ""
    )


def test_everything_serves_also_with_new_tokens(kvs):
    """Each kind of pod does its work, before and after the tokens are replaced."""

    def check():
        kvs.helm("test kvs")
        assert "helm-test" not in kvs.ctl("tables list")
        assert "401" in fetch(kvs, "kvs:9200/v1/tables", "")
        assert "USD" in fetch(kvs, "kvs-config:9200/v1/config/shop/prod")
        assert "Earl Grey" in fetch(kvs, "kvs-shop:8080/shop/products")
        until(lambda: '"cluster_id"' in dashboard_status(kvs))
        talk = r'printf "GET a\r\nAUTH $KVS_TOKEN\r\nSET a 1\r\nQUIT\r\n"; cat >&2'
        replies = kvs.shell(f"nc kvs-redis 6379 -e sh -c '{talk}' 2>&1")
        assert re.fullmatch(r"-NOAUTH.*\n(\+OK\n){3}", replies)
        viewer = (
            "kvsctl tables list -o name; kvsctl items put notes a 1 || echo status $?"
        )
        assert re.search(r"(?s)notes.*status 5", kvs.shell(viewer, "kvs-storage-0"))

    kvs.install(*EVERYTHING)
    kvs.shell(
        "echo correct horse | kvsd user new ann --role viewer --file /var/lib/kvs/users"
    )
    check()
    former = kvs.shell("printf %s $KVS_TOKEN")
    tokens = dict.fromkeys(["admin-token", "viewer-token", "shop-token"])
    kvs.kubectl("patch secret/kvs-access -p", json.dumps({"data": tokens}))
    kvs.upgrade("", "--wait")
    check()
    assert "401" in fetch(
        kvs, "kvs:9200/v1/tables", f"--header 'Authorization: Bearer {former}'"
    )


def test_servers_fit_their_surroundings(kvs):
    """They know their zones, have the metrics that the monitoring uses, and leave no zombies."""
    kvs.install(*EVERYTHING)
    pods = kvs.servers()
    for node in map(json.loads, kvs.ctl("nodes list").splitlines()):
        labels = pods[node["id"]]["metadata"]["labels"]
        assert node["rack"] == labels.get("topology.kubernetes.io/zone", "")

    used = "".join(file.read_text() for file in (CHART / "monitoring").iterdir())
    wanted = set(
        re.findall(
            r"\b((?:kvs|process)_(?!tls_)[a-z_]+?)(?:_bucket|_sum|_count)?\b", used
        )
    )
    script = 'wget -q -O - --header "Authorization: Bearer $KVS_TOKEN" http://127.0.0.1:9200/metrics'
    served = "".join(kvs.shell(script, pod) for pod in pods)
    assert not wanted - set(re.findall(r"# TYPE (\S+)", served))

    orphan = kvs.shell("sh -c 'sleep 1 & echo $!'", "kvs-config-0").strip()
    until(lambda: orphan not in kvs.shell("ls /proc", "kvs-config-0").split())


def test_tls_and_encryption(kvs, tmp_path):
    """TLS is turned on as the README says, and the hooks work with it. A rollback cannot turn it off."""
    names = [
        "kvs",
        *(f"kvs-{name}" for name in ("redis", "metadata", "dashboard", "config")),
    ]
    names += [f"*.kvs-{kind}.{kvs.namespace}.svc" for kind in ("metadata", "storage")]
    script = '. "$0"; pki_authority . ca; pki_certificate . tls ca "$1"; openssl rand -hex 32 >keys'
    arguments = [ROOT / "tests/lib/pki.sh", ",".join("DNS:" + name for name in names)]
    subprocess.run(["bash", "-ec", script, *arguments], cwd=tmp_path, check=True)
    files = {
        "tls.crt": "tls.pem",
        "tls.key": "tls.key",
        "ca.crt": "ca.pem",
        "keys": "keys",
    }
    kvs.kubectl(
        "create secret generic own",
        *(f"--from-file={key}={tmp_path / file}" for key, file in files.items()),
    )

    kvs.install(
        "shop.enabled=true,redis.enabled=true,encryption.secret=own,hooks.stopSeconds=86400"
    )
    kvs.kubectl("scale statefulset --all --replicas=0")
    until(lambda: not kvs.servers())
    force = set(kvs.helm("upgrade --help").split()) & {"--force-conflicts"}
    kvs.upgrade("tls.secret=own", "--wait", *force)
    kvs.settle()
    kvs.helm("test kvs")
    assert "TLS cannot be turned" in kvs.refusal("rollback", "1")
    assert "nodes remove kvs-storage-2" in kvs.refusal("upgrade", "storage.replicas=2")
