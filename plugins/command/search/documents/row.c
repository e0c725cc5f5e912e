/* SPDX-License-Identifier: MIT
 *
 * Reads a key, and decodes its fields into a row; see documents.h. */
#include <math.h>

#include "documents.h"

#define ROW_SIZE_MAX     (1u << 30)
#define BYTES_PER_WORK   16u
#define WORD_WORK        8u
#define STEMMED_SIZE_MIN 4u /* as in Redis, a shorter word of a document is its own stem */

/* The row that is being written to step.row. */
struct draft {
    struct step *step;
    const struct schema *schema;
    const struct field *sorted;
    int is_failed;
};

/* ---- one value ------------------------------------------------------------------------------- */

static int tags_add(struct step *s, const struct field *f, struct kvs_slice text)
{
    for (int is_last = 0; !is_last;) {
        const char *end =
            f->separator.len == 0 ? NULL : memchr(text.ptr, *f->separator.ptr, text.len);
        struct kvs_slice tag = {text.ptr, end == NULL ? text.len : (size_t)(end - text.ptr)};

        is_last = end == NULL;
        text = slice_from(text, is_last ? tag.len : tag.len + 1);
        tag = f->separator.len > 0 ? blanks_trim(tag) : tag;
        if (!field_has(f, CASE_SENSITIVE)) {
            kvs_buf_clear(&s->word);
            lower_append(&s->word, tag);
            tag = kvs_buf_slice(&s->word);
        }
        if (tag.len > 0 || field_has(f, INDEX_EMPTY)) {
            kvs_buf_sized(&s->row, tag);
        }
        if (!step_check(s, &s->word) || !step_spend(s, 1 + tag.len / BYTES_PER_WORK)) {
            return 0;
        }
    }
    return 1;
}

static int word_add(const struct draft *d, const struct field *f, struct kvs_slice escaped)
{
    struct step *s = d->step;
    struct kvs_slice word, stem;

    kvs_buf_clear(&s->word);
    word_append(&s->word, escaped);
    if (!step_check(s, &s->word)) {
        return 0;
    }
    word = stem = kvs_buf_slice(&s->word);
    if (is_stop_word(d->schema, word)) {
        return 1;
    }
    if (!field_has(f, NO_STEM) && word.len >= STEMMED_SIZE_MIN &&
        !word_stem(s, d->schema->language, word, &stem)) {
        return 0;
    }
    kvs_buf_sized(&s->row, word);
    kvs_buf_sized(&s->row, kvs_slice_eq(stem, word) ? kvs_slice("", 0) : stem);
    return 1;
}

static int words_add(const struct draft *d, const struct field *f, struct kvs_slice text)
{
    const char *end_mark = text.len == 0 ? "empty" : "";

    while (text.len > 0) {
        struct kvs_slice word = word_take(&text);

        if (word.len == 0) {
            text = slice_from(text, 1);
        } else if (!word_add(d, f, word)) {
            return 0;
        }
        if (!step_spend(d->step, word.len == 0 ? 1 : WORD_WORK + word.len / BYTES_PER_WORK)) {
            return 0;
        }
    }
    kvs_buf_sized(&d->step->row, kvs_slice("", 0));
    kvs_buf_sized(&d->step->row, kvs_slice_str(end_mark));
    return 1;
}

/* Returns whether the text is a longitude and a latitude. */
static int point_add(struct kvs_buf *row, struct kvs_slice text)
{
    double longitude, latitude;
    size_t len = 0;

    text = blanks_trim(text);
    while (len < text.len && text.ptr[len] != ',' && text.ptr[len] != ' ') {
        len++;
    }
    if (len == text.len || !number_parse(kvs_slice(text.ptr, len), &longitude)) {
        return 0;
    }
    if (!number_parse(blanks_trim(slice_from(text, len + 1)), &latitude)) {
        return 0;
    }
    if (fabs(longitude) > 180 || fabs(latitude) > LATITUDE_MAX) {
        return 0;
    }
    double_put(row, longitude);
    double_put(row, latitude);
    return 1;
}

static int vector_add(struct draft *d, const struct field *f, struct kvs_slice value)
{
    struct step *s = d->step;
    char *room = kvs_buf_reserve(&s->row, vector_size(f));

    if (room == NULL) {
        return step_check(s, &s->row);
    }
    if (d->schema->is_json ? vector_of_json(f, value, room) : vector_of_bytes(f, value, room)) {
        s->row.len += vector_size(f);
    } else {
        d->is_failed = 1;
    }
    return step_spend(s, 1 + value.len / BYTES_PER_WORK);
}

