/* SPDX-License-Identifier: MIT
 *
 * Checks the replicas after every step; see cluster.h.
 *
 * The checks look into the memory of the storage plugins and compare it with the true state of the
 * metadata: a separate state machine applies each entry as soon as it is agreed on. The numbers are
 * those of the invariants of replication. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/api.h"
#include "cluster.h"
#include "machine/state.h"

#define STREAM_SLOTS 2048u        /* partitions, including those of dropped tables */
#define DIGESTED_MAX (512u << 10) /* larger ones (memory.c) are compared only at the end */

/* State of a replica after the last step. */
struct seen {
    const struct partition *partition;
    uint64_t hw;
    uint32_t leads, leader_epoch, serves, is_trusted;
};

/* A process that has led a partition. */
struct term {
    struct term *next;
    uint32_t epoch, node, life;
};

/* The log of a partition, on all nodes. */
struct log {
    uint64_t stream;          /* 0: free */
    uint64_t committed;       /* highest high watermark of any leader */
    uint32_t committed_epoch; /* of the last record below it */
    struct term *terms;
    uint64_t served[NODE_MAX]; /* highest high watermark at which a node would have served reads */
    /* [digest_count]: digest of the committed records, by high watermark; 0: none */
    uint64_t *digests;
    uint64_t digest_count;
    struct seen seen[NODE_MAX];
};

struct watch {
    struct kvs_mock *mock; /* memory of `truth` */
    struct meta_state truth;
    struct log *logs[STREAM_SLOTS];
};

void watch_begin(struct world *w)
{
    w->watch = world_alloc(sizeof *w->watch);
    w->watch->mock = kvs_mock_new(&(struct kvs_mock_conf){.node_id = "truth"});
    state_init(&w->watch->truth, kvs_mock_host(w->watch->mock));
}

/* ---- the true metadata ----------------------------------------------------------------------- */

const struct meta_state *watch_truth(const struct world *w)
{
    return &w->watch->truth;
}

static void put_slots(FILE *out, const char *name, struct slots slots)
{
    (void)fprintf(out, "; %s", name);
    for (uint8_t i = 0; i < slots.count; i++) {
        (void)fprintf(out, " %u", slots.at[i]);
    }
}

/* Describes a partition; the text is valid until the next call. */
static const char *shape(const struct meta_partition *p)
{
    static char text[256];
    FILE *out = fmemopen(text, sizeof text, "w");

    if (out == NULL) {
        return "";
    }
    (void)fprintf(out, "epoch %u, leader %d", p->leader_epoch, p->leader);
    put_slots(out, "replicas", state_slots_in(p, IN_ANY));
    put_slots(out, "isr", state_slots_in(p, IN_ISR));
    put_slots(out, "elr", state_slots_in(p, IN_ELR));
    put_slots(out, "last known", state_slots_in(p, IN_LAST_KNOWN));
    put_slots(out, "damaged", state_slots_in(p, IN_DAMAGED));
    put_slots(out, "left out", state_slots_in(p, IN_LEFT_OUT));
    put_slots(out, "kept", state_slots_in(p, IN_KEPT));
    (void)fprintf(out, "; probation %u", p->probation_epoch);
    (void)fclose(out);
    return text;
}

static void tell_changes(const struct world *w)
{
    const struct meta_state *truth = &w->watch->truth;

    for (uint32_t i = 0; i < truth->table_count; i++) {
        const struct meta_table *t = truth->tables[i];

        for (uint32_t k = 0; k < t->spec.partitions && t->changed == truth->version; k++) {
            world_tell(w, "map: partition %" PRIx64 ": %s", kvs_stream(t->id, k),
                       shape(&t->partitions[k]));
        }
    }
}

/* R20, R23: nobody is taken for set back who was not. */
static void check_accused(const struct world *w)
{
    const struct meta_state *truth = &w->watch->truth;

    for (uint32_t i = 0; i < truth->node_count; i++) {
        if (truth->nodes[i].was_set_back && !world_node(w, truth->nodes[i].id)->is_harmed) {
            world_fail(w, "%s is taken for set back", truth->nodes[i].id);
        }
    }
    if (state_is_set_back(truth)) {
        world_fail(w, "the metadata is taken for set back");
    }
}

