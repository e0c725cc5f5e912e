/* SPDX-License-Identifier: MIT
 *
 * Replaces consensus by a single log that survives power failures; see cluster.h.
 *
 * The actual leader and each member's belief about it are separate. A leader that is separated from
 * the majority is replaced after an election timeout and learns of it late, as with Raft. Its
 * proposals wait; the seed decides which of those in progress at the next election survive. Members
 * keep nothing on their disks: after a restart they start with the last snapshot. As in the plugin,
 * an entry waits for the leader's disk and a barrier does not, and a leader hands over when its
 * disk has held a majority up for an election timeout.
 *
 * The consensus plugin itself is simulated in tests/sim/raft_sim.c. */
#include "cluster.h"
#include "kvs/consensus.h"

#define BEAT_MS 100u
/* A leader without a majority is replaced after one to two times this duration. */
#define ELECTION_MS      1000u
#define PROPOSE_MS       10000u
#define SNAPSHOT_ENTRIES 50u

/* A call of the plugin that has not been answered yet: a proposal, or a barrier if it has no
 * entry. */
struct proposal {
    struct proposal *next;
    struct kvs_proposal *p;
    struct kvs_slice entry;
    uint64_t ready, late; /* when a majority has it; when the plugin stops waiting */
    uint64_t index;       /* of the log when it was agreed on */
    uint32_t is_agreed;
    uint32_t voters; /* of a change of roles: a bit for each voter afterwards; otherwise 0 */
};

struct member {
    struct kvs_work work; /* on the plugin's own thread */
    struct node *node;
    struct agreed *log;
    struct kvs_queue *queue;
    struct kvs_fsm fsm;
    uint64_t known, applied,
        published;            /* numbers of entries: known to be agreed, applied, published */
    uint64_t term, told_term; /* told_term: reported to its state machine */
    int leader, told_leader;  /* node, -1: none */
    uint32_t started, busy;
    uint32_t voters;            /* as far as it knows */
    uint64_t alone_since;       /* since when it leads without a majority; 0: it has one */
    uint64_t behind_ms;         /* for how long its disk has held entries up */
    uint64_t current_at;        /* when it last knew all that was agreed; 0: never */
    struct proposal *proposals; /* oldest first */
};

struct agreed {
    struct world *world;
    struct kvs_slice *entries; /* [count] */
    uint64_t count, cap, term;
    struct member *leader; /* of `term`; NULL: none. It may have been restarted since */
    /* When another leader is elected, unless this one has a majority by then; 0: it has one now. */
    uint64_t elect_at;
    uint32_t voters;  /* a bit for each */
    uint32_t deposed; /* it is stepping down */
    struct kvs_slice snapshot;
    uint64_t snapshot_index;
};

/* ---- the plugin's thread --------------------------------------------------------------------- */

static void proposal_answer(struct kvs_task *task)
{
    struct kvs_proposal *p = KVS_CONTAINER_OF(task, struct kvs_proposal, task);

    p->cb(p, p->rc);
}

static void answer(const struct node *n, struct kvs_proposal *p, int rc)
{
    p->rc = rc;
    p->task.run = proposal_answer;
    kvs_post(n->host, p->loop, &p->task);
}

static int believes_to_lead(const struct member *m)
{
    return m->leader == (int)m->node->index;
}

/* Completes proposals that are applied, and those that took too long or were lost with the
 * leadership, whose result is unknown. */
static void proposals_answer(struct member *m)
{
    struct proposal **at = &m->proposals, *o;

    while ((o = *at) != NULL) {
        int done = o->is_agreed && o->index <= m->applied, over = done || !believes_to_lead(m);

        if (o->p != NULL && (over || m->log->world->now >= o->late)) {
            answer(m->node, o->p, done ? 0 : KVS_ETIMEDOUT);
            o->p = NULL;
        }
        if (over) {
            *at = o->next;
        } else {
            at = &o->next;
        }
    }
}

