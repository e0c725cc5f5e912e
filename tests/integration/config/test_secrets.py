# SPDX-License-Identifier: MIT
"""/decrypt and applications get back the secret that was meant, with each kind of key."""
import subprocess
from urllib.parse import quote_plus

import pytest
from sites import commit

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