void watch_agreed(struct world *w, uint64_t index, struct kvs_slice entry)
{
    uint64_t value, before = w->watch->truth.version;

    shares_before(w);
    (void)state_apply(&w->watch->truth, index, entry, &value); /* the entry may be refused */
    check_accused(w);
    if (w->conf->verbose > 0 && w->watch->truth.version != before) {
        world_tell(w, "agreed: %.*s", entry.len > 600 ? 600 : (int)entry.len, entry.ptr);
        tell_changes(w);
    }
    if (!w->has_forked) {
        shares_after(w);
    }
    splits_agreed(w);
    renames_agreed(w);
    late_agreed(w);
}

/* ---- replicas -------------------------------------------------------------------------------- */

static const struct storage *storage_of(const struct node *n)
{
    return n->up && !n->is_metadata ? n->instances[n->instance_count - 1].self : NULL;
}

const struct part *replica_on(const struct node *n, uint64_t stream)
{
    const struct storage *s = storage_of(n);
    uint32_t table = (uint32_t)(stream >> 32), number = (uint32_t)stream;
    const struct map *m = s == NULL ? NULL : s->loops[loop_of(s, table, number)].map;

    for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
        const struct part *part = m->tables[i]->id == table ? m->tables[i]->parts[number] : NULL;

        if (part != NULL && !part->closed && !part->waits && !part_is_lost(part) &&
            !part_is_damaged(part) && partition_readable(part->partition)) {
            return part;
        }
    }
    return NULL;
}

static struct log *log_of(struct watch *watch, uint64_t stream)
{
    uint64_t i = (stream >> 32) * 31 + stream;

    while (watch->logs[i % STREAM_SLOTS] != NULL &&
           watch->logs[i % STREAM_SLOTS]->stream != stream) {
        i++;
    }
    if (watch->logs[i % STREAM_SLOTS] == NULL) {
        watch->logs[i % STREAM_SLOTS] = world_alloc(sizeof(struct log));
        watch->logs[i % STREAM_SLOTS]->stream = stream;
    }
    return watch->logs[i % STREAM_SLOTS];
}

static const struct meta_partition *truth_of(const struct watch *watch, uint64_t stream)
{
    const struct meta_table *t = state_table_by_id(&watch->truth, stream >> 32);

    return t == NULL ? NULL : &t->partitions[(uint32_t)stream];
}

/* ---- after a step ---------------------------------------------------------------------------- */

/* Invariant 5 and R17: at most one process leads in an epoch, so no version is given twice. */
static void check_epoch(const struct node *n, struct log *log, const struct part *part)
{
    struct term *t = log->terms;

    while (t != NULL && t->epoch != part->leader_epoch) {
        t = t->next;
    }
    if (t == NULL) {
        t = world_alloc(sizeof *t);
        *t = (struct term){log->terms, part->leader_epoch, n->index, n->life};
        log->terms = t;
    } else if (t->node != n->index || t->life != n->life) {
        world_fail(n->world, "partition %" PRIx64 ": %s leads epoch %u, as %s did before",
                   log->stream, n->id, part->leader_epoch, n->world->nodes[t->node].id);
    }
}

/* Invariant 1: a leader past its probation has all committed records, unless another one was
 * elected in the meantime: a node that was paused learns of its election late. */
static void check_leader(const struct node *n, const struct log *log, const struct part *part)
{
    const struct meta_partition *p = truth_of(n->world->watch, log->stream);

    if (p != NULL && p->leader_epoch == part->leader_epoch &&
        partition_leo(part->partition) < log->committed) {
        world_fail(n->world,
                   "partition %" PRIx64 ": %s leads epoch %u and ends at %" PRIu64
                   ", but all below %" PRIu64 " was committed",
                   log->stream, n->id, part->leader_epoch, partition_leo(part->partition),
                   log->committed);
    }
}

/* Invariant 1 and rule R1: records that a leader considers committed are durable on all members of
 * the ISR. */
