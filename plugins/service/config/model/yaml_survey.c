/* SPDX-License-Identifier: MIT
 *
 * Finds the tokens of YAML roughly, for two purposes; see yaml_private.h.
 *
 * libfyaml keeps all tokens of a line, or of a [..] or {..}, until it knows that they are not a
 * key. That takes 200 bytes for each, and quadratic time if they are nested deeply. So the limits
 * must be checked before it starts.
 *
 * SnakeYAML, which Spring uses, accepts some things that YAML forbids. They are mended here, and
 * the result is parsed if the original is refused:
 *
 *   "x"#note   [x]#note   no space before a comment
 *   *name: x              no space between an alias and its colon
 *   [-, x]                a dash as a word
 *   a dash alone          an empty element, which libfyaml 0.7 refuses below a key at its column
 *   a tab before the continuation of a quoted text
 *   %YAML after a document that has no "..." at its end */
#include "yaml_private.h"

#define TOKEN_MAX     (4 * CONFIG_VALUE_MAX + 16) /* `key: value,` has four */
#define DIRECTIVE_MAX (2 * CONFIG_DOCUMENT_MAX)

struct survey {
    struct reader *r;
    const char *p, *end, *line_start;
    uint32_t line;
    uint32_t depth;      /* of [..] and {..} */
    uint32_t tokens;     /* in this line, or in the open brackets */
    uint32_t directives; /* so far */
    long parent;         /* column of the last key or dash; -1: there is none */
    long node;           /* column at which the current node begins; -1: it has not begun */
    struct kvs_buf *mended;
    const char *copied; /* the text before this is in `mended` */
};

/* Replaces `len` bytes at the current position. */
static void mend(struct survey *s, size_t len, const char *with)
{
    kvs_buf_append(s->mended, s->copied, (size_t)(s->p - s->copied));
    kvs_buf_append_str(s->mended, with);
    s->copied = s->p + len;
}

/* Whether one of these characters is n bytes ahead. The end of the text is like a line break. */
static int is_at(const struct survey *s, size_t n, const char *signs)
{
    return strchr(signs, (size_t)(s->end - s->p) <= n ? '\n' : s->p[n]) != NULL;
}

static void step(struct survey *s)
{
    if (s->p < s->end && *s->p++ == '\n') {
        s->line++;
        s->line_start = s->p;
    }
}

static void skip_to(struct survey *s, const char *signs)
{
    while (!is_at(s, 0, signs)) {
        s->p++;
    }
}

/* ---- scalars --------------------------------------------------------------------------------- */

static void skip_quoted(struct survey *s)
{
    char quote = *s->p++;
    int is_indent = 0;

    while (s->p < s->end && *s->p != quote) { /* '' is like the end and a new beginning */
        if (*s->p == '\t' && is_indent) {
            mend(s, 1, " ");
        }
        s->p += quote == '"' && *s->p == '\\' && !is_at(s, 1, "\n");
        is_indent = *s->p == '\n' || (is_indent && is_at(s, 0, " \t"));
        step(s);
    }
    step(s);
}

/* Skips the following lines that belong to a block, or to a text without quotes. */
static void skip_deeper(struct survey *s, int is_block)
{
    while (s->p < s->end) {
        size_t n = 1;

        while (is_at(s, n, " ")) {
            n++;
        }
        if (!is_at(s, n, "\n") &&
            ((long)n - 1 <= (s->parent < 0 ? 0 : s->parent) || (!is_block && is_at(s, n, "#")))) {
            return;
        }
        step(s);
        skip_to(s, "\n");
    }
}

static int at_colon(const struct survey *s)
{
    return is_at(s, 0, ":") && is_at(s, 1, s->depth > 0 ? " \t\n,[]{}" : " \t\n");
}

static void skip_plain(struct survey *s)
{
    if (s->depth > 0 && *s->p == '-' && is_at(s, 1, ",]}")) {
        mend(s, 1, "'-'");
    }
    do {
        step(s);
    } while (s->p < s->end && !is_at(s, 0, s->depth > 0 ? ",[]{}" : "\n") && !at_colon(s) &&
             !(*s->p == '#' && strchr(" \t\n", s->p[-1]) != NULL));
    if (s->depth == 0 && is_at(s, 0, "\n")) {
        skip_deeper(s, 0);
    }
}

