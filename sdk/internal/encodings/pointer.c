/* SPDX-License-Identifier: MIT
 *
 * Follows the paths of indexes through the text of a value; see pointer.h. */
#include "pointer.h"

#include <string.h>

#include "index_paths.h"
#include "json/marks.h"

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
static inline char peek(struct scan *s)
{
    if (KVS_LIKELY(s->at < s->end) && KVS_LIKELY((unsigned char)*s->at > ' ')) {
        return *s->at;
    }
    while (s->at < s->end && is_blank(*s->at)) {
        s->at++;
    }
    return s->at < s->end ? *s->at : '\0';
}

/* Skips blanks and then c. Returns 0 if something else follows the blanks. */
static inline int take(struct scan *s, char c)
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

static int is_closed(struct scan s)
{
    if (!take(&s, '{') && !take(&s, '[')) {
        return 0;
    }
    while (skip_to_next(&s)) {
    }
    return (take(&s, '}') || take(&s, ']')) && peek(&s) == '\0' && s.at == s.end;
}

/* A faster is_closed for the object at which `s` stands, which also notes its members. It returns 0
 * for all that is unusual. */
static int members_note(struct scan s, struct pointer_document *d)
{
    struct carry carry = {0};
    size_t depth = 0;

    for (const char *block = s.at;; block += BLOCK_SIZE) {
        struct marks m = marks_find(block, s.end);
        uint64_t outside = ~strings_find(&carry, m);

        if ((m.backslashes & outside) != 0) {
            return 0;
        }
        for (uint64_t rest = (m.brackets | m.commas) & outside; rest != 0; rest &= rest - 1) {
            const char *mark = block + __builtin_ctzll(rest);
            int closes = *mark == '}' || *mark == ']';

            depth = closes ? depth - 1 : depth + (*mark != ',');
            if (depth == 0) {
                s.at = mark + 1;
                return peek(&s) == '\0' && s.at == s.end;
            }
            if (depth > 1 || closes) {
                continue;
            }
            if (d->member_count == OUTLINE_MEMBER_MAX) {
                return 0;
            }
            d->members[d->member_count++] = mark + 1;
        }
        if (s.end - block <= BLOCK_SIZE) {
            return 0;
        }
    }
}

int pointer_open(struct kvs_slice json, struct pointer_document *ret)
{
    struct scan s;

    ret->json = json;
    ret->member_count = 0;
    if (json.len == 0) {
        return 0;
    }
    s = scan_begin(json);
    if (peek(&s) == '{' && members_note(s, ret)) {
        return 1;
    }
    ret->member_count = 0;
    return is_closed(s);
}

size_t pointer_outline(struct kvs_slice json, char outline[OUTLINE_SIZE_MAX])
{
    const char *previous = json.ptr;
    struct pointer_document d;
    size_t size = 0;

    d.member_count = 0;
    if (json.len == 0 || json.len > OUTLINED_SIZE_MAX || json.ptr[0] != '{' ||
        !members_note(scan_begin(json), &d)) {
        return 0;
    }
    for (uint32_t i = 0; i < d.member_count; previous = d.members[i++]) {
        size_t distance = (size_t)(d.members[i] - previous);

        for (; distance >= OUTLINE_FAR; distance -= OUTLINE_FAR) {
            outline[size++] = (char)OUTLINE_FAR;
        }
        outline[size++] = (char)distance;
    }
    return size;
}

int pointer_open_outlined(struct kvs_slice json, struct kvs_slice outline,
                          struct pointer_document *ret)
{
    if (outline.len == 0) {
        return pointer_open(json, ret);
    }
    ret->json = json;
    ret->member_count = 0;
    for (const char *at = json.ptr; outline_next(&outline, &at);) {
        ret->members[ret->member_count++] = at;
    }
    return 1;
}

/* ---- single steps ---------------------------------------------------------------------------- */

/* Whether the string at which `s` stands is this name. If so, it moves past it; if not, it may. */
static inline int is_named(struct scan *s, struct kvs_slice name)
{
    const char *first = s->at + 1;
    char text[TOKEN_SIZE_MAX];
    struct kvs_slice raw;
    size_t len = 0;

    while (len < name.len && first + len < s->end && first[len] == name.ptr[len] &&
           first[len] != '"' && first[len] != '\\') {
        len++;
    }
    if (first + len < s->end && first[len] == '"') {
        s->at = first + len + 1;
        return len == name.len;
    }
    if (first + len == s->end || first[len] != '\\' || !skip_string(s)) {
        return 0;
    }
    raw = kvs_slice(first, (size_t)(s->at - first - 1));
    return kvs_json_unescape_document(raw, text, sizeof text, &len) == 0 &&
           kvs_slice_eq(kvs_slice(text, len), name);
}

/* If a member with that name begins here, moves to its value. Otherwise it stays in the member. */
static inline int name_take(struct scan *s, struct kvs_slice name)
{
    return peek(s) == '"' && is_named(s, name) && take(s, ':');
}

