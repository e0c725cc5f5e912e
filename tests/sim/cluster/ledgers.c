/* SPDX-License-Identifier: MIT
 *
 * Clients of queries in transactions; see cluster.h.
 *
 * A *ledger* is the set of items that name it, and these lie in any partitions. It only grows, so the
 * number of its items is its version, and a phantom makes a version twice or breaks the serial order
 * (serial.c). Functions query some ledgers, and add an item to one of them or to a counter. The other
 * ledgers each have one client, which adds its items with plain puts. */
#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdlib.h>

#include "api/api.h"
#include "operations/holders.h"
#include "serial.h"

#define CLIENTS    3u
#define ORDERS_MAX 2048u
#define THINK_MS   150u
#define AGAIN_MS   200u
#define BODY_SIZE  1024u
#define VISITS_MAX 3u
#define LOSS_MS    7u

/* The accounts of serial.h. The items of GATHERED have one partition key. */
enum { GATHERED = 2, PLAIN_FIRST, COUNTER = PLAIN_FIRST + 2, ACCOUNT_COUNT };
enum form { FORM_COUNT, FORM_SUM, FORM_FILTER, FORM_NEWEST, FORM_KINDS };
enum kind { READS, PREPARES, COMMITS, TALLIES, APPENDS };

struct visit {
    uint32_t account;
    enum form form;
    int64_t count;
    char version[40];
};

/* A request, with all its attempts. One that PREPARES is a read after which a function commits. One that TALLIES reads and adds to the counter at once. */
struct order {
    struct ledgers *all;
    enum kind kind;
    struct visit visits[VISITS_MAX];
    uint32_t count, number, is_done;
    uint32_t written; /* the account to which it adds */
    uint64_t begun;
    char key[32], reservation[16], body[BODY_SIZE];
    const char *method, *const *params;
};

struct ledgers {
    struct world *world;
    uint32_t is_running, open_count;
    struct order *orders; /* [order_count] */
    struct happening *happenings;
    uint32_t order_count, happening_count, commit_count;
    uint32_t doubts[ACCOUNTS];
};

static void think(void *ledgers);
static void on_answer(struct exchange *x, int rc);

/* ---- requests -------------------------------------------------------------------------------- */

KVS_PRINTF(2, 3) static void body_add(struct order *o, const char *format, ...)
{
    size_t len = strlen(o->body);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(o->body + len, sizeof o->body - len, format, args);
    va_end(args);
}

static void operation_begin(struct order *o, const char *op, uint32_t account)
{
    body_add(o, "%s{\"op\":\"%s\",\"table\":\"%s\"%s", o->body[0] == '\0' ? "[" : "},", op,
             account == COUNTER ? "tally" : "ledgers",
             account == GATHERED ? ",\"partition_key\":\"g\"" : "");
}

static void visit_print(struct order *o, const struct visit *v)
{
    if (v->account == COUNTER) {
        operation_begin(o, o->kind == COMMITS ? "check" : "get", v->account);
        body_add(o, ",\"key\":\"n\"");
    } else {
        operation_begin(o, "query", v->account);
    }
    if (v->account != COUNTER && v->form == FORM_NEWEST) {
        body_add(o, ",\"prefix\":\"%u-\",\"order\":\"desc\",\"limit\":1", v->account);
    } else if (v->account != COUNTER && v->form == FORM_FILTER) {
        body_add(o, ",\"where\":\"@.of == %u\",\"count\":true", v->account);
    } else if (v->account != COUNTER) {
        body_add(o, ",\"index\":\"of\",\"eq\":[%u],\"count\":true%s", v->account,
                 v->form == FORM_SUM ? ",\"stats\":\"$.of\"" : "");
    }
    if (o->kind == COMMITS) {
        body_add(o, ",\"if_version\":\"%s\"", v->version);
    }
}

static struct order *order_new(struct ledgers *all, enum kind kind, const char *method)
{
    struct order *o = &all->orders[all->order_count++];

    *o = (struct order){.all = all,
                        .kind = kind,
                        .number = all->order_count,
                        .begun = all->world->now,
                        .method = method};
    all->open_count++;
    return o;
}

static void send(void *order)
{
    struct order *o = order;

    wire_ask(o->all->world, world_server(o->all->world), o->method, o->params, o->body,
             "application/json", on_answer, o);
}

