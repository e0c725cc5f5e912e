/* SPDX-License-Identifier: MIT
 *
 * Checks options, and the parameters and bodies of requests, before a plugin gets them. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "kvs/method.h"
#include "kvs/option.h"
#include "kvs/support.h"

/* Appends the choices to a message. Returns the length that the message would have if there were
 * room. */
static int put_choices(char text[KVS_WRONG_SIZE], int n, const char *const *choices)
{
    for (uint32_t i = 0; choices[i] != NULL && n < 150; i++) {
        n += snprintf(text + n, KVS_WRONG_SIZE - (size_t)n, "%s %s", i == 0 ? "" : ",", choices[i]);
    }
    return n;
}

/* ---- options --------------------------------------------------------------------------------- */

size_t kvs_opt_size(const struct kvs_opt *opt)
{
    switch (opt->type) {
    case KVS_OPT_BOOL:
    case KVS_OPT_ENUM:
        return sizeof(uint32_t);
    case KVS_OPT_LIST:
        return sizeof(struct kvs_str_list);
    default:
        return sizeof(uint64_t); /* numbers and pointers have the same size */
    }
}

const char *kvs_opt_range(const struct kvs_opt *opt, char text[KVS_RANGE_SIZE])
{
    char a[32], b[32];

    if (opt->type == KVS_OPT_BYTES) {
        (void)snprintf(text, KVS_RANGE_SIZE, "%s to %s", kvs_bytes_text((uint64_t)opt->min, a),
                       kvs_bytes_text((uint64_t)opt->max, b));
    } else if (opt->type == KVS_OPT_DURATION) {
        (void)snprintf(text, KVS_RANGE_SIZE, "%s to %s", kvs_duration_text((uint64_t)opt->min, a),
                       kvs_duration_text((uint64_t)opt->max, b));
    } else {
        (void)snprintf(text, KVS_RANGE_SIZE, "%" PRId64 " to %" PRId64 "%s", opt->min, opt->max,
                       opt->type == KVS_OPT_STR ? " bytes" : "");
    }
    return text;
}

static int in_range(const struct kvs_opt *opt, int64_t v)
{
    return (opt->min == 0 && opt->max == 0) || (v >= opt->min && v <= opt->max);
}

/* Guesses what a malformed size should be: "64MiB" for "64MB". */
static const char *size_guess(const char *text, char guess[KVS_GUESS_SIZE])
{
    size_t digits = strspn(text, "0123456789");
    char size[24];
    uint64_t v;

    if (digits == 0 || digits > 15 || text[digits] == '\0') {
        return "";
    }
    (void)snprintf(size, sizeof size, "%.*s%ciB", (int)digits, text,
                   toupper((unsigned char)text[digits]));
    (void)snprintf(guess, KVS_GUESS_SIZE, ". Did you mean '%s'?", size);
    return kvs_bytes_parse(kvs_slice_str(size), &v) == 0 ? guess : "";
}

static const char *set_number(const struct kvs_opt *opt, const char *text, void *field,
                              char wrong[KVS_WRONG_SIZE])
{
    struct kvs_slice s = kvs_slice_str(text);
    char range[KVS_RANGE_SIZE], guess[KVS_GUESS_SIZE];
    const char *kind = "a whole number", *hint = "";
    int64_t number = 0;
    uint64_t v = 0;
    int rc;

    if (opt->type == KVS_OPT_BYTES) {
        kind = "a size such as 64MiB";
        hint = size_guess(text, guess);
        rc = kvs_bytes_parse(s, &v);
    } else if (opt->type == KVS_OPT_DURATION) {
        kind = "a duration such as 500ms, 30s, 5m";
        rc = kvs_duration_parse(s, &v);
    } else {
        rc = kvs_i64_parse(s, &number);
        v = (uint64_t)number;
    }
    if (rc != 0) {
        (void)snprintf(wrong, KVS_WRONG_SIZE, "'%.60s' is not %s%s", text, kind, hint);
        return wrong;
    }
    if (!in_range(opt, (int64_t)v)) {
        (void)snprintf(wrong, KVS_WRONG_SIZE, "'%.60s' is out of range (%s)", text,
                       kvs_opt_range(opt, range));
        return wrong;
    }
    memcpy(field, &v, sizeof v); /* int64_t and uint64_t have the same size */
    return NULL;
}

