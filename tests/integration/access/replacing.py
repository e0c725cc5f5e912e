# SPDX-License-Identifier: MIT
"""`kvsctl restore --replace` shows a table to no token that could not read it, unless it warns of that token.

    replacing.py SOURCE_DIR BUILD_DIR"""
import os
import subprocess
import sys

from world import TOKENS, Server, path, same, tls, with_tokens
from wire import expect, until


def kvsctl(*words: str) -> str:
    url = f"https://127.0.0.1:{server.address[1]}"
    return subprocess.run([os.path.join(sys.argv[2], "bin", "kvsctl"), *words, "--endpoint", url], check=True, text=True, capture_output=True,
                          env={"KVS_ENDPOINTS": url, "KVS_CA_FILE": path("ca.pem"), "KVS_TOKEN": TOKENS["admin"], "HOME": path("")}).stderr


def readable() -> list[str]:
    names = [table["name"] for table in server.http("GET", "/v1/tables", token=TOKENS["admin"]).json()["tables"]]
    return [name for name in names if server.http("GET", f"/v1/tables/{name}/items/k", token=token).status == 200]


server = Server(*tls(), *with_tokens())
server.create("orders", "orders-eu")
token = expect(server.http("POST", "/v1/tokens", {"name": "regions", "role": "writer", "tables": "orders-*"}, TOKENS["admin"]), 201).json()["token"]
until(lambda: readable() == ["orders-eu"], "the token is valid")
kvsctl("backup", path("monday"), "orders")
if "regions" not in kvsctl("restore", path("monday"), "orders", "--replace"):
    same(readable(), ["orders-eu"], "the tables that a token for orders-* reads")
server.stop()
print("replacing: as expected")
