/* SPDX-License-Identifier: MIT
 *
 * Reads quoted texts and blocks of YAML; see kvs/support.h. libfyaml 0.7.12 finds them, but loses
 * characters in some cases: after '''' in single quotes, after folded lines in double quotes, and
 * after an empty line in a folded block. */
#include "kvs/method.h"
#include "kvs/support.h"

static const struct kvs_mem_tag memory = {"yaml"};

/* ---- the end of a text ----------------------------------------------------------------------- */

/* Returns the closing quote. Within single quotes, '' is an escaped quote; within double quotes, \"
 * is one. */
static const char *closing(const char *p, const char *end, char quote)
{
    while (p < end) {
        if (quote == '"' && *p == '\\') {
            p += end - p > 1 ? 2 : 1;
        } else if (*p != quote) {
            p++;
        } else if (quote == '\'' && p + 1 < end && p[1] == '\'') {
            p += 2;
        } else {
            return p;
        }
    }
    return end;
}

/* ---- escapes --------------------------------------------------------------------------------- */

static void put_character(struct kvs_buf *b, uint32_t c)
{
    /* An unpaired surrogate, or not a valid character. */
    int is_wrong = (c >= 0xd800 && c < 0xe000) || c > 0x10ffff;
    char utf8[4];

    kvs_buf_append(b, utf8, kvs_utf8_put(is_wrong ? '?' : c, utf8));
}

/* Reads up to `digits` hexadecimal digits. The parser has checked that they exist. */
static uint32_t hex(const char *p, const char *end, int digits)
{
    uint32_t v = 0;

    for (; digits > 0 && p < end; digits--, p++) {
        v = 16 * v + (uint32_t)kvs_hex_digit(*p);
    }
    return v;
}

/* Reads \x, \u or \U. Two of them can form one character, as in \uD83D\uDE00. Returns the position
 * after it. */
static const char *put_hex(struct kvs_buf *b, const char *p, const char *end, int digits)
{
    uint32_t c = hex(p, end, digits), low;

    p = end - p < digits ? end : p + digits;
    if (digits == 4 && c >= 0xd800 && c < 0xdc00 && end - p >= 6 && p[0] == '\\' && p[1] == 'u') {
        low = hex(p + 2, end, 4);
        if (low >= 0xdc00 && low < 0xe000) {
            c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
            p += 6;
        }
    }
    put_character(b, c);
    return p;
}

/* Reads an escape. p points to the character after the backslash. Returns the position after it. */
static const char *put_escape(struct kvs_buf *b, const char *p, const char *end)
{
    static const char FROM[] = "0abtnvfre", TO[] = "\0\a\b\t\n\v\f\r\x1b";
    static const struct {
        char from;
        uint32_t to;
    } RARE[] = {{'N', 0x85}, {'_', 0xa0}, {'L', 0x2028}, {'P', 0x2029}};
    const char *at;

    if (p == end) {
        return p;
    }
    if (*p == 'x' || *p == 'u' || *p == 'U') {
        return put_hex(b, p + 1, end, *p == 'x' ? 2 : *p == 'u' ? 4 : 8);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(RARE); i++) {
        if (*p == RARE[i].from) {
            put_character(b, RARE[i].to);
            return p + 1;
        }
    }
    /* A backslash at the end of a line joins it with the next one. */
    if (*p == '\n' || *p == '\r') {
        p += *p == '\r' && p + 1 < end && p[1] == '\n' ? 2 : 1;
        while (p < end && (*p == ' ' || *p == '\t')) {
            p++;
        }
        return p;
    }
    at = strchr(FROM, *p);
    kvs_buf_append(b, at == NULL ? p : &TO[at - FROM], 1);
    return p + 1;
}

/* ---- lines ----------------------------------------------------------------------------------- */

/* Folds white space: a single line break becomes a space; of several line breaks the first one is
 * dropped. */
static const char *fold(struct kvs_buf *b, const char *p, const char *end)
{
    const char *from = p;
    uint32_t lines = 0;

    for (; p < end && strchr(" \t\r\n", *p) != NULL; p++) {
        lines += *p == '\n' || (*p == '\r' && (p + 1 == end || p[1] != '\n'));
    }
    if (lines == 0) {
        kvs_buf_append(b, from, (size_t)(p - from));
    } else if (lines == 1) {
        kvs_buf_append_str(b, " ");
    }
    for (; lines > 1; lines--) {
        kvs_buf_append_str(b, "\n");
    }
    return p;
}

