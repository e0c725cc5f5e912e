/* SPDX-License-Identifier: MIT
 *
 * Where requests for a bucket and for the keys of a role go; see s3_private.h. */
#include <stdio.h>

#include "archive/s3_private.h"
#include "kvs/url.h"

#define LABEL_LEN_MAX 63u

static int begins_with_label(const char *host, const char *label)
{
    return strncmp(host, label, strlen(label)) == 0 && host[strlen(label)] == '.';
}

/* Returns the domain if the host is one of Amazon S3 itself, otherwise NULL. Other storage may run
 * on Amazon's machines, whose names have the same domain. */
static const char *amazon_domain(const char *host)
{
    static const char *const DOMAINS[] = {".amazonaws.com", ".amazonaws.com.cn"};
    size_t len = strcspn(host, ":/");

    if ((strncmp(host, "s3.", 3) != 0 && strncmp(host, "s3-", 3) != 0) ||
        strstr(host, ".elb.") != NULL) {
        return NULL;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(DOMAINS); i++) {
        size_t n = strlen(DOMAINS[i]);

        if (len > n && strncmp(host + len - n, DOMAINS[i], n) == 0) {
            return DOMAINS[i];
        }
    }
    return NULL;
}

/* Skips the bucket, if the endpoint begins with it. */
static const char *storage_of(const char *host, const char *bucket)
{
    return begins_with_label(host, bucket) && amazon_domain(host) == NULL
               ? host + strlen(bucket) + 1
               : host;
}

/* A name with dots is not covered by Amazon's certificate. */
static int is_label(const char *bucket)
{
    return bucket[strspn(bucket, "abcdefghijklmnopqrstuvwxyz0123456789-")] == '\0' &&
           strlen(bucket) <= LABEL_LEN_MAX;
}

void address_of_bucket(const char *endpoint, const char *bucket, uint32_t addressing,
                       char ret_url[S3_URL_SIZE])
{
    const char *host = kvs_url_split(endpoint).rest, *storage = storage_of(host, bucket);
    int is_in_host = addressing == STORE_BY_HOST ||
                     (addressing == STORE_BY_AUTO && amazon_domain(storage) != NULL &&
                      (is_label(bucket) || storage != host));

    if (is_in_host) {
        (void)snprintf(ret_url, S3_URL_SIZE, "%.*s%s.%s", (int)(host - endpoint), endpoint, bucket,
                       storage);
    } else {
        (void)snprintf(ret_url, S3_URL_SIZE, "%s/%s", endpoint, bucket);
    }
}

void address_of_sts(const char *endpoint, const char *bucket, const char *region,
                    char ret_url[S3_URL_SIZE])
{
    const char *domain = amazon_domain(storage_of(kvs_url_split(endpoint).rest, bucket));
    const char *own = setting_or("", "AWS_ENDPOINT_URL_STS");

    if (*own == '\0' && domain != NULL) {
        (void)snprintf(ret_url, S3_URL_SIZE, "https://sts.%.64s%s", region, domain);
    } else {
        (void)snprintf(ret_url, S3_URL_SIZE, "%s", setting_or(own, "AWS_ENDPOINT_URL"));
    }
}
