/* SPDX-License-Identifier: MIT
 *
 * Chooses among the addresses of one name; see client_private.h.
 *
 * A name may stand for several servers, as a headless service of Kubernetes does. libcurl stays
 * with the first one that accepts a connection, even if that server has lost its data and refuses
 * every request. So an address that responds to the request for the map with 503 gets no further
 * sockets, which makes libcurl try the next one. If no other can be reached, all are used again. */
#include <netdb.h>
#include <stdio.h>

#include "client_private.h"

static int is_unready(const struct server *s, const char *address)
{
    for (uint32_t i = 0; i < s->unready_count; i++) {
        if (strcmp(s->unready[i], address) == 0) {
            return 1;
        }
    }
    return 0;
}

int address_skip(struct call *call, const struct curl_sockaddr *address)
{
    char text[MAP_ADDRESS_SIZE];

    if (call->asked->unready_count == 0 || call->addresses == ADDRESSES_ALL ||
        getnameinfo(&address->addr, address->addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) !=
            0 ||
        !is_unready(call->asked, text)) {
        return 0;
    }
    call->addresses = ADDRESSES_SKIPPED;
    return 1;
}

static int is_host_of(const char *url, const char *address)
{
    const char *host = url + strcspn(url, "/") + 2;
    size_t len = strcspn(host, ":");

    return *host == '[' || kvs_slice_eq_str(kvs_slice(host, len), address);
}

/* Returns whether the address of this attempt was not known to be unready. */
static int mark_unready(const struct call *call)
{
    struct server *s = call->asked;
    curl_socket_t fd = CURL_SOCKET_BAD;
    char *address = NULL;

    if (curl_easy_getinfo(call->easy, CURLINFO_PRIMARY_IP, &address) != CURLE_OK ||
        address == NULL || is_host_of(s->url, address)) {
        return 0;
    }
    if (curl_easy_getinfo(call->easy, CURLINFO_ACTIVESOCKET, &fd) == CURLE_OK) {
        (void)shutdown(fd, SHUT_RD); /* so that libcurl does not use this connection again */
    }
    if (call->addresses == ADDRESSES_ALL || is_unready(s, address)) {
        return 0;
    }
    s->unready_count %= MAP_UNREADY_MAX; /* a full list has addresses that are no longer in use */
    (void)snprintf(s->unready[s->unready_count++], MAP_ADDRESS_SIZE, "%s", address);
    return s->unready_count < MAP_UNREADY_MAX;
}

int address_try_another(struct call *call)
{
    if (call->facts.end == TRY_NOT_SENT && call->addresses == ADDRESSES_SKIPPED) {
        call->asked->unready_count = 0;
        call->addresses = ADDRESSES_ALL;
        return 1;
    }
    return (call->flags & CALL_INTERNAL) != 0 && call->facts.status == 503 && mark_unready(call);
}
