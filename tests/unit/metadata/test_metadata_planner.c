/* SPDX-License-Identifier: MIT
 *
 * The planner on random clusters with uneven zones, limits and partitions. Each plan is carried out
 * by the state machine, and its goals are checked after every move.
 *
 *   test_metadata_planner [SEEDS [FIRST]] */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/support.h"
#include "metadata_world.h"
#include "plan/plan.h"

#define MIB        (UINT64_C(1) << 20)
#define NODES_MAX  104u
#define TABLES_MAX 5u
#define PARTS_MAX  48u

static uint64_t seed_count = 200, first_seed = 1;

struct life {
    struct metadata_world w;
    uint64_t seed, random;
    uint32_t zone_count;
    uint64_t limits[NODES_MAX], sizes[TABLES_MAX + 1][PARTS_MAX]; /* by slot; by table id */
};

#define CHECK(l, condition)                                                                        \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("seed %" PRIu64 ": %s", (l)->seed, #condition);                               \
        }                                                                                          \
    } while (0)

static uint32_t dice(struct life *l, uint32_t sides)
{
    return (uint32_t)(kvs_random_next(&l->random) % sides);
}

static void node_add(struct life *l)
{
    uint32_t slot = l->w.s.node_count, zone = dice(l, l->zone_count);

    l->limits[slot] = (1 + dice(l, 4)) * (1024 * MIB);
    CHECK(l,
          metadata_run(&l->w,
                       "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"n%u\",\"rack\":\"z%u\","
                       "\"incarnation\":\"1\"}",
                       slot, dice(l, 2) ? zone : dice(l, zone + 1)) == 0);
}

static void table_add(struct life *l, uint32_t partitions, uint32_t factor)
{
    CHECK(l,
          metadata_run(&l->w,
                       "{\"op\":\"table.create\",\"seed\":\"1\",\"body\":{\"name\":\"t%u\","
                       "\"partitions\":%u,\"replication_factor\":%u,\"min_in_sync_replicas\":1}}",
                       l->w.s.next_table_id, partitions, factor) == 0);
}

static void used_count(const struct life *l, uint64_t ret_used[NODES_MAX])
{
    memset(ret_used, 0, NODES_MAX * sizeof *ret_used);
    for (uint32_t k = 0; k < l->w.s.table_count; k++) {
        const struct meta_table *t = l->w.s.tables[k];

        for (uint32_t i = 0; i < t->spec.partitions; i++) {
            for (uint8_t r = 0; r < t->partitions[i].replica_count; r++) {
                ret_used[t->partitions[i].replicas[r]] += l->sizes[t->id][i];
            }
        }
    }
}

/* Gives each partition what fits of a random size, which may be half of a server. */
static void sizes_draw(struct life *l)
{
    uint64_t used[NODES_MAX] = {0}, fill = 50 + dice(l, 50);

    for (uint32_t k = 0; k < l->w.s.table_count; k++) {
        const struct meta_table *t = l->w.s.tables[k];

        for (uint32_t i = 0; i < t->spec.partitions; i++) {
            const struct meta_partition *p = &t->partitions[i];
            uint64_t size =
                dice(l, 10) == 0 ? l->limits[p->replicas[0]] / 2 : dice(l, 1u << dice(l, 10)) * MIB;

            for (uint8_t r = 0; r < p->replica_count; r++) {
                uint64_t room = l->limits[p->replicas[r]] / 100 * fill - used[p->replicas[r]];

                size = size < room ? size : room;
            }
            for (uint8_t r = 0; r < p->replica_count; r++) {
                used[p->replicas[r]] += size;
            }
            l->sizes[t->id][i] = size;
        }
    }
}

static void life_begin(struct life *l, uint64_t seed)
{
    *l = (struct life){.seed = seed, .random = seed};
    metadata_world_init(&l->w);
    l->w.rules = KVS_LEVEL_GUIDED;
    l->w.now_ms = 1000000;
}