const char *kvs_opt_set(const struct kvs_opt *opt, const char *text, void *conf,
                        char wrong[KVS_WRONG_SIZE])
{
    /* The spellings of YAML 1.2, in pairs. */
    static const char *const BOOLS[] = {"false", "true", "False", "True", "FALSE", "TRUE", NULL};
    void *field = (char *)conf + opt->offset;
    char range[KVS_RANGE_SIZE], guess[KVS_GUESS_SIZE];
    int i, n;

    switch (opt->type) {
    case KVS_OPT_BOOL:
    case KVS_OPT_ENUM:
        i = kvs_word_index(kvs_slice_str(text), opt->type == KVS_OPT_BOOL ? BOOLS : opt->choices);
        if (i >= 0) {
            i = opt->type == KVS_OPT_BOOL ? i % 2 : i;
            memcpy(field, &i, sizeof i);
            return NULL;
        }
        if (opt->type == KVS_OPT_BOOL) {
            (void)snprintf(wrong, KVS_WRONG_SIZE, "'%.60s' must be true or false", text);
            return wrong;
        }
        n = snprintf(wrong, KVS_WRONG_SIZE, "'%.40s' is none of", text);
        n = put_choices(wrong, n, opt->choices);
        if (n < 150) {
            (void)snprintf(wrong + n, KVS_WRONG_SIZE - (size_t)n, "%s",
                           kvs_guess(kvs_slice_str(text), opt->choices, guess));
        }
        return wrong;
    case KVS_OPT_STR:
        if (!in_range(opt, (int64_t)strlen(text))) {
            (void)snprintf(wrong, KVS_WRONG_SIZE, "must be %s long", kvs_opt_range(opt, range));
            return wrong;
        }
        memcpy(field, &text, sizeof text);
        return NULL;
    default:
        return set_number(opt, text, field, wrong);
    }
}

/* ---- parameters ------------------------------------------------------------------------------ */

static const char *number_wrong(const struct kvs_param *p, uint64_t v, char wrong[KVS_WRONG_SIZE])
{
    char a[32], b[32];

    if ((p->min == 0 && p->max == 0) || (v >= p->min && v <= p->max)) {
        return NULL;
    }
    if (p->type == KVS_PARAM_UINT) {
        (void)snprintf(wrong, KVS_WRONG_SIZE, "must be %" PRIu64 " to %" PRIu64, p->min, p->max);
    } else {
        (void)snprintf(wrong, KVS_WRONG_SIZE, "must be %s to %s", kvs_duration_text(p->min, a),
                       kvs_duration_text(p->max, b));
    }
    return wrong;
}

const char *kvs_param_parse(const struct kvs_param *p, struct kvs_arg *arg,
                            char wrong[KVS_WRONG_SIZE])
{
    int i;

    switch (p->type) {
    case KVS_PARAM_UINT:
        return kvs_u64_parse(arg->text, &arg->u) != 0 ? "must be a whole number"
                                                      : number_wrong(p, arg->u, wrong);
    case KVS_PARAM_BOOL:
        arg->u = kvs_slice_eq_str(arg->text, "true") ? 1 : 0;
        return arg->u || kvs_slice_eq_str(arg->text, "false") ? NULL : "must be true or false";
    case KVS_PARAM_TTL:
        if (kvs_slice_eq_str(arg->text, "none")) {
            arg->u = 0;
            return NULL;
        }
        return kvs_duration_parse(arg->text, &arg->u) != 0
                   ? "must be a duration such as 500ms, 30s, 5m, 24h, or none"
                   : number_wrong(p, arg->u, wrong);
    case KVS_PARAM_DURATION:
        return kvs_duration_parse(arg->text, &arg->u) != 0
                   ? "must be a duration such as 500ms, 30s, 5m, 24h"
                   : number_wrong(p, arg->u, wrong);
    case KVS_PARAM_ENUM:
        i = kvs_word_index(arg->text, p->choices);
        arg->u = (uint64_t)i;
        if (i >= 0) {
            return NULL;
        }
        (void)put_choices(wrong, snprintf(wrong, KVS_WRONG_SIZE, "must be one of"), p->choices);
        return wrong;
    default:
        if (p->max != 0 && (arg->text.len < p->min || arg->text.len > p->max)) {
            (void)snprintf(wrong, KVS_WRONG_SIZE, "must be %" PRIu64 " to %" PRIu64 " bytes long",
                           p->min, p->max);
            return wrong;
        }
        return p->type == KVS_PARAM_STR && (!kvs_utf8_valid(arg->text) ||
                                            memchr(arg->text.ptr, '\0', arg->text.len) != NULL)
                   ? "must be UTF-8 text without NUL"
                   : NULL;
    }
}