static struct kvs_slice quoted_text(struct kvs_arena *arena, struct kvs_slice text, size_t at,
                                    char quote)
{
    const char *p = text.ptr + at, *end = closing(p, text.ptr + text.len, quote);
    struct kvs_slice out;
    struct kvs_buf b;

    kvs_buf_init(&b, arena->host, &memory);
    while (p < end) {
        const char *from = p;

        if (*p == '\\' && quote == '"') {
            p = put_escape(&b, p + 1, end);
        } else if (strchr(" \t\r\n", *p) != NULL) {
            p = fold(&b, p, end);
        } else if (*p == '\'' && quote == '\'') {
            kvs_buf_append(&b, p, 1);
            p += 2;
        } else {
            while (p < end && strchr(" \t\r\n\\'", *p) == NULL) {
                p++;
            }
            p += p == from; /* a quote or backslash that has no special meaning here */
            kvs_buf_append(&b, from, (size_t)(p - from));
        }
    }
    out = kvs_slice(b.failed ? NULL : kvs_arena_strdup(arena, kvs_buf_slice(&b)), b.len);
    kvs_buf_fini(&b);
    return out;
}

/* ---- blocks ---------------------------------------------------------------------------------- */

struct block {
    const char *p, *end;
    size_t indent;
};

/* Returns the position after the line break at p. */
static const char *next_line(const char *p, const char *end)
{
    return p == end ? p : p + (*p == '\r' && p + 1 < end && p[1] == '\n' ? 2 : 1);
}

static const char *line_end(const char *p, const char *end)
{
    while (p < end && *p != '\n' && *p != '\r') {
        p++;
    }
    return p;
}

static size_t spaces(const char *p, const char *end)
{
    const char *from = p;

    while (p < end && *p == ' ') {
        p++;
    }
    return (size_t)(p - from);
}

/* Skips empty lines, including those with at most `indent` spaces. Returns their number. */
static uint32_t empty_lines(struct block *s)
{
    uint32_t count = 0;

    while (s->p < s->end) {
        size_t n = spaces(s->p, s->end);
        const char *at = s->p + (n < s->indent ? n : s->indent);

        if (at < s->end && *at != '\n' && *at != '\r') {
            break;
        }
        s->p = next_line(at, s->end);
        count++;
    }
    return count;
}

/* Returns the next line of the block without its indentation. ptr is NULL at the end of the
 * block. */
static struct kvs_slice block_line(struct block *s)
{
    const char *from = s->p + s->indent, *to;

    if (s->p == s->end || spaces(s->p, s->end) < s->indent) {
        return kvs_slice(NULL, 0);
    }
    to = line_end(from, s->end);
    s->p = next_line(to, s->end);
    return kvs_slice(from, (size_t)(to - from));
}

static int is_indented(struct kvs_slice line)
{
    return line.len > 0 && (line.ptr[0] == ' ' || line.ptr[0] == '\t');
}

static void put_breaks(struct kvs_buf *b, uint32_t count)
{
    for (; count > 0; count--) {
        kvs_buf_append_str(b, "\n");
    }
}

/* Returns the indentation of a block, which is that of its first line that is not empty. */
static size_t indent_of(const char *p, const char *end)
{
    size_t n = spaces(p, end);

    while (p < end && (p + n == end || p[n] == '\n' || p[n] == '\r')) {
        p = next_line(p + n, end);
        n = spaces(p, end);
    }
    return n;
}

static struct kvs_slice block_text(struct kvs_arena *arena, struct kvs_slice text, size_t at,
                                   int folds, char chomp)
{
    const char *end = text.ptr + text.len;
    struct block s = {text.ptr + at, end, indent_of(text.ptr + at, end)};
    struct kvs_slice line, next, out;
    uint32_t breaks = empty_lines(&s);
    struct kvs_buf b;

    kvs_buf_init(&b, arena->host, &memory);
    line = s.indent == 0 ? kvs_slice(NULL, 0) : block_line(&s);
    while (line.ptr != NULL) {
        put_breaks(&b, breaks);
        kvs_buf_append(&b, line.ptr, line.len);
        breaks = empty_lines(&s);
        next = block_line(&s);
        if (next.ptr == NULL) {
            put_breaks(&b, chomp != '-' && line_end(line.ptr, end) < end);
        } else if (!folds || is_indented(line) || is_indented(next)) {
            put_breaks(&b, 1);
        } else if (breaks == 0) {
            kvs_buf_append_str(&b, " ");
        }
        line = next;
    }
    put_breaks(&b, chomp == '+' ? breaks : 0);
    out = kvs_slice(b.failed ? NULL : kvs_arena_strdup(arena, kvs_buf_slice(&b)), b.len);
    kvs_buf_fini(&b);
    return out;
}

