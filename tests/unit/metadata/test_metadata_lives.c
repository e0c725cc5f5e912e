/* SPDX-License-Identifier: MIT
 *
 * Random histories of a cluster against the metadata state machine, from seeds. Storage nodes
 * receive maps late; they replicate by a model of rules R1 to R11 (logs with epochs, high watermark
 * over the maximal ISR, divergence, stale leaders, delayed and lost answers), die, restart with and
 * without the marker or the disk, lead, write and change their ISRs. Operators move, drain and
 * remove them. With every second seed, their links also break.
 *
 * After each command the invariants of the state must hold. A node that begins to lead must have
 * everything that was committed, and no offset may be committed twice with different records,
 * except after an unclean election.
 *
 * The model's leaders follow two rules that storage servers must follow, too: they learn a change
 * of the ISR together with the min ISR of that moment, and they lead only if the map names the
 * epoch under which this very process registered.
 *
 *   test_metadata_lives [SEEDS [FIRST]]     default 1000 seeds from 1 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/support.h"
#include "metadata_world.h"

#define NODES      5u
#define PARTITIONS 2u
#define STEPS      600u
#define LOG_MAX    120u

struct record {
    uint32_t id, epoch;
};

/* What a node knows about a partition, from a map or from the answer to a change. */
struct known {
    int32_t leader;
    uint32_t leader_epoch, partition_epoch, isr, min_isr; /* isr: a bit for each node */
};

struct answer {
    uint32_t ready, for_epoch, asked; /* asked: a request is in progress */
    struct known k;
};

struct replica {
    struct record log[LOG_MAX];
    uint32_t len, hw;
    struct known k;
    /* As the leader of k.leader_epoch. */
    uint32_t leading, start, maximal;
    uint32_t pos[NODES];
    uint64_t seen_epoch[NODES];
    struct answer answer;
};

struct node {
    uint32_t up, clean;
    uint64_t process, epoch, disk; /* epoch: of its registration; 0: not registered yet */
    struct replica replicas[PARTITIONS];
};

/* What the whole cluster has committed. */
struct line {
    struct record committed[LOG_MAX];
    uint32_t committed_len, unclean, unclean_epoch;
    struct meta_partition before; /* before the current command */
};

struct model {
    struct metadata_world w;
    /* copy: from an earlier moment; later changes must not affect it. */
    struct meta_state twin, copy;
    char *copy_text;
    struct node nodes[NODES];
    struct line lines[PARTITIONS];
    uint32_t next_id, doubt; /* doubt: the command may make eligible replicas doubtful */
    struct metadata_life life;
};

static uint32_t dice(struct model *m, uint32_t sides)
{
    return metadata_dice(&m->life, sides);
}

static uint32_t bits(uint32_t mask)
{
    uint32_t n = 0;

    for (; mask != 0; mask &= mask - 1) {
        n++;
    }
    return n;
}

static int has_replica(struct model *m, uint32_t node, uint32_t i)
{
    const struct meta_partition *p = metadata_partition(&m->w, i);

    return state_slot_in(p->replicas, p->replica_count, node);
}

static struct known truth(struct model *m, uint32_t i)
{
    const struct meta_partition *p = metadata_partition(&m->w, i);
    struct known k = {p->leader, p->leader_epoch, p->partition_epoch, 0,
                      state_table(&m->w.s, "t")->spec.min_isr};

    for (uint8_t n = 0; n < state_count_in(p, IN_ISR); n++) {
        k.isr |= 1u << state_slots_in(p, IN_ISR).at[n];
    }
    return k;
}

/* ---- checks after each command --------------------------------------------------------------- */

static void must(struct model *m, int holds, const char *what)
{
    if (!holds) {
        metadata_fail(&m->life, what);
    }
}

