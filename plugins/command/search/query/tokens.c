/* SPDX-License-Identifier: MIT
 *
 * The smallest parts of a query, and the making of nodes; see parser.h. */
#include <stdlib.h>

#include "parser.h"

int syntax_error(struct parser *p, const char *why)
{
    struct kvs_slice near = {p->rest.ptr, p->rest.len < 20 ? p->rest.len : 20};

    (void)refuse(p->step, "Syntax error at offset %zu near '%.*s': %s", p->all.len - p->rest.len,
                 SHOWN(near), why);
    return 0;
}

void blanks_skip(struct parser *p)
{
    while (p->rest.len > 0 && is_blank(p->rest.ptr[0])) {
        p->rest = slice_from(p->rest, 1);
    }
}

int text_skip(struct parser *p, const char *text)
{
    if (!has_prefix(p->rest, kvs_slice_str(text))) {
        return 0;
    }
    p->rest = slice_from(p->rest, strlen(text));
    return 1;
}

int text_expect(struct parser *p, const char *text)
{
    blanks_skip(p);
    if (text_skip(p, text)) {
        return 1;
    }
    return syntax_error(p, kvs_command_printf(p->step->call, "'%s' was expected", text).ptr);
}

int escape_is_next(struct kvs_slice text)
{
    return text.len > 1 && text.ptr[0] == '\\' &&
           (is_blank(text.ptr[1]) || text.ptr[1] == '_' ||
            (text.ptr[1] > ' ' && text.ptr[1] <= '~' && !is_word_byte(text.ptr[1])));
}

void unescape_append(struct kvs_buf *to, struct kvs_slice text)
{
    char *room = kvs_buf_reserve(to, text.len);

    for (size_t at = 0; room != NULL && at < text.len; at++, to->len++) {
        at += (size_t)escape_is_next(slice_from(text, at));
        *room++ = text.ptr[at];
    }
}

struct kvs_slice name_take(struct kvs_slice *text)
{
    struct kvs_slice name = {text->ptr, 0};

    while (text->len > 0 && (is_word_byte(text->ptr[0]) || escape_is_next(*text))) {
        size_t len = text->ptr[0] == '\\' ? 2 : 1;

        name.len += len;
        *text = slice_from(*text, len);
    }
    return name;
}

/* The offset of the quote that closes the one at the beginning of a text, or 0. */
static size_t quote_end(struct kvs_slice text)
{
    for (size_t at = 1; at < text.len; at += text.ptr[at] == '\\' ? 2 : 1) {
        if (text.ptr[at] == text.ptr[0]) {
            return at;
        }
    }
    return 0;
}

int quotation_is_next(const struct parser *p)
{
    return next_is(p, '\'') && step_spend(p->step, 1) && quote_end(p->rest) > 0;
}

int quoted_take(struct parser *p, struct kvs_slice *ret)
{
    size_t end = quote_end(p->rest);

    if (end == 0) {
        return syntax_error(p, "a closing quote is missing");
    }
    *ret = kvs_slice(p->rest.ptr + 1, end - 1);
    p->rest = slice_from(p->rest, end + 1);
    return 1;
}

int wildcard_is_next(const struct parser *p)
{
    return next_is(p, 'w') && p->rest.len > 1 && is_among(p->rest.ptr[1], "'\"") &&
           quote_end(slice_from(p->rest, 1)) > 0;
}

/* Its text keeps its escapes. */
int wildcard_take(struct parser *p, struct node *n)
{
    struct kvs_slice text;

    n->pattern = WILDCARD;
    if (!text_skip(p, "w") || !quoted_take(p, &text)) {
        return 0;
    }
    if (has_prefix(text, kvs_slice_str("$"))) {
        struct kvs_slice rest = p->rest;

        p->rest = slice_from(text, 1);
        if (!parameter_take(p, &text)) {
            return 0;
        }
        if (p->rest.len > 0) {
            return refuse(p->step, "ERR the parameter of a wildcard must be its whole pattern");
        }
        p->rest = rest;
    }
    return text_keep(p, n->field, text, &n->text);
}

int parameter_is_next(const struct parser *p)
{
    return next_is(p, '$') && p->rest.len > 1 &&
           (is_word_byte(p->rest.ptr[1]) || escape_is_next(slice_from(p->rest, 1)));
}

int parameter_take(struct parser *p, struct kvs_slice *ret_value)
{
    struct arguments all = p->options->parameters;
    struct kvs_slice name = name_take(&p->rest);
    const struct kvs_slice *found = NULL;

    if (arguments_remain(&all)) {
        found = bsearch(&name, all.at, (size_t)(all.end - all.at) / 2, 2 * sizeof *found,
                        slices_compare);
    }
    if (found == NULL) {
        (void)refuse(p->step, "ERR No such parameter '%.*s'", SHOWN(name));
        return 0;
    }
    *ret_value = found[1];
    return step_spend(p->step, 2);
}

