/* SPDX-License-Identifier: MIT
 *
 * Commands that set, merge, clear and delete values. */
#include "json.h"

enum mode { ALWAYS, IF_MISSING, IF_PRESENT, MERGING };

static struct kvs_slice with_name(const struct match *m)
{
    return between(m->value.ptr - m->name_size, end_of(m->value));
}

static struct kvs_slice value_make(struct job *j, enum mode mode, struct kvs_slice old,
                                   struct kvs_slice given)
{
    struct list out = {0};

    if (mode != MERGING) {
        return given;
    }
    merge_apply(j, &out, old, given);
    return list_text(&out);
}

static void member_add(struct document *d, struct kvs_slice object, struct member m)
{
    struct kvs_slice end = {end_of(object) - 1, 0};

    if (inside(object).len > 0) {
        document_replace(d, end, LITERAL(","));
    }
    document_replace(d, end, m.name);
    document_replace(d, end, LITERAL(":"));
    document_replace(d, end, m.value);
}

static void matches_set(struct document *d, const struct matches *found, struct parsed given,
                        enum mode mode)
{
    int deletes = mode == MERGING && type_of(given.value) == TYPE_NULL;
    struct job *j = d->job;

    for (size_t i = 0; i < found->count && job_work(j, 0); i++) {
        const struct match *m = &found->all[i];

        if (given.depth + m->depth + m->is_vacant > DEPTH_MAX) {
            job_refuse(j, TOO_DEEP);
        } else if (m->is_vacant) {
            if (!deletes) {
                member_add(
                    d, m->value,
                    (struct member){found->vacant_name, value_make(j, mode, ABSENT, given.value)});
            }
        } else if (deletes && m->name_size > 0) {
            document_remove(d, with_name(m));
        } else {
            document_replace(d, m->value, value_make(j, mode, m->value, given.value));
        }
    }
}

static int mode_allows(enum mode mode, int is_missing)
{
    return mode != (is_missing ? IF_PRESENT : IF_MISSING);
}

/* Changes d->root, but stores nothing. Returns 0 if the reply is not OK. */
static int document_set(struct document *d, const struct path *path, struct kvs_slice text,
                        enum mode mode)
{
    struct job *j = d->job;
    struct matches found;
    struct parsed given;

    if (path->steps == NULL) {
        if (!mode_allows(mode, d->root.ptr == NULL) || !argument_parse(j, text, &given)) {
            return 0;
        }
        d->root = value_make(j, mode, d->root, given.value);
        d->is_changed = 1;
        return d->root.len <= DOCUMENT_SIZE_MAX || job_refuse(j, TOO_LARGE);
    }
    if (d->root.ptr == NULL && mode == IF_PRESENT && j->dialect == REDIS) {
        return 0;
    }
    if (d->root.ptr == NULL) {
        return job_refuse(j, "SYNTAXERR the key does not exist; create it with the path $");
    }
    if (!path_select(j, path, d->root, TO_SET, &found) || found.fault != NULL) {
        return job_refuse(j, found.fault);
    }
    if (found.count == 0 && j->dialect == REDIS && mode != IF_PRESENT && !path_is_plain(path)) {
        return job_refuse(j, "NONEXISTENT the path matches nothing; only one of single names and "
                             "indexes can add a member");
    }
    for (size_t i = 0; i < found.count && job_work(j, 0); i++) {
        if (!mode_allows(mode, found.all[i].is_vacant)) {
            return 0;
        }
    }
    if (argument_parse(j, text, &given)) {
        matches_set(d, &found, given, mode);
        document_apply(d);
    }
    return !j->has_stopped && (found.count > 0 || j->dialect == VALKEY);
}

static void set_run(struct job *j, enum mode mode)
{
    const struct kvs_slice *argv = call_of(j)->argv;
    struct document d;
    struct path path;

    if (path_parse(j, argv[2], &path) && document_load(j, argv[1], &d) &&
        document_set(&d, &path, argv[3], mode)) {
        document_save(&d);
        kvs_resp_status(call_of(j), "OK");
    } else {
        kvs_resp_null(call_of(j));
    }
}

