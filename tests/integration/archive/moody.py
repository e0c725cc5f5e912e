# SPDX-License-Identifier: MIT
"""S3 storage that does what Amazon's may do, as a mock on loopback: it asks to slow down, loses responses, lets keys expire
and is far away. Or it has a private CA, retains files, has the bucket in its host name, or issues the keys of a role.

    moody.py SOURCE_DIR BUILD_DIR [CASE..]"""
import base64
import collections
import functools
import hashlib
import hmac
import http.server
import os
import ssl
import subprocess
import sys
import threading
import time
import urllib.parse

from world import INDEXES, WORK, Model, Server, check, until

KEYS = WORK + "/keys"


def issue(token):
    with open(KEYS, "w", encoding="ascii") as f:
        f.write(f"aws_access_key_id = id\naws_secret_access_key = secret\naws_session_token = {token}\n")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(self.path)
        self.key, self.query = url.path.removeprefix("/b").lstrip("/"), dict(urllib.parse.parse_qsl(url.query))
        is_forged = self.command != "POST" and not self.is_signed(url.path)
        status, text = (403, "SignatureDoesNotMatch") if is_forged else self.server.mood(self) or self.serve()
        if status is None:
            self.close_connection = True
            return
        body = text if isinstance(text, bytes) else f"<Error><Code>{text}</Code></Error>".encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_DELETE = do_GET

    def is_signed(self, path: str) -> bool:
        """Computes the signature from the decoded request, as storage does."""
        fields = dict(field.strip(",").split("=") for field in self.headers["Authorization"].split()[1:])
        scope, names = fields["Credential"].partition("/")[2], fields["SignedHeaders"]
        query = urllib.parse.urlencode(sorted(self.query.items()), quote_via=urllib.parse.quote)
        headers = [f"{name}:{self.headers[name]}" for name in sorted(names.split(";"))]
        request = "\n".join([self.command, path, query, *headers, "", names, hashlib.sha256(self.body).hexdigest()])
        text = f"AWS4-HMAC-SHA256\n{self.headers['x-amz-date']}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signature = functools.reduce(lambda key, step: hmac.digest(key, step.encode(), "sha256"), [*scope.split("/"), text], b"AWS4secret")
        return signature.hex() == fields["Signature"]

    def serve(self):
        files = self.server.objects
        if self.command == "PUT" and self.key in files and "If-None-Match" in self.headers:
            return 412, "PreconditionFailed"
        if self.command == "PUT":
            files[self.key] = self.body
            return 200, b""
        if self.command == "DELETE":
            files.pop(self.key, None)
            return 204, b""
        if self.key:
            return (200, files[self.key]) if self.key in files else (404, "NoSuchKey")
        prefix, after = self.query["prefix"], self.query.get("start-after", "")
        names = {prefix + k[len(prefix):].split("/")[0] for k in list(files) if k.startswith(prefix) and k > after}
        return 200, ("<IsTruncated>false</IsTruncated>" + "".join(f"<Key>{n}</Key>" for n in sorted(names))).encode()

    def log_message(self, *_):
        pass


class Bucket(http.server.ThreadingHTTPServer):
    """`mood` may respond in place of the storage."""
    request_queue_size = 64

    def __init__(self, mood=lambda request: None, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.mood, self.objects, self.where = mood, {}, "s3://b/p"
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        url = f"{'http' if tls is None else 'https'}://127.0.0.1:{self.server_port}"
        self.settings = {"to": self.where, "endpoint": url, "credentials_file": KEYS}
        self.options = ["--s3-endpoint", url, "--s3-credentials", KEYS]
        issue("first")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        pass


def with_orders(bucket, env=None, **settings):
    server = Server(env=env)
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1, "indexes": INDEXES}, 201)
    model = Model(server, "orders")
    model.change()
    server.stop()
    server.start(*(f"plugins.service.backup.{k}={v}" for k, v in {**bucket.settings, "changes_every": "20ms", **settings}.items()))
    return server, model


