/* SPDX-License-Identifier: MIT
 *
 * See forms.h. */
#include "forms.h"

#include "arena_job.h"
#include "edits.h"
#include "path.h"
#include "pattern.h"

/* A value may take WORK_MAX, and so much for each byte: while it is read, and afterwards. */
#define WORK_MAX          (64u << 20)
#define WORK_TO_READ_BYTE 16u
#define WORK_TO_USE_BYTE  4u

#define SEARCHED_SIZE_MAX 4096u /* in a larger value, a path usually reads less than a search */
/* A larger value may need much memory for the names of its members. */
#define EXAMINED_SIZE_MAX (256u << 10)

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

struct parsed_forms {
    struct filter filter;
    struct kvs_slice where;
    struct kvs_slice patch; /* compact; ABSENT if there is none */
    enum patch_format patch_format;
    struct patch operations;
    int may_deepen; /* beyond the limit */
    struct selection *selection;
    int reads_names; /* the paths of the filter have only names */
    struct outline outline;
};

static int begins_with(const char *text, const char *word)
{
    return text != NULL && strncmp(text, word, strlen(word)) == 0;
}

/* Reads a document. Like indexes, it ignores the byte order mark with which Windows saves files. */
static int document_parse(struct arena_job *a, struct kvs_slice text, struct parsed *ret)
{
    size_t mark = strlen(BYTE_ORDER_MARK);

    if (text.len >= mark && memcmp(text.ptr, BYTE_ORDER_MARK, mark) == 0) {
        text = between(text.ptr + mark, end_of(text));
    }
    arena_job_allow(a, WORK_MAX + WORK_TO_READ_BYTE * (uint64_t)text.len);
    if (!text_parse(&a->job, text, NULL, ret)) {
        return 0;
    }
    arena_job_allow(a, WORK_MAX + WORK_TO_USE_BYTE * (uint64_t)text.len);
    return 1;
}

static uint64_t cost_of(const struct arena_job *a, uint64_t bytes)
{
    uint64_t work = (a->spent + a->job.work) / WORK_TO_USE_BYTE;

    return work > bytes ? work : bytes;
}

/* ---- parsing --------------------------------------------------------------------------------- */

static int reads_names(const struct filter *f)
{
    for (const struct operand *o = f->last_operand; o != NULL; o = o->earlier) {
        if ((o->kind == OPERAND_CURRENT || o->kind == OPERAND_ROOT) && !steps_are_names(o->steps)) {
            return 0;
        }
    }
    return 1;
}

static int all_parse(struct arena_job *a, const struct forms *forms, struct parsed_forms *p)
{
    struct job *j = &a->job;
    struct parsed patch;

    if (forms->where.len > FORM_SIZE_MAX || forms->select.len > FORM_SIZE_MAX) {
        return job_refuse(j, "LIMIT `where` and `select` can have at most 4096 bytes each");
    }
    p->where = forms->where;
    if (forms->where.ptr != NULL && !filter_parse(j, forms->where, &p->filter)) {
        return 0;
    }
    p->reads_names = reads_names(&p->filter);
    p->outline.read = p->reads_names ? 0 : ALL_MEMBERS;
    if (forms->select.ptr != NULL) {
        p->selection = selection_parse(j, forms->select);
    }
    if (forms->patch.ptr == NULL || j->has_stopped) {
        return !j->has_stopped;
    }
    p->patch_format = forms->patch_format;
    if (!document_parse(a, forms->patch, &patch)) {
        return 0;
    }
    p->patch = patch.value;
    if (p->patch_format == PATCH_OPERATIONS &&
        !patch_parse(j, p->patch, forms->now_ms, &p->operations)) {
        return 0;
    }
    p->may_deepen = p->operations.transfers ||
                    p->operations.path_size_max + patch.depth > KVS_JSON_DOCUMENT_DEPTH_MAX;
    return 1;
}

enum forms_outcome forms_parse(struct kvs_arena *arena, const struct forms *forms,
                               struct parsed_forms **ret_parsed, struct forms_result *ret)
{
    struct parsed_forms *p;
    struct arena_job a;
    int is_valid;

    arena_job_init(&a, arena, WORK_MAX);
    a.job.pattern_parse = pattern_parse;
    p = job_alloc_zeroed(&a.job, sizeof *p);
    is_valid = p != NULL && all_parse(&a, forms, p) && !a.job.has_stopped;
    *ret = (struct forms_result){.cost = cost_of(&a, forms->patch.len)};
    if (is_valid) {
        *ret_parsed = p;
        return FORMS_DONE;
    }
    if (a.job.error == NULL && !arena_job_is_exhausted(&a)) {
        return FORMS_NO_MEMORY;
    }
    ret->detail =
        a.job.error != NULL ? arena_job_detail(&a) : "the patch or filter takes too long to read";
    return FORMS_MALFORMED;
}

