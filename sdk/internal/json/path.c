/* SPDX-License-Identifier: MIT
 *
 * Parses a path as a whole, so that its validity does not depend on a document.
 *
 *   path     ["$"] steps | "."
 *   step     ["."] (name | "*" | "[" selector {"," selector} "]") | ".."
 *   selector "*" | string | index | slice | "?" any
 *   slice    [index] ":" [index] [":" [index]]
 *   any      all {"||" all}
 *   all      factor {"&&" factor}
 *   factor   "!" factor | "(" any ")" | operand [comparison operand]
 *            | ("match" | "search") "(" operand "," string ")"
 *   operand  "@" steps | "$" steps | string | number | "true" | "false" | "null"
 *            | ("length" | "count" | "value") "(" operand ")"
 *
 * That is RFC 9535, with the looser names of Redis and Valkey, whose dialects have no functions.
 * Since != and ! hold for a missing member, text that a filter mistakes for a name would match
 * everything. The dialect STRICT refuses whatever the RFC does not allow. In PLAIN, a name without
 * quotes is all text up to the next dot or bracket, including white space. */
#include "path.h"

#define INDEX_MAX        ((int64_t)1 << 40) /* beyond any array, and far from an overflow */
#define STRICT_INDEX_MAX (((uint64_t)1 << 53) - 1)

struct parser {
    struct job *job;
    const char *what; /* the name of the text in errors */
    const char *begin, *at, *end;
    struct operand *last_operand;
    uint32_t step_count, nesting;
    int has_descent, is_vague;
};

static int steps_parse(struct parser *p, struct step **ret);
static struct condition *group_parse(struct parser *p, int is_any);

/* ---- tokens ---------------------------------------------------------------------------------- */

static int refuse(struct parser *p, const char *reason)
{
    job_refuse_at(p->job, p->what, (size_t)(p->at - p->begin), reason);
    return 0;
}

static int refuse_from(struct parser *p, const char *from, const char *reason)
{
    p->at = from;
    return refuse(p, reason);
}

static int is_strict(const struct parser *p)
{
    return p->job->dialect == STRICT;
}

static int is_plain(const struct parser *p)
{
    return p->job->dialect == PLAIN;
}

static char peek(const struct parser *p)
{
    return p->at < p->end ? *p->at : '\0';
}

static inline int take(struct parser *p, const char *token)
{
    size_t len = strlen(token);

    if ((size_t)(p->end - p->at) < len || memcmp(p->at, token, len) != 0) {
        return 0;
    }
    p->at += len;
    return 1;
}

static int is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static int is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static void spaces_skip(struct parser *p)
{
    while (is_space(peek(p))) {
        p->at++;
    }
}

static int take_spaced(struct parser *p, const char *token)
{
    int is_there;

    spaces_skip(p);
    is_there = take(p, token);
    spaces_skip(p);
    return is_there;
}

static int is_at_name(const struct parser *p)
{
    static const uint8_t ENDS[256] = {
        [0] = 1,   ['.'] = 1, ['['] = 1,  [']'] = 1, ['('] = 1, [')'] = 1, ['<'] = 1, ['>'] = 1,
        ['='] = 1, ['!'] = 1, ['\''] = 1, ['"'] = 1, [' '] = 1, ['|'] = 1, ['&'] = 1};
    char c = peek(p);

    return !ENDS[(unsigned char)c] && (p->nesting == 0 || (c != ',' && !is_space(c)));
}

static int is_quote(char c)
{
    return c == '"' || c == '\'';
}

static int name_encode(struct parser *p, struct kvs_slice bytes, struct kvs_slice *ret)
{
    struct list string = {0};

    if (!is_plain(p) && !kvs_utf8_valid(bytes)) {
        return refuse(p, "the name is not UTF-8");
    }
    string_encode(p->job, &string, bytes);
    *ret = list_text(&string);
    return !p->job->has_stopped;
}

