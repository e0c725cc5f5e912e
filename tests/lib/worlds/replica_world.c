/* SPDX-License-Identifier: MIT
 *
 * See replica_world.h. */
#include "replica_world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "partition_world.h"

/* There is one at a time, because host->call only knows its mock. */
static struct replica_world *current;

void replica_stop_test(const char *why)
{
    (void)fprintf(stderr, "replica world: %s\n", why);
    abort();
}

struct part *replica_part(struct replica_world *w, uint32_t node)
{
    return w->node[node].parts[0];
}

struct partition *replica_partition(struct replica_world *w, uint32_t node)
{
    return w->node[node].parts[0]->partition;
}

uint64_t replica_hw(struct replica_world *w, uint32_t node)
{
    return partition_hw(replica_partition(w, node));
}

uint64_t replica_leo(struct replica_world *w, uint32_t node)
{
    return partition_leo(replica_partition(w, node));
}

/* ---- messages -------------------------------------------------------------------------------- */

static char *copy_of(const void *bytes, size_t len)
{
    /* Exact size, so that sanitizers detect reads beyond the end. */
    char *copy = malloc(len + (len == 0));

    if (copy == NULL) {
        replica_stop_test("out of memory");
    }
    if (len > 0) {
        memcpy(copy, bytes, len);
    }
    return copy;
}

static struct message *message_add(struct replica_world *w, const struct message *like,
                                   struct kvs_slice bytes)
{
    struct message *m = &w->messages[w->message_count];

    if (w->message_count++ == MESSAGE_MAX) {
        replica_stop_test("too many messages");
    }
    *m = *like;
    m->bytes = copy_of(bytes.ptr, bytes.len);
    m->len = bytes.len;
    return m;
}

static struct message message_take(struct replica_world *w, uint32_t i)
{
    struct message m = w->messages[i];

    w->message_count--;
    memmove(&w->messages[i], &w->messages[i + 1], (w->message_count - i) * sizeof w->messages[0]);
    return m;
}

static int world_call(void *ctx, struct kvs_call *call, struct kvs_error *err)
{
    struct replica_world *w = current;
    struct message m = {.to = REPLICAS, .call = call};

    while (w->node[m.from].mock != ctx) {
        m.from++;
    }
    m.life = w->node[m.from].life;
    m.loop = w->node[m.from].host.loop_current(ctx);
    (void)snprintf(m.method, sizeof m.method, "%s", call->method);
    for (uint32_t i = 0; call->peer != NULL && i < REPLICAS; i++) {
        m.to = strcmp(call->peer, w->node[i].id) == 0 ? i : m.to;
    }
    if (call->peer != NULL && m.to == REPLICAS) {
        return kvs_err(err, KVS_EINVAL, "no such peer");
    }
    (void)message_add(w, &m, call->body);
    return 0;
}

/* The caller receives the answer, if it still exists. */
static void call_end(struct replica_world *w, const struct message *m, int rc)
{
    struct replica_node *n = &w->node[m->from];

    if (m->call == NULL || n->s == NULL || n->life != m->life) {
        return;
    }
    m->call->status = m->status;
    m->call->reply = kvs_slice(m->bytes, m->len);
    kvs_mock_enter(n->mock, m->loop);
    m->call->cb(m->call, rc);
    (void)kvs_mock_run(n->mock, 0);
}

static struct kvs_slice no_header(struct kvs_request *req, const char *name, uint32_t nth)
{
    (void)req;
    (void)name;
    (void)nth;
    return kvs_slice(NULL, 0);
}

static void asked_free(struct asked *a)
{
    struct asked **at = &a->w->node[a->node].asked;

    while (*at != a) {
        at = &(*at)->next;
    }
    *at = a->next;
    free(a->m.bytes);
    free(a);
}

static void request_done(struct kvs_request *req)
{
    struct asked *a = KVS_CONTAINER_OF(req, struct asked, req);
    struct message m = a->m;

    m.is_answer = 1;
    m.status = req->response.status;
    a->w->refused_count += m.status >= 400;
    if (m.call != NULL) {
        (void)message_add(a->w, &m, req->response.body);
    }
    if (req->response.body_free != NULL) {
        req->response.body_free(req->response.body_arg);
    }
    kvs_arena_fini(&req->arena);
    asked_free(a);
}

