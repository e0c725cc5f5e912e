/* SPDX-License-Identifier: MIT
 *
 * A store in S3-compatible storage; see store.h.
 *
 * sign.c signs a URL as it is written. So the parameters of a query must be sorted and
 * percent-encoded, and names must not need encoding. Each request has the hash of its body, with
 * which the server checks the upload.
 *
 * A request is repeated after a passing failure, with growing pauses, and after a refusal if there
 * are new keys. So neither costs the caller what it has uploaded before. The keys of a role are
 * renewed halfway through their life, which leaves the other half for failed attempts. */
#define _GNU_SOURCE /* memmem */
#include <poll.h>
#include <stdio.h>
#include <strings.h>

#include <curl/curl.h>
#include <gnutls/crypto.h>
#include <sodium.h>

#include "archive/s3_private.h"
#include "kvs/url.h"

#define CONNECT_S    10L
#define STALL_S      30L   /* a transfer without progress fails after this time */
#define STALL_BYTES  1024L /* per second; less does not count as progress */
#define TRIES        5
#define AGAIN_MS     100 /* the pause before the second try; it then doubles */
#define DOUBLES_MAX  5
#define RENEW_MS_MIN 1000u
#define SETTING_SIZE 1008u
#define BASE64_SIZE  64u
#define MD5_SIZE     16u

#define REPLY_SIZE_MAX (16u << 20) /* of a response that is not a file */
#define LIST_SIZE_MAX  (64u << 20) /* of the names in one list: millions of files */
#define LIST_PAGES_MAX 10000u

struct s3 {
    struct store store; /* must be first */
    CURL *curl;
    char endpoint[SETTING_SIZE], bucket[SETTING_SIZE];
    char prefix[SETTING_SIZE]; /* "", or ends with a slash */
    char region[65];
    char base[S3_URL_SIZE]; /* the URL of the bucket */
    char sts[S3_URL_SIZE];  /* the URL that issues the keys of a role; "": keys are given */
    struct store_conf conf;
    struct credentials keys;
    uint64_t renew_ms, expires_ms; /* of the keys of a role; 0 before the first */
    struct kvs_buf url, reply;
};

struct request {
    const char *verb, *url;
    int is_for_keys;           /* to STS, and not signed */
    const char *action, *name; /* for errors: "read", and the file */
    struct kvs_slice body;     /* for PUT and POST */
    int if_absent;
    struct kvs_buf *out;
    int is_for_file; /* the response is a file */
    int has_length;  /* the response tells where it ends, so libcurl notices if it is cut */
};

/* Returns the text of the next element with this tag, and moves `xml` past it. ptr is NULL if there
 * is none. */
static struct kvs_slice xml_next(struct kvs_slice *xml, const char *tag)
{
    const char *begin = xml->len == 0 ? NULL : memmem(xml->ptr, xml->len, tag, strlen(tag)), *end;
    size_t left;

    if (begin == NULL) {
        return kvs_slice(NULL, 0);
    }
    begin += strlen(tag);
    left = xml->len - (size_t)(begin - xml->ptr);
    end = memchr(begin, '<', left);
    end = end == NULL ? begin + left : end;
    *xml = kvs_slice(end, left - (size_t)(end - begin));
    return kvs_slice(begin, (size_t)(end - begin));
}

struct kvs_slice xml_text(const struct kvs_buf *document, const char *tag)
{
    struct kvs_slice xml = kvs_buf_slice(document), text = xml_next(&xml, tag);

    return text.ptr == NULL ? kvs_slice("", 0) : text;
}

/* ---- requests -------------------------------------------------------------------------------- */

static size_t on_bytes(char *bytes, size_t size, size_t count, void *arg)
{
    const struct request *r = arg;

    if (r->out->len + size * count > (r->is_for_file ? STORE_FILE_SIZE_MAX : REPLY_SIZE_MAX)) {
        return 0;
    }
    kvs_buf_append(r->out, bytes, size * count);
    return r->out->failed ? 0 : size * count;
}

static int begins_with(struct kvs_slice line, const char *text)
{
    return line.len >= strlen(text) && strncasecmp(line.ptr, text, strlen(text)) == 0;
}

