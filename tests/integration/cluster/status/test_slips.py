# SPDX-License-Identifier: MIT
"""Slips that a running server does not feel, and faults that end by themselves."""
import os
import secrets
import shutil
import signal
import subprocess
import time

from asking import healthy, reason, suggestion
from harness import filled, until

QUICK = "node.reload_interval=100ms"


def test_data_directory_that_is_moved(cluster):
    (s,) = cluster(1, QUICK).servers
    s.start()
    healthy(s)
    os.rename(s.data, s.data + "-moved")
    reason(s, "data_gone", s.data)
    os.rename(s.data + "-moved", s.data)
    healthy(s)


def test_codec_that_has_left_the_settings(cluster, source, tmp_path):
    c = cluster(1, QUICK)
    (s,), c.source = c.servers, str(tmp_path)
    settings = shutil.copytree(source / "etc", tmp_path / "etc") / "standalone.yaml"
    s.start()
    filled(c, "orders", partitions=1)
    settings.write_text(settings.read_text().replace("lz4: {}", ""))
    reason(s, "settings_invalid", "compression.lz4")


def test_key_command_that_works_again(cluster, tmp_path):
    key, vault = secrets.token_hex(32), tmp_path / "vault"
    vault.write_text(key)
    (s,) = cluster(1, QUICK, f"node.encryption.key_command=[cat,{vault}]").servers
    s.start()
    healthy(s)
    vault.unlink()
    s.process.send_signal(signal.SIGHUP)
    reason(s, "keys_unreadable")
    vault.write_text(key)
    healthy(s)


def test_archive_folder_that_is_deleted(cluster, tmp_path):
    to, backup = tmp_path / "archive", "plugins.service.backup."
    c = cluster(1, f"{backup}to={to}", backup + "changes_every=200ms")
    (s,) = c.servers
    s.start()
    filled(c, "orders", partitions=1)
    for attempt in "first", "second":
        until("a backup", lambda: s.ctl("restore", to, "--dry-run")[0] == 0)
        os.rename(to, tmp_path / attempt)


def test_lost_keys_with_a_server_down(cluster):
    c = cluster(3, QUICK)
    for s in c.servers:
        s.set_keys(secrets.token_hex(32))
        s.start()
    filled(c, "orders", partitions=1)
    a, b, last = c.servers
    last.set_keys(secrets.token_hex(32))
    reason(a, "key_missing")
    for leader in "abab":  # a new one does not forget it
        a.ctl("quorum", "transfer", leader)
        assert a.ctl("cluster", "status")[0] != 0
    a.stop()

    def rewrites_the_others():
        status, said = b.ctl("encryption", "rewrite", "--drop-history", "--timeout=2s")
        assert status != 0, said
        return "done except a." in said

    until("only a is left", rewrites_the_others)
    last.stop()
    last.start()
    a.start()
    c.wait_whole()


def test_certificates(cluster, tmp_path):
    def issue(name, address, days):
        request = f"-key key -subj /CN={name} -addext subjectAltName=IP:{address}"
        signing = f"-key key -copy_extensions copy -days {days} -out new"
        shell(f"openssl req -new {request} | openssl x509 -req {signing}")
        os.rename(tmp_path / "new", tmp_path / name)

    def postdate(seconds):
        begin = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))
        (tmp_path / "conf").write_text(
            "[own]\ndatabase=index\nserial=n\n[any]\nCN=supplied\n"
        )
        shell("openssl req -new -key key -subj /CN=early -out request; : > index")
        shell(
            "openssl ca -batch -config conf -name own -policy any -selfsign -keyfile key"
            f" -md sha256 -rand_serial -startdate {begin} -days 1 -notext -outdir ."
            " -in request -out new && mv new certificate"
        )

    def shell(line):
        subprocess.run(line, shell=True, check=True, cwd=tmp_path)

    shell("openssl ecparam -genkey -name prime256v1 -noout -out key")
    issue("certificate", "127.0.0.2", 1)
    shell("cp certificate peer_ca")
    tls = "plugins.transport.grpc.tls."
    files = [f"{tls}{n}={tmp_path / n}" for n in ("certificate", "key", "peer_ca")]
    (s,) = cluster(1, QUICK, *files).servers
    s.start("plugins.transport.grpc.listen=127.0.0.1:0")
    suggestion(s, "certificate_differs", "address")
    issue("peer_ca", "127.0.0.1", 1)
    suggestion(s, "certificate_differs", "trust")
    healthy(s)
    issue("peer_ca", "127.0.0.1", 0)
    reason(s, "ca_expired", "peer_ca")
    issue("peer_ca", "127.0.0.1", 1)
    healthy(s)
    postdate(3600)
    reason(s, "certificate_early")
    postdate(2)
    healthy(s)
    issue("certificate", "127.0.0.1", 0)
    reason(s, "certificate_expired")


def test_tokens_files_that_differ(cluster, build, tmp_path):
    c, file = cluster(2, QUICK), tmp_path / "a"

    def issue(*words):
        words = build / "bin/kvsd", "token", "new", "--file", file, *words
        return subprocess.check_output(words, text=True).strip()

    def differs():
        status, body = s.ask("GET", "/v1/cluster", headers=admin)
        return "tokens_differ" in str(body) if status == 200 else None

    admin = {"Authorization": "Bearer " + issue("--name=root", "--role=admin")}
    issue("--name=shop", "--role=writer", "--tables=orders")
    shutil.copy(file, tmp_path / "b")
    (tmp_path / "secret").write_text(secrets.token_hex(32))
    for s in c.servers:
        s.start(
            f"node.access.tokens_file={tmp_path / s.name}",
            f"node.access.cluster_secret_file={tmp_path}/secret",
        )
    same = file.read_text()
    for other in "*", "orders expires=2090-01-01T00:00:00Z":
        until("they agree", lambda: differs() is False)
        file.write_text(same.replace("orders", other))
        until("a suggestion", differs)
        file.write_text(same)


def test_folder_of_the_trail(cluster, source, tmp_path):
    c, folder = cluster(1, QUICK), tmp_path / "trail"
    (s,), c.source = c.servers, str(tmp_path)
    settings = shutil.copytree(source / "etc", tmp_path / "etc") / "standalone.yaml"
    audit = f"\nplugins:\n  access: {{audit: {{file: {folder}/lines}}}}\n"
    settings.write_text(settings.read_text().replace("\nplugins:\n", audit))
    folder.mkdir()
    s.start()
    healthy(s)
    folder.rename(tmp_path / "away")
    reason(s, "trail_failing", "could not restart")
    folder.mkdir()
    healthy(s)