static void apply_one(struct member *m)
{
    uint64_t result = 0, index = ++m->applied;

    m->fsm.apply(m->fsm.arg, index, m->log->entries[index - 1], &result);
    for (struct proposal *o = m->proposals; o != NULL; o = o->next) {
        if (o->index == index && o->entry.len > 0 && o->p != NULL) {
            o->p->result = result;
            o->p->index = index;
        }
    }
}

static void snapshot_take(struct member *m)
{
    struct agreed *log = m->log;
    struct kvs_slice bytes;
    void (*done)(void *arg);
    void *arg, *copy;

    if (m->fsm.snapshot(m->fsm.arg, &bytes, &done, &arg) != 0) {
        return;
    }
    copy = world_alloc(bytes.len);
    memcpy(copy, bytes.ptr, bytes.len);
    done(arg);
    log->snapshot = kvs_slice(copy, bytes.len);
    log->snapshot_index = m->applied;
}

static void member_run(struct kvs_work *work)
{
    struct member *m = KVS_CONTAINER_OF(work, struct member, work);

    if (m->told_term != m->term || m->told_leader != m->leader) {
        m->told_term = m->term;
        m->told_leader = m->leader;
        m->fsm.role_changed(m->fsm.arg,
                            believes_to_lead(m) ? KVS_CONSENSUS_LEADER : KVS_CONSENSUS_FOLLOWER,
                            m->term, m->leader < 0 ? "" : m->log->world->nodes[m->leader].id);
    }
    while (m->applied < m->known) {
        apply_one(m);
    }
    if (m->published < m->applied) {
        m->published = m->applied;
        m->fsm.applied(m->fsm.arg, m->applied);
    }
    if (m->applied >= m->log->snapshot_index + SNAPSHOT_ENTRIES) {
        snapshot_take(m);
    }
    proposals_answer(m);
}

static void member_wake(struct member *m);

static void member_done(struct kvs_work *work)
{
    struct member *m = KVS_CONTAINER_OF(work, struct member, work);

    m->busy = 0;
    if (m->applied < m->known || m->told_term != m->term || m->told_leader != m->leader) {
        member_wake(m);
    }
}

static void member_wake(struct member *m)
{
    const struct kvs_host *host = m->node->host;

    if (!m->busy && m->started) {
        m->busy = 1;
        m->work =
            (struct kvs_work){.run = member_run, .done = member_done, .reply_loop = KVS_LOOP_NONE};
        host->queue_submit(host->ctx, m->queue, &m->work);
    }
}

/* ---- the log --------------------------------------------------------------------------------- */

static void append(struct agreed *log, struct kvs_slice entry)
{
    if (log->count == log->cap) {
        struct kvs_slice *grown = world_alloc((log->cap * 2 + 64) * sizeof *grown);

        if (log->count > 0) {
            memcpy(grown, log->entries, log->count * sizeof *grown);
        }
        log->entries = grown;
        log->cap = log->cap * 2 + 64;
    }
    log->entries[log->count++] = entry;
    watch_agreed(log->world, log->count, entry);
}

static void agree(struct agreed *log, struct proposal *o)
{
    if (o->entry.len > 0) {
        append(log, o->entry);
    }
    if (o->voters != 0) {
        log->voters = o->voters;
        seats_changed(log->world);
    }
    o->index = log->count;
    o->is_agreed = 1;
}

static int hear_each_other(const struct world *w, uint32_t a, uint32_t b)
{
    return w->nodes[b].up && !w->nodes[b].paused && w->wire.cut[a][b] == 0 &&
           w->wire.cut[b][a] == 0;
}

static int votes(const struct world *w, uint32_t node)
{
    return (w->agreed->voters >> node & 1) != 0;
}

static int is_majority(const struct world *w, uint32_t n)
{
    return n > (uint32_t)__builtin_popcount(w->agreed->voters) / 2;
}

static int has_majority(const struct world *w, uint32_t node)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < w->conf->metadata_count; i++) {
        n += votes(w, i) && hear_each_other(w, node, i);
    }
    return is_majority(w, n) && votes(w, node) && hear_each_other(w, node, node);
}