/* In a filter, a name like a*@ can only be arithmetic. For a-1, the document has to tell. */
static int arithmetic_check(struct parser *p, const char *name, struct step *s)
{
    for (const char *c = name; c < p->at; c++) {
        if (!is_arithmetic(*c)) {
            continue;
        }
        if (c + 2 == p->at && (c[1] == '@' || c[1] == '$')) {
            return refuse_from(p, c, NO_ARITHMETIC);
        }
        s->may_be_arithmetic |= *c != '-' || c + 1 == p->at || is_digit(c[1]);
    }
    return 1;
}

/* The end of the letters, digits and underscores at which the parser stands. */
static const char *word_end(const struct parser *p)
{
    const char *at = p->at;

    while (at < p->end && (is_digit(*at) || *at == '_' || (unsigned char)*at >= 0x80 ||
                           ((*at | ' ') >= 'a' && (*at | ' ') <= 'z'))) {
        at++;
    }
    return at;
}

static int strict_name_parse(struct parser *p, struct step *s)
{
    const char *from = p->at;

    p->at = word_end(p);
    if (p->at == from) {
        return refuse(p, "expected a name");
    }
    if (is_digit(*from)) {
        return refuse_from(p, from, "write a position as [0], and a name like this as ['0a']");
    }
    if (peek(p) == '-') {
        return refuse(p, p->nesting > 0 ? NO_ARITHMETIC : "write such names as ['a-b']");
    }
    s->kind = STEP_NAME;
    return name_encode(p, between(from, p->at), &s->name);
}

static int plain_name_parse(struct parser *p, struct step *s)
{
    const char *from = p->at;

    while (p->at < p->end && *p->at != '.' && *p->at != '[') {
        p->at++;
    }
    if (p->at == from) {
        return refuse(p, "expected a name");
    }
    s->kind = kvs_slice_eq(between(from, p->at), LITERAL("*")) ? STEP_ALL : STEP_NAME;
    return name_encode(p, between(from, p->at), &s->name);
}

static int name_parse(struct parser *p, struct step *s)
{
    const char *from = p->at;

    if (is_strict(p)) {
        return strict_name_parse(p, s);
    }
    if (!is_at_name(p) || is_space(peek(p))) {
        return refuse(p, "expected a name");
    }
    while (is_at_name(p)) {
        p->at++;
    }
    while (is_space(p->at[-1])) {
        p->at--;
    }
    s->kind = STEP_NAME;
    return (p->nesting == 0 || arithmetic_check(p, from, s)) &&
           name_encode(p, between(from, p->at), &s->name);
}

/* Returns the size of the escape of JSON with which the text begins, or 0. */
static size_t escape_decode(struct kvs_slice text, char bytes[4], size_t *ret_len)
{
    static const uint8_t SIZES[] = {2, 6, 12};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(SIZES) && SIZES[i] <= text.len; i++) {
        if (kvs_json_unescape(kvs_slice(text.ptr, SIZES[i]), bytes, 4, ret_len) == 0) {
            return SIZES[i];
        }
    }
    return 0;
}

/* The RFC allows no control character, and escapes only the quote that the string is in. */
static int character_check(struct parser *p, char quote)
{
    if ((unsigned char)*p->at < ' ') {
        return refuse(p, "a control character in a string must be escaped");
    }
    if (*p->at == '\\' && p->at + 1 < p->end && is_quote(p->at[1]) && p->at[1] != quote) {
        return refuse(p, "invalid escape");
    }
    return 1;
}

/* Within single quotes, a backslash that begins no escape is a character, except in STRICT. */
static int string_parse(struct parser *p, struct kvs_slice *ret)
{
    struct list decoded = {0};
    char quote = peek(p);

    for (p->at++; p->at < p->end && *p->at != quote;) {
        char bytes[4] = {*p->at};
        size_t len = 1, used = 1;

        if (is_strict(p) && !character_check(p, quote)) {
            return 0;
        }
        if (take(p, "\\'")) {
            list_append(p->job, &decoded, LITERAL("'"));
            continue;
        }
        if (*p->at == '\\') {
            used = escape_decode(between(p->at, p->end), bytes, &len);
        }
        if (used == 0 && (quote == '"' || is_strict(p))) {
            return refuse(p, "invalid escape");
        }
        list_append(p->job, &decoded, used == 0 ? LITERAL("\\") : kvs_slice(bytes, len));
        p->at += used == 0 ? 1 : used;
    }
    if (p->at == p->end) {
        return refuse(p, "the string is not terminated");
    }
    p->at++;
    return name_encode(p, list_text(&decoded), ret);
}

