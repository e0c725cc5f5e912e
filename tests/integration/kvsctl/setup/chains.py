# SPDX-License-Identifier: MIT
"""Certificate chains as companies issue them, each with one peculiarity."""
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

NAME = "kvs-1.corp.example"
PAST = "-startdate 20200101000000Z -enddate 20210101000000Z"
FUTURE = "-startdate 20900101000000Z -enddate 20910101000000Z"
SETTINGS = """[ca]
default_ca = own
[own]
database = index
unique_subject = no
new_certs_dir = .
rand_serial = yes
default_days = 90
default_md = default
policy = names
[names]
organizationName = optional
commonName = optional
"""
IDS = {"subjectKeyIdentifier": "hash", "authorityKeyIdentifier": "keyid"}
CA = IDS | {"basicConstraints": "critical,CA:TRUE", "keyUsage": "critical,keyCertSign"}
SERVER = IDS | {
    "subjectAltName": "DNS:" + NAME,
    "keyUsage": "critical,digitalSignature",
    "extendedKeyUsage": "serverAuth,clientAuth",
}


@dataclass
class Certificate:
    issuer: str  # its own name for a root
    extensions: dict[str, str]  # "" leaves one out
    key: str = "EC -pkeyopt ec_paramgen_curve:P-256"
    options: str = ""  # for `openssl ca`
    subject: str = ""
    like: str = ""  # another certificate, whose key and subject it shares

    def issue(self, folder: Path, name: str) -> None:
        lines = [f"{k} = {v}" for k, v in self.extensions.items() if v]
        (folder / "more").write_text("\n".join([*lines, "[corp]", "O = Corp\n"]))
        subject = self.subject or "/O=Corp/CN=" + (self.like or name)
        keygen = f"openssl genpkey -algorithm {self.key}"
        by = "-selfsign" if self.issuer == name else f"-cert {self.issuer}.pem"
        script = f"""umask 077
            {f"cat {self.like}.key" if self.like else keygen} >{name}.key
            openssl req -new -key {name}.key -subj {subject} -out request
            openssl ca -config settings -batch -notext -in request -out {name}.pem \\
                {by} -keyfile {self.issuer}.key {self.options} \\
                {"-extfile more" if lines else ""}"""
        done = subprocess.run(["sh", "-ec", script], cwd=folder, capture_output=True)
        assert done.returncode == 0, done.stderr


def root(name="root", key=Certificate.key, options="", like="", **extensions):
    return {name: Certificate(name, CA | extensions, key, options, like=like)}


def ca(name="ca", by="root", key=Certificate.key, options="", like="", **extensions):
    return {name: Certificate(by, CA | extensions, key, options, like=like)}


def server(by="ca", key=Certificate.key, options="", subject="", **extensions):
    subject = subject or "/O=Corp/CN=" + NAME
    return {"server": Certificate(by, SERVER | extensions, key, options, subject)}


@dataclass
class Chain:
    changes: dict[str, Certificate] = field(default_factory=dict)
    trusted: str = "root"
    sent: str = "server ca"

    def write(self, folder: Path) -> None:
        """Writes trusted.pem, sent.pem and server.key."""
        (folder / "settings").write_text(SETTINGS)
        (folder / "index").touch()
        due = root() | ca() | server() | self.changes
        while due:
            name = next(
                name
                for name, c in due.items()
                if not {c.issuer, c.like} & (due.keys() - {name})
            )
            due.pop(name).issue(folder, name)
        for file, names in ("trusted", self.trusted), ("sent", self.sent):
            texts = ((folder / f"{name}.pem").read_text() for name in names.split())
            (folder / f"{file}.pem").write_text("".join(texts))


def rsa(bits=2048):
    return f"RSA -pkeyopt rsa_keygen_bits:{bits}"


def curve(name):
    return "EC -pkeyopt ec_paramgen_curve:" + name


def names(*more):
    return server(subjectAltName=",".join(("DNS:" + NAME, *more)))


def permits(what):
    return {"nameConstraints": "critical,permitted;" + what}


def length(count):
    return {"basicConstraints": f"critical,CA:TRUE,pathlen:{count}"}


