# SPDX-License-Identifier: MIT
"""A malicious server. Its table is named argv[1] and has argv[2] partitions. With another argument, it does not
return the cursor of a backup. Prints its port."""
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TABLE = {"name": sys.argv[1], "partitions": int(sys.argv[2])}
BEGUN = {"cursor": "b0" if len(sys.argv) == 3 else "", "items": 1, "leader_epoch": 1, "offset": 1}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def answer(self, status, body):
        body = json.dumps(body).encode() + b"\n"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path == "/v1/tables":
            self.answer(200, {"tables": [TABLE]})
        elif self.path == "/v1/nodes":
            self.answer(200, {"nodes": []})
        elif "/backup?" in self.path:
            self.answer(200, {"key": "what the server likes"})
        else:
            self.answer(404, {})

    def do_POST(self):
        self.answer(201, BEGUN)


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
