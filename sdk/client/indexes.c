/* SPDX-License-Identifier: MIT
 *
 * Adds and drops secondary indexes; see kvs/client.h. */
#include <jansson.h>
#include <stdlib.h>

#include "client_private.h"

#define FIRST_PAUSE_MS 20u /* between the checks of a new index; it doubles each time */
#define PAUSE_MS_MAX   1000u
#define UNIQUE_FLAGS   (KVS_ADD_INDEX_UNIQUE | KVS_ADD_INDEX_UNIQUE_IN_PARTITION_KEY)

static const char *text_of(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    return text == NULL ? "" : text;
}

/* Converts "PATH:TYPE" to an index of the API. Returns NULL if a text is not UTF-8. */
static json_t *index_define(const char *name, const char *definition, uint32_t flags)
{
    const char *colon = *definition == '$' ? strrchr(definition, ':') : strchr(definition, ':');
    json_t *index;
    size_t len;

    if (colon != NULL && *definition == '$' && strchr(colon, ']') != NULL) {
        colon = NULL; /* it is part of a quoted name */
    }
    len = colon == NULL ? strlen(definition) : (size_t)(colon - definition);
    index =
        json_pack("{s:s, s:s*, s:s%}", "name", name, "type",
                  colon == NULL || colon[1] == '\0' ? NULL : colon + 1, "path", definition, len);
    if (len == 0) {
        (void)json_object_del(index, "path");
    }
    if ((flags & UNIQUE_FLAGS) != 0) {
        const char *within = (flags & KVS_ADD_INDEX_UNIQUE) != 0 ? "table" : "partition_key";

        if (json_object_set_new(index, "unique", json_string(within)) != 0) {
            json_decref(index);
            return NULL;
        }
    }
    return index;
}

/* Either may be NULL, which stands for no index. */
static int index_same(const json_t *wanted, const json_t *found)
{
    if (wanted == NULL || found == NULL) {
        return wanted == found;
    }
    if (strcmp(text_of(wanted, "path"), text_of(found, "path")) != 0 ||
        strcmp(text_of(wanted, "unique"), text_of(found, "unique")) != 0) {
        return 0;
    }
    if (*text_of(wanted, "type") == '\0') {
        return strstr(text_of(found, "type"), "number") == NULL;
    }
    return strcmp(text_of(wanted, "type"), text_of(found, "type")) == 0;
}

/* Whether the table in this response has `wanted` under that name. */
static int table_has(struct kvs_slice body, const char *name, const json_t *wanted)
{
    json_t *table = json_loadb(body.ptr, body.len, 0, NULL);
    const json_t *indexes = json_object_get(table, "indexes"), *index, *found = NULL;
    size_t i;
    int has;

    json_array_foreach(indexes, i, index)
    {
        if (strcmp(text_of(index, "name"), name) == 0) {
            found = index;
        }
    }
    has = json_is_array(indexes) && index_same(wanted, found);
    json_decref(table);
    return has;
}

/* Sends a change of the table, after which its index `name` is `wanted`. A refusal is no error if
 * that is so already, which makes the request safe to repeat. After "index_not_found" it is, even
 * if the server that describes the table has not heard of that yet. */
static struct kvs_result *change(struct kvs_client *c, const char *table, json_t *take_change,
                                 const char *name, const json_t *wanted)
{
    char *body = json_dumps(take_change, JSON_COMPACT);
    struct kvs_ask ask = {
        .verb = "PATCH", .body = kvs_slice_str(body), .flags = KVS_ASK_REPEATABLE};
    struct kvs_result *r, *read;

    json_decref(take_change);
    if (body == NULL) {
        return result_refusal(KVS_EINVAL, "malformed",
                              "the name and definition of an index must be UTF-8");
    }
    (void)ask_of_table(c, table, &ask, &r);
    free(body);
    if (r->status < 400 || r->status >= 500) {
        return r;
    }
    if (ask_of_table(c, table, &(struct kvs_ask){.verb = "GET"}, &read) != 0 ||
        (strcmp(r->problem, "index_not_found") != 0 && !table_has(read->body, name, wanted))) {
        kvs_result_free(read);
        return r;
    }
    kvs_result_free(r);
    return read;
}

