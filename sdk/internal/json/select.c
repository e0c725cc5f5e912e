/* SPDX-License-Identifier: MIT
 *
 * Finds the values that a path matches; see path.h. */
#include <inttypes.h>
#include <stdio.h>

#include "path.h"
#include "pattern.h"

struct walk {
    struct job *job;
    struct kvs_slice root;
    enum purpose purpose;
    int has_branched, finds_vacancies;
    struct list *found; /* struct match */
    struct matches result;
};

static void walk_on(struct walk *w, const struct step *s, struct match at);

static size_t found_count(const struct list *found)
{
    return found->size / sizeof(struct match);
}

static void found_add(struct walk *w, struct match m)
{
    struct match *added = list_extend(w->job, w->found, sizeof m);

    if (added != NULL) {
        *added = m;
    }
}

static struct kvs_slice found_value(const struct list *found, size_t index)
{
    return ((const struct match *)found->ptr)[index].value;
}

static void fault_note(struct walk *w, const char *fault)
{
    if (!w->has_branched && w->job->dialect == VALKEY) {
        w->result.fault = fault;
    }
}

static struct match child_of(struct match parent, struct member m)
{
    return (struct match){.value = m.value,
                          .name_size = m.name.len == 0 ? 0 : (uint32_t)m.name.len + 1,
                          .depth = (uint16_t)(parent.depth + 1)};
}

static int is_spaced(const struct job *j, struct kvs_slice value)
{
    return (uintptr_t)value.ptr - (uintptr_t)j->spaced.ptr < j->spaced.len;
}

/* Makes a value of job.spaced compact. Most are so already. */
static struct kvs_slice value_compact(struct job *j, struct kvs_slice value)
{
    struct parsed parsed;

    if (!is_spaced(j, value) || j->has_stopped) {
        return value;
    }
    if (!is_container(value) && end_of(value)[-1] > ' ' &&
        memchr(value.ptr, '\\', value.len) == NULL) {
        return value;
    }
    return text_parse(j, value, NULL, &parsed) ? parsed.value : value;
}

static int takes_loose(const struct step *s)
{
    return step_is(s, STEP_NAME) || step_is(s, STEP_INDEX);
}

/* ---- filters --------------------------------------------------------------------------------- */

static struct kvs_slice found_single(const struct list *found)
{
    return found_count(found) == 0 ? ABSENT : found_value(found, 0);
}

static const struct list *operand_find(struct walk *w, struct operand *o, struct kvs_slice current);

/* The number of its characters, elements or members; or -1. */
static int64_t length_of(struct job *j, struct kvs_slice value)
{
    int64_t count = 0;

    if (value.ptr != NULL && is_container(value)) {
        return children_count(j, value);
    }
    if (value.ptr == NULL || type_of(value) != TYPE_STRING) {
        return -1;
    }
    value = string_decode(j, value);
    for (size_t i = 0; i < value.len; i++) {
        count += ((unsigned char)value.ptr[i] & 0xc0) != 0x80;
    }
    return count;
}

/* RFC 9535, 2.4. Its result is ABSENT for what the RFC calls Nothing. */
static struct kvs_slice function_call(struct walk *w, struct operand *o, struct kvs_slice current)
{
    const struct list *given = operand_find(w, o->argument, current);
    int64_t number = (int64_t)found_count(given);

    if (o->kind == OPERAND_VALUE) {
        return number == 1 ? found_single(given) : ABSENT;
    }
    if (o->kind == OPERAND_LENGTH) {
        number = length_of(w->job, found_single(given));
    }
    return number < 0 ? ABSENT
                      : kvs_slice(o->digits, (size_t)snprintf(o->digits, sizeof o->digits,
                                                              "%" PRId64, number));
}

struct kvs_slice names_follow(struct job *j, const struct step *s, struct kvs_slice value)
{
    for (; s != NULL; s = s->next) {
        struct kvs_slice object = value;

        if (type_of(object) != TYPE_OBJECT || !member_seek(j, &object, s->name, &value)) {
            return ABSENT;
        }
    }
    return value_trim(j, value);
}

