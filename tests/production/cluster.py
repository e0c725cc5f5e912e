# SPDX-License-Identifier: MIT
"""The soak's world, on machines that the commands of cluster.md have set up."""
import http.client
import json
import shutil
import ssl
import subprocess
import threading
from pathlib import Path

from bucket import BucketServer, Handler
from machines import MORTAL, Version
from manual import CLUSTER
from protocols import WAIT_S, Connections, Redis, reaching
from verdict import check, soon
from world import Options, World

HERE = Path(__file__).resolve().parent
ADDRESSES = {f"kvs-{n}": f"10.0.0.{n}" for n in range(1, 7)} | {"kvs-lb": "10.0.0.10"}
WORKSTATION = "10.0.0.100"
WITH_BUCKET = 1  # a seed of the soak
SETUP = (
    "Describe the cluster",
    "Add an archive",
    "Start the first server",
    "Add servers",
    "Add a load balancer",
    "Sign in to the dashboard",
    "Give each program a token",
)
CHANGE = "Change settings and renew certificates"
# Variables and functions outlast a script, as in one session.
SESSION = """set -eE -o pipefail; cd reader; . ../session
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
eval "$1"
{ umask -p; declare -f; declare -p $(compgen -v | grep -E '^([a-z]|KVS_)'); } >../session
"""


class Machine:
    """Has its own network, processes, host name, /etc and /var/lib."""

    def __init__(self, cluster, name):
        self.cluster, self.host, self.url = cluster, name, f"https://{name}:9200"
        self.name = "standalone-1" if name == "kvs-1" else name  # its id
        self.home = cluster.site.work / "machines" / name
        self.etc = self.home / "etc/kvs"
        self.install()
        flags = "--net --mount-proc --uts --pid --kill-child".split()
        self.process = subprocess.Popen(
            [*MORTAL, "unshare", *flags, "bash", HERE / "machine.sh", "boot", name],
            env=cluster.site.environment,
            stdout=subprocess.PIPE,
        )
        check(self.process.stdout.readline() == b"up\n", f"{name} does not boot")
        cluster.sh(
            f"""pgrep -P {self.process.pid} >{self.home}/init
            ip link add {name} type veth peer name eth0 netns {self.process.pid}
            ip link set {name} master switch up"""
        )
        self.sh(
            f"ip address add {ADDRESSES[name]}/24 dev eth0 && "
            "ip link set lo up && ip link set eth0 up"
        )

    def install(self):
        etc = self.etc.parent
        shutil.copytree(self.cluster.source / "etc", self.etc)
        for folder in self.etc / "conf.d", etc / "haproxy", self.home / "lib/kvs":
            folder.mkdir(parents=True)
        (self.home / "lib/haproxy").mkdir()
        for file in "/etc/ld.so.cache", "/etc/hosts":
            shutil.copy(file, etc)
        (etc / "resolv.conf").touch()
        (etc / "nsswitch.conf").write_text("hosts: files\n")
        (etc / "group").write_text("kvs:x:0:\nhaproxy:x:0:\n")
        accounts = (f"{name}:x:0:0::/:/bin/false\n" for name in ("kvs", "haproxy"))
        (etc / "passwd").write_text("".join(accounts))
        threads = {"node": {"threads": self.cluster.loops}}
        (self.etc / "conf.d/processors.yaml").write_text(json.dumps(threads))

    @property
    def instance(self):
        return (self.home / "instance").read_text().strip()

    @property
    def data(self):
        return self.home / "lib/kvs" / self.instance

    @property
    def runs(self):
        return (self.home / "pid").exists()

    def log(self):
        file = self.home / "log"
        return file.read_text(errors="replace") if file.exists() else ""

    def sh(self, command):
        done = self.cluster.site.run("ssh", self.host, command)
        check(done.returncode == 0, f"{self.name}: {command}: {done.stderr}")
        return done.stdout

    def systemctl(self, verb):
        self.sh(f"systemctl {verb} kvs@{self.instance}")

    def start(self):
        self.systemctl("start")

    def stop(self):
        self.systemctl("stop")

    def kill(self):
        self.systemctl("kill --signal=KILL")

    def configure(self, file, settings):
        (self.etc / f"standalone.d/{file}.yaml").write_text(json.dumps(settings))

    def check_alive(self):
        if self.runs:
            self.systemctl("kill --signal=0")

    def close(self):
        self.cluster.site.run("ip", "link", "delete", self.host)
        self.cluster.site.run("kill", int((self.home / "init").read_text()))
        self.process.communicate()
        shutil.rmtree(self.home / "lib")


class Links(Connections):
    """Reaches machines by their names."""

    def http(self, server, *more, **options):
        if server not in self.https:
            link = http.client.HTTPSConnection(server.host, 9200, context=self.context)
            self.https[server] = link
        return super().http(server, *more, **options)

    def new_redis(self, server, database=0):
        with reaching(f"a connection to {server.name}"):
            link = Redis((server.host, 6379), WAIT_S, self.context)
        link.name = server.name
        link.ask([("AUTH", self.token), ("SELECT", database)])
        return link


