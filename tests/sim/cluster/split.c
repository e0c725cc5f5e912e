/* SPDX-License-Identifier: MIT
 *
 * An operator who splits tables and cancels splits; see cluster.h.
 *
 * A table is frozen for only a few milliseconds, so the troubles of the list would rarely meet that
 * moment. Most freezes therefore get troubles of their own. Meanwhile, requests are sent to servers
 * that know of the freeze, as if others had forwarded them: none may be served (S4). */
#include "api/api.h"
#include "cluster.h"
#include "machine/state.h"

#define THINK_MS 2500u
#define PROBE_MS 15u
#define CALM_MAX 2u /* the factor of the last split */

static const char *const TABLES[] = {"hash", "tree", "tills"};

struct splits {
    struct world *world;
    uint64_t until;             /* the end of the troubles */
    uint32_t successor, freeze; /* as the true metadata last had them */
    uint32_t begun, frozen, swapped;
    const struct node *spared; /* by the last split. Its troubles hold up only the parents. */
};

static uint64_t left_ms(const struct splits *all)
{
    return all->world->now < all->until ? (all->until - all->world->now) / MS : 0;
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void on_asked(struct exchange *x, int rc) /* a refusal is acceptable */
{
    (void)x;
    (void)rc;
}

/* `spared`: a server that gets none of the new replicas, or NULL. */
static void partitions_ask(struct world *w, const struct meta_table *t, uint32_t count,
                           const struct node *spared)
{
    const char **params = world_alloc(3 * sizeof *params);
    json_t *servers = spared == NULL ? NULL : json_array(), *body;

    for (uint32_t i = w->conf->metadata_count; spared != NULL && i < w->node_count; i++) {
        if (&w->nodes[i] != spared) {
            (void)json_array_append_new(servers, json_string(w->nodes[i].id));
        }
    }
    body = json_pack("{s:i, s:o*}", "partitions", (int)count, "servers", servers);

    params[0] = "table";
    params[1] = strdup(t->name);

    wire_ask(w, (uint32_t)world_random(w, w->conf->metadata_count), "tables.alter", params,
             json_dumps(body, 0), "application/json", on_asked, NULL);
    json_decref(body);
}

static void cancel(void *world)
{
    const struct meta_state *truth = watch_truth(world);
    const struct meta_table *t = state_table_by_id(truth, truth->split.table);

    if (t != NULL) {
        partitions_ask(world, t, t->spec.partitions, NULL);
    }
}

static void split_some(struct world *w, uint32_t count_max)
{
    const struct meta_state *truth = watch_truth(w);
    uint32_t first = (uint32_t)world_random(w, truth->table_count);
    uint32_t factor = 2 + (world_random(w, 3) == 0);

    w->splits->spared = world_random(w, 3) == 0 ? &w->nodes[world_server(w)] : NULL;

    for (uint32_t i = 0; i < truth->table_count; i++) {
        const struct meta_table *t = truth->tables[(first + i) % truth->table_count];

        if (t->spec.partitions * factor <= count_max) {
            partitions_ask(w, t, t->spec.partitions * factor, w->splits->spared);
            return;
        }
    }
}

static void act(void *arg)
{
    struct splits *all = arg;
    struct world *w = all->world;

    if (left_ms(all) == 0) {
        return;
    }
    if (all->successor == 0) {
        split_some(w, SPLIT_COUNT_MAX / CALM_MAX);
    } else if (world_random(w, 6) == 0) {
        cancel(w);
    }
    world_after(w, world_random(w, THINK_MS * MS), act, all);
}

/* ---- probes ---------------------------------------------------------------------------------- */

struct probe {
    struct exchange x;
    const char *params[5];
    uint32_t life, table_id, freeze;
};

static int knows_freeze(const struct node *n, uint32_t table_id, uint32_t freeze)
{
    const struct storage *s = n->up ? n->instances[n->instance_count - 1].self : NULL;
    uint32_t count = 0;

    for (uint32_t k = 0; s != NULL && k < n->host->loop_count; k++) {
        const struct map *m = s->loops[k].map;

        for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
            count += m->tables[i]->id == table_id && m->tables[i]->freeze == freeze;
        }
    }
    return count == n->host->loop_count;
}