/* Whether its disk is slow, and a majority of others can do without it. */
static int is_outrun(const struct world *w, uint32_t node)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < w->conf->metadata_count; i++) {
        n += i != node && votes(w, i) && hear_each_other(w, node, i) && w->nodes[i].log_ms == 0;
    }
    return w->nodes[node].log_ms > 0 && is_majority(w, n);
}

static int alive(const struct member *m)
{
    return m != NULL && m->node->up && m->node->member == m;
}

/* Agrees on the entries that the leader's followers have by now, in order. */
static void commit(void *arg)
{
    struct agreed *log = arg;
    struct member *m = log->leader;

    if (!alive(m) || !has_majority(log->world, m->node->index)) {
        return;
    }
    for (struct proposal *o = m->proposals; o != NULL; o = o->next) {
        if (!o->is_agreed && o->ready <= log->world->now) {
            agree(log, o);
            m->current_at = log->world->now;
        }
    }
    m->known = log->count;
    m->voters = log->voters;
    member_wake(m);
}

/* ---- leaders --------------------------------------------------------------------------------- */

struct news {
    struct member *member;
    uint64_t term, known;
    int leader;
    uint32_t voters;
};

static void news_arrive(void *arg)
{
    const struct news *w = arg;
    struct member *m = w->member;

    if (!alive(m) || w->term < m->term) {
        return;
    }
    m->term = w->term;
    m->current_at = m->log->world->now;
    m->leader = w->leader;
    m->voters = w->voters;
    m->known = w->known > m->known ? w->known : m->known;
    member_wake(m);
}

static void tell(struct agreed *log, struct member *m)
{
    struct world *w = log->world;
    struct news *news = world_alloc(sizeof *news);
    uint64_t ns;

    *news = (struct news){m, log->term, log->count, (int)log->leader->node->index, log->voters};
    ns = world_random(w, world_random(w, 20) == 0 ? 500 * MS : 2 * MS);
    world_after(w, ns + regions_way_ns(w, log->leader->node->index, m->node->index), news_arrive,
                news);
}

static void elect(struct agreed *log)
{
    struct world *w = log->world;
    uint32_t first = (uint32_t)world_random(w, w->conf->metadata_count);
    struct member *former = log->leader;

    for (uint32_t i = 0; i < w->conf->metadata_count; i++) {
        uint32_t k = (first + i) % w->conf->metadata_count;
        struct member *m = w->nodes[k].member;

        if (m == NULL || !m->started || !has_majority(w, k) || is_outrun(w, k)) {
            continue;
        }
        /* What a silent region has proposed cannot have reached the others. */
        if (w->conf->regions && former != NULL && !hear_each_other(w, former->node->index, k)) {
            former = NULL;
        }
        for (struct proposal *o = former == NULL ? NULL : former->proposals;
             o != NULL && world_random(w, 2) == 0; o = o->next) {
            if (!o->is_agreed && o->entry.len > 0) { /* the new leader has it */
                agree(log, o);
            }
        }
        log->leader = m;
        log->elect_at = log->deposed = 0;
        m->term = ++log->term;
        m->leader = (int)k;
        m->known = log->count;
        m->voters = log->voters;
        m->alone_since = 0;
        member_wake(m);
        world_tell(w, "%s leads the metadata in term %llu", w->nodes[k].id,
                   (unsigned long long)log->term);
        return;
    }
}

/* A leader without a majority steps down by itself, but possibly after others have elected a new
 * one. */
static void look_alone(struct agreed *log, struct member *m)
{
    struct world *w = log->world;

    if (!believes_to_lead(m) || (has_majority(w, m->node->index) && log->leader == m)) {
        m->alone_since = 0;
    } else if (m->alone_since == 0) {
        m->alone_since = w->now + world_random(w, ELECTION_MS * MS);
    } else if (w->now > m->alone_since + ELECTION_MS * MS) {
        m->leader = -1;
        member_wake(m);
    }
}

static void look_behind(struct agreed *log, struct member *m)
{
    for (const struct proposal *o = m->proposals; o != NULL; o = o->next) {
        if (!o->is_agreed && o->entry.len > 0 && is_outrun(log->world, m->node->index)) {
            m->behind_ms += BEAT_MS;
            break;
        }
    }
    if (m->behind_ms >= ELECTION_MS) {
        m->behind_ms = 0;
        agreed_depose(log->world);
    }
}

