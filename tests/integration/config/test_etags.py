# SPDX-License-Identifier: MIT
"""An ETag changes whenever the body does, also if the commit is the same."""
from sites import commit, git

OWN = "/v1/config/shop/prod"
ROUTES = [OWN, OWN + "/v1", "/shop/prod", "/shop-prod.yml", "/shop/prod/main/a.conf"]


def etags(site, routes):
    return {route: site.get(route).header("ETag") for route in routes}


def statuses(site, known):
    return {site.get(r, ("If-None-Match", etag)).status for r, etag in known.items()}


def test_settings(serve, origin, tmp_path):
    keys = [tmp_path / name for name in "ab"]
    for key in keys:
        key.touch(0o600)
        key.write_text(key.name * 64)
    commit(origin, {"a.conf": "${db} ${pool} ${pass}", "sub/shop.yml": "pool: 2"})
    site = serve(overrides="{db: east}", cipher_key_file=keys[0])
    sealed = site.ask("POST", "/v1/config/seal", "hush").body.decode()
    commit(origin, {"shop.yml": f"pool: 1\npass: '{sealed}'"})
    git(origin, "tag", "v1")
    site.refresh()
    known = etags(site, ROUTES)
    assert statuses(serve(**site.settings), known) == {304}
    changes = {"overrides": "{db: west}", "search_paths": "sub"}
    for name, value in changes.items():
        site.restart(**{name: value})
        assert statuses(site, known) == {200}, name
        known = etags(site, ROUTES)
    site.restart(cipher_key_file=keys[1])
    own = {route: known.pop(route) for route in (OWN, OWN + "/v1")}
    assert statuses(site, own) == {409} and statuses(site, known) == {200}


def test_comparison_with_a_branch_that_moves(serve, origin):
    git(origin, "branch", "old", commit(origin, {"shop.yml": "pool: 1"}))
    commit(origin, {"shop.yml": "pool: 2"})
    site = serve()
    route = OWN + "/main/changes?from=old"
    before = site.get(route).header("ETag")
    git(origin, "branch", "-f", "old")
    site.refresh()
    assert site.get(route).header("ETag") != before


def test_long_poll_names_the_etag_of_the_body(serve, origin):
    version = commit(origin, {"shop.yml": "pool: 1"})
    git(origin, "tag", "v1")
    site = serve()
    for route in (OWN, OWN, OWN + "/v1"):  # the second one is cached
        answer = site.get(f"{route}?after={version}&wait=1ms")
        assert answer.status == 304
        assert answer.header("ETag") == site.get(route).header("ETag")
    for route in ("/v1/config/none/prod", "/v1/config/none/prod/v1"):
        assert site.get(f"{route}?after={version}&wait=1ms").status == 304
