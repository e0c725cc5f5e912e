/* SPDX-License-Identifier: MIT
 *
 * Reads whole tables page by page during troubles; see cluster.h.
 *
 * Invariant 8: items that exist during the whole pass are returned exactly once, whatever else is
 * written and whoever answers. If a page fails, it is requested again from another server with the
 * same cursor. With conf.queries, a filter lets only those items pass. */
#include <inttypes.h>
#include <jansson.h>

#include "cluster.h"

#define STONES   8u /* permanent items of each table */
#define AGAIN_MS 100u

struct pass {
    struct world *world;
    const char *table;
    const char *params[15];
    char limit[8], cursor[1024], key[16];
    uint32_t stone, seen[STONES];
    uint32_t passes;
};

static void page_ask(void *arg);
static void stone_put(void *arg);

/* ---- a pass ---------------------------------------------------------------------------------- */

static void pass_begin(struct pass *p)
{
    memset(p->seen, 0, sizeof p->seen);
    p->cursor[0] = '\0';
    (void)snprintf(p->limit, sizeof p->limit, "%u", 1 + (uint32_t)world_random(p->world, 9));
    world_after(p->world, world_random(p->world, AGAIN_MS * MS), page_ask, p);
}

static void page_take(struct pass *p, const json_t *page)
{
    const char *next = json_string_value(json_object_get(page, "next"));
    size_t i;
    json_t *item;

    json_array_foreach(json_object_get(page, "items"), i, item)
    {
        const char *key = json_string_value(json_object_get(item, "key"));

        if (key != NULL && strncmp(key, "stone", 5) == 0) {
            p->seen[(uint32_t)(key[5] - '0') % STONES]++;
        } else if (p->world->conf->queries) {
            world_fail(p->world, "the filter for table %s let %s pass", p->table, key);
        }
        if (p->world->conf->queries && json_object_size(json_object_get(item, "json")) != 1) {
            world_fail(p->world, "the selection of %s has other members", key);
        }
    }
    (void)snprintf(p->cursor, sizeof p->cursor, "%s", next == NULL ? "" : next);
}

static void pass_end(struct pass *p)
{
    for (uint32_t i = 0; i < STONES; i++) {
        if (p->seen[i] != 1) {
            world_fail(p->world,
                       "reading table %s with %s items per page returned stone%u %u times",
                       p->table, p->limit, i, p->seen[i]);
        }
    }
    p->passes++;
    pass_begin(p);
}

static void on_page(struct exchange *x, int rc)
{
    struct pass *p = x->arg;
    json_t *page =
        rc != 0 || x->status != 200 ? NULL : json_loadb(x->reply.ptr, x->reply.len, 0, NULL);

    if (page == NULL) {
        /* 409: that server has not heard of the feature level yet */
        if (x->status >= 400 && x->status < 500 && x->status != 429 &&
            (x->status != 409 || !p->world->conf->queries)) {
            world_fail(p->world, "reading table %s was refused: %.*s", p->table, (int)x->reply.len,
                       x->reply.ptr);
        }
        world_after(p->world, AGAIN_MS * MS, page_ask, p);
        return;
    }
    page_take(p, page);
    json_decref(page);
    if (p->cursor[0] == '\0') {
        pass_end(p);
    } else {
        world_after(p->world, world_random(p->world, AGAIN_MS * MS), page_ask, p);
    }
}

static void page_ask(void *arg)
{
    struct pass *p = arg;
    const char *query[] = {"where", "@.stays == true", "select", "$.stays", "order",
                           "desc",  "max_examined",    "5"};
    const char **at = p->params;

    *at++ = "table";
    *at++ = p->table;
    *at++ = "limit";
    *at++ = p->limit;
    for (size_t i = 0; p->world->conf->queries && i < KVS_ARRAY_COUNT(query); i++) {
        *at++ = query[i];
    }
    *at++ = p->cursor[0] == '\0' ? NULL : "cursor";
    *at = p->cursor;
    wire_ask(p->world, world_server(p->world), "items.list", p->params, NULL, NULL, on_page, p);
}

/* ---- permanent items ------------------------------------------------------------------------- */

static void on_put(struct exchange *x, int rc)
{
    struct pass *p = x->arg;

    p->stone += rc == 0 && x->status < 300;
    if (p->stone < STONES) {
        stone_put(p);
    } else {
        pass_begin(p);
    }
}

static void stone_put(void *arg)
{
    struct pass *p = arg;

    (void)snprintf(p->key, sizeof p->key, "stone%u", p->stone);
    p->params[0] = "table";
    p->params[1] = p->table;
    p->params[2] = "key";
    p->params[3] = p->key;
    wire_ask(p->world, world_server(p->world), "items.put", p->params,
             p->world->conf->queries ? "{\"stays\":true,\"more\":1}" : "stays", "text/plain",
             on_put, p);
}

void passes_begin(struct world *w, const char *table)
{
    struct pass *p = world_alloc(sizeof *p);

    p->world = w;
    p->table = table;
    stone_put(p);
}
