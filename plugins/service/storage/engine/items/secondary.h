/* SPDX-License-Identifier: MIT
 *
 * Secondary indexes and their builds, for the files of the engine. */
#ifndef STORAGE_SECONDARY_H
#define STORAGE_SECONDARY_H

#include "partition.h"

struct entry;
struct item;
struct items;
struct secondary;

/* ---- secondary_keys.c ------------------------------------------------------------------------ */

/* A result other than 0 ends the visit, and is returned from it. */
typedef int secondary_key_fn(void *arg, struct secondary *s, struct kvs_slice encoded);

/* Why an index cannot hold a value. */
enum misfit_cause {
    MISFIT_NONE,
    MISFIT_NO_STRING,
    MISFIT_NO_NUMBER,
    MISFIT_ARRAY,
    MISFIT_NO_ARRAY,
    MISFIT_LONG,
    MISFIT_MANY
};

struct misfit {
    const struct secondary_def *def;
    enum misfit_cause cause;
};

const char *misfit_advice(enum misfit_cause cause);
/* Why this index cannot hold a value of this version, or MISFIT_NONE. */
enum misfit_cause secondary_misfit(struct items *items, struct secondary *s, const struct item *it);
/* Says what is wrong and what to do. Returns NULL if out of memory. */
const char *misfit_text(const struct misfit *m, struct kvs_arena *arena);

struct key_visit {
    struct items *items;
    secondary_key_fn *fn;
    void *arg;
    uint32_t skips_compound;
    const struct secondary *only; /* of the indexes with a path, visit only this one; or NULL */
    uint32_t left_out;            /* out: bit i is set if index i could not store a value */
    uint32_t finds_misfit;
    uint32_t is_partial;  /* set for `fn`: a member of this compound key is missing or null */
    struct misfit misfit; /* out, with finds_misfit: the last of those, if the value is JSON */
};

/* Visits every key of a version, always in the same order. */
int secondary_keys_visit(const struct item *it, struct key_visit *v);
/* The same for the key and value of an item, and the keys that were given with it. */
int secondary_keys_of(struct kvs_slice key, struct kvs_slice given, struct kvs_slice value,
                      struct key_visit *v);
int secondaries_each(struct items *items, const struct item *it, secondary_key_fn *fn, void *arg);

/* ---- secondary.c ----------------------------------------------------------------------------- */

/* Adds the entries of a version to every index. A value that an index cannot hold is left out if
 * ret_misfit is NULL, and otherwise gives KVS_EINVAL. After that or KVS_ENOMEM, nothing has
 * changed. */
int secondaries_add(struct items *items, struct item *it, struct misfit *ret_misfit);
void secondaries_remove(struct items *items, struct item *it);
/* The version has been copied to another place in memory. */
void secondaries_move(struct items *items, struct item *it, struct item *copy);
/* Appends the values to b, as ids of indexes and encoded keys. Returns KVS_EINVAL, with *ret_detail
 * in the arena, if an index does not exist, has a path, or cannot hold a value. */
int explicit_encode(struct items *items, const struct index_value *values, uint32_t count,
                    struct kvs_buf *b, struct kvs_arena *arena, const char **ret_detail);
void secondaries_free(struct items *items);
/* Adds the entries of a version to one index. After KVS_ENOMEM, nothing has changed. */
int secondary_add(struct items *items, struct secondary *s, struct item *it);
struct secondary *secondary_find(const struct items *items, uint32_t id);
/* The entry for this key of the item with this name, or NULL. */
struct entry *secondary_entry(struct items *items, const struct secondary *s, struct kvs_slice name,
                              struct kvs_slice encoded);
/* Whether the index has an entry for this key of a version. */
int secondary_finds(struct items *items, const struct secondary *s, const struct item *it,
                    struct kvs_slice encoded);
/* Whether this version has a certain value in the index. `prefix` is the value as encoded by
 * partition_position. */
int secondary_has(struct items *items, const struct item *it, struct secondary *s,
                  struct kvs_slice prefix);
/* Whether this version has another entry in the index that comes before `entry` in a walk from
 * `begin`. That is the lower bound of the walk, or the upper one if it descends; ptr may be
 * NULL. */
int secondary_has_earlier(struct items *items, const struct item *it, struct secondary *s,
                          struct kvs_slice entry, struct kvs_slice begin, uint32_t descending);
/* See partition_secondaries_set. */
int secondaries_set(struct items *items, const struct secondary_def *defs, uint32_t count,
                    struct kvs_error *err);
/* Frees up to `max` entries of dropped indexes. Returns 0 if there are none. */
int secondaries_shed(struct items *items, uint32_t max);

/* Whether the entries of this version belong in the index now. An index whose build has not started
 * yet gets them later. */
int build_has(const struct items *items, const struct secondary *s, const struct item *it);
/* Aborts the build of an index that is being removed. */
void build_forget(struct items *items, const struct secondary *s);
/* J15: whether an unchecked index may have to be dropped, so that it must not answer queries. */
int build_is_in_doubt(const struct secondary *s);

#endif
