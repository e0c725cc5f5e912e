#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What programs and plugins of the first release, f57b77b, need: an address with its forms, and its host table.

    first.py SOURCE_DIR BUILD_DIR"""
import os
import subprocess
import sys
import tempfile

from released import Server, fail, free_port, until

SOURCE, BUILD = sys.argv[1:3]

# A service as the headers of that release made it: without the support library, so that the host cannot tell.
# It calls host.version with a call that ends where it did then, and checks what lies behind.
PLUGIN = r"""
#include <stddef.h>
#include "kvs/service.h"
#define AT(offset, type) (*(type const *)(const void *)((const char *)host + (offset)))
typedef void (*complete_fn)(void *, struct kvs_request *);
typedef int (*call_fn)(void *, struct kvs_call *, struct kvs_error *);
static const struct kvs_host *host;
static struct kvs_request *waiting;
static struct kvs_call call;
static void on_call(struct kvs_call *c, int rc)
{
    int is_whole = c == &call && c->reply_header_count == 77 && c->reply_type == (const char *)&call;
    waiting->response.status = rc == 0 && c->status == 200 && c->reply.len > 0 && is_whole ? 204 : 500;
    AT(296, complete_fn)(host->ctx, waiting);
}
static void handle(void *self, struct kvs_request *req)
{
    waiting = req;
    call = (struct kvs_call){.method = "host.version", .cb = on_call, .reply_type = (const char *)&call, .reply_header_count = 77};
    AT(304, call_fn)(host->ctx, &call, NULL);
}
static int init(const struct kvs_host *h, const void *conf, void **ret_self, struct kvs_error *err) { host = h; *ret_self = &call; return 0; }
static void fini(void *self) {}
static const struct kvs_answer ANSWERS[] = {KVS_ANSWER(204, NULL, NULL, NULL, "done")};
static const struct kvs_method METHODS[] = {KVS_METHOD("old.get", GET, "/v1/old", VIEWER, handle, KVS_ANSWERS(ANSWERS), .summary = "Call")};
static const struct kvs_service_ops OPS = {.size = offsetof(struct kvs_service_ops, elsewhere), .method_count = 1, .methods = METHODS};
static const struct kvs_plugin OLD = {.size = sizeof OLD, .abi_major = 1, .abi_minor = 0, .kind = KVS_KIND_SERVICE, .name = "old",
                                      .version = "1", .summary = "old", .ops = &OPS, .init = init, .fini = fini};
const struct kvs_plugin *kvs_plugin_entry(void) { return &OLD; }
"""


def same(got: object, expected: object) -> None:
    if got != expected:
        fail(f"expected {expected}, got {got}")


def checked(*sets: str) -> str:
    """What `kvsd --check` complains of."""
    command = [BUILD + "/bin/kvsd", "--check", SOURCE + "/etc/standalone.yaml", *(w for s in sets for w in ("--set", s))]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else ""


def plugins_are_named_or_refused(folder: str) -> None:
    subprocess.run([os.environ.get("CC", "cc"), "-x", "c", "-w", "-shared", "-fPIC", "-I", SOURCE + "/sdk/include", "-o",
                    folder + "/service-old.so", "-"], input=PLUGIN, text=True, check=True)
    check = [BUILD + "/bin/kvs-plugin-check", "--only", "init", folder + "/service-old.so"]
    same(b"--release f57b77b" in subprocess.run(check, capture_output=True, check=False).stdout, True)
    same(subprocess.run([*check, "--release", "f57b77b"], check=False).returncode, 0)
    sets = ("node.plugin_dir=" + folder, "plugins.service.old={}")
    same("add service.old=f57b77b or service.old=ba76ec6 to node.plugin_releases" in checked(*sets), True)
    same("is not kind.name=" in checked(*sets, "node.plugin_releases=[service.old]"), True)
    same(checked(*sets, "node.plugin_releases=[service.old=ba76ec6]"), "")
    with Server(SOURCE, BUILD, "standalone", folder + "/plugins", *sets,
                "node.plugin_releases=[service.old=f57b77b, service.storage=f57b77b]") as server:
        server.want(204, "GET", "/v1/old")
        same(server.stop(), 0)


def options_of(server: Server, plugin: str) -> dict[str, list[object]]:
    found = next(p for p in server.want(200, "GET", "/v1/plugins")[1]["plugins"] if p["name"] == plugin)
    return {o["name"]: [o["value"], o.get("default")] for o in found["options"]}


def only_its_address_has_its_forms(folder: str) -> None:
    raft, first, plain = free_port(), free_port(), free_port()
    member = f"metadata-1@127.0.0.1:{raft}"
    server = Server(SOURCE, BUILD, "metadata", folder + "/forms", f"plugins.consensus.raft.listen=127.0.0.1:{raft}",
                    f"plugins.consensus.raft.members=[{member}]", "plugins.consensus.raft.snapshot_threshold=64",
                    f"plugins.transport.rest.listen=[127.0.0.1:{first}/0.1, 127.0.0.1:{plain}]")
    server.port = first
    with server:
        same(server.want(200, "GET", "/v1/cluster")[1]["reasons"], ["no storage node has registered"])
        same(server.want(404, "GET", "/v1/nothing")[1]["code"], "not_found")
        same(server.want(404, "GET", "/v1/tables/none")[1]["code"], "table_not_found")
        options = options_of(server, "raft")
        same([options[name][0] for name in ("members", "snapshot_threshold", "join", "advertise")], [f"[{member}]", "64", "false", '""'])
        same(options["join"][1], "false")
        server.port = plain
        same(server.want(200, "GET", "/v1/cluster")[1]["reasons"][0]["code"], "no_nodes")
        same(server.want(404, "GET", "/v1/nothing")[1]["code"], "resource_not_found")
        same(options_of(server, "raft")["members"][0], [member])
        until("the map has the server", lambda: server.want(200, "GET", "/v1/metadata")[1]["members"])
        same(server.want(200, "GET", "/v1/metadata")[1]["members"][0]["endpoints"][0], f"http://127.0.0.1:{plain}")


def its_address_needs_protection() -> None:
    """Unlike that of the dashboard, it has no login of its own."""
    tls = ("plugins.transport.rest.tls.certificate=" + __file__, "plugins.transport.rest.tls.key=" + __file__)
    same("other machines can reach" in checked('plugins.transport.rest.listen="*:9200/0.1"', *tls), True)


with tempfile.TemporaryDirectory() as scratch:
    plugins_are_named_or_refused(scratch)
    only_its_address_has_its_forms(scratch)
    its_address_needs_protection()
