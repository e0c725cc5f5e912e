/* SPDX-License-Identifier: MIT
 *
 * Signs requests to S3 (AWS Signature Version 4); see s3_private.h.
 *
 * libcurl can do that too, but its versions disagree on queries: some sign %2B as a blank. */
#include <stdio.h>
#include <stdlib.h>

#include <sodium.h>

#include "archive/s3_private.h"
#include "kvs/url.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
#define SUM_SIZE  crypto_hash_sha256_BYTES
#define HEX_SIZE  (2 * SUM_SIZE + 1)

static void hash_text(crypto_hash_sha256_state *hash, const char *text, size_t len)
{
    (void)crypto_hash_sha256_update(hash, (const uint8_t *)text, len);
}

static void hash_line(crypto_hash_sha256_state *hash, const char *text, size_t len)
{
    hash_text(hash, text, len);
    hash_text(hash, "\n", 1);
}

/* `ret` may be `key`. */
static void hmac(const void *key, size_t key_size, const char *text, uint8_t ret[SUM_SIZE])
{
    crypto_auth_hmacsha256_state state;

    (void)crypto_auth_hmacsha256_init(&state, key, key_size);
    (void)crypto_auth_hmacsha256_update(&state, (const uint8_t *)text, strlen(text));
    (void)crypto_auth_hmacsha256_final(&state, ret);
}

static void header_add(struct signing *s, const char *name, const char *value)
{
    s->headers[s->header_count++] = (struct s3_header){name, value};
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct s3_header *)a)->name, ((const struct s3_header *)b)->name);
}

/* Writes the host of the URL, without a user and the default port. Returns what follows it. */
static const char *host_take(const char *text, char ret[S3_URL_SIZE])
{
    struct kvs_url url = kvs_url_split(text);
    size_t len = url.address.len;

    if (kvs_slice_eq_str(url.port, kvs_slice_eq_str(url.scheme, "https") ? "443" : "80")) {
        len -= url.port.len + 1;
    }
    (void)snprintf(ret, S3_URL_SIZE, "%.*s", (int)len, url.address.ptr);
    return url.path;
}

/* Hashes the canonical request, and appends the names of its headers to `names`. */
static void hash_request(const struct signing *s, const char *target, const char *body_hash,
                         struct kvs_buf *names, char ret[HEX_SIZE])
{
    size_t path_len = strcspn(target, "?"), begin = names->len;
    const char *query = target + path_len + (target[path_len] == '?');
    crypto_hash_sha256_state hash;
    uint8_t sum[SUM_SIZE];

    (void)crypto_hash_sha256_init(&hash);
    hash_line(&hash, s->verb, strlen(s->verb));
    hash_line(&hash, target, path_len);
    hash_line(&hash, query, strlen(query));
    for (size_t i = 0; i < s->header_count; i++) {
        hash_text(&hash, s->headers[i].name, strlen(s->headers[i].name));
        hash_text(&hash, ":", 1);
        hash_line(&hash, s->headers[i].value, strlen(s->headers[i].value));
        kvs_buf_printf(names, "%s%s", i == 0 ? "" : ";", s->headers[i].name);
    }
    hash_line(&hash, "", 0);
    if (!names->failed) {
        hash_line(&hash, names->ptr + begin, names->len - begin);
    }
    hash_text(&hash, body_hash, strlen(body_hash));
    (void)crypto_hash_sha256_final(&hash, sum);
    (void)sodium_bin2hex(ret, HEX_SIZE, sum, sizeof sum);
}

/* Signs `text` with the key for this day and region. */
static void sign_text(const struct signing *s, const char *day, const char *text,
                      char ret[HEX_SIZE])
{
    const char *const steps[] = {s->region, "s3", "aws4_request", text};
    char secret[sizeof "AWS4" + sizeof s->keys->secret];
    uint8_t key[SUM_SIZE];

    (void)snprintf(secret, sizeof secret, "AWS4%s", s->keys->secret);
    hmac(secret, strlen(secret), day, key);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(steps); i++) {
        hmac(key, sizeof key, steps[i], key);
    }
    (void)sodium_bin2hex(ret, HEX_SIZE, key, sizeof key);
    sodium_memzero(secret, sizeof secret);
}

void sign_request(struct signing s, struct kvs_buf *lines)
{
    char host[S3_URL_SIZE], time[32], day[9], moment[17], scope[128], text[320];
    char body_hash[HEX_SIZE], request_hash[HEX_SIZE], signature[HEX_SIZE];
    const char *target = host_take(s.url, host);

    (void)kvs_time_text(s.now_ms / 1000, time); /* 2026-12-31T23:59:59Z */
    (void)snprintf(day, sizeof day, "%.4s%.2s%.2s", time, time + 5, time + 8);
    (void)snprintf(moment, sizeof moment, "%sT%.2s%.2s%.2sZ", day, time + 11, time + 14, time + 17);
    (void)snprintf(scope, sizeof scope, "%s/%.64s/s3/aws4_request", day, s.region);
    header_add(&s, "host", host);
    header_add(&s, "x-amz-date", moment);
    header_add(&s, "x-amz-content-sha256",
               sodium_bin2hex(body_hash, sizeof body_hash, s.body_sha256, SUM_SIZE));
    if (s.keys->token[0] != '\0') {
        header_add(&s, "x-amz-security-token", s.keys->token);
    }
    qsort(s.headers, s.header_count, sizeof *s.headers, by_name);
    for (size_t i = 0; i < s.header_count; i++) {
        kvs_buf_printf(lines, "%s: %s", s.headers[i].name, s.headers[i].value);
        kvs_buf_append(lines, "", 1);
    }
    kvs_buf_printf(
        lines, "Authorization: " ALGORITHM " Credential=%s/%s, SignedHeaders=", s.keys->id, scope);
    hash_request(&s, target, body_hash, lines, request_hash);
    (void)snprintf(text, sizeof text, ALGORITHM "\n%s\n%s\n%s", moment, scope, request_hash);
    sign_text(&s, day, text, signature);
    kvs_buf_printf(lines, ", Signature=%s", signature);
    kvs_buf_append(lines, "", 1);
}
