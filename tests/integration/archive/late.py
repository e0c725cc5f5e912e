# SPDX-License-Identifier: MIT
"""An archive that cannot be written is loud, holds back no write, and catches up by itself.

    late.py SOURCE_DIR BUILD_DIR"""
import http.server
import os
import threading

from world import INDEXES, Folder, Model, Server, check, shortly
import ports  # world.py has added its folder


def metric(server, name):
    return next(float(line.split()[1]) for line in server.ask("GET", "/metrics").body.decode().splitlines()
                if line.startswith(name + " "))


def reasons(server):
    return [r["code"] for r in server.send("GET", "/v1/cluster")["reasons"]]


def is_loud(server, says):
    shortly(f"the archive is late: {says}", lambda: says in server.report().get("error", "") and reasons(server) == ["archive_late"] and
            metric(server, "kvs_backup_late") == 1)
    check(metric(server, "kvs_backup_failures_total") > 0 and "archive_failed" in server.log(), "no failure is counted")


def recovers(server):
    shortly("the archive is on time",
            lambda: not reasons(server) and "error" not in server.report() and metric(server, "kvs_backup_late") == 0)


def with_a_folder():
    archive = Folder("unmounted/archive")
    server = Server(archive, env=archive.env, late_after="1s")
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 2, "indexes": INDEXES}, 201)
    model = Model(server, "orders")
    is_loud(server, "No such file or directory")
    server.ctl("archive", "status", "-o", "table", status=8, says="but is late")
    server.ctl("cluster", "status", "-o", "table", status=8, says=" archive status")
    os.mkdir(os.path.dirname(archive.where))
    recovers(server)
    server.archived("orders")

    os.mkdir(archive.steps + "/full")
    while_full = model.change()
    is_loud(server, "No space left on device")
    model.change()
    os.rmdir(archive.steps + "/full")
    recovers(server)
    server.archived("orders")
    server.stop()

    # The journal moves on without the archive.
    server.sets += ("plugins.persistence.wal.segment_size=1MiB", "plugins.persistence.wal.keep_size=0")
    os.mkdir(archive.steps + "/full")
    server.start()
    cursor = server.send("GET", "/v1/tables/orders/changes")["next"]

    def is_gone():
        model.write(*({"op": "put", "key": b"%d" % i, "value": model.random.randbytes(400000)} for i in range(8)))
        server.ctl("snapshot")
        return server.ask("GET", "/v1/tables/orders/changes?max_bytes=1&after=" + cursor).status == 410
    in_gap = model.change()
    shortly("the journal drops changes", is_gone)
    shortly("the archiver notices the gap", lambda: "archive_gap" in server.log())
    os.rmdir(archive.steps + "/full")
    recovers(server)
    server.archived("orders")
    server.stop()

    new = Server()
    new.restores(archive, "orders", while_full, model.moments[while_full])
    new.ctl("restore", archive.where, "orders", "--at", in_gap, status=1, says=", and from ")
    new.restores(archive, "orders", None, model.items)
    new.stop()


class Careless(http.server.BaseHTTPRequestHandler):
    """S3 storage that accepts every write. It never responds below /hangs, and cuts lists below /short."""
    has_hung = threading.Event()

    def do_GET(self):
        if self.path.startswith("/hangs"):
            self.has_hung.set()
            self.rfile.read()
        elif self.path.startswith("/short"):
            self.reply(200, b"<IsTruncated>true</IsTruncated>" if "?" in self.path else b"kvs-archive-1\n")
        else:
            self.reply(404, b"<Error><Code>NoSuchKey</Code></Error>")

    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(200, b"")

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def with_bad_storage():
    storage = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Careless)
    threading.Thread(target=storage.serve_forever, daemon=True).start()
    place = Folder("unused")

    def server_of(bucket, port):
        place.settings = {"to": "s3://" + bucket, "endpoint": f"http://127.0.0.1:{port}", "access_key_id": "id",
                          "secret_access_key": "not-for-the-log"}
        return Server(place, late_after="100ms")

    for port, says in ((ports.reserve(), "cannot reach"), (storage.server_port, "ignores If-None-Match")):
        server = server_of("bucket", port)
        is_loud(server, says)
        check("not-for-the-log" not in server.log() + server.ask("GET", "/v1/plugins").body.decode(), "the secret shows")
        server.stop()
    server = server_of("hangs", storage.server_port)
    shortly("an archiver that hangs is late", lambda: Careless.has_hung.is_set() and reasons(server) == ["archive_late"])
    server.ctl("archive", "status", "s3://short", "--s3-endpoint", place.settings["endpoint"], status=1,
               says="did not return a whole list", env={"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"})
    server.stop()


with_a_folder()
with_bad_storage()
print("a late archive is loud")