static void check_committed(const struct node *n, const struct log *log, const struct part *part)
{
    const struct world *w = n->world;
    const struct meta_state *truth = &w->watch->truth;
    const struct meta_partition *p = truth_of(w->watch, log->stream);
    uint64_t hw = partition_hw(part->partition);
    const struct slots isr = p == NULL ? (struct slots){0} : state_slots_in(p, IN_ISR);

    for (uint32_t i = 0; i < isr.count; i++) {
        const struct meta_node *member = &truth->nodes[isr.at[i]];
        const struct node *other = world_node(w, member->id);
        const struct part *replica = replica_on(other, log->stream);

        /* A process that has not registered yet may have lost its disk. */
        if (replica != NULL && replica->svc->node_epoch == member->node_epoch &&
            partition_durable(replica->partition) < hw) {
            world_fail(w,
                       "partition %" PRIx64 ": all below %" PRIu64 " is committed on %s, but %s, "
                       "which is in sync, has only those below %" PRIu64,
                       log->stream, hw, n->id, other->id, partition_durable(replica->partition));
        }
    }
}

/* R14: when a leader commits, no leader of an earlier epoch would answer a strong read. Clients
 * notice that only if one of them happens to read there, so the leases are checked directly. */
static void check_leases(const struct node *n, const struct log *log, const struct part *part)
{
    const struct world *w = n->world;

    for (uint32_t i = 0; i < w->node_count; i++) {
        const struct node *other = &w->nodes[i];
        const struct part *former = replica_on(other, log->stream);

        if (former != NULL && former->leader_epoch < part->leader_epoch &&
            partition_knows_committed(former->partition) &&
            !partition_is_frozen(former->partition) &&
            (former->lead == NULL || node_clock(other, w->now) < former->svc->lease_until_ns)) {
            world_fail(w,
                       "partition %" PRIx64
                       ": %s commits in epoch %u, while %s still serves strong "
                       "reads in epoch %u",
                       log->stream, n->id, part->leader_epoch, other->id, former->leader_epoch);
        }
    }
}

/* R26: whether this follower would answer a page. */
static int borrows(const struct node *n, const struct part *part)
{
    const struct map *m = part->svc->loops[part->loop].map;

    for (uint32_t i = 0; i < m->table_count; i++) {
        const struct table *t = m->tables[i];

        if (t->id == part->stream >> 32) {
            return !partition_is_frozen(part->partition) &&
                   part_has_loan(part, m, &t->placements[part->number],
                                 node_clock(n, n->world->now));
        }
    }
    return 0;
}

/* R26: a follower with a loan has all that is committed. */
static void check_loans(const struct node *n, const struct log *log, uint64_t committed)
{
    const struct world *w = n->world;

    for (uint32_t i = 0; i < w->node_count; i++) {
        const struct part *part = replica_on(&w->nodes[i], log->stream);

        if (part != NULL && partition_durable(part->partition) < committed &&
            borrows(&w->nodes[i], part)) {
            world_fail(w,
                       "partition %" PRIx64 ": %s commits records that %s lacks, which still "
                       "answers pages",
                       log->stream, n->id, w->nodes[i].id);
        }
    }
}

/* S4: a table and its successor never both serve. */
static void check_parent_leases(const struct node *n, const struct part *part)
{
    uint32_t count = 0, id = shares_parent(n->world, (uint32_t)(part->stream >> 32), &count);

    for (uint32_t i = 0; id != 0 && i < count; i++) {
        check_leases(n, log_of(n->world->watch, kvs_stream(id, i)), part);
        check_loans(n, log_of(n->world->watch, kvs_stream(id, i)), UINT64_MAX);
    }
}

/* A server never goes back for read=any, not even after a restart. */
static void check_served(const struct node *n, struct log *log, const struct part *part)
{
    uint64_t hw = partition_hw(part->partition);

    if (hw < log->served[n->index]) {
        world_fail(n->world,
                   "partition %" PRIx64 ": %s serves the records below %" PRIu64
                   ", after it has served those below %" PRIu64,
                   log->stream, n->id, hw, log->served[n->index]);
    }
    log->served[n->index] = hw;
}

