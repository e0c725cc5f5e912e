/* SPDX-License-Identifier: MIT
 *
 * Decides whether a row matches a query; see query.h. Posting lists only propose rows to this. */
#include <math.h>
#include <stdlib.h>

#include "query.h"

#define EARTH_RADIUS_M     6372797.560856
#define RADIANS_PER_DEGREE 0.017453292519943295
#define BYTES_PER_WORK     64u
#define MANY_WORDS         6u  /* from which a query uses the vocabulary of a row */
#define VALUE_GAP          100 /* in words, between the values of a JSON array */

/* ---- patterns -------------------------------------------------------------------------------- */

static size_t character_size(struct kvs_slice text)
{
    size_t size = 1;

    while (size < text.len && (text.ptr[size] & 0xc0) == 0x80) {
        size++;
    }
    return size;
}

/* A star matches any text, and a question mark one character. Only the last star is tried again. */
static int wildcard_matches(struct step *s, struct kvs_slice pattern, struct kvs_slice text)
{
    struct kvs_slice star_pattern = {0}, star_text = {0};

    while (text.len > 0 && step_spend(s, 1)) {
        size_t at = pattern.len > 1 && pattern.ptr[0] == '\\' ? 1 : 0;

        if (pattern.len > 0 && pattern.ptr[0] == '*') {
            star_pattern = pattern = slice_from(pattern, 1);
            star_text = text;
        } else if (pattern.len > 0 && pattern.ptr[0] == '?') {
            pattern = slice_from(pattern, 1);
            text = slice_from(text, character_size(text));
        } else if (pattern.len > 0 && pattern.ptr[at] == text.ptr[0]) {
            pattern = slice_from(pattern, at + 1);
            text = slice_from(text, 1);
        } else if (star_pattern.ptr != NULL) {
            pattern = star_pattern;
            text = star_text = slice_from(star_text, character_size(star_text));
        } else {
            return 0;
        }
    }
    while (pattern.len > 0 && pattern.ptr[0] == '*') {
        pattern = slice_from(pattern, 1);
    }
    return pattern.len == 0;
}

static int text_contains(struct step *s, struct kvs_slice text, struct kvs_slice part)
{
    for (; text.len > part.len; text = slice_from(text, 1)) {
        if (has_prefix(text, part)) {
            return 1;
        }
        if (!step_spend(s, text.len % 8 == 0 ? 1 + part.len / BYTES_PER_WORK : 0)) {
            return 0;
        }
    }
    return has_prefix(text, part);
}

int pattern_matches(struct step *s, const struct node *n, struct kvs_slice text)
{
    switch (n->pattern) {
    case EXACT:
        return kvs_slice_eq(text, n->text);
    case BEGINS:
        return has_prefix(text, n->text);
    case ENDS:
        return text.len >= n->text.len &&
               kvs_slice_eq(slice_from(text, text.len - n->text.len), n->text);
    case CONTAINS:
        return text_contains(s, text, n->text);
    default:
        return wildcard_matches(s, n->text, text);
    }
}

/* ---- texts ----------------------------------------------------------------------------------- */

/* By FNV-1a. A collision costs only time. */
uint16_t word_digest(struct kvs_slice word)
{
    uint32_t hash = 2166136261u;

    for (size_t i = 0; i < word.len; i++) {
        hash = (hash ^ (uint8_t)word.ptr[i]) * 16777619u;
    }
    return (uint16_t)(1 + hash % (DIGEST_COUNT - 1));
}

const struct vocabulary *vocabulary_of(struct step *s, const struct query *q, const struct row *row,
                                       struct vocabulary *room)
{
    if (q->word_count < MANY_WORDS) {
        return NULL;
    }
    *room = (struct vocabulary){0};
    for (uint32_t i = 0; i < q->schema->field_count; i++) {
        const struct field *f = &q->schema->fields[i];
        struct kvs_reader text = row_values(row, f);
        struct token t;

        while (f->type == FIELD_TEXT && token_take(&text, &t) && step_spend(s, 1)) {
            uint16_t of_word = word_digest(t.word), of_stem = word_digest(t.stem);

            room->bits[of_word / 64] |= UINT64_C(1) << of_word % 64;
            room->bits[of_stem / 64] |= UINT64_C(1) << of_stem % 64;
        }
    }
    return room;
}

