# SPDX-License-Identifier: MIT
"""A server whose config server does not give it its settings."""
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from asking import healthy, lines, suggestion
from harness import until

CODE = "config_server_silent"


class Handler(BaseHTTPRequestHandler):
    """The version never changes, so a request that waits for the next gets no response."""

    def do_GET(self):
        is_waiting = "after=" in self.path and not self.server.refuses.is_set()
        if is_waiting:
            self.server.refuses.wait()
        self.send_response(401 if self.server.refuses.is_set() else 200)
        self.end_headers()
        self.wfile.write(b'{"version":"1","config":{}}')

    def log_message(self, *words):
        pass


@pytest.fixture
def config():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.refuses = threading.Event()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.refuses.set()
        server.shutdown()


def test_refusal_is_a_suggestion_while_it_lasts(cluster, config):
    url = f"http://127.0.0.1:{config.server_port}"
    options = f"url={url}", "application=kvs", "required=false", "timeout=1s"
    (server,) = cluster(1, *("config_server." + option for option in options)).servers
    config.refuses.set()
    server.start()
    for _ in "before the first version", "after it":
        config.refuses.set()
        suggestion(server, CODE, f"{url} returned 401")
        healthy(server)
        config.refuses.clear()
        until("the suggestion is gone", lambda: not lines(server, "suggestions", CODE))
    assert server.log().count("config_server_changed") == 1
