/* SPDX-License-Identifier: MIT
 *
 * A whole server on one fake host; see standalone.h. */
#include "standalone.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/service.h"
#include "kvs/support.h"
#include "kvs/transport.h"

static void need(int ok, const char *what)
{
    if (!ok) {
        (void)fprintf(stderr, "standalone: %s\n", what);
        abort();
    }
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_reply(void *arg, const struct kvs_mock_answer *a)
{
    struct kvs_call *call = arg;

    call->status = a->status;
    call->reply = a->body;
    call->reply_type = a->content_type;
    call->reply_headers = a->headers;
    call->reply_header_count = a->header_count;
    call->cb(call, 0);
}

/* kvsd ignores the arguments of a call that the method does not declare. */
static int is_declared(const struct kvs_host *host, const char *method, const char *name)
{
    const void *found;

    for (uint32_t i = 0; host->each(host->ctx, KVS_KIND_SERVICE, i, NULL, &found, NULL) == 0; i++) {
        const struct kvs_service_ops *ops = found;

        for (const struct kvs_method *m = ops->methods; m < ops->methods + ops->method_count; m++) {
            for (uint32_t k = 0; k < m->param_count && strcmp(m->name, method) == 0; k++) {
                if (strcmp(m->params[k].name, name) == 0) {
                    return 1;
                }
            }
        }
    }
    return 0;
}

static int call_here(void *ctx, struct kvs_call *call, struct kvs_error *err)
{
    struct kvs_mock *m = ctx;
    char values[KVS_METHOD_PARAM_LIMIT][128];
    const char *params[2 * KVS_METHOD_PARAM_LIMIT + 1] = {NULL};

    (void)err;
    if (call->peer != NULL) {
        return KVS_EUNREACHABLE;
    }
    for (uint64_t i = 0, n = 0; i < call->arg_count; i++) {
        if (!is_declared(kvs_mock_host(m), call->method, call->args[i].name)) {
            continue;
        }
        (void)snprintf(values[i], sizeof values[i], "%.*s", (int)call->args[i].value.len,
                       call->args[i].value.ptr);
        params[n++] = call->args[i].name;
        params[n++] = values[i];
    }
    return kvs_mock_ask(m, &(struct kvs_mock_ask){.method = call->method,
                                                  .params = params,
                                                  .body = call->body,
                                                  .content_type = call->content_type,
                                                  .loop = kvs_mock_host(m)->loop_current(m),
                                                  .cb = on_reply,
                                                  .arg = call});
}

static size_t endpoint(void *self, uint32_t i, char *buf, size_t size)
{
    (void)self;
    return i == 0 ? (size_t)snprintf(buf, size, "http://mock-1:1") : 0;
}

/* ---- plugins --------------------------------------------------------------------------------- */

void standalone_init(struct standalone *s, const char *folder)
{
    static const struct kvs_transport_ops TRANSPORT = {.size = sizeof TRANSPORT,
                                                       .endpoint = endpoint};
    struct fake_member *member = &s->cluster.members[0];

    *s = (struct standalone){.folder = folder, .cluster = {.member_count = 1, .leader = -1}};
    s->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 2, .log_level = 3});
    kvs_mock_split_arenas(s->mock);
    s->host = *kvs_mock_host(s->mock);
    kvs_mock_budget_init(&s->budget, &s->host);
    s->host.call = call_here;
    *member = (struct fake_member){.cluster = &s->cluster, .mock = s->mock, .id = "mock-1"};
    kvs_mock_add(s->mock, KVS_KIND_CONSENSUS, "fake", &FAKE_CONSENSUS_OPS, member);
    kvs_mock_add(s->mock, KVS_KIND_TRANSPORT, "rest", &TRANSPORT, NULL);
}

static void *conf_new(const struct kvs_plugin *p, const char *const *options)
{
    char *conf = calloc(1, p->conf_size + 1), wrong[KVS_WRONG_SIZE];

    for (const struct kvs_opt *o = p->opts; o != NULL && o->type != KVS_OPT_END; o++) {
        const char *text = o->fallback == NULL && o->type == KVS_OPT_STR ? "" : o->fallback;

        for (const char *const *given = options; given != NULL && *given != NULL; given += 2) {
            text = strcmp(given[0], o->name) == 0 ? given[1] : text;
        }
        if (o->type == KVS_OPT_STR) {
            memcpy(conf + o->offset, &text, sizeof text);
        } else if (text != NULL && o->type != KVS_OPT_LIST) {
            need(kvs_opt_set(o, text, conf, wrong) == NULL, o->name);
        }
    }
    return conf;
}

void standalone_add(struct standalone *s, const char *name, const char *const *options)
{
    const struct kvs_plugin *p;
    struct kvs_error err = {0};
    kvs_plugin_entry_fn entry;
    uint32_t i = s->count++;
    char path[1024];
    void *module, *symbol;

    (void)snprintf(path, sizeof path, "%s/%s.so", s->folder, name);
    module = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    symbol = module == NULL ? NULL : dlsym(module, KVS_PLUGIN_ENTRY_NAME);
    need(symbol != NULL, path);
    memcpy(&entry, &symbol, sizeof entry);
    p = s->plugins[i] = entry();
    s->confs[i] = conf_new(p, options);
    need(p->init(&s->host, s->confs[i], &s->instances[i], &err) == 0, err.msg);
    kvs_mock_add(s->mock, p->kind, p->name, p->ops, s->instances[i]);
}

void standalone_start(struct standalone *s)
{
    struct kvs_error err = {0};

    for (uint32_t i = 0; i < s->count; i++) {
        need(s->plugins[i]->start == NULL || s->plugins[i]->start(s->instances[i], &err) == 0,
             err.msg);
    }
    if (s->cluster.members[0].started) { /* by the metadata service */
        fake_lead(&s->cluster, 0);
    }
    (void)kvs_mock_run(s->mock, 2000);
}

static void on_drained(void *arg)
{
    *(int *)arg = 1;
}

void standalone_fini(struct standalone *s)
{
    for (uint32_t i = s->count; i-- > 0;) {
        const struct kvs_service_ops *ops = s->plugins[i]->ops;
        int drained = 0;

        if (s->plugins[i]->kind == KVS_KIND_SERVICE) {
            kvs_mock_drain(s->mock, s->instances[i], ops->drain, on_drained, &drained);
            kvs_mock_run_until(s->mock, &drained);
        }
    }
    (void)kvs_mock_run(s->mock, 10);
    for (uint32_t i = s->count; i-- > 0;) {
        if (s->plugins[i]->stop != NULL) {
            s->plugins[i]->stop(s->instances[i]);
        }
    }
    (void)kvs_mock_run(s->mock, 0);
    for (uint32_t i = s->count; i-- > 0;) {
        s->plugins[i]->fini(s->instances[i]);
        free(s->confs[i]);
    }
    kvs_mock_free(s->mock);
}
