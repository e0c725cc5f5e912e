/* SPDX-License-Identifier: MIT
 *
 * Clients that wait until an item changes, and others that change it; see cluster.h.
 *
 * A response never contains the version that the client already had, unless the time is over, nor
 * an older one. Without troubles, no client keeps waiting after its item has changed. */
#include <inttypes.h>
#include <stdlib.h>

#include "cluster.h"

#define WAITERS 12u
#define SIGNALS 4u /* number of items that are waited for */
#define WORD    48u
#define LATE_MS 2000u /* messages may take 200 ms, and several are needed */
#define CALM_MS 6000u

/* The item as known by its writer. */
struct signal {
    struct waits *waits;
    const char *table;
    char key[8], version[WORD]; /* version: as an entity tag; "": it does not exist */
    uint64_t since;             /* time of the answer */
    uint32_t unsure;            /* the result of the last write is unknown */
    uint32_t busy, deletes;
    uint64_t begun; /* start of the write in progress */
    char value[WORD];
    const char *params[7];
};

struct waiter {
    struct waits *waits;
    struct signal *signal;
    uint32_t turn; /* identifies the current request: answers to former ones are ignored */
    uint32_t busy;
    char known[WORD]; /* the version it has; "": none */
    uint64_t begin;
    uint64_t wait_ms;
    uint32_t newest_epoch;
    uint64_t newest_offset;
};

/* A request of a waiter; its answer may arrive after the next request was sent. */
struct waiting {
    struct waiter *waiter;
    uint32_t turn;
    char wait[WORD], known[WORD];
    const char *params[9];
};

struct waits {
    struct world *world;
    struct signal signals[SIGNALS];
    struct waiter waiters[WAITERS];
    uint32_t running, calm;
    uint64_t changes, answers;
};

/* ---- clients that change the items ----------------------------------------------------------- */

static void change(void *arg);

static void on_changed(struct exchange *x, int rc)
{
    struct signal *s = x->arg;
    struct world *w = s->waits->world;

    s->busy = 0;
    if (rc == 0 && (x->status < 300 || x->status == 404)) {
        (void)snprintf(s->version, sizeof s->version, "%s",
                       s->deletes ? "" : wire_header(x, "ETag"));
        s->since = w->now;
        s->unsure = 0;
        s->waits->changes++;
        followers_note(w, s->table, s->key, s->deletes ? "" : wire_header(x, "ETag"), s->begun);
    } else {
        s->unsure = 1;
    }
    if (s->waits->running) {
        world_after(w, world_random(w, 1000 * MS), change, s);
    }
}

static void change(void *arg)
{
    struct signal *s = arg;
    struct world *w = s->waits->world;

    if (s->busy || !s->waits->running) {
        return;
    }
    s->busy = 1;
    s->begun = w->now;
    s->deletes = world_random(w, 4) == 0;
    s->params[0] = "table";
    s->params[1] = s->table;
    s->params[2] = "key";
    s->params[3] = s->key;
    s->params[4] = NULL;
    wire_ask(w, world_server(w), s->deletes ? "items.delete" : "items.put", s->params,
             s->deletes ? NULL : "x", s->deletes ? NULL : "text/plain", on_changed, s);
}

/* ---- clients that wait ----------------------------------------------------------------------- */

static void ask(void *arg);

static void fail_waiter(const struct waiter *c, const char *what, const char *got)
{
    world_fail(c->waits->world, "%s-%s: a client that has '%s' and waits for %" PRIu64 " ms %s %s",
               c->signal->table, c->signal->key, c->known, c->wait_ms, what, got);
}

/* Versions of a key increase, whichever server answers. */
static void take_version(struct waiter *c, const char *tag)
{
    char *end;
    uint32_t epoch = (uint32_t)strtoul(tag + 1, &end, 10);
    uint64_t offset = strtoull(end + 1, NULL, 10);

    if (epoch < c->newest_epoch || (epoch == c->newest_epoch && offset < c->newest_offset)) {
        fail_waiter(c, "receives an older version:", tag);
    }
    c->newest_epoch = epoch;
    c->newest_offset = offset;
}

static void on_waited(struct exchange *x, int rc)
{
    struct waiting *g = x->arg;
    struct waiter *c = g->waiter;
    struct world *w = c->waits->world;
    /* The server's clock may be slower. */
    uint32_t over = w->now - c->begin >= c->wait_ms * MS / 100 * 97;

    if (g->turn != c->turn) {
        return;
    }
    c->busy = 0;
    if (rc == 0 && (x->status == 200 || x->status == 404)) {
        const char *version = x->status == 200 ? wire_header(x, "ETag") : "";

        if (x->status == 200) {
            take_version(c, version);
        }
        if (strcmp(version, c->known) == 0 && !over) {
            fail_waiter(c, "receives the same version too early:", version);
        }
        (void)snprintf(c->known, sizeof c->known, "%s", version);
        c->waits->answers++;
    } else if (rc == 0 && x->status < 500 && x->status != 429) {
        fail_waiter(c, "is refused:", x->reply.ptr);
    } else if (c->waits->calm) {
        fail_waiter(c, "is refused without any trouble:",
                    x->reply.ptr == NULL ? kvs_code_text(rc) : x->reply.ptr);
    }
    if (c->waits->running) {
        world_after(w, world_random(w, 100 * MS), ask, c);
    }
}

