/* SPDX-License-Identifier: MIT
 *
 * See kvs/url.h. libcurl's parser would refuse addresses such as "*:9200", and return copies. */
#define _GNU_SOURCE /* memrchr */
#include "kvs/url.h"

#include <string.h>

static struct kvs_slice between(const char *from, const char *to)
{
    return kvs_slice(from, (size_t)(to - from));
}

struct kvs_url kvs_url_split(const char *text)
{
    const char *mark = strstr(text, "://"), *at, *colon;
    struct kvs_url url = {.rest = text};

    if (mark != NULL) {
        url.scheme = between(text, mark);
        url.rest = mark + strlen("://");
    }
    url.path = url.rest + strcspn(url.rest, "/");
    url.address = between(url.rest, url.path);
    at = memrchr(url.address.ptr, '@', url.address.len);
    if (at != NULL) {
        url.user = between(url.rest, at);
        url.address = between(at + 1, url.path);
    }
    url.host = url.address;
    colon = memrchr(url.address.ptr, ':', url.address.len);
    if (colon != NULL && memchr(colon, ']', (size_t)(url.path - colon)) == NULL) {
        url.host = between(url.address.ptr, colon);
        url.port = between(colon + 1, url.path);
    }
    if (url.host.len >= 2 && url.host.ptr[0] == '[' && url.host.ptr[url.host.len - 1] == ']') {
        url.host = kvs_slice(url.host.ptr + 1, url.host.len - 2);
    }
    return url;
}
