/* SPDX-License-Identifier: MIT
 *
 * Scores a row by Okapi BM25, with the constants and the terms of Redis's BM25STD; see query.h.
 *
 * The statistics are whole numbers, which are summed over all partitions before anything is
 * computed from them. So a score is the same, to its last bit, for any number of partitions. */
#include <float.h>
#include <math.h>

#include "query.h"

#define SATURATION  1.2  /* k1 */
#define LENGTH_PART 0.75 /* b */
#define STEM_FACTOR 0.2  /* of the weight of a field, for a word that has only the same stem */

/* How often the forms of a word occur in all texts of a row, whatever its scope is. */
struct tally {
    double frequencies[FORM_COUNT]; /* each occurrence counts with the weight of its field */
    uint8_t occurs[FORM_COUNT];
    uint8_t matches[FORM_COUNT]; /* it occurs where the query looks for it */
};

static int is_scored(const struct field *f)
{
    return f->type == FIELD_TEXT && !field_has(f, NO_INDEX);
}

static void field_tally(struct step *s, const struct node *n, const struct field *f,
                        struct kvs_reader text, struct tally *t)
{
    const double stem_weight = fmax(fmin(f->weight, 1), f->weight * STEM_FACTOR);
    uint32_t counts[FORM_COUNT] = {0};
    struct token token;

    (void)step_spend(s, 1 + text.rest.len / 32); /* the caller notices a failure */
    while (token_take(&text, &token)) {
        if (token.word.len == 0) {
            continue;
        }
        counts[FORM_WORD] += pattern_matches(s, n, token.word) != 0;
        if (n->stem.len > 0) {
            counts[FORM_STEM] += kvs_slice_eq(token.stem, n->stem) != 0;
            counts[FORM_BARE_STEM] += kvs_slice_eq(token.word, n->stem) != 0;
        }
    }
    for (enum form form = 0; form < FORM_COUNT; form++) {
        if (counts[form] > 0 && (form == FORM_WORD || form_text(n, form).len > 0)) {
            t->frequencies[form] += counts[form] * (form == FORM_STEM ? stem_weight : f->weight);
            t->occurs[form] = 1;
            t->matches[form] |=
                scope_has(n->scope, f->number) && (form == FORM_WORD || !field_has(f, NO_STEM));
        }
    }
}

static struct tally word_tally(struct step *s, const struct schema *schema, const struct node *n,
                               const struct row *row)
{
    struct tally t = {0};

    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (is_scored(f)) {
            field_tally(s, n, f, row_values(row, f), &t);
        }
    }
    return t;
}

static uint64_t word_count_of(const struct row *row, const struct field *f)
{
    struct kvs_reader text = row_values(row, f);
    uint64_t count = 0;
    struct token token;

    while (token_take(&text, &token)) {
        count += token.word.len > 0;
    }
    return count;
}

/* ---- statistics ------------------------------------------------------------------------------ */

int statistics_begin(struct step *s, const struct query *q, struct kvs_slice written,
                     struct statistics *ret)
{
    struct kvs_reader r = kvs_read_begin(written);

    ret->count = 1 + q->schema->counts[FIELD_TEXT] + (size_t)FORM_COUNT * q->word_count;
    ret->all = step_alloc(s, ret->count, sizeof *ret->all);
    if (ret->all == NULL) {
        return 0;
    }
    ret->word_counts = ret->all + 1;
    ret->form_counts = ret->word_counts + q->schema->counts[FIELD_TEXT];
    for (size_t i = 0; i < ret->count; i++) {
        ret->all[i] = kvs_read_u64(&r);
    }
    return 1;
}

void statistics_write(const struct statistics *statistics, struct kvs_buf *to)
{
    for (size_t i = 0; i < statistics->count; i++) {
        kvs_buf_u64(to, statistics->all[i]);
    }
}

void statistics_count_row(const struct schema *schema, const struct row *row, uint64_t change,
                          struct statistics *to)
{
    to->all[0] += change;
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (is_scored(f)) {
            to->word_counts[f->ordinal] += change * word_count_of(row, f);
        }
    }
}

void statistics_count_word(struct step *s, const struct schema *schema, const struct node *n,
                           const struct row *row, uint64_t change, struct statistics *to)
{
    struct tally t = word_tally(s, schema, n, row);

    for (enum form form = 0; form < FORM_COUNT; form++) {
        form_counts_of(to, n)[form] += change * t.occurs[form];
    }
}

/* ---- scores ---------------------------------------------------------------------------------- */

void scores_prepare(struct query *q, const struct statistics *statistics)
{
    const struct schema *schema = q->schema;
    double document_count = (double)statistics->all[0], length = 0;

    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        length += is_scored(f) ? f->weight * (double)statistics->word_counts[f->ordinal] : 0;
    }
    q->average_length = document_count > 0 && length > 0 ? length / document_count : 1;
    for (struct node *n = q->words; n != NULL; n = n->next_word) {
        for (enum form form = 0; form < FORM_COUNT; form++) {
            double with = (double)form_counts_of(statistics, n)[form];

            n->rarities[form] = log(1 + (fmax(document_count - with, 0) + 0.5) / (with + 0.5));
        }
    }
}

static double word_score(struct step *s, const struct query *q, const struct node *n,
                         const struct row *row, double damping)
{
    struct tally t = word_tally(s, q->schema, n, row);
    double score = 0;

    for (enum form form = 0; form < FORM_COUNT; form++) {
        double frequency = t.frequencies[form];

        if (t.matches[form]) {
            score += n->rarities[form] * frequency * (SATURATION + 1) / (frequency + damping);
        }
    }
    return score;
}

double query_score(struct step *s, const struct query *q, const struct row *row)
{
    const struct schema *schema = q->schema;
    const struct vocabulary *vocabulary;
    double length = 0, damping;
    struct vocabulary room;

    if (q->word_count == 0) {
        return 0;
    }
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        length += is_scored(f) ? f->weight * (double)word_count_of(row, f) : 0;
    }
    vocabulary = vocabulary_of(s, q, row, &room);
    s->work += q->word_count / 4;
    damping = SATURATION * (1 - LENGTH_PART + LENGTH_PART * length / q->average_length);
    for (struct node *n = node_first(q->root); n != NULL; n = node_next(n, q->root)) {
        double score = n->is_scored && !vocabulary_excludes(vocabulary, n)
                           ? word_score(s, q, n, row, damping)
                           : 0;

        for (const struct node *child = n->first; child != NULL; child = child->next) {
            score += child->score;
        }
        if (score > 0 && n != q->root && (n->kind == NODE_AND || n->kind == NODE_PHRASE) &&
            !node_matches(s, schema, n, row, vocabulary)) {
            score = 0;
        }
        n->score = score > 0 ? fmin(score * n->weight, DBL_MAX / NODE_COUNT_MAX) : 0;
    }
    return fmin(q->root->score * (double)row->score, DBL_MAX);
}
