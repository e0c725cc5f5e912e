/* SPDX-License-Identifier: MIT
 *
 * JSON Patch (RFC 6902); see edits.h. The further operations are in operators.c.
 *
 * The value is copied once, and each operation then edits that text in place. So the memory of a
 * patch does not grow with the number of its operations. */
#include <assert.h>

#include "editor.h"

#define MOVED_PER_WORK 8u   /* memmove is faster than reading JSON */
#define GROWTH_SIZE    256u /* most patches add less, and then the value is not copied again */
#define SHOWN_SIZE_MAX 120  /* of a pointer in an error */

static const char *const KINDS[] = {"add",       "remove", "replace", "move", "copy", "test",
                                    "increment", "set",    "default", "min",  "max",  "merge",
                                    "append",    "union",  "without", NULL};

/* ---- parsing --------------------------------------------------------------------------------- */

int operation_refuse(struct job *j, const struct operation *o, const char *reason)
{
    return job_refusef(j, "SYNTAXERR operation %u of the patch: %s", o->number, reason);
}

struct kvs_slice operation_member(struct job *j, struct kvs_slice object, struct kvs_slice name)
{
    struct kvs_slice value;

    return member_seek(j, &object, name, &value) ? value_trim(j, value) : ABSENT;
}

/* RFC 6901. A compact string escapes neither / nor ~, so it need not be decoded. */
static int pointer_take(struct kvs_slice string, struct kvs_slice *ret)
{
    if (string.ptr == NULL || type_of(string) != TYPE_STRING) {
        return 0;
    }
    *ret = inside(string);
    for (size_t i = 0; i < ret->len; i++) {
        if (ret->ptr[i] == '~' && ret->ptr[i + 1] != '0' && ret->ptr[i + 1] != '1') {
            return 0;
        }
    }
    return ret->len == 0 || ret->ptr[0] == '/';
}

static int is_within(struct kvs_slice inner, struct kvs_slice outer)
{
    return inner.len > outer.len && inner.ptr[outer.len] == '/' &&
           memcmp(inner.ptr, outer.ptr, outer.len) == 0;
}

/* As the RFC demands, members that the operation does not use are ignored. */
static int operation_parse(struct job *j, struct kvs_slice text, uint64_t now_ms,
                           struct operation *o)
{
    struct kvs_slice name;
    int kind;

    if (type_of(text) != TYPE_OBJECT) {
        return operation_refuse(j, o, "it must be an object with `op` and `path`");
    }
    name = operation_member(j, text, LITERAL("\"op\""));
    kind =
        name.ptr != NULL && type_of(name) == TYPE_STRING ? kvs_word_index(inside(name), KINDS) : -1;
    if (kind < 0) {
        return operation_refuse(j, o,
                                "`op` must be add, remove, replace, move, copy, test, increment, "
                                "set, default, min, max, merge, append, union or without");
    }
    o->kind = (enum kind)kind;
    if (!pointer_take(operation_member(j, text, LITERAL("\"path\"")), &o->path)) {
        return operation_refuse(
            j, o, "`path` must be a JSON Pointer such as /a/0, in which ~ is written ~0");
    }
    if (o->kind == REMOVE) {
        return o->path.len > 0 ||
               operation_refuse(j, o, "it cannot remove the whole value: delete the item");
    }
    if (o->kind >= INCREMENT) {
        return operator_parse(j, text, now_ms, o);
    }
    if (o->kind != MOVE && o->kind != COPY) {
        o->value = operation_member(j, text, LITERAL("\"value\""));
        return o->value.ptr != NULL || operation_refuse(j, o, "`value` is missing");
    }
    if (!pointer_take(operation_member(j, text, LITERAL("\"from\"")), &o->from)) {
        return operation_refuse(
            j, o, "`from` must be a JSON Pointer such as /a/0, in which ~ is written ~0");
    }
    if (o->kind == MOVE && is_within(o->path, o->from)) {
        return operation_refuse(j, o, "a value cannot be moved into itself");
    }
    return 1;
}

int patch_parse(struct job *j, struct kvs_slice patch, uint64_t now_ms, struct patch *ret)
{
    uint32_t count = 0;

    if (type_of(patch) != TYPE_ARRAY) {
        return job_refuse(j, "SYNTAXERR a JSON Patch must be an array of operations");
    }
    for (struct cursor c = cursor_of(patch); cursor_next(j, &c);) {
        struct operation o = {.number = ++count};

        if (count > PATCH_OPERATIONS_MAX) {
            return job_refuse(j, "LIMIT a patch can have at most 1000 operations");
        }
        if (!operation_parse(j, c.member.value, now_ms, &o)) {
            return 0;
        }
        list_append(j, &ret->operations, kvs_slice(&o, sizeof o));
        ret->transfers |= o.from.ptr != NULL;
        ret->path_size_max = o.path.len > ret->path_size_max ? o.path.len : ret->path_size_max;
    }
    return !j->has_stopped;
}

/* ---- finding places -------------------------------------------------------------------------- */