static int word_matches(struct step *s, const struct node *n, const struct field *f,
                        const struct token *t)
{
    if (t->word.len == 0) {
        return 0;
    }
    if (n->pattern == EXACT ? kvs_slice_eq(t->word, n->text) : pattern_matches(s, n, t->word)) {
        return 1;
    }
    return n->stem.len > 0 && !field_has(f, NO_STEM) &&
           (kvs_slice_eq(n->stem, t->stem) || kvs_slice_eq(n->stem, t->word));
}

/* Whether the text begins with these words. */
static int words_follow(struct step *s, const struct node *word, struct kvs_reader text)
{
    struct token t;

    for (; word != NULL; word = word->next) {
        if (!token_take(&text, &t) || !kvs_slice_eq(t.word, word->text) || !step_spend(s, 1)) {
            return 0;
        }
    }
    return 1;
}

static int field_has_text(struct step *s, const struct node *n, const struct field *f,
                          struct kvs_reader text)
{
    struct token t;

    if (!step_spend(s, text.rest.len / 32)) {
        return 0;
    }
    while (token_take(&text, &t)) {
        if (n->kind == NODE_WORD && word_matches(s, n, f, &t)) {
            return 1;
        }
        if (n->kind == NODE_PHRASE && kvs_slice_eq(t.word, n->first->text) &&
            words_follow(s, n->first->next, text)) {
            return 1;
        }
        if (n->kind == NODE_EMPTY_TEXT && t.word.len == 0 && t.stem.len > 0) {
            return field_has(f, INDEX_EMPTY);
        }
    }
    return 0;
}

static int text_matches(struct step *s, const struct schema *schema, const struct node *n,
                        const struct row *row)
{
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct field *f = &schema->fields[i];

        if (scope_has(n->scope, i) && field_has_text(s, n, f, row_values(row, f))) {
            return 1;
        }
    }
    return 0;
}

/* ---- SLOP and INORDER ------------------------------------------------------------------------ */

/* For a word, or an OR of words. */
static int place_matches(struct step *s, struct node *operand, const struct field *f,
                         const struct token *t)
{
    for (const struct node *n = node_first(operand); n != NULL; n = node_next(n, operand)) {
        if (n->kind == NODE_WORD && scope_has(n->scope, f->number) && word_matches(s, n, f, t)) {
            return 1;
        }
        if (!step_spend(s, 1)) {
            return 0;
        }
    }
    return 0;
}

/* In order, places[i] is the latest place at which the operands up to i can have begun. Otherwise
 * it is the latest place of the operand i. Places count from 1. */
static int field_has_near(struct step *s, struct nearness wanted, struct node *const *operands,
                          uint32_t count, const struct field *f, struct kvs_reader text)
{
    int64_t places[NEAR_COUNT_MAX] = {0}, at = 0;
    struct token t;

    while (token_take(&text, &t) && !s->has_failed) {
        int64_t begin;

        at += t.word.len > 0 ? 1 : VALUE_GAP;
        for (uint32_t i = count; i-- > 0;) {
            if (place_matches(s, operands[i], f, &t)) {
                places[i] = wanted.is_ordered && i > 0 ? places[i - 1] : at;
            }
        }
        begin = at;
        for (uint32_t i = 0; i < count; i++) {
            begin = places[i] < begin ? places[i] : begin;
        }
        if (begin > 0 && (wanted.slop < 0 || at - begin + 1 - count <= wanted.slop)) {
            return 1;
        }
    }
    return 0;
}

/* For an AND whose operands all match. Its words must be near each other within one field. */
static int words_are_near(struct step *s, const struct schema *schema, const struct node *n,
                          const struct row *row)
{
    struct node *operands[NEAR_COUNT_MAX];
    uint32_t count = 0;

    if (n->nearness.slop < 0 && !n->nearness.is_ordered) {
        return 1;
    }
    for (struct node *child = n->first; child != NULL; child = child->next) {
        if (child->is_positional) {
            KVS_ASSERT(s->search->host, count < NEAR_COUNT_MAX);
            operands[count++] = child;
        }
    }
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (f->type == FIELD_TEXT &&
            field_has_near(s, n->nearness, operands, count, f, row_values(row, f))) {
            return 1;
        }
    }
    return 0;
}

