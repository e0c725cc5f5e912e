/* SPDX-License-Identifier: MIT
 *
 * Clients of transactions; see cluster.h. They move amounts between the accounts of two tables,
 * and read them in every way. A request is repeated with its Idempotency-Key until it has an
 * outcome, sometimes while its first attempt is under way, and sometimes long afterwards.
 *
 *   a repeated request gets the response that it had before
 *   an item that is unchanged by its position belongs to the moment of the earlier read (T11)
 *   the history is strictly serializable, and no write is lost or applied twice (serial.c)
 *   at the end, no intent or decision is left */
#include <inttypes.h>
#include <jansson.h>

#include "api/api.h"
#include "serial.h"

#define CLIENTS        4u
#define ORDERS_MAX     4096u
#define HAPPENINGS_MAX 8192u
#define THINK_MS       120u
#define AGAIN_MS       200u
#define BODY_SIZE      2048u
#define TABLE_ACCOUNTS (ACCOUNTS / 2)

#define INDEX ",\"indexes\":[{\"name\":\"balance\",\"path\":\"$.balance\",\"type\":\"number\"}]"

enum role { READS, CHECKS, PATCHES, PUTS };

struct operation {
    uint32_t account;
    enum role role;
    int64_t amount;
    int64_t count, balance; /* these three are of the version that a check or put expects */
    char version[32];
};

/* A request, with all its attempts. */
struct order {
    struct transfers *all;
    const char *what, *method;
    struct operation ops[ACCOUNTS];
    uint32_t count;
    uint32_t is_function;        /* it reads, and then the client writes what it has computed */
    uint32_t goes_on;            /* it reads, and then the client reads ops[count] */
    const struct order *earlier; /* of that further read; or NULL */
    uint32_t needs_no_versions;  /* T5 */
    uint32_t is_done;
    uint64_t begun;
    char key[16], account_key[8], reservation[16], body[BODY_SIZE];
    const char *params[11];
    json_t *response; /* of its first success */
};

struct transfers {
    struct world *world;
    uint32_t is_running, open_count;
    struct order *orders; /* [order_count] */
    struct happening *happenings;
    uint32_t order_count, happening_count, commit_count;
    uint32_t doubts[ACCOUNTS];
};

static void think(void *transfers);

static const char *table_of(uint32_t account)
{
    return account < TABLE_ACCOUNTS ? "left" : "right";
}

static int writes(const struct operation *op)
{
    return op->role == PATCHES || op->role == PUTS;
}

static int is_write(const struct order *o)
{
    return writes(&o->ops[0]) || writes(&o->ops[1]);
}

/* ---- requests -------------------------------------------------------------------------------- */

static int patch_print(const struct operation *op, char *to, size_t size)
{
    return snprintf(to, size,
                    "[{\"op\":\"increment\",\"path\":\"/n\",\"value\":1},"
                    "{\"op\":\"increment\",\"path\":\"/balance\",\"value\":%" PRId64 "}]",
                    op->amount);
}

static int operation_print(const struct operation *op, char *to, size_t size)
{
    char patch[128];

    switch (op->role) {
    case READS:
        return snprintf(to, size, "\"op\":\"get\",\"select\":\"$\"}");
    case CHECKS:
        return snprintf(to, size, "\"op\":\"check\",\"if_version\":\"%s\"}", op->version);
    case PUTS:
        return snprintf(to, size,
                        "\"op\":\"put\",\"if_version\":\"%s\",\"json\":{\"n\":%" PRId64
                        ",\"balance\":%" PRId64 "}}",
                        op->version, op->count + 1, op->balance + op->amount);
    default:
        (void)patch_print(op, patch, sizeof patch);
        return snprintf(to, size,
                        "\"op\":\"patch\",\"select\":\"$\",\"where\":\"@.balance >= %" PRId64
                        "\",\"patch\":%s}",
                        -op->amount, patch);
    }
}

static void body_print(struct order *o)
{
    char *at = o->body, *end = o->body + sizeof o->body;

    for (const struct operation *op = o->ops; op < o->ops + o->count; op++) {
        at += snprintf(at, (size_t)(end - at), "%c{\"table\":\"%s\",\"key\":\"a%u\",",
                       op == o->ops ? '[' : ',', table_of(op->account), op->account);
        at += operation_print(op, at, (size_t)(end - at));
    }
    *at = ']';
}

