/* SPDX-License-Identifier: MIT
 *
 * Recognizes requests that web pages of other sites have caused; see access.h. */
#include <arpa/inet.h>
#include <stdio.h>
#include <strings.h>

#include "access/access.h"
#include "kvs/url.h"

/* Whether this host, such as "kvs.example.org:9200", is in node.access.hosts. */
static int is_named(const struct kvs__access *a, const char *host)
{
    for (uint64_t i = 0; i < a->hosts.count; i++) {
        if (strcasecmp(host, a->hosts.items[i]) == 0) {
            return 1;
        }
    }
    return 0;
}

/* Whether this is a host name that an attacker cannot point to this machine: an IP address, a name
 * without a dot or below .localhost, which nobody can register, or a configured name. If other
 * machines may send requests without tokens and no names are configured, every name is accepted. */
static int is_our_name(const struct kvs__access *a, struct kvs_slice host)
{
    static const char LOCAL[] = ".localhost";
    unsigned char address[4];
    char text[256];
    size_t n;

    n = host.len < sizeof text ? host.len : sizeof text - 1;
    memcpy(text, host.ptr, n);
    text[n] = '\0';
    n = text[0] == '[' ? 0 : strcspn(text, ":");
    text[n] = '\0';
    return (a->is_open && a->hosts.count == 0) || strchr(text, '.') == NULL ||
           inet_pton(AF_INET, text, address) == 1 ||
           (n >= sizeof LOCAL && strcasecmp(text + n - (sizeof LOCAL - 1), LOCAL) == 0) ||
           is_named(a, text);
}

/* Whether a page of this server has sent the request. Browsers report the page's site in Origin.
 * Newer ones also report in Sec-Fetch-Site whether it is the same site, which works even behind a
 * proxy that changes the host name. */
static int is_our_page(const struct kvs__access *a, struct kvs_request *req, struct kvs_slice host,
                       struct kvs_slice origin)
{
    const char *name;
    char text[256];

    if (kvs_slice_eq_str(req->header(req, "Sec-Fetch-Site", 0), "same-origin")) {
        return 1;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)(origin.len < 255 ? origin.len : 255),
                   origin.ptr);
    name = kvs_url_split(text).rest;
    if (name == text) { /* "null": an opaque origin */
        return 0;
    }
    if (host.ptr != NULL && strlen(name) == host.len &&
        strncasecmp(name, host.ptr, host.len) == 0) {
        return 1;
    }
    text[name - text + (ptrdiff_t)strcspn(name, ":")] = '\0';
    return is_named(a, name);
}

int kvs__is_of_other_page(const struct kvs__access *a, struct kvs_request *req)
{
    struct kvs_slice origin = req->header(req, "Origin", 0);

    return origin.ptr != NULL && !is_our_page(a, req, req->header(req, "Host", 0), origin);
}

int kvs__is_of_other_site(const struct kvs__access *a, struct kvs_request *req)
{
    struct kvs_slice host = req->header(req, "Host", 0);

    return (host.ptr != NULL && !is_our_name(a, host)) || kvs__is_of_other_page(a, req);
}