static void operand_walk(struct walk *w, const struct step *first, struct kvs_slice value)
{
    if (!takes_loose(first)) {
        value = value_compact(w->job, value);
    }
    walk_on(w, first, (struct match){.value = value});
}

/* Returns its values. A path from the root is followed only once in a document. */
static const struct list *operand_find(struct walk *w, struct operand *o, struct kvs_slice current)
{
    struct walk inner = {.job = w->job, .root = w->root, .found = &o->found};
    struct kvs_slice origin = o->kind == OPERAND_ROOT ? w->root : o->literal;

    if (o->argument != NULL) {
        origin = function_call(w, o, current);
    } else if (o->kind == OPERAND_CURRENT) {
        origin = current;
    } else if (o->origin == origin.ptr) {
        return &o->found;
    }
    o->origin = origin.ptr;
    o->found.size = 0;
    if (origin.ptr == NULL) {
        return &o->found;
    }
    operand_walk(&inner, o->steps, origin);
    if (o->kind == OPERAND_ROOT && w->job->dialect == VALKEY && found_count(&o->found) > 1) {
        o->found.size = 0;
    }
    return &o->found;
}

/* The first value of an operand, or ABSENT. Most operands are literals or have only names, which
 * need none of the bookkeeping of a walk. */
static struct kvs_slice operand_value(struct walk *w, struct operand *o, struct kvs_slice current)
{
    struct kvs_slice value;

    if (o->kind == OPERAND_LITERAL) {
        return o->literal;
    }
    if (o->kind != OPERAND_CURRENT || w->job->dialect != STRICT || !steps_are_names(o->steps)) {
        return found_single(operand_find(w, o, current));
    }
    value = names_follow(w->job, o->steps, current);
    return value.ptr == NULL ? ABSENT : value_compact(w->job, value);
}

static int comparison_holds(struct job *j, struct kvs_slice a, uint32_t orders, struct kvs_slice b)
{
    if (type_of(a) != type_of(b)) {
        return 0;
    }
    if (orders == EQUAL || orders == (LESS | GREATER)) {
        return values_equal(j, a, b) == (orders == EQUAL);
    }
    if (is_container(a) || type_of(a) == TYPE_NULL) {
        return j->dialect == REDIS && (orders & EQUAL) != 0 && values_equal(j, a, b);
    }
    return (scalars_compare(j, a, b) & orders) != 0;
}

/* RFC 9535, 2.3.5.2.2. A value is ABSENT if its path has found nothing. */
static int strict_comparison_holds(struct job *j, struct kvs_slice a, uint32_t orders,
                                   struct kvs_slice b)
{
    int are_alike = a.ptr != NULL && b.ptr != NULL && type_of(a) == type_of(b);
    int are_equal;

    if (are_alike && (type_of(a) == TYPE_NUMBER || type_of(a) == TYPE_STRING)) {
        return (scalars_compare(j, a, b) & orders) != 0;
    }
    are_equal = are_alike ? values_equal(j, a, b) : a.ptr == NULL && b.ptr == NULL;
    return are_equal ? (orders & EQUAL) != 0 : orders == (LESS | GREATER);
}

static int text_matches(struct job *j, const struct pattern *pattern, struct kvs_slice value)
{
    if (value.ptr == NULL || type_of(value) != TYPE_STRING) {
        return 0;
    }
    value = string_decode(j, value);
    return !j->has_stopped && pattern->matches(j, pattern, value);
}

static int has_type(struct job *j, struct kvs_slice value, enum type type)
{
    if (value.ptr == NULL) {
        return 0;
    }
    if (type != TYPE_ANY) {
        return type_of(value) == type;
    }
    return type_of(value) == TYPE_NUMBER && job_work(j, value.len) && decimal_is_whole(value);
}