/* ---- applying -------------------------------------------------------------------------------- */

struct outline *forms_outline(struct parsed_forms *parsed)
{
    return &parsed->outline;
}

static enum forms_outcome failure_of(const struct arena_job *a, struct forms_result *ret)
{
    if (begins_with(a->job.error, MISFIT)) {
        ret->detail = arena_job_detail(a);
        return FORMS_MISFIT;
    }
    if (begins_with(a->job.error, TOO_DEEP)) {
        ret->detail = "the result of the patch would have more than 1,024 levels";
        return FORMS_MISFIT;
    }
    if (begins_with(a->job.error, OVERSIZE)) {
        return FORMS_TOO_LARGE;
    }
    return a->job.error != NULL || arena_job_is_exhausted(a) ? FORMS_TOO_COSTLY : FORMS_NO_MEMORY;
}

static int is_not_json(const struct arena_job *a)
{
    return begins_with(a->job.error, "SYNTAXERR") || begins_with(a->job.error, TOO_DEEP);
}

static enum forms_outcome apply_without_json(const struct parsed_forms *p, struct forms_result *ret)
{
    if (p->filter.condition != NULL) {
        return FORMS_UNMATCHED;
    }
    if (p->patch.ptr != NULL) {
        ret->detail = "the value of the item is not JSON, so it cannot be patched";
        return FORMS_MISFIT;
    }
    return FORMS_DONE;
}

static int value_patch(struct arena_job *a, const struct parsed_forms *p, uint64_t size_max,
                       struct kvs_slice *value)
{
    struct job *j = &a->job;
    struct list merged = {0};
    struct parsed checked;

    if (p->patch_format == PATCH_MERGE) {
        list_grow(j, &merged, value->len + p->patch.len);
        merge_apply(j, &merged, *value, p->patch);
        *value = list_text(&merged);
    } else if (patch_apply(j, &p->operations, size_max, value) && p->may_deepen &&
               document_parse(a, *value, &checked)) {
        *value = checked.value; /* it is parsed for its depth */
    }
    if (value->len > size_max) {
        job_refuse(j, OVERSIZE);
    }
    return !j->has_stopped;
}

/* The value differs from the text that was parsed if it has a byte order mark. */
static enum text_state state_of(struct kvs_slice value, const struct parsed *parsed)
{
    if (parsed->was_compact && parsed->value.ptr == value.ptr) {
        return TEXT_COMPACT;
    }
    return parsed->has_compact_names && value.ptr[0] == '{' ? TEXT_SPACED : TEXT_UNKNOWN;
}

enum text_state forms_examine(const struct kvs_host *host, struct kvs_slice value)
{
    struct kvs_arena arena;
    struct parsed parsed;
    struct arena_job a;
    int is_valid;

    if (value.len == 0 || value.len > EXAMINED_SIZE_MAX) {
        return TEXT_UNKNOWN;
    }
    kvs_arena_init(&arena, host, NULL, 0);
    arena_job_init(&a, &arena, WORK_MAX);
    is_valid = text_examine(&a.job, value, &parsed);
    kvs_arena_fini(&arena);
    return is_valid ? state_of(value, &parsed) : TEXT_UNKNOWN;
}

/* Makes the value compact, and notes what it was. */
static int value_check(struct arena_job *a, struct kvs_slice *value, struct forms_result *ret)
{
    struct parsed parsed;

    if (ret->state == TEXT_COMPACT) {
        arena_job_allow(a, WORK_MAX + WORK_TO_USE_BYTE * (uint64_t)value->len);
        return 1;
    }
    a->job.outline->read = ALL_MEMBERS;
    if (!document_parse(a, *value, &parsed)) {
        return 0;
    }
    ret->state = state_of(*value, &parsed);
    *value = parsed.value;
    return 1;
}

enum verdict { FAILS, HOLDS, IS_OPEN };

/* Tests the filter without making the whole value compact, unless that takes as long. */
static enum verdict spaced_test(const struct arena_job *outer, const struct filter *f,
                                struct kvs_slice value)
{
    struct arena_job a;
    int holds;

    arena_job_init(&a, outer->arena, WORK_TO_USE_BYTE * (uint64_t)value.len);
    a.job.outline = outer->job.outline;
    a.job.spaced = value;
    holds = filter_holds(&a.job, f, value);
    return a.job.has_stopped ? IS_OPEN : holds ? HOLDS : FAILS;
}

static enum forms_outcome apply(struct arena_job *a, const struct parsed_forms *p,
                                struct kvs_slice value, uint64_t size_max, struct forms_result *ret)
{
    enum verdict verdict = p->filter.condition == NULL ? HOLDS : IS_OPEN;
    struct job *j = &a->job;

