/* SPDX-License-Identifier: MIT
 *
 * Commands and replies in RESP; see side.h. Replies are read in place, without a tree. */
#define _GNU_SOURCE /* memmem */
#include "redis/side.h"

#define LINE_SIZE_MAX (64u << 10)
#define SIZE_LIMIT    (INT64_C(1) << 32)

void commands_clear(struct commands *c)
{
    kvs_buf_clear(&c->bytes);
    c->count = 0;
}

static void head_add(struct kvs_buf *b, const char *type, size_t n)
{
    kvs_buf_append(b, type, 1);
    kvs_json_u64(b, n);
    kvs_buf_append(b, "\r\n", 2);
}

void commands_begin(struct commands *c, size_t word_count)
{
    head_add(&c->bytes, "*", word_count);
    c->count++;
}

void word_add(struct kvs_buf *b, struct kvs_slice word)
{
    head_add(b, "$", word.len);
    kvs_buf_append(b, word.ptr, word.len);
    kvs_buf_append(b, "\r\n", 2);
}

void commands_add(struct commands *c, const char *form, const struct kvs_slice *words)
{
    size_t count = 1;

    for (const char *p = form; *p != '\0'; p++) {
        count += *p == ' ';
    }
    commands_begin(c, count);
    for (struct kvs_slice rest = kvs_slice_str(form); rest.len > 0;) {
        struct kvs_slice word = kvs_list_next(&rest, ' ');

        word_add(&c->bytes, *word.ptr == '?' && words != NULL ? *words++ : word);
    }
}

/* ---- replies --------------------------------------------------------------------------------- */

static int is_bulk(char type)
{
    return type == '$' || type == '=' || type == '!';
}

static uint64_t element_count(struct reply r)
{
    if (r.number <= 0) {
        return 0;
    }
    return (uint64_t)r.number *
           (r.type == '%' ? 2 : r.type == '*' || r.type == '>' || r.type == '~');
}

/* Reads a reply without its elements, and moves *at past it. Returns like framing_advance. */
static int read_head(struct kvs_slice bytes, size_t *at, struct reply *ret)
{
    size_t left = bytes.len - *at, len;
    const char *begin = left == 0 ? NULL : bytes.ptr + *at;
    const char *end = begin == NULL ? NULL : memchr(begin, '\n', left);

    if (end == NULL) {
        return left > LINE_SIZE_MAX ? -1 : 0;
    }
    len = (size_t)(end + 1 - begin);
    if (len < 3 || *begin == '\0' || strchr("+-:$*_,#(=!%~>", *begin) == NULL) {
        return -1;
    }
    *ret = (struct reply){*begin, *begin == '_' ? -1 : 0, kvs_slice(begin + 1, len - 3)};
    if (strchr(":$*=!%~>", *begin) != NULL && (kvs_i64_parse(ret->text, &ret->number) != 0 ||
                                               (*begin != ':' && ret->number > SIZE_LIMIT))) {
        return -1;
    }
    if (is_bulk(*begin)) {
        ret->text = kvs_slice(end + 1, ret->number < 0 ? 0 : (size_t)ret->number);
        len += ret->number < 0 ? 0 : ret->text.len + 2;
    }
    *at += len <= left ? len : 0;
    return len <= left;
}

int framing_advance(struct framing *f, struct kvs_slice bytes)
{
    while (f->missing > 0) {
        struct reply r;
        int rc = read_head(bytes, &f->at, &r);

        if (rc != 1) {
            return rc;
        }
        f->missing += element_count(r) - 1;
    }
    return 1;
}

int is_undone(struct kvs_slice replies, size_t command_count)
{
    return reply_next(&replies).type == '-' && replies.len == 0 && command_count > 1;
}

struct reply reply_next(struct kvs_slice *rest)
{
    struct framing f = {0};
    struct reply r;
    size_t begin;

    if (read_head(*rest, &f.at, &r) != 1) {
        *rest = kvs_slice("", 0);
        return (struct reply){.text = *rest};
    }
    begin = f.at;
    f.missing = element_count(r);
    (void)framing_advance(&f, *rest); /* it is complete */
    if (strchr("*%~>", r.type) != NULL) {
        r.text = kvs_slice(rest->ptr + begin, f.at - begin);
    }
    *rest = kvs_slice(rest->ptr + f.at, rest->len - f.at);
    return r;
}

struct reply reply_keep(struct kvs_buf *to, struct reply reply)
{
    kvs_buf_clear(to);
    kvs_buf_append(to, reply.text.ptr, reply.text.len);
    reply.text = to->len == 0 ? kvs_slice("", 0) : kvs_buf_slice(to);
    return reply;
}

struct reply reply_at(struct reply array, size_t index)
{
    struct kvs_slice rest = element_count(array) > index ? array.text : kvs_slice("", 0);

    while (index-- > 0) {
        (void)reply_next(&rest);
    }
    return reply_next(&rest);
}

struct reply reply_field(struct reply array, const char *name)
{
    struct kvs_slice rest = element_count(array) > 0 ? array.text : kvs_slice("", 0);

    while (rest.len > 0 && !kvs_slice_eq_str(reply_next(&rest).text, name)) {
        (void)reply_next(&rest);
    }
    return reply_next(&rest);
}

int reply_says(struct reply r, const char *part)
{
    return r.type == '-' && memmem(r.text.ptr, r.text.len, part, strlen(part)) != NULL;
}

/* ---- INFO ------------------------------------------------------------------------------------ */

int has_prefix(struct kvs_slice text, const char *prefix)
{
    return text.len >= strlen(prefix) && memcmp(text.ptr, prefix, strlen(prefix)) == 0;
}

struct kvs_slice info_next(struct kvs_slice *info, struct kvs_slice *ret_value)
{
    *ret_value = kvs_list_next(info, '\n');
    ret_value->len -= ret_value->len > 0 && ret_value->ptr[ret_value->len - 1] == '\r';
    return kvs_list_next(ret_value, ':');
}

struct kvs_slice info_value(struct kvs_slice info, const char *name)
{
    struct kvs_slice value;

    while (info.len > 0) {
        if (kvs_slice_eq_str(info_next(&info, &value), name)) {
            return value;
        }
    }
    return kvs_slice("", 0);
}

uint64_t info_number(struct kvs_slice value, const char *name)
{
    while (value.len > 0) {
        struct kvs_slice pair = kvs_list_next(&value, ',');

        if (kvs_slice_eq_str(kvs_list_next(&pair, '='), name)) {
            return number_of(pair);
        }
    }
    return 0;
}