static size_t on_header(char *bytes, size_t size, size_t count, void *arg)
{
    struct kvs_slice line = kvs_slice(bytes, size * count);
    struct request *r = arg;

    if (begins_with(line, "HTTP/")) { /* later versions mark the end of every response */
        r->has_length = !begins_with(line, "HTTP/1");
    }
    if (begins_with(line, "Content-Length:") || begins_with(line, "Transfer-Encoding:")) {
        r->has_length = 1;
    }
    return line.len;
}

/* A response without a length ends with its connection, so only its content shows that it was cut.
 */
static int is_cut(const struct request *r, long status)
{
    struct kvs_slice xml = kvs_buf_slice(r->out);

    if (r->is_for_file) {
        return status == 200 && !r->has_length && file_is_cut(kvs_buf_slice(r->out));
    }
    return xml_next(&xml, "<ListBucketResult").ptr != NULL &&
           xml_next(&xml, "</ListBucketResult>").ptr == NULL;
}

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    const struct store *s = arg;

    (void)a, (void)b, (void)c, (void)d;
    return __atomic_load_n(s->stop, __ATOMIC_RELAXED) != 0;
}

/* A bucket with Object Lock refuses uploads without a checksum. Not all storage accepts another one
 * than MD5, so SHA-256 is only for systems that forbid MD5. */
static struct s3_header checksum_header(struct kvs_slice body, const uint8_t *sha256,
                                        char text[BASE64_SIZE])
{
    uint8_t md5[MD5_SIZE];
    int has_md5 = gnutls_hash_fast(GNUTLS_DIG_MD5, body.ptr, body.len, md5) == 0;

    return (struct s3_header){has_md5 ? "content-md5" : "x-amz-checksum-sha256",
                              sodium_bin2base64(text, BASE64_SIZE, has_md5 ? md5 : sha256,
                                                has_md5 ? MD5_SIZE : crypto_hash_sha256_BYTES,
                                                sodium_base64_VARIANT_ORIGINAL)};
}

/* Returns NULL if out of memory. */
static struct curl_slist *headers_of(const struct s3 *s, const struct request *r)
{
    uint8_t sum[crypto_hash_sha256_BYTES];
    struct signing g = {&s->keys, s->region, r->verb,
                        r->url,   sum,       .now_ms = kvs_now_ms(s->store.host)};
    char checksum[BASE64_SIZE];
    struct curl_slist *list = NULL;
    struct kvs_buf lines;

    if (r->is_for_keys) {
        return curl_slist_append(NULL, "Content-Type: application/x-www-form-urlencoded");
    }
    (void)crypto_hash_sha256(sum, (const uint8_t *)(r->body.ptr == NULL ? "" : r->body.ptr),
                             r->body.len);
    if (r->body.ptr != NULL) {
        g.headers[g.header_count++] = checksum_header(r->body, sum, checksum);
        g.headers[g.header_count++] =
            (struct s3_header){"content-type", "application/octet-stream"};
    }
    if (r->if_absent) {
        g.headers[g.header_count++] = (struct s3_header){"if-none-match", "*"};
    }
    kvs_buf_init(&lines, s->store.host, &store_memory);
    sign_request(g, &lines);
    for (size_t at = 0; at < lines.len && !lines.failed; at += strlen(lines.ptr + at) + 1) {
        struct curl_slist *longer = curl_slist_append(list, lines.ptr + at);

        if (longer == NULL) {
            curl_slist_free_all(list);
            list = NULL;
            break;
        }
        list = longer;
    }
    kvs_buf_fini(&lines);
    return list;
}