static int value_add(struct draft *d, const struct field *f, struct kvs_slice text)
{
    double number;

    switch (f->type) {
    case FIELD_TAG:
        return tags_add(d->step, f, text);
    case FIELD_TEXT:
        return words_add(d, f, text);
    case FIELD_VECTOR:
        return vector_add(d, f, text);
    case FIELD_GEO:
        d->is_failed |= !point_add(&d->step->row, text);
        break;
    case FIELD_NUMERIC:
        if (number_parse(text, &number)) {
            double_put(&d->step->row, number);
        } else {
            d->is_failed = 1;
        }
    }
    return step_spend(d->step, 4);
}

/* ---- one field ------------------------------------------------------------------------------- */

/* Writes the text to sort by, for a field whose first value is this one. */
static int field_begin(const struct draft *d, const struct field *f, struct kvs_slice first)
{
    struct step *s = d->step;
    int has_text = f->type != FIELD_NUMERIC && f->type != FIELD_VECTOR;

    if (!has_text || (!field_has(f, SORTABLE) && f != d->sorted)) {
        first = kvs_slice("", 0);
    } else if (field_has(f, SORTABLE) && !field_has(f, UNNORMALIZED)) {
        kvs_buf_clear(&s->word);
        fold_append(&s->word, first);
        first = kvs_buf_slice(&s->word);
    }
    kvs_buf_varint(&s->row, 1 + first.len);
    kvs_buf_append(&s->row, first.ptr, first.len);
    return step_check(s, &s->word);
}

/* Whether a JSON value that is not null suits the field. */
static int json_suits(const struct field *f, char first)
{
    switch (f->type) {
    case FIELD_NUMERIC:
        return first == '-' || (first >= '0' && first <= '9');
    case FIELD_VECTOR:
        return first == '[';
    case FIELD_TAG:
        return first == '"' || first == 't' || first == 'f';
    default:
        return first == '"';
    }
}

static int json_field_add(struct draft *d, const struct field *f, struct kvs_slice document)
{
    struct step *s = d->step;
    size_t begin = s->row.len;
    const struct kvs_jsonpath *path = field_path(s, d->schema, f);
    struct kvs_json_values values;
    int is_present;

    if (path == NULL || !path_follow(s, path, document, &values)) {
        return 0;
    }
    is_present = values.count > 0;
    if (f->type != FIELD_VECTOR && !values_flatten(s, &values)) {
        return 0;
    }
    for (size_t i = 0; i < values.count; i++) {
        struct kvs_slice text = values.all[i];

        if (!json_suits(f, text.ptr[0])) {
            d->is_failed |= text.ptr[0] != 'n';
            continue;
        }
        if (text.ptr[0] == '"' && !json_string(s, text, &text)) {
            return 0;
        }
        if (s->row.len == begin && !field_begin(d, f, text)) {
            return 0;
        }
        if (!value_add(d, f, text)) {
            return 0;
        }
    }
    if (is_present && s->row.len == begin) { /* null, or an empty array */
        kvs_buf_u8(&s->row, 0);
    }
    return 1;
}

/* Takes the next value from the reply of HMGET. */
static int hash_field_add(struct draft *d, const struct field *f, struct kvs_slice *reply)
{
    struct kvs_resp value;

    if (!kvs_resp_next(reply, 2, &value) || value.type != KVS_RESP_STRING) {
        return 1;
    }
    return field_begin(d, f, value.text) && value_add(d, f, value.text);
}

/* ---- one key --------------------------------------------------------------------------------- */

/* A bitmap can be far longer than the memory that it takes, so the beginning is checked first. */
static int string_open(struct step *s, struct kvs_slice key, struct kvs_slice *ret,
                       int *ret_is_too_long)
{
    struct kvs_command_call *c = s->call;
    struct kvs_command_string found;
    uint64_t len = 0;

    *ret = kvs_slice(NULL, 0);
    *ret_is_too_long = 0;
    if (c->peek != NULL ? !c->peek(c, key, &found, &len) : !kvs_command_get(c, key, &found)) {
        return step_fail(s);
    }
    if (found.error.len > 0) {
        return refuse(s, "%.*s", (int)found.error.len, found.error.ptr);
    }
    if (len > found.bytes.len) {
        if (!json_may_begin(found.bytes) || len > DOCUMENT_SIZE_MAX) {
            *ret_is_too_long = json_may_begin(found.bytes);
            return step_spend(s, (uint64_t)2 * WORK_PER_US);
        }
        if (!kvs_command_get(c, key, &found)) {
            return step_fail(s);
        }
    }
    return json_open(s, found.bytes, ret) && step_spend(s, (uint64_t)2 * WORK_PER_US);
}

int document_open(struct step *s, struct kvs_slice key, struct kvs_slice *ret)
{
    return string_open(s, key, ret, &(int){0});
}

/* Yields the values of the fields, and then that of SCORE_FIELD. */
static int hash_open(struct step *s, const struct schema *schema, struct kvs_slice key,
                     struct kvs_slice *ret_values)
{
    struct kvs_slice words[3 + FIELD_COUNT_MAX];
    struct kvs_resp reply;

