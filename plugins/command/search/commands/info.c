/* SPDX-License-Identifier: MIT
 *
 * FT.INFO; see commands.h. It counts the documents as a query would, so it waits for the build of
 * the index, and never reports one in progress. Clients read some members by their places. */
#include "commands.h"

/* A result has these in turn. */
struct figures {
    uint64_t document_count, failure_count;
    /* Of the document that was last left out. Without a time, that with the last position. */
    uint64_t time_ns, field;
    struct kvs_slice position, key;
};

static struct figures figures_read(struct kvs_slice result)
{
    struct kvs_reader r = kvs_read_begin(result);
    struct figures figures;

    figures.document_count = kvs_read_u64(&r);
    figures.failure_count = kvs_read_u64(&r);
    figures.time_ns = kvs_read_u64(&r);
    figures.field = kvs_read_varint(&r);
    figures.position = kvs_read_sized(&r);
    figures.key = kvs_read_sized(&r);
    return figures;
}

static void figures_write(struct kvs_buf *to, const struct figures *figures)
{
    kvs_buf_u64(to, figures->document_count);
    kvs_buf_u64(to, figures->failure_count);
    kvs_buf_u64(to, figures->time_ns);
    kvs_buf_varint(to, figures->field);
    kvs_buf_sized(to, figures->position);
    kvs_buf_sized(to, figures->key);
}

static void figures_add(struct figures *sum, struct figures more)
{
    more.document_count += sum->document_count;
    more.failure_count += sum->failure_count;
    if (more.time_ns > sum->time_ns ||
        (more.time_ns == sum->time_ns && kvs_slice_cmp(more.position, sum->position) > 0)) {
        *sum = more;
    }
    sum->document_count = more.document_count;
    sum->failure_count = more.failure_count;
}

int info_run(struct step *s, struct catalog *catalog)
{
    const struct kvs_command_definition *found = catalog_find(s, catalog);

    if (found == NULL) {
        return refuse_index(s, "Unknown index name", kvs_slice("", 0));
    }
    return plan_write(s, catalog, (struct plan){.action = ACTION_COUNT, .stored = found->value});
}

int count_scan(struct step *s, const struct plan *plan)
{
    struct kvs_command_key key = {0};
    struct figures figures = {0};
    const struct row *row;
    struct schema schema;
    struct walk w;

    if (!schema_parse(s, plan->stored, &schema)) {
        return 0;
    }
    if (!walk_begin(s, &schema, state_index(s, &schema), NULL, s->call->cursor, &w)) {
        return 0;
    }
    while (walk_next(s, &w, &row) && row != NULL) {
        if (row->is_failed) {
            figures_add(&figures, (struct figures){.failure_count = 1,
                                                   .time_ns = row_failure(row).time_ns,
                                                   .field = row_failure(row).field,
                                                   .position = w.position});
        } else {
            figures.document_count++;
        }
    }
    if (s->has_failed ||
        (figures.failure_count > 0 && !s->call->find(s->call, figures.position, &key))) {
        return step_fail(s);
    }
    figures.key = key.name;
    figures_write(s->call->result, &figures);
    if (w.stage != WALK_DONE) {
        kvs_buf_append(s->call->next, w.position.ptr, w.position.len);
    }
    return 1;
}

int count_merge(struct step *s, const struct plan *plan)
{
    struct figures figures;
    struct kvs_slice former;

    (void)plan;
    if (!step_keep(s, kvs_buf_slice(s->call->result), &former)) {
        return 0;
    }
    figures = figures_read(former);
    figures_add(&figures, figures_read(s->call->partial));
    kvs_buf_clear(s->call->result);
    figures_write(s->call->result, &figures);
    return 1;
}

/* ---- the reply ------------------------------------------------------------------------------- */

static void text_member(struct kvs_command_call *c, const char *name, struct kvs_slice value)
{
    text_reply(c, name);
    kvs_resp_string(c, value);
}

static void number_member(struct kvs_command_call *c, const char *name, uint64_t value)
{
    text_reply(c, name);
    kvs_resp_integer(c, (int64_t)value);
}

static void list_member(struct kvs_command_call *c, const char *name, struct arguments list)
{
    text_reply(c, name);
    kvs_resp_array(c, (uint64_t)(list.end - list.at));
    for (; arguments_remain(&list); list.at++) {
        kvs_resp_string(c, *list.at);
    }
}

static uint64_t option_count(const struct field *f)
{
    if (f->type == FIELD_VECTOR) {
        return f->algorithm == ALGORITHM_HNSW ? 6 : 4;
    }
    return f->type == FIELD_TAG || f->type == FIELD_TEXT;
}

static void options_reply(struct kvs_command_call *c, const struct field *f)
{
    if (f->type == FIELD_TAG) {
        text_member(c, "SEPARATOR", f->separator);
    } else if (f->type == FIELD_TEXT) {
        text_member(c, "WEIGHT", f->weight_text);
    } else if (f->type == FIELD_VECTOR) {
        text_member(c, "algorithm", kvs_slice_str(ALGORITHM_NAMES[f->algorithm]));
        text_member(c, "data_type", kvs_slice_str(ELEMENT_NAMES[f->element]));
        number_member(c, "dim", f->dimensions);
        text_member(c, "distance_metric", kvs_slice_str(METRIC_NAMES[f->metric]));
        if (f->algorithm == ALGORITHM_HNSW) {
            number_member(c, "M", f->edge_count);
            number_member(c, "ef_construction", f->construction_count);
        }
    }
}

