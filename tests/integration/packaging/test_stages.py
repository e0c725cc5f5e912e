# SPDX-License-Identifier: MIT
"""What each stage of .ci/run runs, and runs again: its scripts, on a project of dummy tests."""
import os
import shutil
import subprocess
from collections import Counter

import pytest

TESTS = {
    "test_unit": "unit;threads",
    "test_fault": "fault",
    "fuzz_input": "fuzz",
    "cluster_sim_commit": "sim",
    "cluster_sim_long": "sim;long",
    "cluster_sim_without_r1": "sim",
    "cluster_power_cut": "cluster",
    "cluster_failover": "integration",
    "config_client": "integration",
    "dashboard_pages": "integration",
    "dashboard_units": "integration",
    "journal_kill": "integration",
    "journal_btrfs": "integration;long",
    "manual_pages": "integration",
    "released_names": "integration",
    "released_opens": "integration;short",
    "redis_data": "integration",
    "new_plain": "integration",
    "new_short": "integration;short",
}
FINAL = """style analysis test_unit asan/test_unit asan/test_fault asan/fuzz_input
    cluster_sim_commit cluster_power_cut cluster_failover dashboard_units journal_kill
    released_opens redis_data""".split()
# Two quick tests, and two of the gate's second run of ctest.
FORGIVEN = ["config_client", "dashboard_pages", "manual_pages", "released_names"]
ONLY_FULL = """tsan/test_unit asan/config_client asan/released_opens asan/new_short
    new_plain cluster_sim_without_r1""".split()

FILES = {
    "CMakeLists.txt": """cmake_minimum_required(VERSION 3.25)
        project(dummies NONE)
        enable_testing()
        add_subdirectory(tests)""",
    ".gitignore": "/build*\n/.cache\n/plan\n/ran",
    "tests/lib/lib.cmake": "",
    "tests/dummies/dummies.cmake": "".join(
        f"""add_test(NAME {name} COMMAND $ENV{{HOME}}/dummy ${{KVS_SANITIZE}}/{name})
        set_tests_properties({name} PROPERTIES LABELS "{labels}" SKIP_RETURN_CODE 77)
        """
        for name, labels in TESTS.items()
    ),
    # Each line of the plan has a name, and the exit status of each of its tries.
    "dummy": """#!/bin/sh
        name=${1#/}
        echo "$name" >>~/ran
        try=$(grep -cx "$name" ~/ran)
        echo "try $try of $name"
        ! grep -qx "$name edits" ~/plan || echo >>~/CMakeLists.txt
        awk -v name="$name" -v try="$try" '$1 == name { exit $(try + 1) + 0 }' ~/plan""",
    # These replace functions of the real scripts.
    "packaging/dev.d/ctest.sh": "machine_is_busy() { false; }",
    "packaging/dev.d/lint.sh": 'verb_lint() { ~/dummy "$1"; }',
    "packaging/dev.d/test.sh": """install_packages() { :; }
        build_tests() { configure build; }""",
}


@pytest.fixture
def run(tmp_path, source):
    for folder in (".ci", "packaging/dev.d"):
        shutil.copytree(f"{source}/{folder}", tmp_path / folder)
    shutil.copy(f"{source}/packaging/dev", tmp_path / "packaging")
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        with open(tmp_path / name, "a") as file:
            print(text, file=file)
    for name in ("CMakeLists.txt", "quick.cmake", "gate.cmake"):
        shutil.copy(f"{source}/tests/{name}", tmp_path / "tests")
    (tmp_path / "dummy").chmod(0o755)
    commit = "git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"
    env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "CI": "true"}
    subprocess.run(
        f"git init -q && {commit}", shell=True, cwd=tmp_path, env=env, check=True
    )

    def run_stage(plan, command=".ci/run"):
        (tmp_path / "plan").write_text("".join(f"{n} {s}\n" for n, s in plan.items()))
        done = subprocess.run(
            command.split(), cwd=tmp_path, env=env, stdout=subprocess.PIPE, text=True
        )
        print(done.stdout)
        done.tries = Counter((tmp_path / "ran").read_text().split())
        done.kept = {f.name: f.read_text() for f in tmp_path.glob(".cache/kvs/flaky/*")}
        return done

    return run_stage


@pytest.mark.parametrize("option, more", [("", []), ("--full", ONLY_FULL)])
def test_a_stage_runs_each_of_its_tests_once(run, option, more):
    done = run({}, f".ci/run {option}")
    assert (done.returncode, done.kept) == (0, {})
    assert done.tries == Counter(FINAL + FORGIVEN + more)


def test_the_full_stage_continues_but_the_gate_runs_all(run):
    failed = run({"asan/new_short": "1"}, ".ci/run --full")
    passed = run({}, ".ci/run --full")
    assert (failed.returncode, passed.returncode) == (1, 0)
    repeated = set(passed.tries - failed.tries)
    assert repeated & {"analysis", "journal_kill", *ONLY_FULL} == {"asan/new_short"}
    assert {"style", "test_unit"} <= repeated
    assert run({}).tries - passed.tries == Counter(FINAL + FORGIVEN)


def test_the_full_stage_fails_if_a_file_changes_meanwhile(run):
    assert run({"new_plain": "edits"}, ".ci/run --full").returncode == 1


def test_three_second_tries_are_named_at_the_end_and_kept(run):
    flaky = FORGIVEN[:3]
    done = run(dict.fromkeys(flaky, "1"))
    assert done.returncode == 0
    assert done.tries == Counter(FINAL + FORGIVEN + flaky)
    named = sorted(line.split()[:2] for line in done.stdout.splitlines()[-3:])
    assert named == [["FLAKY:", name] for name in flaky]
    assert sorted(done.kept) == flaky
    for name, output in done.kept.items():
        said = [line for line in output.splitlines() if line.startswith("try ")]
        assert said == [f"try 1 of {name}"]


def test_four_are_too_many_for_the_whole_gate(run):
    done = run(dict.fromkeys(FORGIVEN, "1"))
    assert done.returncode == 1
    assert [done.tries[name] for name in FORGIVEN] == [2, 2, 1, 1]


@pytest.mark.parametrize("name", FINAL)
def test_other_failures_are_final(run, name):
    done = run({name: "1", "manual_pages": "1"})
    assert (done.returncode, done.tries[name], max(done.tries.values())) == (1, 1, 1)


@pytest.mark.parametrize("statuses", ["1 1", "1 77"])
def test_the_second_try_must_pass(run, statuses):
    done = run({"config_client": statuses})
    assert (done.returncode, done.tries["config_client"], done.kept) == (1, 2, {})


@pytest.mark.parametrize("beside", ["0", "1"])
def test_a_skip_is_final(run, beside):
    done = run({"config_client": "77", "dashboard_pages": beside})
    assert (done.returncode, done.tries["config_client"]) == (1, 1)


@pytest.mark.parametrize("command", [".ci/run --full", "packaging/dev test"])
def test_only_the_gate_tries_again(run, command):
    done = run({"config_client": "1"}, command)
    assert (done.returncode, done.tries["config_client"]) == (1, 1)
