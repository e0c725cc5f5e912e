/* SPDX-License-Identifier: MIT
 *
 * R27: what a leader has sent to a follower that has several requests under way; see fetch.h, and
 * lanes.c for the follower. None of this counts for a commit: only positions acknowledge records.
 *
 * Responses leave at an even pace, so that a burst of writes does not use up all requests, and
 * leave the next write waiting for a whole round trip.
 *
 * Large responses are left to the fetcher, which has one request at a time. On a narrow link they
 * would be overtaken or seem lost, and be sent again. */
#include "replica/fetch.h"

#define TURNS_PER_TRIP 5u
#define BURST          (LANE_COUNT + 1 - TURNS_PER_TRIP) /* responses that may leave at once */
#define LOST_NS        1000000000u /* records that are not acknowledged by then are sent again */

/* The offset from which a request with this position gets records. */
static uint64_t pipe_next(const struct replica *r, uint64_t offset, uint64_t now_ns)
{
    uint64_t has = timing_at_least(offset, r->match);

    return now_ns - r->pipe.sent_ns < LOST_NS ? timing_at_least(has, r->pipe.sent) : has;
}

static int is_for_fetcher(const struct fetch *f, const struct replica *r)
{
    return f->is_lane && r->match < r->pipe.large_end;
}

static int has_unclaimed(const struct fetch *f, const struct part *part, const struct replica *r,
                         uint64_t offset, uint64_t now_ns)
{
    if (is_for_fetcher(f, r)) {
        return 0;
    }
    return partition_sealed(part->partition) >
           timing_at_least(pipe_next(r, offset, now_ns), r->pipe.claimed);
}

/* Returns 0 if the request may take the records now, and then claims them; or else when it may. */
static uint64_t pipe_claim(const struct part *part, struct replica *r, uint64_t trip_ns,
                           uint64_t now_ns)
{
    uint64_t early_ns = (BURST - 1) * trip_ns / TURNS_PER_TRIP;

    if (r->pipe.turn_ns > now_ns + early_ns) {
        return r->pipe.turn_ns - early_ns;
    }
    r->pipe.claimed = partition_sealed(part->partition);
    return 0;
}

/* Called for each position of a response, with the batches that it has for that one. */
static void pipe_answered(struct part *part, struct replica *r, struct kvs_slice batches,
                          uint64_t trip_ns, uint64_t now_ns)
{
    struct pipe *p = &r->pipe;

    p->turn_ns = timing_at_most(timing_at_least(p->turn_ns, now_ns) + trip_ns / TURNS_PER_TRIP,
                                now_ns + trip_ns);
    for (size_t at = 0; at < batches.len; at += kvs_batch_size(batches.ptr + at)) {
        p->sent = fetch_batch_end(batches.ptr + at);
        p->sent_ns = now_ns;
    }
    if (p->claimed > pipe_next(r, 0, now_ns)) {
        part_progress(part); /* the response has no room for all of them */
    }
    p->claimed = 0;
}

/* The requests that follow a lost response all ask for this, within one round trip. */
static void pipe_again(struct replica *r, uint64_t trip_ns, uint64_t now_ns)
{
    if (now_ns - r->pipe.again_ns > trip_ns) {
        r->pipe.again_ns = now_ns;
        r->pipe.sent = 0;
    }
}

/* ---- the positions of a request -------------------------------------------------------------- */

/* The follower, if this position of a piped request may skip what others have got; or NULL. */
static struct replica *piped_of(const struct fetch_share *sh, const struct part *part,
                                const struct fetch_position *at)
{
    struct fetch_entry e;

    if (!sh->fetch->is_piped || !leads_at(part, at) || at->offset == 0 ||
        diverges(part->partition, at, &e)) {
        return NULL;
    }
    return lead_in_sync(part, sh->fetch->id, sh->fetch->node_epoch);
}

/* A later request may have acknowledged more. */
static void piped_confirm(const struct fetch *f, struct part *part, const struct replica *r,
                          const struct fetch_position *at)
{
    lead_fetched(part, f->id, f->node_epoch, timing_at_least(at->offset, r->match), f->flags);
}

/* A visit of a piped request before its last one. Positions that cannot be piped are answered at
 * once, and lanes ignore them. */
