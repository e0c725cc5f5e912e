# SPDX-License-Identifier: MIT
"""The download, laid out from this build, is used as its README says. The tests have a
network of their own, so the usual ports are free."""
import json
import os
import re
import shutil
import socket
import time

import pytest
from download import Download, patiently
from namespaces import isolate
from verdict import soon

KVSCTL = "KVS_ENDPOINTS=http://127.0.0.1:9200 bin/kvsctl"


@pytest.fixture
def unpack(tmp_path, source, build):
    isolate()
    made = []

    def new(name):
        made.append(Download(tmp_path / name, source, build))
        return made[-1]

    yield new
    for download in made:
        download.stop()
    shutil.rmtree(tmp_path)


@pytest.fixture
def kvs(unpack):
    return unpack("Ann's kvs")


def test_settings_are_those_of_the_packages_with_redis(kvs, source):
    def values(command):
        return set(
            re.sub(" +# .*", "", kvs.run(f"{command} --print-config")).split("\n")
        )

    packaged = values(
        f"KVS_DATA_DIR=$PWD/data bin/kvsd -c {source}/etc/standalone.yaml"
    )
    assert packaged - values("./start") == {"node.log.level: info"}
    assert not (kvs.top / "data").exists()


def test_start_obeys_the_settings(kvs):
    kvs.edit("127.0.0.1:6379", "127.0.0.1:6400")
    kvs.edit("${KVS_DATA_DIR:-/var/lib/kvs/standalone}", f"{kvs.top}/elsewhere")
    kvs.edit("level: warn", "level: info")
    said = kvs.start()
    assert "redis://127.0.0.1:6400" in said and "event=starting" in said
    assert (kvs.top / "elsewhere/users").exists() and not (kvs.top / "data").exists()
    kvs.follow(said)


def test_redis_can_be_turned_off(kvs):
    kvs.edit("resp: {", "#resp: {")
    assert "Redis" not in kvs.start()


@pytest.mark.parametrize("is_former", [False, True])
def test_redis_avoids_a_port_that_is_taken(kvs, source, is_former):
    if is_former:  # earlier downloads had the file of the packages
        shutil.copy(source / "etc/standalone.yaml", kvs.settings)
    with socket.create_server(("127.0.0.1", 6379)):
        assert "port 6379 is taken" in (said := kvs.start())
        kvs.follow(said)


def test_mistakes_change_nothing(kvs):
    assert "needs the URL" in kvs.run("./start --join", 2)
    assert "Did you mean" in kvs.run("./start --set node.thread=1", 2)
    assert not (kvs.top / "data").exists()
    kvs.follow(kvs.start())
    kvs.stop()
    assert "cluster of its own" in kvs.run("./start --join 127.0.0.2:9200", 1)
    kvs.follow(kvs.start())


def test_advice_names_its_own_paths(kvs):
    for said in kvs.run("bin/kvsd", 2), kvs.run(f"{KVSCTL} tables list -o table", 6):
        assert "usage: start" in kvs.run(re.search("'/.*/start", said)[0] + " --help")
    assert not re.search("systemctl|/etc/kvs|warning", said := kvs.require_tokens())
    assert "If yours runs with KVS_DATA_DIR" in said
    kvs.follow(kvs.start())
    login = json.dumps({"name": "alice", "password": "a-long-password"})
    said = kvs.run(f"curl -s -H 'KVS-Dashboard: 1' -d '{login}' 127.0.0.1:9207/session")
    assert json.loads(said)["download"] == str(kvs.top)
    said = kvs.run("bin/kvsd user new bob --role viewer --file other")
    right = re.search("use (--file .*)", said)[1]
    assert "alice" in kvs.run(f"bin/kvsd user list {right}")


def test_an_upgrade_keeps_settings_and_tokens(kvs, unpack):
    kvs.edit("127.0.0.1:6379", "127.0.0.1:6400")
    kvs.require_tokens()
    kvs.follow(kvs.start())
    kvs.stop()
    unpack("kvs-9.0.0").run(
        "touch bin/new; tar -C .. -I 'gzip -1' -cf ../new kvs-9.0.0"
    )
    kvs.run(kvs.readme("UPGRADING")[0].replace("NEW_ARCHIVE", "../new"))
    assert (kvs.top / "bin/new").exists()
    assert ":6400" in (said := kvs.start()) and "warning" not in said
    kvs.expect(f"{KVSCTL} items list redis-0", "visits")
    kvs.expect("curl -s 127.0.0.1:9200/v1/tables", "a token is required")


