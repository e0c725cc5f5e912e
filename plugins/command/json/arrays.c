/* SPDX-License-Identifier: MIT
 *
 * Commands that search and change arrays. */
#include "json.h"

struct insertion {
    int is_at_end;
    int64_t index, count;
    struct list text; /* the values, with commas between and around them */
    uint32_t depth;
};

static void values_insert(struct visit *v, const struct match *m)
{
    const struct insertion *in = v->arg;
    int64_t count = children_count(v->job, m->value), index = in->is_at_end ? count : in->index;
    struct kvs_slice text = inside(list_text(&in->text)), next = {end_of(m->value) - 1, 0};

    if (index < 0) {
        index = count == 0 ? 0 : index + count;
    }
    if (index < 0 || index > count) {
        job_refuse(v->job, OUT_OF_BOUNDS);
    } else if (m->depth + 1 + in->depth > DEPTH_MAX) {
        job_refuse(v->job, TOO_DEEP);
    } else if (index < count) {
        element_find(v->job, m->value, index, &next);
        text.len++;
    } else if (count > 0) {
        text = between(text.ptr - 1, end_of(text));
    }
    document_replace(&v->document, kvs_slice(next.ptr, 0), text);
    kvs_resp_integer(call_of(v->job), count + in->count);
}

static void insertion_run(struct job *j, struct insertion in, uint32_t first_value)
{
    struct visit v = {TYPE_ARRAY, CHANGES, values_insert, .arg = &in};
    const struct kvs_command_call *c = call_of(j);
    struct parsed given;

    if (!visit_begin(j, &v, c->argv[1], c->argv[2])) {
        return;
    }
    list_append(j, &in.text, LITERAL(","));
    for (uint32_t i = first_value; i < c->argc && argument_parse(j, c->argv[i], &given); i++) {
        list_append(j, &in.text, given.value);
        list_append(j, &in.text, LITERAL(","));
        in.depth = given.depth > in.depth ? given.depth : in.depth;
        in.count++;
    }
    visit_end(&v);
}

void cmd_arrappend(struct job *j)
{
    insertion_run(j, (struct insertion){.is_at_end = 1}, 3);
}

void cmd_arrinsert(struct job *j)
{
    struct insertion in = {0};

    if (job_integer(j, 3, &in.index)) {
        insertion_run(j, in, 4);
    }
}

static void element_pop(struct visit *v, const struct match *m)
{
    int64_t count = children_count(v->job, m->value);
    int64_t index = index_clamp(*(const int64_t *)v->arg, count);
    struct kvs_slice element;

    if (element_find(v->job, m->value, index == count ? count - 1 : index, &element)) {
        document_remove(&v->document, element);
        kvs_resp_string(call_of(v->job), element);
    } else {
        kvs_resp_null(call_of(v->job));
    }
}

void cmd_arrpop(struct job *j)
{
    int64_t index = -1;

    if (job_integer(j, 3, &index)) {
        visit_run(j,
                  (struct visit){TYPE_ARRAY, CHANGES | CHOOSES_FILLED, element_pop, .arg = &index});
    }
}

struct range {
    int64_t start, stop;
    struct parsed wanted; /* by JSON.ARRINDEX */
};

/* Only in Redis does a negative bound count from the end. */
static int64_t bound_of(const struct job *j, int64_t index, int64_t count)
{
    return index < 0 && j->dialect == VALKEY ? -1 : index_clamp(index, count);
}

static void array_trim(struct visit *v, const struct match *m)
{
    const struct range *r = v->arg;
    int64_t count = children_count(v->job, m->value), start = bound_of(v->job, r->start, count);
    int64_t stop = r->stop >= count ? count - 1 : bound_of(v->job, r->stop, count);
    struct kvs_slice all = inside(m->value), first, last;

    start = start < 0 ? 0 : start;
    if (start > stop || !element_find(v->job, m->value, start, &first) ||
        !element_find(v->job, m->value, stop, &last)) {
        if (count > 0) {
            document_remove(&v->document, all);
        }
        kvs_resp_integer(call_of(v->job), 0);
        return;
    }
    if (start > 0) {
        document_remove(&v->document, between(all.ptr, first.ptr - 1));
    }
    if (stop < count - 1) {
        document_remove(&v->document, between(end_of(last) + 1, end_of(all)));
    }
    kvs_resp_integer(call_of(v->job), stop - start + 1);
}

void cmd_arrtrim(struct job *j)
{
    struct range r = {0};

    if (job_integer(j, 3, &r.start) && job_integer(j, 4, &r.stop)) {
        visit_run(j, (struct visit){TYPE_ARRAY, CHANGES, array_trim, .arg = &r});
    }
}

/* Redis does not find 3.0 when it looks for 3. */
static int is_wanted(struct job *j, struct kvs_slice value, struct kvs_slice wanted)
{
    return values_equal(j, value, wanted) &&
           (j->dialect == VALKEY || number_is_integer(value) == number_is_integer(wanted));
}

static void array_search(struct visit *v, const struct match *m)
{
    const struct range *r = v->arg;
    int is_open = r->stop == 0 || (r->stop == -1 && v->job->dialect == VALKEY);
    int64_t count = children_count(v->job, m->value), start = bound_of(v->job, r->start, count);
    int64_t stop = is_open ? count : bound_of(v->job, r->stop, count);
    struct cursor c = cursor_of(m->value);

    for (int64_t i = 0; i < stop && cursor_next(v->job, &c); i++) {
        if (i >= start && is_wanted(v->job, c.member.value, r->wanted.value)) {
            kvs_resp_integer(call_of(v->job), i);
            return;
        }
    }
    kvs_resp_integer(call_of(v->job), -1);
}

void cmd_arrindex(struct job *j)
{
    const struct kvs_slice *argv = call_of(j)->argv;
    struct range r = {0};
    struct visit v = {TYPE_ARRAY, 0, array_search, .arg = &r};

    if (job_integer(j, 4, &r.start) && job_integer(j, 5, &r.stop) &&
        visit_begin(j, &v, argv[1], argv[2]) && argument_parse(j, argv[3], &r.wanted)) {
        visit_end(&v);
    }
}
