/* SPDX-License-Identifier: MIT
 *
 * Three forms of the first release, f57b77b, contradict the later ones. An address followed by /0.1
 * has them; nothing else in the server knows of them.
 *
 *   an unknown path    has the code not_found
 *   GET /v1/cluster    `reasons` are strings
 *   GET /v1/plugins    the values of options are strings, as in a settings file
 *
 * A response that cannot be rewritten for lack of memory becomes a 507. */
#include <jansson.h>
#include <stdlib.h>

#include "rest_private.h"

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:@"

/* These return 0, or -1 if out of memory. */
typedef int rewrite_fn(struct kvs_arena *arena, json_t *body);

int former_is_asked(const char *listen)
{
    const char *suffix = strchr(listen, '/');

    return suffix != NULL && strcmp(suffix, "/0.1") == 0;
}

static int is_text(const json_t *o, const char *name, const char *text)
{
    const char *value = json_string_value(json_object_get(o, name));

    return value != NULL && strcmp(value, text) == 0;
}

static int rewrite_not_found(struct kvs_arena *arena, json_t *problem)
{
    (void)arena;
    return is_text(problem, "code", "resource_not_found")
               ? json_object_set_new(problem, "code", json_string("not_found"))
               : 0;
}

/* ---- reasons --------------------------------------------------------------------------------- */

static json_int_t counter(const json_t *cluster, const char *of, const char *name)
{
    return json_integer_value(json_object_get(json_object_get(cluster, of), name));
}

static int reason_add(json_t *reasons, json_int_t count, const char *text)
{
    return count <= 0 ? 0
                      : json_array_append_new(
                            reasons, json_sprintf("%" JSON_INTEGER_FORMAT " %s", count, text));
}

/* The sentences of that release. Problems that it did not know follow only if there is no other. */
static int rewrite_reasons(struct kvs_arena *arena, json_t *cluster)
{
    json_int_t nodes = counter(cluster, "nodes", "total");
    json_t *reasons = json_array(), *later;
    int rc = 0, is_explained;
    size_t i;

    (void)arena;
    rc |=
        reason_add(reasons, counter(cluster, "partitions", "offline"), "partitions have no leader");
    rc |= reason_add(reasons, counter(cluster, "partitions", "under_min_isr"),
                     "partitions have fewer in-sync replicas than they need to accept writes");
    rc |= reason_add(reasons, counter(cluster, "partitions", "under_replicated"),
                     "partitions have fewer in-sync replicas than replicas");
    rc |= reason_add(reasons, nodes - counter(cluster, "nodes", "active"), "nodes are not active");
    if (nodes == 0) {
        rc |= json_array_append_new(reasons, json_string("no storage node has registered"));
    }
    is_explained = json_array_size(reasons) > 0;
    json_array_foreach(is_explained ? NULL : json_object_get(cluster, "reasons"), i, later)
    {
        const char *subject = "", *text = "";

        (void)json_unpack(later, "{s:s, s:s}", "subject", &subject, "text", &text);
        rc |= json_array_append_new(reasons, json_sprintf("%s %s", subject, text));
    }
    return rc | json_object_set_new(cluster, "reasons", reasons);
}

/* ---- options --------------------------------------------------------------------------------- */

/* A value as YAML, with quotes only where it needs them. NULL: out of memory. */
static const char *scalar_text(struct kvs_arena *arena, const json_t *value)
{
    const char *text = json_string_value(value);
    char *json;

    if (text != NULL && text[0] != '\0' && text[strspn(text, PLAIN)] == '\0' &&
        strcmp(text, "null") != 0 && strchr("-:@", text[0]) == NULL) {
        return text;
    }
    json = json_dumps(value, JSON_ENCODE_ANY);
    text = json == NULL ? NULL : kvs_arena_strdup(arena, kvs_slice_str(json));
    free(json);
    return text;
}

static const char *list_text(struct kvs_arena *arena, const json_t *list)
{
    const char *text = "";

    for (size_t i = 0; text != NULL && i < json_array_size(list); i++) {
        const char *item = scalar_text(arena, json_array_get(list, i));

        text =
            item == NULL ? NULL : kvs_arena_printf(arena, "%s%s%s", text, i > 0 ? ", " : "", item);
    }
    return text == NULL ? NULL : kvs_arena_printf(arena, "[%s]", text);
}

static int rewrite_option(struct kvs_arena *arena, json_t *option)
{
    const json_t *value = json_object_get(option, "value");
    const json_t *fallback = json_object_get(option, "default");
    int rc = 0;

    if (fallback != NULL && !json_is_string(fallback)) {
        const char *text =
            json_is_array(fallback) ? list_text(arena, fallback) : scalar_text(arena, fallback);

        rc |= json_object_set_new(option, "default", json_string(text));
    }
    if (is_text(option, "default", "1m")) { /* its only spelling that differs */
        rc |= json_object_set_new(option, "default", json_string("60s"));
    }
    if (!is_text(option, "value", "***")) {
        const char *text =
            json_is_array(value) ? list_text(arena, value) : scalar_text(arena, value);

        rc |= json_object_set_new(option, "value", json_string(text));
    }
    return rc;
}

static int rewrite_plugins(struct kvs_arena *arena, json_t *body)
{
    json_t *plugin, *option;
    size_t i, k;
    int rc = 0;

    json_array_foreach(json_object_get(body, "plugins"), i, plugin)
    {
        json_array_foreach(json_object_get(plugin, "options"), k, option)
        {
            rc |= rewrite_option(arena, option);
        }
    }
    return rc;
}

/* ---- the filter ------------------------------------------------------------------------------ */

static rewrite_fn *rewrite_of(const struct kvs_request *req)
{
    if (req->method == NULL) {
        return req->response.status == 404 ? rewrite_not_found : NULL;
    }
    if (req->response.status != 200) {
        return NULL;
    }
    if (strcmp(req->method->name, "cluster.get") == 0) {
        return rewrite_reasons;
    }
    return strcmp(req->method->name, "host.plugins") == 0 ? rewrite_plugins : NULL;
}

void former_filter(struct exchange *x)
{
    struct kvs_request *req = &x->req;
    rewrite_fn *rewrite = x->server->is_former && !x->peer ? rewrite_of(req) : NULL;
    json_t *body;
    char *text = NULL, *copy = NULL;

    if (rewrite == NULL) {
        return;
    }
    body = json_loadb(req->response.body.ptr, req->response.body.len, 0, NULL);
    if (body != NULL && rewrite(&req->arena, body) == 0) {
        text = json_dumps(body, JSON_COMPACT);
    }
    if (text != NULL) {
        copy = kvs_arena_strdup(&req->arena, kvs_slice_str(text));
    }
    free(text);
    json_decref(body);
    if (copy != NULL) {
        req->response.body = kvs_slice_str(copy);
    } else {
        kvs_arena_fail(&req->arena);
        (void)kvs_response_judge(req); /* its result is the code of the 507 */
    }
}
