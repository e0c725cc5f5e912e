# SPDX-License-Identifier: MIT
"""kvsctl setup apply, on a download."""
import hashlib
import io
import itertools
import json
import os
import shutil
import socket
import subprocess
import tarfile

import pytest
from harness import until
from workstation import Workstation, append, contents

KEY = "ab" * 32 + "\n"
OWN = "standalone.d/10-setup.yaml"


def add_token(w: Workstation, name: str, file: object) -> None:
    w.run(
        w.bin / "kvsd", "token", "new", "--role=viewer", "--name", name, "--file", file
    )


def test_only_an_untouched_bundle_is_read(w: Workstation) -> None:
    good = w.bundle()
    for at in range(0, len(good), 509):
        w.refused("cannot be used", good[:at])
        w.refused("cannot be used", good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :])
    w.refused("cannot be used", good + good)
    w.refused("larger than", good + bytes(8 << 20))
    for name in "../x", "/x", "files/../x", "conf.d/x.yaml", "tokens", "files/x":
        for kind in tarfile.REGTYPE, tarfile.SYMTYPE:
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = kind, "x"
            w.refused("cannot be used", entry.tobuf(tarfile.USTAR_FORMAT) + good)
    assert "server.key" in tarfile.open(fileobj=io.BytesIO(good)).getnames()


def test_a_bundle_must_be_the_next_for_this_machine(w: Workstation) -> None:
    older = w.bundle()
    w.refused("lacks that address", w.bundle("--listen", "192.0.2.1"))
    shutil.copytree(w.folder, w.home / "copy")
    w.apply(w.bundle("--zone", "a"))
    w.refused("lacks those changes", stale := w.bundle("--renew", folder="copy"))
    w.refused("is older", older)
    w.apply(stale, "--overwrite")
    w.new("other")
    w.refused("another setup directory", w.bundle(folder="other"), "--overwrite")
    w.refused("this machine is localhost", w.bundle(name="127.0.0.1"))


def test_names_stay_text(w: Workstation) -> None:
    name = 'it\'s "$(touch x)" $${HOME} ${HOME} \\ #'
    w.new(name, "--leader-zone", name)
    w.apply(w.bundle("--zone", name, folder=name))
    settings = w.run(w.top / "start", "--print-config").decode()
    for setting in "node.rack", "cluster_name", "leader_zone":
        assert f"{setting}: {json.dumps(name)} " in settings
    token = w.run("sh", "-ec", '. "./$0/env"; echo $KVS_TOKEN', name)
    assert token.startswith(b"kvs_") and not (w.home / "x").exists()


def test_the_leader_zone_stays_until_it_is_reset(w: Workstation) -> None:
    w.new("shop", "--leader-zone", "a")
    w.new("shop")
    w.apply(w.bundle())
    assert 'leader_zone: "a"' in (w.etc / OWN).read_text()
    w.new("shop", "--leader-zone", "none")
    assert "kvsctl settings change --leader-zone none" in w.said
    w.apply(w.bundle())
    assert "leader_zone:" not in (w.etc / OWN).read_text()


def test_settings_are_checked_with_their_files(w: Workstation) -> None:
    more, file = w.folder / "standalone.d/more.yaml", w.folder / "files/ca"
    more.write_text("node: {thread: 1}\n")
    w.refused(f"{w.etc}/standalone.d/more.yaml:1", w.bundle())
    more.write_text(
        'plugins: {transport: {grpc: {tls: {client_ca: "@ETC@/files/ca"}}}}'
    )
    shutil.copy(w.folder / "ca.pem", file)
    w.apply(w.bundle())
    file.unlink()
    w.refused("files/ca", w.bundle())
    more.unlink()
    w.apply(w.bundle())
    assert "files/ca (removed)" in w.said
    assert not {"ca", "more.yaml"} & {f.name for f in contents(w.etc)}


def test_changes_on_the_machine_are_not_lost(w: Workstation) -> None:
    add_token(w, "bob", "shop/tokens")
    w.apply(bundle := w.bundle())
    before = contents(w.etc)
    add_token(w, "eve", w.etc / "tokens")
    w.refused("sed -n '4p' >> shop/tokens", bundle)
    w.apply(bundle, "--overwrite")
    w.run(w.bin / "kvsd", "token", "delete", "bob", "--file", w.etc / "tokens")
    w.refused("'bob' was deleted", bundle)
    append(w.etc / OWN, "not: [yaml\n")
    w.refused("was not written", bundle)
    (w.etc / "cluster").chmod(0o644)
    w.apply(bundle, "--overwrite")
    assert contents(w.etc) == before and not (w.etc / "cluster").stat().st_mode & 0o77


def test_changes_to_a_long_file_are_not_lost(w: Workstation) -> None:
    """Its record has no checksum for each line."""
    file = w.folder / "files/list"
    for first in 0, 500:
        file.write_text("".join(f"{n}\n" for n in range(first, first + 1000)))
        w.apply(w.bundle())
    append(w.etc / "files/list", "mine\n")
    w.refused("would lose lines", w.bundle())
    append(file, "mine\nmore\n")
    w.apply(w.bundle())
    file.unlink()
    w.apply(w.bundle())
    assert not (w.etc / "files/list").exists()


