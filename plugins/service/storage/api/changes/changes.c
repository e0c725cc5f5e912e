/* SPDX-License-Identifier: MIT
 *
 * Collects the changes of a table that follow a position; see changes.h. A request goes through
 * these phases:
 *
 *   look      every loop reads its partitions; other servers read those that have no replica here
 *   settle    if there are no changes, each loop reads again and sets watches in the same round
 *   rest      wait until a watch fires, another server has changes, or the time is up
 *   end       the loops read once more and remove their watches; then answer, or settle again
 *
 * With after=start, a copy of all items comes first, one partition after the other. Changes of the
 * partitions copied so far are returned in between. Changes of later partitions are not needed: the
 * copy will contain them.
 *
 * A client that is interrupted within a page repeats the cursor before it, but keeps the items that
 * it has got. So that it learns when they are deleted, the position of their partition must be in
 * that cursor already. That is why a page ends with finding the position of the next partition that
 * has items, instead of copying any. A live query needs none, because its pages are used whole. */
#include "api/changes/changes.h"

#define LOOK_MS 5000u /* how often to check that replicas are in touch with their leaders */
/* How long another server may wait for changes before it responds. This is short, because the call
 * goes on if a page is sent meanwhile. */
#define ASK_MS 5000u
/* What a transport keeps for a call, and for each partition in its cursors. */
#define CALL_BYTES  8192u
#define PLACE_BYTES 64u

const struct kvs_mem_tag feed_memory = {"storage.changes"};

static void visit(struct feed *f, enum feed_phase phase);
static void visited(struct kvs_task *task);

static void phase_enter(struct feed *f, enum feed_phase phase)
{
    static const uint32_t FROM[] = {
        [FEED_LOOK] = 1u << FEED_LOOK | 1u << FEED_SETTLE | 1u << FEED_END,
        [FEED_SETTLE] = 1u << FEED_LOOK | 1u << FEED_SETTLE | 1u << FEED_END,
        [FEED_REST] = 1u << FEED_SETTLE,
        [FEED_END] = 1u << FEED_SETTLE | 1u << FEED_REST,
    };

    KVS_ASSERT(f->svc->host, (FROM[phase] & 1u << f->phase) != 0);
    f->phase = phase;
}

static void on_gathered(struct gather *g)
{
    struct feed *f = KVS_CONTAINER_OF(g, struct feed, gather);

    run_last(f->svc, f->req->loop, &f->visited, visited);
}

void feed_woken(struct kvs_task *task)
{
    struct feed *f = KVS_CONTAINER_OF(task, struct feed_share, woken)->feed;

    f->is_woken = 1;
    kvs_wake(f->svc->host, &f->wait);
}

int feed_is_over(const struct feed *f)
{
    return kvs_mono_ns(f->svc->host) >= f->until_ns || kvs_canceled(f->req) || f->is_stopping;
}

uint32_t feed_fault(const struct feed *f)
{
    uint32_t fault = FEED_OK, is_silent = 0, news = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        const struct feed_share *sh = &f->shares[i];

        fault = sh->fault > fault ? sh->fault : fault;
        is_silent |= sh->is_silent;
        news |= sh->out.len > 0;
    }
    return fault != FEED_OK || news || !is_silent || f->is_first ? fault : FEED_SILENT;
}

int feed_has_news(const struct feed *f)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        n += f->shares[i].out.len > 0 || f->shares[i].fault != FEED_OK;
    }
    return n > 0 || f->has_copied || f->is_placing || (f->is_reset && f->form == FORM_PAGE);
}

static int is_page_full(const struct feed *f)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        bytes += f->shares[i].out.len;
    }
    return bytes >= f->max_bytes;
}

