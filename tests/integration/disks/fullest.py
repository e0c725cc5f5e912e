#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""When `kvsctl partitions recover` asks for a choice, given what a mock of the servers reports.

    fullest.py SOURCE_DIR BUILD_DIR"""
import http.server
import json
import subprocess
import sys
import threading

partition, named = {"id": 0, "leader": None}, []


class Mock(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps({"partitions": [partition]} if self.command == "GET" else partition).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        named.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))).get("node"))
        self.do_GET()


def log(epoch, length):
    return {"last_epoch": epoch, "leo": length, "items": length}


def recover(*logs, options=()):
    """Returns the server that it has named, or else its refusal."""
    partition["replica_status"] = [{"node": node} | one for node, one in zip("abc", logs)]
    done = subprocess.run([sys.argv[2] + "/bin/kvsctl", "partitions", "recover", "t", "--accept-data-loss", *options,
                           "--endpoint", f"http://127.0.0.1:{server.server_port}"], check=False, capture_output=True, text=True)
    assert done.returncode == (0 if named else 2), done
    return named.pop() if named else " ".join(done.stderr.split())


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Mock)
threading.Thread(target=server.serve_forever, daemon=True).start()
NEWER, LONGER = log(5, 110), log(4, 200)
assert "a has 110 items, b has 200 items, c has 110 items" in recover(NEWER, LONGER, NEWER)
assert recover(NEWER, LONGER, NEWER, options=["--from", "b"]) == "b"
# In all other cases the servers compare their logs.
assert recover(NEWER, LONGER, log(5, 200)) is None
assert recover(NEWER, log(4, 100), NEWER) is None
assert recover(NEWER, LONGER, {"state": "unreachable"}) is None
assert recover(NEWER, LONGER, log(0, 0)) is None
assert recover(NEWER) is None
