/* SPDX-License-Identifier: MIT
 *
 * Clients that add to counters in batches with an Idempotency-Key, and repeat them: until they have
 * a result, and now and then long afterwards, when the table may have other partitions (S7); see
 * cluster.h.
 *
 *   a repeated add has the sum that it had before
 *   no two adds have the same sum
 *   at the end, each counter is the number of its adds that have succeeded
 *
 * With conf.queries, a counter is the member n of a document, and an add is a patch. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "cluster.h"

#define COUNTERS    10u
#define SMALL_MAX   8u
#define LARGE_COUNT 1400u /* more than two slices of the storage service */
#define BATCHES_MAX 1024u
#define ADDS_MAX    32768u /* to one counter */
#define THINK_MS    300u
#define OP_SIZE     128u

#define PUT "{\"op\":\"put\",\"key\":\"p%u\",\"value\":\"\"}"
#define ADD "{\"op\":\"add\",\"key\":\"c%u\",\"by\":1}"
#define PATCH                                                                                      \
    "{\"op\":\"patch\",\"key\":\"c%u\",\"where\":\"@.id\",\"select\":\"$.n\","                     \
    "\"patch\":[{\"op\":\"increment\",\"path\":\"/n\",\"value\":1}]}"
#define INDEX ",\"indexes\":[{\"name\":\"sums\",\"path\":\"$.id,$.n\",\"type\":\"string,number\"}]"

struct operation {
    uint32_t counter;
    uint32_t is_add; /* the others are puts, whose results are remembered in another form */
    uint32_t sum;    /* 0: it has not succeeded */
};

struct sent {
    struct counts *all;
    struct operation *ops; /* [count] */
    uint32_t count;
    uint32_t is_known; /* a response had the outcome of every operation */
    uint32_t under_way;
    char key[16], *body;
    const char *params[5];
};

struct counts {
    struct world *world;
    uint64_t until;
    struct sent batches[BATCHES_MAX];
    uint32_t batch_count;
    uint32_t added[COUNTERS];
    uint8_t is_given[COUNTERS][ADDS_MAX];
    uint32_t has_table;
    /* By counter, because the answer about one may arrive while the next is asked for. */
    uint32_t is_put[COUNTERS], is_judged[COUNTERS];
};

static void sum_take(struct sent *b, uint32_t i, const json_t *result)
{
    const char *text = json_string_value(json_object_get(result, "value"));
    const json_t *selected = json_object_get(json_object_get(result, "json"), "n");
    uint32_t sum =
        text == NULL ? (uint32_t)json_integer_value(selected) : (uint32_t)strtoul(text, NULL, 10);
    struct operation *o = &b->ops[i];
    struct counts *all = b->all;

    if (sum == 0 || sum >= ADDS_MAX || (o->sum != 0 && sum != o->sum) ||
        (o->sum == 0 && all->is_given[o->counter][sum])) {
        world_fail(all->world, "add %u of %s to c%u gives %u; before, it gave %u", i, b->key,
                   o->counter, sum, o->sum);
    }
    all->added[o->counter] += o->sum == 0;
    all->is_given[o->counter][sum] = 1;
    o->sum = sum;
}

static void on_answer(struct exchange *x, int rc)
{
    struct sent *b = x->arg;
    json_t *results = rc != 0 ? NULL : json_loadb(x->reply.ptr, x->reply.len, 0, NULL), *result;
    uint32_t known = 0;
    size_t i;

    b->under_way--;
    if (rc == 0 && x->status >= 400 && x->status < 500) {
        world_fail(x->world, "%s was refused: %.*s", b->key, (int)x->reply.len, x->reply.ptr);
    }
    json_array_foreach(results, i, result)
    {
        json_int_t status = json_integer_value(json_object_get(result, "status"));

        if (status >= 400 && status < 500) {
            world_fail(x->world, "operation %zu of %s got %d", i, b->key, (int)status);
        }
        if (status < 300 && b->ops[i].is_add) {
            sum_take(b, (uint32_t)i, result);
        }
        known += status < 300 || status == 507;
    }
    b->is_known = known == b->count;
    json_decref(results);
}

static void send(struct sent *b, uint32_t node)
{
    b->under_way++;
    b->is_known = 0;
    wire_ask(b->all->world, node, "items.batch", b->params, b->body, "application/json", on_answer,
             b);
}

static struct sent *batch_draw(struct counts *all, uint32_t count)
{
    struct sent *b = &all->batches[all->batch_count++];
    char *at = world_alloc(count * OP_SIZE + 2);

    *b = (struct sent){.all = all,
                       .ops = world_alloc(count * sizeof *b->ops),
                       .count = count,
                       .body = at,
                       .params = {"table", "counts", "Idempotency-Key", b->key}};
    (void)snprintf(b->key, sizeof b->key, "count-%u", all->batch_count);
    for (struct operation *o = b->ops; o < b->ops + count; o++) {
        o->counter = (uint32_t)world_random(all->world, COUNTERS);
        o->is_add = world_random(all->world, 4) > 0;
        *at++ = o == b->ops ? '[' : ',';
        at += snprintf(at, OP_SIZE,
                       !o->is_add                  ? PUT
                       : all->world->conf->queries ? PATCH
                                                   : ADD,
                       o->counter);
    }
    *at = ']';
    return b;
}

