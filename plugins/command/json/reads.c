/* SPDX-License-Identifier: MIT
 *
 * Commands that describe values. */
#include "json.h"

static void count_reply(struct visit *v, const struct match *m)
{
    kvs_resp_integer(call_of(v->job), children_count(v->job, m->value));
}

void cmd_arrlen(struct job *j)
{
    visit_run(j, (struct visit){TYPE_ARRAY, MEASURES, .each = count_reply});
}

void cmd_objlen(struct job *j)
{
    uint32_t flags = j->dialect == REDIS ? MEASURES | NULL_WITHOUT_PATH : MEASURES;

    visit_run(j, (struct visit){TYPE_OBJECT, flags, .each = count_reply});
}

static void length_reply(struct visit *v, const struct match *m)
{
    kvs_resp_integer(call_of(v->job), (int64_t)string_decode(v->job, m->value).len);
}

void cmd_strlen(struct job *j)
{
    visit_run(j, (struct visit){TYPE_STRING, MEASURES, .each = length_reply});
}

static void names_reply(struct visit *v, const struct match *m)
{
    struct kvs_slice object = type_of(m->value) == TYPE_OBJECT ? m->value : LITERAL("{}");

    kvs_resp_array(call_of(v->job), (uint64_t)children_count(v->job, object));
    for (struct cursor c = cursor_of(object); cursor_next(v->job, &c);) {
        kvs_resp_string(call_of(v->job), string_decode(v->job, c.member.name));
    }
}

void cmd_objkeys(struct job *j)
{
    uint32_t flags = MEASURES | NULL_WITHOUT_PATH | CHOOSES_FILLED | VISITS_ALL;

    visit_run(j, (struct visit){TYPE_OBJECT, flags, .each = names_reply});
}

static void type_reply(struct visit *v, const struct match *m)
{
    static const char *const NAMES[] = {
        [TYPE_NULL] = "null",     [TYPE_BOOLEAN] = "boolean", [TYPE_NUMBER] = "number",
        [TYPE_STRING] = "string", [TYPE_ARRAY] = "array",     [TYPE_OBJECT] = "object"};

    kvs_resp_status(call_of(v->job),
                    number_is_integer(m->value) ? "integer" : NAMES[type_of(m->value)]);
}

void cmd_type(struct job *j)
{
    if (job_has_resp3_shapes(j)) {
        kvs_resp_array(call_of(j), 1);
    }
    visit_run(j,
              (struct visit){TYPE_ANY, NULL_WITHOUT_KEY | NULL_WITHOUT_PATH, .each = type_reply});
}

/* ---- JSON.RESP ------------------------------------------------------------------------------- */

void scalar_reply(struct job *j, struct kvs_slice value)
{
    int64_t integer;

    if (type_of(value) == TYPE_NULL) {
        kvs_resp_null(call_of(j));
    } else if (type_of(value) == TYPE_BOOLEAN) {
        kvs_resp_status(call_of(j), value.ptr[0] == 't' ? "true" : "false");
    } else if (type_of(value) == TYPE_STRING) {
        kvs_resp_string(call_of(j), string_decode(j, value));
    } else if (kvs_i64_parse(value, &integer) == 0) {
        kvs_resp_integer(call_of(j), integer);
    } else if (job_has_resp3_shapes(j) && job_work(j, WORK_PER_DOUBLE)) {
        kvs_resp_double(call_of(j), number_value(j, value));
    } else if (job_work(j, value.len)) {
        kvs_resp_string(call_of(j), value);
    }
}

/* `depth` is the number of arrays around it in the reply. */
static void value_convert(struct job *j, struct kvs_slice value, uint32_t depth)
{
    struct cursor c = cursor_of(value);
    int has_pairs = c.has_names && j->dialect == VALKEY;
    uint64_t width = c.has_names && !has_pairs ? 2 : 1;

    if (!is_container(value)) {
        scalar_reply(j, value);
        return;
    }
    depth += has_pairs ? 2 : 1;
    if (depth > KVS_RESP_DEPTH_MAX) {
        job_refuse(j, "LIMIT the reply would be nested too deeply");
    }
    kvs_resp_array(call_of(j), (uint64_t)children_count(j, value) * width + 1);
    kvs_resp_status(call_of(j), c.has_names ? "{" : "[");
    while (cursor_next(j, &c)) {
        if (has_pairs) {
            kvs_resp_array(call_of(j), 2);
        }
        if (c.has_names) {
            scalar_reply(j, c.member.name);
        }
        value_convert(j, c.member.value, depth);
    }
}

static void converted_reply(struct visit *v, const struct match *m)
{
    value_convert(v->job, m->value, !v->path.is_legacy);
}

void cmd_resp(struct job *j)
{
    visit_run(j, (struct visit){TYPE_ANY, NULL_WITHOUT_KEY, .each = converted_reply});
}

/* ---- JSON.DEBUG ------------------------------------------------------------------------------ */

struct shape {
    int64_t count, depth; /* of the values within one */
};

static struct shape shape_of(struct job *j, struct kvs_slice value)
{
    struct shape shape = {0, 0};

    for (struct cursor c = cursor_of(value); cursor_next(j, &c);) {
        struct shape child = shape_of(j, c.member.value);

        shape.count += child.count + 1;
        shape.depth = child.depth < shape.depth ? shape.depth : child.depth + 1;
    }
    return shape;
}

static void size_reply(struct visit *v, const struct match *m)
{
    kvs_resp_integer(call_of(v->job), (int64_t)m->value.len);
}

static void fields_reply(struct visit *v, const struct match *m)
{
    kvs_resp_integer(call_of(v->job),
                     is_container(m->value) ? shape_of(v->job, m->value).count : 1);
}

static void depth_reply(struct visit *v, const struct match *m)
{
    kvs_resp_integer(call_of(v->job), shape_of(v->job, m->value).depth);
}

void cmd_debug(struct job *j)
{
    static const struct {
        const char *name;
        uint32_t argc_min, argc_max;
        void (*each)(struct visit *v, const struct match *m);
        const char *help;
    } ROWS[] = {
        {"memory", 3, 4, size_reply, "MEMORY <key> [path]: the size of a value's text in bytes"},
        {"fields", 3, 4, fields_reply, "FIELDS <key> [path]: the number of values within a value"},
        {"depth", 3, 3, depth_reply, "DEPTH <key>: the length of the longest path in a document"},
        {"help", 2, 2, NULL, "HELP: this list"},
    };
    struct kvs_command_call *c = call_of(j);
    size_t i = 0, count = KVS_ARRAY_COUNT(ROWS);

    while (i < count && !kvs_command_arg_is(c, 1, ROWS[i].name)) {
        i++;
    }
    if (i == count) {
        job_refuse(j, "ERR unknown subcommand. Try JSON.DEBUG HELP.");
    } else if (c->argc < ROWS[i].argc_min || c->argc > ROWS[i].argc_max) {
        job_refuse_arity(j);
    } else if (ROWS[i].each != NULL) {
        struct visit v = {TYPE_ANY, NULL_WITHOUT_KEY, .each = ROWS[i].each};

        if (visit_begin(j, &v, c->argv[2], path_argument(j, 3))) {
            visit_end(&v);
        }
    } else {
        kvs_resp_array(c, count);
        for (i = 0; i < count; i++) {
            kvs_resp_status(c, ROWS[i].help);
        }
    }
}
