/* SPDX-License-Identifier: MIT
 *
 * Parses a file into documents; see model.h. Problems are added to a list that is returned as JSON.
 */
#include "model.h"

#include <stdarg.h>
#include <stdio.h>

/* ---- problems -------------------------------------------------------------------------------- */

void config_text_mend(char *text)
{
    size_t len = strlen(text);

    for (size_t cut = 0; cut < 4 && cut <= len; cut++) {
        if (kvs_utf8_valid(kvs_slice(text, len - cut))) {
            text[len - cut] = '\0';
            return;
        }
    }
    for (char *p = text; *p != '\0'; p++) {
        *p = (unsigned char)*p < 0x80 ? *p : '?';
    }
}

void config_problem_add(struct config_problems *p, const char *path, uint32_t line, uint32_t column,
                        const char *fmt, ...)
{
    struct config_problem *one;
    va_list args;

    if (p->count++ >= CONFIG_PROBLEM_MAX) {
        return;
    }
    one = &p->list[p->count - 1];
    (void)snprintf(one->path, sizeof one->path, "%s", path);
    one->line = line;
    one->column = column;
    one->serving = SERVING_NOTHING;
    va_start(args, fmt);
    (void)vsnprintf(one->text, sizeof one->text, fmt, args);
    va_end(args);
    config_text_mend(one->path);
    config_text_mend(one->text);
}

const char *config_problem_text(const struct config_problem *p, char *buf, size_t size)
{
    if (p->line == 0) {
        (void)snprintf(buf, size, "%s: %s", p->path, p->text);
    } else {
        (void)snprintf(buf, size, "%s:%u:%u: %s", p->path, p->line, p->column, p->text);
    }
    return buf;
}

void config_problem_list(struct kvs_buf *b, const struct config_problems *p)
{
    static const char *const SERVING[] = {"nothing", "last good version"};

    kvs_buf_append_str(b, "[");
    for (uint32_t i = 0; i < p->count && i < CONFIG_PROBLEM_MAX; i++) {
        kvs_buf_append_str(b, i == 0 ? "{\"file\":" : ",{\"file\":");
        kvs_json_str(b, kvs_slice_str(p->list[i].path));
        kvs_buf_printf(b, ",\"line\":%u,\"column\":%u,\"detail\":", p->list[i].line,
                       p->list[i].column);
        kvs_json_str(b, kvs_slice_str(p->list[i].text));
        kvs_buf_printf(b, ",\"serving\":\"%s\"}", SERVING[p->list[i].serving]);
    }
    kvs_buf_append_str(b, "]");
}

void config_problems_merge(struct config_problems *all, const struct config_problems *found)
{
    for (uint32_t i = 0; i < found->count && i < CONFIG_PROBLEM_MAX; i++) {
        const struct config_problem *p = &found->list[i], *known = all->list;
        const struct config_problem *end =
            known + (all->count < CONFIG_PROBLEM_MAX ? all->count : CONFIG_PROBLEM_MAX);

        while (known < end && (strcmp(known->path, p->path) != 0 || known->line != p->line ||
                               known->column != p->column)) {
            known++;
        }
        if (known == end) {
            config_problem_add(all, p->path, p->line, p->column, "%s", p->text);
        }
    }
}

void config_problems_json(struct kvs_buf *b, const struct config_problems *p)
{
    kvs_buf_printf(b, "\"problem_count\":%u,\"problems\":", p->count);
    config_problem_list(b, p);
}

/* ---- for readers ----------------------------------------------------------------------------- */

int reader_complain(struct reader *r, uint32_t line, uint32_t column, const char *what)
{
    config_problem_add(r->problems, r->path, line, column, "%s", what);
    return 1;
}

int reader_no_memory(struct reader *r)
{
    r->problems->no_memory = 1;
    return 1;
}

int reader_check_text(struct reader *r)
{
    struct kvs_error err;

    return kvs_text_check(r->text, &err) == 0 ? 0 : reader_complain(r, 0, 0, err.msg);
}

int reader_begin(struct reader *r)
{
    struct document *d = kvs_arena_alloc(r->arena, sizeof *d);

    if (d == NULL) {
        return reader_no_memory(r);
    }
    if (r->document_count == CONFIG_DOCUMENT_MAX) {
        return reader_complain(r, 0, 0, "contains more than 1000 documents, which is the limit");
    }
    memset(d, 0, sizeof *d);
    d->path = r->path;
    d->index = r->document_count++;
    *(r->last == NULL ? &r->first : &r->last->next) = d;
    r->last = d;
    return 0;
}

int reader_put(struct reader *r, const struct value *value)
{
    int is_same = kvs_slice_eq(value->own, value->key);
    struct kvs_slice key = value->key, own = value->own;
    size_t size = key.len + value->text.len;
    struct value *v;

    if (key.len > CONFIG_KEY_MAX) {
        return reader_complain(r, value->line, value->column, CONFIG_KEY_TOO_LONG);
    }
    if (size > r->room) {
        return reader_complain(
            r, value->line, value->column,
            "nesting and aliases make the keys and values more than 16 MiB larger "
            "than the file, which is the limit");
    }
    r->room -= size;
    key.ptr = kvs_arena_strdup(r->arena, key);
    own.ptr = is_same ? key.ptr : kvs_arena_strdup(r->arena, own);
    v = key.ptr == NULL || own.ptr == NULL
            ? NULL
            : value_member(&r->all, &r->last->root, r->door == DOOR_OWN ? own : key);
    if (v == NULL) {
        return reader_no_memory(r);
    }
    value_copy(v, value);
    v->key = key;
    v->own = own;
    v->path = r->path;
    return 0;
}

/* ---- files ----------------------------------------------------------------------------------- */

static int ends_with(const char *path, const char *end)
{
    size_t len = strlen(path), n = strlen(end);

    return len > n && strcmp(path + len - n, end) == 0;
}

/* Returns the parser for the extension of a path, or NULL for plain files. */
static void (*reader_of(const char *path))(struct reader *r)
{
    return ends_with(path, ".yml") || ends_with(path, ".yaml") ? yaml_read
           : ends_with(path, ".properties")                    ? properties_read
                                                               : NULL;
}

int document_is_one(const char *path)
{
    return reader_of(path) != NULL;
}

struct document *document_parse(struct kvs_arena *arena, const char *path, struct kvs_slice text,
                                enum door door, struct config_problems *problems)
{
    struct reader r = {.arena = arena,
                       .path = path,
                       .text = text,
                       .door = door,
                       .problems = problems,
                       .all = {.arena = arena},
                       .room = text.len + CONFIG_GROWN_MAX};
    void (*read)(struct reader * r) = reader_of(path);
    uint32_t before = problems->count;

    if (read != NULL) {
        read(&r);
    }
    for (struct document *d = r.first; d != NULL; d = d->next) {
        d->is_one_of = r.document_count > 1;
        if (problems->count == before) {
            (void)document_applies(d, NULL, 0, problems); /* checks that its condition is valid */
        }
    }
    return problems->count > before || problems->no_memory ? NULL : r.first;
}
