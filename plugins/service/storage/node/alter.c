/* SPDX-License-Identifier: MIT
 *
 * Leaders on this server ask the metadata service to change their ISR (R5). This file sends these
 * requests and returns the results to the leaders; see node.h. Runs on loop 0. */
#include "node/node.h"

/* With the longest ids and lists, so many changes still fit into an entry of the consensus log. */
#define CHANGES_MAX 500u

struct alters {
    struct alter *first, *last; /* those that wait to be sent */
    uint32_t is_busy;
    uint32_t refusal; /* the status with which the last call was refused; or 0 */
};

static void alters_send(struct storage *s);

static uint32_t number_at(const json_t *o, const char *name)
{
    return (uint32_t)json_integer_value(json_object_get(o, name));
}

/* Reads the result of a change. o is NULL if the result is unknown. */
static void result_take(struct alter *a, const json_t *o)
{
    const char *status = json_string_value(json_object_get(o, "status"));

    a->outcome = ALTER_UNKNOWN;
    if (status == NULL || number_at(o, "table") != a->table ||
        number_at(o, "partition") != a->partition) {
        return;
    }
    if (strcmp(status, "ok") == 0) {
        a->outcome = ALTER_DONE;
    } else if (strcmp(status, "ineligible_replica") == 0 ||
               strcmp(status, "stale_node_epoch") == 0) {
        a->outcome = ALTER_REFUSED;
    }
    a->ret_partition_epoch = number_at(o, "partition_epoch");
    a->ret_min_isr = number_at(o, "min_in_sync_replicas");
}

/* Logs that the whole call was refused, once until that changes. 409: the session has ended. */
static void tell_refused(struct storage *s, const struct kvs_call *call)
{
    uint32_t status =
        call->status >= 400 && call->status < 500 && call->status != 409 ? call->status : 0;
    struct kvs_problem_seen problem;

    if (status != 0 && status != s->alters->refusal) {
        kvs_problem_read(call->reply, &problem);
        KVS_LOG(s->host, KVS_LOG_ERROR, "isr_change_refused",
                "status=%u why='%s' effect='replicas stay out of sync' retrying=true", status,
                problem.detail);
    }
    s->alters->refusal = status;
}

static void on_altered(struct storage *s, struct ask *ask, int rc)
{
    struct alter *a = ask->arg, *next;
    json_t *root = rc != 0 ? NULL : json_loadb(ask->call.reply.ptr, ask->call.reply.len, 0, NULL);
    const json_t *results = json_object_get(root, "results");
    size_t i = 0;

    s->alters->is_busy = 0;
    tell_refused(s, &ask->call);
    for (; a != NULL; a = next) {
        next = a->next;
        /* The results are in the order of the changes. A partition may have several. */
        result_take(a, json_array_get(results, i++));
        a->task.run = lead_altered;
        kvs_post(s->host, a->loop, &a->task);
    }
    json_decref(root);
    alters_send(s);
}

static json_t *alters_json(struct storage *s, const struct alter *a)
{
    json_t *changes = json_array();

    for (; a != NULL; a = a->next) {
        json_t *isr = json_array();

        for (uint32_t i = 0; i < a->count; i++) {
            (void)json_array_append_new(isr,
                                        json_pack("{s:s, s:I}", "id", a->isr[i].id, "node_epoch",
                                                  (json_int_t)a->isr[i].node_epoch));
        }
        (void)json_array_append_new(
            changes,
            json_pack("{s:I, s:I, s:I, s:I, s:o, s:I, s:o*}", "table", (json_int_t)a->table,
                      "partition", (json_int_t)a->partition, "leader_epoch",
                      (json_int_t)a->leader_epoch, "partition_epoch",
                      (json_int_t)a->partition_epoch, "isr", isr, "yields", (json_int_t)a->yields,
                      "leaves_one_out", a->leaves_one_out ? json_true() : NULL));
    }
    return json_pack("{s:s, s:I, s:o}", "id", s->host->node_id, "node_epoch",
                     (json_int_t)s->node_epoch, "changes", changes);
}

/* Sends the oldest waiting changes in one call, unless a call is still in progress. */
static void alters_send(struct storage *s)
{
    struct alter *a = s->alters->first, *last = a;

    if (a == NULL || s->alters->is_busy) {
        return;
    }
    for (uint32_t n = 1; n < CHANGES_MAX && last->next != NULL; n++) {
        last = last->next;
    }
    s->alters->first = last->next;
    last->next = NULL;
    s->alters->is_busy = 1;
    if (s->stopped ||
        session_ask_with(s, "partitions.alter", alters_json(s, a), a, on_altered) != 0) {
        struct ask none = {.svc = s, .arg = a};

        on_altered(s, &none, KVS_EPEER);
    }
}

void alter_take(struct kvs_task *task)
{
    struct alter *a = KVS_CONTAINER_OF(task, struct alter, task);
    struct storage *s = a->svc;

    a->next = NULL;
    *(s->alters->first == NULL ? &s->alters->first : &s->alters->last->next) = a;
    s->alters->last = a;
    alters_send(s);
}

void alter_init(struct storage *s)
{
    s->alters = kvs_arena_xcalloc(&s->states, sizeof *s->alters);
}