static void read_send(struct ledgers *all, enum kind kind)
{
    struct world *w = all->world;
    int reserves = kind == PREPARES && world_random(w, 3) == 0;
    struct order *o = order_new(
        all, kind, reserves || kind == TALLIES ? "transactions.commit" : "transactions.read");
    uint32_t account = (uint32_t)world_random(w, ACCOUNT_COUNT);

    o->count = 1 + (uint32_t)world_random(w, VISITS_MAX);
    for (uint32_t i = 0; i < o->count; i++) {
        o->visits[i] =
            (struct visit){.account = account, .form = (enum form)world_random(w, FORM_KINDS)};
        visit_print(o, &o->visits[i]);
        account = (account + 1 + (uint32_t)world_random(w, 2)) % ACCOUNT_COUNT;
    }
    if (kind == TALLIES) {
        o->written = COUNTER;
        operation_begin(o, "add", COUNTER);
        body_add(o, ",\"key\":\"n\"");
        (void)snprintf(o->key, sizeof o->key, "ledger-%u", o->number);
        o->params = PARAMS("Idempotency-Key", o->key);
    }
    body_add(o, "}]");
    if (reserves) {
        (void)snprintf(o->reservation, sizeof o->reservation, "l%u", o->number);
        o->params = PARAMS("reservation", o->reservation, "reserve", "500ms");
    }
    send(o);
}

static void function_commit(const struct order *read)
{
    struct world *w = read->all->world;
    struct order *o = order_new(read->all, COMMITS, "transactions.commit");
    const struct visit *first = &read->visits[0];

    memcpy(o->visits, read->visits, sizeof o->visits);
    o->count = read->count;
    o->written = first->account < PLAIN_FIRST ? first->account : COUNTER;
    for (uint32_t i = 0; i < o->count; i++) {
        visit_print(o, &o->visits[i]);
    }
    operation_begin(o, o->written == COUNTER ? "add" : "put", o->written);
    if (o->written == COUNTER) {
        body_add(o, ",\"key\":\"n\"}]");
    } else {
        body_add(o, ",\"key\":\"%u-%05" PRId64 "-%u\",\"json\":{\"of\":%u}}]", o->written,
                 first->count + 1, o->number, o->written);
    }
    (void)snprintf(o->key, sizeof o->key, "ledger-%u", o->number);
    o->params =
        PARAMS("Idempotency-Key", o->key, "KVS-If-Busy", world_random(w, 2) == 0 ? "fail" : "wait",
               read->reservation[0] != '\0' ? "reservation" : NULL, read->reservation);
    send(o);
    if (world_random(w, 8) == 0) {
        world_after(w, world_random(w, 30 * MS), send, o);
    }
}

static int has_room(const struct ledgers *all)
{
    return all->is_running && all->order_count < ORDERS_MAX - 4 * CLIENTS;
}

/* `former` is a visit of a plain ledger, which has its last number. */
static void append(void *former)
{
    const struct order *last = former;
    struct order *o;

    if (!has_room(last->all)) {
        return;
    }
    o = order_new(last->all, APPENDS, "items.put");
    o->written = last->written;
    o->visits[0].count = last->visits[0].count + 1;
    (void)snprintf(o->key, sizeof o->key, "%u-%05" PRId64, o->written, o->visits[0].count);
    body_add(o, "{\"of\":%u}", o->written);
    o->params = PARAMS("table", "ledgers", "key", o->key);
    send(o);
}

