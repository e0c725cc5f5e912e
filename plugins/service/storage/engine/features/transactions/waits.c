/* SPDX-License-Identifier: MIT
 *
 * Decides who has to wait for whom, and gives those who wait their turn; see holds.h.
 *
 * A writer waits for all its items at once, behind those who came earlier. So within a partition,
 * nobody waits in a circle, and nobody starves. Its turn is a reservation, which lasts until its
 * task has run. A reader waits only for intents that are older than itself, so it needs no turn.
 *
 * There is one exception to the order. If callers give up before their turn, the others in a long
 * queue are about to do so, too, and every turn would be wasted. While that lasts, a transaction
 * that arrives goes first. */
#include "features/transactions/transactions_private.h"

#define QUEUE_MAX       2048u /* writers of one item; each one walks past the others */
#define QUEUE_MIN       128u  /* the limit after an overload */
#define TURNS_PER_PLACE 8u    /* by which that limit grows */
#define STANDING_MS     200u  /* a younger queue is always served in its order */
#define RIVALS_SOUGHT   8u    /* at so many held items; each means a walk through the operations */
/* A wait that is given up outweighs so many turns, and four of them change the order. */
#define GIVEN_UP_WEIGHT 8u
#define IMPATIENT       (4u * GIVEN_UP_WEIGHT)

static void task_post(const struct partition *p, struct holder *h)
{
    if (h->task != NULL) {
        kvs_post(p->host, p->host->loop_current(p->host->ctx), h->task);
        h->task = NULL;
    }
}

static uint64_t owner_new(const struct partition *p)
{
    uint64_t owner;

    p->host->random(p->host->ctx, &owner, sizeof owner);
    return owner | 1;
}

/* ---- who is in the way ----------------------------------------------------------------------- */

/* Whoever wants items. Its number is UINT64_MAX unless it waits already. */
struct wish {
    uint64_t owner, number;
    uint32_t is_plain;
};

static const struct holder *obstacle_at(const struct partition *p, const struct wish *w,
                                        uint64_t word)
{
    int passes_claims = w->is_plain && (word & HOLD_WRITES) == 0, is_reserved = 0;
    const struct holder *reservation = NULL, *writer = NULL;

    for (const struct hold *h = hold_first(p, word); h != NULL; h = hold_next(h)) {
        const struct holder *other = h->holder;
        int clashes = ((h->word | word) & HOLD_WRITES) != 0;

        if (other->kind == HOLDER_INTENT && clashes) {
            return other;
        }
        if (other->owner == w->owner) {
            is_reserved |= other->kind == HOLDER_RESERVATION;
        } else if (clashes && other->kind == HOLDER_RESERVATION) {
            reservation = other;
        } else if (clashes && other->kind == HOLDER_WRITER && other->number < w->number) {
            writer = other;
        }
    }
    if (passes_claims) {
        return NULL;
    }
    return reservation != NULL || is_reserved ? reservation : writer;
}

static const struct holder *obstacle_of(const struct partition *p, const struct wish *w,
                                        struct kvs_slice holds)
{
    const struct holder *found = NULL;

    if (!w->is_plain && holder_count(p, HOLDER_BARRIER) > 0) {
        return TAILQ_EMPTY(&p->holds->notes) ? TAILQ_FIRST(&p->holds->claims)
                                             : TAILQ_FIRST(&p->holds->notes);
    }
    for (size_t at = 0; at + sizeof(uint64_t) <= holds.len; at += sizeof(uint64_t)) {
        const struct holder *h = obstacle_at(p, w, kvs_get_u64(holds.ptr + at));

        if (h != NULL && h->kind == HOLDER_INTENT) {
            return h;
        }
        found = found != NULL ? found : h;
    }
    return found;
}

int partition_is_free(struct partition *p, uint64_t owner, const struct write_op *ops,
                      uint32_t count)
{
    const struct wish w = {owner, UINT64_MAX, 0};

    for (uint32_t i = 0; p->holds != NULL && i < count; i++) {
        if (obstacle_at(p, &w, hold_of(&ops[i])) != NULL) {
            return 0;
        }
    }
    return 1;
}

