/* SPDX-License-Identifier: MIT
 *
 * Loads, edits and stores documents, and visits the matches of a path; see json.h. */
#include "json.h"

int argument_parse(struct job *j, struct kvs_slice text, struct parsed *ret)
{
    if (!text_parse(j, text, NULL, ret)) {
        return 0;
    }
    if (has_surrogate(ret->value)) {
        return job_refuse(j, "SYNTAXERR the JSON has half of a surrogate pair: cut text between "
                             "whole characters");
    }
    return 1;
}

int document_load(struct job *j, struct kvs_slice key, struct document *ret)
{
    struct kvs_command_string stored;
    struct parsed checked;

    if (!job_get(j, key, &stored)) {
        return 0;
    }
    checked.value = stored.bytes;
    if (stored.bytes.ptr != NULL && !stored.is_approved) {
        if (!text_parse(j, stored.bytes, "WRONGTYPE the key holds a string that is not JSON",
                        &checked)) {
            return 0;
        }
        if (checked.value.ptr == stored.bytes.ptr || kvs_slice_eq(checked.value, stored.bytes)) {
            kvs_command_approve(call_of(j), key);
        }
    }
    *ret = (struct document){.job = j, .key = key, .root = checked.value};
    return 1;
}

static void document_store(const struct document *d)
{
    struct job *j = d->job;

    call_of(j)->writes_json = 1;
    if (!j->has_stopped && kvs_command_set(call_of(j), d->key, d->root)) {
        kvs_command_approve(call_of(j), d->key);
    } else {
        job_refuse(j, NULL);
    }
}

/* ---- edits ----------------------------------------------------------------------------------- */

/* The rank of an edit is the offset of its part, then the size. Its text is ABSENT to remove. */
void document_replace(struct document *d, struct kvs_slice part, struct kvs_slice text)
{
    ranked_add(d->job, &d->edits, (uint64_t)(part.ptr - d->root.ptr) << 32 | part.len, text);
}

void document_remove(struct document *d, struct kvs_slice part)
{
    document_replace(d, part, ABSENT);
}

/* Returns an empty list with room for this size. JSON.MSET edits a document once for each path, so
 * the result before the last gives its memory. Nothing may point there any more. */
static struct list result_begin(struct document *d, size_t size)
{
    struct list out = {.ptr = d->older.ptr, .capacity = d->older.capacity};

    if (size <= out.capacity) {
        memset(d->job->spans, 0, sizeof d->job->spans);
        return out;
    }
    out = (struct list){0};
    (void)list_grow(d->job, &out, d->newest.ptr == NULL ? size : size + size / 2);
    return out;
}

int64_t document_apply(struct document *d)
{
    struct job *j = d->job;
    const struct ranked *edits = ranked_sort(j, &d->edits);
    size_t count = d->edits.size / sizeof *edits;
    const char *at = d->root.ptr;
    int64_t applied = 0;
    struct list out;

    if (count == 0) {
        return 0;
    }
    out = result_begin(d, d->root.len + edits[0].text.len);
    if (j->has_stopped) {
        return 0;
    }
    for (size_t i = 0; i < count && out.size <= DOCUMENT_SIZE_MAX && job_work(j, 0); i++) {
        struct kvs_slice part = {d->root.ptr + (edits[i].rank >> 32), (uint32_t)edits[i].rank};

        if (part.ptr < at) {
            continue;
        }
        list_append(j, &out, between(at, part.ptr));
        at = end_of(part);
        applied++;
        if (edits[i].text.ptr != NULL) {
            list_append(j, &out, edits[i].text);
        } else if (out.size > 0 && end_of(list_text(&out))[-1] == ',') {
            out.size--;
        } else {
            at += *at == ',';
        }
    }
    list_append(j, &out, between(at, end_of(d->root)));
    d->root = list_text(&out);
    d->older = d->newest;
    d->newest = out;
    d->edits.size = 0;
    d->is_changed = 1;
    return out.size > DOCUMENT_SIZE_MAX ? job_refuse(j, TOO_LARGE) : applied;
}

void document_save(struct document *d)
{
    document_apply(d);
    if (d->is_changed) {
        document_store(d);
    }
}

/* ---- visits ---------------------------------------------------------------------------------- */