def uploads():
    """No upload of items succeeds at first. The third try is stored, but its response is an error."""
    tries = collections.Counter()

    def mood(request):
        if request.command != "PUT" or "/items/" not in request.key:
            return None
        tries[request.key] += 1
        if tries[request.key] == 3:
            request.serve()
        return {1: (503, "SlowDown"), 2: (409, "ConditionalRequestConflict"), 3: (500, "InternalError")}.get(tries[request.key])
    bucket = Bucket(mood)
    server, model = with_orders(bucket)
    server.archived("orders")
    check(list(tries.values()) == [4], f"the partition was started again: {tries}")
    server.restores(bucket, "orders", None, model.items)
    server.stop()


def closed_connection():
    """An upload is stored, but the connection is closed before the response. libcurl sends it again by itself."""
    names = []

    def mood(request):
        if request.command != "PUT" or "/items/" not in request.key or request.key in names:
            return None
        names.append(request.key)
        request.serve()
        return None, None
    server, _ = with_orders(Bucket(mood))
    server.archived("orders")
    check(len(names) == 1, f"the backup was started again: {names}")
    server.stop()


def login_page():
    """A proxy begins to answer everything with 200. The archive becomes late, although its uploads seem to succeed."""
    bucket = Bucket()
    server, model = with_orders(bucket, late_after="500ms")
    server.archived("orders")
    until(lambda: server.report().get("late") is False, "the archive is on time")
    bucket.mood = lambda request: (200, b"<html>Please log in</html>")
    model.change()
    until(lambda: server.report()["late"], "the archive is late")
    server.stop()


def dropped_writes():
    """The storage begins to acknowledge new files without keeping them."""
    bucket = Bucket()
    server, model = with_orders(bucket, late_after="500ms")
    server.archived("orders")
    bucket.mood = lambda request: (200, b"") if request.command == "PUT" and request.key not in bucket.objects else None
    model.change()
    until(lambda: (r := server.report())["late"] and "has not kept it" in r.get("error", ""), "the archive is late")
    check("until" not in server.range_of("orders"), "a backup that was dropped is promised")
    bucket.mood = lambda request: None
    server.archived("orders")
    server.stop()


def deleted_table():
    """A table is deleted in the middle of a turn, and later pruned. A bucket with versions goes on listing its name."""
    bucket, doomed = Bucket(), threading.Event()
    server, model = with_orders(bucket, keep="200ms")
    server.send("POST", "/v1/tables", {"name": "users", "partitions": 1}, 201)
    server.archived("users")
    folder = next(k for k in list(bucket.objects) if "/users." in k).rsplit("/", 2)[0]

    def mood(request):
        if request.command == "PUT" and "/orders." in request.key and "/changes/" in request.key and not doomed.is_set():
            doomed.set()
            server.send("DELETE", "/v1/tables/users", status=204)
        if request.query.get("prefix") == "p/tables/":
            return 200, request.serve()[1] + f"<CommonPrefixes><Prefix>{folder}/</Prefix></CommonPrefixes>".encode()
        return None
    bucket.mood = mood
    model.change()
    until(lambda: not any("/users." in k for k in list(bucket.objects)), "the table is pruned")
    check("no table 'users'" not in server.log(), "deleting a table counts as a failure")
    until(lambda: [r["name"] for r in server.ranges(bucket)] == ["orders"], "the table is no longer listed")
    server.stop()
    new = Server()
    new.ctl("restore", bucket.where, *bucket.options, "--dry-run")
    check("users" not in new.complaint, new.complaint)
    new.stop()


def expired_keys():
    valid = ["first"]
    bucket = Bucket(lambda request: None if request.headers["x-amz-security-token"] in valid else (400, "ExpiredToken"))
    server, _ = with_orders(bucket)
    server.archived("orders")
    valid[0] = "second"
    until(lambda: "check the credentials" in server.report().get("error", ""), "the keys are refused")
    issue("second")
    server.archived("orders")

    valid.append("third")
    issue("third")
    until(lambda: "error" not in server.report(), "the error is gone")
    failures = [line for line in server.ask("GET", "/metrics").body.splitlines() if line.startswith(b"kvs_backup_failures")]
    del valid[0]
    for _ in range(2):
        server.archived("orders")
    check(failures[0] + b"\n" in server.ask("GET", "/metrics").body, "a step failed although the file had new keys")
    server.stop()