int misfit(struct editor *e, struct kvs_slice pointer, const char *reason)
{
    return job_refusef(e->job, MISFIT "operation %u of the patch (%s): \"%.*s\" %s",
                       e->operation->number, KINDS[e->operation->kind],
                       pointer.len < SHOWN_SIZE_MAX ? (int)pointer.len : SHOWN_SIZE_MAX,
                       pointer.ptr, reason);
}

/* Removes the first token of a pointer, and stores it in e->name. */
static int token_take(struct editor *e, struct kvs_slice *pointer)
{
    const char *p = pointer->ptr + 1, *slash = memchr(p, '/', pointer->len - 1);
    const char *end = slash != NULL ? slash : end_of(*pointer);
    size_t size = 0;
    char *to;

    e->name.size = 0;
    to = list_extend(e->job, &e->name, (size_t)(end - p) + 2);
    if (to == NULL) {
        return 0;
    }
    to[size++] = '"';
    for (; p < end; p++) {
        char c = *p;

        if (c == '~') {
            c = *++p == '0' ? '~' : '/';
        }
        to[size++] = c;
    }
    to[size++] = '"';
    e->name.size = size;
    *pointer = between(end, end_of(*pointer));
    return job_work(e->job, size);
}

/* Finds the element that e->name means. Returns 0 if it can be neither found nor appended. */
static int element_place(struct editor *e, struct place *at)
{
    struct kvs_slice token = inside(list_text(&e->name));
    uint64_t index;

    if (!kvs_slice_eq(token, LITERAL("-"))) {
        if (kvs_u64_parse(token, &index) != 0 || index > INT64_MAX ||
            (token.len > 1 && token.ptr[0] == '0')) {
            return 0;
        }
        if (element_seek(e->job, at->parent, (int64_t)index, &at->value)) {
            return 1;
        }
        if ((int64_t)index != children_count(e->job, at->parent)) {
            return 0;
        }
    }
    at->parent = value_trim(e->job, at->parent);
    return 1;
}

/* D2: puts an empty object at a place that has no value, if the operation may do that. */
static int parent_make(struct editor *e, struct kvs_slice pointer, struct place *at)
{
    size_t tail = (size_t)(end_of(list_text(&e->text)) - end_of(at->parent)) + strlen("{}}");

    if (e->operation->kind < INCREMENT || type_of(at->parent) != TYPE_OBJECT) {
        (void)misfit(e, pointer, "does not exist");
        return 0;
    }
    if (!value_set(e, at, LITERAL("{}"))) {
        return 0;
    }
    at->value = kvs_slice(end_of(list_text(&e->text)) - tail, tail);
    return 1;
}

/* For the operations that create parents, one that is null counts as missing. */
static int null_replace(struct editor *e, struct place *at)
{
    size_t offset = (size_t)(at->value.ptr - list_text(&e->text).ptr);

    at->value = value_trim(e->job, at->value);
    if (!value_set(e, at, LITERAL("{}"))) {
        return 0;
    }
    at->value = between(list_text(&e->text).ptr + offset, end_of(list_text(&e->text)));
    return 1;
}

int place_find(struct editor *e, struct kvs_slice pointer, struct place *ret)
{
    struct kvs_slice rest = pointer;

    *ret = (struct place){.value = list_text(&e->text)};
    while (rest.len > 0) {
        struct kvs_slice outer = between(pointer.ptr, rest.ptr);

        if (ret->value.ptr == NULL && !parent_make(e, outer, ret)) {
            return 0;
        }
        if (e->operation->kind >= INCREMENT && type_of(ret->value) == TYPE_NULL &&
            !null_replace(e, ret)) {
            return 0;
        }
        if (!is_container(ret->value)) {
            return misfit(e, outer, "is neither an object nor an array");
        }
        if (!token_take(e, &rest)) {
            return 0;
        }
        *ret = (struct place){.parent = ret->value};
        if (type_of(ret->parent) == TYPE_OBJECT) {
            member_seek(e->job, &ret->parent, list_text(&e->name), &ret->value);
        } else if (!element_place(e, ret)) {
            return misfit(e, between(pointer.ptr, rest.ptr), "is not a position in its array");
        }
    }
    if (ret->value.ptr != NULL) {
        ret->value = value_trim(e->job, ret->value);
    }
    return !e->job->has_stopped;
}

static int value_find(struct editor *e, struct kvs_slice pointer, struct place *ret)
{
    if (!place_find(e, pointer, ret)) {
        return 0;
    }
    if (ret->value.ptr == NULL) {
        (void)misfit(e, pointer, "does not exist");
        return 0;
    }
    return 1;
}

static int is_in(const struct place *at, enum type type)
{
    return at->parent.ptr != NULL && type_of(at->parent) == type;
}

/* ---- edits ----------------------------------------------------------------------------------- */

static int is_in_text(const struct editor *e, const char *p)
{
    return (uintptr_t)p - (uintptr_t)e->text.ptr < e->text.size;
}

