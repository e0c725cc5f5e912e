# SPDX-License-Identifier: MIT
"""Archives on a real S3 server: the story, the kills and the cluster of the other tests, and what only S3 can get wrong.

    s3.py SOURCE_DIR BUILD_DIR

The server is SeaweedFS: `weed` from the PATH, or else from conda-forge, installed with micromamba in the build folder."""
import atexit
import collections
import http.client
import http.server
import os
import re
import subprocess
import sys
import threading

sys.path.append(sys.argv[1] + "/tests/lib")
import seaweed

WEED = seaweed.find(sys.argv[2])  # before world.py, which cleans the environment
if WEED is None:
    print("s3.py: skipped: it needs SeaweedFS (weed), or micromamba to install it")
    sys.exit(77)

import kills
import story
from world import INDEXES, WORK, Model, Server, check, shortly

ID, SECRET = "kvs-test", "a/secret+with=signs"
CREDENTIALS = WORK + "/credentials"


def write_credentials(secret):
    with open(CREDENTIALS, "w", encoding="ascii") as f:
        f.write(f"[default]\r\naws_access_key_id = {ID}\r\naws_secret_access_key = {secret}\r\n\r\n"
                "[other]\naws_secret_access_key = wrong\n")


def curl(verb, path, *more):
    return subprocess.run(["curl", "-sf", "--max-time", "60", "-X", verb, "--aws-sigv4", "aws:amz:us-east-1:s3", "-u",
                           f"{ID}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *more, ENDPOINT + path],
                          capture_output=True, text=True, check=False)


def start_weed():
    """Returns the port of its S3 interface."""
    weed, port = seaweed.start(WEED, WORK, "127.0.0.1", ID, SECRET)
    atexit.register(lambda: (weed.kill(), weed.wait()))
    return port


class Bucket:
    """An archive in S3, like world.Folder."""

    def __init__(self, prefix, endpoint=None):
        self.prefix, self.where, self.env = prefix, "s3://backups/" + prefix, {}
        self.settings = {"to": self.where, "endpoint": endpoint or ENDPOINT, "credentials_file": CREDENTIALS}
        self.options = ["--s3-endpoint", ENDPOINT, "--s3-credentials", CREDENTIALS]

    def files(self, pattern="*.lz4"):
        listed = curl("GET", "/backups?list-type=2&prefix=" + self.prefix).stdout
        names = [key[len(self.prefix) + 1:] for key in re.findall("<Key>([^<]*)", listed)]
        return sorted(n for n in names if re.fullmatch(pattern.replace("*", ".*"), n))

    def kill_at_each_step(self, server):
        Killer.victim = server

    def killed_at(self):
        return set(Killer.points)

    def spare(self):
        Killer.victim = None


class Killer(http.server.BaseHTTPRequestHandler):
    """Passes requests on, and kills the server at the points that steps.c describes. After a step, that is before the
    server has the response."""
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    counts, points, victim = collections.defaultdict(collections.Counter), set(), None

    def kills(self, when, step):
        if Killer.victim is None or not step.endswith(("-1", "-2")) or f"{when}-{step}" in self.points:
            return False
        self.points.add(f"{when}-{step}")
        Killer.victim.process.kill()
        self.close_connection = True
        return True

    def step(self):
        place = re.search("backups|items|changes|clusters|kvs-archive", self.path.removeprefix("/backups"))
        if self.command == "GET" or place is None or Killer.victim is None:
            return ""
        action = "remove" if self.command == "DELETE" else "create" if "If-None-Match" in self.headers else "replace"
        counts = self.counts[Killer.victim.process.pid]
        counts[action, place[0]] += 1
        return f"{action}-{place[0]}-{counts[action, place[0]]}"

    def do_GET(self):
        body, step = self.rfile.read(int(self.headers.get("Content-Length", 0))), self.step()
        if self.kills("before", step):
            return
        onward = http.client.HTTPConnection("127.0.0.1", PORT)
        onward.request(self.command, self.path, body, dict(self.headers))
        response = onward.getresponse()
        body = response.read()
        onward.close()
        if not self.kills("after", step):
            self.send_response(response.status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_PUT = do_DELETE = do_GET

    def log_message(self, *_):
        pass


def refusals():
    """Wrong credentials and a missing bucket are named, and the archiver recovers when its file is corrected."""
    archive = Bucket("refusals")
    write_credentials("wrong")
    server = Server(archive)
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1, "indexes": INDEXES}, 201)
    shortly("the credentials are refused", lambda: "check the credentials" in server.report().get("error", ""))
    server.ctl("restore", archive.where, *archive.options, status=5, says="check the credentials")
    write_credentials(SECRET)
    server.archived("orders")
    server.ctl("restore", "s3://nothing/shop", *archive.options, status=5, says="there is no bucket 'nothing'")
    server.ctl("restore", "s3://backups/nothing", *archive.options, status=1, says="there is no archive at")

    model = Model(server, "orders")
    for _ in range(1010):  # a list has at most 1,000 names
        model.change(1)
        server.archived("orders")
        model.moments.clear()
    model.write(*({"op": "put", "key": b"%d" % i, "value": model.random.randbytes(900000)} for i in range(8)))
    server.archived("orders")
    server.stop()
    check(curl("DELETE", f"/backups/refusals/{archive.files('clusters/*')[0]}").returncode == 0, "DELETE")
    new = Server()
    new.restores(archive, "orders", None, model.items)
    check(curl("DELETE", f"/backups/refusals/{archive.files('*/changes/*')[5]}").returncode == 0, "DELETE")
    new.ctl("restore", archive.where, *archive.options, status=1, says="0000000005.lz4' is missing")
    check(not new.tables(), "a table was created")
    new.stop()


PORT = start_weed()
ENDPOINT = f"http://127.0.0.1:{PORT}"
write_credentials(SECRET)
shortly("the bucket is created", lambda: curl("PUT", "/backups").returncode == 0)
shortly("the bucket accepts a file", lambda: curl("PUT", "/backups/first", "-d", "x").returncode == 0)
story.tell(Bucket("story"))
proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Killer)
proxy.handle_error = lambda *_: None  # connections of killed servers
threading.Thread(target=proxy.serve_forever, daemon=True).start()
kills.kill_everywhere(Bucket("kills", f"http://127.0.0.1:{proxy.server_port}"))
refusals()
subprocess.run(["bash", os.path.dirname(__file__) + "/cluster.sh", *sys.argv[1:3], "s3://backups/a/longer/prefix/"],
               env={**os.environ, "AWS_ENDPOINT_URL": ENDPOINT, "AWS_ACCESS_KEY_ID": ID, "AWS_SECRET_ACCESS_KEY": SECRET},
               check=True)
print("S3: as expected")
