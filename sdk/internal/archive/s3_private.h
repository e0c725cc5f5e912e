/* SPDX-License-Identifier: MIT
 *
 * What the files for S3 share. */
#ifndef ARCHIVE_S3_PRIVATE_H
#define ARCHIVE_S3_PRIVATE_H

#include "archive/store_private.h"

#define S3_URL_SIZE 2048u

/* ---- address.c: no I/O. `endpoint` has passed store_check, and does not end with a slash ----- */

/* The URL of a bucket, without a slash at its end. */
void address_of_bucket(const char *endpoint, const char *bucket, uint32_t addressing,
                       char ret_url[S3_URL_SIZE]);
/* The URL of the service that issues the keys of a role, or "". Amazon's is the default only for
 * Amazon S3. */
void address_of_sts(const char *endpoint, const char *bucket, const char *region,
                    char ret_url[S3_URL_SIZE]);

/* ---- credentials.c --------------------------------------------------------------------------- */

struct credentials {
    char id[256], secret[256], token[8192]; /* token: "" unless the keys are temporary */
};

/* Whether the keys are those of a role: none are given, and the environment names one. */
int credentials_are_of_role(const struct store_conf *conf);
/* Takes the keys from the settings, else from their file, else from the environment. */
int credentials_find(const struct kvs_host *host, const struct store_conf *conf,
                     struct credentials *ret, struct kvs_error *err);
/* Appends the form that asks for the keys of the role (AssumeRoleWithWebIdentity). The token is
 * read each time, because Kubernetes replaces it. */
int credentials_ask(struct kvs_buf *form, struct kvs_error *err);
/* Reads the response to that form. Returns 0 if it is malformed. */
int credentials_take(const struct kvs_buf *xml, struct credentials *ret, uint64_t *ret_expires_ms);

/* ---- sign.c ---------------------------------------------------------------------------------- */

#define S3_HEADERS_MAX 8u

struct s3_header {
    const char *name, *value; /* the name is in lower case */
};

struct signing {
    const struct credentials *keys;
    const char *region, *verb;
    const char *url; /* percent-encoded, with a path; the parameters of its query are sorted */
    const uint8_t *body_sha256;
    uint64_t now_ms;
    struct s3_header headers[S3_HEADERS_MAX]; /* leave four free */
    size_t header_count;
};

/* Appends all headers of the request, such as "host: h", each followed by a NUL. */
void sign_request(struct signing s, struct kvs_buf *lines);

/* ---- cut.c ----------------------------------------------------------------------------------- */

/* Whether these bytes may be only the beginning of a file of an archive. */
int file_is_cut(struct kvs_slice bytes);

/* ---- s3.c ------------------------------------------------------------------------------------ */

/* The text of the first element with this tag, such as "<Code>"; empty if there is none. */
struct kvs_slice xml_text(const struct kvs_buf *document, const char *tag);

#endif
