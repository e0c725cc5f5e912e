/* SPDX-License-Identifier: MIT
 *
 * Three zones that are far apart; see cluster.h. After the troubles:
 *
 *   - the leaders are in their zone, none of them changes, and the status is healthy;
 *   - most puts take one round trip, also if they follow each other closely;
 *   - while each zone in turn is silent, writes pause for at most PAUSE_MS; then leaders return;
 *   - while two zones do not reach each other, writes go on, and the leaders soon stop changing;
 *   - a new replica gets its copy from a follower in its zone. */
#include <inttypes.h>

#include "cluster.h"
#include "machine/state.h"

#define TABLE       "regional"
#define KEYS        8u
#define PROBE_MS    250u
#define PAUSE_MS    5000u
#define CALM_MS     8000u
#define SETTLE_MS   30000u
#define RETURN_MS   600000u /* a server that has failed often waits eight minutes */
#define FILL_COUNT  40u
#define FILL_BYTES  4000u
#define TIMED_COUNT 200u
#define NO_ZONE     ZONE_COUNT

const char *const ZONES[ZONE_COUNT] = {"east", "north", "west"};

struct regions {
    struct world *world;
    uint32_t home; /* the zone of the leaders */
    uint32_t waiting, quick;
    json_t *reply;
    struct written {
        struct world *world;
        uint64_t at; /* of the last put that has succeeded */
        char key[8];
        const char *params[5];
    } keys[KEYS];
};

/* ---- distance -------------------------------------------------------------------------------- */

void regions_begin(struct world *w)
{
    static const uint32_t TRIPS_MS[] = {8, 45, 100, 150};
    char *body = world_alloc(64);

    for (uint32_t a = 0; a < ZONE_COUNT; a++) {
        for (uint32_t b = 0; b < a; b++) {
            w->wire.trip_ms[a][b] = w->wire.trip_ms[b][a] =
                TRIPS_MS[world_random(w, KVS_ARRAY_COUNT(TRIPS_MS))];
        }
    }
    (void)snprintf(body, 64, "{\"leader_zone\":\"%s\"}", ZONES[w->seed % ZONE_COUNT]);
    operator_set(w, body);
}

uint64_t regions_way_ns(struct world *w, uint32_t from, uint32_t to)
{
    uint64_t ns =
        from == CLIENT || to == CLIENT ? 0 : w->wire.trip_ms[zone_of(from)][zone_of(to)] * MS / 2;

    return ns == 0 ? 0 : ns + world_random(w, ns / 5);
}

uint64_t regions_quorum_ns(struct world *w, uint32_t node)
{
    uint64_t least_ns = UINT64_MAX;

    for (uint32_t i = 0; w->conf->regions && i < w->conf->metadata_count; i++) {
        uint64_t ns = regions_way_ns(w, node, i) + regions_way_ns(w, i, node);

        if (i != node && w->nodes[i].up && w->wire.cut[node][i] == 0 && ns < least_ns) {
            least_ns = ns;
        }
    }
    return least_ns == UINT64_MAX ? 0 : least_ns;
}