/* Invariant 4: the committed part is the same on all replicas. */
static void check_digest(const struct node *n, struct log *log, const struct part *part)
{
    uint64_t hw = partition_hw(part->partition), digest = partition_digest(part->partition) | 1;

    if (hw >= log->digest_count) {
        uint64_t count = hw * 2 + 64;
        uint64_t *grown = world_alloc(count * sizeof *grown);

        if (log->digest_count > 0) {
            memcpy(grown, log->digests, log->digest_count * sizeof *grown);
        }
        free(log->digests);
        log->digests = grown;
        log->digest_count = count;
    }
    if (log->digests[hw] != 0 && log->digests[hw] != digest) {
        world_fail(n->world,
                   "partition %" PRIx64 ": the records of %s below %" PRIu64
                   " differ from those of another node",
                   log->stream, n->id, hw);
    }
    log->digests[hw] = digest;
}

/* Until it has caught up, a rebuilt replica may lack items deleted during the copy. The remains of
 * a damaged snapshot are no state that the partition ever had; they get the epoch of the unclean
 * election (R20). Records that were kept apart may count as committed (R22). */
static int is_comparable(const struct node *n, const struct part *part, uint32_t leads)
{
    const struct meta_partition *p = truth_of(n->world->watch, part->stream);

    return (leads || (part->renewed == 0 && (p == NULL || p->unawaited_epoch == 0))) &&
           (p == NULL || p->unclean_epoch == 0 ||
            partition_now(part->partition).epoch != p->unclean_epoch);
}

static void look(const struct node *n, const struct part *part)
{
    struct log *log = log_of(n->world->watch, part->stream);
    struct seen *seen = &log->seen[n->index];
    uint64_t hw = partition_hw(part->partition);
    uint32_t leads = partition_role(part->partition) == PARTITION_LEADER, serves = !part->stale;
    uint32_t is_trusted = leads && (part->lead == NULL || part->lead->probation_epoch == 0);
    /* A leader that is elected again may still commit in its former epoch. */
    uint32_t commits = part->lead != NULL ? part->lead->probation_epoch == 0 : leads;

    if (seen->partition == part->partition && seen->hw == hw && seen->leads == leads &&
        seen->leader_epoch == part->leader_epoch && seen->serves == serves &&
        seen->is_trusted == is_trusted) {
        return;
    }
    if (n->world->conf->verbose > 1) {
        world_tell(n->world, "%s: partition %" PRIx64 " %s epoch %u, hw %" PRIu64 " of %" PRIu64,
                   n->id, log->stream, leads ? "leads" : "follows", part->leader_epoch, hw,
                   partition_leo(part->partition));
    }
    if (leads && (!seen->leads || seen->leader_epoch != part->leader_epoch)) {
        check_epoch(n, log, part);
    }
    if (is_trusted && (!seen->is_trusted || seen->leader_epoch != part->leader_epoch)) {
        late_trusted(n, part, (struct version){log->committed_epoch, log->committed});
        if (late_has_forked(n->world, part->stream)) {
            return;
        }
        check_leader(n, log, part);
    }
    /* What an only replica recovers is committed, also if it lost its power while it wrote that.
     * The remains of a damaged snapshot are not, as long as their leader is on probation. */
    if (part->role == ROLE_ALONE ? hw > log->committed || hw > seen->hw
                                 : commits && hw > seen->hw) {
        check_committed(n, log, part);
        if (hw > log->committed) {
            log->committed = hw;
            log->committed_epoch = partition_now(part->partition).epoch;
        }
        shares_committed(n, part);
    }
    if (leads && hw > seen->hw && hw > partition_epoch_start(part->partition)) {
        check_leases(n, log, part);
        check_loans(n, log, hw);
        check_parent_leases(n, part);
    }
    shares_copied(n, part);
    if (serves) {
        check_served(n, log, part);
    }
    if ((serves || is_comparable(n, part, leads)) &&
        partition_posted(part->partition).all < DIGESTED_MAX) {
        check_digest(n, log, part);
    }
    *seen = (struct seen){part->partition, hw, leads, part->leader_epoch, serves, is_trusted};
}

/* A child copies whichever history its parent has. */
static int follows_fork(const struct world *w, const struct map *m, const struct table *t,
                        uint32_t partition)
{
    for (uint32_t i = 0; t->parent_id != 0 && i < m->table_count; i++) {
        if (m->tables[i]->id == t->parent_id) {
            return late_has_forked(
                w, kvs_stream(t->parent_id, child_parent(t, m->tables[i], partition)));
        }
    }
    return late_has_forked(w, kvs_stream(t->id, partition));
}

