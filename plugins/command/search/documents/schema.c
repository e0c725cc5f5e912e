/* SPDX-License-Identifier: MIT
 *
 * Reads the words of FT.CREATE; see documents.h. Each step does so again, because nothing is kept
 * outside the leaders of partitions. Options that only tune the index of Redis have no effect. */
#include <math.h>

#include "documents.h"

#define FORMAT 1u

const char *const TYPE_NAMES[] = {"TAG", "NUMERIC", "GEO", "TEXT", "VECTOR", NULL};
const char *const ELEMENT_NAMES[] = {"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16",
                                     "INT8",    "UINT8",   NULL};
const char *const METRIC_NAMES[] = {"L2", "IP", "COSINE", NULL};
const char *const ALGORITHM_NAMES[] = {"FLAT", "HNSW", NULL};
const char *const FLAG_NAMES[] = {"CASESENSITIVE", "SORTABLE",     "UNF",
                                  "NOSTEM",        "NOINDEX",      "WITHSUFFIXTRIE",
                                  "INDEXEMPTY",    "INDEXMISSING", NULL};

void schema_store(struct kvs_buf *to, uint64_t id, struct arguments words)
{
    kvs_buf_u8(to, FORMAT);
    kvs_buf_u64(to, id);
    for (; arguments_remain(&words); words.at++) {
        kvs_buf_sized(to, *words.at);
    }
}

uint64_t schema_id(struct kvs_slice stored)
{
    struct kvs_reader r = kvs_read_begin(stored);

    (void)kvs_read_u8(&r);
    return kvs_read_u64(&r);
}

const struct field *field_find(const struct schema *schema, struct kvs_slice name)
{
    for (uint32_t i = 0; i < schema->field_count; i++) {
        if (kvs_slice_eq(schema->fields[i].name, name)) {
            return &schema->fields[i];
        }
    }
    return NULL;
}

/* Takes one of these words. */
static int choice_take(struct step *s, struct arguments *a, const char *option,
                       const char *const *names, int *ret)
{
    struct kvs_slice word;

    if (!argument_take(s, a, option, &word)) {
        return 0;
    }
    *ret = word_among(word, names);
    if (*ret < 0) {
        return refuse(s, "ERR kvs does not support '%.*s' as %s", SHOWN(word), option);
    }
    return 1;
}

/* Yields the number as it is written, and as a weight. */
static int number_take(struct step *s, struct arguments *a, const char *option,
                       struct kvs_slice *ret, double *ret_weight)
{
    double number;

    if (!argument_take(s, a, option, ret)) {
        return 0;
    }
    if (!number_parse(*ret, &number)) {
        return refuse(s, "ERR %s needs a number, not '%.*s'", option, SHOWN(*ret));
    }
    *ret_weight = fmin(fmax(number, 0), WEIGHT_MAX);
    return 1;
}

/* ---- fields ---------------------------------------------------------------------------------- */

static int vector_option_take(struct step *s, struct arguments *a, struct field *f, int *element,
                              int *metric)
{
    static const char *const TUNING[] = {"INITIAL_CAP", "BLOCK_SIZE", "EF_RUNTIME", "EPSILON",
                                         NULL};
    struct kvs_slice option = *a->at++, value;
    int tuning = word_among(option, TUNING);
    uint64_t count;

    if (word_is(option, "TYPE")) {
        return choice_take(s, a, "the TYPE of a vector", ELEMENT_NAMES, element);
    }
    if (word_is(option, "DISTANCE_METRIC")) {
        return choice_take(s, a, "DISTANCE_METRIC", METRIC_NAMES, metric);
    }
    if (word_is(option, "M")) {
        return argument_count(s, a, "M", &f->edge_count);
    }
    if (word_is(option, "EF_CONSTRUCTION")) {
        return argument_count(s, a, "EF_CONSTRUCTION", &f->construction_count);
    }
    if (tuning >= 0) {
        return number_take(s, a, TUNING[tuning], &value, &(double){0});
    }
    if (!word_is(option, "DIM")) {
        return refuse(s, "ERR kvs does not support '%.*s' for a vector", SHOWN(option));
    }
    if (!argument_count(s, a, "DIM", &count)) {
        return 0;
    }
    if (count == 0 || count > DIMENSIONS_MAX) {
        return refuse(s, "ERR DIM must be between 1 and %u", DIMENSIONS_MAX);
    }
    f->dimensions = (uint32_t)count;
    return 1;
}