static void check_change(struct model *m, const struct meta_partition *p,
                         const struct meta_partition *b)
{
    const struct meta_table *t = state_table(&m->w.s, "t");
    uint32_t min_isr = t->spec.min_isr;
    int changed = memcmp(p, b, sizeof *p) != 0;

    must(m, p->leader_epoch >= b->leader_epoch && p->partition_epoch >= b->partition_epoch,
         "an epoch went back");
    must(m, p->leader == b->leader || p->leader_epoch != b->leader_epoch,
         "two leaders in one epoch");
    must(m, !changed || p->partition_epoch != b->partition_epoch,
         "a change without a new partition epoch");
    must(m, !changed || t->changed == m->w.s.version,
         "a change that the table's version does not tell");
    must(m,
         state_count_in(p, IN_ISR | IN_ELR) >= min_isr || m->doubt || p->unclean != b->unclean ||
             state_count_in(b, IN_ISR | IN_ELR) < min_isr,
         "|ISR + ELR| fell below min ISR (R6)");
}

static void check_jobs(struct model *m)
{
    uint32_t running = 0, moves = 0;

    for (uint32_t i = 0; i < m->w.s.job_count; i++) {
        running += m->w.s.jobs[i].state == JOB_RUNNING;
    }
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        moves += metadata_partition(&m->w, i)->target_count > 0;
    }
    must(m, running == m->w.s.jobs_running, "jobs are miscounted");
    must(m, moves <= 1, "more moves at once than allowed (R12)");
}

/* After an unclean election, records that the new leader lacks may be lost. */
static void forgive_loss(struct model *m, uint32_t i)
{
    const struct meta_partition *p = metadata_partition(&m->w, i);
    struct line *line = &m->lines[i];
    uint32_t same = 0;

    if (p->unclean == line->unclean) {
        return;
    }
    line->unclean = p->unclean;
    line->unclean_epoch = p->leader_epoch;
    if (p->leader >= 0) {
        const struct replica *r = &m->nodes[p->leader].replicas[i];

        while (same < line->committed_len && same < r->len &&
               r->log[same].id == line->committed[same].id) {
            same++;
        }
    }
    line->committed_len = same;
}

static int run(struct model *m, const char *fmt, ...) KVS_PRINTF(2, 3);
static int run(struct model *m, const char *fmt, ...)
{
    uint64_t one = 0, two = 0;
    va_list args;
    int rc;

    va_start(args, fmt);
    (void)vsnprintf(m->life.last, sizeof m->life.last, fmt, args);
    va_end(args);
    (void)snprintf(strrchr(m->life.last, '}'), 32, ",\"now\":%u}", m->life.step);
    rc = state_apply(&m->w.s, ++m->w.index, kvs_slice_str(m->life.last), &one);
    must(m,
         state_apply(&m->twin, m->w.index, kvs_slice_str(m->life.last), &two) == rc && one == two,
         "two machines answer differently");
    for (uint32_t i = 0; state_table(&m->w.s, "t") != NULL && i < PARTITIONS; i++) {
        const struct meta_partition *p = metadata_partition(&m->w, i);

        forgive_loss(m, i);
        metadata_check_partition(&m->life, &m->w.s, p);
        check_change(m, p, &m->lines[i].before);
        m->lines[i].before = *p;
    }
    if (state_table(&m->w.s, "t") != NULL) {
        check_jobs(m);
    }
    m->doubt = 0;
    return rc;
}

/* ---- leading --------------------------------------------------------------------------------- */

/* R1: the high watermark advances to what the whole maximal ISR has, if there are enough members.
 * R11: not before the start of the epoch. */
static void advance(struct model *m, uint32_t me, uint32_t i)
{
    struct replica *r = &m->nodes[me].replicas[i];
    struct line *line = &m->lines[i];
    uint32_t hw = r->len;

    if (!r->leading || bits(r->k.isr) < r->k.min_isr) {
        return;
    }
    for (uint32_t n = 0; n < NODES; n++) {
        if (n != me && (r->maximal >> n & 1u) != 0 && r->pos[n] < hw) {
            hw = r->pos[n];
        }
    }
    if (hw <= r->start || hw <= r->hw) {
        return;
    }
    r->hw = hw;
    /* Leaders from before an unclean election may commit until they learn of it. These records are
     * lost. */
    for (uint32_t at = 0; r->k.leader_epoch >= line->unclean_epoch && at < hw; at++) {
        if (at >= line->committed_len) {
            line->committed[line->committed_len++] = r->log[at];
        }
        must(m, line->committed[at].id == r->log[at].id,
             "an offset is committed twice, with different records");
    }
}

