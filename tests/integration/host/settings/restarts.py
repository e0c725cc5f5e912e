# SPDX-License-Identifier: MIT
"""Spoils each setting of a running server, reads the status, and then really restarts it.
The two must agree, and so must `kvsd --check`. See test_restarts.py.

    restarts.py BUILD_DIR WORK_DIR ROLE PATTERN"""
import http.client
import json
import re
import secrets
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

from slips import TAKEN, slips

KVSD, WORK, ROLE, PATTERN = sys.argv[1] + "/bin/kvsd", *sys.argv[2:5]
HOME = Path("/var/lib/kvs")
ROLES = {  # the last server is the one that changes
    "alone": ["both"],
    "joined": ["both"] * 3,
    "storage": ["both", "storage", "storage"],
    "metadata": ["both", "metadata", "metadata"],
}[ROLE]
ITEM = "/v1/tables/notes/items/"


def sh(command):
    return subprocess.check_output(command, shell=True, text=True).strip()


def within(seconds, condition):
    end = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < end:
        time.sleep(0.1)
    return result


def settings(n):
    ip = f"10.0.0.{n}"
    tls = {"certificate": f"{HOME}/cert", "key": f"{HOME}/key"}
    peers = {"tls": tls | {"peer_ca": f"{HOME}/cert"}}
    rest = {"listen": f"{ip}:8200", "advertise": f"https://{ip}:8200"}
    plugins = {"transport": {"rest": rest | peers}, "service": {}}
    if ROLES[n - 1] != "storage":
        voters = [i for i, role in enumerate(ROLES, 1) if role != "storage"]
        members = [f"s{i}@10.0.0.{i}:8310" for i in voters]
        plugins["consensus"] = {"raft": {"listen": f"{ip}:8310", "members": members}}
        plugins["service"]["metadata"] = {}
    if ROLES[n - 1] != "metadata":
        plugins["transport"]["grpc"] = {"listen": f"{ip}:8300"} | peers
        plugins["transport"]["resp"] = {"listen": f"{ip}:8379", "tls": tls}
        plugins["service"]["storage"] = {"replication": {"transport": "grpc"}}
        plugins["persistence"] = {"wal": {"segment_size": "1MiB"}}
        plugins["compression"] = {"lz4": {}, "zlib": {}}
        plugins["index"] = {"btree": {}, "hash": {}}
        plugins["procedure"] = {"redis": {}}
    if ROLES[n - 1] == "storage":
        plugins["service"]["storage"]["metadata"] = ["https://10.0.0.1:8200"]
    if ROLE == "alone":
        plugins["access"] = {"audit": {"file": f"{HOME}/trail"}}
        plugins["service"]["dashboard"] = {"token_file": f"{HOME}/token"}
        plugins["service"]["backup"] = {"to": f"{HOME}/archive"}
    access = {"tokens_file": f"{HOME}/tokens", "cluster_secret_file": f"{HOME}/secret"}
    node = {"id": f"s{n}", "data_dir": f"{HOME}/s{n}", "threads": 1, "access": access}
    node["encryption"] = {"key_file": f"{HOME}/keys"}
    return json.loads(json.dumps({"node": node, "plugins": plugins}))


class Server:
    def __init__(self, n):
        self.name, self.right, self.process = f"s{n}", settings(n), None
        self.file, self.log = HOME / f"s{n}.yaml", HOME / f"s{n}.log"

    def write(self, tree):
        (HOME / "draft").write_text(json.dumps(tree) + "\n")
        (HOME / "draft").rename(self.file)

    def runs(self):
        return self.process is not None and self.process.poll() is None

    def restart(self, tree):
        if self.runs():
            self.process.terminate()
            self.process.wait()
        self.write(tree)
        with self.log.open("w") as log:
            self.process = subprocess.Popen([KVSD, "-c", self.file], stderr=log)

    def reload(self, tree):
        start = len(self.log.read_text())
        self.write(tree)
        self.process.send_signal(signal.SIGHUP)
        ended = re.compile("node_options_changed|reload_refused")
        assert within(90, lambda: ended.search(self.log.read_text(), start))

    def ask(self, verb, path, body=None):
        """The JSON of a success, otherwise None."""
        if not (found := re.search(r"rest=https://([\d.:]+)", self.log.read_text())):
            return None
        link = http.client.HTTPSConnection(found[1], timeout=5, context=TRUST)
        head = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
        try:
            link.request(verb, path, body and json.dumps(body), head)
            answer = link.getresponse()
            return json.loads(answer.read() or "1") if answer.status < 300 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            link.close()


