/* SPDX-License-Identifier: MIT
 *
 * Evaluates a JSON Pointer (RFC 6901) on the text of a value, as secondary indexes do. It allocates
 * nothing, so a version can be removed from an index even when the server is out of memory.
 *
 * Only the value at the pointer has to be valid JSON. Elsewhere the quotes and brackets must match,
 * so that NaN or half of a surrogate pair in one member does not hide the others. */
#ifndef KVS_POINTER_H
#define KVS_POINTER_H

#include "kvs/support.h"

#define POINTER_FLAWED UINT32_MAX /* as the type of a value: it is not valid JSON */

/* Whether this is an object or array that is closed, with nothing after it. */
int pointer_document(struct kvs_slice json);
/* Calls fn with the value at the pointer in such a document, or with each element if it is an
 * array. Strings are not decoded. Stops when fn returns nonzero, and returns that value. */
int pointer_each(struct kvs_slice json, const char *pointer,
                 int (*fn)(void *arg, const struct kvs_json_value *v), void *arg);

#endif
