/* SPDX-License-Identifier: MIT
 *
 * Writes a tree as YAML in the form that clients of Spring Cloud Config expect; see model.h.
 *
 *   unquoted if it reads back as the same text, otherwise 'single' or "double" quotes
 *   several lines as a | block
 *   two spaces per level, "- " without indentation below its key
 *   folded at a space after column 80 */
#include "model.h"

#define WIDTH 80u

struct emitter {
    struct kvs_buf *b;
    struct kvs_arena *arena;
    size_t line; /* start of the current line in b */
};

/* ---- choosing a notation --------------------------------------------------------------------- */

struct form {
    int plain, single, block;
    int lines; /* the text has several lines */
};

static int is_break(char c)
{
    return c == '\n';
}

static int is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\0';
}

/* Returns whether this character has a special meaning at its position. */
static int is_indicator(struct kvs_slice s, size_t i)
{
    char c = s.ptr[i];
    int before = i == 0 || is_blank(s.ptr[i - 1]), after = i + 1 >= s.len || is_blank(s.ptr[i + 1]);

    if (i == 0) {
        return strchr("#,[]{}&*!|>'\"%@`", c) != NULL ||
               (after && (c == '?' || c == ':' || c == '-'));
    }
    return (c == ':' && after) || (c == '#' && before);
}

/* Returns the escape of the character at i, if it is one of three bytes that needs one; or NULL.
 * YAML 1.1 takes the first two for line breaks, and forbids the last two. */
static const char *long_escape(struct kvs_slice s, size_t i)
{
    static const char *const ESCAPES[][2] = {{"\xe2\x80\xa8", "\\u2028"},
                                             {"\xe2\x80\xa9", "\\u2029"},
                                             {"\xef\xbb\xbf", "\\ufeff"},
                                             {"\xef\xbf\xbe", "\\ufffe"},
                                             {"\xef\xbf\xbf", "\\uffff"}};

    for (size_t n = 0; s.len - i >= 3 && n < KVS_ARRAY_COUNT(ESCAPES); n++) {
        if (memcmp(s.ptr + i, ESCAPES[n][0], 3) == 0) {
            return ESCAPES[n][1];
        }
    }
    return NULL;
}

/* Returns whether the character at i must be escaped. Non-ASCII characters need not be, except for
 * a few invisible ones. */
static int is_special(struct kvs_slice s, size_t i)
{
    unsigned char c = (unsigned char)s.ptr[i];

    if (c < 0x80) {
        return c != '\n' && (c < 0x20 || c == 0x7f);
    }
    return (c == 0xc2 && i + 1 < s.len && (unsigned char)s.ptr[i + 1] < 0xa0) ||
           long_escape(s, i) != NULL;
}

static int needs_escape(struct kvs_slice s, size_t i)
{
    return i < s.len && (is_special(s, i) || strchr("\n\"\\", s.ptr[i]) != NULL);
}

static struct form form_of(struct kvs_slice s)
{
    struct form f = {.plain = 1, .single = 1, .block = 1};

    if (s.len == 0) {
        return (struct form){.single = 1};
    }
    f.plain = !(s.len >= 3 && (memcmp(s.ptr, "---", 3) == 0 || memcmp(s.ptr, "...", 3) == 0));
    for (size_t i = 0; i < s.len; i++) {
        char c = s.ptr[i], next = i + 1 < s.len ? s.ptr[i + 1] : 'x';

        f.lines |= is_break(c);
        if (is_special(s, i) || (c == ' ' && is_break(next))) {
            return (struct form){.lines = f.lines};
        }
        if (is_break(c) && next == ' ') {
            f.plain = f.single = 0;
        }
        f.plain &= !is_indicator(s, i);
    }
    if (s.ptr[s.len - 1] == ' ') {
        f.plain = f.block = 0;
    }
    f.plain &= s.ptr[0] != ' ' && !is_break(s.ptr[0]) && !is_break(s.ptr[s.len - 1]);
    return f;
}