/* In the dialects of Redis, it holds if it does for any two of their values. */
static int any_comparison_holds(struct walk *w, struct condition *c, struct kvs_slice current)
{
    /* In Redis, != also holds for a value that is missing or has another type. */
    int negates = w->job->dialect == REDIS && c->orders == (LESS | GREATER);
    uint32_t orders = negates ? EQUAL : c->orders;
    const struct list *left = operand_find(w, &c->left, current);
    const struct list *right = operand_find(w, &c->right, current);
    int holds = 0;

    for (size_t a = 0; a < found_count(left) && !holds && job_work(w->job, 0); a++) {
        for (size_t b = 0; b < found_count(right) && !holds && job_work(w->job, 0); b++) {
            holds = comparison_holds(w->job, found_value(left, a), orders, found_value(right, b));
        }
    }
    return holds != negates;
}

static int operands_test(struct walk *w, struct condition *c, struct kvs_slice current)
{
    struct kvs_slice left, right;

    if (c->kind == CONDITION_COMPARES && w->job->dialect != STRICT) {
        return any_comparison_holds(w, c, current);
    }
    left = operand_value(w, &c->left, current);
    if (c->kind == CONDITION_EXISTS) {
        return left.ptr != NULL;
    }
    if (c->kind == CONDITION_MATCHES) {
        return text_matches(w->job, c->pattern, left);
    }
    if (c->kind == CONDITION_IS) {
        return has_type(w->job, left, c->type);
    }
    right = operand_value(w, &c->right, current);
    return job_work(w->job, 0) && strict_comparison_holds(w->job, left, c->orders, right);
}

/* Returns the place of the first alternative that holds, or 0. */
static uint32_t condition_test(struct walk *w, struct condition *c, struct kvs_slice current)
{
    uint32_t place = 0;

    if (!job_work(w->job, 0)) {
        return 0;
    }
    switch (c->kind) {
    case CONDITION_ANY:
        for (c = c->first; c != NULL && place == 0; c = c->next) {
            place = condition_test(w, c, current);
        }
        return place;
    case CONDITION_ALL:
        place = condition_test(w, c->first, current);
        for (c = c->first->next; c != NULL && place != 0; c = c->next) {
            place = condition_test(w, c, current) != 0 ? place : 0;
        }
        return place;
    case CONDITION_NOT:
        return condition_test(w, c->first, current) == 0 ? c->place : 0;
    default:
        return operands_test(w, c, current) ? c->place : 0;
    }
}

/* In Valkey, a filter tests the elements of an array, but any other value itself; and the
 * elements come in the order of the alternatives that they satisfy. */
static void valkey_filter_walk(struct walk *w, const struct step *s, struct match at)
{
    struct list passed = {0};
    const struct ranked *sorted;

    w->has_branched |= type_of(at.value) != TYPE_OBJECT;
    if (type_of(at.value) != TYPE_ARRAY) {
        if (condition_test(w, s->filter, at.value) != 0) {
            walk_on(w, s->next, at);
        }
        return;
    }
    for (struct cursor c = cursor_of(at.value); cursor_next(w->job, &c);) {
        uint32_t place = condition_test(w, s->filter, c.member.value);

        if (place != 0) {
            ranked_add(w->job, &passed, place, c.member.value);
        }
    }
    sorted = ranked_sort(w->job, &passed);
    for (size_t i = 0; i < passed.size / sizeof *sorted && !w->job->has_stopped; i++) {
        walk_on(w, s->next, child_of(at, (struct member){.value = sorted[i].text}));
    }
}

static void filter_walk(struct walk *w, const struct step *s, struct match at)
{
    if (w->job->dialect == VALKEY) {
        valkey_filter_walk(w, s, at);
        return;
    }
    w->has_branched = 1;
    for (struct cursor c = cursor_of(at.value); cursor_next(w->job, &c);) {
        if (condition_test(w, s->filter, c.member.value) != 0) {
            walk_on(w, s->next, child_of(at, c.member));
        }
    }
}

/* ---- other steps ----------------------------------------------------------------------------- */

/* Goes on in a child whose value is loose. It can stay so for a single name or index. */
static void loose_walk(struct walk *w, const struct step *next, struct match child)
{
    if (!takes_loose(next)) {
        child.value = value_compact(w->job, value_trim(w->job, child.value));
    }
    walk_on(w, next, child);
}