static void send(struct waiter *c, uint64_t wait_ms)
{
    struct world *w = c->waits->world;
    struct waiting *g = world_alloc(sizeof *g);
    struct exchange *x = world_alloc(sizeof *x);

    c->busy = 1;
    c->begin = w->now;
    c->wait_ms = wait_ms;
    g->waiter = c;
    g->turn = ++c->turn;
    (void)snprintf(g->wait, sizeof g->wait, "%" PRIu64 "ms", wait_ms);
    (void)snprintf(g->known, sizeof g->known, "%s", c->known);
    g->params[0] = "table";
    g->params[1] = c->signal->table;
    g->params[2] = "key";
    g->params[3] = c->signal->key;
    g->params[4] = "wait";
    g->params[5] = g->wait;
    g->params[6] = g->known[0] == '\0' ? NULL : "If-None-Match";
    g->params[7] = g->known;
    *x = (struct exchange){.world = w,
                           .from = CLIENT,
                           .to = world_server(w),
                           .method = "items.get",
                           .params = g->params,
                           .timeout_ms = wait_ms + 10000,
                           .cb = on_waited,
                           .arg = g};
    wire_send(x);
}

static void ask(void *arg)
{
    struct waiter *c = arg;
    struct waits *all = c->waits;

    if (!all->running || c->busy) {
        return;
    }
    if (world_random(all->world, 8) == 0) { /* changes to another item, whose version is unknown */
        c->signal = &all->signals[world_random(all->world, SIGNALS)];
        c->known[0] = '\0';
        c->newest_epoch = 0;
        c->newest_offset = 0;
    }
    send(c, 1 + world_random(all->world, 20000));
}

/* ---- begin and end --------------------------------------------------------------------------- */

/* Checks whether a client is still waiting for a change made a while ago. */
static void look(void *arg)
{
    struct waits *all = arg;
    uint64_t late = all->world->now - LATE_MS * MS;

    for (uint32_t i = 0; i < WAITERS && all->calm; i++) {
        const struct waiter *c = &all->waiters[i];

        if (c->busy && c->begin < late && !c->signal->busy && !c->signal->unsure &&
            c->signal->since < late && strcmp(c->known, c->signal->version) != 0) {
            fail_waiter(c, "is not notified of", c->signal->version);
        }
    }
    if (all->calm) {
        world_after(all->world, 50 * MS, look, all);
    }
}

static void resume(struct waits *all)
{
    struct world *w = all->world;

    all->running = 1;
    for (uint32_t i = 0; i < SIGNALS; i++) {
        world_after(w, world_random(w, 1000 * MS), change, &all->signals[i]);
    }
    for (uint32_t i = 0; i < WAITERS; i++) {
        world_after(w, world_random(w, 1000 * MS), ask, &all->waiters[i]);
    }
}

void signals_begin(struct world *w)
{
    static const char *const TABLES[] = {"tree", "hash"};
    struct waits *all = w->waits = world_alloc(sizeof *all);

    all->world = w;
    for (uint32_t i = 0; i < SIGNALS; i++) {
        struct signal *s = &all->signals[i];

        s->waits = all;
        s->table = TABLES[i % KVS_ARRAY_COUNT(TABLES)];
        s->unsure = 1;
        (void)snprintf(s->key, sizeof s->key, "sign%u", i);
    }
    for (uint32_t i = 0; i < WAITERS; i++) {
        all->waiters[i].waits = all;
        all->waiters[i].signal = &all->signals[i % SIGNALS];
    }
    resume(all);
}

void signals_end(struct world *w)
{
    w->waits->running = 0;
    for (uint32_t i = 0; i < SIGNALS; i++) {
        while (w->waits->signals[i].busy) {
            world_run(w, 50);
        }
    }
}

void signals_calm(struct world *w)
{
    struct waits *all = w->waits;

    for (uint32_t i = 0; i < WAITERS; i++) { /* lost messages will not arrive any more */
        all->waiters[i].turn++;
        all->waiters[i].busy = 0;
    }
    all->calm = 1;
    resume(all);
    look(all);
    world_run(w, CALM_MS);
    signals_end(w);
    world_run(w, LATE_MS + 100);
    all->calm = 0;
    (void)printf(" %5" PRIu64 " changes %5" PRIu64 " heard", all->changes, all->answers);
}
