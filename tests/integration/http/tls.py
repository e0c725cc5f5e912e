# SPDX-License-Identifier: MIT
"""TLS: certificates that are replaced while connections are open, client certificates, and invalid files and
addresses.

    tls.py SOURCE_DIR BUILD_DIR"""
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire
from harness import Single, shortly
from wire import check, expect

ITEM = "/v1/tables/t/items/k"
JSON = [("Content-Type", "application/json")]
pki = tempfile.mkdtemp(prefix="kvs-tls-")


def path(name):
    return os.path.join(pki, name)


def openssl(*args):
    run = subprocess.run(["openssl", *args], cwd=pki, capture_output=True, text=True, check=False)
    check(run.returncode == 0, f"openssl {args[0]}: {run.stderr}")


def authority(name):
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-days", "2", "-subj", f"/CN={name}", "-addext", "keyUsage=critical,keyCertSign",
            "-keyout", f"{name}.key", "-out", f"{name}.pem")


def certificate(name, signer, days="2"):
    """Creates a key and a certificate for localhost."""
    with open(path("names"), "w", encoding="ascii") as f:
        f.write("subjectAltName=DNS:localhost,IP:127.0.0.1\n")
    openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
            f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.csr")
    openssl("x509", "-req", "-in", f"{name}.csr", "-CA", f"{signer}.pem", "-CAkey",
            f"{signer}.key", "-CAcreateserial", "-days", days, "-extfile", "names", "-out",
            f"{name}.pem")


def make_all():
    authority("ca")
    authority("other-ca")
    for name in ("first", "client"):
        certificate(name, "ca")
    certificate("second", "ca", days="3")
    certificate("stranger", "other-ca")
    certificate("past", "ca", days="0")
    time.sleep(2)  # now it has expired; newer versions of openssl refuse an end before the start
    use("first")


def use(name):
    for end in ("pem", "key"):
        shutil.copy(path(f"{name}.{end}"), path(f"server.{end}"))


def settings(**files):
    return [f"plugins.transport.rest.tls.{n}={path(f)}" for n, f in files.items()]


SERVER = {"certificate": "server.pem", "key": "server.key"}


def name_shown(connection):
    subject = connection.sock.getpeercert()["subject"]
    return dict(pair for part in subject for pair in part)["commonName"]


def among_known(command, **env):
    """Runs a command on a system that trusts our authority."""
    os.makedirs(path("system"), exist_ok=True)
    shutil.copy(path("ca.pem"), path("system"))
    mount = 'mount --bind "$0" /etc/ssl/certs && exec "$@"'
    return subprocess.run(["unshare", "-rm", "sh", "-c", mount, path("system"), *command],
                          capture_output=True, text=True, check=False, env={**os.environ, **env})


def client_trusts(server):
    """A client with an authority in its settings trusts no other, not even one that the system trusts."""
    command = [os.path.join(sys.argv[2], "bin", "kvsctl"), "tables", "list"]
    url = f"https://127.0.0.1:{server.address[1]}"
    run = among_known(command, KVS_ENDPOINTS=url, KVS_CA_FILE=path("ca.pem"))
    check(run.returncode == 0, f"kvsctl: {run}")
    run = among_known(command, KVS_ENDPOINTS=url, KVS_CA_FILE=path("other-ca.pem"))
    check(run.returncode != 0, f"kvsctl trusts an unknown authority: {run}")


def plain_tls():
    server = Single(sys.argv[1:3], *settings(**SERVER), context=wire.tls_context(path("ca.pem")))
    expect(server.ask("POST", "/v1/tables", '{"name":"t"}', JSON), 201)
    c = server.connect()
    check(c.sock.version() == "TLSv1.3", f"the protocol is {c.sock.version()}")
    large = os.urandom(1 << 20)
    for i in range(5):
        expect(c.ask("PUT", ITEM, large), 204 if i else 201)
        check(expect(c.ask("GET", ITEM), 200).body == large, "a large value has changed")
    for size in (0, 1, 16383, 16384, 16385, 32768):  # around the size of a record
        expect(c.ask("PUT", ITEM, large[:size]), 204)
        expect(c.ask("HEAD", ITEM), 200)
        check(expect(c.ask("GET", ITEM), 200).body == large[:size], f"a value of {size} bytes has changed")
    c.send(b"".join(wire.request("PUT", ITEM, f"{i}") + wire.request("GET", ITEM)
                    for i in range(50)))
    for i in range(50):
        expect(c.answer(), 204)
        check(expect(c.answer(), 200).body == f"{i}".encode(), "a pipelined value has changed")
    expect(server.ask("GET", "/", headers=[("X", "x" * 30000)]), 431, "header_too_large", closing=True)
    try:
        server.connect(wire.tls_context(path("other-ca.pem")))
        wire.fail("the client accepted a certificate of another authority")
    except ssl.SSLError:
        pass
    plain = wire.Connection(socket.create_connection(server.address, wire.WAIT_S))
    plain.send(wire.request("GET", "/healthz"))
    while plain.more():
        pass
    check(b"HTTP" not in plain.rest, "a TLS port responds to plain HTTP")
    if can_mount:
        client_trusts(server)
    renewal(server, c)
    server.stop()


