/* SPDX-License-Identifier: MIT
 *
 * Finds the keys for S3. A file has them as lines, whose names may be in either case:
 *
 *   aws_access_key_id = ..
 *   aws_secret_access_key = ..
 *   aws_session_token = ..           only for temporary keys
 *
 * If the file has sections, only [default] is read. Nothing is ever fetched from the network. */
#include <stdio.h>
#include <strings.h>

#include <sodium.h>

#include "archive/store_private.h"

#define FILE_SIZE_MAX (64u << 10)

/* A text that is too long is cut, and the server then refuses it. */
static void set(char *to, size_t size, struct kvs_slice text)
{
    (void)snprintf(to, size, "%.*s", (int)text.len, text.len == 0 ? "" : text.ptr);
}

static int is_named(struct kvs_slice name, const char *word)
{
    return name.len == strlen(word) && strncasecmp(name.ptr, word, name.len) == 0;
}

static void take_lines(struct kvs_slice text, struct credentials *c)
{
    int is_default = 1;

    while (text.len > 0) {
        struct kvs_slice line = kvs_list_next(&text, '\n'), name, value;

        if (line.len > 0 && line.ptr[0] == '[') {
            is_default = kvs_slice_eq_str(line, "[default]");
        }
        if (line.len == 0 || !is_default) {
            continue;
        }
        name = kvs_list_next(&line, '=');
        value = line.len == 0 ? line : kvs_list_next(&line, '\n');
        if (is_named(name, "aws_access_key_id")) {
            set(c->id, sizeof c->id, value);
        } else if (is_named(name, "aws_secret_access_key")) {
            set(c->secret, sizeof c->secret, value);
        } else if (is_named(name, "aws_session_token")) {
            set(c->token, sizeof c->token, value);
        }
    }
}

static int read_file(const struct kvs_host *host, const char *path, struct credentials *c,
                     struct kvs_error *err)
{
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, host, &store_memory);
    rc = kvs_text_read(&text, path, FILE_SIZE_MAX, err);
    if (rc == 0) {
        take_lines(kvs_buf_slice(&text), c);
        sodium_memzero(text.ptr, text.len);
    }
    kvs_buf_fini(&text);
    if (rc != 0) {
        return kvs_err_wrap(err, "S3 credentials");
    }
    if (c->id[0] == '\0' || c->secret[0] == '\0') {
        return kvs_err(err, KVS_EACCES,
                       "'%s' must have the lines 'aws_access_key_id = ..' and "
                       "'aws_secret_access_key = ..'",
                       path);
    }
    return 0;
}

int credentials_find(const struct kvs_host *host, const struct store_conf *conf,
                     struct credentials *ret, struct kvs_error *err)
{
    int is_set = *conf->access_key_id != '\0';

    memset(ret, 0, sizeof *ret);
    if (!is_set && *conf->credentials_file != '\0') {
        return read_file(host, conf->credentials_file, ret, err);
    }
    set(ret->id, sizeof ret->id,
        kvs_slice_str(setting_or(conf->access_key_id, "AWS_ACCESS_KEY_ID")));
    set(ret->secret, sizeof ret->secret,
        kvs_slice_str(setting_or(conf->secret_access_key, "AWS_SECRET_ACCESS_KEY")));
    set(ret->token, sizeof ret->token,
        kvs_slice_str(is_set ? "" : setting_or("", "AWS_SESSION_TOKEN")));
    if (ret->id[0] == '\0' || ret->secret[0] == '\0') {
        return kvs_err(err, KVS_EACCES,
                       "there are no S3 credentials: name a file with them, or set "
                       "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    }
    return 0;
}