def far_away():
    """The first file of changes that a restore needs arrives only after eight were asked for."""
    bucket = Bucket()
    server, model = with_orders(bucket)
    for _ in range(40):
        server.archived("orders")
        model.change(3)
    server.archived("orders")
    server.stop()
    asked, enough = set(), threading.Event()

    def mood(request):
        if "/changes/" in request.key:
            asked.add(request.key)
            if len(asked) >= 8:
                enough.set()
            if request.key.endswith("/0000000001.lz4") and not enough.wait(25):
                return 400, "OneByOne"
        return None
    bucket.mood, new = mood, Server()
    for moment in (None, list(model.moments)[20]):
        new.restores(bucket, "orders", moment, model.moments.get(moment, model.items))
    new.stop()


def private_ca():
    certificate, key = WORK + "/s3.pem", WORK + "/s3.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], capture_output=True, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    bucket = Bucket(tls=tls)
    server, _ = with_orders(bucket, ca_file=certificate)
    server.archived("orders")
    server.ctl("archive", "status", bucket.where, *bucket.options, status=6, says="AWS_CA_BUNDLE")
    server.ctl("archive", "status", bucket.where, *bucket.options, says="orders", env={"AWS_CA_BUNDLE": certificate})
    server.stop()


def retention():
    """Uploads need a checksum. Deletes are refused, in the words of several kinds of storage, and later leave only markers,
    which make pages of a list empty."""
    refusals, refused = [(403, "AccessDenied"), (409, "ObjectLockedByBucketPolicy"), (400, "InvalidRequest")], []

    def mood(request):
        if request.command == "PUT" and request.headers["Content-MD5"] != base64.b64encode(hashlib.md5(request.body).digest()).decode():
            return 400, "InvalidRequest"
        if request.command == "DELETE" and refusals:
            refused.append(request.key)
            return refusals[len(refused) % 3]
        if "list-type" in request.query and not request.query.get("continuation-token"):
            after = request.query.get("start-after", "")
            return 200, f"<IsTruncated>true</IsTruncated><NextContinuationToken>+ =/{after}</NextContinuationToken>".encode()
        request.query["start-after"] = request.query.get("continuation-token", "")[4:]
        return None
    bucket = Bucket(mood)
    bucket.objects.update({f"p/{folder}a+b c=d": b"" for folder in ("", "clusters/", "tables/")})  # of someone else
    server, model = with_orders(bucket, every="200ms", keep="400ms")
    until(lambda: len(refused) > 6, "old files are to be deleted")
    server.archived("orders")
    with open(server.work + "/log", encoding="utf-8") as f:
        log = f.read()
    check(log.count("cleanup_refused") == 1 and "cleanup:" not in log, "a retained file is logged once, and is no failure")
    oldest = min(k for k in list(bucket.objects) if "/backups/" in k)
    refusals.clear()
    until(lambda: oldest not in bucket.objects, "a file is deleted after its retention")
    server.stop()
    new = Server()
    new.restores(bucket, "orders", None, model.items)
    new.stop()


def virtual_host():
    """libcurl takes every name below localhost for the loopback address."""
    bucket = Bucket(lambda request: None if request.headers["Host"].startswith("b.localhost:") and request.path.startswith(("/p/", "/?"))
                    else (403, "SecondLevelDomainForbidden"))
    bucket.settings.update(endpoint=f"http://localhost:{bucket.server_port}", style="host")
    bucket.options = ["--s3-endpoint", f"http://b.localhost:{bucket.server_port}", "--s3-credentials", KEYS, "--s3-style", "host"]
    server, model = with_orders(bucket)
    server.archived("orders")
    server.restores(bucket, "orders", None, model.items)
    server.stop()


