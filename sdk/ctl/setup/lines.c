/* SPDX-License-Identifier: MIT
 *
 * Sets of lines, and the record of a file in setup.sums; see apply.h.
 *
 * A record is a JSON object whose names are the checksums of the file's lines. For many short
 * lines, that would be far larger than the file. Such a record has one checksum of the whole. */
#include <gnutls/crypto.h>
#include <stdlib.h>

#include "setup/apply.h"

#define SUM_LEN      16
#define FEW_LINES    256u
#define LINE_LEN_MIN 64u /* on average, for more than those; tokens, users and keys are longer */
#define WHOLE        "whole "

struct sum {
    char text[sizeof WHOLE + SUM_LEN];
};

struct kvs_slice line_next(struct kvs_slice *text)
{
    struct kvs_slice line = kvs_list_next(text, '\n');

    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
    return line;
}

int line_counts(const char *name, struct kvs_slice line)
{
    return line.len > 0 && !(line.ptr[0] == '#' && is_credential(name));
}

static size_t line_count(const char *name, struct kvs_slice text)
{
    size_t count = 0;

    while (text.len > 0) {
        count += line_counts(name, line_next(&text)) != 0;
    }
    return count;
}

/* ---- sets ------------------------------------------------------------------------------------ */

static int line_cmp(const void *one, const void *other)
{
    return kvs_slice_cmp(*(const struct kvs_slice *)one, *(const struct kvs_slice *)other);
}

void line_set_init(struct line_set *set, const char *name, struct kvs_slice text)
{
    set->count = 0;
    set->lines = calloc(line_count(name, text) + 1, sizeof *set->lines);
    need_memory(set->lines != NULL);
    while (text.len > 0) {
        struct kvs_slice line = line_next(&text);

        if (line_counts(name, line)) {
            set->lines[set->count++] = line;
        }
    }
    qsort(set->lines, set->count, sizeof *set->lines, line_cmp);
}

void line_set_fini(struct line_set *set)
{
    free(set->lines);
}

int line_set_has(const struct line_set *set, struct kvs_slice line)
{
    return bsearch(&line, set->lines, set->count, sizeof *set->lines, line_cmp) != NULL;
}

/* ---- records --------------------------------------------------------------------------------- */

static struct sum sum_of(const char *prefix, struct kvs_slice bytes)
{
    unsigned char hash[32];
    uint64_t first = 0;
    struct sum sum;

    need_memory(gnutls_hash_fast(GNUTLS_DIG_SHA256, bytes.ptr, bytes.len, hash) == 0);
    for (size_t i = 0; i < sizeof first; i++) {
        first = first << 8 | hash[i];
    }
    (void)snprintf(sum.text, sizeof sum.text, "%s%0*" PRIx64, prefix, SUM_LEN, first);
    return sum;
}

int record_would_list(const char *name, struct kvs_slice text)
{
    size_t count = line_count(name, text);

    return count <= FEW_LINES || count <= text.len / LINE_LEN_MIN;
}

json_t *record_new(const char *name, struct kvs_slice text)
{
    json_t *record = json_object();

    if (!record_would_list(name, text)) {
        (void)json_object_set_new(record, sum_of(WHOLE, text).text, json_true());
        return record;
    }
    while (text.len > 0) {
        struct kvs_slice line = line_next(&text);

        if (line_counts(name, line)) {
            (void)json_object_set_new(record, sum_of("", line).text, json_true());
        }
    }
    return record;
}

int record_has_line(const json_t *record, struct kvs_slice line)
{
    return has(record, sum_of("", line).text);
}

int record_has_whole(const json_t *record, struct kvs_slice text)
{
    return has(record, sum_of(WHOLE, text).text);
}
