/* SPDX-License-Identifier: MIT
 *
 * U10: asks the partitions for the results of a transaction's queries; see transactions.h.
 *
 * Each partition leaves an observer. If all of them are quiet in a second round, the results were
 * all true at one moment between the rounds. A single look needs no second round. */
#include "api/scope.h"
#include "api/transactions/transactions.h"

static uint32_t look_count_of(const struct coordinator *c, const struct asked *q)
{
    return q->sight.scope.owner.ptr != NULL ? 1 : plan_table(c, q->index)->partition_count;
}

static void query_plan(struct coordinator *c, const struct asked *q)
{
    struct attempt *a = &c->attempt;
    const struct table *t = plan_table(c, q->index);
    struct kvs_slice owner = q->sight.scope.owner;

    for (uint32_t i = 0; i < look_count_of(c, q); i++) {
        struct look *look = &a->looks[a->look_count++];

        *look = (struct look){
            .party = party_make(c, t, owner.ptr != NULL ? table_partition(t, owner) : i),
            .place.index = q->index,
            .asked = q};
        look->party.places = &look->place;
        look->party.count = 1;
    }
}

void looks_plan(struct coordinator *c)
{
    size_t count = 0;

    for (uint32_t i = 0; i < c->query_count; i++) {
        if (plan_table(c, c->queries[i].index) == NULL) {
            trouble_note(c, TROUBLE_STALE);
            return;
        }
        count += look_count_of(c, &c->queries[i]);
    }
    c->attempt.looks = plan_alloc(c, count * sizeof *c->attempt.looks);
    for (uint32_t i = 0; c->attempt.looks != NULL && i < c->query_count; i++) {
        query_plan(c, &c->queries[i]);
    }
}

/* ---- the first round ------------------------------------------------------------------------- */

/* The intents of a transaction that writes stay as they are. */
static int needs_observers(const struct coordinator *c)
{
    if (c->attempt.has_yielded) {
        return 0;
    }
    return c->only_reads ? !attempt_reads_once(&c->attempt) : c->attempt.look_count > 1;
}

static uint64_t observer_of(const struct look *look)
{
    return look->party.c->attempt.id ^ (uint64_t)(look->place.index + 1) << 1;
}

static void look_begin(struct look *look, enum step_kind kind)
{
    struct coordinator *c = look->party.c;

    message_begin(c->route.svc, &look->party.message,
                  &(struct step_head){.kind = kind,
                                      .to = look->party.to,
                                      .attempt = looking_id(c),
                                      .flags = c->precedence.is_held ? STEP_HAS_PRECEDENCE : 0});
    kvs_buf_u64(&look->party.message.body, needs_observers(c) ? observer_of(look) : 0);
    c->attempt.awaited_count++;
}

void look_take(struct look *look, struct kvs_reader *in)
{
    look->examined = kvs_read_u64(in);
    look->rows = reply_keep(look->party.c, in->rest);
}

static void on_looked(struct message *m, int rc)
{
    struct party *party = (struct party *)m;

    (void)party_answered(party, STEP_LOOK, rc);
    round_end(party->c);
}

static void look_send(struct look *look)
{
    const struct coordinator *c = look->party.c;
    const struct asked *q = look->asked;
    struct kvs_buf *b = &look->party.message.body;
    int has_items = !q->sight.counts && q->if_version.ptr == NULL;

    look->rows = kvs_slice(NULL, 0);
    look_begin(look, STEP_LOOK);
    kvs_buf_varint(b, c->b->max_bytes);
    kvs_buf_varint(b, (q->sight.counts ? LOOK_COUNTS : 0) |
                          (q->sight.descending ? LOOK_DESCENDS : 0) |
                          (has_items ? LOOK_HAS_ITEMS : 0) | (q->with_value ? LOOK_HAS_VALUES : 0));
    kvs_buf_varint(b, q->sight.limit);
    slice_put(b, q->sight.forms.where);
    slice_put(b, has_items || q->sight.counts ? q->sight.forms.select : kvs_slice(NULL, 0));
    scope_put(b, &q->sight.scope);
    look->party.may_hold = (uint32_t)needs_observers(c);
    message_send(c->route.svc, &look->party.message, on_looked);
}

void looks_send(struct coordinator *c)
{
    for (uint32_t i = 0; i < c->attempt.look_count; i++) {
        look_send(&c->attempt.looks[i]);
    }
}

/* ---- the second round ------------------------------------------------------------------------ */

static void on_looked_again(struct message *m, int rc)
{
    struct party *party = (struct party *)m;

    party->may_hold = !party_answered(party, STEP_AGAIN, rc);
    round_end(party->c);
}

void looks_verify(struct coordinator *c)
{
    for (uint32_t i = 0; i < c->attempt.look_count && needs_observers(c); i++) {
        struct look *look = &c->attempt.looks[i];

        look_begin(look, STEP_AGAIN);
        message_send(c->route.svc, &look->party.message, on_looked_again);
    }
}

void looks_end(struct coordinator *c)
{
    for (uint32_t i = 0; i < c->attempt.look_count; i++) {
        struct look *look = &c->attempt.looks[i];

        if (look->party.may_hold) {
            look->party.may_hold = 0;
            look->party.to.naming = 0;
            message_tell(c->route.svc, &(struct step_head){.kind = STEP_ABORT,
                                                           .to = look->party.to,
                                                           .attempt = observer_of(look)});
        }
    }
}