static int ends_value(char c)
{
    return is_blank(c) || is_among(c, ",;]})|");
}

int value_take(struct parser *p, struct kvs_slice *ret)
{
    size_t len = 0;

    blanks_skip(p);
    if (text_skip(p, "$")) {
        return parameter_take(p, ret);
    }
    while (len < p->rest.len && !ends_value(p->rest.ptr[len])) {
        len++;
    }
    if (len == 0) {
        return syntax_error(p, "a value was expected");
    }
    *ret = kvs_slice(p->rest.ptr, len);
    p->rest = slice_from(p->rest, len);
    return 1;
}

/* ---- fields ---------------------------------------------------------------------------------- */

int field_resolve(struct parser *p, struct kvs_slice name, const struct field **ret)
{
    const struct field *f = field_find(p->query->schema, name);

    if (f == NULL) {
        (void)refuse(p->step, "ERR Unknown field '%.*s'", SHOWN(name));
        return 0;
    }
    *ret = f;
    return 1;
}

int field_name_take(struct parser *p, const struct field **ret)
{
    struct kvs_slice escaped = name_take(&p->rest);
    struct kvs_buf *name = &p->step->word;

    if (escaped.len == 0) {
        return syntax_error(p, "the name of a field was expected");
    }
    kvs_buf_clear(name);
    unescape_append(name, escaped);
    return step_check(p->step, name) && field_resolve(p, kvs_buf_slice(name), ret);
}

int field_expect(struct parser *p, const struct field *f, enum field_type type)
{
    if (f->type != type) {
        return refuse(p->step, "ERR the query uses '%.*s' as a %s field, but its type is %s",
                      SHOWN(f->name), TYPE_NAMES[type], TYPE_NAMES[f->type]);
    }
    return 1;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

int part_count(struct parser *p)
{
    if (p->node_count++ == NODE_COUNT_MAX) {
        return refuse(p->step, "ERR a query may have %u parts", NODE_COUNT_MAX);
    }
    return step_spend(p->step, 8);
}

struct node *node_new(struct parser *p, enum node_kind kind)
{
    struct node *n;

    if (!part_count(p)) {
        return NULL;
    }
    n = step_alloc(p->step, 1, sizeof *n);
    if (n != NULL) {
        n->kind = kind;
        n->weight = 1;
        n->nearness = p->options->nearness;
    }
    return n;
}

void node_adopt(struct node *parent, struct node *child)
{
    child->parent = parent;
    if (parent->last == NULL) {
        parent->first = child;
    } else {
        parent->last->next = child;
    }
    parent->last = child;
}

struct node *node_wrap(struct parser *p, enum node_kind kind, struct node *child)
{
    struct node *n = node_new(p, kind);

    if (n != NULL) {
        node_adopt(n, child);
    }
    return n;
}

int text_keep(struct parser *p, const struct field *f, struct kvs_slice text, struct kvs_slice *ret)
{
    struct step *s = p->step;

    if (f == NULL || !field_has(f, CASE_SENSITIVE)) {
        kvs_buf_clear(&s->word);
        lower_append(&s->word, text);
        text = kvs_buf_slice(&s->word);
    }
    return step_check(s, &s->word) && step_spend(s, text.len / 16) && step_keep(s, text, ret);
}

int node_add_tag(struct parser *p, struct node *n, struct kvs_slice tag)
{
    if (n->tag_count == n->tag_capacity) {
        struct kvs_slice *all = step_alloc(p->step, 2 * n->tag_count + 1, sizeof *all);

        if (all == NULL) {
            return 0;
        }
        for (uint32_t i = 0; i < n->tag_count; i++) {
            all[i] = n->tags[i];
        }
        n->tags = all;
        n->tag_capacity = 2 * n->tag_count + 1;
    }
    n->tags[n->tag_count++] = tag;
    return step_spend(p->step, 1);
}

int operands_add(struct parser *p, struct operands *list, enum node_kind kind, struct node *n)
{
    struct node *last = list->count > 1 ? list->node->last : list->node;

    if (n == NULL) {
        return 1;
    }
    /* Alternative tags become one node, which finds a tag among them by bisection. */
    if (kind == NODE_OR && n->kind == NODE_TAGS && last != NULL && last->kind == NODE_TAGS &&
        last->field == n->field) {
        for (uint32_t i = 0; i < n->tag_count && node_add_tag(p, last, n->tags[i]);) {
            i++;
        }
        return !p->step->has_failed;
    }
    if (list->node == NULL) {
        *list = (struct operands){.node = n, .count = 1};
        return 1;
    }
    if (list->count == 1) {
        struct node *parent = node_new(p, kind);

        if (parent == NULL) {
            return 0;
        }
        node_adopt(parent, list->node);
        list->node = parent;
    }
    list->count++;
    node_adopt(list->node, n);
    return 1;
}
