# SPDX-License-Identifier: MIT
"""kvsctl's memory does not grow with a table, and the recipe takes any change."""
import os
import re
import resource
import subprocess

import pytest
import wire
from harness import Single, shortly

MEMORY_BYTES = 48 << 20


def limited(stage, *words, **files):
    def limit():
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))

    is_measurable = not os.environ.get("KVS_SANITIZE")
    command = [*stage.kvsctl, *words]
    subprocess.run(
        command, check=True, preexec_fn=limit if is_measurable else None, **files
    )


@pytest.mark.parametrize("keys, members", [(1, 1_000_000), (50_000, 1)])
def test_much_data_needs_little_memory(stage, tmp_path, keys, members):
    source, target, file = stage.table(), stage.table(4), tmp_path / "export"
    commands = [
        ["SADD", key, "long" * 300, *range(at, min(at + 1000, members))]
        for key in range(keys)
        for at in range(0, members, 1000)
    ]
    for at in range(0, len(commands), 500):
        source.redis.pipeline(commands[at : at + 500])
    with file.open("wb") as out:
        limited(stage, "export", source.name, stdout=out)
    with file.open("rb") as given:
        limited(stage, "import", target.name, stdin=given)
    assert target.check()["keys"] == keys and target.redis("SCARD", 0) == members + 1


def test_the_recipe_for_a_copy(stage, source, build, tmp_path):
    def values(server):
        url = f"http://127.0.0.1:{server.address[1]}"
        lines = subprocess.check_output(
            [stage.kvsctl[0], "export", table.name, "--endpoint", url]
        )
        lines = re.sub(rb'"version":"[^"]*"', b"", lines).splitlines()
        return {(line[:30], len(line), line[-50:], hash(line)) for line in lines}

    def catch_up(mark):
        table.redis("SET", mark, 1)
        path = f"/v1/tables/{table.name}/items/{mark}"
        shortly(mark, lambda: other.ask("GET", path).status == 200 or watch.poll(), 600)

    table, other = stage.table(), Single((source, build))
    other.ask(
        "POST",
        "/v1/tables",
        f'{{"name": "{table.name}", "max_value_bytes": "16MiB"}}',
        wire.JSON,
    )
    manual = (source / "sdk/manual/recipes.md").read_text()
    script = re.search(r"copy.sh <<'END'\n(.*?)\nEND", manual, re.S)[1]
    env = os.environ | {
        "URL": stage.relay.url,
        "COPY": other.url,
    }
    env["PATH"] = f"{build}/bin:{env['PATH']}"
    words = [
        "watch",
        table.name,
        "--state",
        tmp_path / "cursor",
        "--after",
        "start",
        "--",
    ]
    words += ["bash", "-o", "pipefail", "-c", script.replace("carts", table.name)]
    with subprocess.Popen(
        [*stage.kvsctl, *words], env=env, stderr=subprocess.PIPE
    ) as watch:
        try:
            catch_up("begun")
            table.redis("MSET", *range(24_000))
            table.redis(
                "MSET", *(word for n in range(5) for word in (n, b"v" * (4 << 20)))
            )
            table.redis("SET", b"\xfe", b"\xfe" * (16 << 20), "EX", 9000)
            table.redis("SET", "nul", bytes(3 << 20))
            table.redis.pipeline(
                [["EXPIRE", 2, 9000], ["PERSIST", b"\xfe"], ["DEL", 4]]
            )
            catch_up("written")
            catch_up("handled")
            assert not watch.poll(), watch.stderr.read()
            differences = sorted(values(other) ^ values(stage.server))
            assert not differences
            table.redis("SADD", "large", *range(300))
            assert b"kvsctl redis copy" in watch.communicate(timeout=600)[1]
        finally:
            watch.kill()
    other.stop()