def test_the_record_of_an_earlier_release_is_read(w: Workstation) -> None:
    """Up to 0.9.0, it had a checksum for each line of every file."""
    lines = [str(n) for n in range(1000)]
    (w.folder / "files/list").write_text("\n".join(lines))
    w.apply(w.bundle())
    sums = json.loads((w.etc / "setup.sums").read_text())
    hashes = (hashlib.sha256(line.encode()).hexdigest() for line in lines)
    sums["files"]["files/list"] = {digits[:16]: True for digits in hashes}
    (w.etc / "setup.sums").write_text(json.dumps(sums))
    (w.folder / "files/list").write_text("other")
    w.apply(w.bundle())


@pytest.mark.parametrize("shape", ["short lines", "many paths"])
def test_it_grows_no_faster_than_the_bundle(w: Workstation, shape: str) -> None:
    def peak_bytes(bundle: bytes) -> int:
        words = "setup", "apply", "--first", "--download", w.top
        w.run("time", "-f%M", "-opeak", w.bin / "kvsctl", *words, given=bundle)
        return int((w.home / "peak").read_text()) * 1024

    def fill(first: int) -> None:
        lines = "".join(f"#{n:x}\n" for n in range(first, first + 140000))
        if shape == "short lines":
            (w.folder / "files/list").write_text(lines)
            return
        for n in range(100):
            (w.folder / f"files/{n}").write_text("")
        paths = "".join(f"# @ETC@/files/{n}\n" for n in range(100))
        (w.folder / "standalone.d/long.yaml").write_text(paths + lines + "node: {}")

    usual = peak_bytes(w.bundle())
    for first in 0, 9000:
        fill(first)
        grown = peak_bytes(bundle := w.bundle()) - usual
        assert os.environ.get("KVS_SANITIZE") or grown < 20 * len(bundle)
        assert (w.etc / "setup.sums").stat().st_size < len(bundle) / 10


def test_no_key_is_dropped(w: Workstation) -> None:
    (w.home / "former").write_text(KEY)
    (w.etc / "conf.d").mkdir()
    settings = {"node": {"encryption": {"key_file": f"{w.home}/former"}}}
    (w.etc / "conf.d/keys.yaml").write_text(json.dumps(settings))
    w.refused("former has an encryption key", w.bundle(), "--overwrite")
    assert KEY.strip() not in w.said
    append(w.folder / "keys", KEY)
    w.apply(w.bundle())
    (w.folder / "keys").write_text(KEY)
    w.refused("keys has an encryption key", w.bundle(), "--overwrite")
    (w.etc / "keys").write_text(KEY)
    w.apply(w.bundle())


def test_the_files_of_a_key_command_are_kept(w: Workstation) -> None:
    w.new("vault")
    settings = 'node: {encryption: {key_command: [/bin/cat, "@ETC@/files/key"]}}'
    (w.home / "vault/standalone.d/keys.yaml").write_text(settings)
    (w.home / "vault/files/key").write_text(KEY)
    w.apply(w.bundle(folder="vault"))
    (w.home / "vault/files/key").write_text("cd" * 32)
    w.refused("key_command", bundle := w.bundle(folder="vault"))
    w.apply(bundle, "--overwrite")
    assert KEY.encode() in contents(w.etc).values()


def test_a_member_keeps_its_secret_and_its_role(w: Workstation) -> None:
    w.bundle(name="127.0.0.1")
    w.apply(w.bundle(), first=False)
    (w.top / "data").mkdir()
    (w.top / "data/node_id").write_text("localhost\n")
    (w.top / "data/facts").write_text("#\nservice.metadata peers standalone-1\n")
    w.bundle(name="127.0.0.2")
    w.apply(w.bundle())
    assert "up to date" in w.said
    (w.folder / "cluster").write_text(KEY)
    w.refused("three rounds", w.bundle())


def test_data_that_tells_nothing_is_judged_by_its_journal(w: Workstation) -> None:
    w.bundle(name="127.0.0.1")
    (w.top / "data/journal").mkdir(parents=True)
    (w.top / "data/node_id").write_text("standalone-1\n")
    w.refused("without tables", w.bundle(), first=False)
    (w.top / "data/journal/segment").touch()
    w.refused("has tables", w.bundle(), first=False)


def test_only_one_server_founds_the_cluster(w: Workstation) -> None:
    w.refused("add --first", w.bundle(), first=False)
    w.bundle(name="127.0.0.1")
    with socket.create_server(("127.0.0.1", w.ports[0])):
        w.refused("second cluster", w.bundle())
        w.refused("is taken", w.bundle(), first=False)
    w.apply(w.bundle())
    assert "two clusters" in w.said
    w.apply(w.bundle(), first=False)  # before its first start
    assert "join: false" in (w.etc / OWN).read_text()