static void beat(void *arg)
{
    struct agreed *log = arg;
    struct world *w = log->world;
    int leads = alive(log->leader) && believes_to_lead(log->leader) && !log->deposed &&
                has_majority(w, log->leader->node->index);
    uint64_t patience =
        w->conf->metadata_count > 1 ? ELECTION_MS + world_random(w, ELECTION_MS) : 0;

    if (leads) {
        log->elect_at = 0;
        look_behind(log, log->leader);
    } else if (log->elect_at == 0) {
        log->elect_at = w->now + patience * MS;
    } else if (w->now >= log->elect_at) {
        elect(log);
    }
    for (uint32_t i = 0; i < w->conf->metadata_count; i++) {
        struct member *m = w->nodes[i].member;

        if (m == NULL || w->nodes[i].paused) {
            continue;
        }
        look_alone(log, m);
        if (m->proposals != NULL) {
            member_wake(m); /* some may have timed out */
        }
        if (leads && m != log->leader && hear_each_other(w, log->leader->node->index, i)) {
            tell(log, m);
        }
    }
    commit(log);
    world_after(w, BEAT_MS * MS, beat, log);
}

void agreed_depose(struct world *w)
{
    w->agreed->deposed = 1;
    w->agreed->elect_at = w->now; /* at the next beat */
}

struct node *agreed_leader(const struct world *w)
{
    return w->agreed->leader->node;
}

uint32_t agreed_voters(const struct world *w)
{
    return w->agreed->voters;
}

uint64_t agreed_term(const struct world *w)
{
    return w->agreed->term;
}

/* ---- as a plugin of kind consensus ----------------------------------------------------------- */

static int bind_fsm(void *self, const struct kvs_fsm *fsm, struct kvs_error *err)
{
    struct member *m = self;

    (void)err;
    m->fsm = *fsm;
    return 0;
}

static int submit(struct member *m, struct kvs_proposal *p, struct kvs_slice entry, uint32_t voters)
{
    struct world *w = m->log->world;
    struct proposal *o, **end = &m->proposals;
    uint64_t ready =
        w->now + MS / 2 + world_random(w, 5 * MS) + (entry.len > 0 ? m->node->log_ms * MS : 0);

    if (!m->started) {
        return KVS_ESTATE;
    }
    ready += regions_quorum_ns(w, m->node->index);
    p->loop = m->node->host->loop_current(m->node->host->ctx);
    if (!believes_to_lead(m)) {
        answer(m->node, p, KVS_ENOTLEADER);
        return 0;
    }
    while (*end != NULL) {
        if (voters != 0 && (*end)->voters != 0) { /* one change at a time */
            answer(m->node, p, KVS_EBUSY);
            return 0;
        }
        ready = entry.len > 0 && (*end)->ready > ready ? (*end)->ready : ready;
        end = &(*end)->next;
    }
    o = world_alloc(sizeof *o);
    *o = (struct proposal){.p = p,
                           .entry = entry,
                           .voters = voters,
                           .ready = ready,
                           .late = w->now + (p->timeout_ms == 0 ? PROPOSE_MS : p->timeout_ms) * MS};
    *end = o;
    world_after(w, ready - w->now, commit, m->log);
    return 0;
}

static int propose(void *self, struct kvs_proposal *p)
{
    char *copy = world_alloc(p->entry.len);

    memcpy(copy, p->entry.ptr, p->entry.len);
    return submit(self, p, kvs_slice(copy, p->entry.len), 0);
}

static int barrier(void *self, struct kvs_proposal *p)
{
    return submit(self, p, kvs_slice(NULL, 0), 0);
}

static int promote(void *self, const char *id, const char *address, uint32_t role,
                   struct kvs_proposal *p)
{
    struct member *m = self;

    (void)address;
    (void)role;
    return submit(m, p, kvs_slice(NULL, 0), m->voters | 1u << world_node(m->log->world, id)->index);
}

