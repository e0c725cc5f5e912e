/* SPDX-License-Identifier: MIT
 *
 * The rows and marks of one index; see index.h. If memory runs out within a change, the index is
 * broken, and can only be freed. */
#include "index.h"

struct mark {
    struct kvs_slice position; /* must be first */
    uint64_t time_ns;          /* of the last change; see search_time_ns */
};

void *named_new(const struct index *index, size_t size, struct kvs_slice name)
{
    struct kvs_slice *named = kvs_calloc(index->host, &search_memory, size + name.len);

    if (named != NULL) {
        *named = kvs_slice(memcpy((char *)named + size, name.ptr, name.len), name.len);
    }
    return named;
}

static void mark_free(const struct index *index, struct mark *mark)
{
    kvs_free(index->host, &search_memory, mark, sizeof *mark + mark->position.len);
}

/* Its arrays and its schema follow it. Every partition has one, so it must be small. */
struct index *index_new(const struct kvs_host *host, const struct schema *schema)
{
    uint32_t prefix_count = (uint32_t)(schema->prefixes.end - schema->prefixes.at);
    uint32_t number_count = schema->counts[FIELD_NUMERIC], text_count = schema->counts[FIELD_TEXT];
    size_t size = sizeof(struct index) + number_count * sizeof(struct set) +
                  prefix_count * sizeof(struct kvs_slice) + text_count * sizeof(uint64_t) +
                  schema->stored.len;
    struct index *index = kvs_calloc(host, &search_memory, size);
    char *stored;

    if (index == NULL) {
        return NULL;
    }
    index->host = host;
    index->size = size;
    index->id = schema->id;
    index->prefixes = (struct kvs_slice *)(index->numbers + number_count);
    index->word_counts = (uint64_t *)(index->prefixes + prefix_count);
    stored = memcpy(index->word_counts + text_count, schema->stored.ptr, schema->stored.len);
    index->stored = kvs_slice(stored, schema->stored.len);
    for (const struct kvs_slice *p = schema->prefixes.at; p < schema->prefixes.end; p++) {
        size_t offset = p->len == 0 ? 0 : (size_t)(p->ptr - schema->stored.ptr);

        KVS_ASSERT(host, offset + p->len <= index->stored.len);
        index->prefixes[index->prefix_count++] = kvs_slice(stored + offset, p->len);
    }
    for (; index->number_count < number_count; index->number_count++) {
        index->numbers[index->number_count].has_keys = 1;
    }
    for (int i = 0; i < TERM_KIND_COUNT; i++) {
        index->terms[i].has_keys = 1;
    }
    index->deadlines.has_keys = 1;
    kvs_buf_init(&index->built, host, &search_memory);
    index->counted = index->built;
    return index;
}

/* Returns 0 if nothing is left but the index itself. */
static int member_free(struct index *index)
{
    const struct kvs_host *host = index->host;
    struct row *row = set_pop(host, &index->rows);

    if (row != NULL) {
        kvs_free(host, &search_memory, row, row->size);
        return 1;
    }
    for (int i = 0; i < TERM_KIND_COUNT; i++) {
        if (index->terms[i].count > 0) {
            term_free(index, set_pop(host, &index->terms[i]));
            return 1;
        }
    }
    if (index->marks.count > 0) {
        mark_free(index, set_pop(host, &index->marks));
        return 1;
    }
    if (index->number_count > 0) {
        set_fini(host, &index->numbers[--index->number_count]);
        return 1;
    }
    return 0;
}

int index_free_some(struct index *index, size_t count)
{
    set_fini(index->host, &index->unlisted);
    set_fini(index->host, &index->deadlines);
    for (; count > 0; count--) {
        if (!member_free(index)) {
            kvs_buf_fini(&index->built);
            kvs_buf_fini(&index->counted);
            kvs_free(index->host, &search_memory, index, index->size);
            return 1;
        }
    }
    return 0;
}