/* Queries the index once. */
static struct kvs_result *probe(struct kvs_client *c, const char *table, const char *name)
{
    const struct page_ask ask = {.table = table,
                                 .query = {.index = name, .without_values = 1, .page_items = 1}};
    struct waiter w = {NULL};
    struct kvs_result *r;
    struct call *call;
    int rc = page_start(c, &ask, waiter_done, &w, &call);

    if (rc == 0) {
        call->final_problem = "index_building";
    }
    (void)waiter_wait(c, rc, &w, &r);
    return r;
}

/* Returns NULL once the index is built, or else an error. */
static struct kvs_result *wait_until_built(struct kvs_client *c, const char *table,
                                           const char *name)
{
    /* Storage servers learn of the index a little later. */
    uint64_t known_by_ms = wire_now_ms() + client_timeout_ms(c, 0), pause_ms = FIRST_PAUSE_MS;

    for (;;) {
        struct kvs_result *r = probe(c, table, name);
        int is_new = strcmp(r->problem, "index_not_found") == 0 && wire_now_ms() < known_by_ms;

        if (r->code == 0) {
            kvs_result_free(r);
            return NULL;
        }
        if (strcmp(r->problem, "index_building") != 0 && !is_new) {
            return r;
        }
        kvs_result_free(r);
        client_pause(c, pause_ms);
        pause_ms = pause_ms * 2 < PAUSE_MS_MAX ? pause_ms * 2 : PAUSE_MS_MAX;
    }
}

/* Returns NULL once the stored items have been examined and the table still has the index, or else
 * an error. */
static struct kvs_result *wait_until_checked(struct kvs_client *c, const char *table,
                                             const char *name)
{
    for (uint64_t pause_ms = FIRST_PAUSE_MS;;
         pause_ms = pause_ms * 2 < PAUSE_MS_MAX ? pause_ms * 2 : PAUSE_MS_MAX) {
        struct kvs_result *r;
        json_t *settings;
        int is_checked;

        if (ask_of_table(c, table, &(struct kvs_ask){.verb = "GET"}, &r) != 0) {
            return r;
        }
        settings = json_loadb(r->body.ptr, r->body.len, 0, NULL);
        is_checked = json_object_get(settings, "unchecked_from") == NULL;
        if (is_checked && table_has(r->body, name, NULL)) {
            const json_t *refusals = json_object_get(settings, "refused_indexes");
            const json_t *last = json_array_get(refusals, json_array_size(refusals) - 1);

            kvs_result_free(r);
            r = result_refusal(KVS_ECONFLICT, "index_refused",
                               last != NULL ? text_of(last, "reason") : "the index was dropped");
            json_decref(settings);
            return r;
        }
        json_decref(settings);
        kvs_result_free(r);
        if (is_checked) {
            return NULL;
        }
        client_pause(c, pause_ms);
    }
}

int kvs_table_add_index(struct kvs_client *c, const char *table, const char *name,
                        const char *definition, uint32_t flags, struct kvs_result **ret_result)
{
    json_t *index = definition == NULL ? NULL : index_define(name, definition, flags);
    struct kvs_result *r;
    int rc;

    if (definition == NULL) {
        (void)ask_of_table(c, table, &(struct kvs_ask){.verb = "GET"}, &r);
    } else {
        r = change(c, table, json_pack("{s:[O]}", "add_indexes", index), name, index);
    }
    json_decref(index);
    if (r->code == 0 && (flags & KVS_ADD_INDEX_NO_WAIT) == 0) {
        struct kvs_result *failure = wait_until_built(c, table, name);

        if (failure == NULL && (flags & UNIQUE_FLAGS) != 0) {
            failure = wait_until_checked(c, table, name);
        }
        if (failure != NULL) {
            kvs_result_free(r);
            r = failure;
        }
    }
    rc = r->code;
    result_hand_over(r, ret_result);
    return rc;
}

int kvs_table_drop_index(struct kvs_client *c, const char *table, const char *name,
                         struct kvs_result **ret_result)
{
    struct kvs_result *r = change(c, table, json_pack("{s:[s]}", "drop_indexes", name), name, NULL);
    int rc = r->code;

    result_hand_over(r, ret_result);
    return rc;
}