static void plan_for(const struct life *l, const struct wish *wish, struct plan *ret)
{
    struct census *c = calloc(1, sizeof *c);

    assert_non_null(c);
    assert_int_equal(census_init(c, &l->w.s), 0);
    memcpy(c->limit, l->limits, sizeof l->limits);
    for (uint32_t id = 1; id <= TABLES_MAX; id++) {
        uint32_t count;
        uint64_t *sizes = census_sizes(c, id, &count);

        for (uint32_t i = 0; i < count && i < PARTS_MAX; i++) {
            sizes[i] = l->sizes[id][i];
        }
    }
    assert_int_equal(plan_make(c, wish, ret), 0);
    census_fini(c);
    free(c);
}

/* ---- carrying plans out ---------------------------------------------------------------------- */

static void command(struct life *l, json_t *take_command)
{
    char *text = json_dumps(take_command, JSON_COMPACT);

    CHECK(l, text != NULL && metadata_run(&l->w, "%s", text) == 0);
    free(text);
    json_decref(take_command);
}

static const struct meta_partition *partition_of(const struct life *l, const struct step *step)
{
    return &state_table_by_id(&l->w.s, step->table_id)->partitions[step->partition];
}

/* The new replicas catch up, and the former leader learns of its successor. */
static void move_complete(struct life *l, const struct step *step)
{
    const struct meta_partition *p = partition_of(l, step);
    const struct meta_node *nodes = l->w.s.nodes;
    json_t *isr = json_array();

    for (uint8_t r = 0; r < p->replica_count; r++) {
        if (state_is_live(&nodes[p->replicas[r]])) {
            (void)json_array_append_new(
                isr, json_pack("{s:s, s:I}", "id", nodes[p->replicas[r]].id, "node_epoch",
                               (json_int_t)nodes[p->replicas[r]].node_epoch));
        }
    }
    command(l, json_pack("{s:s, s:s, s:I, s:[{s:i, s:i, s:I, s:I, s:o}]}", "op", "isr.alter", "id",
                         nodes[p->leader].id, "node_epoch", (json_int_t)nodes[p->leader].node_epoch,
                         "changes", "table", (int)step->table_id, "partition", (int)step->partition,
                         "leader_epoch", (json_int_t)p->leader_epoch, "partition_epoch",
                         (json_int_t)p->partition_epoch, "isr", isr));
    if (partition_of(l, step)->target_count > 0) {
        CHECK(l, metadata_run(
                     &l->w,
                     "{\"op\":\"move.finish\",\"table\":%u,\"partition\":%u,\"leader_epoch\":%u}",
                     step->table_id, step->partition, partition_of(l, step)->leader_epoch) == 0);
    }
}

static uint32_t pairs_in_zones(const struct life *l, const struct slots *at)
{
    uint32_t n = 0;

    for (uint8_t a = 0; a < at->count; a++) {
        for (uint8_t b = 0; b < a; b++) {
            n += strcmp(l->w.s.nodes[at->at[a]].rack, l->w.s.nodes[at->at[b]].rack) == 0;
        }
    }
    return n;
}

static void moves_propose(struct life *l, json_t *take_moves, const struct plan *plan)
{
    command(l, json_pack("{s:s, s:I, s:[I, I], s:i, s:o}", "op", "moves.begin", "jobs",
                         (json_int_t)state_guided_jobs(&l->w.s), "lack",
                         (json_int_t)plan->lack_slot, (json_int_t)plan->lack_bytes, "ends",
                         json_array_size(take_moves) == 0, "moves", take_moves));
}

/* One that changes nothing would never count as past, and the job would repeat it for ever. */
static int has_effect(const struct step *step)
{
    int has = step->after.count != step->before.count || step->after.at[0] != step->before.at[0];

    for (uint8_t r = 0; r < step->after.count; r++) {
        has |= !slots_have(&step->before, step->after.at[r]);
    }
    return has;
}

