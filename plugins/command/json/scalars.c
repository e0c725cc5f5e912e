/* SPDX-License-Identifier: MIT
 *
 * Commands that change numbers, strings and booleans. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "json.h"

#define NOT_A_NUMBER "WRONGTYPE the argument is not a number"

/* Exact if both numbers and the result are integers of 64 bits with a sign. */
static struct kvs_slice result_compute(struct job *j, struct kvs_slice a, struct kvs_slice b,
                                       int multiplies)
{
    char *text = job_alloc(j, NUMBER_SIZE);
    int64_t x, y, integer;

    if (text == NULL || !job_work(j, WORK_PER_DOUBLE)) {
        return a;
    }
    if (kvs_i64_parse(a, &x) != 0 || kvs_i64_parse(b, &y) != 0 ||
        (multiplies ? __builtin_mul_overflow(x, y, &integer)
                    : __builtin_add_overflow(x, y, &integer))) {
        double first = number_value(j, a), second = number_value(j, b);
        double result = multiplies ? first * second : first + second;

        if (!isfinite(result)) {
            job_refuse(j, "OVERFLOW the result is too large");
            return a;
        }
        integer = result >= -0x1p63 && result < 0x1p63 ? (int64_t)result : 0;
        /* In Valkey, a whole product is an integer. */
        if (!multiplies || j->dialect != VALKEY || (double)integer != result) {
            return kvs_slice(text, (size_t)double_print(result, text));
        }
    }
    return kvs_slice(text, (size_t)snprintf(text, NUMBER_SIZE, "%" PRId64, integer));
}

static void numbers_change(struct job *j, int multiplies)
{
    struct visit v = {TYPE_NUMBER, .flags = CHANGES};
    struct kvs_slice last = ABSENT;
    struct list results = {0};
    struct parsed given;

    if (!text_parse(j, call_of(j)->argv[3], NOT_A_NUMBER, &given) ||
        type_of(given.value) != TYPE_NUMBER) {
        job_refuse(j, NOT_A_NUMBER);
        return;
    }
    if (!visit_begin(j, &v, call_of(j)->argv[1], call_of(j)->argv[2])) {
        return;
    }
    list_append(j, &results, LITERAL("["));
    for (size_t i = 0; i < v.matches.count && !j->has_stopped; i++) {
        struct kvs_slice value = v.matches.all[i].value, result = LITERAL("null");

        if (type_of(value) == TYPE_NUMBER) {
            last = result = result_compute(j, value, given.value, multiplies);
            document_replace(&v.document, value, result);
        }
        member_begin(j, &results, ABSENT);
        list_append(j, &results, result);
    }
    list_append(j, &results, LITERAL("]"));
    if (!job_has_resp3_shapes(j)) {
        kvs_resp_string(call_of(j), v.path.is_legacy ? last : list_text(&results));
    } else if (!j->has_stopped) {
        kvs_resp_array(call_of(j), v.matches.count);
        for (struct cursor c = cursor_of(list_text(&results)); cursor_next(j, &c);) {
            scalar_reply(j, c.member.value);
        }
    }
    document_save(&v.document);
}

void cmd_numincrby(struct job *j)
{
    numbers_change(j, 0);
}

void cmd_nummultby(struct job *j)
{
    numbers_change(j, 1);
}

struct suffix {
    struct parsed string;
    size_t len; /* when decoded */
};

static void string_append(struct visit *v, const struct match *m)
{
    const struct suffix *s = v->arg;

    document_replace(&v->document, kvs_slice(end_of(m->value) - 1, 0), inside(s->string.value));
    kvs_resp_integer(call_of(v->job), (int64_t)(string_decode(v->job, m->value).len + s->len));
}

void cmd_strappend(struct job *j)
{
    const struct kvs_command_call *c = call_of(j);
    struct suffix s;
    struct visit v = {TYPE_STRING, CHANGES | CHOOSES_LAST, string_append, .arg = &s};

    if (!visit_begin(j, &v, c->argv[1], c->argc == 4 ? c->argv[2] : LITERAL(".")) ||
        !argument_parse(j, c->argv[c->argc - 1], &s.string)) {
        return;
    }
    if (type_of(s.string.value) != TYPE_STRING) {
        job_refuse(j, "WRONGTYPE the argument is not a JSON string");
        return;
    }
    s.len = string_decode(j, s.string.value).len;
    visit_end(&v);
}

static void boolean_toggle(struct visit *v, const struct match *m)
{
    int is_true = m->value.ptr[0] == 'f';
    struct kvs_slice text = is_true ? LITERAL("true") : LITERAL("false");

    document_replace(&v->document, m->value, text);
    if (v->path.is_legacy) {
        kvs_resp_string(call_of(v->job), text);
    } else {
        kvs_resp_integer(call_of(v->job), is_true);
    }
}

void cmd_toggle(struct job *j)
{
    visit_run(j, (struct visit){TYPE_BOOLEAN, CHANGES | IGNORES_FAULTS, .each = boolean_toggle});
}
