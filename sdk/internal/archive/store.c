/* SPDX-License-Identifier: MIT
 *
 * What all kinds of stores share; see store.h. */
#include <stdlib.h>

#include "archive/store_private.h"
#include "kvs/url.h"

#define WHERE_LEN_MAX 1000u

const struct kvs_mem_tag store_memory = {"backup.archive"};

int store_is_s3(const char *where)
{
    return strncmp(where, "s3://", 5) == 0;
}

int store_name_ok(const char *name)
{
    static const char GOOD[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./";

    return name[strspn(name, GOOD)] == '\0';
}

const char *setting_or(const char *setting, const char *variable)
{
    const char *text = *setting != '\0' ? setting : getenv(variable);

    return text == NULL ? "" : text;
}

const char *endpoint_of(const struct store_conf *conf)
{
    return setting_or(setting_or(conf->endpoint, "AWS_ENDPOINT_URL_S3"), "AWS_ENDPOINT_URL");
}

static int check_endpoint(const char *url, struct kvs_error *err)
{
    if (*url == '\0') {
        return kvs_err(err, KVS_EINVAL,
                       "the S3 endpoint is not set: give a URL such as https://s3.example.org, or "
                       "set AWS_ENDPOINT_URL");
    }
    if ((strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) ||
        strpbrk(url, "@?# ") != NULL || strlen(url) > WHERE_LEN_MAX) {
        return kvs_err(err, KVS_EINVAL,
                       "the S3 endpoint must be a URL such as https://s3.example.org");
    }
    return 0;
}

int store_check(const struct store_conf *conf, struct kvs_error *err)
{
    const char *where = conf->where;

    if (strlen(where) > WHERE_LEN_MAX ||
        (!store_is_s3(where) && kvs_url_split(where).scheme.ptr != NULL)) {
        return kvs_err(err, KVS_EINVAL, "an archive must be a folder, or s3://BUCKET/PREFIX");
    }
    if (!store_is_s3(where)) {
        return 0;
    }
    if (where[5] == '\0' || where[5] == '/' || !store_name_ok(where + 5) ||
        strstr(where + 5, "//") != NULL || strstr(where, "/.") != NULL) {
        return kvs_err(err, KVS_EINVAL,
                       "an archive in S3 must be s3://BUCKET/PREFIX, with only letters, digits and "
                       "'-_./'");
    }
    return check_endpoint(endpoint_of(conf), err);
}

int store_open(const struct kvs_host *host, const struct store_conf *conf, const volatile int *stop,
               struct store **ret_store, struct kvs_error *err)
{
    struct store *s = NULL;
    int rc = store_check(conf, err);

    if (rc != 0) {
        return rc;
    }
    rc = store_is_s3(conf->where) ? s3_open(host, conf, &s, err) : folder_open(host, &s, err);
    if (rc != 0) {
        return rc;
    }
    s->host = host;
    s->where = conf->where;
    s->stop = stop;
    s->keys = host->keys;
    *ret_store = s;
    return 0;
}

int store_open_twin(const struct store *s, struct store **ret_store, struct kvs_error *err)
{
    int rc = store_is_s3(s->where) ? s3_open_twin(s, ret_store, err)
                                   : folder_open(s->host, ret_store, err);

    if (rc == 0) {
        **ret_store = *s;
    }
    return rc;
}

void store_close(struct store *s)
{
    if (s != NULL) {
        s->ops->close(s);
    }
}

int store_get(struct store *s, const char *name, struct kvs_buf *out, struct kvs_error *err)
{
    int rc;

    kvs_buf_clear(out);
    rc = s->ops->get(s, name, out, err);
    s->read_bytes = out->len;
    return rc;
}

int store_put(struct store *s, const char *name, struct kvs_slice bytes, enum store_mode mode,
              struct kvs_error *err)
{
    return s->ops->put(s, name, bytes, mode, err);
}

int store_remove(struct store *s, const char *name, struct kvs_error *err)
{
    return s->ops->remove(s, name, err);
}

int store_measure(struct store *s, const char *folder, struct kvs_buf *cursor, uint64_t *bytes,
                  struct kvs_error *err)
{
    int rc = s->ops->measure(s, folder, cursor, bytes, err);

    return rc == 0 && cursor->failed ? kvs_err(err, KVS_ENOMEM, "out of memory") : rc;
}

/* ---- lists ----------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Sorts the names that a store has found. Returns NULL if out of memory. */
static json_t *sorted(const struct kvs_buf *found, const char *after, size_t max)
{
    struct kvs_buf index;
    json_t *list;
    size_t count = 0;

    kvs_buf_init(&index, found->host, &store_memory);
    for (size_t at = 0; at < found->len; at += strlen(found->ptr + at) + 1) {
        const char *name = found->ptr + at;

        if (name[0] != '.' && store_name_ok(name) && strcmp(name, after) > 0) {
            kvs_buf_append(&index, (const void *)&name, sizeof name);
            count++;
        }
    }
    list = found->failed || index.failed ? NULL : json_array();
    if (list != NULL && count > 0) {
        const char **names = (const char **)(void *)index.ptr;

        qsort((void *)names, count, sizeof *names, by_name);
        for (size_t i = 0; list != NULL && i < count && i < max; i++) {
            if (json_array_append_new(list, json_string(names[i])) != 0) {
                json_decref(list);
                list = NULL;
            }
        }
    }
    kvs_buf_fini(&index);
    return list;
}

int store_list(struct store *s, const char *folder, const char *after, size_t max,
               json_t **ret_names, struct kvs_error *err)
{
    struct kvs_buf found;
    json_t *names;
    int rc;

    kvs_buf_init(&found, s->host, &store_memory);
    rc = s->ops->list(s, folder, after, max, &found, err);
    names = rc != 0 ? NULL : sorted(&found, after, max);
    kvs_buf_fini(&found);
    if (names == NULL) {
        return rc != 0 ? rc : kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    *ret_names = names;
    return 0;
}