/* by: 1, or UINT32_MAX to undo it. `other` may be NO_ZONE, which means all others. */
static void zones_cut(struct world *w, uint32_t zone, uint32_t other, uint32_t by)
{
    world_tell(w, "regions: %s %s %s", ZONES[zone], by == 1 ? "loses" : "finds",
               other == NO_ZONE ? "all others" : ZONES[other]);
    for (uint32_t a = 0; a < w->node_count; a++) {
        for (uint32_t b = 0; zone_of(a) == zone && b < w->node_count; b++) {
            if (zone_of(b) != zone && (other == NO_ZONE || zone_of(b) == other)) {
                w->wire.cut[a][b] += by;
                w->wire.cut[b][a] += by;
            }
        }
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static uint32_t storage_in(const struct world *w, uint32_t zone)
{
    return w->conf->metadata_count + zone;
}

static void on_reply(struct exchange *x, int rc)
{
    struct regions *r = x->arg;

    r->waiting = 0;
    if (rc != 0 || x->status >= 300) {
        world_fail(r->world, "regions: %s: %s", x->method,
                   rc != 0 ? kvs_code_text(rc) : x->reply.ptr);
    }
    json_decref(r->reply);
    r->reply = json_loadb(x->reply.ptr, x->reply.len, 0, NULL);
}

static void ask_at(struct regions *r, uint32_t node, const char *method, const char *const *params,
                   const char *body)
{
    r->waiting = 1;
    wire_ask(r->world, node, method, params, body, body == NULL ? NULL : "application/json",
             on_reply, r);
    while (r->waiting) {
        world_run(r->world, 10);
    }
}

static void ask(struct regions *r, const char *method, const char *const *params, const char *body)
{
    ask_at(r, agreed_leader(r->world)->index, method, params, body);
}

static void on_written(struct exchange *x, int rc)
{
    struct written *k = x->arg;

    if (rc == 0 && x->status < 300) {
        k->at = k->world->now;
    }
}

/* Writes to all keys from this zone for a while. Fails if one takes no write for pause_ms. */
static void write_for(struct regions *r, uint32_t zone, uint64_t ms, uint64_t pause_ms)
{
    struct world *w = r->world;
    uint64_t begun = w->now;

    while (w->now - begun < ms * MS) {
        for (struct written *k = r->keys; k < r->keys + KEYS; k++) {
            if (w->now - (k->at > begun ? k->at : begun) > pause_ms * MS) {
                world_fail(w, "regions: %s takes no write for %" PRIu64 " ms", k->key, pause_ms);
            }
            wire_ask(w, storage_in(w, zone), "items.put", k->params, "1", "text/plain", on_written,
                     k);
        }
        world_run(w, PROBE_MS);
    }
}

struct timed {
    struct regions *regions;
    uint64_t due;
};

static void on_timed(struct exchange *x, int rc)
{
    const struct timed *t = x->arg;

    t->regions->quick += rc == 0 && x->status < 300 && x->world->now <= t->due;
}

/* With one request at a time, half of them would take more than one and a half round trips. Jitter
 * adds a fifth, and some messages take much longer. */
static void judge_pace(struct regions *r)
{
    struct world *w = r->world;
    uint64_t trip_ms = 0;

    for (uint32_t zone = 0; zone < ZONE_COUNT; zone++) {
        trip_ms =
            w->wire.trip_ms[r->home][zone] > trip_ms ? w->wire.trip_ms[r->home][zone] : trip_ms;
    }
    for (uint32_t i = 0; i < TIMED_COUNT; i++) {
        struct timed *t = world_alloc(sizeof *t);

        *t = (struct timed){r, w->now + (trip_ms * 3 / 2 + 10) * MS};
        wire_ask(w, storage_in(w, r->home), "items.put", r->keys[i % KEYS].params, "1",
                 "text/plain", on_timed, t);
        world_run(w, 1 + world_random(w, 40));
    }
    world_run(w, CALM_MS / 4);
    world_tell(w, "regions: %u puts are quick at %u ms", r->quick, (unsigned)trip_ms);
    if (trip_ms >= 100 && r->quick < TIMED_COUNT / 2) {
        world_fail(w, "regions: only %u of %u puts take one round trip", r->quick, TIMED_COUNT);
    }
}

/* ---- leaders --------------------------------------------------------------------------------- */

static uint64_t epochs_sum(struct world *w)
{
    const struct meta_table *t = state_table(watch_truth(w), TABLE);
    uint64_t sum = 0;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        sum += t->partitions[i].leader_epoch;
    }
    return sum;
}

static void stay_calm(struct regions *r, uint32_t zone)
{
    uint64_t before = epochs_sum(r->world);

    write_for(r, zone, CALM_MS, CALM_MS / 4);
    if (epochs_sum(r->world) != before) {
        world_fail(r->world, "regions: leaders still change");
    }
}

static int is_home(const struct regions *r)
{
    const struct meta_state *s = watch_truth(r->world);
    const struct meta_table *t = state_table(s, TABLE);

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        const struct meta_partition *p = &t->partitions[i];

        if (p->leader < 0 || state_count_in(p, IN_ISR) < p->replica_count ||
            strcmp(s->nodes[p->leader].rack, ZONES[r->home]) != 0) {
            return 0;
        }
    }
    return watch_unhealed(r->world) == NULL && s->jobs_running == 0;
}