static CURLcode transfer(struct s3 *s, struct request *r, long *ret_status)
{
    struct curl_slist *headers = r->url == NULL ? NULL : headers_of(s, r);
    CURL *c = s->curl;
    CURLcode code;

    if (headers == NULL) {
        return CURLE_OUT_OF_MEMORY;
    }
    kvs_buf_clear(r->out);
    curl_easy_reset(c); /* keeps the connection */
    (void)curl_easy_setopt(c, CURLOPT_URL, r->url);
    (void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, r->verb);
    (void)curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers);
    (void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
    (void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_LIMIT, STALL_BYTES);
    (void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_TIME, STALL_S);
    (void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_bytes);
    (void)curl_easy_setopt(c, CURLOPT_WRITEDATA, r);
    (void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl_easy_setopt(c, CURLOPT_HEADERDATA, r);
    (void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, s);
    (void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
#if LIBCURL_VERSION_NUM >= 0x075700
    (void)curl_easy_setopt(c, CURLOPT_CA_CACHE_TIMEOUT, 0L); /* the CA file may change */
#endif
    if (*s->conf.ca_file != '\0') {
        (void)curl_easy_setopt(c, CURLOPT_CAINFO, s->conf.ca_file);
    }
    if (r->body.ptr != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, r->body.ptr);
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body.len);
    }
    code = curl_easy_perform(c);
    (void)curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, ret_status);
    curl_slist_free_all(headers);
    return code == CURLE_OK && is_cut(r, *ret_status) ? CURLE_PARTIAL_FILE : code;
}

static int says(const struct request *r, const char *code)
{
    return kvs_slice_eq_str(xml_text(r->out, "<Code>"), code);
}

/* Amazon S3 responds with 400 to temporary keys that have expired or are malformed. */
static int is_denied(const struct request *r, long status)
{
    return status == 401 || status == 403 ||
           (status == 400 && (says(r, "ExpiredToken") || says(r, "InvalidToken") ||
                              says(r, "TokenRefreshRequired")));
}

/* Whether a rule of the bucket protects a file from deletion. Each kind of storage has its own
 * response for that. The keys have just listed the file, so they are valid. */
static int is_protected(const struct request *r, long status)
{
    return strcmp(r->verb, "DELETE") == 0 && !says(r, "OperationAborted") &&
           (status == 403 || status == 409 || (status == 400 && !is_denied(r, status)));
}

/* Whether another try may succeed. 409: a conditional write has met another write. */
static int is_passing(const struct request *r, CURLcode code, long status)
{
    if (code != CURLE_OK) {
        return code != CURLE_WRITE_ERROR && code != CURLE_PEER_FAILED_VERIFICATION &&
               code != CURLE_SSL_CACERT_BADFILE;
    }
    return (status >= 500 && status != 501 && status != 507) || status == 429 ||
           (status == 409 && !is_protected(r, status)) ||
           (status == 400 && (says(r, "RequestTimeout") || says(r, "Throttling") ||
                              says(r, "IDPCommunicationError")));
}

static int refused(const struct s3 *s, const struct request *r, long status, struct kvs_error *err)
{
    struct kvs_slice code = xml_text(r->out, "<Code>"), why = xml_text(r->out, "<Message>");

    if (r->is_for_keys) {
        return kvs_err(err, KVS_EACCES, "%s issued no keys for the role (%ld %.*s): %.*s", s->sts,
                       status, (int)code.len, code.ptr, (int)why.len, why.ptr);
    }
    if (says(r, "NoSuchBucket")) {
        return kvs_err(err, KVS_EACCES, "there is no bucket '%s' at %s", s->bucket, s->endpoint);
    }
    if (says(r, "NoSuchKey") && status < 500 && strcmp(r->action, "list") != 0) {
        return kvs_err(err, KVS_ENOTFOUND, "cannot %s '%s': there is no such file", r->action,
                       r->name);
    }
    if (status == 412) {
        return kvs_err(err, KVS_EEXIST, "cannot %s '%s': it already exists", r->action, r->name);
    }
    if (status == 301 || says(r, "AuthorizationHeaderMalformed")) {
        return kvs_err(err, KVS_EACCES,
                       "the bucket '%s' is in another region (%ld %.*s): correct the endpoint and "
                       "the region",
                       s->bucket, status, (int)code.len, code.ptr);
    }
    if (is_denied(r, status) && !is_protected(r, status)) {
        return kvs_err(err, KVS_EACCES, "%s refused to %s '%s' (%ld %.*s): check %s", s->endpoint,
                       r->action, r->name, status, (int)code.len, code.ptr,
                       says(r, "RequestTimeTooSkewed")
                           ? "the clock of this machine"
                           : "the credentials, their rights and the region");
    }
    return kvs_err(err, is_protected(r, status) ? KVS_ELOCKED : KVS_EIO,
                   "cannot %s '%s': %s returned %ld %.*s%s%.*s", r->action, r->name, s->endpoint,
                   status, (int)code.len, code.ptr, why.len > 0 ? ": " : "", (int)why.len, why.ptr);
}

