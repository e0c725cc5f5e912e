/* SPDX-License-Identifier: MIT
 *
 * The rows, posting lists and marks of one index; see index.h.
 *
 * A change of the lists cannot be stopped halfway, so it must be short. A row with very many terms
 * is therefore *unlisted*: every query looks at it. If memory runs out within a change, the index
 * is broken. Its sets are still sound enough to be freed, but nothing else. */
#include "index.h"

#define LISTED_TERMS_MAX 8192u
#define TERM_WORK        8u

struct kvs_slice term_name(const struct field *f, struct kvs_slice value, char room[TERM_SIZE_MAX])
{
    struct kvs_writer w = kvs_write_begin(room, TERM_SIZE_MAX);
    const size_t most = TERM_SIZE_MAX - sizeof(uint16_t);

    kvs_write_u16(&w, (uint16_t)(f == NULL ? FIELD_COUNT_MAX : f->number));
    kvs_write_bytes(&w, value.ptr, value.len < most ? value.len : most);
    return kvs_slice(room, kvs_written(&w));
}

/* Allocates a structure that begins with its name, which follows it. */
static void *named_new(const struct index *index, size_t size, struct kvs_slice name)
{
    struct kvs_slice *named = kvs_calloc(index->host, &search_memory, size + name.len);

    if (named != NULL) {
        *named = kvs_slice(memcpy((char *)named + size, name.ptr, name.len), name.len);
    }
    return named;
}

static void mark_free(const struct index *index, struct kvs_slice *mark)
{
    kvs_free(index->host, &search_memory, mark, sizeof *mark + mark->len);
}

static void term_free(const struct index *index, struct term *term)
{
    set_fini(index->host, &term->rows);
    kvs_free(index->host, &search_memory, term, sizeof *term + term->name.len);
}

struct index *index_new(const struct kvs_host *host, const struct schema *schema)
{
    struct index *index = kvs_calloc(host, &search_memory, sizeof *index + schema->stored.len);
    char *stored;

    if (index == NULL) {
        return NULL;
    }
    stored = memcpy(index + 1, schema->stored.ptr, schema->stored.len);
    index->host = host;
    index->id = schema->id;
    index->stored = kvs_slice(stored, schema->stored.len);
    for (const struct kvs_slice *p = schema->prefixes.at; p < schema->prefixes.end; p++) {
        size_t offset = p->len == 0 ? 0 : (size_t)(p->ptr - schema->stored.ptr);

        KVS_ASSERT(host, offset + p->len <= index->stored.len);
        index->prefixes[index->prefix_count++] = kvs_slice(stored + offset, p->len);
    }
    return index;
}

int index_free_some(struct index *index, size_t count)
{
    const struct kvs_host *host = index->host;

    set_fini(host, &index->unlisted);
    for (; count > 0; count--) {
        if (index->rows.count > 0) {
            struct row *row = set_pop(host, &index->rows);

            kvs_free(host, &search_memory, row, row->size);
        } else if (index->terms.count > 0) {
            term_free(index, set_pop(host, &index->terms));
        } else if (index->marks.count > 0) {
            mark_free(index, set_pop(host, &index->marks));
        } else {
            kvs_free(host, &search_memory, index, sizeof *index + index->stored.len);
            return 1;
        }
    }
    return 0;
}

/* ---- posting lists --------------------------------------------------------------------------- */

/* Visits the terms of a row. The same term may come again. */
struct term_walk {
    const struct schema *schema;
    const struct row *row;
    uint32_t next_field;
    struct kvs_reader values;
    struct kvs_slice name;
    char room[TERM_SIZE_MAX];
};

static int has_terms(const struct field *f)
{
    return f->type != FIELD_GEO && f->type != FIELD_VECTOR && !field_has(f, NO_INDEX);
}

static int term_next(struct term_walk *w)
{
    for (;;) {
        const struct field *f;
        char order[8];

        while (w->values.rest.len == 0) {
            if (w->next_field == w->schema->field_count) {
                return 0;
            }
            f = &w->schema->fields[w->next_field++];
            if (has_terms(f)) {
                w->values = row_values(w->row, f);
            }
        }
        f = &w->schema->fields[w->next_field - 1];
        if (f->type == FIELD_NUMERIC) {
            number_order(double_take(&w->values), order);
            w->name = term_name(f, kvs_slice(order, sizeof order), w->room);
            return 1;
        }
        w->name = kvs_read_sized(&w->values);
        if (f->type == FIELD_TAG || w->name.len > 0) {
            w->name = term_name(f->type == FIELD_TAG ? f : NULL, w->name, w->room);
            return 1;
        }
    }
}

static int has_too_many_terms(const struct schema *schema, const struct row *row)
{
    struct term_walk w = {.schema = schema, .row = row};
    uint32_t count = 0;

    while (row->size > LISTED_TERMS_MAX && count <= LISTED_TERMS_MAX && term_next(&w)) {
        count++;
    }
    return count > LISTED_TERMS_MAX;
}

/* Returns 0 if out of memory. */
static int posting_add(struct index *index, struct kvs_slice name, struct row *row)
{
    struct term *term = set_find(&index->terms, name);

    if (term == NULL) {
        term = named_new(index, sizeof *term, name);
        if (term == NULL) {
            return 0;
        }
        if (!set_add(index->host, &index->terms, &term->name)) {
            term_free(index, term);
            return 0;
        }
    }
    return set_add(index->host, &term->rows, &row->position);
}

