# SPDX-License-Identifier: MIT
"""S3 storage that does what Amazon's may do, as a mock on loopback: it asks to slow down, loses responses, lets keys expire
and is far away. Or it has a private CA, retains files, has the bucket in its host name, or issues the keys of a role.

    moody.py SOURCE_DIR BUILD_DIR [CASE..]"""
import base64
import collections
import hashlib
import os
import ssl
import subprocess
import sys
import threading
import time
import urllib.parse

from world import INDEXES, WORK, Model, Server, check, shortly
from mocks import bucket as bucket_mock  # world.py has added its folder

KEYS = WORK + "/keys"


def issue(token):
    with open(KEYS, "w", encoding="ascii") as f:
        f.write(f"aws_access_key_id = id\naws_secret_access_key = secret\naws_session_token = {token}\n")


class Bucket(bucket_mock.Bucket):
    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.settings = {"to": self.where, "endpoint": self.url, "credentials_file": KEYS}
        self.options = ["--s3-endpoint", self.url, "--s3-credentials", KEYS]
        issue("first")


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
    shortly("the archive is on time", lambda: server.report().get("late") is False)
    bucket.mood = lambda request: (200, b"<html>Please log in</html>")
    model.change()
    shortly("the archive is late", lambda: server.report()["late"])
    server.stop()


def dropped_writes():
    """The storage begins to acknowledge new files without keeping them."""
    bucket = Bucket()
    server, model = with_orders(bucket, late_after="500ms")
    server.archived("orders")
    bucket.mood = lambda request: (200, b"") if request.command == "PUT" and request.key not in bucket.objects else None
    model.change()
    shortly("the archive is late", lambda: (r := server.report())["late"] and "has not kept it" in r.get("error", ""))
    check(server.range_of("orders").get("until", 0) <= max(model.moments), "what was dropped is promised")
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
    shortly("the table is pruned", lambda: not any("/users." in k for k in list(bucket.objects)))
    check("no table 'users'" not in server.log(), "deleting a table counts as a failure")
    shortly("the table is no longer listed", lambda: [r["name"] for r in server.ranges(bucket)] == ["orders"])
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
    shortly("the keys are refused", lambda: "check the credentials" in server.report().get("error", ""))
    issue("second")
    server.archived("orders")

    valid.append("third")
    issue("third")
    shortly("the error is gone", lambda: "error" not in server.report())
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
    shortly("old files are to be deleted", lambda: len(refused) > 6)
    server.archived("orders")
    with open(server.work + "/log", encoding="utf-8") as f:
        log = f.read()
    check(log.count("cleanup_refused") == 1 and "cleanup:" not in log, "a retained file is logged once, and is no failure")
    oldest = min(k for k in list(bucket.objects) if "/backups/" in k)
    refusals.clear()
    shortly("a file is deleted after its retention", lambda: oldest not in bucket.objects)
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
    shortly("the keys are renewed although they were never refused", lambda: len(issued) >= 2)
    state["life"] = 3600
    rotate("second")
    shortly("the new token is used", lambda: 3600 in issued.values())
    server.archived("orders")
    server.ctl("archive", "status", bucket.where, says="orders", env=env)

    state["identity"] = "third"
    server.archived("orders")
    server.ctl("archive", "status", bucket.where, status=5, says="InvalidIdentityToken", env=env)
    server.ctl("archive", "status", bucket.where, status=5, says="AWS_WEB_IDENTITY_TOKEN_FILE",
               env={**env, "AWS_WEB_IDENTITY_TOKEN_FILE": WORK + "/none"})
    issued.clear()
    shortly("the refusal of the role is reported", lambda: "issued no keys" in server.report().get("error", ""))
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
