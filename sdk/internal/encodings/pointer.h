/* SPDX-License-Identifier: MIT
 *
 * Finds the values of a secondary index in the text of a document: by a JSON Pointer (RFC 6901), or
 * by the steps of index_paths.h. It allocates nothing, so a version can be removed from an index
 * even when the server is out of memory.
 *
 * Only the value at the pointer has to be valid JSON. Elsewhere the quotes and brackets must match,
 * so that NaN in one member does not hide the others. */
#ifndef KVS_POINTER_H
#define KVS_POINTER_H

#include "kvs/support.h"
#include "json/outline.h"

#define POINTER_FLAWED UINT32_MAX /* as the type of a value: it is not valid JSON */

#define POINTER_NO_ARRAY                                                                           \
    (UINT32_MAX - 1) /* likewise: a step to all elements has met something else */

/* It notes where the members of an object begin, so that several indexes need only one pass. */
struct pointer_document {
    struct kvs_slice json;
    uint32_t member_count; /* 0: they are not noted */
    const char *members[OUTLINE_MEMBER_MAX];
};

/* Gets a value, whose strings are not decoded, or an array that a name on the way has met. A result
 * other than 0 ends the search, and is returned from it. */
typedef int pointer_fn(void *arg, const struct kvs_json_value *v);

/* Returns whether this is an object or array that is closed, with nothing after it. */
int pointer_open(struct kvs_slice json, struct pointer_document *ret);
/* Writes the outline of an object of up to OUTLINED_SIZE_MAX bytes. Returns its size, which is 0 if
 * this is no object that is closed, or if it has too many members. */
size_t pointer_outline(struct kvs_slice json, char outline[OUTLINE_SIZE_MAX]);
/* Like pointer_open, but faster if the outline is not empty. */
int pointer_open_outlined(struct kvs_slice json, struct kvs_slice outline,
                          struct pointer_document *ret);
/* Calls fn with the value at the pointer, or with each element if it is an array. */
int pointer_each(const struct pointer_document *d, const char *pointer, pointer_fn *fn, void *arg);
/* Calls fn with each value to which the steps of one member lead, even if it is an array. */
int pointer_follow(const struct pointer_document *d, const uint8_t *steps, pointer_fn *fn,
                   void *arg);

#endif
