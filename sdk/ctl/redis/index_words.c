/* SPDX-License-Identifier: MIT
 *
 * See index_words.h. Servers differ in the case of names, in whether a flag has a value, and in
 * how deep the options of a vector are nested. So a field is first made into one flat list. */
#include "redis/index_words.h"

#define FIELD_WORDS_MAX 96u
#define DEPTH_MAX       3u
#define OPTIONS_AT      6u /* behind identifier, attribute and type, with their values */

struct field_words {
    struct kvs_slice all[FIELD_WORDS_MAX];
    size_t count;
};

static int is_named(struct kvs_slice word, const char *name)
{
    return word.len == strlen(name) && strncasecmp(word.ptr, name, word.len) == 0;
}

static void tuning_add(struct index_words *w, struct kvs_slice word)
{
    word_add(&w->all.bytes, word);
    w->all.count++;
}

static void essential_add(struct index_words *w, struct kvs_slice word)
{
    tuning_add(w, word);
    word_add(&w->essential, word);
}

static void pair_add(struct index_words *w, const char *name, struct kvs_slice value)
{
    essential_add(w, kvs_slice_str(name));
    essential_add(w, value);
}

/* ---- fields ---------------------------------------------------------------------------------- */

static void field_flatten(struct reply field, struct field_words *ret)
{
    struct kvs_slice rests[DEPTH_MAX] = {field.text};
    size_t depth = field.type == '*' ? 1 : 0;

    ret->count = 0;
    while (depth > 0 && ret->count < FIELD_WORDS_MAX) {
        struct reply r;

        if (rests[depth - 1].len == 0) {
            depth--;
            continue;
        }
        r = reply_next(&rests[depth - 1]);
        if (r.type != '*') {
            ret->all[ret->count++] = r.text;
        } else if (depth < DEPTH_MAX) {
            rests[depth++] = r.text;
        }
    }
}

/* The place of an option, or 0. */
static size_t option_at(const struct field_words *f, const char *name)
{
    for (size_t i = OPTIONS_AT; i < f->count; i++) {
        if (is_named(f->all[i], name)) {
            return i;
        }
    }
    return 0;
}

/* The value of an option that has one of two names; empty if there is none. */
static struct kvs_slice option_value(const struct field_words *f, const char *name,
                                     const char *other_name)
{
    size_t at = option_at(f, name);

    at = at != 0 ? at : option_at(f, other_name);
    return at == 0 || at + 1 == f->count ? kvs_slice("", 0) : f->all[at + 1];
}

static int has_flag(const struct field_words *f, const char *name, const char *other_name)
{
    return option_at(f, name) + option_at(f, other_name) > 0 &&
           !kvs_slice_eq_str(option_value(f, name, other_name), "0");
}

static void vector_add(struct index_words *w, const struct field_words *f)
{
    struct kvs_slice algorithm = option_value(f, "name", "algorithm");
    struct kvs_slice dimensions = option_value(f, "dim", "dimensions");
    struct kvs_slice edges = option_value(f, "M", "M");
    struct kvs_slice construction = option_value(f, "ef_construction", "ef_construction");
    int is_tuned = is_named(algorithm, "HNSW") && edges.len > 0 && construction.len > 0;

    if (!is_named(algorithm, "FLAT") && !is_named(algorithm, "HNSW")) {
        w->unsupported = algorithm.len > 0
                             ? algorithm
                             : kvs_slice_str("a vector that FT.INFO does not describe");
    }
    essential_add(w, algorithm);
    tuning_add(w, kvs_slice_str(is_tuned ? "10" : "6"));
    pair_add(w, "TYPE", option_value(f, "data_type", "type"));
    pair_add(w, "DIM", dimensions);
    pair_add(w, "DISTANCE_METRIC", option_value(f, "distance_metric", "distance_metric"));
    if (is_tuned) {
        tuning_add(w, kvs_slice_str("M"));
        tuning_add(w, edges);
        tuning_add(w, kvs_slice_str("EF_CONSTRUCTION"));
        tuning_add(w, construction);
    }
    if (number_of(dimensions) > w->dimensions) {
        w->dimensions = number_of(dimensions);
    }
}

/* Redis wants them in this order. It reports UNF also where it has added that itself. */
static void flags_add(struct index_words *w, const struct field_words *f, int has_text)
{
    static const struct {
        const char *name, *other_name;
        int is_essential;
    } FLAGS[] = {{"NOSTEM", "NO_STEM", 1},
                 {"CASESENSITIVE", "CASESENSITIVE", 1},
                 {"WITHSUFFIXTRIE", "WITH_SUFFIX_TRIE", 0},
                 {"INDEXEMPTY", "INDEXEMPTY", 1},
                 {"INDEXMISSING", "INDEXMISSING", 1},
                 {"SORTABLE", "SORTABLE", 1},
                 {"UNF", "UNF", 0},
                 {"NOINDEX", "NOINDEX", 1}};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(FLAGS); i++) {
        if (!has_flag(f, FLAGS[i].name, FLAGS[i].other_name)) {
            continue;
        }
        if (FLAGS[i].is_essential) {
            essential_add(w, kvs_slice_str(FLAGS[i].name));
        } else if (has_text) {
            tuning_add(w, kvs_slice_str(FLAGS[i].name));
        }
    }
}