static void piped_look(struct fetch_share *sh, const struct fetch_position *at)
{
    const struct fetch *f = sh->fetch;
    struct part *part = part_of(sh, at);
    struct replica *r = piped_of(sh, part, at);
    uint64_t now_ns = kvs_mono_ns(f->svc->host);

    if (!f->has_looked && !f->is_lane && leads_at(part, at)) {
        waits_fetched(part, f->id, f->is_idle);
    }
    if (r == NULL) {
        sh->is_due |= !f->is_lane && !is_ahead(part, at);
        return;
    }
    if (!f->has_looked) {
        piped_confirm(f, part, r, at);
    }
    if (!f->has_looked && (f->flags & FETCH_AGAIN) != 0) {
        pipe_again(r, f->trip_ns, now_ns);
    }
    if (!f->has_looked && f->shrink != SHRINK_NONE) {
        lead_asked_to_shrink(part, at->offset, f->shrink);
    }
    sh->hw_news |= !f->is_lane && partition_hw(part->partition) > at->hw;
    if (has_unclaimed(f, part, r, at->offset, now_ns)) {
        uint64_t turn_ns = pipe_claim(part, r, f->trip_ns, now_ns);

        sh->is_due |= turn_ns == 0;
        sh->turn_ns = sh->turn_ns == 0 ? turn_ns : timing_at_most(sh->turn_ns, turn_ns);
    }
}

/* Its last visit. The recent batches have all that is not committed, except just after an election.
 * Then the position gets the ordinary answer, and this returns 0. */
static int piped_answer(struct fetch_share *sh, struct part *part, struct replica *r,
                        const struct fetch_position *at)
{
    const struct fetch *f = sh->fetch;
    struct partition *p = part->partition;
    uint64_t now_ns = kvs_mono_ns(f->svc->host), from = pipe_next(r, at->offset, now_ns);
    struct fetch_entry e = {.stream = at->stream, .leader_epoch = part->leader_epoch};
    size_t where = entry_room(sh), begun = sh->out.len;
    struct kvs_slice batches = {0};
    int rc = 0;

    if ((sh->given < f->share_bytes || sh->given == 0) && !is_for_fetcher(f, r)) {
        rc = partition_fetch(p, from, sh->each, &sh->out);
    }
    if (rc == 0 && sh->out.len > begun) {
        size_t size;

        batches = kvs_slice(sh->out.ptr + begun, sh->out.len - begun);
        size = fetch_batches_limit(&batches, sh->each);

        if (sh->given + size >= LANE_BYTES) {
            r->pipe.large_end = partition_sealed(p);
        }
        if (is_for_fetcher(f, r)) {
            batches.len = size = 0;
        }
        sh->given += size;
    }
    pipe_answered(part, r, batches, f->trip_ns, now_ns);
    sh->out.len = where;
    if (rc == KVS_ENOTFOUND && !f->is_lane) {
        return 0;
    }
    piped_confirm(f, part, r, at);
    e.hw = partition_hw(p);
    e.leo = partition_leo(p);
    if (batches.len > 0 || e.hw > at->hw) {
        sh->out.len = begun + batches.len;
        put_entry(sh, &e, where);
    }
    if (sh->lent_until_ns != 0) {
        sh->lent_until_ns = timing_at_most(sh->lent_until_ns, lead_lend(part, f->id));
    }
    return 1;
}

int pipe_visit(struct fetch_share *sh, const struct fetch_position *at)
{
    struct part *part = part_of(sh, at);
    struct replica *r;

    if (!sh->final) {
        piped_look(sh, at);
        return 1;
    }
    r = piped_of(sh, part, at);
    return (r != NULL && piped_answer(sh, part, r, at)) || sh->fetch->is_lane;
}

int pipe_has_news(const struct fetch_share *sh)
{
    uint64_t now_ns = kvs_mono_ns(sh->fetch->svc->host);

    for (uint32_t i = 0; sh->turn_ns == 0 && i < sh->count; i++) {
        const struct fetch_position *at = &sh->fetch->at[sh->first + i];
        const struct part *part = part_of(sh, at);
        const struct replica *r = piped_of(sh, part, at);

        if (r != NULL ? has_unclaimed(sh->fetch, part, r, at->offset, now_ns)
                      : !sh->fetch->is_lane && !is_ahead(part, at)) {
            return 1;
        }
    }
    return 0;
}