static void append(struct model *m, struct replica *r)
{
    if (r->len < LOG_MAX) {
        r->log[r->len++] = (struct record){++m->next_id, r->k.leader_epoch};
    }
}

static void begin_to_lead(struct model *m, uint32_t me, uint32_t i)
{
    struct replica *r = &m->nodes[me].replicas[i];

    for (uint32_t at = 0; at < m->lines[i].committed_len; at++) {
        must(m, at < r->len && r->log[at].id == m->lines[i].committed[at].id,
             "a node begins to lead and lacks what was committed");
    }
    r->leading = 1;
    r->start = r->len;
    r->maximal = r->k.isr;
    memset(r->pos, 0, sizeof r->pos);
    memset(&r->answer, 0, sizeof r->answer);
    append(m, r); /* R11: the first record of the epoch */
    advance(m, me, i);
}

/* R5: an update counts only if its partition epoch is higher. */
static void learn(struct model *m, uint32_t me, uint32_t i, const struct known *k)
{
    struct replica *r = &m->nodes[me].replicas[i];
    int new_epoch = k->leader_epoch > r->k.leader_epoch;

    if (k->partition_epoch > r->k.partition_epoch) {
        r->k = *k;
        r->answer.asked = 0;
        r->maximal = k->isr;
        r->leading = new_epoch ? 0 : r->leading;
    } else if (k->partition_epoch == r->k.partition_epoch) {
        r->k.min_isr = k->min_isr;
    }
    if (!r->leading && new_epoch && r->k.leader == (int32_t)me) {
        begin_to_lead(m, me, i);
    }
}

static void do_map(struct model *m, uint32_t me, uint32_t i)
{
    struct known k = truth(m, i);

    if (m->nodes[me].up && m->nodes[me].epoch != 0 &&
        /* otherwise it refers to an earlier process of this node */
        (k.leader != (int32_t)me || m->w.s.nodes[me].node_epoch == m->nodes[me].epoch)) {
        learn(m, me, i, &k);
    }
}

static void do_write(struct model *m, uint32_t me, uint32_t i)
{
    if (m->nodes[me].up && m->nodes[me].replicas[i].leading) {
        append(m, &m->nodes[me].replicas[i]);
        advance(m, me, i);
    }
}

/* R10: the follower truncates what diverges, then fetches a few records. */
static void do_fetch(struct model *m, uint32_t me, uint32_t i)
{
    struct replica *f = &m->nodes[me].replicas[i], *l;
    uint32_t same = 0, take = 1 + dice(m, 6);

    if (f->k.leader < 0 || f->k.leader == (int32_t)me || !m->nodes[me].up ||
        m->nodes[me].epoch == 0 || !m->nodes[f->k.leader].up || !has_replica(m, me, i)) {
        return;
    }
    l = &m->nodes[f->k.leader].replicas[i];
    if (!l->leading || l->k.leader_epoch != f->k.leader_epoch) {
        return;
    }
    while (same < f->len && same < l->len && f->log[same].id == l->log[same].id) {
        same++;
    }
    f->len = same;
    while (f->len < l->len && take-- > 0) {
        f->log[f->len] = l->log[f->len];
        f->len++;
    }
    f->hw = l->hw < f->len ? l->hw : f->len;
    l->pos[me] = f->len;
    l->seen_epoch[me] = m->nodes[me].epoch;
    advance(m, (uint32_t)f->k.leader, i);
}

/* R3, R4, R11: the ISR that the leader wants. */
static uint32_t wanted_isr(struct model *m, uint32_t me, uint32_t i)
{
    const struct replica *r = &m->nodes[me].replicas[i];
    uint32_t isr = 1u << me;

    for (uint32_t n = 0; n < NODES; n++) {
        int in = (r->k.isr >> n & 1u) != 0;
        int may = r->hw > r->start && r->pos[n] >= r->hw && r->pos[n] > r->start;

        if (n != me && has_replica(m, n, i) && (in ? dice(m, 4) != 0 : may)) {
            isr |= 1u << n;
        }
    }
    return isr;
}

