/* SPDX-License-Identifier: MIT
 *
 * Secondary indexes and their builds, for the files of the engine; see partition_private.h. */
#ifndef STORAGE_SECONDARY_H
#define STORAGE_SECONDARY_H

#include "partition.h"

struct item;
struct secondary;

/* ---- secondary_keys.c ------------------------------------------------------------------------ */

/* A result other than 0 ends the visit, and is returned from it. */
typedef int secondary_key_fn(void *arg, struct secondary *s, struct kvs_slice encoded);

struct key_visit {
    struct partition *p;
    secondary_key_fn *fn;
    void *arg;
    uint32_t skips_compound;
    uint32_t left_out; /* out: bit i is set if index i could not store a value */
};

/* Visits every key of a version, always in the same order. */
int secondary_keys_visit(const struct item *it, struct key_visit *v);
int secondaries_each(struct partition *p, const struct item *it, secondary_key_fn *fn, void *arg);

/* ---- secondary.c ----------------------------------------------------------------------------- */

/* Adds the entries of a version to every index. In *ret_left_out, which may be NULL, bit i is set
 * if index i could not store all keys. After KVS_ENOMEM, nothing has changed. */
int secondaries_add(struct partition *p, const struct item *it, uint32_t *ret_left_out);
/* Returns the names of the indexes in this set of bits, such as "a, b", or NULL if out of
 * memory. */
const char *secondaries_names(const struct partition *p, uint32_t set, struct kvs_arena *arena);
void secondaries_remove(struct partition *p, const struct item *it);
/* Appends the values to b, as ids of indexes and encoded keys. Returns KVS_EINVAL, with *ret_detail
 * in the arena, if an index does not exist or has a path. */
int explicit_encode(struct partition *p, const struct index_value *values, uint32_t count,
                    struct kvs_buf *b, struct kvs_arena *arena, const char **ret_detail,
                    uint32_t *ret_left_out);
void secondaries_free(struct partition *p);
/* Adds the entries of a version to one index. After KVS_ENOMEM, nothing has changed. */
int secondary_add(struct partition *p, struct secondary *s, const struct item *it);
struct secondary *secondary_find(const struct partition *p, uint32_t id);
/* Whether the index has an entry for this key of a version. */
int secondary_finds(struct partition *p, const struct secondary *s, const struct item *it,
                    struct kvs_slice encoded);
/* Whether this version has a certain value in the index. `prefix` is the value as encoded by
 * partition_position. */
int secondary_has(struct partition *p, const struct item *it, struct secondary *s,
                  struct kvs_slice prefix);
/* Frees up to `max` entries of dropped indexes. Returns 0 if there are none. */
int secondaries_shed(struct partition *p, uint32_t max);

/* ---- build.c --------------------------------------------------------------------------------- */

/* Whether the entries of this version belong in the index now. An index whose build has not started
 * yet gets them later. */
int build_has(const struct partition *p, const struct secondary *s, const struct item *it);
/* Aborts the build of an index that is being removed. */
void build_forget(struct partition *p, const struct secondary *s);

#endif
