/* SPDX-License-Identifier: MIT
 *
 * Methods of the host itself: health, readiness, metrics, version, the OpenAPI document and the
 * list of plugins. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "host/host_private.h"
#include "obs/metrics.h"
#include "obs/panic.h"

/* Sends the contents of b as the response and frees b. */
static void answer(struct kvs_request *req, uint32_t status, const char *type, struct kvs_buf *b)
{
    kvs_respond_buf(req, status, type, b);
    kvs__request_complete(req);
}

static void handle_healthz(void *self, struct kvs_request *req)
{
    (void)self;
    kvs_respond(req, 200, "application/json", kvs_slice_str("{\"status\":\"ok\"}\n"));
    kvs__request_complete(req);
}

/* A front has no parameters, only the headers themselves. */
static int wants_refill(struct kvs_request *req)
{
    if (req->method->param_count > 0) {
        return kvs_arg_given(req, 0);
    }
    return req->header != NULL && req->header(req, "KVS-Ready", 0).ptr != NULL;
}

static void handle_readyz(void *self, struct kvs_request *req)
{
    struct kvs_buf b;
    int ready;

    (void)self;
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    ready = kvs__ready(&b, wants_refill(req));
    answer(req, ready ? 200 : 503, "application/json", &b);
}

/* Handles all requests on an address that serves only health probes. In "listen: *:9208/health",
 * `/health` is not a path but selects this method. */
static void handle_probe(void *self, struct kvs_request *req)
{
    int reads = req->verb == KVS_VERB_GET || req->verb == KVS_VERB_HEAD;

    if (reads && kvs_slice_eq_str(req->target, "/healthz")) {
        handle_healthz(self, req);
    } else if (reads && kvs_slice_eq_str(req->target, "/readyz")) {
        handle_readyz(self, req);
    } else {
        kvs_refuse(req, 404, "not_found", "this address only serves GET /healthz and /readyz");
        kvs__request_complete(req);
    }
}

static void handle_metrics(void *self, struct kvs_request *req)
{
    struct kvs_buf b;

    (void)self;
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs__metrics_render(&b, req->tables);
    kvs_buf_printf(&b,
                   "# HELP kvs_requests_in_flight Requests in progress, including this one.\n"
                   "# TYPE kvs_requests_in_flight gauge\n"
                   "kvs_requests_in_flight %" PRIu64 "\n"
                   "# HELP kvs_ready 1 if the server is ready; otherwise /readyz says why not.\n"
                   "# TYPE kvs_ready gauge\n"
                   "kvs_ready %d\n"
                   "# HELP kvs_restart_needed Changed options that take effect only after a "
                   "restart; /readyz names them.\n"
                   "# TYPE kvs_restart_needed gauge\n"
                   "kvs_restart_needed %u\n",
                   kvs__requests_in_flight(), kvs__ready(NULL, 0), kvs__restart_needed(NULL));
    answer(req, 200, "text/plain; version=0.0.4; charset=utf-8", &b);
}

static void handle_version(void *self, struct kvs_request *req)
{
    struct kvs_buf b;

    (void)self;
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_printf(&b, "{\"version\":\"%s\",\"abi\":\"%u.%u\",\"build\":\"%s\"", KVS_VERSION,
                   KVS_ABI_MAJOR, KVS_ABI_MINOR, kvs__build_id());
    kvs_json_text(&b, "configuration", kvs__settings_now()->served);
    kvs_buf_append_str(&b, "}\n");
    answer(req, 200, "application/json", &b);
}

static void handle_openapi(void *self, struct kvs_request *req)
{
    (void)self;
    kvs_respond(req, 200, "application/json", kvs__openapi());
    kvs__request_complete(req);
}

static void put_default_list(struct kvs_buf *b, struct kvs_opt alone)
{
    char wrong[KVS_WRONG_SIZE];
    struct kvs_str_list list;
    struct kvs_arena arena;

    alone.offset = 0;
    kvs_arena_init(&arena, b->host, NULL, 0);
    if (kvs_opt_set_list(&alone, alone.fallback, &arena, &list, wrong) == NULL) {
        kvs_buf_append_str(b, ",\"default\":");
        kvs__conf_opt_json(b, &alone, &list);
    }
    kvs_arena_fini(&arena);
}

