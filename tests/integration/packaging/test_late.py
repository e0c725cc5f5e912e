# SPDX-License-Identifier: MIT
"""Which failed tests CI runs again, with ctest and tests that fail once."""
import os
import subprocess

import pytest

WAITED = "echo 'sizes.py:62 <- 271: timeout after 60 s: it is split'"
LATE = [
    "sleep 9",
    WAITED,
    "echo 'moves.sh: timeout while waiting for a leader'",
    "echo 'TimeoutError: timed out'",
    "echo 'E   AssertionError: timeout: it is split'; echo 'FAILED a.py::b'",
]
WRONG = [
    "echo 'sizes.py:62: expected 1, got 2'",
    "echo '  kvsd: TimeoutError'",
    f"{WAITED}; echo '  kvsd: WARNING: ThreadSanitizer: data race'",
    "echo 'E   TimeoutError'; echo 'FAILED a.py::b'; echo 'FAILED a.py::c'",
]


@pytest.fixture
def passes(tmp_path, source):
    """Runs a test for each of these commands, of which it fails after the first run."""
    commit = "git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"
    env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    subprocess.run(
        f"git init -q && {commit}", shell=True, cwd=tmp_path, env=env, check=True
    )
    (build := tmp_path / "build").mkdir()

    def run(*commands, ci="true", always=False):
        schedule = "add_test(fine true)\n"
        for i, command in enumerate(commands):
            (build / f"{i}.ran").unlink(missing_ok=True)
            once = "" if always else f"[ -e {i}.ran ] && exit; : >{i}.ran"
            (build / f"{i}.sh").write_text(f"{once}\n{command}\nexit 1\n")
            schedule += f"add_test(asan/t{i} sh {i}.sh)\n"
            if command.startswith("sleep"):
                schedule += f"set_tests_properties(asan/t{i} PROPERTIES TIMEOUT 5)\n"
        (build / "CTestTestfile.cmake").write_text(schedule)
        script = f"""set -euo pipefail
            . {source}/packaging/dev.d/common.sh
            . {source}/packaging/dev.d/ctest.sh
            machine_is_busy() {{ true; }}
            ctest_in build"""
        words = ["bash", "-c", script]
        return not subprocess.run(words, cwd=tmp_path, env=env | {"CI": ci}).returncode

    return run


@pytest.mark.parametrize("command", LATE)
def test_a_late_test_runs_again(passes, command):
    assert passes(command)


@pytest.mark.parametrize("command", WRONG)
def test_another_failure_counts_at_once(passes, command):
    assert not passes(command)
    assert not passes(WAITED, command)


def test_there_is_one_chance_for_a_commit(passes):
    assert passes(WAITED, WAITED)
    assert not passes(WAITED)


def test_the_repetition_must_pass(passes):
    assert not passes(WAITED, always=True)


def test_many_late_tests_are_no_accident(passes):
    assert not passes(*[WAITED] * 4)


def test_only_ci_repeats(passes):
    assert not passes(WAITED, ci="")