static void wait_home(struct regions *r)
{
    for (uint32_t ms = 0; !is_home(r); ms += PROBE_MS) {
        if (ms > RETURN_MS) {
            world_fail(r->world, "regions: the leaders do not return to %s", ZONES[r->home]);
        }
        world_run(r->world, PROBE_MS);
    }
    world_run(r->world, CALM_MS / 4);
}

static void judge_status(struct regions *r)
{
    const json_t *reason, *trip;
    size_t i;

    ask(r, "cluster.get", NULL, NULL);
    json_array_foreach(json_object_get(r->reply, "reasons"), i, reason)
    {
        const char *code = json_string_value(json_object_get(reason, "code"));

        if (strcmp(code, "slow_replica") == 0 || strcmp(code, "cut_off") == 0 ||
            strcmp(code, "lost") == 0) {
            world_fail(r->world, "regions: distance is a fault: %s", json_dumps(reason, 0));
        }
    }
    if (json_array_size(json_object_get(r->reply, "round_trips")) != ZONE_COUNT) {
        world_fail(r->world, "regions: the status lacks round trips");
    }
    json_array_foreach(json_object_get(r->reply, "round_trips"), i, trip)
    {
        struct kvs_slice from = kvs_slice_str(json_string_value(json_object_get(trip, "from")));
        struct kvs_slice to = kvs_slice_str(json_string_value(json_object_get(trip, "to")));
        uint32_t a = 0, b = 0;
        double ms = json_number_value(json_object_get(trip, "ms"));

        for (uint32_t k = 0; k < ZONE_COUNT; k++) {
            a = kvs_slice_eq_str(from, ZONES[k]) ? k : a;
            b = kvs_slice_eq_str(to, ZONES[k]) ? k : b;
        }
        if (ms < r->world->wire.trip_ms[a][b] * 0.9 ||
            ms > r->world->wire.trip_ms[a][b] * 1.3 + 5) {
            world_fail(r->world, "regions: a wrong round trip: %s", json_dumps(trip, 0));
        }
    }
}

/* ---- copies ---------------------------------------------------------------------------------- */

/* What a server has got from the leaders' zone, since the exchange `since`. */
static uint64_t bytes_from_home(const struct regions *r, uint32_t node,
                                const struct exchange *since)
{
    uint64_t sum = 0;

    for (const struct exchange *x = r->world->wire.calls; x != since; x = x->next) {
        if (x->from == node && zone_of(x->to) == r->home &&
            strncmp(x->method, "replica.", 8) == 0) {
            sum += x->reply.len;
        }
    }
    return sum;
}

static void fill(struct regions *r, const char *table)
{
    char *value = world_alloc(FILL_BYTES + 1);

    for (uint32_t i = 0; i < FILL_COUNT; i++) {
        const char **params = world_alloc(5 * sizeof *params);
        char *key = world_alloc(16);

        for (uint32_t k = 0; k < FILL_BYTES; k++) { /* a number that cannot be compressed much */
            value[k] = (char)('1' + world_random(r->world, 9));
        }
        (void)snprintf(key, 16, "k%u", i);
        memcpy(params, (const char *[]){"table", table, "key", key}, 4 * sizeof *params);
        ask_at(r, storage_in(r->world, r->home), "items.put", params, value);
    }
}

