/* SPDX-License-Identifier: MIT
 *
 * The regular expressions of the functions match and search (D10). The rest of the library reaches
 * them only through pointers, so that it can be linked without PCRE2. */
#ifndef JSON_PATTERN_H
#define JSON_PATTERN_H

#include "job.h"

struct pattern {
    int (*matches)(struct job *j, const struct pattern *p, struct kvs_slice text);
};

/* is_whole: it must match all of a text. Returns NULL if the job has stopped, or with *ret_flaw.
 * The pattern lasts as long as the memory of the job, and other jobs may use it. */
struct pattern *pattern_parse(struct job *j, struct kvs_slice text, int is_whole,
                              const char **ret_flaw);

#endif
