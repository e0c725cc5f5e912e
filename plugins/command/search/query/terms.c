/* SPDX-License-Identifier: MIT
 *
 * Parses words, phrases and tags; see parser.h. */
#include "parser.h"

static enum pattern_kind pattern_of(int has_star_before, int has_star_behind)
{
    if (has_star_before) {
        return has_star_behind ? CONTAINS : ENDS;
    }
    return has_star_behind ? BEGINS : EXACT;
}

/* Gives the node its text. A parameter has no escapes, and a wildcard keeps them. */
static int text_set(struct parser *p, struct node *n, struct kvs_slice text, int has_escapes)
{
    int folds = n->kind == NODE_WORD || !field_has(n->field, CASE_SENSITIVE);
    struct step *s = p->step;

    kvs_buf_clear(&s->word);
    if (has_escapes) {
        unescape_append(&s->word, text, folds);
    } else if (folds) {
        fold_append(&s->word, text);
    } else {
        kvs_buf_append(&s->word, text.ptr, text.len);
    }
    if (!step_check(s, &s->word) || !step_spend(s, text.len / 16)) {
        return 0;
    }
    return step_keep(s, kvs_buf_slice(&s->word), &n->text);
}

/* Reads up to the first of these bytes that has no backslash, and leaves that in the input. */
static int until_take(struct parser *p, const char *ends, struct kvs_slice *ret)
{
    for (size_t len = 0; len < p->rest.len; len++) {
        char c = p->rest.ptr[len];

        if (c == '\\') {
            len++;
        } else if (c != '\0' && strchr(ends, c) != NULL) {
            *ret = kvs_slice(p->rest.ptr, len);
            p->rest = slice_from(p->rest, len);
            return 1;
        }
    }
    (void)syntax_error(p, "a closing quote or brace is missing");
    return 0;
}

/* The opening quote has been read. */
static int quoted_take(struct parser *p, const char *quote, struct kvs_slice *ret)
{
    return until_take(p, quote, ret) && text_expect(p, quote);
}

static int wildcard_take(struct parser *p, struct node *n)
{
    struct kvs_slice text;

    n->pattern = WILDCARD;
    if (!quoted_take(p, "'", &text)) {
        return 0;
    }
    if (has_prefix(text, kvs_slice_str("$"))) {
        struct kvs_slice rest = p->rest;

        p->rest = slice_from(text, 1);
        if (!parameter_take(p, &text)) {
            return 0;
        }
        p->rest = rest;
    }
    return text_set(p, n, text, 0);
}

/* ---- words ----------------------------------------------------------------------------------- */

static int is_left_out(const struct parser *p, const struct node *word)
{
    return !p->options->keeps_stop_words && is_stop_word(p->query->schema, word->text);
}

static struct node *word_new(struct parser *p, enum node_kind kind, const struct scope *scope)
{
    struct node *n = node_new(p, kind);

    if (n != NULL) {
        n->scope = scope;
    }
    return n;
}

static int phrase_take(struct parser *p, const char *quote, const struct scope *scope,
                       struct node **ret)
{
    struct operands words = {0};
    struct kvs_slice text;

    if (!quoted_take(p, quote, &text)) {
        return 0;
    }
    if (text.len == 0) {
        *ret = word_new(p, NODE_EMPTY_TEXT, scope);
        return *ret != NULL;
    }
    while (text.len > 0) {
        struct kvs_slice word = word_take(&text);
        struct node *n;

        if (word.len == 0) {
            text = slice_from(text, 1);
            continue;
        }
        n = word_new(p, NODE_WORD, scope);
        if (n == NULL || !text_set(p, n, word, 1)) {
            return 0;
        }
        if (!is_left_out(p, n) && !operands_add(p, &words, NODE_PHRASE, n)) {
            return 0;
        }
    }
    *ret = words.node;
    if (words.node != NULL) {
        words.node->scope = scope;
    }
    return 1;
}

static int word_is_next(struct kvs_slice text)
{
    if (has_prefix(text, kvs_slice_str("$"))) {
        text = slice_from(text, 1);
    }
    return word_take(&text).len > 0;
}

/* In dialect 1, an apostrophe only separates words. */
static int has_single_quotes(const struct parser *p)
{
    return p->options->dialect > 1;
}

int term_is_next(const struct parser *p)
{
    return word_is_next(p->rest) || next_is(p, '*') || next_is(p, '"') ||
           (next_is(p, '\'') && has_single_quotes(p));
}