THREE = ca("policy") | ca(by="policy")
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:"
CORP = ca(**permits("DNS:corp.example"))
UNKNOWN = {"1.3.6.1.4.1.32473.1": "critical,ASN1:NULL"}
POLICY = {"certificatePolicies": "1.3.6.1.4.1.32473.2"}
EXPLICIT = {"policyConstraints": "critical,requireExplicitPolicy:0"}
CROSS = root("old", options=PAST) | ca("cross", "old", options=PAST, like="root")

CHAINS = {
    # The files
    "intermediate": Chain(),
    "three levels": Chain(THREE, sent="server ca policy"),
    "unsorted": Chain(THREE, sent="server policy ca"),
    "root sent along": Chain(sent="server ca root"),
    "root missing": Chain(trusted="ca"),
    "root only sent": Chain(trusted="ca", sent="server ca root"),
    "intermediate missing": Chain(sent="server"),
    "intermediate trusted": Chain(trusted="ca root", sent="server"),
    "other root": Chain(root("other"), trusted="other"),
    "self-signed": Chain(server("server"), "server", "server"),
    "self-signed CA": Chain(
        server("server", basicConstraints=CA["basicConstraints"], keyUsage=""),
        "server",
        "server",
    ),
    "pinned": Chain(trusted="server"),
    # Time
    "expired": Chain(server(options=PAST)),
    "not yet valid": Chain(server(options=FUTURE)),
    "expired intermediate": Chain(ca(options=PAST)),
    "expired root": Chain(root(options=PAST)),
    "renewed root": Chain(root("old", options=PAST, like="root"), "old root"),
    "expired cross-signature": Chain(CROSS, "old root", "server ca cross"),
    # Names
    "wrong name": Chain(server(subjectAltName="DNS:other.example")),
    "no SAN": Chain(server(subjectAltName="")),
    "SAN without DNS": Chain(server(subjectAltName="email:it@corp.example")),
    "SAN with an address": Chain(server(subjectAltName="IP:10.0.0.1")),
    "wildcard": Chain(server(subjectAltName="DNS:*.corp.example")),
    "partial wildcard": Chain(server(subjectAltName="DNS:kvs-*.corp.example")),
    "no subject": Chain(server(subject="/", subjectAltName="critical,DNS:" + NAME)),
    "no subject, SAN not critical": Chain(server(subject="/")),
    # Constraints
    "permitted name": Chain(CORP),
    "permitted with a dot": Chain(ca(**permits("DNS:.corp.example"))),
    "forbidden name": Chain(ca(**permits("DNS:other.example"))),
    "forbidden by the root": Chain(root(**permits("DNS:other.example"))),
    "forbidden short name": Chain(CORP | names("DNS:kvs-1")),
    "forbidden common name": Chain(CORP | server(subject="/O=Corp/CN=kvs-1")),
    "forbidden address": Chain(
        ca(**permits("IP:10.0.0.0/255.0.0.0")) | names("IP:127.0.0.1")
    ),
    "permitted subject": Chain(ca(**permits("dirName:corp"))),
    "permitted subject, not critical": Chain(
        ca(nameConstraints="permitted;dirName:corp")
    ),
    "path length": Chain(root(**length(1)) | ca(**length(0))),
    "too long": Chain(THREE | ca("policy", **length(0)), sent="server ca policy"),
    "too long for the root": Chain(root(**length(0))),
    "policy": Chain(ca(**POLICY, **EXPLICIT) | server(**POLICY)),
    "policy missing": Chain(ca(**POLICY, **EXPLICIT)),
    "unknown critical extension": Chain(server(**UNKNOWN)),
    "unknown critical extension of the root": Chain(root(**UNKNOWN)),
    # Usages
    "no usages": Chain(server(keyUsage="", extendedKeyUsage="")),
    "only for servers": Chain(server(extendedKeyUsage="serverAuth")),
    "only for clients": Chain(server(extendedKeyUsage="clientAuth")),
    "any purpose": Chain(server(extendedKeyUsage="anyExtendedKeyUsage")),
    "CA for servers": Chain(ca(extendedKeyUsage="serverAuth,clientAuth")),
    "CA for clients": Chain(ca(extendedKeyUsage="clientAuth")),
    "CA for any purpose": Chain(ca(extendedKeyUsage="anyExtendedKeyUsage")),
    "root for any purpose": Chain(root(extendedKeyUsage="anyExtendedKeyUsage")),
    "root for clients": Chain(root(extendedKeyUsage="clientAuth")),
    "only encipherment": Chain(server(key=rsa(), keyUsage="keyEncipherment")),
    "CA may not sign": Chain(ca(keyUsage="cRLSign")),
    "root may not sign": Chain(root(keyUsage="cRLSign")),
    "CA without usage": Chain(ca(keyUsage="")),
    "CA not critical": Chain(ca(basicConstraints="CA:TRUE")),
    "CA is none": Chain(ca(basicConstraints="")),
    "root is no CA": Chain(root(basicConstraints="")),
    "root of version 1": Chain(
        root(**dict.fromkeys(CA, "")) | ca(authorityKeyIdentifier="issuer:always")
    ),
    "no authority key id": Chain(server(authorityKeyIdentifier="none")),
    "no key id of the root": Chain(
        root(subjectKeyIdentifier="none", authorityKeyIdentifier="none")
        | ca(authorityKeyIdentifier="issuer:always")
    ),
    # Algorithms
    "RSA": Chain(root(key=rsa()) | ca(key=rsa()) | server(key=rsa())),
    "RSA-PSS": Chain(ca(key=rsa()) | server(options=PSS + "digest")),
    "RSA-PSS with a long salt": Chain(ca(key=rsa()) | server(options=PSS + "max")),
    "RSA 1024": Chain(server(key=rsa(1024))),
    "RSA 1024 of the root": Chain(root(key=rsa(1024))),
    "SHA-1": Chain(server(options="-md sha1")),
    "SHA-1 of the intermediate": Chain(ca(options="-md sha1")),
    "SHA-1 of the root": Chain(root(options="-md sha1")),
    "SHA-224": Chain(server(options="-md sha224")),
    "SHA-3": Chain(ca(key=rsa()) | server(options="-md sha3-256")),
    "P-384": Chain(ca(key=curve("P-384")) | server(key=curve("P-384"))),
    "P-521": Chain(server(key=curve("P-521"))),
    "Ed25519": Chain(ca(key="ED25519") | server(key="ED25519")),
    "Ed448": Chain(ca(key="ED448")),
    "Ed448 of the server": Chain(server(key="ED448")),
    "P-224": Chain(ca(key=curve("P-224"))),
    "key only for PSS": Chain(server(key="RSA-PSS -pkeyopt rsa_keygen_bits:2048")),
    "nsCertType": Chain(server(nsCertType="client")),
    "nsCertType server": Chain(server(nsCertType="server,client")),
    "server may sign": Chain(server(keyUsage="digitalSignature,keyCertSign")),
    "server with a length": Chain(server(basicConstraints="CA:FALSE,pathlen:0")),
    "old intermediate trusted": Chain(ca("old", options=PAST, like="ca"), "root old"),
}