/* If the partition being copied is complete, selects the next one. Returns 1 if there is one. */
static int copy_turns(struct feed *f)
{
    if (f->copying == f->part_count || !f->copied->is_all) {
        return 0;
    }
    if (f->is_away) {
        f->has_copied = 1; /* the server that sent the request selects the next partition */
        return 0;
    }
    f->copying++;
    f->copied->len = f->copied->is_all = 0;
    f->has_copied = f->copying == f->part_count;
    return !f->has_copied;
}

static struct kvs_task *part_of_loop(struct gather *g, uint32_t loop)
{
    struct feed *f = KVS_CONTAINER_OF(g, struct feed, gather);

    for (uint32_t i = 0; i < f->share_count; i++) {
        struct feed_share *sh = &f->shares[i];

        if (sh->node < 0 && sh->loop == loop && sh->is_asked) {
            sh->visit.run = feed_read;
            return &sh->visit;
        }
    }
    return NULL;
}

static int needs_placing(const struct feed *f)
{
    if (f->is_live || f->is_away || (f->is_first && f->form == FORM_PAGE && !is_page_full(f))) {
        return 0;
    }
    return f->copying < f->part_count && f->parts[f->copying].from_now;
}

static void visit(struct feed *f, enum feed_phase phase)
{
    uint32_t n = 0;

    phase_enter(f, phase);
    if (!f->is_away) {
        f->is_placing = phase == FEED_LOOK && needs_placing(f);
    }
    f->is_woken = 0;
    for (uint32_t i = 0; i < f->share_count; i++) {
        struct feed_share *sh = &f->shares[i];

        sh->is_asked = sh->node < 0 ? phase != FEED_END || sh->rests
                                    : phase == FEED_LOOK && sh->call == NULL && feed_active(sh) > 0;
        n += sh->is_asked;
    }
    gather_begin(&f->gather, f->svc, n, on_gathered);
    for (uint32_t i = 0; i < f->share_count; i++) {
        struct feed_share *sh = &f->shares[i];

        if (sh->node >= 0 && sh->is_asked && feed_ask(sh, 0) != 0) {
            sh->fault = FEED_NO_MEMORY;
            gather_answered(&f->gather);
        }
    }
    gather_here(&f->gather, part_of_loop);
}

static void end_rest(struct kvs_wait *w, uint32_t why)
{
    struct feed *f = KVS_CONTAINER_OF(w, struct feed, wait);

    f->is_stopping = why == KVS_WAKE_STOPPING;
    visit(f, FEED_END);
}

static void ask_to_wait(struct feed_share *sh)
{
    const struct feed *f = sh->feed;
    uint64_t now = kvs_mono_ns(f->svc->host);
    uint64_t left = now < f->until_ns ? (f->until_ns - now) / 1000000u : 0;

    if (feed_ask(sh, left < ASK_MS ? left : ASK_MS) != 0) {
        sh->fault = FEED_NO_MEMORY; /* reported when the rest ends */
    }
}

void feed_answered(struct feed_share *sh)
{
    struct feed *f = sh->feed;

    if (f->phase == FEED_LOOK && sh->is_asked) {
        sh->is_asked = 0;
        gather_answered(&f->gather);
    } else if (f->phase == FEED_REST && feed_has_news(f)) {
        kvs_wake(f->svc->host, &f->wait);
    } else if (f->phase == FEED_REST) {
        ask_to_wait(sh);
    } /* in any other phase the next visit finds the changes */
}

static void rest(struct feed *f)
{
    const struct kvs_host *host = f->svc->host;
    uint64_t now = kvs_mono_ns(host);
    uint64_t left = now < f->until_ns ? (f->until_ns - now + 999999) / 1000000u : 0;

    phase_enter(f, FEED_REST);
    f->wait.resume = end_rest;
    kvs_suspend(host, f->req, &f->wait, left < LOOK_MS ? left : LOOK_MS);
    for (uint32_t i = 0; i < f->share_count; i++) {
        if (f->shares[i].node >= 0 && f->shares[i].call == NULL && feed_active(&f->shares[i]) > 0) {
            ask_to_wait(&f->shares[i]);
        }
    }
}