/* Returns whether the unquoted word would be read as another type, or as null. */
static int is_other_type(const struct emitter *e, struct kvs_slice s)
{
    struct value word = {.kind = VALUE_WORD, .text = s};

    value_settle(&word, DOOR_SPRING, e->arena);
    return word.kind != VALUE_TEXT || !kvs_slice_eq(word.text, s) || kvs_slice_eq_str(s, "<<") ||
           value_is_date(s);
}

/* ---- writing --------------------------------------------------------------------------------- */

static void put(struct emitter *e, const char *text, size_t len)
{
    kvs_buf_append(e->b, text, len);
}

static void new_line(struct emitter *e, uint32_t indent)
{
    put(e, "\n", 1);
    e->line = e->b->len;
    kvs_buf_printf(e->b, "%*s", (int)indent, "");
}

/* Returns the number of characters in the current line. */
static size_t column(const struct emitter *e)
{
    size_t n = 0;

    for (size_t i = e->line; i < e->b->len; i++) {
        n += ((unsigned char)e->b->ptr[i] & 0xc0) != 0x80;
    }
    return n;
}

/* Writes words unquoted or in single quotes; long lines are folded at the spaces between them. */
static void put_words(struct emitter *e, struct kvs_slice s, int is_quoted, uint32_t indent)
{
    size_t i = 0;

    while (i < s.len) {
        size_t from = i;

        while (i < s.len && s.ptr[i] != ' ') {
            i++;
        }
        for (size_t k = from; k < i; k++) {
            put(e, s.ptr + k, 1);
            if (is_quoted && s.ptr[k] == '\'') {
                put(e, "'", 1);
            }
        }
        from = i;
        while (i < s.len && s.ptr[i] == ' ') {
            i++;
        }
        if (i == from + 1 && from > 0 && i < s.len && indent > 0 && column(e) > WIDTH) {
            new_line(e, indent);
        } else {
            put(e, s.ptr + from, i - from);
        }
    }
}

static void put_escape(struct emitter *e, struct kvs_slice s, size_t *i)
{
    static const char FROM[] = "\"\\\b\t\n\v\f\r\x1b", TO[] = "\"\\btnvfre";
    unsigned char c = (unsigned char)s.ptr[*i];
    const char *at = c == '\0' ? NULL : strchr(FROM, c);

    if (at != NULL) {
        kvs_buf_printf(e->b, "\\%c", TO[at - FROM]);
    } else if (c == '\0') {
        put(e, "\\0", 2);
    } else if (c < 0x80) {
        kvs_buf_printf(e->b, "\\x%02x", c);
    } else if (c == 0xc2) {
        kvs_buf_printf(e->b, "\\x%02x", (unsigned char)s.ptr[++*i]);
    } else {
        kvs_buf_append_str(e->b, long_escape(s, *i));
        *i += 2;
    }
}

/* Writes a text in double quotes. Long lines are folded at a space or after an escape. A space at
 * the start of a line is escaped. */
static void put_double(struct emitter *e, struct kvs_slice s, uint32_t indent)
{
    put(e, "\"", 1);
    for (size_t i = 0; i < s.len; i++) {
        int escapes = needs_escape(s, i);
        size_t from = i;

        if (escapes) {
            put_escape(e, s, &i);
        }
        if (indent > 0 && from > 0 && i + 1 < s.len && (escapes || s.ptr[i] == ' ') &&
            column(e) > WIDTH + (escapes && needs_escape(s, i + 1))) {
            put(e, "\\", 1);
            new_line(e, indent);
            put(e, "\\", s.ptr[escapes ? i + 1 : i] == ' ');
        }
        put(e, &s.ptr[i], !escapes);
    }
    put(e, "\"", 1);
}