/* Pauses after the i-th try, which has ended with `code`. Returns whether another one follows. */
static int pause_after(struct s3 *s, int i, CURLcode code, uint64_t first_failure_ms)
{
    int is_patient = kvs_now_ms(s->store.host) - first_failure_ms < s->store.patience_ms;

    if (!is_patient && (i >= TRIES || code == CURLE_OPERATION_TIMEDOUT)) {
        return 0;
    }
    for (int n = 1 << (i - 1 < DOUBLES_MAX ? i - 1 : DOUBLES_MAX); n > 0; n--) {
        if (on_progress(s, 0, 0, 0, 0)) {
            return 0;
        }
        (void)poll(NULL, 0, AGAIN_MS);
    }
    return 1;
}

/* Sends a request, and repeats it after passing failures. *ret_status is 0 without a response. */
static int request_send(struct s3 *s, struct request *r, long *ret_status, struct kvs_error *err)
{
    const char *server = r->is_for_keys ? s->sts : s->endpoint;
    long status = 0;
    CURLcode code = transfer(s, r, &status);
    uint64_t first_ms = kvs_now_ms(s->store.host);

    for (int i = 1; is_passing(r, code, status) && pause_after(s, i, code, first_ms); i++) {
        code = transfer(s, r, &status);
    }
    *ret_status = code == CURLE_OK ? status : 0;
    if (code == CURLE_ABORTED_BY_CALLBACK) {
        return kvs_err(err, KVS_ECANCELED, "canceled");
    }
    if (code == CURLE_WRITE_ERROR && !r->out->failed) {
        return kvs_err(err, KVS_EIO, "cannot %s '%s': the response of %s is too large", r->action,
                       r->name, server);
    }
    if (code == CURLE_OUT_OF_MEMORY || code == CURLE_WRITE_ERROR) {
        return kvs_err(err, KVS_ENOMEM, "cannot %s '%s': out of memory", r->action, r->name);
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        return kvs_err(err, KVS_EUNREACHABLE,
                       "cannot reach %s: %s. For a private CA, name its certificate file in "
                       "AWS_CA_BUNDLE",
                       server, curl_easy_strerror(code));
    }
    if (code != CURLE_OK) {
        return kvs_err(err, KVS_EUNREACHABLE, "cannot reach %s: %s", server,
                       curl_easy_strerror(code));
    }
    if (r->is_for_file && (status == 202 || status == 204 || status == 206)) {
        return refused(s, r, status, err); /* the response is not the whole file */
    }
    return status / 100 == 2 ? 0 : refused(s, r, status, err);
}

/* ---- keys ------------------------------------------------------------------------------------ */

static void wipe(struct kvs_buf *b)
{
    if (b->len > 0) {
        sodium_memzero(b->ptr, b->len);
    }
    kvs_buf_fini(b);
}

static int assume_role(struct s3 *s, struct credentials *ret_keys, struct kvs_error *err)
{
    struct kvs_buf form, reply;
    struct request r = {.verb = "POST",
                        .url = s->sts,
                        .is_for_keys = 1,
                        .action = "ask",
                        .name = s->sts,
                        .out = &reply};
    uint64_t now_ms;
    long status;
    int rc;

    kvs_buf_init(&form, s->store.host, &store_memory);
    kvs_buf_init(&reply, s->store.host, &store_memory);
    rc = credentials_ask(&form, err);
    r.body = kvs_buf_slice(&form);
    rc = rc != 0 ? rc : request_send(s, &r, &status, err);
    if (rc == 0 && !credentials_take(&reply, ret_keys, &s->expires_ms)) {
        rc = kvs_err(err, KVS_EACCES, "%s did not return keys: check AWS_ENDPOINT_URL_STS", s->sts);
    }
    wipe(&form);
    wipe(&reply);
    now_ms = kvs_now_ms(s->store.host);
    s->renew_ms = now_ms + RENEW_MS_MIN + (s->expires_ms > now_ms ? s->expires_ms - now_ms : 0) / 2;
    return rc == KVS_ENOTFOUND ? KVS_EACCES
                               : rc; /* it is not a file of the store that is missing */
}