/* Moves from an object to the value of its last member with that name, which is the one that
 * filters read. Returns 0 if there is none. `noted` is the document if the object is its root,
 * otherwise NULL. */
static int into_object(struct scan *s, const struct pointer_document *noted, struct kvs_slice name)
{
    const char *found = NULL;

    if (noted != NULL && noted->member_count > 0) {
        for (uint32_t i = noted->member_count; i-- > 0;) {
            s->at = noted->members[i];
            if (name_take(s, name)) {
                return 1;
            }
        }
        return 0;
    }
    if (!take(s, '{')) {
        return 0;
    }
    do {
        if (name_take(s, name)) {
            found = s->at;
        }
    } while (skip_to_next(s));
    if (found != NULL) {
        s->at = found;
    }
    return found != NULL;
}

/* A negative position counts from the end. */
static int into_array(struct scan *s, int64_t position)
{
    if (!take(s, '[')) {
        return 0;
    }
    if (position < 0) {
        struct scan counting = *s;

        do {
            position++;
        } while (skip_to_next(&counting));
    }
    while (position > 0 && skip_to_next(s)) {
        position--;
    }
    return position == 0 && peek(s) != ']';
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

/* Tells fn that the path has met a value of this type where it cannot go on. */
static int dead_end(uint32_t type, pointer_fn *fn, void *arg)
{
    return fn(arg, &(struct kvs_json_value){.type = type});
}

/* A name has met an array. One that is empty, or the whole document, has nothing for the index. */
static int array_met(struct scan s, const struct pointer_document *noted, pointer_fn *fn, void *arg)
{
    if (noted != NULL || (take(&s, '[') && peek(&s) == ']')) {
        return 0;
    }
    return dead_end(KVS_JSON_ARRAY, fn, arg);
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

static int is_position(struct kvs_slice token, uint64_t *ret_index)
{
    return kvs_u64_parse(token, ret_index) == 0 && *ret_index <= INT64_MAX &&
           (token.len == 1 || token.ptr[0] != '0');
}

int pointer_each(const struct pointer_document *d, const char *pointer, pointer_fn *fn, void *arg)
{
    struct scan s = scan_begin(d->json);
    struct kvs_json_value v;
    int rc = 0;

    for (const struct pointer_document *noted = d; *pointer == '/'; noted = NULL) {
        char token[TOKEN_SIZE_MAX];
        int is_array = peek(&s) == '[';
        uint64_t index = 0;
        size_t len;

        pointer = token_take(pointer, token, &len);
        if (is_array && !is_position(kvs_slice(token, len), &index)) {
            return array_met(s, noted, fn, arg);
        }
        if (is_array ? !into_array(&s, (int64_t)index)
                     : !into_object(&s, noted, kvs_slice(token, len))) {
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

/* ---- steps ----------------------------------------------------------------------------------- */

static int steps_follow(struct scan s, const struct pointer_document *noted, const uint8_t *step,
                        pointer_fn *fn, void *arg);

/* The length of a path bounds this recursion. */
static int children_follow(struct scan s, const uint8_t *step, pointer_fn *fn, void *arg)
{
    int has_names = take(&s, '{'), rc = 0;

    if (!has_names && !take(&s, '[')) {
        return value_take(&s).type == KVS_JSON_NULL ? 0 : dead_end(POINTER_NO_ARRAY, fn, arg);
    }
    for (int more = 1; rc == 0 && more && peek(&s) != ']'; more = skip_to_next(&s)) {
        if (!has_names || (peek(&s) == '"' && skip_string(&s) && take(&s, ':'))) {
            rc = steps_follow(s, NULL, step, fn, arg);
        }
    }
    return rc;
}

static int steps_follow(struct scan s, const struct pointer_document *noted, const uint8_t *step,
                        pointer_fn *fn, void *arg)
{
    struct kvs_json_value v;

    for (; *step != INDEX_STEP_END; noted = NULL) {
        if (*step == INDEX_STEP_ALL) {
            return children_follow(s, step + 1, fn, arg);
        }
        if (*step == INDEX_STEP_NAME && peek(&s) == '[') {
            return array_met(s, noted, fn, arg);
        }
        if (*step == INDEX_STEP_NAME) {
            if (!into_object(&s, noted, kvs_slice(step + 2, step[1]))) {
                return 0;
            }
            step += 2 + step[1];
        } else {
            if (!into_array(&s, (int32_t)kvs_get_u32(step + 1))) {
                return 0;
            }
            step += 5;
        }
    }
    v = value_take(&s);
    return fn(arg, &v);
}

int pointer_follow(const struct pointer_document *d, const uint8_t *steps, pointer_fn *fn,
                   void *arg)
{
    return steps_follow(scan_begin(d->json), d, steps, fn, arg);
}