static void ask(struct replica_world *w, struct message *m)
{
    struct replica_node *n = &w->node[m->to];
    struct asked *a = calloc(1, sizeof *a);
    uint32_t i = 0;

    if (a == NULL) {
        replica_stop_test("out of memory");
    }
    while (strcmp(STORAGE_METHODS[i].name, m->method) != 0) {
        i++;
    }
    a->w = w;
    a->m = *m; /* also takes over the bytes of the message */
    a->node = m->to;
    a->next = n->asked;
    n->asked = a;
    a->req.magic = KVS_REQUEST_MAGIC;
    a->req.size = sizeof a->req;
    a->req.verb = STORAGE_METHODS[i].verb;
    a->req.header = no_header;
    a->req.done = request_done;
    a->req.transport = "world";
    a->req.method = &STORAGE_METHODS[i];
    a->req.service = n->s;
    a->req.access = KVS_ACCESS_PEER;
    a->req.body = kvs_slice(m->bytes, m->len);
    kvs_arena_init(&a->req.arena, &n->host, NULL, 0);
    kvs_mock_enter(n->mock, 0);
    STORAGE_METHODS[i].handler(n->s, &a->req);
    (void)kvs_mock_run(n->mock, 0);
}

uint32_t replica_find(const struct replica_world *w, const char *method, int is_answer)
{
    uint32_t i = 0;

    while (i < w->message_count &&
           (strcmp(w->messages[i].method, method) != 0 || w->messages[i].is_answer != is_answer)) {
        i++;
    }
    return i;
}

int replica_asks_to_alter(const struct replica_world *w)
{
    return replica_find(w, "partitions.alter", 0) < w->message_count;
}

void replica_lose(struct replica_world *w, uint32_t i)
{
    struct message m = message_take(w, i);

    free(m.bytes);
    m.bytes = NULL;
    m.len = 0;
    m.status = 0;
    call_end(w, &m, KVS_EPEER);
}

void replica_lose_all(struct replica_world *w)
{
    while (w->message_count > 0) {
        replica_lose(w, 0);
    }
}

int replica_repeat(struct replica_world *w, uint32_t i)
{
    struct message m = w->messages[i];

    m.call = NULL;
    return m.is_answer || m.to == REPLICAS ? 0
                                           : message_add(w, &m, kvs_slice(m.bytes, m.len)) != NULL;
}

/* ---- maps ------------------------------------------------------------------------------------ */

void replica_map(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];
    struct placement *pl = &n->placement;
    struct loop *l;

    if (n->s == NULL) {
        return;
    }
    l = &n->s->loops[REPLICA_LOOP];
    n->map.version++;
    n->map.settings.lag_ms = REPLICA_LAG_MS;
    n->map.settings.timing.session_ms = REPLICA_LAG_MS / 3;
    pl->leader = (int16_t)w->leader;
    pl->leader_epoch = w->leader_epoch;
    pl->partition_epoch = w->partition_epoch;
    pl->isr_count = 0;
    for (uint32_t i = 0; i < REPLICAS; i++) {
        n->nodes[i].node_epoch = w->node[i].node_epoch;
        if (replica_in_isr(w, i)) {
            pl->isr[pl->isr_count++] = (int16_t)i;
        }
    }
    l->node_epoch = n->node_epoch;
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    roles_take(l, &n->table, n->parts[0]);
    follow_all(l);
    (void)kvs_mock_run(n->mock, 0);
}

void replica_maps(struct replica_world *w)
{
    for (uint32_t i = 0; i < REPLICAS; i++) {
        replica_map(w, i);
    }
}

/* ---- delivery -------------------------------------------------------------------------------- */

