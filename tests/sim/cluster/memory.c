/* SPDX-License-Identifier: MIT
 *
 * A memory limit, a cache that fills it, and two tables that grow and shrink in turn; see
 * cluster.h.
 *
 * The tables that do not evict always fit. So as long as the cache can evict, whatever fails or
 * moves, no server may pass its ceiling, and once the cluster has healed, no write may be refused
 * for lack of memory. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/api.h"
#include "cluster.h"

#define VALUE_BYTES (48u << 10)
#define KEPT_COUNT  80u /* items of a table that does not evict, at its peak */
#define THINK_MS    40u
#define MOVE_MS     5000u
#define CALM_WRITES 60u
#define CALM_MS     30000u

static const char *const TABLES[] = {"pages", "spring", "autumn"};

struct writer {
    struct crowd *all;
    uint32_t is_for_cache, is_busy;
    uint32_t done; /* requests that have taken effect */
    char key[16];
    const char *params[5];
};

struct crowd {
    struct world *world;
    struct writer writers[2];
    uint32_t is_running, is_calm, move_count;
    uint32_t is_excused[NODE_MAX]; /* it has had to take a cache that could not shrink */
    char value[VALUE_BYTES + 1];
};

/* ---- limits ---------------------------------------------------------------------------------- */

/* In every second seed, two servers have more, so their cache is too large for the others. */
const char *memory_limit_of(const struct node *n)
{
    const struct world *w = n->world;

    return !w->conf->memory                                             ? "0"
           : w->seed % 2 == 0 && n->index < w->conf->metadata_count + 2 ? "16MiB"
                                                                        : "8MiB";
}

/* The first replica of a server for which this holds, or NULL. */
static const struct part *part_where(const struct node *n,
                                     int (*holds)(const struct table *t, const struct part *part))
{
    const struct storage *s = n->up ? n->instances[n->instance_count - 1].self : NULL;

    for (uint32_t k = 0; s != NULL && k < n->host->loop_count; k++) {
        const struct map *m = s->loops[k].map;

        for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
            const struct table *t = m->tables[i];

            for (uint32_t p = 0; p < t->partition_count; p++) {
                const struct part *part = loop_of(s, t->id, p) == k ? t->parts[p] : NULL;

                if (part != NULL && !part->closed && holds(t, part)) {
                    return part;
                }
            }
        }
    }
    return NULL;
}

static int has_not_posted(const struct table *t, const struct part *part)
{
    (void)t;
    return !partition_has_posted(part->partition);
}

/* A cache cannot evict while too few replicas are in sync. */
static int leads_stuck_cache(const struct table *t, const struct part *part)
{
    return t->limits.evicts && part->lead != NULL && !partition_may_evict(part->partition);
}

/* Such a cache needs its replicas most, so they take all of it. */
static int is_excused(const struct node *n, const struct account *a)
{
    uint32_t *is = &n->world->crowd->is_excused[n->index];

    if (a->incoming > 0) {
        for (uint32_t i = n->world->conf->metadata_count; i < n->world->node_count; i++) {
            *is |= part_where(&n->world->nodes[i], leads_stuck_cache) != NULL;
        }
    } else if (a->all <= a->limit && a->cached > 0) {
        *is = 0;
    }
    return *is != 0;
}

void memory_step(const struct node *n)
{
    const struct storage *s = n->instances[n->instance_count - 1].self;
    struct marks marks = marks_of(account_limit(&s->account), 0);
    const struct part *unposted = part_where(n, has_not_posted);

    if (unposted != NULL) {
        world_fail(n->world, "%s: partition %" PRIx64 " has not posted its memory", n->id,
                   unposted->stream);
    }
    if (n->world->crowd != NULL && !is_excused(n, &s->account) && s->account.all > marks.ceiling) {
        world_fail(n->world,
                   "%s holds %" PRIu64 " KiB with a limit of %" PRIu64 ": %" PRIu64
                   " cached, %" PRIu64 " incoming, %" PRIu64 " leaving",
                   n->id, s->account.all >> 10, marks.refuse >> 10, s->account.cached >> 10,
                   s->account.incoming >> 10, s->account.leaving >> 10);
    }
}

/* ---- writers --------------------------------------------------------------------------------- */

static void ask(void *writer);

static void on_answer(struct exchange *x, int rc)
{
    struct writer *c = x->arg;
    struct kvs_problem_seen problem = {0};

    if (rc == 0 && x->status == 507 && c->all->is_calm) {
        kvs_problem_read(x->reply, &problem);
        world_fail(x->world, "a healthy cluster refuses a write to %s: %s", c->params[1],
                   problem.code);
    }
    c->done += rc == 0 && (x->status < 300 || x->status == 404);
    c->is_busy = 0;
    if (c->all->is_running) {
        world_after(x->world, world_random(x->world, THINK_MS * MS), ask, c);
    }
}

