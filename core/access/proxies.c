/* SPDX-License-Identifier: MIT
 *
 * Finds the address of a client behind node.access.trusted_proxies; see access.h.
 *
 * Each proxy appends the address of its own client to X-Forwarded-For. So the last address that is
 * not a trusted proxy is true, and those before it are whatever that client has sent. */
#include <arpa/inet.h>
#include <stdio.h>

#include "access/access.h"

#define FORWARDED_FOR "X-Forwarded-For"
#define IPV4_AT       12u /* in an IPv6 address that maps it */

/* Reads "10.0.0.1" or "2001:db8::1". Returns the number of its bits, or 0. */
static uint32_t address_read(struct kvs_slice text, struct in6_addr *ret)
{
    char copy[INET6_ADDRSTRLEN];

    if (text.len >= sizeof copy) {
        return 0;
    }
    (void)snprintf(copy, sizeof copy, "%.*s", (int)text.len, text.ptr);
    *ret = (struct in6_addr){.s6_addr = {[IPV4_AT - 2] = 0xff, 0xff}};
    if (inet_pton(AF_INET, copy, ret->s6_addr + IPV4_AT) == 1) {
        return 32;
    }
    return inet_pton(AF_INET6, copy, ret) == 1 ? 128 : 0;
}

/* The same with or without a port, which is ignored: "10.0.0.1:4711", "[2001:db8::1]:4711". */
static uint32_t endpoint_read(struct kvs_slice text, struct in6_addr *ret)
{
    uint32_t bits = address_read(text, ret);

    if (bits != 0 || text.len == 0) {
        return bits;
    }
    if (text.ptr[0] == '[') {
        text = kvs_slice(text.ptr + 1, text.len - 1);
        return address_read(kvs_list_next(&text, ']'), ret);
    }
    return address_read(kvs_list_next(&text, ':'), ret);
}

int kvs__network_read(const char *text, struct kvs__network *ret)
{
    const char *slash = strchr(text, '/');
    struct in6_addr address;
    uint32_t bits = address_read(kvs_slice(text, strcspn(text, "/")), &address);
    uint64_t prefix = bits;

    if (bits == 0 || (slash != NULL && kvs_u64_parse(kvs_slice_str(slash + 1), &prefix) != 0) ||
        prefix > bits) {
        return KVS_EINVAL;
    }
    memcpy(ret->bytes, address.s6_addr, sizeof ret->bytes);
    ret->bit_count = 128 - bits + (uint32_t)prefix;
    return 0;
}

/* Whether this text names a proxy: a trusted one, or else one that passes TCP through. */
static int is_listed(const struct kvs__access *a, struct kvs_slice text, uint32_t is_trusted)
{
    struct in6_addr address;

    if (a->proxy_count == 0 || endpoint_read(text, &address) == 0) {
        return 0;
    }
    for (const struct kvs__network *n = a->proxies; n < a->proxies + a->proxy_count; n++) {
        uint32_t whole = n->bit_count / 8, rest = n->bit_count % 8;

        if (n->is_trusted == is_trusted && memcmp(n->bytes, address.s6_addr, whole) == 0 &&
            (rest == 0 || (n->bytes[whole] ^ address.s6_addr[whole]) >> (8 - rest) == 0)) {
            return 1;
        }
    }
    return 0;
}

int kvs__is_proxy(const struct kvs__access *a, const char *peer)
{
    return is_listed(a, kvs_slice_str(peer), 1) || is_listed(a, kvs_slice_str(peer), 0);
}

struct kvs_slice kvs__forwarded_for(const struct kvs__access *a, struct kvs_request *req)
{
    struct kvs_slice last = {NULL, 0}, list;

    for (uint32_t i = 0; (list = req->header(req, FORWARDED_FOR, i)).ptr != NULL; i++) {
        while (list.len > 0) {
            struct kvs_slice one = kvs_list_next(&list, ',');

            last = is_listed(a, one, 1) ? last : one;
        }
    }
    return last;
}

void kvs__peer_unmask(const struct kvs__access *a, struct kvs_request *req)
{
    char text[INET6_ADDRSTRLEN];
    struct in6_addr address;
    struct kvs_slice client;

    if (req->peer == NULL || !is_listed(a, kvs_slice_str(req->peer), 1) ||
        (client = kvs__forwarded_for(a, req)).ptr == NULL || endpoint_read(client, &address) == 0) {
        return;
    }
    req->peer =
        IN6_IS_ADDR_V4MAPPED(&address)
            ? kvs_arena_xprintf(&req->arena, "%s:0",
                                inet_ntop(AF_INET, address.s6_addr + IPV4_AT, text, sizeof text))
            : kvs_arena_xprintf(&req->arena, "[%s]:0",
                                inet_ntop(AF_INET6, &address, text, sizeof text));
}