/* Zone 0 has two storage servers. A replica moves from one to the other. */
static void judge_copy(struct regions *r)
{
    static const char *const PARTITION[] = {"table", "copied", "partition", "0", NULL};
    static const char *const TABLE_ONLY[] = {"table", "copied", NULL};
    struct world *w = r->world;
    const struct meta_partition *p;
    const struct exchange *since;
    uint32_t taker = storage_in(w, 0), slot = 0;
    char *body = world_alloc(128);

    ask(r, "tables.create", NULL,
        "{\"name\":\"copied\",\"partitions\":1,\"replication_factor\":3}");
    world_run(w, CALM_MS / 4);
    fill(r, "copied");
    p = &state_table(watch_truth(w), "copied")->partitions[0];
    (void)state_node(watch_truth(w), w->nodes[taker].id, &slot);
    taker += state_slot_in(p->replicas, p->replica_count, slot) ? ZONE_COUNT : 0;
    (void)snprintf(body, 128, "{\"replicas\":[\"%s\",\"%s\",\"%s\"]}", w->nodes[taker].id,
                   w->nodes[storage_in(w, 1)].id, w->nodes[storage_in(w, 2)].id);
    since = w->wire.calls;
    ask(r, "partitions.reassign", PARTITION, body);
    world_run(w, CALM_MS / 2);
    if (w->wire.trip_ms[0][r->home] >= 45 &&
        bytes_from_home(r, taker, since) > FILL_COUNT * FILL_BYTES / 4) {
        world_fail(w, "regions: a new replica was copied from far away");
    }
    if (state_table(watch_truth(w), "copied")->partitions[0].target_count > 0) {
        world_fail(w, "regions: a copy from nearby takes too long");
    }
    wait_home(r);
    ask(r, "tables.drop", TABLE_ONLY, NULL);
}

/* ---- a run ----------------------------------------------------------------------------------- */

/* Other modes leave servers drained, and repair so soon that a zone would lose its replicas. */
static void restore_defaults(struct regions *r)
{
    const struct world *w = r->world;

    ask(r, "configuration.set", NULL, "{\"repair_after\":null}");
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        const char **params = world_alloc(3 * sizeof *params);

        params[0] = "id";
        params[1] = w->nodes[i].id;
        ask(r, "nodes.undrain", params, NULL);
    }
}

void regions_judge(struct world *w)
{
    static const char *const TABLE_ONLY[] = {"table", TABLE, NULL};
    struct regions *r = world_alloc(sizeof *r);
    uint32_t first = (uint32_t)world_random(w, ZONE_COUNT);

    *r = (struct regions){.world = w, .home = (uint32_t)(w->seed % ZONE_COUNT)};
    for (uint32_t i = 0; i < KEYS; i++) {
        struct written *k = &r->keys[i];

        *k = (struct written){.world = w, .params = {"table", TABLE, "key", k->key}};
        (void)snprintf(k->key, sizeof k->key, "k%u", i);
    }
    world_run(w, SETTLE_MS);
    restore_defaults(r);
    ask(r, "tables.create", NULL,
        "{\"name\":\"" TABLE "\",\"partitions\":4,\"replication_factor\":3}");
    wait_home(r);
    stay_calm(r, r->home);
    judge_status(r);
    judge_pace(r);
    judge_copy(r);
    for (uint32_t i = 0; i < ZONE_COUNT; i++) {
        uint32_t zone = (first + i) % ZONE_COUNT;

        zones_cut(w, zone, NO_ZONE, 1);
        write_for(r, (zone + 1) % ZONE_COUNT, CALM_MS, PAUSE_MS);
        zones_cut(w, zone, NO_ZONE, UINT32_MAX);
        wait_home(r);
    }
    zones_cut(w, first, (first + 1) % ZONE_COUNT, 1);
    world_run(w, SETTLE_MS);
    for (uint32_t ms = 0; ms < SETTLE_MS; ms += CALM_MS) {
        stay_calm(r, (first + 2) % ZONE_COUNT);
    }
    zones_cut(w, first, (first + 1) % ZONE_COUNT, UINT32_MAX);
    wait_home(r);
    ask(r, "tables.drop", TABLE_ONLY, NULL);
    /* The clients of the remaining checks are too impatient for handovers at this distance. */
    memset(w->wire.trip_ms, 0, sizeof w->wire.trip_ms);
    json_decref(r->reply);
}
