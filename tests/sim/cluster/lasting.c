/* SPDX-License-Identifier: MIT
 *
 * Faults that stay, and what the cluster owes its clients meanwhile; see cluster.h.
 *
 * A run has one fault of a storage server, one of a metadata server, or both. So a majority of the
 * voters and two replicas of each partition are well, and reach each other. SETTLE_MS after the
 * faults began, for JUDGE_MS:
 *
 *   - the leader of every partition answers each write and default read, and mostly at once;
 *   - if only a link between two storage servers is broken, no replica stays behind;
 *   - no leader changes, except that a metadata leader with a slow disk may give way;
 *   - the status names the faulty servers with the cause, and no other one;
 *   - the servers that are well are ready.
 *
 * With --links, many links between storage servers break, but two of any three servers still reach
 * each other. Or all disks stall; then all this holds only for reads. When the faults have ended,
 * the status must become `healthy`. */
#include <inttypes.h>

#include "cluster.h"
#include "kvs/hashing.h"
#include "machine/state.h"

#define APART_MS    5000u /* the faults begin within this time */
#define SETTLE_MS   20000u
#define JUDGE_MS    15000u
#define PROBE_MS    250u
#define QUICK_MS    150u /* most requests take less; no slow disk does */
#define HEALTHY_MS  30000u
#define PARTITIONS  4u
#define TABLE       "probed"
#define NO_ONE      UINT32_MAX
#define DISK_MS_MIN 300u
#define HANG_MS     5000u
#define WORK_MS     3000u
#define STALL_MS    10000u

enum fault_kind {
    FAULT_NONE,
    FAULT_DISK,      /* its syncs take 0.3 to 20 s */
    FAULT_PAUSED,    /* or suspended: its clock goes on */
    FAULT_DOWN,      /* without power */
    FAULT_DEAF,      /* it hears no server of its own kind */
    FAULT_MUTE,      /* none of them hears it */
    FAULT_LINK,      /* one of them does not hear it */
    FAULT_FAR_LINK,  /* one server of the other kind does not hear it */
    FAULT_FAR_ALL,   /* a storage server that no metadata server hears */
    FAULT_SLOW_LINK, /* between two storage servers, 0.1 to 0.4 s each way */
    FAULT_SLOW_ALL,  /* the same to all other servers */
    FAULT_FLAPS,     /* it hangs for 5 s, and works for 3 s */
    FAULT_STALL,     /* the disks of all servers stall */
    FAULT_LINKS,     /* random links between even and odd storage servers; only with --links */
    FAULT_KINDS,
};

/* With the reason that the status must give for a storage server and for a metadata server; NULL:
 * the fault may go unnoticed, since it does no harm. */
static const struct {
    const char *name, *codes[2];
} KINDS[FAULT_KINDS] = {
    [FAULT_NONE] = {"nothing", {NULL, NULL}},
    [FAULT_DISK] = {"slow disk", {"slow_disk", NULL}},
    [FAULT_PAUSED] = {"paused", {"lost", "member_lost"}},
    [FAULT_DOWN] = {"down", {"lost", "member_lost"}},
    [FAULT_DEAF] = {"deaf", {"cut_off", "member_lost"}},
    [FAULT_MUTE] = {"mute", {"cut_off", "member_lost"}},
    [FAULT_LINK] = {"link", {NULL, NULL}},
    [FAULT_FAR_LINK] = {"far link", {NULL, NULL}},
    [FAULT_FAR_ALL] = {"no metadata", {"lost", NULL}},
    [FAULT_SLOW_LINK] = {"slow link", {NULL, NULL}},
    [FAULT_SLOW_ALL] = {"slow links", {"slow_replica", NULL}},
    [FAULT_FLAPS] = {"flaps", {"flapping", NULL}},
    [FAULT_STALL] = {"all disks stall", {"slow_disk", NULL}},
    [FAULT_LINKS] = {"many links", {NULL, NULL}},
};

struct fault {
    struct node *node;
    enum fault_kind kind;
    uint32_t other;   /* the other end of a link, or NO_ONE */
    uint32_t disk_ms; /* of a sync */
    uint32_t link_ms;
    uint32_t has_ended;
};

