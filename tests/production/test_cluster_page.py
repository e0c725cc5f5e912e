# SPDX-License-Identifier: MIT
"""The procedures of cluster.md that come after the setup, as it prints them."""
import re
import shutil
import ssl

import pytest
from archives import wait_for_archive
from browser import Browser
from cluster import CHANGE, SETUP
from download import Download
from manual import CLUSTER, Page

REPLACE, BALANCER = "Replace a server", "Add a load balancer"
RESTART = "Restart servers"
MONITOR, PLACES, DOWNLOAD = "Monitor it", "Where replicas go", "With the download"


@pytest.fixture
def c(own):
    """No procedure loses an item."""
    items = own.fill("logins")
    own.redis(0, *(("SET", *item) for item in items.items()))
    yield own
    items |= own.fill("logins", "later")
    assert own.items("logins") == items
    assert own.redis(0, ("DBSIZE",)) == [200]


def holders(c):
    return {name for p in c.get("metadata")["partitions"] for name in p["replicas"]}


def test_no_commands_are_left_out():
    assert CLUSTER.with_blocks() == [
        *SETUP,
        REPLACE,
        RESTART,
        CHANGE,
        MONITOR,
        DOWNLOAD,
    ]


@pytest.mark.parametrize("is_lost", [True, False])
def test_replace_a_server(c, is_lost):
    if is_lost:
        c["kvs-3"].kill()
    c.servers.append(c.boot("kvs-6"))
    c.follow(REPLACE, BALANCER)
    c["kvs-3"].stop()
    c.wait_healthy()
    assert "kvs-3" not in holders(c)
    c.until(lambda: "kvs-6" in c.members("voter"), True)
    c.follow(CHANGE, MONITOR)


def test_replace_the_first_server(c):
    c["kvs-1"].kill()
    c.servers.append(c.boot("kvs-6"))
    script = CLUSTER.blocks(REPLACE).replace("--zone c", "--zone a")
    c.sh(
        script.replace("remove kvs-3", "remove standalone-1").replace("kvs-3", "kvs-1")
    )
    c.wait_healthy()
    assert "standalone-1" not in holders(c)


@pytest.mark.parametrize("host", ["kvs-1", "kvs-2", "kvs-5"])
def test_only_the_disk_is_lost(c, host):
    server = c[host]
    server.kill()
    shutil.rmtree(server.data)
    server.start()  # as its service does
    c.sh(f"{CLUSTER.quote(REPLACE, 'kvsctl quorum remove')} {server.name}")
    if host == "kvs-1":
        server.sh("mkdir /var/lib/kvs/join; echo trial >/var/lib/kvs/join/node_id")
        line = "kvsctl setup bundle shop kvs-1 | ssh kvs-1 kvsctl setup apply"
        server.sh(c.sh(f"! {line} 2>&1").split("&&")[-1])  # its advice
    c.apply(host)
    if host == "kvs-1":
        c.sh(CLUSTER.quote(REPLACE, "kvsctl nodes remove standalone-1"))
    c.wait_healthy()
    c.until(lambda: (len(c.members("voter")), len(c.members("standby"))), (3, 2))


def test_restart_servers(c):
    c.follow(RESTART)
    c.wait_healthy()


def wait_for_certificates(c):
    for server in c.servers:
        new = (c.folder / f"machines/{server.host}/server.pem").read_text()
        for port in 9200, 9207, 6379:
            c.until(lambda: ssl.get_server_certificate((server.host, port)), new)


def test_change_settings_and_renew_certificates(c):
    link = c.patiently(lambda: c.links.new_redis(c.balancer))
    c.sh("sed -i s/4GiB/3GiB/ shop/standalone.d/memory.yaml")
    c.sh(CLUSTER.blocks(CHANGE).replace("$machine |", "$machine --renew |"))
    wait_for_certificates(c)
    c.until(lambda: c.get("nodes/kvs-5").get("memory_limit_bytes"), 3 << 30)
    assert link.ask([("GET", "k1")]) == [b"logins 1"]
    assert "restart_needed" not in str(c.get("cluster"))
    assert "up to date" in c.apply("kvs-1")


def test_replace_the_credentials(c):
    sections = Page("setup.md").sections
    former = {
        name: (c.folder / name).read_text() for name in ("ca.pem", "cluster", "tokens")
    }
    rounds = re.findall(
        r"(?s)```sh\n(.*?)```", sections["Replace the CA and the secret"]
    )
    token = re.search("`(kvsd token .*?)`", sections["Replace other credentials"])[1]
    link = c.patiently(lambda: c.links.new_redis(c["kvs-2"]))
    for step in *rounds, f"{token}; . shop/env":
        assert link.ask([("GET", "k1")]) == [b"logins 1"]
        c.sh(step)
        c.follow(CHANGE, BALANCER)
        c.sign_in()
        wait_for_certificates(c)
    for server in c.servers:
        assert all(
            text not in (server.etc / n).read_text() for n, text in former.items()
        )
    c.restart(*c.servers)


