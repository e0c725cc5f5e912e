/* SPDX-License-Identifier: MIT
 *
 * Actions of operators during troubles; see cluster.h.
 *
 * Each action is requested from one metadata server after another, until one has done or refused
 * it. A refusal is acceptable: the cluster must remain consistent in either case. */
#include <jansson.h>

#include "cluster.h"

#define AGAIN_MS 200u

/* A request, and the one that follows its answer. */
struct act {
    struct world *world;
    const char *method, *body;
    const char *params[5];
    char text[256], number[12];
    struct act *next;
    /* Called instead of sending `next`. */
    void (*answered)(struct act *a, const struct exchange *x);
};

static void act_ask(void *arg);

static void on_act(struct exchange *x, int rc)
{
    struct act *a = x->arg;

    if (rc != 0 || x->status >= 500 || x->status == 421 || x->status == 429) {
        world_after(a->world, AGAIN_MS * MS, act_ask, a);
    } else if (a->answered != NULL) {
        a->answered(a, x);
    } else if (a->next != NULL) {
        act_ask(a->next);
    }
}

static void act_ask(void *arg)
{
    struct act *a = arg;
    struct world *w = a->world;

    wire_ask(w, (uint32_t)world_random(w, w->conf->metadata_count), a->method, a->params, a->body,
             a->body == NULL ? NULL : "application/json", on_act, a);
}

/* name, value: its only parameter, or NULL. */
static struct act *act_new(struct world *w, const char *method, const char *name, const char *value)
{
    struct act *a = world_alloc(sizeof *a);

    a->world = w;
    a->method = method;
    a->params[0] = name;
    a->params[1] = value;
    return a;
}

static struct act *act_on(struct world *w, const char *method, const char *table,
                          uint32_t partition)
{
    struct act *a = act_new(w, method, "table", strdup(table));

    (void)snprintf(a->number, sizeof a->number, "%u", partition);
    a->params[2] = "partition";
    a->params[3] = a->number;
    a->body = a->text;
    return a;
}

static void make_anew(struct world *w)
{
    struct act *drop = act_new(w, "tables.drop", "table", "passing");
    struct act *create = act_new(w, "tables.create", NULL, NULL);

    table_spec(w, "passing", "", create->text, sizeof create->text);
    create->body = create->text;
    drop->next = create;
    act_ask(drop);
}

/* Adding an existing index and dropping a missing one are refused. */
static void change_index(struct world *w, uint32_t which)
{
    static const char *const BODIES[] = {
        "{\"add_indexes\":[{\"name\":\"word\",\"type\":\"string\"}]}",
        "{\"drop_indexes\":[\"word\"]}",
    };
    struct act *a = act_new(w, "tables.alter", "table", "tree");

    a->body = BODIES[which % KVS_ARRAY_COUNT(BODIES)];
    act_ask(a);
}

/* Moves a partition to the servers from `first` on, continuing with the first server after the last
 * one. If there are as many servers as replicas, only the order of the replicas changes. */
static void move(struct world *w, const char *table, uint32_t partition, uint32_t first,
                 uint32_t replicas)
{
    struct act *a = act_on(w, "partitions.reassign", table, partition);
    uint32_t count = w->conf->storage_count;
    int len = snprintf(a->text, sizeof a->text, "{\"replicas\":");

    for (uint32_t i = 0; i < replicas; i++) {
        len += snprintf(a->text + len, sizeof a->text - (size_t)len, "%s\"%s\"", i == 0 ? "[" : ",",
                        w->nodes[w->conf->metadata_count + (first + i) % count].id);
    }
    (void)snprintf(a->text + len, sizeof a->text - (size_t)len, "]}");
    act_ask(a);
}

/* The number of replicas after a move: all, or fewer. */
static uint32_t replicas_of(const struct trouble *t)
{
    uint32_t factor = world_factor(t->world);

    return !t->world->conf->operators ? factor : factor - t->amount / 4 % (t->no_loss ? factor : 2);
}

/* More than the number of replicas is refused. */
static void change_min_isr(struct world *w, const char *table, uint32_t min_isr)
{
    struct act *a = act_new(w, "tables.alter", "table", table);

    (void)snprintf(a->text, sizeof a->text, "{\"min_in_sync_replicas\":%u}", min_isr);
    a->body = a->text;
    act_ask(a);
}

void operator_set(struct world *w, const char *body)
{
    struct act *a = act_new(w, "configuration.set", NULL, NULL);

    a->body = body;
    act_ask(a);
}

