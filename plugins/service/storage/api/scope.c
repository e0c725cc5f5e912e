/* SPDX-License-Identifier: MIT
 *
 * Turns parameters into the spans of an index; see scope.h. The functions that read parameters
 * return 0 after they have completed the request. */
#include "api/scope.h"

#include <stdlib.h>

/* Makes an upper bound at most `bound`, unless that is empty, as position_behind can make it. */
static void high_lower(struct kvs_slice *high, struct kvs_slice bound)
{
    if (bound.len > 0 && (high->ptr == NULL || kvs_slice_cmp(bound, *high) < 0)) {
        *high = bound;
    }
}

/* ---- keys ------------------------------------------------------------------------------------ */

/* The position at which the names of a key begin. ptr is NULL if the key's is. */
static struct kvs_slice name_bound(struct kvs_arena *arena, struct kvs_slice key)
{
    char room[NAME_SIZE_MAX];
    struct kvs_slice name;

    if (key.ptr == NULL) {
        return key;
    }
    name = name_from(key, room);
    return kvs_slice(kvs_arena_xstrdup(arena, name), name.len);
}

void scope_of_keys(struct scope *scope, struct kvs_arena *arena, struct kvs_slice prefix,
                   struct kvs_slice start, struct kvs_slice end)
{
    struct span *span = kvs_arena_xcalloc(arena, sizeof *span);

    scope->spans = span;
    scope->span_count = 1;
    span->low = name_bound(arena, kvs_slice_cmp(start, prefix) < 0 ? prefix : start);
    span->high = name_bound(arena, end);
    if (prefix.len > 0) {
        struct kvs_slice name = name_bound(arena, prefix);
        char *behind = kvs_arena_xstrdup(arena, name);

        high_lower(&span->high, kvs_slice(behind, position_behind(behind, name.len)));
    }
}

/* ---- indexes (J3, D7) ------------------------------------------------------------------------ */

struct reading {
    struct storage *s;
    struct kvs_request *req;
    const struct table *t;
    const struct kvs_arg *args; /* see SCOPE_INDEX */
    uint64_t *hash;
};

static int malformed(const struct reading *a, const char *detail)
{
    answer_malformed(a->s, a->req, detail);
    return 0;
}

/* The bounds of a query while they are made. */
struct bounds {
    const struct secondary_def *def;
    struct span span;
    uint32_t member; /* the first one that no `eq` has fixed */
    size_t len;      /* of what the positions of all its entries begin with */
    char position[INDEX_MEMBERS_MAX * (2 * KVS_INDEX_KEY_SIZE_MAX + 3)];
};

static uint32_t member_count(const struct secondary_def *def)
{
    return def->type == SECONDARY_COMPOUND ? def->members.count : 1;
}

static uint32_t member_type(const struct bounds *b)
{
    if (b->def->type != SECONDARY_COMPOUND) {
        return b->def->type;
    }
    return index_member_is_number(&b->def->members, b->member) ? SECONDARY_NUMBER
                                                               : SECONDARY_STRING;
}

/* From here on, the entries have a value for the next member. */
static void member_require(struct bounds *b)
{
    if (b->member > 0) {
        b->position[b->len++] = MEMBER_PRESENT;
    }
}

/* Writes the position of a value of that member behind the others. Returns the whole length. */
static size_t value_take(const struct reading *a, struct bounds *b, struct kvs_slice text)
{
    char encoded[KVS_INDEX_KEY_SIZE_MAX];
    size_t len;

    if (secondary_encode(member_type(b), text, encoded, &len) == 0) {
        return b->len +
               position_of_value(member_type(b), kvs_slice(encoded, len), b->position + b->len);
    }
    if (member_type(b) == SECONDARY_STRING) {
        malformed(a, "eq, in, from and to must be at most 512 bytes long");
    } else if (b->def->type == SECONDARY_NUMBER) {
        malformed(a, "eq, in, from and to must be numbers for a number index, within its limits");
    } else {
        malformed(a, kvs_arena_xprintf(&a->req->arena,
                                       "member %u of the index is a number, so its eq, from or to "
                                       "must be one. The members are %s",
                                       b->member + 1, b->def->path));
    }
    return 0;
}

static struct kvs_slice position_keep(const struct reading *a, const struct bounds *b, size_t len)
{
    return kvs_slice(kvs_arena_xstrdup(&a->req->arena, kvs_slice(b->position, len)), len);
}