/* ---- for error messages ---------------------------------------------------------------------- */

/* Returns the line before `at`, which must be the start of a line. */
static struct kvs_slice line_before(struct kvs_slice text, size_t at)
{
    size_t end = at > 0 ? at - 1 : 0, from = end;

    while (from > 0 && text.ptr[from - 1] != '\n') {
        from--;
    }
    return kvs_slice(text.ptr + from, end - from);
}

/* Returns the column of the "|" or ">" at the end of this line, with which a block begins, or 0. */
static uint32_t block_column(struct kvs_slice line)
{
    for (size_t i = 1; i < line.len; i++) {
        size_t k = i + 1;

        if ((line.ptr[i] != '|' && line.ptr[i] != '>') || line.ptr[i - 1] != ' ') {
            continue;
        }
        while (k < line.len && strchr("0123456789+-", line.ptr[k]) != NULL) {
            k++;
        }
        while (k < line.len && (line.ptr[k] == ' ' || line.ptr[k] == '\t')) {
            k++;
        }
        if (k == line.len || line.ptr[k] == '#' || line.ptr[k] == '\r') {
            return (uint32_t)i + 1;
        }
    }
    return 0;
}

uint32_t kvs_yaml_block_column(struct kvs_slice text, size_t at)
{
    return block_column(line_before(text, at));
}

int kvs_yaml_text(struct kvs_arena *arena, struct kvs_slice text, size_t at, uint32_t style,
                  struct kvs_slice *ret_text)
{
    /* Only for blocks: for each scalar of a long line, this would take quadratic time. */
    struct kvs_slice head =
        line_before(text, style == KVS_YAML_LITERAL || style == KVS_YAML_FOLDED ? at : 0);
    uint32_t column = block_column(head);
    const char *sign = head.ptr + column, *end = head.ptr + head.len;

    if (at < text.len && (style == KVS_YAML_SINGLE || style == KVS_YAML_DOUBLE)) {
        *ret_text = quoted_text(arena, text, at, style == KVS_YAML_SINGLE ? '\'' : '"');
        return 1;
    }
    /* Leave blocks with a digit, as in "|2", to libfyaml: the digit sets the indentation relative
     * to the parent, which is unknown here. */
    if (column == 0 || (sign < end && *sign >= '0' && *sign <= '9') ||
        (end - sign > 1 && sign[1] >= '0' && sign[1] <= '9')) {
        return 0;
    }
    *ret_text = block_text(arena, text, at, style == KVS_YAML_FOLDED, sign == end ? ' ' : *sign);
    return 1;
}

int kvs_yaml_at_variable(struct kvs_slice text, int line, int column)
{
    const char *p = text.ptr, *end = text.ptr + text.len;

    while (line > 1 && p != NULL) {
        p = memchr(p, '\n', (size_t)(end - p));
        p = p == NULL ? NULL : p + 1;
        line--;
    }
    return p != NULL && column > 1 && end - p >= column && p[column - 2] == '$' &&
           p[column - 1] == '{';
}

int kvs_yaml_find_blank(struct kvs_slice text, uint32_t *ret_line, uint32_t *ret_column)
{
    const char *line = text.ptr, *end = line + text.len;
    int is_indent = 1; /* there were only blanks and dashes since the start of the line */
    uint32_t n = 1;

    for (const char *p = line; p + 1 < end; p++) {
        if (*p == '\n') {
            line = p + 1;
            is_indent = 1;
            n++;
        } else if (p[0] == '\xc2' && p[1] == '\xa0' && (is_indent || p[-1] == ':')) {
            *ret_line = n;
            *ret_column = (uint32_t)(p - line) + 1;
            return 1;
        } else {
            is_indent &= *p == ' ' || *p == '-';
        }
    }
    return 0;
}
