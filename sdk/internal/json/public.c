/* SPDX-License-Identifier: MIT
 *
 * The part of this library that plugins may use; see kvs/jsonpath.h. Each call is one job. */
#include "kvs/jsonpath.h"
#include "path.h"

struct kvs_jsonpath {
    struct path path;
};

static struct job job_of(const struct kvs_jsonpath_owner *owner)
{
    return (struct job){
        .owner = owner->arg, .alloc = owner->alloc, .spend = owner->spend, .dialect = PLAIN};
}

static int job_end(struct job *j)
{
    if (j->error != NULL) {
        return j->spend(j->owner, j->work) ? KVS_EINVAL : KVS_ECANCELED;
    }
    job_report(j);
    return j->has_stopped ? KVS_ECANCELED : 0;
}

int kvs_jsonpath_parse(const struct kvs_jsonpath_owner *owner, struct kvs_slice text,
                       const struct kvs_jsonpath **ret_path)
{
    struct job j = job_of(owner);
    struct kvs_jsonpath *parsed = job_alloc(&j, sizeof *parsed);

    if (parsed == NULL || !path_parse(&j, text, &parsed->path)) {
        return job_end(&j);
    }
    for (const struct step *s = parsed->path.steps; s != NULL; s = s->next) {
        if (!step_is(s, STEP_NAME) && !step_is(s, STEP_INDEX) && !step_is(s, STEP_ALL)) {
            return KVS_EINVAL;
        }
    }
    *ret_path = parsed;
    return job_end(&j);
}

int kvs_jsonpath_open(const struct kvs_jsonpath_owner *owner, struct kvs_slice text,
                      struct kvs_slice *ret_document)
{
    struct job j = job_of(owner);
    struct parsed parsed;

    if (text_parse(&j, text, "SYNTAXERR it is not JSON", &parsed)) {
        *ret_document = parsed.value;
    }
    return job_end(&j);
}

static void values_select(struct job *j, const struct path *path, struct kvs_slice root,
                          struct kvs_json_values *ret)
{
    struct kvs_slice *all;
    struct matches found;

    if (!path_select(j, path, root, TO_READ, &found)) {
        return;
    }
    all = job_alloc(j, (found.count + 1) * sizeof *all);
    for (size_t i = 0; i < found.count && job_work(j, 0); i++) {
        all[i] = found.all[i].value;
    }
    *ret = (struct kvs_json_values){all, found.count};
}

int kvs_jsonpath_find(const struct kvs_jsonpath_owner *owner, const struct kvs_jsonpath *path,
                      struct kvs_slice document, struct kvs_json_values *ret_values)
{
    struct job j = job_of(owner);
    struct path rest = path->path;
    struct kvs_slice value = document, *only;

    /* Most paths have only names, which need no list of matches. */
    *ret_values = (struct kvs_json_values){NULL, 0};
    for (; step_is(rest.steps, STEP_NAME); rest.steps = rest.steps->next) {
        struct kvs_slice object = value;

        if (type_of(object) != TYPE_OBJECT || !member_seek(&j, &object, rest.steps->name, &value)) {
            return job_end(&j);
        }
    }
    value = value_trim(&j, value);
    if (rest.steps != NULL) {
        values_select(&j, &rest, value, ret_values);
    } else if ((only = job_alloc(&j, sizeof *only)) != NULL) {
        *only = value;
        *ret_values = (struct kvs_json_values){only, 1};
    }
    return job_end(&j);
}

int kvs_jsonpath_flatten(const struct kvs_jsonpath_owner *owner, struct kvs_json_values *values)
{
    struct job j = job_of(owner);
    struct list flat = {0};

    if (values->count == 1 && type_of(values->all[0]) != TYPE_ARRAY) { /* the usual case */
        return 0;
    }
    for (size_t i = 0; i < values->count && job_work(&j, 0); i++) {
        if (type_of(values->all[i]) != TYPE_ARRAY) {
            list_append(&j, &flat, kvs_slice(&values->all[i], sizeof *values->all));
            continue;
        }
        for (struct cursor c = cursor_of(values->all[i]); cursor_next(&j, &c);) {
            list_append(&j, &flat, kvs_slice(&c.member.value, sizeof c.member.value));
        }
    }
    *values = (struct kvs_json_values){flat.ptr, flat.size / sizeof *values->all};
    return job_end(&j);
}
