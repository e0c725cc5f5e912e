# SPDX-License-Identifier: MIT
"""What `apply` says about a chain is what real clients do with it."""
import contextlib
import json
import re
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from chains import CHAINS, FUTURE, LENIENT, NAME, PAST, REFUSED, Chain, ca, root, server
from harness import until
from ports import reserve
from workstation import Workstation

CLIENTS = Path(__file__).parent / "clients"


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if not (shutil.which("go") and shutil.which("javac")):
        pytest.skip("needs go and javac")
    folder = tmp_path_factory.mktemp("clients")
    subprocess.check_call(["go", "build", "-o", folder, CLIENTS / "connect.go"])
    subprocess.check_call(["javac", "-d", folder, CLIENTS / "Connect.java"])
    return folder


def listens(port: int) -> bool:
    with socket.socket() as s:
        return s.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serving(w: Workstation) -> Iterator[int]:
    port = reserve()
    tls = {"certificate": f"{w.home}/sent.pem", "key": f"{w.home}/server.key"}
    settings = {
        "node": {"id": "a", "data_dir": f"{w.home}/data", "threads": 1},
        "plugins": {"transport": {"rest": {"listen": f"127.0.0.1:{port}", "tls": tls}}},
    }
    (w.home / "server.yaml").write_text(json.dumps(settings))
    with subprocess.Popen([w.bin / "kvsd", "-c", w.home / "server.yaml"]) as process:
        try:
            until("its start", lambda: listens(port))
            yield port
        finally:
            process.terminate()


def python_error(trusted: Path, port: int) -> str:
    """With the defaults of Python 3.13."""
    context = ssl.create_default_context(cafile=trusted)
    context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    with socket.create_connection(("127.0.0.1", port)) as plain:
        try:
            context.wrap_socket(plain, server_hostname=NAME).close()
        except OSError as error:
            return str(error)
    return ""


def error_of(*words: object) -> str:
    done = subprocess.run(
        list(map(str, words)), input="", capture_output=True, text=True
    )
    return "" if done.returncode == 0 else done.stderr or "failed"


def refusals(programs: Path, trusted: Path, port: int) -> dict[str, str]:
    strict = f"-brief -verify_return_error -auth_level 2 -verify_hostname {NAME}"
    openssl = f"openssl s_client -connect 127.0.0.1:{port} {strict} -CAfile"
    errors = {
        "OpenSSL": error_of(*openssl.split(), trusted),
        "Python": python_error(trusted, port),
        "Go": error_of(programs / "connect", trusted, NAME, port),
        "Java": error_of("java", "-cp", programs, "Connect", trusted, NAME, port),
    }
    return {client: error for client, error in errors.items() if error}


@pytest.mark.parametrize("case", CHAINS)
def test_apply_agrees_with_clients(w: Workstation, programs: Path, case: str) -> None:
    CHAINS[case].write(w.home)
    (w.home / "own").mkdir()
    shutil.copy(w.home / "trusted.pem", w.home / "own/ca.pem")
    w.new("own")
    files = "--certificate", f"{w.home}/sent.pem", "--key", f"{w.home}/server.key"
    bundle = w.bundle(*files, folder="own", name=NAME)
    for words, cases in REFUSED.items():
        if case in cases:
            return w.refused(words, bundle)
    w.apply(bundle)
    named = set(re.findall(r"(?<![/\w])(OpenSSL|Python|Go|Java)\b", w.said))
    with serving(w) as port:
        refused = refusals(programs, w.home / "trusted.pem", port)
    assert named - {LENIENT.get(case)} <= refused.keys() <= named, (w.said, refused)


def local(**more):
    return server(subjectAltName="DNS:localhost", **more)


@pytest.mark.parametrize(
    "chain, cause",
    [
        (Chain(local(options=PAST)), "has expired"),
        (Chain(local(options=FUTURE)), "is not valid yet"),
        (Chain(local() | ca(options=PAST)), "has expired"),
        (Chain(local() | root(options=PAST)), "has expired"),
        (Chain(), "not valid for the name"),
        (Chain(local(), sent="server"), "unknown issuer: 'O=Corp,CN=ca'"),
        (
            Chain(local() | root("other"), trusted="other"),
            "unknown issuer: 'O=Corp,CN=root'",
        ),
    ],
)
def test_kvsctl_names_the_cause(w: Workstation, chain: Chain, cause: str) -> None:
    chain.write(w.home)
    with serving(w) as port:
        where = (
            f"KVS_ENDPOINTS=https://localhost:{port}",
            f"KVS_CA_FILE={w.home}/trusted.pem",
        )
        said = error_of("env", *where, w.bin / "kvsctl", "tables", "list")
    assert cause in said
