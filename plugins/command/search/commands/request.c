/* SPDX-License-Identifier: MIT
 *
 * Reads the arguments of FT.SEARCH; see commands.h. Options may follow in any order, and some name
 * what the query defines, so those are resolved after it. */
#include <inttypes.h>

#include "commands.h"

#define FILTER_COUNT_MAX   32u
#define RETURNED_COUNT_MAX 1024u
#define SORTED_COUNT_MAX   131072u /* arguments of PARAMS or INKEYS */

/* The options that wait for the query. */
struct pending {
    struct arguments returned, fields, filters[FILTER_COUNT_MAX];
    uint32_t filter_count;
    struct kvs_slice sort_name; /* ptr is NULL without SORTBY */
};

static int filter_take(struct step *s, struct arguments *a, struct pending *p, const char *option,
                       ptrdiff_t count)
{
    if (a->end - a->at < count) {
        return refuse(s, "ERR %s needs %td arguments", option, count);
    }
    if (p->filter_count == FILTER_COUNT_MAX) {
        return refuse(s, "ERR a search may have %u filters", FILTER_COUNT_MAX);
    }
    p->filters[p->filter_count++] = (struct arguments){a->at, a->at + count};
    a->at += count;
    return 1;
}

static int sort_take(struct step *s, struct arguments *a, struct request *r, struct pending *p)
{
    if (p->sort_name.ptr != NULL) {
        return refuse(s, "ERR a search may have one SORTBY");
    }
    if (!argument_take(s, a, "SORTBY", &p->sort_name)) {
        return 0;
    }
    r->is_descending = !argument_skip(a, "ASC") && argument_skip(a, "DESC");
    return 1;
}

/* Redis has kept the name BM25 for an earlier formula, which it deprecates. */
static int scorer_take(struct step *s, struct arguments *a, struct request *r)
{
    static const char *const NAMES[] = {"BM25STD", "BM25STD.TANH", "BM25STD.NORM", NULL};
    struct kvs_slice name;
    int scorer;

    if (!argument_take(s, a, "SCORER", &name)) {
        return 0;
    }
    scorer = word_is(name, "BM25") ? SCORER_PLAIN : word_among(name, NAMES);
    if (scorer < 0) {
        return refuse(s, "ERR kvs does not support the SCORER '%.*s'. Use BM25STD", SHOWN(name));
    }
    r->scorer = (enum scorer)scorer;
    return 1;
}

/* Returns whether it was an option without arguments. */
static int switch_take(struct arguments *a, struct request *r)
{
    if (argument_skip(a, "NOCONTENT")) {
        r->page.has_contents = 0;
    } else if (argument_skip(a, "WITHSORTKEYS")) {
        r->page.has_sort_keys = 1;
    } else if (argument_skip(a, "WITHSCORES")) {
        r->page.has_scores = 1;
    } else if (argument_skip(a, "VERBATIM")) {
        r->options.is_verbatim = 1;
    } else if (argument_skip(a, "NOSTOPWORDS")) {
        r->options.keeps_stop_words = 1;
    } else if (argument_skip(a, "INORDER")) {
        r->options.nearness.is_ordered = 1;
    } else if (argument_skip(a, "_READKEYS")) {
        r->reads_keys = 1;
    } else {
        return argument_skip(a, "WITHCOUNT") || argument_skip(a, "WITHOUTCOUNT");
    }
    return 1;
}

/* Reads a list whose entries have so many words, and yields a copy that is sorted by the first. */
static int sorted_take(struct step *s, struct arguments *a, const char *option, size_t width,
                       struct arguments *ret)
{
    struct kvs_slice *copy;
    size_t count;

    if (!argument_list(s, a, option, ret)) {
        return 0;
    }
    count = (size_t)(ret->end - ret->at);
    if (count % width != 0) {
        return refuse(s, "ERR %s needs pairs of a name and a value", option);
    }
    if (count > SORTED_COUNT_MAX) {
        return refuse(s, "ERR %s may have %u arguments", option, SORTED_COUNT_MAX);
    }
    copy = step_alloc(s, count, sizeof *copy);
    if (copy == NULL) {
        return 0;
    }
    memcpy(copy, ret->at, count * sizeof *copy);
    qsort(copy, count / width, width * sizeof *copy, slices_compare);
    *ret = (struct arguments){copy, copy + count};
    return step_spend(s, 4 * count);
}

static int parameters_take(struct step *s, struct arguments *a, struct query_options *o)
{
    if (o->parameters.at != NULL) {
        return refuse(s, "ERR a search may have one PARAMS");
    }
    if (!sorted_take(s, a, "PARAMS", 2, &o->parameters)) {
        return 0;
    }
    for (const struct kvs_slice *at = o->parameters.at; o->parameters.end - at > 2; at += 2) {
        if (kvs_slice_eq(at[0], at[2])) {
            return refuse(s, "ERR Duplicate parameter '%.*s'", SHOWN(at[0]));
        }
    }
    return 1;
}