/* A server that has not got a newer map in between has answered while the table was frozen. */
static void on_probed(struct exchange *x, int rc)
{
    const struct probe *p = x->arg;
    const struct node *n = &x->world->nodes[x->to];

    if (rc == 0 && (x->status < 300 || x->status == 404) && n->life == p->life &&
        knows_freeze(n, p->table_id, p->freeze)) {
        world_fail(x->world, "%s answers %s with %u, although table %s is frozen", n->id, x->method,
                   x->status, p->params[1]);
    }
}

static void probe(void *arg)
{
    struct splits *all = arg;
    struct world *w = all->world;
    const struct meta_state *truth = watch_truth(w);
    const struct node *n = &w->nodes[world_server(w)];

    if (truth->split.freeze == 0) {
        return;
    }
    if (knows_freeze(n, truth->split.table, truth->split.freeze)) {
        const char *table = strdup(state_table_by_id(truth, truth->split.table)->name);
        struct probe *p = world_alloc(sizeof *p);
        int writes = world_random(w, 2) == 0;

        *p = (struct probe){.x = {.world = w,
                                  .from = CLIENT,
                                  .to = n->index,
                                  .method = writes ? "items.put" : "items.get",
                                  .params = p->params,
                                  .body = kvs_slice_str(writes ? "late" : NULL),
                                  .type = writes ? "text/plain" : NULL,
                                  .timeout_ms = PATIENCE_MS,
                                  .forwarded = 1,
                                  .cb = on_probed,
                                  .arg = p},
                            .params = {"table", table, "key", "probe"},
                            .life = n->life,
                            .table_id = truth->split.table,
                            .freeze = truth->split.freeze};
        wire_send(&p->x);
    }
    world_after(w, (1 + world_random(w, PROBE_MS)) * MS * (1 + world_random(w, 8)), probe, all);
}

/* ---- troubles -------------------------------------------------------------------------------- */

/* The map and a large batch reach a paused server together, so that the freeze may cut the batch.
 */
static void batch_cut(struct world *w)
{
    uint32_t node = world_server(w);

    trouble_add((struct trouble){.world = w, .kind = TROUBLE_PAUSE, .node = node, .for_ms = 150});
    counts_send_large(w, node);
}

static void freeze_meet(struct splits *all)
{
    struct world *w = all->world;
    uint64_t what = left_ms(all) < THINK_MS / 10 ? UINT64_MAX : world_random(w, 8);

    world_after(w, world_random(w, PROBE_MS * MS), probe, all);
    if (what == 0) {
        world_after(w, world_random(w, 40 * MS), cancel, w);
    } else if (what <= 2) {
        batch_cut(w);
    } else if (what <= 6) {
        trouble_soon(w, all->spared, what <= 4 ? 5 : 60, left_ms(all));
    }
}

void splits_agreed(struct world *w)
{
    const struct meta_state *truth = watch_truth(w);
    struct splits *all = w->splits;

    if (all == NULL) {
        return;
    }
    if (truth->split.successor != all->successor && truth->split.successor != 0) {
        all->begun++;
        if (world_random(w, 4) == 0) {
            trouble_soon(w, all->spared, 200, left_ms(all));
        }
    }
    if (truth->split.freeze != all->freeze && truth->split.freeze != 0) {
        all->frozen++;
        freeze_meet(all);
    }
    if (state_table_by_id(truth, all->successor) != NULL) {
        all->swapped++;
        if (world_random(w, 4) == 0) {
            trouble_soon(w, all->spared, 20, left_ms(all));
        }
    }
    all->successor = truth->split.successor;
    all->freeze = truth->split.freeze;
}

/* ---- begin and end --------------------------------------------------------------------------- */

void splits_begin(struct world *w)
{
    w->splits = world_alloc(sizeof *w->splits);
    w->splits->world = w;
    w->splits->until = w->now + w->conf->seconds * 1000 * MS;
    world_after(w, world_random(w, THINK_MS * MS), act, w->splits);
}

void splits_calm(struct world *w)
{
    const struct meta_table *t =
        w->splits == NULL
            ? NULL
            : state_table(watch_truth(w), TABLES[world_random(w, 2 + w->conf->numbered)]);

    if (t != NULL) {
        partitions_ask(w, t, t->spec.partitions * CALM_MAX, NULL);
    }
}

void splits_tell(const struct world *w)
{
    (void)printf(" %2u splits %2u frozen %2u swapped", w->splits->begun, w->splits->frozen,
                 w->splits->swapped);
}