/* Fetches the keys again. Returns KVS_EEXIST, without a message, if they are the same. */
static int renew_keys(struct s3 *s, struct kvs_error *err)
{
    struct credentials keys;
    int rc = s->sts[0] != '\0' ? assume_role(s, &keys, err)
                               : credentials_find(s->store.host, &s->conf, &keys, err);

    if (rc == 0) {
        rc = memcmp(&keys, &s->keys, sizeof keys) == 0 ? KVS_EEXIST : 0;
        s->keys = keys;
    }
    sodium_memzero(&keys, sizeof keys);
    return rc;
}

/* Sends the request to s->url, with keys that are valid. */
static int request_run(struct s3 *s, struct request *r, struct kvs_error *err)
{
    uint64_t now_ms = kvs_now_ms(s->store.host);
    struct kvs_error ignored;
    long status = 0;
    int rc;

    if (s->sts[0] != '\0' && (now_ms >= s->renew_ms || now_ms >= s->expires_ms)) {
        rc = renew_keys(s, err);
        if (rc != 0 && rc != KVS_EEXIST && now_ms >= s->expires_ms) {
            return rc;
        }
    }
    kvs_buf_append(&s->url, "", 1);
    r->url = s->url.failed ? NULL : s->url.ptr;
    rc = request_send(s, r, &status, err);
    if (is_denied(r, status) && renew_keys(s, &ignored) == 0) {
        rc = request_send(s, r, &status, err);
    }
    return rc;
}

/* ---- files ----------------------------------------------------------------------------------- */

static int file_request(struct store *store, struct request *r, struct kvs_error *err)
{
    struct s3 *s = (struct s3 *)store;

    r->is_for_file = r->out != NULL;
    r->out = r->out != NULL ? r->out : &s->reply;
    kvs_buf_clear(&s->url);
    kvs_buf_printf(&s->url, "%s/%s%s", s->base, s->prefix, r->name);
    return request_run(s, r, err);
}

static int s3_get(struct store *s, const char *name, struct kvs_buf *out, struct kvs_error *err)
{
    return file_request(
        s, &(struct request){.verb = "GET", .action = "read", .name = name, .out = out}, err);
}

static int s3_put(struct store *s, const char *name, struct kvs_slice bytes, enum store_mode mode,
                  struct kvs_error *err)
{
    struct request r = {.verb = "PUT",
                        .action = "write",
                        .name = name,
                        .body = bytes,
                        .if_absent = mode == STORE_CREATE};
    int rc = file_request(s, &r, err);
    struct kvs_buf there;

    /* The file may be that of an earlier try, also of one that libcurl has repeated by itself
     * because the connection was closed. The mark is the same for every writer, and archive_claim
     * relies on the refusal. */
    if (rc != KVS_EEXIST || strchr(name, '/') == NULL) {
        return rc;
    }
    kvs_buf_init(&there, s->host, &store_memory);
    rc = s3_get(s, name, &there, err);
    if (rc == 0 && kvs_slice_cmp(kvs_buf_slice(&there), bytes) != 0) {
        rc = KVS_EEXIST; /* err still has the refusal */
    }
    kvs_buf_fini(&there);
    return rc;
}

static int s3_remove(struct store *s, const char *name, struct kvs_error *err)
{
    int rc =
        file_request(s, &(struct request){.verb = "DELETE", .action = "remove", .name = name}, err);

    return rc == KVS_ENOTFOUND ? 0 : rc;
}

/* ---- lists ----------------------------------------------------------------------------------- */

static void url_add_path(struct s3 *s, const char *parameter, const char *folder, const char *name)
{
    kvs_buf_printf(&s->url, "&%s=", parameter);
    kvs_percent_encode(&s->url, kvs_slice_str(s->prefix));
    kvs_percent_encode(&s->url, kvs_slice_str(folder));
    kvs_buf_printf(&s->url, "%%2F%s", name);
}

