/* SPDX-License-Identifier: MIT
 *
 * Clients of procedure-transfer; see cluster.h.
 *
 * Each bank is a partition key with two accounts. Its tellers move one unit at a time from the
 * first account to the second, and its auditors read both. Every response must show the same sum.
 * The second account counts the transfers: it has at least what any client was told before the
 * request began, and at most the number of transfers that may have taken effect. */
#include <inttypes.h>
#include <stdlib.h>

#include "cluster.h"

#define BANKS    2u
#define CLERKS   8u /* half of them are tellers */
#define CAPITAL  "1000000"
#define THINK_MS 60u

struct bank {
    char name[8];
    uint64_t told;     /* the highest count in any response */
    uint64_t possible; /* transfers that were sent, less those that were certainly refused */
};

struct clerk {
    struct banks *all;
    struct bank *bank;
    uint32_t is_teller, is_busy;
    uint64_t told; /* that of the bank when the request began */
    const char *params[7];
};

struct banks {
    struct world *world;
    struct bank banks[BANKS];
    struct clerk clerks[CLERKS];
    uint32_t is_running;
    uint64_t responses;
};

static void ask(void *clerk);

static void judge(struct clerk *c, struct kvs_slice reply)
{
    struct bank *b = c->bank;
    uint64_t first = 0, count = 0;

    (void)kvs_u64_parse(kvs_list_next(&reply, ' '), &first);
    (void)kvs_u64_parse(kvs_list_next(&reply, '\n'), &count);
    if (first + count != strtoull(CAPITAL, NULL, 10) || count < c->told + c->is_teller ||
        count > b->possible) {
        world_fail(c->all->world,
                   "%s has %" PRIu64 " and %" PRIu64 ": %" PRIu64
                   " were known before, and at most %" PRIu64 " are possible",
                   b->name, first, count, c->told, b->possible);
    }
    b->told = count > b->told ? count : b->told;
    c->all->responses++;
}

static void on_answer(struct exchange *x, int rc)
{
    struct clerk *c = x->arg;
    struct kvs_problem_seen problem = {0};

    if (rc == 0 && x->status == 200) {
        judge(c, x->reply);
    } else if (rc == 0) {
        kvs_problem_read(x->reply, &problem);
    }
    if (c->is_teller && (rc == KVS_EUNREACHABLE || problem.outcome == KVS_OUTCOME_NOT_APPLIED)) {
        c->bank->possible--;
    }
    c->is_busy = 0;
    if (c->all->is_running) {
        world_after(x->world, world_random(x->world, THINK_MS * MS), ask, c);
    }
}

static void ask(void *clerk)
{
    struct clerk *c = clerk;
    struct world *w = c->all->world;

    if (c->is_busy) {
        return;
    }
    c->is_busy = 1;
    c->told = c->bank->told;
    c->bank->possible += c->is_teller;
    wire_ask(w, world_server(w), c->is_teller ? "procedures.run" : "procedures.read", c->params,
             c->is_teller ? "from to 1" : "from to", "text/plain", on_answer, c);
}

/* Sets the flag if the request has succeeded, or had already done so. */
static void on_done(struct exchange *x, int rc)
{
    *(uint32_t *)x->arg |= rc == 0 && (x->status < 300 || x->status == 409 || x->status == 412);
}

void banks_open(struct world *w, const char *table, uint32_t count)
{
    uint32_t *has_table = world_alloc(sizeof *has_table);
    char *spec = world_alloc(256);

    table_spec(w, table, "", spec, 256);
    while (!*has_table) {
        wire_ask(w, 0, "tables.create", NULL, spec, "application/json", on_done, has_table);
        world_run(w, 500);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t *is_open = world_alloc(sizeof *is_open);
        char *name = world_alloc(16);
        const char *given[] = {"table", table,           "key", "from", "partition_key",
                               name,    "If-None-Match", "*",   NULL};
        const char **params = memcpy(world_alloc(sizeof given), given, sizeof given);

        (void)snprintf(name, 16, "bank%u", i);
        while (!*is_open) {
            wire_ask(w, world_server(w), "items.put", params, CAPITAL, "text/plain", on_done,
                     is_open);
            world_run(w, 500);
        }
    }
}

void banks_begin(struct world *w)
{
    struct banks *all = w->banks = world_alloc(sizeof *all);

    all->world = w;
    all->is_running = 1;
    banks_open(w, "banks", BANKS);
    for (uint32_t i = 0; i < CLERKS; i++) {
        struct bank *b = &all->banks[i % BANKS];

        (void)snprintf(b->name, sizeof b->name, "bank%u", i % BANKS);
        all->clerks[i] = (struct clerk){
            .all = all,
            .bank = b,
            .is_teller = i < CLERKS / 2,
            .params = {"table", "banks", "procedure", "transfer", "partition_key", b->name}};
        ask(&all->clerks[i]);
    }
}

void banks_end(struct world *w)
{
    w->banks->is_running = 0;
    world_run(w, THINK_MS + PATIENCE_MS);
}

void banks_judge(struct world *w)
{
    struct banks *all = w->banks;
    uint64_t before = all->responses;

    for (uint32_t i = 0; i < CLERKS; i++) {
        ask(&all->clerks[i]);
    }
    world_run(w, PATIENCE_MS);
    if (all->responses != before + CLERKS) {
        world_fail(w, "a procedure is refused without any trouble");
    }
}