/* R5: the request is sent. The answer may be late or lost. */
static void do_alter(struct model *m, uint32_t me, uint32_t i)
{
    struct replica *r = &m->nodes[me].replicas[i];
    uint64_t my_epoch = m->nodes[me].epoch;
    uint32_t isr = wanted_isr(m, me, i);
    char list[300] = "";
    size_t at = 0;

    if (!m->nodes[me].up || !r->leading || r->answer.asked || my_epoch == 0) {
        return;
    }
    for (uint32_t n = 0; n < NODES; n++) {
        if ((isr >> n & 1u) != 0) {
            at += (size_t)snprintf(
                list + at, sizeof list - at, "%s{\"id\":\"%s\",\"node_epoch\":%" PRIu64 "}",
                at == 0 ? "" : ",", metadata_name(n), n == me ? my_epoch : r->seen_epoch[n]);
        }
    }
    r->maximal = r->k.isr | isr;
    r->answer.asked = 1;
    r->answer.for_epoch = r->k.leader_epoch;
    r->answer.ready =
        run(m,
            "{\"op\":\"isr.alter\",\"id\":\"%s\",\"node_epoch\":%" PRIu64
            ",\"changes\":[{\"table\":1,\"partition\":%u,\"leader_epoch\":%u,"
            "\"partition_epoch\":%u,\"isr\":[%s]}]}",
            metadata_name(me), my_epoch, i, r->k.leader_epoch, r->k.partition_epoch, list) == 0 &&
        dice(m, 4) != 0;
    r->answer.k = truth(m, i);
}

/* The answer describes the partition after the request. */
static void do_answer(struct model *m, uint32_t me, uint32_t i)
{
    struct replica *r = &m->nodes[me].replicas[i];
    struct known k = r->answer.k;

    if (!m->nodes[me].up || !r->answer.asked || !r->answer.ready) {
        return;
    }
    r->answer.asked = 0;
    if (r->leading && r->answer.for_epoch == r->k.leader_epoch &&
        k.leader_epoch == r->k.leader_epoch) {
        learn(m, me, i, &k);
        r->maximal = r->k.isr; /* accepted or refused: no change is in progress */
        advance(m, me, i);
    }
}

/* ---- crashes and restarts -------------------------------------------------------------------- */

static void do_fence(struct model *m, uint32_t me)
{
    uint32_t failed = dice(m, 6) == 0;

    m->doubt = failed;
    (void)run(m, "{\"op\":\"node.fence\",\"id\":\"%s\",\"node_epoch\":%" PRIu64 ",\"failed\":%u}",
              metadata_name(me), m->w.s.nodes[me].node_epoch - (dice(m, 8) == 0), failed);
}

static void do_kill(struct model *m, uint32_t me)
{
    struct node *n = &m->nodes[me];
    uint32_t how = dice(m, 8);

    if (!n->up) {
        return;
    }
    n->up = 0;
    n->clean = how < 2;
    n->disk += how == 7; /* its disk is lost as well */
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        struct replica *r = &n->replicas[i];

        r->leading = r->hw = 0;
        r->len = how == 7 ? 0 : r->len;
        r->k = (struct known){.leader = -1};
    }
}

static void do_register(struct model *m, uint32_t me)
{
    struct node *n = &m->nodes[me];
    uint64_t clean = n->clean ? n->epoch : 0;

    if (m->w.s.node_count > me && m->w.s.nodes[me].state == NODE_REMOVED) {
        return; /* nodes are not removed from the state, so it cannot be added twice here */
    }
    if (!n->up) {
        n->up = 1;
        n->process = ++m->w.process;
        n->epoch = 0;
    }
    m->doubt = m->w.s.node_count <= me || clean != m->w.s.nodes[me].node_epoch;
    if (run(m,
            "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"%s\",\"rack\":\"r%u\","
            "\"incarnation\":\"%" PRIx64 "\",\"clean_epoch\":%" PRIu64 ",\"disk\":\"%" PRIx64
            "\",\"endpoints\":[]}",
            metadata_name(me), me % 3, n->process, clean, n->disk) == 0) {
        n->epoch = m->w.s.nodes[me].node_epoch;
        n->clean = 0;
    }
}

