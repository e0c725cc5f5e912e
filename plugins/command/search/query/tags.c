/* SPDX-License-Identifier: MIT
 *
 * Parses the tags between braces; see parser.h.
 *
 * A tag consists of pieces, which blanks separate and one space joins. A piece is quoted, a
 * parameter, or bare. Redis drops or refuses the punctuation in a bare piece, but here it stays,
 * because dropping it would find the documents of another tag. */
#include "parser.h"

/* Appends to step.text. */
static int bare_piece_take(struct parser *p, const struct field *f)
{
    struct kvs_slice piece = {p->rest.ptr, 0};

    while (piece.len < p->rest.len) {
        struct kvs_slice rest = slice_from(p->rest, piece.len);
        char c = rest.ptr[0];

        if (is_blank(c) || c == '|' || c == '}') {
            break;
        }
        if (c == '*' && rest.len > 1 && (is_blank(rest.ptr[1]) || is_among(rest.ptr[1], "|}"))) {
            break;
        }
        if (has_prefix(rest, f->separator) && f->separator.len > 0) {
            p->rest = rest;
            return syntax_error(p, "no tag has the SEPARATOR of its field. Put | between tags");
        }
        piece.len += escape_is_next(rest) ? 2 : 1;
    }
    if (piece.len == 0) {
        return syntax_error(p, p->rest.len == 0 ? "'}' was expected" : "a tag was expected");
    }
    p->rest = slice_from(p->rest, piece.len);
    unescape_append(&p->step->text, piece);
    return 1;
}

static int piece_take(struct parser *p, const struct field *f)
{
    struct kvs_slice piece;

    if (parameter_is_next(p)) {
        (void)text_skip(p, "$");
        if (!parameter_take(p, &piece)) {
            return 0;
        }
    } else if (!next_is(p, '"') && !quotation_is_next(p)) {
        return bare_piece_take(p, f);
    } else if (!quoted_take(p, &piece)) {
        return 0;
    }
    unescape_append(&p->step->text, piece);
    return 1;
}

static int tag_take(struct parser *p, struct node *n)
{
    struct kvs_buf *text = &p->step->text;
    int has_star_before, has_star_behind;

    blanks_skip(p);
    if (wildcard_is_next(p)) {
        return wildcard_take(p, n);
    }
    has_star_before = text_skip(p, "*");
    kvs_buf_clear(text);
    for (;;) {
        if (!piece_take(p, n->field) || !step_spend(p->step, 1)) {
            return 0;
        }
        has_star_behind = text_skip(p, "*");
        blanks_skip(p);
        if (has_star_behind || next_is(p, '|') || next_is(p, '}')) {
            break;
        }
        kvs_buf_append_str(text, " ");
    }
    n->pattern = pattern_of(has_star_before, has_star_behind);
    if (!step_check(p->step, text)) {
        return 0;
    }
    if (text->len == 0 && !field_has(n->field, INDEX_EMPTY)) {
        return refuse(p->step, "ERR to search for an empty tag, '%.*s' needs INDEXEMPTY",
                      SHOWN(n->field->name));
    }
    return text_keep(p, n->field, kvs_buf_slice(text), &n->text);
}

int tags_take(struct parser *p, const struct field *f, struct node **ret)
{
    struct node *whole = node_new(p, NODE_TAGS), *n = NULL;
    struct operands all = {0};

    do {
        n = n != NULL && part_count(p) ? n : node_new(p, NODE_TAG);
        if (whole == NULL || n == NULL) {
            return 0;
        }
        n->field = whole->field = f;
        if (!tag_take(p, n) || !(n->pattern == EXACT ? node_add_tag(p, whole, n->text)
                                                     : operands_add(p, &all, NODE_OR, n))) {
            return 0;
        }
        n = n->pattern == EXACT ? n : NULL; /* a whole tag leaves its node to the next one */
        blanks_skip(p);
    } while (text_skip(p, "|"));
    if (whole->tag_count > 0 && !operands_add(p, &all, NODE_OR, whole)) {
        return 0;
    }
    *ret = all.node;
    return text_expect(p, "}");
}