/* Replaces a part of the text with pieces that lie outside of it. */
static int splice(struct editor *e, struct kvs_slice part, const struct kvs_slice *pieces,
                  size_t count)
{
    size_t at = (size_t)(part.ptr - (const char *)e->text.ptr);
    size_t tail = e->text.size - at - part.len, size = 0;
    char *to;

    assert(is_in_text(e, part.ptr));
    assert(part.len <= e->text.size - at);
    for (size_t i = 0; i < count; i++) {
        assert(pieces[i].len > 0);
        assert(!is_in_text(e, pieces[i].ptr));
        size += pieces[i].len;
    }
    if (size > part.len && at + size + tail > e->size_max) {
        return job_refuse(e->job, OVERSIZE "a result of the patch is too large");
    }
    if (size > part.len && list_extend(e->job, &e->text, size - part.len) == NULL) {
        return 0;
    }
    to = (char *)e->text.ptr + at;
    if (size != part.len) {
        memmove(to + size, to + part.len, tail);
        job_work(e->job, tail / MOVED_PER_WORK);
    }
    for (size_t i = 0; i < count; i++) {
        memcpy(to, pieces[i].ptr, pieces[i].len);
        to += pieces[i].len;
    }
    e->text.size = at + size + tail;
    return job_work(e->job, size);
}

int value_set(struct editor *e, const struct place *at, struct kvs_slice value)
{
    struct kvs_slice pieces[4];
    size_t count = 0;

    if (at->value.ptr != NULL) {
        return splice(e, at->value, &value, 1);
    }
    assert(end_of(at->parent)[-1] == (is_in(at, TYPE_OBJECT) ? '}' : ']'));
    if (inside(at->parent).len > 0) {
        pieces[count++] = LITERAL(",");
    }
    if (is_in(at, TYPE_OBJECT)) {
        pieces[count++] = list_text(&e->name);
        pieces[count++] = LITERAL(":");
    }
    pieces[count++] = value;
    return splice(e, kvs_slice(end_of(at->parent) - 1, 0), pieces, count);
}

static int value_add(struct editor *e, struct kvs_slice value)
{
    struct place at;

    if (!place_find(e, e->operation->path, &at)) {
        return 0;
    }
    if (is_in(&at, TYPE_ARRAY) && at.value.ptr != NULL) {
        return splice(e, kvs_slice(at.value.ptr, 0), (struct kvs_slice[]){value, LITERAL(",")}, 2);
    }
    return value_set(e, &at, value);
}

/* Removes it with its name, and with one of the commas around it. */
static int value_remove(struct editor *e, const struct place *at)
{
    const char *from = at->value.ptr, *to = end_of(at->value);

    assert(at->parent.ptr != NULL); /* operation_parse lets nothing take the root away */
    if (is_in(at, TYPE_OBJECT)) {
        assert((size_t)(from - at->parent.ptr) > e->name.size + 1);
        assert(from[-1] == ':');
        from -= e->name.size + 1;
        assert(memcmp(from, e->name.ptr, e->name.size) == 0);
    }
    assert(from > at->parent.ptr);
    assert(from[-1] == ',' || from - 1 == at->parent.ptr);
    assert(is_in_text(e, to));
    assert(*to == ',' || *to == ']' || *to == '}');
    if (from[-1] == ',') {
        from--;
    } else if (*to == ',') {
        to++;
    }
    return splice(e, between(from, to), NULL, 0);
}

static int value_transfer(struct editor *e)
{
    const struct operation *o = e->operation;
    struct list copy = {0};
    struct place source;

    if (!value_find(e, o->from, &source)) {
        return 0;
    }
    if (o->kind == MOVE && kvs_slice_eq(o->from, o->path)) {
        return 1;
    }
    list_append(e->job, &copy, source.value);
    if (o->kind == MOVE && !value_remove(e, &source)) {
        return 0;
    }
    return value_add(e, list_text(&copy));
}

static int operation_apply(struct editor *e)
{
    const struct operation *o = e->operation;
    struct place at;

    switch (o->kind) {
    case ADD:
        return value_add(e, o->value);
    case REMOVE:
        return value_find(e, o->path, &at) && value_remove(e, &at);
    case REPLACE:
        return value_find(e, o->path, &at) && value_set(e, &at, o->value);
    case MOVE:
    case COPY:
        return value_transfer(e);
    case TEST:
        break;
    default:
        return operator_apply(e);
    }
    if (!value_find(e, o->path, &at)) {
        return 0;
    }
    return values_equal(e->job, at.value, o->value) || misfit(e, o->path, "has another value");
}

int patch_apply(struct job *j, const struct patch *patch, size_t size_max, struct kvs_slice *value)
{
    const struct operation *all = patch->operations.ptr;
    struct editor e = {.job = j, .size_max = size_max};

    list_grow(j, &e.text, value->len + GROWTH_SIZE);
    list_append(j, &e.text, *value);
    for (size_t i = 0; i < patch->operations.size / sizeof *all && !j->has_stopped; i++) {
        e.operation = &all[i];
        operation_apply(&e);
    }
    if (!j->has_stopped) {
        *value = list_text(&e.text);
    }
    return !j->has_stopped;
}