struct lasting {
    struct world *world;
    struct fault faults[2]; /* of a storage server and of a metadata server */
    uint32_t waiting, answered, slow;
    json_t *status;
};

/* ---- faults ---------------------------------------------------------------------------------- */

static struct node *any_node(struct world *w, int is_metadata)
{
    uint32_t metadata = w->conf->metadata_count;

    return &w->nodes[is_metadata ? world_random(w, metadata)
                                 : metadata + world_random(w, w->conf->storage_count)];
}

static struct fault fault_draw(struct world *w, int is_metadata)
{
    struct fault f = {.node = any_node(w, is_metadata), .other = NO_ONE};

    f.kind = (enum fault_kind)world_random(w, is_metadata ? FAULT_FAR_ALL : FAULT_LINKS);
    if (world_random(w, 4) == 0) {
        f.kind = FAULT_DISK;
    }
    if (is_metadata && w->conf->metadata_count < 3) {
        f.kind = FAULT_NONE;
    }
    if (is_metadata && world_random(w, 3) > 0) {
        f.node = agreed_leader(w);
    }
    while ((f.kind == FAULT_LINK || f.kind == FAULT_SLOW_LINK || f.kind == FAULT_FAR_LINK) &&
           (f.other == NO_ONE || f.other == f.node->index)) {
        f.other = any_node(w, is_metadata == (f.kind != FAULT_FAR_LINK))->index;
    }
    f.disk_ms = DISK_MS_MIN << world_random(w, 7);
    f.link_ms = 100 + (uint32_t)world_random(w, 300);
    return f;
}

/* by: 1, or UINT32_MAX to undo it. */
static void links_cut(const struct fault *f, uint32_t by)
{
    struct world *w = f->node->world;
    uint32_t me = f->node->index;

    for (uint32_t i = 0; i < w->node_count; i++) {
        int is_fellow = w->nodes[i].is_metadata == f->node->is_metadata && i != me;

        if (f->kind == FAULT_SLOW_ALL || (f->kind == FAULT_SLOW_LINK && i == f->other)) {
            w->wire.slow_ms[i][me] = w->wire.slow_ms[me][i] = by == 1 && i != me ? f->link_ms : 0;
            continue;
        }
        w->wire.cut[i][me] += f->kind == FAULT_DEAF && is_fellow ? by : 0;
        w->wire.cut[me][i] += (f->kind == FAULT_MUTE && is_fellow) || i == f->other ||
                                      (f->kind == FAULT_FAR_ALL && w->nodes[i].is_metadata)
                                  ? by
                                  : 0;
    }
}

/* Breaks about half of the links between even and odd storage servers, or mends them all. */
static void links_scatter(struct world *w, int breaks)
{
    for (uint32_t a = w->conf->metadata_count; a < w->node_count; a++) {
        for (uint32_t b = a + 1; b < w->node_count; b += 2) {
            w->wire.cut[a][b] = w->wire.cut[b][a] = breaks && world_random(w, 2) == 0;
        }
    }
}

static void flap(void *arg)
{
    struct fault *f = arg;

    if (!f->has_ended) {
        f->node->paused = !f->node->paused;
        world_after(f->node->world, (f->node->paused ? HANG_MS : WORK_MS) * MS, flap, f);
    }
}

static void disks_stall(struct world *w, uint32_t ms)
{
    for (uint32_t i = 0; i < w->node_count; i++) {
        if (w->nodes[i].is_metadata) {
            w->nodes[i].log_ms = ms;
        } else {
            node_disk_speed(&w->nodes[i], ms == 0 ? DISK_MS : 2 * ms);
        }
    }
}