static void on_jobs(struct act *a, const struct exchange *x)
{
    json_t *root = json_loadb(x->reply.ptr, x->reply.len, 0, NULL), *job;
    size_t i;

    json_array_foreach(json_object_get(root, "jobs"), i, job)
    {
        const char *state = json_string_value(json_object_get(job, "state"));

        if (state != NULL && strcmp(state, "running") == 0) {
            struct act *cancel = act_new(a->world, "jobs.cancel", "id", NULL);

            (void)snprintf(cancel->number, sizeof cancel->number, "%" JSON_INTEGER_FORMAT,
                           json_integer_value(json_object_get(job, "id")));
            cancel->params[1] = cancel->number;
            act_ask(cancel);
        }
    }
    json_decref(root);
}

static void cancel_jobs(struct world *w)
{
    struct act *a = act_new(w, "jobs.list", NULL, NULL);

    a->answered = on_jobs;
    act_ask(a);
}

/* A removed server returns, with its former disk or an empty one. */
static void come_again(void *arg)
{
    const struct trouble *t = arg;
    struct node *n = &t->world->nodes[t->node];

    if (n->up && !n->stopping && !watch_has_node(t->world, n->id)) {
        node_cut(n);
        if (t->amount % 2 == 0) {
            node_wipe(n);
        }
        node_boot(n);
    }
    /* From far away, it takes several round trips to register. */
    world_after(t->world, AGAIN_MS * MS * (t->world->conf->regions ? 15 : 1), come_again, arg);
}

/* Changes a replication factor, or balances the servers. */
static void grow(const struct trouble *t)
{
    struct act *a;

    if (t->amount % 3 == 0) {
        act_ask(act_new(t->world, "cluster.balance", "dry_run", "false"));
        return;
    }
    a = act_new(t->world, "tables.alter", "table", t->amount % 3 == 1 ? "hash" : "tree");
    (void)snprintf(a->text, sizeof a->text, "{\"replication_factor\":%u}",
                   t->no_loss ? 1 + t->amount / 3 % 4 : 2 + t->amount / 3 % 3);
    a->body = a->text;
    act_ask(a);
}

void operator_begin(struct trouble *t)
{
    static const char *const TIMES[] = {
        "{\"heartbeat_interval\":\"200ms\",\"lease\":\"500ms\",\"session_timeout\":\"1500ms\","
        "\"replica_lag_time_max\":\"1500ms\"}",
        "{\"lease\":\"6s\",\"session_timeout\":\"8s\"}",
    };
    struct world *w = t->world;

    switch (t->kind) {
    case TROUBLE_TABLE:
        make_anew(w);
        break;
    case TROUBLE_INDEX:
        change_index(w, t->amount);
        break;
    case TROUBLE_MOVE:
        move(w, t->amount % 2 == 0 ? "tree" : "hash", t->amount / 2 % 2, t->node, replicas_of(t));
        break;
    case TROUBLE_GROW:
        grow(t);
        break;
    case TROUBLE_MIN_ISR:
        change_min_isr(w, t->amount % 2 == 0 ? "tree" : "hash",
                       t->no_loss ? 1 + t->amount / 2 % 3 : 2 + t->amount / 2 % 2);
        break;
    case TROUBLE_TIMES:
        operator_set(w, TIMES[t->amount % KVS_ARRAY_COUNT(TIMES)]);
        break;
    case TROUBLE_CANCEL:
        cancel_jobs(w);
        break;
    case TROUBLE_REMOVE:
    case TROUBLE_DEAF:
        act_ask(act_new(w, "nodes.remove", "id", w->nodes[t->node].id));
        w->nodes[t->node].was_removed = 1;
        come_again(t);
        break;
    default:
        act_ask(act_new(w, "nodes.drain", "id", w->nodes[t->node].id));
    }
}

void operator_end(struct trouble *t)
{
    if (t->kind == TROUBLE_TIMES) {
        operator_set(t->world, "{\"heartbeat_interval\":null,\"lease\":null,"
                               "\"session_timeout\":null,\"replica_lag_time_max\":null}");
    } else if (t->kind == TROUBLE_REMOVE || t->kind == TROUBLE_DEAF) {
        cancel_jobs(t->world); /* it might wait forever */
    } else {
        act_ask(act_new(t->world, "nodes.undrain", "id", t->world->nodes[t->node].id));
    }
}

void operator_release(struct world *w, const char *table, uint32_t partition, uint32_t epoch)
{
    struct act *a = act_on(w, "partitions.release", table, partition);

    (void)snprintf(a->text, sizeof a->text, "{\"partition_epoch\":%u}", epoch);
    act_ask(a);
}

void operator_recover(struct world *w, const char *table, uint32_t partition, const char *node)
{
    struct act *a = act_on(w, "partitions.elect_unclean", table, partition);

    (void)snprintf(a->text, sizeof a->text, "{\"accept_data_loss\":true,\"node\":\"%s\"}",
                   node == NULL ? "" : node);
    a->body = node == NULL ? "{\"accept_data_loss\":true}" : a->text;
    act_ask(a);
}
