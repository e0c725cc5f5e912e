/* SPDX-License-Identifier: MIT
 *
 * What all steps need: errors, memory, time, and the reading of arguments; see search.h. */
#include <libstemmer.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "search.h"

#define MESSAGE_SIZE     600u
#define NUMBER_TEXT_SIZE 400u

void step_buf_init(const struct step *s, struct kvs_buf *b)
{
    kvs_buf_init(b, s->search->host, &step_memory);
}

void step_begin(struct step *s, void *self, struct kvs_command_call *c)
{
    *s = (struct step){.call = c, .search = self};
    kvs_arena_init(&s->paths, s->search->host, NULL, 0);
    step_buf_init(s, &s->row);
    s->text = s->word = s->row;
}

void step_end(struct step *s)
{
    if (s->stemmer != NULL) {
        sb_stemmer_delete(s->stemmer);
    }
    kvs_buf_fini(&s->row);
    kvs_buf_fini(&s->text);
    kvs_buf_fini(&s->word);
    kvs_arena_fini(&s->paths);
    kvs_arena_fini(&s->document);
    kvs_arena_fini(&s->values);
}

int step_fail(struct step *s)
{
    s->has_failed = 1;
    return 0;
}

int refuse(struct step *s, const char *fmt, ...)
{
    char message[MESSAGE_SIZE];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    /* Clients decode it as UTF-8, but it may quote any bytes, or half of a character. */
    if (!kvs_utf8_valid(kvs_slice_str(message))) {
        for (char *at = message; *at != '\0'; at++) {
            *at = (unsigned char)*at < 0x80 ? *at : '?';
        }
    }
    if (!s->has_failed) {
        kvs_resp_error(s->call, "%s", message);
    }
    return step_fail(s);
}

int refuse_unsupported(struct step *s, const char *what)
{
    return refuse(s, "ERR kvs does not support %s", what);
}

int step_check(struct step *s, const struct kvs_buf *b)
{
    if (b->failed) {
        return refuse(s, NO_MEMORY);
    }
    return !s->has_failed;
}

void *step_alloc(struct step *s, size_t count, size_t size)
{
    void *p = s->call->alloc(s->call, count * size);

    if (p == NULL) {
        (void)step_fail(s);
        return NULL;
    }
    return memset(p, 0, count * size);
}

int step_keep(struct step *s, struct kvs_slice bytes, struct kvs_slice *ret_copy)
{
    char *copy = s->call->alloc(s->call, bytes.len);

    if (copy == NULL) {
        return step_fail(s);
    }
    if (bytes.len > 0) {
        memcpy(copy, bytes.ptr, bytes.len);
    }
    *ret_copy = kvs_slice(copy, bytes.len);
    return 1;
}

int step_call(struct step *s, const struct kvs_slice *argv, uint32_t argc, struct kvs_resp *ret)
{
    if (!kvs_command_do(s->call, argv, argc, ret)) {
        return step_fail(s);
    }
    return step_spend(s, (uint64_t)2 * WORK_PER_US);
}

int step_tell_work(struct step *s)
{
    uint64_t steps = (s->work - s->work_told) / WORK_PER_US;

    s->work_told = s->work;
    if (s->has_failed || !s->call->spend(s->call, steps)) {
        return step_fail(s);
    }
    if (s->is_slice && !s->is_late) {
        s->is_late = !s->call->has_time(s->call);
    }
    return 1;
}

/* ---- arguments ------------------------------------------------------------------------------- */

int word_is(struct kvs_slice word, const char *name)
{
    return word.len == strlen(name) && strncasecmp(word.ptr, name, word.len) == 0;
}

int word_among(struct kvs_slice word, const char *const *names)
{
    for (int i = 0; names[i] != NULL; i++) {
        if (word_is(word, names[i])) {
            return i;
        }
    }
    return -1;
}

int argument_skip(struct arguments *a, const char *name)
{
    if (!arguments_remain(a) || !word_is(*a->at, name)) {
        return 0;
    }
    a->at++;
    return 1;
}

int argument_take(struct step *s, struct arguments *a, const char *option, struct kvs_slice *ret)
{
    if (!arguments_remain(a)) {
        (void)refuse(s, "ERR %s lacks an argument", option);
        return 0;
    }
    *ret = *a->at++;
    return 1;
}

int argument_count(struct step *s, struct arguments *a, const char *option, uint64_t *ret)
{
    struct kvs_slice word;

    if (!argument_take(s, a, option, &word)) {
        return 0;
    }
    if (kvs_u64_parse(word, ret) != 0 || *ret > INT64_MAX) {
        return refuse(s, "ERR %s needs a whole number of 0 or more, not '%.*s'", option,
                      SHOWN(word));
    }
    return 1;
}

int argument_list(struct step *s, struct arguments *a, const char *option, struct arguments *ret)
{
    uint64_t count;

    if (!argument_count(s, a, option, &count)) {
        return 0;
    }
    if (count > (uint64_t)(a->end - a->at)) {
        return refuse(s, "ERR %s is followed by fewer arguments than it announces", option);
    }
    *ret = (struct arguments){a->at, a->at + count};
    a->at += count;
    return 1;
}

int number_parse(struct kvs_slice text, double *ret)
{
    char copy[NUMBER_TEXT_SIZE], *end;

    if (text.len == 0 || text.len >= sizeof copy || is_blank(text.ptr[0])) {
        return 0;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    *ret = strtod(copy, &end);
    return end == copy + text.len && !isnan(*ret);
}

int slices_compare(const void *a, const void *b)
{
    return kvs_slice_cmp(*(const struct kvs_slice *)a, *(const struct kvs_slice *)b);
}