def reasons():
    status = servers[0].ask("GET", "/v1/cluster")
    return status and [(r["subject"], r["code"], r["text"]) for r in status["reasons"]]


def warned():
    return [text for _, _, text in reasons() or [] if "could not restart" in text]


def can_lead():
    """Then each of the others has to reach it."""
    if ROLES[-1] == "storage" or len(servers) == 1:
        return True
    servers[0].ask("POST", "/v1/quorum/transfer", {"id": subject.name})
    leader = (subject.ask("GET", "/v1/quorum") or {}).get("leader")
    return leader == subject.name and servers[0].ask("GET", "/v1/cluster")


def serves():
    """By what it does, whatever the status says about its settings."""
    entry = servers[0] if ROLES[-1] == "metadata" else subject
    return (
        subject.ask("GET", "/readyz")
        and f"data_dir={HOME}/" in subject.log.read_text().replace("'", "")
        and entry.ask("GET", ITEM + "first") == "kept"
        and all(entry.ask("PUT", ITEM + key, "new") for key in "abcdef")
        and can_lead()
        and (found := reasons()) is not None
        and all(code == "settings_invalid" for _, code, _ in found)
    )


def mend():
    subject.restart(subject.right)
    shutil.rmtree("/var/lib/ksv", ignore_errors=True)
    is_well = within(90, lambda: serves() and reasons() == [])
    assert is_well, (reasons(), subject.log.read_text()[-3000:])


def disagreement(tree):
    subject.reload(tree)
    check = subprocess.run([KVSD, "--check", subject.file], capture_output=True)
    warning = within(60 if check.returncode else 1.5, warned)
    moves = tree.get("node", {}).get("data_dir") != subject.right["node"]["data_dir"]
    if bool(warning) != bool(check.returncode) and not moves:
        return f"the status says {warning}, and --check {check.stderr}"
    subject.restart(tree)
    is_back = within(5 if warning else 60, lambda: not subject.runs() or serves())
    is_back = is_back and subject.runs()
    if is_back and warning:  # connections from before may hide it
        is_back = not within(10, lambda: not serves())
    if bool(is_back) == bool(warning):
        return f"warned of {warning}; now {reasons()} {subject.log.read_text()[-400:]}"
    if warning and ("and serve" in warning[0]) != subject.runs():
        return f"the wrong kind of failure: {warning} {subject.log.read_text()[-300:]}"
    return None


def defaults():
    """They are tried once: on the server that has all plugins."""
    shown = subject.ask("GET", "/v1/plugins")
    sections = {
        ("plugins", p["kind"], p["name"]): p["options"] for p in shown["plugins"]
    }
    return {
        (*start, *option["name"].split(".")): option["value"]
        for start, options in (sections | {("node",): shown["node"]}).items()
        for option in options
        if option["origin"] == "default" and ROLE == "alone"
    }


assert sh("ip -o link show up") == "", "this needs a network namespace of its own"
sh(f"ip link set lo up && mount --bind {WORK} /var/lib && mkdir -m 700 {HOME}")
sh("for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done")
sh(
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kvs "
    "-addext subjectAltName=IP:10.0.0.1,IP:10.0.0.2,IP:10.0.0.3,IP:127.0.0.1 "
    f"-keyout {HOME}/key -out {HOME}/cert 2>&1"
)
TRUST = ssl.create_default_context(cafile=HOME / "cert")
TOKEN = sh(f"{KVSD} token new --role admin --file {HOME}/tokens | tee {HOME}/token")
for secret in ("secret", "keys"):
    (HOME / secret).write_text(secrets.token_hex(32) + "\n")
other_program = socket.create_server(("", TAKEN))
servers = [Server(n + 1) for n in range(len(ROLES))]
subject, results = servers[-1], []
try:
    for server in servers:
        server.restart(server.right)
    factor = sum(role != "metadata" for role in ROLES)
    table = {"name": "notes", "partitions": 3, "replication_factor": factor}
    assert within(90, lambda: servers[0].ask("POST", "/v1/tables", table))
    assert within(90, lambda: servers[0].ask("PUT", ITEM + "first", "kept"))
    mend()
    for name, tree in slips(subject.right, defaults()).items():
        # Without HTTP, a single server still serves, but not this test.
        is_mute = (ROLE, name) == ("alone", "drop plugins.transport.rest")
        if re.fullmatch(PATTERN, name) and not is_mute:
            results.append(disagreement(tree))
            print(name + ":", results[-1] or "ok", flush=True)
            mend()
finally:
    for server in servers:
        server.process.kill()
sys.exit(not results or any(results))
