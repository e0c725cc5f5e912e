/* SPDX-License-Identifier: MIT
 *
 * T4, T5: has the intents of a committed decision applied, and then replaces the decision with its
 * response; see transactions.h.
 *
 * Anybody may deliver a committed decision, and any number of times. So a delivery goes on for its
 * recipients if the home gets another leader, which begins its own. */
#include "api/transactions/transactions.h"
#include "kvs/levels.h"

struct delivery {
    LIST_ENTRY(delivery) link;
    struct storage *svc;
    struct address home;
    uint64_t attempt;
    struct kvs_arena arena;
    struct decision decision;
    struct vote *votes; /* these three have decision.vote_count elements */
    struct version *firsts;
    uint8_t *is_confirmed;
    uint32_t confirmed_count, shipment_count; /* the latter are under way */
    LIST_HEAD(, recipient) recipients;
};

/* A message for neighbouring votes, which belong to one partition. */
struct shipment {
    struct message message; /* must be first */
    struct delivery *delivery;
    uint32_t begin, end;
};

int lineage_is_gone(const struct map *m, uint32_t first_id)
{
    return first_id < m->next_table_id && !m->is_set_back &&
           map_table_of_lineage(m, first_id) == NULL;
}

static struct partition *home_of(const struct delivery *d)
{
    const struct table *t;
    struct partition *p = part_here(d->svc, d->home.table_id, d->home.partition, &t);

    return p != NULL && partition_role(p) == PARTITION_LEADER ? p : NULL;
}

static void recipient_end(struct recipient *r, const struct version *firsts, uint32_t count)
{
    LIST_REMOVE(r, link);
    r->done(r, firsts, count);
}

static void delivery_free(struct delivery *d)
{
    LIST_REMOVE(d, link);
    kvs_arena_fini(&d->arena);
    kvs_free(d->svc->host, &transaction_memory, d, sizeof *d);
}

static void delivery_finish(struct delivery *d)
{
    struct partition *p = home_of(d);
    struct kvs_buf response;

    kvs_buf_init(&response, d->svc->host, &transaction_memory);
    response_fill(d->decision.response, d->firsts, d->decision.vote_count, &response);
    if (p != NULL && !response.failed) {
        /* Otherwise the upkeep finds the decision again. */
        (void)partition_conclude(p, d->attempt, &d->decision.name, kvs_buf_slice(&response));
    }
    kvs_buf_fini(&response);
    while (!LIST_EMPTY(&d->recipients)) {
        recipient_end(LIST_FIRST(&d->recipients), d->firsts, d->decision.vote_count);
    }
    delivery_free(d);
}

/* ---- shipments ------------------------------------------------------------------------------- */

static void vote_confirm(struct delivery *d, uint32_t i, struct version first)
{
    d->firsts[i] = first;
    d->is_confirmed[i] = 1;
    d->confirmed_count++;
}

static void shipment_end(struct delivery *d)
{
    if (--d->shipment_count == 0 && d->confirmed_count == d->decision.vote_count) {
        delivery_finish(d);
    }
}

static void on_applied(struct message *m, int rc)
{
    struct shipment *sh = (struct shipment *)m;
    struct delivery *d = sh->delivery;
    struct kvs_reader in;

    if (reply_open(m, rc, &in) == REPLY_DONE) {
        for (uint32_t i = sh->begin; i < sh->end; i++) {
            struct version first = {.epoch = kvs_read_u32(&in)};

            first.offset = kvs_read_u64(&in);
            if (!in.failed) {
                vote_confirm(d, i, first);
            }
        }
    }
    kvs_free(d->svc->host, &transaction_memory, sh, sizeof *sh);
    shipment_end(d);
}

static uint8_t flags_of(const struct delivery *d)
{
    int may_ride =
        LIST_EMPTY(&d->recipients) && loop_here(d->svc)->map->feature_level >= KVS_LEVEL_RIDERS;

    return (uint8_t)((d->decision.name.key.ptr != NULL ? APPLY_REMEMBERS : 0) |
                     (may_ride ? APPLY_MAY_RIDE : 0));
}