static int has_check(const struct write_op *ops, uint32_t count, uint64_t word)
{
    for (uint32_t i = 0; i < count; i++) {
        if (ops[i].kind == WRITE_CHECK && (hold_of(&ops[i]) | HOLD_WRITES) == word) {
            return 1;
        }
    }
    return 0;
}

int partition_has_rival(struct partition *p, uint64_t owner, const struct write_op *ops,
                        uint32_t count)
{
    const struct wish w = {owner, UINT64_MAX, 0};
    uint32_t held_count = 0;

    for (uint32_t i = 0; p->holds != NULL && i < count && held_count < RIVALS_SOUGHT; i++) {
        uint64_t word = hold_of(&ops[i]);

        if ((word & HOLD_WRITES) == 0 || obstacle_at(p, &w, word) == NULL) {
            continue;
        }
        if (has_check(ops, count, word)) {
            return 1;
        }
        held_count++;
    }
    return 0;
}

int partition_has_intents(const struct partition *p)
{
    return holder_count(p, HOLDER_INTENT) > 0;
}

/* ---- turns ----------------------------------------------------------------------------------- */

static int is_next(const struct partition *p, const struct holder *h)
{
    const struct wish w = {h->owner, h->number, h->is_plain};

    if (!h->is_plain && holder_count(p, HOLDER_BARRIER) > 0) {
        return 0;
    }
    for (uint32_t i = 0; i < h->count; i++) {
        if (obstacle_at(p, &w, h->holds[i].word) != NULL) {
            return 0;
        }
    }
    return 1;
}

/* Returns whether the holder is a writer that has now got its turn. */
static int turn_give(struct partition *p, struct holder *h)
{
    if (h->kind != HOLDER_WRITER || !is_next(p, h)) {
        return 0;
    }
    p->holds->impatience -= p->holds->impatience > 0;
    p->holds->queue_cut -= p->holds->queue_cut > 0;
    p->holds->counts[HOLDER_WRITER]--;
    p->holds->counts[HOLDER_RESERVATION]++;
    h->kind = HOLDER_RESERVATION;
    h->due_ns = kvs_mono_ns(p->host) + RESERVED_MS_MAX * NS_PER_MS;
    task_post(p, h);
    return 1;
}

/* A request that a client has repeated shares the turn of the one that it has given up. */
static void writer_look(struct partition *p, struct holder *h)
{
    if (!turn_give(p, h)) {
        return;
    }
    for (const struct hold *same = hold_first(p, h->owner); same != NULL; same = hold_next(same)) {
        (void)turn_give(p, same->holder);
    }
}

/* Nobody passes a writer of the item, except those who have reserved it, or only get it. They are
 * so few that they may wait for the upkeep. */
static void writers_look(struct partition *p, uint64_t word)
{
    for (const struct hold *h = hold_first(p, word); h != NULL; h = hold_next(h)) {
        int is_last = h->holder->kind == HOLDER_WRITER && (h->word & HOLD_WRITES) != 0;

        writer_look(p, h->holder);
        if (is_last) {
            return;
        }
    }
}

static int may_pass(const struct partition *p, const struct holder *h)
{
    if (!h->is_plain) {
        return holder_find(p, HOLDER_RESERVATION, h->owner) != NULL;
    }
    for (uint32_t i = 0; i < h->count; i++) {
        if ((h->holds[i].word & HOLD_WRITES) == 0) {
            return 1;
        }
    }
    return holder_count(p, HOLDER_BARRIER) > 0;
}

static void all_writers_look(struct partition *p)
{
    for (struct holder *h = TAILQ_FIRST(&p->holds->claims); h != NULL; h = TAILQ_NEXT(h, link)) {
        writer_look(p, h);
    }
}