/* For the digits from `from` to the parser, and the sign before them. */
static int index_check(struct parser *p, const char *from)
{
    uint64_t index;

    if (from[-1] == '+') {
        return refuse_from(p, from - 1, "a position has no plus sign");
    }
    if (*from == '0' && (p->at > from + 1 || from[-1] == '-')) {
        return refuse_from(p, from, "a position has no leading zero");
    }
    if (kvs_u64_parse(between(from, p->at), &index) != 0 || index > STRICT_INDEX_MAX) {
        return refuse_from(p, from, "the position is too large");
    }
    return 1;
}

static int index_parse(struct parser *p, int64_t *ret)
{
    int is_negative = !take(p, "+") && take(p, "-");
    const char *from = p->at;
    int64_t index = 0;

    for (; is_digit(peek(p)); p->at++) {
        index = index < INDEX_MAX ? index * 10 + (*p->at - '0') : index;
    }
    *ret = is_negative ? -index : index;
    if (p->at == from) {
        return refuse(p, is_strict(p) ? "expected a position, or a name in quotes"
                                      : "expected an array index");
    }
    return !is_strict(p) || index_check(p, from);
}

/* ---- filters --------------------------------------------------------------------------------- */

static int operand_parse(struct parser *p, struct operand *o);
static int comparand_check(struct parser *p, const struct operand *o);

static int is_path(const struct operand *o)
{
    return o->kind == OPERAND_CURRENT || o->kind == OPERAND_ROOT;
}

/* Moves into the arguments of this function, if it stands at one. The name ends with "(". */
static int call_take(struct parser *p, const char *name)
{
    if (p->job->pattern_parse == NULL || !take(p, name)) {
        return 0;
    }
    spaces_skip(p);
    return 1;
}

static int argument_parse(struct parser *p, struct operand *function)
{
    const char *from = p->at;
    struct operand *o = job_alloc_zeroed(p->job, sizeof *o);

    if (o == NULL || ++p->nesting > PATH_NESTING_MAX) {
        return job_refuse(p->job, "LIMIT a filter can have at most 32 levels");
    }
    if (!operand_parse(p, o)) {
        return 0;
    }
    p->nesting--;
    function->argument = o;
    if (function->kind != OPERAND_LENGTH && !is_path(o)) {
        return refuse_from(p, from, "count and value need a path, such as @.tags[*]");
    }
    if (function->kind == OPERAND_LENGTH && !comparand_check(p, o)) {
        return 0;
    }
    return take_spaced(p, ")") || refuse(p, "expected ')'");
}

static int operand_parse(struct parser *p, struct operand *o)
{
    const char *from = p->at;
    struct kvs_json_reader reader;
    struct kvs_json_value literal;

    o->earlier = p->last_operand;
    p->last_operand = o;
    if (take(p, "@") || take(p, "$")) {
        o->kind = *from == '@' ? OPERAND_CURRENT : OPERAND_ROOT;
        return steps_parse(p, &o->steps);
    }
    if (is_quote(peek(p))) {
        return string_parse(p, &o->literal);
    }
    o->kind = call_take(p, "length(")  ? OPERAND_LENGTH
              : call_take(p, "count(") ? OPERAND_COUNT
              : call_take(p, "value(") ? OPERAND_VALUE
                                       : OPERAND_LITERAL;
    if (o->kind != OPERAND_LITERAL) {
        return argument_parse(p, o);
    }
    if (is_strict(p) && word_end(p) > from && word_end(p) < p->end && *word_end(p) == '(') {
        return refuse(p, "the functions that give a value are length, count and value; match, "
                         "search and is are conditions");
    }
    kvs_json_begin(&reader, between(from, p->end), NULL);
    if (peek(p) <= ' ' || kvs_json_read(&reader, &literal) != 0 || literal.type > KVS_JSON_NUMBER) {
        return refuse(p, is_strict(p) ? "expected a path such as @.name, a string in quotes, a "
                                        "number, true, false or null"
                                      : "expected @, $, a string, a number, true, false or null");
    }
    p->at = reader.at;
    o->literal = between(from, p->at);
    return 1;
}