/* For the options about the text of the query. */
static int query_option_take(struct step *s, struct arguments *a, struct query_options *o)
{
    struct kvs_slice option = *a->at++, value;

    if (word_is(option, "PARAMS")) {
        return parameters_take(s, a, o);
    }
    if (word_is(option, "DIALECT")) {
        if (!argument_count(s, a, "DIALECT", &o->dialect)) {
            return 0;
        }
        if (o->dialect < 1 || o->dialect > 3) {
            return refuse(s, "ERR kvs does not support DIALECT %" PRIu64 ", only 1 to 3",
                          o->dialect);
        }
        return 1;
    }
    if (word_is(option, "LANGUAGE")) {
        return argument_take(s, a, "LANGUAGE", &value) && language_find(s, value, &o->language);
    }
    if (!word_is(option, "SLOP")) {
        return refuse(s, "ERR kvs does not support the option '%.*s' of FT.SEARCH", SHOWN(option));
    }
    if (!argument_take(s, a, "SLOP", &value)) {
        return 0;
    }
    if (kvs_i64_parse(value, &o->nearness.slop) != 0) {
        return refuse(s, "ERR SLOP needs a whole number, not '%.*s'", SHOWN(value));
    }
    return 1;
}

static int option_take(struct step *s, struct arguments *a, struct request *r, struct pending *p)
{
    uint64_t timeout_ms;

    if (switch_take(a, r)) {
        return 1;
    }
    if (argument_skip(a, "LIMIT")) {
        return argument_count(s, a, "LIMIT", &r->page.offset) &&
               argument_count(s, a, "LIMIT", &r->page.limit);
    }
    if (argument_skip(a, "SORTBY")) {
        return sort_take(s, a, r, p);
    }
    if (argument_skip(a, "SCORER")) {
        return scorer_take(s, a, r);
    }
    if (argument_skip(a, "BM25STD_TANH_FACTOR")) {
        return argument_count(s, a, "BM25STD_TANH_FACTOR", &r->tanh_factor) &&
               (r->tanh_factor > 0 || refuse(s, "ERR BM25STD_TANH_FACTOR must be at least 1"));
    }
    if (argument_skip(a, "RETURN")) {
        return argument_list(s, a, "RETURN", &p->returned);
    }
    if (argument_skip(a, "INFIELDS")) {
        return argument_list(s, a, "INFIELDS", &p->fields);
    }
    if (argument_skip(a, "INKEYS")) {
        return sorted_take(s, a, "INKEYS", 1, &r->keys);
    }
    if (argument_skip(a, "FILTER")) {
        return filter_take(s, a, p, "FILTER", 3);
    }
    if (argument_skip(a, "GEOFILTER")) {
        return filter_take(s, a, p, "GEOFILTER", 5);
    }
    if (argument_skip(a, "TIMEOUT")) { /* commands.timeout applies instead */
        return argument_count(s, a, "TIMEOUT", &timeout_ms);
    }
    return query_option_take(s, a, &r->options);
}

/* ---- what the options name ------------------------------------------------------------------- */

static int scope_resolve(struct step *s, struct request *r, struct arguments names)
{
    const struct field *all = r->schema.fields;

    for (uint32_t i = 0; !arguments_remain(&names) && i < r->schema.field_count; i++) {
        if (all[i].type == FIELD_TEXT && !field_has(&all[i], NO_INDEX)) {
            scope_add(&r->options.scope, i);
        }
    }
    for (; arguments_remain(&names); names.at++) {
        const struct field *f = field_find(&r->schema, *names.at);

        if (f == NULL || f->type != FIELD_TEXT || field_has(f, NO_INDEX)) {
            return refuse(s, "ERR INFIELDS names '%.*s', which is not an indexed TEXT field",
                          SHOWN(*names.at));
        }
        scope_add(&r->options.scope, f->number);
        if (!step_spend(s, 1 + r->schema.field_count / 4)) {
            return 0;
        }
    }
    return 1;
}

static const struct node *distance_find(const struct query *q, struct kvs_slice name)
{
    for (uint32_t i = 0; i < q->distance_count; i++) {
        if (kvs_slice_eq(q->distances[i]->distance_name, name)) {
            return q->distances[i];
        }
    }
    return NULL;
}

static int sort_resolve(struct step *s, struct request *r, struct kvs_slice name)
{
    if (has_prefix(name, kvs_slice_str("@"))) {
        name = slice_from(name, 1);
    }
    r->sort_distance = distance_find(&r->query, name);
    if (r->sort_distance != NULL) {
        return 1;
    }
    r->sort_field = field_find(&r->schema, name);
    if (r->sort_field == NULL) {
        return refuse(s, "ERR Property '%.*s' not loaded nor in schema", SHOWN(name));
    }
    if (r->sort_field->type == FIELD_VECTOR) {
        return refuse(s, "ERR SORTBY needs the name of a distance, not the vector '%.*s'",
                      SHOWN(name));
    }
    return 1;
}

