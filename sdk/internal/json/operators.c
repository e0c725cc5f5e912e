/* SPDX-License-Identifier: MIT
 *
 * The operations that kvs adds to JSON Patch (D2 to D4); see editor.h. Each computes a new value
 * from the one at its path, which may be missing. Null counts as missing. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <time.h>

#include "editor.h"

#define TIME_SIZE 32u

/* ---- parsing --------------------------------------------------------------------------------- */

static int is_too_long_to_add(struct kvs_slice number)
{
    int64_t integer;

    return number_has_only_digits(number) && kvs_i64_parse(number, &integer) != 0;
}

/* D3: as JavaScript stores a Date. */
static struct kvs_slice time_print(struct job *j, uint64_t ms)
{
    char *text = job_alloc(j, TIME_SIZE);
    time_t seconds = (time_t)(ms / 1000);
    struct tm parts;
    size_t len;

    if (text == NULL) {
        return LITERAL("\"\"");
    }
    len = strftime(text, TIME_SIZE, "\"%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &parts));
    return kvs_slice(text, len + (size_t)snprintf(text + len, TIME_SIZE - len, ".%03uZ\"",
                                                  (unsigned)(ms % 1000)));
}

/* Why the value does not suit the operation, or NULL. */
static const char *value_flaw(const struct operation *o)
{
    enum type type = type_of(o->value);

    switch (o->kind) {
    case INCREMENT:
        if (type != TYPE_NUMBER) {
            return "the `value` of an increment must be a number";
        }
        return is_too_long_to_add(o->value) ? "the `value` of an increment must fit in 64 bits"
                                            : NULL;
    case MINIMUM:
    case MAXIMUM:
        return type == TYPE_NUMBER || type == TYPE_STRING
                   ? NULL
                   : "the `value` of min and max must be a number or a string";
    case MERGE:
        return type == TYPE_OBJECT ? NULL : "the `value` of a merge must be an object";
    case APPEND:
    case UNION:
    case WITHOUT:
        return type == TYPE_ARRAY
                   ? NULL
                   : "the `value` of append, union and without must be an array of the elements";
    default:
        return NULL;
    }
}

int operator_parse(struct job *j, struct kvs_slice text, uint64_t now_ms, struct operation *o)
{
    struct kvs_slice now = operation_member(j, text, LITERAL("\"now\""));

    o->value = operation_member(j, text, LITERAL("\"value\""));
    if (now.ptr != NULL && (o->kind < SET || o->kind > MAXIMUM)) {
        return operation_refuse(j, o, "only set, default, min and max take `now`");
    }
    if (now.ptr != NULL && (o->value.ptr != NULL || !kvs_slice_eq(now, LITERAL("true")))) {
        return operation_refuse(j, o, "give either `value`, or \"now\":true");
    }
    if (now.ptr != NULL) {
        o->value = time_print(j, now_ms);
    }
    if (o->value.ptr == NULL) {
        return operation_refuse(j, o, "`value` is missing");
    }
    return value_flaw(o) == NULL || operation_refuse(j, o, value_flaw(o));
}

/* ---- numbers and strings --------------------------------------------------------------------- */

static int is_missing(const struct place *at)
{
    return at->value.ptr == NULL || type_of(at->value) == TYPE_NULL;
}

/* Returns the length of the sum, or 0 if it is too large. */
static size_t sum_print(struct job *j, struct kvs_slice a, struct kvs_slice b,
                        char text[DECIMAL_SIZE])
{
    int64_t x, y;
    size_t len;

    if (kvs_i64_parse(a, &x) == 0 && kvs_i64_parse(b, &y) == 0) {
        return __builtin_add_overflow(x, y, &x)
                   ? 0
                   : (size_t)snprintf(text, DECIMAL_SIZE, "%" PRId64, x);
    }
    len = decimals_add(j, a, b, text);
    return len > 0 && isfinite(number_value(j, kvs_slice(text, len))) ? len : 0;
}

static int value_increment(struct editor *e, const struct place *at)
{
    const struct operation *o = e->operation;
    struct kvs_slice old = is_missing(at) ? LITERAL("0") : at->value;
    char sum[DECIMAL_SIZE];
    size_t len;

    if (type_of(old) != TYPE_NUMBER) {
        return misfit(e, o->path, "is not a number");
    }
    if (is_too_long_to_add(old)) {
        return misfit(e, o->path, "is an integer of more than 64 bits");
    }
    len = sum_print(e->job, old, o->value, sum);
    if (len == 0) {
        return misfit(e, o->path, "would become too large for 64 bits");
    }
    return value_set(e, at, kvs_slice(sum, len));
}

static int value_bound(struct editor *e, const struct place *at)
{
    const struct operation *o = e->operation;

    if (is_missing(at)) {
        return value_set(e, at, o->value);
    }
    if (type_of(at->value) != type_of(o->value)) {
        return misfit(e, o->path,
                      type_of(o->value) == TYPE_NUMBER ? "is not a number" : "is not a string");
    }
    if (scalars_compare(e->job, o->value, at->value) != (o->kind == MINIMUM ? LESS : GREATER)) {
        return 1;
    }
    return value_set(e, at, o->value);
}

/* ---- arrays ---------------------------------------------------------------------------------- */

/* The distinct elements of an operation's value. Scalars are found by a hash. */
struct elements {
    struct map scalars;     /* by their normal forms */
    struct list containers; /* struct member */
    struct list name;       /* room for a normal form */
};

/* Finds the element that equals this one. If there is none, it adds one whose value is ABSENT, or
 * else returns NULL. */
static struct member *element_at(struct job *j, struct elements *all, struct kvs_slice element,
                                 int adds)
{
    struct member *members = all->containers.ptr, *found;

    if (!is_container(element)) {
        all->name.size = 0;
        scalar_normalize(j, &all->name, element);
        found = adds ? map_at(j, &all->scalars, list_text(&all->name))
                     : map_find(j, &all->scalars, list_text(&all->name));
        if (adds && found != NULL && found->name.ptr == all->name.ptr) {
            all->name = (struct list){0};
        }
        return found;
    }
    for (size_t i = 0; i < all->containers.size / sizeof *members && job_work(j, 0); i++) {
        if (values_equal(j, members[i].name, element)) {
            return &members[i];
        }
    }
    found = adds ? list_extend(j, &all->containers, sizeof *found) : NULL;
    if (found != NULL) {
        *found = (struct member){.name = element};
    }
    return found;
}

static void elements_load(struct job *j, struct elements *all, struct kvs_slice array)
{
    *all = (struct elements){0};
    map_make(j, &all->scalars, (size_t)children_count(j, array));
    for (struct cursor c = cursor_of(array); !j->has_stopped && cursor_next(j, &c);) {
        element_at(j, all, c.member.value, 1);
    }
}

static void element_put(struct job *j, struct list *out, struct kvs_slice element)
{
    member_begin(j, out, ABSENT);
    list_append(j, out, element);
}

/* Writes the elements of the new array. A given element gets a value once the array has it. */
static void elements_combine(struct job *j, const struct operation *o, struct kvs_slice old,
                             struct list *out)
{
    struct elements given;