static const struct step *first_plural(const struct step *s)
{
    while (step_is(s, STEP_NAME) || step_is(s, STEP_INDEX)) {
        s = s->next;
    }
    return s;
}

static int comparand_check(struct parser *p, const struct operand *o)
{
    const struct step *plural = first_plural(o->steps);

    if (!is_strict(p) || plural == NULL) {
        return 1;
    }
    return refuse_from(
        p, p->begin + plural->offset,
        "only a single value can be compared. To search an array, write @.tags[?@ == 'red']");
}

static int comparison_parse(struct parser *p, struct condition *c)
{
    static const struct {
        const char *token;
        uint32_t orders;
    } OPERATORS[] = {{"==", EQUAL},        {"!=", LESS | GREATER},
                     {"<=", LESS | EQUAL}, {">=", GREATER | EQUAL},
                     {"<", LESS},          {">", GREATER}};

    if (!operand_parse(p, &c->left)) {
        return 0;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(OPERATORS); i++) {
        if (take_spaced(p, OPERATORS[i].token)) {
            c->kind = CONDITION_COMPARES;
            c->orders = OPERATORS[i].orders;
            return operand_parse(p, &c->right) && comparand_check(p, &c->left) &&
                   comparand_check(p, &c->right);
        }
    }
    if (take(p, "=~")) {
        return refuse(p, is_strict(p) ? "for a regular expression, write search(@.name, 'pattern')"
                                      : "regular expressions are not supported");
    }
    if (is_arithmetic(peek(p))) {
        return refuse(p, NO_ARITHMETIC);
    }
    c->kind = CONDITION_EXISTS;
    return is_path(&c->left) || refuse(p, "expected a comparison");
}

/* After the parenthesis of match or search. */
static int matching_parse(struct parser *p, struct condition *c, int is_whole)
{
    struct kvs_slice pattern;
    const char *from, *flaw = NULL;

    c->kind = CONDITION_MATCHES;
    if (!operand_parse(p, &c->left) || !comparand_check(p, &c->left)) {
        return 0;
    }
    if (!take_spaced(p, ",") || !is_quote(peek(p))) {
        return refuse(p, "expected a comma, and then a pattern in quotes");
    }
    from = p->at;
    if (!string_parse(p, &pattern)) {
        return 0;
    }
    c->pattern = p->job->pattern_parse(p->job, string_decode(p->job, pattern), is_whole, &flaw);
    if (c->pattern == NULL) {
        return refuse_from(p, from, flaw != NULL ? flaw : "");
    }
    return take_spaced(p, ")") || refuse(p, "expected ')'");
}

/* After the parenthesis of is. */
static int type_test_parse(struct parser *p, struct condition *c)
{
    static const char *const TYPES[] = {
        [TYPE_ANY] = "integer",   [TYPE_NULL] = "null",     [TYPE_BOOLEAN] = "boolean",
        [TYPE_NUMBER] = "number", [TYPE_STRING] = "string", [TYPE_ARRAY] = "array",
        [TYPE_OBJECT] = "object"};
    struct kvs_slice word;
    const char *from;

    c->kind = CONDITION_IS;
    if (!operand_parse(p, &c->left) || !comparand_check(p, &c->left)) {
        return 0;
    }
    if (!take_spaced(p, ",") || !is_quote(peek(p))) {
        return refuse(p, "expected a comma, and then a type in quotes, such as 'integer'");
    }
    from = p->at;
    if (!string_parse(p, &word)) {
        return 0;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(TYPES); i++) {
        if (kvs_slice_eq_str(inside(word), TYPES[i])) {
            c->type = (enum type)i;
            return take_spaced(p, ")") || refuse(p, "expected ')'");
        }
    }
    return refuse_from(p, from,
                       "the types are string, number, integer, boolean, null, array and object");
}

