# SPDX-License-Identifier: MIT
"""A standalone server that requires tokens."""
import hashlib
import os

import world
from world import WORK, shortly

OWN = {role: "kvs_" + os.urandom(20).hex() for role in ("admin", "operator")}


def write(name, text):
    with open(f"{WORK}/{name}", "w", encoding="ascii") as file:
        file.write(text)
    return f"{WORK}/{name}"


def sha256(token):
    return hashlib.sha256(token.encode()).hexdigest()


class Server(world.Server):
    """Requires tokens; requests are an admin's unless they name another."""

    def __init__(self, archive=None):
        super().__init__(archive)
        self.stop()
        lines = "".join(f"own-{role} {role} {sha256(token)} 2026-01-01 *\n" for role, token in OWN.items())
        self.sets += ("node.access.tokens_file=" + write("tokens", lines),
                      "node.access.cluster_secret_file=" + write("secret", "a-secret-of-this-cluster"))
        self.start()
        shortly("the server serves", lambda: self.ask("GET", "/v1/tokens").status == 200)

    def ask(self, verb, path, body=None, headers=(), token=OWN["admin"]):
        return super().ask(verb, path, body, (*headers, ("Authorization", "Bearer " + token)))

    def restore(self, *words, token=OWN["admin"], **more):
        return self.ctl("restore", *words, "--token-file", write("token", token), **more)

    def tokens(self):
        return {t["name"]: t for t in self.send("GET", "/v1/tokens")["tokens"]}

    def settings(self):
        return {s["name"]: (s["value"], s["origin"]) for s in self.send("GET", "/v1/configuration")["configuration"]}

    def is_new(self):
        return not self.tables() and not self.tokens() and all(o == "default" for _, o in self.settings().values())