static void posting_remove(struct index *index, struct kvs_slice name, const struct row *row)
{
    struct term *term = set_find(&index->terms, name);

    if (term == NULL) {
        return;
    }
    (void)set_remove(index->host, &term->rows, row->position); /* it may have come before */
    if (term->rows.count == 0) {
        term_free(index, set_remove(index->host, &index->terms, name));
    }
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* Adds a copy. Returns 0 if out of memory. */
static int row_add(struct step *s, struct index *index, const struct schema *schema,
                   const struct row *given)
{
    struct row *row = kvs_alloc(index->host, &search_memory, given->size);
    struct term_walk w = {.schema = schema, .row = row};

    if (row == NULL) {
        return 0;
    }
    memcpy(row, given, given->size);
    row->position.ptr = (const char *)&row->ends[row->field_count + 1];
    row->is_unlisted = (uint8_t)has_too_many_terms(schema, row);
    if (!set_add(index->host, &index->rows, &row->position)) {
        kvs_free(index->host, &search_memory, row, row->size);
        return 0;
    }
    if (row->is_unlisted) {
        return set_add(index->host, &index->unlisted, &row->position);
    }
    for (; term_next(&w); s->work += TERM_WORK) {
        if (!posting_add(index, w.name, row)) {
            return 0;
        }
    }
    return 1;
}

static void row_remove(struct step *s, struct index *index, const struct schema *schema,
                       struct row *row)
{
    struct term_walk w = {.schema = schema, .row = row};
    const void *removed = set_remove(index->host, &index->rows, row->position);

    KVS_ASSERT(index->host, removed == row);
    if (row->is_unlisted) {
        removed = set_remove(index->host, &index->unlisted, row->position);
        KVS_ASSERT(index->host, removed == row);
    }
    for (; !row->is_unlisted && term_next(&w); s->work += TERM_WORK) {
        posting_remove(index, w.name, row);
    }
    kvs_free(index->host, &search_memory, row, row->size);
}

static int has_same_fields(const struct row *a, const struct row *b)
{
    return a->size == b->size && a->is_failed == b->is_failed &&
           memcmp(a->ends, b->ends, a->size - offsetof(struct row, ends)) == 0;
}

void index_mark(struct index *index, struct kvs_slice position)
{
    struct kvs_slice *mark;

    if (index->is_broken || !index_covers(index, position)) {
        return;
    }
    if (set_find(&index->marks, position) != NULL) {
        return;
    }
    mark = named_new(index, sizeof *mark, position);
    if (mark == NULL) {
        index->is_broken = 1;
    } else if (!set_add(index->host, &index->marks, mark)) {
        mark_free(index, mark);
        index->is_broken = 1;
    }
}

int index_refresh(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice after, struct position *ret_position)
{
    const struct kvs_slice *mark = set_after(&index->marks, after).member;
    const struct row *fresh;
    struct kvs_slice position;
    struct row *former;

    KVS_ASSERT(index->host, !index->is_broken);
    if (mark == NULL) {
        ret_position->len = 0;
        return 1;
    }
    KVS_ASSERT(index->host, index_covers(index, *mark));
    position_set(ret_position, *mark);
    position = position_slice(ret_position);
    if (!row_find(s, schema, position, NULL, &fresh)) {
        return 0;
    }
    former = set_find(&index->rows, position);
    if (former != NULL && fresh != NULL && has_same_fields(former, fresh)) {
        former->expires_at_ms = fresh->expires_at_ms;
    } else {
        if (former != NULL) {
            row_remove(s, index, schema, former);
        }
        if (fresh != NULL && !row_add(s, index, schema, fresh)) {
            index->is_broken = 1;
        }
    }
    mark_free(index, set_remove(index->host, &index->marks, position));
    return step_spend(s, WORK_PER_US);
}

void index_extend(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice position, const struct row *row)
{
    KVS_ASSERT(index->host, !index->is_broken);
    KVS_ASSERT(index->host, !index_covers(index, position));
    position_set(&index->built, position);
    if (row != NULL && !row_add(s, index, schema, row)) {
        index->is_broken = 1;
    }
}

int index_shed(struct step *s, struct index *index, const struct schema *schema)
{
    struct kvs_slice *mark = set_last(&index->marks);
    struct row *row = set_last(&index->rows);

    KVS_ASSERT(index->host, !index->is_broken);
    if (row == NULL && mark == NULL) {
        return 0;
    }
    /* A row goes before its mark, because without that it would count as fresh. */
    if (row != NULL && (mark == NULL || kvs_slice_cmp(row->position, *mark) >= 0)) {
        row_remove(s, index, schema, row);
    } else {
        mark_free(index, set_pop(index->host, &index->marks));
    }
    mark = set_last(&index->marks);
    row = set_last(&index->rows);
    index->is_complete = 0;
    position_set(&index->built, row == NULL ? kvs_slice("", 0) : row->position);
    if (mark != NULL && !index_covers(index, *mark)) {
        position_set(&index->built, *mark);
    }
    return 1;
}