void holder_end(struct partition *p, struct holder *h)
{
    struct holder *reader;

    holder_unlink(p, h);
    task_post(p, h);
    while ((h->kind == HOLDER_INTENT || h->kind == HOLDER_CLAIM) &&
           holder_count(p, HOLDER_READER) > 0 &&
           (reader = holder_find(p, HOLDER_READER, h->owner)) != NULL) {
        task_post(p, reader);
        holder_free(p, reader);
    }
    for (uint32_t i = 0; i < h->count && holder_count(p, HOLDER_WRITER) > 0; i++) {
        writers_look(p, h->holds[i].word);
    }
    if (h->kind == HOLDER_BARRIER && holder_count(p, HOLDER_BARRIER) == 0) {
        all_writers_look(p);
    }
    holder_discard(p, h);
}

static void given_up_note(struct partition *p)
{
    if (p->holds != NULL && p->holds->impatience < 2 * IMPATIENT) {
        p->holds->impatience += GIVEN_UP_WEIGHT;
    }
}

void partition_turn_pass(struct partition *p, uint64_t owner)
{
    struct holder *h = holder_find(p, HOLDER_RESERVATION, owner);

    if (h != NULL) {
        given_up_note(p);
        holder_end(p, h);
    }
}

void partition_release_expect(struct partition *p, uint64_t owner)
{
    struct holder *h;

    if (hold_first(p, owner) != NULL) {
        return;
    }
    h = holder_new(p, HOLDER_RELEASE, owner, kvs_slice(NULL, 0));
    if (h != NULL) {
        h->due_ns = h->since_ns + HOLD_WAIT_MS * NS_PER_MS;
    }
}

void partition_release(struct partition *p, uint64_t owner, uint64_t keep_ms)
{
    struct hold *next = owner == 0 ? NULL : hold_first(p, owner);

    while (next != NULL) {
        struct holder *h = next->holder;
        int is_own = next == &h->name && h->owner == owner;
        int stops_waiting = is_own && h->kind == HOLDER_WRITER && keep_ms == 0;

        next = hold_next(next);
        if (stops_waiting) {
            h->wait->is_released = 1;
            given_up_note(p);
        }
        if (is_own && h->kind == HOLDER_RESERVATION && keep_ms != 0) {
            h->due_ns = kvs_mono_ns(p->host) + keep_ms * NS_PER_MS;
        } else if (is_own && h->kind > HOLDER_DECISION && h->kind != HOLDER_RELEASE &&
                   (h->task == NULL || stops_waiting)) {
            holder_end(p, h);
            next = hold_first(p, owner);
        }
    }
}

void holds_wake(struct partition *p)
{
    while (p->holds != NULL && !TAILQ_EMPTY(&p->holds->claims)) {
        task_post(p, TAILQ_FIRST(&p->holds->claims));
        holder_free(p, TAILQ_FIRST(&p->holds->claims));
    }
}

void partition_holds_upkeep(struct partition *p)
{
    uint64_t now_ns = kvs_mono_ns(p->host);

    if (p->holds == NULL) {
        return;
    }
    /* The end of a claim frees no other one. */
    for (struct holder *h = TAILQ_FIRST(&p->holds->claims), *next; h != NULL; h = next) {
        next = TAILQ_NEXT(h, link);
        if (h->due_ns <= now_ns) {
            holder_end(p, h);
        }
    }
    /* Only those who may pass others. To look at all would take the square of their number. */
    for (struct holder *h = TAILQ_FIRST(&p->holds->claims); h != NULL; h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_WRITER && may_pass(p, h)) {
            writer_look(p, h);
        }
    }
    if (p->holds->hold_count == 0) {
        holds_free(p);
    }
}

/* ---- waiting --------------------------------------------------------------------------------- */

/* Only a leader makes requests wait. Otherwise they go on, and are sent elsewhere. */
static int may_hold(const struct partition *p)
{
    return p->holds != NULL && takes_writes(&p->log) && !p->log.closing;
}

static enum hold_turn turn_now(struct partition *p, struct hold_wait *w)
{
    if (w->since_ns != 0 || w->horizon != 0) {
        partition_release(p, w->owner, 0);
        *w = (struct hold_wait){0};
    }
    return TURN_NOW;
}

static enum hold_turn turn_missed(struct partition *p, struct hold_wait *w,
                                  const struct holder *obstacle)
{
    struct intent intent = {0};

    if (obstacle->kind == HOLDER_INTENT) {
        intent = intent_of(obstacle->note);
    }
    w->home_id = intent.home_id;
    w->home_key = intent.home_key;
    partition_release(p, w->owner, 0);
    return TURN_MISSED;
}