void cmd_set(struct job *j)
{
    if (call_of(j)->argc == 4) {
        set_run(j, ALWAYS);
    } else if (kvs_command_arg_is(call_of(j), 4, "nx")) {
        set_run(j, IF_MISSING);
    } else if (kvs_command_arg_is(call_of(j), 4, "xx")) {
        set_run(j, IF_PRESENT);
    } else {
        job_refuse(j, SYNTAX_ERROR);
    }
}

void cmd_merge(struct job *j)
{
    set_run(j, MERGING);
}

/* An error reply undoes nothing, so all documents are finished before the first is stored. */
void cmd_mset(struct job *j)
{
    const struct kvs_command_call *c = call_of(j);
    struct document *documents;
    struct map keys;

    if (c->argc % 3 != 1) {
        job_refuse_arity(j);
        return;
    }
    documents = job_alloc_zeroed(j, c->argc / 3 * sizeof *documents);
    if (documents == NULL || !map_make(j, &keys, c->argc / 3)) {
        return;
    }
    for (uint32_t i = 1; i < c->argc; i += 3) {
        const struct member *key = map_at(j, &keys, c->argv[i]);
        struct document *d = key == NULL ? NULL : &documents[key - keys.members];
        struct path path;

        if (d == NULL || !path_parse(j, c->argv[i + 1], &path) ||
            (d->job == NULL && !document_load(j, c->argv[i], d)) ||
            !document_set(d, &path, c->argv[i + 2], ALWAYS)) {
            job_refuse(j, NO_SUCH_PATH); /* unless it has stopped already */
            return;
        }
    }
    for (uint32_t i = 0; i < keys.count && job_work(j, 0); i++) {
        document_save(&documents[i]);
    }
    kvs_resp_status(call_of(j), "OK");
}

/* ---- JSON.DEL and JSON.CLEAR ----------------------------------------------------------------- */

static int64_t matches_delete(struct document *d, const struct path *path)
{
    struct matches found;
    int64_t count = 0, outermost_count;

    if (path->steps == NULL) {
        return KVS_DO(call_of(d->job), NULL, LITERAL("DEL"), d->key) || job_refuse(d->job, NULL);
    }
    if (!path_select(d->job, path, d->root, TO_DELETE, &found) || found.fault != NULL) {
        return job_refuse(d->job, found.fault);
    }
    for (size_t i = 0; i < found.count && job_work(d->job, 0); i++) {
        if (found.all[i].depth > 0) {
            document_remove(d, with_name(&found.all[i]));
            count++;
        }
    }
    outermost_count = document_apply(d);
    document_save(d);
    return d->job->dialect == REDIS ? outermost_count : count;
}

void cmd_del(struct job *j)
{
    struct document d;
    struct path path;

    if (path_parse(j, path_argument(j, 2), &path) && document_load(j, call_of(j)->argv[1], &d)) {
        kvs_resp_integer(call_of(j), d.root.ptr == NULL ? 0 : matches_delete(&d, &path));
    }
}

static struct kvs_slice value_cleared(struct job *j, struct kvs_slice value)
{
    static const char *const EMPTY[] = {[TYPE_NULL] = "null",
                                        [TYPE_BOOLEAN] = "false",
                                        [TYPE_STRING] = "\"\"",
                                        [TYPE_ARRAY] = "[]",
                                        [TYPE_OBJECT] = "{}"};

    if (type_of(value) != TYPE_NUMBER) {
        return is_container(value) || j->dialect == VALKEY ? kvs_slice_str(EMPTY[type_of(value)])
                                                           : value;
    }
    if (number_value(j, value) == 0) {
        return value;
    }
    return j->dialect == REDIS || number_is_integer(value) ? LITERAL("0") : LITERAL("0.0");
}

void cmd_clear(struct job *j)
{
    struct visit v = {TYPE_ANY, .flags = CHANGES | CHOOSES_NONE};

    if (!visit_begin(j, &v, call_of(j)->argv[1], path_argument(j, 2))) {
        return;
    }
    for (size_t i = 0; i < v.matches.count && job_work(j, 0); i++) {
        struct kvs_slice value = v.matches.all[i].value, cleared = value_cleared(j, value);

        if (!kvs_slice_eq(value, cleared)) {
            document_replace(&v.document, value, cleared);
        }
    }
    kvs_resp_integer(call_of(j), document_apply(&v.document));
    document_save(&v.document);
}