static struct condition *factor_parse(struct parser *p);

/* After the !. In the RFC, !@.a == 1 means neither of the two things that it might. */
static struct condition *negation_parse(struct parser *p)
{
    const char *from = p->at;
    struct condition *c = factor_parse(p);

    if (c != NULL && is_strict(p) && *from != '(' && c->kind != CONDITION_EXISTS &&
        c->kind != CONDITION_MATCHES && c->kind != CONDITION_IS) {
        refuse_from(p, from, "after !, a comparison needs parentheses");
    }
    return c;
}

static struct condition *factor_parse(struct parser *p)
{
    struct condition *c = job_alloc_zeroed(p->job, sizeof *c);
    const char *from = p->at;

    if (c == NULL || p->nesting > PATH_NESTING_MAX) {
        job_refuse(p->job, "LIMIT a filter can have at most 32 levels");
        return NULL;
    }
    p->nesting++;
    c->place = (uint32_t)(p->at - p->begin) + 1;
    if (take_spaced(p, "!")) {
        c->kind = CONDITION_NOT;
        c->first = negation_parse(p);
    } else if (take_spaced(p, "(")) {
        c = group_parse(p, 1);
        if (!take_spaced(p, ")")) {
            refuse(p, "expected ')'");
        }
    } else if (call_take(p, "match(")) {
        matching_parse(p, c, 1);
    } else if (call_take(p, "search(")) {
        matching_parse(p, c, 0);
    } else if (call_take(p, "is(")) {
        type_test_parse(p, c);
    } else {
        comparison_parse(p, c);
    }
    p->nesting--;
    if (c == NULL || p->job->has_stopped) {
        return NULL;
    }
    c->text = between(from, p->at);
    return c;
}

static struct condition *group_parse(struct parser *p, int is_any)
{
    struct condition *first = NULL, **link = &first, *group;

