/* SPDX-License-Identifier: MIT
 *
 * Clients of a unique index; see cluster.h. They give a few users a few addresses in every way,
 * free them, and let them expire.
 *
 *   no consistent read shows two users with one address
 *   an address that nobody else wants is never refused
 *   at the end, each address can be taken again */
#include <jansson.h>

#include "cluster.h"

#define CLIENTS   4u
#define USERS     6u
#define ADDRESSES 3u
#define THINK_MS  100u
#define BODY_SIZE 512u

#define OPERATION "{\"table\":\"users\",\"key\":\"u%u\",\"op\":"
#define VALUE     "{\"mail\":\"m%u\"}"

struct request {
    struct users *all;
    uint32_t is_audit, is_fresh;
    char key[8], body[BODY_SIZE];
};

struct users {
    struct world *world;
    uint32_t is_running, open_count;
    uint32_t fresh_count, taken_count;
    uint32_t status; /* of the last response */
};

static void think(void *users);

static void audit_judge(const struct exchange *x)
{
    json_t *results = json_loadb(x->reply.ptr, x->reply.len, 0, NULL);
    const json_t *values[USERS];

    for (uint32_t i = 0; i < USERS; i++) {
        values[i] = json_object_get(json_object_get(json_array_get(results, i), "item"), "value");
        for (uint32_t k = 0; k < i && values[i] != NULL; k++) {
            if (json_equal(values[i], values[k])) {
                world_fail(x->world, "the users %u and %u both have %s", k, i,
                           json_string_value(values[i]));
            }
        }
    }
    json_decref(results);
}

static void on_answer(struct exchange *x, int rc)
{
    const struct request *r = x->arg;
    struct users *all = r->all;
    uint32_t status = all->status = rc == 0 ? x->status : 0;

    all->open_count--;
    all->taken_count += !r->is_audit && status >= 200 && status < 300;
    world_after(x->world, world_random(x->world, THINK_MS * MS), think, all);
    if (x->world->has_forked) {
        return;
    }
    if (status == 200 && r->is_audit) {
        audit_judge(x);
    }
    if (status == 400 || status == 403 || status == 500 || (status == 409 && r->is_fresh)) {
        world_fail(x->world, "%s was refused: %.*s", r->body, (int)x->reply.len, x->reply.ptr);
    }
}

static struct request *request_new(struct users *all, uint32_t user)
{
    struct request *r = world_alloc(sizeof *r);

    r->all = all;
    (void)snprintf(r->key, sizeof r->key, "u%u", user);
    return r;
}

static void send(struct request *r, const char *method, const char *const *params)
{
    struct world *w = r->all->world;

    r->all->open_count++;
    wire_ask(w, world_server(w), method, params, r->body, "application/json", on_answer, r);
}

static void audit(struct request *r)
{
    char *at = r->body;

    for (uint32_t i = 0; i < USERS; i++) {
        at += snprintf(at, (size_t)(r->body + BODY_SIZE - at), "%c" OPERATION "\"get\"}",
                       i == 0 ? '[' : ',', i);
    }
    *at = ']';
    r->is_audit = 1;
    send(r, "transactions.read", NULL);
}

static void put(struct request *r, uint32_t address, const char *ttl)
{
    (void)snprintf(r->body, BODY_SIZE, VALUE, address);
    send(r, "items.put", PARAMS("table", "users", "key", r->key, "ttl", ttl));
}

static void think(void *users)
{
    struct users *all = users;
    struct world *w = all->world;
    uint32_t user = (uint32_t)world_random(w, USERS),
             other = (user + 1 + (uint32_t)world_random(w, USERS - 1)) % USERS;
    uint32_t address = (uint32_t)world_random(w, ADDRESSES), next = (address + 1) % ADDRESSES;
    uint64_t what = world_random(w, 16);
    struct request *r;

    if (!all->is_running) {
        return;
    }
    r = request_new(all, user);
    if (what < 4) {
        put(r, address, what < 2 ? "none" : "200ms");
    } else if (what < 7) {
        r->is_fresh = 1; /* this also frees the former address */
        put(r, ADDRESSES + all->fresh_count++, "none");
    } else if (what < 9) {
        (void)snprintf(r->body, BODY_SIZE,
                       "[{\"op\":\"put\",\"key\":\"u%u\",\"json\":" VALUE
                       "},{\"op\":\"%s\",\"key\":\"u%u\",\"ttl\":\"1s\"%s}]",
                       user, address, what == 7 ? "touch" : "patch", other,
                       what == 7 ? "" : ",\"merge\":{\"mail\":\"m0\"}");
        send(r, "items.batch", PARAMS("table", "users"));
    } else if (what < 11) {
        (void)snprintf(r->body, BODY_SIZE,
                       "[" OPERATION "\"put\",\"json\":" VALUE "}," OPERATION "\"delete\"}]", user,
                       address, other);
        send(r, "transactions.commit", NULL);
    } else if (what < 12) {
        (void)snprintf(r->body, BODY_SIZE,
                       "[" OPERATION "\"put\",\"json\":" VALUE "}," OPERATION
                       "\"put\",\"json\":" VALUE "}]",
                       user, address, other, world_random(w, 4) == 0 ? address : next);
        send(r, "transactions.commit", NULL);
    } else {
        audit(r);
    }
}

void users_begin(struct world *w)
{
    struct users *all = w->users = world_alloc(sizeof *all);
    char *spec = world_alloc(256);

    *all = (struct users){.world = w, .is_running = 1};
    (void)snprintf(
        spec, 256,
        "{\"name\":\"users\",\"partitions\":%u,\"replication_factor\":%u,\"indexes\":"
        "[{\"name\":\"mail\",\"path\":\"$.mail\",\"type\":\"string\",\"unique\":\"table\"}]}",
        w->seed % 4 == 0 ? 1u : 3u, world_factor(w));
    insist(w, "tables.create", spec);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        think(all);
    }
}

void users_end(struct world *w)
{
    w->users->is_running = 0;
}

static void requests_await(struct world *w)
{
    while (w->users->open_count > 0) {
        world_run(w, 50);
    }
}

/* What a lost message has left of a claim or an intent ends by itself. */
static void put_calmly(struct world *w, uint32_t user, uint32_t address)
{
    for (uint32_t tries = 0; tries < 10; tries++) {
        struct request *r = request_new(w->users, user);

        r->is_fresh = 1;
        put(r, address, "none");
        requests_await(w);
        if (w->users->status == 201 || w->users->status == 204) {
            return;
        }
        world_run(w, 200);
    }
    world_fail(w, "the address m%u cannot be taken without any trouble", address);
}

void users_judge(struct world *w)
{
    struct users *all = w->users;

    requests_await(w);
    audit(request_new(all, 0));
    requests_await(w);
    for (uint32_t user = 0; user < USERS; user++) {
        put_calmly(w, user, ADDRESSES + all->fresh_count++);
    }
    for (uint32_t address = 0; address < ADDRESSES; address++) {
        put_calmly(w, address, address);
    }
    (void)printf(" %3u unique", all->taken_count);
}