static void fault_begin(void *arg)
{
    const struct fault *f = arg;

    world_tell(f->node->world, "lasting: %s: %s (%u ms, node %d)", f->node->id, KINDS[f->kind].name,
               f->disk_ms, (int)f->other);
    if (f->kind == FAULT_DISK && f->node->is_metadata) {
        f->node->log_ms = f->disk_ms;
    } else if (f->kind == FAULT_DISK) {
        node_disk_speed(f->node, 2 * f->disk_ms); /* the longest time; the mean is half of it */
    } else if (f->kind == FAULT_DOWN) {
        node_cut(f->node);
    }
    f->node->paused = f->kind == FAULT_PAUSED;
    links_cut(f, 1);
    if (f->kind == FAULT_FLAPS) {
        flap(arg);
    } else if (f->kind == FAULT_STALL) {
        disks_stall(f->node->world, STALL_MS);
    } else if (f->kind == FAULT_LINKS) {
        links_scatter(f->node->world, 1);
    }
}

static void fault_end(struct fault *f)
{
    f->has_ended = 1;
    if (f->kind == FAULT_STALL) {
        disks_stall(f->node->world, 0);
    } else if (f->kind == FAULT_LINKS) {
        links_scatter(f->node->world, 0);
    }
    f->node->log_ms = f->node->paused = 0;
    node_disk_speed(f->node, DISK_MS);
    links_cut(f, UINT32_MAX);
    if (!f->node->up) {
        node_boot(f->node);
    }
}

static int is_involved(const struct lasting *l, const struct node *n)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(l->faults); i++) {
        const struct fault *f = &l->faults[i];

        if (f->kind != FAULT_NONE &&
            (f->kind == FAULT_STALL || (f->kind == FAULT_LINKS && !n->is_metadata) ||
             f->node == n || f->other == n->index)) {
            return 1;
        }
    }
    return 0;
}

static void KVS_NORETURN fail(const struct lasting *l, const char *what, const char *detail)
{
    const struct fault *f = l->faults;

    world_fail(l->world, "with %s: %s, and %s: %s; %s: %s", f[0].node->id, KINDS[f[0].kind].name,
               f[1].node->id, KINDS[f[1].kind].name, what, detail);
}

/* ---- progress -------------------------------------------------------------------------------- */

struct probe {
    struct lasting *lasting;
    uint64_t begun;
    char key[16];
    const char *params[5];
};

/* With many broken links, the best leader of a partition may be cut off from most servers. If a
 * late heartbeat lets its lease lapse, it refuses a read at once, where another would wait. */
static int is_put_off(const struct lasting *l, const struct exchange *x)
{
    return l->world->conf->links && x->status == 503 && strcmp(x->method, "items.get") == 0 &&
           strstr(x->reply.ptr, "most other storage servers do not respond") != NULL;
}

static void on_probed(struct exchange *x, int rc)
{
    const struct probe *p = x->arg;
    struct lasting *l = p->lasting;

    if (rc != 0 || (x->status >= 300 && x->status != 404 && !is_put_off(l, x))) {
        fail(l, x->method, rc != 0 ? kvs_code_text(rc) : x->reply.ptr);
    }
    l->waiting--;
    l->answered++;
    l->slow += l->world->now - p->begun > QUICK_MS * MS || is_put_off(l, x);
}

/* Whether a replica reaches all others, and is no more drained than the leader. */
static int has_hub(struct world *w, const struct meta_partition *p)
{
    const struct meta_node *nodes = watch_truth(w)->nodes;

    for (uint32_t i = 0; i < p->replica_count; i++) {
        const struct meta_node *n = &nodes[p->replicas[i]];
        uint32_t cuts = 0, from = world_node(w, n->id)->index;

        for (uint32_t k = 0; k < p->replica_count; k++) {
            cuts += w->wire.cut[from][world_node(w, nodes[p->replicas[k]].id)->index];
        }
        if (cuts == 0 && (n->state == NODE_ACTIVE || n->state == nodes[p->leader].state)) {
            return 1;
        }
    }
    return 0;
}

