/* SPDX-License-Identifier: MIT
 *
 * Sends requests, and shows what they wait for. */
#include <stdarg.h>
#include <stdlib.h>

#include "frame/ctl.h"
#include "table_names.h"

#define OPTIONS_MS    5000u
#define WAIT_SHOWN_US 1000000u

struct pending {
    struct kvs_result *result;
    size_t *open;
};

static void on_done(void *arg, struct kvs_result *result)
{
    struct pending *p = arg;

    p->result = result;
    (*p->open)--;
}

void ctl_wait(struct ctl *ctl, const size_t *open)
{
    uint64_t begin = mono_us(), waited;
    int is_shown = 0;

    while (*open > 0) {
        (void)kvs_client_wait(ctl->client, 200);
        waited = mono_us() - begin;
        if (*open > 0 && waited >= WAIT_SHOWN_US) {
            live(ctl, textf(ctl, "waiting for %s, %" PRIu64 " s",
                            *ctl->waits_for == '\0' ? "a response" : ctl->waits_for,
                            (waited / 1000000u)));
            is_shown = 1;
        }
    }
    if (is_shown) {
        live(ctl, "");
    }
}

char *encoded(struct ctl *ctl, struct kvs_slice bytes)
{
    struct kvs_buf b;
    char *out;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    kvs_percent_encode(&b, bytes);
    out = kvs_arena_strdup(&ctl->arena, kvs_buf_slice(&b));
    kvs_buf_fini(&b);
    return out;
}

char *path_of(struct ctl *ctl, const char *fmt, ...)
{
    char *out = textf(ctl, "%s", "");
    const char *at;
    va_list args;

    va_start(args, fmt);
    while ((at = strstr(fmt, "%s")) != NULL) {
        out = textf(ctl, "%s%.*s%s", out, (int)(at - fmt), fmt,
                    encoded(ctl, kvs_slice_str(va_arg(args, const char *))));
        fmt = at + 2;
    }
    va_end(args);
    return textf(ctl, "%s%s", out, fmt);
}

/* ---- documents ------------------------------------------------------------------------------- */

/* Parses a body. The caller owns the document. Returns NULL if the body is not JSON. */
typedef json_t *(*parse_fn)(struct kvs_slice body);