/* In RESP2, the flags follow the pairs. In RESP3, they are a member. */
static void field_reply(struct kvs_command_call *c, const struct field *f)
{
    uint64_t pair_count = 3 + option_count(f), flag_count = (uint64_t)__builtin_popcount(f->flags);

    if (c->protocol == 2) {
        kvs_resp_array(c, 2 * pair_count + flag_count);
    } else {
        kvs_resp_map(c, pair_count + 1);
    }
    text_member(c, "identifier", f->identifier);
    text_member(c, "attribute", f->name);
    text_member(c, "type", kvs_slice_str(TYPE_NAMES[f->type]));
    options_reply(c, f);
    if (c->protocol != 2) {
        text_reply(c, "flags");
        kvs_resp_array(c, flag_count);
    }
    for (uint32_t i = 0; FLAG_NAMES[i] != NULL; i++) {
        if ((f->flags & 1u << i) != 0) {
            text_reply(c, FLAG_NAMES[i]);
        }
    }
}

static void definition_reply(struct kvs_command_call *c, const struct schema *schema)
{
    int has_language = strcmp(schema->language, "english") != 0;

    kvs_resp_map(c, has_language ? 4 : 3);
    text_member(c, "key_type", kvs_slice_str(schema->is_json ? "JSON" : "HASH"));
    list_member(c, "prefixes", schema->prefixes);
    if (has_language) {
        text_member(c, "default_language", kvs_slice_str(schema->language));
    }
    text_member(c, "default_score", schema->score_text);
}

static struct kvs_slice failure_explain(struct kvs_command_call *c, const struct schema *schema,
                                        uint64_t field)
{
    static const char *const NEEDS[] = {
        [FIELD_TAG] = "a string, true or false",
        [FIELD_NUMERIC] = "a number",
        [FIELD_GEO] = "a longitude of at most 180 and a latitude of at most 85.05, as in 13.4,52.5",
        [FIELD_TEXT] = "a string"};
    const struct field *f;

    if (field >= schema->field_count) {
        return kvs_command_printf(c, "the document is longer than %u MiB", DOCUMENT_SIZE_MAX >> 20);
    }
    f = &schema->fields[field];
    if (f->type == FIELD_VECTOR) {
        return kvs_command_printf(
            c, "the VECTOR field '%.*s' needs %u finite numbers of the type %s", (int)f->name.len,
            f->name.ptr, f->dimensions, ELEMENT_NAMES[f->element]);
    }
    return kvs_command_printf(c, "the %s field '%.*s' needs %s", TYPE_NAMES[f->type],
                              (int)f->name.len, f->name.ptr, NEEDS[f->type]);
}

/* go-redis reads the members of these two by their places. */
static void errors_reply(struct kvs_command_call *c, const struct schema *schema,
                         const struct figures *figures)
{
    const struct kvs_slice none = kvs_slice_str("N/A");
    int is_known = figures->position.len > 0;

    kvs_resp_map(c, 4);
    number_member(c, "indexing failures", figures->failure_count);
    text_member(c, "last indexing error",
                is_known ? failure_explain(c, schema, figures->field) : none);
    text_member(c, "last indexing error key", is_known ? figures->key : none);
    text_member(c, "background indexing status", kvs_slice_str("OK"));
}

static void cursors_reply(struct kvs_command_call *c)
{
    kvs_resp_map(c, 4);
    number_member(c, "global_idle", 0);
    number_member(c, "global_total", 0);
    number_member(c, "index_capacity", 0);
    number_member(c, "index_total", 0);
}

/* Clients such as node-redis 4 fail unless the members that follow these have their places. */
static const char *const UNMEASURED[] = {"max_doc_id",
                                         "num_terms",
                                         "num_records",
                                         "inverted_sz_mb",
                                         "vector_index_sz_mb",
                                         "total_inverted_index_blocks",
                                         "offset_vectors_sz_mb",
                                         "doc_table_size_mb",
                                         "sortable_values_size_mb",
                                         "key_table_size_mb",
                                         "records_per_doc_avg",
                                         "bytes_per_record_avg",
                                         "offsets_per_term_avg",
                                         "offset_bits_per_record_avg"};

int count_finish(struct step *s, const struct plan *plan)
{
    struct kvs_command_call *c = s->call;
    struct figures figures = figures_read(kvs_buf_slice(c->result));
    struct schema schema;

    if (!schema_parse(s, plan->stored, &schema)) {
        return 0;
    }
    kvs_resp_map(c, KVS_ARRAY_COUNT(UNMEASURED) + (schema.stop_words.at != NULL ? 12 : 11));
    text_member(c, "index_name", c->argv[1]);
    text_reply(c, "index_options");
    kvs_resp_array(c, 0);
    text_reply(c, "index_definition");
    definition_reply(c, &schema);
    text_reply(c, "attributes");
    kvs_resp_array(c, schema.field_count);
    for (uint32_t i = 0; i < schema.field_count; i++) {
        field_reply(c, &schema.fields[i]);
    }
    number_member(c, "num_docs", figures.document_count);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(UNMEASURED); i++) {
        number_member(c, UNMEASURED[i], 0);
    }
    number_member(c, "hash_indexing_failures", figures.failure_count);
    number_member(c, "indexing", 0);
    text_reply(c, "percent_indexed");
    kvs_resp_double(c, 1);
    text_reply(c, "gc_stats");
    kvs_resp_map(c, 0);
    text_reply(c, "cursor_stats");
    cursors_reply(c);
    if (schema.stop_words.at != NULL) {
        list_member(c, "stopwords_list", schema.stop_words);
    }
    text_reply(c, "Index Errors");
    errors_reply(c, &schema, &figures);
    return 1;
}