    if (value.ptr == NULL) {
        return apply_without_json(p, ret);
    }
    if (verdict == IS_OPEN && ret->state == TEXT_SPACED) {
        verdict = spaced_test(a, &p->filter, value);
    }
    if (verdict == FAILS) {
        return FORMS_UNMATCHED;
    }
    if (verdict == HOLDS && p->patch.ptr == NULL && p->selection == NULL) {
        return FORMS_DONE;
    }
    if (!value_check(a, &value, ret)) {
        return is_not_json(a) ? apply_without_json(p, ret) : failure_of(a, ret);
    }
    if (verdict == IS_OPEN && !filter_holds(j, &p->filter, value)) {
        return j->has_stopped ? failure_of(a, ret) : FORMS_UNMATCHED;
    }
    if (p->patch.ptr != NULL) {
        a->allowed += WORK_TO_USE_BYTE * (uint64_t)p->patch.len;
        if (!value_patch(a, p, size_max, &value)) {
            return failure_of(a, ret);
        }
        ret->patched = value;
    }
    if (p->selection != NULL) {
        ret->selected = selection_apply(j, p->selection, value);
    }
    return j->has_stopped ? failure_of(a, ret) : FORMS_DONE;
}

/* Whether an escape in valid JSON stands for a character of this string. */
static int may_escape(struct kvs_slice value, struct kvs_slice string)
{
    const char *end = end_of(value);

    for (const char *p = value.ptr; (p = memchr(p, '\\', (size_t)(end - p))) != NULL; p += 2) {
        char bytes[4] = {p[1]};
        size_t len;

        if (p[1] == 'u' &&
            kvs_json_unescape(kvs_slice(p, strlen("\\u0000")), bytes, sizeof bytes, &len) != 0) {
            return 1; /* a surrogate */
        }
        if ((p[1] == 'u' || p[1] == '/') && memchr(string.ptr, bytes[0], string.len) != NULL) {
            return 1;
        }
    }
    return 0;
}

/* Most values fail a filter that compares with a string, and do not have that anywhere. */
static int lacks_required(const struct parsed_forms *p, struct kvs_slice value,
                          enum text_state state)
{
    const struct filter *f = &p->filter;

    if (f->required.ptr == NULL || state == TEXT_UNKNOWN || value.len > SEARCHED_SIZE_MAX) {
        return 0;
    }
    if (p->reads_names && p->outline.bytes.len > 0) {
        return 0; /* following the names reads less */
    }
    return !text_contains(value, f->required) &&
           (state == TEXT_COMPACT || !may_escape(value, f->required));
}

enum forms_outcome forms_apply(struct kvs_arena *arena, struct parsed_forms *parsed,
                               struct kvs_slice value, enum text_state state, uint64_t size_max,
                               struct forms_result *ret)
{
    enum forms_outcome outcome;
    struct arena_job a;

    *ret = (struct forms_result){.state = state, .cost = value.len};
    if (lacks_required(parsed, value, state)) {
        return FORMS_UNMATCHED;
    }
    arena_job_init(&a, arena, WORK_MAX);
    a.job.outline = &parsed->outline;
    outcome = apply(&a, parsed, value, size_max, ret);
    ret->cost = cost_of(&a, value.len > ret->patched.len ? value.len : ret->patched.len);
    return outcome;
}

struct kvs_slice forms_culprit(struct kvs_arena *arena, struct parsed_forms *parsed,
                               struct kvs_slice value)
{
    struct kvs_slice culprit;
    struct parsed document;
    struct arena_job a;

    arena_job_init(&a, arena, WORK_MAX);
    if (!document_parse(&a, value, &document)) {
        return is_not_json(&a) ? ABSENT : parsed->where;
    }
    culprit = filter_culprit(&a.job, &parsed->filter, document.value);
    return culprit.ptr != NULL ? culprit : parsed->where;
}

/* The parser limits the nesting of filters, and so this recursion. */
static int tests_existence(const struct condition *c)
{
    const struct step *last = c->left.steps;

    if (c->kind == CONDITION_ANY || c->kind == CONDITION_ALL) {
        for (const struct condition *child = c->first; child != NULL; child = child->next) {
            if (tests_existence(child)) {
                return 1;
            }
        }
    }
    if (c->kind != CONDITION_EXISTS) {
        return 0;
    }
    while (last != NULL && last->next != NULL) {
        last = last->next;
    }
    return last == NULL || last->filter == NULL || tests_existence(last->filter);
}

int forms_test_existence(const struct parsed_forms *parsed)
{
    return parsed->filter.condition != NULL && tests_existence(parsed->filter.condition);
}