/* Appends the names in the elements with this tag, without their first `skip` bytes. Returns their
 * number. */
static size_t take_names(struct kvs_slice xml, const char *tag, size_t skip, struct kvs_buf *out)
{
    struct kvs_slice key;
    size_t count = 0;

    while ((key = xml_next(&xml, tag)).ptr != NULL) {
        if (key.len > skip) {
            kvs_buf_append(out, key.ptr + skip, key.len - skip - (key.ptr[key.len - 1] == '/'));
            kvs_buf_append(out, "", 1);
            count++;
        }
    }
    return count;
}

/* Begins the URL for a page of a list. `more`: the parameters that sort before list-type. */
static void url_begin_list(struct s3 *s, struct kvs_slice token, const char *more,
                           const char *folder)
{
    int has_path = kvs_url_split(s->base).path[0] != '\0';

    kvs_buf_clear(&s->url);
    kvs_buf_printf(&s->url, "%s%s?%s", s->base, has_path ? "" : "/",
                   token.len > 0 ? "continuation-token=" : "");
    kvs_percent_encode(&s->url, token);
    kvs_buf_printf(&s->url, "%s%slist-type=2", token.len > 0 ? "&" : "", more);
    url_add_path(s, "prefix", folder, "");
}

static int list_is_endless(const struct s3 *s, const char *folder, struct kvs_error *err)
{
    return kvs_err(err, KVS_EIO, "cannot list '%s': the list that %s returns does not end", folder,
                   s->endpoint);
}

/* Fetches the page at s->url into s->reply, and replaces its token with that of the next page. That
 * is empty after the last one. */