def test_a_server_with_tables_stays_and_is_reminded_to_renew(w: Workstation) -> None:
    def needs_restart() -> bool:
        w.apply(w.bundle("--zone", "b"))
        return "restart for node.rack" in w.said

    def says(command: str, text: str) -> bool:
        line = f". shop/env; {w.bin}/kvsctl {command} 2>&1 || true"
        return text in w.run("sh", "-c", line).decode()

    w.apply(
        w.bundle("--lifetime", "6m")
    )  # with the hour before, that is the last tenth
    start = "env", f"KVS_DATA_DIR={w.home}/data", f"{w.top}/start"
    with subprocess.Popen([*start, "--set=node.threads=1"]) as server:
        try:
            until("a table", lambda: says("tables create t --partitions 1", "exists"))
            until("a reminder", lambda: says("cluster status", "certificate_expires"))
            w.apply(w.bundle("--lifetime", "1d"), first=False)
            until("its end", lambda: not says("cluster status", "certificate_expires"))
            assert says("cluster status", '"shop"')
            until("advice", needs_restart)
            until("facts", lambda: "index." in (w.home / "data/facts").read_text())
        finally:
            server.terminate()
    w.bundle(name="127.0.0.1")
    (w.etc / "setup.sums").unlink()
    w.refused("has tables", w.bundle(), "--overwrite", first=False)


@pytest.mark.parametrize("is_update", [False, True])
def test_it_is_killed_before_each_rename(w: Workstation, is_update: bool) -> None:
    """The next run completes it, even with a later bundle."""
    if is_update:
        w.apply(w.bundle())
    shutil.copytree(w.etc, w.home / "saved")
    killed, later = (w.bundle("--renew", "--zone", zone) for zone in "ab")
    w.apply(later)
    wanted = contents(w.etc)
    for count in itertools.count(1):
        shutil.rmtree(w.etc)
        shutil.copytree(w.home / "saved", w.etc)
        words = f"strace -e trace=/^rename -e inject=/^rename:signal=KILL:when={count}"
        done = subprocess.run(
            [
                *words.split(),
                w.bin / "kvsctl",
                "setup",
                "apply",
                "--first",
                "--download",
                w.top,
            ],
            input=killed,
            env=os.environ | {"ASAN_OPTIONS": "detect_leaks=0"},
        )
        w.apply(later)
        assert contents(w.etc) == wanted
        if done.returncode != -9:
            break
    assert done.returncode == 0 and count > 10


@pytest.mark.parametrize("anchor", ["root", "issuing"])
@pytest.mark.parametrize(
    "names", ["subjectAltName=DNS:localhost", "keyUsage=digitalSignature"]
)
def test_warnings_agree_with_openssl(w: Workstation, anchor: str, names: str) -> None:
    def issue(name: str, issuer: str, *extensions: str) -> None:
        (w.home / "more").write_text("\n".join(extensions))
        by = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else f"-key {name}.key"
        script = f"""umask 077; openssl ecparam -name prime256v1 -genkey -out {name}.key
            openssl req -new -key {name}.key -subj /CN={name} |
            openssl x509 -req -extfile more -out {name}.pem {by}"""
        w.run("sh", "-ec", script)

    authority = "basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"
    issue("root", "", *authority)
    issue("issuing", "root", *authority)
    issue("localhost", "issuing", names)
    w.run(
        "sh",
        "-c",
        f"cat issuing.pem >>localhost.pem; mkdir own; cp {anchor}.pem own/ca.pem",
    )
    w.new("own")
    files = "--certificate", w.home / "localhost.pem", "--key", w.home / "localhost.key"
    w.apply(w.bundle(*map(str, files), folder="own"))
    lacks_root, lacks_name = "root in ca.pem" in w.said, "subjectAltName" in w.said
    verify = "openssl verify -CAfile own/ca.pem -untrusted issuing.pem localhost.pem"
    w.run(*verify.split(), status=2 * lacks_root)
    assert lacks_root or lacks_name == ("subjectAltName" not in names)


def test_a_token_that_is_deleted_after_a_killed_run_stays_deleted(
    w: Workstation,
) -> None:
    token = w.bin / "kvsd", "token"
    w.run(*token, "new", "--role=admin", "--name=bob", "--file", w.folder / "tokens")
    w.apply(w.bundle())
    later = w.bundle("--renew", "--zone", "a")
    apply = w.bin / "kvsctl", "setup", "apply", "--first", "--download", w.top
    for count in itertools.count(1):
        words = f"strace -e trace=/^rename -e inject=/^rename:signal=KILL:when={count}"
        done = subprocess.run(
            [*words.split(), *apply], input=later, capture_output=True
        )
        assert done.returncode != 0
        if '"unfinished"' in (w.etc / "setup.sums").read_text():
            break
    w.run(*token, "delete", "bob", "--file", w.etc / "tokens")
    done = subprocess.run(apply, input=later, capture_output=True)
    assert done.returncode != 0 and b"'bob' was deleted" in done.stderr
    assert "bob" not in (w.etc / "tokens").read_text()