void replica_deliver(struct replica_world *w, uint32_t i)
{
    struct message m = message_take(w, i);

    if (m.is_answer) {
        call_end(w, &m, 0);
    } else if (m.to == REPLICAS) {
        replica_metadata_answer(w, &m);
        return;
    } else if (w->node[m.to].s != NULL) {
        ask(w, &m);
        return;
    } else {
        call_end(w, &m, KVS_EUNREACHABLE);
    }
    free(m.bytes);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static const struct storage_conf CONF = {
    .idempotency_window_ms = 600000, .idempotency_keys_max = 100000, .waiting_max = 100};

static void plugins_open(struct replica_node *n)
{
    const struct kvs_plugin *btree = world_plugin("btree"), *hash = world_plugin("hash"),
                            *lz4 = world_plugin("lz4");

    if (btree->init(&n->host, NULL, &n->index_self, NULL) != 0 ||
        hash->init(&n->host, NULL, &n->hash_self, NULL) != 0 ||
        lz4->init(&n->host, NULL, &n->codec_self, NULL) != 0) {
        replica_stop_test("a plugin does not start");
    }
    kvs_mock_add(n->mock, KVS_KIND_INDEX, "btree", btree->ops, n->index_self);
    kvs_mock_add(n->mock, KVS_KIND_INDEX, "hash", hash->ops, n->hash_self);
    kvs_mock_add(n->mock, KVS_KIND_COMPRESSION, "lz4", lz4->ops, n->codec_self);
}

/* A storage server of this node, with an empty partition. */
static void node_open(struct replica_world *w, uint32_t i)
{
    struct replica_node *n = &w->node[i];

    plugins_open(n);
    n->life++;
    n->node_epoch = w->next_epoch++;
    n->s = calloc(1, sizeof *n->s);
    if (n->s == NULL) {
        replica_stop_test("out of memory");
    }
    n->s->host = &n->host;
    n->s->conf = &CONF;
    states_init(n->s);
    n->s->alter = alter_take;
    n->s->part_ends = backup_end;
    n->s->persistence = &journal_ops;
    n->s->persistence_self = &n->journal;
    n->s->node_epoch = n->node_epoch;
    (void)snprintf(n->s->cluster_id, sizeof n->s->cluster_id, "world");
    for (uint32_t k = 0; k < n->host.loop_count; k++) {
        n->s->loops[k].svc = n->s;
        n->s->loops[k].index = k;
        sealer_init(&n->s->loops[k].sealer, n->s->host, k, &n->s->sealers);
        n->s->loops[k].purger.work_max = 3; /* a small number, so that it takes several rounds */
    }
    n->table = (struct table){.id = 1,
                              .first_id = 1,
                              .partition_count = 1,
                              .root_count = 1,
                              .secondary_count = w->secondary_count,
                              .acks = 2,
                              .ordered = (w->flags & REPLICA_HASH) == 0,
                              .name = "t",
                              .min_isr = w->min_isr,
                              .limits = {.max_value_bytes = KVS_VALUE_SIZE_MAX},
                              .compression = "lz4",
                              .secondaries = w->secondaries,
                              .placements = &n->placement,
                              .parts = n->parts};
    (void)snprintf(n->table.index, sizeof n->table.index, "%s",
                   (w->flags & REPLICA_HASH) != 0 ? "hash" : "btree");
    n->parts[0] = NULL;
    n->tables[0] = &n->table;
    n->placement = (struct placement){.leader = -1, .replica_count = REPLICAS};
    n->map = (struct map){.feature_level = KVS_FEATURE_LEVEL,
                          .table_count = 1,
                          .node_count = REPLICAS,
                          .me = (int)i,
                          .tables = n->tables,
                          .by_id = n->tables,
                          .nodes = n->nodes};
    for (uint32_t k = 0; k < REPLICAS; k++) {
        n->placement.replicas[k] = (int16_t)k;
        memcpy(n->nodes[k].id, w->node[k].id, sizeof w->node[k].id);
        memcpy(n->nodes[k].peer, w->node[k].id, sizeof w->node[k].id);
        n->nodes[k].active = 1;
    }
    if (table_parts_new(n->s, &n->map, &n->table, NULL) != 0) {
        replica_stop_test("no partition");
    }
    n->s->loops[0].map = &n->map;
    n->s->loops[REPLICA_LOOP].map = &n->map;
}

int replica_restart(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];
    struct kvs_error err = {0};

    node_open(w, node);
    w->fenced &= ~(1u << node);
    if (journal_replay(&n->journal, &WORLD_RECOVER_OPS, n->parts[0]->partition, &err) != 0 ||
        partition_recover_finish(n->parts[0]->partition, &err) != 0) {
        (void)fprintf(stderr, "replica world: recovery of %s: %s\n", n->id, err.msg);
        return 0;
    }
    return 1;
}

