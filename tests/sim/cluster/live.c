/* SPDX-License-Identifier: MIT
 *
 * A client that upserts and deletes orders, and live queries that follow them, with a different
 * server for each request; see cluster.h. What must be true:
 *
 *   the version of an item does not go back, and a ready query stays so, unless it is reset
 *   without writes, the result becomes that of the same query as a list */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "cluster.h"

#define INDEX                                                                                      \
    ",\"indexes\":[{\"name\":\"state\",\"path\":\"$.state,$.n\",\"type\":\"string,number\"}]"
#define ORDERS   12u
#define PAUSE_MS 200u
#define QUIET_MS 60000u

static const char *const QUERIES[][4] = {{"eq", "open", "where", "@.n > 1"},
                                         {"in", "paid", "partition_key", "ann"}};

struct live {
    struct lives *all;
    const char *const *query;
    const char *after;
    json_t *rows; /* the versions of its items, by their ids */
    uint32_t is_ready, is_equal;
};

struct lives {
    struct world *world;
    struct live each[KVS_ARRAY_COUNT(QUERIES)];
    uint32_t has_table, writes;
};

static const char *text_keep(const char *text)
{
    return memcpy(world_alloc(strlen(text) + 1), text, strlen(text) + 1);
}

static json_t *page_of(const struct exchange *x, int rc)
{
    if (rc == 0 && x->status >= 400 && x->status < 500 && x->status != 429) {
        world_fail(x->world, "%s was refused: %.*s", x->method, (int)x->reply.len, x->reply.ptr);
    }
    return rc != 0 || x->status != 200 ? NULL : json_loadb(x->reply.ptr, x->reply.len, 0, NULL);
}

/* ---- writes ---------------------------------------------------------------------------------- */

static void on_written(struct exchange *x, int rc)
{
    json_decref(page_of(x, rc));
}

static void order_write(void *arg)
{
    struct lives *all = arg;
    struct world *w = all->world;
    char *body;

    /* Far replicas would never have all of these records at one moment, as the checks demand. */
    if (!all->writes || (w->conf->regions && w->wire.is_truthful)) {
        return;
    }
    body = world_alloc(320);
    (void)snprintf(body, 320, "[{\"key\":\"o%" PRIu64 "\",\"partition_key\":\"%s\",",
                   world_random(w, ORDERS), world_random(w, 2) == 0 ? "ann" : "bob");
    (void)snprintf(
        body + strlen(body), 256,
        world_random(w, 5) == 0
            ? "\"op\":\"delete\"}]"
            : "\"op\":\"patch\",\"upsert\":true,\"patch\":[{\"op\":\"increment\",\"path\":\"/"
              "n\",\"value\":1},{\"op\":\"set\",\"path\":\"/state\",\"value\":\"%s\"}]}]",
        world_random(w, 2) == 0 ? "open" : "paid");
    wire_ask(w, world_server(w), "items.batch", PARAMS("table", "orders"), body, "application/json",
             on_written, all);
    world_after(w, world_random(w, PAUSE_MS * MS), order_write, all);
}

/* ---- live queries ---------------------------------------------------------------------------- */

static uint64_t offset_of(const json_t *version)
{
    return strtoull(strchr(json_string_value(version), '-') + 1, NULL, 10);
}

static void change_take(struct live *l, const json_t *change)
{
    const char *id = json_string_value(json_object_get(change, "id"));
    json_t *version = json_object_get(json_object_get(change, "item"), "version");
    const json_t *former = json_object_get(l->rows, id);

    if (version != NULL && former != NULL && offset_of(version) < offset_of(former)) {
        world_fail(l->all->world, "a live query received %s after %s", json_string_value(version),
                   json_string_value(former));
    }
    if (version != NULL) {
        (void)json_object_set(l->rows, id, version);
    } else {
        (void)json_object_del(l->rows, id);
    }
}

static void page_take(struct live *l, const json_t *page)
{
    json_t *change;
    size_t i;

    if (json_object_get(page, "reset") != NULL) {
        (void)json_object_clear(l->rows);
    } else if (l->is_ready && json_object_get(page, "ready") == NULL) {
        world_fail(l->all->world, "a live query is no longer ready, without a reset");
    }
    json_array_foreach(json_object_get(page, "changes"), i, change)
    {
        change_take(l, change);
    }
    l->is_ready = json_object_get(page, "ready") != NULL;
    l->after = text_keep(json_string_value(json_object_get(page, "next")));
}

static void live_ask(void *arg);

static void on_page(struct exchange *x, int rc)
{
    struct live *l = x->arg;
    json_t *page = page_of(x, rc);

    if (page != NULL && l->rows != NULL) {
        page_take(l, page);
    }
    json_decref(page);
    world_after(x->world, world_random(x->world, PAUSE_MS * MS), live_ask, l);
}

static void live_ask(void *arg)
{
    struct live *l = arg;
    const char *const *q = l->query;

    if (l->rows != NULL) {
        wire_ask(l->all->world, world_server(l->all->world), "items.live",
                 PARAMS("table", "orders", "index", "state", q[0], q[1], q[2], q[3], "max_bytes",
                        "300", "wait", "1s", "after", l->after),
                 NULL, NULL, on_page, l);
    }
}

static void on_list(struct exchange *x, int rc)
{
    struct live *l = x->arg;
    json_t *page = page_of(x, rc), *items = json_object_get(page, "items"), *item, *version;
    size_t i, found = 0;
    const char *id;

    json_array_foreach(items, i, item)
    {
        int is_there = 0;

        json_object_foreach(l->rows, id, version)
        {
            is_there |= json_equal(version, json_object_get(item, "version"));
        }
        found += (size_t)is_there;
    }
    l->is_equal |= page != NULL && l->is_ready && found == json_array_size(items) &&
                   found == json_object_size(l->rows);
    json_decref(page);
}

/* ---- begin and end --------------------------------------------------------------------------- */

static void on_created(struct exchange *x, int rc)
{
    ((struct lives *)x->arg)->has_table = rc == 0 && (x->status == 201 || x->status == 409);
}

void lives_begin(struct world *w)
{
    struct lives *all = w->lives = world_alloc(sizeof *all);
    char *spec = world_alloc(256);

    *all = (struct lives){.world = w, .writes = 1};
    table_spec(w, "orders", INDEX, spec, 256);
    while (!all->has_table) {
        wire_ask(w, 0, "tables.create", NULL, spec, "application/json", on_created, all);
        world_run(w, 500);
    }
    order_write(all);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(QUERIES); i++) {
        all->each[i] = (struct live){all, QUERIES[i], "start", .rows = json_object()};
        live_ask(&all->each[i]);
    }
}

void lives_judge(struct world *w)
{
    w->lives->writes = 0;
    world_run(w, 2000);
    for (struct live *l = w->lives->each; l < w->lives->each + KVS_ARRAY_COUNT(QUERIES); l++) {
        const char *const *q = l->query;

        for (uint32_t ms = 0; !l->is_equal; ms += 500) {
            if (ms > QUIET_MS) {
                world_fail(w, "a live query with %s=%s does not get the result of its list", q[0],
                           q[1]);
            }
            wire_ask(w, world_server(w), "items.query",
                     PARAMS("table", "orders", "index", "state", q[0], q[1], q[2], q[3]), NULL,
                     NULL, on_list, l);
            world_run(w, 500);
        }
        json_decref(l->rows);
        l->rows = NULL;
    }
}