static int list_page(struct s3 *s, const char *folder, struct kvs_buf *token, struct kvs_error *err)
{
    struct request r = {.verb = "GET", .action = "list", .name = folder, .out = &s->reply};
    struct kvs_slice next;
    int rc = request_run(s, &r, err);

    if (rc != 0) {
        return rc;
    }
    if (kvs_slice_eq_str(xml_text(&s->reply, "<IsTruncated>"), "false")) {
        kvs_buf_clear(token);
        return 0;
    }
    next = xml_text(&s->reply, "<NextContinuationToken>");
    if (next.len == 0) {
        return kvs_err(err, KVS_EIO,
                       "%s did not return a whole list: it must support ListObjectsV2",
                       s->endpoint);
    }
    if (kvs_slice_eq(next, kvs_buf_slice(token))) {
        return list_is_endless(s, folder, err);
    }
    kvs_buf_clear(token);
    kvs_buf_append(token, next.ptr, next.len);
    return token->failed ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

static int s3_list(struct store *store, const char *folder, const char *after, size_t max,
                   struct kvs_buf *out, struct kvs_error *err)
{
    struct s3 *s = (struct s3 *)store;
    size_t count = 0, pages = 0, skip = strlen(s->prefix) + strlen(folder) + 1;
    struct kvs_buf token;
    int rc;

    kvs_buf_init(&token, store->host, &store_memory);
    do {
        url_begin_list(s, kvs_buf_slice(&token), "delimiter=%2F&", folder);
        if (*after != '\0' && token.len == 0) {
            url_add_path(s, "start-after", folder, after);
        }
        rc = ++pages > LIST_PAGES_MAX || out->len > LIST_SIZE_MAX
                 ? list_is_endless(s, folder, err)
                 : list_page(s, folder, &token, err);
        if (rc == 0) {
            count += take_names(kvs_buf_slice(&s->reply), "<Key>", skip, out);
            count += take_names(kvs_buf_slice(&s->reply), "<Prefix>", skip, out);
        }
    } while (rc == 0 && token.len > 0 && count < max);
    kvs_buf_fini(&token);
    return rc;
}

/* Counts one page of a list. The cursor is the token of the next. */
static int s3_measure(struct store *store, const char *folder, struct kvs_buf *cursor,
                      uint64_t *bytes, struct kvs_error *err)
{
    struct s3 *s = (struct s3 *)store;
    struct kvs_slice xml, text;
    uint64_t size;
    int rc;

    url_begin_list(s, kvs_buf_slice(cursor), "", folder);
    rc = list_page(s, folder, cursor, err);
    if (rc != 0) {
        return rc;
    }
    for (xml = kvs_buf_slice(&s->reply); (text = xml_next(&xml, "<Size>")).ptr != NULL;) {
        *bytes += kvs_u64_parse(text, &size) == 0 ? size : 0;
    }
    return 0;
}

/* ---- the store ------------------------------------------------------------------------------- */

static void s3_close(struct store *store)
{
    struct s3 *s = (struct s3 *)store;
    const struct kvs_host *host = s->url.host;

    curl_easy_cleanup(s->curl);
    kvs_buf_fini(&s->url);
    kvs_buf_fini(&s->reply);
    sodium_memzero(&s->keys, sizeof s->keys);
    kvs_free(host, &store_memory, s, sizeof *s);
}

static int without_slash(const char *text)
{
    size_t len = strlen(text);

    return (int)len - (len > 0 && text[len - 1] == '/');
}

/* Those of a role are fetched by the first request. */
static int find_keys(struct s3 *s, const struct kvs_host *host, const char *region,
                     struct kvs_error *err)
{
    if (!credentials_are_of_role(&s->conf)) {
        return credentials_find(host, &s->conf, &s->keys, err);
    }
    address_of_sts(s->endpoint, s->bucket, region, s->sts);
    return s->sts[0] != '\0' ? 0
                             : kvs_err(err, KVS_EACCES,
                                       "%s is not Amazon S3: to use the role in AWS_ROLE_ARN, set "
                                       "AWS_ENDPOINT_URL_STS",
                                       s->endpoint);
}

int s3_open_twin(const struct store *like, struct store **ret_store, struct kvs_error *err)
{
    struct s3 *s = kvs_alloc(like->host, &store_memory, sizeof *s);

    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    *s = *(const struct s3 *)like;
    kvs_buf_init(&s->url, like->host, &store_memory);
    kvs_buf_init(&s->reply, like->host, &store_memory);
    s->curl = curl_easy_init();
    if (s->curl == NULL) {
        s3_close(&s->store);
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    *ret_store = &s->store;
    return 0;
}

int s3_open(const struct kvs_host *host, const struct store_conf *conf, struct store **ret_store,
            struct kvs_error *err)
{
    static const struct store_ops OPS = {s3_get, s3_put, s3_remove, s3_list, s3_measure, s3_close};
    const char *endpoint = endpoint_of(conf);
    const char *region = setting_or(setting_or(conf->region, "AWS_REGION"), "AWS_DEFAULT_REGION");
    const char *bucket = conf->where + strlen("s3://"), *end = bucket + strcspn(bucket, "/");
    const char *prefix = end + (*end == '/');
    struct s3 *s = kvs_calloc(host, &store_memory, sizeof *s);
    int rc;

    if (s == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    s->store.ops = &OPS;
    s->conf = *conf;
    s->conf.ca_file = setting_or(conf->ca_file, "AWS_CA_BUNDLE");
    kvs_buf_init(&s->url, host, &store_memory);
    kvs_buf_init(&s->reply, host, &store_memory);
    (void)snprintf(s->endpoint, sizeof s->endpoint, "%.*s", without_slash(endpoint), endpoint);
    (void)snprintf(s->bucket, sizeof s->bucket, "%.*s", (int)(end - bucket), bucket);
    (void)snprintf(s->prefix, sizeof s->prefix, "%.*s%s", without_slash(prefix), prefix,
                   *prefix == '\0' ? "" : "/");
    region = *region == '\0' ? "us-east-1" : region;
    (void)snprintf(s->region, sizeof s->region, "%s", region);
    address_of_bucket(s->endpoint, s->bucket, conf->addressing, s->base);
    s->curl = curl_easy_init();
    rc = s->curl == NULL ? kvs_err(err, KVS_ENOMEM, "out of memory")
                         : find_keys(s, host, region, err);
    if (rc != 0) {
        s3_close(&s->store);
        return rc;
    }
    *ret_store = &s->store;
    return 0;
}
