# SPDX-License-Identifier: MIT
"""The requests of a browser to the dashboard, each on a new connection."""
import contextlib
import http.client
import json

from protocols import reaching
from verdict import soon


class Browser:
    def __init__(self, cluster):
        self.cluster, self.headers = cluster, {"KVS-Dashboard": "1"}

    def ask(self, request, body=None):
        context = self.cluster.links.context
        link = http.client.HTTPSConnection("kvs-lb", 9207, timeout=60, context=context)
        with reaching(request), contextlib.closing(link):
            link.request(*request.split(), body and json.dumps(body), self.headers)
            answer = link.getresponse()
            said = json.load(answer)
        soon(answer.status < 300, f"{request}: {said}")
        if cookie := answer.getheader("Set-Cookie"):
            self.headers["Cookie"] = cookie.split(";")[0]
        return said

    def sign_in(self):
        password = (self.cluster.reader / "alice.token").read_text().strip()
        self.ask("POST /session", {"name": "alice", "password": password})
        return self

    def run(self, kind, **settings):
        request = f"GET /{kind}/{self.ask(f'POST /{kind}', settings)['id']}"
        self.cluster.until(lambda: self.ask(request)["state"] == "running", False)
        return self.ask(request)
