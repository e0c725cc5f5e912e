/* SPDX-License-Identifier: MIT
 *
 * Answers that a complete index has without a look at each row; see index.h. Its counts and its
 * numbers cover only listed rows, and are wrong for those that are past their deadline. */
#include "index.h"

#define PASSED_MAX 1024u /* rows that a walk through numbers may have to pass over */

int overdue_find(const struct index *index, uint64_t now_ms, struct rows *ret)
{
    struct set_walk w = set_first(&index->deadlines);

    for (ret->count = 0; w.member != NULL && set_key(&w) <= now_ms; set_next(&w)) {
        if (ret->count == ROWS_MAX) {
            return 0;
        }
        ret->all[ret->count++] = w.member;
    }
    return 1;
}

struct leading {
    const struct field *field;
    uint64_t now_ms;
    size_t wanted_count, passed_count;
    struct rows *rows;
};

static int is_done(const struct leading *l)
{
    return l->rows->count == l->wanted_count || l->passed_count > PASSED_MAX;
}

/* A row is sorted by its first number, so it is passed over at its others. */
static void member_offer(struct leading *l, const struct set_walk *w)
{
    const struct row *row = w->member;
    int leads = row->is_listed && !row_is_overdue(row, l->now_ms);

    if (leads && l->field != NULL) {
        struct kvs_reader values = row_values(row, l->field);

        leads = number_key(double_take(&values)) == set_key(w);
    }
    if (leads) {
        l->rows->all[l->rows->count++] = row;
    } else {
        l->passed_count++;
    }
}

int leading_find(const struct index *index, const struct field *f, int is_descending, size_t count,
                 uint64_t now_ms, struct rows *ret)
{
    const struct set *all = f == NULL ? &index->rows : &index->numbers[f->ordinal];
    struct leading l = {f, now_ms, count, 0, ret};
    struct set_walk w = is_descending ? set_end(all) : set_first(all);

    KVS_ASSERT(index->host, count <= ROWS_MAX && (f != NULL || !is_descending));
    ret->count = 0;
    for (; !is_descending && w.member != NULL && !is_done(&l); set_next(&w)) {
        member_offer(&l, &w);
    }
    /* Rows with equal numbers still come in the order of their positions. */
    while (is_descending && !is_done(&l) && set_back(&w)) {
        uint64_t key = set_key(&w);

        w = set_from(all, key, kvs_slice("", 0));
        for (struct set_walk equal = w;
             equal.member != NULL && set_key(&equal) == key && !is_done(&l); set_next(&equal)) {
            member_offer(&l, &equal);
        }
    }
    return ret->count == count;
}
