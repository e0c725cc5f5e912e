/* SPDX-License-Identifier: MIT
 *
 * Looks after the notes that a failover or a lost message has left behind; see transactions.h. A
 * decision is delivered (T4). For an intent, its home is asked (T6). */
#include <inttypes.h>

#include "api/transactions/transactions.h"

struct question {
    struct message message; /* must be first */
    struct storage *svc;
    struct address asker;
    uint64_t attempt;
};

struct visit {
    struct storage *svc;
    const struct table *table;
    uint32_t partition;
};

static void intents_remove(struct storage *s, const struct address *at, uint64_t attempt)
{
    message_tell(s, &(struct step_head){.kind = STEP_ABORT, .to = *at, .attempt = attempt});
}

static void on_answer(struct message *m, int rc)
{
    struct question *q = (struct question *)m;
    struct kvs_reader in;

    if (reply_open(m, rc, &in) == REPLY_NO) {
        intents_remove(q->svc, &q->asker, q->attempt);
    }
    kvs_free(q->svc->host, &transaction_memory, q, sizeof *q);
}

static void intent_look(const struct visit *v, const struct note_view *note)
{
    struct storage *s = v->svc;
    const struct map *m = loop_here(s)->map;
    const struct table *home = map_table_of_lineage(m, note->home_id);
    const struct address here = address_of(v->table, v->partition);
    struct question *q;

    if (home == NULL && lineage_is_gone(m, note->home_id)) {
        KVS_LOG(s->host, KVS_LOG_WARN, "intent_abandoned",
                "table=%s partition=%" PRIu32 " transaction=%016" PRIx64
                " cause='the table that decides it was deleted' effect='its writes to this "
                "partition are dropped'",
                v->table->name, v->partition, note->attempt);
        intents_remove(s, &here, note->attempt);
        return;
    }
    q = home == NULL ? NULL : kvs_alloc(s->host, &transaction_memory, sizeof *q);
    if (q == NULL) {
        return;
    }
    *q = (struct question){.svc = s, .asker = here, .attempt = note->attempt};
    message_begin(s, &q->message,
                  &(struct step_head){.kind = STEP_ASK,
                                      .to = address_of(home, table_partition(home, note->home_key)),
                                      .attempt = note->attempt});
    message_send(s, &q->message, on_answer);
}

static void note_look(void *visit, const struct note_view *note)
{
    const struct visit *v = visit;
    const struct address here = address_of(v->table, v->partition);

    if (note->decision.ptr != NULL) {
        delivery_join(v->svc, &here, note->attempt, note->decision, NULL);
    } else {
        intent_look(v, note);
    }
}

void transactions_look_at(const struct table *t, const struct part *part)
{
    partition_holds_upkeep(part->partition);
    if (t->parent_id == 0) {
        partition_notes_due(part->partition, note_look,
                            &(struct visit){part->svc, t, part->number});
    }
}

void transactions_look(struct loop *l)
{
    messages_look(l);
    deliveries_look(l);
    scans_look(l);
}
