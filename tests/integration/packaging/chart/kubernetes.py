# SPDX-License-Identifier: MIT
"""An API server of Kubernetes on loopback. It validates and stores objects, but runs no pods.

The programs are in $KVS_KUBE_TOOLS/bin, by default in BUILD_DIR/kubernetes, where micromamba installs them."""
import atexit
import json
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import ports

PACKAGES = ["kubernetes-server", "kubernetes-client", "kubernetes-helm", "etcd"]


def find_programs() -> Path:
    prefix = Path(os.environ.get("KVS_KUBE_TOOLS", sys.argv[2] + "/kubernetes")).resolve()
    if not (prefix / "bin/kube-apiserver").exists():
        if shutil.which("micromamba") is None:
            print(f"skipped: there is no micromamba to install Kubernetes into {prefix}")
            sys.exit(77)
        subprocess.run(["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", *PACKAGES], check=True)
    return prefix / "bin"


class Kubernetes:
    def __init__(self) -> None:
        self.programs, self.work = find_programs(), Path(tempfile.mkdtemp(prefix="kvs-chart-"))
        atexit.register(shutil.rmtree, self.work, ignore_errors=True)
        store, peers = (f"http://127.0.0.1:{ports.reserve()}" for _ in range(2))
        port, token = ports.reserve(), secrets.token_hex(16)
        url = f"https://127.0.0.1:{port}"
        (self.work / "users").write_text(f"{token},test,test,system:masters\n")
        (self.work / "config").write_text(json.dumps({
            "current-context": "test", "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": "apiserver.crt"}}],
            "users": [{"name": "test", "user": {"token": token}}]}))
        subprocess.run(["openssl", "genrsa", "-out", self.work / "key"], check=True, capture_output=True)
        etcd = self.start("etcd", listen_client_urls=store, advertise_client_urls=store, listen_peer_urls=peers,
                          initial_advertise_peer_urls=peers, initial_cluster="default=" + peers)
        api = self.start("kube-apiserver", etcd_servers=store, bind_address="127.0.0.1", advertise_address="127.0.0.1",
                         secure_port=port, cert_dir=".", token_auth_file="users", endpoint_reconciler_type="none",
                         service_account_issuer=url, service_account_key_file="key", service_account_signing_key_file="key")
        while self.attempt("kubectl", "get", "--raw", "/readyz").returncode != 0:
            if etcd.poll() is not None or api.poll() is not None:
                sys.exit("Kubernetes does not start:\n" + (self.work / "log").read_text()[-3000:])
            time.sleep(1)
        self.start("kube-controller-manager", kubeconfig="config", controllers="garbagecollector", secure_port=0, leader_elect="false")

    def start(self, program: str, **options: object) -> subprocess.Popen[bytes]:
        words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        with open(self.work / "log", "ab") as log:
            return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", self.programs / program, *words], cwd=self.work, stdout=log, stderr=log)

    def attempt(self, program: str, *words: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.programs / program, "--kubeconfig", self.work / "config", *map(str, words)],
                              env={"HOME": str(self.work)}, capture_output=True, text=True, check=False)

    def run(self, program: str, *words: object) -> str:
        done = self.attempt(program, *words)
        if done.returncode != 0:
            sys.exit(f"{program} {words}: {done.stderr}")
        return done.stdout

    def get(self, *words: str) -> Any:
        return json.loads(self.run("kubectl", "get", "-o", "json", *words))
