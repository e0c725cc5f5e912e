/* SPDX-License-Identifier: MIT
 *
 * Finds values in JSON documents by their paths. Link kvs::json.
 *
 * A path has names, positions and wildcards, as in $.items[*].price or $['a.b'][-1]. The $ may be
 * left out. A name without quotes ends at the next dot or bracket.
 *
 * There is no tree: a value is a slice of the document's text. The functions may be called on any
 * thread. All return 0, KVS_EINVAL as described, or KVS_ECANCELED if the owner has stopped them. */
#ifndef KVS_JSONPATH_H
#define KVS_JSONPATH_H

#include "kvs/base.h"
#include "kvs/error.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The caller, who supplies the memory and limits the time. */
struct kvs_jsonpath_owner {
    void *arg;
    /* Returns memory that is aligned to 16 bytes and lasts as long as the results, or NULL. */
    void *(*alloc)(void *arg, size_t size);
    /* Is told of work, counted in bytes of text, and returns 0 to stop it. */
    int (*spend)(void *arg, size_t work);
};

struct kvs_jsonpath;

/* The texts of JSON values. */
struct kvs_json_values {
    const struct kvs_slice *all; /* [count] */
    size_t count;
};

/* KVS_EINVAL: the path is malformed, has more than 256 steps, or has other steps than those
 * above. */
KVS_MUST_CHECK int kvs_jsonpath_parse(const struct kvs_jsonpath_owner *owner, struct kvs_slice text,
                                      const struct kvs_jsonpath **ret_path);

/* Checks a document, and makes it compact: it gets no white space and no needless escapes, and of
 * equal names in an object, the last value counts. Compact text is borrowed, and not copied.
 * KVS_EINVAL: it is not JSON, or has more than 1,024 levels below its root. */
KVS_MUST_CHECK int kvs_jsonpath_open(const struct kvs_jsonpath_owner *owner, struct kvs_slice text,
                                     struct kvs_slice *ret_document);

/* Finds the values in their order. `document` must be a result of kvs_jsonpath_open. */
KVS_MUST_CHECK int kvs_jsonpath_find(const struct kvs_jsonpath_owner *owner,
                                     const struct kvs_jsonpath *path, struct kvs_slice document,
                                     struct kvs_json_values *ret_values);

/* Replaces the arrays among values that were found by their elements. */
KVS_MUST_CHECK int kvs_jsonpath_flatten(const struct kvs_jsonpath_owner *owner,
                                        struct kvs_json_values *values);

#ifdef __cplusplus
}
#endif

#endif