/* If an object has no member a-1 but a number a, the filter was meant to subtract. */
static void arithmetic_refuse(struct job *j, struct kvs_slice object, struct kvs_slice name)
{
    for (struct cursor c = cursor_of(object); cursor_next(j, &c);) {
        size_t len = c.member.name.len - 1; /* without the closing quote */

        if (type_of(c.member.value) == TYPE_NUMBER && len < name.len &&
            is_arithmetic(name.ptr[len]) && memcmp(name.ptr, c.member.name.ptr, len) == 0) {
            job_refuse(j, "SYNTAXERR invalid path: " NO_ARITHMETIC);
        }
    }
}

static void name_miss(struct walk *w, const struct step *s, struct match at)
{
    if (s->may_be_arithmetic) {
        arithmetic_refuse(w->job, at.value, s->name);
    }
    if (w->purpose != TO_SET || s->is_listed) {
        return;
    }
    if (s->next != NULL) {
        fault_note(w, NO_SUCH_PATH);
    } else if (w->finds_vacancies) {
        at.is_vacant = 1;
        w->result.vacant_name = s->name;
        found_add(w, at);
    }
}

static void name_walk(struct walk *w, const struct step *s, struct match at)
{
    struct member member = {.name = s->name};

    w->has_branched |= s->is_listed;
    if (member_seek(w->job, &at.value, s->name, &member.value)) {
        loose_walk(w, s->next, child_of(at, member));
    } else if (!w->job->has_stopped) {
        name_miss(w, s, at);
    }
}

static void index_walk(struct walk *w, const struct step *s, struct match at)
{
    int64_t index = s->index + (s->index < 0 ? children_count(w->job, at.value) : 0);
    struct member element = {0};

    w->has_branched |= s->is_listed;
    if (element_seek(w->job, at.value, index, &element.value)) {
        loose_walk(w, s->next, child_of(at, element));
    } else if (w->purpose == TO_SET && !w->has_branched) {
        w->result.fault = OUT_OF_BOUNDS; /* also in Redis */
    } else {
        fault_note(w, OUT_OF_BOUNDS);
    }
}

/* Backwards, the bounds lie between -1 and the last element; but not in Valkey. */
static int64_t bound_clamp(const struct walk *w, const struct step *s, int64_t bound, int64_t count)
{
    if (s->stride > 0 || w->job->dialect == VALKEY) {
        return index_clamp(bound, count);
    }
    if (bound >= count) {
        return count - 1;
    }
    return bound < -count ? -1 : index_clamp(bound, count);
}

static void slice_walk(struct walk *w, const struct step *s, struct match at)
{
    int64_t count = children_count(w->job, at.value);
    int64_t start = bound_clamp(w, s, s->start, count), end = bound_clamp(w, s, s->end, count);
    struct cursor c = cursor_of(at.value);
    struct list backwards = {0};
    const struct match *m;

    w->has_branched = 1;
    for (int64_t i = 0; (s->stride > 0 ? i < end : i <= start) && cursor_next(w->job, &c); i++) {
        struct match element = child_of(at, c.member);

        if ((i - start) % s->stride != 0) {
            continue;
        }
        if (s->stride > 0 && i >= start) {
            walk_on(w, s->next, element);
        } else if (s->stride < 0 && i > end) {
            list_append(w->job, &backwards, kvs_slice(&element, sizeof element));
        }
    }
    m = backwards.ptr;
    for (size_t i = backwards.size / sizeof *m; i > 0 && !w->job->has_stopped; i--) {
        walk_on(w, s->next, m[i - 1]);
    }
}

static void children_walk(struct walk *w, const struct step *next, struct match at)
{
    w->has_branched = 1;
    for (struct cursor c = cursor_of(at.value); cursor_next(w->job, &c);) {
        walk_on(w, next, child_of(at, c.member));
    }
}