static int demote(void *self, const char *id, struct kvs_proposal *p)
{
    struct member *m = self;

    return submit(m, p, kvs_slice(NULL, 0),
                  m->voters & ~(1u << world_node(m->log->world, id)->index));
}

/* The next election chooses the successor, which may be the same member. */
static int transfer(void *self, const char *id, struct kvs_proposal *p)
{
    struct member *m = self;

    (void)id;
    p->loop = m->node->host->loop_current(m->node->host->ctx);
    if (m->log->leader == m) {
        agreed_depose(m->log->world);
    }
    answer(m->node, p, m->log->leader == m ? 0 : KVS_ENOTLEADER);
    return 0;
}

static int refuse(void *self, struct kvs_proposal *p)
{
    (void)self;
    (void)p;
    return KVS_ESTATE;
}

static void status(void *self, struct kvs_consensus_status *ret)
{
    const struct member *m = self;
    const struct world *w = m->log->world;

    *ret = (struct kvs_consensus_status){.state = believes_to_lead(m) ? KVS_CONSENSUS_LEADER
                                                                      : KVS_CONSENSUS_FOLLOWER,
                                         .term = m->term,
                                         .last_index = m->known,
                                         .commit_index = m->known,
                                         .applied_index = m->applied,
                                         .member_count = w->conf->metadata_count};
    (void)snprintf(ret->id, sizeof ret->id, "%s", m->node->id);
    (void)snprintf(ret->leader_id, sizeof ret->leader_id, "%s",
                   m->leader < 0 ? "" : w->nodes[m->leader].id);
    for (uint32_t i = 0; i < ret->member_count; i++) {
        (void)snprintf(ret->members[i].id, sizeof ret->members[i].id, "%s", w->nodes[i].id);
        ret->members[i].role = (m->voters >> i & 1) != 0 ? KVS_ROLE_VOTER : KVS_ROLE_STANDBY;
        ret->members[i].online = (uint32_t)hear_each_other(w, m->node->index, i);
        ret->members[i].match_index = m->known;
    }
}

static uint64_t age_ms(void *self)
{
    const struct member *m = self;

    return m->current_at == 0 ? UINT64_MAX : (m->log->world->now - m->current_at) / MS;
}

void agreed_attach(struct node *n)
{
    static const struct kvs_consensus_ops OPS = {.size = sizeof OPS,
                                                 .bind = bind_fsm,
                                                 .propose = propose,
                                                 .barrier = barrier,
                                                 .snapshot = refuse,
                                                 .member_add = promote,
                                                 .member_demote = demote,
                                                 .transfer = transfer,
                                                 .status = status,
                                                 .age_ms = age_ms};
    struct world *w = n->world;
    struct member *m = world_alloc(sizeof *m);

    if (w->agreed == NULL) {
        w->agreed = world_alloc(sizeof *w->agreed);
        w->agreed->world = w;
        w->agreed->voters = (1u << (w->conf->metadata_count - (w->conf->standbys ? 2 : 0))) - 1;
        world_after(w, BEAT_MS * MS, beat, w->agreed);
    }
    *m = (struct member){
        .node = n, .log = w->agreed, .leader = -1, .told_leader = -2, .voters = w->agreed->voters};
    n->member = m;
    if (n->host->queue_new(n->host->ctx, "consensus", 1, &m->queue, NULL) != 0) {
        world_fail(w, "no queue");
    }
    kvs_mock_add(n->mock, KVS_KIND_CONSENSUS, "agreed", &OPS, m);
}

void agreed_start(struct node *n)
{
    struct member *m = n->member;
    const struct agreed *log = m->log;

    if (log->snapshot_index > 0 && m->fsm.restore(m->fsm.arg, log->snapshot, NULL) != 0) {
        world_fail(n->world, "%s: the snapshot cannot be restored", n->id);
    }
    m->known = m->applied = log->snapshot_index;
    m->started = 1;
    if (n->world->conf->metadata_count == 1) {
        m->known = log->count; /* no other member can have agreed on anything */
        member_run(&m->work);
    }
    member_wake(m);
}
