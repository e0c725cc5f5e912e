# SPDX-License-Identifier: MIT
"""The results of `kvsd --check`, and what a reload does with the same settings."""
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest
from harness import RAFT, Cluster, Version, filled, named, until
from ports import reserve

TYPO = "plugins.service.storage.replication.transport=gprc"


@pytest.fixture
def server(source, build, tmp_path):
    (tmp_path / "etc/conf.d").mkdir(parents=True)
    shutil.copy(source / "etc/standalone.yaml", tmp_path / "etc")
    with Cluster(1, version=Version(str(tmp_path), str(build))) as c:
        yield filled(c, "notes")[0]


def check(s, *settings):
    more = [word for setting in settings for word in ("--set", setting)]
    words = [*s.process.args, *more, "--check"]
    done = subprocess.run(words, capture_output=True, text=True)
    return done.returncode, done.stderr


def reload(s, text):
    Path(s.cluster.source, "etc/conf.d/a.yaml").write_text(text + "\n")
    s.process.send_signal(signal.SIGHUP)


def test_three_results_and_no_change(server, tmp_path):
    assert check(server) == (0, ""), "its ports are its own"
    server.stop()
    files = {p: p.stat().st_mtime_ns for p in Path(server.data).rglob("*")}
    status, said = check(server, "node.id=other")
    assert status == 2 and "belongs to node 'a'" in said and "serve" not in said
    settings = tmp_path / "etc/standalone.yaml"
    settings.write_text(settings.read_text().replace("btree: {}", ""))
    status, said = check(server)
    assert status == 2 and "index.btree" in said and "could not serve" in said
    assert check(server, f"node.data_dir={tmp_path}/none") == (0, "")
    assert not (tmp_path / "none").exists()
    assert files == {p: p.stat().st_mtime_ns for p in Path(server.data).rglob("*")}
    facts = Path(server.data, "facts")
    facts.write_text(facts.read_text().replace("btree", "btrex"))
    assert check(server) == (0, ""), "damaged facts are none"


def test_settings_for_another_machine_get_a_warning(server, tmp_path):
    trail = f"plugins.access.audit.file={tmp_path}/none/trail"
    assert check(server, trail)[0] == 2
    status, said = check(server, trail, f"node.data_dir={tmp_path}/none")
    assert status == 0 and "warning: plugins.access.audit.file" in said


def test_data_directory_that_is_a_file(server):
    assert check(server, f"node.data_dir={server.data}/format")[0] == 2


def test_port_that_storage_servers_call(server, source, build, tmp_path):
    moved = f"plugins.transport.rest.listen=127.0.0.1:{reserve()}"
    assert check(server, moved) == (0, "")
    (tmp_path / "b/etc").mkdir(parents=True)
    shutil.copy(source / "etc/storage.yaml", tmp_path / "b/etc/standalone.yaml")
    metadata = "plugins.service.storage.metadata="
    own = ("node.id=b", metadata + server.url, "plugins.transport.rest.advertise=[]")
    grpc = "plugins.transport.grpc={listen: '127.0.0.1:0', advertise: []}"
    with Cluster(1, *own, grpc, version=Version(str(tmp_path / "b"), str(build))) as c:
        until("a refusal", lambda: "other servers call" in check(server, moved)[1])
        dead = ",".join(f"http://127.0.0.1:{reserve()}" for _ in range(5))
        for wrong in (f"[{dead}]", server.url.replace("http", "https")):
            until(wrong, lambda: check(c.any(), metadata + wrong)[0] == 2)


def test_doubtful_setting_still_starts(server):
    status, said = check(server, TYPO)
    assert status == 0 and "warning" in said and "gprc" in said
    server.stop()
    server.start(TYPO)
    server.cluster.wait_whole()
    assert "settings_doubtful" in server.log()
    until("a suggestion", lambda: "gprc" in str(server.must("GET", "/v1/cluster")))


def test_reload_opens_no_port_that_a_start_refuses(server):
    port = int(server.raft.split(":")[1])
    assert check(server, f"{RAFT}listen=*:{port}")[0] == 2
    reload(server, "plugins: {consensus: {raft: {listen: '*:%d'}}}" % port)
    named(server, "a", "settings_invalid")
    until("the refusal", lambda: "reload_refused" in server.log())
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


def test_fault_ends_when_the_port_is_free(server):
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = "127.0.0.1:%d" % other.getsockname()[1]
        reload(server, "plugins: {transport: {grpc: {listen: '%s'}}}" % address)
        named(server, "a", "settings_invalid")
    server.cluster.wait_whole()