static void step_take(struct life *l, const struct plan *plan, const struct step *step,
                      int balances)
{
    uint64_t used[NODES_MAX];

    CHECK(l, has_effect(step) || state_reassignment(&l->w.s, step->table_id, step->partition));
    moves_propose(l,
                  json_pack("[[i, i, o, o]]", (int)step->table_id, (int)step->partition,
                            slots_json(step->before.at, step->before.count),
                            slots_json(step->after.at, step->after.count)),
                  plan);
    used_count(l, used); /* with both the old and the new replica */
    for (uint32_t i = 0; i < l->w.s.node_count; i++) {
        CHECK(l, used[i] <= l->limits[i]);
    }
    CHECK(l, !balances || pairs_in_zones(l, &step->after) <= pairs_in_zones(l, &step->before));
    move_complete(l, step);
    CHECK(l, memcmp(partition_of(l, step)->replicas, step->after.at, sizeof step->after.at) == 0);
}

/* Carries out the running job. One that waits for room is canceled. */
static void job_run(struct life *l, int balances)
{
    for (uint32_t round = 0; state_guided_jobs(&l->w.s) != 0; round++) {
        struct plan plan;

        plan_for(l, &(struct wish){.repairs = -1}, &plan);
        CHECK(l, round < 4 && (!balances || round == 0 || plan_length(&plan) == 0));
        for (size_t i = 0; i < plan_length(&plan); i++) {
            step_take(l, &plan, plan_step(&plan, i), balances);
        }
        if (plan_length(&plan) == 0) {
            char *saved;

            moves_propose(l, json_array(), &plan);
            saved = state_save(&l->w.s);
            CHECK(l, state_load(&l->w.s, kvs_slice_str(saved), NULL) == 0);
            free(saved);
        }
        if (plan_length(&plan) == 0 && state_guided_jobs(&l->w.s) != 0) {
            uint64_t id = state_guided_jobs(&l->w.s);

            CHECK(l, (plan.lack_bytes > 0) ==
                         (state_job_holdup(&l->w.s, state_job(&l->w.s, id)) != NULL));
            CHECK(l, metadata_run(&l->w, "{\"op\":\"job.cancel\",\"id\":%" PRIu64 "}", id) == 0);
        }
        kvs_buf_fini(&plan.steps);
    }
}

/* Whether an active node with room could take a replica that shares its zone. */
static int could_spread(const struct life *l, const struct meta_partition *p, uint64_t size,
                        const uint64_t *used)
{
    struct slots at = {.count = p->replica_count};

    memcpy(at.at, p->replicas, sizeof at.at);
    for (uint8_t r = 0; p->leader >= 0 && r < at.count; r++) {
        for (uint16_t i = 0; i < l->w.s.node_count; i++) {
            struct slots other = at;

            other.at[r] = i;
            if (l->w.s.nodes[i].state == NODE_ACTIVE &&
                l->w.s.nodes[at.at[r]].state == NODE_ACTIVE && !slots_have(&at, i) &&
                used[i] + size <= l->limits[i] / 10 * 9 &&
                pairs_in_zones(l, &other) < pairs_in_zones(l, &at)) {
                return 1;
            }
        }
    }
    return 0;
}

static void balance(struct life *l)
{
    uint64_t used[NODES_MAX];

    CHECK(l, metadata_run(&l->w, "{\"op\":\"cluster.balance\",\"guided\":1}") == 0);
    job_run(l, 1);
    used_count(l, used);
    for (uint32_t k = 0; k < l->w.s.table_count; k++) {
        const struct meta_table *t = l->w.s.tables[k];

        for (uint32_t i = 0; i < t->spec.partitions; i++) {
            CHECK(l, !could_spread(l, &t->partitions[i], l->sizes[t->id][i], used));
        }
    }
}