class Cluster(World):
    """Requests go through the balancer, and kvsctl to the servers that run."""

    def __init__(self, work, source, build, loops):
        version = Version(source, build)
        super().__init__(work, WITH_BUCKET, Options(version, version, None, True))
        self.source, self.build, self.loops = source, build, loops
        self.reader = work / "reader"  # the folder on the workstation
        self.folder = self.reader / "shop"
        self.s3 = BucketServer((WORKSTATION, 0), Handler)
        self.s3.bucket = self.archive
        self.s3_url = f"http://{WORKSTATION}:{self.s3.server_port}"
        threading.Thread(target=self.s3.serve_forever, daemon=True).start()
        self.equip_workstation(work)

    def equip_workstation(self, work):
        for folder in self.reader, work / "bin":
            folder.mkdir()
        (work / "session").touch()
        shutil.copy(self.archive.key_file, self.reader / "s3")
        tools = {n: f"bash {HERE}/machine.sh {n}" for n in ("ssh", "sudo", "systemctl")}
        tools["kvsctl"] = f"{self.build}/bin/kvsctl --timeout 100s"  # on a busy machine
        for name, command in tools.items():
            (work / "bin" / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
            (work / "bin" / name).chmod(0o755)
        path = f"{work}/bin:{self.build}/bin:{self.site.environment['PATH']}"
        self.site.environment |= {"PATH": path, "MACHINES": f"{work}/machines"}

    def set_up(self):
        self.balancer = self.boot("kvs-lb")
        self.servers = [self.boot(f"kvs-{n}") for n in range(1, 6)]
        self.servers[0].sh(
            """set -e; systemctl enable --now kvs@standalone # as the package does
            export KVS_ENDPOINTS=http://127.0.0.1:9200
            curl -sf --retry 180 --retry-delay 1 --retry-all-errors $KVS_ENDPOINTS/readyz
            kvsctl tables create early --partitions 1; kvsctl items put early key value
            (cd /var/lib/kvs; mkdir join; echo kvs-1 >join/node_id; echo "#" >join/facts) # a trial
            echo admin-password |
                kvsd user new admin --role admin --file /var/lib/kvs/standalone/users"""
        )
        self.follow(*SETUP[:2])
        first = CLUSTER.blocks(SETUP[2]).splitlines()[0]
        self.sh(
            self.sh(f"! {first} 2>&1").splitlines()[-1]
        )  # its advice about the user
        self.follow(*SETUP[2:4])
        shutil.rmtree(self.servers[0].home / "lib/kvs/join")
        self.apply("kvs-4", "--zone a")
        self.apply("kvs-5", "--zone b")
        self.sh(". shop/env; kvsctl nodes balance")
        self.follow(*SETUP[4:])
        self.sign_in()
        self.kvsctl("tables", "change", "early", "--replication-factor", 3)
        self.create("redis-0", partitions=64, slots="on")
        self.wait_healthy()

    def sign_in(self) -> None:
        self.token = (self.folder / "admin.token").read_text().strip()
        self.ca = str(self.folder / "ca.pem")
        self.site.environment |= {"KVS_TOKEN": self.token, "KVS_CA_FILE": self.ca}
        self.site.environment["NODE_EXTRA_CA_CERTS"] = self.ca
        self.links = Links(ssl.create_default_context(cafile=self.ca), self.token)

    def boot(self, name):
        self.machines.append(Machine(self, name))
        return self.machines[-1]

    def close(self):
        super().close()
        self.s3.shutdown()
        self.s3.server_close()

    def __getitem__(self, name):
        return next(m for m in self.machines if name in (m.name, m.host))

    def well(self):
        return [server for server in self.servers if server.runs]

    def anyone(self):
        return self.balancer

    # The workstation

    def sh(self, script, wait_s=600):
        done = self.site.run("bash", "-c", SESSION, "-", script, wait_s=wait_s)
        said = f"{done.stdout[-6000:]}{done.stderr[-9000:]}"
        soon(done.returncode == 0, f"exit status {done.returncode}: {said}")
        return done.stdout

    def follow(self, *headings, page=CLUSTER):
        for heading in headings:
            self.sh(page.blocks(heading).replace("https://s3.example.org", self.s3_url))

    def apply(self, host: str, options: str = "") -> str:
        bundle = f"kvsctl setup bundle shop {host} {options}"
        return self.sh(f"{bundle} | ssh {host} sudo kvsctl setup apply 2>&1")

    def until(self, ask, wanted):
        self.patiently(lambda: soon((got := ask()) == wanted, f"{got}, not {wanted}"))

    def wait_status(self, words):
        def says():
            said = self.sh("kvsctl cluster status -o table 2>&1 || true")
            soon(words in " ".join(said.split()), f"no '{words}' in: {said}")
            return said

        return self.patiently(says)

    # Tables and servers

    def create(self, name, **settings):
        self.http("POST /v1/tables", {"name": name} | settings, also=[409])

    def fill(self, table, prefix="k", count=200):
        items = {f"{prefix}{n}": f"{table} {n}" for n in range(count)}
        self.batch(table, [dict(op="put", key=k, value=v) for k, v in items.items()])
        return items

    def partitions(self, table):
        return self.get(f"tables/{table}/partitions")["partitions"]

    def place(self, table, number, names):
        if self.partitions(table)[number]["replicas"] != names:
            path = f"tables/{table}/partitions/{number}/reassign"
            self.http(f"POST /v1/{path}", {"replicas": names})
        self.until(lambda: sorted(self.partitions(table)[number]["isr"]), sorted(names))
        self.wait_healthy()

    def members(self, role):
        members = self.get("quorum")["members"]
        return sorted(member["id"] for member in members if member["role"] == role)

    def restart(self, *servers):
        for server in servers:
            server.systemctl("restart")
            self.wait_ready(server)
            self.wait_healthy()