def role():
    """Keys are renewed while they are valid, with the current token; refusals are named."""
    state = {"identity": "first+jwt", "life": 4, "asked": 0}
    issued, identity = {}, WORK + "/identity"

    def sts(request):
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        state["asked"] += 1
        if state["asked"] == 1:
            return 400, "IDPCommunicationError"
        if "Authorization" in request.headers or form != {
                "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": env["AWS_ROLE_ARN"],
                "RoleSessionName": "kvs", "WebIdentityToken": state["identity"]}:
            return 400, "InvalidIdentityToken"
        token = f"{state['asked']}/{'t' * 5000}="
        issued[token] = state["life"]
        expires = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + state["life"]))
        return 200, (f"<Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>{token}"
                     f"</SessionToken><Expiration>{expires}</Expiration></Credentials>").encode()

    def rotate(text):
        with open(identity + ".new", "w", encoding="ascii") as f:
            f.write(text + "\n")
        os.rename(identity + ".new", identity)
        state["identity"] = text
    bucket, issuer = Bucket(lambda request: None if request.headers["x-amz-security-token"] in issued else (400, "ExpiredToken")), Bucket(sts)
    env = {"AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/kvs", "AWS_WEB_IDENTITY_TOKEN_FILE": identity,
           "AWS_ENDPOINT_URL_STS": issuer.settings["endpoint"], "AWS_ENDPOINT_URL_S3": bucket.settings["endpoint"]}
    del bucket.settings["credentials_file"]
    rotate("first+jwt")
    server, _ = with_orders(bucket, env)
    until(lambda: len(issued) >= 2, "the keys are renewed although they were never refused")
    state["life"] = 3600
    rotate("second")
    until(lambda: 3600 in issued.values(), "the new token is used")
    server.archived("orders")
    server.ctl("archive", "status", bucket.where, says="orders", env=env)

    state["identity"] = "third"
    server.archived("orders")
    server.ctl("archive", "status", bucket.where, status=5, says="InvalidIdentityToken", env=env)
    server.ctl("archive", "status", bucket.where, status=5, says="AWS_WEB_IDENTITY_TOKEN_FILE",
               env={**env, "AWS_WEB_IDENTITY_TOKEN_FILE": WORK + "/none"})
    issued.clear()
    until(lambda: "issued no keys" in server.report().get("error", ""), "the refusal of the role is reported")
    rotate("third")
    server.archived("orders")
    server.stop()


def bad_day():
    """A restore meets lists that are cut, endless or huge, an outage, and the loss of all files of a table."""
    bucket = Bucket()
    server, model = with_orders(bucket)
    server.send("POST", "/v1/tables", {"name": "users", "partitions": 1}, 201)
    server.archived("users")
    server.archived("orders")
    server.stop()
    new, asked = Server(), collections.Counter()
    restore = "restore", bucket.where, *bucket.options, "--dry-run"
    token = b"<NextContinuationToken>x</NextContinuationToken>"

    for page, complaint in ((b"<IsTruncated>true</IsTruncated>" + token, "does not end"), (b" " * (17 << 20), "too large")):
        bucket.mood = lambda request, page=page: None if request.key else (200, page)
        new.ctl(*restore, status=1, says=complaint)

    def mood(request):
        what = "list" if not request.key else "items" if "/items/" in request.key else "other"
        asked[what] += 1
        if what == "list" and asked[what] == 1:
            return 200, b"<ListBucketResult><IsTruncated>false</IsTruncated>"
        if what == "list":
            return 200, request.serve()[1] + token  # some storage has one on the last page, too
        return (503, "SlowDown") if what == "items" and asked[what] <= 5 else None
    bucket.mood = mood
    new.restores(bucket, "orders", None, model.items)

    bucket.objects = {key: content for key, content in bucket.objects.items() if "/users." not in key}
    new.ctl(*restore, status=1, says="users is left out")
    new.stop()


for case in (uploads, closed_connection, login_page, dropped_writes, deleted_table, expired_keys, far_away, private_ca, retention,
             virtual_host, role, bad_day):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        case()
print("moody storage is endured")