static int vector_options_take(struct step *s, struct arguments *a, struct field *f)
{
    int algorithm, element = -1, metric = -1;
    struct arguments options;

    if (!choice_take(s, a, "the algorithm of a vector", ALGORITHM_NAMES, &algorithm)) {
        return 0;
    }
    if (!argument_list(s, a, ALGORITHM_NAMES[algorithm], &options)) {
        return 0;
    }
    f->edge_count = 16;
    f->construction_count = 200;
    while (arguments_remain(&options)) {
        if (!vector_option_take(s, &options, f, &element, &metric)) {
            return 0;
        }
    }
    if (element < 0 || metric < 0 || f->dimensions == 0) {
        return refuse(s, "ERR the vector '%.*s' needs TYPE, DIM and DISTANCE_METRIC",
                      SHOWN(f->name));
    }
    f->algorithm = (enum algorithm)algorithm;
    f->element = (enum element_type)element;
    f->metric = (enum metric)metric;
    return 1;
}

static uint32_t flags_allowed(enum field_type type)
{
    const uint32_t usual = SORTABLE | UNNORMALIZED | NO_INDEX | INDEX_MISSING;

    switch (type) {
    case FIELD_TAG:
        return usual | CASE_SENSITIVE | SUFFIX_TRIE | INDEX_EMPTY;
    case FIELD_TEXT:
        return usual | NO_STEM | SUFFIX_TRIE | INDEX_EMPTY;
    case FIELD_VECTOR:
        return INDEX_MISSING;
    default:
        return usual;
    }
}

/* Skips an option that has a value. But a field may have the same name, such as "weight". */
static int valued_option_skip(struct arguments *a, const char *name)
{
    if (a->end - a->at > 1 && (word_is(a->at[1], "AS") || word_among(a->at[1], TYPE_NAMES) >= 0)) {
        return 0;
    }
    return argument_skip(a, name);
}

static int field_options_take(struct step *s, struct arguments *a, struct field *f)
{
    while (arguments_remain(a)) {
        int flag = word_among(*a->at, FLAG_NAMES);

        if (flag >= 0 && (flags_allowed(f->type) & 1u << flag) != 0) {
            f->flags |= 1u << flag;
            a->at++;
        } else if (f->type == FIELD_TEXT && valued_option_skip(a, "WEIGHT")) {
            if (!number_take(s, a, "WEIGHT", &f->weight_text, &f->weight)) {
                return 0;
            }
        } else if (f->type == FIELD_TEXT && valued_option_skip(a, "PHONETIC")) {
            return refuse_unsupported(s, "PHONETIC");
        } else if (f->type == FIELD_TAG && valued_option_skip(a, "SEPARATOR")) {
            if (!argument_take(s, a, "SEPARATOR", &f->separator)) {
                return 0;
            }
            if (f->separator.len != 1) {
                return refuse(s, "ERR a SEPARATOR is one character");
            }
        } else {
            break;
        }
    }
    return 1;
}

static int field_take(struct step *s, struct arguments *a, const struct schema *schema,
                      struct field *f)
{
    int type;

    f->identifier = f->name = *a->at++;
    f->separator = kvs_slice_str(schema->is_json ? "" : ",");
    f->weight_text = kvs_slice_str("1");
    f->weight = 1;
    if (argument_skip(a, "AS") && !argument_take(s, a, "AS", &f->name)) {
        return 0;
    }
    if (field_find(schema, f->name) != NULL) {
        return refuse(s, "ERR Duplicate field in schema - %.*s", SHOWN(f->name));
    }
    if (!arguments_remain(a)) {
        return refuse(s, "ERR the field '%.*s' needs a type, such as TAG", SHOWN(f->name));
    }
    if (!choice_take(s, a, "the type of a field", TYPE_NAMES, &type)) {
        return 0;
    }
    f->type = (enum field_type)type;
    if (f->type == FIELD_VECTOR && !vector_options_take(s, a, f)) {
        return 0;
    }
    if (!field_options_take(s, a, f)) {
        return 0;
    }
    /* As in Redis, only the texts and tags of hashes are folded for sorting. */
    if (field_has(f, SORTABLE) &&
        (schema->is_json || f->type == FIELD_NUMERIC || field_has(f, CASE_SENSITIVE))) {
        f->flags |= UNNORMALIZED;
    }
    return 1;
}

static int fields_take(struct step *s, struct arguments *a, struct schema *schema)
{
    size_t most = (size_t)(a->end - a->at + 1) / 2;

    if (!arguments_remain(a)) {
        return refuse(s, "ERR SCHEMA needs at least one field");
    }
    schema->fields =
        step_alloc(s, most < FIELD_COUNT_MAX ? most : FIELD_COUNT_MAX, sizeof *schema->fields);
    if (schema->fields == NULL) {
        return 0;
    }
    while (arguments_remain(a)) {
        struct field *f = &schema->fields[schema->field_count];

        if (schema->field_count == FIELD_COUNT_MAX) {
            return refuse(s, "ERR an index may have %u fields", FIELD_COUNT_MAX);
        }
        if (!field_take(s, a, schema, f)) {
            return 0;
        }
        f->number = schema->field_count++;
        f->ordinal = schema->counts[f->type]++;
    }
    return 1;
}

