/* SPDX-License-Identifier: MIT
 *
 * Parses what follows an arrow; see parser.h. Vector search is exact, so the attributes that tune
 * it have no effect. */
#include <math.h>

#include "parser.h"

static const char *const TUNING[] = {"EF_RUNTIME", "EPSILON",       "HYBRID_POLICY",
                                     "BATCH_SIZE", "SHARD_K_RATIO", NULL};

static int distance_name_set(struct parser *p, struct node *n, struct kvs_slice name)
{
    struct query *q = p->query;

    if (n == NULL || n->kind != NODE_VECTOR) {
        return refuse(p->step, "ERR only KNN and VECTOR_RANGE have a distance");
    }
    if (name.len == 0) {
        return refuse(p->step, "ERR the name of a distance must not be empty");
    }
    if (field_find(q->schema, name) != NULL) {
        return refuse(p->step, "ERR the name '%.*s' for a distance already exists in the schema",
                      SHOWN(name));
    }
    if (n->distance_name.len == 0) {
        if (q->distance_count == DISTANCE_COUNT_MAX) {
            return refuse(p->step, "ERR a query may return %u distances", DISTANCE_COUNT_MAX);
        }
        q->distances[q->distance_count++] = n;
    }
    n->distance_name = name;
    return 1;
}

static int nearness_set(struct parser *p, struct node *n, struct kvs_slice name,
                        struct kvs_slice value)
{
    struct nearness unused, *nearness = n == NULL ? &unused : &n->nearness;

    if (word_is(name, "slop")) {
        if (kvs_i64_parse(value, &nearness->slop) != 0) {
            return refuse(p->step, "ERR $slop needs a whole number, not '%.*s'", SHOWN(value));
        }
        return 1;
    }
    if (!word_is(value, "true") && !word_is(value, "false")) {
        return refuse(p->step, "ERR $inorder is true or false, not '%.*s'", SHOWN(value));
    }
    nearness->is_ordered = (uint32_t)word_is(value, "true");
    return 1;
}

static int weight_set(struct parser *p, struct node *n, struct kvs_slice value)
{
    double weight;

    if (!number_parse(value, &weight) || weight < 0) {
        return refuse(p->step, "ERR $weight needs a number of 0 or more, not '%.*s'", SHOWN(value));
    }
    if (n != NULL) {
        n->weight = fmin(weight, WEIGHT_MAX);
    }
    return 1;
}

static int attribute_set(struct parser *p, struct node *n, struct kvs_slice name,
                         struct kvs_slice value)
{
    if (word_is(name, "yield_distance_as")) {
        return distance_name_set(p, n, value);
    }
    if (word_is(name, "slop") || word_is(name, "inorder")) {
        return nearness_set(p, n, name, value);
    }
    if (word_is(name, "weight")) {
        return weight_set(p, n, value);
    }
    if (word_among(name, TUNING) >= 0) {
        return 1;
    }
    if (word_is(name, "phonetic") && word_is(value, "false")) {
        return 1;
    }
    return refuse(p->step, "ERR kvs does not support the attribute '$%.*s'", SHOWN(name));
}

int attributes_take(struct parser *p, struct node *n)
{
    for (blanks_skip(p); !text_skip(p, "}"); blanks_skip(p)) {
        struct kvs_slice name, value;

        if (!text_expect(p, "$")) {
            return 0;
        }
        name = name_take(&p->rest);
        if (!text_expect(p, ":") || !value_take(p, &value) || !attribute_set(p, n, name, value)) {
            return 0;
        }
        blanks_skip(p);
        if (!next_is(p, '}') && !text_expect(p, ";")) {
            return 0;
        }
        if (!step_spend(p->step, 4)) {
            return 0;
        }
    }
    return 1;
}

/* The pairs of names and values up to the closing bracket. */
static int nearest_options_take(struct parser *p, struct node *n)
{
    for (blanks_skip(p); !text_skip(p, "]"); blanks_skip(p)) {
        struct kvs_slice name = name_take(&p->rest), value;

        if (name.len == 0) {
            return syntax_error(p, "']' was expected");
        }
        if (!value_take(p, &value) || !step_spend(p->step, 4)) {
            return 0;
        }
        if (word_is(name, "AS")) {
            if (!distance_name_set(p, n, value)) {
                return 0;
            }
        } else if (word_among(name, TUNING) < 0) {
            return refuse(p->step, "ERR kvs does not support '%.*s' for KNN", SHOWN(name));
        }
    }
    return 1;
}

int nearest_take(struct parser *p)
{
    struct query *q = p->query;
    struct node *n = node_new(p, NODE_VECTOR);
    struct kvs_slice count, name;

    blanks_skip(p);
    if (!word_is(name_take(&p->rest), "KNN")) {
        return syntax_error(p, "KNN was expected");
    }
    if (n == NULL || !value_take(p, &count)) {
        return 0;
    }
    if (kvs_u64_parse(count, &q->nearest_count) != 0) {
        return refuse(p->step, "ERR KNN needs a whole number of 0 or more, not '%.*s'",
                      SHOWN(count));
    }
    if (!text_expect(p, "@") || !field_name_take(p, &n->field)) {
        return 0;
    }
    if (!field_expect(p, n->field, FIELD_VECTOR) || !vector_take(p, n)) {
        return 0;
    }
    q->nearest = n;
    name = kvs_command_printf(p->step->call, "__%.*s_score", (int)n->field->name.len,
                              n->field->name.ptr);
    if (name.len == 0) {
        return step_fail(p->step);
    }
    if (!nearest_options_take(p, n)) {
        return 0;
    }
    blanks_skip(p);
    if (text_skip(p, "=>") && !(text_expect(p, "{") && attributes_take(p, n))) {
        return 0;
    }
    return n->distance_name.len > 0 || distance_name_set(p, n, name);
}