static void think(void *ledgers)
{
    static const enum kind KINDS[] = {READS, PREPARES, PREPARES, TALLIES};
    struct ledgers *all = ledgers;

    if (has_room(all)) {
        read_send(all, KINDS[world_random(all->world, KVS_ARRAY_COUNT(KINDS))]);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

static int64_t count_of(const struct visit *v, const json_t *result)
{
    const json_t *newest = json_array_get(json_object_get(result, "items"), 0);

    if (v->account == COUNTER) {
        return strtoll(json_string_value(json_object_get(json_object_get(result, "item"), "value")),
                       NULL, 10);
    }
    if (v->form != FORM_NEWEST) {
        return json_integer_value(json_object_get(result, "count"));
    }
    return newest == NULL
               ? 0
               : strtoll(json_string_value(json_object_get(newest, "key")) + strlen("0-"), NULL,
                         10);
}

static void success_take(struct order *o, const json_t *results)
{
    static const char *const WHAT[] = {"a read with queries", "a read of a function",
                                       "a function with queries", "a tally", "a plain put"};
    struct ledgers *all = o->all;
    struct happening *h = &all->happenings[all->happening_count++];
    int64_t written_count = o->visits[0].count + (o->kind == COMMITS);

    *h = (struct happening){.what = WHAT[o->kind], .begun = o->begun, .ended = all->world->now};
    if (o->written == COUNTER) {
        written_count =
            strtoll(json_string_value(json_object_get(json_array_get(results, o->count), "value")),
                    NULL, 10);
    }
    for (uint32_t i = 0; i < o->count; i++) {
        struct visit *v = &o->visits[i];
        const json_t *result = json_array_get(results, i);

        if (o->kind != COMMITS) {
            v->count = count_of(v, result);
            (void)snprintf(v->version, sizeof v->version, "%s",
                           json_string_value(json_object_get(result, "version")));
        }
        if (o->kind < COMMITS || v->account != o->written) {
            h->sightings[h->count++] = (struct sighting){.account = v->account, .count = v->count};
        }
    }
    if (o->kind >= COMMITS) {
        h->sightings[h->count++] =
            (struct sighting){.account = o->written, .is_write = 1, .count = written_count};
    }
    all->commit_count += o->kind == COMMITS;
}

static void order_end(struct order *o, int has_succeeded)
{
    struct world *w = o->all->world;

    o->is_done = 1;
    o->all->open_count--;
    if (o->kind == PREPARES && has_succeeded) {
        function_commit(o);
    } else if (o->kind == APPENDS) {
        world_after(w, world_random(w, 2 * THINK_MS * MS), append, o);
    } else {
        world_after(w, world_random(w, THINK_MS * MS), think, o->all);
    }
}

static void on_answer(struct exchange *x, int rc)
{
    struct order *o = x->arg;
    uint32_t status = rc == 0 ? x->status : 0;
    int has_succeeded = status >= 200 && status < 300;

    if (o->is_done) {
        return;
    }
    if (has_succeeded) {
        json_t *results = json_loadb(x->reply.ptr, x->reply.len, 0, NULL);

        success_take(o, results);
        json_decref(results);
    } else if (status == 410 && x->world->conf->memory) { /* its response was dropped early */
        o->all->doubts[o->written]++;
    } else if (status != 412 || o->kind != COMMITS) {
        if (status >= 400 && status < 500 && !x->world->has_forked) {
            world_fail(x->world, "%s was refused: %.*s", o->body, (int)x->reply.len, x->reply.ptr);
        }
        world_after(x->world, world_random(x->world, AGAIN_MS * MS), send, o);
        return;
    }
    order_end(o, has_succeeded);
}

/* ---- lost observers -------------------------------------------------------------------------- */

/* Nobody finds it under its new name, and the next upkeep frees it. */
static void observer_lose(struct world *w, const struct part *part)
{
    const struct holds *holds = part == NULL ? NULL : part->partition->holds;
    struct holder *h = holds == NULL ? NULL : TAILQ_LAST(&holds->claims, holder_list);

    if (h != NULL && h->kind == HOLDER_RANGE && world_random(w, 8) == 0) {
        h->owner = 1;
        h->due_ns = 0;
    }
}

/* A failover loses them too, but seldom between the two rounds of a look. */
static void observers_lose(void *ledgers)
{
    struct ledgers *all = ledgers;
    const struct node *n = &all->world->nodes[world_server(all->world)];
    const struct storage *s = node_ready(n) ? n->instances[n->instance_count - 1].self : NULL;
    const struct map *m = s == NULL ? NULL : s->loops[0].map;

    for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
        for (uint32_t k = 0; k < m->tables[i]->partition_count; k++) {
            observer_lose(all->world, m->tables[i]->parts[k]);
        }
    }
    if (all->is_running) {
        world_after(all->world, world_random(all->world, LOSS_MS * MS), observers_lose, all);
    }
}

/* ---- begin and end --------------------------------------------------------------------------- */

void ledgers_begin(struct world *w)
{
    struct ledgers *all = w->ledgers = world_alloc(sizeof *all);
    char *specs[] = {world_alloc(256), world_alloc(256)};

    *all = (struct ledgers){.world = w,
                            .is_running = 1,
                            .orders = world_alloc(ORDERS_MAX * sizeof *all->orders),
                            .happenings = world_alloc(ORDERS_MAX * sizeof *all->happenings)};
    (void)snprintf(specs[0], 256,
                   "{\"name\":\"ledgers\",\"partitions\":3,\"replication_factor\":%u,"
                   "\"indexes\":[{\"name\":\"of\",\"path\":\"$.of\",\"type\":\"number\"}]}",
                   world_factor(w));
    (void)snprintf(specs[1], 256, "{\"name\":\"tally\",\"partitions\":1,\"replication_factor\":%u}",
                   world_factor(w));
    insist(w, "tables.create", specs[0]);
    insist(w, "tables.create", specs[1]);
    insist(
        w, "transactions.commit",
        "[{\"table\":\"tally\",\"op\":\"put\",\"key\":\"n\",\"value\":\"0\",\"if_absent\":true}]");
    for (uint32_t account = PLAIN_FIRST; account < COUNTER; account++) {
        append(&(struct order){.all = all, .written = account});
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        think(all);
    }
    if (w->seed % 2 == 0) {
        observers_lose(all);
    }
}

void ledgers_end(struct world *w)
{
    w->ledgers->is_running = 0;
}

void ledgers_judge(struct world *w)
{
    struct ledgers *all = w->ledgers;

    for (uint32_t ms = 0; all->open_count > 0; ms += 50) {
        if (ms > 3 * PATIENCE_MS) {
            world_fail(w, "a transaction with queries gets no result without any trouble");
        }
        world_run(w, 50);
    }
    serial_judge(w, all->happenings, all->happening_count, all->doubts);
    (void)printf(" %3u with queries", all->commit_count);
}