/* Skips &anchor, *alias or !tag. */
static void skip_name(struct survey *s)
{
    int is_alias = *s->p == '*';

    for (s->p++; !is_at(s, 0, s->depth > 0 ? " \t\n,[]{}" : " \t\n"); s->p++) {
        if (is_alias && at_colon(s)) {
            mend(s, 0, " ");
            break;
        }
    }
}

/* ---- tokens ---------------------------------------------------------------------------------- */

static void skip_node(struct survey *s)
{
    s->node = s->node < 0 ? s->p - s->line_start : s->node;
    if (is_at(s, 0, "[{")) {
        s->depth++;
        s->p++;
    } else if (is_at(s, 0, "\"'")) {
        skip_quoted(s);
    } else if (is_at(s, 0, "&*!")) {
        skip_name(s);
    } else if (s->depth == 0 && is_at(s, 0, "|>")) {
        skip_to(s, "\n");
        skip_deeper(s, 1);
    } else {
        skip_plain(s);
    }
}

/* Whether the dash at the current position has no value: the next token is on a later line, and not
 * further right. */
static int is_lone_dash(const struct survey *s)
{
    struct survey ahead = *s;

    for (ahead.p++; ahead.p < ahead.end && is_at(&ahead, 0, " \t\n#");) {
        if (*ahead.p == '#') {
            skip_to(&ahead, "\n");
        }
        step(&ahead);
    }
    return ahead.p == ahead.end ||
           (ahead.line > s->line && ahead.p - ahead.line_start <= s->p - s->line_start);
}

static void skip_token(struct survey *s)
{
    int is_first = s->p == s->line_start;

    if (is_first && s->end - s->p >= 3 && is_at(s, 3, " \t\n") &&
        (memcmp(s->p, "---", 3) == 0 || memcmp(s->p, "...", 3) == 0)) {
        s->parent = -1;
        s->p += 3;
    } else if (is_first && *s->p == '%') {
        const char *from = s->p;

        s->directives++;
        if (s->parent >= 0 && s->end - from > 5 && memcmp(from, "%YAML", 5) == 0) {
            mend(s, 1, "#");
        }
        skip_to(s, "\n");
    } else if (s->depth > 0 && is_at(s, 0, ",]}")) {
        s->depth -= *s->p++ != ',';
    } else if (at_colon(s) || (is_at(s, 0, "-?") && is_at(s, 1, " \t\n")) ||
               (s->depth > 0 && *s->p == ':' && strchr("\"']}", s->p[-1]) != NULL)) {
        if (s->depth == 0 && *s->p == '-' && is_lone_dash(s)) {
            mend(s, 1, "- ~");
        }
        if (s->depth == 0) {
            s->parent = s->node < 0 ? s->p - s->line_start : s->node;
            s->node = -1;
        }
        s->p++;
    } else {
        skip_node(s);
    }
}

static const char *limit_passed(const struct survey *s)
{
    return s->depth > 2 * CONFIG_DEPTH_MAX ? CONFIG_TOO_DEEP
           : s->tokens > TOKEN_MAX         ? CONFIG_TOO_MANY
           : s->directives > DIRECTIVE_MAX ? "a file can have at most 2000 directives (%TAG)"
                                           : NULL;
}

int yaml_survey(struct reader *r, struct kvs_buf *mended)
{
    const char *text = r->text.ptr;
    struct survey s = {.r = r,
                       .p = text,
                       .end = text + r->text.len,
                       .line_start = text,
                       .line = 1,
                       .parent = -1,
                       .node = -1,
                       .mended = mended,
                       .copied = text};

    while (s.p < s.end && limit_passed(&s) == NULL) {
        if (*s.p == '\n' && s.depth == 0) {
            s.tokens = 0;
            s.node = -1;
        }
        if (is_at(&s, 0, " \t\n")) {
            step(&s);
        } else if (*s.p == '#') {
            if (s.p > s.line_start && s.p[-1] != ' ') {
                mend(&s, 0, " ");
            }
            skip_to(&s, "\n");
        } else {
            s.tokens++;
            skip_token(&s);
        }
    }
    if (mended->len > 0) {
        mend(&s, 0, "");
    }
    return limit_passed(&s) == NULL
               ? 0
               : reader_complain(r, s.line, (uint32_t)(s.p - s.line_start), limit_passed(&s));
}
