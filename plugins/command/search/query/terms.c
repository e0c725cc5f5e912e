/* SPDX-License-Identifier: MIT
 *
 * Parses words and phrases; see parser.h. */
#include "parser.h"

static int is_left_out(const struct parser *p, const struct node *word)
{
    return word->pattern == EXACT && !p->options->keeps_stop_words &&
           is_stop_word(p->query->schema, word->text);
}

static struct node *scoped_new(struct parser *p, enum node_kind kind, const struct scope *scope)
{
    struct node *n = node_new(p, kind);

    if (n != NULL) {
        n->scope = scope;
    }
    return n;
}

/* A word without a stem, or NULL if the step has to end. */
static struct node *word_new(struct parser *p, const struct scope *scope, enum pattern_kind pattern,
                             struct kvs_slice escaped)
{
    struct node *n = scoped_new(p, NODE_WORD, scope);
    struct kvs_buf *text = &p->step->text;

    kvs_buf_clear(text);
    unescape_append(text, escaped);
    if (n == NULL || !step_check(p->step, text) ||
        !text_keep(p, NULL, kvs_buf_slice(text), &n->text)) {
        return NULL;
    }
    n->pattern = pattern;
    n->kind = escaped.len == 0 && pattern == EXACT ? NODE_EMPTY_TEXT : NODE_WORD;
    return n;
}

/* Yields a word with its stem, or NULL for a stop word. */
static int word_make(struct parser *p, const struct scope *scope, enum pattern_kind pattern,
                     struct kvs_slice escaped, struct node **ret)
{
    struct node *n = word_new(p, scope, pattern, escaped);
    struct kvs_slice stem;

    if (n == NULL) {
        return 0;
    }
    *ret = is_left_out(p, n) ? NULL : n;
    if (*ret == NULL || escaped.len == 0 || pattern != EXACT || p->options->is_verbatim) {
        return 1;
    }
    return word_stem(p->step, p->options->language, n->text, &stem) &&
           step_keep(p->step, stem, &n->stem);
}

/* Removes the next word of a text and what precedes it. It is empty if there is none. */
static struct kvs_slice word_find(struct kvs_slice *text)
{
    struct kvs_slice word = word_take(text);

    while (word.len == 0 && text->len > 0) {
        *text = slice_from(*text, 1);
        word = word_take(text);
    }
    return word;
}

/* With a star at either end, the quoted text is one word, as in Redis. */
static int phrase_take(struct parser *p, const struct scope *scope, int has_star_before,
                       struct node **ret)
{
    struct operands words = {0};
    enum pattern_kind pattern;
    struct kvs_slice text;

    if (!quoted_take(p, &text)) {
        return 0;
    }
    pattern = pattern_of(has_star_before, text_skip(p, "*"));
    if (text.len == 0 || pattern != EXACT) {
        *ret = word_new(p, scope, pattern, text);
        return *ret != NULL;
    }
    for (struct kvs_slice word; (word = word_find(&text)).len > 0;) {
        struct node *n = word_new(p, scope, EXACT, word);

        if (n == NULL || (!is_left_out(p, n) && !operands_add(p, &words, NODE_PHRASE, n))) {
            return 0;
        }
    }
    *ret = words.count > 0 ? words.node : node_new(p, NODE_NONE);
    if (*ret != NULL) {
        (*ret)->scope = scope;
    }
    return *ret != NULL;
}

/* Redis takes the value for one word. Here a document may instead have all the words of the value,
 * so that it can come from a search box. A star belongs to the first or the last of them. */
static int parameter_words_take(struct parser *p, const struct scope *scope, int has_star_before,
                                struct node **ret)
{
    struct operands words = {0}, either = {0};
    struct kvs_slice value, rest, word;
    int has_star_behind;
    struct node *n;