void watch_step(struct node *n)
{
    const struct storage *s = n->instances[n->instance_count - 1].self;

    if (s->damaged != NULL && !n->is_harmed) {
        world_fail(n->world, "%s finds damage on a disk that has kept all that was synced", n->id);
    }
    for (uint32_t k = 0; k < n->host->loop_count; k++) {
        const struct map *m = s->loops[k].map;

        for (uint32_t i = 0; m != NULL && i < m->table_count; i++) {
            const struct table *t = m->tables[i];

            for (uint32_t p = 0; p < t->partition_count; p++) {
                const struct part *part = loop_of(s, t->id, p) == k ? t->parts[p] : NULL;

                if (part != NULL && replica_on(n, part->stream) == part &&
                    !follows_fork(n->world, m, t, p)) {
                    look(n, part);
                }
            }
        }
    }
}

uint64_t watch_committed(const struct world *w, const char *table, uint32_t partition)
{
    const struct meta_table *t = state_table(&w->watch->truth, table);
    uint32_t count = t == NULL ? 0 : t->spec.partitions;
    uint64_t end = 0;

    for (uint32_t id = t == NULL ? 0 : t->id; id != 0; id = shares_parent(w, id, &count)) {
        /* The response may be from before a split, or have records from before it. */
        uint32_t numbers[] = {partition, partition * count / t->spec.partitions};

        for (size_t i = 0; i < KVS_ARRAY_COUNT(numbers); i++) {
            uint64_t committed = log_of(w->watch, kvs_stream(id, numbers[i]))->committed;

            end = committed > end ? committed : end;
        }
    }
    return end;
}

/* Searches all replicas for the changes that a client was told are gone. */
struct search {
    const struct world *world;
    const char *table;
    uint32_t asked, found;
};

struct probe {
    struct kvs_journal_read read;
    struct search *search;
    const struct storage *svc;
};

/* Reads on to the end: a replica may have inherited the beginning of its log, but not the rest. */
static void on_probed(struct kvs_journal_read *r, int rc)
{
    const struct probe *p = KVS_CONTAINER_OF(r, struct probe, read);
    struct search *search = p->search;
    int has_more = rc == 0 && r->bytes.len > 0;

    if (rc == 0) {
        r->free(r);
    }
    if (has_more) {
        r->from_offset = r->next_offset;
        (void)p->svc->persistence->read(p->svc->persistence_self, r);
    }
    search->found += rc == 0 && !has_more;
    if (search->found == search->asked) {
        world_fail(search->world,
                   "a follower of %s was told that changes are gone, but all replicas have them",
                   search->table);
    }
}

/* S3: the server tells its journal the same, but only when it reads. */
static void lineage_tell(const struct storage *s, const struct meta_table *t, uint32_t partition)
{
    uint64_t stream = kvs_stream(t->id, partition);

    for (const struct meta_former *f = t->formers; f < t->formers + META_FORMER_MAX && f->id != 0;
         f++) {
        uint64_t former = kvs_stream(f->id, partition * f->partitions / t->spec.partitions);

        (void)s->persistence->inherit(s->persistence_self, stream, former);
        stream = former;
    }
}

static void probe(struct search *search, const struct node *n, const struct meta_table *t,
                  uint32_t partition, uint64_t next)
{
    uint64_t stream = kvs_stream(t->id, partition);
    const struct part *part = replica_on(n, stream);
    const struct storage *s = storage_of(n);
    struct probe *p = world_alloc(sizeof *p);

    search->asked++; /* without a replica nothing is found, because that node may have answered */
    if (part != NULL) {
        *p = (struct probe){
            .search = search,
            .svc = s,
            .read = {
                .stream = stream, .from_offset = next, .max_bytes = UINT32_MAX, .cb = on_probed}};
        kvs_mock_enter(n->mock, loop_of(s, t->id, partition));
        lineage_tell(s, t, partition);
        (void)s->persistence->read(s->persistence_self, &p->read);
        kvs_mock_enter(n->mock, KVS_LOOP_NONE);
    }
}

