/* SPDX-License-Identifier: MIT
 *
 * Numbers and IDs as the words of parts; see sink.h. */
#ifndef RDB_WORDS_H
#define RDB_WORDS_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "rdb/sink.h"

struct id {
    uint64_t ms, seq;
};

#define ID_SIZE 48u

static inline int id_compare(const void *a, const void *b)
{
    const struct id *x = a, *y = b;

    return x->ms != y->ms ? (x->ms > y->ms) - (x->ms < y->ms)
                          : (x->seq > y->seq) - (x->seq < y->seq);
}

/* Writes the digits and a NUL. Returns the number of digits. */
static inline size_t decimal_put(char *to, uint64_t n)
{
    size_t len = 1;

    for (uint64_t rest = n / 10; rest > 0; rest /= 10) {
        len++;
    }
    to[len] = '\0';
    for (size_t i = len; i-- > 0; n /= 10) {
        to[i] = (char)('0' + n % 10);
    }
    return len;
}

static inline struct kvs_slice number_word(uint64_t n, char text[ID_SIZE])
{
    return kvs_slice(text, decimal_put(text, n));
}

static inline struct kvs_slice id_text(struct id id, char text[ID_SIZE])
{
    size_t len = decimal_put(text, id.ms);

    text[len++] = '-';
    return kvs_slice(text, len + decimal_put(text + len, id.seq));
}

static inline uint64_t number_of(struct kvs_slice text)
{
    uint64_t n = 0;

    return kvs_u64_parse(text, &n) == 0 ? n : 0;
}

static inline struct id id_of(struct kvs_slice text)
{
    uint64_t ms = number_of(kvs_list_next(&text, '-'));

    return (struct id){ms, number_of(text)};
}

static inline double score_of(struct kvs_slice word)
{
    char text[400];

    (void)snprintf(text, sizeof text, "%.*s", (int)word.len, word.ptr);
    return strtod(text, NULL);
}

/* The first line of a library, which names it. */
static inline struct kvs_slice library_title(struct kvs_slice code)
{
    return kvs_list_next(&code, '\n');
}

#endif
