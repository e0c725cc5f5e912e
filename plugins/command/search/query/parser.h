/* SPDX-License-Identifier: MIT
 *
 * What the files that parse a query share; see query.h. A function that parses an operand may yield
 * NULL: the operand consists of stop words, and is left out. */
#ifndef SEARCH_PARSER_H
#define SEARCH_PARSER_H

#include "query.h"

struct parser {
    struct step *step;
    const struct query_options *options;
    struct query *query;
    struct kvs_slice all, rest; /* the text, and what has not been read */
    uint32_t node_count;
};

/* ---- tokens.c -------------------------------------------------------------------------------- */

int syntax_error(struct parser *p, const char *why); /* returns 0 */
void blanks_skip(struct parser *p);
int text_skip(struct parser *p, const char *text);   /* whether it was next; never an error */
int text_expect(struct parser *p, const char *text); /* blanks may precede it */
/* In a query, a backslash escapes only punctuation and blanks. Before anything else it stays. */
int escape_is_next(struct kvs_slice text);
void unescape_append(struct kvs_buf *to, struct kvs_slice text);
/* Removes the name or word at the beginning of a text, and returns it with its escapes. */
struct kvs_slice name_take(struct kvs_slice *text);
int quotation_is_next(const struct parser *p); /* a single quote, which another one closes */
int quoted_take(struct parser *p, struct kvs_slice *ret); /* at its opening quote */
int wildcard_is_next(const struct parser *p);
int wildcard_take(struct parser *p, struct node *n);
int parameter_is_next(const struct parser *p);
/* Reads a name after its $, and looks it up. */
int parameter_take(struct parser *p, struct kvs_slice *ret_value);
/* Reads a value within brackets or braces, or a parameter for it. */
int value_take(struct parser *p, struct kvs_slice *ret);
/* Reads a name after its @. */
int field_name_take(struct parser *p, const struct field **ret);
int field_resolve(struct parser *p, struct kvs_slice name, const struct field **ret);
int field_expect(struct parser *p, const struct field *f, enum field_type type);

struct node *node_new(struct parser *p, enum node_kind kind); /* NULL if the step has to end */
void node_adopt(struct node *parent, struct node *child);
struct node *node_wrap(struct parser *p, enum node_kind kind, struct node *child); /* the same */
int node_add_tag(struct parser *p, struct node *n, struct kvs_slice tag);
int part_count(struct parser *p); /* against NODE_COUNT_MAX; node_new does that itself */
/* Copies a tag of this field, or a word, as it is compared. It must not be in step.word. */
int text_keep(struct parser *p, const struct field *f, struct kvs_slice text,
              struct kvs_slice *ret);

/* Operands that one operator joins. It is zero at first. */
struct operands {
    struct node *node; /* the only one, or their parent; or NULL */
    uint32_t count;
};

int operands_add(struct parser *p, struct operands *list, enum node_kind kind, struct node *n);

static inline int next_is(const struct parser *p, char c)
{
    return p->rest.len > 0 && p->rest.ptr[0] == c;
}

static inline int is_first_dialect(const struct parser *p)
{
    return p->options->dialect == 1;
}

static inline enum pattern_kind pattern_of(int has_star_before, int has_star_behind)
{
    if (has_star_before) {
        return has_star_behind ? CONTAINS : ENDS;
    }
    return has_star_behind ? BEGINS : EXACT;
}

/* ---- terms.c, tags.c, predicates.c, attributes.c --------------------------------------------- */

int term_is_next(const struct parser *p);
int plain_word_is_next(const struct parser *p); /* without quotes or a star */
/* A word, a pattern, a phrase, or * for all documents. */
int term_take(struct parser *p, const struct scope *scope, struct node **ret);
int tags_take(struct parser *p, const struct field *f, struct node **ret); /* after the brace */

/* After an @. Yields a node, or else the scope of the operand that follows, within `outer`. */
int predicate_take(struct parser *p, const struct scope *outer, struct node **ret,
                   const struct scope **ret_scope);
int missing_take(struct parser *p, struct node **ret); /* after the word ismissing */
int vector_take(struct parser *p, struct node *n);     /* the parameter for n->field */

int attributes_take(struct parser *p, struct node *n); /* after the brace; n may be NULL */
int nearest_take(struct parser *p);                    /* after the bracket */

#endif