/* The holder that waits has this kind, owner and holds. */
static enum hold_turn turn_later(struct partition *p, struct hold_wait *w,
                                 const struct holder *obstacle, const struct holder *like,
                                 struct kvs_slice holds)
{
    uint64_t now_ns = kvs_mono_ns(p->host), due_ns;
    struct holder *h;

    w->since_ns = w->since_ns != 0 ? w->since_ns : now_ns | 1;
    due_ns = w->since_ns + HOLD_WAIT_MS * NS_PER_MS;
    h = now_ns >= due_ns ? NULL : holder_new(p, like->kind, like->owner, holds);
    if (h == NULL) {
        return turn_missed(p, w, obstacle);
    }
    batch_hurry(&p->log); /* it may remove the intent */
    h->is_plain = like->is_plain;
    h->task = like->task;
    h->wait = w;
    h->due_ns = due_ns;
    return TURN_LATER;
}

enum hold_turn partition_await_write(struct partition *p, struct hold_wait *w,
                                     const struct write_op *ops, uint32_t count,
                                     struct kvs_task *task)
{
    const struct holder *obstacle;
    enum hold_turn turn;
    struct kvs_buf holds;

    if (KVS_LIKELY(!may_hold(p))) {
        return turn_now(p, w);
    }
    kvs_buf_init(&holds, p->host, &storage_other);
    holds_put(&holds, ops, count); /* without memory, the write finds the intents itself */
    obstacle = obstacle_of(p, &(struct wish){w->owner, UINT64_MAX, 1}, kvs_buf_slice(&holds));
    if (obstacle == NULL) {
        turn = turn_now(p, w);
    } else {
        w->owner = w->owner != 0 ? w->owner : owner_new(p);
        w->horizon = UINT64_MAX;
        turn = turn_later(
            p, w, obstacle,
            &(struct holder){.kind = HOLDER_WRITER, .owner = w->owner, .is_plain = 1, .task = task},
            kvs_buf_slice(&holds));
    }
    kvs_buf_fini(&holds);
    return turn;
}

/* The longest and the oldest queue among some items. */
struct queue {
    uint32_t length;
    uint64_t since_ns;
};

static struct queue queue_of(const struct partition *p, struct kvs_slice holds)
{
    struct queue q = {0, UINT64_MAX};

    for (size_t at = 0; at + sizeof(uint64_t) <= holds.len; at += sizeof(uint64_t)) {
        uint32_t length = 0;

        for (const struct hold *h = hold_first(p, kvs_get_u64(holds.ptr + at)); h != NULL;
             h = hold_next(h)) {
            if (h->holder->kind == HOLDER_WRITER) {
                length++;
                q.since_ns = h->holder->since_ns < q.since_ns ? h->holder->since_ns : q.since_ns;
            }
        }
        q.length = length > q.length ? length : q.length;
    }
    return q;
}

static enum hold_turn queue_join(struct partition *p, struct hold_wait *w,
                                 const struct holder *obstacle, const struct holder *like,
                                 struct kvs_slice holds)
{
    const struct queue q = queue_of(p, holds);
    int goes_first = p->holds->impatience >= IMPATIENT && q.length > 0 &&
                     kvs_mono_ns(p->host) - q.since_ns > STANDING_MS * NS_PER_MS;
    enum hold_turn turn;
    struct holder *h;

    /* Under overload, a long queue only costs time that the turns need. Its limit grows again with
     * the turns, so that a constant number of callers ends up waiting in order. */
    if (goes_first || q.length >= QUEUE_MAX) {
        p->holds->queue_cut = (QUEUE_MAX - QUEUE_MIN) * TURNS_PER_PLACE;
    }
    if (q.length >= QUEUE_MAX - p->holds->queue_cut / TURNS_PER_PLACE) {
        return turn_missed(p, w, obstacle);
    }
    turn = turn_later(p, w, obstacle, like, holds);
    if (turn == TURN_LATER && goes_first) {
        h = TAILQ_LAST(&p->holds->claims, holder_list);
        KVS_ASSERT(p->host, h->wait == w);
        holder_put_first(p, h);
        writer_look(p, h);
    }
    return turn;
}