static int word_parse(struct parser *p, struct node *n, int has_star_before, struct node **ret)
{
    int is_parameter = text_skip(p, "$");
    struct kvs_slice text, stem;

    if (!is_parameter) {
        text = word_take(&p->rest);
    } else if (!parameter_take(p, &text)) {
        return 0;
    }
    n->pattern = pattern_of(has_star_before, text_skip(p, "*"));
    if (!text_set(p, n, text, !is_parameter)) {
        return 0;
    }
    /* The apostrophe within a word such as "don't" begins no phrase. */
    if (next_is(p, '\'') && word_is_next(slice_from(p->rest, 1))) {
        p->rest = slice_from(p->rest, 1);
    }
    *ret = n->pattern == EXACT && is_left_out(p, n) ? NULL : n;
    if (n->text.len == 0 && n->pattern == EXACT) {
        n->kind = NODE_EMPTY_TEXT;
        return 1;
    }
    if (n->pattern != EXACT || p->options->is_verbatim) {
        return 1;
    }
    return word_stem(p->step, p->options->language, n->text, &stem) &&
           step_keep(p->step, stem, &n->stem);
}

int term_take(struct parser *p, const struct scope *scope, struct node **ret)
{
    int has_star_before;
    struct node *n;

    if (text_skip(p, "\"")) {
        return phrase_take(p, "\"", scope, ret);
    }
    if (text_skip(p, "'")) {
        return phrase_take(p, "'", scope, ret);
    }
    n = word_new(p, NODE_WORD, scope);
    if (n == NULL) {
        return 0;
    }
    *ret = n;
    if (has_single_quotes(p) && text_skip(p, "w'")) {
        return wildcard_take(p, n);
    }
    has_star_before = text_skip(p, "*");
    if (!word_is_next(p->rest)) {
        KVS_ASSERT(p->step->search->host, has_star_before);
        n->kind = NODE_ALL;
        return 1;
    }
    return word_parse(p, n, has_star_before, ret);
}

/* ---- tags ------------------------------------------------------------------------------------ */

/* Whether the last byte of a text has no backslash. */
static int ends_unescaped(struct kvs_slice text)
{
    size_t count = 0;

    while (count + 1 < text.len && text.ptr[text.len - 2 - count] == '\\') {
        count++;
    }
    return text.len > 0 && count % 2 == 0;
}

static int plain_tag_take(struct parser *p, struct node *n, int has_star_before)
{
    int has_star_behind = 0;
    struct kvs_slice text;

    if (!until_take(p, "|}", &text)) {
        return 0;
    }
    while (ends_unescaped(text) && is_blank(text.ptr[text.len - 1])) {
        text.len--;
    }
    if (ends_unescaped(text) && text.ptr[text.len - 1] == '*') {
        has_star_behind = 1;
        text.len--;
    }
    if (text.len == 0) {
        return syntax_error(p, "a tag was expected");
    }
    n->pattern = pattern_of(has_star_before, has_star_behind);
    return text_set(p, n, text, 1);
}

static int tag_take(struct parser *p, struct node *n)
{
    struct kvs_slice text;
    int has_star_before, is_parameter;

    blanks_skip(p);
    if (has_single_quotes(p) && text_skip(p, "w'")) {
        return wildcard_take(p, n);
    }
    has_star_before = text_skip(p, "*");
    is_parameter = text_skip(p, "$");
    if (is_parameter) {
        if (!parameter_take(p, &text)) {
            return 0;
        }
    } else if (!text_skip(p, "\"")) {
        return plain_tag_take(p, n, has_star_before);
    } else if (!quoted_take(p, "\"", &text)) {
        return 0;
    }
    n->pattern = pattern_of(has_star_before, text_skip(p, "*"));
    if (text.len == 0 && !field_has(n->field, INDEX_EMPTY)) {
        return refuse(p->step, "ERR to search for an empty tag, '%.*s' needs INDEXEMPTY",
                      SHOWN(n->field->name));
    }
    return text_set(p, n, text, !is_parameter);
}

int tags_take(struct parser *p, const struct field *f, struct node **ret)
{
    struct operands tags = {0};

    do {
        struct node *n = node_new(p, NODE_TAG);

        if (n == NULL) {
            return 0;
        }
        n->field = f;
        if (!tag_take(p, n) || !operands_add(p, &tags, NODE_OR, n)) {
            return 0;
        }
        if (n->pattern == EXACT) {
            n->text = blanks_trim(n->text); /* as the tags of documents are */
        }
        blanks_skip(p);
    } while (text_skip(p, "|"));
    *ret = tags.node;
    return text_expect(p, "}");
}
