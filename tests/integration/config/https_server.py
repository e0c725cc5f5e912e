#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Serves a directory to git over https, with a password: https_server.py DIRECTORY CERTIFICATE KEY USER:PASSWORD..

Prints its port, and ends when its standard input does."""
import base64
import functools
import http.server
import ssl
import sys
import threading


class Handler(http.server.SimpleHTTPRequestHandler):
    secrets = ["Basic " + base64.b64encode(login.encode()).decode() for login in sys.argv[4:]]

    def do_GET(self):
        if self.headers.get("Authorization") in self.secrets:
            super().do_GET()
            return
        self.send_response(401)
        self.send_header("WWW-Authenticate", 'Basic realm="git"')
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(
    ("127.0.0.1", 0), functools.partial(Handler, directory=sys.argv[1]))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[2], sys.argv[3])
server.socket = context.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
print(server.server_address[1], flush=True)
sys.stdin.read()