static void act(void *arg)
{
    struct counts *all = arg;
    struct world *w = all->world;

    if (w->now >= all->until || all->batch_count > BATCHES_MAX / 2) {
        return;
    }
    if (all->batch_count > 0 && world_random(w, 2) == 0) {
        send(&all->batches[world_random(w, all->batch_count)], world_server(w));
    } else {
        send(batch_draw(all, 1 + (uint32_t)world_random(w, SMALL_MAX)), world_server(w));
    }
    world_after(w, world_random(w, THINK_MS * MS), act, all);
}

void counts_send_large(struct world *w, uint32_t node)
{
    send(batch_draw(w->counts, LARGE_COUNT), node);
}

static void on_created(struct exchange *x, int rc)
{
    ((struct counts *)x->arg)->has_table = rc == 0 && (x->status == 201 || x->status == 409);
}

static uint32_t counter_named(const char *key)
{
    return (uint32_t)(key[1] - '0');
}

static void on_put(struct exchange *x, int rc)
{
    ((struct counts *)x->arg)->is_put[counter_named(x->params[3])] |=
        rc == 0 && (x->status == 201 || x->status == 412);
}

/* Returns a text that lasts as long as the world. */
static const char *numbered(const char *before, uint32_t n, const char *after)
{
    char *text = world_alloc(32);

    (void)snprintf(text, 32, "%s%u%s", before, n, after);
    return text;
}

static void documents_put(struct world *w)
{
    for (uint32_t i = 0; i < COUNTERS; i++) {
        const char **params =
            PARAMS("table", "counts", "key", numbered("c", i, ""), "If-None-Match", "*");
        const char *value = numbered("{\"id\":\"c", i, "\",\"n\":0}");

        /* A disk may fail already. After a fork, clients hear nothing more (late.c). */
        for (; !w->counts->is_put[i] && !w->has_forked; world_run(w, 200)) {
            wire_ask(w, world_server(w), "items.put", params, value, "application/json", on_put,
                     w->counts);
        }
    }
}

void counts_begin(struct world *w)
{
    struct counts *all = w->counts = world_alloc(sizeof *all);
    char *spec = world_alloc(256);

    all->world = w;
    table_spec(w, "counts", w->conf->queries ? INDEX : "", spec, 256);
    while (!all->has_table) {
        wire_ask(w, 0, "tables.create", NULL, spec, "application/json", on_created, all);
        world_run(w, 500);
    }
    if (w->conf->queries) {
        documents_put(w);
    }
    all->until = w->now + w->conf->seconds * 1000 * MS;
    world_after(w, 0, act, all);
}

static void on_counter(struct exchange *x, int rc)
{
    struct counts *all = x->arg;
    uint32_t counter = counter_named(x->params[3]);
    uint64_t value = 0;

    if (rc != 0 || (x->status != 200 && x->status != 404)) {
        return;
    }
    if ((x->status == 200 && kvs_u64_parse(x->reply, &value) != 0) ||
        value != all->added[counter]) {
        world_fail(x->world, "c%u is %" PRIu64 " after %u adds", counter, value,
                   all->added[counter]);
    }
    all->is_judged[counter] = 1;
}

static void on_found(struct exchange *x, int rc)
{
    if (rc != 0 || x->status != 200) {
        return;
    }
    if (!kvs_slice_eq_str(x->reply, "{\"count\":1,\"examined\":1}\n")) {
        world_fail(x->world, "%s is not indexed with its %s adds: %.*s", x->params[5], x->params[7],
                   (int)x->reply.len, x->reply.ptr);
    }
    ((struct counts *)x->arg)->is_judged[counter_named(x->params[5])] = 1;
}

static void counter_ask(struct world *w, uint32_t i)
{
    const char *key = numbered("c", i, ""), *sum = numbered("", w->counts->added[i], "");

    if (w->conf->queries) {
        wire_ask(w, world_server(w), "items.query",
                 PARAMS("table", "counts", "index", "sums", "eq", key, "eq", sum, "count", "true"),
                 NULL, NULL, on_found, w->counts);
    } else {
        wire_ask(w, world_server(w), "items.get", PARAMS("table", "counts", "key", key), NULL, NULL,
                 on_counter, w->counts);
    }
}

void counts_judge(struct world *w)
{
    struct counts *all = w->counts;

    for (uint32_t i = 0; i < all->batch_count; i++) {
        struct sent *b = &all->batches[i];

        for (uint32_t tries = 0; tries == 0 || !b->is_known; tries++) {
            if (tries == 10) {
                world_fail(w, "%s gets no result without any trouble", b->key);
            }
            send(b, world_server(w));
            while (b->under_way > 0) {
                world_run(w, 5);
            }
        }
    }
    for (uint32_t i = 0; i < COUNTERS; i++) {
        for (; !all->is_judged[i]; world_run(w, 50)) {
            counter_ask(w, i);
        }
    }
}
