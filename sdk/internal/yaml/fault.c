/* SPDX-License-Identifier: MIT
 *
 * Explains why libyaml has refused a text; see fault.h. */
#include "yaml/fault.h"

#include <stdio.h>

/* The scanner slows down with each open bracket. No reader accepts so many. */
#define FLOW_LEVEL_MAX 256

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
    int is_in_flow = parser->flow_level > 0 ||
                     (parser->context != NULL && strstr(parser->context, "flow") != NULL);
    char after = at + 1 < text.len ? text.ptr[at + 1] : ' ';

    if (here == '\t') {
        return "a tab cannot be used for indentation: type spaces";
    }
    if (before == '$' && here == '{') {
        return "a value with ${..} inside {..} or [..] must be in quotes";
    }
    /* A colon before a space is that of the next key, after a missing bracket. */
    if (here == ':' && is_in_flow && strchr(" \r\n", after) == NULL) {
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

/* ---- what libyaml reads as YAML 1.1 ---------------------------------------------------------- */

static int find_line_break(struct kvs_slice text, struct yaml_fault *ret)
{
    static const struct {
        const char *bytes, *escape;
    } BREAKS[] = {{"\xc2\x85", "0085"}, {"\xe2\x80\xa8", "2028"}, {"\xe2\x80\xa9", "2029"}};
    struct yaml_fault f = {.line = 1, .column = 1};

    for (size_t at = 0; at < text.len; advance(&f, text.ptr[at++])) {
        for (size_t i = 0; i < KVS_ARRAY_COUNT(BREAKS) && (text.ptr[at] & 0x80) != 0; i++) {
            size_t len = strlen(BREAKS[i].bytes);

            if (len <= text.len - at && memcmp(text.ptr + at, BREAKS[i].bytes, len) == 0) {
                (void)snprintf(f.text, sizeof f.text,
                               "this is an invisible line break: remove it, or write \"\\u%s\" in "
                               "double quotes",
                               BREAKS[i].escape);
                *ret = f;
                return 1;
            }
        }
    }
    return 0;
}

/* Returns what is wrong with a token that the character `next` follows, or NULL. */
static const char *misread_as(const yaml_token_t *t, char next)
{
    int is_apart = strchr(" \t\r\n,]}", next) != NULL;

    if (t->type == YAML_ANCHOR_TOKEN && !is_apart) {
        return "the name of an anchor can only have letters, digits, '-' and '_'";
    }
    if (t->type == YAML_KEY_TOKEN && t->end_mark.index > t->start_mark.index && !is_apart) {
        return "a value that begins with '?' inside {..} or [..] must be in quotes";
    }
    return NULL;
}

/* Any fault of the scanner is left to the parser, which meets it again. */
static int find_token(struct kvs_slice text, struct yaml_fault *ret)
{
    const char *wrong = NULL;
    size_t at = 0, characters = 0;
    yaml_parser_t scanner;
    yaml_token_t t;

    if (!yaml_parser_initialize(&scanner)) {
        return 0;
    }
    yaml_parser_set_input_string(&scanner, (const unsigned char *)text.ptr, text.len);
    while (wrong == NULL && yaml_parser_scan(&scanner, &t) && t.type != YAML_NO_TOKEN) {
        for (; characters < t.end_mark.index && at < text.len; characters++) {
            do {
                at++;
            } while (at < text.len && ((unsigned char)text.ptr[at] & 0xc0) == 0x80);
        }
        wrong = misread_as(&t, at < text.len ? text.ptr[at] : ' ');
        if (wrong != NULL) {
            *ret = (struct yaml_fault){.line = (uint32_t)t.start_mark.line + 1,
                                       .column = (uint32_t)t.start_mark.column + 1};
            (void)snprintf(ret->text, sizeof ret->text, "%s", wrong);
        }
        yaml_token_delete(&t);
        if (scanner.flow_level > FLOW_LEVEL_MAX) {
            break;
        }
    }
    yaml_parser_delete(&scanner);
    return wrong != NULL;
}

int yaml_fault_find_misread(struct kvs_slice text, struct yaml_fault *ret)
{
    if (find_line_break(text, ret)) {
        return 1;
    }
    if (text.len == 0 ||
        (memchr(text.ptr, '&', text.len) == NULL && memchr(text.ptr, '?', text.len) == NULL)) {
        return 0;
    }
    return find_token(text, ret);
}