/* ---- bodies ---------------------------------------------------------------------------------- */

/* Whether the method accepts this media type. Parameters are ignored: "application/json;
 * charset=utf-8" is JSON. */
static int type_accepted(const char *accepted, struct kvs_slice given)
{
    struct kvs_slice type;

    if (strchr(accepted, '*') != NULL) {
        return 1;
    }
    type = given.len == 0 ? given : kvs_list_next(&given, ';');
    for (const char *p = accepted; *p != '\0'; p += strspn(p, " ")) {
        size_t len = strcspn(p, " ");

        if (len == type.len && strncasecmp(p, type.ptr, len) == 0) {
            return 1;
        }
        p += len;
    }
    return 0;
}

struct kvs_slice kvs_header_list(struct kvs_request *req, const char *name)
{
    static const struct kvs_mem_tag memory = {"headers"};
    struct kvs_slice line = req->header(req, name, 0);
    struct kvs_buf all;

    if (line.ptr == NULL || req->header(req, name, 1).ptr == NULL) {
        return kvs_slice(line.ptr, line.ptr == NULL ? 0 : line.len);
    }
    kvs_buf_init(&all, req->arena.host, &memory);
    for (uint32_t nth = 0; (line = req->header(req, name, nth)).ptr != NULL; nth++) {
        kvs_buf_append_str(&all, nth == 0 ? "" : ", ");
        kvs_buf_append(&all, line.ptr, line.len);
    }
    return kvs_arena_keep(&req->arena, &all);
}

/* Whether the body is compressed. That is not supported: it would be stored without its encoding,
 * and readers could not decode it. */
static int is_coded(struct kvs_request *req)
{
    for (struct kvs_slice left = kvs_header_list(req, "Content-Encoding"); left.len > 0;) {
        struct kvs_slice coding = kvs_list_next(&left, ',');

        if (coding.len > 0 && !kvs_slice_eq_str(coding, "identity")) {
            return 1;
        }
    }
    return 0;
}

int kvs_body_check(struct kvs_request *req)
{
    const struct kvs_method *m = req->method;
    uint32_t want = m->flags & 3u;

    if (req->body.len == 0) {
        if (want != KVS_METHOD_BODY_REQUIRED || m->body_types == NULL ||
            strcmp(m->body_types, "*") == 0) {
            return 0;
        }
        kvs_refuse(req, 400, "malformed", "this method needs a body: %s", m->body_types);
    } else if (want == KVS_METHOD_BODY_NONE) {
        kvs_refuse(req, 400, "malformed", "this method does not accept a body");
    } else if (m->body_types != NULL && !type_accepted(m->body_types, req->content_type)) {
        kvs_refuse(req, 415, "unsupported_media", "Content-Type must be one of: %s", m->body_types);
    } else if (is_coded(req)) {
        kvs_refuse(req, 415, "unsupported_media",
                   "a Content-Encoding is not supported: send the body without it");
    } else {
        return 0;
    }
    return 1;
}