/* ---- the index ------------------------------------------------------------------------------- */

static int prefixes_take(struct step *s, struct arguments *a, struct schema *schema)
{
    struct arguments prefixes;

    if (!argument_list(s, a, "PREFIX", &prefixes)) {
        return 0;
    }
    if (prefixes.end - prefixes.at > PREFIX_COUNT_MAX) {
        return refuse(s, "ERR an index may have %u prefixes", PREFIX_COUNT_MAX);
    }
    if (arguments_remain(&prefixes)) {
        schema->prefixes = prefixes;
    }
    return 1;
}

static int index_option_take(struct step *s, struct arguments *a, struct schema *schema)
{
    static const char *const KINDS[] = {"HASH", "JSON", NULL};
    static const char *const TUNING[] = {"MAXTEXTFIELDS", "NOOFFSETS", "NOHL",
                                         "NOFIELDS",      "NOFREQS",   NULL};
    struct kvs_slice option = *a->at++, value;
    int kind;

    if (word_is(option, "ON")) {
        if (!choice_take(s, a, "the kind of key after ON", KINDS, &kind)) {
            return 0;
        }
        schema->is_json = (uint32_t)kind;
        return 1;
    }
    if (word_is(option, "PREFIX")) {
        return prefixes_take(s, a, schema);
    }
    if (word_is(option, "LANGUAGE")) {
        return argument_take(s, a, "LANGUAGE", &value) &&
               language_find(s, value, &schema->language);
    }
    if (word_is(option, "STOPWORDS")) {
        return argument_list(s, a, "STOPWORDS", &schema->stop_words) &&
               stop_words_prepare(s, schema);
    }
    if (word_is(option, "SCORE")) {
        return number_take(s, a, "SCORE", &schema->score_text, &schema->score);
    }
    if (word_is(option, "SCORE_FIELD")) {
        return argument_take(s, a, "SCORE_FIELD", &schema->score_field);
    }
    if (word_among(option, TUNING) >= 0) {
        return 1;
    }
    return refuse(s, "ERR kvs does not support the option '%.*s' of FT.CREATE", SHOWN(option));
}

static int words_split(struct step *s, struct kvs_reader stored, struct arguments *ret)
{
    struct kvs_reader counted = stored;
    struct kvs_slice *words;
    size_t count = 0;

    for (; counted.rest.len > 0; count++) {
        (void)kvs_read_sized(&counted);
    }
    if (counted.failed) {
        return refuse(s, "ERR the stored definition of this index is damaged");
    }
    words = step_alloc(s, count, sizeof *words);
    if (words == NULL) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        words[i] = kvs_read_sized(&stored);
    }
    *ret = (struct arguments){words, words + count};
    return step_spend(s, 2 * count);
}

const struct kvs_jsonpath *field_path(struct step *s, const struct schema *schema,
                                      const struct field *f)
{
    struct field *own = &schema->fields[f - schema->fields];

    KVS_ASSERT(s->search->host, schema->is_json);
    if (own->path == NULL && !path_take(s, own->identifier, &own->path)) {
        return NULL;
    }
    return own->path;
}

int schema_parse(struct step *s, struct kvs_slice stored, struct schema *ret)
{
    static const struct kvs_slice ALL_KEYS[] = {{"", 0}};
    struct kvs_reader r = kvs_read_begin(stored);
    struct arguments a = {0};

    *ret = (struct schema){.stored = stored,
                           .prefixes = {ALL_KEYS, ALL_KEYS + 1},
                           .language = "english",
                           .score_text = kvs_slice_str("1"),
                           .score = 1};
    if (stored.len > SCHEMA_SIZE_MAX) {
        return refuse(s, "ERR the definition of an index may have %u KiB", SCHEMA_SIZE_MAX >> 10);
    }
    if (kvs_read_u8(&r) != FORMAT) {
        return refuse(s, "ERR this index was created by a newer version of kvs");
    }
    ret->id = kvs_read_u64(&r);
    if (!words_split(s, r, &a)) {
        return 0;
    }
    while (!argument_skip(&a, "SCHEMA")) {
        if (!arguments_remain(&a)) {
            return refuse(s, "ERR FT.CREATE needs the word SCHEMA, followed by the fields");
        }
        if (!index_option_take(s, &a, ret)) {
            return 0;
        }
    }
    if (ret->is_json && ret->score_field.len > 0 &&
        !path_try(s, ret->score_field, &ret->score_path)) {
        return 0;
    }
    return fields_take(s, &a, ret);
}
