# SPDX-License-Identifier: MIT
"""A token for one application gets nothing of another, on any route."""
import signal
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from harness import shortly
from sites import Site, commit

FILES = {
    "application.yml": "color: red",
    "application-prod.yml": "region: eu",
    "application-gateway.yml": "key: secret",
    "shop.yml": "spring.config.import: [parts/db.yml, more/]",
    "shop-prod.yml": "pool: 20",
    "shop-admin.yml": "key: secret",
    "shop-admin-prod.yml": "key: secret",
    "shop-admin.env": "KEY=secret",
    "shop-admin/application.yml": "key: secret",
    "shop-admin/key.pem": "secret",
    "shop.billing.yml": "key: secret",
    "shop/db.conf": "ours",
    "parts/db.yml": "host: a",
    "parts/db-prod.yml": "host: b",
    "parts/db-backup.yml": "key: secret",
    "more/shop-mail.yml": "key: secret",
    "shared/application.yml": "size: 1",
    "page.txt": "${key}",
}
APPLICATIONS = "shop-admin,shop-mail,db,db-backup,shared,application-gateway"
OURS = [
    "/v1/config/shop/prod",
    "/v1/config/shop/prod/main/changes?from=main",
    "/v1/config/shop/prod/main/files/shop-prod.yml",
    "/v1/config/shop/prod/main/files/shop/db.conf",
    "/v1/config/shop/prod/main/history/application-prod.yml",
    "/shop/prod",
    "/shop-prod.yml",
    "/shop/prod/main/page.txt",
]
THEIRS = [
    "/v1/config/shop-admin/default",
    "/v1/config/shop/admin",
    "/v1/config/shop/prod,admin-prod/main",
    "/v1/config/shop/admin/main/changes?from=main",
    "/v1/config/shop/gateway",
    "/v1/config/shop/backup",
    "/v1/config/shop/mail",
    "/v1/config/shop/shop-admin",
    "/v1/config/shop/prod/main/files/shop-admin.yml",
    "/v1/config/shop/prod/main/files/shop-admin.env",
    "/v1/config/shop/prod/main/files/shop-admin/key.pem",
    "/v1/config/shop/prod/main/files/shop.billing.yml",
    "/v1/config/shop/prod/main/history/shop-admin.yml",
    "/shop/admin",
    "/shop/admin-prod/main",
    "/shop-admin.json",
    "/main/shop-admin.properties",
    "/shop/admin/main/shop.env",
    "/shop/admin/main/page.txt",
    "/shop/prod/shop-admin.yml?useDefaultLabel",
]


class Guarded:
    """A server with a token for all applications, and one for `shop`."""

    def __init__(self, build: Path, file: Path, serve: Callable[..., Site]) -> None:
        self.kvsd, self.file, self.count = build / "bin/kvsd", file, 0
        self.admin, self.shop = self.token(None), self.token("shop")
        self.site = serve(
            node=[f"node.access.tokens_file={file}"],
            token=self.admin,
            search_paths="[shared, '{application}', '{profile}']",
        )

    def token(self, tables: str | None) -> str:
        self.count += 1
        rights = ["--role=viewer", f"--tables={tables}"] if tables else ["--role=admin"]
        words = [
            "token",
            "new",
            f"--name=t{self.count}",
            f"--file={self.file}",
            *rights,
        ]
        return subprocess.check_output([self.kvsd, *words], text=True).strip()

    def add(self, tables: str) -> str:
        """Returns a new token, once the server knows it."""
        token = self.token(tables)
        self.site.process.send_signal(signal.SIGHUP)
        shortly("a reload", lambda: self.get("/v1/config", token).status == 200)
        return token

    def get(self, route: str, token: str) -> Any:
        return self.site.get(route, ("Authorization", "Bearer " + token))


@pytest.fixture
def guarded(
    build: Path, tmp_path: Path, origin: Path, serve: Callable[..., Site]
) -> Guarded:
    commit(origin, FILES)
    return Guarded(build, tmp_path / "tokens", serve)


def test_every_route(guarded: Guarded) -> None:
    for route in THEIRS:  # fills the cache while nobody else owns the files
        guarded.get(route, guarded.shop)
    other = guarded.add(APPLICATIONS)
    for route in THEIRS:
        assert guarded.get(route, guarded.admin).status == 200, route
        answer = guarded.get(route, guarded.shop)
        assert answer.status == 403 and b"secret" not in answer.body, route
    for route in OURS:
        answer = guarded.get(route, guarded.shop)
        assert answer.status == 200 and b"secret" not in answer.body, route
    assert b"secret" in guarded.get("/v1/config/shop-admin/prod", other).body
    listed = guarded.get("/v1/config/applications", guarded.shop).json()
    assert listed["applications"][1:] == [
        {"name": "shop", "profiles": ["default", "prod"]}
    ]
    assert b'"shop-admin"' in guarded.get("/v1/config/applications", other).body


def test_patterns(guarded: Guarded) -> None:
    def statuses() -> list[int]:
        routes = "/shop/prod", "/shop/admin-prod"
        return [guarded.get(route, guarded.shop).status for route in routes]

    wide = guarded.add("shop*")
    guarded.add("*")
    assert statuses() == [200, 200]
    guarded.add("shop-adm*")
    assert statuses() == [200, 403]
    assert guarded.get("/shop/admin-prod", wide).status == 200


def test_token_that_is_added_during_a_wait(guarded: Guarded, origin: Path) -> None:
    version = guarded.get("/v1/config/shop/new", guarded.shop).json()["version"]
    with ThreadPoolExecutor() as pool:
        route = f"/v1/config/shop/new?after={version}&wait=30s"
        waiting = pool.submit(guarded.get, route, guarded.shop)
        guarded.add("shop-new")
        commit(origin, {"shop-new.yml": "key: secret"})
        guarded.site.refresh()
        assert waiting.result().status == 403


def test_status_quotes_no_value_of_others(guarded: Guarded, origin: Path) -> None:
    wrong = "plugins.service.config.depth: "
    guarded.add("shop-admin")
    commit(origin, {"shop-admin.yml": wrong + "secret", "shop-eu.yml": wrong + "ours"})
    assert "secret" in guarded.site.problems()["shop-admin.yml"]["detail"]
    status = guarded.get("/v1/config", guarded.shop).body
    assert b"ours" in status and b"secret" not in status


def test_grant_names_an_application(guarded: Guarded) -> None:
    grant = "node.access.grants=['viewer shop-admin certificate user admin']"
    guarded.site.sets = (*guarded.site.sets, grant, "plugins.access.certificate={}")
    guarded.site.restart()
    assert guarded.get("/shop/admin", guarded.shop).status == 403


def test_token_that_is_deleted_with_an_editor_for_latin_1(guarded: Guarded) -> None:
    gone = guarded.add("mail")
    lines = guarded.file.read_bytes().splitlines(keepends=True)
    guarded.file.write_bytes(b"".join(lines[:-1]) + b"# gel\xf6scht\n")
    guarded.site.process.send_signal(signal.SIGHUP)
    shortly("a refusal", lambda: guarded.get("/v1/config", gone).status == 401)
    assert guarded.get("/shop/prod", guarded.shop).status == 200