/* Writes and reads an item at the leader of the partition, as a client with a map does. */
static void probe(struct lasting *l, const struct meta_table *t, uint32_t partition)
{
    struct world *w = l->world;
    struct probe *p = world_alloc(sizeof *p);
    int32_t leader = t->partitions[partition].leader;
    uint32_t n = 0, node;

    *p = (struct probe){l, w->now, "", {"table", TABLE, "key", p->key, NULL}};
    do {
        (void)snprintf(p->key, sizeof p->key, "k%u", n++);
    } while (kvs_hash_bucket(kvs_slice_str(p->key), t->seed, PARTITIONS) != partition);
    if (leader < 0) {
        fail(l, "a partition", "has no leader");
    }
    for (uint32_t i = 0;
         l->faults[0].kind == FAULT_DEAF && i < state_count_in(&t->partitions[partition], IN_ISR);
         i++) {
        if (world_node(w, watch_truth(w)
                              ->nodes[state_slots_in(&t->partitions[partition], IN_ISR).at[i]]
                              .id) == l->faults[0].node) {
            fail(l, "a replica that hears nobody", "counts as in sync");
        }
    }
    if (w->conf->links && has_hub(w, &t->partitions[partition]) &&
        state_count_in(&t->partitions[partition], IN_ISR) <
            t->partitions[partition].replica_count) {
        fail(l, "a replica stays behind", "although another leader would reach it");
    }
    node = world_node(w, watch_truth(w)->nodes[leader].id)->index;
    if (l->faults[0].kind != FAULT_STALL) {
        wire_ask(w, node, "items.put", p->params, "1", "text/plain", on_probed, p);
        l->waiting++;
    }
    wire_ask(w, node, "items.get", p->params, NULL, NULL, on_probed, p);
    l->waiting++;
}

/* Rises with every change of a leader. A metadata leader with a slow disk gives way only when it
 * has enough to write, which may be late. So that change counts as if it had happened already. */
static uint64_t leaders_mark(struct world *w)
{
    const struct meta_state *s = watch_truth(w);
    uint64_t sum =
        agreed_term(w) + (w->lasting->faults[1].kind == FAULT_DISK && agreed_leader(w)->log_ms > 0);

    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            sum += s->tables[k]->partitions[i].leader_epoch;
        }
    }
    return sum;
}

/* A request for which a storage server has to find a metadata server. */
static void probe_metadata(struct lasting *l, uint32_t node)
{
    struct probe *p = world_alloc(sizeof *p);

    *p = (struct probe){l, l->world->now, "", {"table", TABLE, "procedure", "transfer", NULL}};
    wire_ask(l->world, node, "procedures.prepare", p->params, NULL, NULL, on_probed, p);
    l->waiting++;
}

static void judge_progress(struct lasting *l)
{
    struct world *w = l->world;
    uint64_t mark = leaders_mark(w);

    for (uint32_t ms = 0; ms < JUDGE_MS; ms += PROBE_MS) {
        for (uint32_t i = 0; i < PARTITIONS; i++) {
            probe(l, state_table(watch_truth(w), TABLE), i);
        }
        world_run(w, PROBE_MS);
        if (leaders_mark(w) != mark) {
            fail(l, "leaders", "still change");
        }
    }
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        if (!is_involved(l, &w->nodes[i])) {
            probe_metadata(l, i);
        }
    }
    while (l->waiting > 0) {
        world_run(w, PROBE_MS);
    }
    if (l->slow > l->answered / 8) {
        fail(l, "requests", "are slow");
    }
    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        if (!is_involved(l, &w->nodes[i]) && !node_ready(&w->nodes[i])) {
            fail(l, w->nodes[i].id, "is well, but not ready");
        }
    }
}

/* ---- the status ------------------------------------------------------------------------------ */

static void on_json(struct exchange *x, int rc)
{
    struct lasting *l = x->arg;

    l->waiting--;
    json_decref(l->status);
    l->status = rc == 0 && x->status < 300 ? json_loadb(x->reply.ptr, x->reply.len, 0, NULL) : NULL;
}

/* Asks the metadata leader, and puts the response into l->status. */
static void ask(struct lasting *l, const char *method, const char *body)
{
    l->waiting++;
    wire_ask(l->world, agreed_leader(l->world)->index, method, NULL, body,
             body == NULL ? NULL : "application/json", on_json, l);
    while (l->waiting > 0) {
        world_run(l->world, 10);
    }
    if (l->status == NULL) {
        fail(l, method, "has failed");
    }
}

static const char *text_of(const json_t *o, const char *member)
{
    const char *text = json_string_value(json_object_get(o, member));

    return text == NULL ? "" : text;
}