@pytest.mark.parametrize("options, status", [("{}", 0), ("{rejoyn: true}", 2)])
def test_part_may_name_a_plugin_of_another_machine(build, tmp_path, options, status):
    part = tmp_path / "part.yaml"
    part.write_text("plugins: {service: {report: {a: 1}, storage: %s}}" % options)
    words = [build / "bin/kvsd", "--check-part", part]
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == status
    assert "warning: plugins.service.report" in done.stderr


def printed(s, name, *settings):
    more = [word for setting in settings for word in ("--set", setting)]
    words = [*s.process.args, *more, "--print-config"]
    done = subprocess.run(words, capture_output=True, text=True, check=True)
    return next(
        line for line in done.stdout.splitlines() if line.startswith(name + ":")
    ).split()[1:]


def test_later_spelling_wins(server, tmp_path):
    tokens = tmp_path / "tokens"
    subprocess.run(
        [server.process.args[0], "token", "new", "--role=admin", f"--file={tokens}"],
        check=True,
    )
    name, file = "node.access.tokens_file", tmp_path / "etc/conf.d/a.yaml"
    server.stop()
    file.write_text(
        f"node:\n  access: {{open_metrics: true}}\n  access.tokens_file: {tokens}\n"
    )
    assert printed(server, name) == [str(tokens), "#", f"{file}:3:23"]
    assert printed(server, name, name + "=") == ['""', "#", "--set"]
    assert check(server, name + "=") == (0, "")
    assert check(server, f"{name}={tmp_path}/none")[0] == 2


def test_variable_within_a_default(server, tmp_path, monkeypatch):
    monkeypatch.setenv("INNER", "debug")
    file = tmp_path / "etc/conf.d/a.yaml"
    file.write_text("node.log.level: ${OUTER:-${INNER}}\n")
    assert printed(server, "node.log.level") == [
        "debug",
        "#",
        f"{file}:1:17",
        "(environment",
        "INNER)",
    ]


def test_ambiguous_data_directory_is_not_created(
    source: Path, build: Path, tmp_path: Path
) -> None:
    words = [str(build / "bin/kvsd"), "-c", str(source / "etc/standalone.yaml")]
    words += ["--set=plugins.transport.rest.listen=127.0.0.1:0"]
    words += ["--set=node.data_dir=${OUTER:-${INNER}}"]
    env = {"OUTER": str(tmp_path / "data")}
    done = subprocess.run(
        words, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=60
    )
    assert done.returncode == 2 and "could start without its data" in done.stderr
    assert not list(tmp_path.iterdir())


def test_a_mistake_brings_no_overridden_value_back(server, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    for file in old, new:
        words = ["token", "new", "--role=admin", f"--file={file}"]
        subprocess.run([server.process.args[0], *words], check=True)
    later = f"node.access.tokens_file={new}"
    server.stop()
    (tmp_path / "etc/conf.d/a.yaml").write_text(
        f"node: {{access: {{}}, access.tokens_file: {old}, log: {{}}, log.level: info}}"
    )
    assert check(server, later, "node.log.level=wran")[0] == 2
    server.start(later)
    until("a refusal", lambda: server.ask("GET", "/v1/tables")[0] == 401)
    new.unlink()
    server.process.send_signal(signal.SIGHUP)
    until("no reload", lambda: "reload_refused" in server.log())
    server.stop()
    assert check(server)[0] == 2


def test_two_spellings_of_the_key_file_are_refused(server, tmp_path):
    for name in "ab":
        (tmp_path / name).write_text(name * 64)
        (tmp_path / name).chmod(0o600)
    name = "node.encryption.key_file"
    (tmp_path / "etc/conf.d/a.yaml").write_text(
        f"node: {{encryption: {{}}, encryption.key_file: {tmp_path}/a}}"
    )
    status, said = check(server, f"{name}={tmp_path}/b")
    assert status == 2 and "could use other keys. Remove one of them" in said


@pytest.mark.parametrize("value, status", [("unquoted", 0), ("all", 2), ("none", 2)])
def test_only_the_default_nesting_is_accepted(
    source: Path, build: Path, value: str, status: int
) -> None:
    words = [str(build / "bin/kvsd"), "--check", str(source / "etc/config.yaml")]
    words += [f"--set=plugins.service.config={{repository: /a, nest_keys: {value}}}"]
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == status
    assert ("Remove this setting" in done.stderr) == (status == 2)


@pytest.mark.parametrize("word", ["True", "TRUE", "False", "FALSE"])
def test_booleans_have_the_spellings_of_yaml(source, build, word):
    words = [build / "bin/kvsd", "-c", source / "etc/standalone.yaml", "--print-config"]
    said = subprocess.check_output([*words, "--set", f"node.huge_pages={word}"])
    assert f"node.huge_pages: {word.lower()} " in said.decode()