def reload(server, event):
    before = server.log().count(event)
    server.signal(signal.SIGHUP)
    shortly(event, lambda: server.log().count(event) > before)


def expiry_is(server, name):
    """Whether the metric has the end of this certificate."""
    text = subprocess.run(["openssl", "x509", "-noout", "-enddate", "-in", path(f"{name}.pem")],
                          capture_output=True, text=True, check=True).stdout
    end = ssl.cert_time_to_seconds(text.strip().removeprefix("notAfter="))
    line = f'kvs_tls_expiry_seconds{{transport="rest",setting="certificate"}} {end}\n'
    return line.encode() in server.ask("GET", "/metrics").body


def renewal(server, old):
    """After SIGHUP, new connections get the new certificate. An invalid one changes nothing."""
    check(name_shown(old) == "first", "the certificate is not the first one")
    check(expiry_is(server, "first"), "the metric lacks the end of the certificate")
    use("second")
    reload(server, "event=reloaded file=")
    check(name_shown(server.connect()) == "second", "SIGHUP did not replace the certificate")
    expect(old.ask("GET", ITEM), 200)
    shutil.copy(path("first.key"), path("server.key"))
    reload(server, "event=reload_refused")
    check("server.key" in server.log(), "the log does not name the invalid file")
    check(name_shown(server.connect()) == "second", "a key that does not match was accepted")
    check(expiry_is(server, "second"), "the metric is not that of the certificate in use")
    use("first")
    reload(server, "event=reloaded file=")
    check(name_shown(server.connect()) == "first", "a second SIGHUP did not replace the certificate")
    expect(old.ask("GET", ITEM), 200)


def renewal_without_signal() -> None:
    """A certificate whose key is still the old one changes nothing."""
    server = Single(sys.argv[1:3], *settings(**SERVER), "node.reload_interval=100ms", context=wire.tls_context(path("ca.pem")))
    shutil.copy(path("second.pem"), path("server.pem"))
    shortly("half a pair is refused", lambda: "event=reload_refused" in server.log())
    old = server.connect()
    check(name_shown(old) == "first", "half a pair has replaced the certificate")
    shutil.copy(path("second.key"), path("server.key"))
    shortly("the new certificate is served", lambda: expiry_is(server, "second") and name_shown(server.connect()) == "second")
    expect(old.ask("GET", "/healthz"), 200)
    server.stop()
    use("first")


def client_certificates():
    trusted = wire.tls_context(path("ca.pem"), path("client.pem"), path("client.key"))
    listen = 'plugins.transport.rest.listen=["127.0.0.1:0", "0.0.0.0:0/health"]'
    server = Single(sys.argv[1:3], *settings(**SERVER, client_ca="ca.pem"), listen, context=trusted)
    expect(server.ask("POST", "/v1/tables", '{"name":"t"}', JSON), 201)
    c = server.connect()
    expect(c.ask("PUT", ITEM, "v"), 201)
    expect(c.ask("GET", ITEM), 200)
    for name in (None, "stranger", "past"):
        files = () if name is None else (path(f"{name}.pem"), path(f"{name}.key"))
        c = server.connect(wire.tls_context(path("ca.pem"), *files))
        for method, target, body in (("GET", ITEM, None), ("PUT", ITEM, "w"),
                                     ("GET", "/healthz", None), ("GET", "/v1/nothing", None)):
            answer = expect(c.ask(method, target, body), 403, "forbidden")
            check(answer.all("KVS-Partition") == [], "the refusal contains a header about the item", answer)
        expect(c.ask("HEAD", ITEM), 403)
    check(expect(server.ask("GET", ITEM), 200).body == b"v", "a client without a certificate has written")
    probes(server)
    server.stop()


def probes(server):
    """On an address for health checks, clients without a certificate can only read the health."""
    with open(os.path.join(server.work, "data", "endpoints.json"), encoding="ascii") as f:
        url = json.load(f)["services"]["health"]
    check(url.startswith("http://"), f"the address for health checks needs TLS: {url}")
    address = ("127.0.0.1", int(url.split(":")[-1]))
    c = wire.Connection(socket.create_connection(address, wire.WAIT_S))
    for method, target, status in (("GET", "/healthz", 200), ("HEAD", "/healthz", 200),
                                   ("GET", "/readyz", 200), ("PUT", "/readyz", 404),
                                   ("GET", "/metrics", 404), ("GET", ITEM, 404),
                                   ("GET", "/v1/plugins", 404), ("POST", "/v1/peer/x", 404)):
        expect(c.ask(method, target), status)
    check(expect(c.ask("GET", "/readyz"), 200).json()["ready"], "ready is not true")


