/* SPDX-License-Identifier: MIT
 *
 * Finds the keys for S3. A file has them as lines, whose names may be in either case:
 *
 *   aws_access_key_id = ..
 *   aws_secret_access_key = ..
 *   aws_session_token = ..           only for temporary keys
 *
 * If the file has sections, only [default] is read. Without any keys, those of the role in
 * AWS_ROLE_ARN are used; s3.c sends the request for them. */
#define _GNU_SOURCE /* strptime, timegm */
#include <stdio.h>
#include <strings.h>
#include <time.h>

#include <sodium.h>

#include "archive/s3_private.h"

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
                       "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_ROLE_ARN and "
                       "AWS_WEB_IDENTITY_TOKEN_FILE");
    }
    return 0;
}

/* ---- the keys of a role ---------------------------------------------------------------------- */

int credentials_are_of_role(const struct store_conf *conf)
{
    return *setting_or(conf->access_key_id, "AWS_ACCESS_KEY_ID") == '\0' &&
           *conf->credentials_file == '\0' && *setting_or("", "AWS_ROLE_ARN") != '\0' &&
           *setting_or("", "AWS_WEB_IDENTITY_TOKEN_FILE") != '\0';
}

int credentials_ask(struct kvs_buf *form, struct kvs_error *err)
{
    const char *session = setting_or("", "AWS_ROLE_SESSION_NAME");
    struct kvs_buf token;
    int rc;

    kvs_buf_init(&token, form->host, &store_memory);
    rc = kvs_text_read(&token, setting_or("", "AWS_WEB_IDENTITY_TOKEN_FILE"), FILE_SIZE_MAX, err);
    kvs_buf_append_str(form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    kvs_percent_encode(form, kvs_slice_str(setting_or("", "AWS_ROLE_ARN")));
    kvs_buf_append_str(form, "&RoleSessionName=");
    kvs_percent_encode(form, kvs_slice_str(*session == '\0' ? "kvs" : session));
    kvs_buf_append_str(form, "&WebIdentityToken=");
    if (rc == 0 && token.len > 0) {
        struct kvs_slice lines = kvs_buf_slice(&token);

        kvs_percent_encode(form, kvs_list_next(&lines, '\n'));
        sodium_memzero(token.ptr, token.len);
    }
    kvs_buf_fini(&token);
    if (rc != 0) {
        return kvs_err_wrap(err, "AWS_WEB_IDENTITY_TOKEN_FILE");
    }
    return form->failed ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

int credentials_take(const struct kvs_buf *xml, struct credentials *ret, uint64_t *ret_expires_ms)
{
    struct tm expires = {0};
    char text[64];

    memset(ret, 0, sizeof *ret);
    set(ret->id, sizeof ret->id, xml_text(xml, "<AccessKeyId>"));
    set(ret->secret, sizeof ret->secret, xml_text(xml, "<SecretAccessKey>"));
    set(ret->token, sizeof ret->token, xml_text(xml, "<SessionToken>"));
    set(text, sizeof text, xml_text(xml, "<Expiration>"));
    if (ret->id[0] == '\0' || ret->secret[0] == '\0' ||
        strptime(text, "%Y-%m-%dT%H:%M:%S", &expires) == NULL) {
        return 0;
    }
    *ret_expires_ms = (uint64_t)timegm(&expires) * 1000;
    return 1;
}
