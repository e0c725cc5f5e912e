# SPDX-License-Identifier: MIT
"""Plugins of third parties: their defaults, C++, earlier ABIs, and replaced files."""
import os
import shutil
import signal
import subprocess

import pytest
from harness import until

QUICK = "node.reload_interval=100ms"
# A service with one option, a list. Macros choose its defects.
GATE = r"""
#include <stdlib.h>
#include "kvs/command.h"
#include "kvs/service.h"
struct conf { struct kvs_str_list list; };
static const struct kvs_opt opts[] = {
    {.name = OPTION, .type = KVS_OPT_LIST, .fallback = FALLBACK, .help = "Words."}, KVS_OPTS_END};
static void get(void *self, struct kvs_request *req)
{
    kvs_respond(req, 200, "text/plain", kvs_slice_str(""));
    kvs_complete(req->arena.host, req);
}
static int check(const void *conf, struct kvs_error *err)
{
    return ((const struct conf *)conf)->list.count >= LEAST ? 0 : kvs_err(err, KVS_EINVAL, "too few");
}
static void stray(void) { abort(); }
static const struct kvs_answer answers[] = {KVS_ANSWER(200, "text/plain", NULL, NULL, "Nothing.")};
static const struct kvs_method methods[] = {
    KVS_METHOD("gate.get", GET, "/v1/gate", NONE, get, KVS_ANSWERS(answers), .summary = "Get")};
static const struct kvs_service_ops ops = {.size = sizeof ops, .method_count = 1, .methods = methods};
static const struct kvs_plugin plugin = {
    .size = SIZE, .abi_major = 1, .abi_minor = MINOR, .kind = KVS_KIND_SERVICE, .name = "gate",
    .version = "1", .summary = "a test", .opts = opts, .conf_size = sizeof(struct conf),
    .ops = &ops, .check = check, KVS_STATELESS,
    .review = SIZE < sizeof plugin ? (void *)stray : NULL};
KVS_EXPORT const struct kvs_plugin *kvs_plugin_entry(void) { return CRASHES ? (stray(), NULL) : &plugin; }
"""
MACROS = {"OPTION": '"words"', "FALLBACK": '"[a, b]"', "LEAST": 0, "CRASHES": 0}
MACROS |= {"SIZE": "sizeof plugin", "MINOR": "KVS_ABI_MINOR"}


@pytest.fixture
def link(source, build, tmp_path):
    def run(compiler, variable, text, name, *more):
        """Builds with the flags of kvs.pc, and installs by a rename."""
        lines = (source / "sdk/cmake/kvs.pc.in").read_text().splitlines()
        flags = dict(line.split("=", 1) for line in lines if "=" in line)[variable]
        words = [
            compiler,
            *flags.split(),
            f"-I{source}/sdk/include",
            *more,
            "-",
            "-xnone",
        ]
        words += [build / "lib/libkvs-support.a", "-o", tmp_path / "new"]
        subprocess.run(words, input=text, text=True, check=True)
        return (tmp_path / "new").rename(tmp_path / name)

    return run


@pytest.fixture
def gate(link):
    def install(**macros):
        words = [f"-D{name}={value}" for name, value in (MACROS | macros).items()]
        cc = os.environ.get("CC", "cc")
        return link(cc, "plugin_flags", GATE, "service-gate.so", "-w", *words, "-xc")

    return install


@pytest.fixture
def checked(build):
    def run(*words):
        words = [build / "bin/kvs-plugin-check", *words]
        done = subprocess.run(words, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    return run


@pytest.fixture
def started(cluster, tmp_path):
    def start():
        sets = f"node.plugin_dir={tmp_path}", "plugins.service.gate={}"
        (s,) = cluster(1, QUICK, *sets).servers
        s.start()
        healthy(s)
        return s

    return start


def healthy(s):
    until("it is healthy", lambda: s.ctl("cluster", "status")[0] == 0)


def says(s, text, kind="reasons"):
    until(
        f"the {kind} say {text}",
        lambda: text in str(s.must("GET", "/v1/cluster")[kind]),
    )


def option_of(s):
    plugins = s.must("GET", "/v1/plugins")["plugins"]
    return next(p for p in plugins if p["name"] == "gate")["options"][0]


def test_a_list_gets_its_default(gate, checked, started):
    status, said = checked(gate(LEAST=2))
    assert status == 0, said
    option = option_of(started())
    assert option["value"] == option["default"] == ["a", "b"]


def test_a_malformed_default_is_named_but_starts(gate, checked, started):
    status, said = checked(gate(FALLBACK='"a,b"'))
    assert status == 1 and "option 'words': its default" in said, said
    s = started()
    assert option_of(s)["value"] == []
    says(s, "gate.words: is empty", "suggestions")


def test_the_check_accepts_the_abi_of_the_last_release(gate, checked):
    status, said = checked(gate(MINOR=10, SIZE=136))
    assert status == 0, said


@pytest.mark.parametrize("minor, size", [(1, 120), (7, 128), (9, 136)])
def test_the_check_refuses_an_earlier_abi(gate, checked, minor, size):
    status, said = checked(gate(MINOR=minor, SIZE=size))
    assert status == 1 and "rebuild it" in said, said


@pytest.mark.parametrize("compiler", ["g++", "clang++"])
@pytest.mark.parametrize(
    "file, name",
    [
        ("hello.c", "service-hello.so"),
        ("guarded/shelves.c", "service-shelves.so"),
        ("command/rate.c", "command-rate.so"),
    ],
)
def test_templates_are_valid_cpp(source, link, checked, compiler, file, name):
    if shutil.which(compiler) is None:
        compiler = "c++"
    text = (source / "sdk/template" / file).read_text()
    strict = "-Wall", "-Wextra", "-Wpedantic", "-Wshadow", "-Werror", "-xc++"
    status, said = checked(link(compiler, "plugin_flags_cxx", text, name, *strict))
    assert status == 0, said


def test_all_headers_are_valid_cpp(source):
    folder = source / "sdk/include"
    text = "".join(f'#include "kvs/{h.name}"\n' for h in folder.glob("kvs/*.h"))
    words = (
        "c++ -std=c++20 -Wall -Wextra -Wpedantic -Werror -fsyntax-only -xc++ -".split()
    )
    subprocess.run([*words, f"-I{folder}"], input=text, text=True, check=True)


@pytest.mark.parametrize(
    "macros, text",
    [
        ({"MINOR": 99}, "ABI 1.99"),
        ({"LEAST": 3}, "plugins.service.gate: too few"),
        ({"CRASHES": 1}, "service-gate.so' was replaced"),
    ],
)
def test_a_replaced_file_is_judged(gate, started, macros, text):
    gate()
    s = started()
    gate(**macros)
    says(s, text)
    gate()
    s.signal(signal.SIGHUP)
    healthy(s)


def test_settings_for_the_new_file_are_no_fault(source, cluster, gate, tmp_path):
    gate()
    (tmp_path / "etc/conf.d").mkdir(parents=True)
    shutil.copy(source / "etc/standalone.yaml", tmp_path / "etc")
    settings = tmp_path / "etc/conf.d/gate.yaml"
    settings.write_text("plugins: {service: {gate: {}}}\n")
    c = cluster(1, QUICK, f"node.plugin_dir={tmp_path}")
    c.source = str(tmp_path)
    (s,) = c.servers
    s.start()
    healthy(s)
    gate(OPTION='"names"')
    settings.write_text("plugins: {service: {gate: {names: c}}}\n")
    says(s, "only its new plugins accept", "suggestions")
    healthy(s)