static json_t *parse(struct kvs_slice body)
{
    return json_loadb(body.ptr, body.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

/* Parses a response, and keeps the document until the program ends. Returns NULL after printing the
 * reason if the request has failed or the response is not JSON. */
static json_t *document(struct ctl *ctl, const struct kvs_result *r, parse_fn parse_body)
{
    json_t *o;

    if (r->code != 0) {
        (void)fail_result(ctl, r);
        return NULL;
    }
    o = r->body.len == 0 ? json_object() : parse_body(r->body);
    if (o == NULL) {
        (void)fail(ctl, REFUSED, "%s did not return JSON. Is it a kvs server?", r->endpoint);
        return NULL;
    }
    (void)json_array_append_new(ctl->documents, o);
    return o;
}

json_t *ctl_document(struct ctl *ctl, const struct kvs_result *r)
{
    return document(ctl, r, parse);
}

struct kvs_result *ctl_run(struct ctl *ctl, const struct kvs_ask *ask)
{
    size_t open = 1;
    struct pending p = {NULL, &open};

    need_memory(kvs_ask_start(ctl->client, ask, on_done, &p) == 0);
    ctl_wait(ctl, &open);
    return p.result;
}

static json_t *ask_document(struct ctl *ctl, const struct kvs_ask *ask, parse_fn parse_body)
{
    struct kvs_result *r = ctl_run(ctl, ask);
    json_t *o = document(ctl, r, parse_body);

    kvs_result_free(r);
    return o;
}

json_t *ctl_get(struct ctl *ctl, const char *path)
{
    return ask_document(ctl, &(struct kvs_ask){.path = path}, parse);
}

json_t *ctl_get_exact(struct ctl *ctl, const char *path)
{
    return ask_document(ctl, &(struct kvs_ask){.path = path}, exact_parse);
}

const char *ctl_get_text(struct ctl *ctl, const char *path)
{
    struct kvs_result *r = ctl_run(ctl, &(struct kvs_ask){.path = path});
    const char *text = r->code == 0 ? kvs_arena_strdup(&ctl->arena, r->body) : NULL;

    if (text == NULL) {
        (void)fail_result(ctl, r);
    }
    kvs_result_free(r);
    return text;
}

json_t *ctl_send(struct ctl *ctl, const char *verb, const char *path, json_t *take_body)
{
    return ctl_send_at(ctl, NULL, verb, path, take_body);
}

json_t *ctl_send_at(struct ctl *ctl, const char *server, const char *verb, const char *path,
                    json_t *take_body)
{
    char *body = take_body == NULL ? NULL : json_dumps(take_body, JSON_COMPACT | JSON_ENCODE_ANY);
    const struct kvs_ask ask = {
        .server = server, .verb = verb, .path = path, .body = kvs_slice_str(body)};
    json_t *o = ask_document(ctl, &ask, parse);

    json_decref(take_body);
    free(body);
    return o;
}

json_t *ctl_peek(struct ctl *ctl, const char *server, const char *path, uint64_t timeout_ms)
{
    const struct kvs_ask ask = {.path = path, .server = server, .timeout_ms = timeout_ms};
    struct kvs_result *r;
    json_t *o = NULL;

    if (kvs_ask_run(ctl->client, &ask, &r) == 0) {
        o = json_loadb(r->body.ptr, r->body.len, 0, NULL);
        (void)json_array_append_new(ctl->documents, o);
    }
    kvs_result_free(r);
    return o;
}

int ctl_get_all(struct ctl *ctl, const char *const *paths, size_t count, json_t **ret_documents)
{
    struct pending *list = kvs_arena_alloc(&ctl->arena, (count + 1) * sizeof *list);
    size_t open = 0;
    int good = 1;

    for (size_t i = 0; i < count; i++) {
        list[i] = (struct pending){NULL, &open};
        if (kvs_ask_start(ctl->client, &(struct kvs_ask){.path = paths[i]}, on_done, &list[i]) ==
            0) {
            open++;
        }
    }
    ctl_wait(ctl, &open);
    for (size_t i = 0; i < count; i++) {
        ret_documents[i] =
            !good || list[i].result == NULL ? NULL : document(ctl, list[i].result, parse);
        good = good && ret_documents[i] != NULL;
        kvs_result_free(list[i].result);
    }
    return good;
}

struct kvs_result *ctl_item(struct ctl *ctl, const char *table, const struct kvs_op *op)
{
    size_t open = 1;
    struct pending p = {NULL, &open};

    need_memory(kvs_item_start(ctl->client, table, op, on_done, &p) == 0);
    ctl_wait(ctl, &open);
    return p.result;
}

int is_table_name(const char *name)
{
    static const char GOOD[] = "abcdefghijklmnopqrstuvwxyz0123456789_-";

    return *name >= 'a' && *name <= 'z' && name[strspn(name, GOOD)] == '\0' &&
           strlen(name) <= KVS_TABLE_NAME_SIZE_MAX;
}

enum outcome table_name_refuse(struct ctl *ctl, const char *name)
{
    return fail(ctl, REFUSED,
                "'%s' is not a valid table name: use at most %u characters (a to z, 0 to 9, _ "
                "and -), starting with a letter",
                name, KVS_TABLE_NAME_SIZE_MAX);
}

enum outcome table_check(struct ctl *ctl, const json_t *table)
{
    uint64_t partitions = u_of(table, "partitions");
    int good = is_table_name(s_of(table, "name")) && partitions > 0 &&
               partitions <= KVS_PARTITION_COUNT_MAX;

    return good ? DONE
                : fail(ctl, REFUSED, "%s returned an invalid table. Is it a kvs server?",
                       cluster_name(ctl));
}

/* ---- the name of the cluster ----------------------------------------------------------------- */

const char *cluster_name(struct ctl *ctl)
{
    const json_t *o, *only;
    const char *name, *id;

    if (ctl->cluster != NULL) {
        return ctl->cluster;
    }
    o = ctl_peek(ctl, NULL, "/v1/cluster", 1000);
    name = s_of(o, "name");
    if (*name == '\0' && ctl->context != NULL) {
        name = ctl->context;
    }
    if (*name == '\0' && u_of(json_object_get(o, "nodes"), "total") == 1) {
        only = json_array_get(json_object_get(ctl_peek(ctl, NULL, "/v1/nodes", 1000), "nodes"), 0);
        id = s_of(only, "id");
        name = textf(ctl, "%.*s", (int)strcspn(id, "-"), id); /* "standalone" of standalone-1 */
    }
    ctl->cluster = *name == '\0' ? "the cluster" : shown(ctl, textf(ctl, "%s", name));
    return ctl->cluster;
}

static const json_t *plugin_options_at(struct ctl *ctl, const char *server, const char *name)
{
    const json_t *plugins =
        json_object_get(ctl_peek(ctl, server, "/v1/plugins", OPTIONS_MS), "plugins");

    return json_object_get(find_in(plugins, "name", name), "options");
}

/* Asks the storage servers too, because kvsctl may be talking to a metadata server. */
const json_t *plugin_options(struct ctl *ctl, const char *name)
{
    const json_t *options = plugin_options_at(ctl, NULL, name);
    const json_t *nodes =
        options != NULL ? NULL
                        : json_object_get(ctl_peek(ctl, NULL, "/v1/nodes", OPTIONS_MS), "nodes");

    for (size_t i = 0; i < json_array_size(nodes) && options == NULL; i++) {
        const json_t *node = json_array_get(nodes, i);

        options = strcmp(s_of(node, "state"), "active") == 0
                      ? plugin_options_at(ctl, s_of(node, "id"), name)
                      : NULL;
    }
    return options;
}

int is_for_redis(struct ctl *ctl, const char *name)
{
    const json_t *options = plugin_options(ctl, "resp");
    const char *prefix = s_of(find_in(options, "name", "table_prefix"), "value");

    return options != NULL && table_serves(kvs_slice_str(name), kvs_slice_str(prefix)).len > 0;
}