# `apply` refuses these, with these words. The servers would not trust each other.
REFUSED = {
    "not issued by a CA": ["intermediate missing", "other root", "pinned"],
    "sent.pem has expired": ["expired"],
    "sent.pem is not valid yet": ["not yet valid"],
    "CN=ca', which has expired": ["expired intermediate"],
    "CN=root', which has expired": ["expired root"],
    "not valid for the name": ["wrong name", "SAN with an address", "partial wildcard"],
    "nameConstraints": [
        "forbidden name",
        "forbidden by the root",
        "forbidden short name",
        "forbidden address",
    ],
    "path length": ["too long", "too long for the root"],
    "critical extension": [
        "policy",
        "policy missing",
        "unknown critical extension",
        "unknown critical extension of the root",
    ],
    "without serverAuth": ["only for clients", "CA for clients", "CA for any purpose"],
    "their keyUsage": ["CA may not sign", "root may not sign"],
    "basicConstraints": ["CA is none"],
    "signature": ["RSA-PSS with a long salt"],
    "SHA-1": ["SHA-1", "SHA-1 of the intermediate"],
}
# A warning names this client, although some of its versions accept the chain.
LENIENT = {
    "only encipherment": "Go",
    "SHA-224": "Java",
    "SHA-3": "Java",
    "Ed448": "Java",
}
