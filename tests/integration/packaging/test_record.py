# SPDX-License-Identifier: MIT
"""The record of .ci/run, with ctest and a small checkout."""
import os
import subprocess
import sys
from pathlib import Path

import pytest

RECORD = Path(__file__).resolve().parents[3] / ".ci/record.py"
LABELS = {"a": "remaining", "b": "long", "c": "long"}


@pytest.fixture(autouse=True)
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "build"))
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    write(".gitignore", "build")
    write("core/main.c", "")
    lines = ""
    for name, label in LABELS.items():
        write(f"tests/{name}/{name}.sh", f"test ! -e {name}-fails")
        lines += f"add_test({name} sh {tmp_path}/tests/{name}/{name}.sh)\n"
        lines += f"set_tests_properties({name} PROPERTIES LABELS {label})\n"
    write("build/CTestTestfile.cmake", lines)
    subprocess.run(["git", "init", "-q"], check=True)
    commit()


def write(name: str, text: str) -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def record(*words: object, lines: str = "", status: int = 0) -> str:
    command = [sys.executable, "-B", str(RECORD), "build", *map(str, words)]
    done = subprocess.run(command, input=lines, capture_output=True, text=True)
    assert done.returncode == status, done.stderr
    return done.stdout.strip()


def names(listed: str) -> str:
    return "".join(list(LABELS)[int(n) - 1] for n in listed.split(",")[3:])


def start() -> str:
    words = [sys.executable, "-B", str(RECORD.with_name("inputs.py"))]
    write("build/start", subprocess.check_output(words, text=True))
    return "build/start"


def commit() -> None:
    words = "git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"
    subprocess.run(words.split(), check=True)


def schedule(tests: dict[str, str]) -> None:
    lines = [
        f'add_test({name} true)\nset_tests_properties({name} PROPERTIES LABELS "{labels}")'
        for name, labels in tests.items()
    ]
    write("build/CTestTestfile.cmake", "\n".join(lines))


def run(listed: str, status: int = 0, since: str = "") -> None:
    words = ["ctest", "-I", listed]
    said = subprocess.run(words, cwd="build", capture_output=True, text=True).stdout
    assert said.count(" Start ") == len(names(listed))
    record("follow", since or start(), lines=said, status=status)


def test_a_run_continues_after_the_full_stage_and_after_a_failure() -> None:
    run(record("unfinished"))
    assert record("unfinished") == ""
    write("build/c-fails", "")
    assert names(listed := record("missing")) == "bc"
    run(listed, status=1)
    assert names(listed := record("missing")) == "c"
    os.remove("build/c-fails")
    run(listed)
    assert record("missing") == ""


def test_a_change_repeats_what_depends_on_it() -> None:
    write("tests/a/a.sh", "sh ../tests/b/b.sh")
    run(record("missing"))
    for file, repeated in (
        ("tests/c/c.sh", "c"),
        ("tests/b/b.sh", "abc"),
        ("core/main.c", "abc"),
    ):
        former = Path(file).read_text()
        write(file, "true")
        assert names(record("missing")) == repeated
        write(file, former)


def test_a_script_that_only_a_plan_names_counts_for_all() -> None:
    write("tests/a/plan.toml", 'test = "c/c.sh"')
    run(record("missing"))
    write("tests/c/c.sh", "true")
    assert names(record("missing")) == "abc"


@pytest.mark.parametrize("change", ["echo a >>", "rm", "chmod +x"])
def test_nothing_counts_if_a_file_has_changed_since_the_build(change: str) -> None:
    since = start()
    listed = record("missing")
    subprocess.run(change + " core/main.c", shell=True, check=True)
    run(listed, since=since)
    assert names(record("missing")) == "abc"


def test_seeds_count_for_the_commit_that_was_built() -> None:
    schedule({"sim_commit": "long", "b": "long"})
    since = start()
    commit()
    run(record("missing"), since=since)
    assert record("missing") == "0,0,1,1"


def test_a_pattern_chooses_also_what_a_release_runs_in_another_build() -> None:
    schedule({"unit": "asan", "unit2": "remaining"})
    assert (record("missing"), record("missing", "^unit")) == ("0,0,1,2", "0,0,1,1,2")


def test_long_tests_take_turns_if_they_fit() -> None:
    record("follow", start(), lines="1/1 Test #2: b ....***Timeout 200.00 sec\n")
    assert names(record("waiting", 300)) == "cb"
    assert names(record("waiting", 200)) == "c"


def test_a_long_test_waits_and_a_release_runs_it_once() -> None:
    tests = {
        "asan/a": "long",
        "b": "long",
        "c": "long",
        "profiled/c": "profiled",
        "asan/d": "sanitized",
        "e": "asan;quick",
    }
    schedule(tests)
    assert record("missing") == "0,0,1,2,4,5,6"
    assert record("unfinished") == "0,0,1,5"
    since = start()
    write("core/new.c", "")
    record("quick", since)
    assert record("missing") == "0,0,1,2,4,5,6"
    record("quick", start())
    assert record("missing") == "0,0,1,2,4,5"
    assert record("waiting", 300) == "0,0,1,2,3"