/* ---- operators ------------------------------------------------------------------------------- */

static void do_reassign(struct model *m, uint32_t i)
{
    uint32_t first = dice(m, NODES), count = 1 + dice(m, 4);
    char list[64] = "";
    size_t at = 0;

    for (uint32_t k = 0; k < count; k++) {
        at += (size_t)snprintf(list + at, sizeof list - at, "%s\"%s\"", k == 0 ? "" : ",",
                               metadata_name((first + k) % NODES));
    }
    (void)run(m,
              "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":%u,\"replicas\":[%s]}",
              i, list);
}

static void do_operator(struct model *m, uint32_t me, uint32_t i)
{
    static const char *const RECOVERY[] = {"manual", "manual", "balanced", "proactive"};
    static const char *const ACTS[] = {"drain", "undrain", "undrain", "remove"};
    uint32_t what = dice(m, 16);

    if (what < KVS_ARRAY_COUNT(ACTS)) {
        (void)run(m, "{\"op\":\"node.%s\",\"id\":\"%s\"}", ACTS[what], metadata_name(me));
    } else if (what == 4) {
        (void)run(m, "{\"op\":\"leaders.prefer\",\"max\":%u}", dice(m, 3));
    } else if (what == 5) {
        (void)run(m, "{\"op\":\"partition.recover\",\"table\":\"t\",\"partition\":%u}", i);
    } else if (what == 6) {
        (void)run(m, "{\"op\":\"node.shutdown\",\"id\":\"%s\",\"node_epoch\":%" PRIu64 "}",
                  metadata_name(me), m->w.s.nodes[me].node_epoch);
    } else if (what < 9) {
        m->doubt = 1;
        (void)run(m,
                  "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{\"min_in_sync_replicas\":%u,"
                  "\"unclean_recovery\":\"%s\"}}",
                  1 + dice(m, 3), RECOVERY[dice(m, 4)]);
    } else if (what < 12) {
        (void)run(m, "{\"op\":\"move.finish\",\"table\":1,\"partition\":%u,\"leader_epoch\":%u}", i,
                  metadata_partition(&m->w, i)->leader_epoch);
    } else if (what == 12 && m->w.s.job_count > 0) {
        (void)run(m, "{\"op\":\"job.cancel\",\"id\":%" PRIu64 "}",
                  m->w.s.jobs[dice(m, m->w.s.job_count)].id);
    } else {
        do_reassign(m, i);
    }
}

static void do_links(struct model *m, uint32_t me)
{
    if (dice(m, 2) == 0) {
        uint32_t causes = dice(m, 8);

        (void)run(m, "{\"op\":\"node.sideline\",\"id\":\"%s\",\"cut\":%u,\"slow\":%u,\"full\":%u}",
                  metadata_name(me), causes & 1u, causes / 6, causes / 7);
    } else {
        static const char *const MISSES[] = {"", "", "0", "1", "2,3", "4,0", "1,2,4", "3,3", "9"};

        (void)run(m, "{\"op\":\"node.links\",\"id\":\"%s\",\"misses\":[%s]}", metadata_name(me),
                  MISSES[dice(m, KVS_ARRAY_COUNT(MISSES))]);
    }
}

static void do_something(struct model *m)
{
    uint32_t me = dice(m, NODES), i = dice(m, PARTITIONS), what = dice(m, 60);

    if (what < 16) {
        do_fetch(m, me, i);
    } else if (what < 29) {
        do_map(m, me, i);
    } else if (what < 38) {
        do_write(m, me, i);
    } else if (what < 44) {
        do_alter(m, me, i);
    } else if (what < 51) {
        do_answer(m, me, i);
    } else if (what < 53) {
        do_fence(m, me);
    } else if (what < 57) {
        do_register(m, me);
    } else if (what == 57) {
        do_kill(m, me);
    } else {
        do_operator(m, me, i);
    }
    if (m->w.s.level != 0 && dice(m, 20) == 0) {
        do_links(m, me);
    }
    /* A node that is no longer a replica deletes its data when it learns of that. */
    for (uint32_t n = 0; n < NODES * PARTITIONS; n++) {
        struct replica *r = &m->nodes[n / PARTITIONS].replicas[n % PARTITIONS];

        if (!has_replica(m, n / PARTITIONS, n % PARTITIONS)) {
            r->len = r->hw = r->leading = 0;
        }
    }
}

