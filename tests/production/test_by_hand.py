# SPDX-License-Identifier: MIT
"""A cluster whose files were made without kvsctl setup, as cluster.md describes."""
import re
from typing import Any

from cluster import Cluster
from manual import Page

NEW = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 9"
JOIN = "plugins: {service: {metadata: {join: 'https://kvs-1:9200'}}}"


def set_up(c: Cluster) -> None:
    page = Page("cluster.md")
    (settings,) = re.findall(r"(?s)```yaml\n(.*?)```", page.sections["By hand"])
    c.servers = [c.boot(f"kvs-{n}") for n in (1, 2, 3)]
    c.balancer = c.servers[1]
    c.sh(
        f"""mkdir shop; {NEW} -subj /CN=CA -addext keyUsage=critical,keyCertSign \\
            -keyout shop/ca.key -out shop/ca.pem
        openssl rand -hex 32 >shop/cluster
        kvsd token new --role admin --file shop/tokens >shop/admin.token"""
    )
    for s, instance in zip(c.servers, ["standalone", "join", "join"]):
        c.sh(
            f"""cp shop/ca.pem shop/cluster shop/tokens {s.etc}; mkdir {s.etc}/{instance}.d
            {NEW} -subj /CN={s.host} -CA shop/ca.pem -CAkey shop/ca.key \\
                -addext subjectAltName=DNS:{s.host} -addext basicConstraints=CA:FALSE \\
                -keyout {s.etc}/server.key -out {s.etc}/server.pem"""
        )
        (s.etc / f"{instance}.d/own.yaml").write_text(settings.replace("kvs-1", s.host))
        if instance == "join":
            (s.etc / "join.d/join.yaml").write_text(page.quote("By hand", JOIN))
        s.sh(f"systemctl enable --now kvs@{instance}")
    c.sign_in()


def test_it_works_and_no_bundle_takes_it_over(new_cluster: Any) -> None:
    with new_cluster(set_up=set_up) as c:
        c.until(lambda: len(c.members("voter")), 3)
        c.until(lambda: len(c.get("nodes")["nodes"]), 3)
        c.create("orders")
        items = c.fill("orders")
        c.sh("kvsctl setup new other")
        for host in "kvs-1", "kvs-2":
            c.sh(f"kvsctl setup bundle other {host} >{host}.tar")
            said = c.sh(f"! ssh {host} kvsctl setup apply --overwrite <{host}.tar 2>&1")
            assert "another secret" in said
            assert not (c[host].etc / "setup.sums").exists()
        c.wait_healthy()
        c["kvs-1"].kill()
        assert c.items("orders") == items
