/* SPDX-License-Identifier: MIT
 *
 * Makes a new value from an old one: by a patch, or by leaving members out. */
#ifndef JSON_EDITS_H
#define JSON_EDITS_H

#include "text.h"

/* ---- merge.c --------------------------------------------------------------------------------- */

/* Appends the result of a merge patch. The target may be ABSENT. */
void merge_apply(struct job *j, struct list *out, struct kvs_slice target, struct kvs_slice patch);

/* ---- patch.c --------------------------------------------------------------------------------- */

#define PATCH_OPERATIONS_MAX 1000u

/* The code words of errors from patch_apply. */
#define MISFIT   "MISFIT "   /* an operation does not apply to the value */
#define OVERSIZE "OVERSIZE " /* a result exceeds size_max */

struct patch {
    struct list operations;
    int transfers;        /* it moves or copies */
    size_t path_size_max; /* in bytes */
};

/* Reads the operations of a JSON Patch, which is a compact value. *ret must be zero. */
int patch_parse(struct job *j, struct kvs_slice patch, uint64_t now_ms, struct patch *ret);
/* *value is replaced only if all operations apply. It may then be deeper than DEPTH_MAX. */
int patch_apply(struct job *j, const struct patch *patch, size_t size_max, struct kvs_slice *value);

/* ---- selection.c ----------------------------------------------------------------------------- */

#define SELECTION_PATHS_MAX 32u

struct selection;

/* Reads paths of names, separated by commas. */
struct selection *selection_parse(struct job *j, struct kvs_slice text);
/* The selected members of a value, nested and ordered as they are in it. */
struct kvs_slice selection_apply(struct job *j, const struct selection *s, struct kvs_slice value);

#endif
