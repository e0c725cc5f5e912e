/* SPDX-License-Identifier: MIT
 *
 * See serial.h. There is a serial order that agrees with real time if a graph has no cycle. Its
 * nodes are the happenings, the moments at which they ended, and the beginning and the end of each
 * version. */
#include "serial.h"

#include <inttypes.h>

#define VERSIONS_MAX 4096u /* of one account */

struct edge {
    struct edge *next;
    uint32_t to;
};

struct graph {
    struct edge **edges;
    uint32_t *waiting; /* by node: the edges that lead to it */
    uint32_t node_count, happening_count;
};

struct version_seen {
    const struct sighting *write, *any;
};

static uint32_t moment_node(const struct graph *g, uint32_t happening)
{
    return g->happening_count + happening;
}

/* The end of a version is the node after its beginning. */
static uint32_t version_node(const struct graph *g, uint32_t account, int64_t count)
{
    return 2 * g->happening_count + 2 * (account * VERSIONS_MAX + (uint32_t)count);
}

static void edge_add(struct graph *g, uint32_t from, uint32_t to)
{
    struct edge *e = world_alloc(sizeof *e);

    *e = (struct edge){g->edges[from], to};
    g->edges[from] = e;
    g->waiting[to]++;
}

/* ---- versions -------------------------------------------------------------------------------- */

static void sighting_note(const struct world *w, const struct happening *h,
                          const struct sighting *s, struct version_seen *versions)
{
    struct version_seen *v;

    if (s->count < s->is_write || s->count >= VERSIONS_MAX || s->balance < 0) {
        world_fail(w, "%s has seen account %u with the count %" PRId64 " and %" PRId64, h->what,
                   s->account, s->count, s->balance);
    }
    v = &versions[s->account * VERSIONS_MAX + (uint32_t)s->count];
    if ((s->is_write && v->write != NULL) || (v->any != NULL && v->any->balance != s->balance)) {
        world_fail(w, "version %" PRId64 " of account %u was made twice; %s has seen it", s->count,
                   s->account, h->what);
    }
    v->any = s;
    v->write = s->is_write ? s : v->write;
}

static void account_judge(const struct world *w, uint32_t account,
                          const struct version_seen *versions, uint32_t doubt_count)
{
    uint32_t last = VERSIONS_MAX - 1, unknown_count = 0;

    while (last > 0 && versions[last].any == NULL) {
        last--;
    }
    for (uint32_t i = 1; i <= last; i++) {
        const struct sighting *write = versions[i].write, *before = versions[i - 1].any;

        unknown_count += write == NULL;
        if (unknown_count > doubt_count) {
            world_fail(w, "no successful request has made version %u of account %u", i, account);
        }
        if (write != NULL && before != NULL && before->balance + write->amount != write->balance) {
            world_fail(w, "version %u of account %u does not follow from the former", i, account);
        }
    }
}

/* ---- the order ------------------------------------------------------------------------------- */

static void happening_link(struct graph *g, const struct happening *list, uint32_t i)
{
    uint32_t before = i;

    while (before > 0 && list[before - 1].ended >= list[i].begun) {
        before--;
    }
    if (before > 0) {
        edge_add(g, moment_node(g, before - 1), i);
    }
    if (i > 0) {
        edge_add(g, moment_node(g, i - 1), moment_node(g, i));
    }
    edge_add(g, i, moment_node(g, i));
    for (const struct sighting *s = list[i].sightings; s < list[i].sightings + list[i].count; s++) {
        uint32_t begin = version_node(g, s->account, s->count);

        edge_add(g, s->is_write ? begin - 1 : begin, i);
        edge_add(g, i, s->is_write ? begin : begin + 1);
    }
}

/* Removes nodes to which no edge leads. What remains is in a cycle, or follows one. */
static void graph_reduce(const struct graph *g)
{
    uint32_t *free_nodes = world_alloc(g->node_count * sizeof *free_nodes), count = 0;

    for (uint32_t i = 0; i < g->node_count; i++) {
        if (g->waiting[i] == 0) {
            free_nodes[count++] = i;
        }
    }
    while (count > 0) {
        for (const struct edge *e = g->edges[free_nodes[--count]]; e != NULL; e = e->next) {
            if (--g->waiting[e->to] == 0) {
                free_nodes[count++] = e->to;
            }
        }
    }
}

void serial_judge(const struct world *w, const struct happening *list, uint32_t count,
                  const uint32_t doubts[ACCOUNTS])
{
    struct version_seen *versions = world_alloc(sizeof *versions * ACCOUNTS * VERSIONS_MAX);
    struct graph g = {.node_count = 2 * count + 2 * ACCOUNTS * VERSIONS_MAX,
                      .happening_count = count};

    g.edges = world_alloc(g.node_count * sizeof(struct edge *));
    g.waiting = world_alloc(g.node_count * sizeof *g.waiting);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < list[i].count; k++) {
            sighting_note(w, &list[i], &list[i].sightings[k], versions);
        }
        happening_link(&g, list, i);
    }
    for (uint32_t account = 0; account < ACCOUNTS; account++) {
        account_judge(w, account, &versions[(size_t)account * VERSIONS_MAX], doubts[account]);
        for (uint32_t i = 1; i < 2 * VERSIONS_MAX; i++) {
            edge_add(&g, version_node(&g, account, 0) + i - 1, version_node(&g, account, 0) + i);
        }
    }
    graph_reduce(&g);
    for (uint32_t i = 0; i < count; i++) {
        if (g.waiting[i] > 0) {
            world_fail(w, "there is no serial order from %s on, which ended at %.3f s",
                       list[i].what, (double)list[i].ended / 1e9);
        }
    }
}
