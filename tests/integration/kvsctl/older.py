# SPDX-License-Identifier: MIT
"""A server of 0.5.0, as far as kvsctl asks before it writes. It has the table notes, and accepts no write. Prints its port."""
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TABLE = {"name": "notes", "partitions": 1, "max_value_bytes": 1024}
ANSWERS = {"/v1/cluster": {"feature_level": 5, "nodes": {"active": 1}}, "/v1/tables": {"tables": [TABLE]}, "/v1/tables/notes": TABLE}


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        body = json.dumps(ANSWERS.get(self.path, {})).encode()
        self.send_response(200 if self.path in ANSWERS else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
