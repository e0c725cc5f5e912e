# SPDX-License-Identifier: MIT
"""`kvsctl restore --replace` does not show `orders` to a token for `orders-*`, and warns of a token to which it does.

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
token, _ = (expect(server.http("POST", "/v1/tokens", {"name": name, "role": "writer", "tables": tables}, TOKENS["admin"]), 201).json()["token"]
            for name, tables in (("regions", "orders-*"), ("snakes", "orders_*")))
until(lambda: readable() == ["orders-eu"], "the token is valid")
kvsctl("backup", path("monday"), "orders")
for more in ["--dry-run"], []:
    said = kvsctl("restore", path("monday"), "orders", "--replace", *more)
    same([name for name in ("regions", "snakes") if name in said], ["snakes"], "the tokens of which it warns")
same(readable(), ["orders-eu"], "the tables that a token for orders-* reads")
server.stop()
print("replacing: as expected")
