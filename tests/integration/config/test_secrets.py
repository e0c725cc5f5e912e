# SPDX-License-Identifier: MIT
"""/decrypt and applications get back the secret that was meant, with each kind of key."""
import subprocess
from pathlib import Path
from urllib.parse import quote_plus

import pytest
from sites import Site, commit

TEXT, FORM = "text/plain", "application/x-www-form-urlencoded"


@pytest.fixture(params=["own", "text", "rsa"])
def site(request, serve, origin, tmp_path):
    (key := tmp_path / "key").touch(0o600)
    if request.param == "rsa":
        key.write_bytes(subprocess.check_output(["openssl", "genrsa", "1024"]))
    else:
        key.write_text("ab" * 32)
    commit(origin, {"shop.yml": "pool: 1"})
    setting = "cipher_key_file" if request.param == "own" else "encrypt_key_file"
    return serve(**{setting: key})


def post(site, route, body, kind=TEXT, status=200):
    answer = site.ask("POST", route, body, [("Content-Type", kind)])
    assert answer.status == status, answer.body
    return answer.body.decode()


def test_every_way_to_send_a_ciphertext(site):
    """The lengths give base64 each kind of padding. The last one is the limit."""
    for length in (0, 1, 2, 16, 32, 64 << 10):
        secret = "s" * length
        sealed = post(site, "/encrypt", secret)
        assert post(site, "/decrypt", sealed) == secret
        encoded = quote_plus(sealed)
        for body in (sealed, sealed + "\n", sealed + "=", encoded, encoded + "+%0A="):
            assert post(site, "/decrypt", body, FORM) == secret
        assert post(site, "/decrypt/a/b", "{cipher}{key:k}" + sealed, FORM) == secret


def test_only_text_is_encrypted(site):
    assert "base64" in post(site, "/encrypt", b"\xff\xfe", status=400)
    assert "text/plain" in post(site, "/encrypt", "100%abc", FORM, status=400)
    if "cipher_key_file" in site.settings:
        assert "base64" in post(site, "/v1/config/seal", b"\xff\xfe", status=400)


def test_prefixes(site, origin):
    meant = {
        "{key:shop}willow": "willow",
        "{secret:a b}{key:shop}oak}elm": "oak}elm",
        "{name:shop}{profiles:a,b}willow": "willow",
        "{tenant:a}{key:shop}{noop}willow": "{noop}willow",
        "{plain}{key:shop}willow": "{key:shop}willow",
        "{tenant:a}{plain}{plain}": "{plain}",
    }
    whole = ['{"key":"a"}', "{bcrypt}$2a", "{a:b}c", "{key:", "a{key:b}", "a{plain}b"]
    meant |= {secret: secret for secret in whole}
    lines = []
    for index, (body, secret) in enumerate(meant.items()):
        sealed = post(site, "/encrypt", body, FORM if index % 2 else TEXT)
        assert post(site, "/decrypt", sealed) == secret
        lines.append(f"s{index}: '{{cipher}}{sealed}'")
    commit(origin, {"shop.yml": "\n".join(lines)})
    assert not site.problems()
    assert list(site.config_of("shop").values()) == list(meant.values())


def sealed_file(site: Site, secret: str) -> str:
    return f"key: '{{cipher}}{post(site, '/encrypt', secret)}'\npool: 2\n"


def spring_source(site: Site) -> object:
    return site.get("/shop/prod").json()["propertySources"][0]["source"]


def test_bad_secret_breaks_its_file(site: Site, origin: Path) -> None:
    files = {
        "application.yml": "key: for-development",
        "shop.yml": sealed_file(site, "a"),
    }
    good = commit(origin, files)
    assert not site.problems()
    commit(
        origin,
        {"shop.yml": "key: '{cipher}00'\npool: 3", "mail.yml": "b: '{cipher}00'"},
    )
    for _ in "before a restart", "after it":
        serving = {file: p["serving"] for file, p in site.problems().items()}
        assert serving == {"shop.yml": "last good version", "mail.yml": "nothing"}
        answer = site.get("/v1/config/shop/prod").json()
        assert (answer["version"], answer["config"]) == (good, {"key": "a", "pool": 2})
        assert site.config_of("mail") == 409
        assert spring_source(site) == {"invalid.key": "<n/a>", "pool": 3}
        site.restart()
    commit(origin, {"shop.yml": "key: ["})
    assert site.problems()["shop.yml"]["serving"] == "last good version"
    assert site.config_of("shop") == {"key": "a", "pool": 2}
    commit(origin, {"shop.yml": sealed_file(site, "b")})
    assert "shop.yml" not in site.problems()
    assert site.config_of("shop") == {"key": "b", "pool": 2}


def test_lost_key_brings_no_overridden_value_back(site: Site, origin: Path) -> None:
    commit(origin, {"application.yml": "key: for-development"})
    tip = commit(origin, {"shop.yml": sealed_file(site, "a")})
    assert not site.problems()
    site.restart(cipher_key_file="", encrypt_key_file="")
    assert site.problems()["shop.yml"]["serving"] == "nothing"
    for route in "", f"/{tip}", f"/main/changes?from={tip}":
        answer = site.get("/v1/config/shop/prod" + route)
        assert answer.status == 409 and b"shop.yml:1:6: 'key' was not" in answer.body
    assert spring_source(site) == {"invalid.key": "<n/a>", "pool": 2}
