/* SPDX-License-Identifier: MIT
 *
 * The metadata service of replica_world.h: it elects the leader chosen by the test, and changes the
 * ISR according to R5. */
#include <stdio.h>
#include <stdlib.h>

#include "replica_world.h"

static void stop_test(const char *why)
{
    (void)fprintf(stderr, "replica world: %s\n", why);
    abort();
}

int replica_in_isr(const struct replica_world *w, uint32_t node)
{
    return (w->isr >> node & 1) != 0;
}

static int node_by_id(const struct replica_world *w, const char *id)
{
    for (uint32_t i = 0; i < REPLICAS; i++) {
        if (id != NULL && strcmp(id, w->node[i].id) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* R5 */
static const char *alter(struct replica_world *w, const struct message *m, const json_t *change)
{
    const json_t *isr = json_object_get(change, "isr");
    uint32_t bits = 0;

    if ((int)m->from != w->leader) {
        return "not_leader";
    }
    if (json_integer_value(json_object_get(change, "leader_epoch")) != w->leader_epoch) {
        return "stale_leader_epoch";
    }
    if (json_integer_value(json_object_get(change, "partition_epoch")) != w->partition_epoch) {
        return "stale_partition_epoch";
    }
    for (size_t i = 0; i < json_array_size(isr); i++) {
        const json_t *o = json_array_get(isr, i);
        int at = node_by_id(w, json_string_value(json_object_get(o, "id")));

        if (at < 0 || (w->fenced >> at & 1) != 0 ||
            (uint64_t)json_integer_value(json_object_get(o, "node_epoch")) !=
                w->node[at].node_epoch) {
            return "ineligible_replica";
        }
        bits |= 1u << at;
    }
    if ((bits >> m->from & 1) == 0) {
        stop_test("a leader asks for an ISR without itself");
    }
    w->isr = bits;
    w->partition_epoch++;
    w->alter_count++;
    return "ok";
}

void replica_metadata_answer(struct replica_world *w, struct message *m)
{
    json_t *root = json_loadb(m->bytes, m->len, 0, NULL);
    const json_t *changes = json_object_get(root, "changes");
    json_t *results = json_array();
    char *text;

    if (strcmp(m->method, "partitions.alter") != 0 ||
        (uint64_t)json_integer_value(json_object_get(root, "node_epoch")) !=
            w->node[m->from].node_epoch) {
        m->status = 409;
    } else {
        for (size_t i = 0; i < json_array_size(changes); i++) {
            const char *status = alter(w, m, json_array_get(changes, i));

            (void)json_array_append_new(
                results, json_pack("{s:i, s:i, s:s, s:i, s:i}", "table", 1, "partition", 0,
                                   "status", status, "partition_epoch", (int)w->partition_epoch,
                                   "min_in_sync_replicas", (int)w->min_isr));
        }
        m->status = 200;
    }
    free(m->bytes);
    root = (json_decref(root), json_pack("{s:o}", "results", results));
    text = json_dumps(root, 0);
    json_decref(root);
    m->bytes = text;
    m->len = strlen(text);
    m->is_answer = 1;
    w->messages[w->message_count++] = *m;
}

void replica_elect(struct replica_world *w, int leader)
{
    if (leader >= 0 && !replica_in_isr(w, (uint32_t)leader)) {
        stop_test("a leader that is not in sync");
    }
    w->leader = leader;
    w->leader_epoch++;
    w->partition_epoch++;
}

void replica_fence(struct replica_world *w, uint32_t node)
{
    w->fenced |= 1u << node;
    if (replica_in_isr(w, node) && w->isr != 1u << node) {
        w->isr &= ~(1u << node);
        w->partition_epoch++;
    }
}