    do {
        *link = is_any ? group_parse(p, 0) : factor_parse(p);
        if (*link == NULL) {
            return NULL;
        }
        link = &(*link)->next;
    } while (take_spaced(p, is_any ? "||" : "&&"));
    if (first->next == NULL) {
        return first;
    }
    group = job_alloc(p->job, sizeof *group);
    if (group != NULL) {
        *group = (struct condition){.first = first, .kind = is_any ? CONDITION_ANY : CONDITION_ALL};
    }
    return group;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static int is_at_index(const struct parser *p)
{
    return is_digit(peek(p)) || peek(p) == '-' || peek(p) == '+';
}

/* After the first colon. In Valkey, missing bounds are the same for both directions. */
static int slice_parse(struct parser *p, struct step *s, int has_start)
{
    int has_end = is_at_index(p);

    *s = (struct step){.kind = STEP_SLICE, .start = s->index, .end = INDEX_MAX, .stride = 1};
    if (has_end && !index_parse(p, &s->end)) {
        return 0;
    }
    if (take_spaced(p, ":") && is_at_index(p) && !index_parse(p, &s->stride)) {
        return 0;
    }
    if (s->stride < 0 && p->job->dialect != VALKEY) {
        s->start = has_start ? s->start : INDEX_MAX;
        s->end = has_end ? s->end : -INDEX_MAX;
    }
    if (s->stride == 0 && is_strict(p)) { /* it selects nothing */
        *s = (struct step){.kind = STEP_SLICE, .stride = 1};
    }
    return s->stride != 0 || refuse(p, "the step of a slice cannot be 0");
}

static int selector_parse(struct parser *p, struct step *s)
{
    if (take_spaced(p, "*")) {
        s->kind = STEP_ALL;
        return 1;
    }
    if (take_spaced(p, "?")) {
        s->kind = STEP_FILTER;
        s->filter = group_parse(p, 1);
        return s->filter != NULL;
    }
    if (is_quote(peek(p))) {
        s->kind = STEP_NAME;
        return string_parse(p, &s->name);
    }
    if (take_spaced(p, ":")) {
        return slice_parse(p, s, 0);
    }
    s->kind = STEP_INDEX;
    return index_parse(p, &s->index) && (!take_spaced(p, ":") || slice_parse(p, s, 1));
}

static int selectors_parse(struct parser *p, struct step *first)
{
    for (struct step *s = first; s != NULL && selector_parse(p, s); s = s->sibling) {
        if (!take_spaced(p, ",")) {
            s->is_listed = s != first;
            return take_spaced(p, "]") || refuse(p, "expected ']'");
        }
        s->is_listed = 1;
        s->sibling = job_alloc_zeroed(p->job, sizeof *s);
    }
    return 0;
}

static int step_parse(struct parser *p, struct step *s)
{
    if (take(p, "..")) {
        s->kind = STEP_DESCENT;
        p->has_descent |= p->nesting == 0;
        return peek(p) != '.' || refuse(p, "too many dots");
    }
    if (take(p, ".") && is_strict(p) && peek(p) == '[') {
        return refuse(p, "write no dot before a bracket");
    }
    if (take(p, "[")) {
        return selectors_parse(p, s);
    }
    if (is_plain(p)) {
        return plain_name_parse(p, s);
    }
    if (take(p, "*")) {
        s->kind = STEP_ALL;
        return 1;
    }
    return name_parse(p, s);
}

/* Whether a step follows `last`, which is NULL at first. Skips the white space before it. */
static int step_find(struct parser *p, const struct step *last)
{
    const char *from = p->at;

    if (is_plain(p)) {
        return from == p->begin || peek(p) == '.' || peek(p) == '[';
    }
    if (last != NULL && last->kind == STEP_DESCENT) {
        int is_there = is_strict(p) || peek(p) == '[' || is_at_name(p);

        p->is_vague |= !is_there;
        return is_there;
    }
    if (from > p->begin) {
        spaces_skip(p);
    }
    if (peek(p) == '.' || peek(p) == '[') {
        return 1;
    }
    p->at = from;
    if (p->nesting > 0 || is_strict(p) || !is_at_name(p)) {
        return 0;
    }
    /* Without its dot, [0]a is still clear; *a and [0]+1 are not. */
    p->is_vague |= last != NULL && (from[-1] != ']' || is_arithmetic(*from) || *from == ',');
    return 1;
}

static int steps_parse(struct parser *p, struct step **ret)
{
    uint32_t outer_count = p->step_count;
    struct step *first = NULL, *last = NULL;

    while (step_find(p, last)) {
        struct step *s = job_alloc_zeroed(p->job, sizeof *s);
        uint32_t offset = (uint32_t)(p->at - p->begin);

        if (++p->step_count > PATH_STEPS_MAX) {
            return job_refuse(p->job, "LIMIT a path can have at most 256 steps");
        }
        if (s == NULL || !step_parse(p, s)) {
            return 0;
        }
        s->offset = offset;
        /* In Valkey, a filter replaces a wildcard before it: [*][?(..)] means [?(..)]. */
        if (p->job->dialect == VALKEY && last != NULL && step_is(last, STEP_ALL) &&
            step_is(s, STEP_FILTER)) {
            *last = *s;
            continue;
        }
        for (; last != NULL; last = last->sibling) {
            last->next = s;
        }
        first = first == NULL ? s : first;
        last = s;
    }
    p->step_count = outer_count;
    *ret = first;
    return 1;
}

/* In Redis, $id is a legacy path to the member of that name. */
static int root_take(struct parser *p)
{
    if (take(p, "$") && p->job->dialect == REDIS && is_at_name(p) && !is_space(peek(p)) &&
        peek(p) != '*') {
        p->at = p->begin;
    }
    return p->at > p->begin;
}

int path_parse(struct job *j, struct kvs_slice text, struct path *ret)
{
    struct parser p = {.job = j, .what = "path", .begin = text.ptr, .at = text.ptr};

    *ret = (struct path){.is_legacy = 1};
    if (text.len > PATH_SIZE_MAX) {
        return job_refuse(j, "LIMIT a path can have at most 128 KiB");
    }
    if (text.len == 0) {
        return refuse(&p, "it is empty");
    }
    if (kvs_slice_eq(text, LITERAL("."))) {
        return job_work(j, 0);
    }
    p.end = end_of(text);
    ret->is_legacy = !root_take(&p);
    if (!job_work(j, text.len) || !steps_parse(&p, &ret->steps)) {
        return 0;
    }
    ret->has_descent = p.has_descent;
    ret->is_vague = p.is_vague;
    return p.at == p.end || refuse(&p, "unexpected character; write such names as ['a name']");
}

int path_is_plain(const struct path *path)
{
    return first_plural(path->steps) == NULL;
}

static struct parser parser_of(struct job *j, struct kvs_slice text, const char *what)
{
    const char *begin = text.len == 0 ? "" : text.ptr;