def calls_itself(run=None, **files):
    command = [os.path.join(sys.argv[2], "bin", "kvs-plugin-check"), "--only", "a call to itself"]
    for one in settings(**SERVER, **files):
        command += ["--set", one.replace("plugins.transport.rest.", "")]
    command.append(os.path.join(sys.argv[2], "lib", "kvs", "plugins", "transport-rest.so"))
    if run is not None:
        return run(command)
    return subprocess.run(command, capture_output=True, text=True, check=False)


def peers():
    """Calls of a server to itself, with both ends on one loop: while one waits for the next step of the handshake,
    the other must run."""
    for option in ("client_ca", "peer_ca"):
        run = calls_itself(**{option: "ca.pem"})
        check(run.returncode == 0 and "ok    transport: a call" in run.stdout, f"{option}: {run}")
    run = calls_itself(peer_ca="other-ca.pem")
    check(run.returncode == 1 and "EUNREACHABLE" in run.stdout, f"a server of another authority was called: {run}")
    if can_mount:
        run = calls_itself(among_known, peer_ca="other-ca.pem")
        check("EUNREACHABLE" in run.stdout, f"a server that only the system trusts was called: {run}")


def refers():
    """A server refers clients to others with https, even if its settings give only their host and port."""
    def server(kind, *sets):
        return Single(sys.argv[1:3], *settings(**SERVER, peer_ca="ca.pem"), *sets,
                      config=kind, context=wire.tls_context(path("ca.pem")))
    metadata = server("metadata", "plugins.consensus.raft.members=[]", "plugins.consensus.raft.listen=127.0.0.1:0")
    at = f"127.0.0.1:{metadata.address[1]}"
    storage = server("storage", f"plugins.service.storage.metadata=[{at}]")
    answer = expect(storage.ask("GET", "/v1/cluster", None, (("KVS-Route", "direct"),)), 421, "not_here")
    check(answer.json()["leader"] == f"https://{at}", "the address is wrong", answer)
    shortly("the request is forwarded", lambda: storage.ask("GET", "/v1/cluster").status == 200)
    storage.stop()
    metadata.stop()


def wrong_files():
    """Each is a configuration error that names the option and the file."""
    with open(path("garbage.pem"), "w", encoding="ascii") as f:
        f.write("-----BEGIN CERTIFICATE-----\nnonsense\n-----END CERTIFICATE-----\n")
    with open(path("empty.pem"), "w", encoding="ascii"):
        pass
    cases = (
        ({"certificate": "first.pem"}, ["tls.key"]),
        ({"key": "first.key"}, ["tls.certificate"]),
        ({"client_ca": "ca.pem"}, ["tls.client_ca"]),
        ({"certificate": "first.pem", "key": "second.key"}, ["tls.key", "second.key", "first.pem"]),
        ({"certificate": "none.pem", "key": "first.key"}, ["tls.certificate", "none.pem"]),
        ({"certificate": "first.pem", "key": "none.key"}, ["tls.key", "none.key"]),
        ({"certificate": "garbage.pem", "key": "first.key"}, ["tls.certificate", "garbage.pem"]),
        ({"certificate": "empty.pem", "key": "first.key"}, ["tls.certificate", "empty.pem"]),
        ({"certificate": "first.key", "key": "first.key"}, ["tls.certificate", "first.key"]),
        ({"certificate": "first.pem", "key": "first.pem"}, ["tls.key", "first.pem"]),
        ({**SERVER, "client_ca": "none.pem"}, ["tls.client_ca", "none.pem"]),
        ({**SERVER, "client_ca": "empty.pem"}, ["tls.client_ca", "empty.pem"]),
        ({"peer_ca": "none.pem"}, ["tls.peer_ca", "none.pem"]),
    )
    for files, words in cases:
        refused(settings(**files), words)
    for address in ("nonsense", "127.0.0.1", "127.0.0.1:http", "127.0.0.1:65536", "127.0.0.1:-1"):
        refused([f"plugins.transport.rest.listen={address}"], ["listen", address, "host:port"])


def refused(sets, words):
    command = [os.path.join(sys.argv[2], "bin", "kvsd"), "--set", f"node.data_dir={path('data')}",
               "-c", os.path.join(sys.argv[1], "etc", "standalone.yaml")]
    for one in sets:
        command += ["--set", one]
    run = subprocess.run(command, capture_output=True, text=True, check=False, timeout=wire.WAIT_S)
    check(run.returncode == 2, f"{sets}: exit status {run.returncode}: {run.stderr}")
    for word in words:
        check(word in run.stderr, f"{sets}: no '{word}' in {run.stderr}")


try:
    can_mount = subprocess.run(["unshare", "-rm", "true"], capture_output=True, check=False).returncode == 0
    make_all()
    wrong_files()
    plain_tls()
    renewal_without_signal()
    client_certificates()
    peers()
    refers()
    print("tls: as expected")
finally:
    shutil.rmtree(pki)
