/* SPDX-License-Identifier: MIT
 *
 * The smallest parts of a query, and the making of nodes; see parser.h. */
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

int parameter_take(struct parser *p, struct kvs_slice *ret_value)
{
    struct arguments all = p->options->parameters;
    struct kvs_slice name = word_take(&p->rest);

    for (; arguments_remain(&all); all.at += 2) {
        if (kvs_slice_eq(all.at[0], name)) {
            *ret_value = all.at[1];
            return 1;
        }
        if (!step_spend(p->step, 1)) {
            return 0;
        }
    }
    (void)refuse(p->step, "ERR No such parameter '%.*s'", SHOWN(name));
    return 0;
}

static int ends_value(char c)
{
    return is_blank(c) || (c != '\0' && strchr(",;]})|", c) != NULL);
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
    struct kvs_slice escaped = word_take(&p->rest);
    struct kvs_buf *name = &p->step->word;

    if (escaped.len == 0) {
        return syntax_error(p, "the name of a field was expected");
    }
    kvs_buf_clear(name);
    unescape_append(name, escaped, 0);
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

struct node *node_new(struct parser *p, enum node_kind kind)
{
    struct node *n;

    if (p->node_count++ == NODE_COUNT_MAX) {
        (void)refuse(p->step, "ERR a query may have %u parts", NODE_COUNT_MAX);
        return NULL;
    }
    if (!step_spend(p->step, 8)) {
        return NULL;
    }
    n = step_alloc(p->step, 1, sizeof *n);
    if (n != NULL) {
        n->kind = kind;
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

struct node *node_negate(struct parser *p, struct node *child)
{
    struct node *n = node_new(p, NODE_NOT);

    if (n != NULL) {
        node_adopt(n, child);
    }
    return n;
}

int operands_add(struct parser *p, struct operands *list, enum node_kind kind, struct node *n)
{
    if (n == NULL) {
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
    if (list->count++ == 0) {
        list->node = n;
    } else {
        node_adopt(list->node, n);
    }
    return 1;
}