struct kvs_slice path_argument(const struct job *j, uint32_t index)
{
    return index < call_of(j)->argc ? call_of(j)->argv[index] : LITERAL(".");
}

static int has_type(const struct visit *v, size_t index)
{
    return v->type == TYPE_ANY || type_of(v->matches.all[index].value) == v->type;
}

static int match_choose(struct visit *v)
{
    static const char *const ERRORS[] = {
        [TYPE_BOOLEAN] = "WRONGTYPE the value at the path is not a boolean",
        [TYPE_NUMBER] = "WRONGTYPE the value at the path is not a number",
        [TYPE_STRING] = "WRONGTYPE the value at the path is not a string",
        [TYPE_ARRAY] = NOT_AN_ARRAY,
        [TYPE_OBJECT] = "WRONGTYPE the value at the path is not an object"};

    v->chosen = SIZE_MAX;
    for (size_t i = 0; i < v->matches.count && job_work(v->job, 0); i++) {
        if (!has_type(v, i)) {
            continue;
        }
        v->chosen = i;
        if (v->flags & CHOOSES_FILLED ? inside(v->matches.all[i].value).len > 0
                                      : !(v->flags & CHOOSES_LAST)) {
            break;
        }
    }
    return v->chosen != SIZE_MAX || job_refuse(v->job, ERRORS[v->type]);
}

static int missing_reply(struct visit *v, uint32_t null_flag, const char *error)
{
    if (!(v->flags & null_flag)) {
        return job_refuse(v->job, error);
    }
    kvs_resp_null(call_of(v->job));
    return 0;
}

/* The flags of a command describe Valkey. */
static uint32_t flags_adapt(const struct visit *v)
{
    int is_redis = v->job->dialect == REDIS;
    uint32_t flags = v->flags;

    if ((flags & MEASURES) && (!is_redis || v->path.is_legacy)) {
        flags |= NULL_WITHOUT_KEY;
    }
    if (!(flags & CHANGES)) {
        flags |= IGNORES_FAULTS;
    }
    if (is_redis) {
        flags &= ~(uint32_t)(CHOOSES_FILLED | VISITS_ALL);
        flags |= flags & CHANGES ? CHOOSES_LAST : 0;
    }
    return flags;
}

int visit_begin(struct job *j, struct visit *v, struct kvs_slice key, struct kvs_slice path)
{
    enum purpose purpose = v->flags & CHANGES ? TO_CHANGE : TO_READ;

    v->job = j;
    if (!path_parse(j, path, &v->path) || !document_load(j, key, &v->document)) {
        return 0;
    }
    v->flags = flags_adapt(v);
    if (v->document.root.ptr == NULL) {
        return missing_reply(v, NULL_WITHOUT_KEY, "NONEXISTENT the key does not exist");
    }
    if (!path_select(j, &v->path, v->document.root, purpose, &v->matches)) {
        return 0;
    }
    if (v->matches.fault != NULL && (!(v->flags & IGNORES_FAULTS) || v->path.is_legacy)) {
        return job_refuse(j, v->matches.fault);
    }
    if (!v->path.is_legacy || (v->flags & CHOOSES_NONE)) {
        return 1;
    }
    return v->matches.count > 0 ? match_choose(v)
                                : missing_reply(v, NULL_WITHOUT_PATH, NO_SUCH_PATH);
}

void visit_end(struct visit *v)
{
    struct kvs_command_call *c = call_of(v->job);

    if (!v->path.is_legacy) {
        kvs_resp_array(c, v->matches.count);
    }
    for (size_t i = 0; i < v->matches.count && job_work(v->job, 0); i++) {
        int is_silent = v->path.is_legacy && i != v->chosen;
        size_t reply_len = c->reply->len;

        if (is_silent && !(v->flags & CHANGES)) {
            continue;
        }
        if (has_type(v, i) || (v->flags & VISITS_ALL)) {
            v->each(v, &v->matches.all[i]);
        } else {
            kvs_resp_null(c);
        }
        if (is_silent) {
            c->reply->len = reply_len;
        }
    }
    document_save(&v->document);
}

void visit_run(struct job *j, struct visit v)
{
    if (visit_begin(j, &v, call_of(j)->argv[1], path_argument(j, 2))) {
        visit_end(&v);
    }
}