/* A successor that the planner says fits does, and has no replica on a node that is shunned. */
static void successor_check(struct life *l)
{
    const struct meta_table *t = l->w.s.tables[dice(l, l->w.s.table_count)];
    struct wish wish = {.repairs = -1,
                        .draft = {.table_id = t->id,
                                  .partitions = 2 * t->spec.partitions,
                                  .factor = t->spec.replication_factor}};
    uint64_t used[NODES_MAX];
    struct plan plan;

    wish.draft.is_shunned[dice(l, l->w.s.node_count)] = 1;
    used_count(l, used);
    plan_for(l, &wish, &plan);
    CHECK(l, plan_length(&plan) == wish.draft.partitions);
    for (uint32_t i = 0; i < wish.draft.partitions; i++) {
        const struct slots *at = &plan_step(&plan, i)->after;

        for (uint8_t r = 0; r < at->count; r++) {
            used[at->at[r]] += l->sizes[t->id][i / 2] / 2;
            CHECK(l, !wish.draft.is_shunned[at->at[r]]);
            CHECK(l, plan.lack_bytes > 0 || used[at->at[r]] <= l->limits[at->at[r]]);
        }
    }
    kvs_buf_fini(&plan.steps);
}

static void operate(struct life *l)
{
    uint32_t node = dice(l, l->w.s.node_count), what = dice(l, 7);

    if (what == 0) {
        node_add(l);
    } else if (what == 1) {
        (void)metadata_run(&l->w, "{\"op\":\"node.remove\",\"guided\":1,\"id\":\"n%u\"}", node);
    } else if (what == 2) {
        (void)metadata_run(&l->w,
                           "{\"op\":\"table.alter\",\"guided\":1,\"name\":\"t%u\",\"body\":{},"
                           "\"replicate\":{\"factor\":%u,\"min_isr\":1}}",
                           1 + dice(l, l->w.s.table_count), 1 + dice(l, 4));
    } else if (what == 3) {
        (void)metadata_run(&l->w, "{\"op\":\"node.fence\",\"id\":\"n%u\"}", node);
        (void)metadata_run(&l->w, "{\"op\":\"node.repair\",\"guided\":1,\"id\":\"n%u\"}", node);
    } else if (what == 5 && l->w.s.nodes[node].state == NODE_ACTIVE &&
               l->w.s.tables[0]->partitions[0].leader >= 0) {
        (void)metadata_run(&l->w,
                           "{\"op\":\"partition.reassign\",\"guided\":1,\"table\":\"t1\","
                           "\"partition\":0,\"replicas\":[\"n%u\"]}",
                           node);
    } else if (what == 6) {
        successor_check(l);
    }
    job_run(l, 0);
    if (what == 0 || what == 4) {
        balance(l);
    }
}

static void test_planner__random_operations__goals_hold_after_each_move(void **state)
{
    static struct life l;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seed_count; seed++) {
        life_begin(&l, seed);
        l.zone_count = 1 + dice(&l, 4);
        for (uint32_t n = 3 + dice(&l, dice(&l, 8) == 0 ? 98 : 8); n > 0; n--) {
            node_add(&l);
        }
        for (uint32_t n = 1 + dice(&l, TABLES_MAX); n > 0; n--) {
            table_add(&l, 1 + dice(&l, dice(&l, 3) == 0 ? PARTS_MAX : 8), 1 + dice(&l, 3));
        }
        sizes_draw(&l);
        for (uint32_t n = 0; n < NODES_MAX - 100; n++) {
            operate(&l);
        }
        metadata_world_fini(&l.w);
    }
}

/* ---- against an exhaustive search ------------------------------------------------------------ */

#define SMALL_NODES 4u
#define SMALL_PARTS 6u

static double fullest(const struct life *l, const uint64_t *used)
{
    double most = 0;

    for (uint32_t i = 0; i < SMALL_NODES; i++) {
        double share = (double)used[i] / (double)l->limits[i];

        most = share > most ? share : most;
    }
    return most;
}

