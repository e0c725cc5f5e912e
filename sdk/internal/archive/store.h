/* SPDX-License-Identifier: MIT
 *
 * A place for files: a folder, or a prefix in a bucket of S3-compatible storage.
 *
 * Names are relative to that place, and consist of letters, digits and "-_./". All functions block,
 * and only one thread may use a store at a time. Besides the codes named below, they return
 * KVS_EUNREACHABLE, KVS_EACCES, KVS_ENOSPC, KVS_EIO, KVS_ENOMEM or KVS_ECANCELED. */
#ifndef ARCHIVE_STORE_H
#define ARCHIVE_STORE_H

#include <jansson.h>

#include "kvs/encryption.h"

#define STORE_FILE_SIZE_MAX (512u << 20)
#define STORE_NAME_SIZE     256u
#define STORE_INCOMING      ".incoming" /* a killed writer may leave a file in this folder */

/* Whether the bucket is part of the path or of the host name. Auto: the latter for Amazon S3. */
enum store_addressing { STORE_BY_AUTO, STORE_BY_PATH, STORE_BY_HOST };

/* No text is NULL; "" means not set. */
struct store_conf {
    const char *where; /* a path, or s3://BUCKET[/PREFIX] */
    /* For S3. What is not set is taken from the environment; `man kvsctl` lists the variables. */
    const char *endpoint, *region, *access_key_id, *secret_access_key, *credentials_file, *ca_file;
    uint32_t addressing; /* enum store_addressing */
};

struct store {
    const struct store_ops *ops;
    const struct kvs_host *host;
    const char *where;
    const volatile int *stop; /* if it is not 0, transfers end with KVS_ECANCELED */
    /* S3: requests that fail or time out are repeated for this long. 0: only a few times, for a
     * caller that tries again by itself. */
    uint64_t patience_ms;
    uint64_t read_bytes; /* by the last store_get */
    /* For archive.c. The owner sets the keys, which are the host's at first, and the id of the one
     * for new files, or 0. */
    const struct kvs_keys *keys;
    uint64_t key_id;
    uint32_t is_encrypted;     /* by the archive's mark, when it was last read */
    uint32_t has_transactions; /* likewise */
};

extern const struct kvs_mem_tag store_memory;

int store_is_s3(const char *where);
/* Checks the form of `where` and `endpoint`, without any I/O. Returns 0 or KVS_EINVAL. */
int store_check(const struct store_conf *conf, struct kvs_error *err) KVS_MUST_CHECK;
/* Reads the credentials, but does not contact the store. The texts of `conf` must outlive it. The
 * host provides memory, the time and, for writing, random numbers. */
int store_open(const struct kvs_host *host, const struct store_conf *conf, const volatile int *stop,
               struct store **ret_store, struct kvs_error *err) KVS_MUST_CHECK;
/* Opens the same place with the same credentials, for another thread. */
int store_open_twin(const struct store *s, struct store **ret_store,
                    struct kvs_error *err) KVS_MUST_CHECK;
void store_close(struct store *s); /* accepts NULL */

/* Replaces the contents of `out` with those of a file. Returns KVS_ENOTFOUND if there is none. */
int store_get(struct store *s, const char *name, struct kvs_buf *out,
              struct kvs_error *err) KVS_MUST_CHECK;

enum store_mode { STORE_CREATE, STORE_REPLACE };

/* Stores a file durably; it appears whole or not at all. With STORE_CREATE, returns KVS_EEXIST if
 * there is one. After another error, it is unknown whether it was stored. */
int store_put(struct store *s, const char *name, struct kvs_slice bytes, enum store_mode mode,
              struct kvs_error *err) KVS_MUST_CHECK;
/* Removes a file if it exists, and the folders that become empty. Returns KVS_ELOCKED if the
 * storage protects the file. */
int store_remove(struct store *s, const char *name, struct kvs_error *err) KVS_MUST_CHECK;
/* Returns the sorted names of the first `max` files and folders in a folder that come after `after`
 * ("": from the start). The list is empty if the folder does not exist. */
int store_list(struct store *s, const char *folder, const char *after, size_t max,
               json_t **ret_names, struct kvs_error *err) KVS_MUST_CHECK;
/* Adds the sizes of some files in and below a folder to *bytes. `cursor` must be empty at first,
 * and is empty again when all were counted. */
int store_measure(struct store *s, const char *folder, struct kvs_buf *cursor, uint64_t *bytes,
                  struct kvs_error *err) KVS_MUST_CHECK;

#endif