/* Sends the votes of one partition from `begin` on. Returns where they end. */
static uint32_t shipment_send(struct delivery *d, const struct table *t, uint32_t begin)
{
    uint32_t partition = table_partition(t, d->votes[begin].partition_key), end = begin;
    struct shipment *sh = kvs_alloc(d->svc->host, &transaction_memory, sizeof *sh);
    struct kvs_buf *b;

    if (sh == NULL) {
        return begin + 1;
    }
    message_begin(d->svc, &sh->message,
                  &(struct step_head){STEP_APPLY, address_of(t, partition), d->attempt, 0, 0, 0});
    b = &sh->message.body;
    kvs_buf_u64(b, d->decision.time_ms);
    kvs_buf_u64(b, d->decision.tables);
    kvs_buf_u8(b, flags_of(d));
    do {
        vote_put(b, &d->votes[end++]);
    } while (end < d->decision.vote_count && !d->is_confirmed[end] &&
             d->votes[end].table_id == t->first_id &&
             table_partition(t, d->votes[end].partition_key) == partition);
    sh->delivery = d;
    sh->begin = begin;
    sh->end = end;
    d->shipment_count++;
    message_send(d->svc, &sh->message, on_applied);
    return end;
}

/* May free the delivery. */
static void delivery_send(struct delivery *d)
{
    const struct map *m = loop_here(d->svc)->map;

    d->shipment_count++;
    for (uint32_t i = 0; i < d->decision.vote_count;) {
        uint32_t first_id = d->votes[i].table_id;
        const struct table *t = d->is_confirmed[i] ? NULL : map_table_of_lineage(m, first_id);

        if (!d->is_confirmed[i] && t == NULL && lineage_is_gone(m, first_id)) {
            vote_confirm(d, i, (struct version){0});
        }
        i = t == NULL ? i + 1 : shipment_send(d, t, i);
    }
    shipment_end(d);
}

/* ---- deliveries ------------------------------------------------------------------------------ */

static int delivery_fill(struct delivery *d, struct kvs_slice decision)
{
    struct kvs_reader in;
    size_t count;

    decision.ptr = kvs_arena_strdup(&d->arena, decision);
    if (decision.ptr == NULL || decision_read(decision, &d->decision) != 0) {
        return 0;
    }
    count = d->decision.vote_count + 1;
    d->votes = kvs_arena_alloc(&d->arena, count * sizeof *d->votes);
    d->firsts = kvs_arena_calloc(&d->arena, count * sizeof *d->firsts);
    d->is_confirmed = kvs_arena_calloc(&d->arena, count);
    if (d->votes == NULL || d->firsts == NULL || d->is_confirmed == NULL) {
        return 0;
    }
    in = kvs_read_begin(d->decision.votes);
    for (uint32_t i = 0; i < d->decision.vote_count; i++) {
        d->votes[i] = vote_take(&in);
    }
    return 1;
}

static struct delivery *delivery_new(struct loop *l, const struct address *home, uint64_t attempt,
                                     struct kvs_slice decision)
{
    struct delivery *d = kvs_alloc(l->svc->host, &transaction_memory, sizeof *d);

    if (d == NULL) {
        return NULL;
    }
    *d = (struct delivery){.svc = l->svc, .home = *home, .attempt = attempt};
    kvs_arena_init(&d->arena, l->svc->host, NULL, 0);
    LIST_INSERT_HEAD(&l->deliveries, d, link);
    if (!delivery_fill(d, decision)) {
        delivery_free(d);
        return NULL;
    }
    return d;
}

void delivery_join(struct storage *s, const struct address *home, uint64_t attempt,
                   struct kvs_slice decision, struct recipient *r)
{
    struct loop *l = &s->loops[s->host->loop_current(s->host->ctx)];
    struct delivery *d = LIST_FIRST(&l->deliveries);
    int is_new;

    while (d != NULL && d->attempt != attempt) {
        d = LIST_NEXT(d, link);
    }
    is_new = d == NULL;
    if (is_new && l->upkeep != NULL) {
        d = delivery_new(l, home, attempt, decision);
    }
    if (r != NULL && d == NULL) {
        r->done(r, NULL, 0);
    } else if (r != NULL) {
        r->since_ns = kvs_mono_ns(s->host);
        LIST_INSERT_HEAD(&d->recipients, r, link);
    }
    if (is_new && d != NULL) {
        delivery_send(d);
    }
}

void deliveries_look(struct loop *l)
{
    uint64_t now_ns = kvs_mono_ns(l->svc->host);
    int has_ended = l->upkeep == NULL;

    for (struct delivery *d = LIST_FIRST(&l->deliveries), *next; d != NULL; d = next) {
        next = LIST_NEXT(d, link);
        for (struct recipient *r = LIST_FIRST(&d->recipients), *after; r != NULL; r = after) {
            after = LIST_NEXT(r, link);
            if (has_ended || now_ns - r->since_ns > WRITE_WAIT_MS * UINT64_C(1000000)) {
                recipient_end(r, NULL, 0);
            }
        }
        if (d->shipment_count > 0) {
            continue;
        }
        if (has_ended || (LIST_EMPTY(&d->recipients) && home_of(d) == NULL)) {
            delivery_free(d);
        } else {
            delivery_send(d);
        }
    }
}