void watch_gone(struct world *w, const char *table, const uint64_t *next, uint32_t partitions)
{
    const struct meta_state *truth = &w->watch->truth;
    const struct meta_table *t = state_table(truth, table);
    struct search *search = world_alloc(sizeof *search);

    search->world = w;
    search->table = table;
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        const struct meta_partition *p = &t->partitions[i];

        for (uint32_t k = 0; k < p->replica_count; k++) {
            probe(search, world_node(w, truth->nodes[p->replicas[k]].id), t, i,
                  t->spec.partitions == partitions ? next[i] : 0);
        }
    }
}

void watch_forget(struct node *n)
{
    for (uint32_t i = 0; i < STREAM_SLOTS; i++) {
        if (n->world->watch->logs[i] != NULL) {
            n->world->watch->logs[i]->seen[n->index] = (struct seen){0};
        }
    }
}

/* ---- at the end ------------------------------------------------------------------------------ */

/* R12: a move waits while all its servers are sidelined, and wrong clocks outlast the troubles. */
static int waits_for_clocks(const struct meta_node *nodes, const struct meta_partition *p)
{
    uint8_t i = 0;

    while (i < p->target_count && (nodes[p->target[i]].drain & DRAIN_CLOCK) != 0) {
        i++;
    }
    return i == p->target_count;
}

/* Checks invariants 7 and 10. */
static const char *replicas_unhealed(const struct world *w, uint64_t stream,
                                     const struct meta_partition *p)
{
    const struct meta_node *nodes = w->watch->truth.nodes;
    const struct part *leader =
        p->leader < 0 ? NULL : replica_on(world_node(w, nodes[p->leader].id), stream);
    uint64_t leo = leader == NULL ? 0 : partition_leo(leader->partition);

    if (leader == NULL || partition_role(leader->partition) != PARTITION_LEADER) {
        return "has no leader";
    }
    if (state_count_in(p, IN_ISR) < p->replica_count || !waits_for_clocks(nodes, p)) {
        return "has replicas that are not in sync";
    }
    for (uint32_t i = 0; i < p->replica_count; i++) {
        const struct part *replica = replica_on(world_node(w, nodes[p->replicas[i]].id), stream);

        if (replica == NULL || partition_leo(replica->partition) != leo ||
            partition_hw(replica->partition) != leo) {
            return "has a replica without all records";
        }
        if (partition_digest(replica->partition) != partition_digest(leader->partition)) {
            return "has replicas that differ";
        }
        if (partition_verify(replica->partition) != 0) {
            return "has an index that does not match its items";
        }
    }
    return NULL;
}

int watch_has_node(const struct world *w, const char *id)
{
    return state_node(&w->watch->truth, id, NULL) != NULL;
}

static const char *node_unhealed(const struct world *w, const struct node *n)
{
    return !node_ready(n)                                 ? "a node is not ready"
           : !n->is_metadata && !watch_has_node(w, n->id) ? "a node was removed"
           : state_job_running(&w->watch->truth, JOB_REMOVE, n->id) != NULL
               ? "a node is being removed"
               : NULL;
}

const char SPLIT_UNENDED[] = "a split has not ended";

const char *watch_unhealed(struct world *w)
{
    const struct meta_state *truth = &w->watch->truth;
    const char *why = NULL;
    static char text[512];

    for (uint32_t i = 0; i < w->node_count && why == NULL; i++) {
        why = node_unhealed(w, &w->nodes[i]);
    }
    for (uint32_t i = 0; i < w->conf->metadata_count && why == NULL; i++) {
        const struct meta_member *m = state_member(truth, w->nodes[i].id);

        why = m == NULL || m->level < META_LEVEL ? "the quorum uses older rules" : NULL;
    }
    for (uint32_t i = 0; i < truth->table_count; i++) {
        const struct meta_table *t = truth->tables[i];

        for (uint32_t k = 0; k < t->spec.partitions && why == NULL; k++) {
            why = replicas_unhealed(w, kvs_stream(t->id, k), &t->partitions[k]);
            if (why != NULL) {
                (void)snprintf(text, sizeof text, "partition %" PRIx64 " %s (%s)",
                               kvs_stream(t->id, k), why, shape(&t->partitions[k]));
                why = text;
            }
        }
    }
    return why == NULL && truth->split.table != 0 ? SPLIT_UNENDED : why;
}
