/* SPDX-License-Identifier: MIT
 *
 * Calls any method of the API, and those for tables; see kvs/client.h. */
#include <jansson.h>
#include <stdio.h>

#include "client_private.h"

static int verb_known(const char *verb)
{
    static const char *const VERBS[] = {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(VERBS); i++) {
        if (strcmp(verb, VERBS[i]) == 0) {
            return 1;
        }
    }
    return 0;
}

static int path_ok(const char *path)
{
    if (path == NULL || *path != '/') {
        return 0;
    }
    for (const char *p = path; *p != '\0'; p++) {
        if (*p <= ' ' || *p > '~' || *p == '#') {
            return 0;
        }
    }
    return 1;
}

static int check(struct record *rec, const struct kvs_ask *ask, const char *verb)
{
    const char *wrong = !verb_known(verb)     ? "this is not an HTTP method"
                        : !path_ok(ask->path) ? "a path must start with / and be percent-encoded"
                        : ask->content_type != NULL && !header_ok(ask->content_type)
                            ? "the content type must be one line"
                            : NULL;

    for (const char *const *h = ask->headers; h != NULL && *h != NULL && wrong == NULL; h++) {
        wrong = strchr(*h, ':') == NULL || !header_ok(*h) ? "a header must be 'Name: value'" : NULL;
    }
    if (wrong != NULL) {
        rec->r.problem = "malformed";
        record_fail(rec, KVS_EINVAL, "%s", wrong);
        return KVS_EINVAL;
    }
    return 0;
}

static void add_headers(struct call *call, const struct kvs_ask *ask)
{
    if (call->body.ptr != NULL) {
        call_header(call, "Content-Type",
                    ask->content_type == NULL ? "application/json" : ask->content_type);
    }
    for (const char *const *h = ask->headers; h != NULL && *h != NULL; h++) {
        size_t len = strcspn(*h, ":");
        const char *name = record_text(call->record, kvs_slice(*h, len));

        call_header(call, name, *h + len + 1 + strspn(*h + len + 1, " "));
    }
}

static void make_request(struct call *call, const struct kvs_ask *ask, const char *verb)
{
    struct record *rec = call->record;

    call->verb = record_text(rec, kvs_slice_str(verb));
    call->path = record_text(rec, kvs_slice_str(ask->path));
    dots_avoid(call);
    call->server = ask->server == NULL ? NULL : record_text(rec, kvs_slice_str(ask->server));
    call->flags |=
        kvs_path_has_items(kvs_slice(ask->path, strcspn(ask->path, "?"))) ? CALL_ITEMS : 0;
    call->table = "";
    call->retry.keyed = (ask->flags & KVS_ASK_REPEATABLE) != 0;
    if (ask->body.ptr != NULL || strcmp(verb, "POST") == 0) {
        call->body = kvs_slice(kvs_arena_strdup(&rec->arena, ask->body), ask->body.len);
        call->no_memory |= call->body.ptr == NULL;
    }
    call->try_timeout_ms = ask->try_timeout_ms != 0 ? ask->try_timeout_ms : CLIENT_TIMEOUT_MS_MAX;
    add_headers(call, ask);
}

int kvs_ask_start(struct kvs_client *c, const struct kvs_ask *ask, kvs_done_fn done, void *arg)
{
    const char *verb = ask->verb == NULL ? "GET" : ask->verb;
    struct call *call;
    int rc;

    call = call_new(c, ask->timeout_ms, done, arg, &rc);
    if (call == NULL) {
        return rc;
    }
    call->retry.write = strcmp(verb, "GET") != 0 && strcmp(verb, "HEAD") != 0;
    rc = check(call->record, ask, verb);
    if (rc == 0) {
        make_request(call, ask, verb);
    }
    call_start(call, rc);
    return 0;
}

int kvs_ask_run(struct kvs_client *c, const struct kvs_ask *ask, struct kvs_result **ret_result)
{
    struct waiter w = {NULL};

    return waiter_wait(c, kvs_ask_start(c, ask, waiter_done, &w), &w, ret_result);
}

/* ---- tables ---------------------------------------------------------------------------------- */

int ask_of_table(struct kvs_client *c, const char *table, const struct kvs_ask *how,
                 struct kvs_result **ret_result)
{
    struct kvs_ask ask = *how;
    struct kvs_buf path;
    int rc;

    kvs_buf_init(&path, &client_heap, &client_memory);
    path_of_table(&path, table, "");
    kvs_buf_append(&path, "", 1);
    ask.path = path.failed ? "" : path.ptr; /* an empty path is refused */
    rc = kvs_ask_run(c, &ask, ret_result);
    kvs_buf_fini(&path);
    return rc;
}

/* Whether the table that a body of POST /v1/tables names exists. */
static int table_exists(struct kvs_client *c, const char *json)
{
    json_t *settings = json == NULL ? NULL : json_loads(json, 0, NULL);
    const char *name = json_string_value(json_object_get(settings, "name"));
    int exists = name != NULL && *name != '\0' &&
                 ask_of_table(c, name, &(struct kvs_ask){.verb = "GET"}, NULL) == 0;

    json_decref(settings);
    return exists;
}

int kvs_table_create(struct kvs_client *c, const char *json, struct kvs_result **ret_result)
{
    const struct kvs_ask ask = {.verb = "POST", .path = "/v1/tables", .body = kvs_slice_str(json)};
    struct kvs_result *r;
    int rc = kvs_ask_run(c, &ask, &r);

    /* Programs create their tables at every start, usually with a writer's token. */
    if (strcmp(r->problem, "forbidden") == 0 && table_exists(c, json)) {
        kvs_result_free(r);
        r = result_refusal(KVS_ECONFLICT, "already_exists", "this table already exists");
        rc = r->code;
    }
    result_hand_over(r, ret_result);
    return rc;
}

int kvs_table_change(struct kvs_client *c, const char *table, const char *json,
                     struct kvs_result **ret_result)
{
    const struct kvs_ask ask = {.verb = "PATCH", .body = kvs_slice_str(json)};

    return ask_of_table(c, table, &ask, ret_result);
}

int kvs_table_delete(struct kvs_client *c, const char *table, struct kvs_result **ret_result)
{
    return ask_of_table(c, table, &(struct kvs_ask){.verb = "DELETE"}, ret_result);
}
