/* SPDX-License-Identifier: MIT
 *
 * Evaluates a JSON Pointer on the text of a value; see pointer.h. */
#include "pointer.h"

#include <string.h>

#define TOKEN_SIZE_MAX  256u /* longer than any token in a valid path */
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* ---- the text -------------------------------------------------------------------------------- */

struct scan {
    const char *at, *end;
};

static int is_blank(char c)
{
    return c == ' ' || c == '\n' || c == '\t' || c == '\r';
}

/* Skips blanks. Returns the next character, or NUL at the end. */
static char peek(struct scan *s)
{
    while (s->at < s->end && is_blank(*s->at)) {
        s->at++;
    }
    return s->at < s->end ? *s->at : '\0';
}

/* Skips blanks and then c. Returns 0 if something else follows the blanks. */
static int take(struct scan *s, char c)
{
    int is_next = peek(s) == c;

    s->at += is_next;
    return is_next;
}

static struct scan scan_begin(struct kvs_slice json)
{
    size_t len = sizeof BYTE_ORDER_MARK - 1;
    int has_mark = json.len >= len && memcmp(json.ptr, BYTE_ORDER_MARK, len) == 0;

    return (struct scan){json.ptr + (has_mark ? len : 0), json.ptr + json.len};
}

/* Moves from an opening quote to behind the closing one. Returns 0 if there is none. */
static int skip_string(struct scan *s)
{
    const char *quote = s->at;

    while ((quote = memchr(quote + 1, '"', (size_t)(s->end - quote - 1))) != NULL) {
        const char *run = quote;

        while (run[-1] == '\\') {
            run--;
        }
        if ((quote - run) % 2 == 0) {
            s->at = quote + 1;
            return 1;
        }
    }
    s->at = s->end;
    return 0;
}

/* Moves to the comma or closing bracket that ends the next value, or to the end of the text.
 * Returns 0 if that is within a string or within brackets. */
static int skip_value(struct scan *s)
{
    size_t depth = 0;

    while (s->at < s->end) {
        char c = *s->at;

        if (c == '"') {
            if (!skip_string(s)) {
                return 0;
            }
            continue;
        }
        if (depth == 0 && (c == ',' || c == '}' || c == ']')) {
            break;
        }
        depth += c == '{' || c == '[';
        depth -= c == '}' || c == ']';
        s->at++;
    }
    return depth == 0;
}

/* Skips a value and the comma after it. Returns 0 if it was the last one in its brackets. */
static int skip_to_next(struct scan *s)
{
    return skip_value(s) && take(s, ',');
}

int pointer_document(struct kvs_slice json)
{
    struct scan s;

    if (json.len == 0) {
        return 0;
    }
    s = scan_begin(json);
    if (!take(&s, '{') && !take(&s, '[')) {
        return 0;
    }
    while (skip_to_next(&s)) {
    }
    return (take(&s, '}') || take(&s, ']')) && peek(&s) == '\0' && s.at == s.end;
}

/* ---- the pointer ----------------------------------------------------------------------------- */

/* Decodes the next token (~1 is /, ~0 is ~). Returns the rest of the pointer. */
static const char *token_take(const char *pointer, char token[TOKEN_SIZE_MAX], size_t *ret_len)
{
    size_t n = 0;

    for (pointer++; *pointer != '\0' && *pointer != '/'; pointer++) {
        char c = *pointer;

        if (c == '~' && (pointer[1] == '0' || pointer[1] == '1')) {
            c = *++pointer == '0' ? '~' : '/';
        }
        if (n < TOKEN_SIZE_MAX) {
            token[n++] = c;
        }
    }
    *ret_len = n;
    return pointer;
}

/* Moves to the value of the first member with that name. Returns 0 if there is none. */
static int into_object(struct scan *s, struct kvs_slice token)
{
    do {
        char text[TOKEN_SIZE_MAX];
        const char *quote = peek(s) == '"' ? s->at : NULL;
        size_t len;

        if (quote != NULL && skip_string(s) &&
            kvs_json_unescape(kvs_slice(quote + 1, (size_t)(s->at - quote - 2)), text, sizeof text,
                              &len) == 0 &&
            kvs_slice_eq(kvs_slice(text, len), token) && take(s, ':')) {
            return 1;
        }
    } while (skip_to_next(s));
    return 0;
}

static int into_array(struct scan *s, struct kvs_slice token)
{
    uint64_t index;

    if (kvs_u64_parse(token, &index) != 0 || (token.len > 1 && token.ptr[0] == '0')) {
        return 0;
    }
    while (index > 0 && skip_to_next(s)) {
        index--;
    }
    return index == 0 && peek(s) != ']';
}

/* Reads the next value. What an array or object contains is not checked. */
static struct kvs_json_value value_take(struct scan *s)
{
    const char *begin = s->at;
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice text;

    (void)skip_value(s);
    text = kvs_slice(begin, (size_t)(s->at - begin));
    kvs_json_begin(&r, text, NULL);
    if (kvs_json_read(&r, &v) == 0 &&
        (v.type == KVS_JSON_OBJECT || v.type == KVS_JSON_ARRAY || kvs_json_end(&r) == 0)) {
        return v;
    }
    return (struct kvs_json_value){.type = POINTER_FLAWED, .text = text};
}

int pointer_each(struct kvs_slice json, const char *pointer,
                 int (*fn)(void *arg, const struct kvs_json_value *v), void *arg)
{
    struct scan s = scan_begin(json);
    struct kvs_json_value v;
    int rc = 0;

    while (*pointer == '/') {
        char token[TOKEN_SIZE_MAX];
        size_t len;
        int found;

        pointer = token_take(pointer, token, &len);
        found = take(&s, '{')   ? into_object(&s, kvs_slice(token, len))
                : take(&s, '[') ? into_array(&s, kvs_slice(token, len))
                                : 0;
        if (!found) {
            return 0;
        }
    }
    if (!take(&s, '[')) {
        v = value_take(&s);
        return fn(arg, &v);
    }
    for (int more = 1; rc == 0 && more && peek(&s) != ']'; more = take(&s, ',')) {
        v = value_take(&s);
        rc = fn(arg, &v);
    }
    return rc;
}