static int returned_take(struct step *s, const struct request *r, struct arguments *a,
                         struct returned *ret)
{
    struct kvs_slice name = *a->at++;
    const struct field *f = field_find(&r->schema, name);

    ret->name = ret->identifier = name;
    if (argument_skip(a, "AS") && !argument_take(s, a, "AS", &ret->name)) {
        return 0;
    }
    ret->distance = distance_find(&r->query, name);
    if (f != NULL) {
        ret->identifier = f->identifier;
        ret->field = f;
    } else if (r->schema.is_json && has_prefix(name, kvs_slice_str("$"))) {
        return path_take(s, name, &ret->path);
    } else {
        ret->is_unknown = r->schema.is_json;
    }
    return step_spend(s, 1 + r->schema.field_count / 4);
}

static int returned_resolve(struct step *s, struct request *r, struct arguments a)
{
    size_t most = (size_t)(a.end - a.at);

    if (most == 0) {
        r->page.has_contents = 0;
        return 1;
    }
    if (most > (size_t)3 * RETURNED_COUNT_MAX) {
        return refuse(s, "ERR RETURN may have %u arguments", 3 * RETURNED_COUNT_MAX);
    }
    r->returned = step_alloc(s, most, sizeof *r->returned);
    if (r->returned == NULL) {
        return 0;
    }
    while (arguments_remain(&a)) {
        if (!returned_take(s, r, &a, &r->returned[r->returned_count++])) {
            return 0;
        }
    }
    return 1;
}

static void page_resolve(struct request *r)
{
    const struct query *q = &r->query;
    struct page *page = &r->page;

    page->is_normalized = page->has_scores && r->scorer == SCORER_NORM;
    page->total_max = q->nearest != NULL ? q->nearest_count : UINT64_MAX;
    page->kept_count = page->limit == 0 ? 0 : page->offset + page->limit;
    if (q->nearest != NULL && page->limit > 0) {
        page->is_sorted_again = r->sort_field != NULL || r->is_descending ||
                                (r->sort_distance != NULL && r->sort_distance != q->nearest);
    }
    if (page->is_sorted_again || page->kept_count > page->total_max) {
        page->kept_count = page->total_max;
    }
}

int request_parse(struct step *s, struct kvs_slice stored, struct request *ret)
{
    const struct kvs_command_call *c = s->call;
    struct pending p = {0};
    struct arguments a;

    *ret = (struct request){.options = {.dialect = 1, .nearness.slop = -1},
                            .page = {.limit = 10, .has_contents = 1},
                            .tanh_factor = 4};
    if (c->argc < 3) {
        return refuse(s, "ERR FT.SEARCH needs an index and a query");
    }
    if (!schema_parse(s, stored, &ret->schema)) {
        return 0;
    }
    ret->options.language = ret->schema.language;
    for (a = (struct arguments){c->argv + 3, c->argv + c->argc}; arguments_remain(&a);) {
        if (!option_take(s, &a, ret, &p) || !step_spend(s, 2)) {
            return 0;
        }
    }
    if (!scope_resolve(s, ret, p.fields) ||
        !query_parse(s, &ret->schema, &ret->options, c->argv[2], &ret->query)) {
        return 0;
    }
    for (uint32_t i = 0; i < p.filter_count; i++) {
        if (!query_restrict(s, &ret->query, p.filters[i])) {
            return 0;
        }
    }
    if (p.sort_name.ptr != NULL && !sort_resolve(s, ret, p.sort_name)) {
        return 0;
    }
    if (p.returned.at != NULL && !returned_resolve(s, ret, p.returned)) {
        return 0;
    }
    page_resolve(ret);
    return 1;
}

int search_run(struct step *s, struct catalog *catalog)
{
    const struct kvs_command_definition *found = catalog_find(s, catalog);
    uint64_t most = (uint64_t)s->search->settings->results_max;
    struct plan plan = {.action = ACTION_SEARCH};
    struct request r;

    if (found == NULL) {
        return refuse_index(s, "No such index ", s->call->argv[1]);
    }
    if (!request_parse(s, found->value, &r)) {
        return 0;
    }
    if (r.page.kept_count > most) {
        return refuse(s,
                      "ERR LIMIT exceeds maximum of %" PRIu64 ", with its offset. See results_max "
                      "of the plugin command-search",
                      most);
    }
    if (r.query.word_count > 0 && r.page.kept_count > 0 &&
        (r.page.has_scores || !request_has_order(&r))) {
        plan.action = ACTION_MEASURE;
    }
    plan.stored = found->value;
    plan.page = r.page;
    plan.defers = r.page.has_contents && contents_need_document(&r);
    return plan_write(s, catalog, plan);
}