void replica_crash(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];

    while (n->asked != NULL) {
        struct message m = n->asked->m;

        kvs_arena_fini(&n->asked->req.arena);
        m.bytes = NULL;
        m.len = 0;
        asked_free(n->asked);
        call_end(w, &m, KVS_EPEER);
    }
    replica_clients_free(n);
    for (uint32_t i = 0; i < w->message_count; i++) {
        struct message *m = &w->messages[i];

        if (m->from == node && m->life == n->life && m->to == REPLICAS && m->call != NULL) {
            /* It was not allocated by the host, whose memory is discarded. */
            free(((struct ask *)m->call)->body);
            m->call = NULL;
        }
    }
    free(n->s);
    n->s = NULL;
    n->parts[0] = NULL;
    journal_cut(&n->journal);
    kvs_mock_crash(n->mock, n->life);
}

void replica_wipe(struct replica_world *w, uint32_t node)
{
    journal_fini(&w->node[node].journal);
}

static void on_snapshot(void *arg, int rc)
{
    *(int *)arg = rc == 0 ? 1 : -1;
}

void replica_compact(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];
    int done = 0;

    kvs_mock_enter(n->mock, REPLICA_LOOP);
    if (n->s == NULL || n->parts[0]->rebuild != NULL ||
        partition_snapshot_begin(n->parts[0]->partition, 7, on_snapshot, &done) != 0) {
        return;
    }
    while (done == 0) {
        (void)kvs_mock_run(n->mock, 0);
        if (!journal_step(&n->journal) && !journal_complete(&n->journal)) {
            replica_stop_test("the snapshot does not end");
        }
    }
    (void)kvs_mock_run(n->mock, 0);
    journal_trim(&n->journal);
}

void replica_upkeep(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];
    struct part *part = n->parts[0];

    if (n->s == NULL) {
        return;
    }
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    lead_upkeep(part, kvs_mono_ns(&n->host));
    rebuild_look(part);
    if (part->rebuild == NULL) {
        partition_give_up(part->partition);
        (void)partition_expire(part->partition, kvs_now_ms(&n->host), 100);
    }
    (void)kvs_mock_run(n->mock, 0);
}

void replica_time(struct replica_world *w, uint64_t ms)
{
    for (uint32_t i = 0; i < REPLICAS; i++) {
        (void)kvs_mock_run(w->node[i].mock, ms);
    }
}

int replica_journal_step(struct replica_world *w, uint32_t node)
{
    struct replica_node *n = &w->node[node];
    int did;

    if (n->s == NULL || n->stuck) {
        return 0;
    }
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    did =
        journal_complete(&n->journal) || journal_step(&n->journal) || journal_read_one(&n->journal);
    (void)kvs_mock_run(n->mock, 0);
    return did;
}

/* ---- start and end --------------------------------------------------------------------------- */

void replica_settle(struct replica_world *w)
{
    int more = 1;

    for (uint32_t rounds = 0; more && rounds < 10000; rounds++) {
        more = 0;
        for (uint32_t i = 0; i < REPLICAS; i++) {
            (void)kvs_mock_run(w->node[i].mock, 0);
            more += replica_journal_step(w, i);
        }
        if (w->message_count > 0) {
            replica_deliver(w, 0);
            more = 1;
        }
    }
    if (more) {
        replica_stop_test("it never settles");
    }
}

static int healed(struct replica_world *w)
{
    struct partition *p;
    uint64_t leo, digest;

    if (w->leader < 0 || w->isr != (1u << REPLICAS) - 1) {
        return 0;
    }
    p = replica_partition(w, (uint32_t)w->leader);
    leo = partition_leo(p);
    digest = partition_digest(p);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        const struct part *part = replica_part(w, i);

        if (part_is_lost(part) || partition_leo(part->partition) != leo ||
            partition_hw(part->partition) != leo || !partition_readable(part->partition) ||
            partition_digest(part->partition) != digest || partition_verify(part->partition) != 0) {
            return 0;
        }
    }
    return 1;
}