void index_position_set(struct index *index, struct kvs_buf *to, struct kvs_slice position)
{
    kvs_buf_clear(to);
    kvs_buf_append(to, position.ptr, position.len);
    index->is_broken |= to->failed;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* Returns 0 if out of memory. */
static int deadline_set(struct index *index, struct row *row, uint64_t expires_at_ms)
{
    if (row->expires_at_ms != 0) {
        (void)set_remove(index->host, &index->deadlines, row->expires_at_ms, row->position);
    }
    row->expires_at_ms = expires_at_ms;
    return expires_at_ms == 0 ||
           set_add(index->host, &index->deadlines, expires_at_ms, &row->position);
}

/* Adds a copy. Returns 0 if out of memory. A failed row matters only if it may cease to be so. */
static int row_add(struct step *s, struct index *index, const struct schema *schema,
                   const struct row *given, uint64_t time_ns)
{
    struct row *row = kvs_alloc(index->host, &search_memory, given->size);

    if (row == NULL) {
        return 0;
    }
    memcpy(row, given, given->size);
    row->position.ptr = (const char *)&row->ends[row->field_count + 1];
    row->is_listed = !row->is_failed && lists_suit(schema, row);
    if (row->is_failed) {
        row_failure_date(row, time_ns);
    }
    if (!set_add(index->host, &index->rows, 0, &row->position)) {
        kvs_free(index->host, &search_memory, row, row->size);
        return 0;
    }
    if (row->is_listed) {
        row->expires_at_ms = 0;
        return deadline_set(index, row, given->expires_at_ms) &&
               lists_change(s, index, schema, row, 1);
    }
    return (row->is_failed && row->expires_at_ms == 0) ||
           set_add(index->host, &index->unlisted, 0, &row->position);
}

static void row_remove(struct step *s, struct index *index, const struct schema *schema,
                       struct row *row)
{
    const void *removed = set_remove(index->host, &index->rows, 0, row->position);

    KVS_ASSERT(index->host, removed == row);
    if (row->is_listed) { /* a removal needs no memory */
        (void)deadline_set(index, row, 0);
        (void)lists_change(s, index, schema, row, 0);
    } else {
        (void)set_remove(index->host, &index->unlisted, 0, row->position);
    }
    kvs_free(index->host, &search_memory, row, row->size);
}

static int has_same_lists(const struct row *former, const struct row *fresh)
{
    return former->is_listed && !fresh->is_failed && former->size == fresh->size &&
           memcmp(former->ends, fresh->ends, former->size - offsetof(struct row, ends)) == 0;
}

const struct row *index_row(const struct index *index, struct kvs_slice position, uint64_t now_ms)
{
    const struct row *row = set_find(&index->rows, 0, position);

    return row == NULL || row_is_overdue(row, now_ms) ||
                   set_find(&index->marks, 0, position) != NULL
               ? NULL
               : row;
}

void index_mark(struct index *index, struct kvs_slice position, uint64_t time_ns)
{
    struct mark *mark;

    if (index->is_broken || !index_covers(index, position)) {
        return;
    }
    mark = set_find(&index->marks, 0, position);
    if (mark == NULL) {
        mark = named_new(index, sizeof *mark, position);
        if (mark != NULL && !set_add(index->host, &index->marks, 0, &mark->position)) {
            mark_free(index, mark);
            mark = NULL;
        }
    }
    if (mark == NULL) {
        index->is_broken = 1;
    } else {
        mark->time_ns = time_ns;
    }
}

int index_refresh(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice after, struct position *ret_position)
{
    const struct mark *mark = set_after(&index->marks, 0, after).member;
    const struct row *fresh;
    struct kvs_slice position;
    struct row *former;

    KVS_ASSERT(index->host, !index->is_broken);
    if (mark == NULL) {
        ret_position->len = 0;
        return 1;
    }
    KVS_ASSERT(index->host, index_covers(index, mark->position));
    position_set(ret_position, mark->position);
    position = position_slice(ret_position);
    if (!row_find(s, schema, position, NULL, &fresh)) {
        return 0;
    }
    former = set_find(&index->rows, 0, position);
    if (former != NULL && fresh != NULL && has_same_lists(former, fresh)) {
        former->score = fresh->score;
        index->is_broken |= !deadline_set(index, former, fresh->expires_at_ms);
    } else {
        if (former != NULL) {
            row_remove(s, index, schema, former);
        }
        index->is_broken |= fresh != NULL && !row_add(s, index, schema, fresh, mark->time_ns);
    }
    mark_free(index, set_remove(index->host, &index->marks, 0, position));
    return step_spend(s, WORK_PER_US);
}

void index_extend(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice position, const struct row *row)
{
    KVS_ASSERT(index->host, !index->is_broken);
    KVS_ASSERT(index->host, !index_covers(index, position));
    index_position_set(index, &index->built, position);
    if (row != NULL && !row_add(s, index, schema, row, 0)) {
        index->is_broken = 1;
    }
}

int index_shed(struct step *s, struct index *index, const struct schema *schema)
{
    struct kvs_slice *mark = set_last(&index->marks);
    struct row *row = set_last(&index->rows);

    if (index->is_broken || (row == NULL && mark == NULL)) {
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
    index_position_set(index, &index->built, row == NULL ? kvs_slice("", 0) : row->position);
    if (mark != NULL && !index_covers(index, *mark)) {
        index_position_set(index, &index->built, *mark);
    }
    return 1;
}
