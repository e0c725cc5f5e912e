/* SPDX-License-Identifier: MIT
 *
 * Time, random numbers and events; see cluster.h.
 *
 * While any node has something ready, one node chosen by the seed makes one step. Otherwise time
 * passes for all nodes, until the next timer or message. */
#include "cluster.h"

#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "kvs/hashing.h"

uint64_t world_random(struct world *w, uint64_t below)
{
    uint64_t z = w->rng += 0x9e3779b97f4a7c15u; /* splitmix64 */

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return (z ^ z >> 31) % below;
}

/* Splitmix is one long sequence, so seeds must start far apart in it. */
uint64_t world_seed(uint64_t seed, uint64_t purpose)
{
    return kvs_hash64(kvs_slice((const char *)&seed, sizeof seed), purpose);
}

void *world_alloc(size_t size)
{
    void *p = calloc(1, size);

    if (p == NULL) {
        abort();
    }
    return p;
}

void world_mix(struct world *w, const void *bytes, size_t len)
{
    w->digest = kvs_hash64(kvs_slice(bytes, len), w->digest);
}

void world_exit(int status)
{
    (void)fflush(NULL);
    _exit(status);
}

void world_fail(const struct world *w, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    (void)fprintf(stderr, "seed %llu: at %.3f s: ", (unsigned long long)w->seed,
                  (double)w->now / 1e9);
    (void)vfprintf(stderr, fmt, args);
    (void)fputc('\n', stderr);
    va_end(args);
    world_exit(1);
}

void world_tell(const struct world *w, const char *fmt, ...)
{
    va_list args;

    if (w->conf->verbose > 0) {
        va_start(args, fmt);
        (void)fprintf(stderr, "%9.3f ", (double)w->now / 1e9);
        (void)vfprintf(stderr, fmt, args);
        (void)fputc('\n', stderr);
        va_end(args);
    }
}

/* ---- events: a heap, sorted by time and then by age ------------------------------------------ */

static int before(const struct event *a, const struct event *b)
{
    return a->at < b->at || (a->at == b->at && a->order < b->order);
}

void world_after(struct world *w, uint64_t ns, void (*fn)(void *arg), void *arg)
{
    struct event e = {w->now + ns, w->event_order++, fn, arg};
    uint32_t i = w->event_count++;

    if (i == w->event_cap) {
        w->event_cap = w->event_cap * 2 + 64;
        w->events = realloc(w->events, w->event_cap * sizeof e);
        if (w->events == NULL) {
            abort();
        }
    }
    for (; i > 0 && before(&e, &w->events[(i - 1) / 2]); i = (i - 1) / 2) {
        w->events[i] = w->events[(i - 1) / 2];
    }
    w->events[i] = e;
}

static struct event event_pop(struct world *w)
{
    struct event first = w->events[0], last = w->events[--w->event_count];
    uint32_t i = 0, k;

    while ((k = 2 * i + 1) < w->event_count) {
        k += k + 1 < w->event_count && before(&w->events[k + 1], &w->events[k]);
        if (!before(&w->events[k], &last)) {
            break;
        }
        w->events[i] = w->events[k];
        i = k;
    }
    w->events[i] = last;
    return first;
}

/* ---- turns ----------------------------------------------------------------------------------- */

/* One step of one node; 0: all are idle. */
static int turn(struct world *w)
{
    uint32_t first = (uint32_t)world_random(w, w->node_count);

    for (uint32_t i = 0; i < w->node_count; i++) {
        struct node *n = &w->nodes[(first + i) % w->node_count];
        int ran = n->up && !n->paused ? kvs_mock_step(n->mock) : 0;

        if (ran == 0) {
            continue;
        }
        w->steps++;
        if (ran != KVS_MOCK_CUT && !n->is_metadata) {
            watch_step(n); /* also before a power failure: others may hear of this step */
            memory_step(n);
        }
        if (ran == KVS_MOCK_CUT || (n->fuse > 0 && --n->fuse == 0)) {
            node_cut(n);
        }
        return 1;
    }
    return 0;
}

/* The time of the next event. */
static uint64_t next_due(const struct world *w)
{
    uint64_t next = w->event_count > 0 ? w->events[0].at : UINT64_MAX;

    for (uint32_t i = 0; i < w->node_count; i++) {
        const struct node *n = &w->nodes[i];
        uint64_t due = n->up && !n->paused ? node_clock_when(n, kvs_mock_due(n->mock)) : UINT64_MAX;

        next = due < next ? due : next;
    }
    return next;
}

void world_run(struct world *w, uint64_t ms)
{
    uint64_t until = w->now + ms * MS, next;

    do {
        while (turn(w)) {
        }
        next = next_due(w);
        w->now = next < w->now ? w->now : next < until ? next : until;
        for (uint32_t i = 0; i < w->node_count; i++) {
            kvs_mock_advance(w->nodes[i].mock, node_clock(&w->nodes[i], w->now));
        }
        while (w->event_count > 0 && w->events[0].at <= w->now) {
            struct event e = event_pop(w);

            e.fn(e.arg);
        }
    } while (next <= until);
    late_judge(w);
}

const struct node *world_node(const struct world *w, const char *id)
{
    uint32_t i = 0;

    while (strcmp(w->nodes[i].id, id) != 0) {
        i++;
    }
    return &w->nodes[i];
}

uint32_t world_server(struct world *w)
{
    return w->conf->metadata_count + (uint32_t)world_random(w, w->conf->storage_count);
}

uint32_t world_factor(const struct world *w)
{
    return w->conf->single ? 1 : w->conf->storage_count < 3 ? w->conf->storage_count : 3;
}

static void set_clocks(void *arg)
{
    struct world *w = arg;

    for (uint32_t i = 0; i < w->node_count; i++) {
        node_set_clock(&w->nodes[i]);
    }
    world_after(w, 1000 * MS, set_clocks, w);
}

void world_begin(struct world *w, const struct conf *conf, uint64_t seed)
{
    *w = (struct world){.conf = conf,
                        .seed = seed,
                        .rng = world_seed(seed, 0),
                        .now = 1000 * MS, /* initial time of a fake host */
                        .node_count = conf->metadata_count + conf->storage_count};
    for (uint32_t i = 0; i < w->node_count; i++) {
        node_init(&w->nodes[i], w, i);
    }
    set_clocks(w);
    watch_begin(w);
    for (uint32_t i = 0; i < w->node_count; i++) {
        node_boot(&w->nodes[i]);
    }
}