def test_monitor_it(c):
    c.follow(MONITOR)
    assert "kvs_table_memory_bytes" in (c.reader / "metrics.txt").read_text()
    assert "healthy" in c.sh(CLUSTER.quote(MONITOR, "kvsctl cluster status"))
    c.sh(CLUSTER.quote(PLACES, "kvsctl nodes balance --dry-run"))
    c.sh(CLUSTER.quote(SETUP[-1], "kvsctl tokens delete shop"))
    for server in c.servers:
        curl = (
            f"curl --cacert $KVS_CA_FILE --oauth2-bearer $(cat shop.token) {server.url}"
        )
        c.until(lambda: "unauthenticated" in c.sh(f"{curl}/v1/tables"), True)


def test_a_zone_fails(c):
    """Meanwhile, the commands of other pages work, too."""
    c.create("stock")
    c.until(lambda: c.get("cluster")["tolerates"], {"server": True, "zone": True})
    for host in "kvs-1", "kvs-4":
        c[host].kill()
    c.follow("Retry safely", page=Page("guarantees.md"))
    assert c.items("stock") == {"coffee": "4"}
    c.patiently(Browser(c).sign_in)


def test_the_balancer_serves_without_a_quorum(c):
    lost, left = (c["kvs-1"], c["kvs-2"]), ["kvs-3", "kvs-4", "kvs-5"]
    c.place("early", 0, left)
    for server in lost:
        server.kill()
    c.wait_status("the metadata servers have no leader")
    c.until(lambda: "no server available" in c.balancer.log(), True)
    c.patiently(Browser(c).sign_in)
    assert c.fill("early").items() <= c.items("early").items()
    for server in lost:
        server.start()
    c.wait_healthy()


def test_a_download_replaces_a_server(c):
    kvs = Download(c.boot("kvs-6").home / "lib/download", c.source, c.build)
    c["kvs-3"].kill()
    forget, _, *rest = CLUSTER.blocks(REPLACE).splitlines()
    add = CLUSTER.blocks(DOWNLOAD).replace("/srv/kvs", "/var/lib/download").splitlines()
    c.sh("\n".join([forget, *add[-2:]]))
    c.wait_ready(c["kvs-6"])
    c.sh("\n".join(rest))
    c.wait_healthy()
    assert "kvs-6" in holders(c)
    kvs.environment["KVS_TOKEN"] = c.token
    kvs.follow(c["kvs-6"].log().replace("/var/lib/download", str(kvs.top)))
    c.redis(0, ("DEL", "visits"))


def test_backups(c):
    page = Page("backups.md")
    c.sh(
        'curl() { command curl --cacert $KVS_CA_FILE --oauth2-bearer "$KVS_TOKEN" "$@"; }'
    )
    c.site.environment["URL"] = c.balancer.url
    wait_for_archive(c, "redis-0", c.record_moment())  # one backup at a time
    again = 'command kvsctl "$@" || { [ $? = 6 ] && command kvsctl "$@" --within 1m; }'
    plain = '[ "$1" != backup ] || set -- "$@" --unencrypted'  # as the page says
    c.sh(f"kvsctl() {{ {plain}; {again}; }}")  # a busy machine needs --within
    c.follow(*page.with_blocks(), page=page)
    assert c.items("orders") == c.items("orders-3") == {"42": "paid"}


def test_settings_from_git(c):
    def limits():
        nodes = [c.get(f"nodes/{server.name}") for server in c.servers]
        return {node.get("memory_limit_bytes", 0) >> 30 for node in nodes}

    def commit(gib):
        c.sh(
            f"""echo 'plugins.service.storage.memory_limit: {gib}GiB' >settings/kvs.yaml
            git -C settings add .
            git -C settings -c user.name=a -c user.email=a@localhost commit -qm limit"""
        )

    text = Page("guides/settings-from-git.md").sections["In production"]
    text = text.replace("https://git.example.org/settings.git", f"{c.reader}/settings")
    start, status, point = re.findall(r"(?s)```bash\n(.*?)```", text)
    c.sh("git init -q -b main settings")
    commit(3)
    c.sh(start)
    c.patiently(lambda: c.sh(status))
    c.sh(point)
    c.follow(CHANGE)
    c.restart(*c.servers)
    c.until(limits, {3})
    commit(5)
    for verb in "validate settings", "refresh":
        c.sh(status.replace("status", verb))
    c.until(limits, {5})
    c["kvs-1"].sh("systemctl stop kvs@config")
    c.restart(c["kvs-2"])
    c.wait_status("config server")
    c.until(limits, {5})


def test_two_servers_are_lost_without_an_operator(c):
    c.kvsctl("settings", "change", "--repair-after", "5s")
    c["kvs-2"].kill()
    c.until(lambda: "kvs-2" in {*holders(c), *c.members("voter")}, False)
    c.until(lambda: len(c.members("voter")), 3)
    c["kvs-1"].kill()