    words[0] = kvs_slice_str("HMGET");
    words[1] = key;
    for (uint32_t i = 0; i < schema->field_count; i++) {
        words[2 + i] = schema->fields[i].identifier;
    }
    words[2 + schema->field_count] = schema->score_field;
    if (!step_call(s, words, 2 + schema->field_count + (schema->score_field.len > 0), &reply)) {
        return 0;
    }
    *ret_values = reply.text;
    return 1;
}

static struct row *row_of(const struct step *s)
{
    return (struct row *)(void *)s->row.ptr;
}

static int end_note(struct step *s, uint32_t index)
{
    if (!step_check(s, &s->row)) {
        return 0;
    }
    if (s->row.len > ROW_SIZE_MAX) {
        return refuse(s, "ERR a document is too large for this index");
    }
    row_of(s)->size = row_of(s)->ends[index] = (uint32_t)s->row.len;
    return 1;
}

struct failure row_failure(const struct row *row)
{
    struct failure failure;

    memcpy(&failure, (const char *)row + row->ends[row->field_count], sizeof failure);
    return failure;
}

void row_failure_date(struct row *row, uint64_t time_ns)
{
    memcpy((char *)row + row->ends[row->field_count], &time_ns, sizeof time_ns);
}

static int row_fail(struct step *s, uint32_t field)
{
    const struct failure failure = {.field = field};
    struct row *row = row_of(s);

    for (uint32_t i = 1; i <= row->field_count; i++) {
        row->ends[i] = row->ends[0];
    }
    row->is_failed = 1;
    row->size = row->ends[0] + (uint32_t)sizeof failure;
    s->row.len = row->ends[0];
    kvs_buf_append(&s->row, &failure, sizeof failure);
    return step_check(s, &s->row);
}

/* Without a number in SCORE_FIELD, the score of the schema stays. */
static int score_read(struct step *s, const struct schema *schema, struct kvs_slice contents)
{
    struct kvs_json_values values = {0};
    struct kvs_resp value = {0};
    double number;

    if (!schema->is_json) {
        (void)kvs_resp_next(&contents, 2, &value); /* or it stays empty */
    } else if (schema->score_path != NULL &&
               !path_follow(s, schema->score_path, contents, &values)) {
        return 0;
    }
    if (number_parse(values.count > 0 ? values.all[0] : value.text, &number)) {
        row_of(s)->score = (float)fmin(fmax(number, 0), WEIGHT_MAX);
    }
    return 1;
}

static int fields_add(struct draft *d, struct kvs_slice contents)
{
    const struct schema *schema = d->schema;

    for (uint32_t i = 0; i < schema->field_count; i++) {
        if (schema->is_json ? !json_field_add(d, &schema->fields[i], contents)
                            : !hash_field_add(d, &schema->fields[i], &contents)) {
            return 0;
        }
        if (!end_note(d->step, i + 1)) {
            return 0;
        }
        if (d->is_failed) {
            return row_fail(d->step, i);
        }
    }
    return schema->score_field.len == 0 || score_read(d->step, schema, contents);
}

int row_read(struct step *s, const struct schema *schema, const struct kvs_command_key *key,
             const struct field *sorted, const struct row **ret)
{
    size_t head_size = offsetof(struct row, ends) + (schema->field_count + 1) * sizeof(uint32_t);
    struct draft d = {s, schema, sorted, 0};
    struct kvs_slice contents = {0};
    int is_too_long = 0;

    *ret = NULL;
    if (strcmp(key->type, schema->is_json ? "string" : "hash") != 0) {
        return step_spend(s, WORK_PER_US / 2);
    }
    if (schema->is_json ? !string_open(s, key->name, &contents, &is_too_long)
                        : !hash_open(s, schema, key->name, &contents)) {
        return 0;
    }
    if (contents.ptr == NULL && !is_too_long) {
        return 1;
    }
    kvs_buf_clear(&s->row);
    if (kvs_buf_reserve(&s->row, head_size) == NULL) {
        return step_check(s, &s->row);
    }
    s->row.len = head_size;
    *row_of(s) = (struct row){.position = key->position,
                              .expires_at_ms = key->expires_at_ms,
                              .score = (float)schema->score,
                              .field_count = (uint16_t)schema->field_count};
    kvs_buf_append(&s->row, key->position.ptr, key->position.len);
    if (!end_note(s, 0) ||
        !(is_too_long ? row_fail(s, FIELD_COUNT_MAX) : fields_add(&d, contents))) {
        return 0;
    }
    *ret = row_of(s);
    return 1;
}

int row_find(struct step *s, const struct schema *schema, struct kvs_slice position,
             const struct field *sorted, const struct row **ret)
{
    struct kvs_command_key key;

    *ret = NULL;
    if (!s->call->find(s->call, position, &key)) {
        return step_fail(s);
    }
    if (key.name.ptr == NULL) {
        return step_spend(s, WORK_PER_US / 2);
    }
    return row_read(s, schema, &key, sorted, ret);
}