static void low_raise(struct reading *a, struct bounds *b, size_t len)
{
    if (len > 0 && kvs_slice_cmp(kvs_slice(b->position, len), b->span.low) > 0) {
        b->span.low = position_keep(a, b, len);
    }
}

/* Limits the query to the positions that begin with so many bytes of b->position. */
static void bounds_narrow(struct reading *a, struct bounds *b, size_t len)
{
    char *behind = kvs_arena_xstrdup(&a->req->arena, kvs_slice(b->position, len));

    low_raise(a, b, len);
    high_lower(&b->span.high, kvs_slice(behind, position_behind(behind, len)));
}

static int member_fix(struct reading *a, struct bounds *b, struct kvs_slice text)
{
    member_require(b);
    b->len = value_take(a, b, text);
    b->member++;
    return b->len > 0;
}

static int take_equalities(struct reading *a, struct bounds *b)
{
    for (const struct kvs_arg *eq = &a->args[SCOPE_EQ]; eq != NULL && eq->text.ptr != NULL;
         eq = eq->next) {
        if (b->member == member_count(b->def)) {
            return malformed(
                a, b->member == 1
                       ? "parameter 'eq' is given twice"
                       : kvs_arena_xprintf(&a->req->arena,
                                           "there are more eq than the index has members: %s",
                                           b->def->path));
        }
        if (b->member > 0) {
            *a->hash = query_mix(*a->hash, eq->text);
        }
        if (!member_fix(a, b, eq->text)) {
            return 0;
        }
    }
    return 1;
}

static int take_prefix(struct reading *a, struct bounds *b)
{
    struct kvs_slice prefix = a->args[SCOPE_PREFIX].text;

    if (member_type(b) != SECONDARY_STRING) {
        return malformed(a, "prefix applies only to strings: for numbers, use from and to");
    }
    *a->hash = query_mix(*a->hash + 1, prefix);
    bounds_narrow(a, b, b->len + position_of_prefix(prefix, b->position + b->len));
    return 1;
}

static int take_range(struct reading *a, struct bounds *b)
{
    struct kvs_slice from = a->args[SCOPE_FROM].text, to = a->args[SCOPE_TO].text;
    int has_prefix = a->args[SCOPE_PREFIX].text.ptr != NULL;
    int has_range = from.ptr != NULL || to.ptr != NULL || has_prefix;
    size_t len;

    if (has_range && b->member == member_count(b->def)) {
        return malformed(
            a, b->member == 1 && !has_prefix
                   ? "give either eq or in, or from and to"
                   : "from, to and prefix apply to the member after those that eq and in have "
                     "fixed, and the index has no further one");
    }
    if (has_range) {
        member_require(b);
    }
    bounds_narrow(a, b, b->len);
    if (from.ptr != NULL) {
        len = value_take(a, b, from);
        if (len == 0) {
            return 0;
        }
        low_raise(a, b, len);
    }
    if (to.ptr != NULL) {
        len = value_take(a, b, to);
        if (len == 0) {
            return 0;
        }
        high_lower(&b->span.high, position_keep(a, b, len));
    }
    return !has_prefix || take_prefix(a, b);
}

static const struct secondary_def *find_index(const struct table *t, struct kvs_slice name)
{
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        if (kvs_slice_eq_str(name, t->secondaries[i].name)) {
            return &t->secondaries[i];
        }
    }
    return NULL;
}

static void refuse_missing_index(const struct reading *a)
{
    const char *why = index_checks_refusal(a->t, a->args[SCOPE_INDEX].text, &a->req->arena);

    if (why != NULL) {
        kvs_refuse(a->req, 409, "index_refused", "%s", why);
    } else {
        kvs_refuse(a->req, 404, "index_not_found",
                   "the table has no such index: see GET /v1/tables/%s", a->t->name);
    }
    kvs_complete(a->s->host, a->req);
}

void problem_building(struct kvs_request *req)
{
    kvs_postpone(req, 503, "index_building", 1000,
                 "the index is still being built: try again soon. That pauses while a server "
                 "is at its memory_limit");
}

static int spans_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(((const struct span *)a)->low, ((const struct span *)b)->low);
}

static void spans_order(struct scope *scope)
{
    uint32_t kept = 1;

    qsort(scope->spans, scope->span_count, sizeof *scope->spans, spans_compare);
    for (uint32_t i = 1; i < scope->span_count; i++) {
        if (spans_compare(&scope->spans[i], &scope->spans[kept - 1]) != 0) {
            scope->spans[kept++] = scope->spans[i];
        }
    }
    scope->span_count = kept;
}

