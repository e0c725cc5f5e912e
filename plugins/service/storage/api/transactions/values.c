/* SPDX-License-Identifier: MIT
 *
 * U16: finds the operations of a transaction that take a value of a unique index which another item
 * has at its end; see transactions.h.
 *
 * The parties report all such values of the items that they write. So a value is in use if it is
 * reported for two items, or if an item has it that the transaction does not write. */
#include "api/transactions/transactions.h"

/* The new values in one table. */
struct table_seek {
    struct seek seek; /* must be first */
    struct coordinator *c;
    struct takings takings;
};

void values_take(struct party *party, struct kvs_reader *in)
{
    struct coordinator *c = party->c;
    struct kvs_reader values = kvs_read_begin(kvs_read_sized(in));

    while (values.rest.len > 0) {
        uint64_t op = kvs_read_varint(&values);
        struct taking one = {.is_new = kvs_read_u8(&values), .table_id = party->to.table_id};

        one.value = kvs_read_sized(&values);
        if (op >= party->count || unique_value_of(one.value).secondary_id == 0) {
            kvs_read_fail(in);
            return;
        }
        one.op = party->places[op].index;
        if (takings_add(&c->attempt.takings, one) != 0) {
            trouble_code(c, KVS_ENOMEM);
            return;
        }
    }
}

static void duplicate_note(struct coordinator *c, const struct taking *one)
{
    const struct table *t = plan_table(c, one->op);
    uint32_t id = unique_value_of(one->value).secondary_id;

    for (uint32_t i = 0; t != NULL && i < t->secondary_count; i++) {
        if (t->secondaries[i].id == id) {
            const char *text = duplicate_text(&t->secondaries[i], &c->attempt.arena);

            trouble_fail_at(c, (struct failure){.index = one->op,
                                                .result = WRITE_DUPLICATE,
                                                .detail = kvs_slice_str(text)});
            return;
        }
    }
    trouble_note(c, TROUBLE_STALE); /* the index is gone */
}

static void on_sought(struct seek *seek)
{
    struct table_seek *ts = (struct table_seek *)seek;
    struct coordinator *c = ts->c;

    if (seek->trouble == TROUBLE_ERROR) {
        trouble_problem(c, seek->problem, seek->detail);
    } else {
        trouble_note(c, seek->trouble == TROUBLE_NEW_LEADER ? TROUBLE_STALE : seek->trouble);
    }
    /* A value that is taken stays so, whoever else wants it. But without its intents, the attempt
     * cannot tell its own items from others. */
    for (uint32_t i = 0; !c->attempt.has_yielded && i < ts->takings.count; i++) {
        if (ts->takings.all[i].state == TAKING_TAKEN) {
            duplicate_note(c, &ts->takings.all[i]);
        }
    }
    round_end(c);
}

static void table_seek(struct coordinator *c, struct taking *all, uint32_t count)
{
    struct attempt *a = &c->attempt;
    const struct table *t = plan_table(c, all->op);
    struct table_seek *ts = kvs_arena_xcalloc(&a->arena, sizeof *ts);

    if (t == NULL || t->id != all->table_id) {
        trouble_note(c, TROUBLE_STALE);
        return;
    }
    ts->c = c;
    ts->takings =
        (struct takings){.arena = &a->arena, .all = all, .count = count, .sorted_count = count};
    ts->seek = (struct seek){.svc = c->route.svc,
                             .id = looking_id(c),
                             .takings = &ts->takings,
                             .own = NO_PARTITION,
                             .done = on_sought};
    a->awaited_count++;
    seek_begin(&ts->seek, t);
}

static int are_equal(const struct taking *a, const struct taking *b)
{
    return a->table_id == b->table_id && kvs_slice_eq(a->value, b->value);
}

/* Keeps one of each new value. Items that have shared a value before may go on doing so (U19). */
static void values_sift(struct coordinator *c, struct takings *k)
{
    struct taking first = {0};
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < k->count; i++) {
        const struct taking one = k->all[i];

        if (i == 0 || !are_equal(&first, &one)) {
            first = one;
            k->all[kept_count] = one;
            kept_count += one.is_new;
        } else if (one.op != first.op && (one.is_new || first.is_new)) {
            duplicate_note(c, one.is_new ? &one : &first);
        }
    }
    k->count = kept_count;
}

void values_seek(struct coordinator *c)
{
    struct takings *k = &c->attempt.takings;

    takings_sort(k);
    values_sift(c, k);
    for (uint32_t begin = 0, end = 1; begin < k->count; end++) {
        if (end == k->count || k->all[end].table_id != k->all[begin].table_id) {
            table_seek(c, &k->all[begin], end - begin);
            begin = end;
        }
    }
}