    if (!parameter_take(p, &value)) {
        return 0;
    }
    has_star_behind = text_skip(p, "*");
    rest = value;
    word = word_find(&rest);
    if (word.len < value.len || value.len == 0) {
        n = word_new(p, scope, pattern_of(has_star_before, has_star_behind), value);
        if (n == NULL || !operands_add(p, &either, NODE_OR, n)) {
            return 0;
        }
    }
    for (struct kvs_slice next; word.len > 0; word = next, has_star_before = 0) {
        next = word_find(&rest);
        if (!word_make(p, scope, pattern_of(has_star_before, has_star_behind && next.len == 0),
                       word, &n) ||
            !operands_add(p, &words, NODE_AND, n)) {
            return 0;
        }
    }
    if (!operands_add(p, &either, NODE_OR, words.node)) {
        return 0;
    }
    /* Unlike a stop word in the query itself, this is not left out: that would find more. */
    *ret = either.count > 0 ? either.node : node_new(p, NODE_NONE);
    return *ret != NULL;
}

static size_t digits_end(struct kvs_slice text, size_t at)
{
    while (at < text.len && text.ptr[at] >= '0' && text.ptr[at] <= '9') {
        at++;
    }
    return at;
}

/* The length of the number with which a text begins, or 0. Dialect 1 has no plus, and needs digits
 * before a point. */
static size_t number_len(const struct parser *p, struct kvs_slice text)
{
    const char *signs = is_first_dialect(p) ? "-" : "+-";
    size_t begin = text.len > 0 && is_among(text.ptr[0], signs), end = digits_end(text, begin);

    if (end < text.len && text.ptr[end] == '.' && digits_end(text, end + 1) > end + 1 &&
        (end > begin || !is_first_dialect(p))) {
        end = digits_end(text, end + 1);
    }
    if (end == begin) {
        return 0;
    }
    if (end + 1 < text.len && is_among(text.ptr[end], "eE")) {
        size_t exponent = end + 1 + (size_t)is_among(text.ptr[end + 1], signs);

        end = digits_end(text, exponent) > exponent ? digits_end(text, exponent) : end;
    }
    return end;
}

/* The length of the word with which a text begins, or 0. A number with its sign and its point is
 * one word. */
static size_t word_len(const struct parser *p, struct kvs_slice text)
{
    size_t of_number = number_len(p, text), of_word = name_take(&text).len;

    return of_number > of_word ? of_number : of_word;
}

/* In dialect 1, an apostrophe only separates words. */
static int phrase_is_next(const struct parser *p)
{
    return next_is(p, '"') || (!is_first_dialect(p) && quotation_is_next(p));
}

int term_is_next(const struct parser *p)
{
    return word_len(p, p->rest) > 0 || parameter_is_next(p) || next_is(p, '*') || phrase_is_next(p);
}

int plain_word_is_next(const struct parser *p)
{
    struct kvs_slice text = slice_from(p->rest, (size_t)parameter_is_next(p));
    size_t len = word_len(p, text);

    return len > 0 && (len == text.len || text.ptr[len] != '*');
}

int term_take(struct parser *p, const struct scope *scope, struct node **ret)
{
    struct kvs_slice word;
    int has_star_before;

    if (!is_first_dialect(p) && wildcard_is_next(p)) {
        *ret = scoped_new(p, NODE_WORD, scope);
        return *ret != NULL && wildcard_take(p, *ret);
    }
    has_star_before = text_skip(p, "*");
    if (phrase_is_next(p)) {
        return phrase_take(p, scope, has_star_before, ret);
    }
    if (parameter_is_next(p)) {
        return text_skip(p, "$") && parameter_words_take(p, scope, has_star_before, ret);
    }
    word = kvs_slice(p->rest.ptr, word_len(p, p->rest));
    if (word.len == 0) {
        KVS_ASSERT(p->step->search->host, has_star_before);
        if (scope != &p->options->scope) {
            return syntax_error(p, "a star needs a word after a field. See also ismissing");
        }
        *ret = node_new(p, NODE_ALL);
        return *ret != NULL;
    }
    p->rest = slice_from(p->rest, word.len);
    if (!word_make(p, scope, pattern_of(has_star_before, text_skip(p, "*")), word, ret)) {
        return 0;
    }
    /* The apostrophe within a word such as "don't" begins no phrase. */
    if (next_is(p, '\'') && word_len(p, slice_from(p->rest, 1)) > 0) {
        p->rest = slice_from(p->rest, 1);
    }
    return 1;
}