static void put_option(struct kvs_buf *b, const struct kvs__node *map, const void *conf,
                       const struct kvs_opt *o)
{
    static const char *const TYPES[] = {"",         "bool",   "int",  "bytes",
                                        "duration", "string", "enum", "list"};
    char origin[KVS__CONF_ORIGIN_SIZE];

    kvs_json_comma(b);
    kvs_buf_append_str(b, "{");
    kvs_json_text(b, "name", o->name);
    kvs_json_text(b, "type", TYPES[o->type & 7]);
    kvs_buf_append_str(b, ",\"value\":");
    kvs__conf_opt_json(b, o, conf);
    if (o->fallback != NULL && o->type == KVS_OPT_LIST) {
        put_default_list(b, *o);
    } else if (o->fallback != NULL) {
        kvs_buf_append_str(b, ",\"default\":");
        kvs__conf_default_json(b, o);
    }
    kvs_json_text(b, "origin", kvs__conf_origin(kvs__conf_opt_node(map, o->name), origin));
    kvs_buf_printf(b, ",\"reloadable\":%s", (o->flags & KVS_OPT_RELOAD) != 0 ? "true" : "false");
    kvs_json_text(b, "help", o->help);
    kvs_buf_append_str(b, "}");
}

/* Writes the options of a plugin or of the node, with their values, as a JSON array. */
static void put_options(struct kvs_buf *b, const struct kvs__node *map, const void *conf,
                        const struct kvs_opt *opts)
{
    kvs_buf_append_str(b, "[");
    for (const struct kvs_opt *o = opts; o != NULL && o->type != KVS_OPT_END; o++) {
        put_option(b, map, conf, o);
    }
    kvs_buf_append_str(b, "]");
}

static void put_plugin(struct kvs_buf *b, const struct kvs__instance *i)
{
    const struct kvs_plugin *p = i->plugin;

    kvs_json_comma(b);
    kvs_buf_append_str(b, "{");
    kvs_json_text(b, "kind", kvs_kind_names[p->kind]);
    kvs_json_text(b, "name", i->name);
    kvs_json_text(b, "version", p->version);
    kvs_buf_printf(b, ",\"abi\":\"%u.%u\"", p->abi_major, p->abi_minor);
    kvs_json_text(b, "summary", p->summary);
    kvs_json_text(b, "path", i->path);
    kvs_json_text(b, "state", kvs__instance_state_name(i->state));
    kvs_buf_append_str(b, ",\"options\":");
    put_options(b, i->node, i->conf, p->opts);
    kvs_buf_append_str(b, "}");
}

static void handle_plugins(void *self, struct kvs_request *req)
{
    const struct kvs__settings *node = kvs__settings_now();
    struct kvs_buf b;

    (void)self;
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_append_str(&b, "{\"node\":");
    put_options(&b, node->map, &node->conf, kvs__node_opts);
    kvs_buf_append_str(&b, ",\"plugins\":[");
    for (uint32_t i = 0; i < kvs__instance_count(); i++) {
        put_plugin(&b, kvs__instance(i));
    }
    kvs_buf_append_str(&b, "]}\n");
    answer(req, 200, "application/json", &b);
}

#define JSON "application/json"

static const char *const READY_KINDS[] = {"refilled", NULL};
static const struct kvs_param READY_PARAMS[] = {
    KVS_HEADER("KVS-Ready", ENUM, .choices = READY_KINDS,
               .help = "with this header, the server counts as ready only when its replicas have "
                       "caught up after its start")};

static const struct kvs_answer HEALTH_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Health", NULL, "The process is running.")};
static const struct kvs_answer READY_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Readiness", NULL, "The server is ready."),
    KVS_ANSWER(503, JSON, "Readiness", NULL, "The server is not ready; the conditions say why.")};