def test_a_server_that_has_required_tokens_needs_them(kvs, unpack):
    kvs.start()
    kvs.require_tokens()
    kvs.run(f"kill -HUP {kvs.running[0].pid}")
    kvs.expect("curl -s 127.0.0.1:9200/v1/tables", "a token is required")
    kvs.stop()
    new = unpack("new")
    shutil.move(kvs.top / "data", new.top)
    said = new.run("./start", status=2)
    os.remove(re.search("has required tokens.* delete (.*required)", said)[1])
    assert "need a token" not in new.start()


def test_it_grows_into_a_cluster_that_outlasts_the_first_server(kvs):
    kvs.require_tokens()
    kvs.follow(kvs.start())
    opening, *joins = (line.rstrip(" &") for line in kvs.readme("A CLUSTER"))
    kvs.start(joins[0])
    kvs.expect(f"cat {kvs.log.name}", "set `listen`")  # what the first one lacks
    kvs.run(f"{opening}; kill -HUP {kvs.running[0].pid}")
    assert "redis://127.0.0.3:6379" in kvs.start(joins[1])
    kvs.expect(f"{KVSCTL} quorum list | grep -o '\"voter\"' | wc -l", "3")
    kvs.expect(f"{KVSCTL} tables change redis-0 --replication-factor 3", "")
    kvs.expect(f"{KVSCTL} items put redis-0 kept yes", "")
    kvs.expect(f"{KVSCTL} cluster status", "healthy")
    kvs.stop()
    for command in joins:
        kvs.start(command.split(" --join")[0])
    kvs.expect(
        "KVS_ENDPOINTS=http://127.0.0.2:9200 bin/kvsctl items get redis-0 kept", "yes"
    )
    assert "redis://127.0.0.1:6379" in kvs.start()


def test_a_member_without_its_data_founds_no_cluster(kvs):
    kvs.start("./start --join http://127.0.0.2:9200")
    kvs.stop()
    name = kvs.run("cat data/node_id; rm -r data")
    assert "has lost its data" in kvs.start()
    kvs.expect("curl -s 127.0.0.1:9200/readyz", "waiting to be added")
    assert kvs.run("cat data/node_id") == name
    kvs.edit("cluster_name:", "join: 127.0.0.3:9200, cluster_name:")
    assert "127.0.0.3" in kvs.run("./start --print-config | grep metadata.join")


@pytest.mark.parametrize("is_cluster", [False, True])
def test_the_archive_brings_back_what_all_servers_have_lost(kvs, tmp_path, is_cluster):
    usual, folder = "/mnt/backups/kvs", str(tmp_path / "archive")
    status, restore = (line.replace(usual, folder) for line in kvs.readme("BACKUPS"))
    opening, *joins = (line.rstrip(" &") for line in kvs.readme("A CLUSTER"))
    starts = ["./start", *joins * is_cluster]
    voters = "bin/kvsctl quorum list | grep -o '\"voter\"' | wc -l"
    kvs.environment["KVS_ENDPOINTS"] = "http://127.0.0.1:9200"
    kvs.edit(f"#backup: {{to: {usual}", f"backup: {{to: {folder}")
    kvs.require_tokens()
    if is_cluster:
        kvs.run(opening)
    for command in starts:
        kvs.start(command)
    kvs.expect(voters, str(len(starts)))
    kvs.expect("bin/kvsctl cluster status", "healthy")
    kvs.expect("REDISCLI_AUTH=$KVS_TOKEN redis-cli -h 127.0.0.1 -p 6379 set a 1", "OK")
    token = json.loads(kvs.run("bin/kvsctl tokens create shop --role writer -o json"))
    redis = f"REDISCLI_AUTH={token['token']} redis-cli -h 127.0.0.1 -p 6379"
    kvs.run("bin/kvsctl settings change --late-replica-wait 77s")
    kvs.expect(f"{redis} json.set cart . '[1]'", "OK")
    written_ms = time.time() * 1000

    def is_archived():
        moments = re.findall(r'"until":(\d+)', said := kvs.run(status))
        soon(any(int(until) > written_ms for until in moments), said)

    patiently(is_archived)
    for text in "shop", "late_replica_wait":
        kvs.expect(f"grep -rq {text} {folder}", "")
    kvs.stop()
    kvs.run("rm -r data*")
    for command in starts:
        kvs.start(command.split(" --join")[0])
    kvs.expect(voters, str(len(starts)))
    kvs.expect("bin/kvsctl cluster status", "healthy")
    lost = re.search(r"redis-0 +(\w+)", kvs.run(f"{status} -o table"))[1]
    kvs.run(restore.replace(" ID ", f" {lost} "))
    kvs.expect(f"{redis} json.get cart", "[1]")
    kvs.expect("bin/kvsctl settings list", '"77s"')
    kvs.expect("bin/kvsctl tables list", f'"replication_factor":{len(starts)}')
    kvs.expect("bin/kvsctl cluster status", "healthy")