static double fullest_at_best(const struct life *l)
{
    double best = 1;

    for (uint32_t choice = 0; choice < 1u << 2 * SMALL_PARTS; choice++) {
        uint64_t used[SMALL_NODES] = {0};

        for (uint32_t i = 0; i < SMALL_PARTS; i++) {
            used[choice >> 2 * i & 3] += l->sizes[1][i];
        }
        best = fullest(l, used) < best ? fullest(l, used) : best;
    }
    return best;
}

/* A greedy plan can miss the best one by about a partition. On average it is much closer. */
static void test_planner__small_clusters__near_the_best_placement(void **state)
{
    static struct life l;
    double excess = 0;

    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + seed_count; seed++) {
        uint64_t used[NODES_MAX];

        life_begin(&l, seed);
        l.zone_count = 1;
        node_add(&l);
        node_add(&l);
        table_add(&l, SMALL_PARTS, 1);
        node_add(&l);
        node_add(&l);
        for (uint32_t i = 0; i < SMALL_PARTS; i++) {
            l.sizes[1][i] = dice(&l, 256) * MIB;
        }
        balance(&l);
        used_count(&l, used);
        CHECK(&l, fullest(&l, used) <= fullest_at_best(&l) + 0.25);
        excess += fullest(&l, used) - fullest_at_best(&l);
        metadata_world_fini(&l.w);
    }
    assert_true(excess / (double)seed_count < 0.03);
}

/* Each node leads consecutive partitions, and so on all of its loops. */
static void test_planner__new_table__in_proportion_to_free_memory(void **state)
{
    static struct life l;
    uint32_t holds[3] = {0}, runs = 0;
    const struct meta_table *t;
    struct plan plan;

    (void)state;
    life_begin(&l, 1);
    l.zone_count = 1;
    for (uint32_t i = 0; i < 3; i++) {
        node_add(&l);
        l.limits[i] = 1024 * MIB;
    }
    table_add(&l, 2, 1);
    l.sizes[1][0] = 1000 * MIB;
    l.sizes[1][1] = 512 * MIB;
    plan_for(&l, &(struct wish){.repairs = -1, .draft = {.partitions = 12, .factor = 1}}, &plan);
    command(&l, json_pack("{s:s, s:s, s:o, s:{s:s, s:i, s:i}}", "op", "table.create", "seed", "1",
                          "placement", plan_placement(&plan), "body", "name", "t2", "partitions",
                          12, "replication_factor", 1));
    t = state_table(&l.w.s, "t2");
    for (uint32_t i = 0; i < 12; i++) {
        holds[t->partitions[i].leader]++;
        runs += i == 0 || t->partitions[i].leader != t->partitions[i - 1].leader;
    }
    assert_true(holds[0] == 0 && holds[1] == 4 && holds[2] == 8 && runs == 2);
    kvs_buf_fini(&plan.steps);
    metadata_world_fini(&l.w);
}

static uint32_t sets_count(const struct meta_table *t)
{
    uint8_t is_seen[1u << 9] = {0};
    uint32_t count = 0;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        uint32_t set = 0;

        for (uint8_t r = 0; r < t->partitions[i].replica_count; r++) {
            set |= 1u << t->partitions[i].replicas[r];
        }
        count += !is_seen[set];
        is_seen[set] = 1;
    }
    return count;
}