    elements_load(j, &given, o->value);
    for (struct cursor c = cursor_of(old); !j->has_stopped && cursor_next(j, &c);) {
        struct member *equal = element_at(j, &given, c.member.value, 0);

        if (equal != NULL) {
            equal->value = c.member.value;
        }
        if (equal == NULL || o->kind == UNION) {
            element_put(j, out, c.member.value);
        }
    }
    for (struct cursor c = cursor_of(o->value);
         o->kind == UNION && !j->has_stopped && cursor_next(j, &c);) {
        struct member *equal = element_at(j, &given, c.member.value, 0);

        if (equal != NULL && equal->value.ptr == NULL) {
            equal->value = c.member.value;
            element_put(j, out, c.member.value);
        }
    }
}

static int array_change(struct editor *e, const struct place *at)
{
    const struct operation *o = e->operation;
    struct kvs_slice old = is_missing(at) ? LITERAL("[]") : at->value;
    struct job *j = e->job;

    if (type_of(old) != TYPE_ARRAY) {
        return misfit(e, o->path, "is not an array");
    }
    if (o->kind == APPEND) {
        list_append(j, &e->made, kvs_slice(old.ptr, old.len - 1));
        list_append(j, &e->made,
                    inside(old).len > 0 && inside(o->value).len > 0 ? LITERAL(",") : LITERAL(""));
        list_append(j, &e->made, inside(o->value));
    } else {
        list_append(j, &e->made, LITERAL("["));
        elements_combine(j, o, old, &e->made);
    }
    list_append(j, &e->made, LITERAL("]"));
    return !j->has_stopped && value_set(e, at, list_text(&e->made));
}

int operator_apply(struct editor *e)
{
    const struct operation *o = e->operation;
    struct place at;

    if (!place_find(e, o->path, &at)) {
        return 0;
    }
    if (at.value.ptr == NULL && type_of(at.parent) != TYPE_OBJECT) {
        return misfit(e, o->path, "does not exist");
    }
    e->made.size = 0;
    switch (o->kind) {
    case INCREMENT:
        return value_increment(e, &at);
    case SET:
        return value_set(e, &at, o->value);
    case DEFAULT:
        return !is_missing(&at) || value_set(e, &at, o->value);
    case MINIMUM:
    case MAXIMUM:
        return value_bound(e, &at);
    case MERGE:
        merge_apply(e->job, &e->made, at.value, o->value);
        return !e->job->has_stopped && value_set(e, &at, list_text(&e->made));
    default:
        return array_change(e, &at);
    }
}