static int all_rest(const struct feed *f)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        n += f->shares[i].node < 0 && !f->shares[i].rests;
    }
    return n == 0;
}

static int somebody_rests(const struct feed *f)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        n += f->shares[i].rests;
    }
    return n > 0;
}

/* About what the request keeps besides its changes, unless it has a connection of its own. The
 * manual allows for the memory of connections, but one of gRPC can carry a thousand requests. */
static uint64_t kept_bytes_of(const struct feed *f)
{
    const struct kvs_request *req = f->req;

    if (req->transport == NULL || strcmp(req->transport, "grpc") != 0) {
        return 0;
    }
    return CALL_BYTES + sizeof *f + sizeof *f->held + sizeof *f->copied +
           (f->window != NULL ? sizeof *f->window : 0) +
           f->svc->host->loop_count * sizeof *f->shares +
           f->part_count * (sizeof *f->parts + PLACE_BYTES);
}

int feed_memory_take(struct feed *f)
{
    uint64_t bytes = f->kept_bytes == 0 ? kept_bytes_of(f) : 0;

    if (bytes != 0 && !account_listen(&f->svc->account, bytes)) {
        kvs_postpone(f->req, 503, "busy", 1000,
                     "the calls that follow changes on this server use all the memory that there "
                     "is for them: try another server, or raise memory_limit");
        return 0;
    }
    f->kept_bytes += bytes;
    return 1;
}

/* A page for another server, such as one for the archive, takes its memory only in order to wait.
 * Sets the response if it returns 0. */
static int place_take(struct feed *f)
{
    f->has_place = feed_memory_take(f) && wait_enter(f->svc, f->req);
    return (int)f->has_place;
}

static void visited(struct kvs_task *task)
{
    struct feed *f = KVS_CONTAINER_OF(task, struct feed, visited);
    int turns = copy_turns(f);

    kvs_charge(f->req);
    live_sift(f);
    if (turns && f->phase == FEED_LOOK && feed_fault(f) == FEED_OK &&
        (!is_page_full(f) || needs_placing(f))) {
        visit(f, FEED_LOOK);
    } else if (f->phase == FEED_SETTLE && !turns && all_rest(f) && !f->is_woken &&
               !feed_has_news(f) && !feed_is_over(f)) {
        rest(f);
    } else if (somebody_rests(f)) {
        visit(f, FEED_END);
    } else if (feed_has_news(f) || turns || feed_is_over(f)) {
        feed_answer(f);
    } else if (!f->has_place && !place_take(f)) {
        feed_finish(f);
    } else {
        visit(f, FEED_SETTLE);
    }
}

/* ---- start ----------------------------------------------------------------------------------- */

/* Finds or creates the share of a loop (node -1) or of another server. */
static struct feed_share *share_of(struct feed *f, int node, uint32_t loop)
{
    struct feed_share *sh = f->shares;

    while (sh < f->shares + f->share_count && (sh->node != node || sh->loop != loop)) {
        sh++;
    }
    if (sh == f->shares + f->share_count) {
        *sh = (struct feed_share){
            .feed = f, .node = node, .loop = loop, .memory.use = KVS_FOR_OUTPUT};
        kvs_buf_init(&sh->out, f->svc->host, &feed_memory);
        f->share_count++;
    }
    return sh;
}

/* The server that reads partition i: this one if it has a replica, otherwise the leader. At the
 * beginning, and after a failed attempt, it is always the leader. */
static int holder_of(const struct feed *f, const struct map *m, const struct table *t, uint32_t i)
{
    int owner = owner_of(m, t, i);

    if (t->parts[i] != NULL &&
        (f->is_away || (f->req->routing.restarts == 0 && !f->is_at_leaders))) {
        return OWNER_HERE;
    }
    return owner >= 0 && f->is_away ? OWNER_NONE : owner;
}