/* ---- other fields ---------------------------------------------------------------------------- */

/* By the haversine formula. */
static double meters_between(const struct node *center, double longitude, double latitude)
{
    double across = sin((longitude - center->longitude) * RADIANS_PER_DEGREE / 2);
    double along = sin((latitude - center->latitude) * RADIANS_PER_DEGREE / 2);
    double scale = cos(latitude * RADIANS_PER_DEGREE) * cos(center->latitude * RADIANS_PER_DEGREE);

    return 2 * EARTH_RADIUS_M * asin(fmin(1, sqrt(along * along + scale * across * across)));
}

/* Takes one value of the field. */
static int value_matches(struct step *s, const struct node *n, struct kvs_reader *values)
{
    double number;

    if (n->kind == NODE_TAGS) {
        struct kvs_slice tag = kvs_read_sized(values);

        return n->tag_count == 1
                   ? kvs_slice_eq(tag, n->tags[0])
                   : bsearch(&tag, n->tags, n->tag_count, sizeof tag, slices_compare) != NULL;
    }
    if (n->kind == NODE_TAG) {
        return pattern_matches(s, n, kvs_read_sized(values));
    }
    number = double_take(values);
    if (n->kind == NODE_NUMBER) {
        return number >= n->low && number <= n->high;
    }
    return meters_between(n, number, double_take(values)) <= n->high;
}

int row_distance(struct step *s, const struct node *n, const struct row *row, double *ret)
{
    struct kvs_reader values = row_values(row, n->field);
    int has_vector = values.rest.len > 0;

    *ret = (double)INFINITY;
    while (values.rest.len > 0 && step_spend(s, 1 + n->text.len / (4 * (size_t)BYTES_PER_WORK))) {
        const char *vector = kvs_read_bytes(&values, n->text.len).ptr;
        double distance;

        KVS_ASSERT(s->search->host, !values.failed);
        distance = vector_distance(
            n->field, vector, n->text.ptr,
            s->next_row == NULL ? vector : s->next_row + (vector - (const char *)row));
        *ret = distance < *ret ? distance : *ret;
    }
    return has_vector;
}

static int leaf_matches(struct step *s, const struct schema *schema, const struct node *n,
                        const struct row *row)
{
    struct kvs_reader values;
    double distance;

    if (n->kind == NODE_ALL || n->kind == NODE_OPTIONAL || n->kind == NODE_NONE) {
        return n->kind != NODE_NONE;
    }
    if (n->field == NULL) {
        return text_matches(s, schema, n, row);
    }
    if (field_has(n->field, NO_INDEX)) {
        return 0; /* as in Redis, such a field is only for sorting */
    }
    if (n->kind == NODE_MISSING) {
        return row_field(row, n->field).len == 0;
    }
    if (n->kind == NODE_VECTOR) {
        return row_distance(s, n, row, &distance) && distance <= n->high;
    }
    values = row_values(row, n->field);
    while (values.rest.len > 0 && step_spend(s, 1)) {
        if (value_matches(s, n, &values)) {
            return 1;
        }
    }
    return 0;
}

int query_matches(struct step *s, const struct query *q, const struct row *row)
{
    struct vocabulary room;

    if (q->root == NULL || row->is_failed) {
        return 0;
    }
    return q->root->kind == NODE_ALL ||
           node_matches(s, q->schema, q->root, row, vocabulary_of(s, q, row, &room));
}

int node_matches(struct step *s, const struct schema *schema, const struct node *root,
                 const struct row *row, const struct vocabulary *vocabulary)
{
    const struct node *n = root;

    while (step_spend(s, 1)) {
        int is_match;

        while (n->kind == NODE_AND || n->kind == NODE_OR || n->kind == NODE_NOT) {
            n = n->first;
        }
        is_match = !vocabulary_excludes(vocabulary, n) && leaf_matches(s, schema, n, row);
        /* Go up for as long as this operand decides its parent. */
        while (n != root && (n->next == NULL || is_match == (n->parent->kind == NODE_OR))) {
            n = n->parent;
            if (n->kind == NODE_NOT) {
                is_match = !is_match;
            } else if (n->kind == NODE_AND && is_match) {
                is_match = words_are_near(s, schema, n, row);
            }
        }
        if (n == root) {
            return is_match;
        }
        n = n->next;
    }
    return 0;
}