static int take_alternatives(struct reading *a, const struct bounds *fixed, struct scope *scope)
{
    if (fixed->member == member_count(fixed->def)) {
        return malformed(a, "`in` applies to the member after those that eq has fixed, and the "
                            "index has no further one");
    }
    scope->spans = kvs_arena_xcalloc(&a->req->arena, SPAN_COUNT_MAX * sizeof *scope->spans);
    for (const struct kvs_arg *in = &a->args[SCOPE_IN]; in != NULL; in = in->next) {
        struct bounds b = *fixed;

        if (scope->span_count == SPAN_COUNT_MAX) {
            return malformed(a, "`in` can have at most 32 values: send several queries");
        }
        *a->hash = query_mix(*a->hash + 2, in->text);
        if (!member_fix(a, &b, in->text)) {
            return 0;
        }
        b.span.head_size = (uint32_t)b.len;
        if (!take_range(a, &b)) {
            return 0;
        }
        scope->spans[scope->span_count++] = b.span;
    }
    spans_order(scope);
    return 1;
}

int scope_of_index(struct scope *scope, struct storage *s, struct kvs_request *req,
                   const struct table *t, const struct kvs_arg *args, uint64_t *hash)
{
    struct reading a = {s, req, t, args, hash};
    struct bounds b = {.def = find_index(t, a.args[SCOPE_INDEX].text)};

    if (b.def == NULL) {
        refuse_missing_index(&a);
        return 0;
    }
    scope->secondary_id = b.def->id;
    if (!take_equalities(&a, &b)) {
        return 0;
    }
    if (a.args[SCOPE_IN].text.ptr != NULL) {
        return take_alternatives(&a, &b, scope);
    }
    if (!take_range(&a, &b)) {
        return 0;
    }
    scope->spans = kvs_arena_xcalloc(&req->arena, sizeof *scope->spans);
    scope->spans[0] = b.span;
    scope->span_count = 1;
    return 1;
}

/* ---- positions ------------------------------------------------------------------------------- */

struct kvs_slice scope_prefix(const struct scope *scope)
{
    struct kvs_slice low = scope->spans[0].low, high = scope->spans[scope->span_count - 1].high;
    size_t len = 0;

    while (len < low.len && len < high.len && low.ptr[len] == high.ptr[len]) {
        len++;
    }
    if (len < low.len && len + 1 == high.len &&
        (uint8_t)low.ptr[len] + 1 == (uint8_t)high.ptr[len]) {
        len++;
    }
    return kvs_slice(len == 0 ? "" : low.ptr, len);
}

/* ---- between servers ------------------------------------------------------------------------- */

void slice_put(struct kvs_buf *b, struct kvs_slice s)
{
    kvs_buf_u32(b, s.ptr == NULL ? UINT32_MAX : (uint32_t)s.len);
    kvs_buf_append(b, s.ptr, s.ptr == NULL ? 0 : s.len);
}

struct kvs_slice slice_take(struct kvs_reader *in)
{
    uint32_t len = kvs_read_u32(in);

    return len == UINT32_MAX ? kvs_slice(NULL, 0) : kvs_read_bytes(in, len);
}

void scope_put(struct kvs_buf *b, const struct scope *scope)
{
    kvs_buf_u32(b, scope->secondary_id);
    slice_put(b, scope->owner);
    kvs_buf_u32(b, scope->span_count);
    for (uint32_t i = 0; i < scope->span_count; i++) {
        slice_put(b, scope->spans[i].low);
        slice_put(b, scope->spans[i].high);
        kvs_buf_u32(b, scope->spans[i].head_size);
    }
}

void scope_take(struct kvs_reader *in, struct kvs_arena *arena, struct scope *ret)
{
    ret->secondary_id = kvs_read_u32(in);
    ret->owner = slice_take(in);
    ret->span_count = kvs_read_u32(in);
    if (ret->owner.len > KVS_KEY_SIZE_MAX || ret->span_count == 0 ||
        ret->span_count > SPAN_COUNT_MAX) {
        kvs_read_fail(in);
        return;
    }
    ret->spans = kvs_arena_xcalloc(arena, ret->span_count * sizeof *ret->spans);
    for (struct span *span = ret->spans; span < ret->spans + ret->span_count; span++) {
        span->low = slice_take(in);
        span->high = slice_take(in);
        span->head_size = kvs_read_u32(in);
        if (span->low.len > KVS_INDEX_MAP_KEY_MAX || span->high.len > KVS_INDEX_MAP_KEY_MAX ||
            span->head_size > span->low.len) {
            kvs_read_fail(in);
        }
    }
}
