/* SPDX-License-Identifier: MIT
 *
 * The terms, posting lists and numbers of one index; see index.h.
 *
 * A change of the lists cannot be stopped halfway, so it must be short. A row with very many values
 * is therefore not listed. If memory runs out within a change, the sets are still sound enough to
 * be freed, but nothing else. */
#include "index.h"

#define LISTED_VALUES_MAX 8192u
#define VALUE_WORK        6u

struct term_name term_name(const struct field *f, struct kvs_slice value, char room[TERM_SIZE_MAX])
{
    struct kvs_writer w = kvs_write_begin(room, TERM_SIZE_MAX);
    struct term_name name = {0};

    if (f != NULL) {
        kvs_write_u8(&w, (uint8_t)f->number);
    }
    kvs_write_bytes(&w, value.ptr, value.len < TERM_TEXT_MAX ? value.len : TERM_TEXT_MAX);
    name.bytes = kvs_slice(room, kvs_written(&w));
    for (size_t i = 0; i < name.bytes.len && i < sizeof name.key; i++) {
        name.key |= (uint64_t)(uint8_t)room[i] << (56 - 8 * i);
    }
    return name;
}

const struct set *list_find(const struct index *index, enum term_kind kind, const struct field *f,
                            struct kvs_slice value)
{
    char room[TERM_SIZE_MAX];
    struct term_name name = term_name(f, value, room);
    const struct term *term = set_find(&index->terms[kind], name.key, name.bytes);

    return term == NULL ? NULL : &term->rows;
}

void term_free(const struct index *index, struct term *term)
{
    set_fini(index->host, &term->rows);
    kvs_free(index->host, &search_memory, term, sizeof *term + term->name.len);
}

/* These return 0 if out of memory. */

static int posting_add(struct index *index, struct set *terms, struct term_name name,
                       struct row *row)
{
    struct term *term = set_find(terms, name.key, name.bytes);

    if (term == NULL) {
        term = named_new(index, sizeof *term, name.bytes);
        if (term == NULL) {
            return 0;
        }
        if (!set_add(index->host, terms, name.key, &term->name)) {
            term_free(index, term);
            return 0;
        }
    }
    return set_add(index->host, &term->rows, 0, &row->position);
}

static void posting_remove(struct index *index, struct set *terms, struct term_name name,
                           const struct row *row)
{
    struct term *term = set_find(terms, name.key, name.bytes);

    if (term == NULL) {
        return;
    }
    (void)set_remove(index->host, &term->rows, 0, row->position); /* it may have come before */
    if (term->rows.count == 0) {
        term_free(index, set_remove(index->host, terms, name.key, name.bytes));
    }
}

static int posting_change(struct index *index, enum term_kind kind, const struct field *f,
                          struct kvs_slice value, struct row *row, int adds)
{
    char room[TERM_SIZE_MAX];

    if (adds) {
        return posting_add(index, &index->terms[kind], term_name(f, value, room), row);
    }
    posting_remove(index, &index->terms[kind], term_name(f, value, room), row);
    return 1;
}

/* Takes one value of the field. */
static int value_change(struct index *index, const struct field *f, struct kvs_reader *values,
                        struct row *row, int adds)
{
    struct token t;

    if (f->type == FIELD_TAG) {
        return posting_change(index, TERM_TAG, f, kvs_read_sized(values), row, adds);
    }
    if (f->type == FIELD_NUMERIC) {
        struct set *numbers = &index->numbers[f->ordinal];
        uint64_t key = number_key(double_take(values));

        if (adds) {
            return set_add(index->host, numbers, key, &row->position);
        }
        (void)set_remove(index->host, numbers, key, row->position); /* it may have come before */
        return 1;
    }
    if (!token_take(values, &t) || t.word.len == 0) {
        return 1;
    }
    index->word_counts[f->ordinal] += adds ? 1 : UINT64_MAX;
    return posting_change(index, TERM_WORD, NULL, t.word, row, adds) &&
           (t.stem.len == 0 || posting_change(index, TERM_STEM, NULL, t.stem, row, adds));
}

static int has_lists(const struct field *f)
{
    return f->type != FIELD_GEO && f->type != FIELD_VECTOR && !field_has(f, NO_INDEX);
}

int lists_change(struct step *s, struct index *index, const struct schema *schema, struct row *row,
                 int adds)
{
    index->listed_count += adds ? 1 : UINT64_MAX;
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        struct kvs_reader values = row_values(row, f);

        for (; has_lists(f) && values.rest.len > 0; s->work += VALUE_WORK) {
            if (!value_change(index, f, &values, row, adds)) {
                return 0;
            }
        }
    }
    return 1;
}

int lists_suit(const struct schema *schema, const struct row *row)
{
    uint32_t count = 0;

    for (uint32_t i = 0; row->size > LISTED_VALUES_MAX && i < schema->field_count; i++) {
        const struct field *f = &schema->fields[i];
        struct kvs_reader values = row_values(row, f);

        for (; has_lists(f) && values.rest.len > 0 && count <= LISTED_VALUES_MAX; count++) {
            (void)kvs_read_bytes(&values, f->type == FIELD_NUMERIC ? sizeof(double)
                                                                   : kvs_read_varint(&values));
        }
    }
    return count <= LISTED_VALUES_MAX;
}