/* Divides the partitions into shares. Returns KVS_ENOTLEADER if a partition has neither a leader
 * nor a replica on this server. */
static int shares_make(struct feed *f, const struct table *t)
{
    const struct storage *s = f->svc;
    const struct map *m = loop_here(s)->map;
    struct kvs_arena *arena = &f->req->arena;
    size_t most = s->host->loop_count + m->node_count;
    struct feed_part **order =
        kvs_arena_alloc(arena, (f->part_count + 1) * sizeof(struct feed_part *));

    f->is_at_leaders = (uint32_t)feed_is_beginning(f);
    f->share_count = 0;
    f->shares = kvs_arena_alloc(arena, most * sizeof *f->shares);
    if (f->shares == NULL || order == NULL) {
        return KVS_ENOMEM;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        struct feed_part *d = &f->parts[i];
        int node = holder_of(f, m, t, d->partition);

        if (node == OWNER_NONE) {
            return KVS_ENOTLEADER;
        }
        d->share = share_of(f, node, node < 0 ? loop_of(s, t->id, d->partition) : f->req->loop);
        d->share->count++;
    }
    for (uint32_t i = 0; i < f->share_count; i++) {
        f->shares[i].parts = order;
        order += f->shares[i].count;
        f->shares[i].count = 0;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].share->parts[f->parts[i].share->count++] = &f->parts[i];
    }
    f->share_bytes = f->max_bytes / (f->share_count + (f->share_count == 0)) + 1;
    return 0;
}

void feed_from_start(struct feed *f)
{
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].at = (struct version){0};
        f->parts[i].from_now = 1;
    }
    f->is_first = 1;
    f->is_reset = f->is_live;
    if (f->held != NULL) {
        f->held->count = 0;
    }
    f->has_copied = f->part_count == 0 || f->window != NULL;
    if (f->window == NULL) {
        feed_copies(f, 0);
    }
}

void feed_reset(struct feed *f)
{
    const struct table *t = map_table_by_id(loop_here(f->svc)->map, f->table_id);
    uint32_t was_reset = f->is_reset; /* then the client should try again later */
    int rc;

    shares_release(f);
    feed_from_start(f);
    rc = t == NULL || was_reset ? KVS_ENOTLEADER : shares_make(f, t);
    if (rc != 0) {
        feed_refuse(f, rc == KVS_ENOMEM ? FEED_NO_MEMORY : FEED_MOVED);
    } else {
        visit(f, FEED_LOOK);
    }
}

void feed_begin(struct feed *f, const struct table *t)
{
    struct storage *s = f->svc;
    struct kvs_request *req = f->req;
    int rc = shares_make(f, t);

    if (rc == KVS_ENOTLEADER) {
        feed_release(f);
        answer_no_leader(s, req,
                         "a partition has no leader at the moment, and no replica on this server");
    } else if (rc != 0) {
        kvs_problem_code(req, rc, "out of memory");
        feed_finish(f);
    } else if (f->form != FORM_PAGE && !place_take(f)) {
        feed_finish(f);
    } else {
        visit(f, FEED_LOOK);
    }
}

/* A stream that has begun at the leaders goes on with the replicas of this server. */
static int shares_renew(struct feed *f)
{
    const struct table *t = map_table_by_id(loop_here(f->svc)->map, f->table_id);

    if (t == NULL || !f->is_at_leaders || feed_is_beginning(f)) {
        return 0;
    }
    for (uint32_t i = 0; i < f->share_count; i++) {
        feed_leave(&f->shares[i]);
        if (f->shares[i].out.len > 0) { /* it came while the last page was sent */
            return 0;
        }
    }
    return shares_make(f, t);
}

void feed_look(struct feed *f)
{
    int rc = shares_renew(f);

    if (rc != 0) {
        feed_refuse(f, rc == KVS_ENOMEM ? FEED_NO_MEMORY : FEED_MOVED);
    } else {
        visit(f, FEED_LOOK);
    }
}
