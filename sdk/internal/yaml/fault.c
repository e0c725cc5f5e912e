/* SPDX-License-Identifier: MIT
 *
 * Explains why libyaml has refused a text; see fault.h. */
#include "yaml/fault.h"

#include <stdio.h>

/* Moves a position past this byte. */
static void advance(struct yaml_fault *f, char byte)
{
    if (byte == '\n') {
        f->line++;
        f->column = 1;
    } else if (((unsigned char)byte & 0xc0) != 0x80) {
        f->column++;
    }
}

static size_t offset_of(struct kvs_slice text, const struct yaml_fault *f)
{
    struct yaml_fault at = {.line = 1, .column = 1};
    size_t i = 0;

    while (i < text.len && (at.line < f->line || at.column < f->column)) {
        advance(&at, text.ptr[i++]);
    }
    while (i < text.len && ((unsigned char)text.ptr[i] & 0xc0) == 0x80) {
        i++;
    }
    return i;
}

/* Returns better words for the usual mistakes, or NULL. */
static const char *advice_for(const yaml_parser_t *parser, struct kvs_slice text, size_t at)
{
    char before = at > 0 ? text.ptr[at - 1] : ' ', here = at < text.len ? text.ptr[at] : ' ';
    char after = at + 1 < text.len ? text.ptr[at + 1] : ' ';

    if (here == '\t') {
        return "a tab cannot be used for indentation: type spaces";
    }
    if (before == '$' && here == '{') {
        return "a value with ${..} inside {..} or [..] must be in quotes";
    }
    /* A colon before a space is that of the next key, after a missing bracket. */
    if (here == ':' && parser->flow_level > 0 && strchr(" \r\n", after) == NULL) {
        return "a value that begins or ends with ':' inside {..} or [..] must be in quotes";
    }
    if (before == 'u' && strstr(parser->problem, "Unicode") != NULL) {
        return "this escape is half of a character: write the character itself, or \\U and its "
               "eight digits";
    }
    return NULL;
}

struct yaml_fault yaml_fault_of(const yaml_parser_t *parser, struct kvs_slice text)
{
    struct yaml_fault f = {.line = 1, .column = 1, .text = "out of memory"};
    const char *advice;

    if (parser->error == YAML_MEMORY_ERROR) {
        return f;
    }
    if (parser->error == YAML_READER_ERROR) {
        for (size_t i = 0; i < parser->problem_offset && i < text.len; i++) {
            advance(&f, text.ptr[i]);
        }
        (void)snprintf(
            f.text, sizeof f.text,
            "this is a control character: remove it, or write \"\\u%04X\" in double quotes",
            (unsigned)parser->problem_value);
        return f;
    }
    f.line = (uint32_t)parser->problem_mark.line + 1;
    f.column = (uint32_t)parser->problem_mark.column + 1;
    advice = advice_for(parser, text, offset_of(text, &f));
    if (advice != NULL || parser->context == NULL) {
        (void)snprintf(f.text, sizeof f.text, "%s", advice != NULL ? advice : parser->problem);
    } else if (parser->context_mark.line == parser->problem_mark.line) {
        (void)snprintf(f.text, sizeof f.text, "%s %s", parser->problem, parser->context);
    } else {
        (void)snprintf(f.text, sizeof f.text, "%s %s that begins in line %zu", parser->problem,
                       parser->context, parser->context_mark.line + 1);
    }
    return f;
}

int yaml_fault_find_blank(struct kvs_slice text, struct yaml_fault *ret)
{
    struct yaml_fault f = {.line = 1, .column = 1, .text = YAML_FAULT_BLANK};
    int is_indent = 1; /* there were only blanks and dashes since the start of the line */

    for (const char *p = text.ptr; p + 1 < text.ptr + text.len; p++) {
        if (p[0] == '\xc2' && p[1] == '\xa0' && (is_indent || p[-1] == ':')) {
            *ret = f;
            return 1;
        }
        is_indent = *p == '\n' || (is_indent && (*p == ' ' || *p == '-'));
        advance(&f, *p);
    }
    return 0;
}
