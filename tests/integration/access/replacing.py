# SPDX-License-Identifier: MIT
"""`kvsctl restore --replace` shows `orders` only to tokens that cover it, or that name the kept table.

    replacing.py SOURCE_DIR BUILD_DIR"""
import os

from world import TOKENS, Server, path, same, tls, with_tokens
from harness import shortly
from wire import expect


def kvsctl(*words: str) -> str:
    env = {"KVS_ENDPOINTS": server.url, "KVS_CA_FILE": path("ca.pem"), "KVS_TOKEN": TOKENS["admin"], "HOME": path("")}
    return server.kvsctl(*words, text=True, env=env).stderr


def readable(token: str) -> list[str]:
    names = [table["name"] for table in server.http("GET", "/v1/tables", token=TOKENS["admin"]).json()["tables"]]
    return [name for name in names if server.http("GET", f"/v1/tables/{name}/items/k", token=token).status == 200]


def covers(tables: str, *names: str) -> None:
    body = {"name": os.urandom(8).hex(), "role": "writer", "tables": tables}
    token = expect(server.http("POST", "/v1/tokens", body, TOKENS["admin"]), 201).json()["token"]
    shortly("the token is valid", lambda: server.http("GET", "/v1/whoami", token=token).status == 200)
    same(readable(token), list(names), f"the tables that {tables} reads")
    same([t["name"] for t in server.http("GET", "/v1/tables", token=token).json()["tables"]], list(names), f"the tables that {tables} lists")
    same(server.grpc("orders_replaced-2", token) == 0, "orders_replaced-2" in names, f"gRPC with {tables}")


server = Server(*tls(), *with_tokens())
server.create("orders", "orders_eu")
kvsctl("backup", path("monday"), "orders")
for _ in range(2):
    kvsctl("restore", path("monday"), "orders", "--replace")
covers("orders_*", "orders_eu")
covers("*_replaced")
covers("orders", "orders")
covers("orders_replaced", "orders_replaced")
covers("orders,orders_r*", "orders", "orders_replaced", "orders_replaced-2")
kvsctl("tables", "rename", "orders_replaced", "orders_old")
covers("orders_*", "orders_eu", "orders_old")
server.stop()
print("replacing: as expected")