static void field_add(struct index_words *w, struct reply field)
{
    struct kvs_slice type, weight, separator;
    struct field_words f;

    field_flatten(field, &f);
    if (f.count < OPTIONS_AT) {
        w->unsupported = kvs_slice_str("a field that FT.INFO does not describe");
        return;
    }
    type = reply_field(field, "type").text;
    weight = option_value(&f, "WEIGHT", "WEIGHT");
    separator = option_value(&f, "SEPARATOR", "SEPARATOR");
    essential_add(w, reply_field(field, "identifier").text);
    pair_add(w, "AS", reply_field(field, "attribute").text);
    essential_add(w, type);
    if (is_named(type, "VECTOR")) {
        vector_add(w, &f);
    } else if (is_named(type, "TAG")) {
        if (separator.len > 0) {
            pair_add(w, "SEPARATOR", separator);
        }
    } else if (is_named(type, "TEXT")) {
        if (weight.len > 0 && !kvs_slice_eq_str(weight, "1")) {
            tuning_add(w, kvs_slice_str("WEIGHT"));
            tuning_add(w, weight);
        }
    } else if (!is_named(type, "NUMERIC") && !is_named(type, "GEO")) {
        w->unsupported = type;
    }
    flags_add(w, &f, is_named(type, "TAG") || is_named(type, "TEXT"));
}

/* ---- the index ------------------------------------------------------------------------------- */

static int words_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(*(const struct kvs_slice *)a, *(const struct kvs_slice *)b);
}

/* The words are sorted, because servers report them in any order. */
static void list_add(struct index_words *w, const char *name, struct reply list)
{
    struct kvs_buf words;
    char text[ID_SIZE];
    size_t count = 0;

    buf_begin(&words);
    for (; list.text.len > 0; count++) {
        struct kvs_slice word = reply_next(&list.text).text;

        kvs_buf_append(&words, &word, sizeof word);
    }
    if (count > 0) {
        qsort(words.ptr, count, sizeof(struct kvs_slice), words_compare);
    }
    pair_add(w, name, number_word(count, text));
    for (size_t i = 0; i < count; i++) {
        essential_add(w, ((const struct kvs_slice *)(const void *)words.ptr)[i]);
    }
    kvs_buf_fini(&words);
}

/* Adds an option that has another value than the one that servers report by default. */
static int option_add(struct index_words *w, const char *name, struct reply value,
                      const char *usual)
{
    if (value.text.len == 0 || is_named(value.text, usual)) {
        return 0;
    }
    pair_add(w, name, value.text);
    return 1;
}

static void definition_add(struct index_words *w, struct reply definition)
{
    static const char *const LACKING[][3] = {{"FILTER", "filter", ""},
                                             {"LANGUAGE_FIELD", "language_field", "__language"},
                                             {"PAYLOAD_FIELD", "payload_field", "__payload"}};
    struct reply prefixes = reply_field(definition, "prefixes");

    pair_add(w, "ON", reply_field(definition, "key_type").text);
    if (prefixes.type == '*' && (prefixes.number > 1 || reply_at(prefixes, 0).text.len > 0)) {
        list_add(w, "PREFIX", prefixes);
    }
    (void)option_add(w, "LANGUAGE", reply_field(definition, "default_language"), "english");
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LACKING); i++) {
        if (option_add(w, LACKING[i][0], reply_field(definition, LACKING[i][1]), LACKING[i][2])) {
            w->unsupported = kvs_slice_str(LACKING[i][0]);
        }
    }
}

void index_words_init(struct index_words *w, struct reply info)
{
    struct reply stop_words = reply_field(info, "stopwords_list");
    struct reply fields = reply_field(info, "attributes");

    *w = (struct index_words){.document_count = number_of(reply_field(info, "num_docs").text)};
    buf_begin(&w->all.bytes);
    buf_begin(&w->essential);
    definition_add(w, reply_field(info, "index_definition"));
    if (stop_words.type == '*') {
        list_add(w, "STOPWORDS", stop_words);
    }
    essential_add(w, kvs_slice_str("SCHEMA"));
    while (fields.type == '*' && fields.text.len > 0) {
        field_add(w, reply_next(&fields.text));
    }
}

void index_words_fini(struct index_words *w)
{
    kvs_buf_fini(&w->all.bytes);
    kvs_buf_fini(&w->essential);
}