int replica_heal(struct replica_world *w)
{
    for (uint32_t i = 0; i < 200; i++) {
        replica_settle(w);
        if (healed(w)) {
            return 1;
        }
        replica_time(w, 200);
        replica_maps(w);
        for (uint32_t k = 0; k < REPLICAS; k++) {
            replica_upkeep(w, k);
        }
    }
    for (uint32_t i = 0; i < REPLICAS; i++) {
        const struct part *part = replica_part(w, i);

        (void)fprintf(stderr,
                      "replica world: n%u: role %u, leo %" PRIu64 ", hw %" PRIu64
                      ", readable %d, lost %u, building %d, isr %x\n",
                      i, partition_role(part->partition), partition_leo(part->partition),
                      partition_hw(part->partition), partition_readable(part->partition),
                      part_is_lost(part), part->rebuild != NULL, w->isr);
    }
    return 0;
}

/* ---- crashes and restarts -------------------------------------------------------------------- */

void replica_world_open(struct replica_world *w, uint64_t seed, uint32_t flags, uint32_t min_isr)
{
    memset(w, 0, sizeof *w);
    current = w;
    w->flags = flags;
    w->min_isr = min_isr;
    w->next_epoch = 100;
    w->isr = (1u << REPLICAS) - 1;
    w->leader = -1;
    w->secondary_count = (uint32_t)KVS_ARRAY_COUNT(w->secondaries);
    memcpy(w->secondaries, WORLD_SECONDARIES, sizeof w->secondaries);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        struct replica_node *n = &w->node[i];

        (void)snprintf(n->id, sizeof n->id, "n%" PRIu32, i);
        n->mock = kvs_mock_new(&(struct kvs_mock_conf){
            .seed = seed * REPLICAS + i + 1, .loop_count = REPLICA_LOOP + 1, .node_id = n->id});
        n->host = *kvs_mock_host(n->mock);
        n->host.call = world_call;
    }
    for (uint32_t i = 0; i < REPLICAS; i++) {
        if (!replica_restart(w, i)) {
            replica_stop_test("a node does not begin");
        }
    }
    replica_elect(w, 0);
    replica_maps(w);
    replica_settle(w);
}

static int at_rest; /* set when the part is closed */

static void on_rest(void *part)
{
    (void)part;
    at_rest = 1;
}

/* Calls of this node will not be answered. */
static void calls_cancel(struct replica_world *w, uint32_t node)
{
    replica_lose_all(w);
    for (uint32_t i = 0; i < REPLICAS; i++) {
        for (struct asked *a = w->node[i].asked; a != NULL; a = a->next) {
            struct message m = a->m;

            if (m.from == node) {
                a->m.call = NULL;
                m.bytes = NULL;
                m.len = 0;
                call_end(w, &m, KVS_ECANCELED);
            }
        }
    }
}

/* Like storage_drain and storage_fini. */
static void node_close(struct replica_world *w, uint32_t i)
{
    struct replica_node *n = &w->node[i];

    at_rest = 0;
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    follow_end(&n->s->loops[REPLICA_LOOP]);
    fetch_end(&n->s->loops[REPLICA_LOOP]);
    partition_idle(n->parts[0]->partition);
    part_close(n->parts[0], on_rest);
    (void)kvs_mock_run(n->mock, 0);
    calls_cancel(w, i);
    while (replica_journal_step(w, i)) {
    }
    calls_cancel(w, i);
    if (!at_rest || n->asked != NULL) {
        replica_stop_test("a node does not come to rest");
    }
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    part_free(n->s, n->parts[0]);
    kvs_arena_fini(&n->s->states);
    free(n->s);
    n->s = NULL;
    world_plugin("btree")->fini(n->index_self);
    world_plugin("hash")->fini(n->hash_self);
    world_plugin("lz4")->fini(n->codec_self);
}

void replica_world_close(struct replica_world *w)
{
    for (uint32_t i = 0; i < REPLICAS; i++) {
        w->node[i].stuck = 0;
        if (w->node[i].s != NULL) {
            node_close(w, i);
        }
        journal_fini(&w->node[i].journal);
        kvs_mock_free(w->node[i].mock);
    }
    while (w->message_count > 0) {
        struct message m = message_take(w, 0);

        free(m.bytes);
    }
}
