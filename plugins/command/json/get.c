/* SPDX-License-Identifier: MIT
 *
 * JSON.GET and JSON.MGET. */
#include "json.h"

struct printer {
    struct job *job;
    struct kvs_slice indent, newline, space;
    struct list out;
};

static void put(struct printer *p, struct kvs_slice text)
{
    list_append(p->job, &p->out, text);
}

static int is_compact(const struct printer *p)
{
    return p->indent.len + p->newline.len + p->space.len == 0;
}

static void line_begin(struct printer *p, uint32_t level)
{
    if (p->newline.len > 0) {
        put(p, p->newline);
    }
    for (uint32_t i = 0; i < level && p->indent.len > 0; i++) {
        put(p, p->indent);
    }
}

static void child_begin(struct printer *p, size_t index, struct kvs_slice name, uint32_t level)
{
    if (index > 0) {
        put(p, LITERAL(","));
    }
    line_begin(p, level);
    if (name.len > 0) {
        put(p, name);
        put(p, LITERAL(":"));
        put(p, p->space);
    }
}

static void value_print(struct printer *p, struct kvs_slice value, uint32_t level)
{
    size_t count = 0;

    if (is_compact(p) || !is_container(value) || inside(value).len == 0) {
        put(p, value);
        return;
    }
    put(p, kvs_slice(value.ptr, 1));
    for (struct cursor c = cursor_of(value); cursor_next(p->job, &c);) {
        child_begin(p, count++, c.member.name, level + 1);
        value_print(p, c.member.value, level + 1);
    }
    line_begin(p, level);
    put(p, kvs_slice(end_of(value) - 1, 1));
}

/* Returns 0 if a legacy path matches nothing. */
static int path_print(struct printer *p, const struct path *path, struct kvs_slice root,
                      uint32_t level)
{
    struct matches m;

    if (!path_select(p->job, path, root, TO_READ, &m)) {
        return 0;
    }
    if (path->is_legacy) {
        if (m.count > 0) {
            value_print(p, m.all[0].value, level);
        }
        return m.fault != NULL ? job_refuse(p->job, m.fault) : m.count > 0;
    }
    put(p, LITERAL("["));
    for (size_t i = 0; i < m.count && !p->job->has_stopped; i++) {
        child_begin(p, i, ABSENT, level + 1);
        value_print(p, m.all[i].value, level + 1);
    }
    if (m.count > 0 || level > 0) {
        line_begin(p, level);
    }
    put(p, LITERAL("]"));
    return 1;
}

struct wanted {
    struct kvs_slice text;
    struct path path;
};

/* An object with a member for each path. If one of them has a $, all are treated so. */
static int paths_print(struct printer *p, struct wanted *all, size_t count, struct kvs_slice root)
{
    struct list name = {0};
    int is_legacy = 1;

    for (size_t i = 0; i < count && job_work(p->job, 0); i++) {
        is_legacy &= all[i].path.is_legacy;
    }
    put(p, LITERAL("{"));
    for (size_t i = 0; i < count; i++) {
        name.size = 0;
        string_encode(p->job, &name, all[i].text);
        child_begin(p, i, list_text(&name), 1);
        all[i].path.is_legacy = is_legacy;
        if (!path_print(p, &all[i].path, root, 1)) {
            return 0;
        }
    }
    line_begin(p, 0);
    put(p, LITERAL("}"));
    return 1;
}

static struct kvs_slice *option_find(struct printer *p, uint32_t index)
{
    if (kvs_command_arg_is(call_of(p->job), index, "indent")) {
        return &p->indent;
    }
    if (kvs_command_arg_is(call_of(p->job), index, "newline")) {
        return &p->newline;
    }
    return kvs_command_arg_is(call_of(p->job), index, "space") ? &p->space : NULL;
}

/* Returns the number of paths. */
static size_t arguments_parse(struct printer *p, struct wanted *all)
{
    const struct kvs_command_call *c = call_of(p->job);
    size_t count = 0;

    for (uint32_t i = 2; i < c->argc && job_work(p->job, 0); i++) {
        int is_word = c->argv[i].len > 0 && c->argv[i].ptr[0] >= 'A';
        struct kvs_slice *option = is_word ? option_find(p, i) : NULL;

        if (option != NULL && i + 1 == c->argc) {
            job_refuse(p->job, SYNTAX_ERROR);
        } else if (option != NULL) {
            *option = c->argv[++i];
        } else if (!is_word || !kvs_command_arg_is(c, i, "noescape")) {
            all[count].text = c->argv[i];
            path_parse(p->job, c->argv[i], &all[count++].path);
        }
    }
    if (count == 0) {
        all[count++].path = (struct path){.is_legacy = 1};
    }
    return count;
}

void cmd_get(struct job *j)
{
    struct wanted *all = job_alloc(j, (call_of(j)->argc - 1) * sizeof *all);
    struct printer p = {.job = j};
    size_t count = all == NULL ? 0 : arguments_parse(&p, all);
    struct document d;

    if (count == 0 || !document_load(j, call_of(j)->argv[1], &d)) {
        return;
    }
    if (d.root.ptr == NULL) {
        kvs_resp_null(call_of(j));
    } else if (count == 1 && all->path.steps == NULL && all->path.is_legacy && is_compact(&p)) {
        kvs_resp_string(call_of(j), d.root);
    } else if (!(count == 1 ? path_print(&p, &all->path, d.root, 0)
                            : paths_print(&p, all, count, d.root))) {
        job_refuse(j, NO_SUCH_PATH);
    } else if (!j->has_stopped) {
        kvs_resp_string(call_of(j), list_text(&p.out));
    }
}

void cmd_mget(struct job *j)
{
    struct kvs_command_call *c = call_of(j);
    struct printer p = {.job = j};
    struct path path;

    if (!path_parse(j, c->argv[c->argc - 1], &path)) {
        return;
    }
    kvs_resp_array(c, c->argc - 2);
    for (uint32_t i = 1; i < c->argc - 1; i++) {
        struct document d = {.root = ABSENT};

        if (!document_load(j, c->argv[i], &d) && (j->dialect == VALKEY || !job_forgive_type(j))) {
            return;
        }
        p.out.size = 0;
        if (d.root.ptr != NULL && path_print(&p, &path, d.root, 0) && !j->has_stopped) {
            kvs_resp_string(c, list_text(&p.out));
        } else {
            kvs_resp_null(c);
        }
    }
}
