/* SPDX-License-Identifier: MIT
 *
 * What a kind of store implements; see store.h. */
#ifndef ARCHIVE_STORE_PRIVATE_H
#define ARCHIVE_STORE_PRIVATE_H

#include "archive/store.h"

struct store_ops {
    int (*get)(struct store *s, const char *name, struct kvs_buf *out, struct kvs_error *err);
    int (*put)(struct store *s, const char *name, struct kvs_slice bytes, enum store_mode mode,
               struct kvs_error *err);
    int (*remove)(struct store *s, const char *name, struct kvs_error *err);
    /* Appends names to `out` in any order, each followed by a NUL: at least those that store_list
     * returns. */
    int (*list)(struct store *s, const char *folder, const char *after, size_t max,
                struct kvs_buf *out, struct kvs_error *err);
    int (*measure)(struct store *s, const char *folder, struct kvs_buf *cursor, uint64_t *bytes,
                   struct kvs_error *err);
    void (*close)(struct store *s);
};

/* These set only `ops` of the new store. */
int folder_open(const struct kvs_host *host, struct store **ret_store, struct kvs_error *err);
int s3_open(const struct kvs_host *host, const struct store_conf *conf, struct store **ret_store,
            struct kvs_error *err);
int s3_open_twin(const struct store *like, struct store **ret_store, struct kvs_error *err);

/* Whether a text consists only of characters that a name may have. */
int store_name_ok(const char *name);
/* Returns the setting if it is set, otherwise the variable of the environment, otherwise "". */
const char *setting_or(const char *setting, const char *variable);
/* The S3 endpoint, from the settings or the environment; or "". */
const char *endpoint_of(const struct store_conf *conf);

#endif