static void put_block(struct emitter *e, struct kvs_slice s, uint32_t indent)
{
    int ends = is_break(s.ptr[s.len - 1]);
    const char *p = s.ptr, *end = p + s.len - ends;

    put(e, "|", 1);
    if (s.ptr[0] == ' ' || is_break(s.ptr[0])) {
        put(e, "2", 1);
    }
    put(e,
        !ends                                      ? "-"
        : s.len == 1 || is_break(s.ptr[s.len - 2]) ? "+"
                                                   : "",
        !ends || s.len == 1 || is_break(s.ptr[s.len - 2]));
    while (p <= end) {
        const char *stop = p == end ? NULL : memchr(p, '\n', (size_t)(end - p));

        stop = stop == NULL ? end : stop;
        new_line(e, stop > p ? indent : 0);
        put(e, p, (size_t)(stop - p));
        p = stop + 1;
    }
}

/* Writes a text. `indent` is the indentation of further lines; 0 means that the text is a key,
 * which has only one line. */
static void put_text(struct emitter *e, struct kvs_slice s, uint32_t indent)
{
    struct form f = form_of(s);

    if (f.lines && f.block && indent > 0) {
        put_block(e, s, indent);
    } else if (f.plain && !f.lines && !is_other_type(e, s)) {
        put_words(e, s, 0, indent);
    } else if (f.single && !f.lines) {
        put(e, "'", 1);
        put_words(e, s, 1, indent);
        put(e, "'", 1);
    } else {
        put_double(e, s, indent);
    }
}

/* ---- the tree -------------------------------------------------------------------------------- */

static int is_single(const struct value *v)
{
    return (v->kind != VALUE_MAP && v->kind != VALUE_LIST) || v->count == 0;
}

static void put_single(struct emitter *e, const struct value *v, uint32_t indent)
{
    if (v->kind == VALUE_GAP) {
        put(e, "null", 4);
    } else if (v->kind == VALUE_PLAIN) {
        put(e, v->text.ptr, v->text.len);
    } else {
        put_text(e, v->kind == VALUE_TEXT ? v->text : kvs_slice("", 0), indent);
    }
}

/* Returns the name that a member from tree_next has in `map`; ptr is NULL if out of memory. Names
 * with dots are put in brackets, because readers would split them. */
static struct kvs_slice name_of(struct emitter *e, const struct value *map, const struct value *v)
{
    struct kvs_slice name = tree_name(v), before = {"", 0};
    int has_dot = name.len > 0 && memchr(name.ptr, '.', name.len) != NULL;

    if (v->parent != map) {
        before = name_of(e, map, v->parent);
        if (v->parent->self == v || before.ptr == NULL) {
            return before;
        }
    } else if (!has_dot) {
        return name;
    }
    return kvs_slice_str(kvs_arena_printf(e->arena, "%.*s%s%.*s%s", (int)before.len, before.ptr,
                                          has_dot ? "[" : ".", (int)name.len, name.ptr,
                                          has_dot ? "]" : ""));
}

/* Writes members or elements, the first one on the current line. Recursion is limited to
 * CONFIG_DEPTH_MAX. */
static void put_children(struct emitter *e, const struct value *parent, uint32_t indent)
{
    int is_list = parent->kind == VALUE_LIST;
    const struct value *first = tree_next(parent, NULL);

    for (const struct value *v = first; v != NULL; v = tree_next(parent, v)) {
        uint32_t below = indent + 2;

        if (v != first) {
            new_line(e, indent);
        }
        if (is_list) {
            put(e, "- ", 2);
        } else {
            struct kvs_slice name = name_of(e, parent, v);

            e->b->failed |= name.ptr == NULL;
            put_text(e, name, 0);
            put(e, ":", 1);
        }
        if (is_single(v)) {
            put(e, " ", !is_list);
            put_single(e, v, below);
        } else {
            if (!is_list) {
                below = v->kind == VALUE_LIST ? indent : below;
                new_line(e, below);
            }
            put_children(e, v, below);
        }
    }
}

void value_yaml(struct kvs_buf *b, const struct value *root, struct kvs_arena *arena)
{
    struct emitter e = {b, arena, b->len};

    if (is_single(root)) {
        if (root->kind == VALUE_MAP) {
            put(&e, "{}", 2);
        } else {
            put_single(&e, root, 2);
        }
    } else {
        put_children(&e, root, 0);
    }
    put(&e, "\n", 1);
}
