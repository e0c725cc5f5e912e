/* SPDX-License-Identifier: MIT
 *
 * Finds out whether another server of the cluster has a dashboard, too; see dashboard.h.
 *
 * It reads the present map, and then asks one server after the other for its plugins. A dashboard
 * that runs beside the cluster is in no map, so no other one can find it. */
#include <jansson.h>

#include "dashboard.h"

#define TIMEOUT_MS 3000u

static void ask_next(struct others *o);

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text == NULL ? "" : text;
}

static void ask_begin(struct others *o, const char *method, void (*done)(struct ask *a, int rc))
{
    ask_init(&o->ask, o->ask.d, NULL);
    o->ask.call.method = method;
    o->ask.call.timeout_ms = TIMEOUT_MS;
    o->ask.done = done;
}

/* The servers of a cluster usually all have a dashboard, or none has. So a silent server counts
 * only if this dashboard is part of a server, too. */
static void note_silence(struct others *o, const char *who)
{
    if (!is_remote(o->ask.d)) {
        o->reason = kvs_arena_xprintf(o->arena,
                                      "%s does not respond, and may have a dashboard "
                                      "with users of its own",
                                      who);
    }
}

static void on_plugins(struct ask *a, int rc)
{
    struct others *o = (struct others *)a;
    json_t *root = ask_reply_json(a, rc), *plugin;
    size_t i;

    if (root == NULL) {
        note_silence(o, a->server);
    }
    json_array_foreach(json_object_get(root, "plugins"), i, plugin)
    {
        if (strcmp(text_of(plugin, "kind"), "service") == 0 &&
            strcmp(text_of(plugin, "name"), "dashboard") == 0) {
            o->reason = kvs_arena_xprintf(o->arena,
                                          "%s has a dashboard with its own copy of the "
                                          "users",
                                          a->server);
        }
    }
    json_decref(root);
    ask_next(o);
}

static void ask_next(struct others *o)
{
    while (o->reason == NULL && o->count > 0) {
        ask_begin(o, is_remote(o->ask.d) ? "GET /v1/plugins" : "host.plugins", on_plugins);
        o->ask.of = ASK_SERVER;
        o->ask.server = o->ids[--o->count];
        if (ask_send(&o->ask, NULL) == 0) {
            return;
        }
        note_silence(o, o->ask.server);
    }
    o->done(o);
}

static void ids_take(struct others *o, const json_t *servers)
{
    const json_t *server;
    size_t i;

    json_array_foreach(servers, i, server)
    {
        const char *id = text_of(server, "id");
        int is_new = strcmp(id, o->ask.d->host->node_id) != 0 && o->count < SERVER_MAX;

        for (uint32_t k = 0; k < o->count; k++) {
            is_new = is_new && strcmp(o->ids[k], id) != 0;
        }
        if (is_new && strcmp(text_of(server, "state"), "removed") != 0) {
            o->ids[o->count++] = kvs_arena_xstrdup(o->arena, kvs_slice_str(id));
        }
    }
}

static void on_map(struct ask *a, int rc)
{
    struct others *o = (struct others *)a;
    json_t *map = ask_reply_json(a, rc);

    if (map == NULL) {
        note_silence(o, "the cluster");
    } else {
        cluster_learn(a->d, map);
    }
    ids_take(o, json_object_get(map, "nodes"));
    ids_take(o, json_object_get(map, "members"));
    json_decref(map);
    ask_next(o);
}

void others_find(struct dashboard *d, struct others *o)
{
    o->ask.d = d;
    ask_begin(o, "GET /v1/metadata", on_map);
    o->ask.reads = 1;
    if (ask_send(&o->ask, NULL) != 0) {
        note_silence(o, "the cluster");
        o->done(o);
    }
}