static void step_walk(struct walk *w, const struct step *s, struct match at)
{
    switch (s->kind) {
    case STEP_NAME:
        if (type_of(at.value) == TYPE_OBJECT) {
            name_walk(w, s, at);
        } else if (s->may_be_arithmetic) {
            arithmetic_refuse(w->job, LITERAL("{\"length\":0}"), s->name); /* as in JavaScript */
        } else if (w->purpose >= TO_DELETE) {
            fault_note(w, "ERROR the path names a member of a value that is not an object");
        }
        break;
    case STEP_INDEX:
    case STEP_SLICE:
        if (type_of(at.value) != TYPE_ARRAY) {
            fault_note(w, NOT_AN_ARRAY);
        } else if (s->kind == STEP_SLICE) {
            slice_walk(w, s, at);
        } else {
            index_walk(w, s, at);
        }
        break;
    case STEP_ALL:
        if (!is_container(at.value)) {
            fault_note(w, "ERR a wildcard needs an array or an object");
        }
        children_walk(w, s->next, at);
        break;
    case STEP_DESCENT:
        if (is_container(at.value)) {
            w->has_branched = 1;
            walk_on(w, s->next, at);
            children_walk(w, s, at);
        }
        break;
    case STEP_FILTER:
        filter_walk(w, s, at);
        break;
    }
}

static void walk_on(struct walk *w, const struct step *s, struct match at)
{
    if (s == NULL && job_work(w->job, 0)) {
        found_add(w, at);
    }
    /* It is no fault if only some kinds in a list fit the value. */
    for (const struct step *other = s; other != NULL && !w->has_branched; other = other->sibling) {
        w->has_branched = other->kind != s->kind || (s->is_listed && s->kind == STEP_FILTER);
    }
    for (; s != NULL && job_work(w->job, 0); s = s->sibling) {
        step_walk(w, s, at);
    }
}

/* A value is known by the offset of its first byte, and a vacancy by that of its last. */
static void repeats_drop(struct job *j, struct kvs_slice root, struct matches *m)
{
    uint8_t *seen = job_alloc_zeroed(j, root.len / 8 + 1);
    size_t kept = 0;

    for (size_t i = 0; seen != NULL && i < m->count && job_work(j, 0); i++) {
        struct kvs_slice value = m->all[i].value;
        size_t offset = (size_t)(value.ptr - root.ptr) + (m->all[i].is_vacant ? value.len - 1 : 0);
        uint8_t bit = (uint8_t)(1u << offset % 8);

        if ((seen[offset / 8] & bit) == 0) {
            seen[offset / 8] |= bit;
            m->all[kept++] = m->all[i];
        }
    }
    m->count = kept;
}

int path_select(struct job *j, const struct path *path, struct kvs_slice root, enum purpose purpose,
                struct matches *ret)
{
    struct list found = {0};
    struct walk w = {j, root, purpose, .found = &found};

    if (path->is_vague && purpose != TO_READ) {
        job_refuse(j,
                   "SYNTAXERR invalid path: a name after '..', or a dot before a name, is missing");
    }
    w.finds_vacancies = j->dialect == VALKEY ? !path->has_descent : path_is_plain(path);
    walk_on(&w, path->steps, (struct match){.value = root});
    *ret = w.result;
    ret->all = found.ptr;
    ret->count = found_count(&found);
    if (ret->count > 1 && (purpose != TO_READ || (path->has_descent && j->dialect == VALKEY))) {
        repeats_drop(j, root, ret);
    }
    return !j->has_stopped;
}

static void operands_forget(struct job *j, const struct filter *f)
{
    for (struct operand *o = f->last_operand; o != NULL && job_work(j, 0); o = o->earlier) {
        o->found = (struct list){0}; /* its memory belonged to another job */
        o->origin = NULL;
    }
}

int filter_holds(struct job *j, const struct filter *f, struct kvs_slice root)
{
    struct walk w = {.job = j, .root = root};

    operands_forget(j, f);
    return condition_test(&w, f->condition, root) != 0 && !j->has_stopped;
}

struct kvs_slice filter_culprit(struct job *j, const struct filter *f, struct kvs_slice root)
{
    struct walk w = {.job = j, .root = root};
    struct condition *c = f->condition;

    operands_forget(j, f);
    while (c->kind == CONDITION_ALL) {
        c = c->first;
        while (c->next != NULL && condition_test(&w, c, root) != 0) {
            c = c->next;
        }
    }
    return j->has_stopped ? ABSENT : c->text;
}
