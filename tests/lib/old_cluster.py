# SPDX-License-Identifier: MIT
"""A server of an old release, as far as it reports its health. It knows no other method."""
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@contextmanager
def old_cluster(level: int | None) -> Iterator[tuple[str, list[str]]]:
    """Yields its URL, and the list of its requests. The first release reports no level."""
    cluster = {"status": "healthy", "cluster_id": "c", "reasons": []}
    answers: dict[str, object] = {
        "/v1/cluster": cluster | ({} if level is None else {"feature_level": level}),
        "/v1/quorum": {"id": "a", "leader": "a", "members": []},
        "/v1/metadata": {"version": 1, "nodes": [], "tables": [], "partitions": []},
    }
    requests: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            pass

        def do_GET(self) -> None:
            requests.append(f"{self.command} {self.path}")
            unknown = {"code": "resource_not_found", "retryable": False}
            body = json.dumps(answers.get(self.path, unknown)).encode()
            self.send_response(200 if self.path in answers else 404)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_PUT = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()