/* The cache gets ever new keys. Of the other tables, one is filled and emptied, then the other. */
static void ask(void *writer)
{
    struct writer *c = writer;
    struct world *w = c->all->world;
    uint32_t phase = c->done / KEPT_COUNT;
    int puts = c->is_for_cache || phase % 2 == 0;

    if (c->is_busy) {
        return;
    }
    c->is_busy = 1;
    (void)snprintf(c->key, sizeof c->key, "%u", c->is_for_cache ? c->done : c->done % KEPT_COUNT);
    c->params[1] = TABLES[c->is_for_cache ? 0 : 1 + phase / 2 % 2];
    wire_ask(w, w->conf->metadata_count + (uint32_t)world_random(w, w->conf->storage_count),
             puts ? "items.put" : "items.delete", c->params, puts ? c->all->value : NULL,
             puts ? "text/plain" : NULL, on_answer, c);
}

/* ---- moves ----------------------------------------------------------------------------------- */

static void on_moved(struct exchange *x, int rc) /* a refusal is acceptable */
{
    (void)x;
    (void)rc;
}

static void table_move(struct world *w, const char *table, uint32_t first, uint32_t count)
{
    char *body = world_alloc(128);
    int len = snprintf(body, 128, "{\"replicas\":");

    for (uint32_t i = 0; i < count; i++) {
        len += snprintf(body + len, 128 - (size_t)len, "%s\"storage-%u\"%s", i == 0 ? "[" : ",",
                        1 + (first + i) % w->conf->storage_count, i + 1 == count ? "]}" : "");
    }
    for (uint32_t i = 0; i < 2; i++) {
        const char *params[] = {"table", table, "partition", i == 0 ? "0" : "1", NULL};

        wire_ask(w, (uint32_t)world_random(w, w->conf->metadata_count), "partitions.reassign",
                 memcpy(world_alloc(sizeof params), params, sizeof params), body,
                 "application/json", on_moved, NULL);
    }
}

/* The cache is on the first two servers and on others in turn. The other tables move anywhere. */
static void move(void *crowd)
{
    struct crowd *all = crowd;
    struct world *w = all->world;
    uint32_t factor = world_factor(w), first = (uint32_t)world_random(w, w->conf->storage_count);
    int is_narrow = all->move_count++ % 2 == 0 && factor > 2;

    if (all->is_running && !all->is_calm) {
        table_move(w, TABLES[0], is_narrow ? 0 : first, is_narrow ? 2 : factor);
        table_move(w, TABLES[1 + world_random(w, 2)], first, factor);
        world_after(w, MOVE_MS * MS + world_random(w, MOVE_MS * MS / 2), move, all);
    }
}

/* ---- a run ----------------------------------------------------------------------------------- */

static void on_created(struct exchange *x, int rc)
{
    *(uint32_t *)x->arg |= rc == 0 && (x->status < 300 || x->status == 409);
}

static void writers_start(struct crowd *all)
{
    all->is_running = 1;
    ask(&all->writers[0]);
    ask(&all->writers[1]);
}

void memory_load_begin(struct world *w)
{
    struct crowd *all = w->crowd = world_alloc(sizeof *all);

    all->world = w;
    memset(all->value, 'v', VALUE_BYTES);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(TABLES); i++) {
        uint32_t *exists = world_alloc(sizeof *exists);
        char *spec = world_alloc(256);

        table_spec(w, TABLES[i], i == 0 ? ",\"when_full\":\"evict\"" : "", spec, 256);
        while (!*exists) {
            wire_ask(w, 0, "tables.create", NULL, spec, "application/json", on_created, exists);
            world_run(w, 200);
        }
    }
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(all->writers); i++) {
        struct writer *c = &all->writers[i];

        *c = (struct writer){all, .is_for_cache = i, .params = {"table", "", "key", c->key}};
    }
    writers_start(all);
    move(all);
}

void memory_load_end(struct world *w)
{
    w->crowd->is_running = 0;
    while (w->crowd->writers[0].is_busy || w->crowd->writers[1].is_busy) {
        world_run(w, THINK_MS);
    }
}

void memory_judge(struct world *w)
{
    struct crowd *all = w->crowd;
    uint64_t until = w->now + CALM_MS * MS;
    uint32_t goals[] = {all->writers[0].done + CALM_WRITES, all->writers[1].done + CALM_WRITES};

    world_run(w, 1000); /* for the caches of replicas that have only just caught up */
    all->is_calm = 1;
    writers_start(all);
    while (all->writers[0].done < goals[0] || all->writers[1].done < goals[1]) {
        if (w->now > until) {
            world_fail(w, "writes make no progress beside the cache");
        }
        world_run(w, 100);
    }
    memory_load_end(w);
}