/* ---- one run --------------------------------------------------------------------------------- */

/* A saved state can be loaded, and two machines with the same log are equal. */
static void check_twin(struct model *m)
{
    char *one = state_save(&m->w.s), *two = state_save(&m->twin);

    must(m, one != NULL && two != NULL && strcmp(one, two) == 0, "two machines differ");
    must(m, state_load(&m->twin, kvs_slice_str(one), NULL) == 0, "a saved state does not load");
    free(one);
    free(two);
}

/* Copies share tables with the live state until it changes them. */
static void check_copy(struct model *m, int another)
{
    char *text = state_save(&m->copy);

    must(m, text != NULL && strcmp(text, m->copy_text) == 0, "a copy changed with the state");
    free(text);
    free(m->copy_text);
    state_fini(&m->copy);
    if (another) {
        must(m, state_copy(&m->w.s, &m->copy) == 0, "no copy");
        m->copy_text = state_save(&m->copy);
    }
}

static uint32_t live_once(uint64_t seed)
{
    struct model *m = calloc(1, sizeof *m);
    uint32_t committed = 0;

    if (m == NULL) {
        abort();
    }
    m->life.seed = seed;
    m->life.rng = seed * 0x9e3779b97f4a7c15u + 7;
    metadata_world_init(&m->w);
    state_init(&m->twin, m->w.s.host);
    for (uint32_t n = 0; n < NODES; n++) {
        m->nodes[n].disk = 100 * (n + 1);
        for (uint32_t i = 0; i < PARTITIONS; i++) {
            m->nodes[n].replicas[i].k.leader = -1;
        }
        do_register(m, n);
    }
    if (seed % 2 == 0) {
        must(m,
             run(m, "{\"op\":\"level.raise\",\"level\":%u,\"node_epoch\":%" PRIu64 "}",
                 KVS_LEVEL_PROOF, m->w.index) == 0,
             "the level stays");
    }
    (void)run(m, "{\"op\":\"setting.set\",\"values\":{\"replica_moves_max\":1}}");
    m->doubt = 1;
    (void)run(m,
              "{\"op\":\"table.create\",\"seed\":\"1\",\"body\":{\"name\":\"t\",\"partitions\":%u,"
              "\"replication_factor\":3,\"min_in_sync_replicas\":%u}}",
              PARTITIONS, 1 + dice(m, 3));
    must(m, state_copy(&m->w.s, &m->copy) == 0, "no copy");
    m->copy_text = state_save(&m->copy);
    for (m->life.step = 0; m->life.step < STEPS; m->life.step++) {
        do_something(m);
        if (m->life.step % 100 == 99) {
            check_twin(m);
            check_copy(m, m->life.step + 1 < STEPS);
        }
    }
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        committed += m->lines[i].committed_len;
    }
    state_fini(&m->twin);
    metadata_world_fini(&m->w);
    free(m);
    return committed;
}

int main(int argc, char **argv)
{
    uint64_t seeds = 1000, first = 1, committed = 0;

    if (metadata_seeds(argc, argv, &seeds, &first) != 0) {
        return 2;
    }
    for (uint64_t i = 0; i < seeds; i++) {
        committed += live_once(first + i);
    }
    (void)printf("test_metadata_lives: %" PRIu64 " seeds from %" PRIu64 ", %u steps each, %" PRIu64
                 " records committed\n",
                 seeds, first, STEPS, committed);
    return committed > seeds ? 0 : 1; /* the run proves nothing if hardly anything was committed */
}