/* With fewer peers, a server's fetches and syncs carry more writes. */
static void test_planner__new_table_on_equal_servers__forms_groups_of_replicas(void **state)
{
    static struct life l;
    struct plan plan;

    (void)state;
    for (uint32_t zone_count = 1; zone_count <= 3; zone_count += 2) {
        life_begin(&l, 1);
        for (uint32_t i = 0; i < 9; i++) {
            l.limits[i] = 1024 * MIB;
            command(&l, json_pack("{s:s, s:i, s:o, s:o, s:s}", "op", "node.register", "takeover", 0,
                                  "id", json_sprintf("n%u", i), "rack",
                                  json_sprintf("z%u", i * zone_count / 9), "incarnation", "1"));
        }
        table_add(&l, 18, 3);
        assert_int_equal(sets_count(state_table(&l.w.s, "t1")), 3);
        plan_for(&l, &(struct wish){.repairs = -1, .draft = {.partitions = 18, .factor = 3}},
                 &plan);
        command(&l, json_pack("{s:s, s:s, s:o, s:{s:s, s:i, s:i}}", "op", "table.create", "seed",
                              "1", "placement", plan_placement(&plan), "body", "name", "t2",
                              "partitions", 18, "replication_factor", 3));
        assert_int_equal(sets_count(state_table(&l.w.s, "t2")), 3);
        kvs_buf_fini(&plan.steps);
        metadata_world_fini(&l.w);
    }
}

/* The other empty node is too small, which the state machine does not know. */
static void test_planner__receiver_is_lost__planned_anew_where_there_is_room(void **state)
{
    static struct life l;
    struct plan plan;

    (void)state;
    life_begin(&l, 1);
    l.zone_count = 1;
    for (uint32_t i = 0; i < 4; i++) {
        node_add(&l);
        l.limits[i] = (i == 1 ? 100 : 1024) * MIB;
    }
    table_add(&l, 1, 1);
    l.sizes[1][0] = 500 * MIB;
    CHECK(&l, metadata_run(&l.w, "{\"op\":\"node.remove\",\"guided\":1,\"id\":\"n0\"}") == 0);
    plan_for(&l, &(struct wish){.repairs = -1}, &plan);
    assert_int_equal(plan_step(&plan, 0)->after.at[0], 2);
    moves_propose(&l, json_pack("[[i, i, [i], [i]]]", 1, 0, 0, 2), &plan);
    CHECK(&l, metadata_run(&l.w, "{\"op\":\"node.fence\",\"id\":\"n2\"}") == 0);
    job_run(&l, 0);
    assert_int_equal(l.w.s.tables[0]->partitions[0].replicas[0], 3);
    kvs_buf_fini(&plan.steps);
    metadata_world_fini(&l.w);
}

/* Of 100,000 partitions on 99 servers, a new one gets its share, and nothing else is copied. */
static void test_planner__large_cluster__copies_only_to_the_new_server(void **state)
{
    static struct life l;
    uint32_t copies = 0;
    struct plan plan;

    (void)state;
    life_begin(&l, 1);
    for (uint32_t i = 0; i < 100; i++) {
        for (uint32_t k = 0; i == 99 && k < 25; k++) {
            table_add(&l, 4000, 3);
        }
        l.zone_count = 1;
        node_add(&l);
        l.limits[i] = 0;
    }
    plan_for(&l, &(struct wish){.balances = 1, .repairs = -1}, &plan);
    for (size_t i = 0; i < plan_length(&plan); i++) {
        const struct step *step = plan_step(&plan, i);

        for (uint8_t r = 0; r < step->after.count; r++) {
            copies += !slots_have(&step->before, step->after.at[r]);
            assert_true(slots_have(&step->before, step->after.at[r]) || step->after.at[r] == 99);
        }
    }
    assert_in_range(copies, 2900, 3000);
    kvs_buf_fini(&plan.steps);
    metadata_world_fini(&l.w);
}

/* A server for each letter of `zones`, and a table with six partitions. */
static void zones_begin(struct metadata_world *w, const char *zones, int factor, int min_isr)
{
    metadata_world_init(w);
    for (uint32_t i = 0; zones[i] != '\0'; i++) {
        assert_int_equal(metadata_start(w, metadata_name(i), (char[]){zones[i], '\0'}, 0), 0);
    }
    metadata_table(w, factor, min_isr, "\"partitions\":6");
}