static const struct kvs_answer METRICS_ANSWERS[] = {
    KVS_ANSWER(200, "text/plain", NULL, NULL, "Prometheus text format 0.0.4.")};
static const struct kvs_answer VERSION_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Version", NULL, "Versions.")};
static const struct kvs_answer OPENAPI_ANSWERS[] = {
    KVS_ANSWER(200, JSON, NULL, NULL, "The OpenAPI description of this server.")};
static const struct kvs_answer PLUGINS_ANSWERS[] = {
    KVS_ANSWER(200, JSON, "Plugins", NULL, "Loaded plugins.")};
static const struct kvs_answer CHECKUP_ANSWERS[] = {
    KVS_ANSWER(200, JSON, NULL, NULL, "Its plugins, the ids of its keys, and what it has found.")};

static const struct kvs_method METHODS[] = {
    KVS_METHOD("host.health", GET, "/healthz", NONE, handle_healthz, KVS_ANSWERS(HEALTH_ANSWERS),
               .summary = "Check whether the process is alive"),
    KVS_METHOD("host.ready", GET, "/readyz", NONE, handle_readyz, KVS_PARAMS(READY_PARAMS),
               KVS_ANSWERS(READY_ANSWERS),
               .summary = "Check whether the server is ready, and if not, why"),
    KVS_METHOD("host.metrics", GET, "/metrics", NONE, handle_metrics, KVS_ANSWERS(METRICS_ANSWERS),
               .summary = "Metrics"),
    KVS_METHOD("host.version", GET, "/version", NONE, handle_version, KVS_ANSWERS(VERSION_ANSWERS),
               .summary = "Get the version of the server and of its plugin ABI"),
    KVS_METHOD("host.openapi", GET, "/openapi.json", NONE, handle_openapi,
               KVS_ANSWERS(OPENAPI_ANSWERS), .summary = "Get the API as an OpenAPI 3.1 document"),
    KVS_METHOD("host.plugins", GET, "/v1/plugins", VIEWER, handle_plugins,
               KVS_ANSWERS(PLUGINS_ANSWERS),
               .summary = "Get the settings and versions of the server and its plugins, with the "
                          "origin of each setting"),
    KVS_METHOD("host.checkup", NONE, NULL, PEER, kvs__look_handle, KVS_ANSWERS(CHECKUP_ANSWERS),
               .summary = "Check now whether the server could restart with its files"),
    KVS_METHOD("health.front", NONE, "", NONE, handle_probe, KVS_ANSWERS(READY_ANSWERS),
               .summary = "Check health and readiness on a separate address"),
};

static const struct kvs_schema SCHEMAS[] = {
    {"Problem",
     "{type: string, title: string, status: integer, code: string, detail: string, instance?: "
     "string, retryable: boolean, outcome?: 'not_applied'|'applied'|'unknown', leader?: string, "
     "role?: string, needs?: string, limit?: integer, retry_after_ms?: integer, "
     "operation?: integer (Of a transaction: the one that has failed, counting from 0.), "
     "version?: string (With `operation` and 412: the present version of its item.), "
     "reason?: 'too_old'|'lost'|'new_table'|'missing'|'exists'|'version'|'where' (Why changes can "
     "no longer be read, or which condition has failed.)}"},
    {"Health", "{status: string}"},
    {"Readiness", "{ready: boolean, conditions: [{name: string, ok: boolean, reason?: string}], "
                  "restart_needed: [string]}"},
    {"Version", "{version: string, abi: string, build?: string, configuration?: string (Version of "
                "the config server's configuration in effect, or empty.)}"},
    {"Plugins", "{node: [object], plugins: [{kind: string, name: string, version: string, abi: "
                "string, summary?: string, path?: string, state: string, options: [object]}]}"},
    {NULL, NULL},
};

const struct kvs_service_ops kvs__builtin_ops = {
    .size = sizeof kvs__builtin_ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .schemas = SCHEMAS,
};
