/* SPDX-License-Identifier: MIT */
#include "metadata_world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/support.h"

static void need(int holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "metadata world: %s\n", what);
        abort();
    }
}

void metadata_world_init(struct metadata_world *w)
{
    memset(w, 0, sizeof *w);
    w->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 3});
    state_init(&w->s, kvs_mock_host(w->mock));
}

void metadata_world_fini(struct metadata_world *w)
{
    state_fini(&w->s);
    kvs_mock_free(w->mock);
}

int metadata_setup(void **state)
{
    struct metadata_world *w = malloc(sizeof *w);

    need(w != NULL, "out of memory");
    metadata_world_init(w);
    *state = w;
    return 0;
}

int metadata_teardown(void **state)
{
    metadata_world_fini(*state);
    free(*state);
    return 0;
}

void metadata_fail(const struct metadata_life *life, const char *what)
{
    (void)fprintf(stderr, "seed %" PRIu64 ", step %u: %s\nlast command: %s\n", life->seed,
                  life->step, what, life->last);
    abort();
}

uint32_t metadata_dice(struct metadata_life *life, uint32_t sides)
{
    life->rng = life->rng * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(life->rng >> 33) % sides;
}

const char *metadata_name(uint32_t node)
{
    static const char *const NAMES[] = {"a", "b", "c", "d", "e", "f"};

    need(node < KVS_ARRAY_COUNT(NAMES), "too many nodes");
    return NAMES[node];
}

int metadata_seeds(int argc, char **argv, uint64_t *seeds, uint64_t *first)
{
    if ((argc > 1 && kvs_u64_parse(kvs_slice_str(argv[1]), seeds) != 0) ||
        (argc > 2 && kvs_u64_parse(kvs_slice_str(argv[2]), first) != 0)) {
        (void)fprintf(stderr, "usage: %s [SEEDS [FIRST]]\n", argv[0]);
        return 2;
    }
    return 0;
}

/* Appends a member to a command. */
static void stamp(char *command, size_t size, const char *name, uint64_t value)
{
    size_t end = strlen(command) - 1;

    (void)snprintf(command + end, size - end, ",\"%s\":%" PRIu64 "}", name, value);
}

int metadata_run(struct metadata_world *w, const char *fmt, ...)
{
    char command[4096];
    va_list args;

    va_start(args, fmt);
    need(vsnprintf(command, sizeof command, fmt, args) < (int)sizeof command, "command too long");
    va_end(args);
    if (w->rules != 0) {
        stamp(command, sizeof command, "rules", w->rules);
    }
    if (w->now_ms != 0 && strstr(command, "\"now\"") == NULL) {
        stamp(command, sizeof command, "now", w->now_ms);
    }
    return state_apply(&w->s, ++w->index, kvs_slice_str(command), &w->value);
}

uint64_t metadata_epoch(struct metadata_world *w, const char *node)
{
    const struct meta_node *n = state_node(&w->s, node, NULL);

    return n == NULL ? 0 : n->node_epoch;
}

static int register_as(struct metadata_world *w, const char *node, const char *rack,
                       uint64_t incarnation, uint64_t clean_epoch)
{
    return metadata_run(w,
                        "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"%s\",\"rack\":\"%s\","
                        "\"incarnation\":\"%" PRIx64 "\",\"endpoints\":[],\"clean_epoch\":%" PRIu64
                        ",\"now\":%" PRIu64 "}",
                        node, rack, incarnation, clean_epoch,
                        w->now_ms != 0 ? w->now_ms : w->index);
}

int metadata_start(struct metadata_world *w, const char *node, const char *rack, int clean)
{
    return register_as(w, node, rack, ++w->process, clean ? metadata_epoch(w, node) : 0);
}

int metadata_again(struct metadata_world *w, const char *node)
{
    const struct meta_node *n = state_node(&w->s, node, NULL);

    need(n != NULL, "no such node");
    return register_as(w, node, n->rack, n->incarnation, 0);
}

int metadata_fence(struct metadata_world *w, const char *node)
{
    return metadata_run(w, "{\"op\":\"node.fence\",\"id\":\"%s\",\"node_epoch\":%" PRIu64 "}", node,
                        metadata_epoch(w, node));
}

void metadata_nodes(struct metadata_world *w, int count)
{
    for (int i = 0; i < count; i++) {
        char id[2] = {(char)('a' + i), '\0'};

        need(metadata_start(w, id, id, 0) == 0, "a node does not register");
    }
}

void metadata_table(struct metadata_world *w, int factor, int min_isr, const char *more)
{
    need(metadata_run(w,
                      "{\"op\":\"table.create\",\"seed\":\"1\",\"now\":1,\"body\":{\"name\":\"t\","
                      "\"replication_factor\":%d,\"min_in_sync_replicas\":%d,%s}}",
                      factor, min_isr, more == NULL ? "\"partitions\":1" : more) == 0,
         "the table is refused");
}

struct meta_partition *metadata_partition(struct metadata_world *w, uint32_t partition)
{
    struct meta_table *t = state_table(&w->s, "t");

    need(t != NULL && partition < t->spec.partitions, "no such partition");
    return &t->partitions[partition];
}

int metadata_alter(struct metadata_world *w, uint32_t partition, const char *isr)
{
    struct meta_partition *p = metadata_partition(w, partition);
    const char *leader = p->leader < 0 ? "" : w->s.nodes[p->leader].id;
    char list[512] = "";
    size_t at = 0;

    for (const char *c = isr; *c != '\0'; c++) {
        char id[2] = {*c, '\0'};

        if (*c != ',') {
            at += (size_t)snprintf(list + at, sizeof list - at,
                                   "%s{\"id\":\"%s\",\"node_epoch\":%" PRIu64 "}",
                                   at == 0 ? "" : ",", id, metadata_epoch(w, id));
        }
    }
    return metadata_run(w,
                        "{\"op\":\"isr.alter\",\"id\":\"%s\",\"node_epoch\":%" PRIu64
                        ",\"changes\":[{\"table\":%u,\"partition\":%u,\"leader_epoch\":%u,"
                        "\"partition_epoch\":%u,\"isr\":[%s]}]}",
                        leader, metadata_epoch(w, leader), state_table(&w->s, "t")->id, partition,
                        p->leader_epoch, p->partition_epoch, list);
}

static void put_ids(struct metadata_world *w, struct slots slots, char end)
{
    size_t at = strlen(w->text);

    for (uint8_t i = 0; i < slots.count; i++) {
        at += (size_t)snprintf(w->text + at, sizeof w->text - at, "%s%s", i == 0 ? "" : ",",
                               w->s.nodes[slots.at[i]].id);
    }
    (void)snprintf(w->text + at, sizeof w->text - at, "%.1s", &end);
}

const char *metadata_shape(struct metadata_world *w, uint32_t partition)
{
    const struct meta_partition *p = metadata_partition(w, partition);

    (void)snprintf(w->text, sizeof w->text, "%s|", p->leader < 0 ? "-" : w->s.nodes[p->leader].id);
    put_ids(w, state_slots_in(p, IN_ANY), '|');
    put_ids(w, state_slots_in(p, IN_ISR), '|');
    put_ids(w, state_slots_in(p, IN_ELR), '|');
    put_ids(w, state_slots_in(p, IN_LAST_KNOWN), '\0');
    return w->text;
}