/* The table gets the least that lets it outlast the first zone, and every other one, too. */
static void test_zones__loss__has_the_smallest_remedy(void **state)
{
    static const struct {
        const char *zones;
        int factor, min_isr;
        enum remedy remedy;
        uint32_t factor_needed;
    } CASES[] = {
        {"xyz", 3, 2, REMEDY_NONE, 0},        {"xxyy", 4, 2, REMEDY_NONE, 0},
        {"xy", 2, 1, REMEDY_NONE, 0},         {"xyz", 1, 1, REMEDY_REPLICAS, 3},
        {"xyz", 2, 2, REMEDY_REPLICAS, 3},    {"xxyy", 3, 2, REMEDY_REPLICAS, 4},
        {"xxyyzz", 3, 3, REMEDY_REPLICAS, 5}, {"xxxyyy", 5, 3, REMEDY_REPLICAS, 6},
        {"xy", 2, 2, REMEDY_SERVERS, 0},      {"xxxy", 3, 2, REMEDY_SERVERS, 0},
        {"xyz", 3, 3, REMEDY_SERVERS, 0},
    };
    static struct zone_loss losses[META_NODE_MAX + 1];
    static struct metadata_world w;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        zones_begin(&w, CASES[i].zones, CASES[i].factor, CASES[i].min_isr);
        zones_losses(&w.s, losses);
        assert_int_equal(losses[0].remedy, CASES[i].remedy);
        assert_int_equal(losses[0].factor, CASES[i].factor_needed);
        assert_int_equal(losses[0].stopped > 0, CASES[i].remedy != REMEDY_NONE);
        metadata_world_fini(&w);
    }
}

static void test_zones__further_zone__needs_a_balance(void **state)
{
    static struct zone_loss losses[META_NODE_MAX + 1];
    static struct metadata_world w;

    (void)state;
    zones_begin(&w, "xxy", 3, 2);
    assert_int_equal(metadata_start(&w, "d", "z", 0), 0);
    zones_losses(&w.s, losses);
    assert_int_equal(losses[0].remedy, REMEDY_BALANCE);
    assert_int_equal(losses[0].stopped, 6);
    assert_int_equal(losses[1].stopped + losses[2].stopped + losses[3].stopped, 0);
    metadata_world_fini(&w);
}

/* With one zone down, the others are needed. With two down, no further loss is harmless. */
static void test_zones__servers_down__need_patience(void **state)
{
    static struct zone_loss losses[META_NODE_MAX + 1];
    static struct metadata_world w;

    (void)state;
    zones_begin(&w, "xyz", 3, 2);
    assert_int_equal(metadata_fence(&w, "c"), 0);
    zones_losses(&w.s, losses);
    assert_int_equal(losses[0].remedy, REMEDY_PATIENCE);
    assert_int_equal(losses[1].stopped, 6);
    assert_int_equal(losses[2].stopped + losses[3].stopped, 0);
    assert_int_equal(metadata_fence(&w, "b"), 0);
    zones_losses(&w.s, losses);
    for (uint32_t zone = 0; zone <= 3; zone++) {
        assert_int_equal(losses[zone].stopped, 6);
    }
    metadata_world_fini(&w);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_planner__random_operations__goals_hold_after_each_move),
        cmocka_unit_test(test_planner__small_clusters__near_the_best_placement),
        cmocka_unit_test(test_planner__new_table__in_proportion_to_free_memory),
        cmocka_unit_test(test_planner__new_table_on_equal_servers__forms_groups_of_replicas),
        cmocka_unit_test(test_planner__receiver_is_lost__planned_anew_where_there_is_room),
        cmocka_unit_test(test_planner__large_cluster__copies_only_to_the_new_server),
        cmocka_unit_test(test_zones__loss__has_the_smallest_remedy),
        cmocka_unit_test(test_zones__further_zone__needs_a_balance),
        cmocka_unit_test(test_zones__servers_down__need_patience),
    };

    seed_count = argc > 1 ? strtoull(argv[1], NULL, 10) : seed_count;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