enum hold_turn partition_reserve(struct partition *p, struct hold_wait *w, uint64_t owner,
                                 struct kvs_slice holds, struct kvs_task *task)
{
    const struct holder *obstacle;
    struct holder *h;

    if (!takes_writes(&p->log) || p->log.closing) {
        return turn_now(p, w);
    }
    h = holder_find(p, HOLDER_RELEASE, owner);
    if (h != NULL) {
        holder_free(p, h);
        w->is_released = 1;
    }
    if (w->is_released) {
        return TURN_MISSED;
    }
    obstacle = obstacle_of(p, &(struct wish){owner, UINT64_MAX, 0}, holds);
    if (obstacle != NULL && task == NULL) {
        return TURN_MISSED;
    }
    if (obstacle != NULL) {
        return queue_join(p, w, obstacle,
                          &(struct holder){.kind = HOLDER_WRITER, .owner = owner, .task = task},
                          holds);
    }
    /* If it has waited, its turn is the reservation. Without memory, there is none. */
    h = w->since_ns != 0 ? NULL : holder_new(p, HOLDER_RESERVATION, owner, holds);
    if (h != NULL) {
        h->due_ns = h->since_ns + RESERVED_MS_MAX * NS_PER_MS;
    }
    return turn_now(p, w);
}

enum hold_turn reader_wait(struct partition *p, struct hold_wait *w, const struct holder *intent,
                           struct kvs_task *task)
{
    return turn_later(p, w, intent,
                      &(struct holder){.kind = HOLDER_READER, .owner = intent->owner, .task = task},
                      kvs_slice(NULL, 0));
}

static int has_writes(const struct holder *h)
{
    for (uint32_t i = 0; i < h->count; i++) {
        if ((h->holds[i].word & HOLD_WRITES) != 0) {
            return 1;
        }
    }
    return 0;
}

static const struct holder *intent_first(const struct partition *p, uint64_t horizon,
                                         int must_write)
{
    for (const struct holder *h = TAILQ_FIRST(&p->holds->notes); h != NULL;
         h = TAILQ_NEXT(h, link)) {
        if (h->kind == HOLDER_INTENT && intent_is_before(p, h, horizon) &&
            (!must_write || has_writes(h))) {
            return h;
        }
    }
    return NULL;
}

enum hold_turn partition_await_read(struct partition *p, struct hold_wait *w,
                                    const struct write_op *ops, uint32_t count,
                                    struct kvs_task *task)
{
    const struct holder *intent = NULL;

    if (KVS_LIKELY(!may_hold(p) || holder_count(p, HOLDER_INTENT) == 0)) {
        return turn_now(p, w);
    }
    w->horizon = w->horizon != 0 ? w->horizon : horizon_now(p->host);
    if (ops == NULL) {
        intent = intent_first(p, w->horizon, 1);
    }
    for (uint32_t i = 0; intent == NULL && ops != NULL && i < count; i++) {
        intent = intent_at(p, hold_of(&ops[i]), w->horizon);
    }
    return intent == NULL ? turn_now(p, w) : reader_wait(p, w, intent, task);
}

enum hold_turn partition_await_calm(struct partition *p, struct hold_wait *w, struct kvs_task *task)
{
    const struct holder *intent = may_hold(p) ? intent_first(p, UINT64_MAX, 0) : NULL;
    struct holder *barrier;

    if (KVS_LIKELY(intent == NULL)) {
        return turn_now(p, w);
    }
    w->owner = w->owner != 0 ? w->owner : owner_new(p);
    if (holder_find(p, HOLDER_BARRIER, w->owner) == NULL) {
        barrier = holder_new(p, HOLDER_BARRIER, w->owner, kvs_slice(NULL, 0));
        if (barrier != NULL) {
            barrier->due_ns = barrier->since_ns + HOLD_WAIT_MS * NS_PER_MS;
        }
    }
    return reader_wait(p, w, intent, task);
}