    job_work(j, text.len);
    return (struct parser){
        .job = j, .what = what, .begin = begin, .at = begin, .end = begin + text.len};
}

uint32_t paths_parse(struct job *j, struct kvs_slice text, const char *what, uint32_t count_max,
                     struct step **ret_paths)
{
    struct parser p = parser_of(j, text, what);
    uint32_t count = 0;

    spaces_skip(&p);
    do {
        if (count == count_max) {
            job_refusef(j, "LIMIT invalid %s: it can list at most %u paths", what, count_max);
            return 0;
        }
        if (!take(&p, "$")) {
            refuse(&p, "expected a path such as $.name");
            return 0;
        }
        if (!steps_parse(&p, &ret_paths[count++])) {
            return 0;
        }
    } while (take_spaced(&p, ","));
    if (p.at != p.end) {
        refuse(&p, "expected a comma or a step; write unusual names as ['a name']");
    }
    return j->has_stopped ? 0 : count;
}

/* An unpaired surrogate equals U+FFFD, although it is written differently. */
static struct kvs_slice if_plain_string(const struct operand *o)
{
    if (o->kind != OPERAND_LITERAL || type_of(o->literal) != TYPE_STRING) {
        return ABSENT;
    }
    return memchr(o->literal.ptr, '\\', o->literal.len) == NULL &&
                   memchr(o->literal.ptr, 0xef, o->literal.len) == NULL
               ? o->literal
               : ABSENT;
}

static struct kvs_slice longer(struct kvs_slice a, struct kvs_slice b)
{
    return b.len > a.len ? b : a;
}

static struct kvs_slice required_find(const struct condition *c)
{
    struct kvs_slice found = ABSENT;

    if (c->kind == CONDITION_COMPARES && c->orders == EQUAL &&
        is_path(&c->left) != is_path(&c->right)) {
        return longer(if_plain_string(&c->left), if_plain_string(&c->right));
    }
    for (const struct condition *part = c->first; c->kind == CONDITION_ALL && part != NULL;
         part = part->next) {
        found = longer(found, required_find(part));
    }
    for (const struct step *s = c->left.steps; c->kind == CONDITION_EXISTS && s != NULL;
         s = s->next) {
        found = step_is(s, STEP_FILTER) ? longer(found, required_find(s->filter)) : found;
    }
    return found;
}

int filter_parse(struct job *j, struct kvs_slice text, struct filter *ret)
{
    struct parser p = parser_of(j, text, "filter");

    ret->condition = group_parse(&p, 1);
    ret->last_operand = p.last_operand;
    if (ret->condition == NULL) {
        return 0;
    }
    ret->required = required_find(ret->condition);
    if (peek(&p) == '=') {
        return refuse(&p, "to compare two values, write ==");
    }
    return p.at == p.end || refuse(&p, "expected &&, ||, or the end of the filter");
}