static void param_add(struct order *o, const char *name, const char *value)
{
    const char **at = o->params;

    while (*at != NULL) {
        at++;
    }
    at[0] = name;
    at[1] = value;
}

/* Its operations get different accounts. */
static struct order *order_new(struct transfers *all, const char *what, const char *method,
                               uint32_t count)
{
    struct order *o = &all->orders[all->order_count++];
    uint32_t first = (uint32_t)world_random(all->world, ACCOUNTS);
    uint32_t step = 1 + 2 * (uint32_t)world_random(all->world, ACCOUNTS / 2);

    *o = (struct order){
        .all = all, .what = what, .method = method, .count = count, .begun = all->world->now};
    for (uint32_t i = 0; i < count; i++) {
        o->ops[i].account = (first + i * step) % ACCOUNTS;
    }
    (void)snprintf(o->key, sizeof o->key, "order-%u", all->order_count);
    (void)snprintf(o->account_key, sizeof o->account_key, "a%u", first);
    all->open_count++;
    return o;
}

static void on_answer(struct exchange *x, int rc);

static void send(void *order)
{
    struct order *o = order;
    int is_patch = strcmp(o->method, "items.patch") == 0;

    wire_ask(o->all->world, world_server(o->all->world), o->method, o->params,
             o->body[0] == '\0' ? NULL : o->body,
             o->body[0] == '\0' ? NULL
             : is_patch         ? JSON_PATCH
                                : "application/json",
             on_answer, o);
}

