# SPDX-License-Identifier: MIT
"""`kvsctl restore --replace` does not show `orders` to a token for `orders-*`, and warns of a token to which it does.

    replacing.py SOURCE_DIR BUILD_DIR"""

from world import TOKENS, Server, path, same, tls, with_tokens
from harness import shortly
from wire import expect


def kvsctl(*words: str) -> str:
    env = {"KVS_ENDPOINTS": server.url, "KVS_CA_FILE": path("ca.pem"), "KVS_TOKEN": TOKENS["admin"], "HOME": path("")}
    return server.kvsctl(*words, text=True, env=env).stderr


def readable() -> list[str]:
    names = [table["name"] for table in server.http("GET", "/v1/tables", token=TOKENS["admin"]).json()["tables"]]
    return [name for name in names if server.http("GET", f"/v1/tables/{name}/items/k", token=token).status == 200]


server = Server(*tls(), *with_tokens())
server.create("orders", "orders-eu")
token, _ = (expect(server.http("POST", "/v1/tokens", {"name": name, "role": "writer", "tables": tables}, TOKENS["admin"]), 201).json()["token"]
            for name, tables in (("regions", "orders-*"), ("snakes", "orders_*")))
shortly("the token is valid", lambda: readable() == ["orders-eu"])
kvsctl("backup", path("monday"), "orders")
for more in ["--dry-run"], []:
    said = kvsctl("restore", path("monday"), "orders", "--replace", *more)
    same([name for name in ("regions", "snakes") if name in said], ["snakes"], "the tokens of which it warns")
same(readable(), ["orders-eu"], "the tables that a token for orders-* reads")
server.stop()
print("replacing: as expected")