/* code NULL: with any reason. */
static int is_named(const struct lasting *l, const struct node *n, const char *code)
{
    const json_t *reason;
    size_t i;

    json_array_foreach(json_object_get(l->status, "reasons"), i, reason)
    {
        if (strcmp(text_of(reason, "subject"), n->id) == 0 &&
            (code == NULL || strcmp(text_of(reason, "code"), code) == 0)) {
            return 1;
        }
    }
    return 0;
}

static int is_healthy(const struct lasting *l)
{
    return strcmp(text_of(l->status, "status"), "healthy") == 0;
}

static int all_in_sync(const struct meta_state *s)
{
    for (uint32_t k = 0; k < s->table_count; k++) {
        for (uint32_t i = 0; i < s->tables[k]->spec.partitions; i++) {
            if (state_count_in(&s->tables[k]->partitions[i], IN_ISR) <
                s->tables[k]->spec.replication_factor) {
                return 0;
            }
        }
    }
    return 1;
}

static void judge_status(struct lasting *l)
{
    const struct world *w = l->world;

    ask(l, "cluster.get", NULL);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(l->faults); i++) {
        const char *code = KINDS[l->faults[i].kind].codes[i];

        if (code != NULL && (is_healthy(l) || !is_named(l, l->faults[i].node, code))) {
            fail(l, "the status does not name the cause", json_dumps(l->status, JSON_COMPACT));
        }
    }
    for (uint32_t i = 0; i < w->node_count; i++) {
        if (!is_involved(l, &w->nodes[i]) && is_named(l, &w->nodes[i], NULL)) {
            fail(l, "the status blames a server that is well", json_dumps(l->status, JSON_COMPACT));
        }
    }
    if (l->faults[0].kind == FAULT_LINK && !all_in_sync(watch_truth(w))) {
        fail(l, "one link is broken", "and a replica still follows across it");
    }
    if (is_healthy(l) && !all_in_sync(watch_truth(w))) {
        fail(l, "the status is healthy", "but replicas are not in sync");
    }
}

/* ---- a run ----------------------------------------------------------------------------------- */

void lasting_run(struct world *w)
{
    struct lasting *l = w->lasting = world_alloc(sizeof *l);
    char *spec = world_alloc(256);

    *l = (struct lasting){.world = w, .faults = {fault_draw(w, 0), fault_draw(w, 1)}};
    if (w->conf->links) {
        l->faults[0] =
            (struct fault){.node = l->faults[0].node, .kind = FAULT_LINKS, .other = NO_ONE};
    }
    if (l->faults[0].kind == FAULT_STALL) {
        l->faults[1] = (struct fault){.node = l->faults[1].node, .other = NO_ONE};
    }
    w->wire.is_truthful = 1;
    (void)snprintf(spec, 256,
                   "{\"name\":\"" TABLE "\",\"partitions\":%u,\"replication_factor\":3,"
                   "\"min_in_sync_replicas\":%u}",
                   PARTITIONS, world_random(w, 3) == 0 ? 1u : 2u);
    ask(l, "tables.create", spec);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(l->faults); i++) {
        world_after(w, (1000 + world_random(w, APART_MS - 1000)) * MS, fault_begin, &l->faults[i]);
    }
    world_run(w, APART_MS + SETTLE_MS);
    if (l->faults[0].kind == FAULT_FLAPS) { /* a new metadata leader counts from zero */
        world_run(w, 2 * (uint64_t)(HANG_MS + WORK_MS));
    } else if (w->conf->links) { /* a new leader may reveal further broken links */
        world_run(w, SETTLE_MS);
    }
    judge_progress(l);
    judge_status(l);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(l->faults); i++) {
        fault_end(&l->faults[i]);
    }
}

void lasting_judge(struct world *w)
{
    struct lasting *l = w->lasting;

    ask(l, "cluster.get", NULL);
    for (uint32_t ms = 0; !is_healthy(l); ms += PROBE_MS) {
        if (ms > HEALTHY_MS) {
            fail(l, "after they have ended", json_dumps(l->status, JSON_COMPACT));
        }
        world_run(w, PROBE_MS);
        ask(l, "cluster.get", NULL);
    }
}