static void commit_send(struct order *o)
{
    struct world *w = o->all->world;

    param_add(o, "Idempotency-Key", o->key);
    o->needs_no_versions = world_random(w, 2) == 0;
    if (o->needs_no_versions) {
        param_add(o, "KVS-Versions", "optional");
    }
    body_print(o);
    send(o);
    if (world_random(w, 8) == 0) {
        world_after(w, world_random(w, 30 * MS), send, o);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

static struct happening *happening_add(const struct order *o)
{
    struct transfers *all = o->all;
    struct happening *h = &all->happenings[all->happening_count++];

    *h = (struct happening){.what = o->what, .begun = o->begun, .ended = all->world->now};
    return h;
}

static void sighting_add(struct happening *h, struct operation *op, const json_t *value)
{
    if (op->role == READS || op->role == PATCHES) {
        op->count = json_integer_value(json_object_get(value, "n"));
        op->balance = json_integer_value(json_object_get(value, "balance"));
    }
    h->sightings[h->count++] =
        (struct sighting){op->account, (uint32_t)writes(op), op->count + (op->role == PUTS),
                          op->balance + (op->role == PUTS ? op->amount : 0), op->amount};
}

/* A page is no snapshot, so each of its items is a read of its own. */
static void page_take(const struct order *o)
{
    const json_t *items = json_object_get(o->response, "items"), *item;
    size_t i;

    if (json_array_size(items) != TABLE_ACCOUNTS) {
        world_fail(o->all->world, "a page has %zu items", json_array_size(items));
    }
    json_array_foreach(items, i, item)
    {
        const char *key = json_string_value(json_object_get(item, "key"));
        struct operation op = {.account = (uint32_t)(key[1] - '0')};

        sighting_add(happening_add(o), &op, json_object_get(item, "json"));
    }
}

static void results_take(struct order *o)
{
    struct happening *h = happening_add(o);
    int64_t sum = 0;

    for (uint32_t i = 0; i < o->count; i++) {
        const json_t *result = json_array_get(o->response, i);
        const json_t *item = json_object_get(result, "item");

        sighting_add(h, &o->ops[i], json_object_get(item != NULL ? item : result, "json"));
        if (o->ops[i].role == READS) {
            (void)snprintf(o->ops[i].version, sizeof o->ops[i].version, "%s",
                           json_string_value(json_object_get(result, "version")));
        }
        sum += o->ops[i].balance;
    }
    if (o->count == ACCOUNTS && sum != (int64_t)ACCOUNTS * OPENING_BALANCE) {
        world_fail(o->all->world, "%s has the sum %" PRId64, o->what, sum);
    }
    o->all->commit_count += (uint32_t)is_write(o);
}

/* T11: writes two of the items that were read, if none of them has changed. */
static void function_commit(const struct order *read)
{
    struct order *o = order_new(read->all, "a function", "transactions.commit", read->count);
    int64_t amount = read->ops[0].balance / 4;

    memcpy(o->ops, read->ops, sizeof o->ops);
    o->ops[0].role = o->ops[1].role = PUTS;
    o->ops[0].amount = -amount;
    o->ops[1].amount = amount;
    o->ops[2].role = CHECKS;
    if (read->reservation[0] != '\0') {
        param_add(o, "reservation", read->reservation);
    }
    if (world_random(o->all->world, 2) == 0) { /* that needs a check as the first operation */
        o->ops[2] = o->ops[0];
        o->ops[0] = read->ops[2];
        o->ops[0].role = CHECKS;
        param_add(o, "KVS-If-Busy", "fail");
    }
    commit_send(o);
}

static void further_read(void *earlier)
{
    const struct order *read = earlier;
    struct order *o = order_new(read->all, "a further read", "transactions.read", 1);

    read->all->open_count--;
    o->ops[0] = read->ops[read->count];
    o->earlier = read;
    param_add(o, "KVS-Positions", "items");
    body_print(o);
    send(o);
}

/* T11: if the positions say so, both reads together have seen one moment. */
static void moment_take(const struct order *o)
{
    const json_t *logs = json_object_get(json_array_get(o->earlier->response, 0), "logs");
    const json_t *result = json_array_get(o->response, 0);
    const char *log = json_string_value(json_object_get(result, "log"));
    const json_t *position = log == NULL ? NULL : json_object_get(logs, log);
    struct happening *h;

    if (position == NULL ||
        json_integer_value(json_object_get(result, "since")) > json_integer_value(position)) {
        return;
    }
    h = happening_add(o);
    h->what = "a function that only reads";
    h->begun = o->earlier->begun;
    for (uint32_t i = 0; i <= o->earlier->count; i++) {
        const struct operation *op = i < o->earlier->count ? &o->earlier->ops[i] : &o->ops[0];

        h->sightings[h->count++] = (struct sighting){op->account, 0, op->count, op->balance, 0};
    }
}

static void order_end(struct order *o)
{
    struct transfers *all = o->all;

    o->is_done = 1;
    all->open_count--;
    if (o->is_function && o->response != NULL) {
        function_commit(o);
    } else if (o->goes_on && o->response != NULL) {
        all->open_count++;
        world_after(all->world, world_random(all->world, THINK_MS * MS), further_read, o);
    } else {
        world_after(all->world, world_random(all->world, THINK_MS * MS), think, all);
    }
}

static void success_take(struct order *o, struct kvs_slice reply)
{
    o->response = json_loadb(reply.ptr, reply.len, 0, NULL);
    if (json_is_array(o->response)) {
        results_take(o);
        if (o->earlier != NULL) {
            moment_take(o);
        }
    } else if (o->count == 0) {
        page_take(o);
    } else {
        sighting_add(happening_add(o), &o->ops[0], o->response);
    }
}

static void versions_remove(json_t *results)
{
    json_t *result;
    size_t i;

    json_array_foreach(results, i, result)
    {
        (void)json_object_del(result, "version");
        (void)json_object_del(json_object_get(result, "item"), "version");
    }
}

static void repetition_judge(const struct order *o, const struct exchange *x)
{
    json_t *again = json_loadb(x->reply.ptr, x->reply.len, 0, NULL);
    int is_same;

    if (o->needs_no_versions) {
        versions_remove(again);
        versions_remove(o->response);
    }
    is_same = o->response == NULL ? x->status == 412 : json_equal(again, o->response);
    if (!is_same && !x->world->has_forked) {
        world_fail(x->world, "%s gets another response than before: %.*s", o->key,
                   (int)x->reply.len, x->reply.ptr);
    }
    json_decref(again);
}

static void on_answer(struct exchange *x, int rc)
{
    struct order *o = x->arg;
    uint32_t status = rc == 0 ? x->status : 0;

    if (status == 410 && x->world->conf->memory) { /* its response was dropped early */
        for (uint32_t i = 0; i < o->count && !o->is_done; i++) {
            o->all->doubts[o->ops[i].account] += (uint32_t)writes(&o->ops[i]);
        }
    } else if (status != 200 && status != 412) {
        if (status >= 400 && status < 500 && !x->world->has_forked) {
            world_fail(x->world, "%s was refused: %.*s", o->what, (int)x->reply.len, x->reply.ptr);
        }
        if (!o->is_done) {
            world_after(x->world, world_random(x->world, AGAIN_MS * MS), send, o);
        }
        return;
    } else if (o->is_done && is_write(o)) {
        repetition_judge(o, x);
    } else if (!o->is_done && status == 200) {
        success_take(o, x->reply);
    }
    if (!o->is_done) {
        order_end(o);
    }
}

/* ---- what clients do ------------------------------------------------------------------------- */

static void transfer(struct transfers *all, uint32_t count, int64_t amount)
{
    struct order *o = order_new(all, "a transfer", "transactions.commit", count);
    uint32_t payer = (uint32_t)world_random(all->world, 2);

    for (uint32_t i = 0; i < count; i++) {
        o->ops[i].role = i < 2 || amount == 0 || world_random(all->world, 2) == 0 ? PATCHES : READS;
    }
    o->ops[payer].amount = -amount;
    o->ops[1 - payer].amount = amount;
    commit_send(o);
}

static void read_some(struct transfers *all, uint32_t count, uint32_t is_function)
{
    int reserves = is_function && world_random(all->world, 3) == 0;
    struct order *o = order_new(all, "a consistent read",
                                reserves ? "transactions.commit" : "transactions.read", count);

    o->is_function = is_function;
    if (reserves) {
        (void)snprintf(o->reservation, sizeof o->reservation, "r%u", all->order_count);
        param_add(o, "reservation", o->reservation);
        param_add(o, "reserve", "500ms");
    }
    body_print(o);
    send(o);
}

static void read_in_steps(struct transfers *all)
{
    struct order *o = order_new(all, "a consistent read", "transactions.read", ACCOUNTS / 2 + 1);

    o->count--;
    o->goes_on = 1;
    param_add(o, "KVS-Positions", "logs");
    body_print(o);
    send(o);
}

static void plain_send(struct transfers *all, const char *what, const char *method, uint32_t count)
{
    struct order *o = order_new(all, what, method, count);

    param_add(o, "table", table_of((uint32_t)(o->account_key[1] - '0')));
    param_add(o, "select", "$");
    param_add(o, count > 0 ? "key" : "prefix", count > 0 ? o->account_key : "a");
    if (strcmp(method, "items.patch") == 0) {
        o->ops[0].role = PATCHES;
        param_add(o, "Idempotency-Key", o->key);
        (void)patch_print(&o->ops[0], o->body, sizeof o->body);
    }
    send(o);
}

static void think(void *transfers)
{
    struct transfers *all = transfers;
    struct world *w = all->world;
    uint64_t what = world_random(w, 22);
    struct order *former = &all->orders[world_random(w, all->order_count + 1)];

    if (!all->is_running || all->order_count > ORDERS_MAX - 4 * CLIENTS ||
        all->happening_count > HAPPENINGS_MAX - 8 * CLIENTS) {
        return;
    }
    if (former->is_done && is_write(former) && world_random(w, 4) == 0) {
        send(former);
    }
    if (what < 7) {
        transfer(all, 2 + (uint32_t)world_random(w, 3), 1 + (int64_t)world_random(w, 90));
    } else if (what < 12) {
        read_some(all, what < 10 ? 3 : what == 10 ? 2 : ACCOUNTS, what < 10);
    } else if (what < 16) {
        plain_send(all, "a get", "items.get", 1);
    } else if (what < 18) {
        plain_send(all, "a patch", "items.patch", 1);
    } else if (what < 20) {
        plain_send(all, "a page", "items.list", 0);
    } else {
        read_in_steps(all);
    }
}

/* ---- begin and end --------------------------------------------------------------------------- */

/* Sets the flag if the request has succeeded, or had already done so. */
static void on_done(struct exchange *x, int rc)
{
    *(uint32_t *)x->arg |= rc == 0 && (x->status < 300 || x->status == 409 || x->status == 412);
}

void insist(struct world *w, const char *method, const char *body)
{
    uint32_t *is_done = world_alloc(sizeof *is_done);
    int is_of_items = body[0] == '[';

    for (uint32_t tries = 0; !*is_done; tries++) {
        if (tries == 100) {
            world_fail(w, "%s fails without any trouble", method);
        }
        wire_ask(w, is_of_items ? world_server(w) : 0, method, NULL, body, "application/json",
                 on_done, is_done);
        world_run(w, 500);
    }
}

void transfers_begin(struct world *w)
{
    struct transfers *all = w->transfers = world_alloc(sizeof *all);
    char *puts = world_alloc(BODY_SIZE), *at = puts;

    *all = (struct transfers){.world = w,
                              .is_running = 1,
                              .orders = world_alloc(ORDERS_MAX * sizeof *all->orders),
                              .happenings = world_alloc(HAPPENINGS_MAX * sizeof *all->happenings)};
    for (uint32_t account = 0; account < ACCOUNTS; account += TABLE_ACCOUNTS) {
        char *spec = world_alloc(256);

        /* Unlike the other tables, these always wait for the disks. */
        (void)snprintf(spec, 256, "{\"name\":\"%s\",\"partitions\":2,\"replication_factor\":%u%s}",
                       table_of(account), world_factor(w), account == 0 ? INDEX : "");
        insist(w, "tables.create", spec);
    }
    for (uint32_t account = 0; account < ACCOUNTS; account++) {
        at += snprintf(at, BODY_SIZE - (size_t)(at - puts),
                       "%c{\"table\":\"%s\",\"op\":\"put\",\"key\":\"a%u\",\"if_absent\":true,"
                       "\"json\":{\"n\":0,\"balance\":%d}}",
                       account == 0 ? '[' : ',', table_of(account), account, OPENING_BALANCE);
    }
    *at = ']';
    insist(w, "transactions.commit", puts);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        think(all);
    }
}

void transfers_end(struct world *w)
{
    w->transfers->is_running = 0;
}

static void orders_await(struct world *w)
{
    for (uint32_t ms = 0; w->transfers->open_count > 0; ms += 50) {
        if (ms > 3 * PATIENCE_MS) {
            world_fail(w, "a transaction or a read gets no result without any trouble");
        }
        world_run(w, 50);
    }
}

static int has_holds(const struct node *n)
{
    const struct storage *s =
        n->up && !n->is_metadata ? n->instances[n->instance_count - 1].self : NULL;
    const struct map *m = s == NULL ? NULL : s->loops[0].map;
    int found = 0;

    for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
        for (uint32_t k = 0; k < m->tables[i]->partition_count; k++) {
            const struct part *part = m->tables[i]->parts[k];

            found |= part != NULL && partition_role(part->partition) == PARTITION_LEADER &&
                     partition_has_holds(part->partition);
        }
    }
    return found;
}

/* What a lost message has left of a read ends by itself, but only after many seconds. */
static void holds_await(struct world *w, const struct node *n)
{
    for (uint32_t ms = 0; has_holds(n); ms += 100) {
        if (ms > 20000) {
            world_fail(w, "%s still has notes or reservations", n->id);
        }
        world_run(w, 100);
    }
}

void transfers_judge(struct world *w)
{
    struct transfers *all = w->transfers;

    orders_await(w);
    transfer(all, ACCOUNTS, 0);
    orders_await(w);
    read_some(all, ACCOUNTS, 0);
    orders_await(w);
    serial_judge(w, all->happenings, all->happening_count, all->doubts);
    for (uint32_t i = 0; i < w->node_count; i++) {
        holds_await(w, &w->nodes[i]);
    }
    (void)printf(" %3u commits", all->commit_count);
}
