# SPDX-License-Identifier: MIT
"""kvsctl setup new and bundle."""
import shutil

import pytest
from harness import until
from workstation import Workstation, append, contents


def test_repeating_changes_nothing(w: Workstation) -> None:
    bundle, before = w.bundle("--zone", "a"), contents(w.folder)
    w.setup("new", "shop")
    assert w.setup("bundle", "shop", "localhost") == bundle
    assert contents(w.folder) == before
    assert not any(f.stat().st_mode & 0o77 for f in (w.folder, *before))
    w.run("sh", "-c", "tar -x && sha256sum -c SHA256SUMS", given=bundle)


@pytest.mark.parametrize("name", ["ca.pem", "cluster", "tokens", "keys", "setup.json"])
def test_a_lost_credential_is_not_made_again(w: Workstation, name: str) -> None:
    w.bundle()
    (w.folder / name).unlink()
    before = contents(w.folder)
    w.setup("new", "shop", "--encrypt", status=1)
    assert f"{name} is missing" in w.said
    w.setup("bundle", "shop", "localhost", status=3 if name == "setup.json" else 1)
    assert contents(w.folder) == before


def test_mistakes_change_nothing(w: Workstation) -> None:
    before = contents(w.home)
    for name in "../up", "a b", "$(id)", "a\nb", "me@host", "x" * 64, "":
        w.setup("bundle", "shop", name, status=2)
    for option in "--zone=a\nb", "--listen=host", "--key=/k", "--lifetime=9999d":
        w.setup("bundle", "shop", "localhost", option, status=2)
    for option in "--ports=1,2,3", "--ports=1,2,3,4,4", "--balancer=lb:9200":
        w.setup("new", "other", option, status=2)
    w.setup("new", "other", "--leader-zone", "z" * 64, status=2)
    w.setup("new", ".", status=1)
    assert contents(w.home) == before


@pytest.mark.parametrize("name", ["ca.key", "admin.token"])
def test_two_secrets_never_leave(w: Workstation, name: str) -> None:
    assert (w.folder / name).read_bytes().strip() not in w.bundle()
    shutil.copy(w.folder / name, w.folder / "files/copy")
    assert w.setup("bundle", "shop", "localhost", status=1) == b""


@pytest.mark.parametrize(
    "name, rule",
    [
        ("standalone.d/my memory.yaml", "letters, digits"),
        ("standalone.d/memory.yml", "must end in .yaml"),
        ("standalone.d/10-setup.yaml", "writes a file of that name itself"),
        ("files/s3 (copy)", "letters, digits"),
    ],
)
def test_a_refused_name_gets_its_rule(w: Workstation, name: str, rule: str) -> None:
    (w.folder / name).parent.mkdir(exist_ok=True)
    (w.folder / name).write_text("{}")
    w.setup("bundle", "shop", "localhost", status=1)
    assert f"rename shop/{name}: " in w.said and rule in w.said


def test_slips_in_the_credentials(w: Workstation) -> None:
    (w.folder / "tokens").write_text("")
    assert w.bundle() and "no administrator" in w.said
    for name in "users", "ca.pem":
        append(w.folder / name, "PRIVATE KEY\n")
        w.setup("bundle", "shop", "localhost", status=1)
        assert f"shop/{name}" in w.said


def test_when_a_certificate_is_renewed(w: Workstation) -> None:
    file, seen = w.folder / "machines/localhost/server.pem", set[str]()

    def is_new(*options: str) -> bool:
        count = len(seen)
        w.bundle(*options)
        seen.add(file.read_text())
        return len(seen) > count

    assert is_new() and not is_new("--zone", "b") and is_new("--renew")
    w.new("shop", "--balancer", "lb.test,::1")
    assert is_new() and not is_new()
    verify = "openssl verify -x509_strict -purpose sslserver -CAfile shop/ca.pem"
    w.run(*verify.split(), "-verify_hostname", "lb.test", "-verify_ip", "::1", file)
    w.new("shop", "--balancer", "")
    assert is_new() and is_new("--lifetime", "2s")
    until("half of the lifetime", is_new)


def test_derived_files_follow_the_machines(w: Workstation) -> None:
    w.new("shop", "--balancer", "lb.test")
    w.bundle(name="one")
    haproxy = w.folder / "haproxy.cfg"
    haproxy.write_text(own := haproxy.read_text().split("\n", 1)[1])
    append(w.folder / "env", "lost")
    w.bundle(name="two")
    assert "server one one" in own and haproxy.read_text() == own
    said = w.run("sh", "-ec", ". shop/env; echo $KVS_ENDPOINTS").decode()
    assert said == f"https://one:{w.ports[0]},https://two:{w.ports[0]}\n"


def test_env_follows_a_moved_folder(w: Workstation) -> None:
    w.bundle()
    token = (w.folder / "admin.token").read_text().strip()
    (w.folder / "admin.token").write_text(token + "\r\n")
    moved = w.folder.rename(w.home / "new place")
    line = '. "$0/env"; echo "$KVS_TOKEN $KVS_CA_FILE"'
    assert w.run("bash", "-euc", line, moved).decode() == f"{token} {moved}/ca.pem\n"
    w.run("dash", "-c", line, moved)
    assert "kvsctl setup new" in w.said


@pytest.mark.skipif(not shutil.which("haproxy"), reason="needs HAProxy")
def test_haproxy_accepts_its_file(w: Workstation) -> None:
    w.new("shop", "--balancer", "lb.test,::1")
    for name in "localhost", "127.0.0.1":
        w.bundle(name=name)
    file = w.folder / "haproxy.cfg"
    text = file.read_text().replace("/etc/haproxy/kvs-ca.pem", "shop/ca.pem")
    file.write_text(text)
    w.run("haproxy", "-c", "-f", file)
    assert text.count("v6only") == 4 and text.count("resolvers dns init") == 2
